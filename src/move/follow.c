#include "move/follow.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "data/keyspace.h"
#include "move/copy.h"
#include "move/fetch.h"
#include "move/filter.h"
#include "move/holding.h"
#include "move/libraries.h"
#include "move/portion.h"
#include "move/report.h"
#include "resp/number.h"

#define PORTION_BYTES (128 * 1024)      /* a portion ends beyond this, but not within a transaction of the source */
#define SCRIPT_BYTES  (1024 * 1024)     /* a larger portion takes several scripts */
#define LOOK_MS       1000              /* between two acknowledgements, and two lines about the lag */
#define SILENCE_US    INT64_C(60000000) /* a Redis sends a PING every 10 seconds */
#define FAILOVER_S    10                /* a server that another can replace may stay silent only this long */
#define RETRY_NS      250000000
#define QUIET_NS      500000000 /* before a switch */
#define HOPS_MAX      8         /* from a replica to its primary */

/* What we know about one shard. Its stream and its place have the same index. */
struct feed {
    struct remote source;  /* for INFO. In a switch, it leads to the shard's primary if that can be reached */
    uint64_t taken_before; /* the stream's `taken` at the place */
    int64_t heard_us;
    int64_t idle_since;    /* the commands from this offset to the place have changed nothing; INT64_MAX: not known */
    int64_t careful_until; /* a portion up to this offset was refused, so its commands go one by one */

    /* These fields are what the source has shown when the switch began. */
    int64_t changes, saves;
    int64_t last; /* its offset; INT64_MAX without a switch */
};

struct following {
    const struct plan *plan;
    struct mailraft_error *err;
    struct shards shards;
    struct remotes streams; /* bring the commands of the shards */
    struct feed *feeds;
    struct remote target;
    struct bookmark bookmark;         /* its places run ahead of its text until commit() */
    struct mailraft_buffer formatted; /* the next text of the bookmark */
    char copying[48];                 /* begins the bookmarks of this mover's copies */

    bool has_begun;        /* the target has had a bookmark of ours, so network errors are overcome */
    bool has_had_position; /* so a missing bookmark means that the following has ended */
    bool has_switched;     /* the bookmark has said "switching" */
    bool has_warned;
    bool is_source_old; /* it cannot let fields expire, so the switch need not look into hashes */
    bool has_changes;   /* the feeds have their counts for the switch */

    /* These fields hold the commands that were read from one stream behind its place. */
    int64_t database;
    bool is_in_transaction;
    bool changes_libraries; /* a script cannot repeat FUNCTION, so the libraries are mirrored before the portion */
    struct portion portion;
    struct words words; /* of the present command */
};

/* A point between two commands or transactions of a stream. */
struct point {
    uint64_t taken;
    int64_t database;
    struct cut cut;
};

/* ---- The bookmark ---- */

static bool lose_turn(struct following *following)
{
    following->target.failed = true;
    return error_raise(following->err, &NETWORK_ERROR, "Another mover has changed the target");
}

/* Returns whether the target's bookmark is still the one that we know. */
static bool is_our_turn(struct following *following)
{
    struct bookmark found = {.count = 0};
    bookmark_read(&found, &following->target);
    bool is_same = bookmark_is(&found, following->bookmark.text);
    bookmark_fini(&found);
    return is_same;
}

static bool check_turn(struct following *following)
{
    bool is_ours = is_our_turn(following);
    return !following->target.failed && (is_ours || lose_turn(following));
}

/* Takes the target's answer to a script that was to set the bookmark to `text`. */
static bool take_outcome(struct following *following, struct answer answer, const char *text)
{
    char about[96];
    if (answer.type == '-') {
        snprintf(about, sizeof about, "the source's %s, or its transaction", following->portion.last_command);
        remote_refuse(&following->target, following->portion.arguments.size > 0 ? about : "to set the bookmark",
                      answer.text);
    }
    if (following->target.failed)
        return false;
    if (answer.number != 1)
        return lose_turn(following);
    bookmark_set_text(&following->bookmark, text_from(text));
    return following->has_begun = true;
}

