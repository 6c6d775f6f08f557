#include "data/tree.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"

#define ITEMS_MAX 4000
#define COPIES    4

/* A tree, and an array with the items that it must have. Their bytes lie in `noise`. */
struct model {
    struct tree tree;
    size_t count;
    struct item items[ITEMS_MAX];
};

static struct forest forest;
static struct tree tree;
static uint8_t noise[40000];
static unsigned seed;

static size_t draw(size_t below)
{
    return (size_t)rand_r(&seed) % below;
}

static void make(void)
{
    for (size_t i = 0; i < sizeof noise; i++)
        noise[i] = (uint8_t)draw(256);
}

static void clean(void)
{
    tree_drop(&forest, &tree);
    forest_sweep(&forest, SIZE_MAX);
    cr_assert_eq(forest.bytes, 0);
    cr_assert_eq(forest.dead_bytes, 0);
    forest_fini(&forest);
}

TestSuite(tree, .init = make, .fini = clean, .timeout = 300);

static struct text draw_text(void)
{
    size_t below = draw(200) == 0 ? sizeof noise / 2 : draw(10) == 0 ? 2 * TREE_LEAF_BYTES : draw(3) == 0 ? 1 : 40;
    const uint8_t *bytes = noise + draw(sizeof noise / 2);
    return (struct text){bytes, draw(below)};
}

/* Appends items with the orders 0, 2, 4 and so on. Four of them fill a leaf. */
static void fill(size_t count)
{
    for (size_t i = 0; i < count; i++)
        tree_splice(&forest, &tree, SIZE_MAX, 0, &(struct item){2 * i, .name = {noise, 100}});
}

static bool are_equal(struct item a, struct item b)
{
    return a.order == b.order && text_equals(a.name, b.name) && text_equals(a.value, b.value);
}

/* Also builds the tree anew, from items and from leaves. These trees have other shapes, but the same tally. */
static void check_model(const struct model *model)
{
    struct tree_reader reader = {.tree = &model->tree};
    struct tree of_items = {.root = NULL}, of_leaves = of_items;
    struct tally seen = {0};
    bool is_right = model->tree.tally.count == model->count;
    for (size_t i = model->count; i-- > 0;) {
        is_right &= are_equal(tree_at(&model->tree, i), model->items[i]);
        is_right &= are_equal(tree_read(&reader, i), model->items[i]);
        tree_splice(&forest, &of_items, 0, 0, &model->items[i]);
    }
    for (struct text leaf; (leaf = tree_next_leaf(&model->tree, &seen)).size > 0;) {
        is_right &= tree_is_leaf(leaf);
        tree_append_leaf(&forest, &of_leaves, leaf);
    }
    cr_assert(is_right);
    cr_assert_eq(tree_at(&model->tree, model->count).name.size, 0);
    cr_assert_arr_eq(&model->tree.tally, &seen, sizeof seen);
    cr_assert_arr_eq(&of_items.tally, &seen, sizeof seen);
    cr_assert_arr_eq(&of_leaves.tally, &seen, sizeof seen);
    cr_assert_leq(model->tree.height, 3);
    tree_drop(&forest, &of_items);
    tree_drop(&forest, &of_leaves);
}

static void splice_somewhere(struct model *model)
{
    size_t rank = draw(4) == 0 ? draw(2) * model->count : draw(model->count + 1);
    size_t count = draw(1000) == 0 ? draw(ITEMS_MAX) : draw(8) == 0 ? draw(4) : 0;
    size_t added = model->count < ITEMS_MAX && draw(8) != 0;
    struct item item = {.order = draw(3) * (UINT64_MAX / 2)};
    item.name = draw_text();
    item.value = draw_text();
    struct item given = item;
    if (rank < model->count && draw(10) == 0) { /* an item that is borrowed from the same tree */
        item = model->items[rank];
        given = tree_at(&model->tree, rank);
    }
    tree_splice(&forest, &model->tree, rank, count, added > 0 ? &given : NULL);
    count = count < model->count - rank ? count : model->count - rank;
    memmove(model->items + rank + added, model->items + rank + count, (model->count - rank - count) * sizeof item);
    if (added > 0)
        model->items[rank] = item;
    model->count = model->count + added - count;
}

static bool has_order(const void *order, const struct item *item)
{
    return item->order == *(const uint64_t *)order;
}

