#include "base/credit.h"

#include <stdatomic.h>

#include "base/thread.h"
#include "check.h"

TestSuite(credit, .timeout = 60);

Test(credit, a_letter_may_be_larger_than_the_credit_that_is_left)
{
    struct credit *credit = credit_new(10);
    cr_assert(credit_take(credit, 9));
    cr_assert(credit_take(credit, 100));
    credit_free(credit);
}

Test(credit, nothing_can_be_taken_from_a_closed_credit)
{
    struct credit *credit = credit_new(10);
    credit_close(credit);
    credit_close(credit);
    cr_assert_not(credit_take(credit, 1));
    credit_free(credit);
}

Test(credit, null_can_be_freed)
{
    credit_free(NULL);
}

struct taker {
    struct credit *credit;
    bool taken;
};

static void take_one_byte(void *context)
{
    struct taker *taker = context;
    taker->taken = credit_take(taker->credit, 1);
}

static void start_taker(struct taker *taker, struct thread *thread)
{
    taker->credit = credit_new(10);
    cr_assert(credit_take(taker->credit, 15)); /* 5 bytes too many, so the next take waits */
    struct mailraft_error err;
    cr_assert(thread_start(thread, "taker", take_one_byte, taker, &err));
}

Test(credit, a_take_waits_until_any_credit_is_left)
{
    struct taker taker = {NULL, false};
    struct thread thread;
    start_taker(&taker, &thread);
    credit_give(taker.credit, 5); /* makes it 0, which is not enough */
    credit_give(taker.credit, 1);
    thread_join(&thread);
    cr_assert(taker.taken);
    credit_free(taker.credit);
}

Test(credit, closing_the_credit_ends_a_take_that_waits)
{
    struct taker taker = {NULL, true};
    struct thread thread;
    start_taker(&taker, &thread);
    credit_close(taker.credit);
    thread_join(&thread);
    cr_assert_not(taker.taken);
    credit_free(taker.credit);
}

static void await_some(void *context)
{
    struct taker *taker = context;
    taker->taken = credit_await(taker->credit);
}

Test(credit, await_waits_for_credit_that_was_charged)
{
    struct taker taker = {credit_new(10), false};
    credit_charge(taker.credit, 9);
    cr_assert(credit_await(taker.credit), "some is left");
    credit_charge(taker.credit, 6);
    struct mailraft_error err;
    struct thread thread;
    cr_assert(thread_start(&thread, "taker", await_some, &taker, &err));
    credit_give(taker.credit, 6);
    thread_join(&thread);
    cr_assert(taker.taken);
    credit_free(taker.credit);
}

/* The address sanitizer would report a leak or a second free. */
Test(credit, an_abandoned_credit_is_freed_when_everything_has_been_given_back)
{
    struct credit *credit = credit_new(10);
    credit_charge(credit, 15);
    credit_abandon(credit);
    credit_give(credit, 10);
    credit_give(credit, 5);
    credit_abandon(credit_new(10));
}

#define ROUNDS 20000

struct game {
    struct credit *there, *back;
    atomic_int given; /* bytes given to `there` */
    int early;        /* takes that came before the byte that they took */
};

static void return_what_comes(void *context)
{
    struct game *game = context;
    for (int i = 1; i <= ROUNDS && credit_take(game->there, 1); i++) {
        game->early += game->given < i;
        credit_give(game->back, 1);
    }
}

/* A single byte goes back and forth, so that both threads fall asleep again and again. After a lost wake-up, neither
 * would ever go on. */
Test(credit, no_credit_is_taken_twice_and_no_wake_up_is_lost, IS_SLOW)
{
    struct game game = {.there = credit_new(0), .back = credit_new(0)};
    struct mailraft_error err;
    struct thread thread;
    cr_assert(thread_start(&thread, "returner", return_what_comes, &game, &err));
    for (int i = 0; i < ROUNDS; i++) {
        game.given++;
        credit_give(game.there, 1);
        cr_assert(credit_take(game.back, 1));
    }
    thread_join(&thread);
    cr_assert_eq(game.early, 0);
    credit_free(game.there);
    credit_free(game.back);
}
