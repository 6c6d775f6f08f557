/* wait.c - WAIT numreplicas timeout: waits until enough other members have the client's last write on disk, and answers
 * with their number.
 *
 * WAIT begins when all earlier requests are answered, because only then is the last write known. It asks the leader,
 * which answers when one more member has the write, or after REPLICAS_HOLD_US. So the newest number is at hand when the
 * time is over. As in Redis, the first number is the answer if WAIT is part of a transaction.
 *
 * WAITAOF numlocal numreplicas timeout does the same. Its first number is always 1, because an answered write is on the
 * disks of a majority. */
#include <string.h>

#include "base/cargo/requests.h"
#include "base/clock.h"
#include "redis/commands/local_commands.h"
#include "resp/number.h"

#define TIMEOUT_MS_MAX (INT64_MAX / 1000000) /* a longer one, of centuries, is the same as none */

/* Reads the timeout. Returns false, with an error in session_reply(), if it is invalid. *wait_us: CLOCK_NEVER for 0. */
static bool read_timeout(struct session *session, struct text text, int64_t *wait_us)
{
    int64_t timeout_ms;
    if (!number_read(text, &timeout_ms)) {
        reply_put_error(session_reply(session), "ERR timeout is not an integer or out of range");
        return false;
    }
    if (timeout_ms < 0) {
        reply_put_error(session_reply(session), "ERR timeout is negative");
        return false;
    }
    *wait_us = timeout_ms > 0 && timeout_ms < TIMEOUT_MS_MAX ? timeout_ms * 1000 : CLOCK_NEVER;
    return true;
}

static void answer(struct session *session)
{
    if (session->wait.waits_for_disks) {
        reply_put_array(session_reply(session), 2);
        reply_put_integer(session_reply(session), 1);
    }
    reply_put_integer(session_reply(session), session->wait.replicas_counted);
}

static void ask(struct session *session);

static void take_count(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    (void)context, (void)size;
    int64_t before = session->wait.replicas_counted, now_us = clock_now_us();
    if (bytes != NULL)
        memcpy(&session->wait.replicas_counted, bytes, sizeof session->wait.replicas_counted);
    if (bytes == NULL || session->wait.replicas_counted >= session->wait.replicas_wanted) {
        answer(session);
        return;
    }
    session->current->has_slept = true;
    int64_t again_us = session->wait.replicas_counted > before ? now_us : session->wait.asked_us + REPLICAS_HOLD_US;
    if (again_us >= session->wait_until_us || now_us >= session->wait_until_us)
        session_await_time(session, session->wait_until_us, answer);
    else if (again_us > now_us)
        session_await_time(session, again_us, ask);
    else
        ask(session);
}

static void ask(struct session *session)
{
    struct wait_state *wait = &session->wait;
    wait->asked_us = clock_now_us();
    uint64_t least = wait->replicas_counted < wait->replicas_wanted ? (uint64_t)wait->replicas_counted + 1 : 0;
    session_ask_replicas(session, least, session->wait_until_us, take_count);
}

static void begin(struct session *session)
{
    session->wait_until_us =
        session->wait.wait_us == CLOCK_NEVER ? CLOCK_NEVER : clock_now_us() + session->wait.wait_us;
    ask(session);
}

void run_wait(struct session *session, const struct text *arguments, size_t count)
{
    int64_t wanted;
    if (!number_read(arguments[count - 2], &wanted)) {
        reply_put_error(session_reply(session), "ERR value is not an integer or out of range");
        return;
    }
    if (!read_timeout(session, arguments[count - 1], &session->wait.wait_us))
        return;
    bool is_in_transaction = session->current != NULL; /* EXEC's, which carries this out */
    if (is_in_transaction)
        session->wait.wait_us = session->sessions->settings.client_timeout_us;
    session->wait.replicas_wanted = is_in_transaction ? 0 : wanted;
    session->wait.replicas_counted = 0;
    session->wait.waits_for_disks = count == 4;
    session_await_turn(session, begin);
}

void run_waitaof(struct session *session, const struct text *arguments, size_t count)
{
    int64_t local, others;
    if (!number_read(arguments[1], &local))
        reply_put_error(session_reply(session), "ERR value is not an integer or out of range");
    else if (local < 0 || local > 1)
        reply_put_error(session_reply(session), "ERR value is out of range, value must between 0 and 1");
    else if (!number_read(arguments[2], &others) || others < 0)
        reply_put_error(session_reply(session), "ERR value is out of range, must be positive");
    else
        run_wait(session, arguments, count);
}
