/* Tests of the setting script-errors, on the stores of a leader and a follower. */
#include "store/scripts/error_policy.h"

#include <string.h>

#include "check.h"
#include "store/feature.h"
#include "store/scripts/transcript.h"
#include "unit/lib/twin_stores.h"

#define POP            "redis.call('lpop', 'jobs') "
#define AFTER_POP(Lua) "eval|" POP Lua "|0"
#define RAISE          "error('bad job')"
#define TOO_LARGE      "'setrange', 'large', 9e7, 'x'"

static void ask(const char *command, const char *beginning)
{
    const char *answer = twins_ask(command);
    cr_assert_eq(strncmp(answer, beginning, strlen(beginning)), 0, "%s: %.200s", command, answer);
}

static void set_policy(enum script_errors policy)
{
    struct text none = text_from("");
    twins_run_op(STORE_SET_SCRIPT_ERRORS, (struct text[]){text_from_u64s(&(uint64_t){policy}, 1), none, none, none}, 4);
    cr_assert_str_eq(twins_answer(), "+OK");
}

static void declare_policy(enum script_errors policy)
{
    twins_run_op(STORE_DECLARE_SCRIPT_ERRORS, (struct text[]){text_from_u64s(&(uint64_t){policy}, 1)}, 1);
    cr_assert_str_eq(twins_answer(), "+OK");
}

static void open_twins(void)
{
    twins_open(600000000);
}

TestSuite(error_policy, .init = open_twins, .fini = twins_close);

/* Sends a request that pops the only job, checks its reply, and returns whether the pop was kept. */
static bool keeps_pop(const char *request, const char *reply)
{
    ask("del|jobs\trpush|jobs|job", "*2");
    ask(request, reply);
    return strcmp(twins_ask("llen|jobs"), ":0") == 0;
}

Test(error_policy, the_writes_are_kept_by_default_unless_the_error_asks_for_a_rollback)
{
    cr_assert(keeps_pop(AFTER_POP(RAISE), "-ERR"));
    cr_assert_not(keeps_pop(AFTER_POP("error({err = 'NO job', rollback = true})"), "-NO job"));
    cr_assert(keeps_pop(AFTER_POP("error({err = 'NO job', rollback = false})"), "-NO job"));
}

Test(error_policy, an_error_rolls_a_script_back_by_default_at_level_10_and_with_undo)
{
    twins.proposal.feature_level = FEATURE_SAFE_JOBS - 1;
    cr_assert_not(keeps_pop(AFTER_POP(RAISE), "-ERR user_script:1: bad job"));
    set_policy(SCRIPT_ERRORS_KEEP);
    set_policy(SCRIPT_ERRORS_UNDO);
    cr_assert_not(keeps_pop(AFTER_POP(RAISE), "-ERR user_script:1: bad job"));
}

Test(error_policy, keep_applies_to_every_error_that_redis_raises_too)
{
    set_policy(SCRIPT_ERRORS_KEEP);
    cr_assert(keeps_pop(AFTER_POP(RAISE), "-ERR user_script:1: bad job"));
    cr_assert(keeps_pop(AFTER_POP("cjson.decode('{')"), "-ERR"));
    cr_assert(keeps_pop(AFTER_POP("redis.call('nothing')"), "-ERR"));
    cr_assert(keeps_pop(AFTER_POP("redis.call('set', 's', 'x') redis.call('lpop', 's')"), "-WRONGTYPE"));
    cr_assert(keeps_pop(AFTER_POP("error({err = 'OOM only pretended'})"), "-OOM only pretended"));
    cr_assert(keeps_pop(AFTER_POP("error(setmetatable({}, {__tostring = error}))"), "-ERR"));
    ask("function|load|#!lua name=l\nredis.register_function('f', function() " POP RAISE " end)", "$1 l");
    cr_assert(keeps_pop("fcall|f|0", "-ERR user_function:2: bad job"));
}

Test(error_policy, keep_leaves_the_rest_of_a_transaction_alone)
{
    set_policy(SCRIPT_ERRORS_KEEP);
    cr_assert(keeps_pop("incr|n\t" AFTER_POP(RAISE) "\tincr|n", "*3 :1 -ERR"));
    cr_assert_not(keeps_pop("incr|n\t" AFTER_POP(RAISE) "\tsetrange|large|90000000|x", "-OOM"));
    ask("get|n", "$1 2");
}

