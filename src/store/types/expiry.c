#include "store/types/expiry.h"

#include <stdckdint.h>

#define US_PER_MS 1000

/* ---- Times ---- */

/* Returns the present time, rounded up: a key must not expire a part of a millisecond too early. */
static int64_t now_ms(const struct store_call *call)
{
    return call->time_us / US_PER_MS + (call->time_us % US_PER_MS > 0);
}

/* Rounds down, because a date must not come too early. */
int64_t store_wall_offset_ms(int64_t wall_offset_us)
{
    return wall_offset_us / US_PER_MS - (wall_offset_us % US_PER_MS < 0);
}

bool store_is_due(const struct store_call *call, int64_t expiry_ms)
{
    return expiry_ms <= now_ms(call);
}

int64_t store_date_ms(const struct store_call *call, int64_t expiry_ms)
{
    int64_t date;
    return ckd_add(&date, expiry_ms, store_wall_offset_ms(call->wall_offset_us)) ? INT64_MAX : date;
}

/* A query may come after its end, but before the entry that lets it expire, unless the query may wait (try_read). */
int64_t store_left_ms(const struct store_call *call, int64_t expiry_ms)
{
    return expiry_ms > now_ms(call) ? expiry_ms - now_ms(call) : 0;
}

/* Turns a client's number into an expiry. Returns false if the date does not fit into 64 bits in milliseconds. */
static bool find_expiry(const struct store_call *call, int64_t number, struct store_time_format format,
                        int64_t *expiry_ms)
{
    int64_t ms, date;
    if (ckd_mul(&ms, number, format.unit_ms) || ckd_add(&date, ms, format.date ? 0 : store_date_ms(call, now_ms(call))))
        return false;
    if (ckd_add(expiry_ms, ms, format.date ? -store_wall_offset_ms(call->wall_offset_us) : now_ms(call)))
        *expiry_ms = ms > 0 ? KEY_STAYS : INT64_MIN;
    if (*expiry_ms == KEY_STAYS)
        (*expiry_ms)--; /* the latest expiry that there is */
    return true;
}

static void put_invalid_expiry(struct store_call *call)
{
    reply_put_error(call->out, "ERR invalid expire time in '%s' command", call->name);
}

bool store_read_expiry(struct store_call *call, struct text argument, struct store_time_format format,
                       int64_t *expiry_ms)
{
    int64_t number;
    if (!store_read_integer(call, argument, &number))
        return false;
    if (number > 0 && find_expiry(call, number, format, expiry_ms))
        return true;
    put_invalid_expiry(call);
    return false;
}

bool store_read_field_expiry(struct store_call *call, struct text argument, struct store_time_format format,
                             int64_t *expiry_ms)
{
    int64_t number;
    if (!store_read_integer(call, argument, &number))
        return false;
    if (number < 0)
        return store_refuse(call, "invalid expire time, must be >= 0");
    if (find_expiry(call, number, format, expiry_ms))
        return true;
    put_invalid_expiry(call);
    return false;
}

bool store_may_expire(struct store_call *call, const struct key *key, int64_t expiry_ms)
{
    if (store_is_due(call, expiry_ms) || key_expires(key))
        return true;
    size_t name_size = key_name(key).size, value_size = key_value_size(key);
    return store_may_grow(call, keyspace_bytes_of(call->keyspace, name_size, value_size, true) -
                                    keyspace_bytes_of(call->keyspace, name_size, value_size, false));
}

void store_set_expiry(struct store_call *call, struct text name, struct key *key, int64_t expiry_ms)
{
    if (store_is_due(call, expiry_ms)) {
        store_remove(call, name);
        return;
    }
    keyspace_set_expiry(call->keyspace, key, expiry_ms, call->index);
    store_notify(call, EVENT_GENERIC, expiry_ms == KEY_STAYS ? "persist" : "expire", name);
}

/* ---- EXPIRE and its like ---- */

struct conditions { /* options of EXPIRE: set the expiry only if ... */
    bool nx, xx;    /* ... the key has none, or has one */
    bool gt, lt;    /* ... the new one is later, or earlier */
};

