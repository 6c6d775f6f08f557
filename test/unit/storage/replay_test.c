/* Tests of aligned logs, from the appender over recovery and replay to the log reader's salvage. */
#include "check.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "sim/sim.h"
#include "storage/appender.h"
#include "storage/log_reader.h"
#include "storage/snapshot.h"

#define DATA_DIR    "/data"
#define FILE_BYTES  (SEGMENT_DATA_OFFSET + 10 * DISK_PAGE)
#define ENTRIES_MAX 200
#define TERM        50 /* of the ballot */

static const struct data_id OURS = {{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}};

/* A step of a log's history: a frame with the entries first to last, or a witness if last is 0. */
struct step {
    raft_index first, last;
    raft_term term;
    bool is_packed;
    struct entry_id debt;
};

/* The log as it was written, and as recovery finds it. */
struct scene {
    struct sim *sim;
    const struct step *steps;
    size_t step_count;
    struct snapshot snapshot; /* index 0: none */
    bool is_alone;

    struct entry_id end;
    raft_term terms[ENTRIES_MAX];
    struct run places[ENTRIES_MAX]; /* of each entry itself, with its mark */
    struct run last_frame;

    bool is_opened;
    struct mailraft_error err;
    struct entry_id found_end;
    struct log_standing standing;
    bool reports_damage, has_remnant;
    bool is_readable[ENTRIES_MAX]; /* from the log or from the remnant */
};

static const char *path_of(uint64_t file)
{
    static char path[DISK_PATH_MAX];
    return segment_path(DATA_DIR, file, path);
}

static struct entry *entry_of(raft_index index, raft_term term)
{
    uint8_t payload[700];
    memset(payload, (int)(index * 16 + term), sizeof payload);
    return entry_new(ENTRY_COMMAND, term, index, (int64_t)index, payload, sizeof payload);
}

/* ---- Writing ---- */

static void make_file(uint64_t number)
{
    struct mailraft_error err;
    struct segment_header header = {.data_id = OURS, .number = number, .size = FILE_BYTES};
    cr_assert(segment_make(DATA_DIR, &header, NULL, &err), "%s", err.message);
}

static void next_file(struct appender *appender)
{
    struct mailraft_error err;
    make_file(appender->tail.header.number + 1);
    cr_assert(appender_seal(appender, &err) && appender_begin_file(appender, DATA_DIR, &err), "%s", err.message);
}

/* Notes where the entries of a frame are. A packed frame can only be read as a whole. */
static void note_frame(struct scene *scene, const struct step *step, struct entry *const *entries, struct run frame)
{
    uint64_t at = frame.offset + ALIGNED_HEAD_BYTES;
    for (raft_index index = frame.first; index <= frame.last; index++) {
        uint64_t size = FRAME_MARK_BYTES + entries[index - frame.first]->size;
        scene->terms[index] = step->term;
        scene->places[index] = step->is_packed ? frame : (struct run){.file = frame.file, .offset = at, .bytes = size};
        at += size;
    }
    scene->end = (struct entry_id){frame.last, step->term};
}

static void write_step(struct scene *scene, struct appender *appender, const struct step *step)
{
    struct batch *batch = batch_new();
    struct run frame;
    appender_set_standing(appender, (struct log_standing){!step->is_packed, .commit_index = 2, .debt = step->debt});
    for (raft_index index = step->first; step->last > 0 && index <= step->last; index++)
        batch_add(batch, entry_of(index, step->term));
    if (step->last == 0 ? appender_is_full(appender)
                        : appender_count_fitting(appender, batch->list, batch->count) < batch->count)
        next_file(appender);
    scene->last_frame = (struct run){.file = appender->tail.header.number, .offset = appender->tail.offset};
    cr_assert(step->last == 0 ? appender_write_witness(appender, &scene->err)
                              : appender_write(appender, batch->list, batch->count, &frame, &scene->err));
    if (step->last > 0)
        note_frame(scene, step, batch->list, frame);
    batch_free(batch);
}

static bool has_healers(const void *context, const struct entry *config)
{
    (void)config;
    return !((const struct scene *)context)->is_alone;
}

