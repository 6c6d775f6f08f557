#include "redis/queue/idle.h"

#include <sys/param.h>

#include "base/clock.h"
#include "redis/queue/queue.h"

#define SWEEP_US 1000000

/* Returns whether the connection has carried bytes since the last call, or still has some to send. */
static bool take_traffic(struct session *session)
{
    struct connection_load load = session->sessions->connection.load(session->connection);
    uint64_t before = session->client.swept_bytes;
    session->client.swept_bytes = load.received_bytes + load.given_bytes;
    return session->client.swept_bytes != before || load.output_bytes > 0;
}

static bool may_stay(const struct session *session)
{
    return session->queue.exchange_count > 0 || session->paused || session->closing || session->subscriptions != NULL ||
           session->monitor.login != NULL || (!session->must_log_in && session_is_tool(session));
}

int64_t idle_due_us(const struct sessions *sessions)
{
    return sessions->settings.idle_timeout_s > 0 ? sessions->swept_us + SWEEP_US : CLOCK_NEVER;
}

void idle_sweep(struct sessions *sessions, int64_t now_us)
{
    struct session *session;
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        if (take_traffic(session) || may_stay(session) || session->active_us >= sessions->swept_us) {
            session->client.idle_s = 0;
        } else if (++session->client.idle_s >= sessions->settings.idle_timeout_s) {
            log_debug(sessions->log, "Client %s is closed: it is idle", session->peer);
            queue_dismiss(session);
        }
    }
    sessions->swept_us = now_us;
}

void idle_set_timeout(struct sessions *sessions, int64_t seconds)
{
    struct session *session;
    bool was_counting = sessions->settings.idle_timeout_s > 0;
    sessions->settings.idle_timeout_s = seconds;
    if (was_counting)
        return;
    sessions->swept_us = clock_now_us();
    TAILQ_FOREACH (session, &sessions->all, in_all) {
        take_traffic(session);
        session->client.idle_s =
            (sessions->swept_us - MAX(session->active_us, session->outcomes.answered_us)) / SWEEP_US;
    }
}
