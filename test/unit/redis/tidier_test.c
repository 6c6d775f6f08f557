#include "check.h"

#include "redis/configuring/tidier.h"

Test(tidier, portions_take_a_quarter_of_the_time_on_a_fast_and_on_a_slow_machine)
{
    for (uint64_t key_us = 1; key_us <= 8; key_us *= 2) {
        uint64_t count = 0;
        for (int i = 0; i < 10; i++)
            count = tidier_portion(count, count * key_us, 8000);
        cr_assert_eq(count * key_us, 2000);
    }
}

Test(tidier, neither_quick_keys_nor_a_long_pause_lead_to_a_huge_portion)
{
    cr_assert_eq(tidier_portion(1000, 0, 8000), 2000);
    cr_assert_eq(tidier_portion(10000, 10000, UINT64_MAX), 10000);
}
