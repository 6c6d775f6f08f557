#include "raft/repair/peaks.h"

#include <stdlib.h>

#include "check.h"

#define STEPS 3000

Test(peaks, are_unknown_up_to_the_base_and_zero_behind_the_last_entry)
{
    struct peaks peaks = {.base_index = 7};
    peaks_note(&peaks, 9, 1000);
    cr_assert_eq(peaks_since(&peaks, 7), PEAK_UNKNOWN);
    cr_assert_eq(peaks_since(&peaks, 8), 1000);
    cr_assert_eq(peaks_since(&peaks, 10), 0);
}

/* Shrinking slowly over twelve orders of magnitude overfills the list. */
Test(peaks, are_never_too_low_and_stay_close_for_recent_entries)
{
    static uint64_t sizes[STEPS + 1];
    for (unsigned seed = 1; seed <= 20; seed++) {
        struct peaks peaks = {.count = 0};
        unsigned state = seed;
        double size = 1e15;
        for (raft_index index = 1; index <= STEPS; index++) {
            size *= seed == 1 ? 0.99 : 0.7 + 0.61 * rand_r(&state) / RAND_MAX;
            sizes[index] = 100 + (uint64_t)size;
            peaks_note(&peaks, index, sizes[index]);
        }
        uint64_t peak = 0;
        for (raft_index first = STEPS; first > 0; first--) {
            peak = sizes[first] > peak ? sizes[first] : peak;
            cr_assert_geq(peaks_since(&peaks, first), peak);
            if (peak < 1000 * sizes[STEPS])
                cr_assert_leq(peaks_since(&peaks, first), peak + peak / 16);
        }
    }
}
