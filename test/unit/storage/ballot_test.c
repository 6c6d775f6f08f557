#include "check.h"

#include <signal.h>
#include <string.h>

#include "base/bytes.h"
#include "sim/world.h"
#include "storage/ballot.h"

#define PATH         "/ballot"
#define RECORD_BYTES 40
#define SEEDS        5

static const struct ballot NONE = {.term = 0, .voted_for = NO_ONE};

/* One run of a process: its work on the file, and the contents that it finds there. */
struct process {
    bool makes, renews, copies; /* copies: writes the second slot after each save, as the scribe does */
    struct ballot saves[3];
    int save_count;

    bool good; /* nothing failed */
    struct mailraft_error err;
    struct ballot found;
    int damaged;
    int saved; /* how many saves have returned */
};

static bool same(struct ballot left, struct ballot right)
{
    return left.term == right.term && left.voted_for == right.voted_for;
}

static bool save_all(struct ballot_file *file, struct process *life)
{
    for (int i = 0; i < life->save_count; i++) {
        if (!ballot_save(file, life->saves[i], &life->err))
            return false;
        life->saved++;
        if (life->copies && !ballot_copy(file, &life->err))
            return false;
    }
    return true;
}

static void live(void *context)
{
    struct process *life = context;
    struct ballot_file file;
    if (life->makes && (!ballot_make(PATH, &life->err) || !disk_sync_folder("/", &life->err)))
        return;
    if (!ballot_open(&file, PATH, &life->err))
        return;
    life->found = file.ballot;
    life->damaged = file.damaged;
    life->good = (!life->renews || ballot_renew(&file, &life->err)) && save_all(&file, life);
    ballot_close(&file);
}

static struct sim *machine(uint64_t seed)
{
    struct sim *sim = sim_new(seed);
    sim_add_machine(sim, 1);
    return sim;
}

/* Returns a machine on which a process has made the file, and then done what life says. */
static struct sim *machine_with(struct process life)
{
    struct sim *sim = machine(0);
    life.makes = true;
    cr_assert(sim_run_on(sim, 1, live, &life));
    cr_assert(life.good, "%s", life.err.message);
    return sim;
}

static struct process look(struct sim *sim)
{
    struct process life = {0};
    cr_assert(sim_run_on(sim, 1, live, &life));
    return life;
}

static void expect_found(struct sim *sim, struct ballot ballot, int damaged)
{
    struct process life = look(sim);
    cr_assert(life.good, "%s", life.err.message);
    cr_assert(same(life.found, ballot));
    cr_assert_eq(life.damaged, damaged);
}

static void expect_refused(struct sim *sim, const char *message)
{
    struct process life = look(sim);
    cr_assert_not(life.good);
    cr_assert(error_is(&life.err, &DAMAGED_ERROR));
    cr_assert_not_null(strstr(life.err.message, PATH));
    cr_assert_not_null(strstr(life.err.message, message), "%s", life.err.message);
}

/* Writes a record with a matching checksum to a slot. */
static void put_numbers(struct sim *sim, int slot, uint32_t version, uint64_t sequence, uint64_t term,
                        uint64_t voted_for)
{
    uint8_t bytes[RECORD_BYTES] = {'B', 'L', 'L', 'T'};
    bytes_put_u32(bytes + 4, version);
    bytes_put_u64(bytes + 8, sequence);
    bytes_put_u64(bytes + 16, term);
    bytes_put_u64(bytes + 24, voted_for);
    bytes_put_u64(bytes + 32, bytes_checksum(bytes, 32));
    sim_disk_put(sim, 1, PATH, (uint64_t)slot * BALLOT_SLOT_BYTES, bytes, sizeof bytes);
}

static void put_record(struct sim *sim, int slot, uint32_t version, uint64_t sequence, struct ballot ballot)
{
    put_numbers(sim, slot, version, sequence, ballot.term, (uint64_t)(int64_t)ballot.voted_for);
}

