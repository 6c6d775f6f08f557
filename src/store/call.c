#include "store/call.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "data/fields.h"
#include "data/survivors.h"
#include "data/tidy.h"
#include "resp/number.h"
#include "store/eviction/eviction.h"
#include "store/eviction/uses.h"
#include "store/feature.h"

/* The reserve is this part of the limit. If that is less than the least, it is up to a quarter of the limit. */
#define ALL_QUARTERS        4
#define RESERVE_SHARE       16
#define RESERVE_BYTES_LEAST (16 * 1024 * 1024)

#define OPENED_MAX (128 * 1024) /* collections of one operation; each may take 700 bytes */
#define UNDONE_MAX 100000       /* elements that one waiter takes; every node copies each, to be able to give it back */

/* An answer is in memory twice while it is sent. So it may take half of the memory limit, within these bounds. The
 * upper bound fits the largest value. */
#define ANSWER_BYTES_MIN ((size_t)16 * 1024 * 1024)
#define ANSWER_BYTES_MAX ((size_t)KEYSPACE_VALUE_MAX + 1024)

/* An operation's answer may have only this size after the request has built and dropped twice its limit. Otherwise a
 * transaction could build one oversized answer after the other for hours. */
#define SHORT_ANSWER_BYTES 1024

#define ITEM_ANSWER_BYTES 32 /* counted for each item in an answer, in addition to its name */

struct opened {
    struct opened *earlier;
    size_t count; /* with the earlier ones */
    struct collection collection;
    struct collection *lender; /* the key's own collection, while its trees are taken out; otherwise NULL */
};

/* ---- Arguments ---- */

bool store_check_count(struct store_call *call, const char *command, size_t least, size_t most)
{
    if (call->count >= least && call->count <= most)
        return true;
    store_put_count_error(call, command);
    return false;
}

void store_put_count_error(struct store_call *call, const char *command)
{
    reply_put_error(call->out, "ERR wrong number of arguments for '%s' command", command);
}

bool store_read_integer(struct store_call *call, struct text argument, int64_t *number)
{
    if (number_read(argument, number))
        return true;
    reply_put_error(call->out, "ERR value is not an integer or out of range");
    return false;
}

bool store_refuse(struct store_call *call, const char *error)
{
    reply_put_error(call->out, "ERR %s", error);
    return false;
}

bool store_refuse_subcommand(struct store_call *call, const char *container)
{
    reply_put_error(call->out, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try %s HELP.",
                    QUOTED(call->arguments[0]), container);
    return false;
}

bool store_read_between(struct store_call *call, struct text argument, int64_t least, int64_t most, const char *error,
                        int64_t *number)
{
    if (number_read(argument, number) && *number >= least && *number <= most)
        return true;
    if (error != NULL)
        return store_refuse(call, error);
    if (store_read_integer(call, argument, number))
        reply_put_error(call->out, "ERR value is out of range, value must between %" PRId64 " and %" PRId64, least,
                        most);
    return false;
}

bool store_read_count(struct store_call *call, struct text argument, int64_t *count)
{
    return store_read_between(call, argument, 0, INT64_MAX, "value is out of range, must be positive", count);
}

bool store_is_option(struct text argument, const char *option)
{
    size_t size = strlen(option);
    if (argument.size < size || (argument.size > size && argument.bytes[size] != '\0'))
        return false;
    return strncasecmp((const char *)argument.bytes, option, size) == 0;
}

void store_put_syntax_error(struct store_call *call)
{
    reply_put_error(call->out, "ERR syntax error");
}

void store_put_level_error(struct mailraft_buffer *out, uint32_t needed, uint32_t in_force)
{
    reply_put_error(out,
                    "ERR this command or database needs feature level %" PRIu32 ", but level %" PRIu32
                    " is in force, as INFO raft shows. Run a version of mailraft that knows level %" PRIu32
                    " on all nodes, without a lower feature_level_max",
                    needed, in_force, needed);
}

/* ---- Keys ---- */

bool store_find(struct store_call *call, struct text name, enum value_type type, struct key **key)
{
    *key = keyspace_find(call->keyspace, name);
    if (*key == NULL || key_type(*key) == type)
        return true;
    reply_put_error(call->out, "WRONGTYPE Operation against a key holding the wrong kind of value");
    return false;
}