static bool recover(struct scene *scene, struct storage_opened *opened, struct tail *tail)
{
    struct recovery_settings settings = {.data_dir = DATA_DIR,
                                         .data_id = OURS,
                                         .cache_bytes = 1 << 20,
                                         .snapshot = scene->snapshot.index > 0 ? &scene->snapshot : NULL,
                                         .healers = {has_healers, scene}};
    opened->ballot.term = TERM;
    return recovery_run(&settings, opened, tail, &scene->err);
}

static void write_steps(void *context)
{
    struct scene *scene = context;
    struct storage_opened *opened = memory_new(sizeof *opened);
    struct appender appender;
    struct tail tail;
    cr_assert(recover(scene, opened, &tail), "%s", scene->err.message);
    appender_open(&appender, &tail);
    for (size_t i = 0; i < scene->step_count; i++)
        write_step(scene, &appender, &scene->steps[i]);
    appender_close(&appender);
    storage_opened_free(opened);
}

static void make_folder(void *context)
{
    struct scene *scene = context;
    cr_assert(disk_make_folder(DATA_DIR "/log", &scene->err) && disk_make_folder(DATA_DIR "/snapshot", &scene->err) &&
              disk_sync_folder(DATA_DIR, &scene->err));
    make_file(1);
}

static void write_more(struct scene *scene, const struct step *steps, size_t count)
{
    scene->steps = steps;
    scene->step_count = count;
    cr_assert(sim_run_on(scene->sim, 1, write_steps, scene));
}

static struct scene *scene_new(const struct step *steps, size_t count)
{
    struct scene *scene = calloc(1, sizeof *scene);
    cr_assert_not_null(scene);
    scene->sim = sim_new(0);
    sim_add_machine(scene->sim, 1);
    cr_assert(sim_run_on(scene->sim, 1, make_folder, scene));
    write_more(scene, steps, count);
    return scene;
}

static void scene_free(struct scene *scene)
{
    sim_free(scene->sim);
    free(scene);
}

/* ---- Reading ---- */

/* Returns whether the log reader finds the right entry at a place. */
static bool finds(const struct scene *scene, struct log_reader *reader, struct pile *pile, struct run place,
                  raft_index index)
{
    int64_t now_us;
    place.first = index;
    log_reader_read(reader, 1, &place, 1, true);
    struct letter *answer = pile_take(pile, LANE_INNER, CLOCK_NEVER, &now_us);
    struct entry *right = entry_of(index, scene->terms[index]);
    cr_assert_eq(answer->kind, LETTER_ENTRIES_READ);
    bool is_found = answer->entries != NULL && entry_checksum(answer->entries->list[0]) == entry_checksum(right);
    entry_drop(right);
    letter_free(answer);
    return is_found;
}

static void read_entries(struct scene *scene, const struct storage_opened *opened)
{
    struct pile *pile = pile_new();
    struct log_reader *reader = log_reader_start(DATA_DIR, pile, &scene->err);
    int64_t now_us;
    for (raft_index index = 1; index <= scene->end.index; index++) {
        const struct run *logged = catalog_find(&opened->catalog, index);
        const struct run *kept = catalog_find(&opened->remnant.catalog, index);
        const struct terms *terms = logged != NULL ? &opened->terms : &opened->remnant.terms;
        const struct run *place = logged != NULL ? logged : kept;
        scene->is_readable[index] =
            place != NULL && terms_at(terms, index) == scene->terms[index] && finds(scene, reader, pile, *place, index);
    }
    log_reader_close(reader);
    letter_free(pile_take(pile, LANE_CONTROL, CLOCK_NEVER, &now_us));
    log_reader_join(reader);
    pile_free(pile);
}

static void open_log(void *context)
{
    struct scene *scene = context;
    struct storage_opened *opened = memory_new(sizeof *opened);
    struct appender appender;
    struct tail tail;
    if (scene->snapshot.index > 0)
        scene->snapshot.config = entry_new(ENTRY_CONFIG, 1, 1, 0, "", 0);
    scene->is_opened = recover(scene, opened, &tail);
    if (scene->is_opened) {
        scene->found_end = terms_end(&opened->terms);
        scene->standing = opened->standing;
        scene->reports_damage = opened->damage.class != NULL;
        scene->has_remnant = opened->remnant.exists;
        read_entries(scene, opened);
        appender_open(&appender, &tail);
        appender_close(&appender);
    }
    entry_drop(scene->snapshot.config);
    storage_opened_free(opened);
}

