#include "redis/transactions/transaction.h"

#include <sys/param.h>
#include <assert.h>
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "redis/transactions/gathering.h"
#include "redis/transactions/watches.h"
#include "redis/users/acl.h"
#include "redis/users/login.h"
#include "redis/transactions/deferred.h"
#include "redis/commands/local_commands.h"
#include "redis/waiting/monitor.h"
#include "redis/queue/queue.h"
#include "redis/statistics/audit.h"
#include "redis/statistics/statistics.h"
#include "redis/waiting/tracking.h"

struct queued_command {
    const struct command *command;
    bool is_literal; /* its only argument is its answer */
    bool is_deferred;
    unsigned database; /* since EXEC: the one that it uses */
    size_t at;         /* where its arguments begin in transaction->bytes */
    size_t count;
};

struct transaction {
    struct session *session;
    const char *refusal; /* why EXEC will be refused, and nothing more is queued; NULL: it will not */
    struct queued_command *list;
    size_t count, room;
    struct mailraft_buffer bytes; /* arguments; each: u32 size, argument */
    unsigned database;            /* the session returns to it when this struct is freed */
    unsigned next_database;       /* in which the next queued command would run */

    /* Since EXEC: */
    struct watches *watches;   /* a reference; NULL: none */
    size_t done;               /* this many commands of the list are literals, deferred, or for the store */
    size_t deferred_from;      /* the session's own commands from this place on are deferred */
    struct deferred *deferred; /* NULL: none, or the request is not made yet */
    bool has_listened;         /* a command has begun to listen, and the transaction is not known to be executed */
    struct continuation inner; /* of the command list[done], if it waits for something; otherwise zeros */
};

/* ---- Bounds ---- */

/* Returns how much all transactions may gather before this one waits. Those for caches cannot take the last part. */
static size_t room_for(const struct session *session)
{
    const struct sessions *sessions = session->sessions;
    bool is_beside_caches = sessions->memory.settings.budget_sum > 0 && !session->fills_cache;
    return sessions->settings.flight_bytes_max + (is_beside_caches ? sessions->settings.flight_bytes_max / 4 : 0);
}

bool transaction_has_room(struct session *session, struct text name)
{
    struct sessions *sessions = session->sessions;
    bool gathers = transaction_takes(session, name) ? session->transaction->refusal == NULL : text_is(name, "watch");
    if (!gathers || sessions->usage.gathered < room_for(session) || sessions->foremost == session)
        return true;
    const struct session *next = TAILQ_FIRST(&sessions->gathering);
    if (sessions->foremost != NULL || (next != NULL && next != session))
        return false;
    sessions->foremost = session;
    return true;
}

static size_t bytes_of(const struct transaction *transaction)
{
    return transaction->bytes.size + transaction->count * sizeof *transaction->list;
}

size_t transaction_bytes(const struct session *session)
{
    return (session->transaction != NULL ? bytes_of(session->transaction) : 0) + watches_bytes(session->watches);
}

/* ---- From MULTI to EXEC ---- */

static void forget_commands(struct transaction *transaction)
{
    gathering_give_back(transaction->session, bytes_of(transaction));
    buffer_fini(&transaction->bytes);
    memory_free(transaction->list);
    transaction->list = NULL;
    transaction->count = transaction->room = 0;
}

static void free_transaction(void *context)
{
    struct transaction *transaction = context;
    if (transaction == NULL)
        return;
    if (transaction->inner.drop != NULL)
        transaction->inner.drop(transaction->inner.context);
    transaction->session->database = transaction->database;
    forget_commands(transaction);
    watches_release(transaction->watches);
    deferred_free(transaction->deferred);
    if (transaction->has_listened)
        queue_dismiss(transaction->session);
    memory_free(transaction);
}

void transaction_forget(struct session *session)
{
    free_transaction(session->transaction);
    session->transaction = NULL;
    watches_forget(session);
}

int transaction_queue_count(const struct session *session)
{
    return session->transaction == NULL ? -1 : (int)session->transaction->count;
}

void run_multi(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (session->transaction != NULL) {
        reply_put_error(session_reply(session), "ERR MULTI calls can not be nested");
        return;
    }
    session->transaction = memory_new(sizeof *session->transaction);
    session->transaction->session = session;
    session->transaction->database = session->transaction->next_database = session->database;
    reply_put_simple(session_reply(session), "OK");
}

