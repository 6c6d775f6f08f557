#include "store/types/lookup.h"

#include <string.h>

#include "base/bytes.h"

#define SLOT_COUNT  (2 * COLLECTION_SMALL_MAX)
#define ASKED_LEAST 4 /* members; fewer do not pay for the table */
#define WALK_FACTOR 8 /* finding a member by its hash takes as long as passing this many */

struct lookup {
    struct tree_reader reader;
    bool is_hashed;
    size_t rank;               /* of a hashed set: the members before it come before the last one that was asked for */
    uint8_t slots[SLOT_COUNT]; /* of a small set: a position in `names` + 1; 0: free */
    struct text names[];
};

/* The hash has no secret, because the worst collisions are no slower than a search from end to end. */
static uint8_t *find_slot(struct lookup *lookup, struct text name)
{
    size_t i = bytes_checksum(name.bytes, name.size) % SLOT_COUNT;
    while (lookup->slots[i] != 0 && !text_equals(lookup->names[lookup->slots[i] - 1], name))
        i = (i + 1) % SLOT_COUNT;
    return &lookup->slots[i];
}

struct lookup *lookup_new(const struct collection *set, const struct collection *asked)
{
    size_t count = collection_count(set);
    bool is_hashed = collection_by_hash(set) != NULL;
    bool may_walk = collection_by_hash(asked) == &asked->items && count / WALK_FACTOR <= collection_count(asked);
    if (set->type != TYPE_SET || collection_count(asked) < ASKED_LEAST ||
        (is_hashed ? !may_walk : count > COLLECTION_SMALL_MAX))
        return NULL;
    struct lookup *lookup = memory_new(sizeof *lookup + (is_hashed ? 0 : count) * sizeof *lookup->names);
    lookup->reader.tree = &set->items;
    lookup->is_hashed = is_hashed;
    for (size_t i = 0; !is_hashed && i < count; i++) {
        lookup->names[i] = tree_read(&lookup->reader, i).name;
        *find_slot(lookup, lookup->names[i]) = (uint8_t)(i + 1);
    }
    return lookup;
}

bool lookup_has(struct lookup *lookup, struct item member)
{
    if (!lookup->is_hashed)
        return *find_slot(lookup, member.name) != 0;
    for (; lookup->rank < lookup->reader.tree->tally.count; lookup->rank++) {
        struct item next = tree_read(&lookup->reader, lookup->rank);
        int difference = next.order == member.order  ? text_compare(next.name, member.name)
                         : next.order > member.order ? 1
                                                     : -1;
        if (difference >= 0)
            return difference == 0;
    }
    return false;
}
