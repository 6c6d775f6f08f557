#include "redis/queue/abandoned.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/clock.h"
#include "redis/queue/queue.h"

#define CHECK_US 20000   /* between two checks of the sessions whose clients have hung up */
#define QUIET_US 1000000 /* an outage is logged when no write has been dropped for this long */

void abandoned_init(struct sessions *sessions)
{
    sessions->abandoned = (struct abandoned){.unserved_us = sessions->started_us, .log_us = CLOCK_NEVER};
    TAILQ_INIT(&sessions->abandoned.watched);
}

/* ---- Finding abandoned sessions ---- */

static bool is_on(const struct sessions *sessions)
{
    return sessions->settings.members.count > 1;
}

/* A request also waits for the leader if it is held behind the requests of other sessions. */
static bool awaits_leader(const struct exchange *exchange)
{
    enum hold hold = exchange->session->queue.hold;
    return exchange->state != EXCHANGE_HELD || (hold != HOLD_CHOKED && hold != HOLD_EVICTION);
}

/* Returns when a request arrived, or last had a sign of progress. */
static int64_t progress_us_of(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    int64_t progress_us = session->sessions->flowing_us;
    if (exchange->needs != NEEDS_COMMAND) /* it may wait for this node's own applier */
        progress_us = MAX(progress_us, session->sessions->busy_us);
    return MAX(progress_us, MAX(exchange->arrived_us, session->outcomes.answered_us));
}

/* Returns whether a failover has taken too long for a request's session. It ends when the request is on the new route.
 * The progress of other clients does not end it, because the request may still wait for the old route's outcome. */
static bool is_left_behind(const struct exchange *exchange, int64_t now_us)
{
    struct session *session = exchange->session;
    const struct abandoned *state = &session->sessions->abandoned;
    if (exchange->arrival <= state->rerouted_arrival && session->rerouted_us <= session->outcomes.answered_us)
        session->rerouted_us = state->rerouted_us;
    bool is_resent =
        exchange->state == EXCHANGE_IN_FLIGHT && session->pipeline.flight_view == session->sessions->status.view;
    int64_t took_us = (is_resent ? state->rerouted_us : now_us) - session->rerouted_us;
    return session->rerouted_us > session->outcomes.answered_us && took_us > SERVICE_GAP_US;
}

/* Returns the request behind which the session's next writes wait, or NULL. */
static const struct exchange *oldest_request(const struct session *session)
{
    const struct exchange *exchange;
    STAILQ_FOREACH (exchange, &session->queue.exchanges, in_queue)
        if (exchange->list == &session->sessions->unanswered)
            return exchange;
    return session->line != NULL ? TAILQ_FIRST(&session->sessions->unanswered) : NULL;
}

/* Requests that have timed out keep their room while the leader stalls, so a session may wait behind no request. */
static bool awaits_room_in_vain(const struct session *session, int64_t now_us)
{
    const struct sessions *sessions = session->sessions;
    const struct abandoned *state = &sessions->abandoned;
    if (session->line == NULL)
        return false;
    if (state->timed_out_us > sessions->flowing_us &&
        now_us - state->timed_out_us + sessions->settings.client_timeout_us > SERVICE_GAP_US)
        return true;
    return sessions->status.writes_may_wait && now_us - MAX(state->stalled_us, sessions->flowing_us) > SERVICE_GAP_US;
}

void abandoned_note_time_out(struct sessions *sessions, int64_t now_us)
{
    if (sessions->abandoned.timed_out_us <= sessions->flowing_us)
        sessions->abandoned.timed_out_us = now_us;
}

static bool is_unserved(const struct session *session, int64_t now_us)
{
    const struct sessions *sessions = session->sessions;
    if (!sessions->status.open && now_us - sessions->abandoned.unserved_us > SERVICE_GAP_US)
        return true;
    if (awaits_room_in_vain(session, now_us))
        return true;
    const struct exchange *oldest = oldest_request(session);
    return oldest != NULL && awaits_leader(oldest) &&
           (is_left_behind(oldest, now_us) || now_us - progress_us_of(oldest) > SERVICE_GAP_US);
}