/* Applies the whole portion, and sets the bookmark. */
static bool commit(struct following *following, const char *text)
{
    struct portion *portion = &following->portion;
    struct answer answer = portion_apply(portion, (struct cut){.at = 0}, portion_end(portion), &following->target,
                                         following->bookmark.text, text);
    bool good = take_outcome(following, answer, text);
    portion_clear(portion);
    return good;
}

/* ---- The commands of a shard ---- */

/* Stops at a command whose effect depends on the other shards. No mover can pass it, and the target may have deleted a
 * key that has only moved. So the bookmark says "failed", and --replace begins again. */
static bool check_for_cluster(struct following *following, const struct remote *stream, struct text command)
{
    bool moves = text_is(command, "restore-asking") || text_is(command, "cluster") || text_is(command, "trimslots");
    if (!moves && !text_is(command, "flushall") && !text_is(command, "flushdb") && !text_is(command, "sflush"))
        return true;
    portion_clear(&following->portion);
    return commit(following, "failed") &&
           error_raise(following->err, &SERVER_ERROR, "%s %s. When that has ended, begin again with --follow --replace",
                       stream->name, moves ? "moves slots" : "was flushed, but the target holds other shards, too");
}

static void take_command(struct following *following, struct remote *stream)
{
    remote_take_words(stream, &following->words);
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
    else if ((following->streams.count > 1 && !check_for_cluster(following, stream, words[0])) ||
             !filter_command(following->plan, &following->portion, following->database, words, count, following->err))
        stream->failed = true;
}

static bool mirror_libraries(struct following *following, struct feed *feed)
{
    if (!following->changes_libraries)
        return true;
    following->changes_libraries = false;
    if (check_turn(following))
        libraries_mirror(&feed->source, &following->target);
    return !feed->source.failed && !following->target.failed;
}

static struct point present_point(const struct following *following, size_t shard)
{
    return (struct point){following->streams.list[shard].taken, following->database, portion_end(&following->portion)};
}

/* Sends the commands between two cuts as one script, which moves a shard on to a place. */
static struct answer send_script(struct following *following, size_t shard, struct cut from, struct cut to,
                                 struct place place)
{
    struct bookmark *bookmark = &following->bookmark;
    bookmark->places[shard] = place;
    return portion_apply(&following->portion, from, to, &following->target, bookmark->text,
                         bookmark_format(bookmark, &following->formatted));
}

static struct place place_at(const struct following *following, size_t shard, struct point point)
{
    struct place place = following->bookmark.places[shard];
    place.offset += (int64_t)(point.taken - following->feeds[shard].taken_before);
    place.database = point.database;
    place.done = 0;
    return place;
}

/* Applies the portion from its beginning up to a point. */
static bool apply_at_once(struct following *following, size_t shard, struct point end)
{
    struct answer answer =
        send_script(following, shard, (struct cut){.at = 0}, end.cut, place_at(following, shard, end));
    following->feeds[shard].taken_before = end.taken;
    return take_outcome(following, answer, (const char *)following->formatted.bytes);
}

/* Applies the one command or transaction behind a cut, in as many scripts as the target's limits demand. */
static bool apply_in_steps(struct following *following, size_t shard, struct cut from)
{
    struct point end = present_point(following, shard);
    struct place within = following->bookmark.places[shard], behind = place_at(following, shard, end);
    from = portion_cut(&following->portion, from, SIZE_MAX, within.done);
    following->feeds[shard].taken_before = end.taken;
    for (size_t bytes_max = SCRIPT_BYTES;;) {
        struct cut to = portion_cut(&following->portion, from, bytes_max, INT64_MAX);
        within.done = to.pieces;
        struct answer answer = send_script(following, shard, from, to, to.at < end.cut.at ? within : behind);
        if (to.pieces - from.pieces > 1 && portion_was_too_much(answer)) {
            bytes_max = (to.at - from.at) / 2;
            continue;
        }
        if (!take_outcome(following, answer, (const char *)following->formatted.bytes))
            return false;
        if (to.at == end.cut.at)
            return true;
        from = to;
        remotes_keep_alive(following->streams);
    }
}

/* last: where the portion's last command or transaction begins. Only that one can make it large. */
static bool apply_portion(struct following *following, size_t shard, struct point last, bool is_careful)
{
    if (!is_careful && following->portion.arguments.size <= SCRIPT_BYTES)
        return apply_at_once(following, shard, present_point(following, shard));
    return (is_careful || apply_at_once(following, shard, last)) && apply_in_steps(following, shard, last.cut);
}

