/* The simulator and cluster/blocking_test.c check what blocking commands promise. This file checks their limits,
 * their leases, and the readers of streams. */
#include "store/waiting/waiters.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "store/waiting/channels.h"
#include "store/feature.h"
#include "store/waiting/leases.h"
#include "unit/lib/twin_stores.h"

#define SECOND 1000000

static const char *user; /* with which run_op() stamps its requests; NULL: none */

static const char *run_op(enum store_op op, const struct text *arguments, size_t count)
{
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &bytes, 0);
    store_request_ops(&request);
    store_request_op(&request, op, arguments, count);
    if (user != NULL)
        store_request_stamp(&bytes, (struct user_stamp){text_from(user), twins.index});
    twins_run(&bytes);
    buffer_fini(&bytes);
    return twins_answer();
}

/* Sends a blocking command. Its first argument is left free for the head. */
static void await(uint64_t sequence, enum store_op op, struct text *arguments, size_t count)
{
    uint64_t head[AWAIT_FIELD_COUNT] = {1, 1, sequence, op, 600000};
    arguments[0] = text_from_u64s(head, AWAIT_FIELD_COUNT);
    run_op(STORE_AWAIT, arguments, count);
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

/* ---- Readers ---- */

#define FROM_NOW "BLOCK 0 STREAMS s $"
#define ENTRY(n) " *2 $3 " #n "-0 *2 $1 f $1 v"
#define FIRST    "A*1 *2 $1 s *1" ENTRY(1)

/* Sends or repeats a blocking command of a waiter of process 1. The words have spaces between them. */
static const char *ask(uint64_t number, uint64_t sequence, enum store_op op, const char *words)
{
    uint64_t head[AWAIT_FIELD_COUNT] = {1, number, sequence, op, 600000};
    struct text arguments[16] = {text_from_u64s(head, AWAIT_FIELD_COUNT)};
    size_t count = 1;
    for (; *words != '\0'; words += strspn(words, " ")) {
        arguments[count] = (struct text){(const uint8_t *)words, strcspn(words, " ")};
        words += arguments[count++].size;
    }
    return run_op(STORE_AWAIT, arguments, count);
}

static const char *xread(uint64_t number, const char *words)
{
    return ask(number, 1, STORE_XREAD, words);
}

static void send_receipt(uint64_t number)
{
    uint64_t process = 1, receipt[RECEIPT_FIELD_COUNT] = {number, 1, true};
    run_op(STORE_ATTEND, (struct text[]){text_from_u64s(&process, 1), text_from_u64s(receipt, RECEIPT_FIELD_COUNT)}, 2);
}

Test(waiters, a_reader_gets_an_entry_whatever_becomes_of_the_stream)
{
    static const char *const LATER[] = {"del|s", "xdel|s|1-0", "xadd|s|maxlen|1|2-0|f|v", "set|s|x", "flushall"};
    for (size_t i = 0; i < sizeof LATER / sizeof *LATER; i++) {
        twins_open(SECOND);
        cr_assert_str_eq(xread(1, FROM_NOW), "W");
        twins_ask("xadd|s|1-0|f|v");
        twins_ask(LATER[i]);
        cr_assert_str_eq(xread(1, FROM_NOW), FIRST, "%s", LATER[i]);
        cr_assert_str_eq(xread(1, FROM_NOW), FIRST, "%s, repeated", LATER[i]);
        twins_close();
    }
}

Test(waiters, a_reader_of_level_4_reads_the_stream_only_when_its_node_asks_again)
{
    twins_open(SECOND);
    twins.proposal.feature_level = FEATURE_TYPES;
    xread(1, FROM_NOW);
    twins_ask("xadd|s|1-0|f|v");
    twins_ask("del|s");
    cr_assert_str_eq(xread(1, FROM_NOW), "W");
    twins.proposal.feature_level = FEATURE_ANSWERS;
    twins_ask("xadd|s|1-0|f|v");
    twins_ask("del|s");
    cr_assert_str_eq(xread(1, FROM_NOW), FIRST);
    twins_close();
}

Test(waiters, a_reader_goes_on_waiting_until_an_entry_of_the_log_leaves_something_for_it)
{
    static const char *const NOTHING[] = {"xadd|s|2-0|f|v\tdel|s", "xadd|s|1-0|f|v", "del|s\trpush|s|x", "flushall"};
    static const char WORDS[] = "BLOCK 0 STREAMS s t 1 $";
    twins_open(SECOND);
    xread(1, WORDS);
    for (size_t i = 0; i < sizeof NOTHING / sizeof *NOTHING; i++) {
        twins_ask(NOTHING[i]);
        cr_assert_str_eq(xread(1, WORDS), "W", "%s", NOTHING[i]);
    }
    twins_ask("xadd|t|1-0|f|v\txadd|s|2-0|f|v"); /* as in Redis, only the first key counts */
    cr_assert_str_eq(xread(1, WORDS), "A*1 *2 $1 t *1" ENTRY(1));
    twins_close();
}

#define CALL(Words) "eval|return redis.call(unpack(ARGV))|0|" Words
#define TRY(...)    twins_try((const char *const[]){__VA_ARGS__, NULL})

Test(waiters, a_reader_is_served_between_a_script_that_brings_its_stream_and_one_that_deletes_it)
{
    static const char *const BRINGS[] = {CALL("xadd|s|1-0|f|v"),
                                         CALL("rename|t|s"),
                                         CALL("renamenx|t|s"),
                                         CALL("copy|t|s"),
                                         "eval|redis.call('select', 1) redis.call('move', 's', 0)|0",
                                         "eval|redis.call('select', 1) redis.call('copy', 's', 's', 'db', 0)|0"};
    for (size_t i = 0; i < sizeof BRINGS / sizeof *BRINGS; i++) {
        twins_open(SECOND);
        twins_ask("xadd|t|1-0|f|v\tcopy|t|s|db|1");
        xread(1, FROM_NOW);
        cr_assert_null(strstr(TRY(BRINGS[i], CALL("del|s")), "postponed"));
        cr_assert(twins_apply_effects());
        cr_assert_str_eq(xread(1, FROM_NOW), FIRST, "%s", BRINGS[i]);
        twins_close();
    }
}

Test(waiters, a_reader_that_comes_between_a_trial_and_its_effects_misses_no_entry)
{
    twins_open(SECOND);
    twins_ask("set|secret|1");
    cr_assert_str_eq(TRY(CALL("xadd|s|1-0|f|v"), CALL("xadd|s|2-0|f|v"), CALL("del|s")), "$3 1-0 $3 2-0 :1");
    cr_assert_str_eq(xread(1, FROM_NOW), "W");
    cr_assert_str_eq(xread(2, "BLOCK 0 STREAMS s 1-0"), "W");
    cr_assert(twins_apply_effects());
    cr_assert_str_eq(xread(1, FROM_NOW), FIRST);
    cr_assert_str_eq(xread(2, "BLOCK 0 STREAMS s 1-0"), "A*1 *2 $1 s *1" ENTRY(2));
    twins_close();
}

Test(waiters, are_served_between_the_scripts_of_a_trial)
{
    twins_open(SECOND);
    twins_ask("xgroup|create|s|g|$|mkstream");
    cr_assert_str_eq(ask(1, 1, STORE_BRPOPLPUSH, "q r 0"), "W");
    cr_assert_str_eq(ask(2, 1, STORE_BLPOP, "r 0"), "W");
    cr_assert_str_eq(ask(3, 1, STORE_XREADGROUP, "GROUP g c BLOCK 0 STREAMS s >"), "W");
    cr_assert_str_eq(TRY(CALL("rpush|q|job"), CALL("exists|q|r"), CALL("xadd|s|1-0|f|v"), CALL("xack|s|g|1-0")),
                     ":1 :0 $3 1-0 :1");
    cr_assert(twins_apply_effects());
    cr_assert_str_eq(ask(1, 1, STORE_BRPOPLPUSH, "q r 0"), "A$3 job");
    cr_assert_str_eq(ask(2, 1, STORE_BLPOP, "r 0"), "A*2 $1 r $3 job");
    cr_assert_str_eq(ask(3, 1, STORE_XREADGROUP, "GROUP g c BLOCK 0 STREAMS s >"), FIRST);
    cr_assert_str_eq(twins_ask("exists|q|r\txack|s|g|1-0"), "*2 :0 :0");
    twins_close();
}

Test(waiters, one_that_comes_too_late_for_a_trial_is_served_behind_it)
{
    twins_open(SECOND);
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, "q 0"), "W");
    cr_assert_str_eq(TRY(CALL("rpush|q|a|b|c"), CALL("lpop|q")), ":3 $1 b");
    cr_assert_str_eq(ask(2, 1, STORE_BLPOP, "q 0"), "W");
    cr_assert(twins_apply_effects());
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, "q 0"), "A*2 $1 q $1 a");
    cr_assert_str_eq(ask(2, 1, STORE_BLPOP, "q 0"), "A*2 $1 q $1 c");
    twins_close();
}

