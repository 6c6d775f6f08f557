/* text.h - borrowed bytes without a terminating zero: names, values and arguments. */
#ifndef RESP_TEXT_H
#define RESP_TEXT_H

#include <stddef.h>
#include <stdint.h>

#include "mailraft/buffer.h"

struct text {
    const uint8_t *bytes; /* may be NULL if size is 0 */
    size_t size;
};

static inline struct text text_from_buffer(const struct mailraft_buffer *buffer)
{
    return (struct text){buffer->bytes, buffer->size};
}

/* Returns a text without its first bytes. skipped: at most its size. */
static inline struct text text_behind(struct text text, size_t skipped)
{
    return (struct text){text.bytes + skipped, text.size - skipped};
}

struct text text_from(const char *string);
bool text_equals(struct text a, struct text b);
bool text_equals_string(struct text text, const char *word);
bool text_is(struct text text, const char *word); /* in any case; word: in lower case */
bool text_begins(struct text text, const char *begin);
bool text_contains(struct text text, const char *part);
int text_compare(struct text a, struct text b); /* as memcmp(3); a text comes before those that begin with it */

uint64_t text_hash(struct text text, const uint8_t *secret); /* SipHash-2-4; the secret has 16 bytes */

/* Reads a text as a row of little-endian u64, and returns number i. Returns 0 if the text is too short. */
uint64_t text_u64(struct text text, size_t i);

/* Converts numbers in place to a row of little-endian u64, and returns the row. */
struct text text_from_u64s(uint64_t *numbers, size_t count);
void text_put_u64s(struct mailraft_buffer *out, uint64_t *numbers, size_t count); /* also appends the row to `out` */

/* Takes the bytes before the first separator, or all, from *rest, and skips the separator. */
struct text text_take_until(struct text *rest, uint8_t separator);

struct text_list { /* owns the bytes of its texts, in the same allocation */
    size_t count;
    struct text list[];
};

struct text_list *text_list_copy(const struct text *texts, size_t count); /* the caller frees it (memory_free) */

#endif
