/* Tests the checker of mailraft verify against a server that is only a struct counter_value. */
#include "tool/verify/checker.h"

#include <stdlib.h>

#include "check.h"

static struct checker checker;
static struct counter_value stored;
static struct operation earlier;
static bool may_evict;

static struct operation execute(int64_t number)
{
    int64_t previous = stored.last;
    if (number != 0)
        stored =
            (struct counter_value){stored.count + 1, stored.copy + 1, stored.first ? stored.first : number, number};
    return (struct operation){.number = number, .outcome = OPERATION_OK, .value = stored, .previous = previous};
}

static enum violation judge(struct operation call)
{
    earlier = checker_begin(&checker);
    return checker_end(&checker, &call, &earlier, may_evict);
}

static void pass(int64_t number)
{
    cr_assert_eq(judge(execute(number)), VIOLATION_NONE);
}

static void fail(int64_t number, enum operation_outcome outcome)
{
    cr_assert_eq(judge((struct operation){.number = number, .outcome = outcome}), VIOLATION_NONE);
}

static enum violation finish(void)
{
    struct operation read = execute(0);
    return checker_finish(&checker, &read, &earlier, may_evict);
}

static void lose_the_second_write(int64_t first)
{
    pass(first);
    struct counter_value before = stored;
    pass(first + 1);
    stored = before;
}

Test(counter_checker, the_next_write_finds_a_loss_once)
{
    lose_the_second_write(1);
    cr_assert_eq(judge(execute(3)), VIOLATION_LOST);
    cr_assert_eq(earlier.number, 2);
    pass(4);
    cr_assert_eq(finish(), VIOLATION_NONE);
}

Test(counter_checker, the_final_read_finds_a_loss_even_if_keys_may_be_evicted)
{
    may_evict = true;
    lose_the_second_write(1);
    cr_assert_eq(judge(execute(0)), VIOLATION_STALE);
    cr_assert_eq(finish(), VIOLATION_LOST);
}

Test(counter_checker, a_late_write_does_not_hide_a_loss)
{
    fail(1, OPERATION_UNCERTAIN);
    lose_the_second_write(2);
    execute(1);
    cr_assert_eq(judge(execute(4)), VIOLATION_LOST);
}

Test(counter_checker, an_open_write_excuses_neither_a_repeated_nor_a_refused_one)
{
    fail(1, OPERATION_UNCERTAIN);
    pass(2);
    execute(2);
    cr_assert_eq(judge(execute(3)), VIOLATION_TWICE);
    fail(4, OPERATION_REFUSED);
    execute(4);
    cr_assert_eq(finish(), VIOLATION_TWICE);
}

Test(counter_checker, an_uncertain_write_may_run_late_but_only_once)
{
    fail(1, OPERATION_UNCERTAIN);
    pass(2);
    execute(1);
    pass(3);
    execute(1);
    cr_assert_eq(judge(execute(4)), VIOLATION_TWICE);
}

Test(counter_checker, a_read_must_not_fall_behind_an_earlier_read)
{
    pass(1);
    struct operation old = execute(0);
    fail(2, OPERATION_UNCERTAIN);
    execute(2);
    cr_assert_eq(judge(old), VIOLATION_NONE);
    pass(0);
    cr_assert_eq(judge(old), VIOLATION_STALE);
    cr_assert_eq(earlier.value.count, 2);
}

Test(counter_checker, a_read_must_not_exceed_the_writes_that_were_sent)
{
    pass(1);
    execute(2);
    pass(0);
    execute(2);
    cr_assert_eq(judge(execute(0)), VIOLATION_TWICE);
}

Test(counter_checker, half_a_transaction_is_found_once)
{
    pass(1);
    stored.copy--;
    cr_assert_eq(judge(execute(0)), VIOLATION_HALF);
    pass(2);
    stored.last = 3;
    cr_assert_eq(judge((struct operation){.number = 3, .is_partial = true}), VIOLATION_HALF);
    pass(4);
}

Test(counter_checker, a_missing_key_is_a_loss_unless_it_may_be_evicted)
{
    pass(1);
    stored = (struct counter_value){0};
    cr_assert_eq(finish(), VIOLATION_LOST);
    may_evict = true;
    cr_assert_eq(finish(), VIOLATION_UNPROVEN);
    cr_assert_eq(judge(execute(2)), VIOLATION_UNPROVEN);
    pass(3);
}

/* Takes the next step of a call: it begins, runs and ends. A write may get no answer, and run later or never. */
static void step(struct operation *call, struct operation *before, int *stage, int64_t *late, unsigned *seed)
{
    if (*stage == 0)
        *before = checker_begin(&checker);
    if (*stage == 1 && call->number != 0 && rand_r(seed) % 3 == 0) {
        call->outcome = OPERATION_UNCERTAIN;
        *late = call->number;
    } else if (*stage == 1) {
        *call = execute(call->number);
    }
    if (*stage == 2) {
        enum violation found = checker_end(&checker, call, before, may_evict);
        cr_assert(found == VIOLATION_NONE || (may_evict && found == VIOLATION_UNPROVEN));
        call->number += call->number != 0;
    }
    *stage = (*stage + 1) % 3;
}

Test(counter_checker, a_correct_server_passes_in_any_order_of_events)
{
    static int64_t late[4 * CHECKER_UNCERTAIN_MAX];
    struct operation calls[4] = {{.number = 1}}, before[4];
    int stages[4] = {0};
    unsigned seed = 1;
    for (int i = 0; i < 400000; i++) {
        int64_t *place = &late[rand_r(&seed) % (4 * CHECKER_UNCERTAIN_MAX)];
        int actor = rand_r(&seed) % 4;
        may_evict = i > 200000;
        if (may_evict && rand_r(&seed) % 100 == 0)
            stored = (struct counter_value){0};
        if (rand_r(&seed) % 10 == 0) {
            execute(*place);
            *place = 0;
        }
        step(&calls[actor], &before[actor], &stages[actor], place, &seed);
    }
    cr_assert_gt(checker.uncertain_count, CHECKER_UNCERTAIN_MAX);
}
