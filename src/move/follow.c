#include "move/follow.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "data/keyspace.h"
#include "move/copy.h"
#include "move/fetch.h"
#include "move/filter.h"
#include "move/holding.h"
#include "move/libraries.h"
#include "move/portion.h"
#include "move/report.h"
#include "redis/commands/commands.h"
#include "resp/number.h"

#define PORTION_BYTES (128 * 1024)      /* a portion ends beyond this, but not within a transaction of the source */
#define LOOK_MS       1000              /* between two acknowledgements, and two lines about the lag */
#define SILENCE_US    INT64_C(60000000) /* a Redis sends a PING every 10 seconds */
#define RETRY_NS      250000000
#define QUIET_NS      500000000 /* before a switch */
#define BOOKMARK_MAX  128

struct following {
    const struct plan *plan;
    struct mailraft_error *err;
    struct remote stream, source, target; /* the first two lead to the source: for its commands, and for INFO */
    bool has_begun;                       /* the target has had a bookmark of ours, so network errors are overcome */

    bool has_had_position; /* so a missing bookmark means that the following has ended */
    bool has_switched;     /* the bookmark has said "switching" */
    char copying[48];      /* begins the bookmarks of this mover's copies */
    char choice[24];       /* ends the bookmarks of positions */

    bool is_source_old; /* it cannot let fields expire, so the switch need not look into hashes */
    bool has_changes;
    int64_t changes, saves; /* as the source has counted them when the switch began */

    char bookmark[BOOKMARK_MAX]; /* as the target has it; "": it has none */
    struct position applied;
    int64_t applied_database;
    int64_t careful_until; /* a portion up to this offset was refused, so its commands go one by one */

    /* These fields hold the commands that were read since then. */
    uint64_t taken_before; /* stream.taken at the applied position */
    int64_t database;
    bool is_in_transaction;
    bool changes_libraries; /* a script cannot repeat FUNCTION, so the libraries are mirrored before the portion */
    struct portion portion;
    struct words words; /* of the present command */
};

/* ---- The bookmark ---- */

static void read_bookmark(struct following *following, char bookmark[BOOKMARK_MAX])
{
    remote_say(&following->target, "GET " BOOKMARK_KEY);
    struct text text = remote_expect(&following->target).text;
    snprintf(bookmark, BOOKMARK_MAX, "%.*s", (int)text.size, text.size > 0 ? (const char *)text.bytes : "");
}

static bool parse_bookmark(struct following *following)
{
    char copy[BOOKMARK_MAX], *rest = strcpy(copy, following->bookmark);
    const char *history = strsep(&rest, " "), *offset = strsep(&rest, " ");
    const char *database = strsep(&rest, " ");
    if (rest == NULL || strlen(history) != sizeof following->applied.history - 1)
        return false;
    strcpy(following->applied.history, history);
    return number_read(text_from(offset), &following->applied.offset) &&
           number_read(text_from(database), &following->applied_database);
}

/* Another choice of keys would lose writes, or apply them to keys that were never copied. */
static bool check_choice(struct following *following)
{
    const char *last = strrchr(following->bookmark, ' ');
    return last == NULL || strcmp(last + 1, following->choice) == 0 ||
           error_raise(following->err, &SERVER_ERROR, "%s follows with another --db or --match. Give the same ones",
                       following->target.name);
}

static bool lose_turn(struct following *following)
{
    following->target.failed = true;
    return error_raise(following->err, &NETWORK_ERROR, "Another mover has changed the target");
}

static void check_bookmark(struct following *following)
{
    char found[BOOKMARK_MAX];
    remote_say(&following->target, "SELECT 0");
    remote_expect(&following->target);
    read_bookmark(following, found);
    if (!following->target.failed && strcmp(found, following->bookmark) != 0)
        lose_turn(following);
}

/* Applies the portion, and sets the bookmark. */
static bool commit(struct following *following, const char *bookmark)
{
    struct remote *target = &following->target;
    char about[96];
    struct answer answer = portion_apply(&following->portion, target, following->bookmark, bookmark);
    snprintf(about, sizeof about, "the source's %s, or its transaction", following->portion.last_command);
    if (answer.type == '-')
        remote_refuse(target, about, answer.text);
    if (target->failed)
        return false;
    snprintf(following->bookmark, sizeof following->bookmark, "%s", bookmark);
    following->has_begun |= answer.number == 1;
    return answer.number == 1 || lose_turn(following);
}

