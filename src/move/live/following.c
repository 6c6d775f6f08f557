#include "move/live/following.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "move/capacity.h"
#include "move/fetch.h"
#include "move/filter.h"
#include "move/libraries.h"
#include "move/live/delivery.h"
#include "move/live/left_out.h"
#include "move/report.h"
#include "move/sieve.h"
#include "resp/number.h"
#include "resp/reply.h"

#define PORTION_BYTES (128 * 1024)       /* a portion ends beyond this, but not within a transaction of the source */
#define LOOK_MS       1000               /* between two acknowledgements, and two lines about the lag */
#define KEEP_ALIVE_MS 3000               /* between two signs of life while the target holds the acknowledgements up */
#define ANSWER_MS     500                /* if a source takes longer to answer, its stream is served meanwhile */
#define SILENCE_US    INT64_C(60000000)  /* a Redis sends a PING every 10 seconds */
#define SALVAGE_BYTES (64 * 1024 * 1024) /* more than the kernels of both machines hold for a connection */
#define SALVAGE_MS    500                /* for the bytes that are still on their way from a dead source */

/* ---- The target ---- */

bool following_lose_turn(struct following *following)
{
    following->has_seen_progress |= !following->plan->lacks_source;
    following->has_lost_turn = following->target.failed = true;
    return error_raise(following->err, &NETWORK_ERROR,
                       "Another mailraft-move process, for example one with --switch, has modified the target");
}

static bool has_bookmark(struct remote *target, const char *text)
{
    struct bookmark found = {.count = 0};
    bookmark_read(&found, target);
    bool is_same = bookmark_is(&found, text);
    bookmark_fini(&found);
    return is_same && !target->failed;
}

bool following_has_turn(struct following *following)
{
    return has_bookmark(&following->target, following->bookmark.text);
}

bool following_check_turn(struct following *following)
{
    return following_has_turn(following) || (!following->target.failed && following_lose_turn(following));
}

bool following_has_come_to(struct following *following, const char *text)
{
    if (!has_bookmark(&following->target, text))
        return false;
    left_out_read(&following->left_out, &following->target);
    return !following->target.failed;
}

bool following_commit(struct following *following, const char *text)
{
    struct portion *portion = &following->portion;
    struct cut from = {.at = 0}, to = portion_end(portion);
    struct answer answer = portion_apply(portion, from, to, &following->target, following->bookmark.text, text);
    if (answer.type == '-') {
        portion_blame(portion, &from, to, &answer.text);
        remote_refuse(&following->target, "the script that saves the replication offset", answer.text);
    }
    portion_clear(portion);
    if (following->target.failed)
        return false;
    if (answer.number != 1)
        return following_lose_turn(following);
    if (text != following->bookmark.text)
        bookmark_set_text(&following->bookmark, text_from(text));
    return following->has_begun = true;
}

void following_keep_alive(struct following *following)
{
    if (clock_now_us() - following->kept_alive_us < INT64_C(1000) * KEEP_ALIVE_MS)
        return;
    /* A dead source's kernel answers with a reset, and drops what it has not sent yet. */
    for (size_t i = 0; i < following->streams.count; i++)
        remote_gather(&following->streams.list[i], SALVAGE_BYTES, 0);
    remotes_keep_alive(following->streams);
    following->kept_alive_us = clock_now_us();
}

bool following_reconnect(struct following *following)
{
    struct remote *target = &following->target;
    if (!target->failed || following->has_lost_turn || following->plan->task != TASK_FOLLOW)
        return false;
    while (target->failed && error_is(following->err, &NETWORK_ERROR)) {
        report_progress("%s; trying again", following->err->message);
        nanosleep(&(struct timespec){.tv_nsec = FOLLOWING_RETRY_NS}, NULL);
        following_keep_alive(following);
        remote_close(target);
        remote_open(target, &following->plan->target.server, following->err);
    }
    return !target->failed;
}

/* Marks the target as one that differs from its source, and keeps the error that says why. */
static bool spoil(struct following *following)
{
    const struct mailraft_error reason = *following->err;
    portion_clear(&following->portion);
    if (following_commit(following, "failed") || !following->spoils_target)
        *following->err = reason;
    return false;
}

