#include "base/pile.h"

#include "base/clock.h"
#include "base/credit.h"
#include "base/thread.h"
#include "check.h"

#define SOON_US 30000000 /* if something has not happened by then, it never will */

static struct pile *pile;
static int64_t now_us; /* the time of the last take */

static void make_pile(void)
{
    pile = pile_new();
}

static void free_pile(void)
{
    pile_free(pile);
    pile = NULL;
}

TestSuite(pile, .init = make_pile, .fini = free_pile, .timeout = 60);

static void put(enum lane lane, uint64_t number)
{
    struct letter *letter = letter_new(LETTER_MESSAGE);
    letter->number = number;
    pile_put(pile, lane, letter);
}

/* Takes a letter and returns its number; 0: the take returned none. */
static uint64_t take_until(enum lane upto, int64_t deadline_us)
{
    struct letter *letter = pile_take(pile, upto, deadline_us, &now_us);
    uint64_t number = letter == NULL ? 0 : letter->number;
    letter_free(letter);
    return number;
}

static uint64_t take(void)
{
    return take_until(LANE_CLIENTS, clock_now_us() + SOON_US);
}

/* Waits until the clock has moved on, and returns the time. So letters put before and after this differ in time. */
static int64_t next_microsecond(void)
{
    int64_t start_us = clock_now_us();
    while (clock_now_us() <= start_us)
        ;
    return clock_now_us();
}

/* ---- Order and lanes ---- */

Test(pile, letters_of_a_lane_come_in_the_order_in_which_they_were_put)
{
    for (uint64_t i = 1; i <= 100; i++)
        put(LANE_INNER, i);
    for (uint64_t i = 1; i <= 50; i++)
        cr_assert_eq(take(), i);
    for (uint64_t i = 101; i <= 200; i++)
        put(LANE_INNER, i);
    for (uint64_t i = 51; i <= 200; i++)
        cr_assert_eq(take(), i);
}

Test(pile, control_comes_before_inner_and_inner_before_clients)
{
    put(LANE_CLIENTS, 5);
    put(LANE_INNER, 3);
    put(LANE_CONTROL, 1);
    put(LANE_CLIENTS, 6);
    put(LANE_INNER, 4);
    put(LANE_CONTROL, 2);
    for (uint64_t i = 1; i <= 6; i++)
        cr_assert_eq(take(), i);
}

Test(pile, a_letter_knows_when_it_was_put)
{
    int64_t before_us = clock_now_us();
    put(LANE_INNER, 1);
    struct letter *letter = pile_take(pile, LANE_INNER, CLOCK_NEVER, &now_us);
    cr_assert_geq(letter->put_us, before_us);
    cr_assert_leq(letter->put_us, now_us);
    letter_free(letter);
}

Test(pile, a_take_can_leave_lower_lanes_alone)
{
    put(LANE_INNER, 2);
    put(LANE_CLIENTS, 4);
    put(LANE_CONTROL, 1);
    put(LANE_INNER, 3);
    cr_assert_eq(take_until(LANE_CONTROL, clock_now_us() + SOON_US), 1);
    cr_assert_eq(take_until(LANE_CONTROL, clock_now_us()), 0);
    put(LANE_CLIENTS, 5);
    cr_assert_eq(take_until(LANE_INNER, clock_now_us() + SOON_US), 2);
    cr_assert_eq(take_until(LANE_INNER, clock_now_us() + SOON_US), 3);
    cr_assert_eq(take_until(LANE_INNER, clock_now_us()), 0);
    cr_assert_eq(take(), 4);
    cr_assert_eq(take(), 5);
}

Test(pile, after_sixteen_client_letters_the_other_lanes_get_a_chance)
{
    for (uint64_t i = 1; i <= 100; i++)
        put(LANE_CLIENTS, i);
    cr_assert_eq(take(), 1);
    put(LANE_INNER, 1000);
    for (uint64_t i = 2; i <= 16; i++)
        cr_assert_eq(take(), i);
    cr_assert_eq(take(), 1000);
    for (uint64_t i = 17; i <= 100; i++)
        cr_assert_eq(take(), i);
}

