#include "lua/interpreter.h"

#include <ctype.h>
#include <sha1.h>
#include <string.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "lua/conversion.h"
#include "lua/sandbox.h"
#include "resp/number.h"
#include "resp/reply.h"

#define KEPT_BYTES_MAX  (64 * 1024) /* a larger scratch buffer is freed after the script */
#define ERROR_BYTES_MAX (16 * 1024) /* a longer error text is cut */
#define COMMAND_STEPS   (1 << 20)   /* the work for a command. It is set high, so that must_stop() follows each */

struct interpreter {
    struct cage *cage;                     /* its state's registry maps SHAs to compiled scripts and libraries */
    unsigned next_share;                   /* of the compiled scripts, for forget() */
    struct mailraft_buffer words, scratch; /* a command as struct text[]; its reply, or a line for the log */

    /* These are valid while a script is compiled or run. */
    const struct script *script;
    const struct script_host *host;
    const struct library_listener *listener; /* NULL, unless a library is new */
    struct conversion answer;
    size_t size_before; /* of answer.out */
    struct random_state random;
    struct json_settings json;
    bool failed;
    bool has_raised;     /* it has failed because its own code raised an error */
    bool wants_rollback; /* ... which is a table with the field rollback = true */
};

/* Every function of the table `redis` has the interpreter as its upvalue. */
static struct interpreter *interpreter_of(lua_State *lua)
{
    return lua_touserdata(lua, lua_upvalueindex(1));
}

static int return_error(lua_State *lua, const char *text)
{
    conversion_push_error(lua, text_from(text));
    return 1;
}

static int raise_error(lua_State *lua, const char *text)
{
    return_error(lua, text);
    return lua_error(lua);
}

/* Collects the arguments as the words of a command. Returns an error's text, or NULL. */
static const char *collect_words(lua_State *lua, struct mailraft_buffer *words)
{
    cage_admit_arguments(lua);
    buffer_clear(words);
    for (int i = 1; i <= lua_gettop(lua); i++) {
        if (lua_type(lua, i) == LUA_TNUMBER) { /* Lua itself would keep only 14 digits */
            char digits[NUMBER_DOUBLE_MAX];
            double number = lua_tonumber(lua, i);
            number_write_shortest(digits, number == 0 ? 0 : number);
            lua_pushstring(lua, digits);
            lua_replace(lua, i);
        }
        struct text word = conversion_text(lua, i);
        if (word.bytes == NULL)
            return "ERR Lua redis lib command arguments must be strings or integers";
        mailraft_buffer_put(words, &word, sizeof word);
    }
    return words->size == 0 ? "ERR Please specify at least one argument for this redis lib call" : NULL;
}

static int redis_pcall(lua_State *lua)
{
    struct interpreter *interpreter = interpreter_of(lua);
    const char *error = collect_words(lua, &interpreter->words);
    if (error != NULL)
        return return_error(lua, error);
    buffer_clear(&interpreter->scratch);
    interpreter->host->call(interpreter->host->context, (const void *)interpreter->words.bytes, (size_t)lua_gettop(lua),
                            interpreter->answer.script_resp3, &interpreter->scratch);
    cage_work(lua, COMMAND_STEPS);
    lua_settop(lua, 0);
    conversion_push_reply(lua, (const char *)interpreter->scratch.bytes);
    return 1;
}

static int redis_call(lua_State *lua)
{
    redis_pcall(lua);
    if (!lua_istable(lua, -1) || !conversion_push_field(lua, lua_gettop(lua), "err", LUA_TSTRING))
        return 1;
    lua_pop(lua, 1);
    return lua_error(lua);
}

static int redis_acl_check_cmd(lua_State *lua)
{
    struct interpreter *interpreter = interpreter_of(lua);
    const char *error = collect_words(lua, &interpreter->words);
    if (error != NULL)
        return raise_error(lua, error);
    enum script_right right = interpreter->host->check(interpreter->host->context,
                                                       (const void *)interpreter->words.bytes, (size_t)lua_gettop(lua));
    cage_work(lua, COMMAND_STEPS);
    if (right == SCRIPT_NO_COMMAND)
        return raise_error(lua, "ERR Invalid command passed to redis.acl_check_cmd()");
    lua_pushboolean(lua, right == SCRIPT_PERMITTED);
    return 1;
}

static int redis_error_reply(lua_State *lua)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING)
        return return_error(lua, "ERR wrong number or type of arguments");
    const char *text = lua_tostring(lua, 1);
    return return_error(lua, text + (text[0] == '-'));
}

static int redis_status_reply(lua_State *lua)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING)
        return return_error(lua, "ERR wrong number or type of arguments");
    conversion_wrap(lua, "ok");
    return 1;
}

