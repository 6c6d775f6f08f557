#include "data/keyspace.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "check.h"
#include "data/fingerprint.h"
#include "data/table.h"
#include "data/tidy.h"
#include "mailraft/machine.h"
#include "unit/lib/bare_store.h"

static const uint8_t SECRET[KEYSPACE_SECRET_BYTES] = "sixteen letters";

static struct databases *databases;
static struct keyspace *keyspace;        /* database 0 */
static thread_local size_t hashed_bytes; /* by XXH3_64bits() */

/* Replaces libxxhash's function, to count. */
XXH64_hash_t XXH3_64bits(const void *bytes, size_t size)
{
    hashed_bytes += size;
    return XXH3_64bits_withSeed(bytes, size, 0);
}

static void open_keyspace(void)
{
    bare_hash_mask = 0;
    databases = databases_new();
    databases_set_secret(databases, SECRET);
    keyspace = databases_at(databases, 0);
}

static void close_keyspace(void)
{
    databases_free(databases);
    bare_hash_mask = 0;
}

TestSuite(keyspace, .init = open_keyspace, .fini = close_keyspace);

static struct text text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

static struct key *put(const char *name, const char *value, uint64_t index)
{
    return keyspace_put(keyspace, text(name), text(value), false, index);
}

static struct key *write_at(const char *name, size_t offset, const char *part, uint64_t index)
{
    return keyspace_write(keyspace, text(name), offset, text(part), index);
}

static struct key *find(const char *name)
{
    return keyspace_find(keyspace, text(name));
}

/* Returns whether a key has this value, which may have several pieces. */
static bool has_value(const struct key *key, struct text value)
{
    size_t at = 0;
    while (at < value.size && key_value_size(key) == value.size) {
        struct text piece = key_value_at(key, at);
        if (memcmp(piece.bytes, value.bytes + at, piece.size) != 0)
            return false;
        at += piece.size;
    }
    return key_value_size(key) == value.size;
}

static void assert_value(const char *name, const char *value)
{
    struct key *key = find(name);
    cr_assert_not_null(key, "%s", name);
    cr_assert(text_equals(key_name(key), text(name)));
    cr_assert(text_equals(key_value(key), text(value)), "%s", name);
}

static void expire_at(const char *name, int64_t expiry_ms)
{
    keyspace_set_expiry(keyspace, find(name), expiry_ms, 1);
}

static void set_moment(int64_t time_ms, uint64_t index)
{
    databases_set_moment(databases, (struct moment){index, time_ms * 1000});
}

/* Lets the next entry tell this time, and frees all that is gone. */
static void pass_until(int64_t time_ms)
{
    set_moment(time_ms, databases_moment(databases).index + 1);
    databases_tidy(databases, 4096);
}

static void assert_digest(void)
{
    cr_assert_eq(databases_digest(databases), databases_digest_anew(databases));
}

static uint64_t state = 1;

/* Returns a pseudo-random number below this one. */
static size_t draw(size_t below)
{
    state = state * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (size_t)(state >> 33) % below;
}

/* ---- All databases ---- */

Test(keyspace, new_databases_are_empty_and_have_no_secret)
{
    struct databases *new = databases_new();
    cr_assert_null(databases_secret(new));
    cr_assert_eq(databases_deadline_us(new), MAILRAFT_NO_DEADLINE);
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        struct keyspace *empty = databases_at(new, i);
        cr_assert_eq(keyspace_count(empty), 0);
        cr_assert_eq(keyspace_expiring(empty), 0);
        cr_assert_null(keyspace_find(empty, text("a")));
        cr_assert_not(keyspace_remove(empty, text("a")));
    }
    databases_free(new);
    databases_free(NULL);
}

Test(keyspace, the_secret_is_what_was_set)
{
    cr_assert_arr_eq(databases_secret(databases), SECRET, KEYSPACE_SECRET_BYTES);
}

Test(keyspace, each_database_has_its_own_keys)
{
    struct keyspace *other = databases_at(databases, 15);
    put("a", "1", 1);
    keyspace_put(other, text("a"), text("other"), false, 2);
    keyspace_put(other, text("b"), text("other"), false, 3);
    assert_value("a", "1");
    cr_assert_null(find("b"));
    cr_assert_eq(keyspace_count(other), 2);
    cr_assert(keyspace_remove(other, text("a")));
    assert_value("a", "1");
}

Test(keyspace, the_memory_of_all_databases_is_counted_together)
{
    size_t empty = databases_bytes(databases);
    put("a", "1", 1);
    cr_assert_eq(databases_bytes(databases), empty + keyspace_bytes(keyspace));
    keyspace_put(databases_at(databases, 7), text("b"), text("2"), false, 1);
    cr_assert_eq(databases_bytes(databases), empty + 2 * keyspace_bytes(keyspace));
    keyspace_clear(keyspace);
    keyspace_clear(databases_at(databases, 7));
    cr_assert_eq(databases_bytes(databases), empty);
}

