/* Scenarios about the history that a node keeps (storage/archive.h), and about its data as an RDB file. */
#include <string.h>

#include "check.h"
#include "raft/server.h"
#include "raft/replication.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/cable.h"
#include "sim/checks/check_archive.h"
#include "sim/faults/rot.h"
#include "sim/platter.h"
#include "sim/world.h"
#include "storage/repack.h"
#include "storage/snapshot.h"

#define HOUR     ((int64_t)3600 * SECOND)
#define KIB      1024
#define SEGMENT  (64 * KIB)
#define REPACKED (12 * KIB) /* the size of a segment with a few small entries: two headers and a frame */
#define WRITES   200        /* fill a dozen segments, with a snapshot after every second one */

TestSuite(archives, .timeout = 120);

static struct sim *open_seeded(uint64_t seed, int count, struct archive_limits limits)
{
    struct sim *sim = sim_new(seed);
    sim_log_keep(sim);
    sim_serve(sim, 10 * SECOND);
    for (raft_id id = 1; id <= count; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, count);
        settings.segment_bytes = SEGMENT;
        settings.snapshot_log_bytes = 2 * SEGMENT;
        settings.history_us = limits.age_us;
        settings.history_bytes = limits.bytes;
        settings.is_history_soft = limits.is_soft;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    return sim;
}

static struct sim *open_limited(int count, struct archive_limits limits)
{
    return open_seeded(1, count, limits);
}

static struct sim *open_cluster(int count, int64_t history_us, uint64_t history_bytes)
{
    return open_limited(count, (struct archive_limits){history_us, .bytes = history_bytes});
}

/* Returns the index of the last write. */
static raft_index write_many(struct sim *sim, int count)
{
    struct caller *caller = caller_open(sim, sim_leader(sim));
    for (int i = 0; i < count; i++) {
        cr_assert_str_eq(caller_ask(caller, "SET key%d %d", i % 10, i), "OK");
        sim_run_us(sim, REPLICATION_REST_US); /* so each write has a frame, even at a follower that rests */
    }
    caller_close(caller);
    return sim_server(sim, sim_leader(sim))->commit_index;
}

static struct archive_survey kill_and_survey(struct sim *sim, raft_id id)
{
    sim_kill(sim, id);
    return check_archive(sim, id);
}

