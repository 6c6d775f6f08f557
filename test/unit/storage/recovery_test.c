/* Tests of what recovery reads and refuses. interrupted_test.c has torn writes, and replay_test.c has aligned logs. */
#include "unit/lib/packed_log.h"

/* ---- Refusals ---- */

/* A copy of the files. It shows whether a refusal has changed anything, and undoes the damage that a test has done. */
struct platters {
    size_t sizes[FILES_MAX];
    uint8_t bytes[FILES_MAX][FILE_BYTES];
};

static struct platters *platters_read(struct sim *sim)
{
    struct platters *platters = memory_new(sizeof *platters);
    for (uint64_t i = 0; i < FILES_MAX; i++)
        platters->sizes[i] = sim_disk_read(sim, 1, path_of(i + 1), 0, platters->bytes[i], FILE_BYTES);
    return platters;
}

static void platters_put(struct sim *sim, const struct platters *platters)
{
    for (uint64_t i = 0; i < FILES_MAX; i++)
        if (platters->sizes[i] > 0)
            sim_disk_put(sim, 1, path_of(i + 1), 0, platters->bytes[i], platters->sizes[i]);
}

/* Checks that the log is refused as damaged, with these texts in the message, and that no file has changed. */
static void expect_refused(struct sim *sim, const char *file, const char *message)
{
    struct platters *before = platters_read(sim);
    struct life life = look(sim);
    struct platters *after = platters_read(sim);
    cr_assert_not(life.good);
    cr_assert_eq(life.err.class, &DAMAGED_ERROR, "%s", life.err.message);
    cr_assert_not_null(strstr(life.err.message, file), "%s", life.err.message);
    cr_assert_not_null(strstr(life.err.message, message), "%s", life.err.message);
    cr_assert_arr_eq(before, after, sizeof *before);
    memory_free(before);
    memory_free(after);
}

/* ---- Reading ---- */

Test(recovery, an_empty_log_is_one_file_without_frames)
{
    struct sim *sim = machine(0);
    put_file(sim, 1);
    struct life life = expect_found(sim, "");
    cr_assert_eq(life.last_index, 0);
    cr_assert_eq(life.frames, 0);
    cr_assert_eq(life.files, 1);
    cr_assert_eq(life.bytes_cut, 0);
    cr_assert_eq(life.file, 1);
    cr_assert_eq(life.offset, SEGMENT_DATA_OFFSET);
    cr_assert_eq(life.frame_number, 0);
    sim_free(sim);
}

Test(recovery, a_log_of_two_files_with_a_truncation_is_read)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    struct life life = expect_found(sim, SMALL_TEXT);
    cr_assert_eq(life.last_index, 7);
    cr_assert_eq(life.config_count, 2); /* entry 1 and the second entry 5; the first one was replaced */
    cr_assert_eq(life.frames, 6);
    cr_assert_eq(life.files, 2);
    cr_assert_eq(life.bytes_cut, 0);
    cr_assert_eq(life.file, 2);
    cr_assert_eq(life.offset, SEGMENT_DATA_OFFSET + 5 * FRAME_BORDER);
    cr_assert_eq(life.frame_number, 6);
    sim_free(sim);
}

Test(recovery, every_byte_is_read_once_but_for_the_tail)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    uint64_t once = 2 * (FILE_BYTES - SEGMENT_DATA_OFFSET), witness = FRAME_BORDER, first_file = 5 * FRAME_BORDER;
    cr_assert_eq(look_with(sim, 0).bytes_read,
                 once + witness); /* the last entry is not read again, because it is still in memory */
    cr_assert_eq(look_with(sim, WHOLE).bytes_read, once + witness + first_file);
    sim_free(sim);
}

Test(recovery, a_truncation_may_replace_everything)
{
    struct test_frame frames[] = {{.first = 1, .last = 3, .term = 2}, {.first = 1, .last = 1, .term = 5}};
    struct sim *sim = machine(0);
    put_log(sim, frames, 2);
    cr_assert_eq(expect_found(sim, "1@5").config_count, 1);
    sim_free(sim);
}