Test(waiters, a_trial_ends_before_a_waiter_for_which_there_is_no_room)
{
    twins_open(SECOND);
    twins_ask("xgroup|create|s|g|$|mkstream\txgroup|create|t|g|$|mkstream\trpush|jobs|job");
    twins_ask("eval|for i = 1, 1000 do redis.call('xadd', 't', '*', 'f', 'v') end|0");
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes + 20000;
    cr_assert_str_eq(ask(1, 1, STORE_XREADGROUP, "GROUP g c BLOCK 0 STREAMS s >"), "W");
    cr_assert_str_eq(ask(2, 1, STORE_BLPOP, "q 0"), "W");
    cr_assert_str_eq(TRY(CALL("rename|t|s"), CALL("exists|x")), "+OK postponed");
    cr_assert(twins_apply_effects());
    cr_assert_eq(strncmp(ask(1, 1, STORE_XREADGROUP, "GROUP g c BLOCK 0 STREAMS s >"), "A-OOM", 5), 0);
    twins.proposal.memory_bytes_max = 1000;
    cr_assert_str_eq(TRY(CALL("rename|jobs|q"), CALL("lpop|q")), "+OK postponed");
    cr_assert(twins_apply_effects());
    cr_assert_str_eq(ask(2, 1, STORE_BLPOP, "q 0"), "A*2 $1 q $3 job");
    twins_close();
}

Test(waiters, a_trial_does_not_hold_if_a_waiter_that_it_has_served_is_gone)
{
    twins_open(SECOND);
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, "q 0"), "W");
    cr_assert_str_eq(TRY(CALL("rpush|q|job"), CALL("llen|q")), ":1 :0");
    send_receipt(1);
    cr_assert_not(twins_apply_effects());
    cr_assert_str_eq(twins_ask("llen|q"), ":0");
    twins_close();
}