Test(keyspace, keys_of_all_databases_expire)
{
    struct keyspace *other = databases_at(databases, 3);
    put("a", "1", 1);
    expire_at("a", 50);
    for (int i = 0; i < 2; i++) {
        struct key *key = keyspace_put(other, text(i == 0 ? "a" : "b"), text("2"), false, 1);
        keyspace_set_expiry(other, key, 40 + 20 * i, 1);
    }
    cr_assert_eq(databases_deadline_us(databases), 40000);
    pass_until(40);
    cr_assert_eq(databases_deadline_us(databases), 50000);
    cr_assert_eq(keyspace_count(other), 1);
    assert_value("a", "1");
    pass_until(50);
    cr_assert_null(find("a"));
    cr_assert_eq(keyspace_count(other), 1);
    pass_until(60);
    cr_assert_eq(keyspace_count(other), 0);
}

Test(keyspace, the_memory_of_a_key_is_counted_until_it_is_removed)
{
    size_t empty = keyspace_bytes(keyspace);
    put("name", "some value", 1);
    cr_assert_eq(keyspace_bytes(keyspace), empty + keyspace_bytes_of(keyspace, 4, 10, false));
    put("name", "a value that is a good deal longer than it was before", 2);
    cr_assert_eq(keyspace_bytes(keyspace), empty + keyspace_bytes_of(keyspace, 4, 53, false));
    keyspace_remove(keyspace, text("name"));
    cr_assert_eq(keyspace_bytes(keyspace), empty);
}

Test(keyspace, only_a_key_with_an_expiry_takes_memory_for_it)
{
    put("name", "some value", 1);
    size_t plain = keyspace_bytes(keyspace);
    expire_at("name", 5);
    cr_assert_gt(keyspace_bytes(keyspace), plain);
    cr_assert_eq(keyspace_expiring(keyspace), 1);
    expire_at("name", KEY_STAYS);
    cr_assert_eq(keyspace_bytes(keyspace), plain);
    cr_assert_eq(keyspace_expiring(keyspace), 0);
}

/* Sizes from 128 on need a wide key, and times from 2^48 on a longer expiry. */
Test(keyspace, a_key_keeps_its_parts_on_both_sides_of_each_change_of_its_layout)
{
    static const int64_t EXPIRIES_MS[] = {1, (INT64_C(1) << 48) - 1, INT64_C(1) << 48, 7, KEY_STAYS, KEY_STAYS - 1};
    char name[200] = "", value[200] = "";
    for (size_t name_size = 126; name_size < 130; name_size++) {
        memset(name, 'n', name_size);
        memset(value, 0, sizeof value);
        for (size_t size = 0; size < 130; size++) {
            int64_t expiry_ms = EXPIRIES_MS[size % (sizeof EXPIRIES_MS / sizeof *EXPIRIES_MS)];
            value[size] = 'v';
            write_at(name, size, "v", 1);
            expire_at(name, expiry_ms);
            write_at(name, 0, "v", KEY_VERSION_MAX);
            assert_value(name, value);
            cr_assert_eq(key_expiry_ms(find(name)), expiry_ms);
            cr_assert_eq(key_version(find(name)), KEY_VERSION_MAX);
        }
    }
    assert_digest();
}

Test(keyspace, a_key_knows_its_memory)
{
    size_t empty = keyspace_bytes(keyspace);
    cr_assert_eq(keyspace_key_bytes(keyspace, NULL), 0);
    cr_assert_not(key_expires(NULL));
    put("name", "some value", 1);
    cr_assert_eq(keyspace_key_bytes(keyspace, find("name")), keyspace_bytes(keyspace) - empty);
    cr_assert_not(key_expires(find("name")));
    expire_at("name", 5);
    cr_assert_eq(keyspace_key_bytes(keyspace, find("name")), keyspace_bytes(keyspace) - empty);
    cr_assert(key_expires(find("name")));
}

Test(keyspace, a_large_value_takes_whole_pages)
{
    cr_assert_geq(keyspace_bytes_of(keyspace, 10, 1 << 20, false), (1 << 20) + 10);
    cr_assert_lt(keyspace_bytes_of(keyspace, 10, 1 << 20, false), (1 << 20) + 8192);
}

/* ---- Looking ---- */

Test(keyspace, a_key_that_was_put_is_found)
{
    cr_assert_eq(put("a", "1", 7), find("a"));
    put("b", "", 8);
    put("", "nameless", 9);
    assert_value("a", "1");
    assert_value("b", "");
    assert_value("", "nameless");
    cr_assert_null(find("c"));
    cr_assert_eq(keyspace_count(keyspace), 3);
}

Test(keyspace, names_and_values_are_bytes)
{
    static const uint8_t name[] = {0, 255, '\n', 0};
    struct text bytes = {name, sizeof name};
    keyspace_put(keyspace, bytes, bytes, false, 1);
    cr_assert(text_equals(key_value(keyspace_find(keyspace, bytes)), bytes));
    cr_assert_null(keyspace_find(keyspace, (struct text){name, 3}));
    keyspace_put(keyspace, (struct text){NULL, 0}, (struct text){NULL, 0}, false, 1);
    cr_assert_eq(key_value(find("")).size, 0);
}