/* Happens in Figure 8 of the paper: an entry of term 2 replaces one of term 3. */
Test(recovery, an_entry_may_be_replaced_by_one_of_an_earlier_term)
{
    struct test_frame frames[] = {
        {.first = 1, .last = 1, .term = 1}, {.first = 2, .last = 3, .term = 3}, {.first = 2, .last = 2, .term = 2}};
    struct sim *sim = machine(0);
    put_log(sim, frames, 3);
    expect_found(sim, "1@1 2@2");
    sim_free(sim);
}

Test(recovery, replaced_entries_are_not_found_whatever_their_term)
{
    struct test_frame frames[] = {{.first = 1, .last = 3, .term = 1, .payload_size = 10},
                                  {.first = 2, .last = 2, .term = 1, .payload_size = 20}};
    struct sim *sim = machine(0);
    put_log(sim, frames, 2);
    expect_found(sim, "1@1 2@1");
    struct life life = look_with(sim, ENTRY_HEAD_BYTES + 20); /* has room for the newer entry 2 alone */
    cr_assert_str_eq(life.entries, "2@1");
    sim_free(sim);
}

Test(recovery, an_empty_file_between_others_is_skipped)
{
    struct test_frame frames[] = {{.first = 1, .last = 1, .term = 1}, {.first = 2, .last = 2, .term = 1}};
    struct sim *sim = machine(0);
    put_log(sim, frames, 1);
    put_file(sim, 2);
    put_file(sim, 3);
    frames[1] = (struct test_frame){
        .first = 2, .last = 2, .term = 1, .file = 3, .offset = SEGMENT_DATA_OFFSET, .number = 2, .builds_on = 1};
    put_frame(sim, &frames[1]);
    cr_assert_eq(expect_found(sim, "1@1 2@1").file, 3);
    sim_free(sim);
}

Test(recovery, the_tail_holds_as_many_of_the_newest_entries_as_the_cache_has_bytes_for)
{
    static const struct {
        size_t cache_bytes;
        const char *entries;
    } CASES[] = {
        {0, "7@4"},
        {1940 + 89, "7@4"},
        {1940 + 90, "6@3 7@4"},
        {1940 + 2 * 90 + 49, "5@3 6@3 7@4"},
        {1940 + 2 * 90 + 50, "4@3 5@3 6@3 7@4"},
        {1940 + 2 * 90 + 50 + 240, "3@1 4@3 5@3 6@3 7@4"},
        {1940 + 2 * 90 + 50 + 240 + 60, "2@1 3@1 4@3 5@3 6@3 7@4"},
        {1940 + 2 * 90 + 50 + 240 + 120, SMALL_TEXT},
    };
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct life life = look_with(sim, CASES[i].cache_bytes);
        cr_assert(life.good, "%s", life.err.message);
        cr_assert_str_eq(life.entries, CASES[i].entries);
        cr_assert_eq(life.last_index, 7);
        cr_assert_eq(life.config_count, 2);
    }
    sim_free(sim);
}

/* Each frame replaces the last entry of the one before it. So each begins a new run of the catalog. Eight fill a
 * file. */
Test(recovery, only_the_runs_that_fill_the_cache_are_read_again)
{
    enum { COUNT = 15 };
    struct test_frame frames[COUNT];
    struct sim *sim = machine(0);
    char all[400] = "";
    size_t length = 0;
    for (raft_index i = 0; i < COUNT; i++) {
        frames[i] = (struct test_frame){.first = 2 * i + 1, .last = 2 * i + 3, .term = i + 1, .payload_size = 60};
        for (raft_index index = 2 * i + 1; index <= 2 * i + (i + 1 < COUNT ? 2 : 3); index++)
            length += (size_t)snprintf(all + length, sizeof all - length, " %d@%d", (int)index, (int)i + 1);
    }
    cr_assert_eq(put_log(sim, frames, COUNT), 2);
    uint64_t once = 2 * (FILE_BYTES - SEGMENT_DATA_OFFSET), renewed = FRAME_BORDER;
    expect_found(sim, all + 1);
    for (size_t kept = 1; kept <= 2 * COUNT + 1; kept++) {
        struct life life = look_with(sim, kept * 100);
        const char *from = all + strlen(all);
        size_t runs = kept <= 3 ? 1 : 1 + (kept - 2) / 2,
               second_file = COUNT - 8; /* runs in the second file, which is still in memory */
        for (size_t i = 0; i < kept; i++)
            while (*--from != ' ')
                ;
        cr_assert(life.good, "%s", life.err.message);
        cr_assert_str_eq(life.entries, from + 1);
        cr_assert_eq(life.bytes_read, once + renewed + (runs > second_file ? runs - second_file : 0) * FRAME_BORDER,
                     "%zu", kept);
    }
    sim_free(sim);
}