/* ---- Many at once ---- */

/* Puts letters with these numbers together. */
static void put_all(enum lane lane, uint64_t first, uint64_t last)
{
    struct letter_list letters = {0};
    for (uint64_t number = first; number <= last; number++) {
        struct letter *letter = letter_new(LETTER_MESSAGE);
        letter->number = number;
        letter_list_add(&letters, letter);
    }
    pile_put_all(pile, lane, &letters);
    cr_assert_null(letters.first);
}

Test(pile, letters_put_together_come_in_order_and_after_older_ones)
{
    put(LANE_INNER, 1);
    put_all(LANE_INNER, 2, 50);
    put_all(LANE_INNER, 51, 51);
    put(LANE_INNER, 52);
    for (uint64_t i = 1; i <= 52; i++)
        cr_assert_eq(take(), i);
}

Test(pile, letters_put_together_have_the_same_time)
{
    int64_t before_us = clock_now_us(), put_us = 0;
    put_all(LANE_INNER, 1, 3);
    for (int i = 0; i < 3; i++) {
        struct letter *letter = pile_take(pile, LANE_INNER, CLOCK_NEVER, &now_us);
        cr_assert_geq(letter->put_us, before_us);
        cr_assert(i == 0 || letter->put_us == put_us);
        put_us = letter->put_us;
        letter_free(letter);
    }
}

Test(pile, an_empty_list_can_be_put)
{
    put_all(LANE_INNER, 2, 1);
    put(LANE_INNER, 1);
    cr_assert_eq(take(), 1);
}

Test(pile, letters_put_together_on_a_closed_pile_are_all_freed)
{
    pile_close(pile);
    put_all(LANE_INNER, 1, 3); /* the address sanitizer would report a leak */
    cr_assert_eq(take(), 0);
}

/* ---- Without waiting ---- */

static uint64_t try(void)
{
    struct letter *letter = pile_try(pile, LANE_CLIENTS, &now_us);
    uint64_t number = letter == NULL ? 0 : letter->number;
    letter_free(letter);
    return number;
}

Test(pile, a_try_takes_a_letter_if_there_is_one_and_never_waits)
{
    int64_t before_us = clock_now_us();
    cr_assert_eq(try(), 0);
    put(LANE_CLIENTS, 2);
    put(LANE_INNER, 1);
    cr_assert_eq(try(), 1);
    cr_assert_eq(try(), 2);
    cr_assert_eq(try(), 0);
    cr_assert_geq(now_us, before_us);
}

/* ---- The alarm ---- */

static int rung;

static void count_ring(void *context)
{
    cr_assert_eq(context, pile);
    rung++;
}

static void set_alarm(void)
{
    rung = 0;
    pile_set_alarm(pile, count_ring, pile);
}

Test(pile, only_the_first_letter_rings_the_alarm)
{
    set_alarm();
    put(LANE_INNER, 1);
    cr_assert_eq(rung, 0); /* the alarm is not armed yet */
    cr_assert_eq(try(), 1);
    cr_assert(pile_arm(pile));
    put(LANE_INNER, 2);
    cr_assert_eq(rung, 1);
    put(LANE_CONTROL, 3);
    put_all(LANE_CLIENTS, 4, 5);
    pile_close(pile);
    cr_assert_eq(rung, 1);
    pile_disarm(pile);
    cr_assert_eq(try(), 3);
    cr_assert_eq(try(), 2);
    cr_assert_eq(try(), 4);
    cr_assert_eq(try(), 5);
    cr_assert_eq(try(), 0);
}

Test(pile, a_letter_in_any_lane_rings_the_alarm)
{
    set_alarm();
    for (int lane = 0; lane < LANE_COUNT; lane++) {
        cr_assert(pile_arm(pile));
        put((enum lane)lane, 1);
        cr_assert_eq(rung, lane + 1);
        pile_disarm(pile);
        cr_assert_eq(try(), 1);
    }
}

