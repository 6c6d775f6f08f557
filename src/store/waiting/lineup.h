/* lineup.h - the stored line of waiters at one key (waiters.h), and the order in which they are served. From
 * FEATURE_LINE_INDEX on, line_index.h has the lines instead.
 *
 * A list gives its elements to the first waiters, so the others need no visit. A stream gives an entry to one worker of
 * each group, and to the readers that wait for such an id. These may stand anywhere in the line. So from
 * FEATURE_ANSWERS on, a stream's line notes each waiter's *wish*, and a long line has an index of the wishes.
 *
 * Format:    a line is a collection. Numbers are big-endian in names, and little-endian u64 in values.
 *
 *                        order        name                        value
 *                items   the ticket   the waiter's id             its wish: the party, the entry id. May be empty
 *                side    the party    entry id, ticket, waiter's id
 *
 *            The side tree is the index. It is empty, or has one item for each waiter. */
#ifndef STORE_LINEUP_H
#define STORE_LINEUP_H

#include "store/types/xstream.h"

#define WAITER_ID_BYTES 16

/* A *party* consists of waiters that wait for the same thing. All larger numbers stand for consumer groups. */
enum { PARTY_UNKNOWN, PARTY_READERS };

struct wish {
    uint64_t party;
    xid after; /* a reader waits for an entry with a higher id; 0 for other waiters */
};

uint64_t lineup_party_of_group(const struct collection *any, struct text group); /* any: has the secret for hashes */

/* Puts a waiter into a line. A reader that is there already keeps the lower of both entry ids. */
void lineup_put(struct collection *line, uint64_t ticket, struct text id, struct wish wish);
void lineup_remove(struct collection *line, uint64_t ticket, struct text id); /* the waiter may be absent */

/* A walk visits waiters in the order of the line. It may leave out those that certainly get nothing. */
struct lineup_walk {
    struct collection line;
    struct tree due; /* with an index: the waiters to visit, as in the line. Each value is a rank in the index */
    size_t next;     /* without an index: the next rank. With one: that of the group's next worker, or 0 for none */
};

/* Takes over a copy of a line. newest: the id of the last entry in the key, or 0 if it has none. */
void lineup_walk_begin(struct lineup_walk *walk, struct collection line, xid newest);
bool lineup_walk_next(struct lineup_walk *walk, struct text *id); /* *id is valid until the end of the walk */

/* Notes that the last waiter has got nothing. If it is a worker, the rest of its group would get nothing, either. */
void lineup_walk_miss(struct lineup_walk *walk);
void lineup_walk_end(struct lineup_walk *walk);

enum visit {
    VISIT_SERVED, /* the waiter has left the line */
    VISIT_MISSED, /* it has got nothing */
    VISIT_STOP    /* the key has nothing left for anybody */
};

struct visitor {
    enum visit (*visit)(void *context, struct text id);
    void *context;
};

void lineup_visit(struct collection line, xid newest, struct visitor visitor); /* makes a whole walk */

#endif