Test(archives, every_node_holds_all_moments_a_second_after_the_last_write)
{
    struct sim *sim = open_cluster(3, HOUR, UINT64_MAX);
    raft_index last = write_many(sim, WRITES);
    sim_run_us(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_kill(sim, id);
    for (raft_id id = 1; id <= 3; id++) {
        struct archive_survey survey = check_archive(sim, id);
        cr_assert(survey.spans == 1 && survey.first == 1);
        cr_assert_eq(survey.last, last);
        cr_assert_gt(survey.retired_bytes, 8 * REPACKED);
    }
    sim_free(sim);
}

Test(archives, a_snapshot_that_is_ahead_of_the_commit_index_in_the_log_leaves_no_gap)
{
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    struct caller *caller = caller_open(sim, 1);
    write_many(sim, 3);
    cr_assert_str_eq(caller_ask(caller, "SET last 1"), "OK");
    cr_assert_str_eq(caller_ask(caller, "SAVE"), "OK");
    raft_index last = sim_server(sim, 1)->commit_index;
    caller_close(caller);
    struct archive_survey survey = kill_and_survey(sim, 1);
    cr_assert(survey.spans == 1 && survey.first == 1 && survey.last == last);
    sim_free(sim);
}

Test(archives, a_leader_that_is_cut_off_does_not_show_its_last_entries)
{
    struct sim *sim = open_cluster(3, HOUR, UINT64_MAX);
    raft_id leader = sim_leader(sim);
    raft_index last = write_many(sim, 3);
    struct caller *caller = caller_open(sim, leader);
    sim_isolate(sim, leader);
    caller_say(caller, "FLUSHALL");
    sim_run_us(sim, 2 * SECOND);
    cr_assert_gt(sim_server(sim, leader)->raft_log.durable_index, last);
    caller_close(caller);
    cr_assert_eq(kill_and_survey(sim, leader).last, last);
    sim_free(sim);
}

Test(archives, a_snapshot_from_the_leader_leaves_a_gap)
{
    struct sim *sim = open_cluster(3, HOUR, UINT64_MAX);
    raft_id follower = sim_leader(sim) % 3 + 1;
    write_many(sim, 10);
    sim_kill(sim, follower);
    write_many(sim, WRITES);
    sim_restart(sim, follower);
    served_settle(sim);
    raft_index last = write_many(sim, 10);
    sim_run_us(sim, SECOND);
    struct archive_survey survey = kill_and_survey(sim, follower);
    cr_assert(survey.spans == 2 && survey.first == 1 && survey.last == last);
    sim_free(sim);
}

Test(archives, the_oldest_moments_go_if_the_files_are_too_large)
{
    struct sim *sim = open_cluster(1, HOUR, 6 * REPACKED);
    raft_index last = write_many(sim, WRITES);
    sim_run_us(sim, 12 * SECOND);
    struct archive_survey survey = kill_and_survey(sim, 1);
    cr_assert(survey.spans == 1 && survey.first > 1 && survey.last == last);
    cr_assert(survey.retired_bytes > 4 * REPACKED && survey.retired_bytes <= 6 * REPACKED);
    cr_assert_gt(survey.last - survey.first, 3 * SEGMENT / DISK_PAGE);
    sim_free(sim);
}

Test(archives, a_moment_stays_for_its_time_and_goes_soon_after)
{
    struct sim *sim = open_cluster(1, 60 * SECOND, UINT64_MAX);
    raft_index old = write_many(sim, WRITES);
    sim_run_us(sim, 40 * SECOND);
    write_many(sim, WRITES);
    sim_run_us(sim, 35 * SECOND);
    struct archive_survey survey = kill_and_survey(sim, 1);
    cr_assert(survey.spans == 1 && survey.first > old / 2 && survey.first <= old);
    sim_restart(sim, 1);
    sim_run_us(sim, 40 * SECOND);
    cr_assert_eq(kill_and_survey(sim, 1).retired_bytes, 0);
    sim_free(sim);
}

static void trim_to_leave_room(void *context)
{
    uint64_t spared_bytes = *(const uint64_t *)context;
    archive_trim(SIM_DATA_DIR, (struct archive_limits){HOUR, .bytes = UINT64_MAX},
                 disk_space(SIM_DATA_DIR) - spared_bytes);
}

Test(archives, the_files_take_no_more_than_they_leave_free)
{
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    write_many(sim, WRITES);
    sim_run_us(sim, 2 * SECOND);
    sim_kill(sim, 1);
    cr_assert(sim_run_on(sim, 1, trim_to_leave_room, &(uint64_t){4 * REPACKED}));
    uint64_t bytes = check_archive(sim, 1).retired_bytes;
    cr_assert(bytes > 2 * REPACKED && bytes <= 4 * REPACKED);
    sim_free(sim);
}

Test(archives, all_files_go_if_the_disk_is_full_or_the_setting_is_removed)
{
    for (int is_full = 0; is_full <= 1; is_full++) {
        struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
        write_many(sim, WRITES);
        cr_assert_gt(kill_and_survey(sim, 1).retired_bytes, 0);
        sim_machine(sim, 1)->settings.history_us = is_full ? HOUR : 0;
        sim_restart(sim, 1);
        served_settle(sim);
        sim_disk_fill(sim, 1, is_full);
        sim_run_us(sim, 12 * SECOND);
        cr_assert_eq(kill_and_survey(sim, 1).retired_bytes, 0);
        sim_free(sim);
    }
}

/* ---- Repacking ---- */

#define RETIRED(name) SIM_DATA_DIR "/" ARCHIVE_NAME "/" name

/* Writes large values in one pipeline. */
static void write_large(struct sim *sim, int count)
{
    struct caller *caller = caller_open(sim, sim_leader(sim));
    for (int i = 0; i < count; i++)
        caller_say(caller, "SET large %01900d", i);
    for (int i = 0; i < count; i++)
        cr_assert_str_eq(caller_wait(caller), "OK");
    caller_close(caller);
}

static size_t size_of(struct sim *sim, const char *path)
{
    static uint8_t bytes[2 * SEGMENT];
    return sim_disk_read(sim, 1, path, 0, bytes, sizeof bytes);
}

static void check_same_moments(struct archive_survey survey, struct archive_survey before)
{
    cr_assert_eq(survey.spans, before.spans);
    cr_assert_eq(survey.first, before.first);
    cr_assert_eq(survey.last, before.last);
}

Test(archives, only_segments_with_much_padding_are_repacked)
{
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    write_many(sim, 40);
    write_large(sim, 120);
    raft_index last = write_many(sim, WRITES);
    sim_run_us(sim, 2 * SECOND);
    cr_assert_eq(size_of(sim, RETIRED("log/00000002.seg")), REPACKED);
    cr_assert_eq(size_of(sim, RETIRED("log/00000006.seg")), SEGMENT);
    check_same_moments(kill_and_survey(sim, 1), (struct archive_survey){.spans = 1, .first = 1, .last = last});
    sim_free(sim);
}

Test(archives, repacked_segments_do_not_show_entries_that_were_replaced)
{
    struct sim *sim = open_cluster(3, HOUR, UINT64_MAX);
    raft_id leader = sim_leader(sim);
    struct caller *caller = caller_open(sim, leader);
    write_many(sim, 20);
    sim_isolate(sim, leader);
    caller_say(caller, "FLUSHALL");
    sim_run_us(sim, 2 * SECOND);
    caller_close(caller);
    sim_heal(sim);
    served_settle(sim);
    raft_index last = write_many(sim, WRITES);
    sim_run_us(sim, 2 * SECOND);
    check_same_moments(kill_and_survey(sim, leader), (struct archive_survey){.spans = 1, .first = 1, .last = last});
    sim_free(sim);
}

static bool is_never_interrupted(void *context)
{
    (void)context;
    return false;
}

/* Repacks the oldest segments. *context: gets whether that has worked. */
static void repack_oldest(void *context)
{
    struct archive archive;
    struct mailraft_error err;
    bool good = archive_list(&archive, SIM_DATA_DIR, &err);
    for (size_t i = 0; good && i < 3; i++)
        good = repack_segment(&archive, archive.segments.list[i], is_never_interrupted, NULL, &err);
    archive_fini(&archive);
    *(bool *)context = good;
}

static void sync_retired(void *context)
{
    (void)context;
    archive_sync(SIM_DATA_DIR);
}

/* Returns a stopped node whose retired segments still have their padding, as an older program leaves them. */
static struct sim *open_padded_history(void)
{
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    write_many(sim, WRITES / 2);
    sim_kill(sim, 1);
    cr_assert(sim_run_on(sim, 1, sync_retired, NULL));
    sim_power_cut(sim, 1); /* so that a later one has nothing else to lose */
    cr_assert_eq(size_of(sim, RETIRED("log/00000003.seg")), SEGMENT);
    return sim;
}

Test(archives, a_power_cut_at_any_step_of_repacking_loses_no_moment, IS_SLOW)
{
    bool is_done = false;
    for (uint64_t nth = 1; !is_done; nth++) {
        struct sim *sim = open_padded_history();
        struct archive_survey before = check_archive(sim, 1);
        bool is_repeated = false;
        sim_end_at_call(sim, 1, nth, SIM_POWER_CUT);
        sim_run_on(sim, 1, repack_oldest, &is_done);
        sim_disk_mend(sim, 1);
        check_same_moments(check_archive(sim, 1), before);
        cr_assert(sim_run_on(sim, 1, repack_oldest, &is_repeated) && is_repeated);
        check_same_moments(check_archive(sim, 1), before);
        cr_assert_eq(size_of(sim, RETIRED("log/00000003.seg")), REPACKED);
        cr_assert_not(sim_disk_exists(sim, 1, RETIRED("log/repacking.tmp")));
        sim_free(sim);
    }
}

Test(archives, a_segment_stays_as_it_is_if_it_cannot_be_repacked)
{
    struct sim *sim = open_padded_history();
    struct archive_survey before = check_archive(sim, 1);
    for (int fault = 0; fault < 3; fault++) {
        bool is_done = true;
        if (fault == 0)
            sim_disk_fill(sim, 1, true);
        else if (fault == 1)
            sim_disk_fail_write(sim, 1, false);
        else
            sim_disk_fail_sync(sim, 1);
        cr_assert(sim_run_on(sim, 1, repack_oldest, &is_done) && !is_done);
        sim_disk_mend(sim, 1);
        cr_assert_eq(check_archive(sim, 1).retired_bytes, before.retired_bytes);
        check_same_moments(check_archive(sim, 1), before);
        cr_assert_not(sim_disk_exists(sim, 1, RETIRED("log/repacking.tmp")));
    }
    sim_free(sim);
}

Test(archives, a_half_repacked_file_goes_if_the_setting_is_removed)
{
    struct sim *sim = open_padded_history();
    sim_disk_put(sim, 1, RETIRED("log/repacking.tmp"), 0, "half", 4);
    sim_machine(sim, 1)->settings.history_us = 0;
    sim_restart(sim, 1);
    served_settle(sim);
    cr_assert_not(sim_disk_exists(sim, 1, RETIRED("log/repacking.tmp")));
    sim_free(sim);
}

/* An archivist hangs, and is abandoned. Its successor has begun a temporary file when it goes on. */
struct two_archivists {
    struct sim *sim;
    int checks_left;     /* until the archivist finds that it was abandoned */
    size_t written_size; /* of its own temporary file at that time */
    bool is_done;
};

static bool is_succeeded(void *context)
{
    struct two_archivists *succession = context;
    struct mailraft_error err;
    if (--succession->checks_left == 0) {
        succession->written_size = size_of(succession->sim, RETIRED("log/repacking.tmp"));
        archive_remove_temporary(SIM_DATA_DIR);
        struct disk_file *file = disk_open(RETIRED("log/repacking.tmp"), DISK_REPLACE, &err);
        cr_assert(file != NULL && disk_write(file, 0, "half", 4, &err));
        disk_close(file);
    }
    return succession->checks_left <= 0;
}

static void repack_until_succeeded(void *context)
{
    struct two_archivists *succession = context;
    struct archive archive;
    struct mailraft_error err;
    cr_assert(archive_list(&archive, SIM_DATA_DIR, &err));
    succession->is_done = repack_segment(&archive, archive.segments.list[2], is_succeeded, succession, &err);
    archive_fini(&archive);
}

Test(archives, an_abandoned_archivist_leaves_the_file_of_its_successor_alone)
{
    struct two_archivists succession = {.sim = open_padded_history()};
    for (int nth = 1; succession.written_size < REPACKED; nth++) {
        succession.checks_left = nth;
        cr_assert(sim_run_on(succession.sim, 1, repack_until_succeeded, &succession));
        cr_assert_not(succession.is_done);
        cr_assert_eq(size_of(succession.sim, RETIRED("log/00000003.seg")), SEGMENT);
        cr_assert_eq(size_of(succession.sim, RETIRED("log/repacking.tmp")), 4);
    }
    sim_free(succession.sim);
}

Test(archives, repacking_keeps_the_moments_before_a_damaged_frame)
{
    struct sim *sim = open_padded_history();
    bool is_done = false;
    sim_disk_flip(sim, 1, RETIRED("log/00000002.seg"), SEGMENT / 2);
    struct archive_survey before = check_archive(sim, 1);
    cr_assert_eq(before.spans, 2);
    cr_assert(sim_run_on(sim, 1, repack_oldest, &is_done) && is_done);
    cr_assert_eq(check_archive(sim, 1).moments, before.moments);
    sim_free(sim);
}

Test(archives, damage_in_a_repacked_segment_leaves_a_gap)
{
    struct sim *sim = open_padded_history();
    bool is_done = false;
    cr_assert(sim_run_on(sim, 1, repack_oldest, &is_done) && is_done);
    sim_disk_flip(sim, 1, RETIRED("log/00000002.seg"), SEGMENT_DATA_OFFSET + 4 * ALIGNED_HEAD_BYTES);
    cr_assert_eq(check_archive(sim, 1).spans, 2);
    sim_free(sim);
}

static void trim_to_bytes(void *context)
{
    archive_trim(SIM_DATA_DIR, (struct archive_limits){HOUR, .bytes = *(const uint64_t *)context}, 0);
}

Test(archives, padding_that_is_about_to_go_pushes_out_no_moment)
{
    struct sim *sim = open_padded_history();
    struct archive_survey before = check_archive(sim, 1);
    uint64_t half = before.retired_bytes / 2;
    cr_assert(sim_run_on(sim, 1, trim_to_bytes, &half));
    check_same_moments(check_archive(sim, 1), before);
    sim_free(sim);
}

/* ---- Thinning out snapshots ---- */

/* Writes a snapshot's worth of padding in each of some seconds. */
static raft_index write_slowly(struct sim *sim, int seconds)
{
    raft_index last = 0;
    for (int i = 0; i < seconds; i++) {
        last = write_many(sim, 40);
        sim_run_us(sim, SECOND);
    }
    return last;
}

static struct sim *open_with_much_data(int count, int64_t history_us)
{
    struct sim *sim = open_cluster(count, history_us, UINT64_MAX);
    struct caller *caller = caller_open(sim, sim_leader(sim));
    write_many(sim, 40);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE large 1000000 x"), "1000001");
    caller_close(caller);
    return sim;
}

Test(archives, snapshots_go_that_a_little_log_can_replace)
{
    struct sim *sim = open_with_much_data(1, HOUR);
    raft_index last = write_slowly(sim, 20);
    struct archive_survey survey = kill_and_survey(sim, 1);
    check_same_moments(survey, (struct archive_survey){.spans = 1, .first = 1, .last = last});
    cr_assert_geq(sim_log_count(sim, 1, "Wrote a snapshot"), 12);
    cr_assert_leq(survey.retired_snapshots, 5);
    sim_free(sim);
}

/* Returns the history of a node that gets many pairs of a write and a SAVE, all within one segment. */
static struct archive_survey save_often(void)
{
    struct sim *sim = sim_new(1);
    struct node_settings settings;
    sim_log_keep(sim);
    sim_serve(sim, 10 * SECOND);
    sim_configure(&settings, 1, 1);
    settings.segment_bytes = settings.snapshot_log_bytes = 2048 * KIB;
    settings.history_us = HOUR;
    settings.history_bytes = 150 * KIB; /* for one snapshot */
    sim_add_node(sim, &settings);
    served_settle(sim);
    struct caller *caller = caller_open(sim, 1);
    for (int i = 0; i < 100; i++) /* the segment is larger than the data */
        caller_ask(caller, "SETRANGE large 100000 %0900d", i);
    for (int i = 0; i < 40; i++, sim_run_us(sim, 700 * MS)) {
        caller_ask(caller, "INCR n");
        cr_assert_str_eq(caller_ask(caller, "SAVE"), "OK");
    }
    caller_close(caller);
    sim_run_us(sim, 22 * SECOND);
    cr_assert_eq(sim_log_count(sim, 1, "The history is shorter"), 0);
    struct archive_survey survey = kill_and_survey(sim, 1);
    sim_free(sim);
    return survey;
}

Test(archives, frequent_saves_push_out_no_moment, IS_SLOW)
{
    struct archive_survey survey = save_often();
    cr_assert(survey.spans == 1 && survey.first == 1);
    cr_assert_eq(survey.retired_snapshots, 1);
}

Test(archives, the_snapshot_behind_a_gap_stays, IS_SLOW)
{
    struct sim *sim = open_with_much_data(3, HOUR);
    raft_id follower = sim_leader(sim) % 3 + 1;
    write_slowly(sim, 3);
    sim_kill(sim, follower);
    raft_index missed = write_slowly(sim, 4);
    sim_restart(sim, follower);
    served_settle(sim);
    raft_index last = write_slowly(sim, 8);
    struct archive_survey survey = kill_and_survey(sim, follower);
    check_same_moments(survey, (struct archive_survey){.spans = 2, .first = 1, .last = last});
    cr_assert_leq(survey.resumed, missed);
    sim_free(sim);
}

static void find_oldest_snapshot(void *context)
{
    struct archive archive;
    struct mailraft_error err;
    cr_assert(archive_list(&archive, SIM_DATA_DIR, &err));
    disk_close(archive_open(&archive, archive.snapshots.list[0], context, &err));
    archive_fini(&archive);
}

/* Its head stays whole. The node is restarted. */
static void damage_oldest_snapshot(struct sim *sim)
{
    char path[DISK_PATH_MAX];
    sim_kill(sim, 1);
    cr_assert(sim_run_on(sim, 1, find_oldest_snapshot, path));
    sim_disk_flip(sim, 1, path, size_of(sim, path) - 10);
    sim_restart(sim, 1);
    served_settle(sim);
}

Test(archives, the_snapshot_behind_a_damaged_one_stays)
{
    size_t counts[2];
    for (int is_damaged = 0; is_damaged <= 1; is_damaged++) {
        struct sim *sim = open_with_much_data(1, HOUR);
        write_slowly(sim, 3);
        if (is_damaged)
            damage_oldest_snapshot(sim);
        write_slowly(sim, 8);
        counts[is_damaged] = kill_and_survey(sim, 1).retired_snapshots;
        sim_free(sim);
    }
    cr_assert_eq(counts[1], counts[0] + 1);
}

Test(archives, old_moments_still_go_while_snapshots_are_thinned_out, IS_SLOW)
{
    struct sim *sim = open_with_much_data(1, 600 * SECOND);
    raft_index old = write_slowly(sim, 1);
    for (int i = 0; i < 14; i++) {
        sim_run_us(sim, 99 * SECOND);
        write_slowly(sim, 1);
    }
    cr_assert_gt(kill_and_survey(sim, 1).first, old);
    sim_free(sim);
}

/* ---- How far back it reaches ---- */

/* Checks the node's report against the oldest moment that its files hold. Leaves the node running. */
static void check_reach(struct sim *sim, bool is_cut_short)
{
    sim_run_us(sim, 22 * SECOND);
    for (int life = 0; life < 2; life++) {
        struct history_status history = sim_server(sim, 1)->compaction.history;
        struct archive_survey survey = kill_and_survey(sim, 1);
        cr_assert_eq(history.oldest_us, sim->chosen[survey.first - 1].entry->time_us);
        cr_assert_eq(history.bytes, survey.retired_bytes);
        cr_assert_eq(history.is_cut_short, is_cut_short);
        sim_restart(sim, 1);
        served_settle(sim);
    }
}

Test(archives, a_young_history_is_not_cut_short)
{
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    check_reach(sim, false);
    write_many(sim, WRITES);
    check_reach(sim, false);
    cr_assert_not(sim_log_has(sim, 1, "The history is"));
    sim_free(sim);
}

Test(archives, a_history_that_lacks_space_says_so_until_it_is_long_enough)
{
    struct sim *sim = open_limited(1, (struct archive_limits){60 * SECOND, 6 * REPACKED, .is_soft = true});
    write_many(sim, WRITES);
    check_reach(sim, true);
    cr_assert(sim_log_has(sim, 1, "The history is shorter than history_ms"));
    struct caller *caller = caller_open(sim, 1);
    cr_assert_not_null(strstr(caller_ask(caller, "INFO persistence"), "history_cut_short:1"));
    caller_close(caller);
    sim_run_us(sim, 40 * SECOND);
    check_reach(sim, false);
    cr_assert_eq(sim_log_count(sim, 1, "The history is as long as history_ms again"), 1);
    sim_machine(sim, 1)->settings.history_us = HOUR;
    check_reach(sim, false);
    sim_free(sim);
}

/* Writes about this many segments of entries. */
static void flood_cache(struct sim *sim, int segments)
{
    struct caller *caller = caller_open(sim, 1);
    cr_assert_str_eq(caller_ask(caller, "CONFIG SET cache-databases 1=100000"), "OK");
    caller_ask(caller, "SELECT 1");
    for (int i = 0; i < segments * SEGMENT / 500; i++) {
        caller_say(caller, "SET page%d %0400d", i % 10, i);
        while (i % 50 == 0 && caller_waits(caller) > 0)
            cr_assert_str_eq(caller_wait(caller), "OK");
    }
    caller_close(caller);
    sim_run_us(sim, SECOND);
}

/* Returns the index of the flush. The store's next entry may be committed already, and no pin keeps that one. */
static raft_index flush(struct sim *sim, int database)
{
    struct caller *caller = caller_open(sim, 1);
    caller_ask(caller, "SELECT %d", database);
    caller_ask(caller, "SET job 1");
    raft_index index = raft_log_last_index(&sim_server(sim, 1)->raft_log) + 1;
    cr_assert_str_eq(caller_ask(caller, "FLUSHDB"), "OK");
    caller_close(caller);
    return index;
}

/* Restarts the node. */
static bool can_undo(struct sim *sim, raft_index index)
{
    sim_kill(sim, 1);
    bool is_shown = check_archive_shows(sim, 1, index);
    sim_restart(sim, 1);
    served_settle(sim);
    return is_shown;
}

Test(archives, a_flush_outlasts_a_flood_and_a_crash_for_its_time_unless_it_is_of_a_cache, IS_SLOW)
{
    struct sim *sim = open_cluster(1, 200 * SECOND, (uint64_t)20 * SEGMENT);
    raft_index flushes[3];
    for (int database = 0; database < 3; database++) {
        flushes[database] = flush(sim, database);
        can_undo(sim, flushes[database]);
        flood_cache(sim, 40);
    }
    cr_assert(can_undo(sim, flushes[0]) && can_undo(sim, flushes[2]), "a flush cannot be undone");
    cr_assert_not(can_undo(sim, flushes[1]));
    sim_run_us(sim, 22 * SECOND);
    struct history_status history = sim_server(sim, 1)->compaction.history;
    struct archive_survey survey = kill_and_survey(sim, 1);
    cr_assert(survey.spans == 3 && history.is_cut_short && survey.retired_bytes <= (uint64_t)20 * SEGMENT);
    int64_t offset_us = history.oldest_us - sim->chosen[survey.resumed - 1].entry->time_us;
    cr_assert(offset_us >= 0 && offset_us < 10 * MS); /* the restarts have put the wall clock ahead */
    sim_restart(sim, 1);
    sim_run_us(sim, 220 * SECOND);
    cr_assert_not(can_undo(sim, flushes[0]) || can_undo(sim, flushes[2]));
    sim_free(sim);
}

static void store_segments(struct sim *sim, int count)
{
    struct caller *caller = caller_open(sim, 1);
    caller_ask(caller, "SETRANGE large %d x", count * SEGMENT);
    cr_assert_str_eq(caller_ask(caller, "SAVE"), "OK");
    caller_close(caller);
}

Test(archives, routine_flushes_push_out_neither_a_large_one_nor_the_latest_moments, IS_SLOW)
{
    struct sim *sim = open_cluster(1, HOUR, (uint64_t)44 * SEGMENT);
    store_segments(sim, 8);
    raft_index large = flush(sim, 0), flushes[40];
    for (int i = 0; i < 40; i++) { /* more than fit, even after their padding has gone */
        flood_cache(sim, 6);
        flushes[i] = flush(sim, 2);
    }
    flood_cache(sim, 30);
    raft_index recent = write_many(sim, 1);
    for (int i = 0; i < 10; i++) /* slowly, so that the padding goes in time */
        flood_cache(sim, 1);
    sim_run_us(sim, 22 * SECOND);
    cr_assert(can_undo(sim, large), "the large flush is gone");
    cr_assert(can_undo(sim, recent), "the latest moments are gone");
    cr_assert(can_undo(sim, flushes[39]) && can_undo(sim, flushes[38]) && !can_undo(sim, flushes[1]));
    cr_assert_leq(kill_and_survey(sim, 1).retired_bytes, (uint64_t)44 * SEGMENT);
    sim_free(sim);
}

Test(archives, the_largest_flush_the_newest_and_the_newest_large_one_may_exceed_the_default_limit, IS_SLOW)
{
    struct sim *sim = open_limited(1, (struct archive_limits){HOUR, (uint64_t)3 * SEGMENT, .is_soft = true});
    raft_index flushes[4];
    for (int i = 0; i < 4; i++) {
        store_segments(sim, 8 - i);
        flushes[i] = flush(sim, i < 3 ? 0 : 2);
        flood_cache(sim, 10);
    }
    sim_run_us(sim, 22 * SECOND);
    for (int i = 0; i < 4; i++)
        cr_assert_eq(can_undo(sim, flushes[i]), i != 1, "%d", i);
    sim_free(sim);
}

/* Gives the pins the names of version 1.0. */
static void strip_sizes(void *context)
{
    struct disk_names names;
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    cr_assert(disk_list(SIM_DATA_DIR "/" ARCHIVE_NAME, &names, context));
    for (size_t i = 0; i < names.count; i++)
        if (strncmp(names.names[i], "pin-", 4) == 0) {
            snprintf(from, sizeof from, RETIRED("%s"), names.names[i]);
            *strrchr(strcpy(to, from), '-') = '\0';
            cr_assert(disk_rename(from, to, context));
        }
    disk_names_free(&names);
}

Test(archives, a_pin_without_a_size_outlasts_a_small_flush)
{
    struct sim *sim = open_cluster(1, HOUR, (uint64_t)25 * SEGMENT);
    store_segments(sim, 18);
    raft_index large = flush(sim, 0);
    flood_cache(sim, 15);
    sim_kill(sim, 1);
    cr_assert(sim_run_on(sim, 1, strip_sizes, &(struct mailraft_error){0}));
    sim_restart(sim, 1);
    served_settle(sim);
    flush(sim, 2);
    flood_cache(sim, 15);
    cr_assert(can_undo(sim, large));
    sim_free(sim);
}

Test(archives, if_only_one_flush_fits_a_new_one_replaces_it_unless_it_is_much_smaller, IS_SLOW)
{
    struct sim *sim = open_cluster(1, HOUR, (uint64_t)25 * SEGMENT);
    raft_index flushes[3];
    for (int i = 0; i < 3; i++) {
        store_segments(sim, 20 - i);
        flushes[i] = flush(sim, i < 2 ? 0 : 2);
        flood_cache(sim, 15);
    }
    sim_run_us(sim, 22 * SECOND);
    cr_assert(!can_undo(sim, flushes[0]) && can_undo(sim, flushes[1]) && !can_undo(sim, flushes[2]));
    sim_free(sim);
}

Test(archives, snapshots_come_early_enough_for_the_users_limit, IS_SLOW)
{
    struct sim *sim = open_cluster(1, HOUR, (uint64_t)16 * SEGMENT);
    sim_machine(sim, 1)->settings.snapshot_log_bytes = (uint64_t)1000 * SEGMENT;
    can_undo(sim, 0);
    store_segments(sim, 8);
    flood_cache(sim, 20);
    raft_index index = flush(sim, 0);
    flood_cache(sim, 20);
    store_segments(sim, 0);
    sim_run_us(sim, 22 * SECOND);
    cr_assert(can_undo(sim, index), "a flush cannot be undone");
    sim_free(sim);
}

static void check_oversized_flush(uint64_t seed)
{
    struct sim *sim = open_seeded(seed, 1, (struct archive_limits){HOUR, (uint64_t)8 * SEGMENT, .is_soft = true});
    sim_machine(sim, 1)->settings.snapshot_log_bytes = (uint64_t)1000 * SEGMENT;
    can_undo(sim, 0);
    write_many(sim, WRITES);
    raft_index early = flush(sim, 0);
    flood_cache(sim, 15);
    raft_index late = flush(sim, 2);
    sim_machine(sim, 1)->settings.snapshot_log_bytes = (uint64_t)2 * SEGMENT;
    sim_machine(sim, 1)->settings.is_history_soft = false;
    can_undo(sim, 0);
    flood_cache(sim, 15);
    sim_run_us(sim, 22 * SECOND);
    cr_assert(can_undo(sim, early));
    cr_assert_not(can_undo(sim, late));
    sim_free(sim);
}

/* The seed decides how many segments are repacked before the archive is trimmed. */
Test(archives, neither_padding_nor_a_later_flush_that_cannot_fit_pushes_out_a_flush)
{
    for (uint64_t seed = 1; seed <= 6; seed++)
        check_oversized_flush(seed);
}

Test(archives, the_reach_ends_at_a_snapshot_from_the_leader)
{
    struct sim *sim = open_cluster(3, HOUR, UINT64_MAX);
    raft_id follower = sim_leader(sim) % 3 + 1;
    write_many(sim, 10);
    sim_kill(sim, follower);
    write_many(sim, WRITES);
    sim_restart(sim, follower);
    sim_run_us(sim, 22 * SECOND);
    int64_t oldest_us = sim_server(sim, follower)->compaction.history.oldest_us;
    cr_assert_eq(oldest_us, sim->chosen[kill_and_survey(sim, follower).resumed - 1].entry->time_us);
    sim_free(sim);
}

Test(archives, a_history_that_has_given_way_to_the_log_is_cut_short)
{
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    struct caller *caller = caller_open(sim, 1);
    write_many(sim, WRITES);
    sim_disk_fill(sim, 1, true);
    while (sim_server(sim, 1)->room.own == MAILRAFT_ROOM_ENOUGH)
        caller_ask(caller, "INCR count");
    caller_close(caller);
    sim_run_us(sim, SECOND);
    sim_disk_fill(sim, 1, false);
    check_reach(sim, true);
    sim_free(sim);
}

Test(archives, a_damaged_snapshot_does_not_count_as_the_oldest_moment)
{
    struct sim *sim = open_cluster(1, HOUR, 8 * REPACKED);
    write_many(sim, WRITES);
    sim_run_us(sim, 22 * SECOND);
    int64_t oldest_us = sim_server(sim, 1)->compaction.history.oldest_us;
    damage_oldest_snapshot(sim);
    cr_assert_gt(sim_server(sim, 1)->compaction.history.oldest_us, oldest_us);
    sim_free(sim);
}

/* ---- Repairing the newest snapshot ---- */

/* Leaves a single node stopped, with a bad block in its newest snapshot. */
static struct sim *open_with_damaged_snapshot(void)
{
    char path[DISK_PATH_MAX];
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    write_many(sim, WRITES);
    sim_run_us(sim, 22 * SECOND);
    const struct server *server = sim_server(sim, 1);
    raft_index index = server->compaction.status.index;
    cr_assert_gt(raft_log_base_index(&server->raft_log), 0);
    snapshot_path(SIM_DATA_DIR, index, server->current_term, path);
    sim_kill(sim, 1);
    rot_at(sim_machine(sim, 1), path, 0, ROT_NOISE);
    return sim;
}

Test(archives, a_single_node_rebuilds_its_snapshot_even_if_a_start_loses_power, IS_SLOW)
{
    for (uint64_t call = 1, calls = 1; call <= calls; call += 3) {
        struct sim *sim = open_with_damaged_snapshot();
        struct disk *disk = &sim_machine(sim, 1)->disk;
        uint64_t before = disk->calls;
        if (call > 1)
            sim_end_at_call(sim, 1, call, SIM_POWER_CUT);
        sim_restart(sim, 1);
        while (sim_lives(sim, 1) && sim_server(sim, 1) == NULL)
            sim_step(sim);
        calls = call == 1 ? disk->calls - before : calls;
        sim_power_cut(sim, 1);
        sim_disk_mend(sim, 1);
        sim_restart(sim, 1);
        served_settle(sim);
        struct caller *caller = caller_open(sim, 1);
        cr_assert_str_eq(caller_ask(caller, "GET key9"), "\"199\"", "call %d", (int)call);
        caller_close(caller);
        sim_free(sim);
    }
}

/* ---- RDB ---- */

struct download {
    char bytes[4096];
    size_t size;
    bool is_closed;
};

static void take_bytes(void *context, const uint8_t *bytes, size_t size)
{
    struct download *download = context;
    cr_assert_leq(download->size + size, sizeof download->bytes);
    memcpy(download->bytes + download->size, bytes, size);
    download->size += size;
}

static void take_end(void *context)
{
    ((struct download *)context)->is_closed = true;
}

static bool is_closed(struct sim *sim, void *context)
{
    (void)sim;
    return ((struct download *)context)->is_closed;
}

Test(archives, a_client_that_waits_long_for_rdb_gets_signs_of_life)
{
    static const char ASK[] = "REPLCONF capa eof rdb-only 1\r\nSYNC\r\n";
    static const struct cable_calls CALLS = {take_bytes, take_end};
    struct download download = {.size = 0};
    struct sim *sim = open_cluster(3, 0, 0);
    raft_id follower = sim_leader(sim) % 3 + 1;
    write_many(sim, 3);
    sim_run_us(sim, SECOND);
    sim_disk_hang(sim, follower, true);
    struct cable *cable = cable_open(sim, follower, &CALLS, &download);
    cable_send(cable, ASK, strlen(ASK));
    sim_run_us(sim, 12 * SECOND);
    cr_assert_str_eq(download.bytes, "+OK\r\n\n\n");
    cable_close(cable);
    sim_free(sim);
}

Test(archives, a_follower_that_was_away_sends_all_acknowledged_writes_as_rdb)
{
    static const char ASK[] = "REPLCONF capa eof rdb-only 1\r\nSYNC\r\n", HEAD[] = "+OK\r\n$EOF:";
    static const struct cable_calls CALLS = {take_bytes, take_end};
    struct download download = {.size = 0};
    struct sim *sim = open_cluster(3, 0, 0);
    raft_id follower = sim_leader(sim) % 3 + 1;
    sim_isolate(sim, follower);
    write_many(sim, WRITES);
    sim_heal(sim);
    cable_send(cable_open(sim, follower, &CALLS, &download), ASK, strlen(ASK));
    cr_assert(sim_run_until(sim, 60 * SECOND, is_closed, &download));
    const char *mark = download.bytes + strlen(HEAD);
    cr_assert_arr_eq(download.bytes, HEAD, strlen(HEAD));
    cr_assert_arr_eq(mark + 40, "\r\nREDIS0010", 11);
    cr_assert_arr_eq(download.bytes + download.size - 40, mark, 40);
    cr_assert_not_null(memmem(download.bytes, download.size,
                              "\004key9\003"
                              "199",
                              9));
    sim_free(sim);
}

Test(archives, a_history_does_not_make_a_follower_with_a_slow_disk_fall_ever_further_behind)
{
    struct sim *sim = open_cluster(3, HOUR, 0);
    raft_id leader = sim_leader(sim), slow = leader % 3 + 1;
    struct caller *caller = caller_open(sim, leader);
    sim_disk_sync_us(sim, slow, SECOND, SECOND);
    for (int i = 0; i < 150; i++) {
        cr_assert_str_eq(caller_ask(caller, "SET key %d", i), "OK");
        sim_run_us(sim, SECOND / 5);
    }
    raft_index lag = sim_server(sim, leader)->commit_index - sim_server(sim, slow)->raft_log.durable_index;
    cr_assert_lt(lag, 25, "the follower lacks %d entries", (int)lag);
    caller_close(caller);
    sim_free(sim);
}
