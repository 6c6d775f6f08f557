#include "move/filter.h"

#include <inttypes.h>

#include "data/keyspace.h"
#include "move/choice.h"
#include "move/live/bookmark.h"
#include "move/report.h"
#include "move/sieve.h"
#include "resp/number.h"

/* A command reaches a set of these. With both, it cannot be repeated, and cannot be left out. */
enum { CHOSEN = 1, OTHERS = 2, BOTH = CHOSEN | OTHERS };

/* ---- Databases ---- */

/* Returns false for a command that reaches other databases, and has arguments whose effect we do not know. */
static bool has_known_form(const struct text *words, size_t count)
{
    if (text_is(words[0], "flushall"))
        return count == 1 || (count == 2 && (text_is(words[1], "sync") || text_is(words[1], "async")));
    if (text_is(words[0], "move"))
        return sieve_knows_move(words, count);
    for (size_t i = 3; i < count && text_is(words[0], "copy"); i++)
        if (!text_is(words[i], "replace") && !(text_is(words[i], "db") && ++i < count))
            return false;
    return count == 3 || !text_is(words[0], "swapdb");
}

static unsigned reach_of_database(const struct plan *plan, int64_t database)
{
    bool is_left_out = plan->leaves_out && plan->databases == 0 && database >= DATABASE_COUNT;
    return !is_left_out && choice_takes_database(plan, (uint64_t)database) ? CHOSEN : OTHERS;
}

static unsigned reach_of_number(const struct plan *plan, struct text word)
{
    int64_t database;
    return number_read(word, &database) ? reach_of_database(plan, database) : BOTH;
}

static unsigned databases_of(const struct plan *plan, int64_t database, const struct text *words, size_t count)
{
    unsigned reach = reach_of_database(plan, database);
    if ((plan->databases != 0 || reach == OTHERS) && (text_is(words[0], "eval") || text_is(words[0], "evalsha")))
        return BOTH; /* Redis 6 can send a script in place of its effects */
    if (text_is(words[0], "swapdb"))
        return reach_of_number(plan, words[1]) | reach_of_number(plan, words[2]);
    if (text_is(words[0], "move"))
        return reach | reach_of_number(plan, words[2]);
    for (size_t i = 3; i + 1 < count && text_is(words[0], "copy"); i++)
        reach |= text_is(words[i], "db") ? reach_of_number(plan, words[i + 1]) : 0;
    return reach;
}

static void renumber_word(const struct plan *plan, struct text *word, char digits[RDB_DIGITS_MAX])
{
    int64_t database;
    if (number_read(*word, &database))
        *word = rdb_digits(digits, (int64_t)choice_target_database(plan, (uint64_t)database));
}

/* Gives the databases that a command names their numbers in the target. digits: memory for the new words. */
static void renumber(const struct plan *plan, struct text *words, size_t count, char digits[2][RDB_DIGITS_MAX])
{
    if (text_is(words[0], "swapdb"))
        renumber_word(plan, &words[1], digits[1]);
    if (text_is(words[0], "swapdb") || text_is(words[0], "move"))
        renumber_word(plan, &words[2], digits[0]);
    for (size_t i = count - 1; i > 3 && text_is(words[0], "copy"); i--)
        if (text_is(words[i - 1], "db")) { /* the last one counts */
            renumber_word(plan, &words[i], digits[0]);
            break;
        }
}

/* ---- Commands ---- */

static bool is_chosen(const void *plan, uint64_t database, struct text name)
{
    (void)database;
    return choice_takes_name(plan, name);
}

/* Returns a bit for each database into which a command may put keys. All numbers are the target's. */
static uint32_t filled_by(int64_t database, const struct text *words, size_t count)
{
    if (text_is(words[0], "eval") || text_is(words[0], "evalsha"))
        return UINT32_MAX;
    if (text_is(words[0], "flushdb") || text_is(words[0], "publish") || text_is(words[0], "spublish"))
        return 0;
    uint32_t filled = 1u << (database & 31);
    bool names_others = text_is(words[0], "swapdb") || text_is(words[0], "move") || text_is(words[0], "copy");
    for (size_t i = 1; i < count && names_others; i++)
        if (number_read(words[i], &database)) /* a key that looks like a number only adds a needless bit */
            filled |= 1u << (database & 31);
    return filled;
}

static void add(const struct plan *plan, struct portion *portion, struct source_command command)
{
    char digits[2][RDB_DIGITS_MAX];
    struct text *words = command.words;
    int64_t there = (int64_t)choice_target_database(plan, command.database);
    if (plan->databases != 0)
        renumber(plan, words, command.count, digits);
    portion->filled |= filled_by(there, words, command.count);
    if (text_is(words[0], "flushdb"))
        words[0] = text_from("FLUSHDB"); /* as the script knows it */
    if (text_is(words[0], "swapdb")) {   /* the bookmark must not travel, and the selected database may not exist */
        there = 0;
        portion_put(portion, 0, (struct text[]){text_from("DEL"), text_from(BOOKMARK_KEY)}, 2);
    }
    (portion_is_restore(words, command.count) ? portion_add_restore : portion_add)(portion, there, words,
                                                                                   command.count);
}

bool filter_command(const struct plan *plan, struct portion *portion, int64_t database, struct text *words,
                    size_t count, struct mailraft_error *err)
{
    const struct text name = words[0];
    if (portion_ignores(name))
        return true;
    if (!has_known_form(words, count))
        return error_raise(err, &SERVER_ERROR, "Couldn't replicate the source's %.*s, because its form is unknown",
                           (int)name.size, (const char *)name.bytes);
    if (text_is(name, "flushall")) {
        portion_add_flush(portion, plan->databases);
        return true;
    }
    struct source_command command = {(uint64_t)database, words, portion_simplify(words, count)};
    struct sieve sieve = {.keeps = is_chosen, .context = plan};
    unsigned databases = databases_of(plan, database, words, command.count);
    if (databases == OTHERS)
        return true;
    enum sifting sifting =
        choice_takes_all_names(plan) || text_is(name, "swapdb") ? SIFTING_KEEPS : sieve_sift(&sieve, &command, err);
    if (sifting == SIFTING_DROPS)
        return true;
    if (sifting == SIFTING_KEEPS && databases == CHOSEN) {
        add(plan, portion, command);
        return true;
    }
    struct used_key key;
    char about[REPORT_NAME_MAX] = "whole databases";
    if (sieve_find_changed(NULL, &command, &key) > 0)
        report_name(key.database, key.name, about);
    if (databases == BOTH)
        error_raise(err, &SERVER_ERROR, "it changes %s", about);
    return error_prefix(err,
                        "Couldn't replicate the source's %.*s in database %" PRId64
                        ", because it may use both selected and unselected %s",
                        (int)name.size, (const char *)name.bytes, database, databases == BOTH ? "databases" : "keys");
}
