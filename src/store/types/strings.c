/* strings.c - operations on values: GET, SET, APPEND, INCR and their like. A value is a string of bytes. INCR and its
 * like read it as a number (number.h). */
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/board.h"
#include "resp/number.h"
#include "store/types/expiry.h"
#include "store/feature.h"

/* Finds the key that the first argument names. */
static struct key *find(const struct store_call *call)
{
    return keyspace_find(call->keyspace, call->arguments[0]);
}

/* Finds the key of the first argument, which must be a string or absent. Returns false after putting an error. */
static bool find_string(struct store_call *call, struct key **key)
{
    return store_find(call, call->arguments[0], TYPE_STRING, key);
}

static struct key *set(struct store_call *call, struct text name, struct text value, bool keep_expiry)
{
    struct key *key = keyspace_put(call->keyspace, name, value, keep_expiry, call->index);
    store_notify(call, EVENT_STRING, "set", name);
    return key;
}

/* Returns whether a key has this value. key: NULL if it is absent, and then it has no value. */
static bool has_value(const struct key *key, struct text value)
{
    if (key == NULL || key_value_size(key) != value.size)
        return false;
    for (size_t offset = 0; offset < value.size;) {
        struct text piece = key_value_at(key, offset);
        if (memcmp(piece.bytes, value.bytes + offset, piece.size) != 0)
            return false;
        offset += piece.size;
    }
    return true;
}

/* ---- Options of SET, GETEX and INCREX ---- */

enum option {
    NX = 1 << 0,
    XX = 1 << 1,
    GET = 1 << 2,
    KEEPTTL = 1 << 3,
    PERSIST = 1 << 4,
    EX = 1 << 5,
    PX = 1 << 6,
    EXAT = 1 << 7,
    PXAT = 1 << 8,
    IFEQ = 1 << 9,
    IFNE = 1 << 10,
    BYINT = 1 << 11,
    BYFLOAT = 1 << 12,
    LBOUND = 1 << 13,
    UBOUND = 1 << 14,
    SATURATE = 1 << 15,
    ENX = 1 << 16
};

#define TIMES         (EX | PX | EXAT | PXAT) /* options that a time follows */
#define COMPARISONS   (IFEQ | IFNE)           /* options that a value follows */
#define CONDITIONS    (NX | XX | COMPARISONS)
#define SET_OPTIONS   (CONDITIONS | GET | KEEPTTL | TIMES)
#define GETEX_OPTIONS (PERSIST | TIMES)

#define NUMBERS        (BYINT | BYFLOAT | LBOUND | UBOUND) /* options that a number follows */
#define INCREX_OPTIONS (NUMBERS | SATURATE | NX | XX | ENX | PERSIST | TIMES)

static const struct known_option {
    const char *name;
    unsigned option, excludes; /* excludes: options that must not be given before this one */
} KNOWN_OPTIONS[] = {
    {"NX", NX, CONDITIONS & ~NX},
    {"XX", XX, CONDITIONS & ~XX},
    {"IFEQ", IFEQ, CONDITIONS & ~IFEQ},
    {"IFNE", IFNE, CONDITIONS & ~IFNE},
    {"GET", GET, 0},
    {"KEEPTTL", KEEPTTL, PERSIST | TIMES},
    {"PERSIST", PERSIST, KEEPTTL | ENX | TIMES},
    {"EX", EX, KEEPTTL | PERSIST | (TIMES & ~EX)},
    {"PX", PX, KEEPTTL | PERSIST | (TIMES & ~PX)},
    {"EXAT", EXAT, KEEPTTL | PERSIST | (TIMES & ~EXAT)},
    {"PXAT", PXAT, KEEPTTL | PERSIST | (TIMES & ~PXAT)},
    {"BYINT", BYINT, BYFLOAT},
    {"BYFLOAT", BYFLOAT, BYINT},
    {"LBOUND", LBOUND, 0},
    {"UBOUND", UBOUND, 0},
    {"SATURATE", SATURATE, 0},
    {"ENX", ENX, PERSIST},
};

struct given_options {
    unsigned set;      /* enum option, one bit for each option that the client gave */
    struct text time;  /* valid with one of TIMES: the argument after it. If the option came twice, the last one */
    struct text value; /* valid with one of COMPARISONS, in the same way */
};

