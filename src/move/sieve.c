#include "move/sieve.h"

#include <string.h>

#include "move/report.h"
#include "redis/commands/key_specs.h"
#include "resp/number.h"

/* The writes of Redis and its modules that mailraft lacks. step: from one key to the next; 0: there is only one. */
static const struct foreign_command {
    const char *name;
    size_t first, step;
} FOREIGN[] = {{"ardel", 1, 0},  {"ardelrange", 1, 0}, {"arinsert", 1, 0},  {"armset", 1, 0},  {"arring", 1, 0},
               {"arseek", 1, 0}, {"arset", 1, 0},      {"json.mset", 1, 3}, {"pfdebug", 2, 0}, {"ts.madd", 1, 3},
               {"vadd", 1, 0},   {"vrem", 1, 0},       {"vsetattr", 1, 0},  {"xnack", 1, 0}};

/* Each other write of these modules changes only its first key, or further values of the same module. */
static const char *const MODULES[] = {"bf.", "cf.", "cms.", "ft.sug", "graph.", "json.", "tdigest.", "topk.", "ts."};

/* ---- The keys of a command ---- */

/* Returns a row whose `first` is 0 if the command is not known. */
static struct foreign_command find_foreign(struct text name)
{
    for (size_t i = 0; i < sizeof FOREIGN / sizeof *FOREIGN; i++)
        if (text_is(name, FOREIGN[i].name))
            return FOREIGN[i];
    for (size_t i = 0; i < sizeof MODULES / sizeof *MODULES; i++)
        if (name.size > strlen(MODULES[i]) && text_is((struct text){name.bytes, strlen(MODULES[i])}, MODULES[i]))
            return (struct foreign_command){.first = 1};
    return (struct foreign_command){.first = 0};
}

static bool visit_foreign(const struct source_command *command, used_key_visitor *visit, void *context)
{
    struct foreign_command kind = find_foreign(command->words[0]);
    if (kind.first == 0 || kind.first >= command->count)
        return false;
    for (size_t at = kind.first; at < command->count; at += kind.step > 0 ? kind.step : command->count)
        visit(context, (struct used_key){command->database, command->words[at], .is_changed = true});
    return true;
}

bool sieve_knows_move(const struct text *words, size_t count)
{
    return text_is(words[0], "move") && (count == 3 || (count == 4 && text_is(words[3], "replace")));
}

/* Visits the keys of MOVE or COPY, which may lie in two databases. */
static void visit_crossing(const struct source_command *command, used_key_visitor *visit, void *context)
{
    const struct text *words = command->words;
    bool moves = text_is(words[0], "move");
    int64_t database = (int64_t)command->database;
    for (size_t i = 2; i < command->count; i++)
        if (moves || (i > 3 && text_is(words[i - 1], "db")))
            number_read(words[i], &database);
    visit(context, (struct used_key){command->database, words[1], .is_changed = moves, .is_read = true});
    visit(context, (struct used_key){(uint64_t)database, words[moves ? 1 : 2], .is_changed = true});
}

struct key_visit {
    uint64_t database;
    used_key_visitor *visit;
    void *context;
};

static void visit_specified(void *context, struct text name, unsigned flags)
{
    const struct key_visit *visit = context;
    visit->visit(visit->context,
                 (struct used_key){visit->database, name, (flags & KEY_RO) == 0, (flags & KEY_ACCESS) != 0});
}

bool sieve_visit_keys(const struct source_command *command, used_key_visitor *visit, void *context)
{
    const struct text *words = command->words;
    const struct command *row = command_named(words, command->count);
    if (row == NULL)
        return visit_foreign(command, visit, context);
    bool is_known = command_takes(row, command->count) || sieve_knows_move(words, command->count);
    if (!is_known || text_is(words[0], "eval") || text_is(words[0], "evalsha"))
        return false; /* Redis 6 can send a script in place of its effects */
    if (!text_is(words[0], "move") && !text_is(words[0], "copy"))
        return key_specs_visit(row, words, command->count, visit_specified,
                               &(struct key_visit){command->database, visit, context});
    visit_crossing(command, visit, context);
    return true;
}

