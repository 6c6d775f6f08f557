/* scribe_speed.h - measures how fast the scribe makes entries durable, without the rest of a node. This is compared
 * with a simple loop that writes and syncs the same number of bytes (floor_file.h). Both run by turns, in short slices,
 * so that other load on the machine affects both. */
#ifndef BENCH_SCRIBE_SPEED_H
#define BENCH_SCRIBE_SPEED_H

#include <stdbool.h>

#include "bench/lib/bench.h"
#include "bench/lib/figures.h"

#define SCRIBE_PAYLOAD_BYTES 256 /* of an entry, besides its head of ENTRY_HEAD_BYTES */

/* at_once: how many entries are on their way. When some are durable, as many new ones follow. The simple loop writes
 * this many entries at once. */
struct scribe_speed {
    int at_once;
    /* All threads run on one core, and each slice uses another core, because the core with the disk's interrupts
     * differs from the others. */
    bool one_core;
    int slices;
    int slice_ms;

    struct figures ours, floor; /* entries per second, one sample for each slice */
    struct figures our_us;      /* from the request to its answer */
    struct figures floor_us;    /* time of a write and sync */
    double entries_per_frame;   /* of the scribe */
};

/* Measures all of them with one scribe. The caller frees the figures (figures_fini). */
void scribe_speed_measure(struct scribe_speed *speeds, int count, const struct workplace *workplace);

#endif
