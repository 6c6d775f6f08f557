/* sort.c - SORT and SORT_RO.
 *
 * Order:     all nodes sort alike. ALPHA compares bytes, whatever the locale is, and ties keep their order.
 * Limits:    a pattern can name one large value for each element. So all bytes count as work (store_may_work), which
 *            bounds both time and memory. */
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "store/feature.h"
#include "store/types/hashes.h"

#define WORK_PER_SORTED  4
#define WORK_PER_LOOK_UP 2
#define BYTES_PER_WORK   16

struct element {
    struct text text;
    size_t rank;
    double score;                  /* with ALPHA: 1 if the element has a weight, otherwise 0 */
    size_t weight_at, weight_size; /* with ALPHA: its place in sort.values */
};

struct sort {
    struct store_call *call;
    bool descends, is_alpha, keeps_order;
    int64_t offset, limit;
    const struct text *target; /* of STORE, or NULL */
    struct text by, *gets;     /* patterns */
    size_t get_count;

    const struct collection *source;
    struct element *elements;      /* all of them, sorted; NULL: the source's order counts */
    struct collection *stored;     /* the list for the target, or NULL */
    struct mailraft_buffer name;   /* of the key that was looked up last */
    struct mailraft_buffer values; /* look_up() appends to this */
};

static const struct text ITSELF = {(const uint8_t *)"#", 1}; /* the pattern that stands for the element */

/* ---- Patterns ---- */

/* Returns where a sign first occurs from an offset on, or the size of the pattern. */
static size_t find_sign(struct text pattern, size_t from, const char *sign)
{
    const uint8_t *at =
        from < pattern.size ? memmem(pattern.bytes + from, pattern.size - from, sign, strlen(sign)) : NULL;
    return at != NULL ? (size_t)(at - pattern.bytes) : pattern.size;
}

static void append(struct sort *sort, struct text value)
{
    store_count_work(sort->call, value.size / BYTES_PER_WORK);
    mailraft_buffer_put(&sort->values, value.bytes, value.size);
}

static bool append_string(struct sort *sort, const struct key *key)
{
    if (key == NULL || key_type(key) != TYPE_STRING)
        return false;
    for (size_t began = sort->values.size; sort->values.size - began < key_value_size(key);)
        append(sort, key_value_at(key, sort->values.size - began));
    return true;
}

static bool append_field(struct sort *sort, const struct key *key, struct text field)
{
    struct collection hash = databases_collection(sort->call->databases, TYPE_HASH, key);
    size_t rank;
    bool found = collection_find(&hash, field, &rank) && !store_field_is_gone(sort->call, &hash, field);
    if (found)
        append(sort, tree_at(&hash.items, rank).value);
    collection_clear(&hash);
    return found;
}

/* Appends the value that a pattern such as "user:*->age" names for an element. Returns false if there is none. */
static bool look_up(struct sort *sort, struct text pattern, struct text element)
{
    if (text_equals(pattern, ITSELF)) {
        append(sort, element);
        return true;
    }
    store_count_work(sort->call, (pattern.size + element.size) / BYTES_PER_WORK);
    size_t star = find_sign(pattern, 0, "*"), arrow = find_sign(pattern, star, "->"), field = arrow + strlen("->");
    if (star == pattern.size)
        return false;
    bool has_field = field < pattern.size;
    buffer_clear(&sort->name);
    mailraft_buffer_put(&sort->name, pattern.bytes, star);
    mailraft_buffer_put(&sort->name, element.bytes, element.size);
    mailraft_buffer_put(&sort->name, pattern.bytes + star + 1, (has_field ? arrow : pattern.size) - star - 1);
    const struct key *key = keyspace_find(sort->call->keyspace, (struct text){sort->name.bytes, sort->name.size});
    return has_field ? append_field(sort, key, (struct text){pattern.bytes + field, pattern.size - field})
                     : append_string(sort, key);
}

/* ---- Arguments ---- */

/* Reads the option at *i, and moves *i to its last word. */
static bool read_option(struct sort *sort, size_t *i)
{
    struct store_call *call = sort->call;
    struct text option = call->arguments[*i];
    size_t left = call->count - *i - 1;
    if (store_is_option(option, "ASC") || store_is_option(option, "DESC")) {
        sort->descends = store_is_option(option, "DESC");
    } else if (store_is_option(option, "ALPHA")) {
        sort->is_alpha = true;
    } else if (left >= 2 && store_is_option(option, "LIMIT")) {
        *i += 2;
        return store_read_integer(call, call->arguments[*i - 1], &sort->offset) &&
               store_read_integer(call, call->arguments[*i], &sort->limit);
    } else if (left >= 1 && store_is_option(option, "BY")) {
        sort->by = call->arguments[++*i];
        sort->keeps_order |= find_sign(sort->by, 0, "*") == sort->by.size;
    } else if (left >= 1 && store_is_option(option, "GET")) {
        sort->gets[sort->get_count++] = call->arguments[++*i];
    } else if (left >= 1 && store_is_option(option, "STORE") && call->op == STORE_SORT) {
        sort->target = &call->arguments[++*i];
    } else {
        return store_refuse(call, "syntax error");
    }
    return true;
}

static bool read_options(struct sort *sort)
{
    for (size_t i = 1; i < sort->call->count; i++)
        if (!read_option(sort, &i))
            return false;
    if (sort->get_count == 0)
        sort->gets[sort->get_count++] = ITSELF;
    return true;
}

/* Opens the collection to sort. A set has no order to keep: Redis never reverses it, and sorts it for a key or a
 * script. */
