#include "data/use_table.h"

#include "check.h"
#include "store/call.h"

#define KEYS UINT64_C(100000)

static struct use_table table;

static void empty(void)
{
    use_table_fit(&table, 0);
}

TestSuite(use_table, .fini = empty);

static uint64_t hash_of(uint64_t key)
{
    return store_next_random(&key);
}

/* Each key's number is also its time. */
static void put(uint64_t first, uint64_t count, bool is_ghost)
{
    for (uint64_t key = first; key < first + count; key++)
        use_table_put(&table, hash_of(key), (struct use){key, 1, is_ghost});
}

static uint64_t count_known(uint64_t first, uint64_t count)
{
    uint64_t known = 0;
    for (uint64_t key = first; key < first + count; key++)
        known += use_table_get(&table, hash_of(key)).time == key;
    return known;
}

Test(use_table, a_use_is_known_until_it_is_removed)
{
    cr_assert_eq(count_known(1, 1), 0);
    put(1, 2, false);
    use_table_remove(&table, hash_of(1));
    cr_assert_eq(count_known(1, 1), 0);
    cr_assert_eq(count_known(2, 1), 1);
}

Test(use_table, times_stay_whole_where_the_bits_of_a_slot_wrap_around)
{
    uint64_t first = (UINT64_C(3) << 35) - 50;
    put(first, 100, false);
    cr_assert_eq(count_known(first, 100), 100);
}

Test(use_table, a_table_that_grows_and_shrinks_keeps_the_newest_uses)
{
    for (uint64_t key = 1; key <= KEYS; key++) {
        use_table_fit(&table, key);
        put(key, 1, false);
    }
    cr_assert_gt(count_known(1, KEYS), KEYS * 8 / 10);
    cr_assert_gt(count_known(KEYS / 2, KEYS / 2), KEYS / 2 * 99 / 100);
    use_table_fit(&table, KEYS / 5);
    put(KEYS, KEYS / 10, false);
    cr_assert_lt(count_known(1, KEYS / 2), KEYS / 20);
    cr_assert_gt(count_known(KEYS - 1000, 1000), 980);
}

Test(use_table, ghosts_displace_only_older_ghosts)
{
    use_table_fit(&table, KEYS);
    put(1, KEYS / 2, false);
    put(KEYS, 4 * KEYS, true);
    cr_assert_gt(count_known(1, KEYS / 2), KEYS / 2 * 99 / 100);
    cr_assert_gt(count_known(5 * KEYS - 1000, 1000), 980);
    cr_assert_lt(count_known(KEYS, 1000), 10);
}

Test(use_table, a_count_halves_with_16_evictions_per_key)
{
    use_table_fit(&table, 1000);
    use_table_put(&table, hash_of(0), (struct use){1, 12, false});
    put(1, 16000, true);
    cr_assert_eq(use_table_get(&table, hash_of(0)).count, 6);
}
