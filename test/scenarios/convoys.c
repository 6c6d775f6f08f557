/* Scenarios about clients that share commits (redis/queue/convoy.h). The disks are slow, so a command's latency shows
 * how many syncs it has waited for. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

#define SYNC_US (6 * MS)
#define CLIENTS 4
#define WARM_UP 10 /* answers that are not timed */

struct writer {
    struct caller *caller;
    int64_t pause_us; /* after each answer */
    int64_t due_us, asked_us, longest_us;
    int answers;
};

static struct sim *sim;
static struct writer writers[CLIENTS];

static void open_all(void)
{
    sim = served_cluster(1, 3);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_sync_us(sim, id, SYNC_US, SYNC_US);
    for (int i = 0; i < CLIENTS; i++)
        writers[i] = (struct writer){caller_open(sim, sim_leader(sim)), .due_us = sim_now_us(sim) + i * MS};
}

static void close_all(void)
{
    for (int i = 0; i < CLIENTS; i++)
        caller_close(writers[i].caller);
    sim_free(sim);
}

TestSuite(convoys, .init = open_all, .fini = close_all, .timeout = 120);

static void write_on(struct writer *writer)
{
    int64_t now_us = sim_now_us(sim);
    if (caller_has_answer(writer->caller)) {
        cr_assert_str_eq(caller_take(writer->caller), "OK");
        if (++writer->answers > WARM_UP && now_us - writer->asked_us > writer->longest_us)
            writer->longest_us = now_us - writer->asked_us;
        writer->due_us = now_us + writer->pause_us;
    }
    if (caller_waits(writer->caller) == 0 && now_us >= writer->due_us) {
        caller_say(writer->caller, "SET a 1");
        writer->asked_us = now_us;
    }
}

/* Runs the first `count` writers until writers[0] has this many answers. */
static void write_until(int count, int answers)
{
    while (writers[0].answers < answers) {
        sim_run_us(sim, 50);
        for (int i = 0; i < count; i++)
            write_on(&writers[i]);
    }
}

Test(convoys, busy_clients_share_each_sync_and_wait_only_briefly_for_those_that_stop)
{
    write_until(CLIENTS, 2 * WARM_UP);
    for (int i = 0; i < CLIENTS; i++)
        cr_assert_lt(writers[i].longest_us, SYNC_US * 3 / 2);
    write_until(1, 3 * WARM_UP);
    cr_assert_lt(writers[0].longest_us, SYNC_US * 7 / 4);
}

Test(convoys, a_query_waits_for_no_busy_client)
{
    write_until(1, WARM_UP);
    sim_run_us(sim, MS);
    int64_t asked_us = sim_now_us(sim);
    cr_assert_str_eq(caller_ask(writers[1].caller, "GET a"), "\"1\"");
    cr_assert_lt(sim_now_us(sim) - asked_us, SYNC_US / 2);
}

/* The second client's command is on its way to the disk while the first one's is still there. */
Test(convoys, nobody_waits_for_a_client_that_pauses)
{
    writers[0].pause_us = SYNC_US;
    write_until(1, WARM_UP);
    sim_run_us(sim, SYNC_US);
    const struct raft_log *log = &sim_server(sim, sim_leader(sim))->raft_log;
    raft_index last = raft_log_last_index(log);
    for (int i = 0; i < 2; i++) {
        write_on(&writers[i]);
        sim_run_us(sim, MS);
        cr_assert_eq(raft_log_last_index(log), ++last);
    }
}

/* ---- Callers that share a connection ---- */

#define CALLERS  8
#define CALL_MAX 4096

/* The calls on the connection of writers[0], in the order in which they were sent. */
static struct {
    int64_t due_us[CALLERS]; /* of each caller's next call; CLOCK_NEVER: it waits for an answer */
    int64_t sent_us[CALL_MAX];
    int caller[CALL_MAX];
    int sent, answered;
    int64_t pause_us;   /* of caller 0, after each answer */
    int64_t longest_us; /* of the other callers */
} calls;

/* Lets the callers run for a while. They return a little apart from each other, as they would in a real client. */
static void call_for(int64_t us)
{
    calls.longest_us = 0;
    for (int64_t end_us = sim_now_us(sim) + us; sim_now_us(sim) < end_us;) {
        sim_run_us(sim, 50);
        int64_t now_us = sim_now_us(sim);
        for (; caller_has_answer(writers[0].caller); calls.answered++) {
            int caller = calls.caller[calls.answered];
            cr_assert_neq(caller_take(writers[0].caller)[0], '-');
            calls.due_us[caller] = now_us + (caller == 0 ? calls.pause_us : caller * 100);
            if (caller != 0)
                calls.longest_us = MAX(calls.longest_us, now_us - calls.sent_us[calls.answered]);
        }
        for (int caller = 0; caller < CALLERS; caller++) {
            if (now_us < calls.due_us[caller])
                continue;
            cr_assert_lt(calls.sent, CALL_MAX);
            caller_say(writers[0].caller, "SET a 1");
            calls.due_us[caller] = CLOCK_NEVER;
            calls.sent_us[calls.sent] = now_us;
            calls.caller[calls.sent++] = caller;
        }
    }
}

static void warm_up_callers(void)
{
    memset(&calls, 0, sizeof calls);
    for (int caller = 0; caller < CALLERS; caller++)
        calls.due_us[caller] = sim_now_us(sim) + caller * MS;
    call_for(60 * SYNC_US);
}

Test(convoys, callers_of_one_connection_share_each_sync)
{
    warm_up_callers();
    call_for(20 * SYNC_US);
    cr_assert_lt(calls.longest_us, SYNC_US * 3 / 2, "%" PRId64, calls.longest_us);
}

Test(convoys, a_slow_caller_does_not_hold_up_the_others_on_its_connection)
{
    warm_up_callers();
    calls.pause_us = SECOND;
    call_for(3 * SYNC_US);
    cr_assert_lt(calls.longest_us, SYNC_US * 7 / 4, "%" PRId64, calls.longest_us);
    call_for(20 * SYNC_US);
    cr_assert_lt(calls.longest_us, SYNC_US * 3 / 2, "%" PRId64, calls.longest_us);
}

/* Sends a write, and returns whether the leader logs it without a delay. */
static bool is_logged_promptly(struct caller *caller)
{
    const struct raft_log *log = &sim_server(sim, sim_leader(sim))->raft_log;
    raft_index last = raft_log_last_index(log);
    caller_say(caller, "SET a 1");
    sim_run_us(sim, 500);
    return raft_log_last_index(log) > last;
}

Test(convoys, another_client_never_waits_for_the_callers_of_a_shared_connection)
{
    warm_up_callers();
    for (int64_t offset_us = 0; offset_us < 2 * SYNC_US; offset_us += SYNC_US / 10) {
        call_for(15 * SYNC_US + offset_us);
        cr_assert(is_logged_promptly(writers[1].caller));
    }
}

Test(convoys, calls_at_random_times_hardly_ever_wait_on_a_shared_connection)
{
    int delayed = 0, warm_up = 4000, count = 10000;
    for (int i = 0; i < warm_up + count; i++) {
        delayed += !is_logged_promptly(writers[0].caller) && i >= warm_up;
        sim_run_us(sim, sim_draw_us(sim, 4) == 0 ? sim_draw_us(sim, 3 * MS) : 0);
        while (caller_has_answer(writers[0].caller))
            cr_assert_str_eq(caller_take(writers[0].caller), "OK");
    }
    cr_assert_lt(delayed, count / 100, "%d", delayed);
}
