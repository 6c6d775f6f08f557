#include "library/window.h"

#include "base/clock.h"

#define TARGET_US_MAX 1000000 /* other calls and other nodes wait behind the submissions for this long */
#define EXTRA_COUNT   4       /* on their way beyond the target */

static int64_t target_us(int64_t left_us)
{
    return clock_earlier(left_us / 2, TARGET_US_MAX);
}

static int64_t expected_us(const struct window *window, size_t count)
{
    return (int64_t)count * window->pace_ns / 1000;
}

void window_measure(struct window *window, struct window_sample sample)
{
    window->pace_ns = sample.latency_us * 1000 / (int64_t)sample.flying_count;
    window->is_current = true;
    window->has_lagged |= sample.holds_back && sample.latency_us >= target_us(sample.left_us) / 2;
}

bool window_may_send(const struct window *window, size_t flying_count, int64_t left_us)
{
    if (!window->is_current)
        return flying_count < WINDOW_INITIAL;
    if (flying_count > 0 && expected_us(window, flying_count + 1) > left_us)
        return false;
    return flying_count < EXTRA_COUNT || expected_us(window, flying_count + 1 - EXTRA_COUNT) <= target_us(left_us);
}

bool window_admits(const struct window *window, size_t ahead_count, int64_t timeout_us)
{
    return !window->has_lagged || expected_us(window, ahead_count + 1) <= timeout_us / 2;
}
