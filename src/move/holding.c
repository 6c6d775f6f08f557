#include "move/holding.h"

#include <string.h>

#include "data/keyspace.h"
#include "move/fetch.h"
#include "rdb/format.h"
#include "redis/commands/commands.h"
#include "resp/number.h"

#define HOLD_MS         (INT64_C(1) << 60)
#define FIRST_MS        1000000 /* earlier dates count as this one, or a clock's drift could make them look unheld */
#define FIELD_HOLD_MS   (INT64_C(1) << 45) /* held dates of fields lie below 1.5 times this */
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
static const struct unit FIELD_EXPIRERS[] = {
    {"hexpire", 1000, true}, {"hpexpire", 1, true}, {"hexpireat", 1000, false}, {"hpexpireat", 1, false}};

int64_t holding_date(int64_t date_ms)
{
    if (date_ms >= HOLD_MS) /* such a date needs no holding, and must not look held */
        return date_ms > 2 * HOLD_MS + FIRST_MS ? date_ms : 2 * HOLD_MS + FIRST_MS;
    return HOLD_MS + (date_ms > FIRST_MS ? date_ms : FIRST_MS);
}

int64_t holding_field_date(int64_t date_ms)
{
    const int64_t unheld_ms = FIELD_HOLD_MS / 2 * 3 + FIRST_MS;
    if (date_ms < FIELD_HOLD_MS / 2 - FIRST_MS)
        return FIELD_HOLD_MS + (date_ms > FIRST_MS ? date_ms : FIRST_MS);
    return date_ms < FIELD_HOLD_MS - FIRST_MS || date_ms > unheld_ms ? date_ms : unheld_ms;
}

int64_t holding_true_date(int64_t date_ms)
{
    return date_ms >= HOLD_MS && date_ms < 2 * HOLD_MS ? date_ms - HOLD_MS : date_ms;
}

int64_t holding_true_field_date(int64_t date_ms)
{
    return date_ms >= FIELD_HOLD_MS && date_ms < FIELD_HOLD_MS / 2 * 3 ? date_ms - FIELD_HOLD_MS : date_ms;
}

/* ---- Commands ---- */

static const struct unit *find(const struct unit *units, size_t count, struct text name)
{
    for (size_t i = 0; i < count; i++)
        if (text_is(name, units[i].name))
            return &units[i];
    return NULL;
}

/* The source has accepted the time, so it is a number, and the date fits. */
static int64_t date_of(struct text time, const struct unit *unit, int64_t now_ms)
{
    int64_t number = 0;
    number_read(time, &number);
    return (int64_t)((uint64_t)number * (uint64_t)unit->ms + (uint64_t)(unit->is_relative ? now_ms : 0));
}

static struct text hold(struct text time, const struct unit *unit, int64_t now_ms, char date[RDB_DIGITS_MAX])
{
    return rdb_digits(date, holding_date(date_of(time, unit, now_ms)));
}

/* Holds the time among the options of HSETEX or HGETEX. */
static void change_field_options(struct text *words, size_t count, int64_t now_ms, char date[RDB_DIGITS_MAX])
{
    for (size_t i = 2; i + 1 < count && !text_is(words[i], "fields"); i++) {
        const struct unit *unit = find(SET_OPTIONS, COUNT_OF(SET_OPTIONS), words[i]);
        if (unit != NULL) {
            words[i++] = text_from("PXAT");
            words[i] = rdb_digits(date, holding_field_date(date_of(words[i], unit, now_ms)));
        }
    }
}

/* first: where the options of SET or MSETEX begin. */
static void change_set(struct text *words, size_t first, size_t count, int64_t now_ms, char date[RDB_DIGITS_MAX])
{
    for (size_t i = first; i + 1 < count; i++) {
        const struct unit *unit = find(SET_OPTIONS, COUNT_OF(SET_OPTIONS), words[i]);
        if (unit != NULL) {
            words[i++] = text_from("PXAT");
            words[i] = hold(words[i], unit, now_ms, date);
        } else if (text_is(words[i], "ifeq") || text_is(words[i], "ifne")) {
            i++;
        }
    }
}

static bool is_restore(const struct text *words, size_t count)
{
    return count >= 4 && (text_is(words[0], "restore") || text_is(words[0], "restore-asking"));
}

bool holding_is_possible(const struct text *words, size_t count)
{
    return !is_restore(words, count) || words[3].size == 0 || words[3].bytes[0] < RDB_AS_HASH_EXPIRING ||
           words[3].bytes[0] > RDB_AS_HASH_EXPIRING_LISTPACK_2;
}

static size_t change_restore(struct text *words, size_t count, int64_t now_ms, char date[RDB_DIGITS_MAX])
{
    struct unit unit = {"", 1, true};
    for (size_t i = 4; i < count; i++)
        unit.is_relative &= !text_is(words[i], "absttl");
    words[0] = text_from("RESTORE");
    if (!text_is(words[2], "0"))
        words[2] = hold(words[2], &unit, now_ms, date);
    words[count] = text_from("ABSTTL");
    return count + 1;
}

