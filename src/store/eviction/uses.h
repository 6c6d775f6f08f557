/* uses.h - tells the leader of the reads that followers have answered themselves.
 *
 * The leader chooses the victims by their uses (use_tracker.h), and has the hits and misses of each cache. So a
 * follower keeps what its queries would have added to these, and its evictor sends that as a STORE_COUNT_USES. This is
 * a query, because uses are no data. If it is lost, so are the uses.
 *
 * Format:    the only argument has the hits and the misses of each database, and then the id of each use. All are
 *            little-endian u64. The answer is +OK.
 * Threads:   the one that may call `read`. */
#ifndef STORE_USES_H
#define STORE_USES_H

#include "store/eviction/use_tracker.h"
#include "store/store.h"

void uses_count_lookups(const struct store_figures *figures, size_t database, struct lookups lookups); /* in a cache */

/* Appends the argument, with at most bytes_max. Returns whether more uses are left. */
bool uses_take(struct memory_publisher *memory, struct use_tracker *tracker, size_t bytes_max,
               struct mailraft_buffer *argument);

/* The evictor cannot borrow a state machine that is never idle. So it lets the machine's thread call uses_take(), and
 * collects the result later. Any thread may call the first two. */
void uses_ask(struct memory_publisher *memory, size_t bytes_max);                     /* 0: cancels the request */
bool uses_collect(struct memory_publisher *memory, struct mailraft_buffer *argument); /* false: it stays empty */
void uses_answer(struct memory_publisher *memory, struct use_tracker *tracker);       /* after each query */

#endif
