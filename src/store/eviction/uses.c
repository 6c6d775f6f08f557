#include "store/eviction/uses.h"

#include "base/board.h"
#include "base/buffer.h"
#include "store/call.h"

#define LOOKUP_NUMBERS ((size_t)2 * DATABASE_COUNT)

void uses_count_lookups(const struct store_figures *figures, size_t database, struct lookups lookups)
{
    struct memory_publisher *memory = figures->memory;
    if (atomic_load_explicit(&figures->is_follower, memory_order_relaxed)) {
        memory->untold[database].hits += lookups.hits;
        memory->untold[database].misses += lookups.misses;
    } else {
        figure_add(&memory->caches[database].hits, lookups.hits);
        figure_add(&memory->caches[database].misses, lookups.misses);
    }
}

bool uses_take(struct memory_publisher *memory, struct use_tracker *tracker, size_t bytes_max,
               struct mailraft_buffer *argument)
{
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        buffer_put_u64(argument, memory->untold[i].hits);
        buffer_put_u64(argument, memory->untold[i].misses);
        memory->untold[i] = (struct lookups){0, 0};
    }
    size_t numbers_max = bytes_max / sizeof(uint64_t);
    return use_tracker_take_ids(tracker, numbers_max > LOOKUP_NUMBERS ? numbers_max - LOOKUP_NUMBERS : 1, argument);
}

void uses_ask(struct memory_publisher *memory, size_t bytes_max)
{
    memory->uses_wanted = bytes_max;
}

bool uses_collect(struct memory_publisher *memory, struct mailraft_buffer *argument)
{
    mutex_lock(&memory->mutex);
    *argument = memory->uses;
    memory->uses = (struct mailraft_buffer){.bytes = NULL};
    mutex_unlock(&memory->mutex);
    return argument->size > 0;
}

void uses_answer(struct memory_publisher *memory, struct use_tracker *tracker)
{
    if (memory->uses_wanted == 0)
        return;
    mutex_lock(&memory->mutex);
    if (memory->uses.size == 0)
        uses_take(memory, tracker, atomic_exchange(&memory->uses_wanted, 0), &memory->uses);
    mutex_unlock(&memory->mutex);
}

void store_count_uses(struct store_call *call)
{
    struct text numbers = call->arguments[0];
    for (size_t i = 0; call->figures != NULL && i < DATABASE_COUNT; i++)
        uses_count_lookups(call->figures, i, (struct lookups){text_u64(numbers, 2 * i), text_u64(numbers, 2 * i + 1)});
    if (call->uses != NULL && numbers.size > LOOKUP_NUMBERS * sizeof(uint64_t))
        use_tracker_count_ids(call->uses, text_behind(numbers, LOOKUP_NUMBERS * sizeof(uint64_t)));
    reply_put_simple(call->out, "OK");
}
