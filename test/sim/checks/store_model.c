#include "sim/checks/store_model.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* No simulated clock is as much as a tenth too fast. */
#define SHORTEST_SPAN(span_us) ((span_us) - (span_us) / 10)

struct model_key {
    int64_t gone_from_us; /* the key may be gone for calls that end at this time or later; 0: it does not expire */
    int64_t gone_by_us;
    uint64_t clean; /* slots whose WATCH includes this key, and since which it has not changed */
    bool present;
    uint8_t unused[7]; /* zeros, because equal states must have equal bytes */
    struct model_text text;
};

struct model_state {
    struct model_key keys[MODEL_KEYS];
};

static void begin(void *context, void *state)
{
    (void)context;
    memset(state, 0, sizeof(struct model_state));
}

/* ---- One key ---- */

static void change(struct model_key *key)
{
    key->clean = 0;
}

static void clear_text(struct model_key *key)
{
    memset(&key->text, 0, sizeof key->text);
}

static void remove_key(struct model_key *key)
{
    clear_text(key);
    key->present = false;
    key->gone_from_us = key->gone_by_us = 0;
    change(key);
}

/* Cuts off what does not fit. Clients never make a value so long, but the search tries stories that did not happen. */
static void append(struct model_key *key, const char *bytes)
{
    size_t size = strlen(bytes), room = MODEL_TEXT_MAX - key->text.size;

    if (size > room)
        size = room;
    memcpy(key->text.bytes + key->text.size, bytes, size);
    key->text.size += size;
    key->present = true;
    change(key);
}

static void put(struct model_key *key, const char *bytes)
{
    clear_text(key);
    append(key, bytes);
}

/* Reads a number as Redis does: without spaces, plus sign or leading zeros. */
static bool read_number(const struct model_text *text, int64_t *number)
{
    char digits[24], again[24];

    if (text->size == 0 || text->size >= sizeof digits)
        return false;
    memcpy(digits, text->bytes, text->size);
    digits[text->size] = '\0';
    *number = strtoll(digits, NULL, 10);
    snprintf(again, sizeof again, "%" PRId64, *number);
    return strcmp(digits, again) == 0;
}

/* ---- Deeds ---- */

static struct model_answer answer_of(enum model_answer_kind kind, int64_t number)
{
    return (struct model_answer){.kind = kind, .number = number};
}

static struct model_answer get(const struct model_key *key)
{
    struct model_answer answer = answer_of(key->present ? MODEL_TEXT : MODEL_NIL, 0);

    answer.text = key->text;
    return answer;
}

static struct model_answer set(struct model_key *key, const struct model_call *call, const struct model_deed *deed)
{
    put(key, deed->word);
    key->gone_from_us = deed->dated         ? MODEL_NEVER
                        : deed->span_us > 0 ? call->called_us + SHORTEST_SPAN(deed->span_us)
                                            : 0;
    key->gone_by_us = deed->dated ? MODEL_NEVER : deed->span_us > 0 ? call->gone_by_us : 0;
    return answer_of(MODEL_FINE, 0);
}

static struct model_answer get_and_set(struct model_key *key, const struct model_call *call,
                                       const struct model_deed *deed)
{
    struct model_answer answer = get(key);

    set(key, call, deed);
    return answer;
}

static struct model_answer expire_at(struct model_key *key)
{
    if (!key->present)
        return answer_of(MODEL_NUMBER, 0);
    key->gone_from_us = key->gone_by_us = MODEL_NEVER;
    change(key);
    return answer_of(MODEL_NUMBER, 1);
}

static struct model_answer persist(struct model_key *key)
{
    if (key->gone_from_us == 0)
        return answer_of(MODEL_NUMBER, 0);
    key->gone_from_us = key->gone_by_us = 0;
    change(key);
    return answer_of(MODEL_NUMBER, 1);
}

static struct model_answer set_if_absent(struct model_key *key, const struct model_deed *deed)
{
    if (key->present)
        return answer_of(MODEL_NUMBER, 0);
    put(key, deed->word);
    return answer_of(MODEL_NUMBER, 1);
}

static struct model_answer increase(struct model_key *key, int64_t by)
{
    int64_t number = 0;
    char digits[24];

    if (key->present && !read_number(&key->text, &number))
        return answer_of(MODEL_WRONG, 0);
    snprintf(digits, sizeof digits, "%" PRId64, number + by);
    put(key, digits);
    return answer_of(MODEL_NUMBER, number + by);
}

static struct model_answer del(struct model_key *key)
{
    bool present = key->present;

    if (present)
        remove_key(key);
    return answer_of(MODEL_NUMBER, present ? 1 : 0);
}

static struct model_answer get_and_delete(struct model_key *key)
{
    struct model_answer answer = get(key);

