/* work.h - counts the work of a request, so that no small request keeps all nodes busy for minutes.
 *
 * Work is counted in *items*. An item is about half a microsecond: finding a member, or adding one. An operation counts
 * all work that can grow with the data or with a number among its arguments. It need not count work that is bounded by
 * the size of its request and of its answer, nor the freeing of data, which happens only once.
 *
 * Limit:     no further step begins after WORK_MAX items. A step that has begun is finished, so any key can be read or
 *            removed as a whole. A step that builds or thins out a collection must fit into the limit. An operation
 *            checks before it changes anything. execution.c undoes the rest of a transaction.
 * Long:      a trial may ask an operation to be short (scripts.h). The operation then *gives way*: it fails at the
 *            first check that would take the request beyond WORK_LONG items.
 * Reads:     have a count of their own, because only the node that answers runs them. They never decide about a write.
 * Levels:    the count of a write decides what an entry does. So it must not depend on the node, on the shape of a
 *            tree, or on whether anybody waits for the answer. It never changes for a level that has been released. */
#ifndef STORE_WORK_H
#define STORE_WORK_H

#include "store/store.h"

#define WORK_MAX     10000000
#define WORK_LONG    40000 /* some 20 ms */
#define REMOVAL_WORK 2     /* items for removing one member from a set or a sorted set, from FEATURE_ANSWERS on */

struct store_call;

/* Counts items that the operation is about to go through. If the request has reached its limit already, puts an error
 * instead, and returns false. */
bool store_may_work(struct store_call *call, size_t items);
void store_count_work(struct store_call *call, size_t items); /* for work that is not known in advance */

/* Checks, from FEATURE_ANSWERS on, that this many more items stay within the limit. Counts nothing. If they do not,
 * replaces the operation's reply by an error, and returns false. */
bool store_work_fits(struct store_call *call, size_t items);

/* Returns whether the operation must give way before this many more items. Its reply is then thrown away. The two
 * checks above include this one. A search that they do not limit calls it as it goes. */
bool store_gives_way(const struct store_call *call, size_t items);

/* These two count only from FEATURE_ANSWERS on. bytes: that are written to fresh memory, or compared. */
void store_count_more(struct store_call *call, size_t items);
void store_count_bytes(struct store_call *call, size_t bytes);

/* Counts the work of reading or writing a number with this many digits, from FEATURE_ANSWERS on. */
void store_count_digits(struct store_call *call, size_t digits);

/* Returns how many items it costs to read this many neighbouring elements. */
size_t store_work_of_passing(const struct store_call *call, size_t elements);

/* Returns whether an operation is a write that counts work. Only such a one can make a transaction too much work. */
bool store_op_is_costly(enum store_op op);

/* Returns whether an argument may make XADD or XTRIM count work, from FEATURE_REDIS_8 on. */
bool store_option_is_costly(enum store_op op, struct text argument);

#endif
