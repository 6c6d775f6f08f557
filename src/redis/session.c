#include "redis/session.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/memory.h"
#include "redis/operating/saving.h"
#include "redis/queue/abandoned.h"
#include "redis/queue/doubt.h"
#include "redis/queue/outcomes.h"
#include "redis/users/acl.h"
#include "redis/waiting/blocked.h"
#include "redis/waiting/receipts.h"
#include "redis/queue/continuation.h"
#include "redis/finding/local_counts.h"
#include "redis/finding/sentinel.h"
#include "redis/drain.h"
#include "redis/inquiry.h"
#include "redis/statistics/audit.h"
#include "redis/statistics/latency.h"
#include "redis/commands/local_commands.h"
#include "redis/waiting/monitor.h"
#include "redis/queue/precedence.h"
#include "redis/queue/queue.h"
#include "redis/queue/throttle.h"
#include "redis/statistics/statistics.h"
#include "redis/waiting/subscriptions.h"
#include "redis/waiting/tracking.h"
#include "redis/transactions/transaction.h"

/* A client must log in within this many requests. An error is up to 30 times as long as its request, so a stranger
 * could otherwise cheaply fill the kernel's buffers and the thread's time. */
#define EARLY_REQUESTS_MAX 256

#define PEEK_BYTES       64 /* of a request, which hold the name of its command */
#define URGENT_BYTES_MAX 1024

struct session *session_new(struct sessions *sessions, struct connection *connection, const char *peer,
                            const char *local)
{
    struct session *session = memory_new(sizeof *session);
    session->sessions = sessions;
    session->connection = connection;
    session->reader = resp_reader_new(sessions->settings.request_bytes_max);
    session->id = session_id_base(sessions->settings.id) + ++sessions->last_id;
    tree_put_address(&sessions->forest, &sessions->by_id, session->id, session);
    login_reset(session);
    session->protocol = 2;
    session->outcomes.unproven_bytes = UNPROVEN_FIRST;
    snprintf(session->peer, sizeof session->peer, "%s", peer);
    snprintf(session->local, sizeof session->local, "%s", local);
    session->opened_us = clock_now_us();
    session->active_us = session->opened_us;
    STAILQ_INIT(&session->queue.exchanges);
    TAILQ_INSERT_TAIL(&sessions->all, session, in_all);
    sessions->count++;
    return session;
}

/* Puts the session at the end of a line for room, unless it stands there already. line: NULL: takes it out. */
static void stand_in(struct session *session, struct session_list *line)
{
    if (session->line == line)
        return;
    if (session->line != NULL)
        TAILQ_REMOVE(session->line, session, in_line);
    session->line = line;
    if (line != NULL)
        TAILQ_INSERT_TAIL(line, session, in_line);
}

void session_leave_line(struct session *session)
{
    stand_in(session, NULL);
}

void session_free(struct session *session)
{
    TAILQ_REMOVE(&session->sessions->all, session, in_all);
    session->sessions->count--;
    tree_remove(&session->sessions->forest, &session->sessions->by_id, session->id, text_from(""));
    forest_sweep(&session->sessions->forest, SIZE_MAX);
    stand_in(session, NULL);
    abandoned_forget(session);
    receipts_end_session(session);
    queue_clear(session);
    precedence_remove_applicant(session);
    transaction_forget(session);
    subscriptions_forget(session);
    tracking_end(session);
    monitor_end(session);
    saving_end(session);
    login_end(session);
    usage_set_choked(session, false);
    resp_reader_free(session->reader);
    memory_free(session->name);
    memory_free(session->client.lib_name);
    memory_free(session->client.lib_version);
    memory_free(session);
}

/* ---- Requests ---- */

/* After each command: CLIENT REPLY SKIP silences itself and the next command. */
static void pass_reply_mode(struct session *session)
{
    if (session->reply_mode == REPLY_SKIP)
        session->reply_mode = REPLY_ON;
    else if (session->reply_mode == REPLY_SKIP_NEXT)
        session->reply_mode = REPLY_SKIP;
}

/* Refuses a command with the error that is in session_reply(). */
static void refuse(struct session *session, struct text name)
{
    if (text_is(name, "exec"))
        transaction_abort(session);
    else
        transaction_spoil(session);
}

/* Returns whether the client may give a command. Otherwise puts an error. Every command of a client passes here, before
 * it is carried out or queued. */