/* ---- Format ---- */

Test(ballot, a_new_file_holds_term_0_and_no_vote_in_both_slots)
{
    struct sim *sim = machine_with((struct process){0});
    uint8_t bytes[BALLOT_FILE_BYTES + 1];
    expect_found(sim, NONE, -1);
    cr_assert_eq(sim_disk_read(sim, 1, PATH, 0, bytes, sizeof bytes), BALLOT_FILE_BYTES);
    cr_assert_arr_eq(bytes, bytes + BALLOT_SLOT_BYTES, BALLOT_SLOT_BYTES);
    sim_free(sim);
}

Test(ballot, a_record_has_the_documented_bytes)
{
    static const uint8_t BYTES[32] = {
        'B',  'L',  'L',  'T',  1, 0, 0, 0, /* magic, version */
        2,    0,    0,    0,    0, 0, 0, 0, /* sequence number */
        8,    7,    6,    5,    4, 3, 2, 1, /* term */
        0x78, 0x56, 0x34, 0x12, 0, 0, 0, 0,
    };
    struct ballot ballot = {.term = 0x0102030405060708, .voted_for = 0x12345678};
    struct sim *sim = machine_with((struct process){.saves = {ballot}, .save_count = 1});
    uint8_t bytes[RECORD_BYTES];
    cr_assert_eq(sim_disk_read(sim, 1, PATH, 0, bytes, sizeof bytes), sizeof bytes);
    cr_assert_arr_eq(bytes, BYTES, sizeof BYTES);
    cr_assert_eq(bytes_get_u64(bytes + 32), bytes_checksum(BYTES, sizeof BYTES));
    sim_free(sim);
}

Test(ballot, what_is_saved_is_found_again)
{
    struct ballot first = {.term = 3, .voted_for = 2}, second = {.term = INT64_MAX - 1, .voted_for = INT32_MAX};
    struct sim *sim = machine_with((struct process){.copies = true, .saves = {first}, .save_count = 1});
    struct process more = {.copies = true, .saves = {second}, .save_count = 1};
    expect_found(sim, first, -1);
    cr_assert(sim_run_on(sim, 1, live, &more));
    expect_found(sim, second, -1);
    sim_free(sim);
}

static void swap_note(void *has_others)
{
    struct ballot_file file;
    struct mailraft_error err;
    cr_assert(ballot_open(&file, PATH, &err));
    cr_assert_eq(file.has_others, *(bool *)has_others);
    cr_assert(ballot_note_others(&file, !file.has_others, &err));
    ballot_close(&file);
}

Test(ballot, the_note_about_other_members_outlasts_a_save_and_damage_to_either_slot)
{
    for (uint64_t slot = 0; slot < 2; slot++) {
        struct sim *sim = machine_with((struct process){0});
        struct process saves = {.copies = true, .saves = {{1, 1}}, .save_count = 1};
        cr_assert(sim_run_on(sim, 1, swap_note, &(bool){false}));
        cr_assert(sim_run_on(sim, 1, live, &saves));
        sim_disk_flip(sim, 1, PATH, slot * BALLOT_SLOT_BYTES + RECORD_BYTES);
        cr_assert(sim_run_on(sim, 1, swap_note, &(bool){true}));
        sim_power_cut(sim, 1);
        cr_assert(sim_run_on(sim, 1, swap_note, &(bool){false}));
        sim_free(sim);
    }
}

static void swap_offset(void *context)
{
    struct clock_offset *offset = context, wanted = *offset;
    struct ballot_file file;
    struct mailraft_error err;
    cr_assert(ballot_open(&file, PATH, &err));
    *offset = file.offset;
    cr_assert(ballot_save_offset(&file, wanted, &err));
    ballot_close(&file);
}