bool following_check_evictions(struct following *following)
{
    return capacity_check_evictions(&following->target, &following->bookmark.evictions) ||
           (!following->target.failed && spoil(following));
}

bool following_stop(struct following *following, const char *advice)
{
    const struct mailraft_error reason = *following->err;
    following->is_stuck = true;
    return error_raise(following->err, &SERVER_ERROR,
                       "%s. %s%s--follow --replace empties the target and starts a new copy", reason.message,
                       advice != NULL ? advice : "", advice != NULL ? ". Alternatively, " : "");
}

/* ---- The commands of a shard ---- */

/* Stops at a command whose effect depends on the other shards. No mover can pass it, and the target may have deleted a
 * key that has only moved. So the bookmark is to say "failed", and --replace begins again. */
static bool check_for_cluster(struct following *following, size_t shard, struct text command)
{
    const struct remote *stream = &following->streams.list[shard];
    const struct slot_view *slots = &following->shards.list[shard].slots;
    bool has_others = following->streams.count > 1;
    bool moves = (has_others || slots->foreign.count + slots->importing.count > 0) &&
                 (text_is(command, "restore-asking") || text_is(command, "cluster") || text_is(command, "trimslots"));
    bool flushes =
        has_others && (text_is(command, "flushall") || text_is(command, "flushdb") || text_is(command, "sflush"));
    if (!moves && !flushes)
        return true;
    following->spoils_target = true;
    return error_raise(
        following->err, &SERVER_ERROR, "%s %s. When that has finished, start again with --follow --replace",
        stream->name, moves ? "is migrating slots" : "was flushed, but the target also holds the keys of other shards");
}

static bool take_select(struct following *following, const struct text *words, size_t count)
{
    const struct plan *plan = following->plan;
    if (count != 2 || !number_read(words[1], &following->database) || following->database < 0) {
        error_raise(following->err, &SERVER_ERROR,
                    "Couldn't replicate the source's SELECT, because its form is unknown");
        return following_stop(following, NULL);
    }
    if (following->database < DATABASE_COUNT || !plan->leaves_out || plan->databases != 0 ||
        following->has_warned_of_databases)
        return true;
    report_line("Left out: all writes to the databases above 15, such as db=%" PRId64, following->database);
    return following->has_warned_of_databases = true;
}

static void take_function(struct following *following, const struct text *words, size_t count)
{
    if (!choice_takes_libraries(following->plan))
        return;
    reply_put_array(&following->functions, count);
    for (size_t i = 0; i < count; i++)
        reply_put_bulk(&following->functions, words[i].bytes, words[i].size);
    following->function_count++;
}

struct slot_census {
    const struct slot_set *foreign;
    bool has_own, has_foreign;
};

static void count_slot(void *context, struct used_key key)
{
    struct slot_census *census = context;
    *(slot_set_has_key(census->foreign, key.name) ? &census->has_foreign : &census->has_own) = true;
}

void following_report_skipped(struct following *following)
{
    if (following->skipped > 0)
        report_line("Skipped commands=%" PRIu64 ", because their keys are in slots that other shards own",
                    following->skipped);
    following->skipped = 0;
}

/* A shard still lets its keys in foreign slots expire, which must not delete the owner's keys of the same names. */
static bool take_write(struct following *following, size_t shard, struct text *words, size_t count)
{
    if (!check_for_cluster(following, shard, words[0]))
        return false;
    struct slot_census census = {.foreign = &following->shards.list[shard].slots.foreign};
    if (census.foreign->count > 0)
        sieve_visit_keys(&(struct source_command){0, words, count}, count_slot, &census);
    if (census.has_foreign && census.has_own) {
        error_raise(following->err, &SERVER_ERROR,
                    "Couldn't replicate the source's %.*s, because its keys belong to several shards",
                    (int)words[0].size, (const char *)words[0].bytes);
        return following_stop(following, NULL);
    }
    bool deletes = text_is(words[0], "del") || text_is(words[0], "unlink") || text_is(words[0], "hdel");
    if (census.has_foreign && !deletes && following->shards.list[shard].is_replica) /* it is not told of an import */
        return check_for_cluster(following, shard, text_from("restore-asking"));
    following->skipped += census.has_foreign;
    if (census.has_foreign)
        return true;
    const struct plan *plan = following->former != NULL ? following->former : following->plan;
    if (filter_command(plan, &following->portion, following->database, words, count, following->err)) {
        following->bookmark.evictions.moved |= following->portion.filled;
        return true;
    }
    bool has_key = sieve_find_changed(NULL, &(struct source_command){0, words, count}, &(struct used_key){0}) > 0;
    return following_stop(following, has_key ? FOLLOWING_EXCLUDE_ADVICE : NULL);
}

