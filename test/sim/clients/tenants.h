/* tenants.h - simulated clients that log in as users of ACL, and an administrator who changes these users.
 *
 * Eras:      each change gives a user a password, keys and a channel that no other change names, and takes away those
 *            that it had. So a change begins an *era*. The era is *over* when a change is acknowledged that was sent
 *            after the era's own acknowledgement. An era with an unknown result is never over, because it may yet
 *            begin.
 * Users:     alice also keeps one password for ever, and bob does not. carol is deleted and made anew. All of them may
 *            always use one counter. Some runs *lock* the default user, which ends its only era.
 * Changes:   come alone, or in a transaction whose WATCH may fail. Each is followed by writes and messages in old eras.
 * Tenants:   log in at any node, also within a pipeline and with old passwords. *Strangers* do not log in. All read,
 *            write, run scripts, block, give local commands that show data, subscribe, and track with BCAST.
 *
 * Checked:   - No request succeeds if it was sent when its era was over, or its user deleted.
 *              Nor does any request of a login whose password was old by then. No such client hears a later write
 *              or message.
 *            - No blocked BLMOVE takes the *bait* that is pushed when its era is over.
 *            - In an outage, local commands are exempt. For a stranger, they are so only at a node that may know the
 *              users from before the lock. Tracking that begins then may show keys from before the revocation.
 *            - A change that was aborted or refused gives no right.
 *            - A right that no change has touched is never refused, not even a login in an outage.
 *            - The counter grows in the order of each pipeline. A stale answer costs no request its place. */
#ifndef SIM_TENANTS_H
#define SIM_TENANTS_H

#include "sim/sim.h"

/* timeout_us: the longest election timeout. locks: the default user is locked, so the run can have no other clients. */
struct tenants *tenants_new(struct sim *sim, int64_t timeout_us, bool locks);
void tenants_free(struct tenants *tenants); /* NULL is fine */

void tenants_call(struct tenants *tenants); /* lets the administrator and some other clients send requests */

/* Waits for all answers, checks that no forbidden write has taken effect, and hangs up. The faults must have ended, but
 * some nodes may be cut off. */
void tenants_check(struct tenants *tenants, int64_t within_us);

#endif
