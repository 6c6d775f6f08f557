#include "move/holding.h"

#include "data/keyspace.h"
#include "move/fetch.h"
#include "redis/commands.h"
#include "resp/number.h"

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
    if (date_ms >= HOLD_MS) /* such a date needs no holding, and must not look held */
        return date_ms > 2 * HOLD_MS + FIRST_MS ? date_ms : 2 * HOLD_MS + FIRST_MS;
    return HOLD_MS + (date_ms > FIRST_MS ? date_ms : FIRST_MS);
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
static struct text hold(struct text time, const struct unit *unit, int64_t now_ms, char date[RDB_DIGITS_MAX])
{
    int64_t number = 0;
    number_read(time, &number);
    uint64_t date_ms = (uint64_t)number * (uint64_t)unit->ms + (uint64_t)(unit->is_relative ? now_ms : 0);
    return rdb_digits(date, holding_date((int64_t)date_ms));
}

static void change_set(struct text *words, size_t count, int64_t now_ms, char date[RDB_DIGITS_MAX])
{
    for (size_t i = 3; i + 1 < count; i++) {
        const struct unit *unit = find(SET_OPTIONS, COUNT_OF(SET_OPTIONS), words[i]);
        if (unit != NULL) {
            words[i++] = text_from("PXAT");
            words[i] = hold(words[i], unit, now_ms, date);
        } else if (text_is(words[i], "ifeq") || text_is(words[i], "ifne")) {
            i++;
        }
    }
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
        return 3; /* without its conditions, which were met in the source */
    }
    if (count >= 4 && (text_is(words[0], "restore") || text_is(words[0], "restore-asking")))
        return change_restore(words, count, now_ms, date);
    if (text_is(words[0], "set"))
        change_set(words, count, now_ms, date);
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