static const struct known_option *find_option(struct text argument)
{
    for (size_t i = 0; i < sizeof KNOWN_OPTIONS / sizeof *KNOWN_OPTIONS; i++)
        if (store_is_option(argument, KNOWN_OPTIONS[i].name))
            return &KNOWN_OPTIONS[i];
    return NULL;
}

/* Reads the options, which are all arguments from number `first` on. Returns false after putting an error. */
static bool read_options(struct store_call *call, size_t first, unsigned permitted, struct given_options *options)
{
    *options = (struct given_options){.set = 0};
    for (size_t i = first; i < call->count; i++) {
        const struct known_option *known = find_option(call->arguments[i]);
        bool takes_argument = known != NULL && (known->option & (TIMES | COMPARISONS)) != 0;
        if (known == NULL || (known->option & permitted) == 0 || (known->excludes & options->set) != 0 ||
            (takes_argument && i + 1 == call->count)) {
            store_put_syntax_error(call);
            return false;
        }
        options->set |= known->option;
        if ((known->option & TIMES) != 0)
            options->time = call->arguments[++i];
        else if (takes_argument)
            options->value = call->arguments[++i];
    }
    return true;
}

/* Reads the time, if the client gave one. Otherwise *expiry_ms is not changed. Returns false after putting an error. */
static bool read_time(struct store_call *call, const struct given_options *options, int64_t *expiry_ms)
{
    struct store_time_format format = {
        .date = (options->set & (EXAT | PXAT)) != 0,
        .unit_ms = (options->set & (EX | EXAT)) != 0 ? 1000 : 1,
    };
    return (options->set & TIMES) == 0 || store_read_expiry(call, options->time, format, expiry_ms);
}

/* Refuses comparisons below their feature level, because an older member would find a syntax error in the same entry,
 * and change nothing. Returns false after putting an error. */
static bool check_level(struct store_call *call, const struct given_options *options)
{
    if ((options->set & COMPARISONS) == 0 || call->feature_level >= FEATURE_SCRIPTS)
        return true;
    store_put_level_error(call->out, FEATURE_SCRIPTS, call->feature_level);
    return false;
}

/* Returns whether the key meets the condition, or there is none. key: NULL if it is absent. */
static bool meets_condition(const struct key *key, const struct given_options *options)
{
    if ((options->set & COMPARISONS) != 0)
        return has_value(key, options->value) == ((options->set & IFEQ) != 0);
    return (options->set & (key != NULL ? NX : XX)) == 0;
}

/* ---- Whole values ---- */

void store_get(struct store_call *call)
{
    struct key *key;
    if (find_string(call, &key))
        store_put_value(call, key);
}

/* Works like find_string(), for a write that returns the value. As in Redis, this counts as a hit or a miss. */
static bool read_string(struct store_call *call, struct key **key)
{
    if (call->figures != NULL) {
        bool is_hit = find(call) != NULL;
        store_count_lookups(call, (struct lookups){is_hit, !is_hit});
    }
    return find_string(call, key);
}

/* Checks that the answer has room for the value of a key that the operation changes. key: may be NULL. */
static bool may_take(struct store_call *call, const struct key *key)
{
    return key == NULL || store_may_take_bytes(call, key_value_size(key));
}

void store_set(struct store_call *call)
{
    struct given_options options;
    int64_t expiry_ms;
    if (!read_options(call, 2, SET_OPTIONS, &options) || !check_level(call, &options) ||
        !read_time(call, &options, &expiry_ms))
        return;
    struct text name = call->arguments[0], value = call->arguments[1];
    struct key *present = (options.set & (NX | XX)) != 0 ? find(call) : NULL;
    if ((options.set & (COMPARISONS | GET)) != 0 &&
        !((options.set & GET) != 0 ? read_string(call, &present) : find_string(call, &present)))
        return;
    bool wanted = meets_condition(present, &options);
    bool keeps_expiry = (options.set & KEEPTTL) != 0;
    bool expires = (options.set & TIMES) != 0 || (keeps_expiry && key_expires(find(call)));
    if (wanted && !store_may_hold(call, name, value.size, expires))
        return;
    if (wanted && (options.set & GET) != 0 && !may_take(call, present))
        return;
    if ((options.set & GET) != 0)
        store_put_value(call, present);
    else if (!wanted)
        reply_put_null(call->out, call->resp3);
    else
        reply_put_simple(call->out, "OK");
    if (!wanted)
        return;
    struct key *key = set(call, name, value, keeps_expiry);
    if ((options.set & TIMES) == 0)
        return;
    if (call->feature_level < FEATURE_REDIS_7_4 || !store_is_due(call, expiry_ms)) {
        store_set_expiry(call, name, key, expiry_ms);
        return;
    }
    keyspace_remove(call->keyspace, name); /* Redis 7.4 stores the key, which then expires */
    store_notify(call, EVENT_GENERIC, "expire", name);
    store_notify(call, EVENT_EXPIRED, "expired", name);
}

