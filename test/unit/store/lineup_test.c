#include "store/waiting/lineup.h"

#include <stdlib.h>

#include "check.h"

#define WAITERS 2000
#define GROUPS  3

static struct forest forest;
static struct collection line;

static void make(void)
{
    line = (struct collection){.type = TYPE_LIST, .forest = &forest};
}

static void clean(void)
{
    collection_clear(&line);
    forest_fini(&forest);
}

TestSuite(lineup, .init = make, .fini = clean);

/* Two neighbours share a ticket, as the waiters of one entry would. */
static void put(size_t number, struct wish wish)
{
    lineup_put(&line, number / 2, text_from_u64s((uint64_t[]){number % 2, number}, 2), wish);
}

static void take_out(size_t number)
{
    lineup_remove(&line, number / 2, text_from_u64s((uint64_t[]){number % 2, number}, 2));
}

static struct wish worker_of(size_t group)
{
    return (struct wish){UINT64_MAX - group, 0};
}

static struct wish wishes[WAITERS];

/* Offers a stream to a waiter. entries: how many are left for each group. */
static bool offer(size_t number, xid newest, int entries[GROUPS])
{
    struct wish wish = wishes[number];
    if (wish.party == PARTY_READERS)
        return wish.after < newest;
    return wish.party == PARTY_UNKNOWN ? number % 2 == 0 : entries[UINT64_MAX - wish.party]-- > 0;
}

/* Notes who gets something, in order. Returns the number of visits. */
static size_t walk(xid newest, int entries[GROUPS], size_t *served)
{
    struct lineup_walk walk;
    size_t visits = 0;
    lineup_walk_begin(&walk, collection_copy(&line), newest);
    for (struct text id; lineup_walk_next(&walk, &id); visits++)
        if (offer(text_u64(id, 1), newest, entries))
            *served++ = text_u64(id, 1);
        else
            lineup_walk_miss(&walk);
    lineup_walk_end(&walk);
    *served = SIZE_MAX;
    return visits;
}

Test(lineup, a_walk_serves_the_same_waiters_in_the_same_order_as_a_look_at_all)
{
    enum { SOME = 40 };
    bool is_in[SOME] = {false};
    unsigned seed = 1;
    for (int round = 0; round < 3000; round++) {
        size_t number = (size_t)rand_r(&seed) % SOME, kind = (size_t)rand_r(&seed) % (GROUPS + 2), served[SOME + 1];
        xid id = xid_of((uint64_t)rand_r(&seed) % 3 * 255, (uint64_t)rand_r(&seed) % 3 * 255);
        take_out(number);
        is_in[number] = round / 500 % 2 == 0 && rand_r(&seed) % 3 != 0; /* so the line grows and empties */
        wishes[number] = kind < GROUPS ? worker_of(kind) : (struct wish){kind - GROUPS, kind > GROUPS ? id : 0};
        if (is_in[number])
            put(number, wishes[number]);
        int entries[GROUPS] = {0, 1, round % 7};
        xid newest = xid_of((uint64_t)round % 3 * 255, 255);
        walk(newest, (int[GROUPS]){0, 1, round % 7}, served);
        const size_t *next = served;
        for (size_t i = 0; i < SOME; i++)
            if (is_in[i] && offer(i, newest, entries))
                cr_assert_eq(*next++, i);
        cr_assert_eq(*next, SIZE_MAX);
    }
    cr_assert(collection_is_empty(&line));
}

Test(lineup, a_walk_visits_those_that_get_something_and_one_more_of_each_group)
{
    size_t served[WAITERS + 1];
    for (size_t i = 0; i < WAITERS; i++) {
        wishes[i] = i < WAITERS / 2 ? (struct wish){PARTY_READERS, WAITERS / 2 - i} : worker_of(i % GROUPS);
        put(i, wishes[i]);
    }
    cr_assert_eq(walk(0, (int[GROUPS]){0}, served), GROUPS);
    cr_assert_eq(walk(6, (int[GROUPS]){1, 1, 2}, served), 5 + 4 + GROUPS);
}
