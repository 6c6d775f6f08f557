#include "base/trimmer.h"

#include <malloc.h>
#include <stdbool.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <time.h>

#include "base/footprint.h"

#define KIB 1024
#define MIB (1024 * KIB)

#define FAULTS_PER_S_MAX  5000 /* these take about 1 % of a core */
#define TRIM_PAUSE_US_MIN 4000000
#define TRIM_PAUSE_FACTOR 2000       /* the pause after a trim is at least this many times as long as the trim */
#define OVERRUN_PAUSE_US  3600000000 /* after a trim that took too long, because the next one would, too */

/* How fast malloc_trim() is: for gaps of a few pages, and for small blocks that malloc has not sorted yet. Removed keys
 * leave those behind, and later allocations sort them. */
#define GAP_BYTES_PER_US      2500
#define UNSORTED_BYTES_PER_US 250
#define PEAK_FADING_STEPS     256 /* the peak loses this share of its lead in each step */

static int64_t count_faults(void)
{
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    return usage.ru_minflt;
}

static int64_t thread_cpu_us(void)
{
    struct timespec used;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return (int64_t)used.tv_sec * 1000000 + used.tv_nsec / 1000;
}

/* The high thresholds are the highest that malloc would choose itself. Smaller blocks than 1 MiB get no mapping of
 * their own, because they may be values, and a process can have only about 65,000 mappings. */
static void set_thresholds(bool keeps)
{
    mallopt(M_TRIM_THRESHOLD, keeps ? 64 * MIB : 128 * KIB);
    mallopt(M_MMAP_THRESHOLD, keeps ? 32 * MIB : MIB);
}

static bool is_trim_short(const struct trimmer *trimmer, uint64_t data_bytes)
{
    uint64_t resident_bytes = footprint_resident_bytes(), stall_us = (uint64_t)trimmer->stall_us_max;
    return resident_bytes != 0 && resident_bytes <= data_bytes + stall_us * GAP_BYTES_PER_US &&
           trimmer->peak_bytes <= data_bytes + stall_us * UNSORTED_BYTES_PER_US;
}

static void trim(struct trimmer *trimmer, uint64_t data_bytes, int64_t now_us)
{
    trimmer->peak_bytes = data_bytes;
    int64_t began_us = thread_cpu_us();
    malloc_trim(0);
    int64_t took_us = thread_cpu_us() - began_us;
    int64_t pause_us_min = took_us > trimmer->stall_us_max ? OVERRUN_PAUSE_US : TRIM_PAUSE_US_MIN;
    trimmer->trim_due_us = now_us + MAX(pause_us_min, took_us * TRIM_PAUSE_FACTOR);
}

void trimmer_step(struct trimmer *trimmer, uint64_t data_bytes, int64_t now_us)
{
    int64_t span_us = now_us - trimmer->stepped_us;
    if (span_us < TRIMMER_PERIOD_US)
        return;
    int64_t faults = count_faults();
    if (trimmer->stepped_us != 0 && (faults - trimmer->faults) * 1000000 / span_us > FAULTS_PER_S_MAX)
        trimmer->keep_until_us = now_us + TRIMMER_KEEP_US;
    trimmer->faults = faults;
    trimmer->stepped_us = now_us;
    trimmer->peak_bytes = MAX(trimmer->peak_bytes, data_bytes);
    trimmer->peak_bytes -= (trimmer->peak_bytes - data_bytes) / PEAK_FADING_STEPS;

    bool keeps = now_us < trimmer->keep_until_us;
    set_thresholds(keeps);
    if (!keeps && now_us >= trimmer->trim_due_us && is_trim_short(trimmer, data_bytes))
        trim(trimmer, data_bytes, now_us);
}