Test(ballot, the_offset_outlasts_damage_to_a_slot_but_not_the_vote_of_an_older_program)
{
    struct sim *sim = machine_with((struct process){0});
    struct clock_offset offset = {3, -5, 7};
    cr_assert(sim_run_on(sim, 1, swap_offset, &offset));
    sim_disk_flip(sim, 1, PATH, 0);
    offset = (struct clock_offset){4, 6, 6};
    cr_assert(sim_run_on(sim, 1, swap_offset, &offset));
    cr_assert(offset.epoch == 3 && offset.us == -5 && offset.former_us == 7);
    put_record(sim, 0, 1, 2, (struct ballot){5, 1});
    cr_assert(sim_run_on(sim, 1, swap_offset, &offset));
    cr_assert_eq(offset.epoch, 0);
    sim_free(sim);
}

Test(ballot, a_save_leaves_the_second_slot_to_the_copy)
{
    struct ballot ballot = {.term = 1, .voted_for = 1};
    struct process saves = {.saves = {ballot}, .save_count = 1};
    uint8_t before[RECORD_BYTES], after[RECORD_BYTES];
    struct sim *sim = machine_with((struct process){0});
    sim_disk_read(sim, 1, PATH, BALLOT_SLOT_BYTES, before, sizeof before);
    cr_assert(sim_run_on(sim, 1, live, &saves));
    sim_disk_read(sim, 1, PATH, BALLOT_SLOT_BYTES, after, sizeof after);
    cr_assert_arr_eq(before, after, sizeof before);
    expect_found(sim, ballot, -1); /* the newer of two valid slots */

    saves.copies = true; /* saving the same ballot again is harmless */
    cr_assert(sim_run_on(sim, 1, live, &saves));
    sim_disk_read(sim, 1, PATH, 0, before, sizeof before);
    sim_disk_read(sim, 1, PATH, BALLOT_SLOT_BYTES, after, sizeof after);
    cr_assert_arr_eq(before, after, sizeof before);
    sim_free(sim);
}

/* ---- Damage ---- */

Test(ballot, a_damaged_byte_anywhere_in_the_file_loses_nothing)
{
    struct ballot ballot = {.term = 7, .voted_for = 3};
    struct sim *sim = machine_with((struct process){.copies = true, .saves = {{1, 1}, ballot}, .save_count = 2});
    for (int offset = 0; offset < BALLOT_FILE_BYTES; offset++) {
        bool in_record = offset % BALLOT_SLOT_BYTES < RECORD_BYTES;
        sim_disk_flip(sim, 1, PATH, (uint64_t)offset);
        expect_found(sim, ballot, in_record ? offset / BALLOT_SLOT_BYTES : -1);
        sim_disk_flip(sim, 1, PATH, (uint64_t)offset);
    }
    sim_free(sim);
}

Test(ballot, with_both_slots_damaged_the_file_is_refused_and_left_as_it_is)
{
    struct sim *sim = machine_with((struct process){.copies = true, .saves = {{7, 3}}, .save_count = 1});
    uint8_t before[BALLOT_FILE_BYTES], after[BALLOT_FILE_BYTES];
    for (uint64_t at = 0; at < RECORD_BYTES; at++) {
        sim_disk_flip(sim, 1, PATH, at);
        sim_disk_flip(sim, 1, PATH, BALLOT_SLOT_BYTES + RECORD_BYTES - 1 - at);
        sim_disk_read(sim, 1, PATH, 0, before, sizeof before);
        expect_refused(sim, "damaged in both its slots");
        sim_disk_read(sim, 1, PATH, 0, after, sizeof after);
        cr_assert_arr_eq(before, after, sizeof before);
        sim_disk_flip(sim, 1, PATH, at);
        sim_disk_flip(sim, 1, PATH, BALLOT_SLOT_BYTES + RECORD_BYTES - 1 - at);
    }
    sim_free(sim);
}

static void shorten(void *context)
{
    const uint64_t *size = context;
    struct mailraft_error err;
    struct disk_file *file = disk_open(PATH, DISK_OPEN, &err);
    cr_assert_not_null(file);
    cr_assert(disk_truncate(file, *size, &err));
    disk_close(file);
}