/* Takes a command, or a whole transaction. */
static bool take_unit(struct following *following, size_t shard)
{
    struct remote *stream = &following->streams.list[shard];
    bool is_in_transaction = false;
    do {
        remote_take_words(stream, &following->words);
        struct text *words = following->words.list;
        size_t count = following->words.count;
        if (count == 0)
            continue;
        if (count == 1 && (text_is(words[0], "multi") || text_is(words[0], "exec")))
            is_in_transaction = text_is(words[0], "multi");
        else if (text_is(words[0], "function"))
            take_function(following, words, count);
        else if (text_is(words[0], "select") ? !take_select(following, words, count)
                                             : !take_write(following, shard, words, count))
            return false;
    } while (is_in_transaction && !stream->failed);
    return !stream->failed;
}

/* Takes a line such as "*3" from *rest. Returns its number, or -1 if the line is not whole. */
static int64_t pass_count(struct text *rest)
{
    int64_t count;
    struct text line = text_take_until(rest, '\n');
    return rest->size > 0 && line.size > 2 && number_read((struct text){line.bytes + 1, line.size - 2}, &count) ? count
                                                                                                                : -1;
}

/* Returns whether take_unit() would not have to wait. */
static bool has_whole_unit(struct remote *stream)
{
    struct text rest = remote_peek(stream, 0);
    for (bool is_in_transaction = false; rest.size > 0;) {
        int64_t count = pass_count(&rest);
        for (int64_t i = 0; i < count; i++) {
            int64_t size = pass_count(&rest);
            if (size < 0 || (size_t)size + 2 > rest.size)
                return false;
            const struct text word = {rest.bytes, (size_t)size};
            if (count == 1 && (text_is(word, "multi") || text_is(word, "exec")))
                is_in_transaction = text_is(word, "multi");
            rest = text_behind(rest, word.size + 2);
        }
        if (count < 0 || !is_in_transaction)
            return count >= 0;
    }
    return false;
}

/* Fills the portion and its points. Only the first unit is waited for, so no whole one is held up by a source that has
 * died in the middle of the next. After an error, the points still hold the units before it. */
static bool take_units(struct following *following, size_t shard)
{
    struct remote *stream = &following->streams.list[shard];
    const struct place *begin = &following->bookmark.places[shard];
    following->database = begin->database;
    for (const uint64_t taken_before = stream->taken;;) {
        int64_t size = (int64_t)(stream->taken - taken_before);
        const struct point point = {begin->offset + size, following->database, portion_end(&following->portion)};
        mailraft_buffer_put(&following->points, &point, sizeof point);
        if (size >= PORTION_BYTES || (size > 0 && (following->former != NULL || !has_whole_unit(stream))))
            return true;
        if (!take_unit(following, shard))
            return false;
    }
}

static bool mirror_libraries(struct following *following, struct feed *feed)
{
    if (following->function_count == 0)
        return true;
    do {
        if (!following_check_turn(following))
            continue;
        if (!feed->source.failed) {
            libraries_mirror(&feed->source, &following->target);
            if (feed->source.failed && !error_is(following->err, &NETWORK_ERROR))
                return false;
        }
        if (feed->source.failed)
            libraries_repeat(text_from_buffer(&following->functions), following->function_count, &following->target);
    } while (following_reconnect(following));
    return !following->target.failed ||
           (!error_is(following->err, &NETWORK_ERROR) &&
            following_stop(
                following,
                "If the source no longer needs that library, delete it there and run the same command again"));
}

