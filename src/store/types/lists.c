/* lists.c - operations on lists: LPUSH, LRANGE, BLMOVE and their like. The left end has rank 0. */
#include "base/buffer.h"
#include "store/call.h"
#include "store/waiting/redelivery.h"

#define LOOK_ELEMENTS     4096 /* a search looks this often whether it must give way */
#define BYTES_PER_WORK    256  /* moving this many bytes counts as one item for store_may_work() */
#define COMPARED_PER_BYTE 4    /* comparing is this many times as fast as writing (store_count_bytes) */
#define RANKS_PER_WORK    8    /* of those that LPOS writes */

enum end { LEFT, RIGHT };

static const char *const PUSH_EVENTS[] = {"lpush", "rpush"}, *const POP_EVENTS[] = {"lpop", "rpop"};

static struct collection *open_list(struct store_call *call)
{
    return store_open(call, call->arguments[0], TYPE_LIST);
}

/* Reads one of two words, which stand for LEFT and RIGHT. */
static bool read_side(struct store_call *call, size_t i, const char *left, const char *right, enum end *end)
{
    *end = store_is_option(call->arguments[i], left) ? LEFT : RIGHT;
    return *end == LEFT || store_is_option(call->arguments[i], right) || store_refuse(call, "syntax error");
}

/* Returns the rank of the element that is i places away from an end. */
static size_t rank_from(const struct collection *list, enum end end, size_t i)
{
    return end == LEFT ? i : collection_count(list) - 1 - i;
}

/* ---- Pushing ---- */

static void push_one(struct collection *list, enum end end, struct text element)
{
    collection_splice(list, end == LEFT ? 0 : collection_count(list), 0, &(struct item){.name = element});
}

/* Has the effect of push_one() for each element. */
static void push_all(struct collection *list, enum end end, const struct text *elements, size_t count)
{
    struct tree_writer writer = {list->forest, &list->items, .rank = end == LEFT ? 0 : collection_count(list)};
    for (size_t i = 0; i < count; i++)
        tree_write(&writer, (struct item){.name = elements[end == LEFT ? count - 1 - i : i]});
    tree_flush(&writer);
}

/* LPUSH, RPUSH, LPUSHX and RPUSHX. */
void store_push(struct store_call *call)
{
    enum end end = call->op == STORE_LPUSH || call->op == STORE_LPUSHX ? LEFT : RIGHT;
    struct collection *list = store_open_in_place(call, TYPE_LIST);
    if (list == NULL)
        return;
    bool pushes = call->op == STORE_LPUSH || call->op == STORE_RPUSH || !collection_is_empty(list);
    if (pushes)
        push_all(list, end, call->arguments + 1, call->count - 1);
    if (!pushes || store_save(call, call->arguments[0], list, PUSH_EVENTS[end]))
        reply_put_integer(call->out, (int64_t)collection_count(list));
}

/* ---- Popping ---- */

/* Takes up to `count` elements from a list that is not empty, and puts them. */
static void pop(struct store_call *call, struct text name, struct collection *list, enum end end, size_t count,
                bool as_array)
{
    struct tree_reader reader = {.tree = &list->items};
    enum store_op undo = end == LEFT ? STORE_LPUSH : STORE_RPUSH;
    if (count > collection_count(list))
        count = collection_count(list);
    if (as_array)
        reply_put_array(call->out, count);
    size_t rank = end == LEFT ? 0 : collection_count(list) - count;
    if (count == 0 || !store_may_take(call, list, rank, count))
        return;
    store_count_work(call, store_work_of_passing(call, count));
    for (size_t i = 0; i < count && call->awaited; i++) {
        struct text element = tree_read(&reader, rank_from(list, end, i)).name;
        store_put_bulk(call, element);
        store_undo_with(call, undo, element);
    }
    store_undo_with(call, undo, name);
    collection_splice(list, rank, count, NULL);
    store_keep(call, name, list, POP_EVENTS[end]);
}

