/* restorer.h - a simulated client that uses RESTORE and DUMP, at any node, one call at a time.
 *
 * Calls:   it restores drawn values of all types, with and without REPLACE, with no expiry, a span, a date, or a date
 *          that is over. Some payloads have a wrong checksum, and some are cut short but have the right one.
 * Checked: each answer. The restorer knows what its keys hold, because nobody else uses them. DUMP must return all
 *          parts of the value that was restored last, and PTTL its expiry. If the outcome of a RESTORE with a valid
 *          payload is unknown, the restorer never uses that key again.
 * Limits:  a RESTORE that a small limit of memory or work refuses must leave its key as it was. */
#ifndef SIM_RESTORER_H
#define SIM_RESTORER_H

#include "sim/sim.h"

/* patience_us: how long the restorer waits for an answer, at least. */
struct restorer *restorer_new(struct sim *sim, int64_t patience_us);
void restorer_free(struct restorer *restorer); /* NULL is fine */

void restorer_call(struct restorer *restorer); /* makes a call, unless one is under way */

/* Reads all keys at each node that is not left out. The faults must have ended, because each answer must come. */
void restorer_check(struct restorer *restorer, const bool *left_out);

#endif
