/* Scenarios in which a client's own node lives, so that the client must see a fault only as a pause
 * (raft/requests/tags.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define SEEDS       40
#define EARLY_SEEDS 20 /* further runs of a pipeline, with the fault in its first millisecond */
#define ROUNDS      6
#define LARGE_BYTES 4080  /* can be logged, but needs several entries of the simulator */
#define HUGE_BYTES  10000 /* is too large to be logged */

#define COUNT_SCRIPT "EVAL \"return redis.call('INCR', 'n')\" 0"
#define READ_SCRIPT  "EVAL \"return redis.call('GET', 'n') + 0\" 0"

struct scene {
    struct sim *sim;
    raft_id leader, node;
};

typedef void fault_function(const struct scene *scene);

/* ---- Faults ---- */

static void kill_leader(const struct scene *scene)
{
    sim_kill(scene->sim, scene->leader);
}

static void pause_leader(const struct scene *scene)
{
    sim_pause(scene->sim, scene->leader);
}

static void cut_leader_off(const struct scene *scene)
{
    sim_isolate(scene->sim, scene->leader);
    sim_run_us(scene->sim, SECOND);
    sim_heal(scene->sim);
}

static void break_requests(const struct scene *scene)
{
    sim_break_channel(scene->sim, scene->node, scene->leader, CHANNEL_CLIENTS);
}

static void break_answers(const struct scene *scene)
{
    sim_break_channel(scene->sim, scene->leader, scene->node, CHANNEL_CLIENTS);
}

static void delay_requests(const struct scene *scene)
{
    sim_straggle(scene->sim, scene->node, scene->leader, CHANNEL_CLIENTS, 200 * MS);
}

static bool is_no_answer(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    (void)sim, (void)from;
    return parcel->message.type_of_message != FORWARDED;
}

static void lose_answers_and_leader(const struct scene *scene)
{
    scene->sim->lets_pass = is_no_answer;
    sim_run_us(scene->sim, 50 * MS);
    sim_kill(scene->sim, scene->leader);
    scene->sim->lets_pass = NULL;
}

/* ---- Clients ---- */

static struct scene scene_open(uint64_t seed, bool is_at_leader)
{
    struct sim *sim = served_cluster_patient(seed, 3, 5 * SECOND);
    raft_id leader = sim_leader(sim);
    return (struct scene){sim, leader, is_at_leader ? leader : leader % 3 + 1};
}

static void assert_number(struct caller *caller, long expected)
{
    char text[24];
    snprintf(text, sizeof text, "%ld", expected);
    cr_assert_str_eq(caller_wait(caller), text);
}

/* Sends a pipeline of every kind of request. Each answer shows how many increments came before it. */
static void say_round(struct caller *caller)
{
    static const char *const LINES[] = {"INCR n",     "INCR n",    "GET n",      "INCR n", READ_SCRIPT,
                                        COUNT_SCRIPT, READ_SCRIPT, COUNT_SCRIPT, "INCR n", "GET n",
                                        "MULTI",      "INCR n",    "EXEC"};
    for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++)
        caller_say(caller, "%s", LINES[i]);
}

static void hear_round(struct caller *caller, long before)
{
    char text[24];
    assert_number(caller, before + 1);
    assert_number(caller, before + 2);
    snprintf(text, sizeof text, "\"%ld\"", before + 2);
    cr_assert_str_eq(caller_wait(caller), text);
    for (long i = 0; i < 5; i++)
        assert_number(caller, before + 3 + i / 2);
    assert_number(caller, before + 6);
    snprintf(text, sizeof text, "\"%ld\"", before + 6);
    cr_assert_str_eq(caller_wait(caller), text);
    cr_assert_str_eq(caller_wait(caller), "OK");
    cr_assert_str_eq(caller_wait(caller), "QUEUED");
    snprintf(text, sizeof text, "[%ld]", before + 7);
    cr_assert_str_eq(caller_wait(caller), text);
}

