/* scrub_step.h - a step of the search for damage, and its answer. The server sends it to the thread that owns the
 * state, the snapshot or the log, and gets it back in the same letter (letter.h). */
#ifndef BASE_SCRUB_STEP_H
#define BASE_SCRUB_STEP_H

#include "base/cargo/catalog.h"
#include "base/error.h"

enum step_result {
    STEP_MORE,    /* this piece is good, and others may follow */
    STEP_DONE,    /* nothing is left to check in the state or the snapshot */
    STEP_DAMAGED, /* the error describes the damage */
    STEP_GIVEN_UP /* nothing is known: the applier has given way, or a file could not be read for another reason */
};

/* A step of the scrub (raft/repair/scrub.h). */
struct scrub_step {
    bool is_first;    /* of the state, of the snapshot, or of a file of the log */
    bool is_last;     /* of a file of the log */
    struct run place; /* in the log */

    /* The answer. */
    enum step_result result;
    uint64_t bytes;               /* how many were checked */
    int64_t took_us;              /* only from the applier */
    struct mailraft_error *error; /* NULL: none */
};

/* Copies an error into the answer. DAMAGED_ERROR and EIO are damage, and other errors give the step up. */
void scrub_step_fail(struct scrub_step *step, const struct mailraft_error *err);

#endif