Test(ballot, a_slot_that_a_short_file_lacks_is_damaged)
{
    static const struct {
        uint64_t size;
        bool valid;
        int damaged;
    } CASES[] = {
        {4136, true, -1}, {4135, true, 1}, {4096, true, 1}, {40, true, 1}, {39, false, 0}, {0, false, 0},
    };
    struct ballot ballot = {.term = 7, .voted_for = 3};
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct sim *sim = machine_with((struct process){.copies = true, .saves = {ballot}, .save_count = 1});
        uint64_t size = CASES[i].size;
        cr_assert(sim_run_on(sim, 1, shorten, &size));
        if (CASES[i].valid)
            expect_found(sim, ballot, CASES[i].damaged);
        else
            expect_refused(sim, "damaged in both its slots");
        sim_free(sim);
    }
}

Test(ballot, a_renewed_file_has_two_valid_slots_again)
{
    struct ballot ballot = {.term = 7, .voted_for = 3};
    for (uint64_t slot = 0; slot < 2; slot++) {
        struct process renews = {.renews = true};
        struct sim *sim = machine_with((struct process){.copies = true, .saves = {ballot}, .save_count = 1});
        sim_disk_flip(sim, 1, PATH, slot * BALLOT_SLOT_BYTES);
        cr_assert(sim_run_on(sim, 1, live, &renews));
        cr_assert(renews.good);
        cr_assert_eq(renews.damaged, (int)slot);
        expect_found(sim, ballot, -1);
        sim_disk_flip(sim, 1, PATH, (1 - slot) * BALLOT_SLOT_BYTES);
        expect_found(sim, ballot, (int)(1 - slot));
        sim_free(sim);
    }
}

static bool slots_are_equal(struct sim *sim)
{
    uint8_t first[RECORD_BYTES], second[RECORD_BYTES];
    sim_disk_read(sim, 1, PATH, 0, first, sizeof first);
    sim_disk_read(sim, 1, PATH, BALLOT_SLOT_BYTES, second, sizeof second);
    return memcmp(first, second, sizeof first) == 0;
}

Test(ballot, a_renewed_file_has_the_newest_save_in_both_slots)
{
    struct process renews = {.renews = true};
    struct sim *sim = machine_with((struct process){.saves = {{7, 3}}, .save_count = 1});
    cr_assert_not(slots_are_equal(sim));
    cr_assert(sim_run_on(sim, 1, live, &renews));
    cr_assert(slots_are_equal(sim));
    sim_free(sim);
}

/* Runs a start that ends in this call of the disk, if it makes that many. */
static void renew_until(struct sim *sim, uint64_t call, enum sim_end how)
{
    struct process renews = {.renews = true};
    sim_end_at_call(sim, 1, call, how);
    sim_run_on(sim, 1, live, &renews);
    sim_disk_mend(sim, 1);
}

/* Leaves a second slot that can be read, but is not on the disk. */
static void fail_to_copy(void *sim)
{
    struct ballot_file file;
    struct mailraft_error err;
    cr_assert(ballot_open(&file, PATH, &err));
    sim_disk_fail_sync(sim, 1);
    cr_assert_not(ballot_copy(&file, &err));
    ballot_close(&file);
}

enum second_slot { SECOND_EQUAL, SECOND_OLDER, SECOND_DAMAGED, SECOND_COUNT };
enum { RENEW_CALLS = 9, SYNC_FAILS = 0 };

