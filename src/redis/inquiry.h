/* inquiry.h - asks the leader for the users before a command that no stamp protects (acl.h).
 *
 * The request stays unread meanwhile, and a silent exchange blocks its session. Then the request is read again, and
 * checked by the users that have come. This is the one place that decides which commands wait:
 *
 * Strangers: a node that does not know its users answers a client without a login only CMD_ALWAYS_OPEN. Any other
 *            command waits for a leader, and is refused after client_timeout_us.
 * Flagged:   CMD_ASKS_LEADER waits for a leader, too. If none comes, the users that the node knows decide, so that
 *            operators can still inspect it. But only the default user may then begin to download its data.
 * Logins:    ask if there is a leader, so that a new password counts at once. One that would be refused waits for one.
 *            If none comes, it is not called wrong, unless the node knows no password but requirepass. One that would
 *            be accepted waits only briefly for a busy leader, and then stays unconfirmed (login.h).
 * Threads:   the clients' thread. */
#ifndef REDIS_INQUIRY_H
#define REDIS_INQUIRY_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"

/* Both are called in the first step of a command that the session carries out by itself. */

/* Begins an inquiry if the command needs one. Returns whether it has. */
bool inquiry_begin(struct session *session, const struct command *command, const struct text *words, size_t count);

/* Returns whether the command may run without a further inquiry. Otherwise puts an error. */
bool inquiry_allows(struct session *session, const struct command *command, const struct text *words, size_t count);

/* Stops waiting for a busy leader on behalf of commands that can do without its answer, such as a login that this
 * node accepts. Otherwise no user could log in during a long script, to kill it or to probe the node. */
void inquiry_end_attempts(struct sessions *sessions, int64_t now_us);

#endif
