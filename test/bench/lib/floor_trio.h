/* floor_trio.h - the floor of a commit: three simple processes that do only what every replicated log must do.
 *
 * The client, which is this process, sends an entry to the leader. The leader sends it to two followers over loopback
 * TCP, and meanwhile writes and syncs it. Each follower writes, syncs and answers. After the first answer, a majority
 * has the entry, and the leader answers the client. There is one entry at a time. */
#ifndef BENCH_FLOOR_TRIO_H
#define BENCH_FLOOR_TRIO_H

#include <stdint.h>
#include <sys/types.h>

#include "bench.h"

struct floor_trio {
    pid_t pids[3]; /* the leader is the first */
    int client;    /* our connection to the leader */
    size_t entry_bytes;
    uint64_t number; /* of the last entry */
};

/* entry_bytes: size of an entry on the network. frame_bytes: what each process writes to disk for it. */
void floor_trio_start(struct floor_trio *trio, const struct workplace *workplace, size_t entry_bytes,
                      size_t frame_bytes);
void floor_trio_stop(struct floor_trio *trio);

/* Commits one entry. Returns the time in the leader, from the arrival of the entry to the sending of the answer. Ends
 * the benchmark if that fails. */
int64_t floor_trio_commit(struct floor_trio *trio);

#endif
