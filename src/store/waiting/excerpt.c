#include "store/waiting/excerpt.h"

#include "base/bytes.h"
#include "store/types/xentry.h"
#include "store/waiting/waiters.h"

#define KEPT_MS     60000
#define SERIAL_STEP (UINT64_C(1) << 48) /* between the serial numbers of one entry; the first is its index */

static struct text name_of(const struct excerpt *excerpt)
{
    return (struct text){excerpt->name.bytes, excerpt->name.size};
}

/* Saves an excerpt, or removes it if it has no readers. Clears the copy. Returns the key, or NULL if it was removed. */
static struct key *put(const struct store_call *call, struct text name, struct collection *entries, uint64_t readers)
{
    size_t needless = entries->side.tally.count - xentry_shape_count(entries);
    tree_splice(entries->forest, &entries->side, 0, needless, &(struct item){.order = readers});
    if (readers == 0)
        collection_clear(entries);
    struct key *key = keyspace_put_collection(waiters_keyspace(call), name, entries, true, call->index);
    collection_clear(entries);
    return key;
}

/* The effects of a trial can make several excerpts of one stream in one entry. */
void excerpt_name(struct excerpt *excerpt, const struct store_call *call)
{
    uint64_t serial = call->index;
    do {
        bytes_put_u64(excerpt->name.bytes + sizeof(uint64_t), serial);
        serial += SERIAL_STEP;
    } while (keyspace_find(waiters_keyspace(call), name_of(excerpt)) != NULL);
}

void excerpt_add_reader(struct excerpt *excerpt, size_t first, size_t end)
{
    if (excerpt->readers++ == 0 || first < excerpt->first)
        excerpt->first = first;
    if (end > excerpt->end)
        excerpt->end = end;
}

void excerpt_keep(const struct excerpt *excerpt, const struct store_call *call, const struct key *stream)
{
    struct collection entries = databases_collection(call->databases, TYPE_STREAM, stream);
    collection_splice(&entries, excerpt->end, collection_count(&entries) - excerpt->end, NULL);
    collection_splice(&entries, 0, excerpt->first, NULL);
    struct key *key = put(call, name_of(excerpt), &entries, excerpt->readers);
    keyspace_set_expiry(waiters_keyspace(call), key, call->time_us / 1000 + KEPT_MS, call->index);
}

struct collection excerpt_get(const struct store_call *call, struct text name)
{
    const struct key *key = name.size > 0 ? keyspace_find(waiters_keyspace(call), name) : NULL;
    return databases_collection(call->databases, TYPE_STREAM, key);
}

void excerpt_release(const struct store_call *call, struct text name)
{
    struct collection entries = excerpt_get(call, name);
    if (!collection_is_empty(&entries))
        put(call, name, &entries, tree_at(&entries.side, 0).order - 1);
}