static bool commit_position(struct following *following)
{
    char bookmark[BOOKMARK_MAX];
    following->applied.offset += (int64_t)(following->stream.taken - following->taken_before);
    following->taken_before = following->stream.taken;
    snprintf(bookmark, sizeof bookmark, "%s %" PRId64 " %" PRId64 " %s", following->applied.history,
             following->applied.offset, following->database, following->choice);
    bool good = commit(following, bookmark);
    following->applied_database = following->database;
    following->has_had_position |= good;
    return good;
}

/* ---- The source's commands ---- */

static void take_command(struct following *following)
{
    remote_take_words(&following->stream, &following->words);
    struct text *words = following->words.list;
    size_t count = following->words.count;
    if (count == 0)
        return;
    if (count == 2 && text_is(words[0], "select"))
        number_read(words[1], &following->database);
    else if (text_is(words[0], "multi") || text_is(words[0], "exec"))
        following->is_in_transaction = text_is(words[0], "multi");
    else if (text_is(words[0], "function"))
        following->changes_libraries = choice_takes_libraries(following->plan);
    else if (!filter_command(following->plan, &following->portion, following->database, words, count, following->err))
        following->stream.failed = true;
}

static bool mirror_libraries(struct following *following)
{
    if (!following->changes_libraries)
        return true;
    following->changes_libraries = false;
    check_bookmark(following);
    if (!following->target.failed)
        libraries_mirror(&following->source, &following->target);
    return !following->source.failed && !following->target.failed;
}

/* Applies the commands that have come. Returns false after an error. Many commands may be too much work together. So if
 * they are refused, they are tried one by one, which also finds the one to blame. */
static bool take_portion(struct following *following)
{
    struct remote *stream = &following->stream;
    size_t bytes_max = following->applied.offset < following->careful_until ? 0 : PORTION_BYTES;
    do
        take_command(following);
    while (!stream->failed && (following->is_in_transaction ||
                               (stream->taken - following->taken_before < bytes_max && remote_has_input(stream, 0))));
    int64_t end = following->applied.offset + (int64_t)(stream->taken - following->taken_before);
    if (!stream->failed && mirror_libraries(following) && commit_position(following))
        return true;
    if (bytes_max == 0 || error_is(following->err, &NETWORK_ERROR))
        return false;
    following->careful_until = end;
    return error_raise(following->err, &NETWORK_ERROR, "A portion of commands was refused");
}

/* ---- Following ---- */

static int64_t source_offset(struct following *following)
{
    return remote_info(&following->source, "replication", "master_repl_offset:");
}

static void acknowledge(struct following *following)
{
    remote_say(&following->stream, "REPLCONF ACK %" PRId64, following->applied.offset);
    remote_flush(&following->stream);
}

static void show_lag(struct following *following)
{
    int64_t lag = source_offset(following) - following->applied.offset;
    if (!following->source.failed)
        report_progress("Following offset=%" PRId64 " lag_bytes=%" PRId64, following->applied.offset,
                        lag > 0 ? lag : 0);
}

/* Applies commands up to an offset. Returns false after an error. */
static bool apply_until(struct following *following, int64_t offset)
{
    struct remote *stream = &following->stream;
    int64_t looked_us = 0, heard_us = clock_now_us();
    while (following->applied.offset < offset && !stream->failed && !following->source.failed) {
        if (clock_now_us() - looked_us >= INT64_C(1000) * LOOK_MS) {
            looked_us = clock_now_us();
            acknowledge(following);
            show_lag(following);
            check_bookmark(following); /* so that a switch is noticed while the source is quiet */
        }
        if (following->target.failed)
            return false;
        if (remote_has_input(stream, LOOK_MS)) {
            if (!take_portion(following))
                return false;
            heard_us = clock_now_us();
        } else if (!stream->failed && clock_now_us() - heard_us > SILENCE_US) {
            return error_raise(following->err, &NETWORK_ERROR, "%s has been silent for a minute", stream->name);
        }
    }
    return !stream->failed && !following->source.failed;
}