static int redis_sha1hex(lua_State *lua)
{
    if (lua_gettop(lua) != 1)
        return raise_error(lua, "ERR wrong number of arguments");
    char sha[SCRIPT_SHA_BYTES];
    interpreter_sha(conversion_text(lua, 1), sha);
    lua_pushstring(lua, sha);
    return 1;
}

static int redis_log(lua_State *lua)
{
    if (lua_gettop(lua) < 2)
        return raise_error(lua, "ERR redis.log() requires two arguments or more.");
    if (!lua_isnumber(lua, 1))
        return raise_error(lua, "ERR First argument must be a number (log level).");
    lua_Integer level = lua_tointeger(lua, 1);
    if (level < 0 || level > 3)
        return raise_error(lua, "ERR Invalid log level.");
    cage_admit_arguments(lua);
    struct interpreter *interpreter = interpreter_of(lua);
    struct mailraft_buffer *line = &interpreter->scratch;
    buffer_clear(line);
    for (int i = 2; i <= lua_gettop(lua); i++) {
        struct text word = conversion_text(lua, i);
        mailraft_buffer_put(line, word.bytes, word.size);
        mailraft_buffer_put(line, " ", 1);
    }
    interpreter->host->log(interpreter->host->context, (int)level, (struct text){line->bytes, line->size - 1});
    return 0;
}

static int redis_setresp(lua_State *lua)
{
    if (lua_gettop(lua) != 1)
        return raise_error(lua, "ERR redis.setresp() requires one argument.");
    lua_Integer version = lua_tointeger(lua, 1);
    if (version != 2 && version != 3)
        return raise_error(lua, "ERR RESP version must be 2 or 3.");
    interpreter_of(lua)->answer.script_resp3 = version == 3;
    return 0;
}

static int redis_replicate_commands(lua_State *lua)
{
    lua_pushboolean(lua, true);
    return 1;
}

