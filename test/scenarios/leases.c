/* Scenarios about leases: what they save, and what they cost. The simulator checks their safety
 * (sim/checks/check_lease.c). */
#include "scenarios/caller.h"
#include "check.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define LEASE_US    (100 * MS)
#define ELECTION_US (40 * MS) /* enough for an election with a split vote, and far below a timeout */

static struct sim *open_with_leases(uint64_t seed)
{
    struct sim *sim = sim_new(seed);
    struct node_settings settings;
    sim_serve(sim, 30 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        sim_configure(&settings, id, 3);
        settings.lease_us = LEASE_US;
        sim_add_node(sim, &settings);
    }
    sim_run_us(sim, 2 * SECOND + sim_draw_us(sim, 100 * MS));
    served_settle(sim);
    return sim;
}

static bool leads_after(struct sim *sim, void *term)
{
    return sim->led_term > *(const raft_term *)term;
}

static bool elects_within(struct sim *sim, int64_t us)
{
    raft_term term = sim->led_term;
    return sim_run_until(sim, us, leads_after, &term);
}

Test(leases, spare_queries_and_reading_scripts_the_round_until_they_end)
{
    struct sim *sim = open_with_leases(1);
    raft_id leader = sim_leader(sim);
    struct caller *caller = caller_open(sim, leader);
    cr_assert_str_eq(caller_ask(caller, "SET a 1"), "OK");
    cr_assert_str_eq(caller_ask(caller, "EVAL return(redis.call(ARGV[1],KEYS[1])) 1 a GET"), "\"1\""); /* is logged */
    sim_isolate(sim, leader);
    cr_assert_str_eq(caller_ask(caller, "GET a"), "\"1\"");
    cr_assert_str_eq(caller_ask(caller, "EVAL return(redis.call(ARGV[1],KEYS[1])) 1 a GET"), "\"1\"");
    sim_run_us(sim, LEASE_US);
    caller_say(caller, "GET a");
    sim_run_us(sim, 50 * MS);
    cr_assert_not(caller_has_answer(caller));
    caller_close(caller);
    sim_free(sim);
}

Test(leases, end_while_the_leader_is_suspended)
{
    struct sim *sim = open_with_leases(1);
    raft_id old = sim_leader(sim);
    struct caller *reader = caller_open(sim, old), *writer = caller_open(sim, old % 3 + 1);
    cr_assert_str_eq(caller_ask(reader, "SET a old"), "OK");
    sim->suspends = true;
    sim_pause(sim, old);
    sim_isolate(sim, old);
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(caller_ask(writer, "SET a new"), "OK");
    caller_say(reader, "GET a");
    sim_resume(sim, old);
    sim_run_us(sim, 50 * MS);
    cr_assert_not(caller_has_answer(reader));
    caller_close(reader);
    caller_close(writer);
    sim_free(sim);
}

/* With odd seeds, one survivor restarts. Then its promise ends later than that of the first candidate. */
Test(leases, delay_a_failover_only_until_the_last_promise_ends)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = open_with_leases(seed);
        raft_id old = sim_leader(sim), other = old % 3 + 1;
        sim_kill(sim, old);
        if (seed % 2 == 1) {
            sim_kill(sim, other);
            sim_restart(sim, other);
        }
        cr_assert_not(elects_within(sim, 30 * MS));
        int64_t left_us =
            life_moment_us(sim_machine(sim, other)->life, sim_server(sim, other)->lease.promised_us) - sim->now_us;
        cr_assert(elects_within(sim, left_us + ELECTION_US), "seed %d", (int)seed);
        sim_free(sim);
    }
}

Test(leases, do_not_delay_a_hand_over)
{
    struct sim *sim = open_with_leases(1);
    sim_stop(sim, sim_leader(sim));
    cr_assert(elects_within(sim, ELECTION_US));
    sim_free(sim);
}

static uint32_t settled_lease_us(struct sim *sim)
{
    sim_run_us(sim, 2 * SECOND);
    return sim_server(sim, sim_leader(sim))->configuration.lease_us;
}

Test(leases, last_as_long_as_all_members_allow_and_stay_so_while_one_is_down)
{
    static const uint32_t ALLOWED_US[] = {LEASE_US / 2, 0, LEASE_US + MS}, AGREED_US[] = {LEASE_US / 2, 0, LEASE_US};
    struct sim *sim = open_with_leases(1);
    raft_id id = sim_leader(sim);
    for (int i = 0; i < 3; i++) {
        sim_kill(sim, id);
        cr_assert_eq(settled_lease_us(sim), i == 0 ? LEASE_US : AGREED_US[i - 1]);
        sim_machine(sim, id)->settings.lease_us = ALLOWED_US[i];
        sim_restart(sim, id);
        cr_assert_eq(settled_lease_us(sim), AGREED_US[i]);
    }
    sim_free(sim);
}
