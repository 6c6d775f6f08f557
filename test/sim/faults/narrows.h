/* narrows.h - draws links that half work, and says what the nodes must make of them (raft/repair/links.h). */
#ifndef SIM_NARROWS_H
#define SIM_NARROWS_H

#include "sim/sim.h"

/* Lets some links of a node pass only small messages until sim_heal(): outwards, inwards or both, on some channels.
 * peer: the other end; NO_ONE: all other machines. */
void narrows_begin(struct sim *sim, raft_id id, raft_id peer);

/* Returns how long the nodes may take to go on without such links. timeout_us: their longest election timeout. */
int64_t narrows_recovery_us(int64_t timeout_us);

bool narrows_are_forgotten(struct sim *sim, void *unused); /* no member has a still or stuck link */

#endif
