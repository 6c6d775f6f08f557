/* input.h - reads the numbers and strings of RDB (format.h).
 *
 * Trust:     none. Memory is taken only for bytes that have arrived, whatever a length claims. LZF can make them 88
 *            times as many, and `unpacked_left` limits that.
 * Errors:    the first one stays in `err`, and sets `failed`. From then on all numbers are 0, and all strings empty. So
 *            a caller checks `failed` only in its loops, and before it uses what it has read. Bytes that are not valid
 *            are a DAMAGED_ERROR.
 * Flaws:     a *flaw* is damage within a value whose end can still be found, such as a broken listpack. It is raised on
 *            rdb_flaws(), so that a reader can pass over the one key. A string that would unpack to more than 512 MiB
 *            is a flaw of the class FULL_ERROR. */
#ifndef RDB_INPUT_H
#define RDB_INPUT_H

#include "base/buffer.h"
#include "rdb/sink.h"

struct rdb_input {
    struct text left; /* the next bytes */

    /* Replaces them when they are used up. They are empty at the end. NULL: there are no others. */
    bool (*refill)(void *context, struct text *next, struct mailraft_error *err);
    void *context;

    uint64_t unpacked_left; /* LZF may yield this many more bytes. Beyond that, the error is FULL_ERROR */
    struct mailraft_error *err;

    /* The rest begins as zeros. */
    bool failed;
    struct rdb_input *flaws;   /* takes the flaws, and has no bytes. NULL: they are errors of this input */
    bool knows_only_long_form; /* of listpacks (packed.h) */
    uint32_t version;
    bool is_valkeys;      /* from version 80 on, some numbers have other meanings */
    uint64_t checksum;    /* of all bytes before `unsummed` */
    struct text unsummed; /* the result of the last refill */
};

static inline struct rdb_input *rdb_flaws(struct rdb_input *input)
{
    return input->flaws != NULL ? input->flaws : input;
}

void rdb_input_refuse(struct rdb_input *input, const char *format, ...) __attribute__((format(printf, 2, 3)));
uint64_t rdb_input_checksum(const struct rdb_input *input); /* of the refilled bytes that were read */

void rdb_take(struct rdb_input *input, void *bytes, size_t size);
uint64_t rdb_take_number(struct rdb_input *input, size_t size); /* little-endian, of up to 8 bytes */
uint64_t rdb_take_length(struct rdb_input *input);

/* Replaces the contents of a buffer by the next string, and returns them. */
struct text rdb_take_string(struct rdb_input *input, struct mailraft_buffer *buffer);
uint64_t rdb_skip_string(struct rdb_input *input); /* unpacks nothing, and returns the string's size as it is stored */

/* Reads a signed little-endian number of 1 to 8 bytes. */
int64_t rdb_signed_at(const uint8_t *bytes, size_t size);

#define RDB_DIGITS_MAX 24
struct text rdb_digits(char digits[RDB_DIGITS_MAX], int64_t number); /* the result lies somewhere in `digits` */

#endif
