/* declared_users.h - applies lists of users (user_list.h): at the startup of a standalone node, with ACL LOAD, and with
 * RAFT USERS. Each reads the stored users, and then makes all changes in one transaction. ACL SAVE writes them back.
 *
 * Startup:   a node with declared users does not know its users (accounts.h) until the store has them. So no client is
 *            served by the users of the last run.
 * Threads:   the clients' thread. */
#ifndef REDIS_DECLARED_USERS_H
#define REDIS_DECLARED_USERS_H

#include "redis/queue/session_state.h"

void declared_users_init(struct sessions *sessions); /* before accounts_init() */
void declared_users_fini(struct sessions *sessions);

#endif
