#include "data/snapshot_codec.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/error.h"
#include "base/memory.h"
#include "data/fingerprint.h"
#include "data/tidy.h"
#include "data/walk.h"

#define MAGIC           0x4e53564bu /* "KVSN" */
#define VERSION         1
#define CLEARED_AT      72
#define DIGEST_AT       200
#define REMOVAL_BYTES   25
#define KEY_HEAD_BYTES  27
#define LEAF_HEAD_BYTES 6

enum record { REMOVAL = 1, KEY = 2, PIECE = 3, END = 4, LEAF = 5 };
enum { IS_SIDE = 1, IS_LAST = 2 }; /* flags of a leaf */

/* ---- Writing ---- */

struct snapshot_codec {
    struct databases *databases;
    uint8_t head[SNAPSHOT_CODEC_HEAD_BYTES];
    bool head_written;
    struct removal *removals; /* a copy, because later removals replace the oldest ones */
    size_t removal_count, removals_written;

    struct key *large; /* a copy of a key whose value is being written piece by piece; NULL: none */
    size_t large_database, large_written;
    uint64_t large_fingerprint;      /* of the pieces that were written */
    struct tally items, side;        /* of the leaves that were written */
    struct mailraft_buffer *portion; /* the present one, and how many bytes it should have */
    size_t portion_size;
    uint64_t sum; /* the digest of all that was written */
};

static void encode_head(uint8_t bytes[SNAPSHOT_CODEC_HEAD_BYTES], const struct databases *databases,
                        const struct snapshot_codec_head *head)
{
    const uint8_t *secret = databases_secret(databases);
    struct moment moment = databases_moment(databases);
    struct versions versions = databases_versions(databases);
    bytes_put_u32(bytes, MAGIC);
    bytes_put_u32(bytes + 4, VERSION);
    bytes_put_u64(bytes + 8, moment.index);
    bytes_put_u64(bytes + 16, (uint64_t)moment.time_us);
    bytes_put_u64(bytes + 24, (uint64_t)head->wall_offset_us);
    bytes_put_u32(bytes + 32, head->feature_level);
    bytes_put_u32(bytes + 36, secret != NULL);
    if (secret != NULL)
        memcpy(bytes + 40, secret, KEYSPACE_SECRET_BYTES);
    bytes_put_u64(bytes + 56, versions.newest);
    bytes_put_u64(bytes + 64, versions.forgotten);
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        bytes_put_u64(bytes + CLEARED_AT + 8 * i, versions.cleared[i]);
    bytes_put_u64(bytes + DIGEST_AT, databases_digest(databases));
}

struct snapshot_codec *snapshot_codec_begin(struct databases *databases, const struct snapshot_codec_head *head)
{
    struct snapshot_codec *dump = memory_new(sizeof *dump);
    struct versions versions = databases_versions(databases);
    dump->databases = databases;
    encode_head(dump->head, databases, head);
    dump->removal_count = databases_removals(databases);
    dump->removals = memory_new((dump->removal_count + 1) * sizeof *dump->removals);
    for (size_t i = 0; i < dump->removal_count; i++)
        dump->removals[i] = databases_removal(databases, i);
    dump->sum = fingerprint_of_versions(&versions);
    if (databases_secret(databases) != NULL)
        dump->sum += fingerprint_of_secret(databases_secret(databases));
    databases_begin_walk(databases);
    return dump;
}

static bool is_full(const struct snapshot_codec *dump)
{
    return dump->portion->size >= dump->portion_size;
}

static void write_removal(struct snapshot_codec *dump, struct mailraft_buffer *bytes)
{
    const struct removal *removal = &dump->removals[dump->removals_written++];
    uint8_t record[REMOVAL_BYTES] = {REMOVAL};
    bytes_put_u64(record + 1, removal->hash);
    bytes_put_u64(record + 9, removal->version);
    bytes_put_u64(record + 17, removal->index);
    mailraft_buffer_put(bytes, record, sizeof record);
    dump->sum += fingerprint_of_removal(removal);
}

/* Adds a key to the digest. The factor belongs to the formula in fingerprint.h. */
static void count_key(struct snapshot_codec *dump, size_t database, uint64_t fingerprint)
{
    dump->sum += (2 * database + 1) * fingerprint;
}

static void end_large(struct snapshot_codec *dump, uint64_t value_fingerprint)
{
    struct key *key = dump->large;
    count_key(
        dump, dump->large_database,
        fingerprint_of_key(key_name(key), value_fingerprint, key_version(key), key_expiry_ms(key), key_is_raw(key)));
    key_free(key);
    dump->large = NULL;
    dump->items = dump->side = (struct tally){0};
}

