/* shrink.h - finds out which faults a failure needs, by repeating the run without some of them. */
#ifndef SIM_SHRINK_H
#define SIM_SHRINK_H

#include "sim/faults/plan.h"

struct shrink_calls {
    bool (*fails)(void *context, const struct plan *plan); /* repeats the run; true: it fails in the same way */
    bool (*may_go_on)(void *context);                      /* asked before each run; false: stop searching */
    void *context;
};

/* Leaves more and more out of the plan, as long as the run still fails: first whole kinds, then single faults in ever
 * smaller groups, then all faults from some time on.
 * plan:    a plan with which the run fails. It becomes the smallest one that was found.
 * kinds:   the kinds of faults in the run
 * faults:  how many faults the run had
 * end_us:  when the run ended
 * Returns the number of runs that this took. */
int shrink(struct plan *plan, const bool kinds[FAULT_COUNT], uint64_t faults, int64_t end_us,
           const struct shrink_calls *calls);

#endif