static void look(struct scene *scene)
{
    cr_assert(sim_run_on(scene->sim, 1, open_log, scene));
}

static void expect(struct scene *scene, raft_index last_index, raft_index debt_index)
{
    look(scene);
    cr_assert(scene->is_opened, "%s", scene->err.message);
    cr_assert_eq(scene->found_end.index, last_index, "the log ends with %d", (int)scene->found_end.index);
    cr_assert_eq(scene->standing.debt.index, debt_index, "the debt is %d", (int)scene->standing.debt.index);
}

/* ---- Damage ---- */

enum harm { ZEROS, NOISE, ONE_BYTE, HARM_COUNT };

/* Damages a block, and returns the part of the file that may have changed. */
static struct run harm_block(struct scene *scene, uint64_t file, uint64_t offset, enum harm harm)
{
    uint8_t bytes[DISK_PAGE] = {0};
    if (harm == ONE_BYTE) {
        offset += sim_random(scene->sim) % 1000;
        sim_disk_flip(scene->sim, 1, path_of(file), offset);
        return (struct run){.file = file, .offset = offset, .bytes = 1};
    }
    for (size_t i = 0; harm == NOISE && i < sizeof bytes; i++)
        bytes[i] = (uint8_t)sim_random(scene->sim);
    sim_disk_put(scene->sim, 1, path_of(file), offset, bytes, sizeof bytes);
    return (struct run){.file = file, .offset = offset, .bytes = DISK_PAGE};
}

static void harm_entry(struct scene *scene, raft_index index)
{
    harm_block(scene, scene->places[index].file, scene->places[index].offset / DISK_PAGE * DISK_PAGE, ZEROS);
}

static void cut_file(struct scene *scene, uint64_t file, size_t size)
{
    static uint8_t bytes[FILE_BYTES];
    cr_assert_eq(sim_disk_read(scene->sim, 1, path_of(file), 0, bytes, size), size);
    sim_disk_remove(scene->sim, 1, path_of(file));
    sim_disk_put(scene->sim, 1, path_of(file), 0, bytes, size);
}

static bool overlap(struct run left, struct run right)
{
    return left.file == right.file && left.offset < right.offset + right.bytes &&
           right.offset < left.offset + left.bytes;
}

/* A log of three files. It begins with packed frames, and has small and large frames, witnesses, new terms, and frames
 * that replace entries. */
static const struct step HISTORY[] = {
    {1, 1, 1, .is_packed = true},
    {2, 3, 1, .is_packed = true},
    {4, 4, .term = 1},
    {5, 18, .term = 1},
    {0},
    {19, 21, .term = 2},
    {20, 22, .term = 4},
    {23, 23, .term = 4},
    {24, 31, .term = 5},
    {17, 17, .term = 6},
    {18, 40, .term = 6},
    {0},
    {41, 41, .term = 7},
    {42, 43, .term = 9},
    {44, 44, .term = 9},
    {0},
};
#define HISTORY_FILES 3

static struct scene *history(void)
{
    struct scene *scene = scene_new(HISTORY, sizeof HISTORY / sizeof *HISTORY);
    cr_assert_eq(scene->last_frame.file, HISTORY_FILES);
    return scene;
}

/* ---- Tests ---- */

Test(replay, a_log_of_packed_and_aligned_frames_is_read_whole)
{
    struct scene *scene = history();
    expect(scene, 44, 0);
    cr_assert(scene->standing.is_aligned);
    cr_assert_eq(scene->standing.commit_index, 2);
    cr_assert_not(scene->reports_damage);
    for (raft_index index = 1; index <= 44; index++)
        cr_assert(scene->is_readable[index], "entry %d", (int)index);
    scene_free(scene);
}