/* Applies the commands that have come. Returns false after an error. Many commands may be too much work together. So if
 * they are refused, they are tried one by one, which also finds the one to blame. */
static bool take_portion(struct following *following, size_t shard)
{
    struct remote *stream = &following->streams.list[shard];
    struct feed *feed = &following->feeds[shard];
    const struct place begin = following->bookmark.places[shard];
    bool is_careful = begin.offset < feed->careful_until || begin.done != 0;
    struct point last;
    following->database = begin.database;
    do {
        last = present_point(following, shard);
        do
            take_command(following, stream);
        while (following->is_in_transaction && !stream->failed);
    } while (!is_careful && stream->taken - feed->taken_before < PORTION_BYTES && remote_has_input(stream, 0));
    int64_t size = (int64_t)(stream->taken - feed->taken_before);
    bool is_idle = following->portion.arguments.size == 0 && !following->changes_libraries;
    if (!stream->failed && mirror_libraries(following, feed) && apply_portion(following, shard, last, is_careful)) {
        if (!is_idle || feed->idle_since == INT64_MAX)
            feed->idle_since = is_idle ? begin.offset : INT64_MAX;
        portion_clear(&following->portion);
        return true;
    }
    if (is_careful || error_is(following->err, &NETWORK_ERROR) || bookmark_is(&following->bookmark, "failed"))
        return false;
    feed->careful_until = begin.offset + size;
    return error_raise(following->err, &NETWORK_ERROR, "A portion of commands was refused");
}

/* ---- Following ---- */

static bool refuse_layout(struct following *following)
{
    const char *source = following->plan->source.name, *target = following->target.name;
    if (following->bookmark.count == 1)
        return error_raise(following->err, &SERVER_ERROR,
                           "%s follows one server, but %s has several shards. Go on with --one-shard, or begin again "
                           "with --follow --replace",
                           target, source);
    return error_raise(following->err, &SERVER_ERROR,
                       "Slots of %s have moved since %s began to follow it. Begin again with --follow --replace",
                       source, target);
}

/* Checks that the streams still lead to the right servers. A primary that was replaced may well go on answering.
 * must_know: otherwise the following goes on if nobody can be asked. */
static bool check_shards(struct following *following, bool must_know)
{
    struct shards *shards = &following->shards;
    if (shards->topology == TOPOLOGY_LONE)
        return true;
    if (!shards_find(shards, following->err))
        return !must_know && error_is(following->err, &NETWORK_ERROR);
    if (shards->layout != following->bookmark.layout)
        return refuse_layout(following);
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
        report_line("Warning: %s counts the mover for min-replicas-to-write. Raise that by 1 while it is followed",
                    name);
        following->has_warned = true;
    }
    if (text_is(remote_info_value(info, "master_failover_state"), "waiting-for-sync") &&
        remote_info_number(info, "connected_slaves") == 1)
        report_line("Warning: %s holds back all writes for a FAILOVER, but has no replica. Send it FAILOVER ABORT",
                    name);
}

/* Asks a shard how far it is, and adds what the target lacks to *lag. */
static bool look_at_shard(struct following *following, size_t shard, int64_t *lag)
{
    struct feed *feed = &following->feeds[shard];
    fetch_acknowledge(&following->streams.list[shard]);
    remote_say(&feed->source, "INFO");
    struct text info = remote_expect(&feed->source).text;
    if (feed->source.failed)
        return false;
    int64_t behind = remote_info_number(info, "master_repl_offset") - following->bookmark.places[shard].offset;
    *lag += behind > 0 ? behind : 0;
    warn(following, feed->source.name, info);
    if (behind <= 0 &&
        remote_info_number(info, "shutdown_in_milliseconds") >= 0) /* it would wait for our acknowledgement */
        return error_raise(following->err, &NETWORK_ERROR, "%s shuts down, and the target has all its writes",
                           feed->source.name);
    if (text_is(remote_info_value(info, "master_link_status"), "down"))
        return error_raise(following->err, &NETWORK_ERROR, "%s has lost the link to its primary", feed->source.name);
    return true;
}