Test(pile, letters_put_together_ring_the_alarm_once)
{
    set_alarm();
    cr_assert(pile_arm(pile));
    put_all(LANE_INNER, 1, 10);
    cr_assert_eq(rung, 1);
}

Test(pile, the_alarm_cannot_be_armed_while_there_are_letters)
{
    set_alarm();
    put(LANE_CLIENTS, 1);
    cr_assert_not(pile_arm(pile)); /* incoming */
    put(LANE_CLIENTS, 2);
    cr_assert_eq(rung, 0);
    cr_assert_eq(try(), 1);
    cr_assert_not(pile_arm(pile)); /* collected */
    pile_put_back(pile, LANE_CLIENTS, pile_try(pile, LANE_CLIENTS, &now_us));
    cr_assert_not(pile_arm(pile)); /* put back */
    cr_assert_eq(try(), 2);
    cr_assert(pile_arm(pile));
}

Test(pile, a_disarmed_alarm_does_not_ring)
{
    set_alarm();
    cr_assert(pile_arm(pile));
    pile_disarm(pile);
    put(LANE_INNER, 1);
    cr_assert_eq(rung, 0);
    cr_assert_not(pile_arm(pile));
}

Test(pile, closing_rings_the_alarm_which_cannot_be_armed_again)
{
    set_alarm();
    cr_assert(pile_arm(pile));
    pile_close(pile);
    cr_assert_eq(rung, 1);
    pile_disarm(pile);
    cr_assert_not(pile_arm(pile));
    pile_close(pile);
    cr_assert_eq(rung, 1);
}

Test(pile, an_owner_with_an_alarm_can_also_wait_in_a_take)
{
    set_alarm();
    cr_assert(pile_arm(pile));
    pile_disarm(pile);
    put(LANE_INNER, 1);
    cr_assert_eq(take(), 1);
    cr_assert_eq(take_until(LANE_CLIENTS, clock_now_us()), 0);
    cr_assert_eq(rung, 0);
}

/* ---- Putting back ---- */

Test(pile, a_letter_that_is_put_back_comes_next_and_keeps_its_time)
{
    put(LANE_INNER, 1);
    put(LANE_INNER, 2);
    struct letter *letter = pile_take(pile, LANE_INNER, CLOCK_NEVER, &now_us);
    int64_t put_us = letter->put_us;
    next_microsecond();
    pile_put_back(pile, LANE_INNER, letter);
    put(LANE_INNER, 3);
    letter = pile_take(pile, LANE_INNER, CLOCK_NEVER, &now_us);
    cr_assert_eq(letter->number, 1);
    cr_assert_eq(letter->put_us, put_us);
    letter_free(letter);
    cr_assert_eq(take(), 2);
    cr_assert_eq(take(), 3);
}

Test(pile, a_letter_can_be_put_back_on_an_empty_lane)
{
    put(LANE_INNER, 1);
    pile_put_back(pile, LANE_INNER, pile_take(pile, LANE_INNER, CLOCK_NEVER, &now_us));
    put(LANE_INNER, 2);
    put(LANE_CONTROL, 3);
    cr_assert_eq(take_until(LANE_CONTROL, CLOCK_NEVER), 3);
    cr_assert_eq(take(), 1);
    cr_assert_eq(take(), 2);
}

Test(pile, a_letter_that_was_put_back_waits_until_its_lane_is_taken)
{
    put(LANE_INNER, 1);
    pile_put_back(pile, LANE_INNER, pile_take(pile, LANE_INNER, CLOCK_NEVER, &now_us));
    cr_assert_eq(take_until(LANE_CONTROL, clock_now_us()), 0);
    cr_assert_eq(take(), 1);
}

/* ---- Deadlines ---- */

Test(pile, a_deadline_fires_on_an_empty_pile_and_never_early)
{
    int64_t deadline_us = clock_now_us() + 2000;
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 0);
    cr_assert_geq(now_us, deadline_us);
}