struct key_census {
    const struct sieve *sieve; /* NULL: all keys are kept */
    size_t others, changed;    /* keys that are not kept; kept keys that are changed */
    struct used_key first_changed, read_other;
};

static void count_key(void *context, struct used_key key)
{
    struct key_census *census = context;
    if (census->sieve != NULL && !census->sieve->keeps(census->sieve->context, key.database, key.name)) {
        census->others++;
        if (key.is_read)
            census->read_other = key;
    } else if (key.is_changed && census->changed++ == 0) {
        census->first_changed = key;
    }
}

size_t sieve_find_changed(const struct sieve *sieve, const struct source_command *command, struct used_key *first)
{
    struct key_census census = {.sieve = sieve};
    sieve_visit_keys(command, count_key, &census);
    *first = census.first_changed;
    return census.changed;
}

/* ---- Reducing a command to its kept keys ---- */

/* Reduces a command that takes something out of a kept key, and puts it into another. Returns false if it is none. */
static bool reduce_transfer(struct source_command *command)
{
    struct text *words = command->words, name = words[0];
    if (text_is(name, "rename") || text_is(name, "renamenx") || text_is(name, "move")) {
        words[0] = text_from("DEL");
    } else if (text_is(name, "lmove") || text_is(name, "blmove")) {
        words[0] = text_from(text_is(words[3], "left") ? "LPOP" : "RPOP");
    } else if (text_is(name, "rpoplpush") || text_is(name, "brpoplpush")) {
        words[0] = text_from("RPOP");
    } else if (text_is(name, "smove")) {
        words[0] = text_from("SREM");
        words[2] = words[3];
    } else {
        return false;
    }
    command->count = text_is(name, "smove") ? 3 : 2;
    return true;
}

/* Reduces a command that treats each of its keys by itself. Returns false if it is none. */
static bool reduce_list(struct sieve *sieve, struct source_command *command, size_t key_count)
{
    struct text *words = command->words, name = words[0];
    bool is_counted = text_is(name, "msetex");
    size_t step = find_foreign(name).step;
    if (text_is(name, "del") || text_is(name, "unlink"))
        step = 1;
    if (is_counted || text_is(name, "mset") || text_is(name, "msetnx"))
        step = 2;
    size_t first = is_counted ? 2 : 1, end = first + step * key_count, kept = first;
    if (step == 0 || end > command->count)
        return false;
    for (size_t at = first; at < end; at += step)
        if (sieve->keeps(sieve->context, command->database, words[at])) {
            memmove(words + kept, words + at, step * sizeof *words);
            kept += step;
        }
    if (is_counted)
        words[1] = rdb_digits(sieve->digits, (int64_t)((kept - first) / step));
    memmove(words + kept, words + end, (command->count - end) * sizeof *words);
    command->count -= end - kept;
    return true;
}

/* ---- Sifting ---- */

static bool sorts_by_other_keys(const struct source_command *command)
{
    const struct text *words = command->words;
    for (size_t i = 2; i + 1 < command->count && text_is(words[0], "sort"); i++)
        if ((text_is(words[i], "by") || text_is(words[i], "get")) && text_contains(words[i + 1], "*"))
            return true;
    return false;
}

enum sifting sieve_sift(struct sieve *sieve, struct source_command *command, struct mailraft_error *err)
{
    struct key_census census = {.sieve = sieve};
    if (!sieve_visit_keys(command, count_key, &census)) {
        error_raise(err, &SERVER_ERROR,
                    text_is(command->words[0], "swapdb") ? "it swaps whole databases" : "its keys are not known");
        return SIFTING_FAILS;
    }
    if (census.others > 0 && census.changed == 0)
        return SIFTING_DROPS;
    if (!census.read_other.is_read && !sorts_by_other_keys(command) &&
        (census.others == 0 || reduce_transfer(command) || reduce_list(sieve, command, census.others + census.changed)))
        return SIFTING_KEEPS;
    char kept[REPORT_NAME_MAX], other[REPORT_NAME_MAX] = "keys that it finds by a pattern";
    if (census.read_other.is_read)
        report_name(census.read_other.database, census.read_other.name, other);
    error_raise(err, &SERVER_ERROR, "it computes %s from %s",
                report_name(census.first_changed.database, census.first_changed.name, kept), other);
    return SIFTING_FAILS;
}
