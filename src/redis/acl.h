/* acl.h - the users that this node knows, the logins of its clients, and the check of each command.
 *
 * The store has all users as one text (store/stored_users.h), with a line for each (acl_user.h). The sessions take each
 * newer version, wherever they see it: in this node's store, or in an answer of the leader. They begin with the users of
 * the node's last run, which are in a file.
 *
 * Current:   a node that has just started, or was cut off, may have old users. So it sends no client's request to the
 *            leader until it has asked for them. It asks again twice a second, because it may be unable to apply
 *            entries. A login asks, too, if there is a leader.
 * Changes:   a session is disconnected if its user is deleted, or may no longer hear one of its channels, or give the
 *            command in which it is blocked or monitors. So is one that was let in, or has requests waiting, on old users.
 * Scripts:   a request with a script carries the rights of its user, and the leader checks each command of the script.
 * Default:   the user "default" needs no line. requirepass is one of its passwords, and takes the place of nopass.
 * Threads:   the clients' thread. */
#ifndef REDIS_ACL_H
#define REDIS_ACL_H

#include "redis/acl_check.h"
#include "redis/session_state.h"

struct acl_table {
    uint64_t version;
    bool is_from_file; /* the leader may have a lower version then, if the cluster was founded anew */
    struct mailraft_buffer text;
    struct acl_user **users; /* sorted by name; "default" is among them */
    size_t count;
};

void acl_init(struct sessions *sessions);
void acl_fini(struct sessions *sessions);

/* ---- The users ---- */

struct acl_user *acl_find(const struct sessions *sessions, struct text name); /* NULL: there is none */

/* Takes the store's answer to STORE_GET_USERS or STORE_SET_USERS. Returns false if it is an error. */
bool acl_take_answer(struct sessions *sessions, struct text answer);

void acl_take_own(struct sessions *sessions);                      /* from this node's store, if it has newer users */
void acl_take_report(struct sessions *sessions, struct text mark); /* of a REPORT_USERS */
void acl_doubt(struct sessions *sessions);                         /* this node may have missed changes */

/* Lets a command wait until this node has the leader's users, and then calls `run` with the same words. Calls it at once
 * if there is no leader, unless needs_leader is set. Nothing else of the client is read meanwhile. */
void acl_refresh(struct session *session, const struct text *words, size_t count, bool needs_leader,
                 void (*run)(struct session *session, const struct text *words, size_t count));

/* ---- Sessions ---- */

void acl_log_out(struct session *session); /* makes it the default user, as for a new connection */
bool acl_needs_password(const struct sessions *sessions, const struct acl_user *user);

/* Returns whether a login would succeed, and changes nothing. */
bool acl_accepts(const struct sessions *sessions, struct text name, struct text password);

/* Returns false after putting an error. A client that was logged in then stays so. */
bool acl_log_in(struct session *session, struct text name, struct text password);

/* Returns whether a request must be read again later, because this node has just started and lacks its users. A login
 * that would be refused waits for a leader or an outage, and a change of the node waits for the snapshot. */
bool acl_delays(struct session *session, const struct text *words, size_t count);

/* Returns whether the session's user may give a command. Otherwise puts an error, and notes it for ACL LOG. */
bool acl_permits(struct session *session, const struct command *command, const struct text *words, size_t count);

/* Appends the rights of the session's user, as a signed request has them. They are empty if the user may do everything. */
void acl_put_rights(const struct session *session, struct mailraft_buffer *rights);

/* Adds those rights to a complete request with a script. */
void acl_sign(const struct session *session, struct mailraft_buffer *request);

#endif