void store_notify(const struct store_call *call, enum event_class class, const char *event, struct text name)
{
    if (event != NULL && keyspace_number(call->keyspace) < DATABASE_COUNT)
        news_put_event(call->news, class, event, keyspace_number(call->keyspace), name);
}

bool store_remove(struct store_call *call, struct text name)
{
    bool removed = keyspace_remove(call->keyspace, name);
    if (removed)
        store_notify(call, EVENT_GENERIC, "del", name);
    return removed;
}

bool store_delete(struct store_call *call, struct text name)
{
    bool removed = store_remove(call, name);
    if (!removed && call->news != NULL && call->news->has_absent)
        news_put_change(call->news, REPORT_ABSENT, keyspace_number(call->keyspace), KEY_REMOVED, name);
    return removed;
}

/* ---- Collections ---- */

static const enum event_class CLASSES[TYPE_COUNT] = {EVENT_STRING, EVENT_LIST, EVENT_SET,
                                                     EVENT_HASH,   EVENT_ZSET, EVENT_STREAM};

static struct collection *add_opened(struct store_call *call, struct collection collection)
{
    assert(call->opened == NULL || call->opened->lender == NULL);
    struct opened *opened = memory_resize(NULL, sizeof *opened);
    *opened = (struct opened){call->opened, call->opened != NULL ? call->opened->count + 1 : 1, collection, NULL};
    call->opened = opened;
    return &opened->collection;
}

struct collection *store_open(struct store_call *call, struct text name, enum value_type type)
{
    struct key *key;
    if (call->opened != NULL && call->opened->count >= OPENED_MAX)
        store_refuse(call, "the command has too many keys");
    else if (store_find(call, name, type, &key))
        return add_opened(call, databases_collection(call->databases, type, key));
    return NULL;
}

/* Returns whether there is room for all arguments, even if each becomes a leaf of its own in both trees. */
static bool has_room_for_arguments(const struct store_call *call)
{
    if (call->is_admitted)
        return true;
    size_t bytes = databases_bytes(call->databases);
    for (size_t i = 0; i < call->count; i++)
        bytes += 4 * (call->arguments[i].size + TREE_LEAF_BYTES);
    return bytes <= store_ceiling(call);
}

struct collection *store_open_in_place(struct store_call *call, enum value_type type)
{
    struct key *key;
    if (!store_find(call, call->arguments[0], type, &key))
        return NULL;
    struct collection *lender = key != NULL ? (struct collection *)key_trees(key) : NULL;
    if (lender == NULL || (type != TYPE_LIST && collection_by_hash(lender) == NULL) || fields_expiring(lender) > 0 ||
        keyspace_may_keep(call->keyspace, key) || !has_room_for_arguments(call))
        return add_opened(call, databases_collection(call->databases, type, key));
    struct collection *collection = add_opened(call, *lender);
    collection->items = tree_take(&lender->items);
    collection->side = tree_take(&lender->side);
    call->opened->lender = lender;
    return collection;
}

struct collection *store_open_typed(struct store_call *call)
{
    return store_open(call, call->arguments[0], call->type);
}

struct collection *store_open_new(struct store_call *call, enum value_type type)
{
    return add_opened(call, databases_collection(call->databases, type, NULL));
}

struct collection *store_open_copy(struct store_call *call, const struct collection *collection)
{
    return add_opened(call, collection_copy(collection));
}

void store_close(struct store_call *call)
{
    struct opened *opened = call->opened;
    call->opened = opened->earlier;
    if (opened->lender != NULL) {
        assert(opened->lender->items.tally.fingerprint == opened->collection.items.tally.fingerprint);
        *opened->lender = opened->collection;
    } else {
        collection_clear(&opened->collection);
    }
    memory_free(opened);
}

int64_t store_growth(const struct store_call *call, struct text name, const struct collection *collection)
{
    const struct key *key = keyspace_find(call->keyspace, name);
    size_t wanted = keyspace_bytes_of(call->keyspace, name.size, key_value_size_for(collection), key_expires(key)) +
                    count_of_trees(collection);
    return (collection_is_empty(collection) ? 0 : (int64_t)wanted) - (int64_t)keyspace_key_bytes(call->keyspace, key);
}

bool store_may_change(struct store_call *call, int64_t growth)
{
    return growth <= 0 || store_may_grow(call, (size_t)growth);
}

