#include "raft/progress.h"

#include <signal.h>

#include "check.h"

static struct progress progress;

/* The leader's last entry is 10. */
static void begin(void)
{
    progress_begin(&progress, 10, 1000);
}

TestSuite(progress, .init = begin);

/* The first answer has come. It proves that the follower has entries up to match_index. */
static void pipeline_from(raft_index match_index)
{
    progress_probe(&progress, match_index, 1000);
    cr_assert(progress_acknowledged(&progress, match_index, 1000));
}

Test(progress, begins_with_the_guess_that_the_logs_match)
{
    cr_assert_eq(progress.match_index, 0);
    cr_assert_eq(progress.next_index, 11);
    cr_assert(progress.probing);
    cr_assert_eq(progress.moved_us, 1000);
    cr_assert(progress_has_room(&progress));
}

Test(progress, forgets_at_the_beginning_of_a_term_what_was_known)
{
    pipeline_from(10);
    progress_sent(&progress, 12, 100, 1100);
    progress.read_number = 7;
    progress_begin(&progress, 20, 2000);
    cr_assert_eq(progress.match_index, 0);
    cr_assert_eq(progress.next_index, 21);
    cr_assert(progress.probing);
    cr_assert_eq(progress.count, 0);
    cr_assert_eq(progress.in_flight_bytes, 0);
    cr_assert_eq(progress.read_number, 0);
}

/* ---- Sending ---- */

Test(progress, allows_one_probe_at_a_time)
{
    progress_sent(&progress, 11, 50, 1100);
    cr_assert_not(progress_has_room(&progress));
    cr_assert_eq(progress.next_index, 12);
}

Test(progress, allows_a_bounded_number_of_messages_at_a_time)
{
    pipeline_from(10);
    for (raft_index last = 11; last < 11 + PROGRESS_MESSAGES_MAX; last++) {
        cr_assert(progress_has_room(&progress));
        progress_sent(&progress, last, 1, 1100);
    }
    cr_assert_not(progress_has_room(&progress));
    progress_acknowledged(&progress, 11, 1200);
    cr_assert(progress_has_room(&progress));
}

Test(progress, allows_a_bounded_number_of_bytes_at_a_time)
{
    pipeline_from(10);
    progress_sent(&progress, 11, PROGRESS_WINDOW_BYTES - 1, 1100);
    cr_assert(progress_has_room(&progress));
    progress_sent(&progress, 12, 1, 1100);
    cr_assert_not(progress_has_room(&progress));
    progress_acknowledged(&progress, 11, 1200);
    cr_assert(progress_has_room(&progress));
    cr_assert_eq(progress.in_flight_bytes, 1);
}

/* The leader distinguishes lost messages from slow ones by this time. */
Test(progress, knows_when_something_last_moved)
{
    pipeline_from(10);
    progress_sent(&progress, 11, 1, 2000); /* nothing else is on its way */
    cr_assert_eq(progress.moved_us, 2000);
    progress_sent(&progress, 12, 1, 3000); /* the first message is still on its way */
    cr_assert_eq(progress.moved_us, 2000);
    progress_acknowledged(&progress, 11, 4000);
    cr_assert_eq(progress.moved_us, 4000);
    progress_acknowledged(&progress, 11, 5000);
    cr_assert_eq(progress.moved_us, 4000);
    progress_acknowledged(&progress, 12, 6000);
    progress_sent(&progress, 13, 1, 9000);
    cr_assert_eq(progress.moved_us, 9000);
}

/* ---- Acknowledgements ---- */

Test(progress, stops_probing_after_an_acknowledgement)
{
    progress_sent(&progress, 11, 50, 1100);
    cr_assert(progress_acknowledged(&progress, 11, 1200));
    cr_assert_not(progress.probing);
    cr_assert_eq(progress.match_index, 11);
    cr_assert_eq(progress.next_index, 12);
    cr_assert_eq(progress.count, 0);
    cr_assert_eq(progress.moved_us, 1200);
}

Test(progress, goes_on_probing_if_an_answer_acknowledges_nothing_new)
{
    progress_sent(&progress, 11, 50, 1100);
    cr_assert_not(progress_acknowledged(&progress, 0, 1200));
    cr_assert(progress.probing);
    cr_assert_not(progress_has_room(&progress));
    cr_assert_eq(progress.moved_us, 1100);
}

