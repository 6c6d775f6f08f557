/* hooks.h - all that the queue knows of the features. Features call the queue, and the queue calls them only through
 * this table, which sessions.c fills in. No hook is NULL.
 *
 * Speed:     each hook is called only under the condition that its comment names. So while the cluster has no users, a
 *            SET or GET costs at most one call, that of `end_command`.
 * Threads:   the clients' thread. */
#ifndef REDIS_HOOKS_H
#define REDIS_HOOKS_H

#include "redis/queue/identity.h"

struct queue_hooks {
    /* ---- Users ---- */

    /* Checks a request whose user has changed. Returns false after putting an error. */
    bool (*check_again)(struct exchange *exchange, struct mailraft_buffer *error);

    /* Completes the copy of a request that is sent, if it has a script or sessions->is_stamping is set. */
    void (*seal)(const struct exchange *exchange, struct mailraft_buffer *request);

    /* Completes a query that has no exchange, if sessions->is_stamping is set. */
    void (*stamp)(const struct sessions *sessions, const struct account *account, struct mailraft_buffer *request);

    /* Takes an answer that says that the request's user has changed. Returns false if it brings no new stamp. */
    bool (*take_stale)(const struct exchange *exchange, struct text bulletin);

    /* Removes the leader's notes from the answer to a request with a script. */
    void (*take_notes)(const struct exchange *exchange, struct mailraft_buffer *answer);

    void (*confirm_login)(struct login *login); /* it is not confirmed yet, and the leader has passed its request */
    void (*free_login)(struct login *login);    /* its last reference is gone */

    /* ---- Statistics ---- */

    /* Records the command of an exchange that is about to be answered. */
    void (*end_command)(struct exchange *exchange, const struct mailraft_buffer *answer);

    /* Takes an exchange that ends without an answer, while it still has commands in `audited`. */
    void (*end_audit)(struct exchange *exchange, struct text answer);

    /* Counts an answer that begins like an error. */
    void (*count_error)(struct sessions *sessions, const struct mailraft_buffer *answer);

    /* ---- Others ---- */

    /* Notes where a request has run, and takes the note from its answer, if the session has a tracker or had one when
     * the request was sent. */
    void (*place_reply)(struct exchange *exchange, struct letter *reply);

    /* If the session has a tracker, these two come before and after the first answer in its queue is sent. The answer
     * waits if the first returns false. */
    bool (*clear_way)(const struct exchange *exchange);
    void (*follow_answer)(const struct exchange *exchange);

    /* Ends an exchange that has an unblocker_id, and may change its answer. answer: NULL if the client is gone. */
    void (*end_unblocked)(const struct exchange *exchange, struct mailraft_buffer *answer);

    /* Notes that the connection has just got the answer of an exchange with an open receipt. */
    void (*note_sent)(const struct exchange *exchange);

    /* Returns whether a connection may end in place of the error for a command, which may be NULL. */
    bool (*may_abort)(const struct session *session, const struct command *command);
};

#endif
