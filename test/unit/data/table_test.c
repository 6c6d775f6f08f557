#include "data/table.h"

#include <stdlib.h>

#include "check.h"
#include "store/call.h"

#define COUNT 20000

static struct table table;
static uint64_t hashes[COUNT]; /* sorted; the value of each is its address */
static bool is_in[COUNT];

static int compare(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* Draws hashes. Some lie on both sides of the borders between pages, and at both ends. */
static void draw_hashes(void)
{
    for (uint64_t i = 0, state = 1; i < COUNT; i++)
        hashes[i] = i < 1024 ? (i / 4 << 56) + i % 4 - 2 : store_next_random(&state);
    qsort(hashes, COUNT, sizeof *hashes, compare);
}

TestSuite(table, .init = draw_hashes, .timeout = 120);

static void set(size_t i, bool wanted)
{
    if (wanted && !is_in[i])
        table_add(&table, hashes[i], &hashes[i]);
    else if (!wanted && is_in[i])
        table_remove(&table, hashes[i]);
    is_in[i] = wanted;
}

static const void *value_at(void **address)
{
    return address != NULL ? *address : NULL;
}

static void check_all(void)
{
    const uint64_t *next = NULL;
    bool is_right = true;
    for (size_t i = COUNT; i-- > 0;) {
        uint64_t after = hashes[i], from = hashes[i];
        void **found = table_find(&table, hashes[i]);
        is_right &= is_in[i] ? found != NULL && *found == &hashes[i] : found == NULL;
        is_right &= value_at(table_next(&table, &after)) == next && (next == NULL || after == *next);
        next = is_in[i] ? &hashes[i] : next;
        is_right &= value_at(table_first(&table, &from)) == next && (next == NULL || from == *next);
    }
    for (size_t first = 0; first < COUNT; first += COUNT / 3) {
        struct table_reader reader = {.table = &table, .least = hashes[first]};
        uint64_t hash;
        for (size_t i = first; i < COUNT; i++)
            is_right &= !is_in[i] || (value_at(table_read(&reader, &hash)) == &hashes[i] && hash == hashes[i]);
        is_right &= table_read(&reader, &hash) == NULL;
    }
    cr_assert(is_right);
}

Test(table, finds_and_orders_its_hashes_while_it_grows_and_shrinks)
{
    static const uint64_t PER_MILLE[] = {1000, 500, 100, 1, 900, 10, 0, 2, 700, 0};
    uint64_t state = 2;
    for (size_t round = 0; round < sizeof PER_MILLE / sizeof *PER_MILLE; round++) {
        size_t step = round % 3 == 0 ? 1 : 7919; /* in order, as from a snapshot, or scattered */
        for (size_t i = 0; i < COUNT; i++) {
            set(i * step % COUNT, store_next_random(&state) % 1000 < PER_MILLE[round]);
            if ((i + 1) % (COUNT / 2) == 0)
                check_all();
        }
        cr_assert_leq(table.depth, PER_MILLE[round] <= 1 ? 0 : PER_MILLE[round] <= 10 ? 7 : 10);
    }
    cr_assert_null(table.directory);
}

Test(table, is_empty_after_it_was_cleared)
{
    table_clear(&table);
    for (size_t i = 0; i < COUNT; i++)
        set(i, true);
    table_clear(&table);
    cr_assert_null(table.directory);
    cr_assert_null(table_find(&table, hashes[0]));
}

Test(table, a_draw_meets_each_hash_once_in_a_page_of_any_size)
{
    uint64_t drawn[64], state = 1;
    for (size_t count = 1; count <= 56; count++) {
        set(count * 300, true);
        for (int i = 0; i < 200; i++) {
            cr_assert_eq(table_draw(&table, store_next_random(&state), drawn, 64), count);
            qsort(drawn, count, sizeof *drawn, compare);
            for (size_t k = 0; k < count; k++)
                cr_assert_eq(drawn[k], hashes[(k + 1) * 300]);
        }
    }
    table_clear(&table);
}