static void filter_somewhere(struct model *model)
{
    size_t rank = draw(model->count + 1), count = draw(model->count + 1), kept = rank;
    uint64_t order = draw(3) * (UINT64_MAX / 2);
    tree_remove_if(&forest, &model->tree, rank, count, has_order, &order);
    for (size_t i = rank; i < model->count; i++)
        if (i >= rank + count || model->items[i].order != order)
            model->items[kept++] = model->items[i];
    model->count = kept;
}

Test(tree, splices_change_a_tree_like_an_array_and_leave_its_copies_alone)
{
    static struct model models[COPIES];
    for (int round = 0; round < CHECK_MANY(80); round++) {
        struct model *changed = &models[draw(COPIES)], *copy = &models[draw(COPIES)];
        for (int i = 0; i < 500; i++)
            splice_somewhere(changed);
        filter_somewhere(changed);
        forest_sweep(&forest, draw(1000));
        check_model(copy);
        struct tree held = tree_hold(&changed->tree);
        tree_drop(&forest, &copy->tree);
        memmove(copy, changed, sizeof *copy);
        copy->tree = held;
    }
    for (size_t i = 0; i < COPIES; i++) {
        check_model(&models[i]);
        tree_drop(&forest, &models[i].tree);
    }
}

Test(tree, a_writer_has_the_effect_of_single_splices)
{
    fill(100);
    for (int round = 0; round < 50; round++) {
        struct tree spliced = tree_hold(&tree);
        size_t rank = draw(tree.tally.count + 1), count = draw(100);
        struct tree_writer writer = {&forest, &tree, .rank = rank};
        for (size_t i = 0; i < count; i++) {
            struct item item = {draw(2), draw_text(), draw_text()};
            tree_write(&writer, item);
            tree_splice(&forest, &spliced, rank + i, 0, &item);
        }
        tree_flush(&writer);
        cr_assert_eq(memcmp(&tree.tally, &spliced.tally, sizeof tree.tally), 0);
        tree_drop(&forest, &spliced);
    }
    for (struct tally seen = {0}; seen.count < tree.tally.count;)
        cr_assert(tree_is_leaf(tree_next_leaf(&tree, &seen)));
}

Test(tree, the_fingerprint_depends_on_the_sequence)
{
    fill(2);
    struct tally before = tree.tally;
    struct item first = tree_at(&tree, 0);
    tree_splice(&forest, &tree, 2, 0, &first);
    tree_splice(&forest, &tree, 0, 1, NULL);
    cr_assert_eq(tree.tally.bytes, before.bytes);
    cr_assert_neq(tree.tally.fingerprint, before.fingerprint);
}

Test(tree, sorted_items_are_found_by_order_and_name)
{
    fill(300);
    for (size_t order = 0, rank; order <= 599; order++)
        for (size_t size = 99; size <= 101; size++) {
            cr_assert_eq(tree_seek(&tree, order, (struct text){noise, size}, &rank), order % 2 == 0 && size == 100);
            cr_assert_eq(rank, order / 2 + (order % 2 == 1 || size > 100));
        }
}

Test(tree, names_of_one_order_are_sorted_wherever_they_begin_to_differ)
{
    static const uint8_t BYTES[] = {0, 0, 0, 1, 255};
    for (int i = 0; i < ITEMS_MAX; i++) {
        uint8_t name[12];
        for (size_t at = 0; at < sizeof name; at++)
            name[at] = BYTES[draw(sizeof BYTES)];
        tree_put(&forest, &tree, (struct item){1, {name, draw(sizeof name + 1)}, {noise, 100}});
    }
    for (size_t i = 0, rank; i < tree.tally.count; i++) {
        struct text name = tree_at(&tree, i).name;
        cr_assert(i == 0 || text_compare(tree_at(&tree, i - 1).name, name) < 0);
        cr_assert(tree_seek(&tree, 1, name, &rank));
        cr_assert_eq(rank, i);
    }
}

Test(tree, a_tree_that_is_thinned_out_becomes_low_and_small)
{
    fill(20000);
    cr_assert_leq(tree.height, 4);
    for (size_t rank = 1; rank <= 20; rank++)
        tree_splice(&forest, &tree, rank, 999, NULL);
    forest_sweep(&forest, SIZE_MAX);
    cr_assert_eq(tree_at(&tree, 19).order, 2 * 19000);
    cr_assert_leq(tree.height, 2);
    cr_assert_lt(forest.bytes, 2 * tree.tally.bytes);
}

