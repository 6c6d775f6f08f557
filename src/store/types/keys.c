/* keys.c - operations that work on keys with any value: DEL, RENAME, FLUSHALL, OBJECT and their like. The last three
 * are not for clients: sessions use them for their own work (operations.def says how).
 *
 * Reads are not recorded, because a read must not change the store. So OBJECT IDLETIME gets an error. */
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "data/candidates.h"
#include "base/bytes.h"
#include "data/fields.h"
#include "resp/number.h"
#include "store/eviction/use_tracker.h"
#include "store/feature.h"
#include "store/scripts/functions.h"
#include "store/types/hashes.h"
#include "store/types/dump.h"
#include "store/types/intset.h"
#include "store/waiting/waiters.h"

#define US_PER_S           1000000
#define EMBEDDED_BYTES_MAX 44 /* Redis keeps values up to this size beside the object's header ("embstr") */

#define PIECES_PER_WORK 16 /* a copy shares the pieces of a large value, but its first change goes through all */

/* Redis's default limits for its compact encodings. */
#define COMPACT_LIST_BYTES_MAX 8192
#define COMPACT_TEXT_BYTES_MAX 64

/* ---- Any number of keys ---- */

void store_del(struct store_call *call)
{
    int64_t removed = 0;
    for (size_t i = 0; i < call->count; i++) {
        if (i % MAILRAFT_PREFETCH_MAX == 0 && i + 1 < call->count)
            prefetch_names(call->keyspace, call->arguments + i, call->count - i);
        removed += store_delete(call, call->arguments[i]);
        waiters_see_deletion(call, call->arguments[i]);
    }
    reply_put_integer(call->out, removed);
}

/* Counts the arguments that are names of keys. A name that is given twice counts twice. */
void store_exists(struct store_call *call)
{
    int64_t found = 0;
    for (size_t i = 0; i < call->count; i++)
        found += keyspace_find(call->keyspace, call->arguments[i]) != NULL;
    reply_put_integer(call->out, found);
}

void store_type(struct store_call *call)
{
    const struct key *key = keyspace_find(call->keyspace, call->arguments[0]);
    reply_put_simple(call->out, key != NULL ? TYPE_NAMES[key_type(key)] : "none");
}

/* ---- Collections of any type ---- */

/* LLEN, HLEN, SCARD, ZCARD and XLEN. */
void store_length(struct store_call *call)
{
    const struct collection *collection = store_open_typed(call);
    if (collection != NULL)
        reply_put_integer(call->out, (int64_t)store_living_count(call, collection));
}

/* HDEL, SREM and ZREM. */
void store_remove_members(struct store_call *call)
{
    struct collection *members = store_open_typed(call);
    if (members == NULL)
        return;
    int64_t removed = 0;
    if (fields_expiring(members) == 0)
        removed = (int64_t)collection_remove_all(members, call->arguments + 1, call->count - 1);
    else
        for (size_t i = 1; i < call->count; i++)
            if (store_find_field(call, members, call->arguments[i], NULL))
                removed += fields_remove(members, call->arguments[i]);
    if (removed > 0)
        store_keep(call, call->arguments[0], members, call->name);
    reply_put_integer(call->out, removed);
}

/* ---- From one key to another ---- */

/* Checks that there is room for a key under another name, which may be longer. moves: the old key will be removed. */
static bool may_copy(struct store_call *call, const struct key *from, struct text name, bool moves)
{
    size_t wanted = keyspace_bytes_of(call->keyspace, name.size, key_value_size(from), key_expires(from)) +
                    count_of_trees(key_trees(from));
    size_t freed = (moves ? keyspace_key_bytes(call->keyspace, from) : 0) + store_present_bytes(call, name);
    return wanted <= freed || store_may_grow(call, wanted - freed);
}

/* Renames a key. *renamed: false if a key of the other name is in the way. Returns false after putting an error. */
static bool rename_key(struct store_call *call, bool replace, bool *renamed)
{
    struct text name = call->arguments[1];
    const struct key *from = keyspace_find(call->keyspace, call->arguments[0]);
    if (from == NULL) {
        reply_put_error(call->out, "ERR no such key");
        return false;
    }
    *renamed = replace || keyspace_find(call->keyspace, name) == NULL;
    if (!*renamed || text_equals(call->arguments[0], name))
        return true;
    if (!may_copy(call, from, name, true))
        return false;
    keyspace_rename(call->keyspace, call->arguments[0], call->keyspace, name, call->index);
    store_notify(call, EVENT_GENERIC, "rename_from", call->arguments[0]);
    store_notify(call, EVENT_GENERIC, "rename_to", name);
    if (text_begins(call->arguments[0], MOVER_PREFIX))
        dump_show_restored(call, name);
    return true;
}

