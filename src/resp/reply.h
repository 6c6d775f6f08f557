/* reply.h - writes replies in the Redis protocol, RESP2 and RESP3. https://redis.io/docs/reference/protocol-spec
 *
 * Each function appends one reply to a buffer that the caller owns. For an array, map or set it appends only the head:
 * the caller then appends the elements. resp3: the client speaks RESP3, otherwise RESP2. */
#ifndef RESP_REPLY_H
#define RESP_REPLY_H

#include "mailraft/machine.h"
#include "resp/text.h"

void reply_put_simple(struct mailraft_buffer *out, const char *text); /* +text, which must be one line */

/* Appends -text. The text begins with the error's code, such as ERR. Line ends in it become spaces. */
void reply_put_error(struct mailraft_buffer *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

void reply_put_integer(struct mailraft_buffer *out, int64_t number); /* :number */

void reply_put_bulk(struct mailraft_buffer *out, const void *bytes, size_t size);      /* $size, then any bytes */
void reply_put_text(struct mailraft_buffer *out, const char *text);                    /* a bulk string */
void reply_put_pair(struct mailraft_buffer *out, const char *name, const char *value); /* two of them */
void reply_begin_bulk(struct mailraft_buffer *out, size_t size); /* the caller appends the bytes, ... */
void reply_end_bulk(struct mailraft_buffer *out);                /* ... and then calls this */

void reply_put_null(struct mailraft_buffer *out, bool resp3);       /* $-1, or _ */
void reply_put_null_array(struct mailraft_buffer *out, bool resp3); /* *-1, or _ */

void reply_put_array(struct mailraft_buffer *out, size_t count);           /* *count */
void reply_put_map(struct mailraft_buffer *out, size_t count, bool resp3); /* *2count, or %count; count: of pairs */
void reply_put_set(struct mailraft_buffer *out, size_t count, bool resp3); /* *count, or ~count */

/* Inserts the head of an array at the offset `at`, in front of `count` elements that the caller has put already. */
void reply_insert_array(struct mailraft_buffer *out, size_t at, size_t count);

void reply_put_verbatim(struct mailraft_buffer *out, const void *bytes, size_t size, bool resp3); /* a bulk, or =txt: */
void reply_put_bool(struct mailraft_buffer *out, bool value, bool resp3); /* :1 and :0, or #t and #f */

/* Takes the first reply from *rest, with all its elements. A reply that is cut short takes all that is left. */
struct text reply_take(struct text *rest);

#endif
