/* Tests the interpreter with its cage, sandbox, patterns, packing and conversions. The host has no data. */
#include "lua/interpreter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/thread.h"
#include "check.h"
#include "unit/lib/bare_store.h"
#include "unit/lib/beside_redis.h"

#define MEMORY_BYTES (8 * 1024 * 1024)
#define EARLIER      "+earlier\r\n" /* is in `out` before each script, and must stay */
#define COUNT(Array) (sizeof(Array) / sizeof *(Array))
#define SHARED_TABLE "local t = {} for i = 1, 60 do t = {t, t} end "

static struct interpreter *interpreter;
static struct script script;
static struct mailraft_buffer out;
static enum script_end end;
static long looks_left;       /* until must_stop() says yes; negative: it never does */
static long looks_until_stop; /* after the command `stop` */
static char logged[64];

/* The command `stop` makes the script stop soon. Any other command's last word is its reply. */
static void call(void *context, const struct text *words, size_t count, bool resp3, struct mailraft_buffer *reply)
{
    (void)context, (void)resp3;
    struct text text = words[count - 1];
    if (text_equals(text, bare_text("stop"))) {
        looks_left = looks_until_stop;
        text = bare_text("+OK");
    }
    mailraft_buffer_put(reply, text.bytes, text.size);
    mailraft_buffer_put(reply, "\r\n", 2);
}

static bool must_stop(void *context)
{
    (void)context;
    return looks_left == 0 || --looks_left == 0;
}

static void log_line(void *context, int level, struct text line)
{
    (void)context;
    snprintf(logged, sizeof logged, "%d:%.*s", level, (int)line.size, line.bytes);
}

static void set_up(void)
{
    interpreter = interpreter_new(MEMORY_BYTES);
    looks_until_stop = 10;
    logged[0] = '\0';
    script = (struct script){.answer_bytes_max = 256 * 1024};
}

static void tear_down(void)
{
    interpreter_free(interpreter);
    buffer_fini(&out);
}

TestSuite(interpreter, .init = set_up, .fini = tear_down);

static void load_and_run(void *context)
{
    const struct script_host host = {context, call, must_stop, log_line, NULL};
    end = interpreter_load(interpreter, &script, &host, &out);
    if (end == SCRIPT_RETURNED)
        end = interpreter_run(interpreter, &script, &host, &out);
}

/* Returns a script's reply. The script runs on a thread, whose stack is as small as in the server. */
static const char *run(const char *body)
{
    script.body = bare_text(body);
    interpreter_sha(script.body, script.sha);
    looks_left = -1;
    buffer_clear(&out);
    mailraft_buffer_put(&out, EARLIER, strlen(EARLIER));
    struct thread thread;
    struct mailraft_error err = {0};
    cr_assert(thread_start(&thread, "script", load_and_run, NULL, &err));
    thread_join(&thread);
    mailraft_buffer_put(&out, "", 1);
    cr_assert(strncmp((const char *)out.bytes, EARLIER, strlen(EARLIER)) == 0);
    return (const char *)out.bytes + strlen(EARLIER);
}

static void assert_reply(const char *body, const char *expected)
{
    const char *reply = run(body);
    cr_assert_str_eq(reply, expected, "%s: %s", body, reply);
}

/* Returns how often a script made the interpreter call must_stop(). */
static long looks_of(const char *body)
{
    run(body);
    cr_assert_eq(end, SCRIPT_RETURNED, "%s", (const char *)out.bytes);
    return -1 - looks_left;
}

static void assert_failure(const char *body, const char *reason)
{
    const char *reply = run(body);
    enum script_end wanted = strstr(reply, ", on @user_script") != NULL ? SCRIPT_RAISED : SCRIPT_FAILED;
    cr_assert(end == wanted && reply[0] == '-' && strstr(reply, reason) != NULL, "%s: %s", body, reply);
    assert_reply("return 1", ":1\r\n");
}