static bool look_around(struct following *following)
{
    int64_t offset = 0, lag = 0;
    if (!check_shards(following, false))
        return false;
    for (size_t i = 0; i < following->streams.count; i++) {
        if (!look_at_shard(following, i, &lag))
            return false;
        offset += following->bookmark.places[i].offset;
    }
    report_progress("Following offset=%" PRId64 " lag_bytes=%" PRId64, offset, lag);
    return check_turn(following); /* so that a switch is noticed while the source is quiet */
}

static bool serve_shard(struct following *following, size_t shard)
{
    struct remote *stream = &following->streams.list[shard];
    struct feed *feed = &following->feeds[shard];
    if (!remote_has_input(stream, following->streams.count == 1 ? LOOK_MS : 0))
        return !stream->failed &&
               (clock_now_us() - feed->heard_us <= SILENCE_US ||
                error_raise(following->err, &NETWORK_ERROR, "%s has been silent for a minute", stream->name));
    bool good = take_portion(following, shard);
    feed->heard_us = clock_now_us();
    return good;
}

static bool has_caught_up(const struct following *following)
{
    for (size_t i = 0; i < following->streams.count; i++)
        if (following->bookmark.places[i].offset < following->feeds[i].last)
            return false;
    return true;
}

/* Applies commands until each shard is at its last offset. Returns false after an error. */
static bool catch_up(struct following *following)
{
    for (int64_t looked_us = 0; !has_caught_up(following);) {
        if (clock_now_us() - looked_us >= INT64_C(1000) * LOOK_MS) {
            if (!look_around(following))
                return false;
            looked_us = clock_now_us();
        }
        if (following->streams.count > 1)
            remotes_await_input(following->streams, LOOK_MS);
        for (size_t i = 0; i < following->streams.count; i++)
            if (!serve_shard(following, i))
                return false;
    }
    return true;
}

/* ---- Switching ---- */

/* Leads a connection from a replica to its primary, if that takes the same login. Only the primary knows the last
 * write, and only its count of changes leaves out expiries. */
static void climb_to_primary(struct remote *source, struct client_settings settings)
{
    for (int hops = 0; hops < HOPS_MAX; hops++) {
        struct remote primary;
        struct mailraft_error err;
        remote_say(source, "INFO replication");
        struct text info = remote_expect(source).text;
        if (!remote_read_address(remote_info_value(info, "master_host"), remote_info_value(info, "master_port"),
                                 &settings.address))
            return;
        remote_open(&primary, &settings, &err);
        remote_say(&primary, "INFO replication");
        struct text history = remote_info_value(remote_expect(&primary).text, "master_replid");
        if (primary.failed || !text_equals(history, remote_info_value(info, "master_replid"))) {
            report_line("Warning: %s is a replica, and only its own writes and expiries are seen, because %s",
                        source->name, primary.failed ? err.message : "its primary has another history");
            remote_close(&primary);
            return;
        }
        primary.err = source->err;
        remote_close(source);
        *source = primary;
    }
}

/* Asks for the count of changes, and for a number that grows with each save. Redis 6 has only the time of that. */
static bool count_changes(struct remote *source, int64_t *changes, int64_t *saves)
{
    remote_say(source, "INFO persistence");
    struct text info = remote_expect(source).text;
    *changes = remote_info_number(info, "rdb_changes_since_last_save");
    *saves = remote_info_number(info, "rdb_saves") + remote_info_number(info, "rdb_last_save_time");
    return !source->failed;
}

/* Checks that no client has written to the source since stays_quiet() began. Expiries do not count there. A save resets
 * the source's count, and could hide a write, so the switch then begins again. */
static bool is_quiet(struct following *following)
{
    for (struct feed *feed = following->feeds; feed < following->feeds + following->streams.count; feed++) {
        int64_t changes, saves;
        if (!count_changes(&feed->source, &changes, &saves))
            return false;
        if (changes > feed->changes)
            return error_raise(following->err, &SERVER_ERROR, "Clients still write to %s. Stop them, and switch then",
                               feed->source.name);
        if (changes != feed->changes || saves != feed->saves) {
            following->has_changes = false;
            following->has_begun = true;
            return error_raise(following->err, &NETWORK_ERROR, "%s has saved its data meanwhile", feed->source.name);
        }
    }
    return true;
}