void run_discard(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    if (session->transaction == NULL) {
        reply_put_error(session_reply(session), "ERR DISCARD without MULTI");
        return;
    }
    transaction_forget(session);
    reply_put_simple(session_reply(session), "OK");
}

bool transaction_allows(struct session *session, const struct command *command)
{
    if (session->transaction == NULL || (command->flags & CMD_NO_MULTI) == 0)
        return true;
    reply_put_error(session_reply(session), "ERR Command not allowed inside a transaction");
    return false;
}

bool transaction_takes(const struct session *session, struct text name)
{
    if (session->transaction == NULL)
        return false;
    const struct command *command = command_find(name);
    return command == NULL || (command->flags & CMD_NOT_QUEUED) == 0;
}

unsigned transaction_database(const struct session *session, const struct command *command)
{
    bool is_queued = session->transaction != NULL && (command->flags & CMD_NOT_QUEUED) == 0;
    return is_queued ? session->transaction->next_database : session->database;
}

bool transaction_needs_users(const struct session *session)
{
    for (size_t i = 0; session->transaction != NULL && i < session->transaction->count; i++) {
        const struct command *command = session->transaction->list[i].command;
        if ((command->flags & (CMD_ASKS_LEADER | CMD_NO_AUTH)) != 0)
            return true;
    }
    return false;
}

/* Makes EXEC refuse the transaction, and frees its commands at once. */
static void refuse(struct transaction *transaction, const char *why)
{
    if (transaction == NULL || transaction->refusal != NULL)
        return;
    transaction->refusal = why;
    forget_commands(transaction);
}

void transaction_spoil(struct session *session)
{
    refuse(session->transaction, "because of previous errors");
}

void transaction_give_way(struct session *session)
{
    gathering_give_back(session, 0);
    refuse(session->transaction, "to make room for others, because no command came for too long");
    watches_give_way(session);
}

void transaction_abort(struct session *session)
{
    struct mailraft_buffer *reply = session_reply(session), error = *reply;
    size_t code = strlen(error.bytes[1] == 'E' ? "-ERR " : "-"), end = strlen("\r\n");
    assert(error.size >= code + end);
    *reply = (struct mailraft_buffer){.bytes = NULL};
    reply_put_error(reply, "EXECABORT Transaction discarded because of: %.*s", (int)(error.size - code - end),
                    (const char *)error.bytes + code);
    buffer_fini(&error);
    transaction_forget(session);
}

static void put_argument(struct transaction *transaction, struct text argument)
{
    uint8_t head[4];
    bytes_put_u32(head, (uint32_t)argument.size);
    mailraft_buffer_put(&transaction->bytes, head, sizeof head);
    mailraft_buffer_put(&transaction->bytes, argument.bytes, argument.size);
}

static struct queued_command *add_command(struct transaction *transaction)
{
    if (transaction->count == transaction->room) {
        transaction->room = transaction->room == 0 ? 8 : 2 * transaction->room;
        transaction->list = memory_resize(transaction->list, transaction->room * sizeof *transaction->list);
    }
    return &transaction->list[transaction->count++];
}

void transaction_queue(struct session *session, const struct command *command, const struct text *arguments,
                       size_t count)
{
    struct transaction *transaction = session->transaction;
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += 4 + arguments[i].size;
    if (transaction->refusal != NULL) {
        reply_put_simple(session_reply(session), "QUEUED");
        return;
    }
    if (!gathering_allows(session, transaction->bytes.size, bytes)) {
        reply_put_error(session_reply(session), "ERR the transaction is too large; max_request_bytes is %zu",
                        session->sessions->settings.request_bytes_max);
        transaction_spoil(session);
        return;
    }
    if (command->run == run_select)
        command_read_database(arguments[1], &transaction->next_database);
    *add_command(transaction) =
        (struct queued_command){.command = command, .at = transaction->bytes.size, .count = count};
    for (size_t i = 0; i < count; i++)
        put_argument(transaction, arguments[i]);
    usage_add_gathered(session, sizeof *transaction->list + bytes);
    reply_put_simple(session_reply(session), "QUEUED");
}

/* ---- EXEC ---- */

/* Returns the arguments of a queued command, in a list that the caller frees. */
static struct text *read_arguments(const struct transaction *transaction, const struct queued_command *queued)
{
    struct text *arguments = memory_new(queued->count * sizeof *arguments);
    const uint8_t *at = transaction->bytes.bytes + queued->at;
    for (size_t i = 0; i < queued->count; i++) {
        arguments[i] = (struct text){at + 4, bytes_get_u32(at)};
        at += 4 + arguments[i].size;
    }
    return arguments;
}

