#include "data/defrag.h"

#include <assert.h>

#include "data/keyspace_state.h"

/* Moves the next pieces of a key's trees. Returns false if none are left. *rank: counts the items of both trees. */
static bool move_trees(struct key *key, size_t *rank, memory_mover *move)
{
    struct collection *trees = (struct collection *)key_trees(key);
    if (trees == NULL)
        return false;
    size_t count = trees->items.tally.count;
    if (*rank < count)
        *rank = tree_move(&trees->items, *rank, move);
    else
        *rank = count + tree_move(&trees->side, *rank - count, move);
    return *rank < count + trees->side.tally.count;
}

/* Moves the next key, or a part of its trees. Returns false behind the last key. Of twins, only the first one moves. */
static bool move_key(struct table *keys, struct defrag *at, memory_mover *move)
{
    struct twins twins = twins_in(table_first(keys, &at->hash));
    if (twins.count == 0)
        return false;
    if (move_trees(twins.links[0], &at->rank, move))
        return true;
    twins.links[0] = move(twins.links[0]);
    at->rank = 0;
    return ++at->hash != 0;
}

static bool move_next(struct keyspace *keyspace, struct defrag *at, memory_mover *move)
{
    if (at->part == DEFRAG_KEYS)
        return move_key(&keyspace->keys, at, move);
    if (at->part == DEFRAG_TABLE)
        return table_move(&keyspace->keys, &at->hash, move);
    return dues_move(at->part == DEFRAG_DUES ? &keyspace->dues : &keyspace->field_dues, &at->time_ms, &at->hash, move);
}

bool databases_defragment(struct databases *databases, memory_mover *move)
{
    struct defrag *at = &databases->defrag;
    assert(databases->journal == NULL);
    if (move_next(&databases->keyspaces[at->database], at, move))
        return true;
    if (at->part != DEFRAG_FIELD_DUES)
        *at = (struct defrag){.database = at->database, .part = at->part + 1};
    else
        *at = (struct defrag){.database = (at->database + 1) % KEYSPACE_COUNT};
    return at->database != 0 || at->part != DEFRAG_KEYS;
}
