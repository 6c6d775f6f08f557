#include "move/follow.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "data/keyspace.h"
#include "move/copy.h"
#include "move/fetch.h"
#include "move/holding.h"
#include "move/libraries.h"
#include "move/live/left_out.h"
#include "move/live/switching.h"
#include "move/report.h"

#define FAILOVER_S    10           /* a server that another can replace may stay silent only this long */
#define PATIENCE_S    15           /* a switch gives up if its servers fail for so long */
#define RECORDS_BYTES (128 * 1024) /* of a script that leaves out many keys */

/* ---- Leaving out many keys ---- */

/* The caller commits the last of these changes. */
static bool leave_out(struct following *following, uint64_t database, struct text name)
{
    left_out_add(&following->left_out, &following->portion, database, name);
    return following->portion.arguments.size < RECORDS_BYTES || following_commit(following, following->bookmark.text);
}

static bool leave_out_all(struct following *following, const struct names *names)
{
    struct tree_reader reader = {.tree = &names->tree};
    for (size_t i = 0; i < names_count(names); i++) {
        struct item item = tree_read(&reader, i);
        if (!leave_out(following, item.order, item.name))
            return false;
        following_keep_alive(following);
    }
    return true;
}

struct exclusion {
    struct following *following;
    const struct plan *former;
    uint64_t database;
};

static void exclude_page(void *context, const struct text *names, size_t count)
{
    const struct exclusion *exclusion = context;
    struct following *following = exclusion->following;
    for (size_t i = 0; i < count && !following->target.failed; i++)
        if (choice_takes_name(exclusion->former, names[i]) && !choice_takes_name(following->plan, names[i]) &&
            !text_begins(names[i], OWN_PREFIX) && leave_out(following, exclusion->database, names[i]))
            report_key("Left out", &(struct rdb_key){.database = exclusion->database, .name = names[i]});
    following_keep_alive(following);
}

/* Leaves out the keys of each --exclude that was added since the last run. */
static bool exclude_more(struct following *following)
{
    struct bookmark *bookmark = &following->bookmark;
    struct plan former;
    if (!choice_find_wider(following->plan, bookmark->choice, &former))
        return true;
    if (!following_finish_units(following, &former))
        return false;
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        if (choice_fills_database(&former, database) && fetch_select(&following->target, database))
            fetch_names(&following->target, exclude_page, &(struct exclusion){following, &former, database});
    bookmark->choice = choice_checksum(following->plan);
    return following_commit(following, bookmark_format(bookmark, &following->formatted));
}

/* Another choice of keys would lose writes, or apply them to keys that were never copied. A narrower one is safe. */
static bool check_choice(struct following *following)
{
    const struct bookmark *bookmark = &following->bookmark;
    struct plan former;
    return bookmark->count == 0 || bookmark->choice == choice_checksum(following->plan) ||
           choice_find_wider(following->plan, bookmark->choice, &former) ||
           error_raise(following->err, &SERVER_ERROR,
                       "%s was being replicated with different --db, --match or --exclude options. Use the same "
                       "options as before",
                       following->target.name);
}

/* ---- The first copy ---- */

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
        return error_raise(following->err, &SERVER_ERROR, "%s is not an up-to-date replica of %s. Run --follow first%s",
                           target->name, following->plan->source.name,
                           has_bookmark ? ". If the source has lost its data, add --without-source" : "");
    if (has_bookmark)
        return may_empty(following) ||
               error_raise(following->err, &SERVER_ERROR,
                           "Replication to %s cannot resume: its initial copy is incomplete, a command failed, or the "
                           "source's backlog no longer has the missing writes. Use --replace to empty the target and "
                           "copy everything again, or --switch --without-source to keep the target's current data",
                           target->name);
    bool is_empty = !choice_takes_libraries(following->plan) || !libraries_exist(target);
    for (uint64_t database = 0; database < DATABASE_COUNT; database++)
        is_empty &= !choice_fills_database(following->plan, database) || !fetch_select(target, database);
    return !target->failed &&
           (is_empty ||
            error_raise(following->err, &SERVER_ERROR,
                        "--follow needs an empty target, but %s already has keys or functions", target->name));
}

