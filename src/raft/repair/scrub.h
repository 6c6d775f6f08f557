/* scrub.h - looks for damage in the background, so that it is healed while the other members still have good copies.
 *
 * Pass:      checks the state machine's memory, then the newest snapshot, then each run of the log's catalog. The next
 *            pass begins scrub_interval_us after the end of this one.
 * Steps:     the server sends a LETTER_SCRUB to the applier, the keeper or the log reader, which does a small piece of
 *            work and sends the letter back. There is only one such letter, so none pile up while a disk hangs. The
 *            pauses between the steps keep the scrub at one or two percent of a core.
 * Memory:    the state machine writes a snapshot to nowhere, and so checks its state (mailraft/machine.h). If that
 *            fails, the node's data is wrong (digest.h). A real snapshot does the same check, and takes the scrub's
 *            place. The applier gives up if the state changes so fast that the machine has to keep too much. Then the
 *            scrub tries again later, with shorter pauses.
 * Files:     are read from the disk, not from a cache. Their damage goes to healing.h. They are left out until the
 *            cluster can heal (FORMAT_HEALING), because finding damage would only stop the node.
 * Threads:   the server's thread only. */
#ifndef RAFT_SCRUB_H
#define RAFT_SCRUB_H

#include "base/cargo/message.h"

struct server;

enum scrub_stage { SCRUB_RESTING, SCRUB_MEMORY, SCRUB_SNAPSHOT, SCRUB_LOG };

/* The search for damage in the background. */
struct scrub {
    enum scrub_stage stage;
    int64_t due_us;        /* of the next step; CLOCK_NEVER: a step is under way, or the scrub is off */
    bool has_stepped;      /* the present attempt at this stage has begun */
    unsigned given_up;     /* how many attempts at this stage were given up */
    raft_index next_index; /* the log is read from this entry on ... */
    raft_index last_index; /* ... up to this one, which was its last when the stage began */
    uint64_t file;         /* of the log, in which the last step was */
    int64_t began_us;      /* the present pass */
    uint64_t bytes;        /* how many it has checked */
    int64_t ended_wall_us; /* when the last pass ended, by the wall clock; 0: none has */
    int64_t took_us;       /* how long that one took */
};

void scrub_begin(struct server *server); /* plans the first pass, at the start of the node */

/* Asks for the next step if it is due. Returns when the next is due, or CLOCK_NEVER. Called between any two letters. */
int64_t scrub_go_on(struct server *server);

void scrub_answered(struct server *server); /* the present letter is a LETTER_SCRUBBED */

#endif
