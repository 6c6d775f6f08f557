/* audit.h - logs which client has changed the users, the settings, the functions or the members, has flushed a
 * database or has taken a backup, and whose script was stopped for its time.
 *
 * Outcome:   a command is logged when it is answered, unless the answer says that it had no effect. If its session ends
 *            first, it is logged then. A flush, and a command that is meant to take long, are logged when they begin,
 *            unless this node cannot check the client's permissions yet.
 * Secrets:   a line has no rule of a user, no secret setting, and no code.
 * Rate:      each kind gets AUDIT_LINES_PER_SECOND. Its next line says how many were left out. If none
 *            comes soon, a line of its own does.
 * Threads:   the clients' thread. */
#ifndef REDIS_AUDIT_H
#define REDIS_AUDIT_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"

#define AUDIT_LINES_PER_SECOND 10

struct audit *audit_new(void); /* for memory_free() */

/* Returns false for most commands that are not logged, and is quick. */
static inline bool audit_may_concern(const struct command *command)
{
    return (command->flags & CMD_ADMIN) != 0 || command->op == STORE_FLUSHALL || command->op == STORE_FLUSHDB ||
           command->op == STORE_SCRIPT_FLUSH ||
           (command->op >= STORE_FUNCTION_LOAD && command->op <= STORE_FUNCTION_RESTORE);
}

/* Notes a command that has just begun. is_queued: it is the next command of the current exchange's EXEC.
 * is_verified: this node could check the client's permissions. */
void audit_begin(struct session *session, const struct command *command, const struct text *words, size_t count,
                 bool is_queued, bool is_verified);

void audit_note_inner(const struct session *session, const struct command *command); /* a script has run it */

/* Logs what was noted for an exchange, and a script that was stopped. answer: empty if the session ends without one. */
void audit_end(struct exchange *exchange, struct text answer);

int64_t audit_due_us(const struct sessions *sessions); /* when to call the next function, or CLOCK_NEVER */
void audit_go_on(struct sessions *sessions);

#endif
