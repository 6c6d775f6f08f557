/* window.h - how many submissions may be on their way, and how many may wait, so that they are answered in time.
 *
 * A submission that times out on its way is uncertain, and the state machine must still apply it. So only as many leave
 * as can be answered within a target latency: half of the time that is left, but at most a second.
 *
 * Commits:   take their time however many submissions share them, so a slow commit is no reason to send fewer. That
 *            time is the least latency of a burst, without the machine's part: the base round trip of FAST TCP.
 * Pace:      the rest of an answer's latency, divided by the number of requests that were ahead of it (Little's law).
 *            This includes the load from other nodes.
 * Opening:   a few requests say little about the pace of many, so the window opens step by step. Each step costs a
 *            commit. If the timeout has no room for that, the window opens as far as the pace allows.
 * Fairness:  the window is a little larger than the target allows. Nodes that compete then drift to equal shares.
 * Source:    Wei, Jin, Low and Hegde, "FAST TCP: Motivation, Architecture, Algorithms, Performance" (2006). */
#ifndef LIBRARY_WINDOW_H
#define LIBRARY_WINDOW_H

#include <stddef.h>
#include <stdint.h>

#define WINDOW_INITIAL 16 /* while the pace is not known */

struct window {              /* all zeros at first */
    int64_t pace_ns;         /* the time for each request, by the last answer */
    int64_t machine_pace_ns; /* the state machine's part of it; 0: not known */
    int64_t commit_us;
    int64_t latency_us;  /* of the last answer */
    size_t tested_count; /* the most that were on their way in this burst, and were answered; 0: the pace is old */
    bool has_lagged;     /* slow answers have held submissions back, and the pace has not recovered since */
};

struct window_sample {
    size_t ahead_count;  /* of the requests that were on their way when the submission left */
    int64_t left_us;     /* of its timeout, at that moment */
    size_t behind_count; /* of those that are still on their way */
    int64_t latency_us;
    int64_t machine_us; /* the state machine's part of the latency; 0: not known */
    bool is_done;       /* false: it has timed out or was refused, so latency_us is only a lower bound */
    bool holds_back;    /* other submissions wait to leave now */
};

void window_measure(struct window *window, struct window_sample sample);

/* Begins a new burst after a pause. Forgets all delays but those of the state machine. */
void window_restart(struct window *window);

/* Returns whether another submission may leave, which has this much time left. */
bool window_may_send(const struct window *window, size_t flying_count, int64_t left_us);

/* Returns whether a new submission behind this many others would be answered within half of its timeout. command_us:
 * how long this node's own machine takes for a command. The pace counts only with has_lagged. Otherwise its error at a
 * low load would refuse the bursts of a fast machine. */
bool window_admits(const struct window *window, int64_t command_us, size_t ahead_count, int64_t timeout_us);

#endif