static void compare(const struct real_redis *redis, const char *body)
{
    char lines[2048];
    snprintf(lines, sizeof lines, "HELLO %d\r\nPING\r\n*3\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n0\r\n", 2 + script.resp3,
             strlen(body), body);
    char *answers = redis_answers(redis, lines);
    char *theirs = strstr(answers, "+PONG\r\n") + strlen("+PONG\r\n");
    for (char *at = theirs; theirs[0] == '-' && (at = strchr(at, '\n')) != NULL && at[1] != '\0';)
        *at = ' '; /* Redis leaves a line break in an error, which clients may misread */
    const char *ours = run(body);
    size_t line = 0;
    for (size_t i = 0; ours[i] != '\0' && ours[i] == theirs[i]; i++)
        line = ours[i] == '\n' ? i + 1 : line;
    cr_assert_str_eq(ours, theirs, "%s\nours:   %.200s\ntheirs: %.200s", body, ours + line, theirs + line);
    free(answers);
}

static const char *const AS_IN_REDIS[] = {
    "",
    "return {1, -2.9, 1e15, 'a', true, false, {{}}, type, cjson.null, nil, 3}, 4",
    "redis.setresp(3) return {true, false}",
    "return {{ok = 'a\\r\\nb'}, {err = 'a\\nb\\n'}, {err = '\\na'}, {err = ''}, {ok = 'a\\0b'}, {ok = 1}}",
    "return {{double = 0.1}, {double = 1/0}, {double = -1/0}, {double = '1'}, {big_number = '1\\n2'}}",
    "return {{map = {a = {1}}}, {set = {a = 1}}, {map = {}}, {verbatim_string = {format = 'md'}}}",
    "return {{verbatim_string = {format = 'md', string = 'a'}}, {verbatim_string = {format = 'long', string = ''}}}",
    "return setmetatable({}, {__index = function() error('no') end})",
    "local e = redis.error_reply return {e('a'), e('-A b\\r\\n'), e('A b'), e(''), e(1), e()}",
    "return {redis.status_reply('a'), redis.status_reply(), redis.sha1hex('a'), redis.sha1hex({})}",
    "return {redis.replicate_commands(), redis.LOG_WARNING, redis.REPL_ALL, redis.set_repl(redis.REPL_NONE)}",
    "return {redis.pcall(), redis.pcall('get', {}), {pcall(redis.call)}, {pcall(error, {err = 'a'})}}",
    "return {xpcall(redis.call, type)}",
    "return {rawget(math, 'pi'), rawget(_G, 'x') == nil, _G._G == _G, getmetatable('').__index == string, _VERSION}",
    "local n = 0 for k in pairs(math) do n = n + 1 end return n",
    "local t = {3, 1} table.insert(t, 2) table.insert(t, 1, 9) table.sort(t) return {table.remove(t, 2), unpack(t)}",
    "return {('ab'):rep(5), ('a'):rep(-1), ('%5s%d'):format('a', 2), math.max(1, '2'), math.random(4, 4)}",
    "return {tostring(nil), tostring(0.1), tostring(setmetatable({}, {__tostring = type}))}",
    "return {loadstring('return 1')(), select(2, loadstring('(')), select(2, loadstring('\\27Lua', 'x'))}",
    "local f = coroutine.wrap(function(a) return coroutine.yield(a + 1) end) return {f(1), f(5)}",
    "return cjson.encode(cjson.decode('[1.5, null, {\"a\": \"/\\\\u00e4\"}, [], true, 1e20]'))",
    "return {bit.band(7, '12', -1), bit.bor(1, 2^32 + 2), bit.bxor(5, 1), bit.rol(-2, 33), bit.tohex(255, -3)}",
    "local t = {} t[1] = t return cjson.encode(cmsgpack.pack(t, {a = t}, type, nil, {[1.5] = 1, [2] = 2}))",
    "local t = {} for i = 1, 2^16 do t[i] = i end return redis.sha1hex(cmsgpack.pack(t, ('a'):rep(2^16)))",
    "return cmsgpack.unpack('\\223\\0\\0\\0\\1\\1\\221\\0\\0\\0\\1\\219\\0\\0\\0\\1a')",
    "return {struct.unpack('bc0s', '\\2abc\\0')}",
    /* clang-format off */
    "bit.band()", "bit.tohex(1, {})", "bit.bor = 1", "cmsgpack.pack()", "cmsgpack.unpack()", "cmsgpack.pack = 1",
    "cmsgpack.unpack_limit('')", "cmsgpack.unpack(('a'):rep(9000))", "struct.pack('z')", "struct.pack('i')",
    "struct.size('i33')", "struct.size('!3')", "struct.size('!0')", "struct.size('c2147483648')", "struct.size = 1",
    "struct.unpack('bc0', '\\255')", "struct.unpack('b', 'a', -1)", "struct.unpack(('i0'):rep(9000), '')",
    "x = 1", "return x", "return _G[{}]", "redis = 1", "KEYS = 1", "math.x = 1", "redis.call = 1", "cjson.encode = 1",
    "rawset(_G, 1, 1)", "table.insert(string, 1)", "setmetatable(_G, {})", "getmetatable('').__index = 1",
    "getmetatable('').__index.len = 1", "select(2, pairs(table)).x = 1", "rawget(_G, 'math').x = 1",
    "loadstring('x = 1')()", "coroutine.wrap(function() x = 1 end)()",
    "error()", "error(true)", "\nerror('a\\nb')", "error('a', 0)", "error({err = '-X b'})", "return 1 + {}", "return (",
    "\033Lua", "local function f() f() end f()", "return redis.call()", "redis.call(true)", "redis.sha1hex()",
    "redis.log(1)", "redis.log('a', 1)", "redis.log(4, 1)", "redis.setresp()", "redis.setresp(4)", "redis.set_repl()",
    "redis.set_repl(4)", "math.random(0)", "math.random(2, 1)", "math.random(1, 2, 3)", "unpack({}, 1, 1e8)",
    "table.insert(1, 1)", "table.insert({})", "string.rep()", "tostring()", "string.gsub('a', 'a')", "string.find('a')",
    "string.gsub('a', 'a', {a = {}})", "string.find('', ('()'):rep(33))", "cjson.decode('{a')", "cjson.decode({})",
    "cjson.encode()", "cjson.encode(type)", "cjson.encode({[1000] = 1})", "table.sort({1, 'a'})",
    "#!lua", "#!js\n", "#! lua\n", "#!lua a=b\n", "#!lua flags=x\n", "#!lua flags=no-writes,\n",
    "#!lua flags=\nerror(1)", "#!lua  flags=allow-stale,no-cluster flags=allow-cross-slot-keys\r\nreturn 1",
    /* clang-format on */
};

