#include "mail/refusals.h"

#include "check.h"

#define SECOND INT64_C(1000000)
#define BEGIN  (1000 * SECOND)

enum { ORIGINAL = 1, CLONE, SUCCESSOR };

static struct refusals refusals;
static struct connected_process connected;
static int64_t now_us;

static void hear(uint64_t incarnation)
{
    connected = (struct connected_process){incarnation, now_us, now_us, .is_blocked = false};
}

static void begin(void)
{
    refusals = (struct refusals){0};
    now_us = BEGIN;
    hear(ORIGINAL);
}

TestSuite(refusals, .init = begin);

static enum refusal_verdict call(uint64_t incarnation)
{
    return refusals_judge(&refusals, incarnation, &connected, now_us);
}

/* Lets a process call once a second, and checks that it only has to wait. Then another second passes. */
static void call_in_vain(uint64_t incarnation, int seconds, bool is_other_alive)
{
    for (int i = 0; i < seconds; i++) {
        cr_assert_eq(call(incarnation), REFUSAL_WAIT, "in second %d", i);
        now_us += SECOND;
        if (is_other_alive)
            hear(connected.incarnation);
    }
}

static void find_clone(uint64_t incarnation)
{
    call_in_vain(incarnation, 8, true);
    cr_assert_eq(call(incarnation), REFUSAL_ALARM);
}

Test(refusals, a_process_is_replaced_20_seconds_after_its_last_byte_however_soon_its_successor_calls)
{
    for (int away = 0; away <= 20; away++) {
        begin();
        now_us += away * SECOND;
        call_in_vain(SUCCESSOR, 20 - away, false);
        cr_assert_eq(call(SUCCESSOR), REFUSAL_REPLACE);
    }
}

Test(refusals, late_entries_of_a_dead_process_delay_its_successor_and_raise_no_alarm)
{
    for (int i = 0; i < 60; i++) {
        connected.heard_us = now_us;
        call_in_vain(SUCCESSOR, 1, false);
    }
    call_in_vain(SUCCESSOR, 19, false);
    cr_assert_eq(call(SUCCESSOR), REFUSAL_REPLACE);
}

Test(refusals, the_alarm_lasts_only_while_the_connected_process_sends)
{
    find_clone(CLONE);
    for (int silent_s = 0; silent_s < 30; silent_s++) {
        now_us += SECOND;
        call_in_vain(CLONE, silent_s, false);
        hear(ORIGINAL);
        cr_assert_eq(call(CLONE), REFUSAL_ALARM);
    }
}

Test(refusals, silence_never_admits_a_known_clone)
{
    find_clone(CLONE);
    call_in_vain(CLONE, 60, false);
    now_us += 3600 * SECOND; /* the clone is paused, too */
    call_in_vain(CLONE, 60, false);
}

Test(refusals, a_successor_gets_in_beside_a_known_clone_which_stays_out)
{
    find_clone(CLONE);
    for (int i = 0; i < 20; i++) {
        cr_assert_eq(call(CLONE), REFUSAL_WAIT);
        call_in_vain(SUCCESSOR, 1, false);
    }
    cr_assert_eq(call(SUCCESSOR), REFUSAL_REPLACE);
    hear(SUCCESSOR);
    call_in_vain(CLONE, 60, false);
}

Test(refusals, a_replaced_process_counts_as_a_clone_when_it_wakes_up)
{
    now_us += 20 * SECOND;
    cr_assert_eq(call(SUCCESSOR), REFUSAL_REPLACE);
    hear(SUCCESSOR);
    call_in_vain(ORIGINAL, 60, false);
    hear(SUCCESSOR);
    cr_assert_eq(call(ORIGINAL), REFUSAL_ALARM);
}

Test(refusals, a_pause_of_this_node_raises_no_alarm)
{
    call_in_vain(SUCCESSOR, 1, false);
    now_us += 60 * SECOND;
    hear(ORIGINAL); /* its last bytes have waited for this machine */
    call_in_vain(SUCCESSOR, 20, false);
    cr_assert_eq(call(SUCCESSOR), REFUSAL_REPLACE);
}

Test(refusals, old_bytes_that_a_blocked_reader_takes_late_make_no_clone)
{
    for (int blocked_s = 1; blocked_s < 30; blocked_s++) {
        begin();
        connected.is_blocked = true;
        for (int i = 0; i < blocked_s; i++) {
            connected.heard_us = now_us; /* a reader that is behind does not count as silent */
            call_in_vain(SUCCESSOR, 1, false);
        }
        hear(ORIGINAL);
        call_in_vain(SUCCESSOR, 20, false);
        cr_assert_eq(call(SUCCESSOR), REFUSAL_REPLACE);
    }
}

Test(refusals, a_clone_that_keeps_calling_is_remembered_through_any_number_of_other_processes)
{
    find_clone(CLONE);
    for (uint64_t other = 100; other < 100 + 3 * REFUSALS_MAX; other++) {
        now_us += SECOND / 10;
        hear(ORIGINAL);
        cr_assert_eq(call(other), REFUSAL_WAIT);
        cr_assert_eq(call(CLONE), REFUSAL_ALARM);
    }
}