static bool is_permitted(struct session *session, const struct command *command, const struct text *words, size_t count)
{
    if (session->login->state != LOGIN_CONFIRMED)
        login_review(session);
    if (!session->must_log_in || (command->flags & CMD_NO_AUTH) != 0)
        return acl_permits(session, transaction_database(session, command), command, words, count);
    if (sentinel_is_public(session, command, words, count)) {
        session->early_requests--; /* only rejected requests count */
        return true;
    }
    login_demand(session);
    return false;
}

/* Returns whether this node may pass a command on to the store. Otherwise puts an error. */
static bool may_pass_on(struct session *session)
{
    enum hindrance hindrance = session->sessions->status.hindrance;
    if (HINDRANCES[hindrance].may_end_soon && !session->sessions->removed)
        return true;
    reply_put_error(session_reply(session), "CLUSTERDOWN %s; not executed", HINDRANCES[hindrance].reason);
    return false;
}

static void pass_on(struct session *session, const struct command *command, const struct text *arguments, size_t count)
{
    finish_function *finish = local_counts_finish_of(session, command->op);
    enum store_op op = command_cheapest_op(command, arguments, count);
    session_ask_store(session, op, arguments, count, finish, NULL, NULL);
    session->current->only_reads |= op != command->op;
    session->current->is_plain = finish == NULL;
    session->current->is_fast = (command->flags & CMD_FAST) != 0;
}

static void begin(struct session *session, const struct command *command, const struct text *arguments, size_t count)
{
    if (blocked_takes(command->op, arguments + 1, count - 1)) {
        blocked_begin(session, command->op, arguments + 1, count - 1);
    } else if (command->op != 0) {
        bool is_fast_query = command->flags == (CMD_READONLY | CMD_FAST);
        session->took_shortcut = is_fast_query && session_read_now(session, command->op, arguments + 1, count - 1);
        if (!session->took_shortcut)
            pass_on(session, command, arguments + 1, count - 1);
        if (session->tracker != NULL)
            tracking_note_keys(session, command, arguments, count, 1);
    } else {
        queue_send(session);
        command->run(session, arguments, count);
        if (session->current != NULL)
            acl_claim(session->current, arguments, count);
    }
    if (session->current != NULL)
        session->current->only_reads |= (command->flags & CMD_READONLY) != 0;
    latency_begin(session, arguments, count);
    if (audit_may_concern(command))
        audit_begin(session, command, arguments, count, false, !login_is_stranger(session));
    if (monitor_is_on(session->sessions))
        monitor_show(session, command, arguments, count);
}

/* Puts the answer into session_reply(), or asks for what it takes. command: NULL if the error is there already. */
static void carry_out(struct session *session, const struct command *command, const struct text *arguments,
                      size_t count)
{
    session->command = command;
    statistics_count_request(session);
    if (session->tracker != NULL)
        tracking_pass_command(session, command);
    if (command == NULL || !is_permitted(session, command, arguments, count) ||
        !subscriptions_allow(session, command) || !transaction_allows(session, command)) {
        statistics_count_rejection(session->sessions, command_named(arguments, count));
        refuse(session, arguments[0]);
    } else if (transaction_takes(session, arguments[0])) {
        transaction_queue(session, command, arguments, count);
    } else if (command->op != 0 ? !may_pass_on(session) : !inquiry_allows(session, command, arguments, count)) {
        statistics_count_rejection(session->sessions, command);
        if (command->run == run_exec)
            transaction_forget(session);
    } else {
        begin(session, command, arguments, count);
    }
}

static void pause(struct session *session)
{
    if (!session->paused)
        session->sessions->connection.pause(session->connection, true);
    session->paused = true;
}

/* Returns false if the request has to wait for an inquiry. */
static bool take_request(struct session *session, const struct text *arguments, size_t count)
{
    queue_begin_step(session, NULL);
    const struct command *command =
        (session->is_sentinel ? command_of_sentinel : command_of)(arguments, count, session_reply(session));
    if (command != NULL && command->op == 0 && inquiry_begin(session, command, arguments, count)) {
        queue_end_step(session);
        pause(session);
        return false;
    }
    carry_out(session, command, arguments, count);
    session->client.commands++;
    session->inquiry = INQUIRY_NONE;
    precedence_remove_applicant(session);
    queue_end_step(session);
    queue_flush(session);
    pass_reply_mode(session);
    return true;
}