/* ---- Long lines ---- */

#define WORKERS 30

/* Sends or repeats the XREADGROUP of worker 1, 2 and so on. Their groups g1, g2 and g0 take turns. */
static const char *work(int number)
{
    char words[80];
    snprintf(words, sizeof words, "GROUP g%d c%d COUNT 1 BLOCK 0 STREAMS s >", number % 3, number);
    return ask((uint64_t)number, 1, STORE_XREADGROUP, words);
}

static void make_groups(void)
{
    twins_ask("xgroup|create|s|g0|$|mkstream\txgroup|create|s|g1|$\txgroup|create|s|g2|$\txgroup|create|s|idle|$");
}

static void start_workers(int first, int last)
{
    for (int number = first; number <= last; number++)
        cr_assert_str_eq(work(number), "W");
}

/* Checks that the first workers of each group have got the entries 1-0, 2-0 and so on, and that the others wait. */
static void check_workers(int entries)
{
    for (int number = 1; number <= WORKERS; number++) {
        char answer[80];
        snprintf(answer, sizeof answer, "A*1 *2 $1 s *1 *2 $3 %d-0 *2 $1 f $1 v", (number + 2) / 3);
        cr_assert_str_eq(work(number), number <= 3 * entries ? answer : "W", "worker %d", number);
    }
}

Test(waiters, each_group_of_a_long_line_is_served_in_order_whatever_the_level_was_when_its_workers_came)
{
    for (int old = 0; old <= WORKERS; old += 5) {
        twins_open(SECOND);
        twins.proposal.feature_level = FEATURE_TYPES;
        make_groups();
        start_workers(1, old);
        twins.proposal.feature_level = FEATURE_ANSWERS;
        start_workers(old + 1, WORKERS);
        twins_ask("xadd|s|1-0|f|v\txadd|s|2-0|f|v");
        check_workers(2);
        cr_assert_str_eq(TRY(CALL("xadd|s|3-0|f|v"), CALL("xack|s|g2|3-0"), CALL("xadd|s|4-0|f|v")),
                         "$3 3-0 :1 $3 4-0");
        cr_assert(twins_apply_effects());
        check_workers(4);
        twins_close();
    }
}

Test(waiters, all_workers_of_a_long_line_learn_that_their_group_or_stream_is_gone)
{
    twins_open(SECOND);
    make_groups();
    start_workers(1, WORKERS);
    twins_ask("xgroup|destroy|s|g0");
    for (int number = 1; number <= WORKERS; number++)
        cr_assert(text_begins(text_from(work(number)), number % 3 == 0 ? "A-NOGROUP" : "W"));
    twins_ask("del|s");
    for (int number = 1; number <= WORKERS; number++)
        cr_assert(text_begins(text_from(work(number)), "A-NOGROUP"));
    twins_close();
}

Test(waiters, a_reader_in_a_long_line_gets_the_first_entry_behind_the_lowest_of_its_ids)
{
    twins_open(SECOND);
    make_groups();
    start_workers(1, WORKERS);
    cr_assert_str_eq(xread(101, "BLOCK 0 STREAMS s 1-0"), "W");
    cr_assert_str_eq(xread(102, "BLOCK 0 STREAMS t s s s 7 8 0 9"), "W");
    cr_assert_str_eq(xread(103, FROM_NOW), "W");
    twins_ask("xadd|s|1-0|f|v");
    twins_ask("xadd|s|maxlen|1|2-0|f|v");
    twins_ask("del|s");
    cr_assert_str_eq(xread(101, "BLOCK 0 STREAMS s 1-0"), "A*1 *2 $1 s *1" ENTRY(2));
    cr_assert_str_eq(xread(102, "BLOCK 0 STREAMS t s s s 7 8 0 9"), FIRST);
    cr_assert_str_eq(xread(103, FROM_NOW), FIRST);
    twins_close();
}

/* All versions must count the same memory for entries of this level. */
Test(waiters, a_long_line_of_level_4_has_no_index)
{
    twins_open(SECOND);
    twins.proposal.feature_level = FEATURE_TYPES;
    make_groups();
    start_workers(1, WORKERS);
    twins_ask("xadd|s|1-0|f|v");
    cr_assert_eq(twins.standing.memory_bytes, 21112);
    twins_close();
}

Test(waiters, readers_of_one_excerpt_get_their_own_parts)
{
    static const char *const WORDS[] = {"COUNT 1 BLOCK 0 STREAMS s 2", "COUNT 2 BLOCK 0 STREAMS s 1",
                                        "BLOCK 0 STREAMS s 3"};
    twins_open(SECOND);
    for (size_t i = 0; i < 3; i++)
        xread(i, WORDS[i]);
    twins_ask("xadd|s|1-0|f|v\txadd|s|2-0|f|v\txadd|s|3-0|f|v\txadd|s|4-0|f|v\txadd|s|5-0|f|v");
    twins_ask("del|s");
    cr_assert_str_eq(xread(0, WORDS[0]), "A*1 *2 $1 s *1" ENTRY(3));
    send_receipt(0);
    cr_assert_str_eq(xread(1, WORDS[1]), "A*1 *2 $1 s *2" ENTRY(2) ENTRY(3));
    send_receipt(1);
    cr_assert_str_eq(xread(2, WORDS[2]), "A*1 *2 $1 s *2" ENTRY(4) ENTRY(5));
    twins_close();
}

