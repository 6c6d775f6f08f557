/* deferred.h - the commands of a transaction that the session carries out after the store has executed it.
 *
 * A command with CMD_HAS_EFFECT must not act if EXEC executes nothing. So it is *deferred*, and so are the session's
 * own commands behind it, because they may show its effect. The request has a placeholder for each, which their answers
 * replace. A change of users or of notifications is an operation of the request, and acts at its place.
 *
 * Errors:    the transaction is executed by then. If a deferred command times out, EXEC answers -UNCERTAIN.
 * Threads:   the clients' thread. */
#ifndef REDIS_DEFERRED_H
#define REDIS_DEFERRED_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"

struct deferred;

struct deferred *deferred_new(void);
void deferred_free(void *deferred); /* NULL is fine */

/* Defers a command, and adds its operation or its placeholder to the request. position: among the request's. */
void deferred_add(struct deferred *deferred, struct session *session, const struct command *command,
                  const struct text *words, size_t count, size_t position, struct store_request *request);

/* Carries out the commands, and answers EXEC. result: the store's answer, an array. Takes `deferred`. */
void deferred_run(struct deferred *deferred, struct session *session, struct text result);

#endif
