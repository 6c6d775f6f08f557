/* Scenarios with the pops of job libraries under the default of redeliver-pops (store/waiting/redelivery.h), and with
 * planned stops that could repeat their jobs (raft/settling.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"

#define CALLERS_MAX 16
#define LAPSED_US   (4 * SECOND)
#define RQ_MOVE     "BLMOVE q q:intermediate LEFT RIGHT 0"
#define CELERY_POP                                                                                                     \
    "BRPOP celery celery\x06\x16"                                                                                      \
    "3 0"
#define SIDEKIQ_POP "BRPOP queue:default 0"
#define SIDEKIQ_JOB "[\"queue:default\", \"job\"]"

static struct sim *sim;
static raft_id leader, node, other; /* the workers are at `node`, which follows like `other` */
static struct caller *callers[CALLERS_MAX], *producer, *worker;
static int caller_count;

static struct caller *call(raft_id id)
{
    cr_assert_lt(caller_count, CALLERS_MAX);
    return callers[caller_count++] = caller_open(sim, id);
}

static void begin(uint32_t level)
{
    sim = sim_new(1);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.feature_allowed = level;
        settings.format_allowed = level == FEATURE_SERVED ? FORMAT_SERVED : settings.format_allowed;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, 2 * SECOND);
    leader = sim_leader(sim);
    node = leader % 3 + 1;
    other = node % 3 + 1;
    producer = call(leader);
    worker = call(node);
}

static void finish(void)
{
    while (caller_count > 0)
        caller_close(callers[--caller_count]);
    sim_free(sim);
}

static void assert_answer(const char *command, const char *expected)
{
    const char *answer = caller_ask(producer, "%s", command);
    cr_assert_str_eq(answer, expected, "%s gets %s in place of %s", command, answer, expected);
}

/* Sends a command whose answer stays in the cable. */
static void ask_slowly(const char *command, int64_t us)
{
    caller_delay(worker, us);
    caller_say(worker, "%s", command);
    sim_run_us(sim, 100 * MS);
}

static void cut_power(void)
{
    sim_power_cut(sim, node);
    sim_run_us(sim, LAPSED_US);
}

static bool has_ended(struct sim *unused, void *id)
{
    (void)unused;
    return !sim_lives(sim, *(raft_id *)id);
}

static void await_end(raft_id id, int64_t within_us)
{
    cr_assert(sim_run_until(sim, within_us, has_ended, &id), "node %d still runs", id);
}

/* ---- Which pops are undone ---- */

Test(job_rules, put_back_only_what_a_library_has_taken, IS_SLOW)
{
    static const struct {
        const char *setup, *key, *element, *pop;
        bool returns_at_11, returns;
    } ROWS[] = {
        {"PING", "q", "id", RQ_MOVE, false, true},
        {"PING", "q", "id", "BRPOPLPUSH q q:intermediate 0", false, true},
        {"PING", "q", "id", "BLMOVE q q:active LEFT RIGHT 0", false, false},
        {"CONFIG SET redeliver-pops q*", "q", "id", RQ_MOVE, false, false},
        {"HSET shop:job:id status queued", "shop:queue:a", "id", "BLPOP shop:queue:a 0", false, true},
        {"HSET a:queue:job:id status queued", "a:queue:queue:b", "id", "BLPOP a:queue:queue:b 0", false, true},
        {"SET shop:job:id queued", "shop:queue:a", "id", "BLPOP shop:queue:a 0", false, false},
        {"HSET blog:job:id status queued", "shop:queue:a", "id", "BLPOP shop:queue:a 0", false, false},
        {"PING", "shop:queue:a", "{}", "BRPOP shop:queue:a 0", true, true},
        {"PING", "shop:queue:slots", "token", "BRPOP shop:queue:slots 0", true, false},
        {"PING", "queue:a", "id", "BRPOP queue:a 0", true, true},
    };
    for (size_t i = 0; i < 2 * sizeof ROWS / sizeof *ROWS; i++) {
        auto row = &ROWS[i / 2];
        begin(i % 2 == 0 ? FEATURE_SERVED : FEATURE_JOB_RULES);
        caller_ask(producer, "%s", row->setup);
        caller_ask(producer, "RPUSH %s %s", row->key, row->element);
        ask_slowly(row->pop, 60 * SECOND);
        cut_power();
        bool returns = i % 2 == 0 ? row->returns_at_11 : row->returns;
        cr_assert_str_eq(caller_ask(producer, "LLEN %s", row->key), returns ? "1" : "0", "in round %zu", i);
        cr_assert(!returns || strcmp(caller_ask(producer, "LLEN q:intermediate"), "0") == 0);
        finish();
    }
}

