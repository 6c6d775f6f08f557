/* leases.h - how long the store keeps the waiters and subscribers of a node that has fallen silent.
 *
 * A *lease* is a key in KEYSPACE_WAITERS or KEYSPACE_SUBSCRIPTIONS whose name is the id of a process. It ends when that
 * process has not renewed it for STORE_LEASE_MS. A *renewal* is a STORE_ATTEND or a STORE_REGISTER.
 *
 * From FEATURE_QUIET on, only the beginning and the end of a lease are logged. The key has no expiry. The leader keeps
 * the time in a table beside the data, which is in no digest and no snapshot.
 *
 * Renewing:  `prepare` notes a renewal in the table. If the request does nothing else, it is answered with
 *            STORE_RENEWED, and is not logged. A deposed leader answers the same, but its table counts for nothing. So
 *            this answer proves nothing to the node (redis/waiting/census.h).
 * Ending:    the leader's sessions send the query STORE_CHECK_LEASES, and log the STORE_END_LEASE that it asks for
 *            (redis/waiting/sweeper.h). A query is answered only if a majority follows the leader. So time counts
 *            against leases only while nodes can renew them. The first check of a term gives every lease a full period.
 * Safety:    these times lose no element and no message. The end of a lease is an entry, and a node that is still
 *            alive learns of it, and asks again. Only the element of an UNACKED waiter may then come twice.
 * Garbage:   waiters that have ended are keys with an expiry. Nobody needs them gone in time, so they are no reason for
 *            an entry each second. A check asks for one entry when they are due.
 * Disks:     at MAILRAFT_ROOM_LAST, a lease of waiters is not renewed, because they can neither fetch an element nor
 *            give it back. A lease can always end, because that takes no more room than telling the time.
 * Below:     below FEATURE_QUIET, each renewal is an entry, and moves the key's expiry.
 * Pauses:    from FEATURE_ANSWERS on, a long pause between two entries, or two checks, hardly counts against leases.
 * Format:    numbers are u64, little-endian.
 *
 *                STORE_CHECK_LEASES  the leader's term
 *                its answer          'W' or 'E'; the microseconds until the next check; behind 'E', the argument of a
 *                                    STORE_END_LEASE that is due
 *                STORE_END_LEASE     enum lease_field, or nothing if only garbage is due. The answer is 1 if the lease
 *                                    has ended, and 0 if it is gone, or if its process has added to it since the check
 *
 * Threads:   any thread may call leases_renew(). All else belongs to the machine's thread, or to a query. */
#ifndef STORE_LEASES_H
#define STORE_LEASES_H

#include "store/request.h"

#define STORE_RENEWED  "+RENEWED\r\n"
#define LEASE_CHECK_US (STORE_LEASE_MS * 1000 / 4) /* the longest time between two checks */

enum lease_field { LEASE_KEYSPACE, LEASE_PROCESS, LEASE_VERSION, LEASE_FIELD_COUNT };

struct leases;
struct store_call;

struct leases *leases_new(void);
void leases_free(struct leases *leases);

void leases_load(struct leases *leases, const struct databases *databases); /* fills the table from the data */

/* Keeps the table in step with an event of the data. Only from FEATURE_QUIET on, and not in a trial, because
 * the end of a trial does not restore the table. */
void leases_see(struct leases *leases, const struct databases *databases, enum key_event event, size_t database,
                const struct key *key);

/* Notes a request if it is a renewal. Returns true if it needs no entry. */
bool leases_renew(struct leases *leases, const struct mailraft_proposal *proposal, struct store_contents contents);

/* Lets a lease last for STORE_LEASE_MS from the call's entry on. The entry is a request of the lease's process. */
void leases_extend(const struct store_call *call, size_t database, struct text name);

/* Prepares the leases for the next entry, while the databases still have the time of the entry before. level_before:
 * the feature level of that one. */
void leases_meet_entry(struct leases *leases, struct databases *databases, const struct mailraft_entry *entry,
                       uint32_t level_before);

/* Returns the deadline for struct mailraft_standing. From FEATURE_QUIET on, it leaves out garbage that is not due. */
int64_t leases_deadline_us(const struct databases *databases, uint32_t feature_level);

#endif
