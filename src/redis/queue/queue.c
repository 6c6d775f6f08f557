#include "redis/queue/queue.h"

#include <assert.h>
#include <endian.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "redis/queue/doubt.h"
#include "redis/queue/hooks.h"
#include "redis/queue/precedence.h"
#include "redis/queue/throttle.h"
#include "resp/reply.h"

/* A session is not read from while it has more exchanges than EXCHANGES_MAX, or more bytes in them than COUNTED_MAX. It
 * is read from again when both are below the limits for resuming. */
#define EXCHANGES_RESUME 512
#define COUNTED_MAX      (4 * 1024 * 1024)
#define COUNTED_RESUME   (2 * 1024 * 1024)

/* The requests of choked sessions do not count against flight_bytes_max, because they would keep all other clients out.
 * Instead, a choked session may have only this much. So may all sessions, once the choked ones reach
 * flight_bytes_max. */
#define COUNTED_CROWDED (8 * 1024)

#define FREE_EXCHANGES_MAX 4096 /* how many are kept to be used again */
#define FREE_BYTES_MAX     2048 /* a larger buffer is not kept with them */

/* ---- References to logins ---- */

void identity_release(struct login *login)
{
    if (login != NULL && --login->references == 0)
        login->session->sessions->hooks->free_login(login);
}

void identity_hold(struct session *session, struct login **held)
{
    struct login *login = session->current != NULL ? session->current->login : session->login;
    login->references++;
    identity_release(*held);
    *held = login;
}

/* ---- Exchanges ---- */

static struct exchange *new_exchange(struct sessions *sessions)
{
    struct exchange *exchange = STAILQ_FIRST(&sessions->free_exchanges);
    if (exchange == NULL)
        return memory_new(sizeof *exchange);
    STAILQ_REMOVE_HEAD(&sessions->free_exchanges, in_queue);
    sessions->free_count--;
    return exchange;
}

static void free_exchange(struct sessions *sessions, struct exchange *exchange)
{
    bool is_kept = sessions->free_count < FREE_EXCHANGES_MAX;
    if (exchange->tracked.reads.bytes != NULL)
        buffer_fini(&exchange->tracked.reads);
    if (exchange->queued.bytes != NULL)
        buffer_fini(&exchange->queued);
    if (!is_kept || exchange->bytes.room > FREE_BYTES_MAX)
        buffer_fini(&exchange->bytes);
    if (!is_kept || exchange->words.room > FREE_BYTES_MAX)
        buffer_fini(&exchange->words);
    if (!is_kept || exchange->claims.room > FREE_BYTES_MAX)
        buffer_fini(&exchange->claims);
    if (!is_kept) {
        memory_free(exchange);
        return;
    }
    STAILQ_INSERT_HEAD(&sessions->free_exchanges, exchange, in_queue);
    sessions->free_count++;
}

void queue_fini(struct sessions *sessions)
{
    while (sessions->free_count > 0) {
        struct exchange *exchange = new_exchange(sessions);
        buffer_fini(&exchange->bytes);
        buffer_fini(&exchange->words);
        buffer_fini(&exchange->claims);
        memory_free(exchange);
    }
}

struct exchange *queue_put(struct session *session)
{
    struct exchange *exchange = new_exchange(session->sessions);
    struct mailraft_buffer room = exchange->bytes, words = exchange->words, claims = exchange->claims;
    buffer_clear(&room);
    buffer_clear(&words);
    buffer_clear(&claims);
    session->login->references++;
    *exchange = (struct exchange){.session = session,
                                  .number = ++session->queue.last_number,
                                  .arrival = ++session->sessions->last_arrival,
                                  .silent = session->reply_mode != REPLY_ON,
                                  .bytes = room,
                                  .fills_cache = session->fills_cache && session->is_acting,
                                  .words = words,
                                  .login = session->login,
                                  .revision = session->login->account->revision,
                                  .claims = claims,
                                  .database = (uint8_t)session->database,
                                  .tracked.seen_index = session->sessions->known_index,
                                  .arrived_us = session->active_us,
                                  .wake_us = CLOCK_NEVER};
    STAILQ_INSERT_TAIL(&session->queue.exchanges, exchange, in_queue);
    session->queue.exchange_count++;
    pipeline_arrive(exchange);
    usage_recount(exchange);
    return exchange;
}

