#include "data/key.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "data/fingerprint.h"

#define SIZE_MASK         ((1U << KEY_SIZE_BITS) - 1)
#define MALLOC_HEAD_BYTES 8
#define MALLOC_STEP_BYTES 16
#define LEAF_USED_BYTES   384 /* counted as the average size of a leaf */
#define LEAF_HEAD_BYTES   88  /* counted for each leaf: its head, its share of the tree, and malloc's header */

_Static_assert(sizeof(struct key) == 24, "key_bytes_of() counts this size, and must not change");
_Static_assert(sizeof(struct collection) == 136, "and this one");

/* ---- Layout ---- */

/* Rounds up to where a 64-bit number may follow. */
static size_t align(size_t size)
{
    return (size + sizeof(uint64_t) - 1) & ~(sizeof(uint64_t) - 1);
}

static bool is_large(size_t value_size)
{
    return value_size > PIECE_BYTES;
}

/* Returns how many bytes a value takes in the key itself. */
static size_t held_size(size_t value_size)
{
    return is_large(value_size) ? sizeof(struct pieces *) : value_size;
}

static size_t size_of(size_t name_size, size_t value_size, bool expires)
{
    size_t size = sizeof(struct key) + held_size(value_size) + name_size;
    return expires ? align(size) + sizeof(int64_t) : size;
}

size_t key_bytes_of(size_t name_size, size_t value_size, bool expires)
{
    size_t size = size_of(name_size, value_size, expires) + MALLOC_HEAD_BYTES;
    return (size + MALLOC_STEP_BYTES - 1) / MALLOC_STEP_BYTES * MALLOC_STEP_BYTES +
           (is_large(value_size) ? pieces_memory(value_size) : 0);
}

static bool fits_into_key(const struct collection *collection)
{
    return collection->side.tally.count == 0 && collection->items.tally.bytes <= TREE_LEAF_BYTES;
}

size_t key_value_size_for(const struct collection *collection)
{
    return fits_into_key(collection) ? 1 + collection->items.tally.bytes : sizeof *collection;
}

size_t key_tree_bytes_for(const struct collection *collection)
{
    if (collection == NULL || fits_into_key(collection))
        return 0;
    size_t bytes = collection->items.tally.bytes + collection->side.tally.bytes;
    size_t count = collection->items.tally.count + collection->side.tally.count, leaves = 1 + bytes / LEAF_USED_BYTES;
    return bytes + (leaves < count ? leaves : count) * LEAF_HEAD_BYTES;
}

static struct collection *trees_of(const struct key *key)
{
    assert(key->has_trees);
    return (struct collection *)key->bytes; // NOLINT
}

static struct pieces **pieces_of(const struct key *key)
{
    assert(is_large(key->value_size));
    return (struct pieces **)key->bytes; // NOLINT
}

static int64_t *expiry_of(const struct key *key)
{
    assert(key->expires);
    return (int64_t *)((uint8_t *)key + size_of(key->name_size, key->value_size, true)) - 1; // NOLINT
}

static uint8_t *name_of(struct key *key)
{
    return key->bytes + held_size(key->value_size);
}

/* Copies bytes, which may overlap. `from` may be NULL if there are none; memmove(3) does not allow that. */
static void copy_bytes(uint8_t *to, const uint8_t *from, size_t size)
{
    if (size > 0)
        memmove(to, from, size);
}

/* Returns a key with this name and expiry, and with room for a value of this size. */
static struct key *make(struct text name, size_t value_size, int64_t expiry_ms)
{
    bool expires = expiry_ms != KEY_STAYS;
    assert(name.size <= SIZE_MASK && value_size <= SIZE_MASK);
    struct key *key = memory_resize(NULL, size_of(name.size, value_size, expires));
    *key = (struct key){.name_size = name.size & SIZE_MASK, .value_size = value_size & SIZE_MASK, .expires = expires};
    copy_bytes(name_of(key), name.bytes, name.size);
    if (expires)
        *expiry_of(key) = expiry_ms;
    return key;
}

/* ---- Making ---- */

/* Makes a key like `make`, with its value. */
static struct key *make_with(struct text name, struct text value, int64_t expiry_ms)
{
    struct key *key = make(name, value.size, expiry_ms);
    if (is_large(value.size))
        *pieces_of(key) = pieces_new(value);
    else
        copy_bytes(key->bytes, value.bytes, value.size);
    return key;
}

/* Gives a key the place that another one has in the keyspace, and frees the other one. */
static struct key *replace(struct key *old, struct key *key)
{
    key->next = old->next;
    key->version = old->version;
    key_free(old);
    return key;
}

struct key *key_new(struct text name, struct text value)
{
    return make_with(name, value, KEY_STAYS);
}

struct key *key_restore(struct text name, struct text value, uint64_t version, int64_t expiry_ms, bool raw)
{
    struct key *key = make_with(name, value, expiry_ms);
    key->version = version;
    key->raw = raw;
    return key;
}

struct key *key_new_collection(struct text name, const struct collection *collection, uint64_t version,
                               int64_t expiry_ms)
{
    struct key *key = make(name, key_value_size_for(collection), expiry_ms);
    key->version = version;
    key->packed = fits_into_key(collection);
    key->has_trees = !key->packed;
    if (key->has_trees) {
        *trees_of(key) = collection_copy(collection);
    } else {
        key->bytes[0] = (uint8_t)collection->type;
        tree_flatten(&collection->items, key->bytes + 1);
    }
    return key;
}