static bool read_conditions(struct store_call *call, struct conditions *conditions)
{
    *conditions = (struct conditions){.nx = false};
    for (size_t i = 2; i < call->count; i++) {
        struct text argument = call->arguments[i];
        bool *condition = store_is_option(argument, "NX")   ? &conditions->nx
                          : store_is_option(argument, "XX") ? &conditions->xx
                          : store_is_option(argument, "GT") ? &conditions->gt
                          : store_is_option(argument, "LT") ? &conditions->lt
                                                            : NULL;
        if (condition == NULL) {
            reply_put_error(call->out, "ERR Unsupported option %.*s", (int)argument.size, (const char *)argument.bytes);
            return false;
        }
        *condition = true;
    }
    if (conditions->nx && (conditions->xx || conditions->gt || conditions->lt))
        reply_put_error(call->out, "ERR NX and XX, GT or LT options at the same time are not compatible");
    else if (conditions->gt && conditions->lt)
        reply_put_error(call->out, "ERR GT and LT options at the same time are not compatible");
    else
        return true;
    return false;
}

/* A key without an expiry counts as one that expires later than any other. */
static bool conditions_hold(struct conditions conditions, int64_t present_ms, int64_t wanted_ms)
{
    if (present_ms == KEY_STAYS)
        return !conditions.xx && !conditions.gt;
    return !conditions.nx && (!conditions.gt || wanted_ms > present_ms) && (!conditions.lt || wanted_ms < present_ms);
}

static void expire(struct store_call *call, struct store_time_format format)
{
    struct conditions conditions;
    int64_t number;
    if (!read_conditions(call, &conditions) || !store_read_integer(call, call->arguments[1], &number))
        return;
    int64_t wanted_ms;
    if (!find_expiry(call, number, format, &wanted_ms)) {
        put_invalid_expiry(call);
        return;
    }
    struct key *key = keyspace_find(call->keyspace, call->arguments[0]);
    bool expires = key != NULL && conditions_hold(conditions, key_expiry_ms(key), wanted_ms);
    if (expires && !store_may_expire(call, key, wanted_ms))
        return;
    if (expires)
        store_set_expiry(call, call->arguments[0], key, wanted_ms);
    reply_put_integer(call->out, expires);
}

void store_expire(struct store_call *call)
{
    expire(call, STORE_EX);
}

void store_pexpire(struct store_call *call)
{
    expire(call, STORE_PX);
}

void store_expireat(struct store_call *call)
{
    expire(call, STORE_EXAT);
}

void store_pexpireat(struct store_call *call)
{
    expire(call, STORE_PXAT);
}

void store_persist(struct store_call *call)
{
    struct key *key = keyspace_find(call->keyspace, call->arguments[0]);
    bool expires = key_expires(key);
    if (expires)
        store_set_expiry(call, call->arguments[0], key, KEY_STAYS);
    reply_put_integer(call->out, expires);
}

/* ---- TTL and its like ---- */

/* Rounds to the nearest unit: 1 or 1000 milliseconds. */
static int64_t round_to(int64_t ms, int64_t unit_ms)
{
    return ms / unit_ms + (ms % unit_ms >= (unit_ms + 1) / 2 ? 1 : 0);
}

/* Answers with a time that `ms_of` finds for the key's expiry; -1: there is no expiry, -2: no key. */
static void put_time(struct store_call *call, int64_t (*ms_of)(const struct store_call *, int64_t), int64_t unit_ms)
{
    const struct key *key = keyspace_find(call->keyspace, call->arguments[0]);
    if (key_expires(key))
        reply_put_integer(call->out, round_to(ms_of(call, key_expiry_ms(key)), unit_ms));
    else
        reply_put_integer(call->out, key != NULL ? -1 : -2);
}

void store_expiretime(struct store_call *call)
{
    put_time(call, store_date_ms, 1000);
}

void store_pexpiretime(struct store_call *call)
{
    put_time(call, store_date_ms, 1);
}

void store_ttl(struct store_call *call)
{
    put_time(call, store_left_ms, 1000);
}

void store_pttl(struct store_call *call)
{
    put_time(call, store_left_ms, 1);
}
