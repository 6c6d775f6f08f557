/* scavenger.h - gives the memory that a thread has freed back to the system, in small steps.
 *
 * malloc(3) keeps free memory as long as anything lies behind it. malloc_trim(3) would return it, but locks the heap
 * for up to 200 ms per GiB, which would stop the clients and cause an election. So the scavenger makes a *pass*: it
 * allocates the free memory block by block, tells the kernel to drop the pages of each, and then frees the blocks.
 *
 * When:      a pass begins when the data have been a quarter smaller, and at least 16 MiB, for some seconds. Free
 *            memory may lie in gaps that are too small for a block, so another pass follows each time the data halve.
 * End:       a pass has found all free blocks when malloc maps new memory. With any malloc, it takes no more than about
 *            twice what the data have ever taken.
 * Threads:   the thread that has allocated the data, because malloc gives each thread a heap of its own.
 * Errors:    none. Without /proc, no memory is returned. */
#ifndef BASE_SCAVENGER_H
#define BASE_SCAVENGER_H

#include <stddef.h>
#include <stdint.h>

#define SCAVENGER_PATIENCE_US 3000000 /* the data may soon grow again, and then their pages would have to come back */

/* All zeros: there were no data yet. Only scavenger.c uses the fields. */
struct scavenger {
    size_t peak_bytes;   /* of the data */
    size_t goal_bytes;   /* the next pass waits until the data take less */
    int64_t due_us;      /* of the next step; 0: none */
    size_t stage;        /* 0: no pass; otherwise 1 + its place in STAGES, or behind these while the blocks are freed */
    int64_t grown_bytes; /* by which the steps of this stage have enlarged the process */
    struct block_link *blocks; /* that the pass holds ... */
    size_t taken_bytes;        /* ... and their size */
};

/* Takes a step of about a millisecond, if one is due. data_bytes: the memory that the thread's data take now. */
void scavenger_step(struct scavenger *scavenger, size_t data_bytes, int64_t now_us);
int64_t scavenger_due_us(const struct scavenger *scavenger); /* CLOCK_NEVER: not before the data change */
void scavenger_fini(struct scavenger *scavenger);

#endif
