/* Scenarios with commands that take far longer than all timeouts. Everybody else must notice only a pause. */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define NODES       3
#define LONG_US     (25 * SECOND)
#define SLOW_SCRIPT "EVAL \"return redis.call('INCR', 'slow')\" 0"
#define CALLERS_MAX 32
#define READERS     8

static struct sim *sim;
static raft_id leader, follower;
static struct caller *callers[CALLERS_MAX];
static size_t caller_count;

static void begin(uint64_t seed)
{
    sim = served_cluster(seed, NODES);
    sim_run_us(sim, SECOND);
    leader = sim_leader(sim);
    follower = leader % NODES + 1;
}

static struct life *life_of(raft_id id)
{
    return sim_machine(sim, id)->life;
}

static void end(void)
{
    sim->script_us = 0;
    for (raft_id id = 1; id <= NODES; id++)
        if (life_of(id) != NULL)
            life_of(id)->slow_us = 0;
    while (caller_count > 0)
        caller_close(callers[--caller_count]);
    sim_free(sim);
}

/* Sends a command from a new client. */
static struct caller *say(raft_id id, const char *command)
{
    cr_assert_lt(caller_count, CALLERS_MAX);
    struct caller *caller = callers[caller_count++] = caller_open(sim, id);
    caller_say(caller, "%s", command);
    return caller;
}

static bool has_caught_up(raft_id id)
{
    return sim_server(sim, id)->now_us < sim_server(sim, id)->catchup.until_us;
}

/* Lets time pass. The leader must stay, and all nodes must pass their probes. */
static void run_healthy(int64_t us)
{
    for (; us > 0; us -= 10 * MS) {
        sim_run_us(sim, 10 * MS);
        cr_assert_eq(sim_server(sim, leader)->role, LEADER);
        for (raft_id id = 1; id <= NODES; id++)
            cr_assert(has_caught_up(id) && !server_machine_hangs(sim_server(sim, id)), "node %d", id);
    }
}

/* ---- One long command ---- */

/* Clients come in each stage: during the trial, while all apply its effects, and while only the followers do. */
Test(long_work, a_script_is_only_a_pause_also_at_followers_that_take_twice_as_long_for_its_effects, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        begin(seed);
        raft_id id = (raft_id)(seed % NODES + 1);
        struct caller *subscriber = say(id, "SUBSCRIBE news"), *worker = say(id, "BLPOP jobs 0");
        caller_wait(subscriber);
        run_healthy(SECOND + sim_draw_us(sim, SECOND));
        for (raft_id each = 1; each <= NODES; each++)
            life_of(each)->slow_us = each == leader ? LONG_US : 2 * LONG_US;
        sim->script_us = LONG_US;
        size_t first = caller_count;
        say(id, SLOW_SCRIPT);
        for (int stage = 0; stage < 3; stage++) {
            run_healthy(SECOND);
            say(id, "INCR n"), say(id, "GET n"), say(id, "BLPOP none 1"), say(id, "SUBSCRIBE other");
            run_healthy(LONG_US);
        }
        for (size_t i = first; i < caller_count; i++) {
            const char *answer = caller_wait(callers[i]);
            cr_assert(answer[0] != '-' && !caller_is_lost(callers[i]), "client %zu: %s", i - first, answer);
        }
        cr_assert_str_eq(caller_wait(say(leader, "PUBLISH news over")), "1");
        cr_assert_str_eq(caller_listen(subscriber), "[\"message\", \"news\", \"over\"]");
        say(leader, "RPUSH jobs job");
        cr_assert_str_eq(caller_wait(worker), "[\"jobs\", \"job\"]");
        end();
    }
}

Test(long_work, a_script_has_its_effect_once_whenever_the_leader_dies, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= 9; seed++) {
        begin(seed);
        sim->script_us = LONG_US;
        for (raft_id id = 1; id <= NODES; id++)
            life_of(id)->slow_us = LONG_US;
        struct caller *caller = say(follower, SLOW_SCRIPT);
        sim_run_us(sim, (int64_t)seed * LONG_US / 5);
        sim_kill(sim, leader);
        cr_assert_str_eq(caller_wait(caller), "1");
        cr_assert_str_eq(caller_ask(caller, "INCR slow"), "2");
        end();
    }
}

/* The follower has asked for the leader's index before the script, and reaches it only during the script. */
Test(long_work, a_subscription_waits_for_a_script_at_a_follower_that_has_just_caught_up)
{
    begin(1);
    caller_wait(say(follower, "SUBSCRIBE news"));
    life_of(follower)->slow_us = 900 * MS;
    say(leader, "INCR slow");
    run_healthy(600 * MS);
    sim->script_us = LONG_US;
    say(leader, SLOW_SCRIPT);
    run_healthy(100 * MS);
    cr_assert_str_eq(caller_wait(say(follower, "SUBSCRIBE other")), "[\"subscribe\", \"other\", 1]");
    end();
}

