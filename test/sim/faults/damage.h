/* damage.h - damages the data of machines, and limits how many machines are damaged at the same time. */
#ifndef SIM_DAMAGE_H
#define SIM_DAMAGE_H

#include "sim/world.h"

/* Returns whether the cluster survives if this machine loses its data folder. A majority of the voters must remain that
 * are not damaged, are known to the cluster, and know it. This must also hold for each change of the voters that has
 * begun. Before the cluster is born, the answer is no. */
bool damage_can_be_borne(struct sim *sim, const struct machine *machine);
int damage_count_strangers(struct sim *sim); /* members that are new to the cluster or not known to it */

/* Flips a bit in the log, the newest snapshot, the ballot or the identity. Returns false if nothing was changed,
 * because the damage would look like an unfinished write. Log and snapshot are only hit in a run that stays packed. */
bool damage_flip(struct sim *sim, struct machine *machine);

/* Removes a file of the log, the newest snapshot, the ballot or the identity. Returns false like damage_flip(). The
 * machine must have no life. */
bool damage_vanish(struct sim *sim, struct machine *machine);

#endif
