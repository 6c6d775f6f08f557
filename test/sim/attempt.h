/* attempt.h - runs one seed in a process of its own, and reports why it failed. So a violated invariant, a failed
 * assertion or an endless loop ends only that process. */
#ifndef SIM_ATTEMPT_H
#define SIM_ATTEMPT_H

#include <time.h>

#include "sanitizers.h"
#include "sim/swarm.h"

#define INVARIANT_TEXT_MAX 1000

/* The processor time for one seed. A run that needs more is in an endless loop. */
#define SEED_SECONDS (60 * CHECK_PATIENCE)

struct attempt {
    bool failed;
    char invariant[INVARIANT_TEXT_MAX]; /* why the run failed, in one line */
    struct swarm_result result;         /* what the run had done when it ended */
};

/* trace: gets the trace and the run's stderr. NULL: neither is kept. seconds: processor time for the run. A run that
 * needs more counts as failed. */
void attempt_run(struct attempt *attempt, uint64_t seed, const struct plan *plan, FILE *trace, time_t seconds);

/* Finds the reason for a failure, in one line. said: the run's stderr. status: how the run ended, from wait(2). */
void invariant_read(FILE *said, int status, char text[INVARIANT_TEXT_MAX]);

/* Compares two reasons, but not the numbers in them. */
bool invariants_are_alike(const char *left, const char *right);

/* Ends this process with a signal after this much processor time. Time that other processes use does not count. */
void limit_seconds(time_t seconds);

#endif