    del(key);
    return answer;
}

static bool meets_condition(const struct model_state *store, const struct model_deed *deed)
{
    const struct model_text *own = &store->keys[deed->key].text, *other = &store->keys[1 - deed->key].text;

    if (deed->condition == MODEL_IF_EQUAL)
        return own->size > 0 && strncmp(own->bytes, deed->expected, MODEL_WORD_MAX) == 0;
    return deed->condition == MODEL_ALWAYS || (other->size > 0 && other->bytes[other->size - 1] % 2 == 1);
}

static struct model_answer carry_out(struct model_state *store, const struct model_call *call,
                                     const struct model_deed *deed)
{
    struct model_key *key = &store->keys[deed->key];

    if (deed->fails)
        return answer_of(MODEL_UNDONE, 0);
    if (!meets_condition(store, deed))
        return answer_of(MODEL_NIL, 0);
    switch (deed->verb) {
    case MODEL_SET:
        return set(key, call, deed);
    case MODEL_SETNX:
        return set_if_absent(key, deed);
    case MODEL_GETSET:
        return get_and_set(key, call, deed);
    case MODEL_INCR:
        return increase(key, 1);
    case MODEL_DECR:
        return increase(key, -1);
    case MODEL_EXPIREAT:
        return expire_at(key);
    case MODEL_PERSIST:
        return persist(key);
    case MODEL_STRLEN:
        return answer_of(MODEL_NUMBER, (int64_t)key->text.size);
    case MODEL_EXISTS:
        return answer_of(MODEL_NUMBER, key->present);
    case MODEL_APPEND:
        append(key, deed->word);
        return answer_of(MODEL_NUMBER, (int64_t)key->text.size);
    case MODEL_DEL:
        return del(key);
    case MODEL_GETDEL:
        return get_and_delete(key);
    default:
        return get(key);
    }
}

static bool is_same_answer(const struct model_answer *left, const struct model_answer *right)
{
    return left->kind == right->kind && left->number == right->number && left->text.size == right->text.size &&
           memcmp(left->text.bytes, right->text.bytes, left->text.size) == 0;
}

static bool carry_out_all(struct model_state *store, const struct model_call *call)
{
    for (size_t i = 0; i < call->deed_count; i++) {
        bool known = call->returned_us != LINEARIZABLE_UNKNOWN;
        struct model_answer answer;

        if (known && call->answers[i].kind == MODEL_FULL && call->deeds[i].verb >= MODEL_GROWING)
            continue;
        if (known && call->answers[i].kind == MODEL_NO_DISK && call->has_script &&
            call->deeds[i].verb >= MODEL_CHANGING)
            continue;
        answer = carry_out(store, call, &call->deeds[i]);
        if (known && !is_same_answer(&answer, &call->answers[i]))
            return false;
    }
    return true;
}

/* ---- Watching ---- */

static void forget_watches(struct model_state *store, unsigned slot)
{
    for (int i = 0; i < MODEL_KEYS; i++)
        store->keys[i].clean &= ~((uint64_t)1 << slot);
}

static void watch(struct model_state *store, const struct model_call *call)
{
    forget_watches(store, call->slot);
    for (int i = 0; i < MODEL_KEYS; i++)
        if ((call->watched >> i & 1) != 0)
            store->keys[i].clean |= (uint64_t)1 << call->slot;
}

static bool has_changed(const struct model_state *store, const struct model_call *call)
{
    for (int i = 0; i < MODEL_KEYS; i++)
        if ((call->watched >> i & 1) != 0 && (store->keys[i].clean >> call->slot & 1) == 0)
            return true;
    return false;
}

static bool may_seem_changed(const struct model_state *store, const struct model_call *call)
{
    for (int i = 0; i < MODEL_KEYS; i++)
        if ((call->watched >> i & 1) != 0 && !store->keys[i].present)
            return true;
    return call->watch_failed;
}

static bool transact(struct model_state *store, const struct model_call *call)
{
    bool changed = has_changed(store, call);

    if (call->aborted && !changed && !may_seem_changed(store, call))
        return false;
    if (!call->aborted && (changed || call->watch_failed))
        return false;
    forget_watches(store, call->slot);
    return call->aborted || carry_out_all(store, call);
}

/* ---- Time ---- */

static bool is_about(const struct model_call *call, int key)
{
    if ((call->watched >> key & 1) != 0)
        return true;
    for (size_t i = 0; i < call->deed_count; i++)
        if (call->deeds[i].key == key || call->deeds[i].condition == MODEL_IF_OTHER_ODD)
            return true;
    return false;
}

/* Lets time pass before a call. way: the keys whose bits are set have expired or were evicted by now, and this makes a
 * difference. Returns false if that is impossible. */
