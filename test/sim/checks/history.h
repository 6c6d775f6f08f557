/* history.h - records all calls of clients with their results, and checks whether the results are possible together.
 *
 * Keys are in groups of MODEL_KEYS. No call uses keys of two groups, so each group is checked alone (store_model.h,
 * linearizable.h).
 *
 * Results: a call with an unknown result may take effect at any time after it was made, or never. A refused call never
 * takes effect. So the check fails if an acknowledged write is lost, if a refused write took effect, or if a write took
 * effect twice. */
#ifndef SIM_HISTORY_H
#define SIM_HISTORY_H

#include <stdio.h>

#include "sim/checks/store_model.h"

struct history;

/* One call of a client. */
struct history_record {
    struct model_call call; /* history_add() sets called_us, the client sets the rest */
    int group;              /* keys in the call are numbered within this group */
    /* The previous call over the same connection and in the same group. NULL: none. */
    const struct history_record *before;
    struct history_record *watch; /* for a transaction: the call with its WATCH; NULL: none */
    bool refused;                 /* certainly had no effect */
    size_t place;                 /* index among the calls that are checked */
};

struct history *history_new(int groups); /* the group numbers are 0 to groups - 1 */
void history_free(struct history *history);

/* Adds a call that a client makes now. before: the previous call over the same connection and in the same group, or
 * NULL. */
struct history_record *history_add(struct history *history, int group, int64_t called_us,
                                   const struct history_record *before);
/* Reports that a call has got its result, or that its result will never be known. */
void history_end(struct history *history, const struct history_record *record);
void history_lose(struct history *history, const struct history_record *record);
void history_note_evicted(struct history *history, int group, int key); /* lets the key vanish at any time */
size_t history_count(const struct history *history);

/* Returns true if a group has so many calls, or so many with an unknown result, that the check would take too long.
 * Clients should then use other keys. */
bool history_is_full(const struct history *history, int group);
/* Returns true if the group would be full if all calls without an answer stayed without one. Clients should then only
 * read. */
bool history_is_busy(const struct history *history, int group);

/* Checks all calls. calm_us: the time of the last fault, when the clocks are set forward (store_model.h, "Dates").
 * Returns false if the results are impossible, and says on stderr which are. */
bool history_check(struct history *history, int64_t calm_us);

void history_write(const struct history *history, FILE *out); /* one line per call */

#endif
