#include "store/types/intset.h"

#include <stdlib.h>

static int compare_numbers(const void *one, const void *other, void *context)
{
    const int64_t *numbers = context;
    int64_t a = numbers[*(const uint16_t *)one], b = numbers[*(const uint16_t *)other];
    return (a > b) - (a < b);
}

bool intset_sort(const struct collection *set, uint16_t ranks[INTSET_COUNT_MAX])
{
    struct tree_reader reader = {.tree = &set->items};
    int64_t numbers[INTSET_COUNT_MAX];
    size_t count = collection_count(set);
    if (set->type != TYPE_SET || count > INTSET_COUNT_MAX)
        return false;
    for (size_t i = 0; i < count; i++) {
        ranks[i] = (uint16_t)i;
        if (!number_read(tree_read(&reader, i).name, &numbers[i]))
            return false;
    }
    qsort_r(ranks, count, sizeof *ranks, compare_numbers, numbers);
    return true;
}

void intset_put_members(struct store_call *call, const struct collection *set)
{
    uint16_t ranks[INTSET_COUNT_MAX];
    reply_put_set(call->out, collection_count(set), call->resp3);
    if (collection_by_hash(set) == NULL || !intset_sort(set, ranks)) {
        store_put_names(call, set);
        return;
    }
    for (size_t i = 0; i < collection_count(set) && store_put_bulk(call, tree_at(&set->items, ranks[i]).name); i++)
        continue;
}
