/* tidy.h - frees what is gone from the databases: expired keys and fields, cleared keyspaces, and trees.
 *
 * Millions of keys may go together, so each log entry frees only a portion of them (keyspace.h). */
#ifndef DATA_TIDY_H
#define DATA_TIDY_H

#include "data/keyspace.h"

/* Frees a portion of what is gone: expired keys, cleared keyspaces, trees. passed_us: the time since the entry
 * before. The portion depends on it, because thousands of entries may be applied at once. Then their portions together
 * must not delay anybody either. */
void databases_tidy(struct databases *databases, int64_t passed_us);

/* Removes a portion of the fields that are gone. Their keys get the present entry as their version. So call it after
 * the entry's request, whose journal needs a version that no key has. */
void databases_tidy_fields(struct databases *databases, int64_t passed_us);

/* Frees cleared keyspaces at once until databases_waste() is at most bytes_max, because the memory is needed. */
void databases_limit_waste(struct databases *databases, size_t bytes_max);

/* Returns the cluster's time at which the next key or field expires, or MAILRAFT_NO_DEADLINE. If something is left to
 * tidy, returns the present time. */
int64_t databases_deadline_us(const struct databases *databases);
int64_t databases_deadline_without_us(const struct databases *databases, size_t number); /* ignores these keys */

#endif
