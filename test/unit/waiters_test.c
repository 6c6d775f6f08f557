/* The simulator and cluster/blocking_test.c check what blocking commands promise. This file checks their limits. */
#include "store/waiters.h"

#include "base/buffer.h"
#include "check.h"
#include "unit/twin_stores.h"

/* Sends a blocking command. Its first argument is left free for the head. */
static void await(uint64_t sequence, enum store_op op, struct text *arguments, size_t count)
{
    uint64_t head[AWAIT_FIELD_COUNT] = {1, 1, sequence, op, 600000};
    arguments[0] = text_from_u64s(head, AWAIT_FIELD_COUNT);
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &bytes, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_AWAIT, arguments, count);
    twins_run(&bytes);
    buffer_fini(&bytes);
}

static void await_move(struct text target)
{
    await(1, STORE_BRPOPLPUSH, (struct text[]){{0}, text_from("q"), target, text_from("0")}, 4);
}

static void await_pop(uint64_t sequence, const char *count)
{
    struct text arguments[] = {
        {0}, text_from("0"), text_from("1"), text_from("q"), text_from("LEFT"), text_from("COUNT"), text_from(count)};
    await(sequence, STORE_BLMPOP, arguments, sizeof arguments / sizeof *arguments);
}

Test(waiters, a_command_that_has_waited_keeps_to_the_memory_limit)
{
    static const uint8_t name[10000];
    twins_open(1000000);
    twins.proposal.memory_bytes_max = 100000;
    await_move((struct text){name, sizeof name});
    cr_assert_eq(twins.answer.bytes[0], 'W');
    cr_assert_str_eq(twins_ask("setrange|a|39999|x\tsetrange|b|39999|x\trpush|q|job"), "*3 :40000 :40000 :1");
    await_move((struct text){name, sizeof name});
    cr_assert(text_equals((struct text){twins.answer.bytes, 5}, text_from("A-OOM")));
    cr_assert_str_eq(twins_ask("llen|q"), ":1");
    twins_close();
}

Test(waiters, a_pop_that_has_waited_takes_nothing_if_its_answer_would_be_too_large)
{
    twins_open(10000000);
    twins.proposal.memory_bytes_max = 32 * 1024 * 1024;
    await_pop(1, "20");
    cr_assert_eq(twins.answer.bytes[0], 'W');
    for (int i = 0; i < 20; i++)
        twins_ask("eval|redis.call('rpush', 'a', string.rep('x', 900000))|0");
    twins_ask("rename|a|q");
    await_pop(1, "20");
    struct text refusal = text_from("A-ERR the answer would be larger than 16777216 bytes; nothing was popped\r\n");
    cr_assert(text_equals((struct text){twins.answer.bytes, twins.answer.size}, refusal));
    cr_assert_str_eq(twins_ask("llen|q"), ":20");
    await_pop(2, "18");
    cr_assert_gt(twins.answer.size, 18 * 900000);
    cr_assert_str_eq(twins_ask("llen|q"), ":2");
    twins_close();
}
