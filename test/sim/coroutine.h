/* coroutine.h - functions that can stop in the middle and continue later. Simulated threads run on them.
 *
 * Ownership: stacks are used again, because a simulation starts and ends many threads. They belong to the stable that
 * the coroutine was made with. If a coroutine is freed before it has ended, its stack is simply discarded. */
#ifndef SIM_COROUTINE_H
#define SIM_COROUTINE_H

#include <stddef.h>

struct coroutine;

struct coroutine_stable {
    struct coroutine *idle; /* stacks that can be used again */
};

/* Makes a coroutine. It starts with the first coroutine_resume(). */
struct coroutine *coroutine_new(struct coroutine_stable *stable, void (*main)(void *context), void *context);
void coroutine_free(struct coroutine_stable *stable, struct coroutine *coroutine);
void coroutine_stable_empty(struct coroutine_stable *stable);

/* Continues a coroutine until it yields or its main function returns. Must not be called from a coroutine. */
void coroutine_resume(struct coroutine *coroutine);
void coroutine_yield(struct coroutine *coroutine); /* called by the coroutine itself */
bool coroutine_has_ended(const struct coroutine *coroutine);

#endif