Test(interpreter, replies_and_errors_are_those_of_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    real_redis_start(&redis);
    for (size_t i = 0; i < 2 * COUNT(AS_IN_REDIS); i++) {
        script.resp3 = i % 2;
        compare(&redis, AS_IN_REDIS[i / 2]);
    }
    real_redis_stop(&redis);
}

static const char DRAW[] =
    "local function draw(n) seed = seed * 16807 % 2147483647 return seed % n + 1 end "
    "local function join(parts, n) local s = '' for i = 2, draw(n) do s = s .. parts[draw(#parts)] end return s end ";

static void compare_drawn(const char *source, int seeds)
{
    struct real_redis redis;
    real_redis_start(&redis);
    for (int seed = 1; seed <= seeds; seed++) {
        char body[1900];
        snprintf(body, sizeof body, "local seed = %d %s%s", seed, DRAW, source);
        compare(&redis, body);
        cr_assert_eq(end, SCRIPT_RETURNED, "%s", (const char *)out.bytes);
    }
    real_redis_stop(&redis);
}

static const char DRAW_PATTERNS[] =
    "local function all(s, p) local t = {} for a, b in s:gmatch(p) do t[#t + 1] = {a, b} end return t end "
    "local lines = {} "
    "for i = 1, 500 do "
    "  local s = join({'a', 'a', 'a', 'b', 'b', 'B', '1', ' ', '(', ')', ']', '-', '^', '\\0', '\\200'}, 12) "
    "  local p = join({'a', 'b', '.', '.', '*', '+', '-', '?', '(', ')', '()', '(.)', '(a*)', '(.-)', '^', '$', '%', "
    "    '[', ']', '[^', '[a-b]', '[^%s1]', '[]-]', '%a', '%W', '%z', '%p', '%u', '%1', '%2', '%0', '%b()', '%baa', "
    "    '%f[%w]', '%f', '\\0'}, 7) "
    "  local with = ({join({'x', '%0', '%1', '%2', '%'}, 4), {a = 1, b = false}, string.upper})[draw(3)] "
    "  lines[i] = cjson.encode({s, p, {pcall(s.find, s, p, draw(20) - 10, draw(9) == 1)}, {pcall(s.match, s, p)}, "
    "    {pcall(all, s, p)}, {pcall(s.gsub, s, p, with, draw(9) - 1)}}) "
    "end "
    "return lines";