static bool stays_quiet(struct following *following)
{
    for (struct feed *feed = following->feeds; feed < following->feeds + following->streams.count; feed++) {
        count_changes(&feed->source, &feed->changes, &feed->saves);
        feed->last = remote_info(&feed->source, "replication", "master_repl_offset:");
        if (feed->source.failed)
            return false;
        if (feed->last < 0)
            return error_raise(following->err, &SERVER_ERROR, "%s does not name its offset in INFO", feed->source.name);
    }
    following->has_changes = true;
    nanosleep(&(struct timespec){.tv_nsec = QUIET_NS}, NULL);
    return is_quiet(following);
}

static bool prepare_switch(struct following *following)
{
    bool is_old = true;
    for (size_t i = 0; i < following->streams.count; i++) {
        struct remote *source = &following->feeds[i].source;
        climb_to_primary(source, following->shards.list[i].server);
        remote_say(source, "HTTL"); /* the error shows whether the command is known */
        is_old &= text_begins(remote_take(source).text, "ERR unknown command");
        if (source->failed)
            return false;
    }
    following->is_source_old = is_old;
    return following->has_changes || stays_quiet(following);
}

/* Sets the bookmark to "switching". The first mover may still move it on for expiries, so it is read again at the last
 * moment. */
static bool take_over(struct following *following)
{
    struct bookmark *bookmark = &following->bookmark;
    bookmark_read(bookmark, &following->target);
    if (following->target.failed)
        return false;
    if (bookmark->count != following->streams.count || !has_caught_up(following) ||
        bookmark_is_within_command(bookmark))
        return lose_turn(following);
    return commit(following, "switching");
}

static bool release(struct following *following)
{
    struct remote *target = &following->target;
    following->has_begun = following->has_switched = true;
    holding_release(target, !following->is_source_old);
    remote_say(target, "SELECT 0");
    remote_say(target, "DEL " BOOKMARK_KEY);
    remote_expect(target);
    remote_expect(target);
    return !target->failed;
}

static bool end_switch(struct following *following)
{
    if (!release(following))
        return false;
    if (following->plan->lacks_source)
        report_line("Switched without the source: the keys of %s expire again", following->target.name);
    else
        report_line("Switched: %s has all writes of %s, and its keys expire again", following->target.name,
                    following->plan->source.name);
    return true;
}

/* Ends the following where it stands. A target that shows no moment of the source needs --incomplete. */
static bool switch_without_source(struct following *following)
{
    const struct bookmark *bookmark = &following->bookmark;
    const char *name = following->target.name, *lack = NULL;
    if (bookmark_is(bookmark, ""))
        return error_raise(following->err, &SERVER_ERROR, "%s follows no source, so it holds no expiries", name);
    if (bookmark->count == 0)
        lack = bookmark_is(bookmark, "failed") ? "differs from its source, because a command or a copy has failed"
                                               : "has only a part of the first copy";
    else if (bookmark_is_within_command(bookmark))
        lack = "has only a part of the last command or transaction";
    if (lack != NULL && !following->plan->takes_incomplete)
        return error_raise(following->err, &SERVER_ERROR, "%s %s. Add --incomplete to use it as it is", name, lack);
    if (!commit(following, "switching"))
        return false;
    if (lack != NULL)
        report_line("%s %s", name, lack);
    for (size_t i = 0; i < bookmark->count; i++)
        report_line("%s has the writes up to replication_id=%s offset=%" PRId64 ". Any later ones are lost", name,
                    bookmark->places[i].history, bookmark->places[i].offset);
    return end_switch(following);
}

/* ---- Beginning ---- */

/* --replace counts only at the start. Later, the source may be one that has lost its data. */
static bool may_empty(const struct following *following)
{
    if (following->plan->task == TASK_SWITCH)
        return false;
    return following->has_begun ? text_begins(text_from(following->bookmark.text), following->copying)
                                : following->plan->conflict == CONFLICT_REPLACE;
}

