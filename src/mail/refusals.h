/* refusals.h - decides about a process that calls while another process with the same id is connected.
 *
 * The caller may be a clone. Or the connected process is dead, and its connections have not ended yet. TCP ends them
 * after four seconds, but a proxy may keep them open for ever. So only the bytes of the connected process count.
 *
 * Clone:     the connected process still sends after the caller has been refused for REFUSALS_CLONE_US. Then both are
 *            alive. Only the urgent channel counts, because a slow link may carry a dead node's entries for longer.
 *            The alarm is repeated only if the connected process has sent more since the caller's previous call.
 *            No time counts while our own reader is blocked, because bytes get their time when they are read.
 * Successor: the connected process has sent nothing on any channel for REFUSALS_SILENCE_US. Then it counts as dead, and
 *            the caller replaces it. Even an idle process sends a probe every second (raft/repair/links.h).
 * Exception: silence does not admit a known clone. Its original may only be paused, and the clone lacks acknowledged
 *            writes. For the same reason, a process that was replaced counts as a known clone.
 * Threads:   one at a time. There is no system call here, so the simulator uses this file, too. */
#ifndef MAIL_REFUSALS_H
#define MAIL_REFUSALS_H

#include <stdint.h>

#define REFUSALS_CLONE_US   8000000
#define REFUSALS_SILENCE_US 20000000

/* How many processes with one id are remembered. The one whose last call is the oldest is forgotten first. */
#define REFUSALS_MAX 8

/* The process that is connected. */
struct connected_process {
    uint64_t incarnation;
    int64_t heard_us;        /* when its last byte arrived, on any channel */
    int64_t heard_urgent_us; /* likewise, on the urgent channel; 0: it has no connection there */
    bool is_blocked;         /* the urgent channel's reader waits for the server, so it will read old bytes later */
};

/* The processes with one id that were refused. All zeros: none. */
struct refusals {
    struct refused_process {
        uint64_t incarnation;
        bool is_clone;

        /* Its latest unbroken series of calls, and the process that was connected meanwhile. */
        int64_t first_us, last_us;
        uint64_t connected_incarnation;
    } list[REFUSALS_MAX];
};

enum refusal_verdict {
    REFUSAL_WAIT,   /* refuse the caller */
    REFUSAL_ALARM,  /* refuse the caller, and report that both processes are alive */
    REFUSAL_REPLACE /* close the connections of the other process, and admit the caller */
};

/* Notes a call of the process `incarnation`, which has completed its handshake. */
enum refusal_verdict refusals_judge(struct refusals *refusals, uint64_t incarnation,
                                    const struct connected_process *connected, int64_t now_us);

#endif