Test(waiters, an_excerpt_keeps_the_shapes_of_its_entries)
{
    twins_open(SECOND);
    for (int i = 0; i < 20; i++)
        twins_ask("xadd|s|0-*|f|v");
    twins_ask("xgroup|create|s|g|0");
    xread(0, FROM_NOW);
    xread(1, FROM_NOW);
    twins_ask("xadd|s|1-0|f|v");
    twins_ask("del|s");
    for (uint64_t number = 0; number < 2; number++) {
        cr_assert_str_eq(xread(number, FROM_NOW), "A*1 *2 $1 s *1" ENTRY(1));
        send_receipt(number);
    }
    twins_close();
}

#define LARGE 900000

static void add_large_entry(void)
{
    static const uint8_t VALUE[LARGE];
    run_op(STORE_XADD, (struct text[]){text_from("s"), text_from("*"), text_from("f"), {VALUE, sizeof VALUE}}, 4);
}

Test(waiters, a_large_entry_is_kept_once_and_only_until_its_last_reader_has_it)
{
    twins_open(SECOND);
    for (uint64_t number = 0; number < 100; number++)
        xread(number, FROM_NOW);
    add_large_entry();
    twins_ask("del|s");
    for (uint64_t number = 0; number < 100; number++) {
        xread(number, FROM_NOW);
        cr_assert_gt(twins.answer.size, (size_t)LARGE);
        cr_assert_lt(twins.standing.memory_bytes, (size_t)2 * LARGE);
        if (number % 2 == 0)
            send_receipt(number);
        else
            ask(number, 2, STORE_XREAD, FROM_NOW);
    }
    cr_assert_lt(twins.standing.memory_bytes, (size_t)LARGE);
    twins_close();
}

Test(waiters, excerpts_leave_room_for_waiters_and_do_not_stay_for_a_dead_node)
{
    twins_open(SECOND);
    for (uint64_t number = 0; number < 100; number++) {
        cr_assert_str_eq(xread(number, FROM_NOW), "W");
        add_large_entry();
        twins_ask("del|s");
    }
    cr_assert_lt(twins.standing.memory_bytes, twins.proposal.memory_bytes_max / 4);
    twins_pass_time(60 * SECOND);
    cr_assert_lt(twins.standing.memory_bytes, (size_t)LARGE);
    twins_close();
}

Test(waiters, a_read_that_did_not_wait_can_be_repeated_although_its_answer_has_no_room)
{
    twins_open(SECOND);
    twins.proposal.memory_bytes_max = 3 * LARGE;
    add_large_entry();
    for (int i = 0; i < 2; i++) {
        xread(1, "BLOCK 0 STREAMS s 0");
        cr_assert_gt(twins.answer.size, (size_t)LARGE);
    }
    send_receipt(1);
    cr_assert_str_eq(xread(1, FROM_NOW), "-ERR the command has ended already");
    twins_close();
}

/* ---- Answers that cannot be given back ---- */

#define MOVE       "q q 0"
#define READ_GROUP "GROUP g c BLOCK 0 STREAMS s >"

/* Opens stores in which one large value fits twice, but not into the waiters' memory. */
static void open_tight(uint32_t level)
{
    twins_open(SECOND);
    twins.proposal.feature_level = level;
    twins.proposal.memory_bytes_max = 5 * LARGE / 2;
}

static void push_large_element(void)
{
    static const uint8_t VALUE[LARGE];
    run_op(STORE_RPUSH, (struct text[]){text_from("q"), {VALUE, sizeof VALUE}}, 2);
}

Test(waiters, the_answer_of_a_move_is_kept_although_the_waiters_have_no_room)
{
    for (uint32_t level = FEATURE_TYPES; level <= FEATURE_ANSWERS; level++) {
        open_tight(level);
        push_large_element();
        ask(1, 1, STORE_BRPOPLPUSH, MOVE);
        cr_assert_gt(twins.answer.size, (size_t)LARGE);
        bool is_lost = strncmp(ask(1, 1, STORE_BRPOPLPUSH, MOVE), "A-UNCERTAIN", 11) == 0;
        cr_assert_eq(is_lost, level < FEATURE_ANSWERS);
        cr_assert_eq(twins.answer.size > LARGE, !is_lost);
        twins_close();
    }
}

Test(waiters, a_command_is_refused_before_its_effect_if_there_is_no_room_at_all_for_its_answer)
{
    open_tight(FEATURE_ANSWERS);
    twins_ask("xgroup|create|s|g|0|mkstream\txadd|s|1-0|f|v\trpush|small|job");
    push_large_element();
    for (uint64_t number = 1; number <= 2; number++) {
        ask(number, 1, STORE_BRPOPLPUSH, MOVE);
        cr_assert_gt(twins.answer.size, (size_t)LARGE);
    }
    static const char REFUSAL[] = "A-OOM blocked clients take too much memory";
    cr_assert_str_eq(ask(3, 1, STORE_BRPOPLPUSH, MOVE), REFUSAL);
    cr_assert_str_eq(ask(4, 1, STORE_XREADGROUP, READ_GROUP), REFUSAL);
    cr_assert_str_eq(ask(5, 1, STORE_BLPOP, "small 0"), "A*2 $5 small $3 job");
    send_receipt(1);
    cr_assert_str_eq(ask(4, 2, STORE_XREADGROUP, READ_GROUP), FIRST);
    twins_close();
}