/* LPOP and RPOP. */
void store_pop(struct store_call *call)
{
    int64_t count = 1;
    struct collection *list;
    if (!store_check_count(call, call->name, 1, 2) ||
        (call->count == 2 && !store_read_count(call, call->arguments[1], &count)) ||
        (list = store_open_in_place(call, TYPE_LIST)) == NULL || !store_may_work(call, 0))
        return;
    if (!collection_is_empty(list))
        pop(call, call->arguments[0], list, call->op == STORE_LPOP ? LEFT : RIGHT, (size_t)count, call->count == 2);
    else if (call->count == 2)
        reply_put_null_array(call->out, call->resp3);
    else
        reply_put_null(call->out, call->resp3);
}

/* BLPOP, BRPOP, LMPOP and BLMPOP. */
void store_pop_first(struct store_call *call)
{
    bool takes_many = call->op == STORE_LMPOP || call->op == STORE_BLMPOP;
    struct popping popping = {.key_count = call->count - 1, .count = 1, .from_end = call->op == STORE_BRPOP};
    struct collection *list;
    struct text name;
    if (!(takes_many ? store_read_popping(call, call->op == STORE_BLMPOP, "LEFT", "RIGHT", &popping)
                     : store_read_timeout(call, call->arguments[call->count - 1], &popping.timeout_ms)) ||
        (list = store_open_first(call, popping.first_key, popping.key_count, TYPE_LIST, &name)) == NULL ||
        !store_may_work(call, 0))
        return;
    if (collection_is_empty(list)) {
        store_block(call, popping.first_key, popping.key_count, TYPE_LIST, popping.timeout_ms);
        reply_put_null_array(call->out, call->resp3);
        return;
    }
    reply_put_array(call->out, 2);
    reply_put_bulk(call->out, name.bytes, name.size); /* even beyond answer_bytes_max, like the elements */
    pop(call, name, list, popping.from_end ? RIGHT : LEFT, (size_t)popping.count, takes_many);
}

/* ---- Moving ---- */

static void move(struct store_call *call, struct collection *source, enum end from, enum end to)
{
    const struct text *names = call->arguments;
    struct collection *target = text_equals(names[0], names[1]) ? source : store_open(call, names[1], TYPE_LIST);
    if (target == NULL)
        return;
    struct text element = tree_at(&store_open_copy(call, source)->items, rank_from(source, from, 0)).name;
    if (!store_may_work(call, element.size / BYTES_PER_WORK) || !store_may_take_bytes(call, element.size))
        return;
    collection_splice(source, rank_from(source, from, 0), 1, NULL);
    push_one(target, to, element);
    if (!store_may_change(call, store_growth(call, names[0], source) + store_growth(call, names[1], target)))
        return;
    store_keep(call, names[1], target, PUSH_EVENTS[to]);
    store_keep(call, names[0], source, POP_EVENTS[from]);
    store_put_bulk(call, element);
    if (call->blocking != NULL && redelivery_is_rq_move(names[0], names[1]) &&
        redelivery_has_job_rules(call->databases, call->feature_level)) {
        store_undo_with(call, from == LEFT ? STORE_LPUSH : STORE_RPUSH, element);
        store_undo_with(call, from == LEFT ? STORE_LPUSH : STORE_RPUSH, names[0]);
    }
}

/* LMOVE, RPOPLPUSH, BLMOVE and BRPOPLPUSH. */
void store_lmove(struct store_call *call)
{
    bool has_ends = call->op == STORE_LMOVE || call->op == STORE_BLMOVE;
    bool blocks = call->op == STORE_BLMOVE || call->op == STORE_BRPOPLPUSH;
    enum end from = RIGHT, to = LEFT;
    int64_t timeout_ms = 0;
    struct collection *source;
    if ((has_ends && (!read_side(call, 2, "LEFT", "RIGHT", &from) || !read_side(call, 3, "LEFT", "RIGHT", &to))) ||
        (blocks && !store_read_timeout(call, call->arguments[call->count - 1], &timeout_ms)) ||
        (source = open_list(call)) == NULL)
        return;
    if (!collection_is_empty(source)) {
        move(call, source, from, to);
        return;
    }
    store_block(call, 0, 1, TYPE_LIST, timeout_ms);
    reply_put_null(call->out, call->resp3);
}

