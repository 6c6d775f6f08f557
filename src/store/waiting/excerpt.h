/* excerpt.h - entries of a stream that are kept for the blocked readers that they have woken (waiters.h).
 *
 * An excerpt is a key in KEYSPACE_WAITERS; waiter_keys.h describes its name. It shares its pieces with the stream. It
 * ends when its last reader releases it, or after a minute, because the node of a reader may be dead. */
#ifndef STORE_EXCERPT_H
#define STORE_EXCERPT_H

#include "store/call.h"

/* An excerpt that is being gathered, while the waiters of one line are served. It begins as all zeros. */
struct excerpt {
    struct mailraft_buffer name;
    size_t first, end; /* ranks in the stream */
    uint64_t readers;
};

/* Turns excerpt->name from the name of a line into that of a new excerpt. */
void excerpt_name(struct excerpt *excerpt, const struct store_call *call);
void excerpt_add_reader(struct excerpt *excerpt, size_t first, size_t end); /* the ranks that the reader has found */

/* Saves an excerpt that has at least one reader. */
void excerpt_keep(const struct excerpt *excerpt, const struct store_call *call, const struct key *stream);

struct collection excerpt_get(const struct store_call *call, struct text name); /* a copy; empty if there is none */
void excerpt_release(const struct store_call *call, struct text name);          /* gives up the share of one reader */

#endif
