/* chaos.h - one run of the chaos test: real nodes whose machines and network fail, and clients whose results are
 * checked.
 *
 * Threads:  the clients have one thread (crowd.h). Everything else runs in the main thread.
 * Failure:  checks are assertions (check.h). The first one that fails ends the run, prints the seed, and keeps all
 *           files that help to find the reason (failure.h). */
#ifndef CHAOS_CHAOS_H
#define CHAOS_CHAOS_H

#include "chaos/crowd.h"
#include "chaos/dice.h"
#include "chaos/machines.h"
#include "chaos/relays.h"
#include "chaos/sandbox.h"
#include "chaos/wires.h"
#include "cluster/lib/cluster.h"

#if defined(__SANITIZE_THREAD__) || defined(__SANITIZE_ADDRESS__)
#define CHAOS_SANITIZED 1
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer) || __has_feature(address_sanitizer)
#define CHAOS_SANITIZED 1
#endif
#endif

/* How much slower everything may be because of a sanitizer. */
#ifdef CHAOS_SANITIZED
#define CHAOS_SLOWNESS 3
#else
#define CHAOS_SLOWNESS 1
#endif

#define CHAOS_WAIT_MS (60000 * CHAOS_SLOWNESS) /* longest wait for something after all faults have ended */

struct faults;

struct chaos {
    uint64_t seed;
    struct dice dice; /* random numbers for the present decision (dice_for) */
    int count;
    struct sandbox sandbox;
    struct cluster *cluster;
    struct wires *wires;
    bool is_relayed;                            /* whether nodes reach each other through relays */
    struct relays *relays;                      /* NULL: there are none */
    struct machine machines[CLUSTER_NODES_MAX]; /* node N's is at N - 1 */
    struct faults *faults;
    struct crowd *crowd;
    FILE *story;      /* what was done, one line each, with the time as in state logs */
    char *story_text; /* its text, valid after fflush() */
    size_t story_size;
};

__attribute__((format(printf, 2, 3))) void chaos_tell(struct chaos *chaos, const char *format, ...);

/* Lets this much time pass. Meanwhile it reads the state logs, restarts nodes, and looks for wrong results of
 * clients. */
void chaos_pass(struct chaos *chaos, int64_t ms);
/* Does the same until holds(chaos, context) is true. Returns false if that takes longer than ms. */
bool chaos_await(struct chaos *chaos, int64_t ms, bool (*holds)(struct chaos *chaos, void *context), void *context);
/* Does the same, but fails after CHAOS_WAIT_MS with a message that names `what`. */
void chaos_wait(struct chaos *chaos, const char *what, bool (*holds)(struct chaos *chaos, void *context),
                void *context);

#endif
