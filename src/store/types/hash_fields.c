/* hash_fields.c - operations on hashes that name their fields behind the word FIELDS: HEXPIRE, HTTL, HGETEX, HSETEX,
 * HGETDEL and their like. Times work as for keys (expiry.h). If Redis and Valkey differ, the answers are Redis's. */
#include <string.h>

#include "resp/number.h"
#include "store/types/expiry.h"
#include "store/types/hashes.h"

#define NUMBER_ANSWER_BYTES 8 /* counted for each field in an answer, in addition to its value */

enum { ABSENT = -2, HAS_NO_EXPIRY, UNCHANGED, CHANGED, REMOVED }; /* the answers for one field */

/* ---- Arguments ---- */

enum option {
    NX = 1 << 0,
    XX = 1 << 1,
    GT = 1 << 2,
    LT = 1 << 3,
    FNX = 1 << 4,
    FXX = 1 << 5,
    KEEPTTL = 1 << 6,
    PERSIST = 1 << 7,
    EX = 1 << 8,
    PX = 1 << 9,
    EXAT = 1 << 10,
    PXAT = 1 << 11
};

#define CONDITIONS (NX | XX | GT | LT)
#define TIMES      (EX | PX | EXAT | PXAT)
#define EXPIRIES   (TIMES | KEEPTTL | PERSIST)

/* In the order of enum option. */
static const char *const OPTION_NAMES[] = {"NX",      "XX",      "GT", "LT", "FNX",  "FXX",
                                           "KEEPTTL", "PERSIST", "EX", "PX", "EXAT", "PXAT"};

struct fields_call {
    struct store_call *call;
    unsigned options;
    int64_t expiry_ms;         /* KEY_STAYS: no time was given */
    const struct text *fields; /* among the arguments; for HSETEX, a value follows each */
    size_t count;              /* of the fields */
    struct collection *hash;
    bool has_set, has_changed, has_removed; /* a value; an expiry; a field */
};

static unsigned option_of(struct text word)
{
    for (unsigned i = 0; i < sizeof OPTION_NAMES / sizeof *OPTION_NAMES; i++)
        if (store_is_option(word, OPTION_NAMES[i]))
            return 1U << i;
    return 0;
}

static bool read_time(struct fields_call *named, struct text argument, unsigned option)
{
    struct store_time_format format = {(option & (EXAT | PXAT)) != 0, (option & (EX | EXAT)) != 0 ? 1000 : 1};
    return store_read_field_expiry(named->call, argument, format, &named->expiry_ms);
}

/* Reads the options in front of FIELDS, and moves *at to that word. */
static bool read_options(struct fields_call *named, size_t *at, unsigned permitted)
{
    struct store_call *call = named->call;
    for (; *at < call->count && !store_is_option(call->arguments[*at], "FIELDS"); ++*at) {
        unsigned option = option_of(call->arguments[*at]) & permitted;
        unsigned group = (option & CONDITIONS) != 0 ? CONDITIONS : (option & EXPIRIES) != 0 ? EXPIRIES : FNX | FXX;
        if (option == 0 || *at + 1 == call->count)
            return store_refuse(call, "Mandatory argument FIELDS is missing or not at the right position");
        if ((named->options & group) != 0)
            return store_refuse(call, "syntax error");
        named->options |= option;
        if ((option & TIMES) != 0 && !read_time(named, call->arguments[++*at], option))
            return false;
    }
    return true;
}

/* Reads the arguments from `at` on, and opens the hash. */
static bool begin(struct fields_call *named, size_t at, unsigned permitted)
{
    struct store_call *call = named->call;
    size_t step = call->op == STORE_HSETEX ? 2 : 1;
    int64_t count;
    if ((named->hash = store_open_typed(call)) == NULL || !read_options(named, &at, permitted))
        return false;
    if (at + 1 >= call->count || !number_read(call->arguments[at + 1], &count) || count < 1)
        return store_refuse(call, "Number of fields must be a positive integer");
    named->fields = &call->arguments[at + 2];
    named->count = (size_t)count;
    return named->count * step == call->count - at - 2 ||
           store_refuse(call, "The `numfields` parameter must match the number of arguments");
}

/* ---- Changing ---- */

/* Sets the expiry of a field that exists, or removes the field if that time has come already. */
static int set_expiry(struct fields_call *named, struct text field, int64_t expiry_ms)
{
    if (store_is_due(named->call, expiry_ms)) {
        named->has_removed = fields_remove(named->hash, field);
        return REMOVED;
    }
    if (expiry_ms == KEY_STAYS && fields_expiry_ms(named->hash, field) == KEY_STAYS)
        return HAS_NO_EXPIRY;
    fields_set_expiry(named->hash, field, expiry_ms);
    named->has_changed = true;
    return CHANGED;
}

/* Saves the hash if it has changed. If there is no room, an error replaces the answer that was put. */
static void finish(const struct fields_call *named)
{
    struct store_call *call = named->call;
    struct mailraft_buffer *out = call->out;
    struct text name = call->arguments[0];
    size_t end = out->size;
    if (!named->has_set && !named->has_changed && !named->has_removed)
        return;
    if (!store_may_change(call, store_growth(call, name, named->hash))) {
        memmove(out->bytes + call->answer_began, out->bytes + end, out->size - end);
        out->size -= end - call->answer_began;
        return;
    }
    const char *event = named->has_removed              ? "hdel"
                        : !named->has_changed           ? NULL
                        : named->expiry_ms == KEY_STAYS ? "hpersist"
                                                        : "hexpire";
    if (named->has_set)
        store_notify(call, EVENT_HASH, "hset", name);
    store_keep(call, name, named->hash, event);
}