static void count_through(fault_function *fault, bool is_at_leader)
{
    for (uint64_t seed = 1; seed <= SEEDS + EARLY_SEEDS; seed++) {
        struct scene scene = scene_open(seed, is_at_leader);
        struct caller *caller = caller_open(scene.sim, scene.node);
        for (int round = 0; round < ROUNDS; round++)
            say_round(caller);
        /* The whole pipeline leaves at once, so only an early fault hits its requests on their way. */
        sim_run_us(scene.sim, sim_draw_us(scene.sim, seed <= SEEDS ? 20 * MS : MS));
        fault(&scene);
        for (long round = 0; round < ROUNDS; round++)
            hear_round(caller, 7 * round);
        sim_run_us(scene.sim, 300 * MS);
        cr_assert_str_eq(caller_ask(caller, "INCR n"), "43", "nothing is executed later");
        caller_close(caller);
        sim_free(scene.sim);
    }
}

Test(failovers, a_pipeline_gets_its_true_answers_if_the_leader_dies, IS_SLOW)
{
    count_through(kill_leader, false);
}

Test(failovers, a_pipeline_gets_its_true_answers_if_the_leader_is_paused, IS_SLOW)
{
    count_through(pause_leader, false);
}

Test(failovers, a_pipeline_gets_its_true_answers_if_the_leader_is_cut_off, IS_SLOW)
{
    count_through(cut_leader_off, false);
}

Test(failovers, a_pipeline_gets_its_true_answers_if_its_own_node_is_deposed, IS_SLOW)
{
    count_through(cut_leader_off, true);
}

Test(failovers, a_pipeline_gets_its_true_answers_if_the_connection_for_requests_breaks, IS_SLOW)
{
    count_through(break_requests, false);
}

Test(failovers, a_pipeline_gets_its_true_answers_if_the_connection_for_answers_breaks, IS_SLOW)
{
    count_through(break_answers, false);
}

Test(failovers, a_pipeline_gets_its_true_answers_if_requests_arrive_after_their_connection_was_replaced, IS_SLOW)
{
    count_through(delay_requests, false);
}

/* ---- Requests that leave no entry ---- */

/* The second script comes so late that the first one has had a trial of its own. */
Test(failovers, a_script_that_only_reads_never_sees_a_later_script, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scene scene = scene_open(seed, false);
        struct caller *caller = caller_open(scene.sim, scene.node);
        cr_assert_str_eq(caller_ask(caller, "INCR n"), "1");
        cr_assert_str_eq(caller_ask(caller, READ_SCRIPT), "1", "the first EVAL saves the script, and so is a write");
        scene.sim->lets_pass = is_no_answer;
        for (int i = 0; i < (int)(seed % 3); i++)
            caller_say(caller, COUNT_SCRIPT);
        caller_say(caller, READ_SCRIPT);
        if (seed % 2 == 0) /* then both are part of a pipeline */
            caller_say(caller, READ_SCRIPT);
        sim_run_us(scene.sim, 10 * MS);
        caller_say(caller, COUNT_SCRIPT);
        lose_answers_and_leader(&scene);
        long count = 1;
        while (count <= (long)(seed % 3))
            assert_number(caller, ++count);
        assert_number(caller, count);
        if (seed % 2 == 0)
            assert_number(caller, count);
        assert_number(caller, count + 1);
        caller_close(caller);
        sim_free(scene.sim);
    }
}

/* The first leader has little memory left. Its successor has enough, because the second command has freed some. */
Test(failovers, a_refused_command_is_not_executed_behind_a_later_one)
{
    struct scene scene = scene_open(1, false);
    struct caller *caller = caller_open(scene.sim, scene.node);
    cr_assert_str_eq(caller_ask(caller, "SET n old"), "OK");
    served_settle(scene.sim);
    sim_server(scene.sim, scene.leader)->configuration.memory_bytes_max[0] = 1;
    caller_say(caller, "SET n new");
    caller_say(caller, "DEL n");
    lose_answers_and_leader(&scene);
    cr_assert(is_clusterdown(caller_wait(caller)));
    cr_assert_str_eq(caller_wait(caller), "1");
    cr_assert_str_eq(caller_ask(caller, "GET n"), "nil");
    caller_close(caller);
    sim_free(scene.sim);
}

