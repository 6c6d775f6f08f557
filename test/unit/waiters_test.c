/* The simulator and cluster/blocking_test.c check what blocking commands promise. This file checks their limits. */
#include "store/waiters.h"

#include "base/buffer.h"
#include "check.h"
#include "unit/twin_stores.h"

static void await_move(struct text target)
{
    uint64_t head[AWAIT_FIELD_COUNT] = {1, 1, 1, STORE_BRPOPLPUSH, 600000};
    const struct text arguments[] = {text_from_u64s(head, AWAIT_FIELD_COUNT), text_from("q"), target, text_from("0")};
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &bytes, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_AWAIT, arguments, 4);
    twins_run(&bytes);
    buffer_fini(&bytes);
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