void store_keep(struct store_call *call, struct text name, const struct collection *collection, const char *event)
{
    bool is_removed = keyspace_put_collection(call->keyspace, name, collection, true, call->index) == NULL;
    if (call->opened != NULL)
        call->opened->lender = NULL;
    survivors_add_fields(call->databases, name, collection, call->arguments, call->count);
    store_notify(call, CLASSES[collection->type], event, name);
    if (is_removed)
        store_notify(call, EVENT_GENERIC, "del", name);
}

bool store_save(struct store_call *call, struct text name, const struct collection *collection, const char *event)
{
    if (!store_may_change(call, store_growth(call, name, collection)))
        return false;
    store_keep(call, name, collection, event);
    return true;
}

void store_put_stored(struct store_call *call, struct text name, const struct collection *collection, const char *event)
{
    if (!store_may_change(call, store_growth(call, name, collection)))
        return;
    if (!collection_is_empty(collection)) {
        keyspace_put_collection(call->keyspace, name, collection, false, call->index);
        store_notify(call, CLASSES[collection->type], event, name);
    } else {
        store_remove(call, name);
    }
    reply_put_integer(call->out, (int64_t)collection_count(collection));
}

size_t store_range(const struct collection *collection, int64_t first, int64_t last, size_t *rank)
{
    int64_t count = (int64_t)collection_count(collection);
    first = first >= 0 ? first : first + count > 0 ? first + count : 0;
    last = last < 0 ? last + count : last < count ? last : count - 1;
    *rank = first <= last ? (size_t)first : 0;
    return first <= last ? (size_t)(last - first + 1) : 0;
}

static size_t taken_bytes_max(const struct store_call *call)
{
    size_t bytes_max = store_answer_bytes_max(call->limit);
    if (call->growth.bytes != 0) {
        uint64_t room = call->growth.bytes - MIN(call->growth.bytes, databases_bytes(call->databases));
        bytes_max = MIN(bytes_max, MAX(room, store_answer_bytes_short(call->limit)));
    }
    if (call->blocking != NULL) /* a waiter's limit is the same on all nodes */
        return bytes_max < call->answer_bytes_max ? bytes_max : call->answer_bytes_max;
    return call->is_repeated && call->feature_level >= FEATURE_ANSWERS ? SIZE_MAX : bytes_max;
}

static bool check_taken(struct store_call *call, const char *left_undone)
{
    size_t bytes_max = taken_bytes_max(call);
    call->must_answer = true;
    if (call->taken_bytes <= bytes_max || call->is_admitted)
        return true;
    call->out->size = call->answer_began;
    reply_put_error(call->out, "ERR the answer would be larger than %zu bytes; nothing was %s", bytes_max, left_undone);
    return store_note_refusal(call, call->answer_began);
}

bool store_may_take(struct store_call *call, const struct collection *collection, size_t rank, size_t count)
{
    struct tree_reader reader = {.tree = &collection->items};
    size_t bytes_max = taken_bytes_max(call);
    for (size_t i = 0; i < count && call->taken_bytes <= bytes_max; i++)
        call->taken_bytes += ITEM_ANSWER_BYTES + tree_read(&reader, rank + i).name.size;
    return check_taken(call, "popped");
}

bool store_may_take_bytes(struct store_call *call, size_t bytes)
{
    if (call->is_read || call->feature_level < FEATURE_ANSWERS)
        return true;
    call->taken_bytes += ITEM_ANSWER_BYTES + bytes;
    return check_taken(call, "changed");
}

/* ---- Blocking commands ---- */

bool store_read_timeout(struct store_call *call, struct text seconds, int64_t *timeout_ms)
{
    number_float number;
    if (!number_read_float(seconds, &number))
        return store_refuse(call, "timeout is not a float or out of range");
    number *= 1000;
    if (number > INT64_MAX && call->feature_level >= FEATURE_CHECKS_7_4)
        return store_refuse(call, "timeout is out of range");
    if (number <= -1 || number > INT64_MAX)
        return store_refuse(call, "timeout is negative");
    *timeout_ms = (int64_t)number;
    *timeout_ms += *timeout_ms < number;
    return true;
}

