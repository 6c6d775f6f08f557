/* hashes.c - operations on hashes: HSET, HGETALL, HINCRBY and their like. More are in hash_fields.c, keys.c
 * and scan.c. */
#include "store/types/hashes.h"

#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>

#include "base/memory.h"
#include "data/survivors.h"
#include "resp/number.h"
#include "store/feature.h"

static struct collection *open_hash(struct store_call *call)
{
    return store_open(call, call->arguments[0], TYPE_HASH);
}

bool store_field_is_gone(const struct store_call *call, const struct collection *hash, struct text field)
{
    return fields_expiring(hash) > 0 && databases_have_passed(call->databases, fields_expiry_ms(hash, field));
}

size_t store_living_count(const struct store_call *call, const struct collection *collection)
{
    return collection_count(collection) - databases_count_gone(call->databases, collection);
}

bool store_find_field(const struct store_call *call, struct collection *hash, struct text field, struct text *value)
{
    size_t rank;
    if (store_field_is_gone(call, hash, field))
        fields_remove(hash, field);
    bool found = collection_find(hash, field, &rank);
    if (found && value != NULL)
        *value = tree_at(&hash->items, rank).value;
    return found;
}

bool store_put_field(const struct store_call *call, struct collection *hash, struct text field, struct text value)
{
    if (call->feature_level >= FEATURE_RECLAIM && fields_expiring(hash) > 0 && collection_by_hash(hash) == NULL)
        fields_remove_first(hash, fields_gone(hash, databases_now_ms(call->databases)));
    return collection_put(hash, (struct item){0, field, value});
}

/* ---- Reading ---- */

/* HGET, HMGET, HEXISTS and HSTRLEN. A packed hash is read where it lies, because opening it would copy it. */
void store_hget(struct store_call *call)
{
    struct key *key;
    if (!store_find(call, call->arguments[0], TYPE_HASH, &key))
        return;
    struct collection *hash = key != NULL && key_trees(key) != NULL ? store_open_copy(call, key_trees(key)) : NULL;
    if (call->op == STORE_HMGET)
        reply_put_array(call->out, call->count - 1);
    for (size_t i = 1; i < call->count; i++) {
        struct text value = {NULL, 0};
        bool found = hash != NULL ? store_find_field(call, hash, call->arguments[i], &value)
                                  : key != NULL && tree_search_leaf(key_packed_items(key), call->arguments[i], &value);
        if (call->op == STORE_HEXISTS)
            reply_put_integer(call->out, found);
        else if (call->op == STORE_HSTRLEN)
            reply_put_integer(call->out, (int64_t)value.size);
        else if (found)
            store_put_bulk(call, value);
        else
            reply_put_null(call->out, call->resp3);
    }
}

/* HGETALL, HKEYS and HVALS. */
void store_hgetall(struct store_call *call)
{
    const struct collection *hash = open_hash(call);
    if (hash == NULL || !store_may_work(call, store_living_count(call, hash)))
        return;
    struct survivors living = survivors_of(call->databases, call->arguments[0], hash);
    store_count_work(call, living.visited - living.count);
    if (call->op == STORE_HGETALL)
        reply_put_map(call->out, living.count, call->resp3);
    else
        reply_put_array(call->out, living.count);
    struct tree_reader reader = {.tree = &hash->items};
    for (size_t i = 0; i < living.count && !call->too_large; i++) {
        struct item field = tree_read(&reader, survivors_rank(&living, i));
        if (call->op != STORE_HVALS)
            store_put_bulk(call, field.name);
        if (call->op != STORE_HKEYS)
            store_put_bulk(call, field.value);
    }
    memory_free(living.ranks);
}

/* ---- Setting ---- */

/* Sets a field, which loses its expiry. Returns whether it is new. */
static bool put_field(const struct store_call *call, struct collection *hash, struct text field, struct text value)
{
    if (store_field_is_gone(call, hash, field))
        fields_remove(hash, field);
    fields_set_expiry(hash, field, KEY_STAYS);
    return store_put_field(call, hash, field, value);
}

/* HSET, HMSET and HSETNX. */
void store_hset(struct store_call *call)
{
    if (call->count % 2 == 0) {
        store_put_count_error(call, call->name);
        return;
    }
    struct collection *hash = store_open_in_place(call, TYPE_HASH);
    if (hash == NULL)
        return;
    bool sets = call->op != STORE_HSETNX || !store_find_field(call, hash, call->arguments[1], NULL);
    int64_t added = 0;
    for (size_t i = 1; sets && i < call->count; i += 2)
        added += put_field(call, hash, call->arguments[i], call->arguments[i + 1]);
    if (sets && !store_save(call, call->arguments[0], hash, "hset"))
        return;
    if (call->op == STORE_HMSET)
        reply_put_simple(call->out, "OK");
    else
        reply_put_integer(call->out, added);
}

/* ---- Counting ---- */

static struct text counter_of(const struct store_call *call, struct collection *hash)
{
    struct text value = text_from("0");
    store_find_field(call, hash, call->arguments[1], &value);
    return value;
}

static bool save_counter(struct store_call *call, struct collection *hash, const char *text, size_t size)
{
    store_count_digits(call, size);
    if (call->op == STORE_HINCRBYFLOAT && !store_may_take_bytes(call, size))
        return false;
    store_put_field(call, hash, call->arguments[1], (struct text){(const uint8_t *)text, size});
    return store_save(call, call->arguments[0], hash, call->name);
}

void store_hincrby(struct store_call *call)
{
    int64_t increment, number;
    struct collection *hash;
    if (!store_read_integer(call, call->arguments[2], &increment) || (hash = open_hash(call)) == NULL)
        return;
    char text[24];
    if (!number_read(counter_of(call, hash), &number))
        store_refuse(call, "hash value is not an integer");
    else if (ckd_add(&number, number, increment))
        store_refuse(call, "increment or decrement would overflow");
    else if (save_counter(call, hash, text, (size_t)snprintf(text, sizeof text, "%" PRId64, number)))
        reply_put_integer(call->out, number);
}

static bool read_finite(struct store_call *call, struct text argument, number_float *number)
{
    if (!number_read_float(argument, number))
        return store_refuse(call, "value is not a valid float");
    return number_add_floats(*number, 0, number) || store_refuse(call, "value is NaN or Infinity");
}

void store_hincrbyfloat(struct store_call *call)
{
    number_float increment, number;
    struct collection *hash;
    if (!read_finite(call, call->arguments[2], &increment) || (hash = open_hash(call)) == NULL)
        return;
    char text[NUMBER_FLOAT_MAX];
    struct text counter = counter_of(call, hash);
    store_count_digits(call, counter.size);
    if (!number_read_float(counter, &number))
        store_refuse(call, "hash value is not a float");
    else if (!number_add_floats(number, increment, &number))
        store_refuse(call, "increment would produce NaN or Infinity");
    else if (save_counter(call, hash, text, number_write_float(text, number)))
        store_put_bulk(call, counter_of(call, hash));
}
