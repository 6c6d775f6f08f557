#include "raft/requests/downtime.h"

#include <stdlib.h>

#include "base/clock.h"
#include "raft/server.h"

/* An offset is saved if it has been this far from the saved one for this long. A late heartbeat then costs no sync. */
#define MOVED_US     20000
#define MOVED_FOR_US 200000

#define AGREEMENT_US 250000 /* estimates that differ by more show that a clock is wrong */

/* ---- Our offset ---- */

static void save(struct server *server, struct clock_offset offset)
{
    server->downtime.saved = offset;
    server->downtime.moved_us = 0;
    scribe_save_offset(server->scribe, offset);
}

void downtime_begin(struct server *server, const struct storage_opened *opened)
{
    server->downtime = (struct downtime){.epoch = opened->clock_offset.epoch,
                                         .saved = opened->clock_offset,
                                         .logged_offset_us = opened->wall_offset_index > opened->snapshot.index
                                                                 ? opened->wall_offset_us
                                                                 : opened->snapshot.wall_offset_us};
}

void downtime_watch_clock(struct server *server)
{
    struct downtime *downtime = &server->downtime;
    if (!downtime->has_heard)
        return;
    struct clock_offset offset = {downtime->epoch, clock_wall_us() - cluster_time_now(&server->time, clock_now_us())};
    if (!server->settings.counts_downtime || llabs(offset.us) > WALL_OFFSET_US_MAX)
        offset = (struct clock_offset){0, 0};
    if (llabs(offset.us - downtime->saved.us) < MOVED_US)
        downtime->moved_us = 0;
    else if (downtime->moved_us == 0)
        downtime->moved_us = server->now_us;
    if (offset.epoch != downtime->saved.epoch ||
        (downtime->moved_us != 0 && server->now_us >= downtime->moved_us + MOVED_FOR_US))
        save(server, offset);
}

/* A leader before version 0.5 names no epoch, and may have lost time. */
void downtime_hear(struct server *server)
{
    const struct message *message = server->message;
    raft_term epoch = message->time_epoch != 0 ? message->time_epoch : message->curr_term;
    bool is_new = epoch != server->downtime.epoch;
    cluster_time_hear(&server->time, message->time_us, server->now_us);
    server->downtime.has_heard = true;
    server->downtime.epoch = epoch;
    if (is_new || server->letter->link.channel == CHANNEL_URGENT)
        downtime_watch_clock(server);
}

/* ---- Estimates ---- */

/* Returns the cluster's time at server->now_us by our wall clock, or 0 if that is absurd. */
static int64_t time_by_clock(const struct server *server, int64_t offset_us)
{
    int64_t wall_us = clock_wall_us();
    wall_us -= clock_now_us() - server->now_us;
    return offset_us >= -WALL_OFFSET_US_MAX && offset_us < wall_us ? wall_us - offset_us : 0;
}

void downtime_tell(const struct server *server, struct message *vote)
{
    const struct downtime *downtime = &server->downtime;
    if (!server->settings.counts_downtime || downtime->epoch == 0)
        return;
    vote->time_epoch = downtime->epoch;
    vote->has_heard_time = downtime->has_heard;
    vote->time_us = downtime->has_heard ? cluster_time_now(&server->time, server->now_us)
                                        : time_by_clock(server, downtime->saved.us);
}

static void add_estimate(struct server *server, raft_id id, const struct message *vote)
{
    struct estimates *votes = &server->downtime.votes;
    struct estimate estimate = {id, vote->time_us - server->now_us};
    if (vote->time_us == 0 || vote->time_us > CLUSTER_TIME_MAX / 2 || vote->time_epoch != server->downtime.epoch) {
        votes->missing_id = id;
        return;
    }
    if (vote->has_heard_time && (votes->count.id == 0 || estimate.lead_us < votes->count.lead_us))
        votes->count = estimate;
    if (votes->lowest.id == 0 || estimate.lead_us < votes->lowest.lead_us)
        votes->lowest = estimate;
    if (votes->highest.id == 0 || estimate.lead_us > votes->highest.lead_us)
        votes->highest = estimate;
}

void downtime_begin_round(struct server *server)
{
    server->downtime.votes = (struct estimates){.missing_id = 0};
    downtime_watch_clock(server);
}

void downtime_note_vote(struct server *server)
{
    add_estimate(server, server->message->server_id, server->message);
}

/* ---- The choice ---- */

/* Moves the time forward to an estimate, and never back. */
static void leap(struct server *server, struct estimate estimate, const char *cause)
{
    int64_t time_us = server->now_us + estimate.lead_us;
    int64_t leap_us = time_us - cluster_time_now(&server->time, server->now_us);
    if (leap_us > 0)
        cluster_time_hear(&server->time, time_us, server->now_us);
    log_info(server->log, "Counted the downtime leap_ms=%" PRId64 " cause=\"node %d %s\"",
             leap_us > 0 ? leap_us / 1000 : 0, estimate.id, cause);
}

/* Returns false if time may have been lost. */
static bool count_downtime(struct server *server)
{
    const struct downtime *downtime = &server->downtime;
    const struct estimates *votes = &downtime->votes;
    bool is_sole_voter = quorum_has(server, 1ULL << server->self);
    struct message own = {.time_us = is_sole_voter ? time_by_clock(server, downtime->logged_offset_us) : 0};
    downtime_tell(server, &own);
    add_estimate(server, server->settings.id, &own);
    if (votes->count.id != 0) {
        leap(server, votes->count, "has kept running");
        return true;
    }
    if (votes->missing_id != 0) {
        log_warn(server->log, "Couldn't count the downtime, so keys may expire late unsure=%d", votes->missing_id);
        return false;
    }
    leap(server, votes->lowest, is_sole_voter ? "is the only voter, and trusts its clock" : "has the lowest estimate");
    return !is_sole_voter && votes->highest.lead_us - votes->lowest.lead_us < AGREEMENT_US;
}

void downtime_choose(struct server *server)
{
    struct downtime *downtime = &server->downtime;
    bool is_first = !cluster_time_known(&server->time);
    if (is_first) /* the first leader of all starts the cluster's time */
        cluster_time_hear(&server->time, clock_wall_us(), server->now_us);
    if (!downtime->has_heard && (is_first || !server->settings.counts_downtime || !count_downtime(server)))
        downtime->epoch = server->current_term;
    downtime->has_heard = true;
    downtime_watch_clock(server);
}