Test(failovers, script_kill_is_not_repeated_at_the_next_leader)
{
    struct scene scene = scene_open(1, false);
    struct caller *caller = caller_open(scene.sim, scene.node);
    caller_say(caller, "SCRIPT KILL");
    lose_answers_and_leader(&scene);
    cr_assert(is_uncertain(caller_wait(caller)));
    caller_close(caller);
    sim_free(scene.sim);
}

/* ---- Conflicts ---- */

/* Each client reads the key that the other one writes. One of them comes first, so the other must see its write. */
Test(failovers, a_script_runs_again_if_a_key_that_it_has_only_read_changes)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scene scene = scene_open(seed, false);
        struct caller *writer = caller_open(scene.sim, scene.node), *script = caller_open(scene.sim, scene.node);
        cr_assert_str_eq(caller_ask(writer, "INCR n"), "1");
        caller_say(script, "EVAL \"redis.call('SET', 'b', 1) return redis.call('EXISTS', 'a')\" 0");
        caller_say(writer, "MULTI");
        caller_say(writer, "SET a 1");
        caller_say(writer, "EXISTS b");
        caller_say(writer, "EXEC");
        for (int i = 0; i < 3; i++)
            caller_wait(writer);
        bool is_script_first = strcmp(caller_wait(writer), "[OK, 1]") == 0;
        cr_assert_str_eq(caller_wait(script), is_script_first ? "0" : "1");
        caller_close(writer);
        caller_close(script);
        sim_free(scene.sim);
    }
}

/* The first script keeps the leader busy, so that the other two gather for one trial. */
Test(failovers, a_blocked_reader_gets_an_entry_that_the_next_script_deletes)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct scene scene = scene_open(seed, false);
        struct caller *reader = caller_open(scene.sim, scene.node), *writer = caller_open(scene.sim, scene.node);
        caller_say(reader, "XREAD BLOCK 1000 STREAMS s $");
        sim_run_us(scene.sim, 100 * MS);
        caller_say(writer, COUNT_SCRIPT);
        caller_say(writer, "EVAL \"return redis.call('XADD', 's', '1-1', 'f', 'v')\" 0");
        caller_say(writer, "EVAL \"return redis.call('XDEL', 's', '1-1')\" 0");
        cr_assert_str_eq(caller_wait(reader), "[[\"s\", [[\"1-1\", [\"f\", \"v\"]]]]]");
        caller_close(reader);
        caller_close(writer);
        sim_free(scene.sim);
    }
}

/* ---- Large answers ---- */

/* DBSIZE makes the trial conflict with any entry that the store gets in between. */
Test(failovers, a_scripts_answer_that_fills_several_entries_survives_the_leader, IS_SLOW)
{
    static fault_function *const FAULTS[] = {kill_leader, break_answers, lose_answers_and_leader};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scene scene = scene_open(seed, false);
        struct caller *caller = caller_open(scene.sim, scene.node);
        for (int i = 0; i < 3; i++)
            caller_say(caller, "EVAL \"redis.call('DBSIZE') return string.rep(redis.call('INCR', 'n'), %d)\" 0",
                       LARGE_BYTES);
        sim_run_us(scene.sim, sim_draw_us(scene.sim, 5 * MS));
        FAULTS[seed % 3](&scene);
        for (char digit[] = "1"; digit[0] <= '3'; digit[0]++) {
            const char *answer = caller_wait(caller);
            cr_assert_eq(strspn(answer + 1, digit), LARGE_BYTES, "%.100s", answer);
            cr_assert_eq(strlen(answer), LARGE_BYTES + 2);
        }
        caller_close(caller);
        cr_assert_eq(served_count(scene.sim, "n"), 3);
        sim_free(scene.sim);
    }
}

