/* waiters.h - blocking commands, such as BLPOP, in the store. redis/waiting/blocked.h is the other end.
 *
 * A *waiter* is a client's latest blocking command. Waiters are data, so the whole cluster has one line for each key,
 * and a new leader knows it. The client's node sends the command as STORE_AWAIT, and may repeat that at any time: the
 * command still takes effect once.
 *
 *                   finds nothing              its key is filled            AWAIT               ATTEND
 *     first AWAIT ---------------> WAITING -----------------------> SERVED -------> ANSWERED ----------> CLOSED
 *                                   ^   |                             |
 *                             AWAIT |   +--- its node is silent ------+
 *                                   |   v
 *                                  LAPSED
 *
 * WAITING:   the waiter is in the lines of its keys. Its ticket is the index of its first entry.
 * SERVED:    the command has run, in the entry that filled the key. Its node gets a REPORT_WAKE, but not the answer.
 *            So the client certainly has no answer, and the element can still be given back.
 * LAPSED:    the waiter is in no line and holds nothing, but keeps its ticket. Its node gets a REPORT_WAKE, too.
 * ANSWERED:  its node may have the answer. Only that node knows whether the client got it, and says so with
 *            STORE_ATTEND. If the client did not, the element is given back. A command that finds something at once
 *            begins in this state. A command that times out also enters it.
 * UNACKED:   takes the place of ANSWERED after a pop from a key of redeliver-pops (redelivery.h). The waiter stays in
 *            its node's lease. If that ends, the element is given back, and the waiter becomes ANSWERED. So the element
 *            is always in its key, in a lease, or at the client's machine. It comes twice if its receipt was lost.
 * CLOSED:    a late AWAIT does nothing.
 *
 * Moves:     a blocking move is given back only if it is RQ's (redelivery.h), and its element is still in the target.
 *            Any other move stays, and never runs again.
 *
 * Holding:   from FEATURE_SAFE_JOBS on, an ANSWERED waiter that can still give an element back is kept for a day,
 *            because its node may be cut off. After its usual time, it gives way to new waiters that need the room.
 *            DEL, UNLINK and the flushes cancel the undo of such waiters, and of SERVED and UNACKED ones.
 *
 * Users:     from FEATURE_OWNERS on, a WAITING waiter lapses in the entry that takes its right away, before that entry
 *            serves anybody. Its next AWAIT is stale (stored_users.h). The other waiters of that user stay in line.
 *
 * Readers:   from FEATURE_ANSWERS on, the store keeps no answer of an XREAD, because one large entry may go to
 *            thousands of waiters. The entry that serves such *readers* keeps one *excerpt* of the stream for all of
 *            them, and they lapse. Each AWAIT then reads the excerpt, whatever has become of the stream. From
 *            FEATURE_OWNERS on, a small answer also comes with the REPORT_WAKE, so that the node need not ask for it.
 *
 * Trials:    waiters are served between the requests of a trial (trial.h), as if each were an entry. The effects name
 *            each waiter that takes something, because later answers depend on that. Waiters that come too late for the
 *            trial are served at the end of its entry. Readers take nothing, so all of them are served in between.
 *
 * Memory:    from FEATURE_ANSWERS on, every other answer is kept until its receipt comes. So a command that cannot be
 *            given back is refused before it runs, if neither the waiters nor the data have any room.
 *
 * Format:    numbers are u64, little-endian. The id of a waiter is the process id of its node, and its number there.
 *
 *                STORE_AWAIT    enum await_field; then the command's own arguments. A repetition may leave these out
 *                               if a STORE_PEEK has just been answered with 'W'
 *                its answer     'A' and the command's answer; or 'W' and the timeout in ms; or an error. 'U' replaces
 *                               'A' if the waiter is UNACKED, also for STORE_PEEK
 *                STORE_ATTEND   the process id; then enum receipt_field, for any number of waiters. Renews the lease
 *                               (leases.h)
 *                STORE_TIME_OUT the process id; then enum timeout_field, for any number of waiters. Each one that is
 *                               WAITING in that command is ANSWERED with a null
 *                its answer     a byte for each waiter: 'T' if it has timed out now, or 'N' if nothing has changed
 *                STORE_PEEK     enum await_field. A query, for the time in which the leader refuses STORE_AWAIT
 *                its answer     'A' and the command's answer; 'W' if the command may still run or holds an element; or
 *                               'N' if it has had no effect, and will have none without another STORE_AWAIT
 *                STORE_SERVE    a key; the id of a waiter. Runs its command for that key
 *                STORE_SERVE_READERS    a key
 *
 * Source:    Ongaro's dissertation, section 6.3, for commands that take effect once. */
#ifndef STORE_WAITERS_H
#define STORE_WAITERS_H

#include "store/call.h"

static inline struct keyspace *waiters_keyspace(const struct store_call *call)
{
    return databases_at(call->databases, KEYSPACE_WAITERS);
}

enum await_field {
    AWAIT_PROCESS,
    AWAIT_NUMBER,
    AWAIT_SEQUENCE, /* grows with each command of a waiter */
    AWAIT_OP,
    AWAIT_KEPT_MS, /* how long the store keeps it when ANSWERED or LAPSED. The node gives up much earlier */
    AWAIT_IS_LAST, /* its time is over */
    AWAIT_FIELD_COUNT
};

enum receipt_field { RECEIPT_NUMBER, RECEIPT_SEQUENCE, RECEIPT_IS_DELIVERED, RECEIPT_FIELD_COUNT };
enum timeout_field { TIMEOUT_NUMBER, TIMEOUT_SEQUENCE, TIMEOUT_FIELD_COUNT };

bool waiters_exist(const struct databases *databases);
bool waiters_have_room(const struct store_call *call); /* they have not reached their own limit */

/* Notes in `ready` what an event means for waiters. */
void waiters_see(struct databases *databases, struct collection *ready, enum key_event event, size_t database,
                 const struct key *key);

/* Notes in `ready` that the waiters of a lease (leases.h) must lapse. */
void waiters_see_lease_end(struct databases *databases, struct collection *ready, const struct key *key);

/* Notes in call->ready that those waiters of a user must lapse which its new rules forbid. line: as in acl_user.h;
 * empty if the user was deleted. Visits all waiters, because users change far more rarely than clients block. */
void waiters_see_user(struct store_call *call, struct text name, struct text line);

/* These two cancel the put-backs into one key, or all keys, of call->keyspace. Only the second visits all waiters. */
void waiters_see_deletion(struct store_call *call, struct text name);
void waiters_see_flush(struct store_call *call);

/* Handles the events that are noted in call->ready. The store calls this at the end of an entry. */
void waiters_serve(struct store_call *call);

struct waiters_plan {
    /* op: STORE_SERVE or STORE_SERVE_READERS. */
    void (*take_step)(void *context, enum store_op op, unsigned database, const struct text *arguments, size_t count);
    void *context;
};

/* Works like waiters_serve(), but leaves each step to a trial, which makes it one of its effects. */
void waiters_plan(struct store_call *call, struct waiters_plan plan);

#endif