Test(tree, a_change_copies_one_path_and_a_large_drop_frees_one_portion)
{
    fill(20000);
    size_t whole = forest.bytes, portion = 100 * TREE_LEAF_BYTES;
    struct tree copy = tree_hold(&tree);
    tree_splice(&forest, &copy, 10001, 1, NULL);
    cr_assert_lt(forest.bytes, whole + 10 * TREE_LEAF_BYTES);
    tree_drop(&forest, &copy);
    cr_assert_eq(forest.bytes, whole);
    tree_drop(&forest, &tree);
    cr_assert_gt(forest.bytes, whole - portion);
    while (forest.dead_bytes > 0) {
        size_t before = forest.bytes;
        forest_sweep(&forest, 50);
        cr_assert(forest.bytes < before && before - forest.bytes < portion);
    }
    cr_assert_eq(forest.bytes, 0);
}

Test(tree, junk_is_no_leaf_or_can_be_read)
{
    static const uint8_t EMPTY_ITEMS[TREE_LEAF_BYTES + 1];
    cr_assert(tree_is_leaf((struct text){EMPTY_ITEMS, TREE_LEAF_BYTES}));
    cr_assert_not(tree_is_leaf((struct text){EMPTY_ITEMS, TREE_LEAF_BYTES + 1}));
    cr_assert_not(tree_is_leaf((struct text){NULL, 0}));
    cr_assert_not(tree_is_leaf(text_from("\xfe\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff")));
    size_t accepted = 0;
    for (int i = 0; i < CHECK_MANY(20000); i++) {
        size_t size = 1 + draw(24);
        uint8_t *junk = malloc(size); /* so that a sanitizer sees a read behind its end */
        for (size_t at = 0; at < size; at++)
            junk[at] = (uint8_t)(draw(256) & (i % 2 == 0 ? 0x87 : 0x0f));
        if (tree_is_leaf((struct text){junk, size})) {
            tree_append_leaf(&forest, &tree, (struct text){junk, size});
            accepted += size;
        }
        free(junk);
    }
    cr_assert_gt(accepted, 0);
    cr_assert_eq(tree.tally.bytes, accepted);
}

Test(tree, an_item_has_a_short_head_only_for_a_whole_score_in_a_compact_forest)
{
    static const struct {
        double score;
        size_t name_size, head_size;
    } ITEMS[] = {{-INFINITY, 1, 9}, {-0x1p35, 1, 9},    {1 - 0x1p35, 1, 7}, {-1, 63, 3},
                 {0, 0, 3},         {0.5, 1, 9},        {1, 64, 10},        {127, 1, 3},
                 {128, 32, 4},      {0x1p35 - 1, 1, 7}, {0x1p35, 1, 9},     {1e300, 1, 9}};
    static const uint8_t NAME[64];
    const size_t count = sizeof ITEMS / sizeof *ITEMS;
    struct forest compact = {.is_compact = true}, plain = {.is_compact = false};
    struct tree brief = {.root = NULL}, usual = {.root = NULL};
    for (size_t i = 0; i < count; i++) {
        size_t at = i * 5 % count, brief_bytes = brief.tally.bytes, usual_bytes = usual.tally.bytes;
        struct item item = {.order = order_of_score(ITEMS[at].score), .name = {NAME, ITEMS[at].name_size}};
        tree_put_scored(&compact, &brief, item);
        tree_put_scored(&plain, &usual, item);
        cr_assert_eq(brief.tally.bytes - brief_bytes, ITEMS[at].head_size + item.name.size, "%zu", at);
        cr_assert_eq(usual.tally.bytes - usual_bytes, tree_item_bytes(item));
    }
    for (size_t i = 0; i < count; i++) {
        cr_assert_eq(tree_at(&brief, i).order, order_of_score(ITEMS[i].score));
        cr_assert_eq(tree_at(&brief, i).name.size, ITEMS[i].name_size);
    }
    tree_drop(&compact, &brief);
    tree_drop(&plain, &usual);
    cr_assert(tree_is_leaf((struct text){(const uint8_t *)"\203\0\5m", 4}));
    cr_assert_not(tree_is_leaf((struct text){(const uint8_t *)"\203\0\205", 3}));
}
