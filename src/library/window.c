#include "library/window.h"

#include <sys/param.h>

#include "base/clock.h"
#include "mailraft/node.h"

#define TARGET_US_MAX   1000000 /* other calls and other nodes wait behind the submissions for this long */
#define GROWTH          8       /* the window is at most this many times as large as one that has been tested */
#define EXTRA_COUNT     4       /* submissions beyond those that fit, for fairness */
#define COMMITS_AWAITED 2       /* a submission may wait for the commit that is under way, and then for its own */
#define COMMITS_TO_TEST 6       /* two for a step of the opening, two for the rest of the burst, and two to spare */

static int64_t target_us(int64_t left_us)
{
    return clock_earlier(left_us / 2, TARGET_US_MAX);
}

static int64_t expected_us(const struct window *window, size_t count)
{
    return (int64_t)count * window->pace_ns / 1000;
}

static bool fits(const struct window *window, size_t ahead_count, int64_t us)
{
    return ahead_count <= EXTRA_COUNT || expected_us(window, ahead_count - EXTRA_COUNT) <= us;
}

void window_measure(struct window *window, struct window_sample sample)
{
    int64_t commit_us = sample.latency_us - sample.machine_us, count = (int64_t)MAX(1, sample.ahead_count);
    bool is_unloaded = sample.ahead_count == 0 && sample.behind_count < WINDOW_INITIAL;
    if (sample.is_done && (is_unloaded || window->tested_count == 0 || commit_us < window->commit_us))
        window->commit_us = commit_us;
    int64_t queued_us = MAX(sample.machine_us, sample.latency_us - COMMITS_AWAITED * window->commit_us);
    int64_t pace_ns = queued_us * 1000 / count;
    if (!sample.is_done && (pace_ns <= window->pace_ns || window->tested_count == 0))
        return;
    window->pace_ns = pace_ns;
    window->machine_pace_ns = howmany(sample.machine_us * 1000, count);
    window->latency_us = sample.latency_us;
    window->tested_count = MAX(window->tested_count, sample.ahead_count + 1);
    window->has_lagged |= sample.holds_back && queued_us >= target_us(sample.left_us) / 2;
    if (expected_us(window, MAILRAFT_SUBMITTED_MAX) <= target_us(sample.left_us))
        window->has_lagged = false;
}

void window_restart(struct window *window)
{
    window->tested_count = 0;
    window->pace_ns = window->machine_pace_ns;
}

static bool skips_steps(const struct window *window, int64_t left_us)
{
    bool knows_pace = window->machine_pace_ns > 0 || window->tested_count >= WINDOW_INITIAL;
    return knows_pace && left_us < COMMITS_TO_TEST * window->commit_us;
}

bool window_may_send(const struct window *window, size_t flying_count, int64_t left_us)
{
    if (window->tested_count == 0)
        return flying_count < WINDOW_INITIAL;
    if (flying_count >= MAX(WINDOW_INITIAL, GROWTH * window->tested_count) && !skips_steps(window, left_us))
        return false;
    int64_t latency_us = MAX(window->latency_us, window->commit_us + expected_us(window, flying_count + 1));
    if (flying_count > 0 && latency_us + latency_us / 4 > left_us)
        return false;
    return fits(window, flying_count, target_us(left_us));
}

bool window_admits(const struct window *window, int64_t command_us, size_t ahead_count, int64_t timeout_us)
{
    if (window->tested_count > 0) /* the leader may be faster than this node */
        command_us = MIN(command_us, expected_us(window, 1));
    return (int64_t)(ahead_count + 1) * command_us <= timeout_us / 2 &&
           (!window->has_lagged || fits(window, ahead_count, timeout_us / 2));
}