/* Answers something that is no request, and closes the connection. */
static void break_off(struct session *session, const char *why)
{
    queue_begin_step(session, NULL);
    reply_put_error(session_reply(session), "ERR %s", why);
    queue_end_step(session);
    session->closing = true;
    queue_flush(session);
}

/* Returns whether a browser sends this. A web page can make a browser send HTTP to any address that its user can reach,
 * with a body of commands. Before the body there is always a line that begins with Host. Redis looks for the same two
 * words (https://github.com/redis/redis/issues/3500). TLS (https:) and STUN (WebRTC) begin with a byte that begins no
 * command, and the page may have chosen some of the bytes that follow. */
static bool is_browser(struct text word)
{
    return text_is(word, "post") || text_is(word, "host:") || (word.size > 0 && word.bytes[0] < ' ');
}

static void break_off_browser(struct session *session)
{
    struct mailraft_error err;
    error_raise(&err, &PROTOCOL_ERROR, "it speaks HTTP or TLS, so a web page may have made a browser send commands");
    complaints_warn(&session->sessions->complaints, &err, "Closed the connection of client %s", session->peer);
    break_off(session, "this is no web server");
}

/* ---- Bytes ---- */

/* Returns whether the input begins with SCRIPT KILL, or with a small request that sets up a connection or probes the
 * node. These do not stand in line, because the line does not move during a long script. A session has at most one of
 * them at a time. */
static bool is_urgent(const struct session *session, struct text input)
{
    if (session->queue.exchange_count > 0 || input.size > URGENT_BYTES_MAX)
        return false;
    struct resp_reader *reader = resp_reader_new(URGENT_BYTES_MAX);
    size_t used, count = 0;
    bool is_whole = resp_read(reader, input.bytes, input.size, &used) == RESP_WHOLE;
    const struct text *words = is_whole ? resp_arguments(reader, &count) : NULL;
    const struct command *command = count > 0 ? command_named(words, count) : NULL;
    resp_reader_free(reader);
    return command != NULL && command->run != run_exec &&
           (store_op_kills(command->op) || (command->flags & (CMD_ALWAYS_OPEN | CMD_NO_AUTH)) != 0);
}

/* Returns the command at the beginning of the input, which may lack the rest of the request. NULL: it is not known. */
static const struct command *peek_command(struct text input)
{
    input.size = input.size < PEEK_BYTES ? input.size : PEEK_BYTES;
    for (int lines = input.bytes[0] == '*' ? 2 : 0; lines > 0; lines--)
        text_take_until(&input, '\n');
    struct text line = text_take_until(&input, '\r');
    return command_find(text_take_until(&line, ' '));
}

static bool may_grow(const struct command *command)
{
    return (command->flags & (CMD_DENYOOM | CMD_BLOCKING)) == CMD_DENYOOM || command->op == STORE_EVAL ||
           command->op == STORE_EVALSHA || command->op == STORE_FCALL;
}

/* Returns false if the next request writes to a cache, and must wait for the caches' share (queue/throttle.h). A
 * request that is partly read goes first, and so does EXEC, because both hold memory that other clients need. */
static bool may_fill_cache(struct session *session, struct text input)
{
    struct sessions *sessions = session->sessions;
    struct session_list *line = &sessions->cache_writers;
    bool is_cache = pool_is_cache(&throttle_memory(sessions)->settings, session->database);
    const struct command *command = is_cache ? peek_command(input) : NULL;
    bool is_exec = command != NULL && command->run == run_exec;
    bool grows = command != NULL && (may_grow(command) || is_exec);
    bool has_turn = session->fills_cache || is_exec || session->has_turn || TAILQ_EMPTY(line);
    if (!grows || sessions->foremost == session ||
        (has_turn && sessions->usage.cache < throttle_cache_share(sessions))) {
        session->fills_cache = grows;
        return true;
    }
    pause(session);
    session->has_turn = false;
    stand_in(session, line);
    if (session->fills_cache || is_exec) {
        TAILQ_REMOVE(line, session, in_line);
        TAILQ_INSERT_HEAD(line, session, in_line);
    }
    return false;
}

/* Returns whether the next request need not wait for the room that stalled writes take. That holds for a read, and for
 * input that is too short to tell. */
static bool passes_writes(const struct session *session, struct text input)
{
    if (!session->sessions->status.writes_may_wait || session->pipeline.commands_in_flight > 0)
        return false;
    const struct command *command = peek_command(input);
    return input.size < PEEK_BYTES || (command != NULL && (command->flags & CMD_READONLY) != 0);
}