/* Replaces the arguments of one of the session's own commands by its answer. Returns false if there is no room for it.
 * EXEC cannot wait for room, so answers may take as much again as all that was gathered before it. CLIENT REPLY may
 * have no answer, but the array that EXEC answers needs one. */
static bool set_literal(struct transaction *transaction, struct queued_command *queued,
                        const struct mailraft_buffer *answer)
{
    struct session *session = transaction->session;
    const struct sessions_settings *settings = &session->sessions->settings;
    struct text literal = {(const uint8_t *)"+OK\r\n", 5};
    if (answer->size > 0)
        literal = (struct text){answer->bytes, answer->size};
    if (!gathering_allows(session, transaction->bytes.size, 4 + literal.size) ||
        session->sessions->usage.gathered + literal.size >
            2 * MAX(settings->flight_bytes_max, settings->request_bytes_max))
        return false;
    queued->is_literal = true;
    queued->at = transaction->bytes.size;
    queued->count = 1;
    put_argument(transaction, literal);
    usage_add_gathered(session, 4 + literal.size);
    return true;
}

static void put_command(struct store_request *request, struct transaction *transaction, size_t position)
{
    const struct queued_command *queued = &transaction->list[position];
    struct text *arguments = read_arguments(transaction, queued);
    request->database = queued->database;
    if (queued->is_deferred && transaction->deferred == NULL)
        transaction->deferred = deferred_new();
    if (queued->is_deferred)
        deferred_add(transaction->deferred, transaction->session, queued->command, arguments, queued->count, position,
                     request);
    else if (queued->is_literal)
        store_request_op(request, STORE_LITERAL, arguments, 1);
    else
        store_request_op(request, queued->command->op, arguments + 1, queued->count - 1);
    if (queued->command->op != 0 && transaction->session->tracker != NULL)
        tracking_note_keys(transaction->session, queued->command, arguments, queued->count, position + 1);
    memory_free(arguments);
}

/* Takes the answer to a transaction that changes its session. The changes stay only if it was executed. */
static void take_result(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct transaction *transaction = context;
    struct deferred *deferred = transaction->deferred;
    bool is_executed = size > 1 && bytes[0] == '*' && bytes[1] != '-'; /* otherwise it is null or an error */
    if (is_executed) {
        transaction->database = session->database;
        transaction->has_listened = false;
    }
    if (is_executed && deferred != NULL) {
        transaction->deferred = NULL;
        deferred_run(deferred, session, (struct text){bytes, size});
    } else if (deferred != NULL && size > 0 && bytes[0] != '-') { /* a HELLO has not changed the protocol */
        reply_put_null_array(session_reply(session), session_is_resp3(session));
    } else {
        mailraft_buffer_put(session_reply(session), bytes, size);
    }
}

/* Returns the protocol that a HELLO would choose, or 0 if it would choose none. */
static int hello_protocol(const struct session *session, const struct text *words, size_t count)
{
    size_t at = 2, login = 0; /* only the last AUTH counts */
    while (at < count)
        if (at + 2 < count && text_is(words[at], "auth")) {
            login = at;
            at += 3;
        } else if (at + 1 < count && text_is(words[at], "setname") && client_text_fault(words[at + 1]) == NULL) {
            at += 2;
        } else {
            return 0;
        }
    if (login != 0 && !login_is_accepted(session->sessions, words[login + 1], words[login + 2]))
        return 0;
    return count < 2 ? 0 : text_is(words[1], "2") ? 2 : text_is(words[1], "3") ? 3 : 0;
}

/* Returns whether the store answers in RESP3. The last HELLO decides that for the whole transaction. */
static bool wants_resp3(const struct transaction *transaction)
{
    int protocol = 0;
    for (size_t i = transaction->count; protocol == 0 && i-- > transaction->deferred_from;) {
        const struct queued_command *queued = &transaction->list[i];
        if (queued->command->run != run_hello)
            continue;
        struct text *words = read_arguments(transaction, queued);
        protocol = hello_protocol(transaction->session, words, queued->count);
        memory_free(words);
    }
    return protocol != 0 ? protocol == 3 : session_is_resp3(transaction->session);
}

static bool has_script(const struct transaction *transaction)
{
    for (size_t i = 0; i < transaction->count; i++)
        if (store_op_is_script(transaction->list[i].command->op))
            return true;
    return false;
}