static const char *peek(uint64_t number, uint64_t sequence)
{
    struct text head = text_from_u64s((uint64_t[AWAIT_FIELD_COUNT]){1, number, sequence}, AWAIT_FIELD_COUNT);
    run_op(STORE_PEEK, &head, 1);
    if (twins.answer.size == 1)
        mailraft_buffer_put(&twins.answer, "\r\n", 2); /* for twins_answer() */
    return twins_answer();
}

/* Checks the leases after a while. Returns the argument of the STORE_END_LEASE that is due; its bytes are NULL if none
 * is. It is valid until the next call. */
static struct text check_after(int64_t us, uint64_t term)
{
    static uint8_t lease[LEASE_FIELD_COUNT * sizeof(uint64_t)];
    const size_t head_bytes = 1 + sizeof(uint64_t);
    struct mailraft_buffer query = {.bytes = NULL}, answer = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &query, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_CHECK_LEASES, (struct text[]){text_from_u64s(&term, 1)}, 1);
    twins.leader.read(twins.leader.context, query.bytes, query.size, twins.proposal.time_us += us, &answer);
    struct text due = {answer.bytes[0] == 'E' ? lease : NULL, answer.size - head_bytes};
    memcpy(lease, answer.bytes + head_bytes, due.size);
    buffer_fini(&query);
    buffer_fini(&answer);
    return due;
}

/* Returns the number of the first check that finds something due, or 0 if none of a hundred does. */
static int checks_until_due(int64_t between_us, uint64_t term)
{
    for (int i = 1; i <= 100; i++)
        if (check_after(between_us, term).bytes != NULL)
            return i;
    return 0;
}

Test(waiters, a_peek_shows_the_outcome_once_the_lease_has_ended)
{
    twins_open(SECOND);
    ask(1, 1, STORE_BRPOPLPUSH, "q taken 0");
    ask(2, 1, STORE_BLPOP, "q 0");
    ask(3, 1, STORE_BLPOP, "other 0");
    twins_ask("rpush|q|first|second");
    for (uint64_t number = 1; number <= 3; number++)
        cr_assert_str_eq(peek(number, 1), "W");
    checks_until_due(LEASE_CHECK_US, 1);
    run_op(STORE_END_LEASE, (struct text[]){check_after(0, 1)}, 1);
    cr_assert_str_eq(peek(1, 1), "A$6 second");
    cr_assert_str_eq(peek(1, 2), "N");
    for (uint64_t number = 2; number <= 4; number++)
        cr_assert_str_eq(peek(number, 1), "N");
    cr_assert_str_eq(twins_ask("lrange|q|0|-1"), "*1 $5 first");
    twins_close();
}

Test(waiters, a_waiter_needs_no_arguments_to_go_on)
{
    twins_open(SECOND);
    ask(1, 1, STORE_BLPOP, "q 0");
    xread(2, FROM_NOW);
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, ""), "W");
    twins_ask("rpush|q|job\txadd|s|1-0|f|v");
    for (int i = 0; i < 2; i++) {
        cr_assert_str_eq(ask(1, 1, STORE_BLPOP, ""), "A*2 $1 q $3 job");
        cr_assert_str_eq(xread(2, ""), FIRST);
    }
    twins_close();
}

/* ---- Leases ---- */

/* Registers one subscriber of channel c for process 1. serial 0: only renews that. */
static const char *subscribe(uint64_t serial)
{
    uint64_t head[REGISTER_FIELD_COUNT] = {1, serial, serial > 0}, row[] = {SUBSCRIPTION_CHANNEL, 1};
    struct text arguments[] = {text_from_u64s(head, REGISTER_FIELD_COUNT), text_from("c"), text_from_u64s(row, 2)};
    return run_op(STORE_REGISTER, arguments, serial > 0 ? 3 : 1);
}

/* Returns whether a subscriber and a waiter still count after some entries with this much time before each. */
static bool leases_last(uint32_t level, int entries, int64_t between_us)
{
    twins_open(SECOND);
    twins.proposal.feature_level = level;
    subscribe(1);
    ask(1, 1, STORE_BLPOP, "q 0");
    for (int i = 0; i < entries; i++)
        twins_pass_time(between_us);
    bool is_counted = strcmp(twins_ask("publish|c|x"), ":1") == 0;
    twins_ask("rpush|q|job");
    cr_assert_str_eq(twins_ask("llen|q"), is_counted ? ":0" : ":1");
    twins_close();
    return is_counted;
}

Test(waiters, a_pause_in_the_log_hardly_counts_against_leases)
{
    cr_assert(leases_last(FEATURE_ANSWERS, 3, 60 * SECOND));
    cr_assert_not(leases_last(FEATURE_ANSWERS, 8, 60 * SECOND));
    cr_assert_not(leases_last(FEATURE_ANSWERS, 2, SECOND + SECOND / 10)); /* an idle leader */
    cr_assert_not(leases_last(FEATURE_TYPES, 1, 3 * SECOND));
}

Test(waiters, a_script_right_behind_a_pause_counts_subscribers)
{
    twins_open(SECOND);
    twins.proposal.feature_level = FEATURE_ANSWERS;
    subscribe(1);
    twins.proposal.time_us += 3 * SECOND;
    cr_assert_str_eq(twins_ask("eval|return redis.call('publish', 'c', 'x')|0"), ":1");
    cr_assert_str_eq(twins_ask("publish|c|x"), ":1");
    twins_close();
}