Test(keyspace, a_version_is_the_index_of_the_last_change)
{
    put("a", "1", 3);
    cr_assert_eq(key_version(find("a")), 3);
    write_at("a", 0, "2", 4);
    cr_assert_eq(key_version(find("a")), 4);
    keyspace_set_expiry(keyspace, find("a"), 9, 5);
    cr_assert_eq(key_version(find("a")), 5);
    keyspace_rename(keyspace, text("a"), keyspace, text("b"), 6);
    cr_assert_eq(key_version(find("b")), 6);
}

/* ---- Watching ---- */

static bool is_unchanged(const char *name, uint64_t watched)
{
    return keyspace_is_unchanged(keyspace, text(name), watched);
}

/* Sets and removes other keys. Each takes an entry. */
static void let_others_come_and_go(uint64_t count)
{
    char name[30];
    for (uint64_t i = 0; i < count; i++) {
        uint64_t index = databases_moment(databases).index + 1;
        snprintf(name, sizeof name, "other %d", (int)i);
        set_moment(1, index);
        put(name, "1", index);
        keyspace_remove(keyspace, text(name));
    }
}

Test(keyspace, a_watched_key_that_is_absent_stays_unchanged_while_many_others_come_and_go, IS_SLOW)
{
    set_moment(1, 5);
    uint64_t watched = keyspace_watch(keyspace, text("a"));
    size_t bytes = databases_bytes(databases);
    let_others_come_and_go(100000);
    cr_assert(is_unchanged("a", watched));
    cr_assert_eq(databases_bytes(databases), bytes, "what is gone takes no room from the data");
    put("a", "1", databases_moment(databases).index);
    keyspace_remove(keyspace, text("a"));
    cr_assert_not(is_unchanged("a", watched));
    let_others_come_and_go(2 * REMOVALS_MAX);
    cr_assert_not(is_unchanged("a", watched), "its removal is forgotten");
    cr_assert_eq(databases_removals(databases), REMOVALS_MAX);
    assert_digest();
    watched = keyspace_watch(keyspace, text("a"));
    cr_assert(is_unchanged("a", watched));
}

Test(keyspace, an_entry_that_watches_very_many_absent_keys_is_refused_instead_of_delaying_everybody)
{
    set_moment(1, 5);
    uint64_t watched = keyspace_watch(keyspace, text("a"));
    let_others_come_and_go(REMOVALS_MAX);
    for (int i = 0; i < 100; i++)
        cr_assert(is_unchanged("a", watched));
    for (int i = 0; i < 100; i++)
        (void)is_unchanged("a", watched);
    cr_assert_not(is_unchanged("a", watched));
    set_moment(1, databases_moment(databases).index + 1);
    cr_assert(is_unchanged("a", watched), "the next entry may look again");
}

Test(keyspace, a_key_that_had_expired_when_it_was_watched_stays_unchanged_when_its_memory_is_freed)
{
    put("a", "1", 1);
    put("b", "1", 1);
    expire_at("a", 50);
    expire_at("b", 51);
    set_moment(50, 2);
    uint64_t watched = keyspace_watch(keyspace, text("a")), watched_there = keyspace_watch(keyspace, text("b"));
    cr_assert(is_unchanged("b", watched_there));
    set_moment(51, 3);
    cr_assert_not(is_unchanged("b", watched_there));
    databases_tidy(databases, 4096);
    cr_assert_eq(keyspace_count(keyspace), 0);
    cr_assert(is_unchanged("a", watched));
    cr_assert_not(is_unchanged("b", watched_there));
}

Test(keyspace, clearing_changes_absent_keys_only_if_any_key_was_set_since_they_were_watched)
{
    struct keyspace *other = databases_at(databases, 1);
    set_moment(1, 5);
    put("b", "1", 5);
    uint64_t watched = keyspace_watch(keyspace, text("a")), watched_there = keyspace_watch(keyspace, text("b"));
    keyspace_clear(other);
    cr_assert(is_unchanged("b", watched_there));
    keyspace_clear(keyspace);
    cr_assert(is_unchanged("a", watched));
    cr_assert_not(is_unchanged("b", watched_there));
    put("a", "1", 6);
    keyspace_clear(keyspace);
    cr_assert_not(is_unchanged("a", watched));
    cr_assert(keyspace_is_unchanged(other, text("a"), watched));
}

/* ---- Walks ---- */

struct walk {
    size_t count, stop_after; /* 0: never */
    uint64_t last_hash;
    char names[3000];
    size_t stops;
};

static bool visit(void *context, struct key *key)
{
    struct walk *walk = context;
    uint8_t hash[8];
    crypto_shorthash(hash, key_name(key).bytes, key_name(key).size, SECRET);
    cr_assert_geq(bytes_get_u64(hash), walk->last_hash);
    walk->last_hash = bytes_get_u64(hash);
    walk->count++;
    snprintf(walk->names + strlen(walk->names), sizeof walk->names - strlen(walk->names), "%.*s ",
             (int)key_name(key).size, (const char *)key_name(key).bytes);
    return walk->stop_after == 0 || walk->count % walk->stop_after != 0;
}

