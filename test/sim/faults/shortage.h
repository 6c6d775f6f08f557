/* shortage.h - a fault that is aimed at one write of a pipeline. The leader refuses the write, because its disks are
 * nearly full for a moment, and logs the reads behind it. The connection for the answers breaks before the refusal
 * arrives. When the client's node learns that the write was not executed, the leader would accept it.
 *
 * Faults at random times hardly ever do all this: full disks and full memory last much longer than a request, so a
 * write that is sent again is refused again.
 *
 * Kinds: this fault has no numbers (plan.h). A run has it if it has both the kinds FILL and BREAK. */
#ifndef SIM_SHORTAGE_H
#define SIM_SHORTAGE_H

#include "sim/world.h"

void shortage_allow(void);  /* from now on, shortage_aim() has an effect */
void shortage_forbid(void); /* ends that, and the present shortage */

/* Aims at the write with this unique word, which a client of this node is about to send. Forgets the earlier aim. */
void shortage_aim(raft_id node, const char *word);

/* Returns the room that the state machine of a leader is shown when it prepares a request. */
enum mailraft_room shortage_room(raft_id leader, const struct mailraft_proposal *proposal);

#endif
