/* queue.h - the queue of a session: one exchange for each request that has no answer yet, or whose answer has to wait
 * for the answers before it. The order that sessions.h promises is kept here. outcomes.h takes the leader's replies.
 *
 *              ┌─────── not executed ───────┐
 *              v                            │
 *   new ───> HELD ────── queue_send ───> IN_FLIGHT
 *    │         │                            │
 *    │         │ time-out                   │ reply, time-out
 *    │         v                            │
 *    │      ANSWERED <──────────────────────┘
 *    │         ^  └── first in the queue ──> sent to the client, and freed
 *    │         │ queue_finish
 *    └───> WAITING
 *
 * HELD:      needs an answer from the leader, but its request is not on its way. queue.unsent is the first of these.
 * IN_FLIGHT: its request was sent to the leader, or to local_reads.h. A flight refers to it.
 * WAITING:   needs something else: a status, a leader, a ticket, the clock, or its turn.
 * ANSWERED:  needs nothing. Its bytes are the answer. (While queue_finish() lets a command go on, its exchange is in
 *            this state, too. If the command asks for more, it goes back to HELD or WAITING.)
 *
 * Order:     pipeline.h says when a request may be sent, and sent again. path.h names its path, and why it is held.
 * Caches:    the first exchange leaves as soon as it is answered, unless its session is a tracker. Then it may have to
 *            wait for invalidations that come before it (tracking.h).
 * Steps:     a command runs in steps: one when it comes, and one each time it has what it asked for. A step writes only
 *            into the reply of its own session, and changes no other session's queue. So the caller of a step may be
 *            walking through a list of exchanges or sessions.
 * Failures:  the connection may end in place of -CLUSTERDOWN, -UNCERTAIN and -MASTERDOWN (doubt.h), and always does
 *            with disconnect_without_leader. Earlier answers have left by then. Later ones are dropped, because the
 *            client would mistake the next answer for the missing one.
 * Ownership: exchanges belong to the queue. A pointer is valid until the exchange is answered. */
#ifndef REDIS_QUEUE_H
#define REDIS_QUEUE_H

#include "redis/queue/pipeline.h"
#include "redis/queue/session_state.h"

#define EXCHANGES_MAX 1024 /* a session with this many is not read from */

/* A new session expects answers of this size, so it has at most 16 requests in flight. */
#define UNPROVEN_FIRST (ANSWERS_MAX / 16)

/* ---- Asking ---- */

/* Adds an exchange to the end of the queue. */
struct exchange *queue_put(struct session *session);

/* Returns the exchange of the command that the session carries out. Adds one if the command has none yet. */
struct exchange *queue_current(struct session *session);

/* Lets the exchange wait for what it needs. If that is a command or a query, its bytes are the request, which the next
 * queue_send() may send. */
void queue_await(struct exchange *exchange, enum exchange_needs needs);

/* Lets an exchange in sessions->timers go on at wake_us. CLOCK_NEVER cancels that. Ignores any other exchange. */
void queue_wake_at(struct exchange *exchange, int64_t wake_us);

int64_t queue_timers_due_us(const struct sessions *sessions);      /* the earliest of these times, or CLOCK_NEVER */
void queue_wake_timers(struct sessions *sessions, int64_t now_us); /* lets those go on whose time has come */

/* Sends the requests that may be sent now. */
void queue_send(struct session *session);

/* Returns why session->queue.unsent is held now, without sending it. Between two rounds, HOLD_NONE means that an event
 * has failed to call queue_send(). */
enum hold queue_find_hold(const struct session *session);

/* Returns whether a drain drops an exchange (redis/drain.h). Neither it nor a later one has changed any data. */
bool queue_is_cut(const struct exchange *exchange);

/* Returns whether a query at the end of the queue could be sent now. */
bool queue_may_ask(const struct session *session);

/* ---- Answering ---- */

