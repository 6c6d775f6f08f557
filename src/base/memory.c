#include "base/memory.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/notice.h"

#define MAPPED_BYTES_LEAST (2 * 1024 * 1024)
#define MAPPINGS_MAX       128 /* further blocks stay with malloc */
#define PAGE_BYTES_LEAST   4096

/* The blocks that have a mapping of their own. Only the owner of a block changes its slot. */
static struct mapping {
    _Atomic(void *) block; /* NULL: the slot is free. MAP_FAILED: it is taken, but its address is about to change */
    size_t size;
} mappings[MAPPINGS_MAX];

static bool maps_large_blocks;

/* jemalloc's calloc(3) clears a block of several pages by returning them to the system. For a few pages, that takes
 * much longer than writing zeros. With memset(3), the compiler would turn the two calls back into calloc(). */
void *memory_new(size_t size)
{
    bool has_few_pages = size > PAGE_BYTES_LEAST && size <= 32 * PAGE_BYTES_LEAST;
    void *memory = has_few_pages ? malloc(size) : calloc(1, size > 0 ? size : 1);
    if (memory == NULL)
        notice_out_of_memory();
    if (has_few_pages)
        explicit_bzero(memory, size);
    return memory;
}

void memory_map_large_blocks(void)
{
    maps_large_blocks = true;
}

/* Takes the slot of a block, or a free slot for NULL. Returns NULL if there is none. Clears the slot's address,
 * because mmap(2) may give the same address to another thread before this one has updated the slot. */
static struct mapping *take_slot(void *block)
{
    if ((uintptr_t)block % PAGE_BYTES_LEAST != 0 || !maps_large_blocks)
        return NULL;
    for (struct mapping *slot = mappings; slot < mappings + MAPPINGS_MAX; slot++)
        if (slot->block == block && atomic_compare_exchange_strong(&slot->block, &(void *){block}, MAP_FAILED))
            return slot;
    return NULL;
}

bool memory_is_mapped(void *memory)
{
    struct mapping *slot = take_slot(memory);
    if (slot != NULL)
        slot->block = memory;
    return slot != NULL;
}

static void *fill_slot(struct mapping *slot, void *block, size_t size)
{
    if (block == MAP_FAILED)
        notice_out_of_memory();
    slot->size = size;
    slot->block = block;
    return block;
}

static void *move_to_mapping(struct mapping *slot, void *memory, size_t size)
{
    void *block = fill_slot(slot, mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), size);
    memcpy(block, memory, malloc_usable_size(memory));
    free(memory);
    return block;
}

void *memory_resize(void *memory, size_t size)
{
    size = size > 0 ? size : 1;
    struct mapping *slot = memory != NULL ? take_slot(memory) : NULL;
    if (slot != NULL)
        return fill_slot(slot, mremap(memory, slot->size, size, MREMAP_MAYMOVE), size);
    bool grows_large =
        size >= MAPPED_BYTES_LEAST && maps_large_blocks && memory != NULL && size > malloc_usable_size(memory);
    if (grows_large && (slot = take_slot(NULL)) != NULL)
        return move_to_mapping(slot, memory, size);
    void *resized = realloc(memory, size);
    if (resized == NULL)
        notice_out_of_memory();
    return resized;
}

void memory_free(void *memory)
{
    struct mapping *slot = memory != NULL ? take_slot(memory) : NULL;
    if (slot == NULL) {
        free(memory);
        return;
    }
    munmap(memory, slot->size);
    slot->block = NULL;
}
