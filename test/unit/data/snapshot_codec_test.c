#include "data/snapshot_codec.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/error.h"
#include "check.h"
#include "data/tidy.h"
#include "data/walk.h"

#define REMOVAL_BYTES 25
#define KEYS_AT       (SNAPSHOT_CODEC_HEAD_BYTES + REMOVAL_BYTES) /* after one removal */

static const struct snapshot_codec_head HEAD = {.wall_offset_us = -55, .feature_level = 2};

static struct databases *databases, *decoded;
static struct keyspace *keyspace; /* that put() adds keys to */
static struct mailraft_buffer bytes;
static struct snapshot_codec_head head;
static struct mailraft_error err;

static void make(void)
{
    databases = databases_new();
    keyspace = databases_at(databases, 0);
}

static void clean(void)
{
    databases_free(databases);
    databases_free(decoded);
    buffer_fini(&bytes);
}

TestSuite(snapshot_codec, .init = make, .fini = clean);

static struct text text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

static void put(const char *name, const char *value, int64_t expiry_ms, uint64_t index)
{
    struct key *key = keyspace_put(keyspace, text(name), text(value), false, index);
    if (expiry_ms != KEY_STAYS)
        keyspace_set_expiry(keyspace, key, expiry_ms, index);
}

static void fill(void)
{
    databases_set_moment(databases, (struct moment){11, 2000999});
    databases_set_secret(databases, (const uint8_t *)"sixteen letters!");
    put("plain", "value", KEY_STAYS, 3);
    put("", "", KEY_STAYS, 4);
    put("soon", "x", 123456, 5);
    put("expired", "y", -7, 6);
    put("latest", "w", KEY_STAYS - 1, 6);
    put("gone", "z", KEY_STAYS, 7);
    keyspace_remove(keyspace, text("gone"));
    keyspace_write(keyspace, text("raw"), 0, text("123"), 9);
    keyspace_write(keyspace, text("large"), 2 * PIECE_BYTES, text("end"), 10);
    keyspace = databases_at(databases, 15);
    put("plain", "other", 4444, 10);
    keyspace = databases_at(databases, 7);
    put("plain", "cleared", 4444, 11);
    keyspace_clear(keyspace);
    databases_tidy(databases, 2);
    keyspace = databases_at(databases, 0);
    put("expired", "again", -7, 11);
}

/* Writes the next portion. Returns whether others follow. */
static bool write_portion(struct snapshot_codec *dump)
{
    struct mailraft_buffer portion = {0};
    bool more;
    cr_assert(snapshot_codec_write(dump, 65536, &portion, &more, &err), "%s", err.message);
    mailraft_buffer_put(&bytes, portion.bytes, portion.size);
    buffer_fini(&portion);
    return more;
}

static void encode(void)
{
    struct snapshot_codec *dump = snapshot_codec_begin(databases, &HEAD);
    while (write_portion(dump))
        ;
    snapshot_codec_end(dump);
}

static bool decode_first(size_t size)
{
    struct load *load = load_begin();
    decoded = NULL;
    if (load_read(load, bytes.bytes, size, &err))
        decoded = load_end(load, &head, &err);
    else
        load_abandon(load);
    return decoded != NULL;
}

static bool decode(void)
{
    return decode_first(bytes.size);
}

/* ---- Writing ---- */

Test(snapshot_codec, a_snapshot_has_the_documented_format)
{
    static const uint8_t key[] = {2, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 9,   0,   0,   0, 0,
                                  0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 'k', 'v', 'v', 4};
    databases_set_moment(databases, (struct moment){9, 1234});
    databases_set_secret(databases, (const uint8_t *)"sixteen letters!");
    put("k", "vv", 5, 8);
    put("k", "vv", 5, 9);
    put("l", "", KEY_STAYS, 7);
    keyspace_remove(keyspace, text("l"));
    encode();
    cr_assert_eq(bytes.size, KEYS_AT + sizeof key);
    cr_assert_arr_eq(bytes.bytes, "KVSN\1\0\0\0", 8);
    cr_assert_eq(bytes_get_u64(bytes.bytes + 8), 9);
    cr_assert_eq(bytes_get_u64(bytes.bytes + 16), 1234);
    cr_assert_eq((int64_t)bytes_get_u64(bytes.bytes + 24), -55);
    cr_assert_arr_eq(bytes.bytes + 32, "\2\0\0\0\1\0\0\0sixteen letters!", 24);
    cr_assert_eq(bytes_get_u64(bytes.bytes + 56), 9);
    cr_assert_eq(bytes_get_u64(bytes.bytes + 64), 0);
    cr_assert_eq(bytes_get_u64(bytes.bytes + 72), 0);
    cr_assert_eq(bytes_get_u64(bytes.bytes + 200), databases_digest(databases));
    cr_assert_eq(bytes.bytes[SNAPSHOT_CODEC_HEAD_BYTES], 1);
    cr_assert_eq(bytes_get_u64(bytes.bytes + SNAPSHOT_CODEC_HEAD_BYTES + 9), 7);
    cr_assert_eq(bytes_get_u64(bytes.bytes + SNAPSHOT_CODEC_HEAD_BYTES + 17), 9);
    cr_assert_arr_eq(bytes.bytes + KEYS_AT, key, sizeof key);
}

