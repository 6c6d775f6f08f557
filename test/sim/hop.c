#include "sim/hop.h"

#include <string.h>

#include "base/buffer.h"

#define PACKET_BYTES  1448
#define ROUND_TRIP_US 200

struct burst {
    int64_t begin_us, end_us; /* when it leaves the buffer */
    size_t bytes;
};

void hop_reset(struct hop *hop)
{
    buffer_fini(&hop->bursts);
    hop->taken_bytes = 0;
    pacer_begin(&hop->pacer, 0);
}

/* Forgets the bursts that are through, and returns the bytes that are not. */
static size_t count_waiting(struct hop *hop, int64_t now_us)
{
    size_t waiting = 0, kept = 0;
    struct burst burst;

    for (size_t at = 0; at < hop->bursts.size; at += sizeof burst) {
        memcpy(&burst, hop->bursts.bytes + at, sizeof burst);
        if (burst.end_us <= now_us)
            continue;
        int64_t left_us = burst.end_us - (burst.begin_us > now_us ? burst.begin_us : now_us);

        waiting += burst.bytes * (size_t)left_us / (size_t)(burst.end_us - burst.begin_us);
        memcpy(hop->bursts.bytes + kept, &burst, sizeof burst);
        kept += sizeof burst;
    }
    hop->bursts.size = kept;
    return waiting;
}

struct outflow hop_outflow(struct hop *hop, int64_t now_us)
{
    size_t waiting = count_waiting(hop, now_us);
    uint64_t acked = hop->taken_bytes - waiting;
    int64_t queued_us = hop->free_us != NULL && *hop->free_us > now_us ? *hop->free_us - now_us : 0;

    return (struct outflow){acked, acked * (uint64_t)hop->lost_percent / 100, waiting, PACKET_BYTES,
                            ROUND_TRIP_US + queued_us};
}

size_t hop_take(struct hop *hop, size_t wanted, int64_t queue_us, int64_t now_us)
{
    if (hop->pacer.queue_us != queue_us)
        pacer_begin(&hop->pacer, queue_us);
    if (pacer_wants_look(&hop->pacer, wanted, now_us))
        pacer_look(&hop->pacer, hop_outflow(hop, now_us), now_us);
    struct burst burst = {*hop->free_us > now_us ? *hop->free_us : now_us, 0, pacer_grant(&hop->pacer, wanted, now_us)};

    if (burst.bytes == 0)
        return 0;
    *hop->free_us = burst.end_us = burst.begin_us + 1 + (int64_t)burst.bytes * 1000000 / hop->bytes_per_second;
    mailraft_buffer_put(&hop->bursts, &burst, sizeof burst);
    hop->taken_bytes += burst.bytes;
    pacer_sent(&hop->pacer, burst.bytes, now_us);
    return burst.bytes;
}
