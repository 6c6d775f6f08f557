#include "base/busy_poll.h"

#include "base/clock.h"
#include "check.h"

#define SECOND INT64_C(1000000)

static void wait_often(struct busy_poll *poll, int64_t short_us, int64_t long_us)
{
    for (int i = 0; i < 200; i++)
        busy_poll_note_wait(poll, i % 2 == 0 ? short_us : long_us);
}

Test(busy_poll, pays_only_while_the_waits_are_short)
{
    struct busy_poll poll = {0};
    busy_poll_note_wait(&poll, CLOCK_NEVER);
    cr_assert(busy_poll_pays(&poll, clock_now_us()), "one idle moment changes nothing");
    wait_often(&poll, 100, 2000);
    cr_assert_not(busy_poll_pays(&poll, clock_now_us()));
    wait_often(&poll, 50, 500);
    cr_assert_not(busy_poll_pays(&poll, clock_now_us()), "as at 1,000 writes per second");
    wait_often(&poll, 50, 300);
    cr_assert(busy_poll_pays(&poll, clock_now_us()));
}

Test(busy_poll, pauses_for_at_most_a_second_after_several_long_passes)
{
    const struct busy_poll poll = {0};
    int64_t now_us = clock_now_us();
    busy_poll_note_pass(now_us - 3000, now_us);
    cr_assert(busy_poll_pays(&poll, now_us), "a busy node has such a pass now and then");
    for (int i = 0; i < 1000; i++)
        busy_poll_note_pass(now_us - 900, now_us);
    cr_assert(busy_poll_pays(&poll, now_us));
    for (int i = 0; i < 3; i++)
        busy_poll_note_pass(now_us - 3000, now_us);
    cr_assert_not(busy_poll_pays(&poll, now_us));
    busy_poll_note_pass(now_us - 60 * SECOND, now_us);
    cr_assert(busy_poll_pays(&poll, now_us + SECOND));
}
