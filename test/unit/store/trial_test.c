/* Tests of trials through the whole store: what they undo, when they hold, and which scripts are known. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "store/feature.h"
#include "store/waiting/waiters.h"
#include "unit/lib/twin_stores.h"

#define TRY(...)    twins_try((const char *const[]){__VA_ARGS__, NULL})
#define EVAL(Body)  "eval|" Body "|0"
#define CALL(Words) "eval|return redis.call(unpack(ARGV))|0|" Words
#define SHA_OF_1    "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" /* return 1 */

static void open_twins(void)
{
    twins_open(600000000);
}

TestSuite(trial, .init = open_twins, .fini = twins_close);

/* Asserts how the answer to a command begins. */
static void ask(const char *command, const char *beginning)
{
    const char *answer = twins_ask(command);
    cr_assert_eq(strncmp(answer, beginning, strlen(beginning)), 0, "%s: %s", command, answer);
}

Test(trial, changes_of_a_large_collection_are_undone)
{
    ask(EVAL("for i = 1, 999 do redis.call('rpush', 'l', i) end return 1"), ":1");
    TRY(CALL("lpop|l"));
    ask("lindex|l|0", "$1 1");
}

Test(trial, scripts_see_each_other_and_one_that_fails_is_undone)
{
    const char *answers =
        TRY(CALL("incr|n"), EVAL("redis.call('incr','n') redis.call('flushall') error{rollback=true}"),
            "incr|n\t" EVAL("redis.call('del','n') error{rollback=true}") "\t" CALL("incr|n"));
    cr_assert(strncmp(answers, ":1 -", 4) == 0 && strstr(answers, " *3 :2 -") && strstr(answers, " :3"), "%s", answers);
    ask("get|n", "$-1");
    cr_assert_str_eq(TRY(CALL("incr|n"), CALL("incr|n")), ":1 :2");
    cr_assert(twins_apply_effects());
    ask(EVAL("redis.call('incr','n') return redis.error_reply('MY own')"), "-MY own");
    ask("get|n", "$1 3");
}

Test(trial, holds_unless_something_has_changed_that_it_has_looked_at)
{
    static const struct {
        const char *script, *between;
        bool holds;
    } CASES[] = {
        {CALL("get|a"), "set|other|1", true},
        {CALL("get|a"), "set|a|2", false},
        {CALL("ttl|a"), "expire|a|9", false},
        {CALL("exists|absent"), "set|absent|1", false},
        {CALL("del|absent"), "set|absent|1", false},
        {CALL("setnx|a|2"), "del|a", false},
        {CALL("move|a|1"), "copy|b|a|db|1", false},
        {EVAL("redis.call('select',1) return redis.call('get','a')"), "del|a", true},
        {EVAL("redis.call('get','a') error()"), "del|a", false},
        {CALL("dbsize"), "set|other|1", false},
        {CALL("keys|*"), "set|other|1", false},
        {CALL("scan|0"), "set|other|1", false},
        {CALL("randomkey"), "set|other|1", false},
        {CALL("flushdb"), "set|other|1", false},
        {EVAL("for i=1,9999 do redis.call('get',i) end"), "set|9999|1", false},
        {CALL("setrange|c|600000|x"), "setrange|other|600000|x", false},
    };
    twins.proposal.memory_bytes_max = 1000000;
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        ask("flushall\tmset|a|1|b|1", "*2");
        TRY(CASES[i].script, CALL("set|done|1"));
        twins_ask(CASES[i].between);
        cr_assert_eq(twins_apply_effects(), CASES[i].holds, "%s", CASES[i].script);
        ask("exists|done", CASES[i].holds ? ":1" : ":0");
    }
}

Test(trial, is_repeated_at_its_own_time)
{
    ask("del|n", ":0"); /* brings the secret; a trial without one watches all keys */
    TRY(CALL("set|n|5|px|1"), CALL("incr|n"), CALL("set|long|1|px|1000"));
    twins_pass_time(10000);
    cr_assert(twins_apply_effects());
    ask("exists|n\tpttl|long", "*2 :0 :990");

    TRY(CALL("pexpire|long|3000"));
    twins.proposal.time_us += 2000000; /* no entry has said so */
    cr_assert(twins_apply_effects());
    ask("pttl|long", ":1000");

    TRY(CALL("pexpire|long|3000"));
    twins_pass_time(2000000);
    cr_assert_not(twins_apply_effects());
}

