#include "redis/finding/outage.h"

#include <inttypes.h>

#include "base/clock.h"
#include "redis/commands/commands.h"
#include "redis/queue/doubt.h"
#include "redis/queue/outcomes.h"
#include "redis/users/accounts.h"
#include "redis/waiting/tracking.h"
#include "resp/reply.h"

static const char *reason_of(const struct sessions *sessions)
{
    return HINDRANCES[sessions->status.hindrance].reason;
}

static void log_begin(const struct sessions *sessions)
{
    if (sessions->startup.lasts || sessions->status.stops || sessions->status.hindrance != HINDRANCE_NONE)
        return;
    log_put(sessions->log, sessions->count > 0 ? LOG_WARN : LOG_INFO,
            "No leader answers: clients must find another node clients=%zu", sessions->count);
}

static void end(struct sessions *sessions)
{
    struct outage *outage = &sessions->outage;
    outage->lasts = outage->has_logged_closing = false;
    if (sessions->startup.lasts)
        return;
    log_info(sessions->log, "A leader answers again lasted_ms=%" PRId64 " clients_closed=%zu",
             (clock_now_us() - outage->began_us) / 1000, outage->closed);
}

void outage_take_status(struct sessions *sessions, const struct status *status)
{
    if (status->hindrance != sessions->status.hindrance && status->hindrance != HINDRANCE_NONE)
        log_put(sessions->log, HINDRANCES[status->hindrance].may_end_soon ? LOG_INFO : LOG_WARN,
                "Clients must find another node: %s", HINDRANCES[status->hindrance].reason);
    if (sessions->status.open && !status->open)
        sessions->outage.answered_us = status->answered_us;
    if (sessions->outage.lasts && sessions->status.view == 0)
        log_begin(sessions);
    if (sessions->outage.lasts && status->open)
        end(sessions);
}

static void send_away(struct session *session, const char *reason)
{
    if (session->is_operator || session->is_sentinel)
        return;
    session->sessions->outage.closed += !session->closing;
    outcomes_end(session, reason);
}

/* Returns why this node cannot serve clients, or NULL if it can. */
static const char *hindrance_of(const struct sessions *sessions)
{
    if (sessions->status.hindrance != HINDRANCE_NONE && sessions->status.hindrance != HINDRANCE_RELOADING)
        return reason_of(sessions);
    if (!sessions->outage.has_had_leader)
        return "no leader has answered this node yet";
    bool is_draining = sessions->drain.phase != DRAIN_NONE && sessions->drain.phase != DRAIN_DONE;
    if (!sessions->outage.lasts || (is_draining && !sessions->outage.refuses)) /* a drain has its own patience */
        return NULL;
    return sessions->status.stops ? "this node stops" : reason_of(sessions);
}

void outage_decide_refusal(struct sessions *sessions)
{
    struct outage *outage = &sessions->outage;
    if (!sessions->settings.refuse_without_leader || sessions->status.view == 0)
        return;
    outage->has_had_leader |= sessions->status.open;
    const char *hindrance = hindrance_of(sessions);
    outage->refuses = hindrance != NULL;
    if (outage->refuses == outage->has_logged_refusal)
        return;
    outage->has_logged_refusal = outage->refuses;
    if (!outage->refuses) {
        log_info(sessions->log, "Accepting clients");
        return;
    }
    log_put(sessions->log, outage->has_had_leader && !sessions->status.stops ? LOG_WARN : LOG_INFO,
            "Refusing clients: %s", hindrance);
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all)
        send_away(session, hindrance);
}

int64_t outage_due_us(const struct sessions *sessions)
{
    const struct outage *outage = &sessions->outage;
    if (sessions->status.open || sessions->ended || sessions->settings.is_portless)
        return CLOCK_NEVER;
    if (sessions->status.excluded && !outage->lasts) /* no leader is going to answer */
        return outage->answered_us;
    return outage->lasts ? outage->checked_us + sessions->settings.client_timeout_us
                         : outage->answered_us + sessions->settings.leader_timeout_us;
}

static void begin(struct sessions *sessions, int64_t now_us)
{
    struct outage *outage = &sessions->outage;
    outage->lasts = true;
    outage->began_us = outage->checked_us = now_us;
    outage->closed = 0;
    if (sessions->status.view != 0) /* before the first status, the line would show a wrong term */
        log_begin(sessions);
    outage_decide_refusal(sessions);
    tracking_invalidate_all(sessions);
    accounts_doubt(sessions);
}

/* Disconnects the clients that have been connected for client_timeout_us. They are the first in the list, because it is
 * in the order of connecting. */
static void close_clients(struct sessions *sessions, int64_t now_us)
{
    struct outage *outage = &sessions->outage;
    outage->checked_us = now_us;
    if (sessions->startup.lasts)
        return;
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        if (session->opened_us + sessions->settings.client_timeout_us > now_us) {
            outage->checked_us = session->opened_us;
            return;
        }
        if (!doubt_lasts(session, now_us))
            send_away(session, reason_of(sessions));
    }
}

void outage_go_on(struct sessions *sessions, int64_t now_us)
{
    if (sessions->outage.lasts)
        close_clients(sessions, now_us);
    else
        begin(sessions, now_us);
}

bool outage_may_abort(const struct session *session, const struct command *command)
{
    bool is_at_operator_port = session->is_operator && !session_is_unix(session);
    if (command != NULL && (command->flags & CMD_NO_AUTH) != 0 &&
        !session->sessions->settings.disconnect_without_leader)
        return false; /* a tool can name itself only after its login */
    return !is_at_operator_port && (command == NULL || !text_begins(text_from(command->name), "raft|"));
}

void outage_put_error(const struct sessions *sessions, struct mailraft_buffer *reply)
{
    reply_put_error(reply, "MASTERDOWN %s", reason_of(sessions));
}

/* rueidis and valkey-go send PING behind UNSUBSCRIBE. They end their program after an error that lacks 'ping'. */
void outage_refuse_ping(const struct sessions *sessions, struct mailraft_buffer *reply)
{
    reply_put_error(reply, "MASTERDOWN %s, so 'ping' fails", reason_of(sessions));
}