static void put_numbers(int count)
{
    char name[20];
    for (int i = 0; i < count; i++) {
        snprintf(name, sizeof name, "%d", i);
        put(name, "x", 1);
    }
}

Test(keyspace, a_walk_sees_every_key_in_the_order_of_hashes)
{
    struct walk walk = {0};
    put_numbers(500);
    cr_assert_eq(keyspace_walk(keyspace, 0, visit, &walk), 0);
    cr_assert_eq(walk.count, 500);
}

Test(keyspace, a_walk_goes_on_where_it_stopped)
{
    struct walk whole = {0}, walk = {.stop_after = 7};
    uint64_t place = 0;
    int portions = 0;
    put_numbers(500);
    keyspace_walk(keyspace, 0, visit, &whole);
    do {
        place = keyspace_walk(keyspace, place, visit, &walk);
        cr_assert_eq(place >> KEYSPACE_PLACE_BITS, 0);
        portions++;
    } while (place != 0);
    cr_assert_eq(portions, 72);
    cr_assert_str_eq(walk.names, whole.names);
}

Test(keyspace, a_walk_that_stops_at_the_last_key_is_at_the_end)
{
    struct walk walk = {.stop_after = 3};
    put("a", "", 1);
    put("b", "", 1);
    put("c", "", 1);
    cr_assert_eq(keyspace_walk(keyspace, 0, visit, &walk), 0);
    cr_assert_str_eq(walk.names, "c a b ");
    keyspace_remove(keyspace, text("b"));
    walk = (struct walk){.stop_after = 2};
    cr_assert_eq(keyspace_walk(keyspace, 0, visit, &walk), 0);
}

Test(keyspace, a_walk_from_an_impossible_place_is_at_the_end)
{
    struct walk walk = {0};
    put_numbers(3);
    cr_assert_eq(keyspace_walk(keyspace, UINT64_MAX, visit, &walk), 0);
    cr_assert_eq(keyspace_walk(keyspace, UINT64_C(1) << KEYSPACE_PLACE_BITS, visit, &walk), 0);
    cr_assert_eq(walk.count, 0);
}

static void assert_portions(size_t stop_after, int expected)
{
    struct walk whole = {0}, walk = {.stop_after = stop_after};
    uint64_t place = 0;
    int portions = 0;
    keyspace_walk(keyspace, 0, visit, &whole);
    do {
        place = keyspace_walk(keyspace, place, visit, &walk);
        portions++;
    } while (place != 0);
    cr_assert_eq(portions, expected);
    cr_assert_eq(walk.count, 200);
    cr_assert_str_eq(walk.names, whole.names);
}

/* The upper 52 bits of a hash are its place. The mask leaves four of them, so there are 16 places, and it leaves the 12
 * bits below them, so the keys of a place have different hashes. */
Test(keyspace, a_walk_does_not_stop_within_a_place)
{
    bare_hash_mask = UINT64_C(0xf000000000000fff);
    put_numbers(200);
    assert_portions(1, 16);
    assert_portions(2, 16); /* every place has at least two keys */
}

Test(keyspace, the_order_depends_on_the_secret_alone)
{
    struct walk walk = {0};
    put("a", "", 1);
    put("b", "", 1);
    put("c", "", 1);
    keyspace_walk(keyspace, 0, visit, &walk);
    cr_assert_str_eq(walk.names, "c a b ");
}

/* ---- Changing ---- */

Test(keyspace, putting_again_changes_the_value)
{
    put("a", "1", 1);
    put("a", "22", 2);
    assert_value("a", "22");
    put("a", "33", 2);
    assert_value("a", "33");
    cr_assert_eq(keyspace_count(keyspace), 1);
}

Test(keyspace, putting_takes_the_expiry_away_unless_it_is_kept)
{
    for (int i = 0; i < 2; i++) {
        const char *value = i == 0 ? "1" : "longer";
        put("a", "1", 1);
        expire_at("a", 50);
        keyspace_put(keyspace, text("a"), text(value), true, 2);
        cr_assert_eq(key_expiry_ms(find("a")), 50);
        keyspace_put(keyspace, text("a"), text(value), false, 3);
        cr_assert_eq(key_expiry_ms(find("a")), KEY_STAYS);
        assert_value("a", value);
        cr_assert_eq(databases_deadline_us(databases), MAILRAFT_NO_DEADLINE);
    }
}

Test(keyspace, a_value_may_come_from_the_key_itself_or_another)
{
    put("a", "0123456789", 1);
    keyspace_put(keyspace, text("b"), key_value(find("a")), false, 2);
    assert_value("b", "0123456789");
    struct text part = key_value(find("a"));
    keyspace_put(keyspace, key_name(find("a")), (struct text){part.bytes + 2, 5}, false, 3);
    assert_value("a", "23456");
    part = key_value(find("a"));
    keyspace_put(keyspace, text("a"), part, false, 4);
    assert_value("a", "23456");
}

