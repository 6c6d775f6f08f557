/* ballast.h - a simulated client whose writes only take room, in the log or in the memory. No checker knows its keys,
 * and each of its requests is answered with one line. */
#ifndef SIM_BALLAST_H
#define SIM_BALLAST_H

#include "sim/cable.h"

#define BALLAST_BYTES_MAX 1900 /* of a request; the nodes allow a little more (serving.c) */

/* All zeros: it has no connection. */
struct ballast {
    struct cable *cable;
    raft_id node;
    int awaited;   /* requests without an answer */
    char line[24]; /* the beginning of the newest answer, ... */
    size_t size;   /* ... and how much of it has come; 0: all */
};

/* Sends a request. A connection to another node is closed first. */
void ballast_send(struct ballast *ballast, raft_id node, const char *request);
/* Sends a request of this size that sets the key "ballast". by_script: the leader runs it in a trial. */
void ballast_write(struct ballast *ballast, raft_id node, int bytes, bool by_script);
void ballast_hang_up(struct ballast *ballast); /* harmless without a connection */

#endif
