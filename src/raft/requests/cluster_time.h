/* cluster_time.h - the cluster's time: each entry carries it, and clients' keys expire by it.
 *
 * It starts at the first leader's wall clock, and only grows along the log. The leader sends it with each message.
 * Between two messages each node counts on by its own monotonic clock, so the time survives a change of leader. Only
 * the length of an outage comes from wall clocks (downtime.h). No decision of Raft uses it.
 *
 * Threads:   the server's thread only. Times are in microseconds since 1970; now_us is clock_now_us(). */
#ifndef RAFT_CLUSTER_TIME_H
#define RAFT_CLUSTER_TIME_H

#include <stdint.h>

#define CLUSTER_TIME_MAX (INT64_MAX - 1) /* the highest time that an entry can carry; the time stops there */

struct cluster_time {
    int64_t heard_time_us;  /* the time that was last heard ... */
    int64_t heard_us;       /* ... and when that was, by our clock */
    int64_t entry_time_us;  /* time of the log's last entry, below which the time never falls; 0: there is none */
    int64_t wall_offset_us; /* wall clock minus this time, as the newest no-op or TIME entry says */
};

/* Starts with the time of the log's last entry. 0: the log is empty, and the time is not known. */
void cluster_time_begin(struct cluster_time *time, int64_t entry_time_us, int64_t now_us);

bool cluster_time_known(const struct cluster_time *time);

/* Takes over the time that the leader has sent. */
void cluster_time_hear(struct cluster_time *time, int64_t time_us, int64_t now_us);

/* Notes the time of the log's new last entry. It is lower than before only if entries were replaced. */
void cluster_time_entry(struct cluster_time *time, int64_t time_us);

int64_t cluster_time_now(const struct cluster_time *time, int64_t now_us);

#endif