static bool may_copy(struct following *following)
{
    struct remote *target = &following->target;
    bool has_bookmark = !bookmark_is(&following->bookmark, "");
    if (following->plan->task == TASK_SWITCH)
        return error_raise(following->err, &SERVER_ERROR, "%s does not follow %s up to now. Run --follow first%s",
                           target->name, following->plan->source.name,
                           has_bookmark ? ". If the source has lost its data, add --without-source" : "");
    if (has_bookmark)
        return may_empty(following) ||
               error_raise(following->err, &SERVER_ERROR,
                           "%s cannot go on, because its copy is not complete, a command has failed, or the source no "
                           "longer has the writes since then. --replace empties the target, and copies all data again. "
                           "--switch --without-source keeps what it has",
                           target->name);
    bool is_empty = !choice_takes_libraries(following->plan) || !libraries_exist(target);
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        is_empty &= !choice_fills_database(following->plan, database) || !fetch_select(target, database);
    return !target->failed &&
           (is_empty || error_raise(following->err, &SERVER_ERROR,
                                    "--follow needs an empty target, but %s has keys or functions", target->name));
}

/* The keys of a copy do not check the bookmark. So if another mover has taken over meanwhile, they may have replaced
 * newer values, and neither mover may go on. */
static bool end_copy(struct following *following)
{
    struct remote *target = &following->target;
    bool is_ours = is_our_turn(following);
    if (target->failed || is_ours)
        return !target->failed && commit(following, bookmark_format(&following->bookmark, &following->formatted));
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
    struct bookmark *bookmark = &following->bookmark;
    struct spool spool;
    char text[sizeof following->copying + 24];
    bookmark->count = following->shards.count;
    bookmark->layout = following->shards.layout;
    bookmark->choice = choice_checksum(following->plan);
    bookmark->places = memory_resize(bookmark->places, bookmark->count * sizeof *bookmark->places);
    remotes_close(following->streams);
    bool good = fetch_streams(&following->shards, following->streams, bookmark->places, &spool, following->err);
    if (!bookmark_is(bookmark, ""))
        portion_add_flush(&following->portion, following->plan->databases);
    snprintf(text, sizeof text, "%s%" PRId64, following->copying, clock_now_us());
    good = good && copy_check(following->plan, &spool, following->err) && commit(following, text) &&
           remove_libraries(following) && copy_all(following->plan, &spool, &following->target, holding_date) &&
           end_copy(following);
    spool_close(&spool);
    following->has_had_position |= good;
    return good;
}

/* A replica that has become the primary shares the old history only up to an offset. The old primary may have sent us
 * more, such as its pings and the Sentinels' greetings. If that has changed nothing, the place goes back. */
static bool step_back(struct feed *feed, struct place *place)
{
    remote_say(&feed->source, "INFO replication");
    struct text info = remote_expect(&feed->source).text;
    int64_t shared = remote_info_number(info, "second_repl_offset") - 1;
    if (text_equals_string(remote_info_value(info, "master_replid2"), place->history) && feed->idle_since <= shared &&
        shared < place->offset && place->done == 0)
        place->offset = shared;
    return !feed->source.failed;
}

/* Joins the stream of each shard at the bookmark, or copies all data. */
static bool join(struct following *following)
{
    struct bookmark *bookmark = &following->bookmark;
    bool fits = bookmark->count == following->shards.count && bookmark->layout == following->shards.layout;
    if (bookmark->count > 0 && !fits && !may_empty(following))
        return refuse_layout(following);
    for (size_t i = 0; i < following->streams.count && fits; i++) {
        struct remote *stream = &following->streams.list[i];
        if (!step_back(&following->feeds[i], &bookmark->places[i]))
            return false;
        remote_open(stream, &following->shards.list[i].server, following->err);
        fits = fetch_continue(stream, &bookmark->places[i]);
        if (stream->failed)
            return false;
    }
    following->has_begun |= fits;
    if (!fits && !(may_copy(following) && copy_anew(following)))
        return false;
    for (size_t i = 0; i < following->streams.count; i++) {
        following->feeds[i].taken_before = following->streams.list[i].taken;
        following->feeds[i].heard_us = clock_now_us();
    }
    return true;
}

static void make_feeds(struct following *following, size_t count)
{
    memory_free(following->feeds);
    memory_free(following->streams.list);
    following->feeds = memory_new(count * sizeof *following->feeds);
    following->streams = (struct remotes){memory_new(count * sizeof *following->streams.list), count};
    following->has_changes = false;
    for (size_t i = 0; i < count; i++)
        following->feeds[i].last = following->feeds[i].idle_since = INT64_MAX;
}