void store_rename(struct store_call *call)
{
    bool renamed;
    if (rename_key(call, true, &renamed))
        reply_put_simple(call->out, "OK");
}

void store_renamenx(struct store_call *call)
{
    bool renamed;
    if (rename_key(call, false, &renamed))
        reply_put_integer(call->out, renamed);
}

/* ---- From one database to another ---- */

/* Reads the number of a database. Returns NULL after putting an error. */
static struct keyspace *read_database(struct store_call *call, struct text argument)
{
    int64_t number;
    if (!store_read_between(call, argument, INT32_MIN, INT32_MAX, NULL, &number))
        return NULL;
    if (number < 0 || number >= DATABASE_COUNT)
        reply_put_error(call->out, "ERR DB index is out of range");
    else if (number > 0 && call->feature_level < FEATURE_DATABASES)
        store_put_level_error(call->out, FEATURE_DATABASES, call->feature_level);
    else
        return databases_at(call->databases, (size_t)number);
    return NULL;
}

static void put_same_error(struct store_call *call)
{
    reply_put_error(call->out, "ERR source and destination objects are the same");
}

static bool read_copy_options(struct store_call *call, bool *replace, struct keyspace **keyspace)
{
    *replace = false;
    *keyspace = call->keyspace;
    for (size_t i = 2; i < call->count; i++) {
        if (store_is_option(call->arguments[i], "REPLACE")) {
            *replace = true;
        } else if (store_is_option(call->arguments[i], "DB") && i + 1 < call->count) {
            *keyspace = read_database(call, call->arguments[++i]);
            if (*keyspace == NULL)
                return false;
        } else {
            store_put_syntax_error(call);
            return false;
        }
    }
    return true;
}

void store_copy(struct store_call *call)
{
    bool replace;
    struct store_call to = *call; /* the same call in the database that gets the copy */
    if (!read_copy_options(call, &replace, &to.keyspace))
        return;
    struct text name = call->arguments[1];
    if (to.keyspace == call->keyspace && text_equals(call->arguments[0], name)) {
        put_same_error(call);
        return;
    }
    const struct key *from = keyspace_find(call->keyspace, call->arguments[0]);
    bool copied = from != NULL && (replace || keyspace_find(to.keyspace, name) == NULL);
    if (copied && !may_copy(&to, from, name, false))
        return;
    if (copied) {
        store_count_more(call, key_value_size(from) / PIECE_BYTES / PIECES_PER_WORK);
        keyspace_copy(from, to.keyspace, name, call->index);
        store_notify(&to, EVENT_GENERIC, "copy_to", name);
    }
    reply_put_integer(call->out, copied);
}

void store_move(struct store_call *call)
{
    struct store_call to = *call; /* the same call in the database that gets the key */
    if ((to.keyspace = read_database(call, call->arguments[1])) == NULL)
        return;
    if (to.keyspace == call->keyspace) {
        put_same_error(call);
        return;
    }
    struct text name = call->arguments[0];
    const struct key *from = keyspace_find(call->keyspace, name);
    bool moved = from != NULL && keyspace_find(to.keyspace, name) == NULL;
    bool changes_pool = pool_of(call->maxmemory, keyspace_number(call->keyspace)) !=
                        pool_of(call->maxmemory, keyspace_number(to.keyspace));
    to.is_spared = false; /* the reserve is for emptying a pool */
    if (moved && changes_pool && !may_copy(&to, from, name, false))
        return;
    if (moved) {
        keyspace_rename(call->keyspace, name, to.keyspace, name, call->index);
        store_notify(call, EVENT_GENERIC, "move_from", name);
        store_notify(&to, EVENT_GENERIC, "move_to", name);
    }
    reply_put_integer(call->out, moved);
}

/* ---- All keys ---- */

void store_dbsize(struct store_call *call)
{
    reply_put_integer(call->out, (int64_t)keyspace_count(call->keyspace));
}

/* Reads the option of FLUSHDB and FLUSHALL, which changes nothing: all keys are gone before the answer, and their
 * memory is freed in portions. */
static bool check_flush(struct store_call *call)
{
    bool valid = call->count == 0 || (call->count == 1 && (store_is_option(call->arguments[0], "ASYNC") ||
                                                           store_is_option(call->arguments[0], "SYNC")));
    if (!valid)
        store_put_syntax_error(call);
    return valid;
}

void store_flushdb(struct store_call *call)
{
    if (!check_flush(call))
        return;
    keyspace_clear(call->keyspace);
    waiters_see_flush(call);
    news_put_change(call->news, REPORT_FLUSH, keyspace_number(call->keyspace), KEYS_CLEARED, text_from(""));
    reply_put_simple(call->out, "OK");
}

