#include "data/walk.h"

#include <assert.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/keyspace_state.h"

#define WALK_STEPS_MAX 4096 /* keys that a walk looks at in one go, even if all of them are too new for it */

/* An item of walk->kept. */
struct kept_key {
    size_t database;
    struct key *key;
};

/* ---- Keys that are about to change ---- */

/* Returns whether the walk must still visit a key. A later version shows that the key is new, or was kept already. */
bool walk_is_ahead(const struct walk *walk, struct cursor walked, size_t database, uint64_t hash, const struct key *key)
{
    return walk->active && key->version <= walk->index &&
           (database > walked.database || (database == walked.database && hash >= walked.hash));
}

/* Returns how much memory it costs to keep a key. A large value shares its pieces with the key that has replaced it,
 * except for the few that were changed. If a command replaces all of them, its size in the log slows the entries down
 * (raft/machine/applier.h). */
static size_t kept_bytes_of(const struct key *key)
{
    size_t size = key_value_size(key) + count_of_trees(key_trees(key));
    return count_of_sizes(FORMULA_CLOSE, key_name(key).size, size < 2 * PIECE_BYTES ? size : 2 * PIECE_BYTES,
                          key_expires(key));
}

void walk_keep_key(struct walk *walk, size_t database, struct key *key)
{
    mailraft_buffer_put(&walk->kept, &(struct kept_key){database, key}, sizeof(struct kept_key));
    walk->kept_bytes += kept_bytes_of(key);
}

/* Hands over the key that was kept last. There must be one. */
static struct kept_key take_kept(struct walk *walk)
{
    struct kept_key kept;
    walk->kept.size -= sizeof kept;
    memcpy(&kept, walk->kept.bytes + walk->kept.size, sizeof kept);
    walk->kept_bytes -= kept_bytes_of(kept.key);
    return kept;
}

/* ---- Walking ---- */

void databases_begin_walk(struct databases *databases)
{
    assert(!databases->walk.active);
    databases->walk = (struct walk){.active = true, .index = databases->moment.index};
    for (struct waste *waste = databases->waste; waste != NULL; waste = waste->next)
        waste->walked.database = KEYSPACE_COUNT; /* it was cleared before */
}

/* Returns whether a keyspace was cleared before the walk came to its end. */
static bool has_unseen_waste(const struct databases *databases)
{
    const struct waste *waste = databases->waste;
    while (waste != NULL && waste->walked.database == KEYSPACE_COUNT)
        waste = waste->next;
    return waste != NULL;
}

/* Visits the keys that are kept. Returns false after `each` has returned false. */
static bool visit_kept(struct walk *walk, bool (*each)(void *context, size_t database, const struct key *key),
                       void *context)
{
    bool more = true;
    while (more && walk->kept.size > 0) {
        struct kept_key kept = take_kept(walk);
        more = each(context, kept.database, kept.key);
        key_free(kept.key);
    }
    return more;
}

/* Visits keys of the database where the cursor is, and moves it. Returns false if the walk has to pause. */
static bool visit_database(struct databases *databases,
                           bool (*each)(void *context, size_t database, const struct key *key), void *context)
{
    struct walk *walk = &databases->walk;
    const struct keyspace *keyspace = &databases->keyspaces[walk->cursor.database];
    struct table_reader reader = {&keyspace->keys, walk->cursor.hash, .prefetch_bytes = WALK_PREFETCH_BYTES};
    uint64_t hash;
    bool more = true;
    void **next = table_read(&reader, &hash);
    for (int steps = 1; next != NULL && more; steps++) {
        struct twins twins = twins_in(next);
        walk->cursor.hash = hash + 1;
        next = table_read(&reader, &hash);
        for (size_t i = 0; i < twins.count; i++) {
            const struct key *key = twins.links[i];
            if (key->version <= walk->index && more)
                more = each(context, keyspace_number(keyspace), key);
            else if (key->version <= walk->index) /* the cursor cannot stay between keys with the same hash */
                walk_keep_key(walk, keyspace_number(keyspace), key_copy(key, key_name(key)));
        }
        more = more && steps < WALK_STEPS_MAX;
    }
    if (next == NULL)
        walk->cursor = (struct cursor){walk->cursor.database + 1, 0};
    return more;
}

bool databases_walk(struct databases *databases, bool (*each)(void *context, size_t database, const struct key *key),
                    void *context)
{
    struct walk *walk = &databases->walk;
    while (visit_kept(walk, each, context)) {
        if (walk->cursor.database < KEYSPACE_COUNT) {
            if (!visit_database(databases, each, context))
                return true;
        } else if (has_unseen_waste(databases)) {
            tidy_free_waste(databases, TIDY_MOST);
            if (walk->kept_bytes == 0)
                return true;
        } else {
            return false;
        }
    }
    return true;
}

void databases_end_walk(struct databases *databases)
{
    while (databases->walk.kept.size > 0)
        key_free(take_kept(&databases->walk).key);
    buffer_fini(&databases->walk.kept);
    databases->walk = (struct walk){.active = false};
}

size_t databases_walk_bytes(const struct databases *databases)
{
    return databases->walk.kept_bytes;
}