Test(keyspace, a_part_is_written_into_a_value)
{
    put("a", "12345", 1);
    cr_assert_not(key_is_raw(find("a")));
    cr_assert_eq(write_at("a", 1, "xy", 2), find("a"));
    assert_value("a", "1xy45");
    cr_assert(key_is_raw(find("a")));
    write_at("a", 4, "zzz", 3);
    assert_value("a", "1xy4zzz");
    write_at("a", 7, "!", 3);
    assert_value("a", "1xy4zzz!");
    write_at("a", 0, "", 3);
    assert_value("a", "1xy4zzz!");
    put("a", "12", 4);
    cr_assert_not(key_is_raw(find("a")));
}

Test(keyspace, there_are_zeros_between_a_value_and_a_later_part)
{
    static const uint8_t grown[] = {'1', 0, 0, '2'}, new[] = {0, 0, '3'};
    put("a", "1", 1);
    write_at("a", 3, "2", 2);
    cr_assert(text_equals(key_value(find("a")), (struct text){grown, 4}));
    write_at("b", 2, "3", 9);
    cr_assert(text_equals(key_value(find("b")), (struct text){new, 3}));
    cr_assert_eq(key_version(find("b")), 9);
    cr_assert_eq(keyspace_count(keyspace), 2);
}

Test(keyspace, writing_a_part_keeps_the_expiry)
{
    put("a", "1", 1);
    put("b", "1", 1);
    expire_at("a", 50);
    expire_at("b", 50);
    write_at("a", 1000, "2", 2);
    write_at("b", 0, "2", 2);
    cr_assert_eq(key_expiry_ms(find("a")), 50);
    cr_assert_eq(key_expiry_ms(find("b")), 50);
    pass_until(50);
    cr_assert_eq(keyspace_count(keyspace), 0);
}

Test(keyspace, a_removed_key_is_absent)
{
    put("a", "1", 1);
    cr_assert(keyspace_remove(keyspace, text("a")));
    cr_assert_not(keyspace_remove(keyspace, text("a")));
    cr_assert_null(find("a"));
    cr_assert_eq(keyspace_count(keyspace), 0);
}

Test(keyspace, a_removed_key_is_never_due)
{
    put("a", "1", 1);
    expire_at("a", 50);
    keyspace_remove(keyspace, text("a"));
    cr_assert_eq(keyspace_expiring(keyspace), 0);
    cr_assert_eq(databases_deadline_us(databases), MAILRAFT_NO_DEADLINE);
    put("a", "1", 3);
    pass_until(50);
    assert_value("a", "1");
}

Test(keyspace, clearing_leaves_nothing_but_the_secret)
{
    size_t empty = keyspace_bytes(keyspace);
    put_numbers(100);
    expire_at("5", 50);
    expire_at("6", 60);
    keyspace_clear(keyspace);
    cr_assert_eq(keyspace_count(keyspace), 0);
    cr_assert_eq(keyspace_expiring(keyspace), 0);
    cr_assert_eq(keyspace_bytes(keyspace), empty);
    databases_tidy(databases, 4096);
    cr_assert_eq(databases_deadline_us(databases), MAILRAFT_NO_DEADLINE);
    cr_assert_arr_eq(databases_secret(databases), SECRET, KEYSPACE_SECRET_BYTES);
    put("5", "again", 8);
    assert_value("5", "again");
}

/* ---- The digest ---- */

#define MIB (1024 * 1024)

/* Writes a byte at an offset of a large value. Returns how many bytes the keyspace hashed to do so. */
static size_t hashed_to_write(const char *name, size_t offset)
{
    size_t before = hashed_bytes;
    write_at(name, offset, "x", 1);
    return hashed_bytes - before;
}

Test(keyspace, the_digest_depends_on_the_data_alone)
{
    struct databases *other = databases_new();
    struct keyspace *to = databases_at(other, 0);
    cr_assert_eq(databases_digest(other), 0);
    databases_set_secret(other, SECRET);
    keyspace_put(to, text("b"), text("2"), false, 2);
    keyspace_put(to, text("a"), text("something else"), false, 1);
    keyspace_put(to, text("a"), text("1"), false, 1);
    put("a", "1", 1);
    cr_assert_neq(databases_digest(databases), databases_digest(other));
    put("b", "2", 2);
    cr_assert_eq(databases_digest(databases), databases_digest(other));
    databases_free(other);
}

/* Each step changes one thing, so no two digests may be equal. */
Test(keyspace, every_change_shows_in_the_digest)
{
    uint64_t digests[12] = {databases_digest(databases)};
    size_t count = 1;
    put("a", "1", 1);
    digests[count++] = databases_digest(databases);
    put("a", "2", 1);
    digests[count++] = databases_digest(databases);
    put("a", "2", 2);
    digests[count++] = databases_digest(databases);
    write_at("a", 0, "", 2);
    digests[count++] = databases_digest(databases);
    expire_at("a", 5);
    digests[count++] = databases_digest(databases);
    expire_at("a", 6);
    digests[count++] = databases_digest(databases);
    keyspace_remove(keyspace, text("a"));
    digests[count++] = databases_digest(databases);
    put("a", "1", 3);
    digests[count++] = databases_digest(databases);
    keyspace_rename(keyspace, text("a"), keyspace, text("b"), 3);
    digests[count++] = databases_digest(databases);
    keyspace_clear(keyspace);
    digests[count++] = databases_digest(databases);
    assert_digest();
    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < i; j++)
            cr_assert_neq(digests[i], digests[j], "%zu and %zu", i, j);
}