struct exchange *queue_current(struct session *session)
{
    if (session->current == NULL)
        session->current = queue_put(session);
    return session->current;
}

static void pop(struct session *session)
{
    struct exchange *exchange = STAILQ_FIRST(&session->queue.exchanges);
    STAILQ_REMOVE_HEAD(&session->queue.exchanges, in_queue);
    if (session->blocking == exchange) /* it began to block when it was answered already */
        session->blocking = NULL;
    session->queue.exchange_count--;
    usage_remove(exchange);
    if (exchange->audited.size > 0)
        session->sessions->hooks->end_audit(exchange, text_from(""));
    identity_release(exchange->login);
    free_exchange(session->sessions, exchange);
}

/* ---- What an exchange needs ---- */

static void set_unsent(struct session *session, struct exchange *unsent)
{
    struct session_list *holding = &session->sessions->holding;
    if (session->queue.unsent == NULL && unsent != NULL)
        TAILQ_INSERT_TAIL(holding, session, in_holding);
    else if (session->queue.unsent != NULL && unsent == NULL)
        TAILQ_REMOVE(holding, session, in_holding);
    session->queue.unsent = unsent;
}

void queue_hold(struct exchange *exchange)
{
    struct session *session = exchange->session;
    exchange->state = EXCHANGE_HELD;
    if (session->queue.unsent == NULL || exchange->number < session->queue.unsent->number)
        set_unsent(session, exchange);
}

void queue_release(const struct exchange *exchange)
{
    struct session *session = exchange->session;
    if (session->queue.unsent != exchange)
        return;
    usage_set_throttled(session, false);
    struct exchange *next = STAILQ_NEXT(exchange, in_queue);
    while (next != NULL && next->state != EXCHANGE_HELD)
        next = STAILQ_NEXT(next, in_queue);
    set_unsent(session, next);
}

/* Moves an exchange to another list of struct sessions. list: NULL: to none. */
static void move_to(struct exchange_list *list, struct exchange *exchange)
{
    if (exchange->list != NULL)
        TAILQ_REMOVE(exchange->list, exchange, in_list);
    exchange->list = list;
    if (list != NULL)
        TAILQ_INSERT_TAIL(list, exchange, in_list);
}

static void set_needs(struct exchange *exchange, enum exchange_needs needs)
{
    size_t *awaited = &exchange->session->sessions->status_awaited;
    *awaited -= exchange->needs == NEEDS_STATUS || exchange->needs == NEEDS_LEADER;
    *awaited += needs == NEEDS_STATUS || needs == NEEDS_LEADER;
    exchange->needs = needs;
}

void queue_await(struct exchange *exchange, enum exchange_needs needs)
{
    struct sessions *sessions = exchange->session->sessions;
    const struct exchange *blocking = exchange->session->blocking; /* a later one must go on blocking */
    bool is_timed = needs == NEEDS_TIME || needs == NEEDS_REPLICAS || needs == NEEDS_ADMIN;
    struct exchange_list *list = is_timed ? &sessions->timers : needs == NEEDS_TURN ? NULL : &sessions->unanswered;
    assert(exchange->state != EXCHANGE_IN_FLIGHT && needs != NEEDS_NOTHING);
    if (exchange->list != list) {
        if (exchange->needs != NEEDS_NOTHING) /* the wait that is over does not count for client_timeout_us */
            exchange->arrived_us = clock_now_us();
        move_to(list, exchange);
    }
    set_needs(exchange, needs);
    precedence_stamp(exchange);
    usage_recount(exchange);
    queue_wake_at(exchange, CLOCK_NEVER);
    exchange->state = EXCHANGE_WAITING;
    if ((is_timed || needs == NEEDS_TURN) && (blocking == NULL || blocking->number < exchange->number))
        exchange->session->blocking = exchange;
    if (needs == NEEDS_COMMAND || needs == NEEDS_QUERY || needs == NEEDS_REPLICAS || needs == NEEDS_ADMIN)
        queue_hold(exchange);
}