void store_setnx(struct store_call *call)
{
    bool wanted = find(call) == NULL;
    if (wanted && !store_may_hold(call, call->arguments[0], call->arguments[1].size, false))
        return;
    if (wanted)
        set(call, call->arguments[0], call->arguments[1], false);
    reply_put_integer(call->out, wanted);
}

static void set_expiring(struct store_call *call, struct store_time_format format)
{
    int64_t expiry_ms;
    if (!store_read_expiry(call, call->arguments[1], format, &expiry_ms) ||
        !store_may_hold(call, call->arguments[0], call->arguments[2].size, true))
        return;
    struct key *key = set(call, call->arguments[0], call->arguments[2], false);
    store_set_expiry(call, call->arguments[0], key, expiry_ms);
    reply_put_simple(call->out, "OK");
}

void store_setex(struct store_call *call)
{
    set_expiring(call, STORE_EX);
}

void store_psetex(struct store_call *call)
{
    set_expiring(call, STORE_PX);
}

void store_getset(struct store_call *call)
{
    struct key *key;
    if (!read_string(call, &key) || !store_may_hold(call, call->arguments[0], call->arguments[1].size, false) ||
        !may_take(call, key))
        return;
    store_put_value(call, key);
    set(call, call->arguments[0], call->arguments[1], false);
}

void store_getdel(struct store_call *call)
{
    struct key *key;
    if (!read_string(call, &key) || !may_take(call, key))
        return;
    store_put_value(call, key);
    store_delete(call, call->arguments[0]);
}

/* Removes the key if that is wanted, and answers how many keys were removed. */
static void remove_if(struct store_call *call, bool wanted)
{
    if (wanted)
        store_remove(call, call->arguments[0]);
    reply_put_integer(call->out, wanted);
}

void store_delex(struct store_call *call)
{
    if (call->count != 1 && call->count != 3) {
        store_put_count_error(call, call->name);
        return;
    }
    struct key *key = find(call);
    if (call->count > 1 && !find_string(call, &key))
        return;
    if (key == NULL || call->count == 1) /* for an absent key, Redis does not check the condition */
        remove_if(call, key != NULL);
    else if (store_is_option(call->arguments[1], "IFEQ"))
        remove_if(call, has_value(key, call->arguments[2]));
    else if (store_is_option(call->arguments[1], "IFNE"))
        remove_if(call, !has_value(key, call->arguments[2]));
    else
        reply_put_error(call->out, "ERR Invalid condition. Use IFEQ or IFNE");
}

void store_delifeq(struct store_call *call)
{
    struct key *key;
    if (find_string(call, &key))
        remove_if(call, has_value(key, call->arguments[1]));
}

void store_getex(struct store_call *call)
{
    struct given_options options;
    if (!read_options(call, 1, GETEX_OPTIONS, &options))
        return;
    struct key *key;
    if (!read_string(call, &key))
        return;
    int64_t expiry_ms;
    bool timed = key != NULL && (options.set & TIMES) != 0; /* for an absent key, Redis does not check the time */
    if (timed && (!read_time(call, &options, &expiry_ms) || !store_may_expire(call, key, expiry_ms)))
        return;
    if (!may_take(call, key))
        return;
    store_put_value(call, key);
    if (timed)
        store_set_expiry(call, call->arguments[0], key, expiry_ms);
    else if ((options.set & PERSIST) != 0 && key_expires(key))
        store_set_expiry(call, call->arguments[0], key, KEY_STAYS);
}