Test(replay, both_copies_of_the_header_have_version_3_before_the_first_aligned_frame)
{
    struct scene *scene = scene_new(HISTORY, 2);
    uint8_t version;
    for (uint8_t wanted = 2; wanted <= 3; wanted++) {
        for (uint64_t copy = 0; copy < 2; copy++) {
            sim_disk_read(scene->sim, 1, path_of(1), copy * SEGMENT_HEADER_COPY + 4, &version, 1);
            cr_assert_eq(version, wanted);
        }
        write_more(scene, HISTORY + 2, 1);
    }
    scene_free(scene);
}

Test(replay, a_log_of_packed_frames_is_refused_if_it_is_damaged)
{
    struct scene *scene = scene_new(HISTORY, 2);
    sim_disk_flip(scene->sim, 1, path_of(1), SEGMENT_DATA_OFFSET + 100);
    look(scene);
    cr_assert_not(scene->is_opened);
    cr_assert_eq(scene->err.class, &DAMAGED_ERROR);
    scene_free(scene);
}

/* Checks that the node has its last entry or owes it, and that the damage has cost no entry beside itself. */
static void expect_nothing_forgotten(struct scene *scene, struct run harmed)
{
    for (int start = 0; start < 2; start++) {
        look(scene);
        cr_assert(scene->is_opened, "%s", scene->err.message);
        struct entry_id end = scene->standing.debt.index > 0 ? scene->standing.debt : scene->found_end;
        cr_assert(end.index == scene->end.index && end.term == scene->end.term, "offset %d", (int)harmed.offset);
        for (raft_index index = 1; index <= scene->end.index; index++)
            cr_assert(scene->is_readable[index] || overlap(scene->places[index], harmed),
                      "entry %d, with damage at offset %d of file %d", (int)index, (int)harmed.offset,
                      (int)harmed.file);
    }
}

Test(replay, a_bad_block_costs_only_its_own_entries_and_the_last_entry_is_owed)
{
    int debts = 0;
    for (uint64_t file = 1; file <= HISTORY_FILES; file++)
        for (uint64_t offset = 0; offset < FILE_BYTES; offset += DISK_PAGE)
            for (enum harm harm = ZEROS; harm < HARM_COUNT; harm++) {
                struct scene *scene = history();
                expect_nothing_forgotten(scene, harm_block(scene, file, offset, harm));
                debts += scene->standing.debt.index > 0;
                scene_free(scene);
            }
    cr_assert_geq(debts, 40);
}

Test(replay, a_file_that_is_cut_short_leaves_a_debt_for_all_that_it_may_have_held)
{
    for (uint64_t file = 1; file <= HISTORY_FILES; file++)
        for (size_t size = 0; size < FILE_BYTES; size += size < DISK_PAGE ? 1500 : DISK_PAGE / 2) {
            struct scene *scene = history();
            bool shows_its_end = size >= scene->last_frame.offset + 2 * DISK_PAGE;
            cut_file(scene, file, size);
            for (int start = 0; start < 2; start++) {
                look(scene);
                cr_assert(scene->is_opened, "%s", scene->err.message);
                struct entry_id end = scene->standing.debt.index > 0 ? scene->standing.debt : scene->found_end;
                bool is_unbounded = file == HISTORY_FILES && !shows_its_end;
                cr_assert_eq(end.index, is_unbounded ? DEBT_UNBOUNDED : 44, "file %d of %zu bytes", (int)file, size);
                cr_assert_eq(end.term, is_unbounded ? TERM : 9);
            }
            scene_free(scene);
        }
}

/* The second frame is too large for the first file, which has `left` blocks to spare. */
Test(replay, a_file_that_has_lost_all_its_frames_is_missed_even_if_a_block_of_the_seal_is_bad)
{
    for (uint64_t left = 1; left <= 3; left++)
        for (uint64_t bad = 0; bad <= left; bad++) {
            raft_index last = (10 - left) * DISK_PAGE / 760;
            const struct step steps[] = {{1, last, .term = 1}, {last + 1, last + 20, .term = 1}, {0}};
            struct scene *scene = scene_new(steps, 3);
            cr_assert_eq(scene->places[last].offset / DISK_PAGE + 1 + left, FILE_BYTES / DISK_PAGE);
            if (bad > 0)
                harm_block(scene, 1, FILE_BYTES - bad * DISK_PAGE, ZEROS);
            expect(scene, last + 20, 0);
            cr_assert_not(scene->reports_damage);
            cut_file(scene, 2, SEGMENT_DATA_OFFSET);
            expect(scene, last, DEBT_UNBOUNDED);
            scene_free(scene);
        }
}

