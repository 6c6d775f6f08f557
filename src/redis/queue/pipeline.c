#include "redis/queue/pipeline.h"

#include "redis/queue/identity.h"
#include "redis/queue/local_reads.h"
#include "store/feature.h"

#define LOGGED_REACH 16 /* a query is logged if a command follows within this many requests ... */
#define LOGGED_MAX   64 /* ... and fewer than this many are in flight, because all their answers may be large */

#define JOIN_REACH 32 /* a request joins a trial if a script is at most this many requests before or behind it */

#define ANSWER_LARGE ((size_t)1024 * 1024)

/* ---- When a request may leave ---- */

/* Returns whether there is room for the answer to one more request. Once a command is executed, its answer must be kept
 * whatever its size, so this is the only place to hold answers back. */
static bool has_room(const struct session *session, size_t in_flight)
{
    size_t expected = session->outcomes.answer_bytes > session->outcomes.unproven_bytes
                          ? session->outcomes.answer_bytes
                          : session->outcomes.unproven_bytes;
    size_t needed = in_flight * expected + session->queue.kept_bytes;
    return needed < ANSWERS_MAX && needed < session->sessions->connection.load(session->connection).room;
}

/* Returns whether the next request is a SCRIPT KILL whose user the leader checks. It does not wait for
 * the list of users, because the leader sends that only after the script. */
static bool is_kill_next(const struct session *session)
{
    return session->queue.unsent != NULL && session->queue.unsent->is_once &&
           session->sessions->status.feature_level >= FEATURE_USERS;
}

/* Returns whether scripts must travel one at a time. In a pipeline, even those that only read log their answers. */
static bool has_large_answers(const struct session *session)
{
    return session->sessions->status.has_tags && session->outcomes.answer_bytes > ANSWER_LARGE;
}

bool pipeline_may_send(const struct session *session, enum exchange_needs needs, bool is_tried, uint64_t number)
{
    const struct sessions *sessions = session->sessions;
    size_t in_flight = session->pipeline.commands_in_flight + session->pipeline.queries_in_flight;
    if (!sessions->status.open || sessions->ended || sessions->resume_us != 0 || session->choked ||
        (sessions->awaits_users && !is_kill_next(session)))
        return false;
    if (in_flight == 0) /* the first in the queue needs no room, because all kept answers wait for it */
        return session->queue.kept_bytes == 0 || STAILQ_FIRST(&session->queue.exchanges)->number == number ||
               has_room(session, 0);
    if (!has_room(session, in_flight) || is_tried != session->pipeline.has_sent_script)
        return false;
    if (session->pipeline.is_script_alone || (is_tried && has_large_answers(session)))
        return false;
    if (session->pipeline.flight_view != sessions->status.view || number < session->pipeline.sent_number)
        return false;                                                          /* the two rules for routes */
    return needs != NEEDS_COMMAND || session->pipeline.queries_in_flight == 0; /* a command must not overtake a query */
}

bool pipeline_fits_stamp(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    return session->pipeline.commands_in_flight + session->pipeline.queries_in_flight == 0 ||
           session->pipeline.flight_stamp == identity_stamp_id(exchange);
}

bool pipeline_fits_path(const struct exchange *exchange)
{
    const struct pipeline_state *pipeline = &exchange->session->pipeline;
    return pipeline->queries_in_flight == 0 || !pipeline->is_local || local_reads_may_take(exchange);
}

/* ---- How it travels ---- */

static bool has_request_at_leader(const struct session *session)
{
    return session->pipeline.commands_in_flight > 0 ||
           (session->pipeline.queries_in_flight > 0 && !session->pipeline.is_local);
}

/* Returns whether the next query has to wait for the commands in flight. It also has to if an earlier query does.
 * Otherwise it could be answered first, from an older state. */
static bool is_behind(const struct session *session)
{
    return session->pipeline.commands_in_flight > 0 ||
           (session->pipeline.queries_in_flight > 0 && session->pipeline.is_query_behind);
}

static bool travels_as_command(const struct exchange *exchange)
{
    return exchange->needs == NEEDS_COMMAND || exchange->is_logged;
}

static bool command_follows(const struct exchange *exchange)
{
    for (int i = 0; i < LOGGED_REACH && exchange != NULL; i++, exchange = STAILQ_NEXT(exchange, in_queue))
        if (exchange->needs == NEEDS_COMMAND)
            return !exchange->has_script;
    return false;
}

/* Returns whether a query may be logged. It is logged only when it is first sent, because a full disk refuses it. The
 * latest answers must have been small, because the answer to a logged query must be kept until the client reads it. */
