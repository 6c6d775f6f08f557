/* allocator.h - sets up jemalloc, which is the malloc(3) of mailraftd.
 *
 * glibc's malloc returns free memory only under a lock that the other threads need. jemalloc has a thread for that,
 * which holds no such lock while it works.
 *
 * Linking:   only mailraftd links jemalloc. The library leaves the choice to its user's program, and a sanitizer brings
 *            its own allocator. Without jemalloc, this file does nothing.
 * Pages:     jemalloc works only up to the page size that it was built for. Debian's build for arm64 takes 64 KiB.
 * Options:   are chosen before main(). Those in the variable MALLOC_CONF take precedence (jemalloc(3)). */
#ifndef MAILRAFTD_ALLOCATOR_H
#define MAILRAFTD_ALLOCATOR_H

#include "base/error.h"
#include "base/footprint.h"

/* Starts the thread that returns free memory to the system. Call it after the last fork(2). Raises SERVER_ERROR. */
bool allocator_start(struct mailraft_error *err);

/* Returns figures that may be 100 ms old, as in Redis. Only one thread may call this. */
struct allocator_figures allocator_measure(void);

void allocator_purge(void);         /* returns all free pages to the system now */
uint64_t allocator_gap_bytes(void); /* returns the free memory in pages that are in use */
void *allocator_move(void *block);  /* a memory_mover (base/memory.h); needs jemalloc */

#endif