Test(trial, that_only_reads_is_logged_only_if_it_is_the_first_to_see_a_key_expire)
{
    ask(CALL("set|a|1|px|5"), "+OK");
    cr_assert_str_eq(TRY(CALL("get|a"), CALL("setnx|a|2")), "$1 1 :0");
    cr_assert_eq(twins.effects.size, 0);
    twins.proposal.time_us += 5000;
    cr_assert_str_eq(TRY(CALL("get|a")), "$-1");
    cr_assert(twins_apply_effects());
}

Test(trial, never_outgrows_an_entry_or_the_memory)
{
#define LARGE EVAL("redis.call('set','k',string.rep('x',600000))")
    cr_assert_str_eq(TRY(LARGE, LARGE), "$-1 postponed");
    ask(LARGE "\t" LARGE, "-ERR the script's commands are too large");
    ask(EVAL("while true do redis.pcall('set','k',string.rep('x',9999)) end"), "-ERR the script's commands are too");
    ask(EVAL("while true do redis.call('setrange','k',9e6,'x') redis.call('flushdb') end"), "-ERR the script's");
    ask("dbsize", ":0");
}

Test(trial, reads_and_deletes_when_memory_or_disks_are_full)
{
    ask("mset|a|1|b|2\tsetrange|large|100000|x", "*2");
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes - 1;
    ask(CALL("set|c|1"), "-OOM");
    ask(EVAL("#!lua\nreturn 1"), "-OOM");
    ask(EVAL("#!lua flags=allow-oom\nreturn redis.call('set','c',1)"), "+OK");
    ask(CALL("del|a"), ":1");
    twins.proposal.memory_bytes_max *= 2;
    twins.proposal.room = MAILRAFT_ROOM_SHORT;
    ask(CALL("set|c|1"), "-MISCONF");
    ask("script|load|return 1", "-MISCONF");
    ask(CALL("del|c"), ":1");
    twins.proposal.room = MAILRAFT_ROOM_LAST;
    ask(CALL("del|b"), "-MISCONF");
    ask(CALL("get|b"), "$1 2");
    twins.proposal.feature_level = FEATURE_DATABASES;
    ask(CALL("get|b"), "-ERR this command or database needs feature level 3");
}

#define TAKE_JOB "local job = redis.call('lpop', 'q') return redis.call('zadd', 'taken', 1, job .. ARGV[1])"

Test(trial, a_full_store_has_a_reserve_for_what_redis_allows_at_its_limit)
{
    ask(EVAL("for i = 1, 99 do redis.call('rpush', 'q', string.rep('x', 1000)) end"), "$-1");
    ask("xadd|s|1-0|f|v\txgroup|create|s|g|0\tsadd|set|a|b", "*3");
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes;
    ask("script|load|return 1", "$40");
    ask(EVAL(TAKE_JOB) "|1", ":1");
    ask("xreadgroup|group|g|c|streams|s|>", "*1");
    ask("xautoclaim|s|g|other|0|0", "*3");
    ask("smove|set|other|a\texpire|set|99\trename|set|a longer name", "*3 :1 :1 +OK");
    ask("set|k|v", "-OOM");
    ask(CALL("set|k|v"), "-OOM");
    ask(EVAL("redis.call('get', 'k') redis.call('publish', 'c', 'm') redis.call('set', 'k', 'v')"), "-OOM");
    ask(EVAL("redis.call('del', 'k') redis.call('set', 'k', string.rep('x', 30000))"), "-OOM");
    TRY(EVAL(TAKE_JOB) "|2");
    twins_pass_time(1);
    cr_assert(twins_apply_effects(), "an entry in between is no conflict");
    twins.proposal.feature_level = FEATURE_TYPES;
    ask("expire|q|99", "-OOM");
}

Test(trial, producers_and_loaded_scripts_leave_half_of_the_reserve_to_workers)
{
    char command[100];
    ask(EVAL("for i = 1, 99 do redis.call('rpush', 'q', string.rep('x', 1000)) end"), "$-1");
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes;
    int pushed = 0, loaded = 0;
    while (twins_ask(EVAL("redis.call('del', 'absent') return redis.call('rpush', 'q', 'job')"))[0] == ':')
        pushed++;
    cr_assert_gt(pushed, 50);
    do
        snprintf(command, sizeof command, "script|load|return %d", loaded++);
    while (twins_ask(command)[0] == '$');
    cr_assert_gt(loaded, 25);
    cr_assert_leq(twins.standing.memory_bytes, twins.proposal.memory_bytes_max * 9 / 8);
    ask(EVAL(TAKE_JOB) "|1", ":1");
}

