/* clock.h - the clocks of this machine. The simulator replaces this header's functions.
 *
 * Monotonic clock: decides when something is due, because it never jumps.
 * Boot clock:      is like the monotonic one, but goes on while the machine is suspended. Leases need that.
 * Wall clock:      shows the date, and jumps when somebody sets it. So no decision of Raft uses it. It dates the lines
 *                  of the state log. The cluster's time (raft/requests/cluster_time.h) starts with it, and takes the
 *                  length of an outage from it. And the leader logs how far it is ahead of the cluster's time, because
 *                  clients may let keys expire at a date. */
#ifndef BASE_CLOCK_H
#define BASE_CLOCK_H

#include <stdint.h>

#define CLOCK_NEVER INT64_MAX /* a deadline that never comes */

int64_t clock_now_us(void);  /* the monotonic clock, in microseconds since an unknown moment */
int64_t clock_boot_us(void); /* the boot clock, likewise */
int64_t clock_wall_us(void); /* the wall clock, in microseconds since 1970 */

/* Finds how much processor time the process has used so far: in its own code, and in the kernel. */
void clock_cpu_us(int64_t *user_us, int64_t *system_us);

/* The delays that have kept the calling thread from running so far. */
struct holdups {
    int64_t waited_us; /* how long it was ready, but had no processor; 0: the kernel does not say */
    uint64_t pauses;   /* grows if the process was continued since the last call. All threads must block SIGCONT */
};

struct holdups clock_holdups(void);

/* Keeps clock_holdups() from taking SIGCONT on the calling thread, because the signals belong to a user's program. */
void clock_leave_signals(void);

/* Returns the earlier of two times, or the shorter of two spans. */
static inline int64_t clock_earlier(int64_t one_us, int64_t other_us)
{
    return one_us < other_us ? one_us : other_us;
}

#endif
