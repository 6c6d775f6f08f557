/* footprint.h - how much memory this process has. */
#ifndef BASE_FOOTPRINT_H
#define BASE_FOOTPRINT_H

#include <stdint.h>

/* Returns the resident memory, as the kernel reports it (proc(5), statm), or 0 if that is not known. */
uint64_t footprint_resident_bytes(void);

/* jemalloc's view, in bytes (mailraftd/allocator.h). It lacks the mappings of memory_map_large_blocks(). */
struct allocator_figures {
    const char *version;       /* NULL: the program has another allocator, and all figures are 0 */
    uint64_t allocated;        /* all blocks, rounded up to their size classes */
    uint64_t active;           /* the pages that hold these blocks */
    uint64_t resident;         /* those pages, free ones that are not returned yet, and jemalloc's own data */
    uint64_t muzzy;            /* free pages that the kernel may take when it needs them */
    uint64_t process_resident; /* footprint_resident_bytes() at the same moment */
};

#endif