/* The keys of a copy do not check the bookmark. So if another mover has taken over meanwhile, they may have replaced
 * newer values, and neither mover may go on. */
static bool end_copy(struct following *following)
{
    struct remote *target = &following->target;
    bool is_ours = following_has_turn(following);
    if (target->failed || is_ours)
        return !target->failed &&
               following_commit(following, bookmark_format(&following->bookmark, &following->formatted));
    remote_say(target, "SET " BOOKMARK_KEY " failed");
    remote_expect(target);
    return error_raise(
        following->err, &SERVER_ERROR,
        "%s was modified during the copy. Stop all other mailraft-move processes, and start again with --replace",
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
    names_fini(&following->left_out);
    portion_put(&following->portion, 0, (struct text[]){text_from("DEL"), text_from(LEFT_OUT_KEY)}, 2);
    if (!bookmark_is(bookmark, ""))
        portion_add_flush(&following->portion, following->plan->databases);
    snprintf(text, sizeof text, "%s%" PRId64, following->copying, clock_now_us());
    bookmark->evictions = good ? capacity_evictions(&following->target) : (struct evictions){.count = -1};
    good = good && copy_check(following->plan, &spool, following->err) && following_commit(following, text) &&
           remove_libraries(following) && copy_all(following->plan, &spool, &following->target, holding_date);
    if (good)
        bookmark->evictions.moved = spool.moved;
    good = good && leave_out_all(following, &spool.lacking) && end_copy(following);
    spool_close(&spool);
    following->has_had_position |= good;
    following->has_copied |= good;
    return good;
}

/* ---- An attempt ---- */

/* A replica that has become the primary shares the old history only up to an offset. The old primary may have sent us
 * more, such as its pings and the Sentinels' greetings. If that has changed nothing, the place goes back. */
static bool step_back(struct feed *feed, struct place *place)
{
    remote_say(&feed->source, "INFO replication");
    struct text info = remote_expect(&feed->source).text;
    if (feed->first_end <= 0)
        feed->first_end = remote_info_number(info, "master_repl_offset");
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
    bool fits = bookmark_fits(bookmark, following->shards.count, following->shards.layout);
    if (bookmark->count > 0 && !fits && !may_empty(following))
        return following_refuse_layout(following);
    if (fits && bookmark->layout == 0) /* it was written without knowledge of the slots */
        bookmark->layout = following->shards.layout;
    fits &= !following->begins_again;
    following->begins_again = false;
    for (size_t i = 0; i < following->streams.count && fits; i++) {
        struct remote *stream = &following->streams.list[i];
        if (!step_back(&following->feeds[i], &bookmark->places[i]))
            return false;
        shard_open(stream, &following->shards.list[i], 0, following->err);
        fits = fetch_continue(stream, &bookmark->places[i]);
        if (stream->failed)
            return false;
    }
    following->has_begun |= fits;
    if (!fits && !(may_copy(following) && copy_anew(following)))
        return false;
    if (bookmark->evictions.count < 0) { /* the bookmark may be that of version 0.3 */
        bookmark->evictions = capacity_evictions(&following->target);
        bookmark->evictions.moved = UINT32_MAX;
    }
    if (following->target.failed || !exclude_more(following))
        return false;
    for (size_t i = 0; i < following->streams.count; i++)
        following->feeds[i].heard_us = clock_now_us();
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
               error_prefix(following->err, "Couldn't switch. If the source is permanently gone, add --without-source");
    if (shards->count != following->streams.count)
        make_feeds(following, shards->count);
    for (size_t i = 0; i < shards->count; i++) {
        shard_open(&following->feeds[i].source, &shards->list[i], shards->topology != TOPOLOGY_LONE ? FAILOVER_S : 0,
                   following->err);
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
               error_prefix(following->err,
                            "Couldn't read the key " BOOKMARK_KEY ", where --follow stores its replication offset");
    }
    for (size_t i = 0; i < following->streams.count; i++)
        if (!bookmark_is(&found, following->bookmark.text)) /* we do not know what another mover has applied */
            following->feeds[i].idle_since = INT64_MAX;
    bool is_gone = bookmark_is(&found, "");
    struct evictions evictions = following->bookmark.evictions;
    if (following->bookmark.count == 0 || following->has_switched)
        evictions.count = -1;
    bookmark_fini(&following->bookmark);
    following->bookmark = found;
    following->has_had_position |= found.count > 0;
    if (is_gone)
        return capacity_check_evictions(&following->target, &evictions);
    names_fini(&following->left_out);
    left_out_read(&following->left_out, &following->target);
    return !following->target.failed;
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
        return switching_end(following);
    if (plan->lacks_source)
        return switching_without_source(following);
    if (plan->task == TASK_FOLLOW && (is_switching || (is_gone && following->has_had_position))) {
        report_line("Replication has stopped, because --switch has taken over or the target was emptied");
        return true;
    }
    if (!check_choice(following) || !open_sources(following))
        return false;
    if (plan->task == TASK_FOLLOW)
        return join(following) && following_catch_up(following);
    return switching_prepare(following) && join(following) && switching_finish(following);
}

static void end_attempt(struct following *following)
{
    following_report_skipped(following);
    remotes_close(following->streams);
    for (size_t i = 0; i < following->streams.count; i++)
        remote_close(&following->feeds[i].source);
    remote_close(&following->target);
    portion_fini(&following->portion);
    words_fini(&following->words);
    buffer_fini(&following->functions);
    buffer_fini(&following->points);
    following->spoils_target = following->has_lost_turn = false;
}

/* With --replace, a mover copies anew if it cannot pass a command that was there before it started. */
static bool begins_again(struct following *following)
{
    const struct plan *plan = following->plan;
    if (!following->is_stuck || following->has_copied || plan->task != TASK_FOLLOW ||
        plan->conflict != CONFLICT_REPLACE)
        return false;
    report_line("Replication to %s cannot resume from its saved offset, so all data is being copied again",
                following->target.name);
    following->has_begun = false;
    return following->begins_again = true;
}

/* Decides whether another attempt follows a failed one, and waits for it. A follower tries for ever. But somebody waits
 * for a switch, with the application stopped. failing_since_us: 0 at first. */
static bool tries_again(struct following *following, int64_t *failing_since_us)
{
    struct mailraft_error *err = following->err;
    if (!error_is(err, &NETWORK_ERROR))
        return begins_again(following);
    if (!following->has_begun && err->os_errno != EBUSY)
        return false;
    if (*failing_since_us == 0 || following->has_seen_progress || err->os_errno == EBUSY)
        *failing_since_us = clock_now_us();
    if (following->plan->task == TASK_SWITCH && clock_now_us() - *failing_since_us > INT64_C(1000000) * PATIENCE_S)
        return error_prefix(err, "The switch is incomplete after %d seconds of failed attempts. Run --switch again",
                            PATIENCE_S);
    report_progress("%s; trying again", err->message);
    nanosleep(&(struct timespec){.tv_nsec = FOLLOWING_RETRY_NS}, NULL);
    return true;
}

bool move_follow(const struct plan *plan, struct mailraft_error *err)
{
    struct following following = {.plan = plan, .err = err, .shards = {plan, &plan->source, .count = 0}};
    bool good;
    snprintf(following.copying, sizeof following.copying, "copying:%d-%" PRId64 ":", (int)getpid(), clock_wall_us());
    int64_t failing_since_us = 0;
    do {
        following.is_stuck = following.has_seen_progress = false;
        good = attempt(&following);
        end_attempt(&following);
    } while (!good && tries_again(&following, &failing_since_us));
    memory_free(following.feeds);
    memory_free(following.streams.list);
    shards_fini(&following.shards);
    names_fini(&following.left_out);
    bookmark_fini(&following.bookmark);
    buffer_fini(&following.formatted);
    return good;
}
