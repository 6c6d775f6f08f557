#include "move/follow.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "data/keyspace.h"
#include "move/copy.h"
#include "move/fetch.h"
#include "move/holding.h"
#include "move/report.h"
#include "redis/commands.h"
#include "resp/number.h"
#include "resp/reply.h"

#define PORTION_BYTES (128 * 1024)      /* a portion ends beyond this, but not within a transaction of the source */
#define LOOK_MS       1000              /* between two acknowledgements, and two lines about the lag */
#define SILENCE_US    INT64_C(60000000) /* a Redis sends a PING every 10 seconds */
#define RETRY_NS      250000000
#define BOOKMARK_MAX  96

struct following {
    const struct plan *plan;
    struct mailraft_error *err;
    struct remote stream, source, target; /* the first two lead to the source: for its commands, and for INFO */
    bool has_begun;                       /* the target has had a bookmark of ours, so network errors are overcome */

    char bookmark[BOOKMARK_MAX]; /* as the target has it; "": it has none */
    struct position applied;
    int64_t applied_database;

    /* What was read from the stream since then. */
    uint64_t taken_before; /* stream.taken at the applied position */
    int64_t database;
    bool is_in_transaction;
    struct mailraft_buffer portion; /* the commands for the target */
    size_t command_count;
    struct mailraft_buffer bytes, words; /* of the present command */
};

/* ---- The bookmark ---- */

static void read_bookmark(struct following *following, char bookmark[BOOKMARK_MAX])
{
    remote_say(&following->target, "GET " FOLLOW_KEY);
    struct text text = remote_expect(&following->target).text;
    snprintf(bookmark, BOOKMARK_MAX, "%.*s", (int)text.size, text.size > 0 ? (const char *)text.bytes : "");
}

static bool parse_bookmark(struct following *following)
{
    char copy[BOOKMARK_MAX], *rest = strcpy(copy, following->bookmark);
    const char *history = strsep(&rest, " "), *offset = strsep(&rest, " ");
    if (rest == NULL || strlen(history) != sizeof following->applied.history - 1)
        return false;
    strcpy(following->applied.history, history);
    return number_read(text_from(offset), &following->applied.offset) &&
           number_read(text_from(rest), &following->applied_database);
}

/* Begins a transaction that takes effect only if the bookmark is as we know it. */
static void guard(struct following *following)
{
    struct remote *target = &following->target;
    char found[BOOKMARK_MAX];
    remote_say(target, "SELECT 0");
    remote_say(target, "WATCH " FOLLOW_KEY);
    remote_expect(target);
    remote_expect(target);
    read_bookmark(following, found);
    if (!target->failed && strcmp(found, following->bookmark) != 0)
        target->failed = !error_raise(following->err, &NETWORK_ERROR, "Another mover has changed the target");
}

/* Takes the answers to EXEC. Returns false if a command has failed, although the others took effect. */
static bool take_results(struct remote *target)
{
    struct answer answer = remote_take(target);
    if (answer.type == '-')
        remote_refuse(target, "a transaction of the source", answer.text);
    else if (answer.number < 0)
        target->failed = !error_raise(target->err, &NETWORK_ERROR, "Another mover has changed the target");
    for (int64_t left = answer.number; left > 0 && !target->failed; left--) {
        struct answer result = remote_take(target);
        left += result.type == '*' && result.number > 0 ? result.number : 0;
        if (result.type == '-')
            return error_raise(target->err, &SERVER_ERROR, "A command of the source has failed in %s: %.*s",
                               target->name, (int)result.text.size, (const char *)result.text.bytes);
    }
    return true;
}

/* Lets no later run go on behind a command that has failed. */
static void mark_failure(struct following *following)
{
    struct mailraft_error ignored;
    struct remote other;
    remote_open(&other, &following->plan->target.server, &ignored);
    remote_say(&other, "SET " FOLLOW_KEY " failed");
    remote_take(&other);
    remote_close(&other);
    following->target.failed = true;
}

/* Applies the portion, and sets the bookmark, in one transaction. */
static bool commit(struct following *following, const char *bookmark)
{
    struct remote *target = &following->target;
    guard(following);
    remote_say(target, "MULTI");
    remote_say(target, "SELECT %" PRId64, following->applied_database);
    mailraft_buffer_put(&target->out, following->portion.bytes, following->portion.size);
    remote_say(target, "SELECT 0");
    remote_put(target, (struct text[]){text_from("SET"), text_from(FOLLOW_KEY), text_from(bookmark)}, 3);
    remote_say(target, "EXEC");
    for (size_t i = 0; i < following->command_count + 4 && !target->failed; i++) {
        struct answer answer = remote_take(target);
        if (answer.type == '-')
            remote_refuse(target, "a command or a transaction of the source", answer.text);
    }
    if (!take_results(target))
        mark_failure(following);
    snprintf(following->bookmark, sizeof following->bookmark, "%s", bookmark);
    buffer_clear(&following->portion);
    following->command_count = 0;
    following->has_begun |= !target->failed;
    return !target->failed;
}

static bool commit_position(struct following *following)
{
    char bookmark[BOOKMARK_MAX];
    following->applied.offset += (int64_t)(following->stream.taken - following->taken_before);
    following->taken_before = following->stream.taken;
    snprintf(bookmark, sizeof bookmark, "%s %" PRId64 " %" PRId64, following->applied.history,
             following->applied.offset, following->database);
    bool good = commit(following, bookmark);
    following->applied_database = following->database;
    return good;
}

