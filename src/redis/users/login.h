/* login.h - a login says as which user a client acts. A new connection is logged in as "default" without a password.
 *
 * As in Redis, a login outlasts a change of the password. But this node may have accepted it by a password that was
 * already revoked. So a login has a state:
 *
 *   UNCONFIRMED ───> CONFIRMED     UNCONFIRMED: only the users that this node knew have accepted it.
 *        │               ^         CONFIRMED:   the leader's users have, at a moment after the client logged in.
 *        └──> FALLEN ────┘         FALLEN:      newer users refuse it. A request in flight may still confirm it.
 *
 * Fallen:    a client without a password must log in. Any other is disconnected, and so is one that listens.
 * Changes:   a session is disconnected at once if its user is deleted. So it is if it subscribes, monitors, tracks or
 *            is blocked, and the login that gave this command could not give it any more.
 * Limits:    a login beyond maxclients-by-user closes the connection. Only AUTH and HELLO count, and not on the
 *            operator port.
 * Default:   requirepass is one of the default user's passwords, and takes the place of nopass (requirepass.h).
 * Ownership: a session holds a reference. So do its exchanges, its subscriptions, its monitor and its tracker,
 *            because the client may log in as another user meanwhile.
 * Threads:   the clients' thread. */
#ifndef REDIS_LOGIN_H
#define REDIS_LOGIN_H

#include "redis/users/accounts.h"

void login_free(struct login *login); /* after its last reference is gone */

/* ---- Logging in and out ---- */

void login_reset(struct session *session); /* makes it the default user, as for a new connection */
void login_end(struct session *session);   /* the client is gone */

bool login_needs_password(const struct sessions *sessions, const struct acl_user *user);

/* password: without bytes if the client has given none. */
bool login_accepts(const struct sessions *sessions, const struct acl_user *user, struct text password);

/* Returns whether a login would succeed, and changes nothing. */
bool login_is_accepted(const struct sessions *sessions, struct text name, struct text password);

/* Returns false after putting an error. A client that was logged in then stays so. */
bool login_begin(struct session *session, struct text name, struct text password);

/* Returns whether the client is the default user, and has not needed a password that was set with ACL. */
bool login_rests_on_config(const struct session *session);

/* Answers a login that this node's users refuse, if no leader could say that they are the newest. */
void login_put_off(struct session *session);
void login_demand(struct session *session); /* refuses a command of a client that must log in first */

/* Returns whether this node lacks its users, and the client has shown no right to anything. */
bool login_is_stranger(const struct session *session);

/* ---- States ---- */

/* Returns whether a login still counts. */
bool login_holds(const struct sessions *sessions, struct login *login);

/* Ends the session's login if it has fallen. Call it before each command. */
void login_review(struct session *session);

void login_confirm(struct login *login);

/* ---- For the accounts ---- */

void logins_follow(struct account *account); /* it has a new revision */
void logins_note_question(struct sessions *sessions);

/* Confirms the logins that hold after that question was answered. account: only those of this one; NULL: all. */
void logins_confirm_asked(struct sessions *sessions, const struct account *account);

#endif
