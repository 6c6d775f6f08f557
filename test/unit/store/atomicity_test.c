/* Tests that a limit refuses a whole transaction or script, on the stores of a leader and a follower. */
#include <string.h>

#include "check.h"
#include "store/feature.h"
#include "unit/lib/twin_stores.h"

#define EVAL(Body) "eval|" Body "|0"
#define DEBIT      "decr|credit\t"
#define JOBS       "mset|a|1|b|1|c|1|d|1|e|1|f|1|g|1" /* takes far more memory than its request */
#define TOO_LARGE  "'setrange', 'large', 9e6, 'x'"
#define ROOM_BYTES 250

static struct headroom headroom = {.bytes = HEADROOM_PLENTY};

static void ask(const char *command, const char *beginning)
{
    const char *answer = twins_ask(command);
    cr_assert_eq(strncmp(answer, beginning, strlen(beginning)), 0, "%s: %.200s", command, answer);
}

static void open_twins(void)
{
    twins_open(600000000);
    ask("set|credit|9\trpush|jobs|a|b\tsetrange|filler|100000|x", "*3");
}

TestSuite(atomicity, .init = open_twins, .fini = twins_close);

static void leave_room(size_t bytes)
{
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes + bytes;
}

static void assert_refused(const char *request, const char *error)
{
    ask(request, error);
    ask("get|credit\tllen|jobs", "*2 $1 9 :2");
}

Test(atomicity, a_full_memory_refuses_a_whole_transaction)
{
    leave_room(ROOM_BYTES);
    assert_refused(DEBIT JOBS, "-OOM");
    assert_refused(JOBS "\tdecr|credit", "-OOM");
    assert_refused("lpop|jobs\t" JOBS, "-OOM");
    assert_refused("&" DEBIT JOBS, "-OOM");
    ask(DEBIT "set|a|1", "*2 :8 +OK");
    ask("del|filler\t" JOBS, "*2 :1 +OK");
}

Test(atomicity, an_older_level_still_runs_the_other_commands)
{
    twins.proposal.feature_level = FEATURE_ATOMICITY - 1;
    leave_room(ROOM_BYTES);
    ask(DEBIT JOBS, "*2 :8 -OOM");
}

Test(atomicity, the_growth_limit_refuses_a_whole_transaction)
{
    store_heed(twins.leader.context, &headroom);
    headroom.growth.bytes = twins.standing.memory_bytes + ROOM_BYTES;
    assert_refused(DEBIT JOBS, "-OOM command not allowed when used memory > 'maxmemory'. A member");
    ask("lmove|jobs|active|left|right\texpire|active|9", "*2 $1 a :1");
}

Test(atomicity, no_write_exceeds_the_limit_however_much_room_is_left, IS_SLOW)
{
    static const char *const REQUESTS[] = {DEBIT JOBS,
                                           DEBIT "zadd|zset|1|new",
                                           DEBIT "sadd|set|new",
                                           DEBIT "hsetex|hash|ex|99|fields|2|a|1|b|1",
                                           DEBIT "xadd|stream|*|a|1",
                                           DEBIT "append|string|x",
                                           DEBIT "rpush|list|a"};
    ask(EVAL("for i = 1, 128 do local m = string.rep('x', 140) .. i redis.call('zadd', 'zset', i, m) "
             "redis.call('sadd', 'set', m) redis.call('hset', 'hash', m, 1) end "
             "redis.call('setrange', 'string', 65535, 'x')"),
        "$-1");
    for (size_t i = 0; i < sizeof REQUESTS / sizeof *REQUESTS; i++) {
        uint64_t digest = twins.standing.digest;
        for (leave_room(0); twins_ask(REQUESTS[i])[0] == '-'; twins.proposal.memory_bytes_max += 16)
            cr_assert_eq(twins.standing.digest, digest, "%s", REQUESTS[i]);
        cr_assert_null(strstr(twins_answer(), "OOM"), "%s", REQUESTS[i]);
        cr_assert_leq(twins.standing.memory_bytes, twins.proposal.memory_bytes_max, "%s", REQUESTS[i]);
    }
}

Test(atomicity, other_errors_and_refused_reads_undo_nothing)
{
    leave_room(ROOM_BYTES);
    ask(DEBIT "incr|jobs", "*2 :8 -WRONGTYPE");
    ask(DEBIT EVAL("return redis.error_reply('OOM of its own')"), "*2 :7 -OOM of its own");
    store_limit_work(twins.leader.context, 1);
    ask(DEBIT "keys|none*\tkeys|none*", "*3 :6 *0 -ERR the request goes through too many");
}

Test(atomicity, a_write_with_too_large_an_answer_undoes_its_transaction)
{
    ask("setrange|large|17000000|x", ":");
    leave_room(1000000);
    assert_refused(DEBIT "rename|large|new\tgetex|new", "-ERR the answer would be larger");
    assert_refused(DEBIT "getdel|large", "-ERR the answer would be larger");
    assert_refused(DEBIT "set|large|1|get", "-ERR the answer would be larger");
}

Test(atomicity, a_refused_script_undoes_its_transaction)
{
    leave_room(10000);
    assert_refused(DEBIT EVAL("redis.call(" TOO_LARGE ")"), "-OOM");
    assert_refused(DEBIT EVAL("redis.pcall(" TOO_LARGE ")"), "-OOM");
    assert_refused(EVAL("redis.call('decr', 'credit')") "\tsetrange|large|9000000|x", "-OOM");
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes / 2;
    assert_refused("lpop|jobs\t" EVAL("#!lua\nreturn 1"), "-OOM");
    ask("lpop|jobs\t" EVAL("return redis.call('lpop', 'jobs')"), "*2 $1 a $1 b");
}

Test(atomicity, short_disks_refuse_a_whole_transaction_with_a_script)
{
    twins.proposal.room = MAILRAFT_ROOM_SHORT;
    assert_refused("lpop|jobs\t" EVAL("redis.call('set', 'a', 1)"), "-MISCONF");
    assert_refused("lpop|jobs\tscript|load|return 1", "-MISCONF");
    ask("lpop|jobs\t" EVAL("return redis.call('lpop', 'jobs')"), "*2 $1 a $1 b");
}

Test(atomicity, a_script_may_catch_a_refusal_only_where_redis_would_give_it)
{
    leave_room(10000);
    assert_refused(EVAL("redis.call('decr', 'credit') redis.pcall(" TOO_LARGE ")"), "-OOM");
    assert_refused(EVAL("redis.pcall(" TOO_LARGE ") redis.call('decr', 'credit')"), "-OOM");
    ask(EVAL("return redis.pcall(" TOO_LARGE ").err and 7"), ":7");
    ask(EVAL("redis.call('publish', 'c', 'm') redis.pcall(" TOO_LARGE ") return redis.call('rpoplpush', 'jobs', 'a')"),
        "$1 b");
    ask(EVAL("redis.pcall(" TOO_LARGE ") redis.call('del', 'filler') return redis.call('decr', 'credit')"), ":8");
}
