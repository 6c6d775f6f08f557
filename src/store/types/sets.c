/* sets.c - operations on sets: SADD, SPOP, SMOVE and their like. Those that sets share with other types are in
 * keys.c, scan.c and combine.c. */
#include "store/call.h"
#include "store/types/builder.h"
#include "store/types/intset.h"

static struct collection *open_set(struct store_call *call)
{
    return store_open(call, call->arguments[0], TYPE_SET);
}

/* ---- Reading ---- */

/* SISMEMBER and SMISMEMBER. */
void store_sismember(struct store_call *call)
{
    const struct collection *set = open_set(call);
    if (set == NULL)
        return;
    if (call->op == STORE_SMISMEMBER)
        reply_put_array(call->out, call->count - 1);
    for (size_t i = 1; i < call->count; i++)
        reply_put_integer(call->out, collection_find(set, call->arguments[i], NULL));
}

void store_smembers(struct store_call *call)
{
    const struct collection *set = open_set(call);
    if (set == NULL || !store_may_work(call, collection_count(set)))
        return;
    intset_put_members(call, set);
}

/* ---- Adding and moving ---- */

static bool add(struct collection *set, struct text member)
{
    return collection_put(set, (struct item){.name = member});
}

void store_sadd(struct store_call *call)
{
    struct collection *set = store_open_in_place(call, TYPE_SET);
    if (set == NULL)
        return;
    int64_t added = 0;
    struct builder builder = builder_for_arguments(set, call->count);
    for (size_t i = 1; i < call->count; i++)
        added += builder_put(&builder, (struct item){.name = call->arguments[i]});
    builder_end(&builder);
    if (added == 0 || store_save(call, call->arguments[0], set, "sadd"))
        reply_put_integer(call->out, added);
}

void store_smove(struct store_call *call)
{
    struct text from = call->arguments[0], to = call->arguments[1], member = call->arguments[2];
    struct collection *source = open_set(call), *target = NULL;
    if (source == NULL || (!collection_is_empty(source) && (target = store_open(call, to, TYPE_SET)) == NULL))
        return;
    bool found = target != NULL && collection_remove(source, member);
    if (found && !text_equals(from, to)) {
        bool is_new = add(target, member);
        if (is_new && !store_may_change(call, store_growth(call, from, source) + store_growth(call, to, target)))
            return;
        store_keep(call, from, source, "srem");
        if (is_new)
            store_keep(call, to, target, "sadd");
    }
    reply_put_integer(call->out, found);
}

/* ---- Popping ---- */

/* Takes random members from a set that has enough of them, and puts them. Returns false after an error. */
static bool pop(struct store_call *call, struct collection *set, size_t count)
{
    if (count == collection_count(set)) {
        if (!store_may_take(call, set, 0, count))
            return false;
        store_put_names(call, set);
        collection_clear(set);
        return true;
    }
    for (uint64_t state = store_seed(call, set); count > 0; count--) {
        size_t rank = store_next_random(&state) % collection_count(set);
        if (!store_may_take(call, set, rank, 1))
            return false;
        store_put_bulk(call, tree_at(&set->items, rank).name);
        collection_remove_ranks(set, rank, 1);
    }
    return true;
}

static bool read_pop_count(struct store_call *call, int64_t *count)
{
    if (call->count > 2)
        return store_refuse(call, "syntax error");
    return store_read_count(call, call->arguments[1], count);
}

void store_spop(struct store_call *call)
{
    int64_t wanted = 1;
    struct collection *set;
    if ((call->count > 1 && !read_pop_count(call, &wanted)) || (set = open_set(call)) == NULL)
        return;
    size_t count = (size_t)wanted < collection_count(set) ? (size_t)wanted : collection_count(set);
    size_t drawn = count < collection_count(set) ? count : 0; /* a whole set is taken at once */
    if (!store_work_fits(call, drawn * REMOVAL_WORK) || !store_may_work(call, count))
        return;
    store_count_more(call, drawn * (REMOVAL_WORK - 1));
    if (call->count > 1)
        reply_put_set(call->out, count, call->resp3);
    else if (count == 0)
        reply_put_null(call->out, call->resp3);
    if (count > 0 && pop(call, set, count))
        store_keep(call, call->arguments[0], set, "spop");
}