Test(snapshot_codec, a_byte_that_changed_in_memory_is_noticed)
{
    fill();
    *(uint8_t *)key_value(keyspace_find(keyspace, text("large"))).bytes ^= 1;
    struct snapshot_codec *dump = snapshot_codec_begin(databases, &HEAD);
    bool more = true, good = true;
    while (good && more) {
        buffer_clear(&bytes);
        good = snapshot_codec_write(dump, 65536, &bytes, &more, &err);
    }
    snapshot_codec_end(dump);
    cr_assert(!good && error_is(&err, &DAMAGED_ERROR));
}

/* ---- While the data change ---- */

#define NAMES 60

static uint64_t state = 1;

/* Returns a pseudo-random number below this one. */
static size_t draw(size_t below)
{
    state = state * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (size_t)(state >> 33) % below;
}

static void change_something(uint64_t index)
{
    char room[2][20];
    struct keyspace *in[2];
    for (int i = 0; i < 2; i++) {
        snprintf(room[i], sizeof room[i], "name %zu", draw(NAMES));
        in[i] = databases_at(databases, draw(3) * 7);
    }
    struct text name = text(room[0]);
    struct key *key = keyspace_find(in[0], name);
    size_t what = draw(100);
    if (what == 0)
        keyspace_clear(in[0]);
    else if (what < 40)
        keyspace_put(in[0], name, text(room[1]), draw(2) == 0, index);
    else if (what < 50)
        keyspace_write(in[0], name, draw(4 * PIECE_BYTES), text("part"), index);
    else if (what < 60)
        keyspace_remove(in[0], name);
    else if (key != NULL && what < 80)
        keyspace_set_expiry(in[0], key, (int64_t)(index + draw(400)), index);
    else if (key != NULL && what < 90)
        keyspace_copy(key, in[1], text(room[1]), index);
    else if (key != NULL && (in[0] != in[1] || strcmp(room[0], room[1]) != 0))
        keyspace_rename(in[0], name, in[1], text(room[1]), index);
}

static void change(int times)
{
    for (int i = 0; i < times; i++) {
        uint64_t index = databases_moment(databases).index + 1;
        databases_set_moment(databases, (struct moment){index, (int64_t)index * 1000});
        databases_tidy(databases, 2 + draw(500));
        change_something(index);
    }
}

Test(snapshot_codec, a_snapshot_shows_the_data_as_they_were_when_it_began, IS_SLOW)
{
    databases_set_secret(databases, (const uint8_t *)"sixteen letters!");
    for (int round = 0; round < CHECK_MANY(50); round++) {
        change(500);
        uint64_t digest = databases_digest(databases);
        size_t size = databases_bytes(databases);
        struct snapshot_codec *dump = snapshot_codec_begin(databases, &HEAD);
        buffer_clear(&bytes);
        do
            change((int)draw(100));
        while (write_portion(dump));
        cr_assert_eq(databases_walk_bytes(databases), 0);
        snapshot_codec_end(dump);
        cr_assert(decode(), "%s", err.message);
        cr_assert_eq(databases_digest_anew(decoded), digest);
        cr_assert_eq(databases_bytes(decoded), size);
        databases_free(decoded);
    }
    decoded = NULL;
}

/* Adds items to the collection of this type, after it has removed some. The key has the name of the type. */
static void change_collection(enum value_type type, size_t count)
{
    static const uint8_t filling[3 * PIECE_BYTES];
    struct text name = text(TYPE_NAMES[type]);
    struct collection collection = databases_collection(databases, type, keyspace_find(keyspace, name));
    if (collection_count(&collection) > 100)
        collection_remove_ranks(&collection, draw(collection_count(&collection) - 100), 100);
    for (size_t i = 0; i < count; i++) {
        char member[64];
        snprintf(member, sizeof member, "%060zu", draw(1000000));
        struct item item = {.order = type == TYPE_ZSET ? order_of_score((double)draw(99)) : 0, .name = text(member)};
        if (type == TYPE_HASH)
            item.value = (struct text){filling, i == 500 ? sizeof filling : 10};
        if (type == TYPE_LIST)
            collection_splice(&collection, draw(collection_count(&collection) + 1), 0, &item);
        else
            collection_put(&collection, item);
    }
    keyspace_put_collection(keyspace, name, &collection, true, databases_moment(databases).index);
    collection_clear(&collection);
}

