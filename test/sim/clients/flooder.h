/* flooder.h - a simulated client that uses the store as a cache, and writes more than fits.
 *
 * Calls:   it writes keys with and without an expiry, also in bursts and by scripts. It reads them, and takes their
 *          expiry away. It does so in database 0 and in one of its own. It holds a lock, and keeps a bookmark like that
 *          of the mover. Now and then it sets another policy, another maxmemory, or other budgets. Its transactions
 *          write to three databases.
 * Checked: checks/evictions.h looks at each eviction. The flooder itself checks only what happens after the faults. */
#ifndef SIM_FLOODER_H
#define SIM_FLOODER_H

#include "sim/clients/ballast.h"
#include "store/eviction/maxmemory.h"

/* All zeros: it has no connection. */
struct flooder {
    struct ballast ballast;
    /* Each transaction gets a new connection, because a ballast expects one line for each request. */
    struct ballast transactions;
};

enum eviction_policy flooder_draw_policy(struct sim *sim);                    /* one that the run allows */
void flooder_draw_budgets(struct sim *sim, uint64_t budgets[DATABASE_COUNT]); /* likewise */

void flooder_call(struct flooder *flooder);

/* Floods the store without faults. No write may be refused while evictions could make room, and the data must come back
 * to their limit. A full cache must give way to other data. within_us: how long each step may take. */
void flooder_check(struct flooder *flooder, int64_t within_us);

void flooder_end(struct flooder *flooder); /* hangs up */

#endif
