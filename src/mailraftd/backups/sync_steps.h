/* sync_steps.h - syncs a large file in steps while a tool writes it.
 *
 * A node's log may be on the same volume. If the kernel wrote the whole file in one burst, each sync of the log would
 * queue behind that burst.
 *
 * Step size: a step has one mebibyte at first. A remote file system takes long for each sync, whatever its size. So the
 *            step doubles for as long as that raises the throughput by a fifth, and then keeps the last size that did.
 *            On a volume whose throughput is the limit, it therefore stays small. A disturbance can spoil
 *            that comparison, so it is repeated every few dozen steps.
 * Threads:   one at a time. */
#ifndef MAILRAFTD_SYNC_STEPS_H
#define MAILRAFTD_SYNC_STEPS_H

#include <stddef.h>
#include <stdint.h>

#define SYNC_STEP_BYTES_MIN ((size_t)1 << 20)

/* All zeros for a new file. */
struct sync_steps {
    size_t unsynced_bytes;
    unsigned doublings;   /* of the step, so far */
    bool is_settled;      /* the step keeps its size for a while */
    int samples;          /* how many syncs have been timed at this size */
    double rate;          /* of the fastest of these, in bytes per microsecond */
    double previous_rate; /* likewise, at half of this size */
};

size_t sync_steps_bytes(const struct sync_steps *steps); /* returns the present size of a step */

/* Notes that a sync of the unsynced bytes has taken this long, and chooses the size of the next step. */
void sync_steps_note(struct sync_steps *steps, int64_t took_us);

/* Writes all bytes at the file's offset, and syncs after each full step. Returns false and sets errno after an error.
 * It is no error if the file cannot be synced, as with a pipe. */
bool sync_steps_write(struct sync_steps *steps, int fd, const void *bytes, size_t size);

#endif
