#include "lua/sandbox.h"

#include <inttypes.h>
#include <stdio.h>
#include <limits.h>
#include <lua5.1/lua-bitop.h>
#include <lua5.1/lualib.h>
#include <math.h>
#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "lua/conversion.h"
#include "lua/packing.h"
#include "lua/pattern.h"

#define READ_ONLY  "Attempt to modify a readonly table"
#define SLOT_BYTES 16 /* of a value in a table */

/* Calls the original of a replaced function. The original runs in our frame, so its error messages stay the same. */
static int call_original(lua_State *lua)
{
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

static int refuse_write(lua_State *lua)
{
    return luaL_error(lua, READ_ONLY);
}

static int refuse_unknown_global(lua_State *lua)
{
    if (!lua_isstring(lua, 2))
        return luaL_error(lua, "Second argument to luaProtectedTableError must be a string or number");
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'", lua_tostring(lua, 2));
}

/* Replaces the table on top of the stack by a proxy. The registry maps each proxy to its table. */
static void seal(lua_State *lua)
{
    lua_newtable(lua);
    lua_newtable(lua);
    lua_pushvalue(lua, -3);
    lua_setfield(lua, -2, "__index");
    lua_pushcfunction(lua, refuse_write);
    lua_setfield(lua, -2, "__newindex");
    lua_pushboolean(lua, false);
    lua_setfield(lua, -2, "__metatable");
    lua_setmetatable(lua, -2);
    lua_pushvalue(lua, -1);
    lua_pushvalue(lua, -3);
    lua_rawset(lua, LUA_REGISTRYINDEX);
    lua_replace(lua, -2);
}

/* Replaces the first argument by its real table if it is a proxy. Returns whether it was one. */
static bool unseal_argument(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_pushvalue(lua, 1);
    lua_rawget(lua, LUA_REGISTRYINDEX);
    bool sealed = lua_istable(lua, -1);
    if (sealed)
        lua_replace(lua, 1);
    else
        lua_pop(lua, 1);
    return sealed;
}

static int guard_raw_read(lua_State *lua)
{
    unseal_argument(lua);
    return call_original(lua);
}

static int guard_raw_write(lua_State *lua)
{
    if (!unseal_argument(lua))
        return call_original(lua);
    lua_pushliteral(lua, READ_ONLY);
    return lua_error(lua);
}

/* Bounds how many elements table.insert and table.remove shift. A sparse table can have a length of billions. */
static void admit_shift(lua_State *lua, bool has_position)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    int64_t length = (int64_t)lua_objlen(lua, 1);
    luaL_argcheck(lua, length < INT_MAX, 1, "table is too long");
    int64_t position = has_position ? luaL_checkint(lua, 2) : length;
    if (position < length)
        cage_admit(lua, (size_t)(length - position) * SLOT_BYTES);
}

static int guard_insert(lua_State *lua)
{
    admit_shift(lua, lua_gettop(lua) == 3);
    return guard_raw_write(lua);
}

static int guard_remove(lua_State *lua)
{
    admit_shift(lua, (int)lua_tointeger(lua, 2) > 0);
    return call_original(lua);
}

static int is_less(lua_State *lua)
{
    lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
    return 1;
}

/* Makes every comparison a call, because the cage sees calls. */
static int guard_sort(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    if (lua_isnoneornil(lua, 2)) {
        lua_settop(lua, 1);
        lua_pushcfunction(lua, is_less);
    }
    return call_original(lua);
}

/* Lua's own count of the results can overflow (CVE-2025-46817). */
static int guard_unpack(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    int64_t first = luaL_optint(lua, 2, 1);
    int64_t last = luaL_optint(lua, 3, (lua_Integer)lua_objlen(lua, 1));
    if (last - first >= LUAI_MAXCSTACK)
        return luaL_error(lua, "too many results to unpack");
    return call_original(lua);
}

static int guard_many_arguments(lua_State *lua)
{
    cage_admit_arguments(lua);
    return call_original(lua);
}

/* Replaces a width of -2^31, because bit.tohex would write outside its buffer (CVE-2024-31449). */
static int guard_tohex(lua_State *lua)
{
    double shifted = lua_tonumber(lua, 2) + 0x1.8p52; /* the library takes the lowest 32 bits of this sum */
    uint64_t bits;
    memcpy(&bits, &shifted, sizeof bits);
    if ((int32_t)bits == INT32_MIN) {
        lua_pushinteger(lua, -8);
        lua_replace(lua, 2);
    }
    return call_original(lua);
}

static int guard_coroutine(lua_State *lua)
{
    cage_expect_coroutine(lua);
    return call_original(lua);
}

/* Returns the text of an error table in place of the table, as Redis 7.0 does. */
static int guard_pcall(lua_State *lua)
{
    int count = call_original(lua);
    if (!lua_toboolean(lua, 1) && lua_istable(lua, 2) && conversion_push_field(lua, 2, "err", LUA_TSTRING))
        lua_replace(lua, 2);
    return count;
}

