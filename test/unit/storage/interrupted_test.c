/* Tests of recovery after a write that was interrupted, and of crashes and failures during recovery itself. */
#include "unit/lib/packed_log.h"

/* ---- Interrupted writes ---- */

/* Writes another frame at the end that recovery has found, and checks that the next start reads it. */
static void expect_goes_on(struct sim *sim, const struct life *life)
{
    struct test_frame next = {.first = life->last_index + 1,
                              .last = life->last_index + 1,
                              .term = 9,
                              .file = life->file,
                              .offset = life->offset,
                              .number = life->frame_number + 1,
                              .builds_on = life->frame_number};
    char entries[sizeof life->entries + 32];
    snprintf(entries, sizeof entries, "%s%s%d@9", life->entries, life->last_index > 0 ? " " : "",
             (int)life->last_index + 1);
    if (next.offset == FILE_BYTES) {
        put_file(sim, ++next.file);
        next.offset = SEGMENT_DATA_OFFSET;
    }
    terms_written[life->last_index] = life->last_term;
    put_frame(sim, &next);
    cr_assert_eq(expect_found(sim, entries).bytes_cut, 0);
}

/* Tears the last frame in every possible way. It must count only if all its sectors are there. */
static void tear(const struct test_frame *log, size_t count, const char *entries, const char *entries_less_one)
{
    static const uint8_t ZEROS[FRAME_BORDER];
    struct test_frame frames[SMALL_COUNT];
    size_t sectors = 1;
    for (unsigned there = 0; there < 1u << sectors; there++) {
        struct sim *sim = machine(there);
        memcpy(frames, log, count * sizeof *log);
        put_log(sim, frames, count);
        const struct test_frame *last = &frames[count - 1];
        sectors = (size_t)(frame_bytes(last->size - FRAME_HEAD_BYTES) / FRAME_BORDER);
        bool whole = there == (1u << sectors) - 1;
        for (size_t i = 0; i < sectors; i++)
            if ((there & 1u << i) == 0)
                sim_disk_put(sim, 1, path_of(last->file), last->offset + i * FRAME_BORDER, ZEROS, sizeof ZEROS);
        struct life life = expect_found(sim, whole ? entries : entries_less_one);
        cr_assert_eq(life.bytes_cut, whole ? 0 : (uint64_t)__builtin_popcount(there) * FRAME_BORDER);
        sim_power_cut(sim, 1);
        cr_assert_eq(expect_found(sim, life.entries).bytes_cut, 0);
        expect_goes_on(sim, &life);
        sim_free(sim);
    }
    cr_assert_geq(sectors, 3);
}

Test(interrupted, a_torn_frame_is_cut_off_whichever_of_its_sectors_are_there)
{
    static const struct test_frame LOG[] = {{.first = 1, .last = 2, .term = 1},
                                            {.first = 2, .last = 5, .term = 2, .payload_size = 500}};
    tear(LOG, 2, "1@1 2@2 3@2 4@2 5@2", "1@1 2@1");
}

Test(interrupted, a_torn_first_frame_of_all_is_cut_off)
{
    static const struct test_frame LOG[] = {{.first = 1, .last = 3, .term = 1, .payload_size = 500}};
    tear(LOG, 1, "1@1 2@1 3@1", "");
}

Test(interrupted, a_torn_frame_at_a_files_end_is_cut_off)
{
    static const struct test_frame LOG[] = {{.first = 1, .last = 1, .term = 1, .payload_size = 2400},
                                            {.first = 2, .last = 2, .term = 1, .payload_size = 1400}};
    tear(LOG, 2, "1@1 2@1", "1@1");
}

Test(interrupted, a_torn_frame_that_begins_a_file_goes_with_the_file)
{
    static const struct test_frame LOG[] = {{.first = 1, .last = 1, .term = 1, .payload_size = 2400},
                                            {.first = 2, .last = 2, .term = 1, .payload_size = 2400}};
    tear(LOG, 2, "1@1 2@1", "1@1");
}

Test(interrupted, garbage_behind_the_newest_frame_is_zeroed_and_told)
{
    static const uint8_t GARBAGE[FILE_BYTES] = {[FILE_BYTES - 1] = 1};
    struct test_frame frames[SMALL_COUNT];
    struct segment_header larger = header_of(2);
    struct sim *sim = small_log(frames, 2);
    uint64_t end = frames[1].offset + frame_bytes(frames[1].size - FRAME_HEAD_BYTES);
    uint8_t bytes[2 * FILE_BYTES];
    larger.size = 2 * FILE_BYTES;
    put_header(sim, &larger, 2);
    sim_disk_put(sim, 1, path_of(2), FILE_BYTES, GARBAGE, sizeof GARBAGE);
    sim_disk_flip(sim, 1, path_of(1), end + FRAME_BORDER + 7);
    sim_disk_flip(sim, 1, path_of(1), end + 3 * FRAME_BORDER);
    cr_assert_eq(expect_found(sim, "1@1 2@1 3@1 4@1 5@1").bytes_cut, 3 * FRAME_BORDER);
    sim_power_cut(sim, 1);
    size_t size = sim_disk_read(sim, 1, path_of(1), end, bytes, sizeof bytes);
    cr_assert_eq(size, FILE_BYTES - end);
    cr_assert(bytes_are_zero(bytes, size));
    sim_free(sim);
}

/* ---- Crashes and failures ---- */

/* A frame that is written but not synced. If it is torn, its second sector is missing. */
struct write {
    struct test_frame frame;
    bool torn;
};

