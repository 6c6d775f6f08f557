#include "storage/snapshot.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "check.h"
#include "sim/sim.h"

#define TEMPORARY SIM_DATA_DIR "/snapshot/a.tmp"

static struct sim *sim;
static struct mailraft_error err;
static struct snapshot snapshot;

static void make_folder(void *context)
{
    (void)context;
    cr_assert(disk_make_folder(SIM_DATA_DIR "/snapshot", &err), "%s", err.message);
}

static void begin(void)
{
    static const uint8_t UUID[16] = "0123456789abcde";
    sim = sim_new(0);
    sim_add_machine(sim, 1);
    cr_assert(sim_run_on(sim, 1, make_folder, NULL));
    snapshot = (struct snapshot){.index = 0x1112131415,
                                 .term = 0x2122232425,
                                 .time_us = 0x3132333435,
                                 .wall_offset_us = -2,
                                 .written_us = 0x5152535455,
                                 .config = entry_new(ENTRY_CONFIG, 7, 8, 9, "members", 7)};
    memcpy(snapshot.cluster_uuid.bytes, UUID, sizeof UUID);
}

static void end(void)
{
    entry_drop(snapshot.config);
    sim_free(sim);
}

TestSuite(snapshot, .init = begin, .fini = end);

/* ---- Lives ---- */

static const char *const PORTIONS[] = {"first", "", "the last one"};

/* Writes the snapshot with all portions, and gives it its name. */
static void write_all(void *context)
{
    struct snapshot_writer writer;
    (void)context;
    cr_assert(snapshot_writer_open(&writer, TEMPORARY, &snapshot, &err), "%s", err.message);
    for (int i = 0; i < 3; i++) {
        struct mailraft_buffer portion = {.bytes = NULL};
        mailraft_buffer_put(&portion, PORTIONS[i], strlen(PORTIONS[i]));
        cr_assert(snapshot_writer_add(&writer, &portion, i == 2, &err), "%s", err.message);
        buffer_fini(&portion);
    }
    snapshot_writer_close(&writer);
    cr_assert(snapshot_publish(SIM_DATA_DIR, TEMPORARY, snapshot.index, snapshot.term, &err), "%s", err.message);
}

struct reading {
    char path[DISK_PATH_MAX];
    bool good;
    char text[100]; /* all portions, each with a "|" behind it */
    struct mailraft_error err;
};

static void read_all(void *context)
{
    static struct snapshot_reader reader;
    struct reading *reading = context;
    struct snapshot found;
    const uint8_t *bytes;
    size_t size, length = 0;
    bool last = false;
    reading->good = snapshot_reader_open(&reader, NULL, reading->path, "", &found, &reading->err);
    if (!reading->good)
        return;
    cr_assert_eq(found.index, snapshot.index);
    cr_assert_eq(found.time_us, snapshot.time_us);
    cr_assert_eq(found.wall_offset_us, snapshot.wall_offset_us);
    cr_assert_eq(found.written_us, snapshot.written_us);
    cr_assert_eq(found.config->size, snapshot.config->size);
    while (reading->good && !last) {
        reading->good = snapshot_reader_next(&reader, &bytes, &size, &last, &reading->err);
        if (reading->good)
            length +=
                (size_t)snprintf(reading->text + length, sizeof reading->text - length, "%.*s|", (int)size, bytes);
    }
    snapshot_fini(&found);
    snapshot_reader_close(&reader);
}

static struct reading read_again(void)
{
    struct reading reading = {.good = false};
    snapshot_path(SIM_DATA_DIR, snapshot.index, snapshot.term, reading.path);
    cr_assert(sim_run_on(sim, 1, read_all, &reading));
    return reading;
}

/* ---- Tests ---- */

Test(snapshot, has_the_documented_head_and_is_read_as_it_was_written)
{
    uint8_t bytes[400];
    cr_assert(sim_run_on(sim, 1, write_all, NULL));
    struct reading reading = read_again();
    cr_assert(reading.good, "%s", reading.err.message);
    cr_assert_str_eq(reading.text, "first||the last one|");
    cr_assert_str_eq(reading.path, SIM_DATA_DIR "/snapshot/0000073317684245-142306649125.snap");
    cr_assert_geq(sim_disk_read(sim, 1, reading.path, 0, bytes, sizeof bytes), 150);
    cr_assert_arr_eq(bytes,
                     "SNAP\1\0\0\0"
                     "0123456789abcde\0",
                     24);
    cr_assert_eq(bytes_get_u64(bytes + 24), snapshot.index);
    cr_assert_eq(bytes_get_u64(bytes + 32), snapshot.term);
    cr_assert_eq(bytes_get_u64(bytes + 40), (uint64_t)snapshot.time_us);
    cr_assert_eq(bytes_get_u64(bytes + 48), (uint64_t)snapshot.wall_offset_us);
    cr_assert_eq(bytes_get_u64(bytes + 56), (uint64_t)snapshot.written_us);
    cr_assert_eq(bytes_get_u64(bytes + 64), snapshot.config->size);
    cr_assert_arr_eq(bytes + 72, snapshot.config->bytes, snapshot.config->size);
    size_t end = 72 + snapshot.config->size;
    cr_assert_eq(bytes_get_u64(bytes + end), bytes_checksum(bytes, end));
    cr_assert_eq(bytes_get_u64(bytes + end + 8), 5, "the length of the first portion");
}

