/* second_faults.h - aims a second fault at the moments after a first one.
 *
 * The random faults have ended, and all nodes follow one leader. Each function needs three voters, and does nothing
 * otherwise. It counts its situation only if that has really occurred (tally.h). Afterwards all nodes run again, but
 * they may have no leader yet. */
#ifndef SIM_SECOND_FAULTS_H
#define SIM_SECOND_FAULTS_H

#include "sim/swarm_draw.h"

/* Hits the leader, and then its successor before that has committed an entry. */
void second_faults_hit_successor(struct swarm *swarm);

/* Restarts a follower, and hits the leader while that follower applies its log. A ready node must win. */
void second_faults_hit_replay(struct swarm *swarm);

/* Cuts the power of all nodes, and again when a leader has counted that outage. The others go on without counting it,
 * and then give that node the lead. The time must not leap (checks/check_time.c). */
void second_faults_repeat_outage(struct swarm *swarm);

#endif
