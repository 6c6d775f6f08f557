/* waiter_rights.h - decides whether a user may still give the command in which a waiter is blocked.
 *
 * redis/commands/acl_check.h decides the same for any command, but by a table that grows with each version. The results
 * here change the data, so they are part of FEATURE_OWNERS. A test compares the two.
 *
 * A wrong "no" loses nothing, because the waiter's node then checks the command itself, and sends it again. */
#ifndef STORE_WAITER_RIGHTS_H
#define STORE_WAITER_RIGHTS_H

#include "store/store.h"
#include "store/users/acl_user.h"

struct blocked_command {
    enum store_op op;             /* one that blocks */
    const struct tree *arguments; /* as the names of its items */
    size_t first_key, key_count;  /* the arguments for which it waits */
    unsigned database;
};

bool waiter_rights_allow(const struct acl_user *user, struct blocked_command command);

#endif