static int64_t count_changes(struct following *following)
{
    return remote_info(&following->source, "persistence", "rdb_changes_since_last_save:");
}

/* Returns a number that grows with each save. Redis 6 has only the time. */
static int64_t count_saves(struct following *following)
{
    return remote_info(&following->source, "persistence", "rdb_saves:") +
           remote_info(&following->source, "persistence", "rdb_last_save_time:");
}

/* Checks that no client has written to the source since stays_quiet() began. Expiries do not count there. A save resets
 * the source's count, and could hide a write, so the switch then begins again. */
static bool is_quiet(struct following *following)
{
    int64_t changes = count_changes(following), saves = count_saves(following);
    if (following->source.failed)
        return false;
    if (changes > following->changes)
        return error_raise(following->err, &SERVER_ERROR, "Clients still write to %s. Stop them, and switch then",
                           following->source.name);
    following->has_changes = changes == following->changes && saves == following->saves;
    following->has_begun |= !following->has_changes;
    return following->has_changes ||
           error_raise(following->err, &NETWORK_ERROR, "%s has saved its data meanwhile", following->source.name);
}

static bool stays_quiet(struct following *following)
{
    following->saves = count_saves(following);
    following->changes = count_changes(following);
    nanosleep(&(struct timespec){.tv_nsec = QUIET_NS}, NULL);
    return is_quiet(following);
}

static bool end_switch(struct following *following)
{
    struct remote *target = &following->target;
    following->has_begun = following->has_switched = true;
    holding_release(target, !following->is_source_old);
    remote_say(target, "SELECT 0");
    remote_say(target, "DEL " BOOKMARK_KEY);
    remote_expect(target);
    remote_expect(target);
    if (!target->failed)
        report_line("Switched: %s has all writes of %s, and its keys expire again", target->name,
                    following->plan->source.name);
    return !target->failed;
}

/* ---- Beginning ---- */

static bool may_copy(struct following *following)
{
    struct remote *target = &following->target;
    if (following->plan->task == TASK_SWITCH)
        return error_raise(following->err, &SERVER_ERROR, "%s does not follow %s up to now. Run --follow first",
                           target->name, following->plan->source.name);
    /* --replace counts only at the start. Later, the source may be one that has lost its data. */
    bool may_empty = following->has_begun ? text_begins(text_from(following->bookmark), following->copying)
                                          : following->plan->conflict == CONFLICT_REPLACE;
    if (following->bookmark[0] != '\0')
        return may_empty ||
               error_raise(following->err, &SERVER_ERROR,
                           "%s cannot go on, because its copy is not complete, a command has failed, or the source no "
                           "longer has the writes since then. --replace empties the target, and copies all data again",
                           target->name);
    bool is_empty = !choice_takes_libraries(following->plan) || !libraries_exist(target);
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        is_empty &= !choice_takes_database(following->plan, database) || !fetch_select(target, database);
    return !target->failed &&
           (is_empty || error_raise(following->err, &SERVER_ERROR,
                                    "--follow needs an empty target, but %s has keys or functions", target->name));
}

/* The keys of a copy do not check the bookmark. So if another mover has taken over meanwhile, they may have replaced
 * newer values, and neither mover may go on. */
static bool end_copy(struct following *following)
{
    struct remote *target = &following->target;
    char found[BOOKMARK_MAX];
    remote_say(target, "SELECT 0");
    remote_expect(target);
    read_bookmark(following, found);
    if (target->failed || strcmp(found, following->bookmark) == 0)
        return !target->failed && commit_position(following);
    remote_say(target, "SET " BOOKMARK_KEY " failed");
    remote_expect(target);
    return error_raise(following->err, &SERVER_ERROR,
                       "%s was changed during the copy. End all other movers, and begin again with --replace",
                       target->name);
}

static bool remove_libraries(struct following *following)
{
    if (choice_takes_libraries(following->plan) && libraries_exist(&following->target)) {
        remote_say(&following->target, "FUNCTION FLUSH");
        remote_expect(&following->target);
    }
    return !following->target.failed;
}