static bool open_source(struct sort *sort)
{
    struct text name = sort->call->arguments[0];
    const struct key *key = keyspace_peek(sort->call->keyspace, name);
    enum value_type type = key != NULL ? key_type(key) : TYPE_LIST;
    if (type == TYPE_SET && sort->keeps_order) {
        bool is_for_script = sort->call->is_scripted && sort->call->feature_level >= FEATURE_ANSWERS;
        sort->keeps_order = sort->target == NULL && !is_for_script;
        sort->descends &= !sort->keeps_order;
        sort->is_alpha = true;
        sort->by = ITSELF;
    }
    sort->source = store_open(sort->call, name, type == TYPE_SET || type == TYPE_ZSET ? type : TYPE_LIST);
    return sort->source != NULL;
}

/* ---- Sorting ---- */

/* Parses sort->values as one number, and clears it. An empty text is 0. ERANGE counts only for 0 and infinity, because
 * machines disagree about it for other tiny numbers. */
static bool take_score(struct sort *sort, double *score)
{
    char *end;
    mailraft_buffer_put(&sort->values, "", 1);
    errno = 0;
    *score = strtod((const char *)sort->values.bytes, &end);
    if (*end != '\0' || isnan(*score) || (errno == ERANGE && (*score == 0 || isinf(*score))))
        return store_refuse(sort->call, "One or more scores can't be converted into double");
    buffer_clear(&sort->values);
    return true;
}

static bool weigh(struct sort *sort, struct element *element)
{
    element->weight_at = sort->values.size;
    element->score = look_up(sort, sort->by, element->text) ? 1 : 0;
    element->weight_size = sort->values.size - element->weight_at;
    return sort->is_alpha || take_score(sort, &element->score);
}

/* Returns the text that decides between equal scores. */
static struct text text_of(const struct sort *sort, const struct element *element)
{
    if (!sort->is_alpha)
        return element->text;
    return (struct text){element->weight_size > 0 ? sort->values.bytes + element->weight_at : NULL,
                         element->weight_size};
}

static int compare(const void *left, const void *right, void *context)
{
    const struct sort *sort = context;
    const struct element *a = left, *b = right;
    databases_count_step(sort->call->databases);
    int order = a->score < b->score ? -1 : a->score > b->score ? 1 : text_compare(text_of(sort, a), text_of(sort, b));
    if (order == 0)
        return (a->rank > b->rank) - (a->rank < b->rank);
    return (order < 0) == sort->descends ? 1 : -1;
}

static bool sort_elements(struct sort *sort)
{
    size_t count = collection_count(sort->source);
    if (sort->keeps_order || count == 0)
        return true;
    store_count_work(sort->call, count * WORK_PER_SORTED);
    if (!store_may_work(sort->call, 0))
        return false;
    sort->elements = memory_new(count * sizeof *sort->elements);
    struct tree_reader reader = {.tree = &sort->source->items};
    for (size_t i = 0; i < count; i++) {
        sort->elements[i] = (struct element){.text = tree_read(&reader, i).name, .rank = i};
        if (!store_may_work(sort->call, 0) || !weigh(sort, &sort->elements[i]))
            return false;
    }
    qsort_r(sort->elements, count, sizeof *sort->elements, compare, sort);
    return true;
}

/* ---- The result ---- */

/* Adds a value to the answer, or to the list that will be stored. */
static bool emit(struct sort *sort, struct text pattern, struct text element)
{
    if (!store_may_work(sort->call, WORK_PER_LOOK_UP))
        return false;
    buffer_clear(&sort->values);
    bool found = look_up(sort, pattern, element);
    struct text value = {sort->values.bytes, sort->values.size};
    if (sort->target != NULL) {
        collection_splice(sort->stored, SIZE_MAX, 0, &(struct item){.name = value});
        return store_may_change(sort->call, store_growth(sort->call, *sort->target, sort->stored));
    }
    if (found)
        store_put_bulk(sort->call, value);
    else
        reply_put_null(sort->call->out, sort->call->resp3);
    return true;
}

/* Emits the values of all elements within the limit. It goes on if the answer is too large, because all nodes must
 * count the same work. */
static bool emit_all(struct sort *sort)
{
    struct tree_reader reader = {.tree = &sort->source->items};
    size_t first, count = store_range(sort->source, sort->offset > 0 ? sort->offset : 0, -1, &first);
    if (sort->limit >= 0 && (size_t)sort->limit < count)
        count = (size_t)sort->limit;
    if (sort->target == NULL)
        reply_put_array(sort->call->out, count * sort->get_count);
    for (size_t i = first; i < first + count; i++) {
        size_t rank = sort->descends ? collection_count(sort->source) - 1 - i : i;
        struct text element = sort->elements != NULL ? sort->elements[i].text : tree_read(&reader, rank).name;
        for (size_t j = 0; j < sort->get_count; j++)
            if (!emit(sort, sort->gets[j], element))
                return false;
    }
    return true;
}

static void put_result(struct sort *sort)
{
    struct store_call *call = sort->call;
    size_t began = call->out->size;
    if (sort->target != NULL) {
        sort->stored = store_open_new(call, TYPE_LIST);
        if (emit_all(sort))
            store_put_stored(call, *sort->target, sort->stored, "sortstore");
    } else if (!emit_all(sort)) {
        call->out->size = began;
        store_may_work(call, 0); /* puts its error again, in place of the unfinished array */
    }
}

void store_sort(struct store_call *call)
{
    struct sort sort = {call, .limit = -1, .by = ITSELF, .gets = memory_new(call->count * sizeof(struct text))};
    if (read_options(&sort) && open_source(&sort) && sort_elements(&sort))
        put_result(&sort);
    memory_free(sort.gets);
    memory_free(sort.elements);
    buffer_fini(&sort.name);
    buffer_fini(&sort.values);
}