static void write_unsynced(void *context)
{
    const struct write *write = context;
    struct mailraft_error err;
    uint8_t bytes[FILE_BYTES];
    size_t size = encode_frame(&write->frame, bytes);
    struct disk_file *file = disk_open(path_of(write->frame.file), DISK_OPEN, &err);
    cr_assert_not_null(file, "%s", err.message);
    cr_assert(disk_write(file, write->frame.offset, bytes, FRAME_BORDER, &err));
    size_t from = write->torn ? 2 * FRAME_BORDER : FRAME_BORDER;
    cr_assert(disk_write(file, write->frame.offset + from, bytes + from, size - from, &err));
    disk_close(file);
}

/* Returns a machine whose last process has died, with work for every step of recovery: a frame that was not synced,
 * files that were made ahead, one that is half made, and a damaged copy of a header. */
static struct sim *left_behind(uint64_t seed, bool torn)
{
    struct test_frame frames[] = {{.first = 1, .last = 2, .term = 1}, {.first = 3, .last = 3, .term = 1}};
    struct write write = {.frame = {.first = 3,
                                    .last = 4,
                                    .term = 2,
                                    .payload_size = 700,
                                    .file = 1,
                                    .number = 3,
                                    .builds_on = 2,
                                    .offset = SEGMENT_DATA_OFFSET + 2 * FRAME_BORDER},
                          .torn = torn};
    struct sim *sim = machine(seed);
    put_log(sim, frames, 2);
    put_file(sim, 2);
    put_file(sim, 3);
    make(sim, DATA_DIR "/log/00000004.seg.tmp");
    sim_disk_flip(sim, 1, path_of(1), SEGMENT_HEADER_COPY);
    cr_assert(sim_run_on(sim, 1, write_unsynced, &write));
    return sim;
}

/* Ends the process that reads the log at one of its disk calls. The next one must find all durable frames, and may find
 * the unsynced one. What it finds must survive a power cut. Returns false if the process made fewer calls. */
static bool survives_end_at(uint64_t seed, bool torn, uint64_t call, enum sim_end end)
{
    struct sim *sim = left_behind(seed, torn);
    struct life life = {.cache_bytes = WHOLE};
    sim_end_at_call(sim, 1, call, end);
    bool ended_early = !sim_run_on(sim, 1, live, &life);
    cr_assert(ended_early || life.good, "%s", life.err.message);
    if (ended_early) {
        struct life next = look(sim);
        cr_assert(next.good, "seed %d, call %d: %s", (int)seed, (int)call, next.err.message);
        bool has_all = strcmp(next.entries, "1@1 2@1 3@2 4@2") == 0;
        cr_assert(has_all ? !torn : strcmp(next.entries, "1@1 2@1 3@1") == 0, "%s", next.entries);
        sim_power_cut(sim, 1);
        cr_assert_eq(expect_found(sim, next.entries).bytes_cut, 0);
        cr_assert_not(sim_disk_exists(sim, 1, DATA_DIR "/log/00000004.seg.tmp"));
        expect_goes_on(sim, &next);
    }
    sim_free(sim);
    return ended_early;
}

Test(interrupted, a_crash_at_any_call_changes_nothing_that_counts, IS_SLOW, .timeout = 60)
{
    for (uint64_t seed = 0; seed < 5; seed++)
        for (int torn = 0; torn < 2; torn++)
            for (int end = SIM_PROCESS_DEATH; end <= SIM_POWER_CUT; end++) {
                uint64_t calls = 0;
                while (survives_end_at(seed, torn == 1, calls + 1, (enum sim_end)end))
                    calls++;
                cr_assert_geq(calls, 25);
            }
}

Test(interrupted, an_unsynced_frame_that_was_read_is_durable_afterwards)
{
    for (uint64_t seed = 0; seed < 5; seed++) {
        struct sim *sim = left_behind(seed, false);
        struct life life = expect_found(sim, "1@1 2@1 3@2 4@2");
        sim_power_cut(sim, 1);
        expect_found(sim, life.entries);
        sim_free(sim);
    }
}

/* After a failed sync, the system believes that the frame is durable. It can be read until the next power cut. */
static void write_and_fail(void *context)
{
    const struct write *write = context;
    struct mailraft_error err;
    write_unsynced(context);
    struct disk_file *file = disk_open(path_of(write->frame.file), DISK_OPEN, &err);
    cr_assert_not(disk_sync(file, &err));
    disk_close(file);
}

Test(interrupted, what_a_failed_sync_has_lost_is_written_again)
{
    struct write write = {.frame = {.first = 3,
                                    .last = 4,
                                    .term = 2,
                                    .payload_size = 700,
                                    .file = 1,
                                    .number = 2,
                                    .builds_on = 1,
                                    .offset = SEGMENT_DATA_OFFSET + FRAME_BORDER}};
    struct test_frame frames[] = {{.first = 1, .last = 2, .term = 1}};
    struct sim *sim = machine(0);
    put_log(sim, frames, 1);
    sim_disk_fail_sync(sim, 1);
    cr_assert(sim_run_on(sim, 1, write_and_fail, &write));
    expect_found(sim, "1@1 2@1 3@2 4@2");
    sim_power_cut(sim, 1);
    expect_found(sim, "1@1 2@1 3@2 4@2");
    sim_free(sim);
}

Test(interrupted, a_failed_sync_or_write_is_reported_and_does_no_harm)
{
    for (int kind = 0; kind < 3; kind++) {
        struct sim *sim = left_behind(0, true);
        if (kind == 0)
            sim_disk_fail_sync(sim, 1);
        else
            sim_disk_fail_write(sim, 1, kind == 1);
        struct life life = look(sim);
        cr_assert_not(life.good);
        cr_assert_eq(life.err.class, kind == 1 ? &FULL_ERROR : &STORAGE_ERROR);
        expect_found(sim, "1@1 2@1 3@1");
        sim_free(sim);
    }
}