void queue_wait_on(struct exchange *exchange, int64_t now_us)
{
    exchange->arrived_us = now_us;
    move_to(exchange->list, exchange);
}

/* ---- Timers ---- */

/* An item of sessions->by_wake_time has the time as its order, the arrival as its name, and the exchange's address as
 * its value. */
void queue_wake_at(struct exchange *exchange, int64_t wake_us)
{
    struct sessions *sessions = exchange->session->sessions;
    if (wake_us == exchange->wake_us || (wake_us != CLOCK_NEVER && exchange->list != &sessions->timers))
        return;
    uint64_t arrival = htobe64(exchange->arrival), address = (uintptr_t)exchange;
    struct text name = {(const uint8_t *)&arrival, sizeof arrival};
    if (exchange->wake_us != CLOCK_NEVER)
        tree_remove(&sessions->forest, &sessions->by_wake_time, (uint64_t)exchange->wake_us, name);
    exchange->wake_us = wake_us > 0 ? wake_us : 0;
    if (wake_us != CLOCK_NEVER)
        tree_put(&sessions->forest, &sessions->by_wake_time,
                 (struct item){(uint64_t)exchange->wake_us, name, text_from_u64s(&address, 1)});
    forest_sweep(&sessions->forest, SIZE_MAX);
}

int64_t queue_timers_due_us(const struct sessions *sessions)
{
    return sessions->by_wake_time.tally.count > 0 ? (int64_t)tree_at(&sessions->by_wake_time, 0).order : CLOCK_NEVER;
}

/* The number of steps is fixed first, because an exchange that goes on may set a timer that is due, too. */
void queue_wake_timers(struct sessions *sessions, int64_t now_us)
{
    size_t due;
    tree_seek(&sessions->by_wake_time, (uint64_t)now_us + 1, text_from(""), &due);
    for (; due > 0 && queue_timers_due_us(sessions) <= now_us; due--) {
        uintptr_t address = text_u64(tree_at(&sessions->by_wake_time, 0).value, 0);
        queue_finish((struct exchange *)address, NULL, 0); // NOLINT(performance-no-int-to-ptr)
    }
}

/* ---- Flights ---- */

/* Takes an exchange out of the state IN_FLIGHT. The caller then answers or holds it. */
static void land(struct exchange *exchange)
{
    assert(exchange->state == EXCHANGE_IN_FLIGHT);
    exchange->state = EXCHANGE_WAITING;
    pipeline_land(exchange);
    throttle_land(exchange);
}

void queue_note_effect(struct exchange *exchange)
{
    if (exchange->needs != NEEDS_COMMAND)
        return;
    exchange->is_begun = exchange->is_repeatable;
    pipeline_place(exchange);
}

/* Lets an exchange in flight go on without the reply. Its request still counts until the reply comes, and so does the
 * letter that holds it at the leader. Otherwise clients that send short requests and hang up could fill the leader. */
static void abandon_flight(struct exchange *exchange)
{
    if (exchange->state != EXCHANGE_IN_FLIGHT)
        return;
    struct sessions *sessions = exchange->session->sessions;
    struct flight *flight = slots_find(&sessions->flights, exchange->flight);
    *flight =
        (struct flight){.bytes = sizeof(struct letter) + exchange->bytes.size, .fills_cache = exchange->fills_cache};
    usage_add_flight(sessions, flight);
    queue_note_effect(exchange);
    land(exchange);
}

