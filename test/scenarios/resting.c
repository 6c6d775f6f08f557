/* Scenarios about the pace of a snapshot (raft/machine/snapshotter.h). */
#include "base/headroom.h"
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define KEYS        200
#define VALUE_BYTES 60000
#define SYNC_US     2000

static struct sim *sim;
static struct server *server;
static struct caller *caller;
static int64_t idle_us; /* of a snapshot without clients */

/* Returns how long a snapshot takes while a client repeats a command; NULL: none does. prepare: called once the
 * snapshot has begun; may be NULL. */
static int64_t time_snapshot(const char *command, void (*prepare)(void))
{
    uint64_t ended = server->compaction.status.ended;
    pile_put(server->pile, LANE_CLIENTS, letter_new(LETTER_SAVE_WANTED));
    sim_run_us(sim, 100);
    cr_assert(server->compaction.status.saving);
    if (prepare != NULL)
        prepare();
    while (server->compaction.status.ended == ended) {
        if (command != NULL)
            cr_assert_neq(caller_ask(caller, "%s", command)[0], '-');
        sim_run_us(sim, MS);
    }
    cr_assert_not(server->compaction.status.failed);
    return server->compaction.status.took_us;
}

static void begin(void)
{
    sim = served_cluster(1, 1);
    server = sim_server(sim, 1);
    caller = caller_open(sim, 1);
    for (int i = 0; i < KEYS; i++)
        cr_assert_str_eq(caller_ask(caller, "SETRANGE key%d %d x", i, VALUE_BYTES - 1), "60000");
    sim_disk_sync_us(sim, 1, SYNC_US, SYNC_US);
    idle_us = time_snapshot(NULL, NULL);
}

static void end(void)
{
    caller_close(caller);
    sim_free(sim);
}

TestSuite(resting, .init = begin, .fini = end, .timeout = 120);

Test(resting, a_snapshot_rests_for_readers_and_writers_and_not_once_they_have_left)
{
    cr_assert_gt(time_snapshot("GET missing", NULL), 3 * idle_us);
    cr_assert_gt(time_snapshot("INCR count", NULL), 3 * idle_us);
    int64_t first_us = time_snapshot(NULL, NULL); /* the node's own periodic query may fall into one, but not both */
    cr_assert_lt(clock_earlier(first_us, time_snapshot(NULL, NULL)), idle_us * 5 / 4);
}

static void read_once(void)
{
    cr_assert_str_eq(caller_ask(caller, "GET missing"), "nil");
}

Test(resting, a_single_request_delays_a_snapshot_by_little)
{
    sim_disk_sync_us(sim, 1, 10 * (int64_t)SYNC_US, 10 * (int64_t)SYNC_US);
    int64_t alone_us = time_snapshot(NULL, NULL);
    cr_assert_lt(time_snapshot(NULL, read_once), alone_us + 150 * (int64_t)MS);
    cr_assert_lt(time_snapshot("GET missing", NULL), 4 * alone_us, "a slow disk gets no more syncs");
}

Test(resting, a_snapshot_hurries_for_save_and_the_next_one_rests_again)
{
    struct caller *saver = caller_open(sim, 1);
    caller_say(saver, "SAVE");
    while (!caller_has_answer(saver))
        read_once();
    cr_assert_str_eq(caller_wait(saver), "OK");
    caller_close(saver);
    cr_assert_lt(server->compaction.status.took_us, 2 * idle_us);
    pile_put(server->pile, LANE_CLIENTS, letter_new(LETTER_SAVE_AWAITED)); /* as while a dump is written */
    cr_assert_gt(time_snapshot("GET missing", NULL), 3 * idle_us);
}

static void await_for_a_stop(void)
{
    pile_put(server->pile, LANE_CLIENTS, letter_new(LETTER_SAVE_AWAITED));
}

static void need_for_healing(void)
{
    compaction_save(server);
}

static void fill_history(void)
{
    server->settings.history_us = SECOND;
    server->settings.history_bytes = 2 * server->compaction.status.file_bytes;
    server->compaction.appended_bytes -= server->settings.history_bytes;
}

static void fill_disk(void)
{
    server->compaction.surplus_bytes = 0;
    server->compaction.log_bytes = server->compaction.began_log_bytes = 1;
}

static void grow_log(void)
{
    server->compaction.log_bytes += KEYS * VALUE_BYTES / 10;
}

static void fill_memory(void)
{
    static struct headroom headroom = {.bytes = 1 << 20, .margin_bytes = 1 << 20};
    server->settings.headroom = &headroom;
}

Test(resting, a_snapshot_hurries_for_a_stop_and_when_something_runs_short, IS_SLOW)
{
    static void (*const CAUSES[])(void) = {await_for_a_stop, need_for_healing, fill_memory, fill_history, fill_disk};
    for (size_t i = 0; i < sizeof CAUSES / sizeof *CAUSES; i++) {
        cr_assert_gt(time_snapshot("GET missing", NULL), 3 * idle_us, "before cause %zu", i);
        cr_assert_lt(time_snapshot("GET missing", CAUSES[i]), idle_us * 5 / 4, "cause %zu", i);
        server->settings.headroom = NULL;
    }
}

/* Returns whether a snapshot begins when the log has grown to this size. */
static bool begins_snapshot(uint64_t log_mib, uint64_t surplus_mib)
{
    uint64_t ended = server->compaction.status.ended;
    cr_assert_neq(caller_ask(caller, "INCR count")[0], '-');
    server->compaction.log_bytes = log_mib << 20;
    server->compaction.surplus_bytes = surplus_mib << 20;
    sim_run_us(sim, SECOND + idle_us);
    return server->compaction.status.ended != ended;
}

Test(resting, heavy_writes_cause_a_snapshot_only_once_per_minute_or_256_mib)
{
    server->settings.snapshot_log_bytes = 64 << 20;
    cr_assert_not(begins_snapshot(250, 10000));
    cr_assert(begins_snapshot(260, 10000));
    cr_assert(begins_snapshot(70, 1000), "the disk has little room");
    cr_assert_not(begins_snapshot(70, 10000));
    sim_run_us(sim, 60 * (int64_t)SECOND);
    cr_assert_lt(server->compaction.log_bytes, 1 << 20, "no snapshot has come after the minute");
    server->settings.snapshot_log_bytes = 32 << 20;
    cr_assert(begins_snapshot(40, 10000), "the user's lower limit was ignored");
}

Test(resting, a_snapshot_that_hurries_for_the_log_still_leaves_time_for_reads)
{
    int64_t resting_us = time_snapshot("GET missing", NULL), hurried_us = time_snapshot("GET missing", grow_log);
    cr_assert_lt(time_snapshot(NULL, grow_log), idle_us * 5 / 4);
    cr_assert(hurried_us > idle_us * 5 / 4 && hurried_us < resting_us * 3 / 4, "%lld, %lld and %lld us",
              (long long)idle_us, (long long)hurried_us, (long long)resting_us);
}
