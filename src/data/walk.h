/* walk.h - shows all keys of the databases as they were, for a snapshot.
 *
 * The walk goes from key to key, in portions, while entries change the data. It shows each key as it was when the walk
 * began. If a key is changed or removed before the walk reaches it, the keyspace keeps the old key. The walk visits
 * kept keys first. The caller limits their memory by delaying changes. There is one walk at a time. */
#ifndef DATA_WALK_H
#define DATA_WALK_H

#include "data/keyspace.h"

void databases_begin_walk(struct databases *databases);
/* Calls `each` for more keys, until it returns false or the walk has done enough for one go. Returns false after the
 * last key. */
bool databases_walk(struct databases *databases, bool (*each)(void *context, size_t database, const struct key *key),
                    void *context);
void databases_end_walk(struct databases *databases);           /* also ends a walk that is not complete */
size_t databases_walk_bytes(const struct databases *databases); /* memory of the keys that are kept for the walk */

#endif