Test(replay, the_last_frame_counts_as_torn_without_a_witness)
{
    struct scene *scene = scene_new(HISTORY, sizeof HISTORY / sizeof *HISTORY - 1);
    harm_entry(scene, 44);
    scene->end.index = 43;
    expect(scene, 43, 0);
    scene_free(scene);
}

Test(replay, a_damaged_copy_of_a_header_is_reported_once)
{
    struct scene *scene = history();
    harm_block(scene, 2, SEGMENT_HEADER_COPY, NOISE);
    for (int start = 0; start < 2; start++) {
        expect(scene, 44, 0);
        cr_assert_eq(scene->reports_damage, start == 0);
    }
    scene_free(scene);
}

Test(replay, a_hole_that_the_snapshot_holds_costs_nothing)
{
    struct scene *scene = history();
    harm_entry(scene, 4);
    scene->snapshot = (struct snapshot){.index = 10, .term = 1};
    scene->is_alone = true;
    expect(scene, 44, 0);
    cr_assert(scene->reports_damage);
    scene_free(scene);
}

Test(replay, entries_that_a_lost_frame_has_replaced_leave_the_log)
{
    struct scene *scene = history();
    harm_entry(scene, 17);
    expect(scene, 16, 44);
    scene_free(scene);
}

Test(replay, the_files_before_a_missing_one_stay_until_it_is_put_back)
{
    static uint8_t bytes[FILE_BYTES];
    struct scene *scene = history();
    cr_assert_eq(sim_disk_read(scene->sim, 1, path_of(2), 0, bytes, sizeof bytes), sizeof bytes);
    sim_disk_remove(scene->sim, 1, path_of(2));
    expect(scene, 0, 44);
    sim_disk_put(scene->sim, 1, path_of(2), 0, bytes, sizeof bytes);
    expect(scene, 44, 0);
    scene_free(scene);
}

Test(replay, a_node_without_other_members_is_refused)
{
    struct scene *scene = history();
    harm_entry(scene, 41);
    scene->is_alone = true;
    look(scene);
    cr_assert_not(scene->is_opened);
    cr_assert_not_null(strstr(scene->err.message, "is damaged at offset"), "%s", scene->err.message);
    scene_free(scene);
}

Test(replay, the_debt_and_the_remnant_last_until_the_log_is_whole_again)
{
    const struct entry_id debt = {44, 9};
    const struct step paying[] = {{41, 41, 7, .debt = debt}, {42, 42, 9, .debt = debt}, {43, 44, 9, .debt = debt}};
    struct scene *scene = history();
    harm_entry(scene, 41);
    for (size_t i = 0; i < 2; i++) {
        write_more(scene, paying + i, 1);
        scene->end = debt;
        expect(scene, 41 + i, 44);
        cr_assert(scene->is_readable[43] && scene->is_readable[44]);
    }
    write_more(scene, paying + 2, 1);
    expect(scene, 44, 0);
    cr_assert_not(scene->has_remnant);
    scene_free(scene);
}