/* Only checks its argument, because every write is replicated. */
static int redis_set_repl(lua_State *lua)
{
    if (lua_gettop(lua) != 1)
        return raise_error(lua, "ERR redis.set_repl() requires one argument."); /* Redis's words */
    lua_Integer flags = lua_tointeger(lua, 1);
    if (flags < 0 || flags > 3)
        return raise_error(lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
    return 0;
}

static const luaL_Reg FUNCTIONS[] = {
    {"call", redis_call},
    {"pcall", redis_pcall},
    {"acl_check_cmd", redis_acl_check_cmd},
    {"error_reply", redis_error_reply},
    {"status_reply", redis_status_reply},
    {"sha1hex", redis_sha1hex},
    {"log", redis_log},
    {"setresp", redis_setresp},
    {"replicate_commands", redis_replicate_commands},
    {"set_repl", redis_set_repl},
};

struct named_number {
    const char *name;
    unsigned number;
};

static const struct named_number CONSTANTS[] = {
    {"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2},   {"LOG_WARNING", 3}, {"REPL_NONE", 0},
    {"REPL_AOF", 1},  {"REPL_SLAVE", 2},  {"REPL_REPLICA", 2}, {"REPL_ALL", 3},    {"REDIS_VERSION_NUM", 0x070400},
};

static const struct named_number FLAGS[] = {
    {"no-writes", SCRIPT_NO_WRITES}, {"allow-oom", SCRIPT_ALLOW_OOM}, {"allow-stale", 0}, {"no-cluster", 0},
    {"allow-cross-slot-keys", 0},
};

static void furnish(lua_State *lua, void *context)
{
    struct interpreter *interpreter = context;
    lua_newtable(lua);
    for (size_t i = 0; i < sizeof FUNCTIONS / sizeof *FUNCTIONS; i++) {
        lua_pushlightuserdata(lua, interpreter);
        lua_pushcclosure(lua, FUNCTIONS[i].func, 1);
        lua_setfield(lua, -2, FUNCTIONS[i].name);
    }
    for (size_t i = 0; i < sizeof CONSTANTS / sizeof *CONSTANTS; i++) {
        lua_pushnumber(lua, CONSTANTS[i].number);
        lua_setfield(lua, -2, CONSTANTS[i].name);
    }
    lua_pushliteral(lua, "7.4.0");
    lua_setfield(lua, -2, "REDIS_VERSION");
    lua_setglobal(lua, "redis");
    sandbox_open(lua, &interpreter->random, &interpreter->json);
    lua_getglobal(lua, "redis");
    sandbox_set_global(lua, "server"); /* Valkey's name */
    library_furnish(lua);
}

/* Forgets the compiled scripts of one share. The shares take turns, whatever was used lately. Otherwise scripts that
 * are called in a cycle, and do not all fit, would each be forgotten just before their next call. */
static void forget(lua_State *lua, void *context)
{
    struct interpreter *interpreter = context;
    unsigned share = interpreter->next_share++ % CAGE_SHARES;
    for (lua_pushnil(lua); lua_next(lua, LUA_REGISTRYINDEX); lua_pop(lua, 1))
        if (lua_type(lua, -2) == LUA_TSTRING && lua_objlen(lua, -2) == SCRIPT_SHA_BYTES - 1 &&
            (unsigned)lua_tostring(lua, -2)[0] % CAGE_SHARES == share) {
            lua_pushvalue(lua, -2);
            lua_pushnil(lua);
            lua_rawset(lua, LUA_REGISTRYINDEX);
        }
}

struct interpreter *interpreter_new(size_t memory_bytes_max)
{
    struct interpreter *interpreter = memory_new(sizeof *interpreter);
    interpreter->cage = cage_new(memory_bytes_max, (struct cage_owner){interpreter, furnish, forget});
    return interpreter;
}

size_t interpreter_bytes(const struct interpreter *interpreter)
{
    return cage_bytes(interpreter->cage);
}

void interpreter_free(struct interpreter *interpreter)
{
    if (interpreter == NULL)
        return;
    cage_free(interpreter->cage);
    buffer_fini(&interpreter->words);
    buffer_fini(&interpreter->scratch);
    memory_free(interpreter);
}

void interpreter_sha(struct text body, char sha[SCRIPT_SHA_BYTES])
{
    SHA1Data(body.size > 0 ? body.bytes : (const uint8_t *)"", body.size, sha);
}

/* Removes a prefix from a text. Returns false if the text does not begin with it. */
static bool take_prefix(struct text *text, const char *prefix)
{
    size_t size = strlen(prefix);
    if (text->size < size || memcmp(text->bytes, prefix, size) != 0)
        return false;
    *text = (struct text){text->bytes + size, text->size - size};
    return true;
}

/* Removes and returns what precedes the first of the separators. A zero byte always counts as a separator. */
static struct text take_until(struct text *text, const char *separators)
{
    struct text part = {text->bytes, 0};
    while (part.size < text->size && strchr(separators, part.bytes[part.size]) == NULL)
        part.size++;
    *text = (struct text){text->bytes + part.size, text->size - part.size};
    return part;
}

static struct text take_word(struct text *line)
{
    while (line->size > 0 && isspace(line->bytes[0]))
        *line = (struct text){line->bytes + 1, line->size - 1};
    return take_until(line, " \t\r");
}

static bool refuse_header(struct mailraft_buffer *out, const char *reason, struct text word)
{
    char shown[256] = "";
    memcpy(shown, word.bytes, MIN(word.size, sizeof shown - 1));
    reply_put_error(out, "ERR %s%s", reason, shown);
    return false;
}

static bool read_flags(struct text list, unsigned *flags, struct mailraft_buffer *out)
{
    for (bool more = list.size > 0; more; more = take_prefix(&list, ",")) {
        struct text name = take_until(&list, ",");
        size_t i = 0;
        while (!text_equals(name, text_from(FLAGS[i].name)))
            if (++i == sizeof FLAGS / sizeof *FLAGS)
                return refuse_header(out, "Unexpected flag in script shebang: ", name);
        *flags |= FLAGS[i].number;
    }
    return true;
}

/* Sets the script's flags. Returns false after it has appended an error. */
static bool read_header(struct script *script, struct mailraft_buffer *out)
{
    struct text rest = script->body;
    script->flags = take_prefix(&rest, "#!") ? SCRIPT_HAS_HEADER : 0;
    if (script->flags == 0)
        return true;
    rest = script->body;
    struct text line = take_until(&rest, "\n");
    if (!take_prefix(&rest, "\n"))
        return refuse_header(out, "Invalid script shebang", text_from(""));
    struct text word = take_word(&line);
    if (!text_equals(word, text_from("#!lua")))
        return refuse_header(out, "Unexpected engine in script shebang: ", word);
    while ((word = take_word(&line)).size > 0) {
        if (!take_prefix(&word, "flags="))
            return refuse_header(out, "Unknown lua shebang option: ", word);
        if (!read_flags(word, &script->flags, out))
            return false;
    }
    return true;
}

/* Replaces all that the script has answered so far by an error. */
static void fail(struct interpreter *interpreter, const char *prefix, const char *text)
{
    interpreter->failed = true;
    interpreter->answer.out->size = interpreter->size_before;
    reply_put_error(interpreter->answer.out, "%s%.*s", prefix, ERROR_BYTES_MAX, text);
}

/* Pushes the script as a function, or fails. */
static void compile(lua_State *lua, void *context)
{
    struct interpreter *interpreter = context;
    const struct script *script = interpreter->script;
    lua_getfield(lua, LUA_REGISTRYINDEX, script->sha);
    if (lua_isfunction(lua, -1))
        return;
    lua_pop(lua, 1);
    struct text source = script->body;
    if (take_prefix(&source, "#!"))
        take_until(&source, "\n");
    if (cage_compile(lua, source, "@user_script") != 0) {
        fail(interpreter, "ERR Error compiling script (new function): ", lua_tostring(lua, -1));
        return;
    }
    lua_pushvalue(lua, -1);
    lua_setfield(lua, LUA_REGISTRYINDEX, script->sha);
}

/* Pushes the table of a library's functions, or fails. A new library begins anew even if the same code is compiled. */
static void compile_library(lua_State *lua, void *context)
{
    struct interpreter *interpreter = context;
    const struct script *script = interpreter->script;
    lua_getfield(lua, LUA_REGISTRYINDEX, script->sha);
    if (lua_istable(lua, -1) && interpreter->listener == NULL)
        return;
    lua_pop(lua, 1);
    const uint8_t *end = memchr(script->body.bytes, '\n', script->body.size);
    struct text source = {end, end != NULL ? script->body.size - (size_t)(end - script->body.bytes) : 0};
    cage_expect_string(lua, source.size);
    if (cage_compile(lua, source, "@user_function") != 0) {
        fail(interpreter, "ERR Error compiling function: ", lua_tostring(lua, -1));
    } else if (!library_run(lua, interpreter->listener)) {
        const char *text = lua_tostring(lua, -1); /* redis.log() raises a table */
        if (text == NULL && conversion_push_field(lua, lua_gettop(lua), "err", LUA_TSTRING))
            fail(interpreter, "ERR Error registering functions: ", lua_tostring(lua, -1));
        else
            fail(interpreter, "ERR Error registering functions: ERR ", text != NULL ? text : "unknown error");
    } else {
        lua_pushvalue(lua, -1);
        lua_setfield(lua, LUA_REGISTRYINDEX, script->sha);
    }
}

static void push_list(lua_State *lua, const struct text *texts, size_t from, size_t to)
{
    lua_createtable(lua, (int)(to - from), 0);
    for (size_t i = from; i < to; i++) {
        cage_work(lua, 1 + texts[i].size);
        lua_pushlstring(lua, texts[i].size > 0 ? (const char *)texts[i].bytes : "", texts[i].size);
        lua_rawseti(lua, -2, (int)(i - from + 1));
    }
}

static void set_list(lua_State *lua, const char *name, const struct text *texts, size_t from, size_t to)
{
    push_list(lua, texts, from, to);
    sandbox_set_global(lua, name);
}

/* Makes a list garbage, because it would take room from the compiled scripts. */
static void clear_list(lua_State *lua, const char *name)
{
    lua_pushboolean(lua, false);
    sandbox_set_global(lua, name);
}

/* Turns a raised value into an error's text. Lua calls this while the place of the error is still known. */
static int describe_error(lua_State *lua)
{
    if (lua_istable(lua, 1) && conversion_push_field(lua, 1, "rollback", LUA_TBOOLEAN))
        interpreter_of(lua)->wants_rollback = lua_toboolean(lua, -1);
    if (!lua_istable(lua, 1)) {
        lua_pushliteral(lua, "ERR ");
        lua_getglobal(lua, "tostring");
        lua_pushvalue(lua, 1);
        lua_call(lua, 1, 1);
        lua_concat(lua, 2);
    } else if (!conversion_push_field(lua, 1, "err", LUA_TSTRING)) {
        lua_pushliteral(lua, "ERR unknown error");
    }
    const struct script *script = interpreter_of(lua)->script;
    struct text name = script->function.size > 0 ? script->function : text_from(script->sha);
    lua_pushlstring(lua, (const char *)name.bytes, name.size);
    lua_insert(lua, -2);
    lua_Debug place;
    for (int level = 1; lua_getstack(lua, level, &place) && lua_getinfo(lua, "Sl", &place); level++)
        if (strcmp(place.what, "C") != 0) {
            lua_pushfstring(lua, "%s script: %s, on %s:%d.", lua_tostring(lua, -1), lua_tostring(lua, -2), place.source,
                            place.currentline);
            break;
        }
    return 1;
}

static int put_answer(lua_State *lua)
{
    conversion_put_reply(lua, &interpreter_of(lua)->answer);
    return 0;
}

static void push_handlers(lua_State *lua, struct interpreter *interpreter)
{
    lua_pushlightuserdata(lua, interpreter);
    lua_pushcclosure(lua, describe_error, 1);
    lua_pushlightuserdata(lua, interpreter);
    lua_pushcclosure(lua, put_answer, 1);
}

/* Calls what lies above the handlers, and puts its answer. Only these two protected calls can raise an error, because a
 * lack of memory aborts (cage.h). */
static void call_and_answer(lua_State *lua, struct interpreter *interpreter, int argument_count)
{
    int status = lua_pcall(lua, argument_count, 1, 1);
    interpreter->has_raised = status != 0;
    if (status == 0)
        status = lua_pcall(lua, 1, 0, 1);
    if (status != 0)
        fail(interpreter, status == LUA_ERRRUN ? "" : "ERR ", lua_tostring(lua, -1));
}

static void run_function(lua_State *lua, void *context)
{
    struct interpreter *interpreter = context;
    const struct script *script = interpreter->script;
    push_handlers(lua, interpreter);
    compile_library(lua, interpreter);
    if (interpreter->failed)
        return;
    cage_expect_kept(lua);
    lua_pushnil(lua);
    sandbox_set_global(lua, "KEYS");
    lua_pushnil(lua);
    sandbox_set_global(lua, "ARGV");
    lua_pushlstring(lua, (const char *)script->function.bytes, script->function.size);
    lua_rawget(lua, -2);
    lua_remove(lua, -2);
    push_list(lua, script->arguments, 0, script->key_count);
    push_list(lua, script->arguments, script->key_count, script->count);
    call_and_answer(lua, interpreter, 2);
}

static void run(lua_State *lua, void *context)
{
    struct interpreter *interpreter = context;
    const struct script *script = interpreter->script;
    push_handlers(lua, interpreter);
    compile(lua, interpreter); /* the script may have been forgotten since it was loaded */
    if (interpreter->failed)
        return;
    cage_expect_string(lua, script->body.size); /* for its constants */
    set_list(lua, "KEYS", script->arguments, 0, script->key_count);
    set_list(lua, "ARGV", script->arguments, script->key_count, script->count);
    call_and_answer(lua, interpreter, 0);
    clear_list(lua, "KEYS");
    clear_list(lua, "ARGV");
}

static enum script_end carry_out(struct interpreter *interpreter, const struct script *script,
                                 const struct script_host *host, void (*task)(lua_State *lua, void *context))
{
    interpreter->script = script;
    interpreter->host = host;
    interpreter->size_before = interpreter->answer.out->size;
    interpreter->failed = interpreter->has_raised = interpreter->wants_rollback = false;
    enum cage_end end = cage_run(interpreter->cage, host, task);
    if (interpreter->scratch.room > KEPT_BYTES_MAX)
        buffer_fini(&interpreter->scratch);
    if (end == CAGE_STOPPED) {
        interpreter->answer.out->size = interpreter->size_before;
        return SCRIPT_STOPPED;
    }
    if (end != CAGE_DONE)
        fail(interpreter, "ERR the script ", end == CAGE_NO_MEMORY ? "needs too much memory" : "nests too deeply");
    else if (interpreter->has_raised && !interpreter->wants_rollback)
        return SCRIPT_RAISED;
    return interpreter->failed ? SCRIPT_FAILED : SCRIPT_RETURNED;
}

enum script_end interpreter_load(struct interpreter *interpreter, struct script *script, const struct script_host *host,
                                 struct mailraft_buffer *out)
{
    interpreter->answer = (struct conversion){.out = out};
    return read_header(script, out) ? carry_out(interpreter, script, host, compile) : SCRIPT_FAILED;
}

enum script_end interpreter_load_library(struct interpreter *interpreter, const struct script *script,
                                         const struct script_host *host, struct library_listener listener,
                                         struct mailraft_buffer *out)
{
    interpreter->answer = (struct conversion){.out = out};
    interpreter->listener = &listener;
    enum script_end end = carry_out(interpreter, script, host, compile_library);
    interpreter->listener = NULL;
    return end;
}

enum script_end interpreter_run(struct interpreter *interpreter, const struct script *script,
                                const struct script_host *host, struct mailraft_buffer *out)
{
    interpreter->answer =
        (struct conversion){.out = out, .bytes_max = script->answer_bytes_max, .client_resp3 = script->resp3};
    interpreter->random = (struct random_state){.bits = script->random};
    json_reset(&interpreter->json);
    return carry_out(interpreter, script, host, script->function.size > 0 ? run_function : run);
}
