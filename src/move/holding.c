#include "move/holding.h"

#include "data/keyspace.h"
#include "move/fetch.h"
#include "rdb/input.h"
#include "redis/commands.h"
#include "resp/number.h"
#include "resp/reply.h"

#define HOLD_MS         (INT64_C(1) << 60)
#define FIRST_MS        1000000 /* earlier dates count as this one, so that a clock's drift cannot make them look unheld */
#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

struct unit {
    const char *name;
    int64_t ms;
    bool is_relative;
};

static const struct unit SET_OPTIONS[] = {
    {"ex", 1000, true}, {"px", 1, true}, {"exat", 1000, false}, {"pxat", 1, false}};
static const struct unit SETTERS[] = {{"setex", 1000, true}, {"psetex", 1, true}};
static const struct unit EXPIRERS[] = {
    {"expire", 1000, true}, {"pexpire", 1, true}, {"expireat", 1000, false}, {"pexpireat", 1, false}};

int64_t holding_date(int64_t date_ms)
{
    return date_ms >= HOLD_MS ? date_ms : HOLD_MS + (date_ms > FIRST_MS ? date_ms : FIRST_MS);
}

/* ---- Commands ---- */

static const struct unit *find(const struct unit *units, size_t count, struct text name)
{
    for (size_t i = 0; i < count; i++)
        if (text_is(name, units[i].name))
            return &units[i];
    return NULL;
}

static void put_words(struct mailraft_buffer *out, const struct text *words, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++)
        reply_put_bulk(out, words[i].bytes, words[i].size);
}

/* The source has accepted the time, so it is a number, and the date fits. */
static void put_date(struct mailraft_buffer *out, struct text time, const struct unit *unit, int64_t now_ms)
{
    char digits[RDB_DIGITS_MAX];
    int64_t number = 0;
    number_read(time, &number);
    uint64_t date_ms = (uint64_t)number * (uint64_t)unit->ms + (uint64_t)(unit->is_relative ? now_ms : 0);
    struct text held = rdb_digits(digits, holding_date((int64_t)date_ms));
    reply_put_bulk(out, held.bytes, held.size);
}

static void put_set(struct mailraft_buffer *out, const struct text *words, size_t count, int64_t now_ms)
{
    reply_put_array(out, count);
    put_words(out, words, 0, 3);
    for (size_t i = 3; i < count; i++) {
        const struct unit *unit = i + 1 < count ? find(SET_OPTIONS, COUNT_OF(SET_OPTIONS), words[i]) : NULL;
        bool has_value = i + 1 < count && (text_is(words[i], "ifeq") || text_is(words[i], "ifne"));
        if (unit != NULL) {
            reply_put_text(out, "PXAT");
            put_date(out, words[++i], unit, now_ms);
        } else {
            put_words(out, words, i, i + 1 + has_value);
            i += has_value;
        }
    }
}

static void put_restore(struct mailraft_buffer *out, const struct text *words, size_t count, int64_t now_ms)
{
    struct unit unit = {"", 1, true};
    for (size_t i = 4; i < count; i++)
        unit.is_relative &= !text_is(words[i], "absttl");
    reply_put_array(out, count + 1);
    reply_put_text(out, "RESTORE");
    put_words(out, words, 1, 2);
    if (text_is(words[2], "0"))
        put_words(out, words, 2, 3);
    else
        put_date(out, words[2], &unit, now_ms);
    put_words(out, words, 3, count);
    reply_put_text(out, "ABSTTL");
}

void holding_put(struct mailraft_buffer *out, const struct text *words, size_t count, int64_t now_ms)
{
    const struct unit *unit;
    if (count > 3 && text_is(words[0], "set")) {
        put_set(out, words, count, now_ms);
    } else if (count == 4 && (unit = find(SETTERS, COUNT_OF(SETTERS), words[0])) != NULL) {
        put_set(out,
                (struct text[]){text_from("SET"), words[1], words[3], text_from(unit->ms > 1 ? "EX" : "PX"), words[2]},
                5, now_ms);
    } else if (count >= 3 && (unit = find(EXPIRERS, COUNT_OF(EXPIRERS), words[0])) != NULL) {
        reply_put_array(out, 3); /* without its conditions, which were met in the source */
        reply_put_text(out, "PEXPIREAT");
        put_words(out, words, 1, 2);
        put_date(out, words[2], unit, now_ms);
    } else if (count >= 4 && (text_is(words[0], "restore") || text_is(words[0], "restore-asking"))) {
        put_restore(out, words, count, now_ms);
    } else {
        reply_put_array(out, count);
        put_words(out, words, 0, count);
    }
}

/* ---- Releasing ---- */

static void release_page(void *context, const struct text *names, size_t count)
{
    struct remote *remote = context;
    char digits[RDB_DIGITS_MAX];
    size_t held = 0;
    for (size_t i = 0; i < count; i++)
        remote_put(remote, (struct text[]){text_from("PEXPIRETIME"), names[i]}, 2);
    for (size_t i = 0; i < count; i++) {
        int64_t date_ms = remote_expect(remote).number;
        if (date_ms < HOLD_MS || date_ms >= 2 * HOLD_MS)
            continue;
        remote_put(remote, (struct text[]){text_from("PEXPIREAT"), names[i], rdb_digits(digits, date_ms - HOLD_MS)}, 3);
        held++;
    }
    for (; held > 0; held--)
        remote_expect(remote);
}

void holding_release(struct remote *target)
{
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        if (fetch_select(target, database))
            fetch_names(target, release_page, target);
}