/* first_end: the call in which the first start dies, or SYNC_FAILS. */
static void cut_second_start(uint64_t seed, enum second_slot second, uint64_t first_end, uint64_t cut)
{
    struct process saves = {.makes = true, .copies = second != SECOND_OLDER, .saves = {{7, 3}}, .save_count = 1};
    struct sim *sim = machine(seed);
    sim_machine(sim, 1)->ghost.log.is_aligned = true; /* so that a power cut garbles blocks */
    cr_assert(sim_run_on(sim, 1, live, &saves));
    if (second == SECOND_DAMAGED)
        sim_disk_flip(sim, 1, PATH, BALLOT_SLOT_BYTES);
    if (first_end == SYNC_FAILS)
        cr_assert(sim_run_on(sim, 1, fail_to_copy, sim));
    else
        renew_until(sim, first_end, SIM_PROCESS_DEATH);
    renew_until(sim, cut, SIM_POWER_CUT);
    struct process life = look(sim);
    cr_assert(life.good, "%s", life.err.message);
    cr_assert(same(life.found, saves.saves[0]), "the vote is lost");
    sim_free(sim);
}

Test(ballot, a_power_cut_during_a_start_loses_no_vote_whatever_the_process_before_has_left, IS_SLOW)
{
    for (uint64_t seed = 0; seed < 40; seed++)
        for (enum second_slot second = 0; second < SECOND_COUNT; second++)
            for (uint64_t first_end = SYNC_FAILS; first_end <= RENEW_CALLS; first_end++)
                for (uint64_t cut = 1; cut <= RENEW_CALLS; cut++)
                    cut_second_start(seed, second, first_end, cut);
}

Test(ballot, a_record_of_a_newer_version_is_refused_and_not_taken_for_damage)
{
    for (int slot = 0; slot < 2; slot++) {
        struct sim *sim = machine_with((struct process){0});
        put_record(sim, slot, 2, 5, (struct ballot){.term = 4, .voted_for = 1});
        expect_refused(sim, "newer mailraft");
        sim_free(sim);
    }
}

Test(ballot, a_record_that_cannot_have_been_saved_is_damaged_though_its_checksum_fits)
{
    static const struct {
        uint32_t version;
        uint64_t sequence, term, voted_for;
    } CASES[] = {
        {0, 6, 5, 2},
        {1, INT64_MAX, 5, 2},
        {1, 6, INT64_MAX, 2},
        {1, 6, UINT64_MAX, 2},
        {1, 6, 5, 0},
        {1, 6, 5, (uint64_t)INT32_MAX + 1},
        {1, 6, 5, UINT64_MAX - 1},
        {1, 6, 5, (UINT64_C(1) << 32) + 2},
    };
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct sim *sim = machine_with((struct process){0});
        put_record(sim, 1, 1, 5, (struct ballot){.term = 4, .voted_for = 1});
        put_numbers(sim, 0, CASES[i].version, CASES[i].sequence, CASES[i].term, CASES[i].voted_for);
        expect_found(sim, (struct ballot){.term = 4, .voted_for = 1}, 0);
        sim_free(sim);
    }
}

Test(ballot, slots_that_contradict_each_other_are_refused)
{
    struct sim *sim = machine_with((struct process){0});
    put_record(sim, 0, 1, 5, (struct ballot){.term = 4, .voted_for = 1}); /* two votes in one save */
    put_record(sim, 1, 1, 5, (struct ballot){.term = 4, .voted_for = 2});
    expect_refused(sim, "term=4 voted_for=2 and later term=4 voted_for=1");
    put_record(sim, 0, 1, 6, (struct ballot){.term = 3, .voted_for = 1}); /* a term that went back */
    expect_refused(sim, "term=4 voted_for=2 and later term=3 voted_for=1");
    put_record(sim, 0, 1, 6, (struct ballot){.term = 4, .voted_for = 1}); /* a vote that changed */
    expect_refused(sim, "term=4 voted_for=2 and later term=4 voted_for=1");
    put_record(sim, 0, 1, 6, (struct ballot){.term = 4, .voted_for = NO_ONE}); /* a vote that was taken back */
    expect_refused(sim, "term=4 voted_for=2 and later term=4 voted_for=-1");
    sim_free(sim);
}

