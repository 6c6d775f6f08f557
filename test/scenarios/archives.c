/* Scenarios about the history that a node keeps (storage/archive.h), and about its data as an RDB file. */
#include <string.h>

#include "check.h"
#include "raft/server.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/cable.h"
#include "sim/check_archive.h"
#include "storage/archive.h"

#define HOUR    ((int64_t)3600 * SECOND)
#define KIB     1024
#define SEGMENT (64 * KIB)
#define WRITES  200 /* fill a dozen segments, with a snapshot after every second one */

TestSuite(archives, .timeout = 120);

static struct sim *open_cluster(int count, int64_t history_us, uint64_t history_bytes)
{
    struct sim *sim = sim_new(1);
    sim_log_keep(sim);
    sim_serve(sim, 10 * SECOND);
    for (raft_id id = 1; id <= count; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, count);
        settings.segment_bytes = SEGMENT;
        settings.snapshot_log_bytes = 2 * SEGMENT;
        settings.history_us = history_us;
        settings.history_bytes = history_bytes;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    return sim;
}

/* Returns the index of the last write. */
static raft_index write_many(struct sim *sim, int count)
{
    struct caller *caller = caller_open(sim, sim_leader(sim));
    for (int i = 0; i < count; i++)
        cr_assert_str_eq(caller_ask(caller, "SET key%d %d", i % 10, i), "OK");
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
        cr_assert_gt(survey.retired_bytes, 8 * SEGMENT);
    }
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
    struct sim *sim = open_cluster(1, HOUR, 6 * SEGMENT);
    raft_index last = write_many(sim, WRITES);
    sim_run_us(sim, 12 * SECOND);
    struct archive_survey survey = kill_and_survey(sim, 1);
    cr_assert(survey.spans == 1 && survey.first > 1 && survey.last == last);
    cr_assert(survey.retired_bytes > 4 * SEGMENT && survey.retired_bytes <= 6 * SEGMENT);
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
    archive_trim(SIM_DATA_DIR, (struct archive_limits){HOUR, UINT64_MAX}, disk_space(SIM_DATA_DIR) - spared_bytes);
}

Test(archives, the_files_take_no_more_than_they_leave_free)
{
    struct sim *sim = open_cluster(1, HOUR, UINT64_MAX);
    write_many(sim, WRITES);
    sim_kill(sim, 1);
    cr_assert(sim_run_on(sim, 1, trim_to_leave_room, &(uint64_t){4 * SEGMENT}));
    uint64_t bytes = check_archive(sim, 1).retired_bytes;
    cr_assert(bytes > 2 * SEGMENT && bytes <= 4 * SEGMENT);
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