/* ---- The source's commands ---- */

static size_t read_command(struct following *following)
{
    struct remote *stream = &following->stream;
    buffer_clear(&following->bytes);
    buffer_clear(&following->words);
    mailraft_buffer_put(&following->bytes, "", 1); /* so that even empty words have an address */
    for (int64_t left = remote_expect(stream).number; left > 0 && !stream->failed; left--) {
        struct text word = remote_expect(stream).text;
        mailraft_buffer_put(&following->bytes, word.bytes, word.size);
        mailraft_buffer_put(&following->words, &word, sizeof word);
    }
    struct text *words = (void *)following->words.bytes;
    size_t count = following->words.size / sizeof *words;
    for (size_t i = 0, at = 1; i < count; at += words[i++].size)
        words[i].bytes = following->bytes.bytes + at;
    return stream->failed ? 0 : count;
}

static bool changes_no_key(const struct following *following, struct text command)
{
    return text_is(command, "ping") || text_is(command, "replconf") || text_is(command, "publish") ||
           text_is(command, "spublish") ||
           (following->plan->leaves_out && (text_is(command, "function") || following->database >= DATABASE_COUNT));
}

static void take_command(struct following *following)
{
    size_t count = read_command(following);
    const struct text *words = (const void *)following->words.bytes;
    if (count == 0)
        return;
    if (count == 2 && text_is(words[0], "select"))
        number_read(words[1], &following->database);
    if (text_is(words[0], "multi") || text_is(words[0], "exec")) {
        following->is_in_transaction = text_is(words[0], "multi");
    } else if (!changes_no_key(following, words[0])) {
        holding_put(&following->portion, words, count, clock_wall_us() / 1000);
        following->command_count++;
    }
}

/* Applies the commands that have come. Returns false after an error. */
static bool take_portion(struct following *following)
{
    struct remote *stream = &following->stream;
    do
        take_command(following);
    while (!stream->failed &&
           (following->is_in_transaction || (following->portion.size < PORTION_BYTES && remote_has_input(stream, 0))));
    return !stream->failed && commit_position(following);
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
            guard(following); /* so that a switch is noticed while the source is quiet */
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

static bool end_switch(struct following *following)
{
    struct remote *target = &following->target;
    holding_release(target);
    remote_say(target, "SELECT 0");
    remote_say(target, "DEL " FOLLOW_KEY);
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
    bool is_empty = true;
    if (following->plan->task == TASK_SWITCH)
        return error_raise(following->err, &SERVER_ERROR, "%s does not follow %s up to now. Run --follow first",
                           target->name, following->plan->source.name);
    if (following->bookmark[0] != '\0')
        return following->plan->conflict == CONFLICT_REPLACE ||
               error_raise(following->err, &SERVER_ERROR,
                           "%s cannot go on, because its copy is not complete, a command has failed, or the source no "
                           "longer has the writes since then. --replace empties the target, and copies all data again",
                           target->name);
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        is_empty &= !fetch_select(target, database);
    return !target->failed &&
           (is_empty || error_raise(following->err, &SERVER_ERROR, "--follow needs an empty target, but %s has keys",
                                    target->name));
}

static bool copy_anew(struct following *following)
{
    struct spool spool;
    bool good =
        spool_create(&spool, following->plan->source.name, following->err) && fetch_rdb(&following->stream, &spool);
    spool.replica = &following->stream;
    following->taken_before = following->stream.taken;
    following->database = following->applied_database = 0;
    if (following->bookmark[0] != '\0') {
        holding_put(&following->portion, (struct text[]){text_from("FLUSHALL")}, 1, 0);
        following->command_count++;
    }
    good = good && copy_check(following->plan, &spool, following->err) && commit(following, "copying") &&
           copy_all(following->plan, &spool, &following->target, holding_date) && commit_position(following);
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
    bool had_position = parse_bookmark(following);
    remote_open(&following->target, &plan->target.server, following->err);
    read_bookmark(following, following->bookmark);
    if (following->target.failed)
        return false;
    bool is_switching = strcmp(following->bookmark, "switching") == 0;
    if (plan->task == TASK_SWITCH && is_switching)
        return end_switch(following);
    if (plan->task == TASK_FOLLOW && (is_switching || (following->bookmark[0] == '\0' && had_position))) {
        report_line("The following has ended, because --switch has taken over");
        return true;
    }
    remote_open(&following->source, &plan->source.server, following->err);
    int64_t last = plan->task == TASK_SWITCH ? source_offset(following) : INT64_MAX;
    if (last < 0 && !following->source.failed)
        return error_raise(following->err, &SERVER_ERROR, "%s does not name its offset in INFO", plan->source.name);
    return !following->source.failed && join(following) && apply_until(following, last) &&
           commit(following, "switching") && end_switch(following);
}

static void end_attempt(struct following *following)
{
    remote_close(&following->stream);
    remote_close(&following->source);
    remote_close(&following->target);
    buffer_fini(&following->portion);
    buffer_fini(&following->bytes);
    buffer_fini(&following->words);
    following->command_count = 0;
    following->is_in_transaction = false;
}

bool follow(const struct plan *plan, struct mailraft_error *err)
{
    struct following following = {.plan = plan, .err = err};
    for (;;) {
        bool good = attempt(&following);
        end_attempt(&following);
        if (good || !following.has_begun || !error_is(err, &NETWORK_ERROR))
            return good;
        report_progress("%s; trying again", err->message);
        nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    }
}