/* Applies the next commands of a shard. */
static bool take_portion(struct following *following, size_t shard)
{
    struct feed *feed = &following->feeds[shard];
    buffer_clear(&following->points);
    buffer_clear(&following->functions);
    following->function_count = 0;
    bool is_whole = take_units(following, shard);
    const struct mailraft_error reason = *following->err;
    const struct point *points = (const void *)following->points.bytes;
    size_t count = following->points.size / sizeof *points - 1;
    bool is_idle = points[count].cut.at == 0 && following->function_count == 0;
    if (!is_idle || feed->idle_since == INT64_MAX)
        feed->idle_since = is_idle ? points[0].offset : INT64_MAX;
    bool good = count == 0 || (mirror_libraries(following, feed) && delivery_apply(following, shard, points, count));
    portion_clear(&following->portion);
    feed->heard_us = clock_now_us();
    following->is_stuck &= following->bookmark.places[shard].offset < feed->first_end;
    if (!good || is_whole)
        return good;
    *following->err = reason;
    return following->spoils_target && spoil(following);
}

bool following_finish_units(struct following *following, const struct plan *former)
{
    bool good = true;
    following->former = former;
    for (size_t i = 0; i < following->streams.count && good; i++)
        good = following->bookmark.places[i].done == 0 || take_portion(following, i);
    following->former = NULL;
    return good;
}

/* Applies the whole units that have come from a shard, or that come within wait_ms. */
static bool take_received(struct following *following, size_t shard, int wait_ms)
{
    struct remote *stream = &following->streams.list[shard];
    remote_gather(stream, SALVAGE_BYTES, wait_ms);
    const uint64_t end = stream->taken + remote_peek(stream, 0).size;
    while (stream->taken < end && has_whole_unit(stream))
        if (!take_portion(following, shard))
            return false;
    return true;
}

/* Applies all that the streams have brought, because a source has failed. Returns false, as the attempt ends. */
static bool salvage(struct following *following)
{
    const struct mailraft_error reason = *following->err;
    if (following->target.failed || !error_is(&reason, &NETWORK_ERROR))
        return false;
    for (size_t i = 0; i < following->streams.count; i++)
        if (!take_received(following, i, following->feeds[i].source.failed ? SALVAGE_MS : 0))
            return false;
    *following->err = reason;
    return false;
}

/* ---- Following ---- */

bool following_refuse_layout(struct following *following)
{
    const char *source = following->plan->source.name, *target = following->target.name;
    if (following->bookmark.count == 1 && following->shards.count > 1)
        return error_raise(following->err, &SERVER_ERROR,
                           "%s was replicating a single server, but %s has several shards. Continue with --one-shard, "
                           "or start again with --follow --replace",
                           target, source);
    if (following->bookmark.count > 1 && following->shards.topology != TOPOLOGY_CLUSTER)
        return error_raise(
            following->err, &SERVER_ERROR,
            "%s was replicating all shards of a Redis Cluster. Pass one of the cluster's nodes, without --one-shard",
            target);
    return error_raise(following->err, &SERVER_ERROR,
                       "Slots of %s have moved since replication to %s began. Start again with --follow --replace",
                       source, target);
}

bool following_check_shards(struct following *following, bool must_know)
{
    struct shards *shards = &following->shards;
    if (shards->topology == TOPOLOGY_LONE && following->bookmark.layout == 0)
        return true;
    if (!shards_find(shards, following->err))
        return !must_know && (shards->topology == TOPOLOGY_LONE || error_is(following->err, &NETWORK_ERROR));
    if (!bookmark_fits(&following->bookmark, shards->count, shards->layout))
        return following_refuse_layout(following);
    for (size_t i = 0; i < shards->count; i++)
        if (strcmp(shards->list[i].name, following->streams.list[i].name) != 0)
            return error_raise(following->err, &NETWORK_ERROR, "%s has taken over from %s", shards->list[i].name,
                               following->streams.list[i].name);
    return true;
}

/* Warns of what the source does differently, because it counts the mover as a replica. */
static void warn(struct following *following, const char *name, struct text info)
{
    if (remote_info_number(info, "min_slaves_good_slaves") >= 0 && !following->has_warned) {
        report_line("Warning: %s counts mailraft-move as a replica for min-replicas-to-write. Raise that setting by 1 "
                    "while --follow runs",
                    name);
        following->has_warned = true;
    }
    if (following->shards.topology == TOPOLOGY_CLUSTER && text_is(remote_info_value(info, "server_name"), "valkey") &&
        !following->has_warned_of_slots) {
        report_line("Warning: while --follow replicates a Valkey cluster, CLUSTER SETSLOT may fail with NOREPLICAS");
        following->has_warned_of_slots = true;
    }
    if (text_is(remote_info_value(info, "master_failover_state"), "waiting-for-sync") &&
        remote_info_number(info, "connected_slaves") == 1)
        report_line("Warning: %s is blocking all writes for a FAILOVER, but has no replica to fail over to. Send it "
                    "FAILOVER ABORT",
                    name);
}

