#include "raft/raft_log.h"

#include "base/memory.h"
#include "check.h"

#define CACHE 1000 /* bytes */
#define SIZE  100  /* bytes of an entry that put() makes, so ten entries fill the cache */

static struct raft_log entries; /* the log */
static uint64_t file = 1;       /* where the next frame goes ... */
static uint64_t offset;         /* ... and its offset */

static void begin_with(struct storage_opened *opened)
{
    raft_log_init(&entries, opened, CACHE);
    raft_log_check(&entries);
}

static void begin_empty(void)
{
    begin_with(&(struct storage_opened){.made = true});
}

static void end(void)
{
    raft_log_check(&entries);
    raft_log_fini(&entries);
}

TestSuite(raft_log, .init = begin_empty, .fini = end);

static struct entry *make(enum entry_kind kind, raft_index index, raft_term term)
{
    static const uint8_t PAYLOAD[SIZE - ENTRY_HEAD_BYTES];
    return entry_new(kind, term, index, 0, PAYLOAD, sizeof PAYLOAD);
}

static void put(raft_index index, raft_term term)
{
    raft_log_append(&entries, make(ENTRY_COMMAND, index, term));
    raft_log_check(&entries);
}

static void put_up_to(raft_index last, raft_term term)
{
    while (raft_log_last_index(&entries) < last)
        put(raft_log_last_index(&entries) + 1, term);
}

/* Takes the entries for the scribe, which must be those from first to last. Returns the number of the request. */
static uint64_t take(raft_index first, raft_index last)
{
    uint64_t number = 0;
    struct batch *batch = raft_log_take_unsaved(&entries, &number);
    cr_assert_not_null(batch);
    cr_assert_eq(batch->count, last - first + 1);
    cr_assert_eq(batch->list[0]->index, first);
    cr_assert_eq(batch->list[batch->count - 1]->index, last);
    size_t bytes = 0;
    for (size_t i = 0; i < batch->count; i++)
        bytes += batch->list[i]->size;
    cr_assert_eq(batch->bytes, bytes);
    batch_free(batch);
    return number;
}

/* The scribe has written entries as one frame. */
static void saved(uint64_t number, raft_index first, raft_index last)
{
    struct run place = {.first = first, .last = last, .file = file, .offset = offset, .bytes = 512};
    offset += 512;
    raft_log_saved(&entries, number, &place);
    raft_log_check(&entries);
}

static void save(raft_index first, raft_index last)
{
    saved(take(first, last), first, last);
}

/* ---- Beginning ---- */

Test(raft_log, begins_without_entries)
{
    cr_assert_eq(raft_log_last_index(&entries), 0);
    cr_assert_eq(raft_log_last_term(&entries), 0);
    cr_assert_eq(raft_log_term_at(&entries, 0), 0);
    cr_assert_eq(raft_log_term_at(&entries, 1), 0);
    cr_assert_eq(entries.durable_index, 0);
    cr_assert_not(raft_log_has(&entries, 0));
    cr_assert_not(raft_log_has(&entries, 1));
    cr_assert_null(raft_log_config(&entries));
    uint64_t number;
    cr_assert_null(raft_log_take_unsaved(&entries, &number));
    cr_assert_eq(raft_log_unsaved_bytes(&entries), 0);
}

/* Entries 1 to 100 are on the disk. The last 80 are in memory, which is more than a ring has room for at first. */
static struct storage_opened *opened_with_tail(void)
{
    struct storage_opened *opened = memory_new(sizeof *opened);
    opened->tail = batch_new();
    for (raft_index i = 1; i <= 100; i++)
        terms_add(&opened->terms, i, i <= 50 ? 3 : 4);
    for (raft_index i = 21; i <= 100; i++)
        batch_add(opened->tail, make(ENTRY_COMMAND, i, i <= 50 ? 3 : 4));
    for (raft_index i = 1; i <= 100; i += 10)
        catalog_add(&opened->catalog, &(struct run){i, i + 9, 1, 8192 + 512 * i, 512, 0});
    opened->configs = memory_new(sizeof *opened->configs);
    opened->configs[0] = make(ENTRY_CONFIG, 1, 3);
    opened->config_count = 1;
    return opened;
}

static void begin_with_tail(void)
{
    struct storage_opened *opened = opened_with_tail();
    end();
    begin_with(opened);
    storage_opened_free(opened); /* the log has taken its parts out */
}