/* Each script must be undone by itself if it fails. What was kept for that is freed when it has succeeded. */
Test(trial, a_transaction_of_many_small_scripts_keeps_little_for_undoing, IS_SLOW)
{
    struct mailraft_buffer request = {.bytes = NULL};
    struct store_request building;
    ask(EVAL("for i = 1, 9999 do redis.call('zadd', 'z', i, i) end"), "$-1");
    twins.proposal.memory_bytes_max = 4 * twins.standing.memory_bytes;
    store_request_begin(&building, &request, STORE_TRANSACTION);
    store_request_ops(&building);
    for (int i = 0; i < 10000; i++) {
        const char *body =
            i == 5000 ? "redis.call('del', 'z') error{rollback=true}" : "redis.call('zincrby', 'z', 1, 77)";
        store_request_op(&building, STORE_EVAL, (struct text[]){text_from(body), text_from("0")}, 2);
    }
    twins_run(&request);
    cr_assert_eq(strncmp(twins_answer(), "*10000 ", 7), 0, "%.100s", twins_answer());
    ask("zscore|z|77\tzcard|z", "*2 $5 10076 :9999");
    buffer_fini(&request);
}

Test(trial, takes_a_command_that_joins_it_and_cannot_be_timed_out)
{
    struct mailraft_buffer request = {.bytes = NULL};
    struct store_request building;
    twins_close();
    twins_open(0);
    store_request_begin(&building, &request, 0);
    store_request_ops(&building);
    store_request_op(&building, STORE_INCR, (struct text[]){text_from("n")}, 1);
    store_request_join(&request);
    twins_run(&request);
    cr_assert_str_eq(twins_answer(), ":1");
    cr_assert_gt(twins.effects.size, 0);
    ask("get|n", "$1 1");
    buffer_fini(&request);
}

Test(trial, an_endless_script_leaves_no_trace)
{
    twins_close();
    twins_open(20000);
    ask("set|a|1\t" EVAL("redis.call('set','b',1) while true do end"), "-ERR the script took too long");
    cr_assert_eq(twins.effects.size, 0);
    ask("dbsize", ":0");
}

Test(trial, forgets_scripts_of_eval_when_there_are_too_many_but_never_loaded_ones)
{
    char command[100];
    twins.proposal.memory_bytes_max = 100000;
    ask("eval_ro|return 1|0\tevalsha|" SHA_OF_1 "|0", "*2 :1 :1");
    for (int round = 0; round < 2; round++) {
        for (int i = 2; i < 200; i++) {
            snprintf(command, sizeof command, EVAL("return %d"), i);
            ask(command, ":");
            cr_assert_lt(twins.standing.memory_bytes, 12000);
        }
        ask("evalsha|" SHA_OF_1 "|0", round == 0 ? "-NOSCRIPT" : ":1");
        ask("script|load|return 1\tflushall", "*2 $40 " SHA_OF_1);
    }
    ask("script|flush\tscript|exists|" SHA_OF_1, "*2 +OK *1 :0");
}

/* The follower restores the snapshot, which checks its digest. Then it must still equal the leader. */
Test(trial, drawn_changes_are_undone_and_do_not_disturb_a_snapshot)
{
    static const char DRAWN[] =
        "eval|math.randomseed(ARGV[1]) local function k() return math.random(30) end for i=1,20 do local all={"
        "{'set',k(),i},{'set',k(),i,'px',9},{'incr',k()},{'del',k()},{'rename',k(),k()},{'copy',k(),k(),'replace'},"
        "{'move',k(),k()%%2},{'select',k()%%2},{'setrange',k(),70000,i},{'persist',k()},{'expire',k(),k()%%2},"
        "{k()==1 and 'flushdb' or 'ping'}} redis.pcall(unpack(all[math.random(#all)])) end assert(k()>9)|0|%d";
    char one[600], other[600];
    struct mailraft_buffer portion = {.bytes = NULL};
    struct mailraft_error err;
    const struct mailraft_machine *leader = &twins.leader, *follower = &twins.follower;
    for (int seed = 0; seed < 400; twins_pass_time(2000)) {
        void *snapshot = leader->snapshot_begin(leader->context);
        for (bool first = true, more = true; more; first = false) {
            snprintf(one, sizeof one, DRAWN, seed++);
            snprintf(other, sizeof other, DRAWN, seed++);
            TRY(one, other);
            cr_assert(leader->snapshot_write(leader->context, snapshot, 500, &portion, &more, &err), "%s", err.message);
            cr_assert(follower->restore(follower->context, portion.bytes, portion.size, first, !more, &err));
            buffer_fini(&portion);
        }
        leader->snapshot_end(leader->context, snapshot);
        cr_assert(twins.effects.size == 0 || twins_apply_effects());
    }
    cr_assert_str_neq(twins_ask("dbsize"), ":0");
}

