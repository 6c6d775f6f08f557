/* acl.h - the check of each command, and how it stays right although this node's users may be old.
 *
 * A command is checked when it is read, by the account of its login (accounts.h, login.h). A change of that user may be
 * acknowledged already. Three rules close this gap:
 *
 * Stamps:    a request to the store names the user's version, and the store refuses it if the user has changed since
 *            (store/users/stored_users.h). That *stale* answer brings the new user. The request is checked and sent
 *            again.
 * Inquiries: the node asks the leader before a command that shows data or changes the node by itself (inquiry.h).
 * Listeners: messages and invalidations come from this node's log, which has the change before any later entry.
 *            The lines of a monitor wait for a question to the leader (monitor.h).
 *
 * Scripts:   a request with a script carries the rights of its user, and the leader checks each command of the script.
 * Threads:   the clients' thread. */
#ifndef REDIS_ACL_H
#define REDIS_ACL_H

#include "redis/commands/acl_check.h"
#include "redis/users/login.h"

/* Returns whether the session's user may give a command. Otherwise puts an error, and notes it for ACL LOG. */
bool acl_permits(struct session *session, unsigned database, const struct command *command, const struct text *words,
                 size_t count);

/* Does the same for an earlier login of the session, such as the one that has given EXEC. */
bool acl_permits_as(struct login *login, const struct command *command, const struct text *words, size_t count);

/* Keeps the words of a command that the session carries out by itself, so that it can be checked again. The commands
 * of the store are in the request. */
void acl_claim(struct exchange *exchange, const struct text *words, size_t count);

/* Checks an exchange that has a request for the leader, or a claim. Returns false after putting an error. */
bool acl_check_again(struct exchange *exchange, struct mailraft_buffer *error);

/* Adds the rights and the stamp to the copy of an exchange's request that is sent. */
void acl_seal(const struct exchange *exchange, struct mailraft_buffer *request);

/* Takes the bulletin of a stale answer. Returns false if the request would have the same stamp again. */
bool acl_take_stale(const struct exchange *exchange, struct text bulletin);

#endif