static void write_leaf(struct snapshot_codec *dump, struct text leaf, bool is_side, bool is_last)
{
    uint8_t head[LEAF_HEAD_BYTES] = {LEAF, (uint8_t)((is_side ? IS_SIDE : 0) | (is_last ? IS_LAST : 0))};
    bytes_put_u32(head + 2, (uint32_t)leaf.size);
    mailraft_buffer_put(dump->portion, head, sizeof head);
    mailraft_buffer_put(dump->portion, leaf.bytes, leaf.size);
}

/* Writes leaves of dump->large until it is complete, or the portion is full. */
static void write_leaves(struct snapshot_codec *dump)
{
    const struct collection *trees = key_trees(dump->large);
    bool is_last = false;
    while (!is_last && !is_full(dump)) {
        bool is_side = dump->items.count >= trees->items.tally.count;
        struct text leaf =
            is_side ? tree_next_leaf(&trees->side, &dump->side) : tree_next_leaf(&trees->items, &dump->items);
        is_last = dump->items.count >= trees->items.tally.count && dump->side.count >= trees->side.tally.count;
        write_leaf(dump, leaf, is_side, is_last);
    }
    if (is_last)
        end_large(dump, fingerprint_of_collection(trees->type, dump->items.fingerprint, dump->side.fingerprint));
}

/* Writes the record of a key. value, value_size: the first piece of a string, and its whole size. */
static void write_record(struct mailraft_buffer *bytes, size_t database, const struct key *key, struct text value,
                         size_t value_size)
{
    struct text name = key_name(key);
    uint8_t head[KEY_HEAD_BYTES] = {KEY, (uint8_t)database, (uint8_t)(2 * key_type(key) + key_is_raw(key))};
    bytes_put_u32(head + 3, (uint32_t)name.size);
    bytes_put_u32(head + 7, (uint32_t)value_size);
    bytes_put_u64(head + 11, key_version(key));
    bytes_put_u64(head + 19, (uint64_t)key_expiry_ms(key));
    mailraft_buffer_put(bytes, head, sizeof head);
    mailraft_buffer_put(bytes, name.bytes, name.size);
    mailraft_buffer_put(bytes, value.bytes, value.size);
}

static void write_collection(struct snapshot_codec *dump, size_t database, const struct key *key)
{
    write_record(dump->portion, database, key, (struct text){NULL, 0}, 0);
    if (key_trees(key) == NULL) {
        write_leaf(dump, key_packed_items(key), false, true);
        count_key(dump, database, key_fingerprint(key, true));
        return;
    }
    dump->large = key_copy(key, key_name(key));
    dump->large_database = database;
    write_leaves(dump);
}

/* Writes a key. If a string has several pieces, only the first one comes with it, and ends the portion. */
static bool write_key(void *context, size_t database, const struct key *key)
{
    struct snapshot_codec *dump = context;
    if (key_type(key) != TYPE_STRING) {
        write_collection(dump, database, key);
        return !is_full(dump);
    }
    struct text name = key_name(key), value = key_value(key);
    write_record(dump->portion, database, key, value, key_value_size(key));
    if (value.size == key_value_size(key)) {
        count_key(dump, database, key_fingerprint(key, true));
        return !is_full(dump);
    }
    dump->large = key_copy(key, name);
    dump->large_database = database;
    dump->large_written = value.size;
    dump->large_fingerprint = fingerprint_of_piece(value, 0);
    return false;
}

static void write_piece(struct snapshot_codec *dump, struct mailraft_buffer *bytes)
{
    const struct key *key = dump->large;
    struct text piece = key_value_at(key, dump->large_written);
    mailraft_buffer_put(bytes, &(uint8_t){PIECE}, 1);
    mailraft_buffer_put(bytes, piece.bytes, piece.size);
    dump->large_fingerprint += fingerprint_of_piece(piece, dump->large_written / PIECE_BYTES);
    dump->large_written += piece.size;
    if (dump->large_written == key_value_size(key))
        end_large(dump, dump->large_fingerprint);
}