/* Lets a client wait in BLMOVE from one list to another. */
static void await_move(uint64_t sequence, const char *from, const char *to)
{
    uint64_t head[AWAIT_FIELD_COUNT] = {1, 1, sequence, STORE_BRPOPLPUSH, 600000};
    struct text arguments[] = {text_from_u64s(head, AWAIT_FIELD_COUNT), text_from(from), text_from(to), text_from("0")};
    struct mailraft_buffer bytes = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &bytes, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_AWAIT, arguments, 4);
    twins_run(&bytes);
    buffer_fini(&bytes);
}

static struct mailraft_buffer take_effects(void)
{
    struct mailraft_buffer effects = twins.effects;
    twins.effects = (struct mailraft_buffer){.bytes = NULL};
    return effects;
}

/* Besides its operations, an entry serves waiters, and removes keys and fields that have expired. */
Test(trial, that_assumes_an_entry_comes_out_as_if_that_entry_had_been_applied, IS_SLOW)
{
    static const char DRAWN[] =
        "eval|math.randomseed(ARGV[1]) local function k(p) return p..math.random(4) end local out={} for i=1,12 do "
        "local all={{'set',k's',i,'px',3},{'incr',k's'},{'del',k's',k'l'},{'rpush',k'l',i},{'lpop',k'l'},{'llen',k'l'},"
        "{'hset',k'h',k'f',i},{'hpexpire',k'h',2,'fields',1,k'f'},{'hgetall',k'h'},{'sadd','set',k'm'},{'spop','set'},"
        "{'xadd','x','maxlen',9,'*','f',i},{'rename',k's',k's'},{math.random(40)==1 and 'flushdb' or 'dbsize'}} "
        "out[i]=redis.pcall(unpack(all[math.random(#all)])) end redis.call('incr','n') return out|0|%d";
    char first[800], second[800], ahead[4096];
    ask("del|n", ":0");
    for (int seed = 0; seed < 600; seed++) {
        snprintf(first, sizeof first, DRAWN, 2 * seed);
        snprintf(second, sizeof second, DRAWN, 2 * seed + 1);
        await_move((uint64_t)seed + 1, seed % 2 == 0 ? "l1" : "l2", "l3");
        TRY(first);
        struct mailraft_buffer entry = take_effects();
        twins.proposal.time_us += seed % 50 == 0 ? 1500000 : seed % 5 * 1000;
        twins.assumed = &entry;
        snprintf(ahead, sizeof ahead, "%s", TRY(second));
        twins.assumed = NULL;
        struct mailraft_buffer effects = take_effects();
        twins.effects = entry;
        cr_assert(twins_apply_effects());
        cr_assert_str_eq(TRY(second), ahead, "seed %d", seed);
        cr_assert(text_equals((struct text){effects.bytes, effects.size},
                              (struct text){twins.effects.bytes, twins.effects.size}),
                  "seed %d", seed);
        cr_assert(twins_apply_effects());
        buffer_fini(&effects);
    }
}

Test(trial, counts_no_expired_key_for_an_entry_that_it_only_assumes)
{
    ask("set|a|1|px|1", "+OK");
    TRY(CALL("incr|n"));
    struct mailraft_buffer entry = take_effects();
    twins.proposal.time_us += 5000;
    twins.assumed = &entry;
    cr_assert_str_eq(TRY(CALL("dbsize")), ":1");
    cr_assert_eq(store_figures(twins.leader.context)->expired, 0);
    buffer_fini(&entry);
}

/* The assumed entry is never applied, as if its leader had been deposed. The twins compare their digests. */
Test(trial, that_assumes_a_flush_lets_keys_and_fields_expire_afterwards)
{
    ask("set|key|1|px|1", "+OK");
    ask("hset|hash|early|1|late|2", ":2");
    ask("hpexpire|hash|1|fields|1|early", "*1 :1");
    TRY(CALL("flushdb"));
    struct mailraft_buffer entry = take_effects();
    twins.proposal.time_us += 5000;
    twins.assumed = &entry;
    cr_assert_str_eq(TRY(CALL("dbsize")), ":0");
    twins.assumed = NULL;
    twins_pass_time(1000);
    ask("dbsize", ":1");
    buffer_fini(&entry);
}
