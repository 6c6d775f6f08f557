/* requirepass.h - keeps ACL SETUSER and ACL LIST truthful about the password from the config.
 *
 * That password logs in as the default user whenever that user is on (login.h). It is never stored in the user, so that
 * changing the config revokes it. No rule can remove it, so rules that would remove it in Redis are rejected, unless
 * they add it again or leave the user off. A user that is off and has no `nopass` may have lost the password in this
 * way. Switching it on needs `nopass` or the password.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_REQUIREPASS_H
#define REDIS_REQUIREPASS_H

#include "redis/users/accounts.h"

/* The default user as Redis would have it, after the rules that have been checked. All zeros: none has been checked. */
struct default_login {
    bool is_known, is_on;
    unsigned removed; /* one bit for each value of requirepass that the rules have removed */
};

/* Checks valid rules for the default user, and applies them to *login. Returns false after putting an error, and then
 * leaves *login unchanged. */
bool requirepass_check(const struct sessions *sessions, struct default_login *login, const struct text *rules,
                       size_t count, struct mailraft_buffer *error);

/* Returns a copy of an ACL SETUSER for the default user, without the config's password. The caller frees it. */
struct text_list *requirepass_leave_out(const struct sessions *sessions, const struct text *words, size_t count);

/* Returns a copy of a user with the passwords that are in effect on this node. The caller frees it. */
struct acl_user *requirepass_add_to(const struct sessions *sessions, const struct acl_user *user);

/* Appends a declared line of the default user without the config's password, which a copy of ACL LIST has. If that was
 * its only password, the line keeps the stored `nopass`. */
void requirepass_put_declared(const struct sessions *sessions, struct text declared, struct text stored,
                              struct mailraft_buffer *out);

/* Appends the default user's line for an aclfile. With requirepass, the line has that password's hash or `nopass` only
 * if the file's old line has. Otherwise the file would keep a password alive, or open the node without the config. */
void requirepass_put_saved(const struct sessions *sessions, struct text stored, struct text old_line,
                           struct mailraft_buffer *out);

#endif