Test(error_policy, a_limit_on_memory_or_disks_rolls_back_despite_keep)
{
    set_policy(SCRIPT_ERRORS_KEEP);
    cr_assert_not(keeps_pop(AFTER_POP("redis.call(" TOO_LARGE ")"), "-OOM"));
    cr_assert_not(keeps_pop(AFTER_POP("redis.pcall(" TOO_LARGE ")"), "-OOM"));
    cr_assert_not(keeps_pop(AFTER_POP("redis.pcall(" TOO_LARGE ") " RAISE), "-ERR user_script:1: bad job"));
    cr_assert_not(keeps_pop(AFTER_POP("string.rep('x', 1e9)"), "-ERR the script needs too much memory"));
    cr_assert(keeps_pop("eval|redis.pcall(" TOO_LARGE ") " POP RAISE "|0", "-ERR user_script:1: bad job"),
              "a script may catch a rejection before its first change");
    ask("rpush|jobs|job", ":1");
    twins.proposal.room = MAILRAFT_ROOM_SHORT;
    ask(AFTER_POP("redis.call('set', 'k', 'v')"), "-MISCONF");
    ask("llen|jobs", ":1");
}

/* On a nearly full disk, the log may reject a reply of more than 256 bytes (raft/machine/trial_log.c). */
Test(error_policy, a_nearly_full_disk_reports_a_rollback_only_with_a_short_reply)
{
    twins_enable_transcripts();
    set_policy(SCRIPT_ERRORS_UNDO);
    ask("rpush|jobs|job", ":1");
    twins.proposal.room = MAILRAFT_ROOM_SHORT;
    twins_try((const char *[]){AFTER_POP(RAISE), NULL});
    cr_assert_gt(transcript_take(&twins.answer).size, 0);
    twins_try((const char *[]){AFTER_POP("error(string.rep('x', 150))"), NULL});
    cr_assert_eq(transcript_take(&twins.answer).size, 0);
}

Test(error_policy, a_limit_on_replies_or_work_rolls_back_despite_keep)
{
    set_policy(SCRIPT_ERRORS_KEEP);
    ask("setrange|value|500000|x", ":500001");
    cr_assert_not(keeps_pop(AFTER_POP("local t, s = {}, string.rep('x', 1e6) for i = 1, 99 do t[i] = s end return t"),
                            "-ERR the script's reply is too large"));
    cr_assert_not(keeps_pop(AFTER_POP("local t = {} for i = 1, 99 do t[i] = 'value' end redis.call('mget', unpack(t))"),
                            "-ERR the answer is larger"));
    cr_assert_not(keeps_pop(AFTER_POP("redis.call('sadd', 's', 1) redis.call('srandmember', 's', -1e9)"),
                            "-ERR the request goes through too many"));
}

Test(error_policy, a_limit_that_an_earlier_command_of_the_transaction_has_hit_rolls_no_script_back)
{
    set_policy(SCRIPT_ERRORS_KEEP);
    ask("sadd|s|1", ":1");
    cr_assert(keeps_pop("srandmember|s|-1000000000\t" AFTER_POP(RAISE), "*2 -ERR the request goes through too many"));
}

Test(error_policy, a_timeout_rolls_back_despite_keep)
{
    twins_close();
    twins_open(20000);
    set_policy(SCRIPT_ERRORS_KEEP);
    cr_assert_not(keeps_pop(AFTER_POP("while 1 do pcall(error) end"), "-ERR the script took too long"));
}

Test(error_policy, a_script_runs_again_if_the_setting_changes_before_its_writes_are_logged)
{
    set_policy(SCRIPT_ERRORS_KEEP);
    ask("rpush|jobs|job", ":1");
    twins_try((const char *[]){AFTER_POP(RAISE), NULL});
    set_policy(SCRIPT_ERRORS_UNDO);
    cr_assert_not(twins_apply_effects());
    ask("llen|jobs", ":1");
}

Test(error_policy, a_config_overrides_config_set_only_when_it_has_changed)
{
    declare_policy(SCRIPT_ERRORS_KEEP);
    cr_assert(keeps_pop(AFTER_POP(RAISE), "-ERR"));
    set_policy(SCRIPT_ERRORS_UNDO);
    declare_policy(SCRIPT_ERRORS_KEEP);
    cr_assert_not(keeps_pop(AFTER_POP(RAISE), "-ERR"));
    set_policy(SCRIPT_ERRORS_KEEP);
    declare_policy(SCRIPT_ERRORS_UNDO);
    cr_assert_not(keeps_pop(AFTER_POP(RAISE), "-ERR"));
}

Test(error_policy, setting_it_needs_level_10_and_all_its_arguments)
{
    struct text none = text_from("");
    struct text arguments[] = {text_from_u64s((uint64_t[]){SCRIPT_ERRORS_KEEP, true}, 2), none, none, none, none};
    twins.proposal.feature_level = FEATURE_SCRIPT_ERRORS - 1;
    twins_run_op(STORE_SET_SCRIPT_ERRORS, arguments, 5);
    cr_assert_not_null(strstr(twins_answer(), "needs feature level 10"));
    twins.proposal.feature_level = FEATURE_SCRIPT_ERRORS;
    twins_run_op(STORE_SET_SCRIPT_ERRORS, arguments, 4);
    cr_assert_str_eq(twins_answer(), "-ERR syntax error");
    cr_assert_not(keeps_pop(AFTER_POP(RAISE), "-ERR"));
}