Test(failovers, a_script_whose_answer_is_too_large_for_the_log_is_refused_and_has_no_effect, IS_SLOW)
{
    static fault_function *const FAULTS[] = {kill_leader, break_answers, lose_answers_and_leader, pause_leader};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scene scene = scene_open(seed, false);
        struct caller *caller = caller_open(scene.sim, scene.node);
        const char *script = "EVAL \"return string.rep(redis.call('INCR', 'n'), %d)\" 0";
        cr_assert_str_eq(caller_ask(caller, script, 3), "\"111\"");
        caller_say(caller, script, HUGE_BYTES);
        sim_run_us(scene.sim, sim_draw_us(scene.sim, 5 * MS));
        FAULTS[seed % 4](&scene);
        const char *answer = caller_wait(caller);
        bool has_run = strspn(answer + 1, "2") == HUGE_BYTES; /* the client's own node has become the leader */
        cr_assert(has_run || strstr(answer, "answer is too large for the log") != NULL, "%.100s", answer);
        cr_assert(!has_run || sim_leader(scene.sim) == scene.node);
        cr_assert_str_eq(caller_ask(caller, "INCR n"), has_run ? "3" : "2");
        caller_close(caller);
        sim_free(scene.sim);
    }
}

Test(failovers, a_pop_behind_a_script_gets_an_answer_that_is_too_large_for_the_log)
{
    struct scene scene = scene_open(1, false);
    struct caller *caller = caller_open(scene.sim, scene.node);
    for (int i = 0; i < HUGE_BYTES / 100; i++)
        caller_ask(caller, "RPUSH jobs %0100d", i);
    caller_say(caller, COUNT_SCRIPT);
    caller_say(caller, "LPOP jobs %d", HUGE_BYTES);
    assert_number(caller, 1);
    cr_assert_gt(strlen(caller_wait(caller)), HUGE_BYTES);
    cr_assert_str_eq(caller_ask(caller, "LLEN jobs"), "0");
    caller_close(caller);
    sim_free(scene.sim);
}

Test(failovers, a_script_that_only_reads_runs_again_if_its_huge_answer_is_lost, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scene scene = scene_open(seed, false);
        struct caller *reader = caller_open(scene.sim, scene.node), *writer = caller_open(scene.sim, scene.node);
        const char *script = "EVAL \"return string.rep('x', %d)\" 0";
        if (seed % 2 == 0) /* the first EVAL saves the script, which does not count as a write */
            cr_assert_eq(strlen(caller_ask(reader, script, HUGE_BYTES)), HUGE_BYTES + 2);
        for (int i = 0; i < 3; i++) {
            caller_say(writer, COUNT_SCRIPT);
            caller_say(reader, script, HUGE_BYTES);
        }
        lose_answers_and_leader(&scene);
        for (long i = 1; i <= 3; i++) {
            cr_assert_eq(strspn(caller_wait(reader) + 1, "x"), HUGE_BYTES);
            assert_number(writer, i);
        }
        caller_close(reader);
        caller_close(writer);
        sim_free(scene.sim);
    }
}

/* ---- Busy is not dead ---- */

/* Some scripts take longer than the clients' timeout, and all others wait behind them. */
Test(failovers, clients_behind_a_long_pipeline_wait_as_long_as_the_leader_works)
{
    for (raft_id step = 0; step < 9; step++) {
        struct sim *sim = served_cluster_patient(1 + (uint64_t)step / 3, 3, 150 * MS);
        struct caller *busy[16], *waiting = caller_open(sim, (sim_leader(sim) + step - 1) % 3 + 1);
        sim->slow_scripts = true;
        for (int i = 0; i < 16; i++) {
            busy[i] = caller_open(sim, (sim_leader(sim) + i % 3 - 1) % 3 + 1);
            for (int j = 0; j < 10; j++)
                caller_say(busy[i], COUNT_SCRIPT);
        }
        sim_run_us(sim, 50 * MS);
        cr_assert_gt(atol(caller_ask(waiting, COUNT_SCRIPT)), 0);
        for (int i = 0; i < 16; i++) {
            while (caller_waits(busy[i]) > 0)
                cr_assert_gt(atol(caller_wait(busy[i])), 0);
            caller_close(busy[i]);
        }
        caller_close(waiting);
        sim_free(sim);
    }
}
