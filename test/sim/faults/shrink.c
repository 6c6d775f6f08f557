#include "sim/faults/shrink.h"

#include <assert.h>
#include <stdlib.h>

#define UNTIL_STEP_US 1000 /* how exactly the end of the faults is found */

struct shrinking {
    struct plan *plan; /* the smallest plan so far that makes the run fail */
    struct plan *next; /* the plan to try next */
    const struct shrink_calls *calls;
    int runs;
};

/* Tries the next plan. If the run still fails, this becomes the smallest plan. Otherwise `next` is reset to it. */
static bool try_next(struct shrinking *shrinking)
{
    const struct shrink_calls *calls = shrinking->calls;
    bool fails = false;

    if (calls->may_go_on(calls->context)) {
        shrinking->runs++;
        fails = calls->fails(calls->context, shrinking->next);
    }
    if (fails)
        *shrinking->plan = *shrinking->next;
    else
        *shrinking->next = *shrinking->plan;
    return fails;
}

static void shrink_kinds(struct shrinking *shrinking, const bool kinds[FAULT_COUNT])
{
    for (int i = 0; i < FAULT_COUNT; i++)
        if (kinds[i] && !shrinking->plan->without_kind[i]) {
            shrinking->next->without_kind[i] = true;
            try_next(shrinking);
        }
}

/* Leaves out `count` faults from number `first` on. Returns false if all of them were left out before. */
static bool leave_out(struct plan *plan, uint64_t first, uint64_t count, uint64_t faults)
{
    bool any = false;

    for (uint64_t number = first; number < first + count && number <= faults; number++) {
        any = any || !plan->without[number - 1];
        plan->without[number - 1] = true;
    }
    return any;
}

/* Leaves out faults in groups. When no group can be left out any more, halves their size. This is a simple form of
 * delta debugging (Zeller and Hildebrandt 2002). */
static void shrink_faults(struct shrinking *shrinking, uint64_t faults)
{
    for (uint64_t size = faults; size > 0; size = size == 1 ? 0 : (size + 1) / 2)
        for (uint64_t first = 1; first <= faults; first += size)
            if (leave_out(shrinking->next, first, size, faults))
                try_next(shrinking);
}

/* Searches for an early end of the faults. It may not be the earliest, because a run can fail with an earlier end and
 * still pass with a later one. */
static void shrink_time(struct shrinking *shrinking, int64_t end_us)
{
    int64_t low_us = 0, high_us = end_us < shrinking->plan->until_us ? end_us : shrinking->plan->until_us;

    while (high_us - low_us > UNTIL_STEP_US) {
        int64_t middle_us = low_us + (high_us - low_us) / 2;

        shrinking->next->until_us = middle_us;
        if (try_next(shrinking))
            high_us = middle_us;
        else
            low_us = middle_us;
    }
}

int shrink(struct plan *plan, const bool kinds[FAULT_COUNT], uint64_t faults, int64_t end_us,
           const struct shrink_calls *calls)
{
    struct shrinking shrinking = {.plan = plan, .next = malloc(sizeof *plan), .calls = calls};

    assert(shrinking.next != NULL);
    *shrinking.next = *plan;
    shrink_kinds(&shrinking, kinds);
    shrink_faults(&shrinking, faults < PLAN_NUMBERS_MAX ? faults : PLAN_NUMBERS_MAX);
    shrink_time(&shrinking, end_us);
    free(shrinking.next);
    return shrinking.runs;
}