static bool let_time_pass(struct model_state *store, const struct model_call *call, unsigned way, unsigned evicted)
{
    for (int i = 0; i < MODEL_KEYS; i++) {
        struct model_key *key = &store->keys[i];
        bool gone = (way >> i & 1) != 0;
        bool expires = key->gone_from_us > 0 && key->gone_from_us != MODEL_NEVER && is_about(call, i);
        bool may_vanish = (evicted >> i & 1) != 0 && key->present && is_about(call, i);

        if (gone && !may_vanish && (!expires || call->returned_us < key->gone_from_us))
            return false;
        if (!gone && expires && call->called_us > key->gone_by_us)
            return false;
        if (gone)
            remove_key(key);
    }
    return true;
}

static bool step(void *context, void *state, size_t operation, unsigned way)
{
    const struct model_history *history = context;
    const struct model_call *call = history->calls[operation];
    struct model_state *store = state;

    if (!let_time_pass(store, call, way, history->evicted))
        return false;
    switch (call->kind) {
    case MODEL_WATCH:
        watch(store, call);
        return true;
    case MODEL_TRANSACTION:
        return transact(store, call);
    default:
        return carry_out_all(store, call);
    }
}

struct linearizable_model store_model(struct model_history *history)
{
    return (struct linearizable_model){
        .context = history,
        .state_size = sizeof(struct model_state),
        .begin = begin,
        .ways = 1u << MODEL_KEYS,
        .step = step,
    };
}

/* ---- Describing calls ---- */

struct description {
    char *text;
    size_t size, used;
};

__attribute__((format(printf, 2, 3))) static void tell(struct description *out, const char *format, ...)
{
    va_list arguments;
    int length;

    va_start(arguments, format);
    length = vsnprintf(out->text + out->used, out->size - out->used, format, arguments);
    va_end(arguments);
    out->used += (size_t)length;
    if (out->used >= out->size)
        out->used = out->size - 1;
}

static void tell_deed(struct description *out, const struct model_deed *deed)
{
    static const char *const VERBS[MODEL_VERBS] = {"GET",    "STRLEN", "EXISTS", "DEL",  "GETDEL", "PERSIST", "SET",
                                                   "GETSET", "SETNX",  "INCR",   "DECR", "APPEND", "EXPIREAT"};

    tell(out, " %s %d", VERBS[deed->verb], deed->key);
    if (deed->word[0] != '\0')
        tell(out, " %s", deed->word);
    if (deed->span_us > 0)
        tell(out, " for %" PRId64 " us", deed->span_us);
    if (deed->dated)
        tell(out, " until a date");
    if (deed->condition != MODEL_ALWAYS)
        tell(out, " if %s", deed->condition == MODEL_IF_EQUAL ? deed->expected : "the other is odd");
    if (deed->fails)
        tell(out, " and fail");
}

static void tell_answer(struct description *out, const struct model_answer *answer)
{
    switch (answer->kind) {
    case MODEL_NIL:
        tell(out, " nil");
        break;
    case MODEL_FINE:
        tell(out, " OK");
        break;
    case MODEL_NUMBER:
        tell(out, " %" PRId64, answer->number);
        break;
    case MODEL_TEXT:
        tell(out, " \"%.*s\"", (int)answer->text.size, answer->text.bytes);
        break;
    case MODEL_WRONG:
        tell(out, " error");
        break;
    case MODEL_UNDONE:
        tell(out, " undone");
        break;
    case MODEL_NO_DISK:
        tell(out, " no disk");
        break;
    case MODEL_FULL:
        tell(out, " no memory");
        break;
    }
}

const char *model_call_describe(const struct model_call *call, char *text, size_t size)
{
    static const char *const KINDS[] = {"plain", "transaction", "watch"};
    struct description out = {text, size, 0};

    tell(&out, "%" PRId64 " to ", call->called_us);
    if (call->returned_us == LINEARIZABLE_UNKNOWN)
        tell(&out, "?");
    else
        tell(&out, "%" PRId64, call->returned_us);
    tell(&out, " %s%s of %u", KINDS[call->kind], call->has_script ? " with a script" : "", call->client);
    if (call->kind != MODEL_PLAIN)
        tell(&out, " watched=%u%s in slot %u", call->watched, call->watch_failed ? " in vain" : "", call->slot);
    for (size_t i = 0; i < call->deed_count; i++)
        tell_deed(&out, &call->deeds[i]);
    tell(&out, " ->");
    if (call->returned_us == LINEARIZABLE_UNKNOWN)
        tell(&out, " unknown");
    else if (call->aborted)
        tell(&out, " aborted");
    else
        for (size_t i = 0; i < call->deed_count; i++)
            tell_answer(&out, &call->answers[i]);
    return text;
}
