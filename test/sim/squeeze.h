/* squeeze.h - fills the memory up to a few hundred bytes below its limit, and frees it again after a while.
 *
 * So all other clients meet the limit, however large their data are. With that little room, the leader still logs a
 * small command, and the store must refuse it after it has begun the change. */
#ifndef SIM_SQUEEZE_H
#define SIM_SQUEEZE_H

#include "sim/ballast.h"

/* All zeros: the memory is not squeezed. */
struct squeeze {
    struct ballast ballast;
    bool is_on;
    int64_t bytes; /* of its one string, by the last answer */
};

void squeeze_call(struct squeeze *squeeze); /* now and then begins or ends a squeeze, or fills what has become free */
void squeeze_end(struct squeeze *squeeze);  /* hangs up, and leaves the memory as it is */

#endif