Test(interpreter, drawn_patterns_match_as_in_redis, NEEDS("Redis 7.4"))
{
    compare_drawn(DRAW_PATTERNS, CHECK_MANY(30));
}

/* show() leaves out keys that are tables, because their order depends on addresses. */
static const char DRAW_PACKING[] =
    "local function number() return (2^draw(62) + ({-1, 0, 1, 0.5, 0.1})[draw(5)]) * (draw(2) * 2 - 3) end "
    "local function value(depth) "
    "  local t, keys = {}, draw(2) "
    "  for i = 2, depth > 0 and draw(20) or 0 do t[keys == 1 and i - 1 or draw(60)] = value(depth - 1) end "
    "  return ({t, t, number(), number(), ('a'):rep(2^draw(8) - draw(2) + 1), keys == 1, 1/0, 2^70})[draw(8)] "
    "end "
    "local function show(v) "
    "  if type(v) ~= 'table' then return type(v) == 'number' and ('%.17g'):format(v) or cjson.encode(v) end "
    "  local t = {} "
    "  for k, x in pairs(v) do if type(k) ~= 'table' then t[#t + 1] = show(k) .. '=' .. show(x) end end "
    "  table.sort(t) return '{' .. table.concat(t, ' ') .. '}' "
    "end "
    "local lines, m = {}, cmsgpack "
    "for i = 1, 100 do "
    "  local s, junk = m.pack(value(1), value(1)), string.char(191 + draw(32)) "
    "  for j = 2, draw(30) do junk = junk .. string.char(draw(4) == 1 and 0 or draw(255)) end "
    "  local f = join({'b', 'B', 'h', 'H', 'i', 'I', 'i3', 'I7', 'I12', 'l', 'L', 'T', 'f', 'd', 'x', 'c', 'c5', "
    "    'Bc0', 's', ' ', '<', '>', '>', '!', '!', '!2'}, 7) "
    "  lines[i] = show({s, {m.unpack(s)}, junk, {pcall(m.unpack_one, junk)}, "
    "    {pcall(m.unpack_limit, junk, draw(5) - 2, draw(5) - 2)}, f, {pcall(struct.size, f)}, "
    "    {pcall(struct.pack, f, number(), number(), number(), number())}, "
    "    {pcall(struct.unpack, f, junk, draw(9) - 1)}}) "
    "end "
    "return lines";

Test(interpreter, drawn_values_are_packed_and_unpacked_as_in_redis, NEEDS("Redis 7.4"))
{
    compare_drawn(DRAW_PACKING, CHECK_MANY(15));
}

Test(interpreter, tohex_takes_the_lowest_width)
{
    assert_reply("return {ok = bit.tohex(10, -2^31) .. bit.tohex(11, '2147483647.7')}", "+0000000A0000000B\r\n");
}

