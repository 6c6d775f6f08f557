/* transcript.h - the commands that the scripts of a request have called. The client's node needs them for its
 * statistics and its monitors, and only the leader knows them. They travel with the answer, so a script that runs twice
 * counts once.
 *
 * Format:    the leader appends *records* to the answer, then their size (u32), and a '!', which ends no answer. If
 *            there are no records, it appends nothing. Numbers are little-endian.
 *
 *                0  u8   enum record_kind
 *                1  u8   the size of the name
 *                2  u32  a number
 *                6       the name
 *
 *            A RECORD_LINE is followed by its words, each with its size (u32) and its bytes.
 * Size:      the transcript may be logged with the answer. So it has lines only on request, and they are cut. */
#ifndef STORE_TRANSCRIPT_H
#define STORE_TRANSCRIPT_H

#include "mailraft/buffer.h"
#include "resp/text.h"

#define TRANSCRIPT_LINES_BYTES 65536 /* when the lines of a request have this size, further ones are left out */
#define TRANSCRIPT_WORD_BYTES  4096  /* a longer word is cut */

enum record_kind {
    /* name: of a command. number: how often this has happened to it. */
    RECORD_CALLS,
    RECORD_FAILURES,   /* the calls that were answered with an error */
    RECORD_REJECTIONS, /* it was not begun */

    RECORD_ERRORS,   /* name: an error's code. number: how many such errors the answer does not show */
    RECORD_LINE,     /* name: one byte, the database. number: the size of the words */
    RECORD_LEFT_OUT, /* name: likewise. number: how many calls have no line */

    /* name: the SHA-1 or function name of the request's first script whose writes were rolled back because it raised an
     * error. This record comes last, because version 1.2 stops reading at a kind that it does not know. */
    RECORD_ROLLBACK
};

struct transcript_record {
    enum record_kind kind;
    struct text name;
    uint32_t number;
    struct text words; /* of a RECORD_LINE */
};

/* ---- Writing, at the leader ---- */

struct transcript { /* zeros at first */
    bool wants_lines;
    struct mailraft_buffer counts, lines, rollback; /* the records */
    uint32_t left_out;
    uint8_t database;              /* of the last call */
    struct mailraft_buffer errors; /* that the present script has got, as records with their texts */
};

struct script_command {
    const char *name; /* such as "get" or "xgroup|create"; NULL: there is no such command */
    const struct text *words;
    size_t count;
    unsigned database;
    bool has_begun;
    struct text reply;
};

void transcript_begin(struct transcript *transcript, bool wants_lines); /* for a new request */
void transcript_add(struct transcript *transcript, const struct script_command *command);
void transcript_note_rollback(struct transcript *transcript, struct text script_name);

/* began: where the reply of the script begins in the answer. */
void transcript_end_script(struct transcript *transcript, const struct mailraft_buffer *answer, size_t began);

void transcript_drop_commands(struct transcript *transcript); /* keeps only the RECORD_ROLLBACK */

/* Appends the transcript, unless the answer would become too large. */
void transcript_put(const struct transcript *transcript, struct mailraft_buffer *answer, size_t answer_bytes_max);
void transcript_fini(struct transcript *transcript);

/* ---- Reading. The bytes come from another node, so they may be anything ---- */

/* Removes the transcript from an answer, and returns its records. They are valid until the buffer changes. */
struct text transcript_take(struct mailraft_buffer *answer);

/* Both return false if no whole one is left. */
bool transcript_take_record(struct text *records, struct transcript_record *record);
bool transcript_take_word(struct text *words, struct text *word);

#endif
