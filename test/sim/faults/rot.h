/* rot.h - damages logs and snapshots of nodes whose frames are aligned. Such nodes must heal without an operator
 * (raft/repair/healing.h). damage.h has the damage that a node may refuse.
 *
 * Kinds:    a block of 4 KiB turns into zeros or noise, has one flipped bit, or cannot be read until it is written
 *           again. Or a file is cut short, or grows. The node may be running or down.
 * End:      a node that is down and has marked the end of its log (storage/end_mark.h) may lose that end. Up to 64 KiB
 *           or the whole file turn into zeros or noise. Or the newest file with frames is deleted, or all files are.
 *           The mark itself may go bad, but not beside other damage.
 * Minority: any damage is allowed while a majority of the voters is sound, or one of two voters.
 * Spread:   beyond that, each node may lose one frame, if its entries are committed and another node can read them.
 * Never:    by a single bad block, the newest frame that is readable, unless it is a witness behind a readable frame.
 *           Nor both copies of a header.
 *           A file is not hit while it is being written, and a node not while it reads its log at a start.
 *           Neither is a node whose config lists no other member, because it may refuse its damage.
 *           Nor is a snapshot that is about to be loaded, because its node would end, and need a supervisor. */
#ifndef SIM_ROT_H
#define SIM_ROT_H

#include "sim/world.h"

extern const char *const ROT_NAMES[ROT_KIND_COUNT];

/* Damages a file of a machine at a random place. Returns false if the rules above forbid what was drawn. */
bool rot_somewhere(struct sim *sim, struct machine *machine);

/* Returns whether "Minority" allows any damage to this machine. The next two functions need that. */
bool rot_may_hit(struct sim *sim, struct machine *machine);

/* Damages a frame with one of these entries, unless the rules forbid all that is drawn. */
void rot_entries(struct sim *sim, struct machine *machine, raft_index first, raft_index last);

/* Damages the end of the log. The machine is down, and has a mark, or should have one. */
void rot_end(struct sim *sim, struct machine *machine);

/* Lets the kernel write the mark of a machine back, if that is down. Returns whether the mark names its newest
 * frame. */
bool rot_finds_end_marked(struct machine *machine);

/* Damages one frame as "Spread" allows. Returns false if it has found none. */
bool rot_one_frame(struct sim *sim, struct machine *machine);

/* Damages the block with this offset, cuts the file there, or lets it grow. The caller answers for the rules above. */
void rot_at(struct machine *machine, const char *path, uint64_t offset, enum rot_kind kind);

/* Checks that all members heal, now that the faults have ended. Restarts those that have not come across their
 * damage. */
void rot_check_healing(struct sim *sim, int64_t within_us);

/* Like rot_check_healing(), but returns false if two damaged logs leave the cluster to an operator. */
bool rot_await_healing(struct sim *sim, int64_t within_us);

#endif
