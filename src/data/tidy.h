/* tidy.h - frees what is gone from the databases: expired keys and fields, cleared keyspaces, and trees.
 *
 * Millions of keys may go together, so each log entry frees only a portion of them (store/reclaim.h). */
#ifndef DATA_TIDY_H
#define DATA_TIDY_H

#include "data/keyspace.h"

/* Frees about `most` keys that have expired or were cleared, and as many pieces of trees. Returns the larger count,
 * which may differ between nodes. */
size_t databases_tidy(struct databases *databases, size_t most);

/* Removes up to `most` fields that are gone, and returns how many. Their keys get the present entry as their version.
 * So call it after the entry's request, whose journal needs a version that no key has. */
size_t databases_tidy_fields(struct databases *databases, size_t most);

bool keyspace_has_expired(const struct keyspace *keyspace); /* keys or fields that are not removed yet */

/* Removes expired keys and fields until the data have shrunk by `bytes`, or none is left. set: has bit n for each
 * database n that takes part. index: the version for changed hashes. */
void databases_reclaim(struct databases *databases, uint64_t set, size_t bytes, uint64_t index);

/* Frees cleared keyspaces at once until databases_waste() is at most bytes_max, because the memory is needed. */
void databases_limit_waste(struct databases *databases, size_t bytes_max);

/* Returns the cluster's time at which the next key or field expires, or MAILRAFT_NO_DEADLINE. If something is left to
 * tidy, returns the present time. */
int64_t databases_deadline_us(const struct databases *databases);
int64_t databases_deadline_without_us(const struct databases *databases, size_t number); /* ignores these keys */

#endif
