#include "base/cargo/diary.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"

#define STEPS_FIRST        12 /* steps of a term that always stay */
#define STEPS_MAX          32
#define TERM_NOTES_MAX     (DIARY_NOTES_MAX / 2)
#define TIME_MAX_US        (UINT64_C(1) << 60) /* a few such times can be added without an overflow */
#define STANDSTILL_KEPT_US 1000000

static_assert(NOTE_KIND_LAST - NOTE_PLAIN_LAST <= RESIGNATION_UNANSWERED, "older programs refuse higher resignations");

void diary_fini(struct diary *diary)
{
    memory_free(diary->notes);
    *diary = (struct diary){.count = 0};
}

static void remove_note(struct diary *diary, size_t position)
{
    diary->count--;
    memmove(diary->notes + position, diary->notes + position + 1, (diary->count - position) * sizeof *diary->notes);
}

static void forget_oldest_term(struct diary *diary)
{
    raft_term term = diary->notes[0].term;
    for (size_t i = diary->count; i-- > 0;)
        if (diary->notes[i].term == term)
            remove_note(diary, i);
}

/* Returns false if the note's term has too many notes. */
static bool make_room(struct diary *diary, const struct note *note)
{
    size_t notes = 0, steps = 0, middle = 0;
    for (size_t i = 0; i < diary->count; i++) {
        notes += diary->notes[i].term == note->term;
        if (diary->notes[i].term == note->term && diary->notes[i].kind == NOTE_STEP && steps++ == STEPS_FIRST)
            middle = i;
    }
    if (note->kind == NOTE_STEP && steps == STEPS_MAX)
        remove_note(diary, middle);
    else if (notes == TERM_NOTES_MAX)
        return false;
    else if (diary->count == DIARY_NOTES_MAX)
        forget_oldest_term(diary);
    return true;
}

static void append(struct diary *diary, const struct note *note)
{
    if (diary->notes == NULL)
        diary->notes = memory_new(DIARY_NOTES_MAX * sizeof *diary->notes);
    diary->notes[diary->count++] = *note;
}

void diary_copy(struct diary *copy, const struct diary *diary)
{
    for (size_t i = 0; i < diary->count; i++)
        append(copy, &diary->notes[i]);
}

void diary_add(struct diary *diary, struct note note, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(note.text, sizeof note.text, format, arguments);
    va_end(arguments);
    if (make_room(diary, &note))
        append(diary, &note);
}

static bool is_outlasted(const struct note *note, int64_t until_us)
{
    bool is_standstill = note->kind == NOTE_PAUSED || note->kind == NOTE_STALLED;
    if (note->kind == NOTE_HANDOVER) /* the leader's last heartbeat may have come in the same microsecond */
        return note->at_us < until_us;
    return note->kind != NOTE_RESIGNED && note->at_us + (is_standstill ? STANDSTILL_KEPT_US : 0) <= until_us;
}

void diary_dismiss(struct diary *diary, raft_term term, int64_t until_us)
{
    for (size_t i = diary->count; i-- > 0 && diary->notes[i].kind != NOTE_LEADER;)
        if (diary->notes[i].term == term && is_outlasted(&diary->notes[i], until_us))
            remove_note(diary, i);
}

const struct note *diary_find(const struct diary *diary, enum note_kind kind, raft_term term, raft_id peer)
{
    for (size_t i = 0; i < diary->count; i++)
        if (diary->notes[i].kind == kind && diary->notes[i].term == term && diary->notes[i].peer == peer)
            return &diary->notes[i];
    return NULL;
}

/* ---- As bytes ---- */

void diary_write(const struct diary *diary, int64_t now_us, struct mailraft_buffer *bytes)
{
    for (size_t i = 0; i < diary->count; i++) {
        const struct note *note = &diary->notes[i];
        uint8_t at[NOTE_BYTES] = {0};
        bool is_plain = note->kind <= NOTE_PLAIN_LAST;
        bytes_put_u32(at, is_plain ? note->kind : NOTE_STEP);
        bytes_put_u32(at + 4, is_plain ? (uint32_t)note->resignation : (uint32_t)note->kind - NOTE_PLAIN_LAST);
        bytes_put_u32(at + 8, (uint32_t)note->peer);
        bytes_put_u64(at + 12, note->term);
        bytes_put_u64(at + 20, (uint64_t)(now_us - note->at_us));
        bytes_put_u64(at + 28, (uint64_t)note->value_us);
        memcpy(at + 36, note->text, strlen(note->text));
        mailraft_buffer_put(bytes, at, sizeof at);
    }
}

static bool read_note(struct diary *diary, int64_t written_us, const uint8_t *at)
{
    uint32_t kind = bytes_get_u32(at), resignation = bytes_get_u32(at + 4), peer = bytes_get_u32(at + 8);
    uint64_t term = bytes_get_u64(at + 12), age_us = bytes_get_u64(at + 20), value_us = bytes_get_u64(at + 28);
    if (kind > NOTE_PLAIN_LAST || resignation > RESIGNATION_LAST || peer > INT32_MAX || term >= INT64_MAX ||
        age_us > TIME_MAX_US || value_us > TIME_MAX_US || at[NOTE_BYTES - 1] != 0)
        return false;
    for (const uint8_t *letter = at + 36; *letter != 0; letter++)
        if (*letter < ' ' || *letter > '~')
            return false;
    if (kind == NOTE_STEP && resignation != RESIGNATION_NONE) {
        kind = NOTE_PLAIN_LAST + resignation <= NOTE_KIND_LAST ? NOTE_PLAIN_LAST + resignation : NOTE_STEP;
        resignation = RESIGNATION_NONE;
    }
    struct note note = {kind, resignation, (raft_id)peer, term, written_us - (int64_t)age_us, (int64_t)value_us, ""};
    memcpy(note.text, at + 36, sizeof note.text);
    append(diary, &note);
    return true;
}

bool diary_read(struct diary *diary, int64_t written_us, const struct mailraft_buffer *bytes)
{
    bool valid = bytes->size % NOTE_BYTES == 0 && bytes->size <= DIARY_BYTES_MAX;
    diary->count = 0;
    for (size_t at = 0; valid && at < bytes->size; at += NOTE_BYTES)
        valid = read_note(diary, written_us, bytes->bytes + at);
    if (!valid)
        diary_fini(diary);
    return valid;
}