Test(interpreter, every_type_of_reply_passes_through_a_script)
{
    const char *all = "*11\r\n+a\r\n-A b\r\n:-1\r\n$2\r\n\r\n\r\n,1.5\r\n(12\r\n#t\r\n#f\r\n=5\r\ntxt:a\r\n"
                      "%1\r\n:1\r\n*0\r\n~1\r\n:2\r\n";
    struct text argument = {(const uint8_t *)all, strlen(all) - 2};
    script.arguments = &argument;
    script.count = 1;
    script.resp3 = true;
    assert_reply("redis.setresp(3) return redis.call(ARGV[1])", all);
    assert_reply("return redis.call('_') == nil and redis.call('$-1') == false and redis.call('*-1') == false",
                 ":1\r\n");
    assert_reply("return {1e30, 0/0}", "*2\r\n:-9223372036854775808\r\n:-9223372036854775808\r\n");
}

Test(interpreter, the_host_gets_flags_and_log_lines)
{
    run("#!lua flags=no-writes,allow-oom\n");
    cr_assert_eq(script.flags, (unsigned)(SCRIPT_HAS_HEADER | SCRIPT_NO_WRITES | SCRIPT_ALLOW_OOM));
    run("redis.log(redis.LOG_NOTICE, 'a', 1)");
    cr_assert_eq(script.flags, 0u);
    cr_assert_str_eq(logged, "2:a 1");
}

Test(interpreter, a_script_leaves_nothing_behind)
{
    const char *look = "return {math.random(1e9), #KEYS, #ARGV, false}";
    char *first = strdup(run(look));
    run("math.randomseed(7) KEYS[1] = 1 ARGV[1] = 1 redis.setresp(3)");
    assert_reply(look, first);
    script.random++;
    cr_assert(strcmp(run(look), first) != 0);
    free(first);
    assert_reply("local seen = {[KEYS] = 1, [ARGV] = 1} "
                 "local function walk(t) "
                 "  if type(t) ~= 'table' or seen[t] then return end "
                 "  seen[t] = 1 "
                 "  assert(not pcall(rawset, t, 1, 1) and not pcall(function() t.x = 1 end)) "
                 "  for k, v in pairs(t) do walk(v) walk(getmetatable(v)) end "
                 "end "
                 "walk(_G) return seen[getmetatable('')]",
                 ":1\r\n");
}

Test(interpreter, a_script_sees_neither_the_machine_nor_addresses)
{
    assert_reply("for name in ('io debug package require dofile loadfile load print getfenv setfenv newproxy "
                 "collectgarbage gcinfo'):gmatch('%a+') do assert(not rawget(_G, name), name) end "
                 "return not (('').dump or cjson.new or next(os, 'clock') or next(os) ~= 'clock')",
                 ":1\r\n");
    assert_reply("return {ok = tostring({}) .. tostring(type)}", "+table: 0x00000001function: 0x00000002\r\n");
    assert_failure("error(type)", "ERR function: 0x00000002 script");
}

Test(interpreter, os_clock_shows_the_processor_time)
{
    assert_reply("local began = os.clock() while os.clock() < began + 0.01 do end return began < 1000", ":1\r\n");
}