Test(keyspace, it_matters_for_the_digest_in_which_database_a_key_is)
{
    uint64_t digests[DATABASE_COUNT];
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        struct databases *other = databases_new();
        databases_set_secret(other, SECRET);
        keyspace_put(databases_at(other, i), text("a"), text("1"), false, 1);
        digests[i] = databases_digest(other);
        cr_assert_eq(databases_digest_anew(other), digests[i]);
        databases_free(other);
        for (size_t j = 0; j < i; j++)
            cr_assert_neq(digests[i], digests[j], "%zu and %zu", i, j);
    }
}

Test(keyspace, the_secret_shows_in_the_digest)
{
    struct databases *other = databases_new();
    databases_set_secret(other, (const uint8_t *)"SIXTEEN LETTERS!");
    cr_assert_neq(databases_digest(other), databases_digest(databases));
    databases_free(other);
}

Test(keyspace, a_byte_that_changes_by_itself_is_found)
{
    static const uint8_t zeros[3 * PIECE_BYTES];
    for (size_t size = 1; size <= sizeof zeros; size += sizeof zeros - 1) {
        struct key *key = keyspace_put(keyspace, text("a"), (struct text){zeros, size}, false, 1);
        uint8_t *byte = (uint8_t *)key_value_at(key, size / 2).bytes;
        assert_digest();
        *byte ^= 4;
        cr_assert_neq(databases_digest(databases), databases_digest_anew(databases), "%zu", size);
        *byte ^= 4;
        assert_digest();
    }
}

Test(keyspace, a_copy_of_a_large_value_shares_its_pieces)
{
    write_at("a", 64 * MIB, "x", 1);
    size_t before = hashed_bytes;
    keyspace_copy(find("a"), keyspace, text("b"), 2);
    keyspace_rename(keyspace, text("a"), keyspace, text("c"), 3);
    cr_assert_eq(key_value_at(find("b"), 5).bytes, key_value_at(find("c"), 5).bytes);
    write_at("b", MIB, "y", 4);
    cr_assert_leq(hashed_bytes - before, 2 * PIECE_BYTES + 1000);
    cr_assert_eq(*key_value_at(find("b"), MIB).bytes, 'y');
    cr_assert_eq(*key_value_at(find("c"), MIB).bytes, '\0');
    assert_digest();
}

Test(keyspace, a_change_hashes_no_more_than_the_pieces_that_it_changes)
{
    write_at("large", 64 * MIB, "x", 1);
    cr_assert_leq(hashed_to_write("large", 64 * MIB + 1), 2 * PIECE_BYTES + 1000);
    cr_assert_leq(hashed_to_write("large", 30 * MIB), 2 * PIECE_BYTES + 1000);
    assert_digest();
    size_t before = hashed_bytes;
    expire_at("large", 50);
    pass_until(50);
    cr_assert_null(find("large"));
    cr_assert_leq(hashed_bytes - before, 1000);
}

/* ---- Time ---- */

Test(keyspace, only_keys_whose_time_has_come_are_removed)
{
    put("a", "1", 1);
    put("b", "1", 1);
    put("c", "1", 1);
    put("d", "1", 1);
    expire_at("a", 50);
    expire_at("b", 50);
    expire_at("c", 51);
    pass_until(49);
    cr_assert_eq(keyspace_count(keyspace), 4);
    cr_assert_eq(databases_deadline_us(databases), 50000);
    pass_until(50);
    cr_assert_null(find("a"));
    cr_assert_null(find("b"));
    assert_value("c", "1");
    cr_assert_eq(databases_deadline_us(databases), 51000);
    cr_assert_eq(keyspace_expiring(keyspace), 1);
    pass_until(INT64_MAX / 1000);
    assert_value("d", "1");
    cr_assert_eq(keyspace_count(keyspace), 1);
}

Test(keyspace, times_before_1970_and_far_ones_are_in_order)
{
    put("a", "1", 1);
    put("b", "1", 1);
    put("c", "1", 1);
    set_moment(-1000, 1);
    expire_at("a", -5);
    expire_at("b", INT64_MAX / 1000 - 1);
    expire_at("c", KEY_STAYS - 1);
    cr_assert_eq(databases_deadline_us(databases), -5000);
    pass_until(-5);
    cr_assert_null(find("a"));
    cr_assert_eq(databases_deadline_us(databases), (INT64_MAX / 1000 - 1) * 1000);
    pass_until(INT64_MAX / 1000);
    cr_assert_null(find("b"));
    cr_assert_eq(databases_deadline_us(databases), MAILRAFT_NO_DEADLINE, "the time ends before");
    assert_value("c", "1");
}

/* ---- Portions ---- */

