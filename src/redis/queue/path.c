#include "redis/queue/path.h"

#include "redis/queue/local_reads.h"
#include "redis/queue/pipeline.h"
#include "store/feature.h"

#define LOGGED_REACH 16 /* a query is logged if a command follows within this many requests ... */
#define LOGGED_MAX   64 /* ... and fewer than this many are in flight, because all their answers may be large */

#define JOIN_REACH 32 /* a request joins a trial if a script is at most this many requests before or behind it */

const char *const PATH_NAMES[PATH_COUNT] = {
    [PATH_LEASE] = "lease",   [PATH_LOCAL] = "local",     [PATH_APPLIER] = "applier",
    [PATH_LEADER] = "leader", [PATH_BEHIND] = "behind",   [PATH_LOGGED] = "logged",
    [PATH_JOINED] = "joined", [PATH_COMMAND] = "command", [PATH_TRIAL] = "trial"};

const char *const HOLD_NAMES[HOLD_COUNT] = {[HOLD_NONE] = "none",
                                            [HOLD_DRAIN] = "drain",
                                            [HOLD_ABORTED] = "aborted",
                                            [HOLD_STEP] = "step",
                                            [HOLD_NO_LEADER] = "no_leader",
                                            [HOLD_BACKOFF] = "backoff",
                                            [HOLD_CHOKED] = "choked",
                                            [HOLD_USERS] = "users",
                                            [HOLD_ANSWER_ROOM] = "answer_room",
                                            [HOLD_TRIAL] = "trial",
                                            [HOLD_LONE_SCRIPT] = "lone_script",
                                            [HOLD_OLD_ROUTE] = "old_route",
                                            [HOLD_RETRY] = "retry",
                                            [HOLD_QUERY] = "query",
                                            [HOLD_STAMP] = "stamp",
                                            [HOLD_LOCAL_READ] = "local_read",
                                            [HOLD_SUBSCRIPTION] = "subscription",
                                            [HOLD_APPLICANT] = "applicant",
                                            [HOLD_STRAGGLER] = "straggler",
                                            [HOLD_EVICTION] = "eviction"};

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
    bool is_behind_trial = session->pipeline.commands_in_flight > 0 && path_is_tried(session->pipeline.path);
    if (!exchange->may_join || exchange->was_dropped ||
        (!is_behind_trial && session->pipeline.commands_in_flight + session->pipeline.queries_in_flight > 0))
        return false;
    if (session->sessions->status.feature_level < FEATURE_ANSWERS || exchange->bytes.size > ANSWER_SMALL ||
        session->outcomes.answer_bytes > ANSWER_SMALL || (exchange->needs != NEEDS_COMMAND && !may_log(exchange)))
        return false;
    return (is_behind_trial && exchange->number <= session->pipeline.script_number + JOIN_REACH) ||
           script_follows(exchange);
}

/* Returns whether a command follows a query, or has followed a recent query of the same pipeline. */
static bool is_mixed(const struct exchange *exchange)
{
    const struct pipeline_state *pipeline = &exchange->session->pipeline;
    bool ends_mixture = pipeline->commands_in_flight > 0 && pipeline->logged_number > 0 &&
                        exchange->number < pipeline->logged_number + LOGGED_REACH;
    return ends_mixture || command_follows(exchange);
}

/* A query follows the queries in flight to the leader, and waits for commands if they do. Otherwise it could be
 * answered first, from an older state. The query of a blocking command must see that command, even one in doubt. */
enum request_path path_choose(const struct exchange *exchange)
{
    const struct pipeline_state *pipeline = &exchange->session->pipeline;
    enum request_path ahead = pipeline->queries_in_flight > 0 ? pipeline->path : PATH_LOCAL;
    if (exchange->needs == NEEDS_COMMAND)
        return exchange->has_script || joins_trial(exchange) ? PATH_TRIAL : PATH_COMMAND;
    if (joins_trial(exchange))
        return PATH_JOINED;
    if (may_log(exchange) && is_mixed(exchange))
        return PATH_LOGGED;
    if (pipeline->commands_in_flight > 0 || ahead == PATH_BEHIND || exchange->is_begun)
        return PATH_BEHIND;
    return ahead == PATH_LOCAL && local_reads_may_take(exchange) ? PATH_LOCAL : PATH_LEADER;
}

void path_take(struct exchange *exchange, enum request_path path)
{
    struct pipeline_state *pipeline = &exchange->session->pipeline;
    exchange->path = pipeline->path = path;
    if (path_is_logged_query(path) && command_follows(exchange))
        pipeline->logged_number = exchange->number;
    if (exchange->has_script)
        pipeline->script_number = exchange->number;
}
