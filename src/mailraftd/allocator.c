#include "mailraftd/allocator.h"

#include <jemalloc/jemalloc.h>
#include <pthread.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "base/memory.h"

/* NULL in a program without jemalloc. */
#pragma weak mallctl
#pragma weak mallocx
#pragma weak sallocx
#pragma weak sdallocx

/* dirty_decay_ms:  how long free pages stay with the process. Blocks of another size often cannot use them. So with the
 *                  usual ten seconds, a store that is flushed and filled again would need its memory twice.
 * tcache_max:      threads cache only small blocks, because an idle thread never empties its cache.
 * oversize_threshold and lg_extent_max_active_fit let a large value reuse the pages of one that was just freed. By
 * default, jemalloc returns a large free range at once, and never splits it for a much smaller block. */
#define OPTIONS                                                                                                        \
    "dirty_decay_ms:1000,tcache_max:2048,max_background_threads:1,oversize_threshold:0,lg_extent_max_active_fit:32"

/* Each arena keeps memory of its own. By default, their number would grow with the machine's cores. */
#define USUAL_OPTIONS OPTIONS ",narenas:4"

/* ulimit -v and -d count addresses, and an arena keeps those of the pages that it has returned. So there is only one
 * arena then. */
#define LIMITED_OPTIONS OPTIONS ",narenas:1"

/* Under a small limit, free addresses are unmapped. Each gap between values then splits a mapping. With more data, the
 * process could run out of its 65,530 mappings (vm.max_map_count). */
#define SMALL_OPTIONS   LIMITED_OPTIONS ",retain:false"
#define SMALL_BYTES_MAX (256 * 1024 * 1024)

#define STACK_BYTES      (256 * 1024) /* of jemalloc's thread */
#define MEASURE_EVERY_US 100000

#define SLAB_BLOCK_PAGES 4 /* jemalloc gives a block of this size pages of its own */

static_assert(MALLCTL_ARENAS_ALL == 4096, "in the names below, this number stands for all arenas");

const char *malloc_conf = USUAL_OPTIONS;

static size_t page_bytes; /* jemalloc's; set by allocator_start() */

static rlim_t limit_of(unsigned resource)
{
    struct rlimit limit;
    return getrlimit(resource, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

/* Chooses the options, and switches transparent huge pages off, as Redis does. Otherwise the kernel would merge
 * returned pages with their neighbours, which makes them resident again. */
static void configure(void)
{
    if (mallctl == NULL)
        return;
    prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
    memory_map_large_blocks();
    rlim_t limit = MIN(limit_of(RLIMIT_AS), limit_of(RLIMIT_DATA));
    if (limit != RLIM_INFINITY)
        malloc_conf = limit <= SMALL_BYTES_MAX ? SMALL_OPTIONS : LIMITED_OPTIONS;
}

/* jemalloc reads its options at the first allocation, which a shared library makes when it is initialized. Only the
 * functions in .preinit_array run earlier. */
__attribute__((section(".preinit_array"), used)) static void (*const CONFIGURE)(void) = configure;

/* Sets the default size of a new thread's stack, and returns the former one. */
static size_t swap_stack_bytes(size_t bytes)
{
    pthread_attr_t attributes;
    size_t former;
    pthread_attr_init(&attributes);
    pthread_attr_getstacksize(&attributes, &former);
    pthread_attr_setstacksize(&attributes, bytes);
    pthread_setattr_default_np(&attributes);
    pthread_attr_destroy(&attributes);
    return former;
}

/* The thread's stack would otherwise be as large as ulimit -s, which counts against ulimit -v. */
bool allocator_start(struct mailraft_error *err)
{
    if (mallctl == NULL)
        return true;
    mallctl("arenas.page", &page_bytes, &(size_t){sizeof page_bytes}, NULL, 0);
    size_t usual_bytes = swap_stack_bytes(STACK_BYTES);
    bool wanted = true, runs = mallctl("background_thread", NULL, NULL, &wanted, sizeof wanted) == 0;
    swap_stack_bytes(usual_bytes);
    return runs || error_raise(err, &SERVER_ERROR, "Couldn't start the thread that returns free memory");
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
    figures.muzzy = read_size("stats.arenas.4096.pmuzzy") * page_bytes;
    figures.process_resident = footprint_resident_bytes();
    return figures;
}

void allocator_purge(void)
{
    if (mallctl != NULL)
        mallctl("arena.4096.purge", NULL, NULL, NULL, 0);
}

/* Another thread may refresh the figures between the two readings. */
uint64_t allocator_gap_bytes(void)
{
    if (mallctl == NULL)
        return 0;
    mallctl("epoch", NULL, NULL, &(uint64_t){1}, sizeof(uint64_t));
    size_t active = read_size("stats.active"), allocated = read_size("stats.allocated");
    return active - MIN(active, allocated);
}

/* jemalloc fills its oldest pages first. So if all blocks move, the newer pages become empty. The thread's cache is
 * bypassed, because it would hand out the place that was freed last. */
void *allocator_move(void *block)
{
    size_t size = memory_is_mapped(block) ? SIZE_MAX : sallocx(block, 0);
    void *moved = size < SLAB_BLOCK_PAGES * page_bytes ? mallocx(size, MALLOCX_TCACHE_NONE) : NULL;
    if (moved == NULL)
        return block;
    memcpy(moved, block, size);
    sdallocx(block, size, MALLOCX_TCACHE_NONE);
    return moved;
}