void store_flushall(struct store_call *call)
{
    if (!check_flush(call))
        return;
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        struct store_call each = *call;
        each.keyspace = databases_at(call->databases, i);
        keyspace_clear(each.keyspace);
        waiters_see_flush(&each);
    }
    news_put_change(call->news, REPORT_FLUSH, 0, KEYS_CLEARED, text_from("all"));
    reply_put_simple(call->out, "OK");
}

/* ---- OBJECT ---- */

static bool is_short_list(const struct collection *list)
{
    struct tree_reader reader = {.tree = &list->items};
    size_t bytes = 7; /* the head and the end of a listpack */
    for (size_t i = 0; i < collection_count(list) && bytes <= COMPACT_LIST_BYTES_MAX; i++)
        bytes += 2 + tree_read(&reader, i).name.size;
    return bytes <= COMPACT_LIST_BYTES_MAX;
}

/* Returns whether a collection is small, and has the order of a listpack. That is the order of arrival, but fields that
 * expire come first, the earliest first. Our small sets sort their integers, so they may have only one. */
static bool is_compact(const struct collection *members)
{
    struct tree_reader reader = {.tree = &members->items};
    int64_t number, expiry_ms = INT64_MIN;
    size_t integers = 0;
    if (collection_by_hash(members) != NULL)
        return false;
    for (size_t i = 0; i < collection_count(members); i++) {
        struct item member = tree_read(&reader, i);
        int64_t earlier_ms = expiry_ms;
        expiry_ms = members->type == TYPE_HASH ? fields_expiry_ms(members, member.name) : KEY_STAYS;
        integers += members->type == TYPE_SET && number_read(member.name, &number);
        if (member.name.size > COMPACT_TEXT_BYTES_MAX || member.value.size > COMPACT_TEXT_BYTES_MAX || integers > 1 ||
            expiry_ms < earlier_ms)
            return false;
    }
    return true;
}

/* Returns the encoding of Redis 7.4 for such contents, except that a compact one also needs its order. */
static const char *collection_encoding(struct store_call *call, const struct key *key)
{
    enum value_type type = key_type(key);
    if (type == TYPE_STREAM)
        return "stream";
    const struct collection *collection = store_open(call, key_name(key), type);
    if (type == TYPE_LIST)
        return is_short_list(collection) ? "listpack" : "quicklist";
    if (intset_sort(collection, NULL))
        return "intset";
    if (is_compact(collection))
        return fields_expiring(collection) > 0 ? "listpackex" : "listpack";
    return type == TYPE_ZSET ? "skiplist" : "hashtable";
}

static void put_encoding(struct store_call *call, const struct key *key)
{
    struct text value = key_value(key);
    int64_t number;
    if (key_type(key) != TYPE_STRING)
        reply_put_text(call->out, collection_encoding(call, key));
    else if (key_is_raw(key))
        reply_put_text(call->out, "raw");
    else if (number_read(value, &number))
        reply_put_text(call->out, "int");
    else
        reply_put_text(call->out, value.size <= EMBEDDED_BYTES_MAX ? "embstr" : "raw");
}

static void put_frequency(struct store_call *call, const struct key *key)
{
    if (policy_is_lfu(maxmemory_policy_in(call->maxmemory, keyspace_number(call->keyspace)))) {
        struct candidate candidate = {text_hash(key_name(key), databases_secret(call->databases)), key};
        reply_put_integer(call->out, use_tracker_get(call->uses, keyspace_number(call->keyspace), candidate).count);
        return;
    }
    reply_put_error(call->out,
                    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when "
                    "switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

static void put_idle_time(struct store_call *call, const struct key *key)
{
    (void)key;
    reply_put_error(call->out, "ERR idle time not tracked: mailraft does not record when a key was last used. Use "
                               "expiry times instead");
}

static void put_references(struct store_call *call, const struct key *key)
{
    (void)key;
    reply_put_integer(call->out, 1);
}

static void put_help(struct store_call *call)
{
    static const char *const LINES[] = {
        "OBJECT <subcommand> [<key>]. Subcommands are:",
        "ENCODING <key>",
        "    Show how Redis would store the value, such as int, raw, listpack or hashtable.",
        "FREQ <key>",
        "    Show how often the key is used, from 0 to 15. This needs an LFU eviction policy.",
        "IDLETIME <key>",
        "    Returns an error, because this server does not track how long a key has been unused.",
        "REFCOUNT <key>",
        "    Show how many keys share the value. Always 1.",
        "HELP",
        "    Show this help.",
    };
    reply_put_array(call->out, sizeof LINES / sizeof *LINES);
    for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++)
        reply_put_simple(call->out, LINES[i]);
}

static const struct object_subcommand {
    const char *name, *full_name;
    void (*put)(struct store_call *call, const struct key *key); /* puts the answer about a key; NULL: HELP */
} SUBCOMMANDS[] = {
    {"encoding", "object|encoding", put_encoding},
    {"freq", "object|freq", put_frequency},
    {"idletime", "object|idletime", put_idle_time},
    {"refcount", "object|refcount", put_references},
    {"help", "object|help", NULL},
};

static const struct object_subcommand *find_subcommand(struct text name)
{
    for (size_t i = 0; i < sizeof SUBCOMMANDS / sizeof *SUBCOMMANDS; i++)
        if (name.size == strlen(SUBCOMMANDS[i].name) && store_is_option(name, SUBCOMMANDS[i].name))
            return &SUBCOMMANDS[i];
    return NULL;
}

void store_object(struct store_call *call)
{
    struct text name = call->arguments[0];
    const struct object_subcommand *subcommand = find_subcommand(name);
    if (subcommand == NULL) {
        reply_put_error(call->out, "ERR unknown subcommand '%.*s'. Try OBJECT HELP.",
                        name.size < 128 ? (int)name.size : 128, (const char *)name.bytes);
        return;
    }
    size_t count = subcommand->put != NULL ? 2 : 1;
    if (!store_check_count(call, subcommand->full_name, count, count))
        return;
    if (subcommand->put == NULL) {
        put_help(call);
        return;
    }
    const struct key *key = keyspace_find(call->keyspace, call->arguments[1]);
    if (key == NULL)
        reply_put_null(call->out, call->resp3);
    else
        subcommand->put(call, key);
}

/* ---- TIME ---- */

static void put_decimal(struct store_call *call, int64_t number)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRId64, number);
    reply_put_text(call->out, text);
}

