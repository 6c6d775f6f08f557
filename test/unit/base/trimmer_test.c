#include "base/trimmer.h"

#include <string.h>
#include <sys/prctl.h>

#include "base/footprint.h"
#include "base/memory.h"
#include "base/thread.h"
#include "check.h"

#if !defined(CHECK_LEAKS) && !defined(CHECK_PLAIN_RUNNER) /* a sanitizer has a malloc of its own */

#define MIB         ((size_t)1 << 20)
#define BLOCK_BYTES ((size_t)32 * 1024)
#define BURST_BYTES (40 * MIB)
#define BLOCKS      (BURST_BYTES / BLOCK_BYTES)
#define HOUR_US     3600000000

static struct trimmer trimmer = {.stall_us_max = 25000};
static int64_t now_us;
static uint64_t first_bytes;
static void *blocks[BLOCKS];

static void step_after(int64_t span_us)
{
    trimmer_step(&trimmer, first_bytes, now_us += span_us);
}

static void begin(void)
{
    prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0); /* huge pages would cause few faults */
    memory_free(memory_new(30 * MIB));     /* lets malloc raise its thresholds */
    first_bytes = footprint_resident_bytes();
    step_after(HOUR_US);
}

TestSuite(trimmer, .init = begin, .timeout = 120);

static void fill_blocks(void *nothing)
{
    (void)nothing;
    for (size_t i = 0; i < BLOCKS; i++)
        blocks[i] = memset(memory_new(BLOCK_BYTES), 'b', BLOCK_BYTES);
}

/* Lets a thread allocate blocks and end, as a reader does. Then frees the first of them. */
static void burst(size_t freed)
{
    struct thread thread;
    struct mailraft_error err;
    cr_assert(thread_start(&thread, "burst", fill_blocks, NULL, &err));
    thread_join(&thread);
    for (size_t i = 0; i < freed; i++)
        memory_free(blocks[i]);
}

static bool is_kept(void)
{
    return footprint_resident_bytes() > first_bytes + BURST_BYTES / 2;
}

Test(trimmer, lets_free_return_the_end_of_another_threads_arena)
{
    burst(BLOCKS);
    cr_assert_not(is_kept());
}

Test(trimmer, returns_a_gap_unless_that_could_stall_the_other_threads)
{
    burst(BLOCKS - 1);
    trimmer.stall_us_max = 2000;
    step_after(HOUR_US);
    cr_assert(is_kept());
    trimmer.stall_us_max = 25000;
    step_after(HOUR_US);
    cr_assert_not(is_kept());
}

Test(trimmer, leaves_the_gaps_alone_for_some_minutes_after_the_data_have_shrunk)
{
    trimmer_step(&trimmer, first_bytes + BURST_BYTES, now_us += HOUR_US);
    burst(BLOCKS - 1);
    int steps = 0;
    for (; steps < 1000 && is_kept(); steps++)
        step_after(HOUR_US);
    cr_assert(steps > 120 && steps < 1000, "%d", steps);
}

Test(trimmer, waits_for_an_hour_after_a_trim_that_took_too_long)
{
    burst(BLOCKS - 1);
    trimmer.stall_us_max = 1;
    trimmer_step(&trimmer, first_bytes + 2 * BURST_BYTES, now_us += HOUR_US); /* with that much data, it looks short */
    cr_assert_not(is_kept());

    trimmer.stall_us_max = HOUR_US;
    burst(BLOCKS - 1);
    step_after(HOUR_US - TRIMMER_PERIOD_US);
    cr_assert(is_kept());
    step_after(TRIMMER_PERIOD_US);
    cr_assert_not(is_kept());
}

Test(trimmer, keeps_memory_for_a_while_after_many_page_faults)
{
    for (int i = 0; i < 10; i++) /* enough for pages of 64 KiB */
        burst(BLOCKS);
    step_after(TRIMMER_PERIOD_US);
    burst(BLOCKS);
    cr_assert(is_kept(), "the end of the arena");
    burst(BLOCKS - 1);
    step_after(TRIMMER_KEEP_US - 1);
    cr_assert(is_kept(), "a gap");
    step_after(HOUR_US);
    cr_assert_not(is_kept());
}

#endif
