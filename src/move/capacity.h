/* capacity.h - finds out what a target cannot hold: elements that are too large, commands that it lacks, and keys that
 * it has evicted. */
#ifndef MOVE_CAPACITY_H
#define MOVE_CAPACITY_H

#include "client/remote.h"
#include "data/keyspace.h"
#include "rdb/sink.h"

#define CAPACITY_ADVICE                                                                                                \
    "Raise its maxmemory. Then run the copy again with --keep or --replace, or empty the target and restart --follow"

/* The size of the requests that a server takes. The caller sets the first field, and leaves the rest zero. */
struct capacity {
    const struct client_settings *server; /* NULL: the target is a file */
    size_t request_bytes;                 /* the server takes at least this many */
    bool is_final;                        /* the server is asked no more */
};

/* Returns the size of the smallest request that carries a part. A large string can be cut, but its name cannot. */
size_t capacity_needed(const struct rdb_key *key, const struct rdb_part *part);

/* Returns false if the server is a mailraft that refuses a request of this size. It asks over a connection of its own,
 * and only about large sizes. The answer for a size never changes. */
bool capacity_takes(struct capacity *capacity, size_t bytes);

/* Takes the error that a command has got. If a repetition would fail again whatever the server's state is, returns the
 * reason, as a clause. Returns NULL for other errors, such as a full memory or a missing right. */
const char *capacity_lack_in(struct text error);

/* Returns whether the server and each of its caches have room for many more megabytes. False if it does not tell. */
bool capacity_is_ample(struct remote *target);

/* How many keys a server has evicted. A Redis counts from its start, and a mailraft from the birth of its cluster. */
struct evictions {
    int64_t count;                  /* -1: the server does not tell the user */
    uint32_t caches;                /* a bit for each database with a budget, ... */
    int64_t counts[DATABASE_COUNT]; /* ... and its part of the count */
    uint32_t moved;                 /* the caller sets a bit for each database that has got keys since */
};

/* Returns the present counts. If a mailraft stays without a leader, the remote fails with NETWORK_ERROR. */
struct evictions capacity_evictions(struct remote *target);

/* Raises SERVER_ERROR if the server has evicted keys since, or if a mailraft is about to. Evictions that cannot hit the
 * databases in before->moved do not count. The remote does not fail by this. Nothing is checked without a count. */
bool capacity_check_evictions(struct remote *target, const struct evictions *before);

#endif