/* Each script gets a new Redis, because its settings last there. Here they must not. */
Test(interpreter, the_settings_of_cjson_work_as_in_redis_but_for_one_script, NEEDS("Redis 7.4"))
{
    static const char *const BODIES[] = {
        "return {cjson.encode_sparse_array(true, nil, 3), cjson.encode({[4] = 1}), cjson.encode({[3] = 1})}",
        "cjson.encode_sparse_array('off', 0) return cjson.encode({[40] = 1})",
        "return {cjson.encode_max_depth(1), pcall(cjson.encode, {{}})}",
        "return {cjson.decode_max_depth(1), pcall(cjson.decode, '[[]]')}",
        "return {cjson.encode_number_precision(3), cjson.encode(math.pi)}",
        ("return {cjson.encode_invalid_numbers('null'), cjson.encode(1/0), cjson.encode_invalid_numbers(true), "
         "cjson.encode(1/0)}"),
        "return {cjson.decode_invalid_numbers(false) or 0, pcall(cjson.decode, '0x1')}",
        "return {cjson.encode_keep_buffer(), cjson.encode({1}), cjson.encode_keep_buffer(false) or 0}",
        "cjson.encode_number_precision(15)",
        "cjson.encode_max_depth(1, 2)",
        "cjson.encode_sparse_array('x')"};
    for (size_t i = 0; i < COUNT(BODIES); i++) {
        struct real_redis redis;
        real_redis_start(&redis);
        compare(&redis, BODIES[i]);
        real_redis_stop(&redis);
        assert_reply("return {ok = cjson.encode({{[4] = math.pi}, cjson.decode('[[0x1]]'), (pcall(cjson.encode, 1/0)), "
                     "(pcall(cjson.encode, {[11] = 1}))})}",
                     "+[[null,null,null,3.1415926535898],[[1]],false,false]\r\n");
    }
}

Test(interpreter, no_setting_of_cjson_lifts_the_bounds)
{
    assert_failure("cjson.encode_sparse_array(false, 0) cjson.encode({[2^30] = 1})", "memory");
    assert_failure("cjson.encode_sparse_array(false, 1, 2^30) cjson.encode({[2^30] = 1, [2^40] = 1})", "memory");
    assert_failure("cjson.decode_max_depth(2^30) cjson.decode(('['):rep(1e4))", "(1001)");
    assert_failure("cjson.encode_max_depth(2^30) local t = {} t[1] = t cjson.encode(t)", "(1001)");
    assert_reply("cjson.encode_sparse_array(true) return {ok = cjson.encode({[2^30] = 1})}", "+{\"1073741824\":1}\r\n");
}

Test(interpreter, every_script_can_be_stopped)
{
    static const char *const SLOW[][2] = {
        /* a preparation, and the slow part */
        {"", "spin()"},
        {"", "while true do pcall(spin) end"},
        {"", "while true do xpcall(error, spin) end"},
        {"", "while true do coroutine.resume(coroutine.create(spin)) end"},
        {"local s = ('a'):rep(1e4)", "s:find('.-.-.-.-b$')"},
        {"local s = ('('):rep(1e6)", "s:gsub('%b()', '')"},
        {"local s = ('1'):rep(1e6)", "for i = 1, 100 do local n = s + 1 end"},
        {"local t = {} for i = 1, 1000 do t[i] = -i end", "table.sort(t)"},
        {"local s = 'return a' .. (' or a'):rep(2e5)", "loadstring(s)"},
        {"local s = '[' .. ('[],'):rep(2e5)", "cjson.decode(s)"},
        {SHARED_TABLE, "cjson.encode(t)"},
        {SHARED_TABLE, "return t"},
        {SHARED_TABLE, "cmsgpack.pack(t)"},
        {"local s = '\\222\\16\\0' .. ('a'):rep(2^13)", "cmsgpack.unpack(s)"},
        {"local s = (' '):rep(1e4)", "struct.size(s)"},
    };
    for (size_t i = 0; i < COUNT(SLOW); i++) {
        char body[256];
        snprintf(body, sizeof body, "local function spin() while true do end end %s redis.call('stop') %s", SLOW[i][0],
                 SLOW[i][1]);
        assert_reply(body, "");
        cr_assert_eq(end, SCRIPT_STOPPED, "%s", body);
        assert_reply("return (''):rep(2^31 - 1)", "$0\r\n\r\n");
    }
}

