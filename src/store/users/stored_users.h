/* stored_users.h - the users of ACL as replicated data, in KEYSPACE_SETTINGS.
 *
 * Records:   each user is the key "user:NAME". Its value is the user's generation (u64), the version of its last change
 *            (u64), and its line (user_bulletin.h). The default user has no record until somebody changes it.
 * Version:   the key "users-version" (u64) grows with each change, at least to the index of its entry. 0: there never
 *            was a user.
 * Stamps:    a node checks a request by the users that it knows, and *stamps* it with the user's name and the version
 *            of that knowledge. If the user has changed since, the store executes nothing, and gives a stale answer. So
 *            an acknowledged change holds for all later requests, at every node, without any clock. A request without a
 *            stamp says that there never was a user.
 * Text:      below FEATURE_USERS, the key "users" has the lines of all users, and their version is that of this key.
 *            No request is checked then. The first entry with FEATURE_USERS converts the text.
 *
 * STORE_CHANGE_USER form name rule...  applies the rules of ACL SETUSER.
 * STORE_DELETE_USERS form name...      deletes those that exist.
 *            If `form` is empty, both answer like Redis. Otherwise they answer with an error or a bulletin. A
 *            REPORT_USERS brings that bulletin to the sessions of every node.
 * STORE_GET_USERS question             answers with a bulletin. The question is a version (u64) and a name. Without a
 *            name, the answer has all users, unless they have this version. The name is ignored below FEATURE_USERS.
 * STORE_SET_USERS version text mark    replaces the text if it still has this version. Answers with all users, as
 *            BULLETIN_STORED if it has replaced them. Nodes of version 0.2 write a snapshot unless the mark is empty.
 *
 * Threads:   the machine's thread. */
#ifndef STORE_STORED_USERS_H
#define STORE_STORED_USERS_H

#include "store/store.h"
#include "store/users/user_bulletin.h"

uint64_t stored_users_version(const struct databases *databases);
bool stored_users_are_text(const struct databases *databases);

/* Returns whether the user of a stamp has changed since the stamp's version. */
bool stored_users_overtake(const struct databases *databases, struct user_stamp stamp);

/* Both append a bulletin. An empty name stands for the default user. */
void stored_users_put_all(const struct databases *databases, struct mailraft_buffer *out);
void stored_users_put_some(const struct databases *databases, const struct text *names, size_t count,
                           struct mailraft_buffer *out);

/* Appends the record of a user to a bulletin, even if there is no such user. */
void stored_users_put_record(const struct databases *databases, struct text name, struct mailraft_buffer *out);

/* Returns whether a key of KEYSPACE_SETTINGS belongs to the users. Sets *name to its user, or to nothing. */
bool stored_users_own_key(struct text key, struct text *name);

void stored_users_convert(struct databases *databases, uint64_t index); /* the text into records */

#endif
