/* announcer.h - tells this node's subscribers of a new leader and of lost replicas, so that their libraries follow.
 *
 * In the words of Sentinel:
 *
 *     +switch-master NAME OLD-IP OLD-PORT NEW-IP NEW-PORT
 *     +slave slave OLD-IP:OLD-PORT OLD-IP OLD-PORT @ NAME NEW-IP NEW-PORT     (node-redis listens for this one)
 *
 * A new member gets a +slave, too. +sdown and -sdown have the same form, for a replica that goes down or comes back.
 *
 * And for StackExchange.Redis with a list of nodes, if they present themselves as master and replicas:
 *
 *     __Booksleeve_MasterChanged *
 *
 * That library ignores the message while it is asking for the roles, which takes seconds if a node is dead. So the
 * message is repeated for a while. It also follows an outage, in which this node was no master. Patterns do not match
 * it, because no client has published it.
 *
 * Threads:   the clients' thread. */
#ifndef REDIS_ANNOUNCER_H
#define REDIS_ANNOUNCER_H

#include "redis/queue/session_state.h"

void announcer_init(struct sessions *sessions);
void announcer_take_status(struct sessions *sessions);            /* after sessions->status was replaced */
void announcer_repeat(struct sessions *sessions, int64_t now_us); /* at sessions->announcer.due_us */

#endif
