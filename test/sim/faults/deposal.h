/* deposal.h - deposes a leader that has entries which no majority has, and lets it come back alive.
 *
 * The leader is cut off, sometimes with a minority, and gets commands, scripts and an operator's order. As soon as its
 * successor has committed an entry, the links work again. So running nodes must give up entries for which proposers
 * wait, entries that have left the cache or are not saved yet, CONFIG entries, and parts of trials.
 * A follower on the leader's side gets a read before the cut ends. If it loses entries, its old leader leads again.
 *
 * Faults at random times (faults.h) seldom do all that, because a cluster is then seldom well enough. */
#ifndef SIM_DEPOSAL_H
#define SIM_DEPOSAL_H

#include "sim/swarm_draw.h"

/* Lets time pass, and deposes a leader if the cluster has one that can be replaced. The other faults must have ended,
 * but not the operators. A node may end because its disk is slow. */
void deposal_run(struct swarm *swarm);

#endif