static bool is_expiry_condition(struct text word)
{
    return text_is(word, "nx") || text_is(word, "xx") || text_is(word, "gt") || text_is(word, "lt");
}

size_t holding_change(struct text *words, size_t count, int64_t now_ms, char date[RDB_DIGITS_MAX])
{
    const struct unit *setter = find(SETTERS, COUNT_OF(SETTERS), words[0]),
                      *expirer = find(EXPIRERS, COUNT_OF(EXPIRERS), words[0]);
    if (setter != NULL && count == 4) {
        words[4] = hold(words[2], setter, now_ms, date);
        words[0] = text_from("SET");
        words[2] = words[3];
        words[3] = text_from("PXAT");
        return 5;
    }
    if (expirer != NULL && count >= 3) {
        words[0] = text_from("PEXPIREAT");
        words[2] = hold(words[2], expirer, now_ms, date);
        while (count > 3 && is_expiry_condition(words[count - 1])) /* the source has met them */
            count--;
        return count;
    }
    if (is_restore(words, count))
        return change_restore(words, count, now_ms, date);
    if (text_is(words[0], "set"))
        change_set(words, 3, count, now_ms, date);
    int64_t pairs;
    if (count > 1 && text_is(words[0], "msetex") && number_read(words[1], &pairs))
        change_set(words, 2 + 2 * (size_t)pairs, count, now_ms, date);
    if (text_is(words[0], "hsetex") || text_is(words[0], "hgetex"))
        change_field_options(words, count, now_ms, date);
    if (count >= 3 && (expirer = find(FIELD_EXPIRERS, COUNT_OF(FIELD_EXPIRERS), words[0])) != NULL) {
        words[0] = text_from("HPEXPIREAT"); /* a condition stays, because held dates keep their order */
        words[2] = rdb_digits(date, holding_field_date(date_of(words[2], expirer, now_ms)));
    }
    return count;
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
        if (holding_true_date(date_ms) == date_ms)
            continue;
        remote_put(remote, (struct text[]){text_from("PEXPIREAT"), names[i], rdb_digits(digits, date_ms - HOLD_MS)}, 3);
        held++;
    }
    for (; held > 0; held--)
        remote_expect(remote);
}

/* Takes one step of HSCAN, from the cursor ARGV[1], in each key that is a hash. Returns the next cursors. */
static const char RELEASE_FIELDS[] =
    "local hold, cursors = 2 ^ 45, {}\n"
    "for i, key in ipairs(KEYS) do\n"
    "    local page = redis.pcall('HSCAN', key, ARGV[1], 'COUNT', 200, 'NOVALUES')\n"
    "    local fields = page[2] or {}\n"
    "    for at = 1, #fields, 1000 do\n"
    "        local part = {unpack(fields, at, math.min(at + 999, #fields))}\n"
    "        for k, date in ipairs(redis.call('HPEXPIRETIME', key, 'FIELDS', #part, unpack(part))) do\n"
    "            if date >= hold and date < 1.5 * hold then\n"
    "                redis.call('HPEXPIREAT', key, string.format('%.0f', date - hold), 'FIELDS', 1, part[k])\n"
    "            end\n"
    "        end\n"
    "    end\n"
    "    assert(not page.err or page.err:find('WRONGTYPE') or page.err:find('syntax'), page.err)\n"
    "    cursors[i] = page[1] or '0'\n"
    "end\n"
    "return cursors";

#define SCRIPT_KEYS 50

static void release_step(struct remote *remote, const struct text *names, size_t count, struct text cursor,
                         struct words *cursors)
{
    char digits[RDB_DIGITS_MAX];
    struct text words[4 + SCRIPT_KEYS] = {text_from("EVAL"), text_from(RELEASE_FIELDS),
                                          rdb_digits(digits, (int64_t)count)};
    memcpy(words + 3, names, count * sizeof *names);
    words[3 + count] = cursor;
    remote_put(remote, words, 4 + count);
    remote_take_words(remote, cursors);
}

static void release_fields(void *context, const struct text *names, size_t count)
{
    struct remote *remote = context;
    struct words firsts = {.count = 0}, next = {.count = 0};
    for (size_t at = 0; at < count; at += SCRIPT_KEYS) {
        size_t taken = count - at < SCRIPT_KEYS ? count - at : SCRIPT_KEYS;
        release_step(remote, names + at, taken, text_from("0"), &firsts);
        for (size_t i = 0; i < firsts.count && i < taken; i++)
            for (struct text cursor = firsts.list[i]; !text_is(cursor, "0");
                 cursor = next.count > 0 ? next.list[0] : text_from("0"))
                release_step(remote, names + at + i, 1, cursor, &next);
    }
    words_fini(&firsts);
    words_fini(&next);
}

static void release_page_and_fields(void *context, const struct text *names, size_t count)
{
    release_page(context, names, count);
    release_fields(context, names, count);
}

void holding_release(struct remote *target, bool with_fields)
{
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        if (fetch_select(target, database))
            fetch_names(target, with_fields ? release_page_and_fields : release_page, target);
}