#ifndef CHECK_PLAIN_RUNNER /* the thread sanitizer allows no ticks */
/* Each last statement would take seconds, but has too few hooks and allocations to use up the looks. */
Test(interpreter, crafted_collisions_can_be_stopped)
{
    interpreter_free(interpreter);
    interpreter = interpreter_new(8 * MEMORY_BYTES);
    /* Lua hashes a number as the sum of its halves, modulo the table's size less one. These collide once it grows. */
    run("local t = {} for i = 1, 2^16 do t[2^52 + i % 2^14 * (2^17 - 1) + math.floor(i / 2^14) * (2^32 - 1)] = 1 end "
        "redis.call('stop') t.grow = 1");
    cr_assert_eq(end, SCRIPT_STOPPED);
    /* A table hashes only every second byte of these keys. Their table takes some looks while it grows. */
    looks_until_stop = 25;
    run("local t = {} "
        "for i = 1, 1000 do t[i] = '\"' .. ('a'):rep(24) .. tostring(1000 + i):gsub('.', '%0a') .. '\":1,' end "
        "local s = '{' .. table.concat(t):rep(420) .. '\"a\":1}' "
        "redis.call('stop') cjson.decode(s)");
    cr_assert_eq(end, SCRIPT_STOPPED);
    assert_reply("return 1", ":1\r\n");
}

Test(interpreter, a_large_string_does_not_slow_down_other_instructions)
{
    long alone = looks_of("for i = 1, 1e6 do end");
    cr_assert_lt(looks_of("local s = ('a'):rep(3e6) for i = 1, 1e6 do end"), 8 * alone);
}
#endif

Test(interpreter, a_script_that_exceeds_a_bound_fails)
{
    static const char *const CASES[][2] = {
        /* reason "": the size of C's frames decides which bound comes first */
        {"local s = 'a' while true do pcall(function() s = s .. s end) end", "memory"},
        {"local t while true do t = {t} end", "memory"},
        {"string.rep('abc', 2^31 - 1)", "memory"},
        {"table.insert({}, -2^31, 1)", "memory"},
        {"local s, t = ('1'):rep(1e5), {} for i = 1, 7000 do t[i] = s end redis.call(unpack(t))", "memory"},
        {"cjson.decode('[' .. ('[],'):rep(2e5))", "memory"},
        {SHARED_TABLE "cjson.encode(t)", "memory"},
        {"local t = {('a'):rep(1e5)} t[2], t[3] = t, t cmsgpack.pack(t)", "memory"},
        {"cmsgpack.unpack(('\\145'):rep(1e5))", ""},
        {"cmsgpack.unpack('\\221\\255\\255\\255\\255')", "Missing bytes"},
        {SHARED_TABLE "return t", "too large"},
        {"local t = {} t[1] = t return t", "stack limit"},
        {"local t = {} t.map = t return t", "stack limit"},
        {"local t = {} t[1] = t cjson.encode(t)", "nest"},
        {"cjson.decode(('['):rep(1e4))", "nest"},
        {"unpack({}, -2^31, 2^31 - 1)", "too many results"},
        {"unpack({}, 0, 2^31 - 1)", "too many results"},
        {"error({})", "unknown error"},
        {"local function f() string.gsub('a', 'a', f) end f()", ""},
        {"local function f() table.sort({1, 2}, f) end f()", ""},
        {"local function f() coroutine.wrap(f)() end f()", ""},
        {"assert(loadstring(('function f() '):rep(300)))", ""},
        {"local t = {} for i = 1, 999 do t = {t} end local function f() cjson.encode(t):gsub('.', f) end f()", ""},
    };
    for (size_t i = 0; i < COUNT(CASES); i++)
        assert_failure(CASES[i][0], CASES[i][1]);
    assert_reply("return #('a'):rep(5e4):match(('a?'):rep(5e4))", ":50000\r\n");
}

Test(interpreter, garbage_and_earlier_scripts_take_no_room)
{
    assert_reply("local s = ('a'):rep(1e6) for i = 1, 50 do local copy = s .. i end return 1", ":1\r\n");
    static char body[MEMORY_BYTES / 80];
    for (int i = 0; i < 100; i++) {
        snprintf(body, sizeof body, "return #'%100000d'", i);
        assert_reply(body, ":100000\r\n");
    }
}

