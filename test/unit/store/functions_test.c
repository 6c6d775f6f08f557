/* Tests of libraries of functions through the whole store. test/cluster/newer.py compares answers with real servers. */
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "redis/commands/commands.h"
#include "store/feature.h"
#include "unit/lib/twin_stores.h"

#define TRY(...)             twins_try((const char *const[]){__VA_ARGS__, NULL})
#define LOAD(Name, Code)     "function|load|replace|#!lua name=" Name "\n" Code
#define FUNCTION(Name, Body) "redis.register_function('" Name "', function(keys, args) " Body " end) "
#define FLAGGED(Name, Flags)                                                                                           \
    "redis.register_function{function_name = '" Name "', flags = {" Flags "}, "                                        \
    "callback = function(keys, args) return redis.call(unpack(args)) end} "

static void open_twins(void)
{
    twins_open(600000000);
}

TestSuite(functions, .init = open_twins, .fini = twins_close);

/* Asserts how the answer to a command begins. */
static void ask(const char *command, const char *beginning)
{
    const char *answer = twins_ask(command);
    cr_assert_eq(strncmp(answer, beginning, strlen(beginning)), 0, "%s: %s", command, answer);
}

Test(functions, a_library_outlasts_flushes_and_the_leader)
{
    ask(LOAD("l", FUNCTION("Add", "return redis.call('incrby', keys[1], args[1])")), "$1 l");
    ask("flushall\tscript|flush", "*2 +OK +OK");
    struct mailraft_machine former = twins.leader;
    twins.leader = twins.follower;
    twins.follower = former;
    store_enable_scripts(twins.leader.context, &(struct script_settings){.timeouts = SCRIPT_TIMEOUTS_ALL(600000000),
                                                                         .resolve = command_for_script});
    ask("fcall|aDD|1|n|5", ":5");
    ask("function|delete|l", "+OK");
    ask("fcall|add|1|n|5", "-ERR Function not found");
}

Test(functions, a_load_that_fails_changes_nothing_and_a_call_that_fails_keeps_its_writes)
{
    ask(LOAD("a", FUNCTION("f", "redis.call('set', 'k', 1) error('no')")), "$1 a");
    ask(LOAD("b", FUNCTION("g", "return 1")), "$1 b");
    ask(LOAD("b", FUNCTION("h", "return 2") FUNCTION("F", "return 3")), "-ERR Function F already exists");
    ask(LOAD("b", FUNCTION("h", "return 2") FUNCTION("H", "return 3")), "-ERR Error registering functions");
    ask("fcall|g|0\tfcall|h|0", "*2 :1 -ERR Function not found");
    ask("fcall|f|0", "-ERR user_function:2: no script: f, on @user_function:2.");
    ask("exists|k", ":1");
}

Test(functions, a_call_does_not_hold_if_its_library_was_replaced_meanwhile)
{
    ask(LOAD("l", FUNCTION("f", "return redis.call('set', 'k', 'old')")), "$1 l");
    TRY(LOAD("l", FUNCTION("f", "return redis.call('set', 'k', 'new')")));
    struct mailraft_buffer load = twins.effects;
    twins.effects = (struct mailraft_buffer){.bytes = NULL};
    TRY("fcall|f|0");
    struct mailraft_buffer call = twins.effects;
    twins.effects = load;
    cr_assert(twins_apply_effects());
    buffer_fini(&twins.effects);
    twins.effects = call;
    cr_assert_not(twins_apply_effects());
}

Test(functions, flags_decide_about_writes_and_a_full_memory)
{
    ask(LOAD("l", FLAGGED("plain", "") FLAGGED("reads", "'no-writes'") FLAGGED("dares", "'allow-oom'")), "$1 l");
    ask("fcall_ro|plain|0|get|k", "-ERR Can not execute a script with write flag");
    ask("fcall|reads|0|set|k|1", "-ERR Write commands are not allowed");
    ask("setrange|large|500000|x", ":500001");
    twins.proposal.memory_bytes_max = twins.standing.memory_bytes - 1;
    ask("fcall|plain|0|get|k", "-OOM");
    ask(LOAD("m", FUNCTION("f", "")), "-OOM");
    ask("fcall|dares|0|set|k|1", "+OK");
    ask("fcall_ro|reads|0|get|k", "$1 1");
    ask("function|flush", "+OK");
}

Test(functions, loading_is_bounded_in_time_and_memory)
{
    ask(LOAD("l", "local s = ('x'):rep(2 ^ 30)"), "-ERR the script needs too much memory");
    ask(LOAD("l", "local s = ('x'):rep(2 ^ 23) for i = 1, 1000 do "
                  "redis.register_function{function_name = 'f' .. i, description = s, callback = redis.log} end"),
        "-ERR the script needs too much memory");
    twins_close();
    twins_open(20000);
    ask(LOAD("l", FUNCTION("f", "") "while true do end"), "-ERR the script took too long");
}

Test(functions, a_library_that_was_dropped_is_compiled_again)
{
    ask(LOAD("l", "local n, register = 0, redis.register_function " FUNCTION("count", "n = n + 1 return n")
                      FUNCTION("waste", "return ('x'):rep(2 ^ 30)") FUNCTION("later", "register('x', type)")),
        "$1 l");
    ask("fcall|count|0\tfcall|count|0", "*2 :1 :2");
    ask("fcall|later|0", "-ERR redis.register_function can only be called on FUNCTION LOAD");
    ask("fcall|waste|0", "-ERR the script needs too much memory");
    ask("fcall|count|0", ":1");
}

Test(functions, need_feature_level_5)
{
    twins.proposal.feature_level = FEATURE_TYPES;
    ask(LOAD("l", FUNCTION("f", "")), "-ERR this command or database needs feature level 5");
}

Test(functions, sort_without_weights_sorts_a_set_only_for_lua_and_from_level_5_on)
{
    ask("sadd|s|b|c|a", ":3");
    ask("eval|return redis.call('sort', 's', 'by', '_', 'desc')|0\tsort|s|by|_",
        "*2 *3 $1 c $1 b $1 a *3 $1 b $1 c $1 a");
    twins.proposal.feature_level = FEATURE_TYPES;
    twins_pass_time(1);
    ask("eval|return redis.call('sort', 's', 'by', '_')|0", "*3 $1 b $1 c $1 a");
}
