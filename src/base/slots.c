#include "base/slots.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"

#define ROOM_LEAST 64
#define IN_USE     UINT32_MAX

/* An item's number consists of its slot's generation (upper half) and its slot's position, from 1 (lower half). */
struct slot {
    uint32_t generation; /* how many items were removed from this slot */
    uint32_t next_free;  /* IN_USE: there is an item; otherwise the position of the next free slot, or 0 */
    max_align_t item[];
};

void slots_init(struct slots *slots, size_t item_size)
{
    *slots = (struct slots){.item_size = item_size};
}

void slots_fini(struct slots *slots)
{
    memory_free(slots->memory);
    slots_init(slots, slots->item_size);
}

static size_t slot_size(const struct slots *slots)
{
    size_t units = (slots->item_size + sizeof(max_align_t) - 1) / sizeof(max_align_t);
    return sizeof(struct slot) + units * sizeof(max_align_t);
}

static struct slot *slot_at(const struct slots *slots, uint32_t position)
{
    return (void *)((char *)slots->memory + (position - 1) * slot_size(slots));
}

/* Puts a slot at the end of the free ones. Items mostly leave in the order in which they came. So they stay in that
 * order in memory, and the processor can load them ahead. */
static void add_free(struct slots *slots, uint32_t position)
{
    if (slots->first_free == 0)
        slots->first_free = position;
    else
        slot_at(slots, slots->last_free)->next_free = position;
    slots->last_free = position;
}

static void grow(struct slots *slots)
{
    uint32_t old_room = slots->room;
    slots->room = old_room == 0 ? ROOM_LEAST : 2 * old_room;
    assert(slots->room > old_room);
    slots->memory = memory_resize(slots->memory, slots->room * slot_size(slots));
    for (uint32_t position = old_room + 1; position <= slots->room; position++) {
        *slot_at(slots, position) = (struct slot){.generation = 0};
        add_free(slots, position);
    }
}

uint64_t slots_add(struct slots *slots, const void *item)
{
    if (slots->first_free == 0)
        grow(slots);
    uint32_t position = slots->first_free;
    struct slot *slot = slot_at(slots, position);
    slots->first_free = slot->next_free;
    slot->next_free = IN_USE;
    slots->count++;
    memcpy(slot->item, item, slots->item_size);
    return (uint64_t)slot->generation << 32 | position;
}

void *slots_find(const struct slots *slots, uint64_t number)
{
    uint32_t position = (uint32_t)number;
    if (position == 0 || position > slots->room)
        return NULL;
    struct slot *slot = slot_at(slots, position);
    return slot->next_free == IN_USE && slot->generation == number >> 32 ? slot->item : NULL;
}

void slots_remove(struct slots *slots, uint64_t number)
{
    assert(slots_find(slots, number) != NULL);
    uint32_t position = (uint32_t)number;
    struct slot *slot = slot_at(slots, position);
    slot->next_free = 0;
    slot->generation++;
    slots->count--;
    if (slot->generation != 0) /* otherwise the slot has no number left, and stays empty */
        add_free(slots, position);
}

void *slots_next(const struct slots *slots, uint64_t *number)
{
    for (uint32_t position = (uint32_t)*number + 1; position <= slots->room; position++) {
        struct slot *slot = slot_at(slots, position);
        if (slot->next_free == IN_USE) {
            *number = (uint64_t)slot->generation << 32 | position;
            return slot->item;
        }
    }
    return NULL;
}
