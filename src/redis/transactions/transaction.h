/* transaction.h - MULTI, EXEC and DISCARD. A session gathers the commands between MULTI and EXEC. EXEC makes them one
 * request, and so one entry of the log. That request also names the watched keys (watches.h).
 *
 * Own commands:  commands that the session carries out by itself, such as PING, are carried out when EXEC comes. Their
 *                answers become part of the request, as literals. Those with an effect are deferred (deferred.h).
 * Listening:     SUBSCRIBE and CLIENT TRACKING are not deferred if no key is watched and nothing else has an effect,
 *                so that the client misses no message. If such a transaction fails, the client is disconnected.
 * SELECT:        is never deferred. If EXEC executes nothing, the session goes back to the database that it had before.
 *                Until that is known, nothing else of the client is read.
 * Room:          what all sessions have gathered may take as much as all requests in flight. Beyond that, commands wait
 *                until other transactions are complete. One session, the foremost, does not have to wait: otherwise all
 *                could wait for each other. Clients that stop sending have to give way to those that wait.
 * Threads:       the clients' thread. */
#ifndef REDIS_TRANSACTION_H
#define REDIS_TRANSACTION_H

#include "redis/commands/commands.h"
#include "redis/queue/session_state.h"

/* Returns false, with an error in session_reply(), if a transaction is open and must not contain this command. */
bool transaction_allows(struct session *session, const struct command *command);

/* Returns whether the session is between MULTI and EXEC, and so queues this command instead of carrying it out. */
bool transaction_takes(const struct session *session, struct text name);

/* Returns the database in which the next command would run, after the SELECTs that are queued. */
unsigned transaction_database(const struct session *session, const struct command *command);

/* Returns whether a queued command needs an inquiry before EXEC (inquiry.h). */
bool transaction_needs_users(const struct session *session);

/* Returns whether there is room for what this command adds to a transaction, or to the watched keys. If there is none,
 * the session may still become the foremost one, which needs no room. */
bool transaction_has_room(struct session *session, struct text name);

/* Frees what the session has gathered, because others wait for room. EXEC will execute nothing. */
void transaction_give_way(struct session *session);

/* Queues a command. Puts "QUEUED" or an error into session_reply(). */
void transaction_queue(struct session *session, const struct command *command, const struct text *arguments,
                       size_t count);

/* Notes that a command between MULTI and EXEC was refused. EXEC will be refused, too. */
void transaction_spoil(struct session *session);

/* Forgets everything, because EXEC itself was refused. Rewrites the error in session_reply() in Redis's words. */
void transaction_abort(struct session *session);

/* Forgets MULTI and WATCH. */
void transaction_forget(struct session *session);

size_t transaction_bytes(const struct session *session);    /* how many it has gathered */
int transaction_queue_count(const struct session *session); /* how many commands are queued; -1: no MULTI */

#endif