static void put_expiring(int count, int64_t expiry_ms)
{
    char name[20];
    put_numbers(count);
    for (int i = 0; i < count; i++) {
        snprintf(name, sizeof name, "%d", i);
        expire_at(name, expiry_ms);
    }
}

Test(keyspace, expired_keys_are_removed_in_portions)
{
    put_expiring(10000, 50);
    set_moment(50, 2);
    cr_assert_eq(databases_tidy(databases, 2), 2);
    cr_assert_eq(databases_tidy(databases, 2998), 2998);
    cr_assert_eq(keyspace_count(keyspace), 7000);
    cr_assert_eq(databases_deadline_us(databases), 50000);
    cr_assert_null(find("1"));
    cr_assert_null(find("9999"));
    assert_digest();
    for (int i = 0; i < 2; i++)
        databases_tidy(databases, 4096);
    cr_assert_eq(keyspace_count(keyspace), 0);
    cr_assert_eq(databases_deadline_us(databases), MAILRAFT_NO_DEADLINE);
}

Test(keyspace, a_cleared_keyspace_is_freed_in_portions_and_counts_as_waste_until_then)
{
    put_expiring(3000, 50);
    size_t full = keyspace_bytes(keyspace) + TABLE_BYTES_LEAST, left = full;
    keyspace_clear(keyspace);
    put("1", "kept", 2);
    cr_assert_eq(databases_waste(databases), full);
    cr_assert_eq(databases_deadline_us(databases), 0, "at once");
    int portions = 0;
    for (; databases_waste(databases) > 0; portions++) {
        cr_assert_lt(portions, 100);
        databases_tidy(databases, 252);
        cr_assert_leq(databases_waste(databases), left);
        cr_assert_gt(databases_waste(databases) + full / 5, left);
        left = databases_waste(databases);
    }
    cr_assert_gt(portions, 20, "one for each 250 keys or expiries, although all expire together");
    databases_tidy(databases, 252);
    cr_assert_eq(databases_deadline_us(databases), MAILRAFT_NO_DEADLINE);
    assert_value("1", "kept");
}

/* ---- Against a model ---- */

#define MODEL_KEYS      300
#define MODEL_VALUE_MAX (3 * PIECE_BYTES + 2)

struct model_key {
    bool there;
    size_t size;
    int64_t expiry_ms;
    uint64_t version;
    uint64_t changed; /* the last entry that changed the key in any way, or removed it */
    uint64_t watched, watched_at;
};

static struct model_key model[MODEL_KEYS];
static uint8_t (*model_values)[MODEL_VALUE_MAX]; /* on the heap, or the leak check of every test would scan it */
static size_t model_keys, model_value_max;       /* what a test uses of these */

/* The keys of the model are in three databases, which have the same names. */
static struct keyspace *model_keyspace(size_t i)
{
    return databases_at(databases, i % 3 * 5);
}

static struct text model_name(size_t i, char room[static 30])
{
    snprintf(room, 30, "name %zu", i / 3);
    return text(room);
}

/* Half of the sizes are at the borders of pieces. */
static size_t draw_size(void)
{
    size_t size = draw(model_value_max + 1);
    return draw(2) == 0 ? size : size / PIECE_BYTES * PIECE_BYTES + draw(3);
}

static void model_remove(size_t i, uint64_t index)
{
    if (!model[i].there)
        return;
    model[i].there = false;
    model[i].changed = index;
}

static void model_change(size_t i, size_t size, int64_t expiry_ms, uint64_t index)
{
    model[i].there = true;
    model[i].size = size;
    model[i].expiry_ms = expiry_ms;
    model[i].version = model[i].changed = index;
}

static void change_value(size_t i, struct text name, uint64_t index)
{
    size_t size = draw_size();
    bool keep = draw(2) == 0;
    memset(model_values[i], (int)index, size);
    keyspace_put(model_keyspace(i), name, (struct text){model_values[i], size}, keep, index);
    model_change(i, size, keep && model[i].there ? model[i].expiry_ms : KEY_STAYS, index);
}

static void change_part(size_t i, struct text name, uint64_t index)
{
    size_t old_size = model[i].there ? model[i].size : 0, offset = draw_size(), size = draw(50);
    if (offset + size > MODEL_VALUE_MAX)
        size = MODEL_VALUE_MAX - offset;
    if (offset > old_size)
        memset(model_values[i] + old_size, 0, offset - old_size);
    memset(model_values[i] + offset, (int)index, size);
    keyspace_write(model_keyspace(i), name, offset, (struct text){model_values[i] + offset, size}, index);
    model_change(i, offset + size > old_size ? offset + size : old_size,
                 model[i].there ? model[i].expiry_ms : KEY_STAYS, index);
}

static void change_expiry(size_t i, struct text name, uint64_t index)
{
    struct key *key = keyspace_find(model_keyspace(i), name);
    int64_t expiry_ms = draw(3) == 0 ? KEY_STAYS : (int64_t)(index + 1 + draw(300));
    if (key == NULL)
        return;
    keyspace_set_expiry(model_keyspace(i), key, expiry_ms, index);
    model_change(i, model[i].size, expiry_ms, index);
}