/* In each round, the keys go away after another portion, and so in the middle of another collection. */
Test(snapshot_codec, large_collections_may_change_and_go_while_they_are_written)
{
    databases_set_secret(databases, (const uint8_t *)"sixteen letters!");
    for (uint64_t round = 0, index = 0; round < 6; round++) {
        databases_set_moment(databases, (struct moment){++index, 0});
        for (enum value_type type = TYPE_LIST; type <= TYPE_ZSET; type++)
            change_collection(type, 3000);
        uint64_t digest = databases_digest(databases), portions = 0;
        size_t size = databases_bytes(databases);
        struct snapshot_codec *dump = snapshot_codec_begin(databases, &HEAD);
        for (buffer_clear(&bytes); write_portion(dump); portions++) {
            databases_set_moment(databases, (struct moment){++index, 0});
            if (portions == 3 * round && round % 2 == 1)
                keyspace_clear(keyspace);
            for (enum value_type type = TYPE_LIST; type <= TYPE_ZSET; type++)
                if (portions < 3 * round)
                    change_collection(type, 20);
                else
                    keyspace_remove(keyspace, text(TYPE_NAMES[type]));
            databases_tidy(databases, 4096);
        }
        snapshot_codec_end(dump);
        cr_assert_gt(portions, 3 * round);
        cr_assert(decode(), "%s", err.message);
        cr_assert_eq(databases_digest_anew(decoded), digest);
        cr_assert_eq(databases_bytes(decoded), size);
        databases_free(decoded);
        decoded = NULL;
    }
    for (int i = 0; i < 1000; i++)
        databases_tidy(databases, 4096);
    cr_assert_eq(databases_tree_bytes(databases), 0);
}

Test(snapshot_codec, a_set_whose_members_have_values_is_refused)
{
    databases_set_secret(databases, (const uint8_t *)"sixteen letters!");
    databases_set_moment(databases, (struct moment){1, 0});
    struct collection set = databases_collection(databases, TYPE_SET, NULL);
    collection_put(&set, (struct item){0, text("member"), text("value")});
    keyspace_put_collection(keyspace, text("set"), &set, true, 1);
    collection_clear(&set);
    encode();
    cr_assert_not(decode());
}

Test(snapshot_codec, neither_a_large_value_nor_many_new_keys_make_a_step_long)
{
    char name[20];
    int portions = 0;
    databases_set_secret(databases, (const uint8_t *)"sixteen letters!");
    keyspace_write(keyspace, text("large"), 20 * PIECE_BYTES, text("end"), 0);
    struct snapshot_codec *dump = snapshot_codec_begin(databases, &HEAD);
    keyspace_write(keyspace, text("large"), 5, text("x"), 1);
    cr_assert_lt(databases_walk_bytes(databases), 3 * PIECE_BYTES);
    for (int i = 0; i < 50000; i++) {
        snprintf(name, sizeof name, "%d", i);
        put(name, name, KEY_STAYS, 1);
    }
    while (write_portion(dump))
        portions++;
    snapshot_codec_end(dump);
    cr_assert_geq(portions, 20 + 10, "the pieces, and empty portions for the new keys");
}

Test(snapshot_codec, what_a_cleared_keyspace_held_is_written_in_portions)
{
    char name[20];
    databases_set_secret(databases, (const uint8_t *)"sixteen letters!");
    for (int i = 0; i < 50000; i++) {
        snprintf(name, sizeof name, "%d", i);
        put(name, name, KEY_STAYS, 0);
    }
    size_t full = databases_bytes(databases);
    uint64_t digest = databases_digest(databases);
    struct snapshot_codec *dump = snapshot_codec_begin(databases, &HEAD);
    databases_set_moment(databases, (struct moment){1, 0});
    keyspace_clear(keyspace);
    do {
        databases_tidy(databases, 4096);
        cr_assert_lt(databases_walk_bytes(databases), full / 2, "most keys wait where they are");
    } while (write_portion(dump));
    snapshot_codec_end(dump);
    cr_assert(decode());
    cr_assert_eq(databases_digest(decoded), digest);
}

/* ---- Reading ---- */

static void assert_equal_key(size_t database, const char *name)
{
    struct key *is = keyspace_find(databases_at(decoded, database), text(name));
    struct key *was = keyspace_find(databases_at(databases, database), text(name));
    cr_assert_not_null(is);
    cr_assert_eq(key_fingerprint(is, true), key_fingerprint(was, true));
}

