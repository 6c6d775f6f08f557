/* survivors.h - finds the few fields or keys that are left among very many that are gone but not removed yet.
 *
 * A read may remove nothing, because the other nodes do not see it. So each read would pass all that is gone once more.
 * Instead, the databases remember the names that the last long search has found.
 *
 * State:     these names are only hints, and each is checked before it is used. They differ between nodes, do not count
 *            as memory, and are dropped when nothing is left to tidy (tidy.h). */
#ifndef DATA_SURVIVORS_H
#define DATA_SURVIVORS_H

#include "data/keyspace.h"

/* The items of a collection that are not gone. */
struct survivors {
    size_t count;
    size_t visited; /* how many items it took to find them */
    size_t *ranks;  /* ascending, and owned by the caller; NULL: nothing is gone */
};

/* Finds the survivors in a collection of any type. key: the name of its key. */
struct survivors survivors_of(struct databases *databases, struct text key, const struct collection *collection);
size_t survivors_rank(const struct survivors *survivors, size_t i);

/* Keeps the hints for a hash complete after a change. words: all fields that it may have added are among them. */
void survivors_add_fields(struct databases *databases, struct text key, const struct collection *hash,
                          const struct text *words, size_t count);

/* Remembers some keys that are not gone, in place of the earlier ones. None means that all are gone. */
void survivors_remember_keys(struct keyspace *keyspace, const struct key *const *keys, size_t count);
void survivors_add_key(const struct keyspace *keyspace); /* call it for each new key while there are hints */

/* Finds at most `most` remembered keys that are still there, and returns how many. */
size_t survivors_recall_keys(const struct keyspace *keyspace, const struct key **keys, size_t most);

bool survivors_may_exist(const struct keyspace *keyspace); /* false: every key has expired */

void survivors_forget(struct databases *databases);

#endif
