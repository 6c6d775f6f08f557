#include "store/scripts/transcript.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"

#define END_MARK         '!'
#define TAIL_BYTES       5
#define HEAD_BYTES       6
#define NUMBER_AT        2
#define ERROR_BYTES_MAX  64   /* of an error, to recognize it in the script's reply */
#define ERRORS_BYTES_MAX 1024 /* of the different ones that are looked for there */

/* ---- Writing ---- */

static void put_record(struct mailraft_buffer *out, enum record_kind kind, struct text name, uint32_t number)
{
    uint8_t head[HEAD_BYTES] = {(uint8_t)kind, (uint8_t)name.size};
    bytes_put_u32(head + NUMBER_AT, number);
    mailraft_buffer_put(out, head, sizeof head);
    mailraft_buffer_put(out, name.bytes, name.size);
}

/* A script uses few different commands, so the records are simply searched. */
static void count(struct mailraft_buffer *counts, enum record_kind kind, struct text name, uint32_t number)
{
    for (size_t at = 0; at < counts->size; at += HEAD_BYTES + (size_t)counts->bytes[at + 1]) {
        uint8_t *head = counts->bytes + at;
        if (head[0] == kind && head[1] == name.size && memcmp(head + HEAD_BYTES, name.bytes, name.size) == 0) {
            bytes_put_u32(head + NUMBER_AT, bytes_get_u32(head + NUMBER_AT) + number);
            return;
        }
    }
    put_record(counts, kind, name, number);
}

/* Counts the errors that a script has got by their codes, except as often as its reply passes them on. The client's
 * node counts those in the answer. */
static void count_errors(struct transcript *transcript, struct text reply)
{
    struct transcript_record error;
    for (struct text errors = text_from_buffer(&transcript->errors); transcript_take_record(&errors, &error);) {
        struct text rest = reply, code = text_behind(error.name, strlen("-"));
        const uint8_t *found;
        for (; error.number > 0 && (found = memmem(rest.bytes, rest.size, error.name.bytes, error.name.size)) != NULL;
             error.number--)
            rest = text_behind(rest, (size_t)(found - rest.bytes) + error.name.size);
        if (error.number > 0)
            count(&transcript->counts, RECORD_ERRORS, text_take_until(&code, ' '), error.number);
    }
    buffer_clear(&transcript->errors);
}

static void note_error(struct transcript *transcript, struct text reply)
{
    size_t size = reply.size - strlen("\r\n");
    if (transcript->errors.size > ERRORS_BYTES_MAX)
        count_errors(transcript, text_from(""));
    count(&transcript->errors, RECORD_ERRORS,
          (struct text){reply.bytes, size < ERROR_BYTES_MAX ? size : ERROR_BYTES_MAX}, 1);
}

/* Puts a word, and then says how many more of something there are, unless that is 0. */
static void put_word(struct mailraft_buffer *out, struct text word, size_t more, const char *unit)
{
    char note[64] = "";
    if (more > 0)
        snprintf(note, sizeof note, "... (%zu more %s)", more, unit);
    buffer_put_u32(out, (uint32_t)(word.size + strlen(note)));
    mailraft_buffer_put(out, word.bytes, word.size);
    mailraft_buffer_put(out, note, strlen(note));
}

static void add_line(struct transcript *transcript, const struct script_command *command)
{
    struct mailraft_buffer *lines = &transcript->lines;
    transcript->database = (uint8_t)command->database;
    if (lines->size >= TRANSCRIPT_LINES_BYTES) {
        transcript->left_out++;
        return;
    }
    size_t head_at = lines->size, done = 0;
    put_record(lines, RECORD_LINE, (struct text){&transcript->database, 1}, 0);
    size_t words_at = lines->size;
    for (; done < command->count && (done == 0 || lines->size < TRANSCRIPT_LINES_BYTES); done++) {
        struct text word = command->words[done];
        size_t kept = word.size < TRANSCRIPT_WORD_BYTES ? word.size : TRANSCRIPT_WORD_BYTES;
        put_word(lines, (struct text){word.bytes, kept}, word.size - kept, "bytes");
    }
    if (done < command->count)
        put_word(lines, text_from(""), command->count - done, "arguments");
    bytes_put_u32(lines->bytes + head_at + NUMBER_AT, (uint32_t)(lines->size - words_at));
}

