/* use_tracker.h - notes the uses of keys under the LRU and LFU policies. Uses are no data, and differ between nodes.
 *
 * Time:      a use has the index of the next log entry, so it can be compared with the version of a key.
 * Followers: keep the ids of their uses for the leader (uses.h). An *id* is a key's hash, mixed with its database.
 * News:      the leader logs a sample of all uses, so that its successor knows them. That also moves the time on
 *            while clients only read. The news are a number (u64), by which version 0.4 ages its counts, and then an
 *            id (u64) and a count (u8) for each use.
 * Epochs:    the sample has each key's first use in an *epoch*. An epoch ends when an eighth of the keys has come or
 *            gone. It also ends when its rate of first uses falls to 1,000 a second. So reads add little to the log.
 * Window:    LFU spares the keys that were used last, because they have had no time to raise their counts. This
 *            *window* grows while the keys that were just evicted are in more demand than the *idle* keys, which LRU
 *            would evict next. Otherwise it shrinks. So LFU turns into LRU for as long as the counts mislead.
 * Threads:   one at a time.
 * Source:    the window is from Einziger, Friedman and Manes, "TinyLFU: A Highly Efficient Cache Admission Policy"
 *            (2017). Learning from ghosts is from Megiddo and Modha, "ARC: A Self-Tuning, Low Overhead Replacement
 *            Cache" (2003). */
#ifndef STORE_USE_TRACKER_H
#define STORE_USE_TRACKER_H

#include "data/candidates.h"
#include "data/use_table.h"
#include "store/eviction/pools.h"

struct use_tracker *use_tracker_new(void);
void use_tracker_free(struct use_tracker *tracker);

/* Follows the settings and the numbers of keys. Call it after these have changed. Both pointers are borrowed. */
void use_tracker_fit(struct use_tracker *tracker, struct databases *databases, const struct maxmemory *settings);

void use_tracker_follow(struct use_tracker *tracker, bool is_follower);

/* Between these two calls, look-ups are uses. Several of one key in a row count once. */
void use_tracker_begin(struct use_tracker *tracker, bool counts_misses);
void use_tracker_end(struct use_tracker *tracker);

uint64_t use_id(size_t database, uint64_t hash);

/* Returns the uses of a key. The time is that of its last use or change. tracker: may be NULL. */
struct use use_tracker_get(const struct use_tracker *tracker, size_t database, struct candidate candidate);

/* Adapts a pool's window to the uses since the last call, and returns its share of the keys.
 * idle_time: the latest use among the idle keys, which are one in IDLE_SHARE. */
#define IDLE_SHARE 8
double use_tracker_adapt_window(struct use_tracker *tracker, size_t pool, size_t key_count, uint64_t idle_time);

/* ---- Between nodes ---- */

/* Appends the ids (u64) of at most this many of a follower's uses. Returns whether more are left. */
bool use_tracker_take_ids(struct use_tracker *tracker, size_t most, struct mailraft_buffer *ids);
void use_tracker_count_ids(struct use_tracker *tracker, struct text ids); /* any bytes are valid */

/* Appends news of at most bytes_max, unless there are none. time_us: the cluster's time. */
void use_tracker_take_news(struct use_tracker *tracker, int64_t time_us, size_t bytes_max,
                           struct mailraft_buffer *news);
void use_tracker_learn(struct use_tracker *tracker, struct text news); /* any bytes are valid */

#endif