static bool only_reads(const struct transaction *transaction)
{
    for (size_t i = 0; i < transaction->count; i++)
        if ((transaction->list[i].command->flags & CMD_READONLY) == 0)
            return false;
    return true;
}

/* Returns whether a read answers only with a number or a type, as TTL does. All fast reads with a single
 * argument do, except GET and MGET. */
static bool reads_no_value(const struct queued_command *queued)
{
    enum store_op op = queued->command->op;
    return (queued->command->flags & CMD_FAST) != 0 && queued->count == 2 && op != STORE_GET && op != STORE_MGET;
}

/* Returns whether a transaction of this size may join a trial (pipeline.h). A trial logs the answers, so the
 * transaction must have no read-only command that returns a value. A trial also needs a part of the entry. */
static bool may_join(const struct transaction *transaction, size_t size)
{
    const struct sessions *sessions = transaction->session->sessions;
    for (size_t i = 0; i < transaction->count; i++) {
        const struct queued_command *queued = &transaction->list[i];
        enum store_op op = queued->command->op;
        if (op == 0 || !store_op_may_join(op) || (store_op_is_read(op) && !reads_no_value(queued)))
            return false;
    }
    return transaction->watches == NULL && size <= sessions->usual_request_bytes / 2 && path_may_mix(sessions);
}

/* Makes one request of the transaction, to be sent to the leader. */
static void propose(struct transaction *transaction)
{
    struct session *session = transaction->session;
    struct exchange *exchange = session->current;
    struct store_request request;
    buffer_clear(&exchange->bytes);
    store_request_begin(&request, &exchange->bytes, STORE_TRANSACTION | (wants_resp3(transaction) ? STORE_RESP3 : 0u));
    watches_put(&request, transaction->watches);
    store_request_ops(&request);
    for (size_t i = 0; i < transaction->count; i++)
        put_command(&request, transaction, i);
    exchange->has_script = has_script(transaction);
    exchange->only_reads = only_reads(transaction);
    exchange->may_join = may_join(transaction, exchange->bytes.size);
    queue_await(exchange, NEEDS_COMMAND);
    if (session->database == transaction->database && transaction->deferred == NULL && !transaction->has_listened)
        return;
    exchange->then = (struct continuation){.finish = take_result, .drop = free_transaction, .context = transaction};
    session->blocking = exchange;
}

static void go_on(struct session *session, void *context, const uint8_t *bytes, size_t size);

/* Lets EXEC's exchange call go_on() when it has what it needs. */
static void set_continuation(struct transaction *transaction)
{
    transaction->session->current->then =
        (struct continuation){.finish = go_on, .drop = free_transaction, .context = transaction};
}

/* Takes the answer of the command list[done]. Returns false if the command waits for something. Also returns false if
 * there is no room for the answer. Then EXEC is answered with an error. */
static bool take_answer(struct transaction *transaction)
{
    struct session *session = transaction->session;
    struct exchange *exchange = session->current;
    if (exchange->state != EXCHANGE_ANSWERED) {
        transaction->inner = exchange->then;
        set_continuation(transaction);
        session->blocking = exchange; /* what comes after EXEC must not be executed before it */
        return false;
    }
    if (set_literal(transaction, &transaction->list[transaction->done], session_reply(session)))
        return true;
    buffer_clear(session_reply(session));
    reply_put_error(session_reply(session), "EXECABORT Transaction discarded because of the size of its answers.");
    return false;
}

/* Shows a command to monitors, and notes it for the log and the statistics, which take it when EXEC is answered. */
static void report(const struct transaction *transaction, const struct queued_command *queued)
{
    struct session *session = transaction->session;
    if (monitor_is_on(session->sessions) || audit_may_concern(queued->command)) {
        struct text *arguments = read_arguments(transaction, queued);
        audit_begin(session, queued->command, arguments, queued->count, true, !login_is_stranger(session));
        if (monitor_is_on(session->sessions))
            monitor_show(session, queued->command, arguments, queued->count);
        memory_free(arguments);
    }
    statistics_note_queued(session->current, queued->command);
}

static bool listens(const struct command *command)
{
    return command->run == run_subscription || command->run == run_client_tracking;
}

/* Returns the place of the first command that is deferred, or the count. */
static size_t first_deferred(const struct transaction *transaction)
{
    size_t first = transaction->count;
    bool must_defer = transaction->watches != NULL;
    for (size_t i = transaction->count; i-- > 0;) {
        const struct command *command = transaction->list[i].command;
        if ((command->flags & CMD_HAS_EFFECT) == 0)
            continue;
        first = i;
        must_defer |= !listens(command);
    }
    return must_defer ? first : transaction->count;
}