void transcript_drop_commands(struct transcript *transcript)
{
    transcript->left_out = 0;
    buffer_clear(&transcript->counts);
    buffer_clear(&transcript->lines);
}

void transcript_begin(struct transcript *transcript, bool wants_lines)
{
    transcript->wants_lines = wants_lines;
    transcript_drop_commands(transcript);
    buffer_clear(&transcript->rollback);
}

void transcript_add(struct transcript *transcript, const struct script_command *command)
{
    struct text reply = command->reply;
    bool is_error = reply.size > strlen("-\r\n") && reply.bytes[0] == '-';
    if (is_error)
        note_error(transcript, reply);
    if (command->name == NULL)
        return;
    count(&transcript->counts, command->has_begun ? RECORD_CALLS : RECORD_REJECTIONS, text_from(command->name), 1);
    if (command->has_begun && is_error)
        count(&transcript->counts, RECORD_FAILURES, text_from(command->name), 1);
    if (command->has_begun && transcript->wants_lines)
        add_line(transcript, command);
}

void transcript_note_rollback(struct transcript *transcript, struct text script_name)
{
    script_name.size = script_name.size < UINT8_MAX ? script_name.size : UINT8_MAX;
    if (transcript->rollback.size == 0)
        put_record(&transcript->rollback, RECORD_ROLLBACK, script_name, 1);
}

void transcript_end_script(struct transcript *transcript, const struct mailraft_buffer *answer, size_t began)
{
    count_errors(transcript, answer->size > began ? text_behind(text_from_buffer(answer), began) : text_from(""));
}

void transcript_put(const struct transcript *transcript, struct mailraft_buffer *answer, size_t answer_bytes_max)
{
    size_t began = answer->size, size = transcript->counts.size + transcript->lines.size + transcript->rollback.size;
    if (size == 0 || began + size + HEAD_BYTES + 1 + TAIL_BYTES > answer_bytes_max)
        return;
    mailraft_buffer_put(answer, transcript->counts.bytes, transcript->counts.size);
    mailraft_buffer_put(answer, transcript->lines.bytes, transcript->lines.size);
    if (transcript->left_out > 0)
        put_record(answer, RECORD_LEFT_OUT, (struct text){&transcript->database, 1}, transcript->left_out);
    mailraft_buffer_put(answer, transcript->rollback.bytes, transcript->rollback.size);
    uint8_t tail[TAIL_BYTES] = {[TAIL_BYTES - 1] = END_MARK};
    bytes_put_u32(tail, (uint32_t)(answer->size - began));
    mailraft_buffer_put(answer, tail, sizeof tail);
}

void transcript_fini(struct transcript *transcript)
{
    buffer_fini(&transcript->counts);
    buffer_fini(&transcript->lines);
    buffer_fini(&transcript->rollback);
    buffer_fini(&transcript->errors);
}

/* ---- Reading ---- */

struct text transcript_take(struct mailraft_buffer *answer)
{
    if (answer->size <= TAIL_BYTES || answer->bytes[answer->size - 1] != END_MARK)
        return text_from("");
    size_t size = bytes_get_u32(answer->bytes + answer->size - TAIL_BYTES);
    if (size >= answer->size - TAIL_BYTES)
        return text_from("");
    answer->size -= size + TAIL_BYTES;
    return (struct text){answer->bytes + answer->size, size};
}

static bool take(struct text *rest, size_t size, struct text *taken)
{
    if (size > rest->size)
        return false;
    *taken = (struct text){rest->bytes, size};
    *rest = text_behind(*rest, size);
    return true;
}

bool transcript_take_record(struct text *records, struct transcript_record *record)
{
    struct text head;
    if (!take(records, HEAD_BYTES, &head) || head.bytes[0] > RECORD_ROLLBACK)
        return false;
    *record = (struct transcript_record){head.bytes[0], .number = bytes_get_u32(head.bytes + NUMBER_AT)};
    return take(records, head.bytes[1], &record->name) && record->name.size > 0 &&
           (record->kind != RECORD_LINE || take(records, record->number, &record->words));
}

bool transcript_take_word(struct text *words, struct text *word)
{
    struct text size;
    return take(words, sizeof(uint32_t), &size) && take(words, bytes_get_u32(size.bytes), word);
}