/* Returns the number of the first argument, and gives it the next one if it has none. A table with weak keys holds the
 * numbers, and the last one under the key 0. */
static lua_Integer serial_number(lua_State *lua)
{
    if (luaL_newmetatable(lua, "serial numbers")) {
        lua_pushliteral(lua, "k");
        lua_setfield(lua, -2, "__mode");
        lua_pushvalue(lua, -1);
        lua_setmetatable(lua, -2);
    }
    int table = lua_gettop(lua);
    lua_pushvalue(lua, 1);
    lua_rawget(lua, table);
    if (!lua_isnil(lua, -1))
        return lua_tointeger(lua, -1);
    lua_rawgeti(lua, table, 0);
    lua_Integer number = lua_tointeger(lua, -1) + 1;
    lua_pushinteger(lua, number);
    lua_rawseti(lua, table, 0);
    lua_pushvalue(lua, 1);
    lua_pushinteger(lua, number);
    lua_rawset(lua, table);
    return number;
}

/* Shows a serial number where Lua would show an address. */
static int guard_tostring(lua_State *lua)
{
    if (lua_topointer(lua, 1) == NULL)
        return call_original(lua);
    if (luaL_callmeta(lua, 1, "__tostring"))
        return 1;
    char text[48];
    snprintf(text, sizeof text, "%s: 0x%08" PRIx64, luaL_typename(lua, 1), (uint64_t)serial_number(lua));
    lua_pushstring(lua, text);
    return 1;
}

static int load_string(lua_State *lua)
{
    const char *source = luaL_checkstring(lua, 1);
    if (cage_compile(lua, conversion_text(lua, 1), luaL_optstring(lua, 2, source)) == 0)
        return 1;
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

/* Replaces string.rep, which leaves much garbage, and repeats even an empty string billions of times. */
static int repeat_string(lua_State *lua)
{
    size_t part_size;
    const char *part = luaL_checklstring(lua, 1, &part_size);
    int count = luaL_checkint(lua, 2);
    size_t size = count > 0 ? part_size * (size_t)count : 0;
    char *bytes = lua_newuserdata(lua, size);
    if (size > 0)
        memcpy(bytes, part, part_size);
    for (size_t done = part_size; done < size; done *= 2)
        memcpy(bytes + done, bytes, done < size - done ? done : size - done);
    lua_pushlstring(lua, bytes, size);
    return 1;
}

/* Returns a number from 0 to below 1. POSIX defines the constants of rand48. */
static double next_fraction(struct random_state *state)
{
    if (state->is_rand48) {
        state->bits = (state->bits * UINT64_C(0x5DEECE66D) + 0xB) % (UINT64_C(1) << 48);
        return (double)((state->bits >> 17) % INT32_MAX) / INT32_MAX;
    }
    state->bits = XXH64(&state->bits, sizeof state->bits, 0);
    return (double)(state->bits >> 11) * 0x1p-53;
}

static int draw_random(lua_State *lua)
{
    double number = next_fraction(lua_touserdata(lua, lua_upvalueindex(2)));
    int count = lua_gettop(lua);
    if (count > 2)
        return luaL_error(lua, "wrong number of arguments");
    if (count > 0) {
        double low = count == 2 ? luaL_checkint(lua, 1) : 1;
        double high = luaL_checkint(lua, count);
        luaL_argcheck(lua, low <= high, count, "interval is empty");
        number = low + floor(number * (high - low + 1));
    }
    lua_pushnumber(lua, number);
    return 1;
}

static int seed_random(lua_State *lua)
{
    struct random_state *state = lua_touserdata(lua, lua_upvalueindex(2));
    uint64_t seed = (uint64_t)luaL_checkinteger(lua, 1);
    state->is_rand48 = true;
    state->bits = (uint64_t)(uint32_t)seed << 16 | 0x330E;
    return 0;
}

/* Each replacement has two upvalues: the original function, and the state of math.random. */
static const struct replacement {
    const char *library, *name;
    lua_CFunction function;
} REPLACEMENTS[] = {
    {"_G", "loadstring", load_string},
    {"_G", "next", guard_raw_read},
    {"_G", "pcall", guard_pcall},
    {"_G", "rawget", guard_raw_read},
    {"_G", "rawset", guard_raw_write},
    {"_G", "setmetatable", guard_raw_write},
    {"_G", "tostring", guard_tostring},
    {"_G", "unpack", guard_unpack},
    {"bit", "band", guard_many_arguments},
    {"bit", "bor", guard_many_arguments},
    {"bit", "bxor", guard_many_arguments},
    {"bit", "tohex", guard_tohex},
    {"coroutine", "create", guard_coroutine},
    {"coroutine", "wrap", guard_coroutine},
    {"math", "max", guard_many_arguments},
    {"math", "min", guard_many_arguments},
    {"math", "random", draw_random},
    {"math", "randomseed", seed_random},
    {"string", "char", guard_many_arguments},
    {"string", "find", pattern_find},
    {"string", "format", guard_many_arguments},
    {"string", "gfind", pattern_gmatch},
    {"string", "gmatch", pattern_gmatch},
    {"string", "gsub", pattern_gsub},
    {"string", "match", pattern_match},
    {"string", "rep", repeat_string},
    {"table", "foreach", guard_raw_read},
    {"table", "insert", guard_insert},
    {"table", "remove", guard_remove},
    {"table", "sort", guard_sort},
};

static void replace_functions(lua_State *lua, struct random_state *random)
{
    for (size_t i = 0; i < sizeof REPLACEMENTS / sizeof *REPLACEMENTS; i++) {
        lua_getglobal(lua, REPLACEMENTS[i].library);
        lua_getfield(lua, -1, REPLACEMENTS[i].name);
        lua_pushlightuserdata(lua, random);
        lua_pushcclosure(lua, REPLACEMENTS[i].function, 2);
        lua_setfield(lua, -2, REPLACEMENTS[i].name);
        lua_pop(lua, 1);
    }
    lua_getglobal(lua, "pairs"); /* it has a `next` of its own */
    lua_getglobal(lua, "next");
    lua_setupvalue(lua, -2, 1);
    lua_pop(lua, 1);
}

/* Removes all other fields from a library. names: each has a space on both sides. */
static void keep_only(lua_State *lua, const char *library, const char *names)
{
    lua_getglobal(lua, library);
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 2)) {
        const char *name = lua_tostring(lua, -2);
        if (strstr(names, lua_pushfstring(lua, " %s ", name)) == NULL) {
            lua_pushnil(lua);
            lua_setfield(lua, -5, name);
        }
    }
    lua_pop(lua, 1);
}