/* Returns whether one more request may be read now. While the requests of all clients take too many bytes, sessions
 * stand in line. let_go_on() in sessions.c gives them their turn in order. A session leaves the line only when it finds
 * room. */
static bool may_read(struct session *session, struct text input)
{
    struct sessions *sessions = session->sessions;
    bool is_full = queue_is_full(session);
    if (session->closing || is_full) {
        stand_in(session, NULL);
        if (is_full)
            pause(session);
        return false;
    }
    if (!may_fill_cache(session, input))
        return false;
    bool has_turn = session->has_turn || TAILQ_EMPTY(&sessions->waiting);
    bool has_room = has_turn && usage_limited(sessions) < sessions->settings.flight_bytes_max;
    if ((!has_room && !is_urgent(session, input) && !passes_writes(session, input)) ||
        sessions->startup.holds_requests) {
        pause(session);
        session->has_turn = false;
        stand_in(session, &sessions->waiting);
        return false;
    }
    if (session->line != &sessions->gathering)
        stand_in(session, NULL);
    return true;
}

/* Returns whether a request may be taken now. Otherwise the session waits until there is room for what the request adds
 * to its transaction, or until it cannot overtake earlier ones. */
static bool may_take(struct session *session, const struct text *words, size_t count)
{
    struct text name = words[0];
    if (drain_holds(session, words, count)) {
        stand_in(session, NULL);
        pause(session);
        return false;
    }
    if (subscriptions_delay(session, name) || tracking_delay(session, words, count)) {
        pause(session);
        return false;
    }
    bool may = session->must_log_in || transaction_has_room(session, name); /* a stranger adds nothing */
    if (!may)
        pause(session);
    stand_in(session, may ? NULL : &session->sessions->gathering);
    return may;
}

static void refuse_too_large(struct session *session)
{
    if (session->tracker != NULL)
        tracking_pass_command(session, NULL);
    queue_begin_step(session, NULL);
    reply_put_error(session_reply(session), "ERR the request is too large; max_request_bytes is %zu",
                    session->sessions->settings.request_bytes_max);
    transaction_spoil(session);
    queue_end_step(session);
    queue_flush(session);
    pass_reply_mode(session);
}

/* Takes the request that was read. Returns false if it has to wait, and must be read again. */
static bool take(struct session *session)
{
    size_t count;
    const struct text *arguments = resp_arguments(session->reader, &count);
    if (session->must_log_in && session->inquiry == INQUIRY_NONE && ++session->early_requests > EARLY_REQUESTS_MAX)
        break_off(session, "too many requests without authentication");
    else if (count == 0)
        return true;
    else if (is_browser(arguments[0]))
        break_off_browser(session);
    else
        return may_take(session, arguments, count) && take_request(session, arguments, count);
    return true;
}

size_t session_bytes(void *context, const uint8_t *bytes, size_t size, size_t *wanted)
{
    struct session *session = context;
    enum resp_state state = RESP_WHOLE;
    size_t done = 0, prefetched = 0, used;
    *wanted = 0;
    session->active_us = clock_now_us();
    doubt_note_input(session);
    receipts_note_input(session, false);
    resp_limit(session->reader, session->sessions->settings.request_bytes_max);
    while (state != RESP_MORE && done < size && may_read(session, (struct text){bytes + done, size - done})) {
        if (session->took_shortcut && done >= prefetched)
            prefetched = done + session_prefetch(session, bytes + done, size - done);
        resp_restrict(session->reader, session->must_log_in);
        state = resp_read(session->reader, bytes + done, size - done, &used);
        if (state == RESP_MORE) {
            *wanted = resp_wanted(session->reader);
        } else if (state == RESP_ERROR) {
            log_debug(session->sessions->log, "Client %s is closed: %s", session->peer, resp_error(session->reader));
            break_off(session, resp_error(session->reader));
        } else if (state == RESP_TOO_LARGE) {
            refuse_too_large(session);
        } else if (!take(session)) {
            break;
        }
        session->fills_cache &= state == RESP_MORE;
        done += used;
        session->sessions->statistics->input_bytes += used;
    }
    queue_send(session); /* only now, because the path of a query depends on what follows it */
    resp_forget(session->reader);
    session->has_turn = false;
    session->doubt.has_input = done < size || state == RESP_MORE;
    return session->closing ? size : done;
}