/* The reads of a batch share one time, but clients use the microseconds as unique names. So each reply is later than
 * the last one, unless the clock was set back by over a second. */
void store_time(struct store_call *call)
{
    int64_t wall_us;
    if (ckd_add(&wall_us, call->time_us, call->wall_offset_us) || wall_us < 0)
        wall_us = 0; /* before 1970: Redis's answer has no sign */
    int64_t *last_us = call->last_time_us;
    if (last_us != NULL) {
        bool is_behind = wall_us <= *last_us && *last_us - wall_us <= US_PER_S && *last_us < INT64_MAX;
        wall_us = *last_us = is_behind ? *last_us + 1 : wall_us;
    }
    reply_put_array(call->out, 2);
    put_decimal(call, wall_us / US_PER_S);
    put_decimal(call, wall_us % US_PER_S);
}

/* ---- For sessions ---- */

void store_literal(struct store_call *call)
{
    mailraft_buffer_put(call->out, call->arguments[0].bytes, call->arguments[0].size);
}

static void put_u64(struct store_call *call, uint64_t number)
{
    uint8_t bytes[8];
    bytes_put_u64(bytes, number);
    mailraft_buffer_put(call->out, bytes, sizeof bytes);
}

void store_versions(struct store_call *call)
{
    for (size_t i = 0; i < call->count; i++)
        put_u64(call, keyspace_watch(call->keyspace, call->arguments[i]));
}

void store_state(struct store_call *call)
{
    put_u64(call, databases_bytes(call->databases) + databases_waste(call->databases));
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        put_u64(call, keyspace_count(databases_at(call->databases, i)));
        put_u64(call, keyspace_expiring(databases_at(call->databases, i)));
    }
    if (call->count == 0)
        return;
    const struct keyspace *loaded = databases_at(call->databases, KEYSPACE_LOADED),
                          *evaluated = databases_at(call->databases, KEYSPACE_EVALUATED);
    put_u64(call, keyspace_count(loaded) + keyspace_count(evaluated));
    put_u64(call, keyspace_bytes(loaded) + keyspace_bytes(evaluated));
    for (size_t i = 0; call->count > 1 && i < DATABASE_COUNT; i++)
        put_u64(call, keyspace_mean_ttl_ms(databases_at(call->databases, i), call->time_us / 1000));
    if (call->count <= 2)
        return;
    struct maxmemory settings = maxmemory_load(call->databases);
    struct pools pools;
    pools_measure(&pools, call->databases, &settings);
    maxmemory_put(&settings, call->out);
    for (size_t i = 0; i < POOL_COUNT; i++) {
        bool is_counted = i != POOL_COMMON && call->figures != NULL;
        put_u64(call, pools.list[i].bytes);
        put_u64(call, pools.list[i].evictable_bytes);
        put_u64(call, is_counted ? call->figures->memory->caches[i].hits : 0);
        put_u64(call, is_counted ? call->figures->memory->caches[i].misses : 0);
    }
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        put_u64(call, keyspace_thinning(databases_at(call->databases, i)));
    struct function_counts counts = functions_count(call);
    put_u64(call, counts.libraries);
    put_u64(call, counts.functions);
}