void queue_recall(struct sessions *sessions, uint64_t number)
{
    const struct flight *flight = slots_find(&sessions->flights, number);
    struct exchange *exchange = flight != NULL ? flight->exchange : NULL;
    if (exchange == NULL)
        return;
    assert(exchange->needs == NEEDS_QUERY);
    abandon_flight(exchange);
    queue_hold(exchange);
}

struct exchange *queue_end_flight(struct sessions *sessions, uint64_t number)
{
    const struct flight *flight = slots_find(&sessions->flights, number);
    if (flight == NULL)
        return NULL;
    struct exchange *exchange = flight->exchange;
    usage_remove_flight(sessions, flight);
    slots_remove(&sessions->flights, number);
    if (exchange != NULL)
        land(exchange);
    return exchange;
}

/* ---- Answers ---- */

/* Stops sending requests until the connection has drained. */
static void choke(struct session *session)
{
    usage_set_choked(session, true);
    precedence_remove_applicant(session);
    if (session->blocking != NULL)
        precedence_remove_straggler(session->blocking);
}

bool queue_admit(struct session *session, size_t answer_bytes)
{
    if (answer_bytes <= ANSWER_SMALL)
        return true;
    if (!session->choked && !session->sessions->connection.admit(session->connection, answer_bytes))
        choke(session);
    return !session->choked;
}

/* Closes the connection in place of an answer that is about to leave, if doubt.h says so. command: NULL if it is not
 * known. The queue is cleared at the end of the round, because the caller may be walking through the exchanges. */
static void abort_at_failure(struct session *session, const struct exchange *first, const struct command *command,
                             const struct mailraft_buffer *answer)
{
    if (answer->size == 0 || answer->bytes[0] != '-' ||
        !doubt_closes(session, first, command, text_from_buffer(answer)))
        return;
    log_debug(session->sessions->log, "Client %s is closed: %.*s", session->peer, (int)answer->size - 3,
              answer->bytes + 1);
    session->is_aborted = true;
    queue_dismiss(session);
}

static void send_answer(struct session *session, bool silent, struct mailraft_buffer *answer)
{
    if (silent || answer->size == 0 || session->is_aborted)
        return;
    session->sessions->output_bytes += answer->size;
    if (!session->sessions->connection.send(session->connection, answer))
        choke(session);
}

/* Returns whether the first exchange, which is answered, may leave. */
static bool may_leave(const struct exchange *first)
{
    const struct session *session = first->session;
    return session->tracker == NULL || session->sessions->hooks->clear_way(first);
}

/* Sends the answer of the first exchange, and frees that. */
static void leave(struct exchange *first, struct mailraft_buffer *answer)
{
    struct session *session = first->session;
    bool is_from_script = first->has_script && !first->is_given_up; /* the text of such an error is the user's */
    if (!first->silent && !is_from_script)
        abort_at_failure(session, first, first->command, answer);
    session->doubt.has_written |= first->has_written;
    send_answer(session, first->silent, answer);
    if (first->has_written && !first->silent && !session->is_aborted) {
        session->queue.written_us = clock_now_us();
        session->sessions->connection.note_write(session->connection);
    }
    if (first->has_open_receipt && !session->is_aborted)
        session->sessions->hooks->note_sent(first);
    if (session->tracker != NULL)
        session->sessions->hooks->follow_answer(first);
    pop(session);
}

void queue_let_go(struct session *session)
{
    struct exchange *first = STAILQ_FIRST(&session->queue.exchanges);
    leave(first, &first->bytes);
}

bool queue_is_full(const struct session *session)
{
    const struct sessions *sessions = session->sessions;
    bool is_crowded =
        session->choked || sessions->usage.choked >= sessions->settings.flight_bytes_max ||
        (sessions->status.writes_may_wait && usage_limited(sessions) >= sessions->settings.flight_bytes_max);
    return session->is_held || session->blocking != NULL || session->queue.exchange_count >= EXCHANGES_MAX ||
           session->usage.total >= (is_crowded ? COUNTED_CROWDED : COUNTED_MAX) || session->usage.is_throttled;
}

