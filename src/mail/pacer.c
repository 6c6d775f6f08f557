#include "mail/pacer.h"

#include <sys/param.h>

#define WINDOW_LEAST    (8 * 1024)
#define PACKETS_LEAST   3    /* a receiver may delay its acknowledgement until it has got two full packets */
#define IDLE_BYTES_MS   2600 /* an idle connection keeps what 20 Mbit/s carry in queue_us and a round trip */
#define LOOKS_PER_SPAN  4
#define RETRY_US_LEAST  50
#define DRAINED_US      2000000 /* the kernel's smoothed round trip has mostly forgotten our queue by then */
#define TIMING_EVERY_US 2000000

void pacer_begin(struct pacer *pacer, int64_t queue_us)
{
    *pacer = (struct pacer){.queue_us = queue_us, .credit_bytes = WINDOW_LEAST, .held_us = INT64_MIN};
}

static int64_t span_us(const struct pacer *pacer)
{
    return pacer->queue_us + pacer->round_trip_us * 3 / 2;
}

static size_t room_bytes(const struct pacer *pacer)
{
    size_t window = MAX(WINDOW_LEAST, PACKETS_LEAST * pacer->seen.packet_bytes) + pacer->credit_bytes;
    if (pacer->queue_us == 0 || pacer->seen.packet_bytes == 0)
        return SIZE_MAX;
    if (pacer->phase != PACER_FLOWING)
        return pacer->phase == PACER_DRAINED ? (PACKETS_LEAST - 1) * pacer->seen.packet_bytes : 0;
    return window > pacer->flight_bytes ? window - pacer->flight_bytes : 0;
}

bool pacer_wants_look(const struct pacer *pacer, size_t wanted, int64_t now_us)
{
    return pacer->queue_us != 0 && (pacer->looked_us == 0 || room_bytes(pacer) < wanted ||
                                    now_us - pacer->looked_us >= span_us(pacer) / LOOKS_PER_SPAN);
}

/* Returns the credit after some time in which this many bytes were acknowledged. */
static size_t next_credit(const struct pacer *pacer, uint64_t acked, int64_t passed_us)
{
    double spans = (double)passed_us / (double)span_us(pacer);
    size_t idle_bytes = (size_t)(IDLE_BYTES_MS * (pacer->queue_us + pacer->round_trip_us) / 1000);
    size_t kept = pacer->holds ? 0 : MIN(pacer->credit_bytes, idle_bytes);
    double fresh = spans < 1      ? (double)pacer->credit_bytes * (1 - spans) + (double)acked
                   : pacer->holds ? (double)acked / spans /* the thread was late */
                                  : 0;
    return MAX(kept, (size_t)fresh);
}

/* The periods are those of the clock, so all connections of a node drain at the same time. The bytes of the others
 * are gone, too, after a round trip with the queue. The others may time their packets a little later than we do. */
static void time_round_trip(struct pacer *pacer, struct outflow outflow, int64_t now_us)
{
    int64_t offset_us = now_us % TIMING_EVERY_US;
    if (pacer->phase == PACER_FLOWING && now_us - offset_us > pacer->looked_us &&
        outflow.round_trip_us > pacer->round_trip_us + pacer->queue_us / 2) {
        pacer->phase = PACER_DRAINING;
        pacer->drain_us = MIN(outflow.round_trip_us, TIMING_EVERY_US / 4);
    }
    if (pacer->phase == PACER_DRAINING && outflow.unacked_bytes == 0 && offset_us >= pacer->drain_us)
        pacer->phase = PACER_DRAINED;
    if (pacer->phase == PACER_TIMING && outflow.acked_bytes > pacer->seen.acked_bytes && pacer->holds) {
        pacer->round_trip_us = now_us - pacer->moved_us;
        pacer->phase = PACER_TIMED;
    }
    if (!pacer->holds || (pacer->phase == PACER_TIMED && offset_us >= pacer->drain_us * 3 / 2))
        pacer->phase = PACER_FLOWING;
}

void pacer_look(struct pacer *pacer, struct outflow outflow, int64_t now_us)
{
    time_round_trip(pacer, outflow, now_us);
    if (pacer->looked_us != 0 && outflow.acked_bytes >= pacer->seen.acked_bytes)
        pacer->credit_bytes =
            next_credit(pacer, outflow.acked_bytes - pacer->seen.acked_bytes, now_us - pacer->looked_us);
    if (pacer->held_us < now_us - DRAINED_US || outflow.round_trip_us < pacer->round_trip_us)
        pacer->round_trip_us = outflow.round_trip_us;
    pacer->seen = outflow;
    pacer->flight_bytes = outflow.unacked_bytes;
    pacer->looked_us = now_us;
}

/* Scraps of the window are not granted, because they would make many small packets. */
size_t pacer_grant(struct pacer *pacer, size_t wanted, int64_t now_us)
{
    size_t room = room_bytes(pacer);
    pacer->holds = room < wanted;
    if (!pacer->holds)
        return wanted;
    pacer->held_us = now_us;
    return room < pacer->seen.packet_bytes ? 0 : room;
}

void pacer_sent(struct pacer *pacer, size_t bytes, int64_t now_us)
{
    if (bytes == 0)
        return;
    pacer->flight_bytes += bytes;
    pacer->moved_us = now_us;
    if (pacer->phase == PACER_DRAINED)
        pacer->phase = PACER_TIMING;
}

/* The pauses grow while nothing moves. */
int64_t pacer_retry_us(const struct pacer *pacer)
{
    int64_t pause_us = MAX((pacer->held_us - pacer->moved_us) / 2, pacer->round_trip_us / LOOKS_PER_SPAN);
    return pacer->held_us + MAX(RETRY_US_LEAST, MIN(pause_us, pacer->queue_us / LOOKS_PER_SPAN));
}
