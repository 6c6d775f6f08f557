/* frame.h - one message on its way out, as bytes: a part of its own, followed by log entries or by one large request or
 * reply, if it carries any.
 *
 * Ownership: a frame owns its own part. It shares the entries with the log and with the frames for other members, by
 *            holding a reference to each, so that no entry is copied to be sent. It owns the large request or reply.
 * Threads:   one at a time. The outbox that holds a frame guards it with its mutex. */
#ifndef MAIL_FRAME_H
#define MAIL_FRAME_H

#include <sys/queue.h>
#include <sys/uio.h>

#include "base/cargo/entry.h"
#include "mailraft/buffer.h"

#define FRAME_PARTS_MAX 1024 /* pieces of memory in one call of sendmsg(2): the kernel's limit, IOV_MAX */

struct frame {
    TAILQ_ENTRY(frame) in_outbox;
    size_t sent;                  /* how many of its bytes the socket has taken; written by the outbox */
    bool encrypted;               /* TLS may hold some of its bytes, even if `sent` is 0 */
    bool droppable;               /* a full outbox may throw it away */
    size_t size;                  /* of the whole frame */
    struct batch *entries;        /* NULL: none */
    struct mailraft_buffer large; /* empty: none */
    size_t own_size;
    uint8_t bytes[]; /* its own part, own_size bytes: head, message, and requests or replies */
};

/* Makes a frame whose own part has room for own_size bytes, which the caller fills in. Takes references to the entries;
 * the batch itself stays the caller's. NULL: no entries. */
struct frame *frame_new(size_t own_size, const struct batch *entries, bool droppable);
void frame_free(struct frame *frame); /* NULL is fine */

/* Adds a large request or reply to a frame without entries. Moves the bytes out of the buffer. */
void frame_add_large(struct frame *frame, struct mailraft_buffer *large);

/* Lists the pieces of memory that hold the bytes not sent yet, in order, and their number in *count. Returns how many
 * bytes they have. If there are more than FRAME_PARTS_MAX pieces, only the first ones are listed. */
size_t frame_rest(const struct frame *frame, struct iovec parts[FRAME_PARTS_MAX], size_t *count);

#endif
