#include "store/types/intset.h"

#include <stdlib.h>

struct numbered {
    int64_t number;
    struct text name;
};

static int compare_numbers(const void *one, const void *other)
{
    int64_t a = ((const struct numbered *)one)->number, b = ((const struct numbered *)other)->number;
    return (a > b) - (a < b);
}

bool intset_sort(const struct collection *set, struct text names[INTSET_COUNT_MAX])
{
    struct tree_reader reader = {.tree = &set->items};
    struct numbered members[INTSET_COUNT_MAX];
    size_t count = set->items.tally.count;
    if (set->type != TYPE_SET || count > INTSET_COUNT_MAX)
        return false;
    for (size_t i = 0; i < count; i++) {
        members[i].name = tree_read(&reader, i).name;
        if (!number_read(members[i].name, &members[i].number))
            return false;
    }
    if (names != NULL)
        qsort(members, count, sizeof *members, compare_numbers);
    for (size_t i = 0; names != NULL && i < count; i++)
        names[i] = members[i].name;
    return true;
}

void intset_put_members(struct store_call *call, const struct collection *set)
{
    struct text names[INTSET_COUNT_MAX];
    size_t count = set->items.tally.count;
    reply_put_set(call->out, count, call->resp3);
    if (collection_by_hash(set) == NULL || !intset_sort(set, names)) {
        store_put_names(call, set);
        return;
    }
    for (size_t i = 0; i < count && store_put_bulk(call, names[i]); i++)
        continue;
}