Test(progress, never_lowers_the_match_index)
{
    pipeline_from(10);
    cr_assert_not(progress_acknowledged(&progress, 10, 1200));
    cr_assert_not(progress_acknowledged(&progress, 4, 1200));
    cr_assert_eq(progress.match_index, 10);
    cr_assert_eq(progress.next_index, 11);
}

Test(progress, counts_all_messages_as_arrived_whose_entries_are_acknowledged)
{
    pipeline_from(10);
    progress_sent(&progress, 13, 30, 1100);
    progress_sent(&progress, 16, 40, 1100);
    progress_sent(&progress, 20, 50, 1100);
    progress_acknowledged(&progress, 12, 1200); /* only a part of the first message is durable */
    cr_assert_eq(progress.count, 3);
    progress_acknowledged(&progress, 17, 1200);
    cr_assert_eq(progress.count, 1);
    cr_assert_eq(progress.in_flight_bytes, 50);
    cr_assert_eq(progress.next_index, 21);
    progress_acknowledged(&progress, 20, 1200);
    cr_assert_eq(progress.count, 0);
    cr_assert_eq(progress.in_flight_bytes, 0);
}

Test(progress, holds_messages_in_whatever_place_its_ring_begins)
{
    pipeline_from(10);
    raft_index last = 10;
    for (int round = 0; round < 5; round++) {
        for (int i = 0; i < PROGRESS_MESSAGES_MAX - 7; i++) {
            last++;
            progress_sent(&progress, last, (size_t)last, 1100);
        }
        cr_assert(progress_acknowledged(&progress, last - 1, 1200));
        cr_assert_eq(progress.count, 1);
        cr_assert_eq(progress.in_flight_bytes, last);
        cr_assert(progress_acknowledged(&progress, last, 1200));
        cr_assert_eq(progress.in_flight_bytes, 0);
    }
}

Test(progress, never_goes_back_to_an_entry_that_matches)
{
    progress_probe(&progress, 5, 1000);
    cr_assert(progress_acknowledged(&progress, 8, 1200)); /* a late answer to a message from before the probe */
    cr_assert_eq(progress.next_index, 9);
    progress_probe(&progress, 3, 1300);
    cr_assert_eq(progress.next_index, 9);
    cr_assert_eq(progress.match_index, 8);
}

/* ---- Probing ---- */

Test(progress, takes_all_messages_for_lost_when_it_probes_again)
{
    pipeline_from(10);
    progress_sent(&progress, 12, 30, 1100);
    progress_sent(&progress, 14, 30, 1100);
    progress.read_number = 3;
    progress_probe(&progress, 12, 2000);
    cr_assert(progress.probing);
    cr_assert_eq(progress.next_index, 12);
    cr_assert_eq(progress.match_index, 10, "what was acknowledged still counts");
    cr_assert_eq(progress.count, 0);
    cr_assert_eq(progress.in_flight_bytes, 0);
    cr_assert_eq(progress.read_number, 0);
    cr_assert_eq(progress.moved_us, 2000);
    cr_assert(progress_has_room(&progress));
    progress_sent(&progress, 13, 30, 2100);
    cr_assert_not(progress_has_room(&progress));
}

/* ---- What must hold ---- */

Test(progress, is_consistent_through_sending_acknowledgements_and_losses)
{
    progress_check(&progress, 10);
    progress_sent(&progress, 10, 0, 0); /* a probe without entries */
    progress_check(&progress, 12);
    progress_acknowledged(&progress, 10, 0);
    progress_check(&progress, 12);
    progress_sent(&progress, 11, 100, 0);
    progress_sent(&progress, 12, 100, 0);
    progress_check(&progress, 12);
    progress_acknowledged(&progress, 11, 0);
    progress_check(&progress, 12);
    progress_probe(&progress, 5, 0);
    progress_check(&progress, 12);
}

Test(progress, must_not_send_beyond_the_end_of_the_log, .signal = SIGABRT)
{
    progress_check(&progress, 9);
}

Test(progress, must_not_send_two_probes, .signal = SIGABRT)
{
    progress_sent(&progress, 10, 0, 0);
    progress_sent(&progress, 10, 0, 0);
    progress_check(&progress, 10);
}

Test(progress, must_not_send_what_matches, .signal = SIGABRT)
{
    progress.match_index = 11;
    progress_check(&progress, 12);
}