/* Calls some scripts with 2 KB of code each, and returns how many were compiled. The compiler looks very often. */
static int count_compiled(int first, int count)
{
    static char body[8000];
    int compiled = 0;
    for (int i = first; i < first + count; i++) {
        snprintf(body, sizeof body, "local text = '%2000d' %5000s", i, "return 1");
        compiled += looks_of(body) > 40;
    }
    return compiled;
}

Test(interpreter, a_thousand_scripts_are_compiled_only_once, IS_SLOW)
{
    cr_assert_eq(count_compiled(0, 1000), 1000);
    cr_assert_eq(count_compiled(0, 1000), 0);
    assert_reply("local t = {} for i = 1, 5e4 do t[i] = i .. '' end return #(('a'):rep(5e5) .. 'b')", ":500001\r\n");
    static uint8_t large[MEMORY_BYTES / 2];
    script.arguments = &(struct text){large, sizeof large};
    script.count = 1;
    assert_reply("return 1", ":1\r\n");
    script.count = 0;
    cr_assert_eq(count_compiled(0, 1000), 0);
}

Test(interpreter, a_stopped_script_leaves_the_others_compiled_and_calls_nothing_more)
{
    static const char *const SLOW[] = {
        "spin()",
        "while true do pcall(spin) say() end",
        "xpcall(spin, say) say()",
        "xpcall(coroutine.wrap(spin), say) say()",
        "coroutine.wrap(function() while true do coroutine.resume(coroutine.create(spin)) say() end end)()",
        "table.sort({spin, spin, spin}, pcall) say()",
        "pcall(string.find, ('a'):rep(1e4), '.-.-.-.-b$') say()",
        "loadstring('return a' .. (' or a'):rep(1e4)) say()",
        "while true do cjson.decode('[' .. ('[],'):rep(1e3) .. '1]') end",
        "local t = {} for i = 1, 60 do t = {t, t} end return t",
    };
    count_compiled(0, 100);
    for (size_t i = 0; i < COUNT(SLOW); i++) {
        char body[256];
        snprintf(body, sizeof body,
                 "local function spin() while true do end end local function say() redis.log(0, 'late') end "
                 "redis.call('stop') %s",
                 SLOW[i]);
        assert_reply(body, "");
        cr_assert_eq(end, SCRIPT_STOPPED, "%s", SLOW[i]);
        cr_assert_str_eq(logged, "", "%s", SLOW[i]);
        cr_assert_eq(count_compiled(0, 100), 0, "%s", SLOW[i]);
    }
}

Test(interpreter, too_many_scripts_push_out_only_some_others, IS_SLOW)
{
    count_compiled(0, 1800);
    int compiled = count_compiled(0, 1800);
    cr_assert(compiled > 0 && compiled < 1500, "%d", compiled);
    compiled = 0; /* new scripts take the place of old ones */
    for (int round = 0; round < 4; round++)
        compiled += count_compiled(2000, 300);
    cr_assert_lt(compiled, 2 * 300);
}

Test(interpreter, compiled_scripts_leave_a_script_all_its_memory)
{
    count_compiled(0, 1000);
    assert_reply("local t = {} for i = 1, 70 do t[i] = ('a'):rep(1e5 + i) end return #t", ":70\r\n");
    assert_failure("local t = {} for i = 1, 90 do t[i] = ('a'):rep(1e5 + i) end", "memory");
}

Test(interpreter, a_large_string_of_an_earlier_script_delays_no_stop)
{
    static uint8_t digits[500 * 1000];
    memset(digits, '1', sizeof digits);
    script.arguments = &(struct text){digits, sizeof digits};
    script.count = 1;
    run("");
    run("local s = ARGV[1] redis.call('stop') for i = 1, 300 do local n = s + 1 end");
    cr_assert_eq(end, SCRIPT_STOPPED);
}