/* Returns whether the answer to a query may be sent now. If not, the session sends nothing until there is room. */
bool queue_admit(struct session *session, size_t answer_bytes);

/* Answers an exchange. Afterwards the buffer may hold other bytes. It still belongs to the caller. */
void queue_answer(struct exchange *exchange, struct mailraft_buffer *answer);

/* Begins a step of a command, with an empty session_reply(). exchange: NULL if the command has none yet. */
void queue_begin_step(struct session *session, struct exchange *exchange);

/* Sends session_reply() as the beginning of a long answer, and empties it. The command must have its turn. */
void queue_send_ahead(struct session *session);

/* Ends the step. Answers the command with session_reply(), unless it has asked for more. */
void queue_end_step(struct session *session);

bool queue_may_block(const struct exchange *exchange); /* for a time that client_timeout_us does not limit */

/* Sends a message to a subscriber, after its pending answers. But a message overtakes a command that may block for
 * long. Returns false, and sends nothing, if too many messages wait already. */
bool queue_push(struct session *session, struct mailraft_buffer *message);

/* Does the same, but the message goes before the answer of an exchange. next: NULL: none. */
bool queue_push_before(struct session *session, struct mailraft_buffer *message, const struct exchange *next);

/* Lets the command of an exchange go on, because what it needed is there or will not come. Answers the exchange, unless
 * the command asks for more. bytes: what the leader answered, or NULL. */
void queue_finish(struct exchange *exchange, const uint8_t *bytes, size_t size);

/* Calls a continuation of the command that the session carries out. Then frees its context, unless the command has
 * asked for more with the same one. The state of session->current tells whether the answer is in session_reply(). */
void queue_continue(struct session *session, struct continuation then, const uint8_t *bytes, size_t size);

/* Sends the answers whose turn has come. Then closes the connection if that is due, or reads on if there is room. */
void queue_flush(struct session *session);

/* Closes the connection from outside of its session. Nothing more is read, and the client still gets the answers that
 * are due, but none to a blocking command. The session's queue is not touched before the end of the round. */
void queue_dismiss(struct session *session);
void queue_flush_dismissed(struct sessions *sessions); /* at the end of a round */

/* Frees all exchanges, because the client is gone. */
void queue_clear(struct session *session);

/* Returns whether the session has to wait before it reads another request. */
bool queue_is_full(const struct session *session);

void queue_fini(struct sessions *sessions); /* frees the exchanges that were kept to be used again */

/* ---- Other sessions ---- */

struct session *session_find(const struct sessions *sessions, int64_t id); /* NULL: this node has no such client */

/* Closes the connection from outside of its session (queue_dismiss), and logs why. */
void session_disconnect(struct session *session, const char *reason);

/* ---- For sending.c, outcomes.c and local_reads.c ---- */

/* Moves session->queue.unsent on if it is this exchange, which is about to leave the state HELD. */
void queue_release(const struct exchange *exchange);

/* Removes a flight. Returns the exchange that waits for the reply, or NULL if none does. The caller then answers or
 * holds that exchange. */
struct exchange *queue_end_flight(struct sessions *sessions, uint64_t number);

/* Holds the query of a flight without waiting for its reply, if there still is such a query. */
void queue_recall(struct sessions *sessions, uint64_t number);

void queue_note_effect(struct exchange *exchange); /* the leader may have carried out its request */
void queue_hold(struct exchange *exchange);        /* its request is to be sent again */
void queue_ask_alone(struct sessions *sessions, struct letter *letter); /* gives it to the server at once */
void queue_wait_on(struct exchange *exchange, int64_t now_us);          /* client_timeout_us counts anew */

void queue_let_go(struct session *session); /* sends the first answer, even if it waits for invalidations */

/* Answers an exchange with an error. is_uncertain: its command may have been executed, or may still be. */
void queue_give_up(struct exchange *exchange, bool is_uncertain, const char *reason);

#endif
