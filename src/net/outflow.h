/* outflow.h - what the kernel knows about the bytes that a TCP socket sends.
 *
 * Threads:   any thread may measure, also while another one writes. */
#ifndef NET_OUTFLOW_H
#define NET_OUTFLOW_H

#include <stddef.h>
#include <stdint.h>

/* All zeros: nothing is known. */
struct outflow {
    uint64_t acked_bytes, retransmitted_bytes; /* since the connection began */
    size_t unacked_bytes;                      /* that the socket has taken, whether they have left or not */
    size_t packet_bytes;                       /* the most that one packet carries */
    int64_t round_trip_us;                     /* smoothed, and including the time in queues */
};

struct outflow outflow_measure(int fd); /* knows nothing before Linux 4.19 */

#endif