/* ---- HEXPIRE and its like ---- */

/* A field without an expiry counts as one that expires later than any other. */
static bool meets_condition(const struct fields_call *named, struct text field)
{
    int64_t present_ms = fields_expiry_ms(named->hash, field);
    unsigned met = (present_ms == KEY_STAYS ? NX : XX) | (named->expiry_ms > present_ms ? GT : 0) |
                   (named->expiry_ms < present_ms ? LT : 0);
    return (named->options & ~met) == 0;
}

static void change_expiries(struct fields_call *named)
{
    struct store_call *call = named->call;
    if (!store_may_take_bytes(call, named->count * NUMBER_ANSWER_BYTES))
        return;
    reply_put_array(call->out, named->count);
    for (const struct text *field = named->fields; field < named->fields + named->count; field++)
        if (!store_find_field(call, named->hash, *field, NULL))
            reply_put_integer(call->out, ABSENT);
        else if (!meets_condition(named, *field))
            reply_put_integer(call->out, UNCHANGED);
        else
            reply_put_integer(call->out, set_expiry(named, *field, named->expiry_ms));
    finish(named);
}

/* HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT. */
void store_hexpire(struct store_call *call)
{
    struct fields_call named = {.call = call};
    unsigned unit = call->op == STORE_HEXPIRE     ? EX
                    : call->op == STORE_HPEXPIRE  ? PX
                    : call->op == STORE_HEXPIREAT ? EXAT
                                                  : PXAT;
    if (begin(&named, 2, CONDITIONS) && read_time(&named, call->arguments[1], unit))
        change_expiries(&named);
}

void store_hpersist(struct store_call *call)
{
    struct fields_call named = {.call = call, .expiry_ms = KEY_STAYS};
    if (begin(&named, 1, 0))
        change_expiries(&named);
}

#define DATE_DRIFT_MS 50

/* HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME. Seconds are rounded up. But a date moves a little with the wall clock at
 * a restart or failover, and a whole second must not become the next one then. */
void store_httl(struct store_call *call)
{
    struct fields_call named = {.call = call};
    bool is_date = call->op == STORE_HEXPIRETIME || call->op == STORE_HPEXPIRETIME;
    int64_t unit_ms = call->op == STORE_HTTL || call->op == STORE_HEXPIRETIME ? 1000 : 1;
    if (!begin(&named, 1, 0))
        return;
    reply_put_array(call->out, named.count);
    for (size_t i = 0; i < named.count; i++) {
        bool found = store_find_field(call, named.hash, named.fields[i], NULL);
        int64_t expiry_ms = fields_expiry_ms(named.hash, named.fields[i]);
        int64_t ms = is_date ? store_date_ms(call, expiry_ms) : store_left_ms(call, expiry_ms);
        if (expiry_ms == KEY_STAYS)
            reply_put_integer(call->out, found ? HAS_NO_EXPIRY : ABSENT);
        else
            reply_put_integer(call->out, ms / unit_ms + (ms % unit_ms > (is_date ? DATE_DRIFT_MS : 0)));
    }
}

/* ---- HGETEX and HGETDEL ---- */

static bool may_take_values(const struct fields_call *named)
{
    size_t bytes = 0;
    for (size_t i = 0; i < named->count; i++) {
        struct text value = {NULL, 0};
        store_find_field(named->call, named->hash, named->fields[i], &value);
        bytes += NUMBER_ANSWER_BYTES + value.size;
    }
    return store_may_take_bytes(named->call, bytes);
}

void store_hgetex(struct store_call *call)
{
    bool removes = call->op == STORE_HGETDEL;
    struct fields_call named = {.call = call, .expiry_ms = removes ? INT64_MIN : KEY_STAYS};
    if (!begin(&named, 1, removes ? 0 : TIMES | PERSIST) || !may_take_values(&named))
        return;
    reply_put_array(call->out, named.count);
    for (size_t i = 0; i < named.count; i++) {
        struct text value;
        if (!store_find_field(call, named.hash, named.fields[i], &value)) {
            reply_put_null(call->out, call->resp3);
            continue;
        }
        store_put_bulk(call, value);
        if (removes || named.options != 0)
            set_expiry(&named, named.fields[i], named.expiry_ms);
    }
    finish(&named);
}

/* ---- HSETEX ---- */

/* NX and XX are Valkey's, and ask about the key. */
void store_hsetex(struct store_call *call)
{
    struct fields_call named = {.call = call, .expiry_ms = KEY_STAYS};
    if (!begin(&named, 1, NX | XX | FNX | FXX | TIMES | KEEPTTL))
        return;
    unsigned unmet = collection_is_empty(named.hash) ? XX : NX;
    for (size_t i = 0; i < named.count; i++)
        unmet |= store_find_field(call, named.hash, named.fields[2 * i], NULL) ? FNX : FXX;
    named.has_set = (named.options & unmet) == 0;
    for (size_t i = 0; named.has_set && i < named.count; i++) {
        struct text field = named.fields[2 * i];
        store_put_field(call, named.hash, field, named.fields[2 * i + 1]);
        if ((named.options & TIMES) != 0)
            set_expiry(&named, field, named.expiry_ms);
        else if ((named.options & KEEPTTL) == 0)
            fields_set_expiry(named.hash, field, KEY_STAYS);
    }
    reply_put_integer(call->out, named.has_set);
    finish(&named);
}
