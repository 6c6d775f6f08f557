#include "redis/transactions/deferred.h"

#include "base/buffer.h"
#include "base/memory.h"
#include "redis/configuring/config_commands.h"
#include "redis/users/acl.h"
#include "redis/commands/local_commands.h"
#include "redis/queue/queue.h"
#include "redis/users/acl_change.h"
#include "redis/waiting/tracking.h"

#define NO_ANSWER "+OK\r\n" /* CLIENT REPLY may have none, but the array needs one */

struct deferred_command {
    STAILQ_ENTRY(deferred_command) in_list;
    const struct command *command;
    struct text_list *words;
    size_t position;
    bool has_op; /* the store has answered it */
};

struct deferred {
    STAILQ_HEAD(, deferred_command) list; /* those that have no answer yet */
    bool changes_users;                   /* the transaction does, and this node has yet to learn the result */
    bool needs_all_users;                 /* a command behind such a change may show them, or log in */
    struct default_login default_login;   /* after the changes so far */
    struct mailraft_buffer result, answer;
    struct text rest;          /* of the result ... */
    size_t position;           /* ... which begins with this reply */
    struct continuation inner; /* of the first command, if it waits for something; otherwise zeros */
};

struct deferred *deferred_new(void)
{
    struct deferred *deferred = memory_new(sizeof *deferred);
    STAILQ_INIT(&deferred->list);
    return deferred;
}

static void drop_first(struct deferred *deferred)
{
    struct deferred_command *first = STAILQ_FIRST(&deferred->list);
    STAILQ_REMOVE_HEAD(&deferred->list, in_list);
    memory_free(first->words);
    memory_free(first);
}

void deferred_free(void *context)
{
    struct deferred *deferred = context;
    if (deferred == NULL)
        return;
    if (deferred->inner.drop != NULL)
        deferred->inner.drop(deferred->inner.context);
    while (!STAILQ_EMPTY(&deferred->list))
        drop_first(deferred);
    buffer_fini(&deferred->result);
    buffer_fini(&deferred->answer);
    memory_free(deferred);
}

void deferred_add(struct deferred *deferred, struct session *session, const struct command *command,
                  const struct text *words, size_t count, size_t position, struct store_request *request)
{
    struct deferred_command *added = memory_new(sizeof *added);
    *added = (struct deferred_command){.command = command, .words = text_list_copy(words, count), .position = position};
    STAILQ_INSERT_TAIL(&deferred->list, added, in_list);
    if (command->run == run_acl_change)
        deferred->changes_users |= added->has_op =
            acl_change_put_op(session, &deferred->default_login, words, count, request);
    else if (command->run == run_config_set)
        added->has_op = config_set_put_op(session, words, count, request);
    deferred->needs_all_users |= deferred->changes_users && !added->has_op;
    if (!added->has_op)
        store_request_op(request, STORE_LITERAL, &(struct text){(const uint8_t *)NO_ANSWER, sizeof NO_ANSWER - 1}, 1);
}

/* ---- After the store has executed the transaction ---- */

static finish_function go_on;

/* Passes on the store's replies before a position. */
static void pass_replies(struct deferred *deferred, size_t position)
{
    for (; deferred->position < position; deferred->position++) {
        struct text reply = reply_take(&deferred->rest);
        mailraft_buffer_put(&deferred->answer, reply.bytes, reply.size);
    }
}

/* Takes the answer of the first command. Returns false if that command waits for something. */
static bool take_answer(struct deferred *deferred, struct session *session)
{
    struct exchange *exchange = session->current;
    const struct mailraft_buffer *reply = session_reply(session);
    if (exchange->state != EXCHANGE_ANSWERED) {
        deferred->inner = exchange->then;
        exchange->then = (struct continuation){.finish = go_on, .drop = deferred_free, .context = deferred};
        session->blocking = exchange;
        return false;
    }
    size_t room = deferred->result.size + session->sessions->settings.request_bytes_max;
    if (reply->size > 0 && deferred->answer.size + reply->size > room)
        reply_put_error(&deferred->answer, "ERR the command was executed, but the transaction's answers are too large");
    else if (reply->size > 0)
        mailraft_buffer_put(&deferred->answer, reply->bytes, reply->size);
    if (reply->size > 0) { /* it replaces the store's reply */
        reply_take(&deferred->rest);
        deferred->position++;
    }
    drop_first(deferred);
    return true;
}

static void take_users(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    accounts_take_answer(session->sessions, (struct text){bytes, size});
    go_on(session, context, NULL, 0);
}

/* rest: of the result, from the reply to this command on. */
static void carry_out(struct session *session, const struct deferred_command *first, struct text rest)
{
    const struct text_list *words = first->words;
    buffer_clear(session_reply(session));
    session->current->protocol = 0; /* HELLO may change it */
    if ((first->command->run == run_subscription || first->command->run == run_client_tracking) &&
        !acl_permits_as(session->current->login, first->command, words->list, words->count))
        return; /* the user has changed since the transaction, and the command would outlast that */
    if (!first->has_op)
        first->command->run(session, words->list, words->count);
    else if (first->command->run != run_config_set)
        acl_change_put_answer(words->list, words->count, reply_take(&rest), session_reply(session));
    else if (text_begins(rest, "+"))
        config_set_locally(session, words->list, words->count);
    if (first->command->run == run_client_tracking) /* the transaction's reads were not tracked */
        tracking_invalidate(session);
}

static void go_on(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct deferred *deferred = context;
    struct continuation inner = deferred->inner;
    if (inner.finish != NULL || inner.finish_plain != NULL) {
        deferred->inner = (struct continuation){.finish = NULL};
        queue_continue(session, inner, bytes, size);
        if (!take_answer(deferred, session))
            return;
    }
    if (deferred->changes_users) {
        deferred->changes_users = false;
        struct text name = text_from(deferred->needs_all_users ? "" : login_user(session)->name);
        accounts_ask_now(session, name, take_users, deferred_free, deferred);
        session->current->is_try = true;
        return;
    }
    for (const struct deferred_command *first; (first = STAILQ_FIRST(&deferred->list)) != NULL;) {
        pass_replies(deferred, first->position);
        carry_out(session, first, deferred->rest);
        if (!take_answer(deferred, session))
            return;
    }
    buffer_clear(session_reply(session));
    mailraft_buffer_put(session_reply(session), deferred->answer.bytes, deferred->answer.size);
    mailraft_buffer_put(session_reply(session), deferred->rest.bytes, deferred->rest.size);
    if (session->reply_mode == REPLY_SKIP_NEXT) /* the session has passed EXEC already */
        session->reply_mode = REPLY_SKIP;
}

void deferred_run(struct deferred *deferred, struct session *session, struct text result)
{
    mailraft_buffer_put(&deferred->result, result.bytes, result.size);
    deferred->rest = (struct text){deferred->result.bytes, deferred->result.size};
    struct text head = text_take_until(&deferred->rest, '\n');
    mailraft_buffer_put(&deferred->answer, head.bytes, head.size);
    mailraft_buffer_put(&deferred->answer, "\n", 1);
    session->current->has_effect = true;
    queue_continue(session, (struct continuation){.finish = go_on, .drop = deferred_free, .context = deferred}, NULL,
                   0);
}
