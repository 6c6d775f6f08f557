/* hop.h - the slowest part of a simulated path: a router that forwards only so many bytes a second, and has a buffer
 * without a limit. The sender puts bytes into that buffer as its pacer (mail/pacer.h) grants them. */
#ifndef SIM_HOP_H
#define SIM_HOP_H

#include "mail/pacer.h"
#include "mailraft/buffer.h"

/* One connection over a hop. All zeros: there is no hop. */
struct hop {
    int64_t bytes_per_second;
    int64_t *free_us; /* when the buffer will be empty; connections that share a hop share this */
    int lost_percent; /* of the bytes, which count as sent again */

    struct pacer pacer;
    struct mailraft_buffer bursts; /* that are not through yet */
    uint64_t taken_bytes;          /* since the connection began */
};

void hop_reset(struct hop *hop); /* the connection has ended; frees all memory */

/* Takes as many bytes as the pacer grants, and returns how many. They are through at *hop->free_us. */
size_t hop_take(struct hop *hop, size_t wanted, int64_t queue_us, int64_t now_us);

struct outflow hop_outflow(struct hop *hop, int64_t now_us);

#endif