void abandoned_forget(struct session *session)
{
    if (session->is_watched)
        TAILQ_REMOVE(&session->sessions->abandoned.watched, session, in_watched);
    session->is_watched = false;
}

static void abandon(struct session *session)
{
    abandoned_forget(session);
    session->has_hung_up = session->is_abandoned = true;
    queue_flush(session); /* ends a blocking command, which must not be sent again */
    queue_send(session);
}

void abandoned_note_hang_up(struct session *session)
{
    session->has_hung_up = true;
    if (!is_on(session->sessions) || session->is_watched || session->is_abandoned)
        return;
    session->is_watched = true;
    TAILQ_INSERT_TAIL(&session->sessions->abandoned.watched, session, in_watched);
    if (is_unserved(session, clock_now_us()))
        abandon(session);
}

void abandoned_check_connection(struct session *session)
{
    if (!session->is_abandoned &&
        (session->has_hung_up || session->sessions->connection.has_hung_up(session->connection)))
        abandon(session);
}

/* A leader that was heard one heartbeat ago has not been missed yet. */
void abandoned_take_status(struct sessions *sessions, const struct status *status)
{
    struct abandoned *state = &sessions->abandoned;
    if (sessions->status.open && !status->open)
        state->unserved_us = clock_earlier(clock_now_us(), status->answered_us + sessions->settings.heartbeat_us);
    if (status->writes_may_wait && !sessions->status.writes_may_wait)
        state->stalled_us = clock_now_us();
    if (status->view != sessions->status.view) {
        state->rerouted_us = clock_now_us();
        state->rerouted_arrival = sessions->last_arrival;
    }
    if (status->interruptions == sessions->status.interruptions)
        return;
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all)
        abandoned_check_connection(session);
}

int64_t abandoned_due_us(const struct sessions *sessions)
{
    const struct abandoned *state = &sessions->abandoned;
    return clock_earlier(TAILQ_EMPTY(&state->watched) ? CLOCK_NEVER : state->checked_us + CHECK_US, state->log_us);
}

void abandoned_go_on(struct sessions *sessions, int64_t now_us)
{
    struct abandoned *state = &sessions->abandoned;
    state->checked_us = now_us;
    for (struct session *session = TAILQ_FIRST(&state->watched), *next; session != NULL; session = next) {
        next = TAILQ_NEXT(session, in_watched);
        if (is_unserved(session, now_us))
            abandon(session);
    }
    if (now_us < state->log_us)
        return;
    if (sessions->status.open && !sessions->status.writes_may_wait)
        abandoned_log(sessions);
    else
        state->log_us = now_us + QUIET_US;
}

/* ---- Dropping ---- */

/* A write that has come back waits for the later requests in flight, because they decide which error it gets
 * (pipeline.h, "Overtaken"). */
bool abandoned_drops(const struct exchange *exchange)
{
    const struct pipeline_state *pipeline = &exchange->session->pipeline;
    if (!exchange->session->is_abandoned || exchange->needs != NEEDS_COMMAND || exchange->only_reads ||
        exchange->is_begun || exchange->has_effect)
        return false;
    bool is_followed =
        exchange->number < pipeline->sent_number && pipeline->commands_in_flight + pipeline->queries_in_flight > 0;
    return !is_followed && !pipeline_is_overtaken(exchange);
}

void abandoned_drop(struct exchange *exchange)
{
    struct abandoned *state = &exchange->session->sessions->abandoned;
    state->writes++;
    state->unlogged_writes++;
    state->log_us = clock_now_us() + QUIET_US;
    queue_give_up(exchange, false, ABANDONED_REASON);
}

void abandoned_log(struct sessions *sessions)
{
    struct abandoned *state = &sessions->abandoned;
    if (state->unlogged_writes > 0)
        log_warn(sessions->log,
                 "Dropped the writes of clients that disconnected while this node could not serve writes=%" PRIu64,
                 state->unlogged_writes);
    state->unlogged_writes = 0;
    state->log_us = CLOCK_NEVER;
}