static bool may_log(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    return exchange->needs == NEEDS_QUERY && exchange->flight == 0 && exchange->then.finish == NULL &&
           session->pipeline.queries_in_flight == 0 && session->pipeline.commands_in_flight < LOGGED_MAX &&
           session->outcomes.answer_bytes > 0 && session->outcomes.answer_bytes <= ANSWER_SMALL;
}

static bool script_follows(const struct exchange *exchange)
{
    for (int i = 0; i <= JOIN_REACH && exchange != NULL; i++, exchange = STAILQ_NEXT(exchange, in_queue))
        if (exchange->has_script)
            return true;
    return false;
}

/* Returns whether a request without a script joins a trial. A trial logs its answer, so the request and the
 * latest answers must be small. */
static bool joins_trial(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    bool is_behind_trial = session->pipeline.commands_in_flight > 0 && session->pipeline.has_sent_script;
    if (!exchange->may_join || exchange->was_dropped ||
        (!is_behind_trial && session->pipeline.commands_in_flight + session->pipeline.queries_in_flight > 0))
        return false;
    if (session->sessions->status.feature_level < FEATURE_ANSWERS || exchange->bytes.size > ANSWER_SMALL ||
        session->outcomes.answer_bytes > ANSWER_SMALL || (exchange->needs != NEEDS_COMMAND && !may_log(exchange)))
        return false;
    return (is_behind_trial && exchange->number <= session->pipeline.script_number + JOIN_REACH) ||
           script_follows(exchange);
}

bool pipeline_is_tried(const struct exchange *exchange)
{
    return exchange->has_script || joins_trial(exchange);
}

/* Decides whether a query is logged. */
static void choose_path(struct exchange *exchange, bool is_tried)
{
    struct session *session = exchange->session;
    bool ends_mixture = session->pipeline.commands_in_flight > 0 && session->pipeline.logged_number > 0 &&
                        exchange->number < session->pipeline.logged_number + LOGGED_REACH;
    if (may_log(exchange) && command_follows(exchange))
        session->pipeline.logged_number = exchange->number;
    exchange->is_logged =
        may_log(exchange) && (is_tried || ends_mixture || session->pipeline.logged_number == exchange->number);
}

/* Returns whether the trial's request that is sent next belongs to a pipeline of such requests. */
static bool is_pipelined(const struct session *session)
{
    const struct exchange *next = session->queue.unsent;
    return session->pipeline.commands_in_flight > 0 ||
           (next != NULL && (next->has_script || next->may_join) && !has_large_answers(session));
}

struct departure pipeline_depart(struct exchange *exchange, bool is_tried)
{
    struct session *session = exchange->session;
    const struct status *status = &session->sessions->status;
    choose_path(exchange, is_tried);
    bool is_command = travels_as_command(exchange), needs_order = is_tried && status->has_tags;
    struct departure departure = {.is_command = is_command,
                                  .is_behind = !is_command && (is_behind(session) || exchange->is_begun),
                                  .is_local =
                                      !is_command && !has_request_at_leader(session) && local_reads_may_take(exchange),
                                  .must_log = needs_order && is_pipelined(session)};
    session->pipeline.is_script_alone = needs_order && !departure.must_log;
    session->pipeline.is_query_behind = departure.is_behind;
    session->pipeline.is_local = departure.is_local;
    session->pipeline.flight_view = status->view;
    session->pipeline.flight_stamp = identity_stamp_id(exchange);
    session->pipeline.sent_number = exchange->number;
    session->pipeline.has_sent_script = is_tried;
    if (exchange->has_script)
        session->pipeline.script_number = exchange->number;
    if (is_command)
        session->pipeline.commands_in_flight++;
    else
        session->pipeline.queries_in_flight++;
    return departure;
}

void pipeline_land(const struct exchange *exchange)
{
    if (travels_as_command(exchange))
        exchange->session->pipeline.commands_in_flight--;
    else
        exchange->session->pipeline.queries_in_flight--;
}

/* ---- Whether it may be sent again ---- */

void pipeline_place(const struct exchange *exchange)
{
    if (exchange->number > exchange->session->pipeline.placed_number)
        exchange->session->pipeline.placed_number = exchange->number;
}

bool pipeline_is_overtaken(const struct exchange *exchange)
{
    return exchange->flight != 0 && exchange->number < exchange->session->pipeline.placed_number;
}

bool pipeline_has_overtaken(const struct exchange *exchange)
{
    const struct exchange *unsent = exchange->session->queue.unsent;
    return unsent != NULL && unsent->number < exchange->number;
}
