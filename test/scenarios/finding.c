/* Scenarios about clients that look for a node: the roles that nodes report, and nodes that refuse connections. */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

TestSuite(finding, .timeout = 120);

/* Starts three nodes that present themselves as a Redis Cluster, and refuse clients while they cannot serve. */
static struct sim *start(uint64_t seed)
{
    struct sim *sim = sim_new(seed);
    sim_log_keep(sim);
    sim_serve(sim, 5 * SECOND);
    sim->guides_clients = true;
    sim_add_cluster(sim, 3);
    served_settle(sim);
    sim_run_us(sim, 10 * MS); /* the status has to reach the clients' thread */
    return sim;
}

/* Asks over a connection of its own. Returns "lost" if that is refused. */
static const char *ask(struct sim *sim, raft_id id, const char *question)
{
    static char answer[1000];
    struct caller *caller = caller_open(sim, id);
    snprintf(answer, sizeof answer, "%s", caller_ask(caller, "%s", question));
    caller_close(caller);
    return answer;
}

static void check_part(struct sim *sim, raft_id id, const char *question, const char *format, uint64_t number)
{
    char part[100];
    snprintf(part, sizeof part, format, (unsigned long long)number);
    const char *answer = ask(sim, id, question);
    cr_assert_not_null(strstr(answer, part), "node %d: %s: %s lacks %s", id, question, answer, part);
}

static void check_roles(struct sim *sim, raft_id id)
{
    raft_id leader = sim_leader(sim);
    check_part(sim, id, "CLUSTER SLOTS", "[[0, 16383, [\"node%llu\", 6400, ", (uint64_t)leader);
    check_part(sim, id, "SENTINEL GET-MASTER-ADDR-BY-NAME simulated", "[\"node%llu\", \"6400\"]", (uint64_t)leader);
    check_part(sim, id, "CLUSTER INFO", "cluster_my_epoch:%llu\r", sim_server(sim, leader)->current_term);
    if (id == leader)
        cr_assert_not_null(strstr(ask(sim, id, "ROLE"), "[\"master\", "));
    else
        check_part(sim, id, "ROLE", "[\"slave\", \"node%llu\", 6400, \"connected\", ", (uint64_t)leader);
}

static void (*const FAILURES[])(struct sim *sim, raft_id id) = {sim_kill, sim_stop, sim_power_cut, sim_isolate};

static void fail_over(uint64_t seed)
{
    struct sim *sim = start(seed);
    raft_id old = sim_leader(sim);
    const raft_id others[] = {old % 3 + 1, (old + 1) % 3 + 1};
    for (raft_id id = 1; id <= 3; id++) {
        check_roles(sim, id);
        sim_log_clear(sim, id);
    }
    struct caller *caller = caller_open(sim, others[0]);
    sim_run_us(sim, sim_draw_us(sim, 50 * MS));
    FAILURES[seed % (sizeof FAILURES / sizeof *FAILURES)](sim, old);
    sim_run_us(sim, 2 * SECOND);
    for (int i = 0; i < 2; i++) {
        cr_assert_not(sim_log_has(sim, others[i], "Refusing"), "seed %d: %s", (int)seed, sim_log_text(sim, others[i]));
        check_roles(sim, others[i]);
    }
    cr_assert_neq(sim_leader(sim), old);
    check_part(sim, sim_leader(sim), "CLUSTER NODES", " node%llu:6400@7100 slave,fail ", (uint64_t)old);
    cr_assert_str_eq(caller_ask(caller, "MSET a 1 b 2"), "OK");
    caller_close(caller);
    sim_free(sim);
}

Test(finding, a_failover_moves_the_master_and_refuses_nobody, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 100; seed++)
        fail_over(seed);
}

static void cut_off(uint64_t seed)
{
    struct sim *sim = start(seed);
    raft_id id = seed % 2 == 0 ? sim_leader(sim) : sim_leader(sim) % 3 + 1;
    struct caller *idle = caller_open(sim, id);
    cr_assert_str_eq(caller_ask(idle, "SET a 1"), "OK");
    sim_isolate(sim, id);
    sim_run_us(sim, 2 * SECOND);
    cr_assert(caller_is_lost(idle), "it has not waited for client_timeout_us");
    cr_assert_str_eq(ask(sim, id, "ECHO a"), "lost");
    cr_assert_str_eq(ask(sim, id % 3 + 1, "INCR a"), "2");

    sim_kill(sim, id);
    sim_restart(sim, id);
    sim_run_us(sim, 200 * MS); /* no outage has begun yet */
    cr_assert(sim_log_has(sim, id, "Refusing clients: no leader has answered this node yet"));
    cr_assert_str_eq(ask(sim, id, "ECHO a"), "lost");

    sim_heal(sim);
    served_settle(sim);
    sim_run_us(sim, 10 * MS);
    cr_assert_str_eq(ask(sim, id, "INCR a"), "3");
    check_roles(sim, id);
    caller_close(idle);
    sim_free(sim);
}

Test(finding, a_node_that_is_cut_off_refuses_clients_until_it_has_a_leader)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        cut_off(seed);
}