/* SELECT and CLIENT CACHING decide how the store's commands are sent, and neither outlasts a failed EXEC. */
static bool is_deferred(const struct transaction *transaction, const struct command *command)
{
    bool is_early =
        command->run == run_select || (command->run == run_client_caching && transaction->session->tracker != NULL);
    return transaction->done >= transaction->deferred_from && command->op == 0 && !is_early;
}

/* Carries out the session's own commands from list[done] on. Returns false if EXEC has to wait, or was answered. */
static bool carry_out(struct transaction *transaction)
{
    struct session *session = transaction->session;
    for (; transaction->done < transaction->count; transaction->done++) {
        struct queued_command *queued = &transaction->list[transaction->done];
        queued->is_deferred = is_deferred(transaction, queued->command);
        if (queued->command->op != 0 || queued->is_deferred) {
            queued->database = session->database;
            report(transaction, queued);
            continue;
        }
        struct text *arguments = read_arguments(transaction, queued);
        buffer_clear(session_reply(session));
        transaction->has_listened |= listens(queued->command);
        queued->command->run(session, arguments, queued->count);
        memory_free(arguments);
        report(transaction, queued); /* only now, because the line of SELECT has the new database */
        if (!take_answer(transaction))
            return false;
    }
    return true;
}

/* Goes on with EXEC. Called when EXEC comes, each time the command list[done] has what it asked for, and when all
 * earlier requests are answered. */
static void go_on(struct session *session, void *context, const uint8_t *bytes, size_t size)
{
    struct transaction *transaction = context;
    if (transaction->inner.finish != NULL || transaction->inner.finish_plain != NULL) {
        struct continuation inner = transaction->inner;
        transaction->inner = (struct continuation){.finish = NULL};
        queue_continue(session, inner, bytes, size);
        if (!take_answer(transaction))
            return;
        transaction->done++;
    }
    if (!carry_out(transaction))
        return;
    buffer_clear(session_reply(session));
    if (watches_are_broken(transaction->watches)) {
        reply_put_null_array(session_reply(session), session_is_resp3(session)); /* as if a key had changed */
    } else if (watches_lack_version(transaction->watches)) {
        set_continuation(transaction); /* a WATCH before EXEC is not answered yet */
        queue_await(session->current, NEEDS_TURN);
    } else {
        propose(transaction);
    }
}

/* Checks all commands again, because the user may have lost a right since they were queued. */
static bool is_still_permitted(struct session *session, const struct transaction *transaction)
{
    bool is_permitted = true;
    unsigned database = session->database;
    for (size_t i = 0; i < transaction->count && is_permitted && !acl_user_may_do_all(login_user(session)); i++) {
        struct text *words = read_arguments(transaction, &transaction->list[i]);
        is_permitted = acl_permits(session, database, transaction->list[i].command, words, transaction->list[i].count);
        if (transaction->list[i].command->run == run_select)
            command_read_database(words[1], &database);
        memory_free(words);
    }
    return is_permitted;
}

static void claim_own_commands(struct exchange *exchange, const struct transaction *transaction)
{
    for (size_t i = 0; i < transaction->count; i++) {
        if (transaction->list[i].command->op != 0)
            continue;
        struct text *words = read_arguments(transaction, &transaction->list[i]);
        acl_claim(exchange, words, transaction->list[i].count);
        memory_free(words);
    }
}

void run_exec(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    struct transaction *transaction = session->transaction;
    if (transaction == NULL) {
        reply_put_error(session_reply(session), "ERR EXEC without MULTI");
    } else if (transaction->refusal != NULL) {
        reply_put_error(session_reply(session), "EXECABORT Transaction discarded %s.", transaction->refusal);
        transaction_forget(session);
    } else if (!is_still_permitted(session, transaction)) {
        transaction_abort(session);
    } else if (transaction->count == 0 && session->watches == NULL) {
        transaction_forget(session);
        reply_put_array(session_reply(session), 0);
    } else {
        transaction->watches = session->watches;
        transaction->deferred_from = first_deferred(transaction);
        session->transaction = NULL;
        session->watches = NULL;
        claim_own_commands(queue_current(session), transaction);
        queue_continue(
            session, (struct continuation){.finish = go_on, .drop = free_transaction, .context = transaction}, NULL, 0);
    }
}