Test(waiters, a_reminder_renews_subscribers_and_leaves_the_serial_number)
{
    twins_open(SECOND);
    twins.proposal.feature_level = FEATURE_ANSWERS;
    cr_assert_str_eq(subscribe(0), ":0");
    subscribe(2);
    for (int i = 0; i < 3; i++) {
        twins_pass_time(SECOND);
        cr_assert_str_eq(subscribe(0), ":1");
    }
    cr_assert_str_eq(twins_ask("publish|c|x"), ":1");
    cr_assert_str_eq(subscribe(2), ":0");
    cr_assert_str_eq(subscribe(3), ":1");
    twins.proposal.feature_level = FEATURE_TYPES;
    cr_assert_str_eq(subscribe(0), ":0");
    twins_close();
}

Test(waiters, a_renewal_needs_no_entry_and_a_pause_between_checks_hardly_counts)
{
    twins_open(SECOND);
    subscribe(1);
    check_after(0, 1);
    uint64_t index = twins.index;
    for (int i = 0; i < 10; i++) {
        cr_assert_null(check_after(LEASE_CHECK_US, 1).bytes);
        cr_assert_str_eq(subscribe(0), "+RENEWED");
    }
    cr_assert_eq(twins.index, index);
    cr_assert_eq(twins.standing.deadline_us, MAILRAFT_NO_DEADLINE);
    cr_assert_eq(checks_until_due(LEASE_CHECK_US, 1), 4);
    cr_assert_eq(checks_until_due(LEASE_CHECK_US, 2), 5, "the first check of a term begins a full period");
    subscribe(0);
    cr_assert_eq(checks_until_due(60 * SECOND, 2), 8);
    twins_close();
}

Test(waiters, a_lease_stays_if_its_node_registers_between_the_check_and_the_end)
{
    twins_open(SECOND);
    subscribe(1);
    checks_until_due(LEASE_CHECK_US, 1);
    struct text lease = check_after(0, 1);
    subscribe(2);
    cr_assert_str_eq(run_op(STORE_END_LEASE, &lease, 1), ":0");
    cr_assert_eq(checks_until_due(LEASE_CHECK_US, 1), 4);
    lease = check_after(0, 1);
    cr_assert_str_eq(run_op(STORE_END_LEASE, &lease, 1), ":1");
    cr_assert_str_eq(twins_ask("publish|c|x"), ":0");
    cr_assert_eq(checks_until_due(LEASE_CHECK_US, 1), 0);
    twins_close();
}

Test(waiters, the_writes_of_other_clients_neither_renew_a_lease_nor_put_off_its_end)
{
    twins_open(SECOND);
    ask(1, 1, STORE_BLPOP, "q 0");
    xread(2, "BLOCK 0 STREAMS early $");
    xread(3, "BLOCK 0 STREAMS late $");
    twins_ask("rpush|q|job");
    check_after(0, 1);
    for (int i = 0; i < 3; i++)
        cr_assert_null(check_after(LEASE_CHECK_US, 1).bytes);
    twins_ask("xadd|early|1-0|f|v");
    struct text lease = check_after(LEASE_CHECK_US, 1);
    cr_assert_not_null(lease.bytes, "serving a reader renews the lease of its node");
    twins_ask("xadd|late|1-0|f|v");
    cr_assert_str_eq(run_op(STORE_END_LEASE, &lease, 1), ":1", "serving a reader puts off the end of a lease");
    cr_assert_str_eq(twins_ask("llen|q"), ":1");
    twins_close();
}

Test(waiters, a_lease_stays_if_a_lapsed_waiter_returns_between_the_check_and_the_end)
{
    twins_open(SECOND);
    ask(1, 1, STORE_BLPOP, "q 0");
    checks_until_due(LEASE_CHECK_US, 1);
    cr_assert_str_eq(run_op(STORE_END_LEASE, (struct text[]){check_after(0, 1)}, 1), ":1");
    ask(2, 1, STORE_BLPOP, "q 0");
    checks_until_due(LEASE_CHECK_US, 1);
    struct text lease = check_after(0, 1);
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, "q 0"), "W");
    cr_assert_str_eq(run_op(STORE_END_LEASE, &lease, 1), ":0");
    cr_assert_eq(checks_until_due(LEASE_CHECK_US, 1), 4);
    twins_close();
}

Test(waiters, a_lease_whose_end_a_trial_has_only_assumed_is_still_due)
{
    twins_open(SECOND);
    subscribe(1);
    checks_until_due(LEASE_CHECK_US, 1);
    struct mailraft_buffer bytes = {.bytes = NULL}, end = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &bytes, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_END_LEASE, (struct text[]){check_after(0, 1)}, 1);
    struct mailraft_proposal proposal = twins.proposal;
    proposal.request = bytes.bytes;
    proposal.size = bytes.size;
    cr_assert(twins.leader.prepare(twins.leader.context, &proposal, &end));
    twins.assumed = &end;
    cr_assert_str_eq(twins_try((const char *[]){"eval|return redis.call('publish', 'c', 'x')|0", NULL}), ":0");
    twins.assumed = NULL;
    cr_assert_str_eq(twins_ask("publish|c|x"), ":1");
    cr_assert_not_null(check_after(0, 1).bytes, "the table has lost a lease that the data still hold");
    buffer_fini(&bytes);
    buffer_fini(&end);
    twins_close();
}

