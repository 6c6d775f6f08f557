/* min_rtt.h - the shortest recent round trip, and the pace of messages that follows from it.
 *
 * Between near nodes, a round trip is mostly work, so requests best gather until the last message is answered. Between
 * far nodes, it is mostly waiting, so messages should overlap. They are paced by time, because a window of several
 * messages would leave in one burst. No rule of safety depends on these times.
 *
 * Source:    Cardwell and others, "BBR: Congestion-Based Congestion Control" (2016), for the windowed minimum. */
#ifndef BASE_MIN_RTT_H
#define BASE_MIN_RTT_H

#include <stdint.h>

#define MIN_RTT_FAR_US   400 /* from this round trip on, nodes are far */
#define MIN_RTT_MESSAGES 8   /* a round trip has at most this many intervals */

/* All zeros: nothing was measured. */
struct min_rtt {
    int64_t us;        /* the minimum of this window and the one before */
    int64_t window_us; /* the minimum of this window ... */
    int64_t began_us;  /* ... which began then */
};

void min_rtt_note(struct min_rtt *rtt, int64_t took_us, int64_t now_us);

/* Returns the interval between overlapping messages, or 0 if they should not overlap. far_us: 0 for MIN_RTT_FAR_US. */
int64_t min_rtt_interval_us(int64_t rtt_us, int64_t far_us);

#endif
