/* memory.h - allocates memory. The simulator replaces this header's functions, so that it can free the memory of a
 * simulated node that dies.
 *
 * Errors:    the caller need not check for any. If memory runs out, the process writes a line to stderr and exits with
 *            status 1. */
#ifndef BASE_MEMORY_H
#define BASE_MEMORY_H

#include <stddef.h>
#include <stdint.h>

#define CACHE_LINE_BYTES 64

void *memory_new(size_t size);                  /* zeroed */
void *memory_resize(void *memory, size_t size); /* like realloc: added bytes are not zeroed */
void memory_free(void *memory);                 /* NULL is fine */

/* Lets a block that grows to some megabytes move into a mapping of its own, where it grows without a copy. glibc does
 * that by itself. jemalloc copies the block at each step, and needs twice its memory meanwhile. Call this before the
 * first thread starts. */
void memory_map_large_blocks(void);
bool memory_is_mapped(void *memory); /* returns whether a block has such a mapping */

/* Takes over a block, and returns one with the same bytes, which may lie elsewhere (data/defrag.h). */
typedef void *memory_mover(void *memory);

/* Begins to load memory into the processor's cache. The size may reach beyond the end of the allocation. */
static inline void memory_prefetch(const void *memory, size_t size)
{
    for (size_t at = 0; at < size; at += CACHE_LINE_BYTES)
        __builtin_prefetch((const void *)((uintptr_t)memory + at)); // NOLINT
}

#endif
