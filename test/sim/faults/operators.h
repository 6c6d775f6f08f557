/* operators.h - operators who change the members of a simulated cluster, and know nothing of each other.
 *
 * An operator gives one order at a time to a node, and repeats it there as a session does (base/cargo/admin.h). Most
 * orders make sense. Others name any node, even one that does not exist. If an order is answered as done, a committed
 * CONFIG entry must say so. */
#ifndef SIM_OPERATORS_H
#define SIM_OPERATORS_H

#include "sim/world.h"

/* To be called before the first node starts. timeout_us: the longest election timeout. Sets sim->operators. */
void operators_begin(struct sim *sim, int64_t timeout_us);
void operators_end(struct sim *sim); /* from now on, they only wait for the orders that they have given */
bool operators_are_idle(const struct sim *sim);
void operators_answered(struct sim *sim, const struct letter *reply);

#endif