/* ---- Damage ---- */

static bool is_durable_part(const struct test_frame *frames, size_t count, uint64_t file, uint64_t offset)
{
    for (size_t i = 0; i < count; i++)
        if (frames[i].file == file && offset >= frames[i].offset && offset < frames[i].offset + frames[i].size)
            return true;
    return false;
}

/* Damages each byte of the log in turn. If it is in a frame that another one builds on, the log must be refused. If it
 * is in the last frame, this frame must be cut off. Any other byte does not matter. */
static void flip_each_byte(size_t count, const char *entries, const char *entries_less_one)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, count);
    struct platters *whole = platters_read(sim);
    for (uint64_t file = 1; file <= 2; file++)
        for (uint64_t offset = 0; offset < FILE_BYTES; offset += CHECK_STRIDE) {
            sim_disk_flip(sim, 1, path_of(file), offset);
            bool refused = is_durable_part(frames, count - 1, file, offset);
            bool cut = is_durable_part(frames + count - 1, 1, file, offset);
            if (refused) {
                expect_refused(sim, path_of(file), "is damaged at offset");
            } else {
                struct life life = expect_found(sim, cut ? entries_less_one : entries);
                bool behind = offset >= frames[count - 1].offset && file == frames[count - 1].file;
                cr_assert_eq(life.bytes_cut > 0, cut || (behind && offset >= life.offset), "byte %d", (int)offset);
                cr_assert_eq(expect_found(sim, life.entries).bytes_cut, 0);
            }
            platters_put(sim, whole);
        }
    memory_free(whole);
    sim_free(sim);
}

Test(recovery, a_damaged_byte_before_a_witness_is_refused_or_changes_nothing, IS_SLOW, .timeout = 300)
{
    flip_each_byte(SMALL_COUNT, SMALL_TEXT, SMALL_TEXT);
}

Test(recovery, a_damaged_byte_in_a_last_frame_without_a_witness_cuts_it_off, IS_SLOW, .timeout = 300)
{
    flip_each_byte(SMALL_COUNT - 1, SMALL_TEXT, SMALL_TEXT_LESS_ONE);
}

Test(recovery, a_refusal_names_place_and_index_and_says_what_to_do)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    sim_disk_flip(sim, 1, path_of(1), frames[3].offset + 70);
    struct life life = look(sim);
    cr_assert_str_eq(
        life.err.message,
        "/data/log/00000001.seg is damaged at offset 10240, after entry 4: frame 5, at offset 8192 of file 2, "
        "builds on frame 4, but the last readable one before it is frame 3; "
        "if the original file was moved, put it back, but never use an older copy. Otherwise, while the other "
        "members have a leader, empty the data_dir and start this node with --rejoin-empty. Never empty the data_dir "
        "of a standalone node");
    sim_free(sim);
}

Test(recovery, frames_that_are_zeroed_or_whose_file_is_are_missed)
{
    static const uint8_t ZEROS[FILE_BYTES];
    for (size_t i = 0; i < SMALL_COUNT - 1; i++) {
        struct test_frame frames[SMALL_COUNT];
        struct sim *sim = small_log(frames, SMALL_COUNT);
        size_t size = (size_t)frame_bytes(frames[i].size - FRAME_HEAD_BYTES);
        sim_disk_put(sim, 1, path_of(frames[i].file), frames[i].offset, ZEROS, size);
        expect_refused(sim, path_of(frames[i].file), "is damaged at offset");
        sim_free(sim);
    }
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    sim_disk_put(sim, 1, path_of(1), 0, ZEROS, sizeof ZEROS);
    expect_refused(sim, path_of(1), "its header is damaged");
    sim_free(sim);
}

