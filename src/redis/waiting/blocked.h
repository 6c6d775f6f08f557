/* blocked.h - the clients of this node that are in a blocking command, such as BLPOP. store/waiting/waiters.h is the
 * other end.
 *
 * The session sends the command. If the store says that it waits, the session sleeps until the store wakes it or its
 * time is over, and then sends the command again. The session also repeats the command if an answer was lost, so the
 * client notices no change of leader. In the end a *receipt* tells the store whether the client got the answer
 * (receipts.h). If the client blocks again at once, its next command says that instead.
 *
 * Order:     the command begins when all earlier ones of its client are answered, so its answer never has to wait.
 * Backlog:   if a client's last XREAD found entries at once, its next one is tried as a plain read, which needs no
 *            commit. One that reads from "$" on is not, because it must not miss an entry between the two tries.
 * Timeouts:  one errand ends all commands whose time is over. Its rate is limited,
 *            so that thousands of idle workers cause few entries and syncs. A timeout is late only if another one came
 *            just before, and then by a small part of its length. A short timeout never waits for an errand.
 * Disks:     if the leader refuses to repeat a command because the disks are full, the command may have run already.
 *            The session then finds that out by queries. These wait for the leader's whole log, because the command's
 *            entry may not be committed yet. The store settles the command when this node's lease ends.
 *            Nearly full disks refuse only a large command. The session repeats that one without its arguments.
 * Threads:   the clients' thread. */
#ifndef REDIS_BLOCKED_H
#define REDIS_BLOCKED_H

#include "redis/queue/identity.h"

void blocked_init(struct sessions *sessions);
void blocked_fini(struct sessions *sessions);

/* Returns whether a command may have to wait. arguments: without its name. */
bool blocked_takes(enum store_op op, const struct text *arguments, size_t count);
void blocked_begin(struct session *session, enum store_op op, const struct text *arguments, size_t count);

/* Returns whether `allows` holds for the words of the session's blocking command, or there is none. */
bool blocked_is_allowed(const struct session *session, const struct account *changed, right_check *allows);

/* Notes that the route to the leader has changed, so that later requests wait for stragglers (precedence.h). */
void blocked_leave_route(struct sessions *sessions);

void blocked_wake(struct sessions *sessions, struct text command, struct text answer); /* for a REPORT_WAKE */

/* Wakes all commands, because such reports may have been missed. */
void blocked_wake_all(struct sessions *sessions);

/* Lets all commands time out in the store now, for a drain (redis/drain.h). One that was served before gets its answer,
 * except a pop for which time is short. The others get none before their timeout, and their sessions are held. */
void blocked_withdraw_all(struct sessions *sessions);

bool blocked_are_fetching(const struct sessions *sessions); /* the store may be about to answer one with an element */
size_t blocked_count(const struct sessions *sessions);

#endif