/* Applies what a shard has sent, while its answer to INFO is overdue. The machine may be dead, and then the answer
 * fails only after minutes. The busy connection counts as failed meanwhile, so that nothing else is asked over it. */
static bool serve_beside(struct following *following, size_t shard)
{
    struct remote *source = &following->feeds[shard].source;
    source->failed = true;
    bool good = take_received(following, shard, 0);
    source->failed = false;
    return good;
}

/* Asks a shard how far it is, and adds what the target lacks to *lag. */
static bool look_at_shard(struct following *following, size_t shard, int64_t *lag)
{
    struct feed *feed = &following->feeds[shard];
    struct remote *stream = &following->streams.list[shard];
    remote_say(&feed->source, "INFO");
    if (!remote_has_input(&feed->source, ANSWER_MS) && !feed->source.failed && !serve_beside(following, shard))
        return false;
    struct text info = remote_expect(&feed->source).text;
    if (feed->source.failed)
        return false;
    fetch_acknowledge(stream);
    int64_t behind = remote_info_number(info, "master_repl_offset") - following->bookmark.places[shard].offset;
    *lag += behind > 0 ? behind : 0;
    warn(following, feed->source.name, info);
    if (behind <= 0 &&
        remote_info_number(info, "shutdown_in_milliseconds") >= 0) /* it would wait for our acknowledgement */
        return error_raise(following->err, &NETWORK_ERROR, "%s is shutting down, and the target has all its writes",
                           feed->source.name);
    if (text_is(remote_info_value(info, "master_link_status"), "down"))
        return error_raise(following->err, &NETWORK_ERROR, "%s has lost the link to its primary", feed->source.name);
    return true;
}

static bool look_around(struct following *following)
{
    int64_t offset = 0, lag = 0;
    for (size_t i = 0; i < following->streams.count; i++) {
        if (!look_at_shard(following, i, &lag))
            return false;
        offset += following->bookmark.places[i].offset;
    }
    following_report_skipped(following);
    report_progress("Following offset=%" PRId64 " lag_bytes=%" PRId64, offset, lag);
    following->kept_alive_us = clock_now_us();
    /* The turn is checked, so that a switch is noticed while the source is quiet. */
    while (!following_check_evictions(following) || !following_check_turn(following))
        if (!following_reconnect(following))
            return false;
    return true;
}

static bool serve_shard(struct following *following, size_t shard)
{
    struct remote *stream = &following->streams.list[shard];
    struct feed *feed = &following->feeds[shard];
    if (!remote_has_input(stream, following->streams.count == 1 ? LOOK_MS : 0))
        return !stream->failed &&
               (clock_now_us() - feed->heard_us <= SILENCE_US ||
                error_raise(following->err, &NETWORK_ERROR, "%s has sent nothing for a minute", stream->name));
    remote_gather(stream, PORTION_BYTES, 0);
    return take_portion(following, shard) &&
           (!feed->source.failed || error_raise(following->err, &NETWORK_ERROR, "%s is not responding", stream->name));
}

bool following_has_caught_up(const struct following *following)
{
    for (size_t i = 0; i < following->streams.count; i++)
        if (following->bookmark.places[i].offset < following->feeds[i].last)
            return false;
    return true;
}

bool following_catch_up(struct following *following)
{
    for (int64_t looked_us = 0; !following_has_caught_up(following);) {
        if (clock_now_us() - looked_us >= INT64_C(1000) * LOOK_MS) {
            if (!following_check_shards(following, false))
                return false; /* the new primary decides which writes count */
            if (!look_around(following))
                return salvage(following);
            looked_us = clock_now_us();
        }
        if (following->streams.count > 1)
            remotes_await_input(following->streams, LOOK_MS);
        for (size_t i = 0; i < following->streams.count; i++)
            if (!serve_shard(following, i))
                return salvage(following);
    }
    return true;
}