Test(ballot, the_newer_of_two_valid_slots_counts_however_old_the_other_is)
{
    struct sim *sim = machine_with((struct process){0});
    put_record(sim, 1, 1, 5, (struct ballot){.term = 4, .voted_for = NO_ONE});
    put_record(sim, 0, 1, 6, (struct ballot){.term = 4, .voted_for = 2});
    expect_found(sim, (struct ballot){.term = 4, .voted_for = 2}, -1);
    put_record(sim, 0, 1, 9, (struct ballot){.term = 7, .voted_for = NO_ONE});
    expect_found(sim, (struct ballot){.term = 7, .voted_for = NO_ONE}, -1);
    sim_free(sim);
}

Test(ballot, a_missing_file_is_not_replaced_by_an_empty_one)
{
    struct sim *sim = machine(0);
    struct process life = look(sim);
    cr_assert_not(life.good);
    cr_assert(error_is(&life.err, &STORAGE_ERROR));
    cr_assert_not(sim_disk_exists(sim, 1, PATH));
    sim_free(sim);
}

/* ---- Promises ---- */

static void save_on_a_new_file(struct ballot first, struct ballot second)
{
    machine_with((struct process){.copies = true, .saves = {first, second}, .save_count = 2});
}

Test(ballot, a_term_that_goes_back_is_a_bug, .signal = SIGABRT)
{
    save_on_a_new_file((struct ballot){5, NO_ONE}, (struct ballot){4, NO_ONE});
}

Test(ballot, a_second_vote_in_a_term_is_a_bug, .signal = SIGABRT)
{
    save_on_a_new_file((struct ballot){5, 1}, (struct ballot){5, 2});
}

Test(ballot, a_vote_taken_back_is_a_bug, .signal = SIGABRT)
{
    save_on_a_new_file((struct ballot){5, 1}, (struct ballot){5, NO_ONE});
}

/* ---- Crashes ---- */

static const struct process VOTES = {
    .renews = true, .copies = true, .saves = {{1, NO_ONE}, {1, 2}, {4, 3}}, .save_count = 3};

/* Returns whether a later process may find this ballot: the last one that was saved, or the one that was being
 * saved. */
static bool may_be_found(const struct process *life, struct ballot found)
{
    struct ballot saved = life->saved > 0 ? life->saves[life->saved - 1] : NONE;
    return same(found, saved) || (life->saved < life->save_count && same(found, life->saves[life->saved]));
}

/* Ends a process at one of its disk calls. Then checks what the next one finds and renews, and that this survives a
 * power cut. Returns false if the process made fewer calls. */
static bool survives_end_at(uint64_t seed, uint64_t call, enum sim_end end)
{
    struct sim *sim = machine(seed);
    struct process makes = {.makes = true}, votes = VOTES, renews = {.renews = true};
    cr_assert(sim_run_on(sim, 1, live, &makes));
    sim_end_at_call(sim, 1, call, end);
    bool ended_early = !sim_run_on(sim, 1, live, &votes);
    if (ended_early) {
        cr_assert(sim_run_on(sim, 1, live, &renews));
        cr_assert(renews.good, "seed %d, call %d: %s", (int)seed, (int)call, renews.err.message);
        cr_assert(may_be_found(&votes, renews.found), "seed %d, call %d: term %d after %d saves", (int)seed, (int)call,
                  (int)renews.found.term, votes.saved);
        sim_power_cut(sim, 1);
        expect_found(sim, renews.found, -1);
    }
    sim_free(sim);
    return ended_early;
}

Test(ballot, a_crash_at_any_call_loses_no_save_that_has_returned, .timeout = 60)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        uint64_t calls = 0;
        while (survives_end_at(seed, calls + 1, SIM_PROCESS_DEATH) && survives_end_at(seed, calls + 1, SIM_POWER_CUT))
            calls++;
        cr_assert_geq(calls, 18, "open, two reads, close or not, and eight times a write and a sync");
    }
}
