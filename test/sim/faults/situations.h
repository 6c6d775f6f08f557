/* situations.h - brings about situations that random faults seldom reach, because they need a cluster that is well.
 *
 * The other faults have ended, all nodes follow one leader, and clients go on. Each function does nothing if the run
 * lacks what it needs. It counts its situation only if that has really occurred (tally.h). deposal.h has two more. */
#ifndef SIM_SITUATIONS_H
#define SIM_SITUATIONS_H

#include "sim/swarm_draw.h"

/* Orders the removal of a living voter while another is down. The cluster must keep its majority, so it may refuse. */
void situations_remove_living_voter(struct swarm *swarm);

/* Damages entries of a running node while they wait for their commit, and have left its cache. It must heal. */
void situations_damage_uncommitted(struct swarm *swarm);

/* Lets a client send a slow and a fast read of a counter in one pipeline, while another client raises the counter. The
 * second read must never see less than the first. */
void situations_read_around_writes(struct swarm *swarm);

#endif