Test(recovery, one_copy_of_a_header_is_enough_and_the_other_is_written_again)
{
    for (uint64_t i = 0; i < 4; i++) {
        uint64_t file = 1 + i / 2, copy = i % 2 * SEGMENT_HEADER_COPY;
        struct test_frame frames[SMALL_COUNT];
        struct sim *sim = small_log(frames, SMALL_COUNT);
        sim_disk_flip(sim, 1, path_of(file), copy + 30);
        expect_found(sim, SMALL_TEXT);
        sim_power_cut(sim, 1);
        sim_disk_flip(sim, 1, path_of(file), SEGMENT_HEADER_COPY - copy + 30);
        expect_found(sim, SMALL_TEXT);
        sim_disk_flip(sim, 1, path_of(file), 30);
        sim_disk_flip(sim, 1, path_of(file), SEGMENT_HEADER_COPY + 30);
        expect_refused(sim, path_of(file), "its header is damaged; " DATA_DIR_ADVICE);
        sim_free(sim);
    }
}

/* ---- After a snapshot ---- */

/* A log of three files. The second one begins with entry 4. */
static struct sim *long_log(void)
{
    static const struct test_frame LOG[] = {{.first = 1, .last = 3, .term = 1, .payload_size = 1000},
                                            {.first = 4, .last = 5, .term = 2, .payload_size = 1500},
                                            {.first = 6, .last = 6, .term = 2, .payload_size = 2000},
                                            {.first = 7, .last = 0}};
    struct test_frame frames[4];
    struct sim *sim = machine(0);
    memcpy(frames, LOG, sizeof LOG);
    cr_assert_eq(put_log(sim, frames, 4), 3);
    return sim;
}

static void take_snapshot(raft_index index, raft_term term)
{
    static struct entry *config;
    if (config == NULL)
        config = entry_of(1, 1, 10);
    snapshot = (struct snapshot){.index = index, .term = term, .config = config};
}

Test(recovery, old_files_may_be_missing_if_a_snapshot_holds_their_entries)
{
    struct sim *sim = long_log();
    sim_disk_remove(sim, 1, path_of(1));
    expect_refused(sim, path_of(1), "is missing, and so is a snapshot that could take its place; ");
    take_snapshot(2, 1);
    expect_refused(sim, DATA_DIR, "/snapshot has no snapshot with the entries up to 3, behind which the log begins");
    for (raft_index index = 3; index <= 6; index++) {
        take_snapshot(index, index == 3 ? 1 : 2);
        struct life life = expect_found(sim, "4@2 5@2 6@2");
        cr_assert_eq(life.base_index, 3);
        cr_assert_eq(life.config_count, 2, "that of the snapshot, and entry 5");
    }
    sim_free(sim);
}

static void make_snapshot(void *context)
{
    struct mailraft_error err;
    char path[DISK_PATH_MAX];
    (void)context;
    disk_close(disk_open(snapshot_path(DATA_DIR, snapshot.index, snapshot.term, path), DISK_CREATE, &err));
}

Test(recovery, the_name_of_the_snapshot_is_durable_afterwards)
{
    char path[DISK_PATH_MAX];
    struct sim *sim = long_log();
    take_snapshot(6, 2);
    cr_assert(sim_run_on(sim, 1, make_snapshot, NULL));
    expect_found(sim, "1@1 2@1 3@1 4@2 5@2 6@2");
    sim_power_cut(sim, 1);
    cr_assert(sim_disk_exists(sim, 1, snapshot_path(DATA_DIR, 6, 2, path)));
    sim_free(sim);
}

Test(recovery, old_files_before_a_gap_are_removed)
{
    struct sim *sim = long_log();
    take_snapshot(5, 2);
    sim_disk_remove(sim, 1, path_of(2));
    cr_assert_eq(expect_found(sim, "6@2").base_index, 5);
    cr_assert_not(sim_disk_exists(sim, 1, path_of(1)));
    sim_free(sim);
}

Test(recovery, a_log_that_lacks_the_last_entry_of_the_snapshot_does_not_count)
{
    struct sim *sim = long_log();
    for (int i = 0; i < 2; i++) {
        take_snapshot(i == 0 ? 9 : 5, 3);
        struct life life = expect_found(sim, "");
        cr_assert_eq(life.base_index, snapshot.index);
        cr_assert_eq(life.last_index, snapshot.index);
        cr_assert_eq(life.config_count, 1);
    }
    sim_free(sim);
}

