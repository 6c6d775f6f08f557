#include "data/count.h"

#include <malloc.h>
#include <stdio.h>

#include "check.h"
#include "data/tidy.h"
#include "store/call.h"

TestSuite(count, .timeout = 120);

/* The numbers are the answers of 9e989cb7 to MEMORY USAGE. */
Test(count, the_first_formula_is_that_of_the_releases)
{
    cr_assert_eq(count_of_sizes(FORMULA_FIRST, 1, 0, false), 74);
    cr_assert_eq(count_of_sizes(FORMULA_FIRST, 8, 8, false), 74);
    cr_assert_eq(count_of_sizes(FORMULA_FIRST, 9, 8, false), 90);
    cr_assert_eq(count_of_sizes(FORMULA_FIRST, 1, 7, true), 122);
    cr_assert_eq(count_of_sizes(FORMULA_FIRST, 1, 8, true), 138);
    cr_assert_eq(count_of_sizes(FORMULA_FIRST, 16, 256, false), 330);
    cr_assert_eq(count_of_sizes(FORMULA_FIRST, 16, 70000, true), 73930);
}

Test(count, the_close_formula_counts_no_key_higher_than_the_first)
{
    bool is_lower = true;
    for (size_t name = 0; name < 300; name++)
        for (size_t value = 0; value < 3 * PIECE_BYTES; value += value < 300 ? 1 : 4099)
            for (int expires = 0; expires < 2; expires++)
                is_lower &= count_of_sizes(FORMULA_CLOSE, name, value, expires) <=
                            count_of_sizes(FORMULA_FIRST, name, value, expires);
    cr_assert(is_lower);
}

#if !defined(CHECK_LEAKS) && !defined(CHECK_PLAIN_RUNNER) /* a sanitizer has a malloc of its own */

#define KEYS 60000

static size_t allocated_bytes(void)
{
    struct mallinfo2 heap = mallinfo2();
    return heap.uordblks + heap.hblkhd;
}

/* Sets a key, or removes it if the value has no bytes. */
static void set(struct keyspace *keyspace, size_t number, struct text value, int64_t expiry_ms)
{
    char name[20];
    snprintf(name, sizeof name, "key:%07zu", number);
    if (value.bytes == NULL)
        keyspace_remove(keyspace, text_from(name));
    else
        keyspace_set_expiry(keyspace, keyspace_put(keyspace, text_from(name), value, false, 1), expiry_ms, 1);
}

/* The count includes the gaps between allocations, but not the room that tables keep after removals. */
static void assert_close(const struct keyspace *keyspace, size_t empty_bytes)
{
    size_t real = allocated_bytes() - empty_bytes, counted = keyspace_bytes(keyspace);
    cr_assert(real <= counted * 110 / 100 && counted <= real * 115 / 100, "%zu bytes are counted as %zu", real,
              counted);
}

/* A hidden keyspace remembers no removals, which would take memory that is not counted. */
Test(count, the_close_formula_follows_the_real_memory_while_keys_come_and_go, IS_SLOW)
{
    static const uint8_t VALUE[200];
    uint64_t state = 1;
    for (size_t round = 0; round < 9; round++) {
        struct databases *databases = databases_new();
        struct keyspace *keyspace = databases_at(databases, KEYSPACE_LOADED);
        databases_set_secret(databases, (const uint8_t *)"sixteen letters");
        struct text value = {VALUE, (size_t[]){8, 30, sizeof VALUE}[round / 3]};
        size_t empty_bytes = allocated_bytes();
        for (size_t i = 0; i < KEYS; i++) {
            int64_t expiries_ms[] = {KEY_STAYS, 1 + (int64_t)i / 100, 1 + (int64_t)(store_next_random(&state) >> 30)};
            set(keyspace, i, value, expiries_ms[round % 3]);
            if (i % (KEYS / 10) == KEYS / 10 - 1)
                assert_close(keyspace, empty_bytes);
        }
        for (size_t i = 0; i < KEYS * 3 / 4; i++)
            set(keyspace, i * 7919 % KEYS, (struct text){NULL, 0}, 0);
        assert_close(keyspace, empty_bytes);
        databases_free(databases);
    }
}

#endif