bool snapshot_codec_write(struct snapshot_codec *dump, size_t size, struct mailraft_buffer *bytes, bool *more,
                          struct mailraft_error *err)
{
    dump->portion = bytes;
    dump->portion_size = size;
    *more = true;
    if (!dump->head_written)
        mailraft_buffer_put(bytes, dump->head, sizeof dump->head);
    dump->head_written = true;
    while (!is_full(dump) && dump->removals_written < dump->removal_count)
        write_removal(dump, bytes);
    if (dump->large != NULL && key_trees(dump->large) != NULL)
        write_leaves(dump);
    else if (dump->large != NULL && !is_full(dump))
        write_piece(dump, bytes);
    if (is_full(dump) || dump->large != NULL || databases_walk(dump->databases, write_key, dump))
        return true;
    mailraft_buffer_put(bytes, &(uint8_t){END}, 1);
    *more = false;
    return dump->sum == bytes_get_u64(dump->head + DIGEST_AT) ||
           error_raise(err, &DAMAGED_ERROR, "The data differ from their digest, so this machine's memory is damaged");
}

void snapshot_codec_end(struct snapshot_codec *dump)
{
    databases_end_walk(dump->databases);
    key_free(dump->large);
    memory_free(dump->removals);
    memory_free(dump);
}

/* ---- Reading ---- */

#define WHOLE_BYTES_MAX (256 * 1024) /* see load_pass_portions() */

struct load {
    struct databases *databases;
    uint8_t head[SNAPSHOT_CODEC_HEAD_BYTES];
    bool head_read, complete;
    struct key *large; /* a key whose value is not complete; NULL: none */
    size_t large_database, large_size;
    struct collection leaves; /* that were read for this key; TYPE_STRING: it has pieces instead */
    void (*see)(void *context, const struct loaded_key *key); /* NULL: the keys are kept */
    void *context;
    bool passes_portions;
    enum { GATHERING, COUNTING, PASSING } stage; /* of `large` */
    struct value_portion portion;                /* valid unless the stage is GATHERING */
    size_t passed_bytes;                         /* of a string */
};

/* The part of a portion that is still to be read. */
struct rest {
    const uint8_t *bytes;
    size_t size;
};

/* Returns the next bytes, or NULL if there are not as many. */
static const uint8_t *take(struct rest *rest, size_t size)
{
    const uint8_t *bytes = rest->bytes;
    if (size > rest->size)
        return NULL;
    rest->bytes += size;
    rest->size -= size;
    return bytes;
}

struct load *load_begin(void)
{
    struct load *load = memory_new(sizeof *load);
    load->databases = databases_new();
    load->leaves = databases_collection(load->databases, TYPE_STRING, NULL);
    return load;
}

void load_pass_keys(struct load *load, void (*see)(void *context, const struct loaded_key *key), void *context)
{
    load->see = see;
    load->context = context;
}

void load_pass_portions(struct load *load)
{
    load->passes_portions = true;
}

bool load_looks_ahead(const struct load *load)
{
    return load->stage == COUNTING;
}

size_t load_bytes(const struct load *load)
{
    return databases_bytes(load->databases);
}

size_t load_held_bytes(const struct load *load)
{
    return load->leaves.forest->bytes + (load->large != NULL ? key_value_size(load->large) : 0);
}

static bool read_head(struct load *load, struct rest *rest, struct mailraft_error *err)
{
    const uint8_t *bytes = take(rest, SNAPSHOT_CODEC_HEAD_BYTES);
    if (bytes == NULL || bytes_get_u32(bytes) != MAGIC)
        return error_raise(err, &DAMAGED_ERROR,
                           "The data belong to another state machine, because they lack the store's head");
    if (bytes_get_u32(bytes + 4) != VERSION)
        return error_raise(err, &DAMAGED_ERROR,
                           "The store's data have format version %" PRIu32 ", but this mailraft reads only %d",
                           bytes_get_u32(bytes + 4), VERSION);
    memcpy(load->head, bytes, SNAPSHOT_CODEC_HEAD_BYTES);
    if (bytes_get_u32(bytes + 36) != 0)
        databases_set_secret(load->databases, bytes + 40);
    load->head_read = true;
    return true;
}

static bool read_removal(struct load *load, struct rest *rest)
{
    const uint8_t *bytes = take(rest, REMOVAL_BYTES - 1);
    if (bytes != NULL)
        databases_add_removal(load->databases, (struct removal){bytes_get_u64(bytes), bytes_get_u64(bytes + 8),
                                                                bytes_get_u64(bytes + 16)});
    return bytes != NULL;
}

/* Returns how many bytes of a value are in its next record. */
static size_t next_piece(size_t size, size_t read)
{
    return size - read < PIECE_BYTES ? size - read : PIECE_BYTES;
}