Test(recovery, a_log_can_go_on_behind_a_snapshot_that_it_does_not_reach)
{
    struct sim *sim = long_log();
    struct test_frame next = {.first = 21, .last = 22, .term = 4, .file = 3, .number = 5, .builds_on = 4};
    take_snapshot(20, 3);
    next.offset = look(sim).offset;
    terms_written[20] = 3;
    put_frame(sim, &next);
    cr_assert_eq(expect_found(sim, "21@4 22@4").base_index, 20);
    take_snapshot(19, 3);
    expect_refused(sim, DATA_DIR, "has no snapshot with the entries up to 20");
    sim_free(sim);
}

/* ---- Files ---- */

Test(recovery, a_missing_file_is_refused_by_name)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    put_file(sim, 3);
    sim_disk_remove(sim, 1, path_of(2));
    expect_refused(sim, path_of(2), "is missing, and so is a snapshot that could take its place; ");
    sim_disk_remove(sim, 1, path_of(3));
    sim_disk_remove(sim, 1, path_of(1));
    expect_refused(sim, path_of(1), "is missing, and so are all other files");
    put_file(sim, 2);
    expect_refused(sim, path_of(1), "is missing, and so is a snapshot that could take its place; ");
    sim_free(sim);
}

Test(recovery, a_name_that_does_not_belong_there_is_refused)
{
    static const char *const NAMES[] = {"notes", "00000001.seg.bak", "1.seg", "00000003.SEG", "x.tmp", ".seg.tmp"};
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++) {
        struct test_frame frames[SMALL_COUNT];
        struct sim *sim = small_log(frames, SMALL_COUNT);
        char path[100];
        snprintf(path, sizeof path, DATA_DIR "/log/%s", NAMES[i]);
        make(sim, path);
        expect_refused(sim, NAMES[i], "is no file of the log");
        cr_assert(sim_disk_exists(sim, 1, path));
        sim_free(sim);
    }
}

Test(recovery, a_file_that_was_being_made_is_removed)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    make(sim, DATA_DIR "/log/00000003.seg.tmp");
    make(sim, DATA_DIR "/log/00000004.seg.tmp");
    expect_found(sim, SMALL_TEXT);
    sim_power_cut(sim, 1);
    cr_assert_not(sim_disk_exists(sim, 1, DATA_DIR "/log/00000003.seg.tmp"));
    cr_assert_not(sim_disk_exists(sim, 1, DATA_DIR "/log/00000004.seg.tmp"));
    sim_free(sim);
}

Test(recovery, files_behind_the_newest_frame_are_removed)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, 2);
    put_file(sim, 2);
    put_file(sim, 3);
    cr_assert_eq(expect_found(sim, "1@1 2@1 3@1 4@1 5@1").file, 1);
    sim_power_cut(sim, 1);
    cr_assert_not(sim_disk_exists(sim, 1, path_of(2)));
    cr_assert_not(sim_disk_exists(sim, 1, path_of(3)));
    sim_free(sim);
}

Test(recovery, files_that_have_changed_places_are_refused)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    struct platters *platters = platters_read(sim);
    sim_disk_put(sim, 1, path_of(1), 0, platters->bytes[1], FILE_BYTES);
    sim_disk_put(sim, 1, path_of(2), 0, platters->bytes[0], FILE_BYTES);
    expect_refused(sim, path_of(1), "has the wrong name: it is file 2 of the log");
    platters_put(sim, platters);
    sim_disk_put(sim, 1, path_of(3), 0, platters->bytes[1], FILE_BYTES); /* a copy of file 2, in addition */
    expect_refused(sim, path_of(3), "has the wrong name: it is file 2 of the log");
    memory_free(platters);
    sim_free(sim);
}

Test(recovery, a_file_of_another_data_dir_is_refused)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    struct segment_header header = header_of(2);
    header.data_id.bytes[3]++;
    put_header(sim, &header, 2);
    expect_refused(sim, path_of(2), "belongs to another data_dir");
    sim_free(sim);
}