/* Gives the key another name, or its copy. */
static void rename_one(size_t i, struct text name, uint64_t index)
{
    char room[30];
    size_t to = draw(model_keys);
    bool copy = draw(2) == 0;
    if (to == i || !model[i].there)
        return;
    if (copy)
        keyspace_copy(keyspace_find(model_keyspace(i), name), model_keyspace(to), model_name(to, room), index);
    else
        keyspace_rename(model_keyspace(i), name, model_keyspace(to), model_name(to, room), index);
    memcpy(model_values[to], model_values[i], model[i].size);
    model_change(to, model[i].size, model[i].expiry_ms, index);
    if (!copy)
        model_remove(i, index);
}

/* The next entry comes a millisecond after the one before. Some keys expire, but few of them are removed at once. */
static void pass_a_millisecond(uint64_t index)
{
    set_moment((int64_t)index, index);
    if (draw(8) == 0)
        databases_tidy(databases, 2);
    for (size_t i = 0; i < model_keys; i++)
        if (model[i].expiry_ms <= (int64_t)index)
            model_remove(i, index);
}

static void change_something(uint64_t index)
{
    char room[30];
    size_t i = draw(model_keys);
    struct text name = model_name(i, room);
    switch (draw(8)) {
    case 0:
    case 1:
        change_value(i, name, index);
        break;
    case 2:
        change_part(i, name, index);
        break;
    case 3:
    case 4:
        change_expiry(i, name, index);
        break;
    case 5:
        rename_one(i, name, index);
        break;
    case 6:
        cr_assert_eq(keyspace_remove(model_keyspace(i), name), model[i].there);
        model_remove(i, index);
        break;
    default:
        model[i].watched = keyspace_watch(model_keyspace(i), name);
        model[i].watched_at = index;
    }
}

static void compare_one(size_t i)
{
    char room[30];
    struct text name = model_name(i, room);
    struct key *key = keyspace_find(model_keyspace(i), name);
    bool unchanged = model[i].changed <= model[i].watched_at;
    if (!unchanged || key != NULL || bare_hash_mask == 0) /* otherwise another key with the same hash may have come */
        cr_assert_eq(keyspace_is_unchanged(model_keyspace(i), name, model[i].watched), unchanged, "%zu", i);
    cr_assert_eq(key != NULL, model[i].there);
    if (key == NULL)
        return;
    cr_assert(text_equals(key_name(key), name));
    cr_assert(has_value(key, (struct text){model_values[i], model[i].size}));
    cr_assert_eq(key_expiry_ms(key), model[i].expiry_ms);
    cr_assert_eq(key_version(key), model[i].version);
}

static void compare_all(void)
{
    size_t count = 0, expiring = 0;
    for (size_t i = 0; i < model_keys; i++) {
        compare_one(i);
        count += model[i].there;
        expiring += model[i].there && model[i].expiry_ms != KEY_STAYS;
    }
    assert_digest();
    databases_tidy(databases, 4096);
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        count -= keyspace_count(databases_at(databases, i));
        expiring -= keyspace_expiring(databases_at(databases, i));
    }
    cr_assert_eq(count, 0);
    cr_assert_eq(expiring, 0);
    assert_digest();
}

static void run_model(uint64_t mask, size_t keys, size_t value_max)
{
    size_t empty = databases_bytes(databases);
    char room[30];
    bare_hash_mask = mask;
    model_keys = keys;
    model_values = calloc(keys, sizeof *model_values);
    model_value_max = value_max;
    for (uint64_t index = 1; index <= 20000; index++) {
        pass_a_millisecond(index);
        change_something(index);
        if (index % 100 == 0)
            compare_all();
    }
    cr_assert_gt(databases_bytes(databases), empty);
    for (size_t i = 0; i < model_keys; i++)
        keyspace_remove(model_keyspace(i), model_name(i, room));
    cr_assert_eq(databases_bytes(databases), empty);
    free(model_values);
}

Test(keyspace, behaves_like_a_simple_model)
{
    run_model(0, MODEL_KEYS, 200);
}

Test(keyspace, behaves_like_a_model_if_values_are_large)
{
    run_model(0, 9, MODEL_VALUE_MAX - 2);
}

Test(keyspace, behaves_like_a_model_if_many_keys_have_the_same_hash)
{
    run_model(UINT64_C(0xff00000000000000), MODEL_KEYS, 200); /* 256 hashes for 300 keys */
}

Test(keyspace, behaves_like_a_model_if_half_of_all_keys_have_the_same_hash)
{
    run_model(UINT64_C(0x1000), MODEL_KEYS, 200); /* two hashes */
}

Test(keyspace, a_hundred_thousand_keys_come_and_go)
{
    put_numbers(100000);
    char name[20];
    for (int i = 0; i < 100000; i++) {
        snprintf(name, sizeof name, "%d", i);
        cr_assert(keyspace_remove(keyspace, text(name)));
    }
    cr_assert_eq(keyspace_count(keyspace), 0);
}
