/* stopwatch.h - measures where the leader spends the time of a request. It travels with the request and its reply.
 * Raft does not depend on it. The caller passes the time, so that many requests share one look at the clock. */
#ifndef BASE_STOPWATCH_H
#define BASE_STOPWATCH_H

#include <stdint.h>

enum lap {
    LAP_DISK,     /* the entry is logged, but neither durable on the leader nor committed */
    LAP_MAJORITY, /* it waits only for other nodes: to commit the entry, or to confirm who leads */
    LAP_APPLY,    /* the applier has the request */
    LAP_COUNT
};

struct laps {
    uint32_t us[LAP_COUNT]; /* enough for an hour */
    uint32_t run_us;        /* how long the state machine took for this request alone; 0: not measured */
};

struct stopwatch {
    int64_t since_us; /* when the present lap began */
    struct laps laps;
};

/* Ends a lap, and begins the next one. */
static inline void stopwatch_lap(struct stopwatch *stopwatch, enum lap lap, int64_t now_us)
{
    stopwatch->laps.us[lap] += (uint32_t)(now_us - stopwatch->since_us);
    stopwatch->since_us = now_us;
}

/* Notes how long a request has run. If it runs several times, the last one counts. */
static inline void stopwatch_note_run(struct stopwatch *stopwatch, int64_t took_us)
{
    stopwatch->laps.run_us = took_us > 0 ? (uint32_t)took_us : 1;
}

/* Does not add run_us. Otherwise each command of a trial would get the time of the trial's whole entry. */
static inline void laps_add(struct laps *sum, const struct laps *more)
{
    for (int lap = 0; lap < LAP_COUNT; lap++)
        sum->us[lap] += more->us[lap];
}

#endif