Test(job_rules, the_moves_of_a_dead_node_return_in_their_order)
{
    begin(FEATURE_JOB_RULES);
    caller_say(worker, RQ_MOVE);
    caller_say(call(node), RQ_MOVE);
    sim_run_us(sim, 100 * MS);
    sim_power_cut(sim, node);
    assert_answer("RPUSH q a b c", "3");
    assert_answer("LLEN q:intermediate", "2");
    sim_run_us(sim, LAPSED_US);
    assert_answer("LRANGE q 0 -1", "[\"a\", \"b\", \"c\"]");
    assert_answer("LLEN q:intermediate", "0");
    finish();
}

Test(job_rules, a_move_that_cannot_be_undone_stays_and_never_runs_again)
{
    static const char *const CHANGES[][2] = {
        {"LREM q:intermediate 1 a", "0"}, {"DEL q", "1"}, {"SET q string", "1"}, {"SET q:intermediate string", NULL}};
    for (size_t i = 0; i < sizeof CHANGES / sizeof *CHANGES; i++) {
        begin(FEATURE_JOB_RULES);
        caller_say(worker, RQ_MOVE);
        sim_run_us(sim, 100 * MS);
        sim_pause(sim, node);
        assert_answer("RPUSH q a b", "2");
        caller_ask(producer, "%s", CHANGES[i][0]);
        sim_run_us(sim, LAPSED_US);
        sim_resume(sim, node);
        cr_assert_str_eq(caller_wait(worker), "\"a\"", "after %s", CHANGES[i][0]);
        if (CHANGES[i][1] != NULL)
            assert_answer("LLEN q:intermediate", CHANGES[i][1]);
        if (i == 0 || i == 3)
            assert_answer("LRANGE q 0 -1", "[\"b\"]");
        finish();
    }
}

Test(job_rules, a_move_that_has_arrived_stays)
{
    begin(FEATURE_JOB_RULES);
    assert_answer("RPUSH q a", "1");
    cr_assert_str_eq(caller_ask(worker, RQ_MOVE), "\"a\"");
    sim_run_us(sim, 20 * MS);
    cut_power();
    assert_answer("LRANGE q:intermediate 0 -1", "[\"a\"]");
    finish();
}

Test(job_rules, a_misspelled_default_is_rejected)
{
    static const char *const WORDS[] = {"@Default", "@default,jobs:*", "[@default]", "@defaults"};
    begin(FEATURE_JOB_RULES);
    for (size_t i = 0; i < sizeof WORDS / sizeof *WORDS; i++) {
        const char *answer = caller_ask(producer, "CONFIG SET redeliver-pops %s", WORDS[i]);
        cr_assert_not_null(strstr(answer, "in lower case"), "%s", answer);
    }
    assert_answer("CONFIG GET redeliver-pops", "[\"redeliver-pops\", \"@default\"]");
    assert_answer("CONFIG SET redeliver-pops default", "OK");
    finish();
}

/* ---- Celery ---- */

static void give_celery_a_job(void)
{
    begin(FEATURE_JOB_RULES);
    assert_answer("LPUSH celery job", "1");
    cr_assert_str_eq(caller_ask(worker, CELERY_POP), "[\"celery\", \"job\"]");
}

Test(job_rules, celery_has_a_job_only_after_its_next_command_its_close_or_a_while)
{
    enum { NOTHING, COMMAND, CLOSE, WHILE };
    for (int sign = NOTHING; sign <= WHILE; sign++) {
        give_celery_a_job();
        if (sign == COMMAND)
            caller_say(worker, "PING");
        if (sign == CLOSE)
            caller_shut(worker);
        sim_run_us(sim, sign == NOTHING ? 1450 * MS : sign == WHILE ? 1550 * MS : 50 * MS);
        cut_power();
        assert_answer("LLEN celery", sign == NOTHING ? "1" : "0");
        finish();
    }
}

