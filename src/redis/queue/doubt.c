#include "redis/queue/doubt.h"

#include <string.h>

#include "redis/queue/hooks.h"

static bool is_repeatable_by_client(const struct exchange *exchange)
{
    return exchange->only_reads || exchange->is_given_back;
}

/* answer: the exchange's, if it has one. */
static bool may_have_written(const struct exchange *exchange, struct text answer)
{
    if (exchange->has_effect)
        return !exchange->only_reads;
    if (exchange->state == EXCHANGE_ANSWERED)
        return text_begins(answer, "-UNCERTAIN ") ? !is_repeatable_by_client(exchange) : exchange->has_written;
    bool may_run = (exchange->state == EXCHANGE_IN_FLIGHT && exchange->needs == NEEDS_COMMAND) || exchange->is_begun;
    return may_run && !is_repeatable_by_client(exchange);
}

/* first_answer: of the first exchange, whose bytes may not hold it yet. */
static bool is_in_doubt(const struct session *session, const struct text *first_answer)
{
    const struct exchange *exchange;
    STAILQ_FOREACH (exchange, &session->queue.exchanges, in_queue) {
        if (may_have_written(exchange, first_answer != NULL ? *first_answer : text_from_buffer(&exchange->bytes)))
            return true;
        first_answer = NULL;
    }
    return session->doubt.has_written || session->admin.stage != ADMIN_NEW;
}

static bool is_application(const struct session *session, const struct command *command)
{
    return !session->is_sentinel && !session_is_tool(session) && session->sessions->hooks->may_abort(session, command);
}

/* The wait counts from the last sign of progress, which was client_timeout_us before the first call. A session that has
 * begun to wait is not searched again, because each of its exchanges asks. */
bool doubt_lasts(struct session *session, int64_t now_us)
{
    const struct sessions *sessions = session->sessions;
    const struct status *status = &sessions->status;
    if (sessions->settings.doubt_timeout_us == 0 || sessions->drain.phase != DRAIN_NONE || status->stops ||
        status->hindrance != HINDRANCE_NONE)
        return false;
    if (session->doubt.until_us == 0 && session->queue.exchange_count > 0 && session->admin.stage == ADMIN_NEW &&
        is_application(session, NULL) && is_in_doubt(session, NULL))
        session->doubt.until_us = now_us - sessions->settings.client_timeout_us + sessions->settings.doubt_timeout_us;
    return now_us < session->doubt.until_us && session->queue.exchange_count > 0;
}

bool doubt_closes(struct session *session, const struct exchange *first, const struct command *command,
                  struct text answer)
{
    struct sessions *sessions = session->sessions;
    if (session->is_aborted || (!text_begins(answer, "-CLUSTERDOWN ") && !text_begins(answer, "-UNCERTAIN ") &&
                                !text_begins(answer, "-MASTERDOWN ")))
        return false;
    if (sessions->settings.disconnect_without_leader)
        return sessions->hooks->may_abort(session, command);
    if (session->is_abandoned || !is_application(session, command) ||
        is_in_doubt(session, first != NULL ? &answer : NULL))
        return false;
    if (sessions->drain.phase != DRAIN_NONE || sessions->status.stops)
        return true; /* a shutdown is no outage, and needs no warning */
    if (!sessions->outage.has_logged_closing)
        log_warn(sessions->log,
                 "Closing connections whose commands are safe to send again, in place of the error: %.*s",
                 (int)(answer.size - strlen("-\r\n")), (const char *)answer.bytes + 1);
    return sessions->outage.has_logged_closing = true;
}
