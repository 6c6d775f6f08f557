/* evictions.h - checks each eviction (store/eviction/eviction.h) when the first node applies its entry.
 *
 * The checker keeps its own record of all keys, from the store's reports of changes. The other nodes need no check,
 * because all states are compared (check_machine.c).
 *
 * - No key is evicted without a policy or a budget, and a volatile policy evicts no key without an expiry.
 * - No key of a lock or of the mover is evicted.
 * - The leader's victims go only while the data exceed the limit, and only if they have not changed since the choice.
 * - No entry grows the data beyond the limit and its reserve, or a cache beyond its budget and that reserve, as long as
 *   there are keys to evict.
 * - A transaction has no effect and evicts nothing if its value for EVICTIONS_LARGE exceeds
 *   the budget of that database.
 * - Each eviction is reported and counted once.
 *
 * A function that finds a violation calls sim_fail(). */
#ifndef SIM_EVICTIONS_H
#define SIM_EVICTIONS_H

#include "sim/checks/history.h"
#include "store/store.h"

/* The keys in database 0 that must never be evicted, and the memory that they take at most. */
#define EVICTIONS_LOCK            "lock"
#define EVICTIONS_COUNTER         "lock:number"
#define EVICTIONS_BOOKMARK        "mailraft-move:bookmark"
#define EVICTIONS_PROTECTED_BYTES 500

/* The flooder's keys. The transaction that sets the large key also deletes it. So that key never exists when a
 * transaction begins. */
#define EVICTIONS_FLOOD "flood:"
#define EVICTIONS_LARGE EVICTIONS_FLOOD "large"

struct evictions;

struct evictions *evictions_new(void);
void evictions_free(struct evictions *evictions); /* NULL is fine */

/* Checks an entry that the store has just applied, unless another node was faster. The store must report changes. */
void evictions_check_entry(struct evictions *evictions, const struct mailraft_machine *store,
                           const struct mailraft_entry *entry);

const struct memory_view *evictions_view(const struct store *store); /* needs no lock in the simulator */

/* Lets the keys that were ever evicted vanish from the history of the clients in users.h. */
void evictions_note_in(const struct evictions *evictions, struct history *history);
uint64_t evictions_count(const struct evictions *evictions);

#endif
