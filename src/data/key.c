#include "data/key.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memory.h"
#include "data/fingerprint.h"

#define NARROW_SIZE_MAX   127 /* a key with a larger name or value is wide */
#define NEAR_EXPIRY_BYTES 6   /* enough for the next 8,000 years */

static_assert(sizeof(struct collection) > NARROW_SIZE_MAX, "only the value of a wide key is aligned");

/* ---- Layout ---- */

static bool is_large(size_t value_size)
{
    return value_size > PIECE_BYTES;
}

/* Returns how many bytes a value takes in the key itself. */
static size_t held_size(size_t value_size)
{
    return is_large(value_size) ? sizeof(struct pieces *) : value_size;
}

static bool needs_width(size_t name_size, size_t value_size)
{
    return name_size > NARROW_SIZE_MAX || value_size > NARROW_SIZE_MAX;
}

static size_t expiry_size_for(int64_t expiry_ms)
{
    if (expiry_ms == KEY_STAYS)
        return 0;
    return (uint64_t)expiry_ms >> 8 * NEAR_EXPIRY_BYTES == 0 ? NEAR_EXPIRY_BYTES : sizeof expiry_ms;
}

static size_t size_of(size_t name_size, size_t value_size, size_t expiry_size)
{
    size_t sizes = 2 * (needs_width(name_size, value_size) ? sizeof(uint32_t) : sizeof(uint8_t));
    return sizeof(struct key) + sizes + held_size(value_size) + name_size + expiry_size;
}

bool key_would_pack(const struct collection *collection)
{
    return collection->side.tally.count == 0 && collection->items.tally.bytes <= TREE_LEAF_BYTES;
}

size_t key_value_size_for(const struct collection *collection)
{
    return key_would_pack(collection) ? 1 + collection->items.tally.bytes : sizeof *collection;
}

static size_t name_size_of(const struct key *key)
{
    return key->is_wide ? bytes_get_u32(key->bytes) : key->bytes[0];
}

size_t key_value_size(const struct key *key)
{
    return key->is_wide ? bytes_get_u32(key->bytes + sizeof(uint32_t)) : key->bytes[1];
}

static void set_sizes(struct key *key, size_t name_size, size_t value_size)
{
    assert(name_size <= UINT32_MAX && value_size <= UINT32_MAX);
    if (key->is_wide) {
        bytes_put_u32(key->bytes, (uint32_t)name_size);
        bytes_put_u32(key->bytes + sizeof(uint32_t), (uint32_t)value_size);
    } else {
        key->bytes[0] = (uint8_t)name_size;
        key->bytes[1] = (uint8_t)value_size;
    }
}

static uint8_t *value_of(const struct key *key)
{
    return (uint8_t *)key->bytes + 2 * (key->is_wide ? sizeof(uint32_t) : sizeof(uint8_t));
}

static struct collection *trees_of(const struct key *key)
{
    assert(key->has_trees);
    return (void *)value_of(key);
}

static struct pieces **pieces_of(const struct key *key)
{
    assert(is_large(key_value_size(key)));
    return (void *)value_of(key);
}

static uint8_t *name_of(const struct key *key)
{
    return value_of(key) + held_size(key_value_size(key));
}

static uint8_t *expiry_of(const struct key *key)
{
    return name_of(key) + name_size_of(key);
}

/* Writes the lowest bytes of an expiry. The key must have room for them. */
static void put_expiry(struct key *key, int64_t expiry_ms)
{
    uint8_t bytes[sizeof expiry_ms];
    bytes_put_u64(bytes, (uint64_t)expiry_ms);
    key->expiry_size = expiry_size_for(expiry_ms) & 0xf;
    if (key_expires(key))
        memcpy(expiry_of(key), bytes, key->expiry_size);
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
    struct key *key = memory_resize(NULL, size_of(name.size, value_size, expiry_size_for(expiry_ms)));
    *key = (struct key){.is_wide = needs_width(name.size, value_size)};
    set_sizes(key, name.size, value_size);
    copy_bytes(name_of(key), name.bytes, name.size);
    put_expiry(key, expiry_ms);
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
        copy_bytes(value_of(key), value.bytes, value.size);
    return key;
}

/* Gives a key the version of another one, and frees the other one. */
static struct key *replace(struct key *old, struct key *key)
{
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
    key_set_version(key, version);
    key->raw = raw;
    return key;
}

struct key *key_new_collection(struct text name, const struct collection *collection, uint64_t version,
                               int64_t expiry_ms)
{
    struct key *key = make(name, key_value_size_for(collection), expiry_ms);
    key_set_version(key, version);
    key->packed = key_would_pack(collection);
    key->has_trees = !key->packed;
    if (key->has_trees) {
        *trees_of(key) = collection_copy(collection);
    } else {
        value_of(key)[0] = (uint8_t)collection->type;
        tree_flatten(&collection->items, value_of(key) + 1);
    }
    return key;
}

