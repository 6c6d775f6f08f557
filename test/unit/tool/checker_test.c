/* Tests the checker of mailraft verify against a server that is only a struct counter_value. */
#include "tool/verify/checker.h"

#include <stdlib.h>
#include <string.h>

#include "check.h"

#define MARKS_MAX 100
#define LATE_MAX  4096

static struct checker checker;
static struct counter_value stored;
static struct operation earlier;
static bool may_evict;

static struct stored_mark {
    int64_t number, times;
} marks[MARKS_MAX], found_marks[MARKS_MAX]; /* in the key; as the last answer has shown them */
static size_t mark_count, found_count;

static void raise_mark(int64_t number)
{
    size_t i = 0;
    while (i < mark_count && marks[i].number != number)
        i++;
    cr_assert_lt(i, MARKS_MAX);
    marks[i] = (struct stored_mark){number, i < mark_count ? marks[i].times + 1 : 1};
    mark_count += i == mark_count;
}

static struct operation execute(int64_t number)
{
    int64_t previous = stored.last;
    if (stored.count == 0)
        mark_count = 0;
    if (number != 0) {
        stored =
            (struct counter_value){stored.count + 1, stored.copy + 1, stored.first ? stored.first : number, number};
        raise_mark(number);
    }
    return (struct operation){.number = number, .outcome = OPERATION_OK, .value = stored, .previous = previous};
}

/* Takes the marks out of the key, for a call that gets an answer. */
static void find_marks(void)
{
    memcpy(found_marks, marks, mark_count * sizeof *marks);
    found_count = mark_count;
    mark_count = 0;
}

static void see_marks(struct operation *call)
{
    for (size_t i = 0; i < found_count; i++)
        checker_see_mark(&checker, call, found_marks[i].number, found_marks[i].times);
}

static enum violation judge(struct operation call)
{
    earlier = checker_begin(&checker);
    if (call.number != 0 && call.outcome == OPERATION_OK) {
        find_marks();
        see_marks(&call);
    }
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
    find_marks();
    see_marks(&read);
    return checker_finish(&checker, &read, &earlier, may_evict);
}

static void clean_up(void)
{
    checker_fini(&checker);
}

TestSuite(counter_checker, .fini = clean_up);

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

Test(counter_checker, writes_that_never_ran_excuse_no_later_repetition)
{
    for (int64_t number = 1; number <= 3; number++)
        fail(number, OPERATION_UNCERTAIN);
    execute(3);
    pass(4);
    execute(3);
    cr_assert_eq(judge(execute(5)), VIOLATION_TWICE);
    execute(5);
    execute(2);
    cr_assert_eq(judge(execute(6)), VIOLATION_TWICE);
}

Test(counter_checker, a_loss_and_a_repetition_do_not_cancel_out)
{
    fail(1, OPERATION_UNCERTAIN);
    lose_the_second_write(2);
    execute(1);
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
        if (call->number != 0)
            find_marks();
    }
    if (*stage == 2) {
        if (call->number != 0 && call->outcome == OPERATION_OK)
            see_marks(call);
        enum violation found = checker_end(&checker, call, before, may_evict);
        cr_assert(found == VIOLATION_NONE || (may_evict && found == VIOLATION_UNPROVEN));
        call->number += call->number != 0;
    }
    *stage = (*stage + 1) % 3;
}

Test(counter_checker, a_correct_server_passes_in_any_order_of_events)
{
    static int64_t late[LATE_MAX];
    struct operation calls[4] = {{.number = 1}}, before[4];
    int stages[4] = {0};
    unsigned seed = 1;
    for (int i = 0; i < 400000; i++) {
        int64_t *place = &late[rand_r(&seed) % LATE_MAX];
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
    cr_assert_gt(checker.open.size / sizeof(int64_t), 1000);
}
