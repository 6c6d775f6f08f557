/* line_index.h - the lines of all keys, from FEATURE_LINE_INDEX on. Below that level, lines are data (lineup.h).
 *
 * The index is derived from the WAITING waiters (waiters.h), so it is in no digest and no snapshot. Every result
 * depends only on which waiters are in the index, and not on the order in which they came or left.
 *
 * Kinds:     a line belongs to a key and a kind. The kind is the database and the type, as in store_wake().
 * Speed:     a waiter joins or leaves a line in constant time near its ends, which is the usual case. Elsewhere,
 *            it moves the pointers of up to half the line.
 * Threads:   the machine's thread. */
#ifndef STORE_LINE_INDEX_H
#define STORE_LINE_INDEX_H

#include "store/waiting/lineup.h"

struct line_index;

struct line_index *line_index_new(struct databases *databases); /* borrows their secret and their forest */
void line_index_free(struct line_index *index);                 /* NULL is fine */

/* Returns a second index, which the first one owns. It lists the waiters that hold elements of each key, with the
 * database as the kind. Its memory is not counted. */
struct line_index *line_index_holders(struct line_index *index);

/* Returns the memory of the index. It is counted, not measured, so it is the same on all nodes. */
size_t line_index_bytes(const struct line_index *index);

/* A waiter's command, as far as its lines depend on it. */
struct wait {
    uint64_t ticket, kind, party;
    const struct tree *arguments; /* each item's name is one argument. A reader's entry ids follow its keys */
    size_t first_key, key_count;
};

/* Puts a waiter into the lines of its keys. It must not be in the index. If a reader names a key twice, the lower entry
 * id counts. */
void line_index_add(struct line_index *index, struct text id, const struct wait *wait);
void line_index_remove(struct line_index *index, struct text id); /* the waiter may be absent */

bool line_index_has(const struct line_index *index, uint64_t kind, struct text key); /* somebody waits there */

/* Visits the waiters at a key by their tickets, and leaves out those that certainly get nothing. A miss ends the visit
 * of its party, except among readers. The waiters of a list or a sorted set are one party, because each would take any
 * element. A visitor may change the index. newest: as for lineup_walk_begin(). */
void line_index_visit(const struct line_index *index, uint64_t kind, struct text key, xid newest,
                      struct visitor visitor);

/* Calls store_wake() for each stream that has a line. */
void line_index_wake_streams(const struct line_index *index, struct collection *ready);

#endif
