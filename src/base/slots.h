/* slots.h - a table of items that are found by number, such as requests that wait for a reply. A reply that comes too
 * late finds nothing, because no number is ever given to a second item.
 *
 * Threads:   one at a time.
 * Ownership: the table holds a copy of each item, and frees only the copies, not what they point to.
 * Pointers:  a pointer to an item is valid until that item is removed, or any item is added. */
#ifndef BASE_SLOTS_H
#define BASE_SLOTS_H

#include <stddef.h>
#include <stdint.h>

struct slots {
    size_t item_size;
    void *memory;        /* `room` slots, each with an item or free */
    uint32_t room;       /* only grows */
    uint32_t count;      /* of items */
    uint32_t first_free; /* position of the first free slot, from 1; 0: all slots are in use */
    uint32_t last_free;  /* position of the last free slot; valid only if there is a first one */
};

void slots_init(struct slots *slots, size_t item_size); /* item_size: bytes of each item */
void slots_fini(struct slots *slots);

/* Adds a copy of *item, and returns its number, which is never 0. */
uint64_t slots_add(struct slots *slots, const void *item);

/* Returns the item with this number, or NULL if it was removed or the number was never given. */
void *slots_find(const struct slots *slots, uint64_t number);

/* Removes the item with this number, which must be there. */
void slots_remove(struct slots *slots, uint64_t number);

/* Walks over all items: returns the one after *number (0: the first one) and sets *number to its number, or returns
 * NULL after the last one. The caller may remove the returned item before the next call. */
void *slots_next(const struct slots *slots, uint64_t *number);

#endif