Test(snapshot, a_changed_byte_anywhere_and_a_missing_end_are_noticed)
{
    uint8_t bytes[400];
    cr_assert(sim_run_on(sim, 1, write_all, NULL));
    struct reading reading = read_again();
    size_t size = sim_disk_read(sim, 1, reading.path, 0, bytes, sizeof bytes);
    for (size_t i = 0; i < size; i++) {
        sim_disk_flip(sim, 1, reading.path, i);
        struct reading again = read_again();
        cr_assert_not(again.good, "offset %zu", i);
        cr_assert(error_is(&again.err, &DAMAGED_ERROR));
        cr_assert_not_null(strstr(again.err.message, reading.path));
        sim_disk_flip(sim, 1, reading.path, i);
    }
    for (size_t shorter = 0; shorter < size; shorter++) {
        sim_disk_remove(sim, 1, reading.path);
        sim_disk_put(sim, 1, reading.path, 0, bytes, shorter);
        cr_assert_not(read_again().good, "%zu of %zu bytes", shorter, size);
    }
    sim_disk_put(sim, 1, reading.path, 0, bytes, size);
    sim_disk_put(sim, 1, reading.path, size, "more", 4);
    cr_assert_not(read_again().good);
}

static void find(void *context)
{
    struct reading *reading = context;
    struct snapshot found;
    reading->good = snapshot_find(SIM_DATA_DIR, &found, &reading->err);
    if (reading->good)
        snprintf(reading->text, sizeof reading->text, "%llu", (unsigned long long)found.index);
    if (reading->good && found.index > 0)
        snapshot_fini(&found);
}

static void expect_found(const char *index)
{
    struct reading reading;
    cr_assert(sim_run_on(sim, 1, find, &reading));
    cr_assert(reading.good, "%s", reading.err.message);
    cr_assert_str_eq(reading.text, index);
}

Test(snapshot, a_new_one_replaces_all_others)
{
    char path[DISK_PATH_MAX], newer[DISK_PATH_MAX];
    expect_found("0");
    for (snapshot.index = 8; snapshot.index <= 10; snapshot.index++) {
        cr_assert(sim_run_on(sim, 1, write_all, NULL));
        cr_assert_not(sim_disk_exists(sim, 1, snapshot_path(SIM_DATA_DIR, snapshot.index - 1, snapshot.term, path)));
    }
    expect_found("10");
    snapshot_path(SIM_DATA_DIR, 10, snapshot.term, path);
    snapshot_path(SIM_DATA_DIR, 11, snapshot.term, newer);
    uint8_t bytes[400];
    size_t size = sim_disk_read(sim, 1, path, 0, bytes, sizeof bytes);
    sim_disk_put(sim, 1, newer, 0, bytes, size);
    struct reading reading;
    cr_assert(sim_run_on(sim, 1, find, &reading));
    cr_assert_not(reading.good);
    cr_assert_not_null(strstr(reading.err.message, " has the wrong name; "));
}

Test(snapshot, other_names_are_no_snapshots)
{
    static const char *const OTHERS[] = {"",
                                         "5-3.snap",
                                         "0000000000000005-3.tmp",
                                         "0000000000000005.snap",
                                         "0000000000000000-3.snap",
                                         "0000000000000005-0.snap",
                                         "0000000000000005-03.snap",
                                         "-000000000000005-3.snap",
                                         "9999999999999999999-3.snap",
                                         "writing.tmp"};
    raft_index index;
    raft_term term;
    for (size_t i = 0; i < sizeof OTHERS / sizeof *OTHERS; i++)
        cr_assert_not(snapshot_name_read(OTHERS[i], &index, &term), "%s", OTHERS[i]);
    cr_assert(snapshot_name_read("0000000000000005-3.snap", &index, &term));
    cr_assert(index == 5 && term == 3);
}