Test(raft_log, takes_over_what_the_disk_holds)
{
    begin_with_tail();
    cr_assert_eq(raft_log_last_index(&entries), 100);
    cr_assert_eq(raft_log_last_term(&entries), 4);
    cr_assert_eq(raft_log_term_at(&entries, 50), 3);
    cr_assert_eq(raft_log_term_at(&entries, 51), 4);
    cr_assert_eq(entries.durable_index, 100);
    cr_assert_not(raft_log_has(&entries, 20));
    for (raft_index i = 21; i <= 100; i++)
        cr_assert_eq(raft_log_at(&entries, i)->index, i);
    cr_assert_eq(raft_log_config(&entries)->index, 1);
    uint64_t number;
    cr_assert_null(raft_log_take_unsaved(&entries, &number));
}

Test(raft_log, goes_on_behind_what_the_disk_holds)
{
    begin_with_tail();
    put_up_to(110, 5);
    cr_assert_eq(entries.durable_index, 100);
    save(101, 110);
    cr_assert_eq(entries.durable_index, 110);
}

/* ---- Appending ---- */

Test(raft_log, ends_with_the_entry_that_was_appended_last)
{
    put(1, 2);
    put(2, 5);
    cr_assert_eq(raft_log_last_index(&entries), 2);
    cr_assert_eq(raft_log_last_term(&entries), 5);
    cr_assert_eq(raft_log_term_at(&entries, 1), 2);
    cr_assert_eq(raft_log_term_at(&entries, 3), 0);
    cr_assert_eq(raft_log_at(&entries, 2)->term, 5);
    cr_assert_not(raft_log_has(&entries, 3));
}

Test(raft_log, replaces_an_entry_together_with_all_behind_it)
{
    put_up_to(6, 1);
    put(3, 2);
    cr_assert_eq(raft_log_last_index(&entries), 3);
    cr_assert_eq(raft_log_last_term(&entries), 2);
    cr_assert_eq(raft_log_at(&entries, 3)->term, 2);
    cr_assert_eq(raft_log_term_at(&entries, 2), 1);
    cr_assert_eq(raft_log_term_at(&entries, 4), 0);
    cr_assert_not(raft_log_has(&entries, 4));
    cr_assert_eq(entries.window_bytes, 3 * SIZE);
}

Test(raft_log, can_replace_its_first_entry)
{
    put_up_to(3, 1);
    put(1, 2);
    cr_assert_eq(raft_log_last_index(&entries), 1);
    cr_assert_eq(raft_log_last_term(&entries), 2);
}

Test(raft_log, grows_in_whatever_place_its_ring_begins)
{
    put_up_to(50, 1);
    save(1, 50); /* 40 entries leave memory, so the ring begins in its middle */
    put_up_to(400, 2);
    for (raft_index i = entries.window_first; i <= 400; i++) {
        cr_assert_eq(raft_log_at(&entries, i)->index, i);
        cr_assert_eq(raft_log_at(&entries, i)->term, i <= 50 ? 1 : 2);
    }
}

/* ---- Requests to the scribe ---- */

Test(raft_log, gives_the_scribe_each_entry_once_under_the_next_number)
{
    put_up_to(3, 1);
    cr_assert_eq(raft_log_unsaved_bytes(&entries), 3 * SIZE);
    cr_assert_eq(take(1, 3), 1);
    cr_assert_eq(raft_log_unsaved_bytes(&entries), 0);
    uint64_t number = 0;
    cr_assert_null(raft_log_take_unsaved(&entries, &number));
    put_up_to(5, 1);
    cr_assert_eq(take(4, 5), 2);
}

Test(raft_log, gives_the_scribe_no_entry_that_was_replaced_before)
{
    put_up_to(6, 1);
    put(4, 2);
    cr_assert_eq(raft_log_unsaved_bytes(&entries), 4 * SIZE);
    save(1, 4);
    cr_assert_eq(entries.durable_index, 4);
}

Test(raft_log, is_not_made_durable_by_a_request_from_before_a_truncation)
{
    put_up_to(6, 1);
    uint64_t before = take(1, 6);
    put_up_to(8, 1);
    put(3, 2);
    put(4, 2);
    uint64_t cut = take(3, 4); /* 7 and 8 were cut off before the scribe got them */
    saved(before, 1, 6);
    cr_assert_eq(entries.durable_index, 0);
    saved(cut, 3, 4);
    cr_assert_eq(entries.durable_index, 4);
}

Test(raft_log, still_truncates_if_a_part_of_the_request_is_replaced_again)
{
    put_up_to(6, 1);
    uint64_t before = take(1, 6);
    put(3, 2);
    put(4, 2);
    put(5, 2);
    put(5, 3); /* the scribe has not got the request yet */
    uint64_t cut = take(3, 5);
    saved(before, 1, 6);
    cr_assert_eq(entries.durable_index, 0);
    saved(cut, 3, 5);
    cr_assert_eq(entries.durable_index, 5);
}