static void read_on(struct session *session)
{
    bool waits = session->line != NULL && !session->has_turn;
    if (!session->paused || waits || session->closing || session->is_held || session->blocking != NULL ||
        session->queue.exchange_count > EXCHANGES_RESUME || session->usage.total > COUNTED_RESUME)
        return;
    session->paused = false;
    session->sessions->connection.pause(session->connection, false);
}

/* Returns whether a command that may block has to be dropped, because nothing may be taken for a client that may be
 * gone. A client that has only closed its sending side still gets an answer that is there at once, as in Redis. */
static bool is_forsaken(const struct exchange *exchange)
{
    const struct session *session = exchange->session;
    if (session->has_hung_up)
        return exchange->has_slept || (exchange->is_repeatable && !session->sessions->status.open);
    return session->closing && (exchange->has_slept || exchange->is_repeatable);
}

/* Lets queued messages overtake a command that may block. They came while earlier answers were still due. */
static void let_messages_pass(struct exchange *first)
{
    struct session *session = first->session;
    for (struct exchange *next; (next = STAILQ_NEXT(first, in_queue)) != NULL && next->kind == USAGE_MESSAGE;) {
        STAILQ_REMOVE(&session->queue.exchanges, next, exchange, in_queue);
        STAILQ_INSERT_HEAD(&session->queue.exchanges, next, in_queue); /* for pop() */
        send_answer(session, false, &next->bytes);
        pop(session);
    }
}

void queue_flush(struct session *session)
{
    struct exchange *first;
    assert(!session->is_acting);
    while ((first = STAILQ_FIRST(&session->queue.exchanges)) != NULL && first->state == EXCHANGE_ANSWERED &&
           may_leave(first))
        leave(first, &first->bytes);
    if (first != NULL && is_forsaken(first)) {
        session->closing = true; /* Redis sends no reply either */
        queue_clear(session);
        first = NULL;
    }
    if (first != NULL && first->state == EXCHANGE_WAITING && first->needs == NEEDS_TURN && !session->is_aborted) {
        queue_finish(first, NULL, 0); /* calls queue_flush() again */
        return;
    }
    if (first != NULL && first->state != EXCHANGE_ANSWERED && queue_may_block(first))
        let_messages_pass(first);
    bool awaits_client = session->open_receipts != NULL && !session->sessions->stopped; /* see Closing in receipts.h */
    if (first == NULL && session->closing && !awaits_client)
        session->sessions->connection.close(session->connection);
    read_on(session);
}

void queue_dismiss(struct session *session)
{
    session->closing = session->is_dismissed = true;
    session->sessions->has_dismissed = true;
}

void queue_flush_dismissed(struct sessions *sessions)
{
    while (sessions->has_dismissed) {
        sessions->has_dismissed = false;
        struct session *session;
        TAILQ_FOREACH (session, &sessions->all, in_all) {
            if (session->is_aborted)
                queue_clear(session);
            if (session->is_shut_out)
                queue_send(session); /* refuses the requests that wait for a route */
            if (session->closing)
                queue_flush(session);
        }
    }
}

/* Ends every wait of an exchange. */
static void settle(struct exchange *exchange)
{
    struct session *session = exchange->session;
    assert(exchange->state != EXCHANGE_IN_FLIGHT);
    queue_release(exchange);
    queue_wake_at(exchange, CLOCK_NEVER);
    move_to(NULL, exchange);
    set_needs(exchange, NEEDS_NOTHING);
    if (session->blocking == exchange) {
        session->blocking = NULL;
        session->admin = (struct admin){.stage = ADMIN_NEW};
    }
    if (exchange->then.drop != NULL)
        exchange->then.drop(exchange->then.context);
    exchange->then = (struct continuation){.finish = NULL};
    exchange->state = EXCHANGE_ANSWERED;
}