bool store_read_popping(struct store_call *call, bool has_timeout, const char *begin, const char *end,
                        struct popping *popping)
{
    const struct text *arguments = call->arguments;
    int64_t keys;
    if (!store_read_between(call, arguments[has_timeout], 1, INT64_MAX, "numkeys should be greater than 0", &keys))
        return false;
    *popping = (struct popping){.first_key = has_timeout ? 2 : 1, .key_count = (size_t)keys, .count = 1};
    size_t at = popping->first_key + popping->key_count;
    if (at >= call->count || (!store_is_option(arguments[at], begin) && !store_is_option(arguments[at], end)))
        return store_refuse(call, "syntax error");
    popping->from_end = store_is_option(arguments[at], end);
    bool has_count = at + 2 < call->count && store_is_option(arguments[at + 1], "COUNT");
    if (has_count &&
        !store_read_between(call, arguments[at + 2], 1, INT64_MAX, "count should be greater than 0", &popping->count))
        return false;
    if (at + (has_count ? 3 : 1) != call->count)
        return store_refuse(call, "syntax error");
    if (call->blocking != NULL && popping->count > UNDONE_MAX)
        popping->count = UNDONE_MAX;
    return !has_timeout || store_read_timeout(call, arguments[0], &popping->timeout_ms);
}

struct collection *store_open_first(struct store_call *call, size_t first, size_t count, enum value_type type,
                                    struct text *name)
{
    const struct text *key = &call->arguments[first], *last = key + count - 1;
    if (call->blocking != NULL && call->blocking->ready != NULL)
        key = last = call->blocking->ready;
    while (key < last && keyspace_find(call->keyspace, *key) == NULL)
        key++;
    *name = *key;
    return store_open(call, *key, type);
}

void store_block(struct store_call *call, size_t first, size_t count, enum value_type type, int64_t timeout_ms)
{
    struct blocking *blocking = call->blocking;
    if (blocking == NULL)
        return;
    blocking->first_key = first;
    blocking->key_count = count;
    blocking->type = type;
    blocking->timeout_ms = timeout_ms;
}

void store_pin(struct store_call *call, size_t i, struct text argument)
{
    if (call->blocking != NULL)
        collection_splice(&call->blocking->arguments, i, 1, &(struct item){.name = argument});
}

void store_undo_with(struct store_call *call, enum store_op op, struct text argument)
{
    if (call->blocking == NULL)
        return;
    call->blocking->undo_op = op;
    collection_splice(&call->blocking->undo, 0, 0, &(struct item){.name = argument});
}

/* Appends a key to `ready` unless it is there already. The side tree holds the same items, sorted for this check. */
void store_wake(struct collection *ready, size_t database, struct text name, enum value_type type)
{
    struct item item = {.order = database * TYPE_COUNT + type, .name = name};
    if (ready != NULL && tree_put(ready->forest, &ready->side, item))
        collection_splice(ready, SIZE_MAX, 0, &item);
}

/* ---- Answers ---- */

size_t store_answer_bytes_max(uint64_t memory_bytes_max)
{
    uint64_t half = memory_bytes_max / 2;
    return half < ANSWER_BYTES_MIN ? ANSWER_BYTES_MIN : half < ANSWER_BYTES_MAX ? (size_t)half : ANSWER_BYTES_MAX;
}

size_t store_answer_bytes_short(uint64_t memory_bytes_max)
{
    return store_answer_bytes_max(memory_bytes_max / 4);
}

/* Returns whether a write's answer of this size is always kept, because the error would be about as long. */
static bool is_tiny(const struct store_call *call, size_t size)
{
    return !call->is_read && size <= STORE_TINY_ANSWER_BYTES;
}

bool store_may_put(struct store_call *call, size_t size)
{
    databases_count_step(call->databases);
    size_t end = call->out->size + size;
    bool is_worth_it = call->dropped_bytes[call->is_read] / 2 < call->answer_bytes_max ||
                       end <= call->answer_began + SHORT_ANSWER_BYTES;
    if (!call->must_answer && (end > call->answer_bytes_max || !is_worth_it) &&
        !is_tiny(call, end - call->answer_began))
        call->too_large = true;
    return !call->too_large && call->awaited;
}

bool store_put_bulk(struct store_call *call, struct text text)
{
    if (!store_may_put(call, text.size))
        return false;
    reply_put_bulk(call->out, text.bytes, text.size);
    return true;
}

void store_put_names(struct store_call *call, const struct collection *collection)
{
    struct tree_reader reader = {.tree = &collection->items};
    for (size_t i = 0; i < collection_count(collection); i++)
        if (!store_put_bulk(call, tree_read(&reader, i).name))
            return;
}

struct text store_write_double(const struct store_call *call, char text[NUMBER_DOUBLE_MAX], double number)
{
    return (call->feature_level >= FEATURE_REDIS_7_4 ? number_write_shortest : number_write_double)(text, number);
}