static void show(const struct load *load, const struct key *key, const struct value_portion *portion)
{
    load->see(load->context, &(struct loaded_key){load->databases, load->large_database, key,
                                                  (int64_t)bytes_get_u64(load->head + 24), portion});
}

/* Begins to pass the present value in portions, if it is large. */
static void begin_portions(struct load *load, size_t count, size_t bytes)
{
    if (!load->passes_portions || load->large_database >= DATABASE_COUNT || bytes <= WHOLE_BYTES_MAX)
        return;
    load->stage = load->leaves.type == TYPE_STRING ? PASSING : COUNTING;
    load->portion = (struct value_portion){&load->leaves, .count = count, .bytes = bytes, .is_first = true};
    load->passed_bytes = 0;
}

static bool pass_portion(struct load *load, struct text piece, bool is_last)
{
    load->portion.piece = piece;
    load->portion.is_last = is_last;
    show(load, load->large, &load->portion);
    load->portion.is_first = false;
    load->passed_bytes += piece.size;
    tree_drop(load->leaves.forest, &load->leaves.items);
    if (is_last) {
        collection_clear(&load->leaves);
        key_free(load->large);
        load->large = NULL;
        load->stage = GATHERING;
    }
    databases_limit_waste(load->databases, 0);
    return true;
}

/* Adds the key to its keyspace if its value is complete. Returns false if there is one of that name. */
static bool add_when_complete(struct load *load)
{
    if (key_value_size(load->large) < load->large_size)
        return true;
    struct key *key = load->large;
    load->large = NULL;
    if (load->see == NULL)
        return keyspace_add(databases_at(load->databases, load->large_database), key);
    show(load, key, NULL);
    key_free(key);
    databases_limit_waste(load->databases, 0);
    return true;
}

static bool read_key(struct load *load, struct rest *rest)
{
    const uint8_t *head = take(rest, KEY_HEAD_BYTES - 1);
    if (head == NULL || head[0] >= KEYSPACE_COUNT || head[1] / 2 >= TYPE_COUNT ||
        databases_secret(load->databases) == NULL)
        return false;
    struct text name = {.size = bytes_get_u32(head + 2)};
    load->large_size = bytes_get_u32(head + 6);
    uint64_t version = bytes_get_u64(head + 10), newest = bytes_get_u64(load->head + 8);
    if (name.size > KEYSPACE_VALUE_MAX || load->large_size > KEYSPACE_VALUE_MAX || version > newest ||
        version > KEY_VERSION_MAX)
        return false;
    struct text value = {.size = next_piece(load->large_size, 0)};
    name.bytes = take(rest, name.size);
    value.bytes = take(rest, value.size);
    if (name.bytes == NULL || value.bytes == NULL)
        return false;
    load->large = key_restore(name, value, version, (int64_t)bytes_get_u64(head + 18), head[1] != 0);
    load->large_database = head[0];
    load->leaves.type = (enum value_type)(head[1] / 2);
    if (load->leaves.type != TYPE_STRING)
        return load->large_size == 0 && head[1] % 2 == 0;
    begin_portions(load, load->large_size, load->large_size);
    return load->stage == PASSING ? pass_portion(load, value, false) : add_when_complete(load);
}

/* Returns whether an item has a value, from this rank on. The members of a set must have none. */
static bool has_values(const struct tree *tree, size_t rank)
{
    struct tree_reader reader = {.tree = tree};
    while (rank < tree->tally.count && tree_read(&reader, rank).value.size == 0)
        rank++;
    return rank < tree->tally.count;
}

/* Counts the items of a leaf. The side tree is kept, except that of a sorted set, which only repeats the items. */
static void count_leaf(struct load *load, struct text leaf, bool is_side)
{
    struct tree items = {.root = NULL};
    if (!is_side || load->leaves.type != TYPE_ZSET)
        tree_append_leaf(load->leaves.forest, is_side ? &load->leaves.side : &items, leaf);
    load->portion.count += items.tally.count;
    load->portion.bytes += items.tally.bytes;
    tree_drop(load->leaves.forest, &items);
    databases_limit_waste(load->databases, 0);
}