Test(recovery, frames_with_another_salt_do_not_count)
{
    struct test_frame frames[SMALL_COUNT];
    struct sim *sim = small_log(frames, SMALL_COUNT);
    struct segment_header header = header_of(1);
    struct platters *platters = platters_read(sim);
    uint8_t bytes[SEGMENT_HEADER_BYTES];
    header.salt++;
    segment_header_encode(bytes, &header);
    sim_disk_put(sim, 1, path_of(1), 0, bytes, sizeof bytes);
    sim_disk_put(sim, 1, path_of(1), SEGMENT_HEADER_COPY, bytes, sizeof bytes);
    expect_refused(sim, path_of(1), "is damaged at offset 8192");
    platters_put(sim, platters);
    memory_free(platters);
    expect_found(sim, SMALL_TEXT);
    sim_free(sim);
}

Test(recovery, another_version_is_refused)
{
    for (uint32_t version = 1; version <= 4; version += 3) {
        struct test_frame frames[SMALL_COUNT];
        struct sim *sim = small_log(frames, SMALL_COUNT);
        struct segment_header header = header_of(2);
        uint8_t bytes[SEGMENT_HEADER_BYTES];
        segment_header_encode(bytes, &header);
        bytes_put_u32(bytes + 4, version);
        bytes_put_u64(bytes + 52, bytes_checksum(bytes, 52));
        sim_disk_put(sim, 1, path_of(2), 0, bytes, sizeof bytes);
        sim_disk_put(sim, 1, path_of(2), SEGMENT_HEADER_COPY, bytes, sizeof bytes);
        expect_refused(sim, path_of(2), version == 1 ? "an older mailraft" : "a newer mailraft");
        sim_free(sim);
    }
}

static uint64_t resize_to;

static void resize(void *path)
{
    struct mailraft_error err;
    struct disk_file *file = disk_open(path, DISK_OPEN, &err);
    cr_assert_not_null(file, "%s", err.message);
    cr_assert(disk_truncate(file, resize_to, &err) && disk_sync(file, &err), "%s", err.message);
    disk_close(file);
}

Test(recovery, a_file_of_another_size_is_refused)
{
    static const uint64_t SIZES[] = {0, 59, 60, 4096, SEGMENT_DATA_OFFSET, FILE_BYTES - 1, FILE_BYTES + 1};
    for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++)
        for (uint64_t number = 1; number <= 2; number++) {
            struct test_frame frames[SMALL_COUNT];
            struct sim *sim = small_log(frames, SMALL_COUNT);
            char path[DISK_PATH_MAX];
            segment_path(DATA_DIR, number, path);
            resize_to = SIZES[i];
            cr_assert(sim_run_on(sim, 1, resize, path));
            expect_refused(sim, path, SIZES[i] < 60 ? "its header is damaged" : "bytes instead of 12288");
            sim_free(sim);
        }
}

Test(recovery, a_header_with_an_impossible_size_is_refused)
{
    static const uint64_t SIZES[] = {0, 4096, SEGMENT_DATA_OFFSET, FILE_BYTES - 1};
    for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++) {
        struct sim *sim = machine(0);
        struct segment_header header = header_of(1);
        char path[DISK_PATH_MAX];
        header.size = resize_to = SIZES[i];
        put_header(sim, &header, 1);
        if (resize_to > SEGMENT_HEADER_BYTES) /* a shorter file would have no header */
            cr_assert(sim_run_on(sim, 1, resize, (void *)segment_path(DATA_DIR, 1, path)));
        expect_refused(sim, path_of(1), "no file of the log can have");
        sim_free(sim);
    }
}

/* ---- Frames that no scribe writes ---- */

/* Overwrites the last frame with another one, whose checksums match. */
static void expect_content_refused(struct test_frame *frames, size_t count, struct test_frame other,
                                   const char *message)
{
    struct sim *sim = machine(0);
    put_log(sim, frames, count);
    other.file = frames[count - 1].file;
    other.offset = frames[count - 1].offset;
    put_frame(sim, &other);
    expect_refused(sim, path_of(other.file), message);
    sim_free(sim);
}