Test(waiters, a_waiter_that_has_ended_asks_for_one_entry_when_it_is_due)
{
    twins_open(SECOND);
    ask(1, 1, STORE_BLPOP, "q 0");
    send_receipt(1);
    cr_assert_eq(twins.standing.deadline_us, MAILRAFT_NO_DEADLINE);
    size_t bytes = twins.standing.memory_bytes;
    cr_assert_eq(checks_until_due(LEASE_CHECK_US, 1), 20);
    run_op(STORE_END_LEASE, &(struct text){NULL, 0}, 1);
    cr_assert_lt(twins.standing.memory_bytes, bytes);
    cr_assert_eq(checks_until_due(LEASE_CHECK_US, 1), 0);
    twins_close();
}

/* ---- Users ---- */

static void change_user(const char *name, const char *rule)
{
    user = "default";
    const struct text arguments[] = {text_from(""), text_from(name), text_from("~*"), text_from(rule)};
    cr_assert_str_eq(run_op(STORE_CHANGE_USER, arguments, 4), "+OK");
}

static const char *move_as(const char *name, uint64_t sequence)
{
    user = name;
    return ask(1, sequence, STORE_BRPOPLPUSH, "q taken 0");
}

/* Pushes a job, and returns whether a waiter has taken it. */
static bool is_job_taken(void)
{
    user = "default";
    run_op(STORE_RPUSH, (struct text[]){text_from("q"), text_from("job")}, 2);
    return strcmp(run_op(STORE_LLEN, (struct text[]){text_from("q")}, 1), ":0") == 0;
}

Test(waiters, a_waiter_of_level_6_is_served_at_level_7_but_must_ask_again_after_a_change_of_any_user)
{
    for (int changes = 0; changes <= 1; changes++) {
        twins_open(SECOND);
        twins.proposal.feature_level = FEATURE_USERS;
        change_user("bob", "+@all");
        cr_assert_str_eq(move_as("bob", 1), "W");
        twins.proposal.feature_level = FEATURE_OWNERS;
        if (changes)
            change_user("default", "-get");
        cr_assert_eq(is_job_taken(), !changes);
        cr_assert_str_eq(move_as("bob", 1), "A$3 job");
        twins_close();
    }
}

Test(waiters, a_change_of_a_user_ends_no_waiter_at_level_6)
{
    twins_open(SECOND);
    twins.proposal.feature_level = FEATURE_USERS;
    change_user("bob", "+@all");
    cr_assert_str_eq(move_as("bob", 1), "W");
    change_user("bob", "-@all");
    cr_assert(is_job_taken());
    twins_close();
}

Test(waiters, a_waiter_from_before_the_first_user_belongs_to_the_default_user)
{
    twins_open(SECOND);
    cr_assert_str_eq(move_as(NULL, 1), "W");
    change_user("default", "-@blocking");
    cr_assert_not(is_job_taken());
    twins_close();
}

Test(waiters, a_late_request_of_an_earlier_command_does_not_change_the_user)
{
    twins_open(SECOND);
    change_user("bob", "+@all");
    cr_assert_str_eq(move_as("bob", 2), "W");
    cr_assert_str_eq(move_as("default", 1), "-ERR the command has ended already");
    change_user("bob", "-@all");
    cr_assert_not(is_job_taken());
    twins_close();
}

/* ---- redeliver-pops ---- */

static const char *declare(const char *patterns)
{
    return run_op(STORE_DECLARE_REDELIVERY, (struct text[]){text_from(patterns)}, 1);
}

Test(waiters, a_repeated_pop_gets_its_first_answer_after_the_element_has_returned_to_a_full_store)
{
    uint64_t lease[LEASE_FIELD_COUNT] = {KEYSPACE_WAITERS, 1, UINT64_MAX};
    twins_open(SECOND);
    declare(" other  q* ");
    twins_ask("rpush|q|a|b");
    twins.proposal.memory_bytes_max = 1;
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, "q 0"), "U*2 $1 q $1 a");
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, "q 0"), "U*2 $1 q $1 a");
    cr_assert_str_eq(run_op(STORE_END_LEASE, (struct text[]){text_from_u64s(lease, LEASE_FIELD_COUNT)}, 1), ":1");
    cr_assert_str_eq(ask(1, 1, STORE_BLPOP, "q 0"), "A*2 $1 q $1 a");
    send_receipt(1);
    cr_assert_str_eq(twins_ask("lrange|q|0|-1"), "*2 $1 a $1 b");
    twins_close();
}

Test(waiters, only_a_changed_config_replaces_the_patterns_of_config_set)
{
    struct text none = text_from("");
    twins_open(SECOND);
    cr_assert_str_eq(declare("a"), ":1");
    cr_assert_str_eq(run_op(STORE_SET_REDELIVERY, (struct text[]){text_from("b"), none, none, none}, 4), "+OK");
    cr_assert_str_eq(declare("a"), ":0");
    cr_assert_str_eq(declare(""), ":1");
    cr_assert_str_eq(declare("a\nb"), "-ERR syntax error");
    twins_close();
}