Test(pile, letters_put_before_a_deadline_come_before_it_fires)
{
    put(LANE_INNER, 2);
    put(LANE_CONTROL, 1);
    int64_t deadline_us = next_microsecond();
    next_microsecond();
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 1);
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 2);
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 0);
    cr_assert_gt(now_us, deadline_us);
}

/* If the test itself is paused for more than PILE_STALL_US after the deadline, the pile rightly takes this for a stall.
 * Such an attempt proves nothing, so it is repeated. */
Test(pile, a_letter_put_after_a_deadline_does_not_delay_it)
{
    uint64_t first;
    int64_t deadline_us;
    do {
        free_pile();
        make_pile();
        deadline_us = clock_now_us();
        next_microsecond();
        put(LANE_CONTROL, 1);
        put(LANE_INNER, 2);
        first = take_until(LANE_CLIENTS, deadline_us);
    } while (now_us > deadline_us + PILE_STALL_US || clock_now_us() > deadline_us + PILE_STALL_US);
    cr_assert_eq(first, 0);
    cr_assert_eq(take(), 1);
    cr_assert_eq(take(), 2);
}

Test(pile, an_inner_letter_put_before_a_deadline_overtakes_a_control_letter_put_after_it)
{
    uint64_t first, second;
    int64_t deadline_us;
    do {
        free_pile();
        make_pile();
        put(LANE_INNER, 1);
        deadline_us = next_microsecond();
        next_microsecond();
        put(LANE_CONTROL, 2);
        first = take_until(LANE_CLIENTS, deadline_us);
        second = take_until(LANE_CLIENTS, deadline_us);
    } while (clock_now_us() > deadline_us + PILE_STALL_US);
    cr_assert_eq(first, 1);
    cr_assert_eq(second, 0);
}

Test(pile, clients_never_delay_a_deadline)
{
    uint64_t first;
    int64_t deadline_us;
    do {
        free_pile();
        make_pile();
        put(LANE_CLIENTS, 1);
        deadline_us = next_microsecond();
        first = take_until(LANE_CLIENTS, deadline_us);
    } while (clock_now_us() > deadline_us + PILE_STALL_US);
    cr_assert_eq(first, 0);
    cr_assert_eq(take(), 1);
}

Test(pile, a_deadline_that_never_comes_overflows_nothing)
{
    put(LANE_INNER, 1);
    cr_assert_eq(take_until(LANE_CLIENTS, CLOCK_NEVER), 1);
    put(LANE_CLIENTS, 2);
    cr_assert_eq(take_until(LANE_CLIENTS, CLOCK_NEVER), 2);
}

Test(pile, deadlines_before_all_time_overflow_nothing)
{
    cr_assert_eq(take_until(LANE_CLIENTS, 0), 0);
    cr_assert_eq(take_until(LANE_CLIENTS, -1), 0);
    cr_assert_eq(take_until(LANE_CLIENTS, INT64_MIN), 0);
}

/* ---- Stalls ---- */

Test(pile, a_stalled_take_waits_ten_milliseconds_more_once)
{
    int64_t deadline_us = clock_now_us() - 1000000;
    int64_t before_us = clock_now_us();
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 0);
    cr_assert_geq(now_us, before_us + PILE_STALL_US);
    /* Takes with the same deadline again. It was moved to a time that has passed, too. If it were moved once more, the
     * take would return the letter. */
    next_microsecond();
    put(LANE_INNER, 1);
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 0);
}

Test(pile, a_letter_that_comes_soon_after_a_stall_is_handed_out)
{
    int64_t deadline_us = clock_now_us() - 1000000;
    put(LANE_INNER, 1);
    put(LANE_CLIENTS, 2);
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 1);
}

static void put_one_from_outside(void *context)
{
    (void)context;
    put(LANE_INNER, 1);
}

/* The other thread puts its letter at any moment after the deadline. If the moved deadline has not fired yet, the first
 * take returns the letter, otherwise the second one, which has a later deadline. */