static bool open_sources(struct following *following)
{
    struct shards *shards = &following->shards;
    if (!shards_find(shards, following->err))
        return following->plan->task == TASK_SWITCH && !bookmark_is(&following->bookmark, "") &&
               error_is(following->err, &NETWORK_ERROR) && following->err->os_errno != EACCES &&
               following->err->os_errno != EBUSY &&
               error_prefix(following->err, "Couldn't switch. If the source is gone for good, add --without-source");
    if (shards->count != following->streams.count)
        make_feeds(following, shards->count);
    for (size_t i = 0; i < shards->count; i++) {
        struct client_settings settings = shards->list[i].server;
        if (shards->topology != TOPOLOGY_LONE)
            settings.timeout_s = FAILOVER_S;
        remote_open(&following->feeds[i].source, &settings, following->err);
        if (following->feeds[i].source.failed)
            return false;
    }
    return true;
}

static bool open_target(struct following *following)
{
    remote_open(&following->target, &following->plan->target.server, following->err);
    struct bookmark found = {.count = 0};
    bookmark_read(&found, &following->target);
    if (following->target.failed) {
        bookmark_fini(&found);
        return !error_is(following->err, &NETWORK_ERROR) &&
               error_prefix(following->err, "Couldn't read the key " BOOKMARK_KEY ", which following needs");
    }
    for (size_t i = 0; i < following->streams.count; i++)
        if (!bookmark_is(&found, following->bookmark.text)) /* we do not know what another mover has applied */
            following->feeds[i].idle_since = INT64_MAX;
    bookmark_fini(&following->bookmark);
    following->bookmark = found;
    following->has_had_position |= found.count > 0;
    return true;
}

/* Goes on from the bookmark, until the end or an error. */
static bool attempt(struct following *following)
{
    const struct plan *plan = following->plan;
    const struct bookmark *bookmark = &following->bookmark;
    if (!open_target(following))
        return false;
    bool is_switching = bookmark_is(bookmark, "switching"), is_gone = bookmark_is(bookmark, "");
    if (plan->task == TASK_SWITCH && (is_switching || (is_gone && following->has_switched)))
        return end_switch(following);
    if (plan->lacks_source)
        return switch_without_source(following);
    if (plan->task == TASK_FOLLOW && (is_switching || (is_gone && following->has_had_position))) {
        report_line("The following has ended, because --switch has taken over, or the target was emptied");
        return true;
    }
    /* Another choice of keys would lose writes, or apply them to keys that were never copied. */
    if (bookmark->count > 0 && bookmark->choice != choice_checksum(plan))
        return error_raise(following->err, &SERVER_ERROR,
                           "%s follows with another --db or --match, or --exclude. Give the same ones",
                           following->target.name);
    if (!open_sources(following))
        return false;
    if (plan->task == TASK_FOLLOW)
        return join(following) && catch_up(following);
    return prepare_switch(following) && join(following) && catch_up(following) && check_shards(following, true) &&
           is_quiet(following) && take_over(following) && end_switch(following);
}

static void end_attempt(struct following *following)
{
    remotes_close(following->streams);
    for (size_t i = 0; i < following->streams.count; i++)
        remote_close(&following->feeds[i].source);
    remote_close(&following->target);
    portion_fini(&following->portion);
    words_fini(&following->words);
    following->is_in_transaction = following->changes_libraries = false;
}

bool follow(const struct plan *plan, struct mailraft_error *err)
{
    struct following following = {.plan = plan, .err = err, .shards = {plan, &plan->source, .count = 0}};
    bool good;
    snprintf(following.copying, sizeof following.copying, "copying:%d-%" PRId64 ":", (int)getpid(), clock_wall_us());
    for (;;) {
        good = attempt(&following);
        end_attempt(&following);
        if (good || !error_is(err, &NETWORK_ERROR) || (!following.has_begun && err->os_errno != EBUSY))
            break;
        report_progress("%s; trying again", err->message);
        nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    }
    memory_free(following.feeds);
    memory_free(following.streams.list);
    shards_fini(&following.shards);
    bookmark_fini(&following.bookmark);
    buffer_fini(&following.formatted);
    return good;
}