static bool copy_anew(struct following *following)
{
    struct spool spool;
    char bookmark[BOOKMARK_MAX];
    bool good =
        spool_create(&spool, following->plan->source.name, following->err) && fetch_rdb(&following->stream, &spool);
    spool.replica = &following->stream;
    following->taken_before = following->stream.taken;
    following->database = fetch_selected_database(&spool);
    if (following->bookmark[0] != '\0')
        portion_add_flush(&following->portion, following->plan->databases);
    snprintf(bookmark, sizeof bookmark, "%s%" PRId64, following->copying, clock_now_us());
    good = good && copy_check(following->plan, &spool, following->err) && commit(following, bookmark) &&
           remove_libraries(following) && copy_all(following->plan, &spool, &following->target, holding_date) &&
           end_copy(following);
    spool_close(&spool);
    return good;
}

/* Joins the source's stream at the bookmark, or copies all data. */
static bool join(struct following *following)
{
    struct remote *stream = &following->stream;
    struct text refusal;
    bool has_position = parse_bookmark(following);
    if (!has_position && !may_copy(following))
        return false;
    if (!has_position)
        following->applied = (struct position){.offset = 0};
    remote_open(stream, &following->plan->source.server, following->err);
    enum sync sync = fetch_sync(stream, &following->applied, &refusal);
    if (sync == SYNC_REFUSED) {
        remote_refuse(stream, "PSYNC, so it cannot be followed. Stop all writes, and copy it without --follow",
                      refusal);
        return false;
    }
    following->taken_before = stream->taken;
    following->database = following->applied_database;
    following->has_begun |= sync == SYNC_CONTINUES;
    return sync == SYNC_CONTINUES || ((!has_position || may_copy(following)) && copy_anew(following));
}

/* Goes on from the bookmark, until the end or an error. */
static bool attempt(struct following *following)
{
    const struct plan *plan = following->plan;
    remote_open(&following->target, &plan->target.server, following->err);
    read_bookmark(following, following->bookmark);
    if (following->target.failed || !check_choice(following))
        return false;
    bool is_switching = strcmp(following->bookmark, "switching") == 0, is_gone = following->bookmark[0] == '\0';
    following->has_had_position |= parse_bookmark(following);
    if (plan->task == TASK_SWITCH && (is_switching || (is_gone && following->has_switched)))
        return end_switch(following);
    if (plan->task == TASK_FOLLOW && (is_switching || (is_gone && following->has_had_position))) {
        report_line("The following has ended, because --switch has taken over, or the target was emptied");
        return true;
    }
    remote_open(&following->source, &plan->source.server, following->err);
    if (plan->task == TASK_SWITCH) {
        remote_say(&following->source, "HTTL"); /* the error shows whether the command is known */
        following->is_source_old = text_begins(remote_take(&following->source).text, "ERR unknown command");
    }
    if (plan->task == TASK_SWITCH && !following->has_changes && !stays_quiet(following))
        return false;
    int64_t last = plan->task == TASK_SWITCH ? source_offset(following) : INT64_MAX;
    if (last < 0 && !following->source.failed)
        return error_raise(following->err, &SERVER_ERROR, "%s does not name its offset in INFO", plan->source.name);
    return !following->source.failed && join(following) && apply_until(following, last) && is_quiet(following) &&
           commit(following, "switching") && end_switch(following);
}

static void end_attempt(struct following *following)
{
    remote_close(&following->stream);
    remote_close(&following->source);
    remote_close(&following->target);
    portion_fini(&following->portion);
    words_fini(&following->words);
    following->is_in_transaction = following->changes_libraries = false;
}

bool follow(const struct plan *plan, struct mailraft_error *err)
{
    struct following following = {.plan = plan, .err = err};
    struct text pattern = text_from(plan->pattern != NULL ? plan->pattern : "*");
    snprintf(following.choice, sizeof following.choice, "%" PRIx64,
             bytes_checksum(pattern.bytes, pattern.size) ^ plan->databases);
    snprintf(following.copying, sizeof following.copying, "copying:%d-%" PRId64 ":", (int)getpid(), clock_wall_us());
    for (;;) {
        bool good = attempt(&following);
        end_attempt(&following);
        if (good || !following.has_begun || !error_is(err, &NETWORK_ERROR))
            return good;
        report_progress("%s; trying again", err->message);
        nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    }
}