static bool read_leaf(struct load *load, struct rest *rest)
{
    const uint8_t *head = take(rest, LEAF_HEAD_BYTES - 1);
    if (head == NULL || head[0] > (IS_SIDE | IS_LAST))
        return false;
    struct text leaf = {.size = bytes_get_u32(head + 1)};
    leaf.bytes = take(rest, leaf.size);
    if (leaf.bytes == NULL || !tree_is_leaf(leaf))
        return false;
    bool is_side = (head[0] & IS_SIDE) != 0, is_last = (head[0] & IS_LAST) != 0;
    if (load->stage == COUNTING) {
        count_leaf(load, leaf, is_side);
        load->stage = is_last ? PASSING : COUNTING;
        rest->size = is_last ? 0 : rest->size; /* what follows the key is read in its turn */
        return true;
    }
    struct collection *leaves = &load->leaves;
    size_t count = collection_count(leaves);
    if (!is_side || load->stage == GATHERING)
        tree_append_leaf(leaves->forest, is_side ? &leaves->side : &leaves->items, leaf);
    if (leaves->type == TYPE_SET && has_values(&leaves->items, count))
        return false;
    if (!is_last)
        return true;
    if (load->stage == PASSING)
        return pass_portion(load, (struct text){NULL, 0}, true);
    struct key *bare = load->large;
    load->large = key_new_collection(key_name(bare), leaves, key_version(bare), key_expiry_ms(bare));
    key_free(bare);
    collection_clear(leaves);
    return add_when_complete(load);
}

static bool read_piece(struct load *load, struct rest *rest)
{
    size_t read = load->stage == PASSING ? load->passed_bytes : key_value_size(load->large);
    size_t size = next_piece(load->large_size, read);
    const uint8_t *bytes = take(rest, size);
    if (bytes == NULL)
        return false;
    if (load->stage == PASSING)
        return pass_portion(load, (struct text){bytes, size}, read + size == load->large_size);
    load->large = key_extend(load->large, (struct text){bytes, size});
    return add_when_complete(load);
}

/* Reads the next record. Returns false if it is not valid here. */
static bool read_record(struct load *load, struct rest *rest)
{
    enum record kind = (enum record) * take(rest, 1);
    if (load->complete || (load->large != NULL) != (kind == PIECE || kind == LEAF))
        return false;
    switch (kind) {
    case REMOVAL:
        return read_removal(load, rest);
    case KEY:
        return read_key(load, rest);
    case PIECE:
        return load->leaves.type == TYPE_STRING && read_piece(load, rest);
    case LEAF:
        return load->leaves.type != TYPE_STRING && read_leaf(load, rest);
    case END:
        load->complete = true;
        return true;
    }
    return false;
}

bool load_read(struct load *load, const uint8_t *bytes, size_t size, struct mailraft_error *err)
{
    struct rest rest = {bytes, size};
    if (!load->head_read && !read_head(load, &rest, err))
        return false;
    while (rest.size > 0) {
        size_t at = size - rest.size;
        if (!read_record(load, &rest))
            return error_raise(err, &DAMAGED_ERROR, "The store's data have an invalid record at byte %zu of a portion",
                               at);
    }
    if (load->stage == GATHERING)
        begin_portions(load, load->leaves.items.tally.count, load->leaves.items.tally.bytes);
    return load->stage != PASSING || load->leaves.type == TYPE_STRING ||
           pass_portion(load, (struct text){NULL, 0}, false);
}

struct databases *load_end(struct load *load, struct snapshot_codec_head *head, struct mailraft_error *err)
{
    struct databases *databases = load->databases;
    const uint8_t *bytes = load->head;
    struct versions versions = {.newest = bytes_get_u64(bytes + 56), .forgotten = bytes_get_u64(bytes + 64)};
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        versions.cleared[i] = bytes_get_u64(bytes + CLEARED_AT + 8 * i);
    databases_set_versions(databases, &versions); /* not earlier, because removals change them */
    databases_set_moment(databases, (struct moment){bytes_get_u64(bytes + 8), (int64_t)bytes_get_u64(bytes + 16)});
    *head = (struct snapshot_codec_head){(int64_t)bytes_get_u64(bytes + 24), bytes_get_u32(bytes + 32)};
    if (!load->complete)
        error_raise(err, &DAMAGED_ERROR, "The store's data are not complete");
    else if (load->see == NULL && databases_digest(databases) != bytes_get_u64(bytes + DIGEST_AT))
        error_raise(err, &DAMAGED_ERROR, "The store's data have the digest %016" PRIx64 " instead of %016" PRIx64,
                    databases_digest(databases), bytes_get_u64(bytes + DIGEST_AT));
    else
        load->databases = NULL;
    bool good = load->databases == NULL;
    load_abandon(load);
    return good ? databases : NULL;
}

void load_abandon(struct load *load)
{
    if (load == NULL)
        return;
    key_free(load->large);
    collection_clear(&load->leaves);
    databases_free(load->databases);
    memory_free(load);
}