void store_put_double(struct store_call *call, double number)
{
    char text[NUMBER_DOUBLE_MAX];
    if (!store_may_put(call, 0))
        return;
    store_write_double(call, text, number);
    if (call->resp3)
        buffer_print(call->out, ",%s\r\n", text);
    else
        reply_put_text(call->out, text);
}

void store_put_value(struct store_call *call, const struct key *key)
{
    if (key == NULL) {
        reply_put_null(call->out, call->resp3);
        return;
    }
    store_put_part(call, key, 0, key_value_size(key));
}

void store_put_part(struct store_call *call, const struct key *key, size_t offset, size_t size)
{
    if (!store_may_put(call, size))
        return;
    reply_begin_bulk(call->out, size);
    for (size_t end = offset + size; offset < end;) {
        struct text piece = key_value_at(key, offset);
        size_t taken = piece.size < end - offset ? piece.size : end - offset;
        mailraft_buffer_put(call->out, piece.bytes, taken);
        offset += taken;
    }
    reply_end_bulk(call->out);
}

void store_bound_answer(struct store_call *call, size_t began)
{
    if (call->must_answer) {
        call->must_answer = false;
        return;
    }
    if (!call->too_large && (call->out->size <= call->answer_bytes_max || is_tiny(call, call->out->size - began)))
        return;
    call->too_large = false;
    call->has_hit_limit = true;
    call->dropped_bytes[call->is_read] += call->out->size - began;
    call->out->size = began;
    if (call->lacks_memory)
        mailraft_buffer_put(call->out, STORE_LACKS_MEMORY, strlen(STORE_LACKS_MEMORY));
    else
        reply_put_error(call->out, "ERR the answer is larger than %zu bytes", call->answer_bytes_max);
}

uint64_t store_seed(const struct store_call *call, const struct collection *collection)
{
    uint64_t numbers[] = {(uint64_t)call->time_us, collection->items.tally.fingerprint};
    return text_hash(text_from_u64s(numbers, 2), collection->secret);
}