/* ---- Parts of values ---- */

/* Checks that a value of `size` and `more` bytes is not too large, and that there is room for it. key: the present one,
 * or NULL. Returns false after putting an error. */
static bool may_lengthen(struct store_call *call, const struct key *key, size_t size, size_t more)
{
    if (size > KEYSPACE_VALUE_MAX || more > KEYSPACE_VALUE_MAX - size) {
        reply_put_error(call->out, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
        return false;
    }
    return store_may_hold(call, call->arguments[0], size + more, key_expires(key));
}

void store_append(struct store_call *call)
{
    struct text more = call->arguments[1];
    struct key *key;
    if (!find_string(call, &key))
        return;
    size_t size = key != NULL ? key_value_size(key) : 0;
    if (!may_lengthen(call, key, size, more.size))
        return;
    if (key == NULL)
        keyspace_put(call->keyspace, call->arguments[0], more, false, call->index);
    else
        keyspace_write(call->keyspace, call->arguments[0], size, more, call->index);
    store_notify(call, EVENT_STRING, "append", call->arguments[0]);
    reply_put_integer(call->out, (int64_t)(size + more.size));
}

void store_strlen(struct store_call *call)
{
    struct key *key;
    if (!find_string(call, &key))
        return;
    reply_put_integer(call->out, key != NULL ? (int64_t)key_value_size(key) : 0);
}

/* Turns a client's offset into one from the beginning. A negative one counts from the end: -1 is the last byte. */
static int64_t offset_in(int64_t offset, int64_t size)
{
    if (offset < 0)
        offset += size;
    return offset < 0 ? 0 : offset;
}

void store_getrange(struct store_call *call)
{
    int64_t first, last;
    if (!store_read_integer(call, call->arguments[1], &first) || !store_read_integer(call, call->arguments[2], &last))
        return;
    struct key *key;
    if (!find_string(call, &key))
        return;
    int64_t size = key != NULL ? (int64_t)key_value_size(key) : 0;
    bool backwards = first < 0 && last < 0 && first > last;
    first = offset_in(first, size);
    last = offset_in(last, size);
    if (last >= size)
        last = size - 1;
    if (backwards || first > last)
        reply_put_bulk(call->out, "", 0);
    else
        store_put_part(call, key, (size_t)first, (size_t)(last - first + 1));
}

void store_setrange(struct store_call *call)
{
    int64_t offset;
    if (!store_read_integer(call, call->arguments[1], &offset))
        return;
    if (offset < 0) {
        reply_put_error(call->out, "ERR offset is out of range");
        return;
    }
    struct text part = call->arguments[2];
    struct key *key;
    if (!find_string(call, &key))
        return;
    size_t size = key != NULL ? key_value_size(key) : 0;
    if (part.size > 0) {
        if (!may_lengthen(call, key, (size_t)offset, part.size))
            return;
        store_count_bytes(call, (size_t)offset > size ? (size_t)offset - size : 0);
        if (size < (size_t)offset + part.size)
            size = (size_t)offset + part.size;
        keyspace_write(call->keyspace, call->arguments[0], (size_t)offset, part, call->index);
        store_notify(call, EVENT_STRING, "setrange", call->arguments[0]);
    }
    reply_put_integer(call->out, (int64_t)size);
}

/* ---- Numbers ---- */

/* Sets the value to a number in decimal, and keeps the expiry. key: the present one, or NULL. Returns false after
 * putting an error. */
static bool put_number(struct store_call *call, const struct key *key, const char *text, size_t size)
{
    if (!store_may_hold(call, call->arguments[0], size, key_expires(key)))
        return false;
    keyspace_put(call->keyspace, call->arguments[0], (struct text){(const uint8_t *)text, size}, true, call->index);
    store_notify(call, EVENT_STRING, call->op == STORE_INCRBYFLOAT ? "incrbyfloat" : "incrby", call->arguments[0]);
    return true;
}

static void add(struct store_call *call, int64_t increment)
{
    struct key *key;
    if (!find_string(call, &key))
        return;
    int64_t number = 0;
    if (key != NULL && !store_read_integer(call, key_value(key), &number))
        return;
    if (ckd_add(&number, number, increment)) {
        reply_put_error(call->out, "ERR increment or decrement would overflow");
        return;
    }
    char text[24];
    if (put_number(call, key, text, (size_t)snprintf(text, sizeof text, "%" PRId64, number)))
        reply_put_integer(call->out, number);
}

void store_incr(struct store_call *call)
{
    add(call, 1);
}

void store_decr(struct store_call *call)
{
    add(call, -1);
}

void store_incrby(struct store_call *call)
{
    int64_t increment;
    if (store_read_integer(call, call->arguments[1], &increment))
        add(call, increment);
}

void store_decrby(struct store_call *call)
{
    int64_t decrement;
    if (!store_read_integer(call, call->arguments[1], &decrement))
        return;
    if (decrement == INT64_MIN)
        reply_put_error(call->out, "ERR decrement would overflow");
    else
        add(call, -decrement);
}

static bool read_float(struct store_call *call, struct text argument, number_float *number)
{
    store_count_digits(call, argument.size);
    if (number_read_float(argument, number))
        return true;
    reply_put_error(call->out, "ERR value is not a valid float");
    return false;
}

void store_incrbyfloat(struct store_call *call)
{
    struct key *key;
    if (!find_string(call, &key))
        return;
    number_float number = 0, increment;
    if ((key != NULL && !read_float(call, key_value(key), &number)) ||
        !read_float(call, call->arguments[1], &increment))
        return;
    if (!number_add_floats(number, increment, &number)) {
        reply_put_error(call->out, "ERR increment would produce NaN or Infinity");
        return;
    }
    char text[NUMBER_FLOAT_MAX];
    size_t size = number_write_float(text, number);
    store_count_digits(call, size);
    if (store_may_take_bytes(call, size) && put_number(call, key, text, size))
        reply_put_bulk(call->out, text, size);
}

/* ---- INCREX ---- */

/* The arguments of INCREX. Integers are kept as number_float, too, which holds their sums exactly. */
struct increment {
    struct given_options options;
    bool is_float;
    number_float by, lowest, highest;
    int64_t expiry_ms;
};

static bool is_infinite(number_float number)
{
    return number > NUMBER_FLOAT_LARGEST || number < -NUMBER_FLOAT_LARGEST;
}

/* Reads an integer or a float. An error begins with the subject. */
static bool read_number(struct store_call *call, bool is_float, struct text text, const char *subject,
                        number_float *number)
{
    int64_t whole;
    store_count_digits(call, text.size);
    if (is_float ? !number_read_float(text, number) : !number_read(text, &whole)) {
        reply_put_error(call->out, "ERR %s is not %s", subject,
                        is_float ? "a valid float" : "an integer or out of range");
        return false;
    }
    if (!is_float)
        *number = whole;
    return true;
}

/* Reads the options, and puts the texts of LBOUND and UBOUND into `bounds`. Unlike SET, refuses a repeated option. */
static bool read_increment_options(struct store_call *call, struct increment *increment, struct text bounds[2])
{
    struct given_options *options = &increment->options;
    for (size_t i = 1; i < call->count; i++) {
        const struct known_option *known = find_option(call->arguments[i]);
        unsigned option = known != NULL ? known->option & INCREX_OPTIONS : 0;
        if (option == 0 || ((option | known->excludes) & options->set) != 0 ||
            ((option & (NUMBERS | TIMES)) != 0 && ++i == call->count))
            return store_refuse(call, "syntax error");
        options->set |= option;
        increment->is_float |= option == BYFLOAT;
        if ((option & TIMES) != 0)
            options->time = call->arguments[i];
        else if (option == LBOUND || option == UBOUND)
            bounds[option == UBOUND] = call->arguments[i];
        else if ((option & NUMBERS) != 0 &&
                 !read_number(call, increment->is_float, call->arguments[i], "Increment", &increment->by))
            return false;
        if (is_infinite(increment->by))
            return store_refuse(call, "BYFLOAT increment cannot be Infinity");
    }
    return true;
}

static bool read_increment(struct store_call *call, struct increment *increment)
{
    struct text bounds[2] = {{NULL, 0}, {NULL, 0}};
    *increment = (struct increment){.by = 1};
    if (!read_increment_options(call, increment, bounds))
        return false;
    unsigned set = increment->options.set;
    bool is_float = increment->is_float;
    increment->lowest = is_float ? -NUMBER_FLOAT_LARGEST : INT64_MIN;
    increment->highest = is_float ? NUMBER_FLOAT_LARGEST : INT64_MAX;
    if (((set & LBOUND) != 0 && !read_number(call, is_float, bounds[0], "LBOUND", &increment->lowest)) ||
        ((set & UBOUND) != 0 && !read_number(call, is_float, bounds[1], "UBOUND", &increment->highest)))
        return false;
    if (increment->lowest > increment->highest)
        return store_refuse(call, "LBOUND can't be greater than UBOUND");
    if ((set & ENX) != 0 && (set & TIMES) == 0)
        return store_refuse(call, "ENX flag requires an expiration");
    return read_time(call, &increment->options, &increment->expiry_ms);
}

/* Returns false if the sum does not fit its kind of number. */
static bool add_numbers(bool is_float, number_float one, number_float other, number_float *sum)
{
    if (is_float)
        return number_add_floats(one, other, sum);
    *sum = one + other;
    return *sum >= INT64_MIN && *sum <= INT64_MAX;
}

/* Returns false if the sum is out of bounds, and is not to be saturated. */
static bool add_within_bounds(const struct increment *increment, number_float *number)
{
    number_float sum;
    bool fits = add_numbers(increment->is_float, *number, increment->by, &sum) && sum >= increment->lowest &&
                sum <= increment->highest;
    if (!fits && (increment->options.set & SATURATE) == 0)
        return false;
    *number = MIN(MAX(sum, increment->lowest), increment->highest);
    return true;
}

static struct text write_number(struct store_call *call, bool is_float, number_float number,
                                char text[NUMBER_FLOAT_MAX])
{
    size_t size = is_float ? number_write_float(text, number)
                           : (size_t)snprintf(text, NUMBER_FLOAT_MAX, "%" PRId64, (int64_t)number);
    store_count_digits(call, size);
    return (struct text){(const uint8_t *)text, size};
}

static bool keep_sum(struct store_call *call, const struct increment *increment, const struct key *present,
                     struct text sum)
{
    struct text name = call->arguments[0];
    unsigned set = increment->options.set;
    bool is_timed = (set & TIMES) != 0 && ((set & ENX) == 0 || !key_expires(present));
    if (is_timed && store_is_due(call, increment->expiry_ms)) {
        store_remove(call, name);
        return true;
    }
    if (!store_may_hold(call, name, sum.size, is_timed || key_expires(present)))
        return false;
    struct key *key = keyspace_put(call->keyspace, name, sum, true, call->index);
    store_notify(call, EVENT_STRING, increment->is_float ? "incrbyfloat" : "incrby", name);
    if (is_timed || ((set & PERSIST) != 0 && key_expires(key)))
        store_set_expiry(call, name, key, is_timed ? increment->expiry_ms : KEY_STAYS);
    return true;
}

static void reply_with_number(struct store_call *call, bool is_float, struct text number)
{
    if (is_float && !call->resp3) {
        reply_put_bulk(call->out, number.bytes, number.size);
        return;
    }
    mailraft_buffer_put(call->out, is_float ? "," : ":", 1);
    mailraft_buffer_put(call->out, number.bytes, number.size);
    mailraft_buffer_put(call->out, "\r\n", 2);
}

/* Answers with the value, and with how much it has changed. */
void store_increx(struct store_call *call)
{
    struct increment increment;
    struct key *key;
    number_float before = 0, applied;
    if (!read_increment(call, &increment) || !find_string(call, &key) ||
        (key != NULL && !read_number(call, increment.is_float, key_value(key), "value", &before)))
        return;
    number_float after = before;
    bool is_float = increment.is_float,
         changes = meets_condition(key, &increment.options) && add_within_bounds(&increment, &after);
    if (!add_numbers(is_float, after, -before, &applied)) {
        store_refuse(call, is_infinite(before) ? "value cannot be Infinity"
                           : is_float          ? "applied increment would be Infinity"
                                               : "applied increment would overflow");
        return;
    }
    char digits[2][NUMBER_FLOAT_MAX];
    const struct text texts[] = {write_number(call, is_float, after, digits[0]),
                                 write_number(call, is_float, applied, digits[1])};
    if (changes &&
        (!store_may_take_bytes(call, texts[0].size + texts[1].size) || !keep_sum(call, &increment, key, texts[0])))
        return;
    reply_put_array(call->out, 2);
    reply_with_number(call, is_float, texts[0]);
    reply_with_number(call, is_float, texts[1]);
}

/* ---- Several keys ---- */

void store_mget(struct store_call *call)
{
    reply_put_array(call->out, call->count);
    for (size_t i = 0; i < call->count && !call->too_large; i++) {
        const struct key *key = keyspace_find(call->keyspace, call->arguments[i]);
        store_put_value(call, key != NULL && key_type(key) == TYPE_STRING ? key : NULL);
    }
}

static bool check_pairs(struct store_call *call)
{
    if (call->count > 0 && call->count % 2 == 0)
        return true;
    store_put_count_error(call, call->name);
    return false;
}

/* Sets all keys, or none if there is no room for all. Returns false after putting an error. */
static bool put_pairs(struct store_call *call)
{
    size_t more = 0;
    for (size_t i = 0; i < call->count; i += 2) {
        size_t wanted = keyspace_bytes_of(call->keyspace, call->arguments[i].size, call->arguments[i + 1].size, false);
        size_t present = store_present_bytes(call, call->arguments[i]);
        if (wanted > present) /* a value that shrinks makes no room for others, because its key may come again */
            more += wanted - present;
    }
    if (more > 0 && !store_may_grow(call, more))
        return false;
    for (size_t i = 0; i < call->count; i += 2)
        set(call, call->arguments[i], call->arguments[i + 1], false);
    return true;
}

void store_mset(struct store_call *call)
{
    if (check_pairs(call) && put_pairs(call))
        reply_put_simple(call->out, "OK");
}

void store_msetnx(struct store_call *call)
{
    if (!check_pairs(call))
        return;
    for (size_t i = 0; i < call->count; i += 2)
        if (keyspace_find(call->keyspace, call->arguments[i]) != NULL) {
            reply_put_integer(call->out, 0);
            return;
        }
    if (put_pairs(call))
        reply_put_integer(call->out, 1);
}

/* Checks the room for MSETEX like put_pairs(). end: of the pairs. */
static bool may_hold_pairs(struct store_call *call, size_t end, unsigned options)
{
    size_t more = 0;
    for (size_t i = 1; i < end; i += 2) {
        const struct key *key = keyspace_find(call->keyspace, call->arguments[i]);
        bool expires = (options & TIMES) != 0 || ((options & KEEPTTL) != 0 && key_expires(key));
        size_t wanted =
            keyspace_bytes_of(call->keyspace, call->arguments[i].size, call->arguments[i + 1].size, expires);
        more += wanted > keyspace_key_bytes(call->keyspace, key) ? wanted - keyspace_key_bytes(call->keyspace, key) : 0;
    }
    return more == 0 || store_may_grow(call, more);
}

void store_msetex(struct store_call *call)
{
    int64_t count, expiry_ms = KEY_STAYS;
    struct given_options options;
    if (!store_read_between(call, call->arguments[0], 1, INT32_MAX, "invalid numkeys value", &count))
        return;
    size_t end = 1 + 2 * (size_t)count;
    if (end > call->count) {
        store_refuse(call, "wrong number of key-value pairs");
        return;
    }
    if (!read_options(call, end, NX | XX | KEEPTTL | TIMES, &options) || !read_time(call, &options, &expiry_ms))
        return;
    bool sets = true;
    for (size_t i = 1; i < end; i += 2)
        sets &= (options.set & (keyspace_find(call->keyspace, call->arguments[i]) != NULL ? NX : XX)) == 0;
    if (sets && !may_hold_pairs(call, end, options.set))
        return;
    for (size_t i = 1; sets && i < end; i += 2) {
        struct key *key = set(call, call->arguments[i], call->arguments[i + 1], (options.set & KEEPTTL) != 0);
        if (expiry_ms != KEY_STAYS)
            store_set_expiry(call, call->arguments[i], key, expiry_ms);
    }
    reply_put_integer(call->out, sets);
}
