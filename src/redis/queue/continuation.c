#include "redis/queue/continuation.h"

#include <assert.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "raft/requests/shortcut.h"
#include "redis/queue/hooks.h"
#include "redis/queue/queue.h"
#include "resp/resp.h"
#include "store/users/user_bulletin.h"

struct mailraft_buffer *session_reply(struct session *session)
{
    assert(session->is_acting);
    return &session->reply;
}

static int protocol_of(const struct session *session)
{
    const struct exchange *exchange = session->current;
    return exchange != NULL && exchange->protocol != 0 ? exchange->protocol : session->protocol;
}

bool session_is_resp3(const struct session *session)
{
    return protocol_of(session) == 3;
}

static void await(struct session *session, enum exchange_needs needs, struct continuation then)
{
    struct exchange *exchange = queue_current(session);
    exchange->then = then;
    exchange->protocol = protocol_of(session);
    queue_await(exchange, needs);
}

void session_put_request(const struct session *session, enum store_op op, const struct text *arguments, size_t count,
                         struct mailraft_buffer *bytes)
{
    struct store_request request;
    buffer_clear(bytes);
    store_request_begin(&request, bytes, session_is_resp3(session) ? STORE_RESP3 : 0);
    request.database = op == STORE_STATE ? 0 : session->database; /* STORE_STATE is about all databases */
    store_request_ops(&request);
    store_request_op(&request, op, arguments, count);
}

bool session_read_now(struct session *session, enum store_op op, const struct text *arguments, size_t count)
{
    struct sessions *sessions = session->sessions;
    bool is_next = STAILQ_EMPTY(&session->queue.exchanges) && queue_may_ask(session);
    if (sessions->status.lease_us == 0 || !is_next)
        return false;
    if (session->outcomes.answer_bytes > ANSWER_SMALL)
        return false;
    session_put_request(session, op, arguments, count, &sessions->query);
    if (sessions->is_stamping)
        sessions->hooks->stamp(sessions, session->login->account, &sessions->query);
    if (!shortcut_read(sessions->settings.shortcut, &sessions->query, &session->reply))
        return false;
    sessions->requests_by_path[PATH_LEASE]++;
    if (session->reply.size > ANSWER_SMALL)
        session->outcomes.answer_bytes = session->reply.size;
    if (!stale_answer_take(&(struct text){session->reply.bytes, session->reply.size}) &&
        queue_admit(session, session->reply.size))
        return true;
    buffer_clear(&session->reply);
    return false;
}

size_t session_prefetch(struct session *session, const uint8_t *bytes, size_t size)
{
    const struct sessions_settings *settings = &session->sessions->settings;
    struct text keys[MAILRAFT_PREFETCH_MAX];
    size_t count = MAILRAFT_PREFETCH_MAX, used = resp_peek(bytes, size, keys, &count);
    if (count > 1 && settings->store != NULL && shortcut_borrow(settings->shortcut)) {
        store_prefetch(settings->store, session->database, keys, count);
        shortcut_give_back(settings->shortcut);
    }
    return used;
}

void session_ask_store(struct session *session, enum store_op op, const struct text *arguments, size_t count,
                       finish_function *finish, void (*drop)(void *context), void *context)
{
    struct exchange *exchange = queue_current(session);
    session_put_request(session, op, arguments, count, &exchange->bytes);
    exchange->has_script = store_op_is_script(op);
    exchange->is_inquiry = false;
    exchange->may_join = finish == NULL && store_op_may_join(op);
    exchange->is_once = store_op_kills(op);
    await(session, store_op_is_read(op) ? NEEDS_QUERY : NEEDS_COMMAND,
          (struct continuation){.finish = finish, .drop = drop, .context = context});
}

void session_try_store(struct session *session, enum store_op op, const struct text *arguments, size_t count,
                       finish_function *finish, void (*drop)(void *context), void *context)
{
    session_ask_store(session, op, arguments, count, finish, drop, context);
    session->current->is_try = true;
}

void session_ask_status(struct session *session, finish_function *finish, void (*drop)(void *context), void *context)
{
    struct sessions *sessions = session->sessions;
    await(session, NEEDS_STATUS, (struct continuation){.finish = finish, .drop = drop, .context = context});
    if (sessions->status_asked_us != 0) /* the next status answers all who wait */
        return;
    letter_list_add(&sessions->letters, letter_new(LETTER_STATUS_WANTED));
    sessions->status_asked_us = clock_now_us();
}

void session_ask_replicas(struct session *session, uint64_t least, int64_t until_us, finish_function *finish)
{
    session->wait.least = least;
    await(session, NEEDS_REPLICAS, (struct continuation){.finish = finish});
    queue_wake_at(session->current, until_us);
}

void session_ask_admin(struct session *session, int64_t until_us, finish_function *finish)
{
    await(session, NEEDS_ADMIN, (struct continuation){.finish = finish});
    queue_wake_at(session->current, until_us);
}

void session_await_leader(struct session *session, void (*finish)(struct session *session))
{
    const struct sessions *sessions = session->sessions;
    if (sessions->status.open || sessions->outage.lasts)
        finish(session);
    else
        await(session, NEEDS_LEADER, (struct continuation){.finish_plain = finish});
}

void session_await_time(struct session *session, int64_t until_us, void (*finish)(struct session *session))
{
    await(session, NEEDS_TIME, (struct continuation){.finish_plain = finish});
    queue_wake_at(session->current, until_us);
}

void session_await_turn(struct session *session, void (*finish)(struct session *session))
{
    await(session, NEEDS_TURN, (struct continuation){.finish_plain = finish});
}
