/* pacer.h - limits the bytes that one connection has in flight, so that they wait in its outbox and not in a router.
 *
 * The three channels to a peer share one path. TCP fills the buffer of the slowest hop, and heartbeats wait behind
 * that. At 10 Mbit/s, a buffer of 500 KB delays them by 400 ms, which is longer than an election timeout.
 *
 * Window:    a connection may have in flight what was acknowledged during the last *span*, and a few packets more. The
 *            span is queue_us plus one and a half round trips. So the window grows exponentially until the path is
 *            full. From then on, the connection's bytes wait in a queue for about queue_us and half a round trip.
 * Idle:      an idle connection keeps a part of its window, so a medium message needs no further round trip. That part
 *            is small, because the path may have become slow meanwhile.
 * Distance:  under load, a longer path looks like our own queue. So the kernel's round trip counts only if it is
 *            shorter, or if the pacer has held nothing back for a while. A busy connection lets its bytes drain every
 *            two seconds instead, and times two packets.
 * Threads:   one at a time. The pacer makes no system call, so the simulator uses it, too. */
#ifndef MAIL_PACER_H
#define MAIL_PACER_H

#include "net/outflow.h"

struct pacer {
    int64_t queue_us; /* 0: there is no limit */
    bool holds;       /* the last grant was less than what was wanted */

    /* Only pacer.c uses the rest. */
    struct outflow seen;   /* at the last look */
    size_t flight_bytes;   /* then, and all that was sent since */
    size_t credit_bytes;   /* acknowledged during the last span */
    int64_t round_trip_us; /* without our own queue */
    enum { PACER_FLOWING, PACER_DRAINING, PACER_DRAINED, PACER_TIMING, PACER_TIMED } phase;
    int64_t drain_us; /* how long the queue of this period takes to drain */
    int64_t looked_us, held_us;
    int64_t moved_us; /* when bytes were last sent */
};

void pacer_begin(struct pacer *pacer, int64_t queue_us); /* for a new connection */

/* Returns whether pacer_look() must come before the next grant. */
bool pacer_wants_look(const struct pacer *pacer, size_t wanted, int64_t now_us);
void pacer_look(struct pacer *pacer, struct outflow outflow, int64_t now_us);

size_t pacer_grant(struct pacer *pacer, size_t wanted, int64_t now_us); /* returns how many may be sent now */
void pacer_sent(struct pacer *pacer, size_t bytes, int64_t now_us);

/* Returns when to ask again while the pacer holds, because the kernel does not report acknowledgements. */
int64_t pacer_retry_us(const struct pacer *pacer);

#endif