Test(job_rules, an_outage_puts_back_the_job_that_celery_has_just_received)
{
    give_celery_a_job();
    sim_kill(sim, leader);
    sim_kill(sim, other);
    sim_run_us(sim, 10 * SECOND);
    sim_restart(sim, leader);
    sim_restart(sim, other);
    served_settle(sim);
    sim_run_us(sim, LAPSED_US);
    producer = call(node);
    assert_answer("LLEN celery", "1");
    finish();
}

Test(job_rules, a_failover_or_a_planned_stop_repeats_no_job_of_celery)
{
    for (int stops = 0; stops <= 2; stops++) {
        give_celery_a_job();
        producer = call(other);
        if (stops == 0)
            sim_kill(sim, leader);
        for (int i = 0; i < stops; i++)
            sim_stop(sim, node);
        sim_run_us(sim, 2 * LAPSED_US);
        assert_answer("LLEN celery", "0");
        finish();
    }
}

Test(job_rules, a_close_of_celery_during_a_handover_repeats_no_job)
{
    give_celery_a_job();
    producer = call(other);
    sim_stop(sim, leader);
    while (sim_server(sim, node)->routing.route.open)
        cr_assert(sim_step(sim));
    caller_shut(worker);
    sim_run_us(sim, LAPSED_US);
    assert_answer("LLEN celery", "0");
    finish();
}

/* ---- Planned stops ---- */

static void restart_all(void)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_restart(sim, id);
    served_settle(sim);
    sim_run_us(sim, LAPSED_US);
    producer = call(leader);
}

/* The acknowledgement comes late, so the receipt is still open when the first nodes stop. */
Test(job_rules, a_stop_of_all_nodes_repeats_no_job)
{
    for (int is_at_once = 0; is_at_once <= 1; is_at_once++) {
        begin(FEATURE_JOB_RULES);
        assert_answer("LPUSH queue:default job", "1");
        ask_slowly(SIDEKIQ_POP, 1800 * MS);
        const raft_id order[] = {other, leader, node};
        for (int i = 0; i < 3; i++) {
            sim_stop(sim, order[i]);
            if (!is_at_once)
                await_end(order[i], i == 0 ? 20 * MS : 3 * SECOND);
        }
        for (int i = 0; i < 3; i++)
            await_end(order[i], 3 * SECOND);
        cr_assert_str_eq(caller_wait(worker), SIDEKIQ_JOB);
        restart_all();
        assert_answer("LLEN queue:default", "0");
        finish();
    }
}

/* Keeps a voter that ends the quorum waiting, because a worker at the leader acknowledges nothing. */
static void stop_second_voter(void)
{
    begin(FEATURE_JOB_RULES);
    sim_kill(sim, other);
    assert_answer("LPUSH queue:default job", "1");
    worker = call(leader);
    ask_slowly(SIDEKIQ_POP, 60 * SECOND);
    worker = call(leader);
    caller_say(worker, SIDEKIQ_POP);
    sim_run_us(sim, 100 * MS);
    sim_stop(sim, node);
    sim_run_us(sim, 100 * MS);
    assert_answer("LPUSH queue:default job", "1");
    sim_run_us(sim, SECOND);
    cr_assert(sim_lives(sim, node) && !caller_has_answer(worker));
}

Test(job_rules, a_voter_waits_only_briefly_for_a_silent_worker_and_at_most_until_its_deadline)
{
    stop_second_voter();
    await_end(node, SECOND);
    finish();

    stop_second_voter();
    sim_disk_hang(sim, leader, true);
    await_end(node, 7500 * MS);
    finish();
}

Test(job_rules, a_move_that_would_stay_is_delivered_while_the_node_settles)
{
    begin(FEATURE_JOB_RULES);
    assert_answer("CONFIG SET redeliver-pops tasks", "OK");
    sim_kill(sim, other);
    caller_ask(producer, "LPUSH tasks task");
    caller_ask(worker, "BRPOP tasks 0"); /* so the drain lasts */
    worker = call(leader);
    caller_say(worker, RQ_MOVE);
    sim_run_us(sim, 100 * MS);
    sim_stop(sim, node);
    sim_run_us(sim, 100 * MS);
    assert_answer("RPUSH q a", "1");
    sim_run_us(sim, 100 * MS);
    cr_assert(sim_lives(sim, node) && caller_has_answer(worker));
    finish();
}

Test(job_rules, pops_go_on_when_the_stop_no_longer_ends_the_quorum)
{
    stop_second_voter();
    sim_restart(sim, other);
    await_end(node, 500 * MS);
    cr_assert_str_eq(caller_wait(worker), SIDEKIQ_JOB);
    finish();
}