Test(raft_log, truncates_at_the_lower_of_two_places)
{
    put_up_to(6, 1);
    uint64_t before = take(1, 6);
    put(5, 2);
    put(2, 3);
    uint64_t cut = take(2, 2);
    saved(before, 1, 6);
    cr_assert_eq(entries.durable_index, 0);
    saved(cut, 2, 2);
    cr_assert_eq(entries.durable_index, 2);
}

/* ---- Durable entries ---- */

Test(raft_log, is_durable_as_far_as_the_scribe_has_answered)
{
    put_up_to(4, 1);
    uint64_t first = take(1, 4);
    put_up_to(6, 1);
    uint64_t second = take(5, 6);
    cr_assert_eq(entries.durable_index, 0);
    saved(first, 1, 4);
    cr_assert_eq(entries.durable_index, 4);
    saved(second, 5, 6);
    cr_assert_eq(entries.durable_index, 6);
}

Test(raft_log, is_durable_in_parts_if_a_request_was_written_in_two_frames)
{
    put_up_to(4, 1);
    uint64_t number = take(1, 4);
    saved(number, 1, 2);
    cr_assert_eq(entries.durable_index, 2);
    saved(number, 3, 4);
    cr_assert_eq(entries.durable_index, 4);
}

Test(raft_log, is_saved_with_the_last_part_of_the_last_request)
{
    put_up_to(4, 1);
    uint64_t first = take(1, 4);
    cr_assert_not(raft_log_is_saved(&entries, &(struct letter){.number = first, .place = {.first = 1, .last = 3}}));
    cr_assert(raft_log_is_saved(&entries, &(struct letter){.number = first, .place = {.first = 4, .last = 4}}));
    put_up_to(6, 1);
    cr_assert(raft_log_is_saved(&entries, &(struct letter){.number = first, .place = {.first = 4, .last = 4}}),
              "the later entries have not gone to the scribe yet");
    uint64_t second = take(5, 6);
    cr_assert_not(raft_log_is_saved(&entries, &(struct letter){.number = first, .place = {.first = 4, .last = 4}}));
    cr_assert_not(raft_log_is_saved(&entries, &(struct letter){.number = second, .place = {.first = 5, .last = 5}}));
    cr_assert(raft_log_is_saved(&entries, &(struct letter){.number = second, .place = {.first = 6, .last = 6}}));
}

Test(raft_log, is_not_saved_by_an_answer_from_before_a_truncation)
{
    put_up_to(4, 1);
    uint64_t number = take(1, 4);
    put(4, 2);
    take(4, 4);
    cr_assert_not(raft_log_is_saved(&entries, &(struct letter){.number = number, .place = {.first = 1, .last = 4}}));
}

Test(raft_log, is_durable_only_up_to_a_truncation)
{
    put_up_to(6, 1);
    save(1, 6);
    put(4, 2);
    cr_assert_eq(entries.durable_index, 3);
    put(5, 2);
    put(3, 3);
    cr_assert_eq(entries.durable_index, 2);
    save(3, 3);
    cr_assert_eq(entries.durable_index, 3);
}

Test(raft_log, stays_durable_below_a_truncation)
{
    put_up_to(3, 1);
    save(1, 3);
    put_up_to(6, 1);
    uint64_t before = take(4, 6);
    put(5, 2);
    cr_assert_eq(entries.durable_index, 3);
    uint64_t cut = take(5, 5);
    saved(before, 4, 6);
    saved(cut, 5, 5);
    cr_assert_eq(entries.durable_index, 5);
}

/* An answer from before a truncation can come at three moments: before the scribe gets the entries that truncate, after
 * that, and when the log has become longer than it was. */
Test(raft_log, is_not_made_durable_by_an_answer_from_before_a_truncation)
{
    for (int moment = 0; moment < 3; moment++) {
        put_up_to(6, 1 + 10 * (raft_term)moment);
        uint64_t before = take(1, 6), cut = 0;
        put(3, 2 + 10 * (raft_term)moment);
        if (moment == 2)
            put_up_to(9, 2 + 10 * (raft_term)moment);
        if (moment > 0)
            cut = take(3, raft_log_last_index(&entries));
        saved(before, 1, 6);
        cr_assert_eq(entries.durable_index, 0);
        if (moment == 0)
            cut = take(3, 3);
        saved(cut, 3, raft_log_last_index(&entries));
        cr_assert_eq(entries.durable_index, raft_log_last_index(&entries));
        put(1, 9 + 10 * (raft_term)moment); /* replaces the whole log */
        save(1, 1);
        end();
        begin_empty();
    }
}