Test(waiters, the_default_covers_only_the_pops_of_sidekiq_rq_and_celery)
{
    static const struct {
        enum store_op op;
        const char *key, *words;
        char state;
    } POPS[] = {{STORE_BRPOP, "queue:default", "queue:default 2", 'U'},
                {STORE_BRPOP, "shop:queue:mail", "shop:queue:mail 2", 'U'},
                {STORE_BLPOP, "shop-rq:queue:a", "shop-rq:queue:a 2", 'U'},
                {STORE_BRPOP, "mail",
                 "mail mail\x06\x16"
                 "3 1",
                 'U'},
                {STORE_BRPOP,
                 "mail\x06\x16"
                 "9",
                 "other mail mail\x06\x16"
                 "9 1",
                 'U'},
                {STORE_BRPOP, "other",
                 "other mail mail\x06\x16"
                 "9 1",
                 'A'},
                {STORE_BRPOP, "mail", "mail mail\x06\x16x 1", 'A'},
                {STORE_BRPOP,
                 "1\x06\x16"
                 "3",
                 "1\x06\x16"
                 "3 1",
                 'A'},
                {STORE_BRPOP, "myqueue:a", "myqueue:a 2", 'A'},
                {STORE_BLPOP, "queue:tokens", "queue:tokens 2", 'A'},
                {STORE_BLMOVE, "rq:queue:a", "rq:queue:a taken LEFT RIGHT 2", 'A'}};
    for (uint32_t level = FEATURE_SAFE_JOBS - 1; level <= FEATURE_SAFE_JOBS; level++) {
        twins_open(SECOND);
        twins.proposal.feature_level = level;
        for (size_t i = 0; i < sizeof POPS / sizeof *POPS; i++) {
            run_op(STORE_RPUSH, (struct text[]){text_from(POPS[i].key), text_from("job")}, 2);
            char state = ask(1 + i, 1, POPS[i].op, POPS[i].words)[0];
            cr_expect_eq(state, level < FEATURE_SAFE_JOBS ? 'A' : POPS[i].state, "pop %zu", i);
        }
        twins_close();
    }
}

/* ---- Elements that a node has not delivered ---- */

#define MINUTE (60 * (int64_t)SECOND)

static void report_undelivered(uint64_t number)
{
    struct text arguments[] = {text_from_u64s(&(uint64_t){1}, 1), text_from_u64s((uint64_t[]){number, 1, false}, 3)};
    cr_assert_str_eq(run_op(STORE_ATTEND, arguments, 2), "+OK");
}

Test(waiters, an_undelivered_element_returns_within_a_day)
{
    twins_open(SECOND);
    twins_ask("rpush|q|a|b");
    ask(1, 1, STORE_BLPOP, "q 0");
    ask(2, 1, STORE_BLPOP, "q 0");
    twins_pass_time((24 * 60 - 1) * MINUTE);
    report_undelivered(1);
    twins_pass_time(2 * MINUTE);
    report_undelivered(2);
    cr_assert_str_eq(twins_ask("lrange|q|0|-1"), "*1 $1 a");
    twins_close();
}

Test(waiters, the_oldest_undelivered_element_gives_way_to_a_new_waiter_after_ten_minutes)
{
    twins_open(SECOND);
    twins_ask("eval|for _, c in ipairs{'a', 'b', 'c'} do redis.call('rpush', 'q', c:rep(10000)) end|0");
    for (uint64_t number = 1; number <= 3; number++) {
        ask(number, 1, STORE_BLPOP, "q 0");
        twins_pass_time(SECOND);
    }
    twins.proposal.memory_bytes_max = 4 * 55000;
    cr_assert_str_eq(ask(4, 1, STORE_BLPOP, "empty 0"), "A-OOM blocked clients take too much memory");
    twins_pass_time(11 * MINUTE);
    cr_assert_eq(ask(5, 1, STORE_BLPOP, "empty 0")[0], 'W');
    for (uint64_t number = 1; number <= 3; number++)
        report_undelivered(number);
    cr_assert_str_eq(twins_ask("eval|return redis.call('rpop', 'q'):sub(1, 1)|0\tllen|q"), "*2 $1 b :1");
    twins_close();
}

Test(waiters, a_deletion_cancels_the_put_backs_of_its_keys_from_level_11_on)
{
    static const struct {
        const char *command;
        bool cancels;
    } CASES[] = {{"del|q", true},
                 {"unlink|other|q", true},
                 {"flushdb", true},
                 {"flushall", true},
                 {"eval|return redis.call('del', 'q')|0", true},
                 {"eval|return redis.call('del', 'q', 'other')|0", true},
                 {"eval|return redis.call('del', 'other', 'q')|0", true},
                 {"eval|redis.call('del', 'q') error({err = 'no', rollback = true})|0", false},
                 {"eval|redis.call('select', 1) redis.call('del', 'q') redis.call('flushdb')|0", false},
                 {"del|other", false},
                 {"ltrim|q|1|0", false}};
    for (uint32_t level = FEATURE_SAFE_JOBS - 1; level <= FEATURE_SAFE_JOBS; level++)
        for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
            twins_open(SECOND);
            twins.proposal.feature_level = level;
            twins_ask("rpush|q|a\tset|other|1");
            ask(1, 1, STORE_BLPOP, "q 0");
            twins_ask(CASES[i].command);
            report_undelivered(1);
            cr_expect_str_eq(twins_ask("llen|q"), CASES[i].cancels && level == FEATURE_SAFE_JOBS ? ":0" : ":1", "%s",
                             CASES[i].command);
            twins_close();
        }
}