/* The kill finds no script, because the simulator lets the time pass before it. */
Test(long_work, a_kill_passes_at_a_follower_that_lacks_a_change_of_users_unless_its_own_user_has_changed)
{
    begin(1);
    cr_assert_str_eq(caller_wait(say(leader, "ACL SETUSER former on nopass +@all")), "OK");
    struct caller *former = say(follower, "AUTH former any");
    cr_assert_str_eq(caller_wait(former), "OK");
    life_of(follower)->slow_us = LONG_US;
    caller_wait(say(leader, "INCR slow"));
    cr_assert_str_eq(caller_wait(say(leader, "ACL SETUSER former -script")), "OK");
    sim->script_us = LONG_US;
    say(leader, "EVAL \"return 1\" 0");
    run_healthy(SECOND);
    struct caller *admin = say(follower, "SCRIPT KILL");
    run_healthy(100 * MS);
    cr_assert(caller_has_answer(admin));
    cr_assert_not_null(strstr(caller_take(admin), "-NOTBUSY"));
    cr_assert_not_null(strstr(caller_ask(former, "SCRIPT KILL"), "-NOPERM"));
    end();
}

Test(long_work, a_query_gets_its_answer_at_any_node)
{
    begin(1);
    for (raft_id id = 1; id <= NODES; id++) {
        life_of(id)->slow_us = LONG_US;
        struct caller *caller = say(id, "KEYS slow");
        caller_say(caller, "SET behind 1");
        run_healthy(SECOND);
        struct caller *reader = say(id, "GET none"), *writer = say(id, "SET other 1");
        run_healthy(LONG_US);
        cr_assert_str_eq(caller_wait(caller), "[]");
        cr_assert_str_eq(caller_wait(caller), "OK");
        cr_assert_str_eq(caller_wait(reader), "nil");
        cr_assert_str_eq(caller_wait(writer), "OK");
    }
    end();
}

Test(long_work, a_command_that_stops_advancing_costs_the_lead)
{
    begin(1);
    life_of(leader)->slow_us = 2 * LONG_US;
    say(leader, "KEYS slow");
    run_healthy(LONG_US);
    life_of(leader)->hangs = true;
    sim_run_us(sim, sim_server(sim, leader)->settings.machine_stall_us + SECOND);
    cr_assert(sim_log_has(sim, leader, "the state machine has not answered for 10"));
    cr_assert_str_eq(caller_wait(say(follower, "INCR n")), "1");
    end();
}

Test(long_work, a_busy_node_that_is_cut_off_falls_behind)
{
    begin(1);
    life_of(follower)->slow_us = LONG_US;
    cr_assert_str_eq(caller_wait(say(leader, "INCR slow")), "1");
    run_healthy(SECOND);
    sim_isolate(sim, follower);
    sim_run_us(sim, LONG_US / 2);
    cr_assert(!has_caught_up(follower));
    end();
}

/* ---- An applier that is never idle ---- */

/* Starts clients that keep a node's applier busy during read_for(). They must be the first callers. */
static void begin_readers(raft_id id)
{
    life_of(id)->slow_us = 20 * MS;
    for (int i = 0; i < READERS; i++)
        say(id, "KEYS slow");
}

static void read_for(int64_t us)
{
    for (; us > 0; us -= 10 * MS) {
        run_healthy(10 * MS);
        for (int i = 0; i < READERS; i++)
            if (caller_has_answer(callers[i])) {
                cr_assert_str_eq(caller_take(callers[i]), "[]");
                caller_say(callers[i], "KEYS slow");
            }
    }
}

Test(long_work, keys_expire_and_probes_pass_beside_slow_readers)
{
    begin(1);
    begin_readers(leader);
    struct caller *subscriber = say(follower, "CONFIG SET notify-keyspace-events Ex");
    caller_say(subscriber, "SUBSCRIBE __keyevent@0__:expired");
    read_for(3 * SECOND);
    cr_assert_str_eq(caller_take(subscriber), "OK");
    cr_assert_not_null(caller_take(subscriber));
    for (int i = 0; i < 10; i++) {
        say(leader, "SET brief 1 PX 500");
        read_for(2 * SECOND);
        cr_assert(caller_has_answer(subscriber));
        cr_assert_not_null(strstr(caller_listen(subscriber), "\"brief\""));
    }
    end();
}

Test(long_work, a_snapshot_is_written_beside_slow_readers)
{
    begin(1);
    begin_readers(leader);
    struct caller *caller = say(leader, "EVAL \"for i = 1, 60 do redis.call('SETRANGE', i, 2000, 'x') end\" 0");
    read_for(SECOND);
    cr_assert_str_eq(caller_take(caller), "nil");
    caller_say(caller, "SAVE");
    read_for(2 * SECOND);
    cr_assert(caller_has_answer(caller));
    cr_assert_str_eq(caller_take(caller), "OK");
    end();
}

Test(long_work, the_leader_learns_of_the_reads_at_a_follower_beside_slow_readers)
{
    begin(1);
    struct caller *caller = caller_open(sim, follower);
    cr_assert_str_eq(caller_ask(caller, "CONFIG SET cache-databases 0=1048576"), "OK");
    run_healthy(3 * SECOND);
    begin_readers(follower);
    read_for(SECOND);
    caller_say(caller, "MGET a b c");
    read_for(5 * SECOND);
    const char *info = caller_wait(say(leader, "INFO memory"));
    cr_assert_not_null(strstr(info, "misses=3"), "%s", info);
    caller_close(caller);
    end();
}