Test(raft_log, is_not_made_durable_by_the_first_of_two_truncations)
{
    put_up_to(9, 1);
    save(1, 9);
    put(7, 2);
    uint64_t first = take(7, 7);
    put(5, 3);
    uint64_t second = take(5, 5);
    saved(first, 7, 7);
    cr_assert_eq(entries.durable_index, 4);
    saved(second, 5, 5);
    cr_assert_eq(entries.durable_index, 5);
}

/* ---- The window ---- */

Test(raft_log, drops_its_oldest_entries_from_memory_if_they_take_too_much)
{
    put_up_to(30, 1);
    save(1, 30);
    cr_assert_eq(entries.window_bytes, CACHE);
    cr_assert_not(raft_log_has(&entries, 20));
    cr_assert(raft_log_has(&entries, 21));
    cr_assert(raft_log_has(&entries, 30));
    cr_assert_not(raft_log_has(&entries, 31));
    cr_assert_eq(raft_log_term_at(&entries, 1), 1, "the terms of all entries stay known");
}

Test(raft_log, keeps_entries_in_memory_until_they_are_durable)
{
    put_up_to(30, 1);
    uint64_t number = take(1, 30);
    cr_assert_eq(entries.window_first, 1, "no entry is durable yet");
    saved(number, 1, 15);
    cr_assert_eq(entries.window_first, 15);
    cr_assert_eq(entries.window_bytes, 16 * SIZE);
    put_up_to(40, 1);
    cr_assert_eq(entries.window_first, 15);
}

Test(raft_log, keeps_entries_in_memory_that_an_old_answer_confirms)
{
    put_up_to(30, 1);
    uint64_t before = take(1, 30);
    put(25, 2);
    saved(before, 1, 30);
    cr_assert_eq(entries.window_first, 1);
    save(25, 25);
    cr_assert_eq(entries.window_first, 16);
    for (raft_index i = 16; i <= 25; i++)
        cr_assert_eq(raft_log_at(&entries, i)->index, i);
}

Test(raft_log, keeps_its_last_entry_in_memory_however_large_it_is)
{
    static const uint8_t LARGE[3 * CACHE];
    put(1, 1);
    raft_log_append(&entries, entry_new(ENTRY_COMMAND, 1, 2, 0, LARGE, sizeof LARGE));
    save(1, 2);
    cr_assert_not(raft_log_has(&entries, 1));
    cr_assert(raft_log_has(&entries, 2));
}

Test(raft_log, begins_another_window_if_it_is_cut_below_the_last_one)
{
    put_up_to(30, 1);
    save(1, 30);
    put(5, 2);
    cr_assert_eq(entries.window_first, 5);
    cr_assert_eq(entries.window_bytes, SIZE);
    cr_assert_eq(entries.durable_index, 4);
    cr_assert_eq(raft_log_at(&entries, 5)->term, 2);
    cr_assert_eq(raft_log_term_at(&entries, 4), 1);
    save(5, 5);
    put_up_to(20, 2);
    save(6, 20);
    cr_assert_eq(entries.window_first, 11);
}

/* ---- Looking ---- */

static void expect_slice(raft_index first, raft_index last, size_t bytes_max, size_t count)
{
    struct batch *slice = raft_log_slice(&entries, first, last, bytes_max);
    cr_assert_eq(slice->count, count);
    cr_assert_eq(slice->bytes, count * SIZE);
    for (size_t i = 0; i < count; i++)
        cr_assert_eq(slice->list[i], raft_log_at(&entries, first + i), "a slice shares the entries of the log");
    batch_free(slice);
}

Test(raft_log, gives_a_slice_of_what_fits_and_one_entry_at_least)
{
    put_up_to(9, 1);
    expect_slice(1, 9, 10 * SIZE, 9);
    expect_slice(1, 9, 9 * SIZE, 9);
    expect_slice(1, 9, 9 * SIZE - 1, 8);
    expect_slice(3, 5, 10 * SIZE, 3);
    expect_slice(3, 9, 2 * SIZE, 2);
    expect_slice(3, 9, 1, 1);
    expect_slice(9, 9, 0, 1);
}

Test(raft_log, leaves_the_entries_of_a_slice_alive_when_it_drops_them)
{
    put_up_to(9, 1);
    struct batch *slice = raft_log_slice(&entries, 4, 9, SIZE * 9);
    put(2, 2);
    save(1, 2);
    cr_assert_eq(slice->list[5]->index, 9);
    cr_assert_eq(slice->list[5]->term, 1);
    batch_free(slice);
}