static void count_error(struct sessions *sessions, const struct mailraft_buffer *answer)
{
    if (answer->size > 0 && answer->bytes[0] == '-')
        sessions->hooks->count_error(sessions, answer);
}

void queue_answer(struct exchange *exchange, struct mailraft_buffer *answer)
{
    struct session *session = exchange->session;
    if (exchange->unblocker_id != 0)
        session->sessions->hooks->end_unblocked(exchange, answer);
    session->sessions->hooks->end_command(exchange, answer);
    if (!exchange->is_inquiry || !exchange->silent) /* the request that it was for is answered later */
        count_error(session->sessions, answer);
    settle(exchange);
    if (STAILQ_FIRST(&session->queue.exchanges) == exchange && may_leave(exchange)) {
        leave(exchange, answer);
        queue_flush(session);
        return;
    }
    struct mailraft_buffer request = exchange->bytes;
    exchange->bytes = *answer;
    *answer = request;
    usage_set_kind(exchange, USAGE_ANSWER);
}

/* Returns whether a blocking command ends with its connection, and not with an error. Workers exit at an error, but
 * connect again if their server goes away. */
static bool ends_silently(const struct exchange *exchange)
{
    const struct sessions *sessions = exchange->session->sessions;
    return exchange->is_repeatable && (exchange->is_waiter || !exchange->is_begun) &&
           (sessions->drain.phase != DRAIN_NONE || sessions->removed);
}

void queue_give_up(struct exchange *exchange, bool is_uncertain, const char *reason)
{
    struct mailraft_buffer error = {.bytes = NULL};
    abandon_flight(exchange);
    exchange->is_given_up = true;
    exchange->has_written |= is_uncertain && !exchange->only_reads;
    if (ends_silently(exchange))
        exchange->silent = exchange->session->closing = true;
    if (is_uncertain || exchange->has_effect)
        reply_put_error(&error, "UNCERTAIN %s: the command may or may not be executed", reason);
    else
        reply_put_error(&error, "CLUSTERDOWN %s; not executed", reason);
    queue_answer(exchange, &error);
    buffer_fini(&error);
}

void queue_begin_step(struct session *session, struct exchange *exchange)
{
    assert(!session->is_acting);
    session->is_acting = true;
    session->current = exchange;
    session->reply = session->sessions->spare;
    session->sessions->spare = (struct mailraft_buffer){.bytes = NULL};
}

void queue_send_ahead(struct session *session)
{
    assert(session->current == STAILQ_FIRST(&session->queue.exchanges));
    send_answer(session, session->current->silent, &session->reply);
    buffer_clear(&session->reply);
}

/* The reply leaves the session first, because an answer may let the next command take a step. */
void queue_end_step(struct session *session)
{
    struct exchange *exchange = session->current;
    struct mailraft_buffer reply = session->reply;
    assert(session->is_acting);
    session->is_acting = false;
    session->current = NULL;
    session->reply = (struct mailraft_buffer){.bytes = NULL};
    if (exchange == NULL && STAILQ_EMPTY(&session->queue.exchanges) && session->tracker == NULL) {
        count_error(session->sessions, &reply);
        if (session->reply_mode == REPLY_ON)
            abort_at_failure(session, NULL, session->command, &reply);
        send_answer(session, session->reply_mode != REPLY_ON, &reply);
    } else if (exchange == NULL) {
        queue_answer(queue_put(session), &reply);
    } else if (exchange->state == EXCHANGE_ANSWERED) {
        queue_answer(exchange, &reply);
    } else {
        usage_recount(exchange);
    }
    if (session->sessions->spare.bytes != NULL)
        buffer_fini(&session->sessions->spare);
    buffer_clear(&reply);
    session->sessions->spare = reply;
}

