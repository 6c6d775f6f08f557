/* trimmer.h - gives the memory of freed buffers back to the system, for all threads of the process.
 *
 * malloc(3) spreads the threads over many arenas, and each arena keeps as much memory as it has ever needed. Each
 * connection of a peer has a new thread, so in time all arenas would reach the peak of the busiest one.
 *
 * Ends:      free(3) returns the end of an arena once that exceeds a threshold. malloc itself only ever raises its
 *            thresholds. The trimmer keeps them low.
 * Gaps:      malloc_trim(3) returns the gaps between blocks, every few seconds. It locks an arena meanwhile. So it is
 *            left out while the process has much more memory than its data take, and for some minutes after the
 *            data have shrunk. scavenger.h is for these cases. Very many small gaps can still make a trim take too
 *            long. Then the next one waits for an hour.
 * Load:      a returned page costs a page fault when it is needed again. After a second with many faults, the process
 *            keeps all memory for a while.
 * Threads:   one thread of a program. The library has no trimmer, because malloc's settings belong to its user. */
#ifndef BASE_TRIMMER_H
#define BASE_TRIMMER_H

#include <stdint.h>

#define TRIMMER_PERIOD_US 1000000  /* the least time between two steps that have an effect */
#define TRIMMER_KEEP_US   30000000 /* how long the process keeps all memory after many page faults */

/* The owner sets the first field, and all others to zero. */
struct trimmer {
    int64_t stall_us_max;  /* how long other threads may have to wait for an arena */
    int64_t stepped_us;    /* the time of the last step; 0: none yet */
    int64_t faults;        /* the process's page faults until then */
    int64_t keep_until_us; /* the thresholds are high until then, and no gaps are returned */
    int64_t trim_due_us;   /* the earliest time for the next malloc_trim() */
    uint64_t peak_bytes;   /* of the data since the last trim; it slowly sinks to their present size */
};

/* Does what is due. Call it about once a period, or more often. data_bytes: memory that is known to be in use. */
void trimmer_step(struct trimmer *trimmer, uint64_t data_bytes, int64_t now_us);

#endif
