/* resp.h - reads requests in the Redis protocol: arrays of bulks, and inline commands. Clients send the same requests
 * in RESP2 and RESP3. https://redis.io/docs/reference/protocol-spec
 *
 * Copies:    arguments point into the caller's bytes. Only the words of inline commands are copied.
 * Bounds:    memory is used for what has come, never for what a header announces. The bytes of a request that is too
 *            large need not be kept: the reader uses them as they come.
 * Errors:    begin with Redis's words, and are to be sent behind "-ERR ". After one, the connection has to be closed.
 * Threads:   each reader is used by one thread at a time. */
#ifndef RESP_RESP_H
#define RESP_RESP_H

#include "mailraft/machine.h"
#include "resp/text.h"

#define RESP_BULK_MAX      (512u * 1024 * 1024) /* bytes of an argument */
#define RESP_ARGUMENTS_MAX (1024 * 1024)        /* of a request */
#define RESP_LINE_MAX      (64 * 1024)          /* bytes of an inline command, or of a header line */

enum resp_state {
    RESP_MORE,      /* the request is not complete */
    RESP_WHOLE,     /* it is complete: resp_arguments() */
    RESP_TOO_LARGE, /* it has more than request_bytes_max, and was skipped */
    RESP_ERROR      /* it is wrong: resp_error() */
};

/* Reads the requests of one connection. It remembers how far it has come in a request, so it looks at no byte twice. */
struct resp_reader;

struct resp_reader *resp_reader_new(size_t request_bytes_max);         /* limit for one request, headers included */
void resp_limit(struct resp_reader *reader, size_t request_bytes_max); /* changes that limit */
void resp_reader_free(struct resp_reader *reader);                     /* NULL is fine */

/* Allows only small requests, as Redis does for a client that has not logged in, or lifts this limit. */
void resp_restrict(struct resp_reader *reader, bool restricted);

/* Reads on. bytes: all bytes since the end of the last request. After RESP_MORE, these are the same bytes and some
 * more, maybe at another address. *used: how many bytes the caller need not keep. After RESP_MORE, there are none,
 * unless the request is too large. */
enum resp_state resp_read(struct resp_reader *reader, const uint8_t *bytes, size_t size, size_t *used);

/* Returns the request's arguments, the command's name first. An empty line is a request with none, and needs no answer.
 * The list is valid until the next resp_read(), and points into the bytes that were given to the last one. */
const struct text *resp_arguments(const struct resp_reader *reader, size_t *count);

/* Frees the arguments of a complete request, so that an idle client holds little memory. resp_read() does this, too. */
void resp_forget(struct resp_reader *reader);

const char *resp_error(const struct resp_reader *reader);

/* Returns how many bytes the incomplete request will have at least, but at most twice as many as have come. The caller
 * can make its buffer that large. */
size_t resp_wanted(const struct resp_reader *reader);

/* Finds the second words of the next requests, which are mostly keys. Ends before a request that is incomplete, large,
 * inline or a single word. *count: the room in `words`, and then how many there are. Returns the requests' size. */
size_t resp_peek(const uint8_t *bytes, size_t size, struct text *words, size_t *count);

#define RESP_TOOL_NAME "mailraft-tool" /* such a connection may stay idle, and gets the errors of an outage */

#endif
