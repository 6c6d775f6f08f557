#include "move/live/switching.h"

#include <inttypes.h>
#include <time.h>

#include "move/copy.h"
#include "move/fetch.h"
#include "move/holding.h"
#include "move/capacity.h"
#include "move/live/left_out.h"
#include "move/report.h"

#define QUIET_NS  500000000 /* before a switch */
#define SALVAGE_S 2         /* before a switch without the source */
#define HOPS_MAX  8         /* from a replica to its primary */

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
            report_line("Warning: %s is a replica, and it could not be checked against its primary for newer writes "
                        "and expirations, because %s",
                        source->name, primary.failed ? err.message : "its primary has a different replication id");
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
            return error_raise(following->err, &SERVER_ERROR,
                               "Clients are still writing to %s. Stop them, then run --switch again",
                               feed->source.name);
        if (changes != feed->changes || saves != feed->saves) {
            following->has_changes = false;
            following->has_begun = following->has_seen_progress = true;
            return error_raise(following->err, &NETWORK_ERROR, "%s saved its data during the switch",
                               feed->source.name);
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
            return error_raise(following->err, &SERVER_ERROR, "%s does not report its replication offset in INFO",
                               feed->source.name);
    }
    following->has_changes = true;
    nanosleep(&(struct timespec){.tv_nsec = QUIET_NS}, NULL);
    return is_quiet(following);
}

bool switching_prepare(struct following *following)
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
    left_out_read(&following->left_out, &following->target);
    if (following->target.failed)
        return false;
    if (bookmark->count != following->streams.count || !following_has_caught_up(following) ||
        bookmark_is_within_command(bookmark))
        return following_lose_turn(following);
    return following_commit(following, "switching");
}

static bool release(struct following *following)
{
    struct remote *target = &following->target;
    following->has_begun = following->has_switched = true;
    holding_release(target, !following->is_source_old);
    remote_say(target, "SELECT 0");
    remote_say(target, "DEL " BOOKMARK_KEY " " LEFT_OUT_KEY);
    remote_expect(target);
    remote_expect(target);
    return !target->failed;
}

bool switching_end(struct following *following)
{
    if (!release(following))
        return false;
    left_out_report(&following->left_out);
    if (following->plan->lacks_source)
        report_line("Switched without the source: key expiry is now enabled on %s", following->target.name);
    else
        report_line("Switched: %s has all writes of %s%s, and key expiry is now enabled", following->target.name,
                    following->plan->source.name,
                    names_count(&following->left_out) > 0 ? " except for the keys that were left out" : "");
    return true;
}

bool switching_without_source(struct following *following)
{
    const struct bookmark *bookmark = &following->bookmark;
    const char *name = following->target.name, *lack = NULL;
    if (bookmark_is(bookmark, ""))
        return error_raise(following->err, &SERVER_ERROR,
                           "%s is not the target of a --follow, so there is nothing to switch", name);
    if (bookmark->count == 0)
        lack = bookmark_is(bookmark, "failed") ? "differs from its source, because a command or a copy failed"
                                               : "has only part of the initial copy";
    else if (bookmark_is_within_command(bookmark))
        lack = "has only part of the last command or transaction";
    else if (!capacity_check_evictions(&following->target, &bookmark->evictions))
        lack = "has evicted keys";
    if (following->target.failed)
        return false;
    if (lack != NULL && !following->plan->takes_incomplete)
        return error_raise(following->err, &SERVER_ERROR, "%s %s. Add --incomplete to use its data anyway", name, lack);
    /* A follower may still be applying the source's last writes. If the bookmark moves on, the switch begins again. */
    following->has_begun = true;
    nanosleep(&(struct timespec){.tv_sec = SALVAGE_S}, NULL);
    if (!following_commit(following, "switching"))
        return false;
    if (lack != NULL)
        report_line("%s %s", name, lack);
    for (size_t i = 0; i < bookmark->count; i++)
        report_line("%s has the writes up to replication_id=%s offset=%" PRId64 ". Any later writes are lost", name,
                    bookmark->places[i].history, bookmark->places[i].offset);
    return switching_end(following);
}

/* Looks for each key of the source, if evictions cannot be counted. This runs only once, because it makes the source
 * save, and then the switch begins again. */
static bool verify(struct following *following)
{
    const struct plan *plan = following->plan;
    struct spool spool;
    if (following->bookmark.evictions.count >= 0 || following->has_verified)
        return true;
    report_line("Checking that every key still exists, because %s does not allow INFO and may have evicted keys",
                following->target.name);
    following->has_verified = fetch_beside(plan, &plan->source, following->streams, &spool, following->err) &&
                              copy_verify(plan, &spool, &following->left_out, &following->target);
    spool_close(&spool);
    return following->has_verified && is_quiet(following);
}

bool switching_finish(struct following *following)
{
    return following_catch_up(following) && following_check_shards(following, true) && is_quiet(following) &&
           verify(following) && following_check_evictions(following) && take_over(following) &&
           switching_end(following);
}
