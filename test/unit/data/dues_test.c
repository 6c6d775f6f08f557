#include "data/dues.h"

#include "check.h"
#include "store/call.h"

#define COUNT 200000 /* enough for four levels */

static struct dues *dues;
static bool is_in[COUNT];

/* The pairs ascend with their numbers. Some times are negative, and some hashes have their highest bit set. */
static int64_t time_of(size_t i)
{
    return (int64_t)(i / 100) - 50;
}

static uint64_t hash_of(size_t i)
{
    return i % 100 * (UINT64_MAX / 99);
}

/* Also adds pairs that are there already. */
static void set(size_t i, bool wanted)
{
    if (wanted)
        dues_add(&dues, time_of(i), hash_of(i));
    else if (is_in[i])
        dues_remove(&dues, time_of(i), hash_of(i));
    is_in[i] = wanted;
}

/* Removes the pairs with numbers below `end`, and checks that each is the first in its turn. */
static void take_until(size_t end)
{
    bool is_right = true;
    for (size_t i = 0; i < end; i++) {
        int64_t time_ms;
        uint64_t hash;
        is_right &= !is_in[i] || (dues_first(dues, &time_ms, &hash) && time_ms == time_of(i) && hash == hash_of(i));
        set(i, false);
    }
    cr_assert(is_right);
}

Test(dues, are_ordered_by_time_and_then_by_hash_while_they_come_and_go, IS_SLOW)
{
    static const uint64_t PER_MILLE[] = {1000, 500, 100, 1, 900, 10, 1000, 2, 700};
    static const size_t STEPS[] = {1, 7919, COUNT - 1}; /* ascending, scattered, descending */
    uint64_t state = 1;
    for (size_t round = 0; round < sizeof PER_MILLE / sizeof *PER_MILLE; round++) {
        for (size_t i = 0; i < COUNT; i++)
            set(i * STEPS[round % 3] % COUNT, store_next_random(&state) % 1000 < PER_MILLE[round]);
        take_until(COUNT / 3);
    }
    take_until(COUNT);
    cr_assert_null(dues);
    cr_assert_not(dues_first(dues, &(int64_t){0}, &(uint64_t){0}));
}

Test(dues, next_goes_through_all_pairs_in_their_order)
{
    int64_t time_ms = INT64_MIN;
    uint64_t hash = 0;
    bool is_right = true;
    for (size_t i = 0; i < COUNT; i += 3)
        set(i, true);
    for (size_t i = 0; i < COUNT; i += 3)
        is_right &= dues_next(dues, &time_ms, &hash) && time_ms == time_of(i) && hash == hash_of(i);
    cr_assert(is_right);
    cr_assert_not(dues_next(dues, &time_ms, &hash));
    take_until(COUNT);
}
