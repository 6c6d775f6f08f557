/* roles.h - the three roles of a server. Each is a function that begins the role, handles mail while the server has it,
 * and ends it. It returns when the role has changed or the server stops. */
#ifndef RAFT_ROLES_H
#define RAFT_ROLES_H

#include "raft/server.h"

void follow(struct server *server);   /* follower.c */
void campaign(struct server *server); /* candidate.c */
void lead(struct server *server);     /* leader.c */

#endif