Test(snapshot_codec, a_snapshot_is_read_as_it_was_written)
{
    fill();
    encode();
    cr_assert(decode());
    cr_assert_eq(head.wall_offset_us, -55);
    cr_assert_eq(head.feature_level, 2);
    cr_assert_arr_eq(databases_secret(decoded), "sixteen letters!", KEYSPACE_SECRET_BYTES);
    cr_assert_eq(keyspace_count(databases_at(decoded, 0)), 7);
    cr_assert_eq(keyspace_expiring(databases_at(decoded, 0)), 3);
    cr_assert_eq(keyspace_count(databases_at(decoded, 15)), 1);
    cr_assert_eq(databases_bytes(decoded), databases_bytes(databases));
    cr_assert_eq(databases_digest(decoded), databases_digest(databases));
    cr_assert_eq(databases_digest_anew(decoded), databases_digest(databases));
    cr_assert_eq(databases_deadline_us(decoded), 2000999);
    cr_assert_null(keyspace_find(databases_at(decoded, 0), text("expired")));
    for (size_t i = 0; i < 6; i++)
        assert_equal_key(0, (const char *[]){"plain", "", "soon", "latest", "raw", "large"}[i]);
    assert_equal_key(15, "plain");
}

Test(snapshot_codec, an_empty_store_has_a_snapshot)
{
    encode();
    cr_assert(decode());
    cr_assert_null(databases_secret(decoded));
    cr_assert_eq(keyspace_count(databases_at(decoded, 0)), 0);
}

/* Only the time, the wall clock and the feature level are not in the digest. The checksums of the file protect them. */
static bool is_found_damaged(void)
{
    struct snapshot_codec *dump = snapshot_codec_begin(databases, &HEAD);
    bool good = true;
    for (bool more = true; good && more; buffer_clear(&bytes))
        good = snapshot_codec_write(dump, 65536, &bytes, &more, &err);
    snapshot_codec_end(dump);
    return !good && error_is(&err, &DAMAGED_ERROR);
}

static void expect_flip_is_found(const void *memory)
{
    uint8_t *byte = (uint8_t *)(uintptr_t)memory;
    *byte ^= 1;
    cr_assert(is_found_damaged());
    *byte ^= 1;
    cr_assert_not(is_found_damaged());
}

static void expect_flips_in_tree_are_found(const struct tree *tree)
{
    for (struct tally seen = {0}; seen.count < tree->tally.count;) {
        struct text leaf = tree_next_leaf(tree, &seen);
        expect_flip_is_found(leaf.bytes + leaf.size - 1);
    }
}

static bool expect_flips_in_key_are_found(void *context, struct key *key)
{
    struct text name = key_name(key);
    const char *name_end = (const char *)name.bytes + name.size;
    (void)context;
    expect_flip_is_found(key); /* it begins with the version */
    if (name.size > 0)
        expect_flip_is_found(name.bytes);
    if (key_expires(key)) /* the expiry follows the name */
        expect_flip_is_found(name_end);
    if (key_trees(key) != NULL) {
        expect_flips_in_tree_are_found(&key_trees(key)->items);
        expect_flips_in_tree_are_found(&key_trees(key)->side);
    } else if (key_type(key) != TYPE_STRING) {
        expect_flip_is_found(key_packed_items(key).bytes + key_packed_items(key).size - 1);
    } else if (key_value_size(key) > 0) {
        expect_flip_is_found(key_value_at(key, key_value_size(key) - 1).bytes);
    }
    return true;
}

/* The scrub relies on this (raft/repair/scrub.h). */
Test(snapshot_codec, writing_finds_a_flipped_bit_in_a_name_a_version_an_expiry_and_any_value)
{
    fill();
    for (size_t count = 2; count <= 200; count *= 100) {
        for (enum value_type type = TYPE_LIST; type <= TYPE_ZSET; type++)
            change_collection(type, count);
        keyspace_walk(keyspace, 0, expect_flips_in_key_are_found, NULL);
    }
}

Test(snapshot_codec, damaged_data_are_refused)
{
    fill();
    encode();
    for (size_t i = 40; i < bytes.size; i += i < 1000 ? 1 : 997) {
        bytes.bytes[i] ^= 0x10;
        cr_assert_not(decode(), "%zu", i);
        cr_assert(error_is(&err, &DAMAGED_ERROR));
        bytes.bytes[i] ^= 0x10;
    }
    cr_assert(decode());
}

Test(snapshot_codec, data_that_are_too_short_or_too_long_are_refused)
{
    fill();
    encode();
    for (size_t cut = 1; cut <= bytes.size; cut += cut < 100 ? 1 : 991)
        cr_assert_not(decode_first(bytes.size - cut), "%zu", cut);
    mailraft_buffer_put(&bytes, "\4", 1);
    cr_assert_not(decode());
}

Test(snapshot_codec, another_version_is_refused_by_its_number)
{
    encode();
    bytes.bytes[4] = 2;
    cr_assert_not(decode());
    cr_assert_not_null(strstr(err.message, "version 2"));
}
