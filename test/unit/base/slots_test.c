#include "base/slots.h"

#include "check.h"

#define MANY 300 /* more than the table has room for at first */

struct item {
    int value;
    char letters[7]; /* an odd size, so that items need padding */
};

static struct slots slots;
static uint64_t numbers[MANY];

static void init(void)
{
    slots_init(&slots, sizeof(struct item));
}

static void fini(void)
{
    slots_fini(&slots);
}

TestSuite(slots, .init = init, .fini = fini, .timeout = 60);

static uint64_t add(int value)
{
    return slots_add(&slots, &(struct item){.value = value, .letters = "abcdef"});
}

static void add_many(void)
{
    for (int i = 0; i < MANY; i++)
        numbers[i] = add(i);
}

/* Uses each free slot once, except the one that was freed last. That one is the next to be used. */
static void pass_other_slots(void)
{
    for (uint32_t i = 1; i < slots.room - slots.count; i++)
        slots_remove(&slots, add(0));
}

static int value_of(uint64_t number)
{
    const struct item *item = slots_find(&slots, number);
    cr_assert_not_null(item);
    cr_assert_str_eq(item->letters, "abcdef");
    return item->value;
}

Test(slots, each_item_is_found_by_its_number)
{
    add_many();
    for (int i = 0; i < MANY; i++)
        cr_assert_eq(value_of(numbers[i]), i);
}

Test(slots, an_item_can_be_changed_in_its_slot)
{
    uint64_t number = add(1);
    ((struct item *)slots_find(&slots, number))->value = 2;
    cr_assert_eq(value_of(number), 2);
}

Test(slots, a_removed_item_is_not_found)
{
    add_many();
    for (int i = 0; i < MANY; i += 2)
        slots_remove(&slots, numbers[i]);
    for (int i = 0; i < MANY; i++)
        if (i % 2 == 0)
            cr_assert_null(slots_find(&slots, numbers[i]));
        else
            cr_assert_eq(value_of(numbers[i]), i);
}

Test(slots, a_slot_is_used_again_under_another_number)
{
    uint64_t first = add(1);
    slots_remove(&slots, first);
    pass_other_slots();
    uint64_t second = add(2);
    cr_assert_eq((uint32_t)first, (uint32_t)second);
    cr_assert_neq(first, second);
    cr_assert_null(slots_find(&slots, first));
    cr_assert_eq(value_of(second), 2);
}

Test(slots, slots_are_used_again_in_the_order_in_which_they_were_freed)
{
    add_many();
    while (slots.count < slots.room)
        add(0);
    for (int i = 0; i < MANY; i += 2)
        slots_remove(&slots, numbers[i]);
    for (int i = 0; i < MANY; i += 2)
        cr_assert_eq((uint32_t)add(i), (uint32_t)numbers[i]);
}

Test(slots, a_slot_without_unused_numbers_stays_empty)
{
    slots_remove(&slots, add(1));
    pass_other_slots();
    *(uint32_t *)slots.memory = UINT32_MAX; /* the generation of the first slot, as if it had been used that often */
    uint64_t last = add(2);
    cr_assert_eq(last, UINT64_C(0xffffffff00000001));
    cr_assert_eq(value_of(last), 2);
    slots_remove(&slots, last);
    for (int i = 0; i < MANY; i++)
        cr_assert_neq((uint32_t)add(3), (uint32_t)last);
    cr_assert_null(slots_find(&slots, last));
}

Test(slots, a_number_that_was_never_given_finds_nothing)
{
    cr_assert_null(slots_find(&slots, 0));
    cr_assert_null(slots_find(&slots, 1));
    uint64_t number = add(1);
    cr_assert_neq(number, 0);
    cr_assert_null(slots_find(&slots, 0));
    cr_assert_null(slots_find(&slots, number + 1));
    cr_assert_null(slots_find(&slots, number + (UINT64_C(1) << 32)));
    cr_assert_null(slots_find(&slots, UINT64_MAX));
}

Test(slots, a_walk_visits_each_item_once)
{
    uint64_t number = 0;
    cr_assert_null(slots_next(&slots, &number));
    add_many();
    for (int i = 0; i < MANY; i += 3)
        slots_remove(&slots, numbers[i]);
    bool visited[MANY] = {false};
    int count = 0;
    for (const struct item *item; (item = slots_next(&slots, &number)) != NULL; count++) {
        cr_assert_eq(number, numbers[item->value]);
        cr_assert_not(visited[item->value]);
        visited[item->value] = true;
    }
    cr_assert_eq(count, MANY - MANY / 3);
}

Test(slots, an_item_can_be_removed_during_the_walk)
{
    add_many();
    int count = 0;
    for (uint64_t number = 0; slots_next(&slots, &number) != NULL; count++)
        slots_remove(&slots, number);
    cr_assert_eq(count, MANY);
    uint64_t number = 0;
    cr_assert_null(slots_next(&slots, &number));
}
