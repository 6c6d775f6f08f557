#include "mailraftd/allocator.h"

#include <jemalloc/jemalloc.h>
#include <stdbool.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "base/memory.h"

#pragma weak mallctl /* NULL in a program without jemalloc */

/* Free pages go back to the system within a second, and not the usual ten. Until then, jemalloc often cannot use them
 * for blocks of another size, so a store that is flushed and filled again would need its memory twice. Threads
 * cache only small blocks, because an idle thread never empties its cache. */
#define OPTIONS "dirty_decay_ms:1000,tcache_max:2048,max_background_threads:1"

/* Each arena keeps memory of its own. By default, their number would grow with the machine's cores. */
#define USUAL_OPTIONS OPTIONS ",narenas:4"

/* Under ulimit -v or -d, addresses count even without their pages. So free ones must be unmapped, or at least be open
 * to all threads and all sizes. */
#define LIMITED_OPTIONS OPTIONS ",narenas:1,retain:false,oversize_threshold:0"

#define MEASURE_EVERY_US 100000

const char *malloc_conf = USUAL_OPTIONS;

static bool is_limited(unsigned resource)
{
    struct rlimit limit;
    return getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY;
}

/* Chooses the options, and switches transparent huge pages off, as Redis does. Otherwise the kernel would fill the gaps
 * again that were returned to it. */
static void configure(void)
{
    if (mallctl == NULL)
        return;
    prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
    memory_map_large_blocks();
    if (is_limited(RLIMIT_AS) || is_limited(RLIMIT_DATA))
        malloc_conf = LIMITED_OPTIONS;
}

/* jemalloc reads its options at the first allocation, which a shared library makes when it is initialized. Only the
 * functions of this section run earlier. */
__attribute__((section(".preinit_array"), used)) static void (*const CONFIGURE)(void) = configure;

/* If the thread cannot start, the others return the memory while they allocate. */
void allocator_start(void)
{
    bool wanted = true;
    if (mallctl != NULL)
        mallctl("background_thread", NULL, NULL, &wanted, sizeof wanted);
}

static size_t read_size(const char *name)
{
    size_t value = 0, size = sizeof value;
    mallctl(name, &value, &size, NULL, 0);
    return value;
}

/* Measuring sums up all size classes of all arenas, which takes longer than the rest of INFO. */
struct allocator_figures allocator_measure(void)
{
    static struct allocator_figures figures;
    static int64_t due_us;
    if (mallctl == NULL || clock_now_us() < due_us)
        return figures;
    due_us = clock_now_us() + MEASURE_EVERY_US;
    mallctl("epoch", NULL, NULL, &(uint64_t){1}, sizeof(uint64_t));
    size_t size = sizeof figures.version;
    mallctl("version", &figures.version, &size, NULL, 0);
    figures.allocated = read_size("stats.allocated");
    figures.active = read_size("stats.active");
    figures.resident = read_size("stats.resident");
    _Static_assert(MALLCTL_ARENAS_ALL == 4096, "the next name stands for all arenas");
    figures.muzzy = read_size("stats.arenas.4096.pmuzzy") * read_size("arenas.page");
    figures.process_resident = footprint_resident_bytes();
    return figures;
}