struct key *key_copy(const struct key *key, struct text name)
{
    if (key->has_trees)
        return key_new_collection(name, trees_of(key), key->version, key_expiry_ms(key));
    struct key *copy = make(name, key_value_size(key), key_expiry_ms(key));
    copy->version = key->version;
    copy->raw = key->raw;
    copy->packed = key->packed;
    if (is_large(key_value_size(key)))
        *pieces_of(copy) = pieces_hold(*pieces_of(key));
    else
        copy_bytes(value_of(copy), value_of(key), key_value_size(key));
    return copy;
}

void key_free(struct key *key)
{
    if (key != NULL && is_large(key_value_size(key)))
        pieces_drop(*pieces_of(key));
    if (key != NULL && key->has_trees)
        collection_clear(trees_of(key));
    memory_free(key);
}

/* ---- Changing ---- */

struct key *key_put(struct key *key, struct text value)
{
    if (value.size != key_value_size(key) || is_large(value.size) || key_type(key) != TYPE_STRING)
        return replace(key, make_with(key_name(key), value, key_expiry_ms(key)));
    copy_bytes(value_of(key), value.bytes, value.size);
    key->raw = false;
    return key;
}

/* Lengthens a value to at most PIECE_BYTES. The new bytes are zero. */
static struct key *lengthen(struct key *key, size_t size)
{
    struct key *longer = make(key_name(key), size, key_expiry_ms(key));
    longer->raw = key->raw;
    copy_bytes(value_of(longer), value_of(key), key_value_size(key));
    memset(value_of(longer) + key_value_size(key), 0, size - key_value_size(key));
    return replace(key, longer);
}

static struct key *write(struct key *key, size_t offset, struct text part)
{
    assert(key_type(key) == TYPE_STRING);
    size_t end = offset + part.size, size = end > key_value_size(key) ? end : key_value_size(key);
    if (is_large(size) && !is_large(key_value_size(key))) {
        struct key *large = make(key_name(key), size, key_expiry_ms(key));
        *pieces_of(large) = pieces_new(key_value(key));
        large->raw = key->raw;
        key = replace(key, large);
    } else if (!is_large(size) && size > key_value_size(key)) {
        key = lengthen(key, size);
    }
    if (is_large(size)) {
        *pieces_of(key) = pieces_write(*pieces_of(key), offset, part);
        set_sizes(key, name_size_of(key), size);
    } else {
        copy_bytes(value_of(key) + offset, part.bytes, part.size);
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
    return write(key, key_value_size(key), part);
}

struct key *key_set_expiry(struct key *key, int64_t expiry_ms)
{
    if (expiry_size_for(expiry_ms) != key->expiry_size)
        key = memory_resize(key, size_of(name_size_of(key), key_value_size(key), expiry_size_for(expiry_ms)));
    put_expiry(key, expiry_ms);
    return key;
}

void key_set_version(struct key *key, uint64_t version)
{
    assert(version <= KEY_VERSION_MAX);
    key->version = version & KEY_VERSION_MAX;
}

/* ---- Looking ---- */

struct text key_name(const struct key *key)
{
    return (struct text){name_of(key), name_size_of(key)};
}

enum value_type key_type(const struct key *key)
{
    return key->has_trees ? trees_of(key)->type : key->packed ? (enum value_type)value_of(key)[0] : TYPE_STRING;
}

const struct collection *key_trees(const struct key *key)
{
    return key->has_trees ? trees_of(key) : NULL;
}

struct text key_packed_items(const struct key *key)
{
    return key_value_at(key, 1);
}

struct text key_value_at(const struct key *key, size_t offset)
{
    return is_large(key_value_size(key)) ? pieces_at(*pieces_of(key), offset)
                                         : (struct text){value_of(key) + offset, key_value_size(key) - offset};
}

struct text key_value(const struct key *key)
{
    return key_value_at(key, 0);
}

uint64_t key_version(const struct key *key)
{
    return key->version;
}

/* Reads the last 8 bytes of the key, and drops those that lie in front of the expiry. */
int64_t key_expiry_ms(const struct key *key)
{
    if (key->expiry_size == 0)
        return KEY_STAYS;
    size_t dropped = sizeof(int64_t) - key->expiry_size;
    return (int64_t)(bytes_get_u64(expiry_of(key) - dropped) >> 8 * dropped);
}

bool key_expires(const struct key *key)
{
    return key != NULL && key->expiry_size != 0;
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
    if (!is_large(key_value_size(key)))
        return fingerprint_of_value(key_value(key));
    if (!anew)
        return pieces_fingerprint(*pieces_of(key));
    uint64_t sum = 0;
    for (size_t i = 0; i * PIECE_BYTES < key_value_size(key); i++)
        sum += fingerprint_of_piece(key_value_at(key, i * PIECE_BYTES), i);
    return sum;
}

uint64_t key_fingerprint(const struct key *key, bool anew)
{
    return fingerprint_of_key(key_name(key), value_fingerprint(key, anew), key->version, key_expiry_ms(key), key->raw);
}
