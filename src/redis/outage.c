#include "redis/outage.h"

#include <inttypes.h>

#include "base/clock.h"
#include "redis/queue.h"
#include "resp/reply.h"

static void log_begin(const struct sessions *sessions)
{
    log_put(sessions->log, sessions->count > 0 ? LOG_WARN : LOG_INFO,
            "No leader answers: clients must find another node clients=%zu", sessions->count);
}

static void end(struct sessions *sessions)
{
    struct outage *outage = &sessions->outage;
    outage->lasts = false;
    log_info(sessions->log, "A leader answers again lasted_ms=%" PRId64 " clients_closed=%zu",
             (clock_now_us() - outage->began_us) / 1000, outage->closed);
}

void outage_take_status(struct sessions *sessions, const struct status *status)
{
    if (sessions->status.open && !status->open)
        sessions->outage.answered_us = status->answered_us;
    if (sessions->outage.lasts && sessions->status.view == 0)
        log_begin(sessions);
    if (sessions->outage.lasts && status->open)
        end(sessions);
}

int64_t outage_due_us(const struct sessions *sessions)
{
    const struct outage *outage = &sessions->outage;
    if (sessions->status.open || sessions->ended)
        return CLOCK_NEVER;
    if (sessions->status.excluded && !outage->lasts) /* no leader is going to answer */
        return outage->answered_us;
    return outage->lasts ? outage->checked_us + sessions->settings.client_timeout_us
                         : outage->answered_us + sessions->settings.leader_timeout_us;
}

static void begin(struct sessions *sessions, int64_t now_us)
{
    struct outage *outage = &sessions->outage;
    *outage =
        (struct outage){.lasts = true, .answered_us = outage->answered_us, .began_us = now_us, .checked_us = now_us};
    if (sessions->status.view != 0) /* before the first status, the line would show a wrong term */
        log_begin(sessions);
}

/* Disconnects the clients that have been connected for client_timeout_us. They are the first in the list, because it is
 * in the order of connecting. */
static void close_clients(struct sessions *sessions, int64_t now_us)
{
    struct outage *outage = &sessions->outage;
    outage->checked_us = now_us;
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        if (session->opened_us + sessions->settings.client_timeout_us > now_us) {
            outage->checked_us = session->opened_us;
            return;
        }
        outage->closed += !session->closing;
        queue_end(session, "no leader answers this node");
    }
}

void outage_go_on(struct sessions *sessions, int64_t now_us)
{
    if (sessions->outage.lasts)
        close_clients(sessions, now_us);
    else
        begin(sessions, now_us);
}

void outage_put_error(struct mailraft_buffer *reply)
{
    reply_put_error(reply, "MASTERDOWN no leader answers this node");
}