bool queue_may_block(const struct exchange *exchange)
{
    return exchange->list == &exchange->session->sessions->timers || exchange->is_repeatable;
}

/* Moves the last exchange before another one, which is not the first. */
static void move_before(struct exchange *last, const struct exchange *next)
{
    struct exchange_queue *exchanges = &last->session->queue.exchanges;
    struct exchange *previous = STAILQ_FIRST(exchanges);
    STAILQ_REMOVE(exchanges, last, exchange, in_queue);
    while (STAILQ_NEXT(previous, in_queue) != next)
        previous = STAILQ_NEXT(previous, in_queue);
    STAILQ_INSERT_AFTER(exchanges, previous, last, in_queue);
}

bool queue_push(struct session *session, struct mailraft_buffer *message)
{
    return queue_push_before(session, message, NULL);
}

bool queue_push_before(struct session *session, struct mailraft_buffer *message, const struct exchange *next)
{
    struct sessions *sessions = session->sessions;
    const struct exchange *first = STAILQ_FIRST(&session->queue.exchanges);
    if (session->is_aborted)
        return true;
    if (first == next || (session->queue.exchange_count == 1 && queue_may_block(first))) {
        sessions->output_bytes += message->size;
        return sessions->connection.push(session->connection, message);
    }
    size_t room = sessions->settings.flight_bytes_max, own = session->usage.by_kind[USAGE_MESSAGE];
    bool has_little = own + message->size <= ANSWER_SMALL; /* so others have filled the room */
    if (own > room / 4 * 3 || (sessions->usage.messages > 4 * room && !has_little))
        return false;
    struct exchange *exchange = queue_put(session);
    exchange->silent = false;
    exchange->tracked.seen_index = 0;
    exchange->state = EXCHANGE_ANSWERED;
    mailraft_buffer_put(&exchange->bytes, message->bytes, message->size);
    usage_set_kind(exchange, USAGE_MESSAGE);
    if (next != NULL)
        move_before(exchange, next);
    return true;
}

void queue_continue(struct session *session, struct continuation then, const uint8_t *bytes, size_t size)
{
    struct exchange *exchange = session->current;
    exchange->then = (struct continuation){.finish = NULL};
    exchange->state = EXCHANGE_ANSWERED;
    buffer_clear(&session->reply);
    if (then.finish != NULL)
        then.finish(session, then.context, bytes, size);
    else
        then.finish_plain(session);
    if (exchange->state == EXCHANGE_ANSWERED) /* the next command of a transaction may be HELLO */
        exchange->protocol = 0;
    if (then.drop != NULL && exchange->then.context != then.context)
        then.drop(then.context);
}

void queue_finish(struct exchange *exchange, const uint8_t *bytes, size_t size)
{
    struct session *session = exchange->session;
    abandon_flight(exchange);
    queue_release(exchange);
    exchange->is_try = false;
    if (session->blocking == exchange)
        session->blocking = NULL;
    queue_begin_step(session, exchange);
    queue_continue(session, exchange->then, bytes, size);
    queue_end_step(session);
    queue_send(session);
    queue_flush(session);
}

void queue_clear(struct session *session)
{
    struct exchange *first;
    while ((first = STAILQ_FIRST(&session->queue.exchanges)) != NULL) {
        if (first->unblocker_id != 0)
            session->sessions->hooks->end_unblocked(first, NULL);
        abandon_flight(first);
        settle(first);
        pop(session);
    }
}

/* ---- Other sessions ---- */

struct session *session_find(const struct sessions *sessions, int64_t id)
{
    return tree_get_address(&sessions->by_id, (uint64_t)id);
}

void session_disconnect(struct session *session, const char *reason)
{
    struct mailraft_error err;
    error_raise(&err, &SERVER_ERROR, "%s", reason);
    complaints_warn(&session->sessions->complaints, &err, "Closed the connection of client %s", session->peer);
    queue_dismiss(session);
}