/* ---- By index ---- */

void store_lindex(struct store_call *call)
{
    const struct collection *list = open_list(call);
    int64_t index = 0;
    size_t rank;
    if (list == NULL || (!collection_is_empty(list) && !store_read_integer(call, call->arguments[1], &index)))
        return;
    if (store_range(list, index, index, &rank) == 0)
        reply_put_null(call->out, call->resp3);
    else
        store_put_bulk(call, tree_at(&list->items, rank).name);
}

void store_lset(struct store_call *call)
{
    struct collection *list = open_list(call);
    int64_t index = 0;
    size_t rank;
    if (list == NULL || (!collection_is_empty(list) && !store_read_integer(call, call->arguments[1], &index)))
        return;
    if (store_range(list, index, index, &rank) == 0) {
        store_refuse(call, collection_is_empty(list) ? "no such key" : "index out of range");
        return;
    }
    collection_splice(list, rank, 1, &(struct item){.name = call->arguments[2]});
    if (store_save(call, call->arguments[0], list, "lset"))
        reply_put_simple(call->out, "OK");
}

/* Opens a list, and finds the ranks between two indexes. Returns NULL after putting an error. */
static struct collection *open_range(struct store_call *call, size_t *rank, size_t *count)
{
    int64_t first, last;
    struct collection *list;
    if (!store_read_integer(call, call->arguments[1], &first) || !store_read_integer(call, call->arguments[2], &last) ||
        (list = open_list(call)) == NULL)
        return NULL;
    *count = store_range(list, first, last, rank);
    return list;
}

void store_lrange(struct store_call *call)
{
    size_t rank, count;
    const struct collection *list = open_range(call, &rank, &count);
    if (list == NULL || !store_may_work(call, store_work_of_passing(call, count)))
        return;
    struct tree_reader reader = {.tree = &list->items};
    reply_put_array(call->out, count);
    for (size_t i = 0; i < count && !call->too_large; i++)
        store_put_bulk(call, tree_read(&reader, rank + i).name);
}

void store_ltrim(struct store_call *call)
{
    size_t rank, count;
    struct collection *list = open_range(call, &rank, &count);
    if (list == NULL)
        return;
    if (!collection_is_empty(list)) {
        collection_splice(list, rank + count, SIZE_MAX, NULL);
        collection_splice(list, 0, rank, NULL);
        store_keep(call, call->arguments[0], list, "ltrim");
    }
    reply_put_simple(call->out, "OK");
}

/* ---- By value ---- */

struct finder {
    struct store_call *call;
    const struct collection *list;
    struct text element;
    enum end from;
    size_t seen, seen_max; /* how many elements it has compared, and may compare */
    struct tree_reader reader;
};

/* Finds the next element that is equal. */
static bool find_next(struct finder *finder, size_t *rank)
{
    struct store_call *call = finder->call;
    finder->reader.tree = &finder->list->items;
    size_t first = finder->seen, bytes = 0;
    bool found = false;
    while (!found && finder->seen < finder->seen_max && finder->seen < collection_count(finder->list)) {
        *rank = rank_from(finder->list, finder->from, finder->seen++);
        struct text element = tree_read(&finder->reader, *rank).name;
        bytes +=
            element.size == finder->element.size || element.size < TREE_LEAF_BYTES ? element.size : TREE_LEAF_BYTES;
        found = text_equals(element, finder->element);
        if (finder->seen % LOOK_ELEMENTS != 0)
            continue;
        databases_count_step(call->databases);
        if (store_gives_way(call, store_work_of_passing(call, finder->seen - first)))
            break;
    }
    store_count_work(call, store_work_of_passing(call, finder->seen) - store_work_of_passing(call, first));
    store_count_bytes(call, bytes / COMPARED_PER_BYTE);
    return found;
}