uint64_t store_next_random(uint64_t *state)
{
    uint64_t z = *state += UINT64_C(0x9e3779b97f4a7c15);
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

/* ---- Room ---- */

bool store_note_refusal(const struct store_call *call, size_t began)
{
    if (call->refusal != NULL && call->refusal->size == 0)
        mailraft_buffer_put(call->refusal, call->out->bytes + began, call->out->size - began);
    return false;
}

bool store_is_disk_refusal(struct text answer)
{
    return text_begins(answer, "-MISCONF");
}

bool store_check_disks(enum mailraft_room room, bool grows, size_t size, struct mailraft_buffer *out)
{
    if (room == MAILRAFT_ROOM_LAST)
        reply_put_error(out, "MISCONF the disks are full, so data can only be read");
    else if (room == MAILRAFT_ROOM_SHORT && grows)
        reply_put_error(out, "MISCONF the disks are nearly full, so data can only be read and deleted");
    else if (room == MAILRAFT_ROOM_SHORT && size > STORE_SHORT_BYTES_MAX)
        reply_put_error(out, "MISCONF the disks are nearly full, so a command may have at most %d bytes",
                        STORE_SHORT_BYTES_MAX);
    else
        return true;
    return false;
}

uint64_t store_with_reserve(uint64_t limit)
{
    uint64_t least = limit / 4 < RESERVE_BYTES_LEAST ? limit / 4 : RESERVE_BYTES_LEAST;
    uint64_t reserve = limit / RESERVE_SHARE > least ? limit / RESERVE_SHARE : least;
    return limit <= UINT64_MAX - reserve ? limit + reserve : UINT64_MAX;
}

uint64_t store_with_quarters(uint64_t limit, unsigned quarters)
{
    uint64_t reserve = store_with_reserve(limit) - limit;
    return limit + (quarters < ALL_QUARTERS ? reserve / ALL_QUARTERS * quarters : reserve);
}

/* A lowered maxmemory may lie far below the data. So the reserve of workers lies above the capacity. Only its
 * first quarter, which producers can reach, lies above maxmemory. */
static uint64_t counted_ceiling(const struct store_call *call, unsigned quarters, uint64_t wanted_bytes)
{
    if (call->maxmemory == NULL)
        return store_with_quarters(call->limit, quarters);
    uint64_t room = quarters > 1 ? call->limit : maxmemory_limit(call->maxmemory, call->limit);
    return eviction_ceiling(call, room, quarters, wanted_bytes);
}

/* The growth limit has the same reserve as the capacity. A request may pass the limit by what can be evicted
 * for it, but that request alone may add at most the size of the reserve. */
static uint64_t growth_ceiling(const struct store_call *call, unsigned quarters, uint64_t wanted_bytes)
{
    if (store_op_moves(call->op) || call->has_moved)
        quarters = ALL_QUARTERS;
    uint64_t limit = call->growth.bytes, plain = limit + (store_with_quarters(call->limit, quarters) - call->limit);
    uint64_t held = databases_bytes(call->databases);
    if (call->maxmemory == NULL || call->growth.is_critical || (held <= plain && wanted_bytes <= plain - held))
        return plain;
    uint64_t paid = limit + eviction_credit(call), reserve = store_with_reserve(call->limit) - call->limit;
    uint64_t bound = MAX(limit, call->start_bytes) + reserve;
    return MAX(plain, MIN(paid, bound));
}

static uint64_t ceiling_for(const struct store_call *call, unsigned quarters, uint64_t wanted_bytes)
{
    uint64_t counted = counted_ceiling(call, quarters, wanted_bytes);
    uint64_t real = call->growth.bytes != 0 ? growth_ceiling(call, quarters, wanted_bytes) : UINT64_MAX;
    return MIN(counted, real);
}

uint64_t store_ceiling(const struct store_call *call)
{
    return ceiling_for(call, 0, UINT64_MAX);
}

void store_lift_limit(struct store_call *call)
{
    call->limit = UINT64_MAX;
    call->maxmemory = NULL;
    call->growth = (struct growth_limit){0};
}

void store_count_lookups(const struct store_call *call, struct lookups lookups)
{
    size_t pool = pool_of(call->maxmemory, keyspace_number(call->keyspace));
    figure_add(&call->figures->hits, lookups.hits);
    figure_add(&call->figures->misses, lookups.misses);
    if (pool == POOL_COMMON)
        return;
    uses_count_lookups(call->figures, pool, lookups);
}

static uint64_t own_ceiling(const struct store_call *call, uint64_t wanted_bytes)
{
    return ceiling_for(call, call->is_spared ? ALL_QUARTERS : call->reserve_quarters, wanted_bytes);
}

/* Cleared keyspaces never take room from the data. But both together must fit, too: otherwise one transaction that
 * fills and clears the databases again and again could use up the memory of all nodes. */
static bool has_room(const struct store_call *call, size_t bytes)
{
    if (call->is_admitted)
        return true;
    size_t held = databases_bytes(call->databases);
    uint64_t limit = own_ceiling(call, bytes);
    if (held > limit || bytes > limit - held)
        return false;
    databases_limit_waste(call->databases, limit - held - bytes);
    return true;
}

bool store_has_room(const struct store_call *call, int64_t growth)
{
    return growth <= 0 || has_room(call, (size_t)growth);
}

bool store_may_grow(struct store_call *call, size_t bytes)
{
    if (has_room(call, bytes))
        return true;
    bool is_cache = call->keyspace != NULL && pool_of(call->maxmemory, keyspace_number(call->keyspace)) != POOL_COMMON;
    const char *reason = is_cache ? STORE_OOM_CACHE : "";
    if (ceiling_for(call, 0, bytes) < counted_ceiling(call, 0, bytes))
        reason = STORE_OOM_SHORT;
    size_t began = call->out->size;
    reply_put_error(call->out, STORE_OOM "%s", reason);
    uint64_t held = databases_bytes(call->databases), ceiling = own_ceiling(call, bytes);
    if (bytes < ceiling)
        call->shortage = (struct shortage){bytes, (int64_t)(ceiling - held)};
    return store_note_refusal(call, began);
}

size_t store_present_bytes(const struct store_call *call, struct text name)
{
    return keyspace_key_bytes(call->keyspace, keyspace_find(call->keyspace, name));
}

bool store_may_hold(struct store_call *call, struct text name, size_t value_size, bool expires)
{
    size_t wanted = keyspace_bytes_of(call->keyspace, name.size, value_size, expires);
    if (has_room(call, wanted))
        return true; /* the usual case, which saves a look-up of the present key */
    size_t present = store_present_bytes(call, name);
    return wanted <= present || store_may_grow(call, wanted - present);
}
