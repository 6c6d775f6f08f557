/* squeeze.h - fills the memory up to a few hundred bytes below its limit, and frees it again after a while.
 *
 * So all other clients meet the limit, however large their data are. The leader refuses most of their writes before it
 * logs them. But a filling is a small request. So writes right behind it are logged, and the store must refuse them. */
#ifndef SIM_SQUEEZE_H
#define SIM_SQUEEZE_H

#include "sim/clients/ballast.h"

/* All zeros: the memory is not squeezed. */
struct squeeze {
    struct ballast ballast;
    bool is_on, is_mended;
    int64_t bytes; /* of its one string, by the last answer */
};

/* Now and then begins or ends a squeeze, or fills what has become free. Returns the leader if it gets a filling now,
 * and otherwise NO_ONE. */
raft_id squeeze_call(struct squeeze *squeeze);
void squeeze_mend(struct squeeze *squeeze); /* no node is short of real memory from now on, because that is a fault */
void squeeze_end(struct squeeze *squeeze);  /* hangs up, and leaves the memory as it is */

#endif
