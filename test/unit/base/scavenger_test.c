#include "base/scavenger.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/footprint.h"
#include "check.h"

#define MIB ((size_t)1 << 20)

static struct scavenger scavenger;
static int64_t now_us = 1;

static void clean(void)
{
    scavenger_fini(&scavenger);
}

TestSuite(scavenger, .fini = clean, .timeout = 120);

/* Takes all steps that follow from this size of the data. Returns whether there were any. */
static bool scavenge(size_t data_bytes)
{
    scavenger_step(&scavenger, data_bytes, now_us);
    bool has_pass = scavenger_due_us(&scavenger) != CLOCK_NEVER;
    while (scavenger_due_us(&scavenger) != CLOCK_NEVER)
        scavenger_step(&scavenger, data_bytes, now_us = scavenger_due_us(&scavenger));
    return has_pass;
}

Test(scavenger, waits_until_the_data_have_stayed_much_smaller_for_some_seconds)
{
    cr_assert_not(scavenge(16 * MIB));
    cr_assert_not(scavenge(0));
    cr_assert_not(scavenge(400 * MIB));
    cr_assert_not(scavenge(300 * MIB));
    scavenger_step(&scavenger, 299 * MIB, now_us);
    cr_assert_eq(scavenger_due_us(&scavenger), now_us + SCAVENGER_PATIENCE_US);
    cr_assert_not(scavenge(350 * MIB), "the data have grown again");
    cr_assert(scavenge(299 * MIB));
}

Test(scavenger, passes_again_when_the_data_halve_but_not_when_a_small_queue_empties)
{
    cr_assert_not(scavenge(100 * MIB));
    cr_assert(scavenge(8 * MIB));
    cr_assert_not(scavenge(4 * MIB));
    cr_assert(scavenge(MIB));
    cr_assert_not(scavenge(15 * MIB));
    cr_assert_not(scavenge(MIB));
}

#if !defined(CHECK_LEAKS) && !defined(CHECK_PLAIN_RUNNER) /* a sanitizer has a malloc of its own */

#define VALUE_BYTES 2000
#define VALUES      100000

/* The values that stay lie ever closer together, so that each size of blocks is needed. */
Test(scavenger, gives_back_the_memory_between_the_values_that_stay)
{
    static uint8_t *values[VALUES];
    static const size_t DISTANCES[] = {5000, 500, 50};
    size_t before = footprint_resident_bytes();
    for (size_t i = 0; i < VALUES; i++)
        values[i] = memset(malloc(VALUE_BYTES), 'v', VALUE_BYTES);
    cr_assert_not(scavenge((size_t)VALUES * VALUE_BYTES));
    for (size_t i = 0; i < VALUES - 1; i++)
        if (i % DISTANCES[i * 3 / VALUES] != 0) {
            free(values[i]);
            values[i] = NULL;
        }
    cr_assert_gt(footprint_resident_bytes(), before + 180 * MIB);
    cr_assert(scavenge(MIB));
    cr_assert_lt(footprint_resident_bytes(), before + 40 * MIB);
    bool are_whole = true;
    for (size_t i = 0; i < VALUES; i++) {
        are_whole &=
            values[i] == NULL || (values[i][0] == 'v' && memcmp(values[i], values[i] + 1, VALUE_BYTES - 1) == 0);
        free(values[i]);
    }
    cr_assert(are_whole);
}

Test(scavenger, ends_its_pass_even_if_malloc_maps_much_memory_at_once)
{
    mallopt(M_TOP_PAD, (int)(1024 * MIB));
    cr_assert_not(scavenge(20 * MIB));
    size_t most = footprint_resident_bytes() + 16 * MIB;
    do {
        scavenger_step(&scavenger, 0, now_us);
        cr_assert_lt(footprint_resident_bytes(), most);
    } while ((now_us = scavenger_due_us(&scavenger)) != CLOCK_NEVER);
}

#endif
