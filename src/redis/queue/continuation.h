/* continuation.h - for commands that a session carries out by itself: how they answer, and how they ask for data that
 * they lack.
 *
 * Answering: the command puts its answer into session_reply(), which is empty when it begins. Each session has
 *            its own reply, and only while one of its commands takes a step (queue.h).
 * Asking:    if the command lacks something for its answer, it calls one of the functions below, once. `finish` is
 *            called when that is there. It puts the answer into session_reply(), or asks for something else. `finish`
 *            is not called if the command times out or its client closes the connection.
 * Ownership: `drop` frees the context when the command is answered, or goes on with another context. NULL: the context
 *            is borrowed.
 * Threads:   the clients' thread. */
#ifndef REDIS_CONTINUATION_H
#define REDIS_CONTINUATION_H

#include "redis/queue/session_state.h"
#include "resp/reply.h"
#include "store/store.h"

struct mailraft_buffer *session_reply(struct session *session);
bool session_is_resp3(const struct session *session);

/* Replaces `bytes` by the request for one operation, with the session's database and protocol. */
void session_put_request(const struct session *session, enum store_op op, const struct text *arguments, size_t count,
                         struct mailraft_buffer *bytes);

/* Asks the store for one operation in the session's database, through the leader. `finish` gets the bytes of the
 * answer. If `finish` is NULL, the client gets them. */
void session_ask_store(struct session *session, enum store_op op, const struct text *arguments, size_t count,
                       finish_function *finish, void (*drop)(void *context), void *context);

/* Answers a query at once, if that is possible (raft/requests/shortcut.h). Otherwise returns false. This thread serves
 * nobody else meanwhile, so the command must be a "fast" one, and it is answered only while answers are small. */
bool session_read_now(struct session *session, enum store_op op, const struct text *arguments, size_t count);

/* Loads the keys of the next requests into the processor's cache, so that session_read_now() is faster for a pipeline.
 * bytes: they begin with a request. Returns how many of them need no further call. */
size_t session_prefetch(struct session *session, const uint8_t *bytes, size_t size);

/* Asks the store only once, because the command can do without the answer. `finish` gets NULL if there is none. The
 * caller must have checked queue_may_ask(). */
void session_try_store(struct session *session, enum store_op op, const struct text *arguments, size_t count,
                       finish_function *finish, void (*drop)(void *context), void *context);

/* Asks the server for its status, which is in sessions->status afterwards. This needs no leader. If the server does not
 * answer soon, because its disk hangs, `finish` has to use the last status that came. */
void session_ask_status(struct session *session, finish_function *finish, void (*drop)(void *context), void *context);

/* Asks the leader how many other members have the session's last write on disk. `finish` gets a raft_index with that
 * number, or NULL if there is no answer by until_us. The leader waits a moment for the number to reach `least`.
 * Nothing else of the client is read until then. */
void session_ask_replicas(struct session *session, uint64_t least, int64_t until_us, finish_function *finish);

/* Sends session->admin to the leader. `finish` gets the answer, or NULL if there is none by until_us. Nothing else of
 * the client is read until then. */
void session_ask_admin(struct session *session, int64_t until_us, finish_function *finish);

/* Waits for a route to the leader, or for an outage (outage.h). If one of them is there already, goes on at once. */
void session_await_leader(struct session *session, void (*finish)(struct session *session));

/* Waits until the clock says until_us. Nothing else of the client is read until then. */
void session_await_time(struct session *session, int64_t until_us, void (*finish)(struct session *session));

/* Waits until all earlier requests are answered. Nothing else of the client is read until then. */
void session_await_turn(struct session *session, void (*finish)(struct session *session));

#endif
