/* lines.h - finds the waiters of a key (waiters.h).
 *
 * Below FEATURE_LINE_INDEX, each line is a key of the data (lineup.h), which every wait rewrites twice. From that level
 * on, the lines are an index in memory (line_index.h). The index must learn of each change of a waiter's key: waiters.c
 * reports those that it saves, and store.c those that an undo restores. There are no other changes, because a WAITING
 * waiter has no expiry, its keyspace is never cleared, and the level of a log never falls. */
#ifndef STORE_LINES_H
#define STORE_LINES_H

#include "store/waiting/line_index.h"

/* Writes the name of a stored line into `name`, and returns it. */
struct text lines_name(struct mailraft_buffer *name, uint64_t kind, struct text key);
struct text lines_key_in(struct text line_or_excerpt);

/* Puts a waiter into its stored lines, or takes it out. fields: as in waiter_keys.h. */
void lines_store(const struct store_call *call, struct text id, const uint64_t *fields,
                 const struct collection *arguments, bool is_in);
void lines_remove_stored(struct databases *databases); /* at the first entry of FEATURE_LINE_INDEX */

struct line_index *lines_new_index(struct databases *databases); /* with all waiters that are WAITING */

/* Lets the index follow a key of KEYSPACE_WAITERS that was saved or restored. lines: may be NULL. */
void lines_reindex(struct line_index *lines, const struct key *key);
void lines_forget_holder(struct line_index *lines, const struct key *key); /* likewise for one that is removed */

/* These two take an item of store_wake(). The first returns its key, or NULL. The second visits that key's waiters. */
const struct key *lines_ready_key(const struct store_call *call, struct item ready);
void lines_visit(const struct store_call *call, struct item ready, struct visitor visitor);

void lines_wake_streams(const struct store_call *call); /* notes each stream that has a line in call->ready */

#endif
