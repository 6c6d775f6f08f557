/* faults.h - makes things go wrong in a run of the swarm, and repairs them.
 *
 * Random numbers: each fault has a number, and its own sequence of random numbers, which begins with the seed and that
 *                 number. It decides the kind of the fault, its victim, its duration, and the time of the next fault.
 *                 So if a fault is left out (plan.h), the others stay the same, except for what follows from it.
 *                 Only their times shift if the members change, because a CONFIG entry may hasten the next fault.
 * Limits:         no fault does what a cluster cannot survive. At most a minority of the machines is damaged, has lost
 *                 its folder, or is not known to the cluster yet. There is no damage that looks like an unfinished
 *                 write (storage/segment.h).
 * Repair:         if a node refuses a damaged folder, it gets an empty one, as the manual tells operators to do. */
#ifndef SIM_FAULTS_H
#define SIM_FAULTS_H

#include "sim/faults/plan.h"
#include "sim/clients/users.h"

struct faults;
struct machine;

struct faults_settings {
    struct users *users;              /* borrowed; NULL: the run has no clients */
    int64_t timeout_us;               /* longest election timeout; all durations are multiples of it */
    int64_t sync_max_us[MEMBERS_MAX]; /* longest sync of each disk without a fault */
};

/* Decides which kinds of faults the run has, and how often they happen. The plan is borrowed. */
struct faults *faults_new(struct sim *sim, const struct plan *plan);
void faults_free(struct faults *faults);

bool faults_include(const struct faults *faults, enum fault fault); /* whether the run has this kind */

/* Starts the faults. All machines must exist. */
void faults_begin(struct faults *faults, const struct faults_settings *settings);
int64_t faults_next_us(const struct faults *faults); /* time of the next fault */
void faults_hasten(struct faults *faults);           /* it comes within the time of a few messages */
/* Ends all faults and opens all links. Machines stay as they are until faults_mend(). */
void faults_end(struct faults *faults);
/* Makes a machine run with a working disk. If its data is damaged or lost, it starts with an empty folder. */
void faults_mend(struct faults *faults, struct machine *machine);

struct faults_count {
    uint64_t done;   /* faults that happened */
    uint64_t number; /* number of the last fault, counting those that did not happen */
};
struct faults_count faults_count(const struct faults *faults);

void faults_trace(const struct faults *faults); /* writes what was decided to the trace */

/* Resets the connections of a machine, and cuts it off until sim_heal(). The others notice at once that their leader
 * has gone. The leader itself does not know whether anybody still follows it. */
void faults_block(struct sim *sim, raft_id id);

#endif