Test(pile, a_letter_is_not_lost_if_it_comes_around_the_end_of_a_stall)
{
    struct mailraft_error err;
    struct thread thread;
    cr_assert(thread_start(&thread, "reader", put_one_from_outside, NULL, &err));
    uint64_t got = take_until(LANE_CLIENTS, clock_now_us() - 1000000);
    if (got == 0)
        got = take();
    thread_join(&thread);
    cr_assert_eq(got, 1);
}

Test(pile, each_stalled_deadline_is_moved_once)
{
    int64_t first_us = clock_now_us() - 2000000, second_us = first_us + 1000000;
    cr_assert_eq(take_until(LANE_CLIENTS, first_us), 0);
    int64_t before_us = clock_now_us();
    cr_assert_eq(take_until(LANE_CLIENTS, second_us), 0);
    cr_assert_geq(now_us, before_us + PILE_STALL_US);
}

/* ---- Closing ---- */

Test(pile, a_closed_pile_hands_out_what_is_left_and_then_null)
{
    put(LANE_CLIENTS, 3);
    put(LANE_INNER, 2);
    put(LANE_CONTROL, 1);
    pile_close(pile);
    pile_close(pile);
    cr_assert_eq(take_until(LANE_CLIENTS, CLOCK_NEVER), 1);
    cr_assert_eq(take_until(LANE_CONTROL, CLOCK_NEVER), 0);
    cr_assert_eq(take_until(LANE_CLIENTS, CLOCK_NEVER), 2);
    cr_assert_eq(take_until(LANE_CLIENTS, CLOCK_NEVER), 3);
    cr_assert_eq(take_until(LANE_CLIENTS, CLOCK_NEVER), 0);
}

Test(pile, a_closed_pile_hands_out_what_is_left_whatever_the_deadline)
{
    int64_t deadline_us = clock_now_us();
    next_microsecond();
    put(LANE_CLIENTS, 2);
    put(LANE_INNER, 1);
    pile_close(pile);
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 1);
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 2);
    cr_assert_eq(take_until(LANE_CLIENTS, deadline_us), 0);
}

Test(pile, a_letter_put_on_a_closed_pile_is_freed_and_gives_its_credit_back)
{
    struct credit *credit = credit_new(1);
    struct letter *letter = letter_new(LETTER_MESSAGE);
    cr_assert(credit_take(credit, 1));
    letter->credit = credit;
    letter->credit_bytes = 1;
    pile_close(pile);
    pile_put(pile, LANE_INNER, letter);
    cr_assert(credit_take(credit, 1));
    cr_assert_eq(take_until(LANE_CLIENTS, CLOCK_NEVER), 0);
    credit_free(credit);
}

static void close_pile(void *context)
{
    pile_close(context);
}

Test(pile, closing_wakes_the_owner)
{
    struct mailraft_error err;
    struct thread thread;
    cr_assert(thread_start(&thread, "closer", close_pile, pile, &err));
    cr_assert_eq(take_until(LANE_CONTROL, CLOCK_NEVER), 0);
    thread_join(&thread);
}

/* The address sanitizer would report a leak. */
Test(pile, freeing_a_pile_frees_the_letters_in_it)
{
    put(LANE_INNER, 1);
    put(LANE_CLIENTS, 2);
    put(LANE_CONTROL, 3);
    cr_assert_eq(take(), 3);
    put(LANE_INNER, 4);
}

Test(pile, null_can_be_freed)
{
    pile_free(NULL);
}

/* ---- Threads ---- */

#define PUTTERS      4
#define LETTERS_EACH 20000

struct putter {
    struct thread thread;
    enum lane lane;
    uint64_t first; /* the number of its first letter */
    struct credit *credit;
};

static void put_many(void *context)
{
    struct putter *putter = context;
    for (uint64_t i = 0; i < LETTERS_EACH; i++) {
        struct letter *letter = letter_new(LETTER_MESSAGE);
        cr_assert(credit_take(putter->credit, sizeof *letter));
        letter->credit = putter->credit;
        letter->credit_bytes = sizeof *letter;
        letter->number = putter->first + i;
        pile_put(pile, putter->lane, letter);
    }
}

