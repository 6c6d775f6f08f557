/* value_hash.h - a hash of 64 bits over the parts of a key (rdb/sink.h). Equal values have the same one in all servers.
 *
 * It covers which fields of a hash expire, but no dates. For a stream, it covers the entries, the head, the groups with
 * their last ids, and the pending entries with their consumers. It leaves out what differs even between a Redis and its
 * replicas: times, counts of deliveries and reads, and idle consumers. */
#ifndef MOVE_VALUE_HASH_H
#define MOVE_VALUE_HASH_H

#include "rdb/sink.h"

/* The caller sets the type, and leaves the rest zero. */
struct value_hash {
    enum rdb_type type;
    uint64_t sum;                            /* the result */
    uint64_t element_count, group, consumer; /* the last two are hashes of names */
};

void value_hash_add(struct value_hash *value, const struct rdb_part *part);

#endif