static void expect_place(raft_index first, raft_index last, raft_index place_last, uint64_t place_offset)
{
    struct run place = raft_log_place(&entries, first, last);
    cr_assert_eq(place.first, first);
    cr_assert_eq(place.last, place_last);
    cr_assert_eq(place.offset, place_offset);
}

Test(raft_log, knows_where_entries_lie_that_are_not_in_memory)
{
    put_up_to(10, 1);
    save(1, 10);
    offset += 512 + CATALOG_RUN_BYTES; /* so far away that the catalog begins another run */
    put_up_to(40, 1);
    save(11, 40);
    expect_place(1, 40, 10, 0);
    expect_place(4, 6, 6, 0);
    expect_place(10, 40, 10, 0);
    expect_place(11, 25, 25, 1024 + CATALOG_RUN_BYTES);
}

/* The frames on disk hold the replaced entries until the new ones are durable. */
Test(raft_log, finds_no_entries_on_disk_that_were_replaced_in_memory)
{
    put_up_to(30, 1);
    save(1, 30);
    expect_place(15, 30, 20, 0);
    put(10, 2); /* in the middle of a frame whose entries are not in memory */
    put_up_to(30, 2);
    expect_place(5, 30, 9, 0);
    save(10, 30);
    expect_place(5, 30, 9, 0);
    expect_place(10, 30, 20, 512);
}

/* ---- CONFIG entries ---- */

static void put_config(raft_index index, raft_term term)
{
    raft_log_append(&entries, make(ENTRY_CONFIG, index, term));
    raft_log_check(&entries);
}

Test(raft_log, knows_its_newest_config_entry)
{
    put_config(1, 1);
    cr_assert_eq(raft_log_config(&entries)->index, 1);
    put_up_to(4, 1);
    put_config(5, 1);
    cr_assert_eq(raft_log_config(&entries)->index, 5);
}

Test(raft_log, goes_back_to_the_config_entry_before_one_that_is_cut_off)
{
    put_config(1, 1);
    put_up_to(4, 1);
    for (raft_index i = 5; i <= 20; i++)
        put_config(i, 1);
    put(21, 1);
    put(21, 2);
    cr_assert_eq(raft_log_config(&entries)->index, 20);
    put(7, 3);
    cr_assert_eq(raft_log_config(&entries)->index, 6);
    put_config(6, 4);
    cr_assert_eq(raft_log_config(&entries)->index, 6);
    cr_assert_eq(raft_log_config(&entries)->term, 4);
    put(2, 5);
    cr_assert_eq(raft_log_config(&entries)->index, 1);
    put(1, 6);
    cr_assert_null(raft_log_config(&entries));
}

Test(raft_log, keeps_config_entries_that_have_left_the_window)
{
    put_config(1, 1);
    put_up_to(30, 1);
    save(1, 30);
    cr_assert_not(raft_log_has(&entries, 1));
    cr_assert_eq(raft_log_config(&entries)->index, 1);
    cr_assert_eq(entry_payload_size(raft_log_config(&entries)), SIZE - ENTRY_HEAD_BYTES);
}

/* ---- After a snapshot ---- */

Test(raft_log, remembers_the_term_of_the_entry_before_its_first_one)
{
    for (file = 1; file <= 3; file++) {
        put_up_to(3 * file, file);
        save(3 * file - 2, 3 * file);
    }
    raft_log_drop(&entries, 3);
    raft_log_check(&entries);
    cr_assert_eq(raft_log_base_index(&entries), 6);
    cr_assert_eq(raft_log_term_at(&entries, 6), 2);
    cr_assert_eq(raft_log_term_at(&entries, 5), 0);
    cr_assert_eq(raft_log_term_at(&entries, 7), 3);
    cr_assert_eq(raft_log_last_index(&entries), 9);
    put(10, 3);
}

Test(raft_log, begins_anew_behind_a_snapshot_with_its_members)
{
    raft_log_append(&entries, make(ENTRY_CONFIG, 1, 1));
    put_up_to(5, 1);
    save(1, 5);
    struct snapshot snapshot = {.index = 9, .term = 4, .config = make(ENTRY_CONFIG, 7, 2)};
    raft_log_begin_anew(&entries, &snapshot);
    raft_log_check(&entries);
    cr_assert_eq(raft_log_last_index(&entries), 9);
    cr_assert_eq(raft_log_last_term(&entries), 4);
    cr_assert_eq(entries.durable_index, 9);
    cr_assert_eq(entries.config_count, 1);
    cr_assert_eq(entries.configs[0]->index, 7);
    put(10, 4);
    save(10, 10);
    entry_drop(snapshot.config);
}