/* Loses the frames from entry 3 on, pays the debt, and then loses entry 2. The old copies are still unreadable then. */
static void expect_new_copies_found(const raft_term terms[3], size_t paying_count)
{
    const struct entry_id debt = {6, terms[2]};
    const struct step steps[] = {{1, 1, .term = 1},
                                 {2, 2, .term = 1},
                                 {3, 3, .term = terms[0]},
                                 {4, 4, .term = terms[1]},
                                 {5, 5, .term = terms[2]},
                                 {6, 6, .term = terms[2]},
                                 {0}};
    const struct step paying[] = {{3, 3, terms[0], .debt = debt}, {.debt = debt},
                                  {4, 4, terms[1], .debt = debt}, {5, 5, terms[2], .debt = debt},
                                  {6, 6, terms[2], .debt = debt}, {0}};
    struct scene *scene = scene_new(steps, sizeof steps / sizeof *steps);
    for (raft_index index = 3; index <= 5; index++)
        harm_entry(scene, index);
    write_more(scene, paying, paying_count);
    harm_entry(scene, 2);
    scene->end = debt;
    expect(scene, 1, 6);
    for (raft_index index = 3; index <= 6; index++)
        cr_assert(scene->is_readable[index], "entry %d, after %zu frames", (int)index, paying_count);
    scene_free(scene);
}

Test(replay, entries_that_have_paid_a_debt_stay_readable_behind_a_later_hole)
{
    for (size_t paying_count = 4; paying_count <= 6; paying_count++)
        expect_new_copies_found((raft_term[]){1, 1, 1}, paying_count);
}

Test(replay, entries_that_have_paid_a_debt_stay_readable_even_if_the_terms_of_the_first_hole_are_unknown)
{
    for (size_t paying_count = 4; paying_count <= 6; paying_count++)
        expect_new_copies_found((raft_term[]){2, 3, 4}, paying_count);
}

/* The node has failed to read entry 2 while it was paying a debt, and has written that entry again. But the old frame
 * is readable at the next start. */
Test(replay, entries_that_have_paid_a_debt_stay_readable_if_a_later_frame_cuts_them_off)
{
    const struct entry_id debt = {5, 1};
    const struct step steps[] = {{1, 1, .term = 1}, {2, 2, .term = 1}, {3, 3, .term = 1},
                                 {4, 4, .term = 1}, {5, 5, .term = 1}, {0}};
    const struct step paying[] = {{3, 3, 1, .debt = debt}, {2, 2, 1, .debt = debt}};
    struct scene *scene = scene_new(steps, sizeof steps / sizeof *steps);
    harm_entry(scene, 3);
    write_more(scene, paying, sizeof paying / sizeof *paying);
    scene->end = debt;
    expect(scene, 2, 5);
    for (raft_index index = 1; index <= 5; index++)
        cr_assert(scene->is_readable[index], "entry %d", (int)index);
    scene_free(scene);
}

Test(replay, an_unbounded_debt_survives_in_the_frames_of_the_next_file)
{
    const struct step paying[] = {{.debt = {DEBT_UNBOUNDED, TERM}}, {.debt = {44, 9}}};
    struct scene *scene = history();
    cut_file(scene, HISTORY_FILES, scene->places[44].offset);
    write_more(scene, paying, 1);
    cr_assert_eq(scene->last_frame.file, HISTORY_FILES + 1);
    expect(scene, 43, DEBT_UNBOUNDED);
    write_more(scene, paying + 1, 1);
    expect(scene, 43, 44);
    scene_free(scene);
}

/* Starts and stops cleanly, without room for a frame. */
static void save_final_mark(void *context)
{
    struct scene *scene = context;
    struct storage_opened *opened = memory_new(sizeof *opened);
    struct appender appender;
    struct tail tail;
    struct end_mark_file file = {.file = NULL};
    cr_assert(recover(scene, opened, &tail), "%s", scene->err.message);
    appender_open(&appender, &tail);
    struct end_mark mark = appender_end_mark(&appender, true);
    cr_assert(end_mark_open(&file, DATA_DIR, &OURS, &mark, &scene->err) && disk_sync_folder(DATA_DIR, &scene->err));
    end_mark_close(&file);
    appender_close(&appender);
    storage_opened_free(opened);
}

Test(replay, a_debt_that_no_frame_records_survives_a_clean_stop)
{
    struct scene *scene = history();
    cut_file(scene, HISTORY_FILES, scene->places[44].offset);
    for (int stop = 0; stop < 2; stop++) {
        cr_assert(sim_run_on(scene->sim, 1, save_final_mark, scene));
        expect(scene, 43, DEBT_UNBOUNDED);
    }
    scene_free(scene);
}
