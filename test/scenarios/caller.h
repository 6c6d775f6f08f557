/* caller.h - a client of one node's key-value service (sim_serve), for scenarios. It sends commands over a cable and
 * gets the answers as text.
 *
 * Ownership: the test owns its callers, and must close them before sim_free(). */
#ifndef SCENARIOS_CALLER_H
#define SCENARIOS_CALLER_H

#include "sim/sim.h"

struct caller;

struct caller *caller_open(struct sim *sim, raft_id node);
void caller_close(struct caller *caller); /* also while it waits for answers; NULL has no effect */
void caller_shut(struct caller *caller);  /* closes only the sending side, so answers still arrive */

/* Sends a command at once. The words are separated by spaces. */
__attribute__((format(printf, 2, 3))) void caller_say(struct caller *caller, const char *format, ...);
void caller_delay(struct caller *caller, int64_t us); /* no new answer arrives before this time has passed */
/* Number of answers that were not taken yet, whether they have arrived or not. */
int caller_waits(const struct caller *caller);

/* Returns the oldest answer: OK, 5, "bulk", nil, -ERR words, or [1, "a", nil]. Returns NULL if it is not complete yet.
 * Pushes and maps of RESP3 look like arrays. The text is valid until the next call for this caller. */
const char *caller_take(struct caller *caller);
bool caller_has_answer(const struct caller *caller);
bool caller_is_lost(const struct caller *caller); /* the node has closed the cable, so no more answers will come */

/* Lets time pass until the next answer is complete, and returns it. Returns "lost" if the cable was closed before.
 * Fails if this takes longer than a simulated minute. */
const char *caller_wait(struct caller *caller);
const char *caller_listen(struct caller *caller); /* for a message, which answers no command */
__attribute__((format(printf, 2, 3))) const char *caller_ask(struct caller *caller, const char *format, ...);

/* Returns whether an answer says that the command was not executed, or that nobody knows. */
bool is_clusterdown(const char *answer);
bool is_uncertain(const char *answer);

#endif