static uint64_t magnitude(int64_t number)
{
    return number < 0 ? -(uint64_t)number : (uint64_t)number;
}

void store_linsert(struct store_call *call)
{
    enum end side;
    struct collection *list;
    if (!read_side(call, 1, "BEFORE", "AFTER", &side) || (list = open_list(call)) == NULL || !store_may_work(call, 0))
        return;
    size_t rank;
    if (!find_next(&(struct finder){call, list, call->arguments[2], LEFT, .seen_max = SIZE_MAX}, &rank)) {
        reply_put_integer(call->out, collection_is_empty(list) ? 0 : -1);
        return;
    }
    collection_splice(list, rank + (side == RIGHT), 0, &(struct item){.name = call->arguments[3]});
    if (store_save(call, call->arguments[0], list, "linsert"))
        reply_put_integer(call->out, (int64_t)collection_count(list));
}

void store_lrem(struct store_call *call)
{
    int64_t most;
    struct collection *list;
    if (!store_read_integer(call, call->arguments[1], &most) || (list = open_list(call)) == NULL ||
        !store_may_work(call, 0))
        return;
    struct finder finder = {call, store_open_copy(call, list), call->arguments[2], most < 0 ? RIGHT : LEFT,
                            .seen_max = SIZE_MAX};
    size_t removed = 0, rank;
    for (; (most == 0 || removed < magnitude(most)) && find_next(&finder, &rank); removed++) {
        if (!store_work_fits(call, removed))
            return;
        collection_splice(list, finder.from == LEFT ? rank - removed : rank, 1, NULL);
    }
    store_count_more(call, removed);
    if (removed > 0)
        store_keep(call, call->arguments[0], list, "lrem");
    reply_put_integer(call->out, (int64_t)removed);
}

struct lpos_options {
    int64_t rank, count, maxlen; /* count -1: not given */
};

static bool read_lpos_option(struct store_call *call, size_t i, struct lpos_options *options)
{
    if (i + 1 == call->count)
        return store_refuse(call, "syntax error");
    struct text option = call->arguments[i], value = call->arguments[i + 1];
    if (store_is_option(option, "COUNT"))
        return store_read_between(call, value, 0, INT64_MAX, "COUNT can't be negative", &options->count);
    if (store_is_option(option, "MAXLEN"))
        return store_read_between(call, value, 0, INT64_MAX, "MAXLEN can't be negative", &options->maxlen);
    if (!store_is_option(option, "RANK"))
        return store_refuse(call, "syntax error");
    return store_read_integer(call, value, &options->rank) &&
           (options->rank != 0 ||
            store_refuse(call, "RANK can't be zero: use 1 to start from the first match, 2 from "
                               "the second ... or use negative to start from the end of the list"));
}

void store_lpos(struct store_call *call)
{
    struct lpos_options options = {.rank = 1, .count = -1};
    for (size_t i = 2; i < call->count; i += 2)
        if (!read_lpos_option(call, i, &options))
            return;
    struct finder finder = {call, open_list(call), call->arguments[1], options.rank < 0 ? RIGHT : LEFT,
                            .seen_max = options.maxlen > 0 ? (size_t)options.maxlen : SIZE_MAX};
    if (finder.list == NULL || !store_may_work(call, 0))
        return;
    struct mailraft_buffer ranks = {.bytes = NULL};
    size_t wanted = options.count != 0 ? magnitude(options.count) : SIZE_MAX, found = 0, rank;
    for (size_t match = 1; found < wanted && ranks.size <= call->answer_bytes_max && find_next(&finder, &rank); match++)
        if (match >= magnitude(options.rank)) {
            reply_put_integer(&ranks, (int64_t)rank);
            found++;
        }
    store_count_more(call, found / RANKS_PER_WORK);
    if (options.count >= 0)
        reply_put_array(call->out, found);
    else if (found == 0)
        reply_put_null(call->out, call->resp3);
    mailraft_buffer_put(call->out, ranks.bytes, ranks.size);
    buffer_fini(&ranks);
}