Test(job_rules, pops_go_on_when_the_voter_has_gone_or_its_deadline_has_passed)
{
    for (int is_frozen = 0; is_frozen <= 1; is_frozen++) {
        stop_second_voter();
        is_frozen ? sim_pause(sim, node) : sim_kill(sim, node);
        sim_restart(sim, other);
        sim_run_us(sim, is_frozen ? 7 * SECOND : SECOND);
        assert_answer("LPUSH tasks task", "1");
        int64_t began_us = sim->now_us;
        assert_answer("BRPOP tasks 0", "[\"tasks\", \"task\"]");
        cr_assert_lt(sim->now_us - began_us, 100 * MS);
        finish();
    }
}

Test(job_rules, a_stop_that_leaves_a_quorum_delays_no_pop_and_waits_for_no_receipt)
{
    begin(FEATURE_JOB_RULES);
    assert_answer("LPUSH queue:default job job", "2");
    ask_slowly(SIDEKIQ_POP, 60 * SECOND);
    struct caller *busy = call(other);
    caller_ask(producer, "LPUSH tasks task");
    caller_ask(busy, "BRPOP tasks 0"); /* so the drain lasts */
    sim_stop(sim, other);
    sim_run_us(sim, 300 * MS);
    int64_t began_us = sim->now_us;
    assert_answer(SIDEKIQ_POP, SIDEKIQ_JOB);
    cr_assert_lt(sim->now_us - began_us, 20 * MS);
    await_end(other, 1500 * MS);
    finish();
}

Test(job_rules, a_voter_does_not_wait_for_a_frozen_member_or_below_the_feature_level)
{
    begin(FEATURE_JOB_RULES);
    sim_pause(sim, other);
    sim_stop(sim, node);
    await_end(node, 400 * MS);
    finish();

    begin(FEATURE_SERVED);
    sim_kill(sim, other);
    assert_answer("LPUSH queue:default job", "1");
    worker = call(leader);
    ask_slowly(SIDEKIQ_POP, 60 * SECOND);
    sim_stop(sim, node);
    await_end(node, 20 * MS);
    finish();
}

Test(job_rules, a_second_signal_waits_briefly_for_the_receipts)
{
    for (int is_late = 0; is_late <= 1; is_late++) {
        begin(FEATURE_JOB_RULES);
        assert_answer("LPUSH queue:default job", "1");
        ask_slowly(SIDEKIQ_POP, is_late ? 60 * SECOND : 150 * MS);
        sim_stop(sim, node);
        sim_stop(sim, node);
        await_end(node, is_late ? 120 * MS : 90 * MS);
        sim_run_us(sim, LAPSED_US);
        assert_answer("LLEN queue:default", is_late ? "1" : "0");
        finish();
    }
}

Test(job_rules, a_second_signal_during_a_handover_also_waits_for_the_receipts)
{
    begin(FEATURE_JOB_RULES);
    assert_answer("LPUSH queue:default job", "1");
    producer = call(other);
    worker = call(leader);
    ask_slowly(SIDEKIQ_POP, 160 * MS);
    sim_stop(sim, leader);
    while (sim_server(sim, leader)->routing.route.open)
        cr_assert(sim_step(sim));
    sim_stop(sim, leader);
    sim_run_us(sim, LAPSED_US);
    assert_answer("LLEN queue:default", "0");
    finish();
}

/* Each scheduler takes a job with a script, pushes it 30 ms later, and never pauses. */
Test(job_rules, a_planned_stop_lets_a_busy_scheduler_push_its_job)
{
    for (int offset_ms = 0; offset_ms < 36; offset_ms += 6) {
        begin(FEATURE_JOB_RULES);
        for (int round = 0;; round++) {
            const char *taken = caller_ask(worker, "EVAL \"return redis.call('INCR', 'taken')\" 0");
            if (strcmp(taken, "lost") == 0)
                break;
            cr_assert_eq(atoi(taken), round + 1);
            sim_run_us(sim, offset_ms * MS * (round == 3));
            if (round == 3)
                sim_stop(sim, node);
            sim_run_us(sim, 30 * MS - offset_ms * MS * (round == 3));
            cr_assert_str_neq(caller_ask(worker, "INCR pushed"), "lost", "in round %d with the offset %d", round,
                              offset_ms);
        }
        finish();
    }
}