struct key *key_copy(const struct key *key, struct text name)
{
    if (key->has_trees)
        return key_new_collection(name, trees_of(key), key->version, key_expiry_ms(key));
    struct key *copy = make(name, key->value_size, key_expiry_ms(key));
    copy->version = key->version;
    copy->raw = key->raw;
    copy->packed = key->packed;
    if (is_large(key->value_size))
        *pieces_of(copy) = pieces_hold(*pieces_of(key));
    else
        copy_bytes(copy->bytes, key->bytes, key->value_size);
    return copy;
}

void key_free(struct key *key)
{
    if (key != NULL && is_large(key->value_size))
        pieces_drop(*pieces_of(key));
    if (key != NULL && key->has_trees)
        collection_clear(trees_of(key));
    memory_free(key);
}

/* ---- Changing ---- */

struct key *key_put(struct key *key, struct text value)
{
    if (value.size != key->value_size || is_large(value.size) || key_type(key) != TYPE_STRING)
        return replace(key, make_with(key_name(key), value, key_expiry_ms(key)));
    copy_bytes(key->bytes, value.bytes, value.size);
    key->raw = false;
    return key;
}

/* Lengthens a value to at most PIECE_BYTES. The new bytes are zero. */
static struct key *lengthen(struct key *key, size_t size)
{
    struct key *longer = make(key_name(key), size, key_expiry_ms(key));
    longer->raw = key->raw;
    copy_bytes(longer->bytes, key->bytes, key->value_size);
    memset(longer->bytes + key->value_size, 0, size - key->value_size);
    return replace(key, longer);
}

static struct key *write(struct key *key, size_t offset, struct text part)
{
    assert(key_type(key) == TYPE_STRING);
    size_t end = offset + part.size, size = end > key->value_size ? end : key->value_size;
    if (is_large(size) && !is_large(key->value_size)) {
        struct key *large = make(key_name(key), size, key_expiry_ms(key));
        *pieces_of(large) = pieces_new(key_value(key));
        large->raw = key->raw;
        key = replace(key, large);
    } else if (!is_large(size) && size > key->value_size) {
        key = lengthen(key, size);
    }
    if (is_large(size)) {
        *pieces_of(key) = pieces_write(*pieces_of(key), offset, part);
        key->value_size = size & SIZE_MASK;
    } else {
        copy_bytes(key->bytes + offset, part.bytes, part.size);
    }
    return key;
}

struct key *key_write(struct key *key, size_t offset, struct text part)
{
    key = write(key, offset, part);
    key->raw = true;
    return key;
}

struct key *key_extend(struct key *key, struct text part)
{
    return write(key, key->value_size, part);
}

struct key *key_set_expiry(struct key *key, int64_t expiry_ms)
{
    bool expires = expiry_ms != KEY_STAYS;
    if (expires != key->expires)
        key = memory_resize(key, size_of(key->name_size, key->value_size, expires));
    key->expires = expires;
    if (expires)
        *expiry_of(key) = expiry_ms;
    return key;
}

/* ---- Looking ---- */

struct text key_name(const struct key *key)
{
    return (struct text){name_of((struct key *)key), key->name_size};
}

enum value_type key_type(const struct key *key)
{
    return key->has_trees ? trees_of(key)->type : key->packed ? (enum value_type)key->bytes[0] : TYPE_STRING;
}

const struct collection *key_trees(const struct key *key)
{
    return key->has_trees ? trees_of(key) : NULL;
}

struct text key_packed_items(const struct key *key)
{
    return key_value_at(key, 1);
}

size_t key_value_size(const struct key *key)
{
    return key->value_size;
}

struct text key_value_at(const struct key *key, size_t offset)
{
    return is_large(key->value_size) ? pieces_at(*pieces_of(key), offset)
                                     : (struct text){key->bytes + offset, key->value_size - offset};
}

struct text key_value(const struct key *key)
{
    return key_value_at(key, 0);
}

uint64_t key_version(const struct key *key)
{
    return key->version;
}

int64_t key_expiry_ms(const struct key *key)
{
    return key->expires ? *expiry_of(key) : KEY_STAYS;
}

bool key_expires(const struct key *key)
{
    return key != NULL && key->expires;
}

bool key_is_raw(const struct key *key)
{
    return key->raw;
}

static uint64_t tree_fingerprint(const struct tree *tree, bool anew)
{
    if (!anew)
        return tree->tally.fingerprint;
    struct tally seen = {0};
    while (seen.count < tree->tally.count)
        tree_next_leaf(tree, &seen);
    return seen.fingerprint;
}

static uint64_t value_fingerprint(const struct key *key, bool anew)
{
    if (key->packed)
        return fingerprint_of_collection(key_type(key), fingerprint_of_value(key_packed_items(key)), 0);
    if (key->has_trees)
        return fingerprint_of_collection(key_type(key), tree_fingerprint(&trees_of(key)->items, anew),
                                         tree_fingerprint(&trees_of(key)->side, anew));
    if (!is_large(key->value_size))
        return fingerprint_of_value(key_value(key));
    if (!anew)
        return pieces_fingerprint(*pieces_of(key));
    uint64_t sum = 0;
    for (size_t i = 0; i * PIECE_BYTES < key->value_size; i++)
        sum += fingerprint_of_piece(key_value_at(key, i * PIECE_BYTES), i);
    return sum;
}

uint64_t key_fingerprint(const struct key *key, bool anew)
{
    return fingerprint_of_key(key_name(key), value_fingerprint(key, anew), key->version, key_expiry_ms(key), key->raw);
}
