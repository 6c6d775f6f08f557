/* Tests of diaries that come from other nodes. scenarios/why.c tests how they are written. */
#include "base/cargo/diary.h"

#include "base/bytes.h"
#include "check.h"

Test(diary, is_read_by_another_clock_and_refused_if_damaged)
{
    struct diary diary = {0};
    struct mailraft_buffer bytes = {0};
    diary_add(&diary, (struct note){.kind = NOTE_CLOSED, .peer = 2, .term = 5, .at_us = 70}, "sees %d", 2);
    diary_write(&diary, 100, &bytes);
    cr_assert(diary_read(&diary, 1000, &bytes));
    cr_assert_eq(diary_find(&diary, NOTE_CLOSED, 5, 2)->at_us, 970);
    cr_assert_str_eq(diary.notes[0].text, "sees 2");
    const size_t PLACES[] = {0, 4, 11, 19, 27, 35, 36, NOTE_BYTES - 1}; /* one in each field, and the final zero */
    for (size_t i = 0; i < sizeof PLACES / sizeof *PLACES; i++) {
        bytes.bytes[PLACES[i]] ^= 0x80;
        cr_assert(!diary_read(&diary, 1000, &bytes), "byte %zu", PLACES[i]);
        bytes.bytes[PLACES[i]] ^= 0x80;
    }
    cr_assert(diary_read(&diary, 1000, &bytes));
    for (int i = 0; i < DIARY_NOTES_MAX; i++)
        diary_write(&diary, 1000, &bytes);
    cr_assert(!diary_read(&diary, 1000, &bytes));
    bytes.size = NOTE_BYTES + 1;
    cr_assert(!diary_read(&diary, 1000, &bytes));
    cr_assert_eq(diary.count, 0);
    buffer_fini(&bytes);
}

Test(diary, new_kinds_travel_as_steps_that_older_programs_accept)
{
    for (enum note_kind kind = NOTE_PLAIN_LAST + 1; kind <= NOTE_KIND_LAST; kind++) {
        struct diary diary = {0};
        struct mailraft_buffer bytes = {0};
        diary_add(&diary, (struct note){.kind = kind}, "new");
        diary_write(&diary, 0, &bytes);
        cr_assert_eq(bytes_get_u32(bytes.bytes), NOTE_STEP);
        cr_assert(bytes_get_u32(bytes.bytes + 4) <= RESIGNATION_UNANSWERED);
        cr_assert(diary_read(&diary, 0, &bytes));
        cr_assert_eq(diary.notes[0].kind, kind);
        bytes_put_u32(bytes.bytes + 4, RESIGNATION_UNANSWERED); /* a kind of a later program */
        cr_assert(diary_read(&diary, 0, &bytes));
        cr_assert_eq(diary.notes[0].kind, NOTE_STEP);
        diary_fini(&diary);
        buffer_fini(&bytes);
    }
}
