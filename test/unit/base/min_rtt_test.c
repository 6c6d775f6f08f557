#include "base/min_rtt.h"

#include "check.h"

#define SECOND 1000000

Test(min_rtt, falls_at_once_and_rises_after_a_whole_window)
{
    struct min_rtt rtt = {0};
    min_rtt_note(&rtt, 900, SECOND);
    min_rtt_note(&rtt, 200, 2 * SECOND);
    cr_assert_eq(rtt.us, 200);
    min_rtt_note(&rtt, 5000, 12 * SECOND);
    cr_assert_eq(rtt.us, 200);
    min_rtt_note(&rtt, 6000, 23 * SECOND);
    cr_assert_eq(rtt.us, 5000);
}

Test(min_rtt, only_far_nodes_have_an_interval)
{
    cr_assert_eq(min_rtt_interval_us(0, 0), 0);
    cr_assert_eq(min_rtt_interval_us(399, 0), 0);
    cr_assert_eq(min_rtt_interval_us(1000, 0), 250);
    cr_assert_eq(min_rtt_interval_us(40000, 0), 5000);
}