Test(recovery, holes_in_the_indexes_or_the_numbers_are_refused)
{
    struct test_frame frames[] = {{.first = 1, .last = 2, .term = 2}, {.first = 3, .last = 3, .term = 2}};
    static const struct {
        struct test_frame other;
        const char *message;
    } CASES[] = {
        {{.first = 0, .last = 0, .term = 2, .number = 2, .builds_on = 1}, "it follows no entry"},
        {{.first = 2, .last = 0, .number = 2, .builds_on = 1}, "it replaces entries, but has none"},
        {{.first = 3, .last = 3, .term = 1, .number = 2, .builds_on = 1}, "a lower term than the one before it"},
        {{.first = 3, .last = 3, .term = 2, .number = 3, .builds_on = 2}, "builds on frame 2"},
        {{.first = 3, .last = 3, .term = 2, .number = 2, .builds_on = 0}, "does not follow the frame before it"},
        {{.first = 3, .last = 3, .term = 2, .number = 1, .builds_on = 1}, "does not follow the frame before it"},
        {{.first = 3, .last = 3, .term = 2, .number = INT64_MAX, .builds_on = 1}, "its numbers are out of range"},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++)
        expect_content_refused(frames, 2, CASES[i].other, CASES[i].message);
}

Test(recovery, a_term_that_goes_back_across_a_truncation_is_refused)
{
    struct test_frame frames[] = {{.first = 1, .last = 2, .term = 2}, {.first = 2, .last = 2, .term = 3}};
    expect_content_refused(frames, 2,
                           (struct test_frame){.first = 2, .last = 2, .term = 1, .number = 2, .builds_on = 1},
                           "a lower term than the one before it");
}

/* Writes a frame that has these bytes instead of entries. Its checksums match. */
static void expect_body_refused(const uint8_t *body, uint32_t length, raft_index first, uint32_t count,
                                const char *message)
{
    struct frame_head head = {.salt = SALT + 1,
                              .number = 1,
                              .first = first,
                              .count = count,
                              .length = length,
                              .body_checksum = bytes_checksum(body, length)};
    uint8_t bytes[FRAME_HEAD_BYTES];
    struct sim *sim = machine(0);
    put_file(sim, 1);
    frame_head_encode(bytes, &head);
    sim_disk_put(sim, 1, path_of(1), SEGMENT_DATA_OFFSET, bytes, sizeof bytes);
    sim_disk_put(sim, 1, path_of(1), SEGMENT_DATA_OFFSET + sizeof bytes, body, length);
    expect_refused(sim, path_of(1), message);
    sim_free(sim);
}

Test(recovery, a_frame_whose_entries_do_not_match_its_head_is_refused)
{
    struct entry *first = entry_of(1, 1, 10), *third = entry_of(3, 1, 10);
    uint8_t body[200];
    memcpy(body, first->bytes, first->size);
    memcpy(body + first->size, third->bytes, third->size);
    expect_body_refused(body, first->size + third->size, 1, 2, "do not follow one another");
    expect_body_refused(body, first->size + third->size, 1, 1, "longer than its entries");
    expect_body_refused(body, first->size, 1, 2, "an entry of 0 bytes");
    expect_body_refused(body, first->size, 1, 0, "longer than its entries");
    expect_body_refused(body + first->size, third->size, 1, 1, "do not follow one another");
    expect_body_refused(body, first->size - 1, 1, 1, "length");
    body[first->size - 1] ^= 1;
    expect_body_refused(body, first->size, 1, 1, "checksum");
    entry_drop(first);
    entry_drop(third);
}

Test(recovery, a_frame_that_does_not_follow_directly_is_refused)
{
    struct test_frame frames[] = {{.first = 1, .last = 1, .term = 1}, {.first = 2, .last = 2, .term = 1}};
    struct sim *sim = machine(0);
    put_log(sim, frames, 1);
    frames[1] = (struct test_frame){.first = 2,
                                    .last = 2,
                                    .term = 1,
                                    .file = 1,
                                    .offset = SEGMENT_DATA_OFFSET + 2 * FRAME_BORDER,
                                    .number = 2,
                                    .builds_on = 1};
    put_frame(sim, &frames[1]);
    expect_refused(sim, path_of(1), "is damaged at offset 8704");
    sim_free(sim);
}
