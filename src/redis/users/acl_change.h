/* acl_change.h - ACL SETUSER and DELUSER as a part of a transaction (deferred.h).
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_ACL_CHANGE_H
#define REDIS_ACL_CHANGE_H

#include "redis/users/requirepass.h"

/* Adds the command to a transaction's request. Returns false if it is invalid or rejected.
 * login: as the transaction's earlier commands have left it. */
bool acl_change_put_op(const struct session *session, struct default_login *login, const struct text *words,
                       size_t count, struct store_request *request);

/* Passes on the store's answer to that operation. An error gets back the password that a hash has replaced. */
void acl_change_put_answer(const struct text *words, size_t count, struct text answer, struct mailraft_buffer *out);

#endif