/* Returns the processor time of the whole process in seconds, as in Redis. */
static int read_clock(lua_State *lua)
{
    int64_t user_us, system_us;
    clock_cpu_us(&user_us, &system_us);
    lua_pushnumber(lua, (double)(user_us + system_us) / 1e6);
    return 1;
}

static int open_os(lua_State *lua)
{
    lua_newtable(lua);
    lua_pushcfunction(lua, read_clock);
    lua_setfield(lua, -2, "clock");
    lua_setglobal(lua, "os");
    return 0;
}

static void open_libraries(lua_State *lua)
{
    static const lua_CFunction OPENERS[] = {luaopen_base, luaopen_string, luaopen_table, luaopen_math,
                                            open_os,      luaopen_bit,    packing_open};
    for (size_t i = 0; i < sizeof OPENERS / sizeof *OPENERS; i++) {
        lua_pushcfunction(lua, OPENERS[i]);
        lua_pushnil(lua);
        cage_call_foreign(lua, (struct text){0});
        lua_pop(lua, 1);
    }
    keep_only(lua, "_G",
              " _G _VERSION assert bit cmsgpack coroutine error getmetatable ipairs loadstring math next os"
              " pairs pcall rawequal rawget rawset redis select setmetatable string struct table tonumber tostring"
              " type unpack xpcall ");
    keep_only(lua, "string", " byte char find format gfind gmatch gsub len lower match rep reverse sub upper ");
}

static void refuse_unknown_fields(lua_State *lua, int table)
{
    lua_newtable(lua);
    lua_pushcfunction(lua, refuse_unknown_global);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, table);
}

static void seal_globals(lua_State *lua)
{
    for (lua_pushnil(lua); lua_next(lua, LUA_GLOBALSINDEX);) {
        if (lua_istable(lua, -1))
            seal(lua);
        lua_setglobal(lua, lua_tostring(lua, -2));
    }
    refuse_unknown_fields(lua, LUA_GLOBALSINDEX);
    lua_getglobal(lua, "_G");
    lua_replace(lua, LUA_GLOBALSINDEX);
}

/* Makes getmetatable("") return a sealed copy. */
static void seal_metatable_of_strings(lua_State *lua)
{
    lua_pushliteral(lua, "");
    lua_getmetatable(lua, -1);
    lua_newtable(lua);
    lua_getglobal(lua, "string");
    lua_setfield(lua, -2, "__index");
    seal(lua);
    lua_setfield(lua, -2, "__metatable");
    lua_pop(lua, 2);
}

void sandbox_open(lua_State *lua, struct random_state *random, struct json_settings *json)
{
    open_libraries(lua);
    json_open(lua, json);
    replace_functions(lua, random);
    seal_globals(lua);
    seal_metatable_of_strings(lua);
}

void sandbox_seal_as_globals(lua_State *lua)
{
    refuse_unknown_fields(lua, lua_gettop(lua));
    seal(lua);
}

void sandbox_set_global(lua_State *lua, const char *name)
{
    lua_pushvalue(lua, LUA_GLOBALSINDEX);
    lua_rawget(lua, LUA_REGISTRYINDEX);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, name);
    lua_pop(lua, 1);
}