/* Every letter comes once, and in its sender's order. Meanwhile the senders often wait for credit, and the owner's
 * takes often end at their deadline. */
Test(pile, many_threads_put_while_the_owner_takes)
{
    static const enum lane LANES[PUTTERS] = {LANE_CONTROL, LANE_INNER, LANE_INNER, LANE_CLIENTS};
    int missing = PUTTERS * LETTERS_EACH;
    struct mailraft_error err;
    uint64_t next[PUTTERS];
    struct putter putters[PUTTERS];
    for (int i = 0; i < PUTTERS; i++) {
        next[i] = (uint64_t)i * LETTERS_EACH + 1;
        putters[i] = (struct putter){.lane = LANES[i], .first = next[i], .credit = credit_new(100000)};
        cr_assert(thread_start(&putters[i].thread, "putter", put_many, &putters[i], &err));
    }
    for (uint64_t takes = 0; missing > 0; takes++) {
        /* Every seventh take leaves the clients' lane alone, and may find nothing. */
        enum lane upto = takes % 7 == 0 ? LANE_INNER : LANE_CLIENTS;
        uint64_t number = take_until(upto, clock_now_us() + 50);

        if (number == 0)
            continue;
        cr_assert_eq(number, next[(number - 1) / LETTERS_EACH]);
        next[(number - 1) / LETTERS_EACH]++;
        missing--;
    }
    for (int i = 0; i < PUTTERS; i++) {
        thread_join(&putters[i].thread);
        credit_free(putters[i].credit);
    }
}

/* The sender has credit for one letter at a time, and the owner has no deadline. So both fall asleep again and again.
 * After a lost wake-up, neither would ever go on. */
Test(pile, no_wake_up_is_lost, IS_SLOW)
{
    struct putter putter = {.lane = LANE_INNER, .first = 1, .credit = credit_new(1)};
    struct mailraft_error err;
    cr_assert(thread_start(&putter.thread, "putter", put_many, &putter, &err));
    for (uint64_t i = 1; i <= LETTERS_EACH; i++)
        cr_assert_eq(take_until(LANE_INNER, CLOCK_NEVER), i);
    thread_join(&putter.thread);
    credit_free(putter.credit);
}

/* The event that an owner waits for outside of pile_take(). */
struct alarm {
    struct mutex mutex; /* guards `rung` */
    struct wake wake;
    bool rung;
};

static void ring_alarm(void *context)
{
    struct alarm *alarm = context;
    mutex_lock(&alarm->mutex);
    alarm->rung = true;
    wake_one(&alarm->wake);
    mutex_unlock(&alarm->mutex);
}

static void await_alarm(struct alarm *alarm)
{
    mutex_lock(&alarm->mutex);
    while (!alarm->rung)
        cr_assert(wake_wait_until(&alarm->wake, &alarm->mutex, clock_now_us() + SOON_US), "nobody rang");
    alarm->rung = false;
    mutex_unlock(&alarm->mutex);
}

Test(pile, no_ring_is_lost)
{
    struct putter putter = {.lane = LANE_INNER, .first = 1, .credit = credit_new(1)};
    struct alarm alarm = {.rung = false};
    mutex_init(&alarm.mutex);
    wake_init(&alarm.wake);
    pile_set_alarm(pile, ring_alarm, &alarm);
    struct mailraft_error err;
    cr_assert(thread_start(&putter.thread, "putter", put_many, &putter, &err));
    for (uint64_t next = 1; next <= LETTERS_EACH;) {
        uint64_t number = try();
        if (number != 0) {
            cr_assert_eq(number, next++);
        } else if (pile_arm(pile)) {
            await_alarm(&alarm);
            pile_disarm(pile);
        }
    }
    thread_join(&putter.thread);
    credit_free(putter.credit);
    wake_fini(&alarm.wake);
    mutex_fini(&alarm.mutex);
}
