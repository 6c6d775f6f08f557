#include "lua/json.h"

#include <limits.h>
#include <lua5.1/lua-cjson.h>
#include <math.h>
#include <string.h>

#include "lua/conversion.h"

#define DEPTH_MAX   1000           /* cjson's usual limit */
#define BYTES_MAX   (INT_MAX / 16) /* cjson keeps sizes in an int, and multiplies them by 12 (CVE-2022-24834) */
#define VALUE_BYTES 32             /* for a number, and for the usual gaps in an array */
#define GAP_BYTES   5              /* a null and its comma */

/* The upvalues of our functions. OWN is cjson's function of the same name, or the first option of a setting. */
#define SETTINGS_AT lua_upvalueindex(1)
#define CJSON_AT    lua_upvalueindex(2)
#define OWN_AT      lua_upvalueindex(3)

/* ---- Settings ---- */

enum json_option {
    SPARSE_CONVERTS,
    SPARSE_RATIO,
    SPARSE_SAFE,
    ENCODE_DEPTH,
    DECODE_DEPTH,
    PRECISION,
    KEEPS_BUFFER,
    ENCODES_INVALID,
    DECODES_INVALID,
    OPTION_END
};

static_assert(OPTION_END == JSON_OPTION_COUNT, "the settings have room for all options");

static const char *const SWITCH[] = {"off", "on", NULL}, *const SWITCH_OR_NULL[] = {"off", "on", "null", NULL};

static const struct option_row {
    const char *function; /* that has this option as its first argument; NULL: it is a further one */
    int usual;
    int given_max;              /* cjson gets no higher value */
    const char *const *choices; /* NULL: it is a number ... */
    int min, max;               /* ... in this range */
} OPTIONS[] = {
    [SPARSE_CONVERTS] = {"encode_sparse_array", 0, 1, .choices = SWITCH},
    [SPARSE_RATIO] = {NULL, 2, INT_MAX, .max = INT_MAX},
    [SPARSE_SAFE] = {NULL, 10, INT_MAX, .max = INT_MAX},
    [ENCODE_DEPTH] = {"encode_max_depth", DEPTH_MAX, DEPTH_MAX, .min = 1, .max = INT_MAX},
    [DECODE_DEPTH] = {"decode_max_depth", DEPTH_MAX, DEPTH_MAX, .min = 1, .max = INT_MAX},
    [PRECISION] = {"encode_number_precision", 14, 14, .min = 1, .max = 14},
    [KEEPS_BUFFER] = {"encode_keep_buffer", 1, 0, .choices = SWITCH}, /* an abort would lose memory from malloc() */
    [ENCODES_INVALID] = {"encode_invalid_numbers", 0, 2, .choices = SWITCH_OR_NULL},
    [DECODES_INVALID] = {"decode_invalid_numbers", 1, 1, .choices = SWITCH},
};

/* Returns how many options a setting has. */
static int count_from(int first)
{
    int end = first + 1;
    while (end < OPTION_END && OPTIONS[end].function == NULL)
        end++;
    return end - first;
}

static void push_option(lua_State *lua, const struct option_row *option, int value)
{
    if (option->choices == NULL)
        lua_pushinteger(lua, value);
    else if (value <= 1)
        lua_pushboolean(lua, value);
    else
        lua_pushstring(lua, option->choices[value]);
}

static int read_option(lua_State *lua, const struct option_row *option, int argument)
{
    if (option->choices != NULL && lua_isboolean(lua, argument))
        return lua_toboolean(lua, argument);
    if (option->choices != NULL)
        return luaL_checkoption(lua, argument, NULL, option->choices);
    lua_Integer number = luaL_checkinteger(lua, argument);
    if (number < option->min || number > option->max)
        luaL_argerror(lua, argument,
                      lua_pushfstring(lua, "expected integer between %d and %d", option->min, option->max));
    return (int)number;
}

/* Changes the options of a setting for which there are arguments, and returns all of its options. */
static int change_setting(lua_State *lua)
{
    struct json_settings *settings = lua_touserdata(lua, SETTINGS_AT);
    int first = (int)lua_tointeger(lua, OWN_AT), count = count_from(first);
    luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
    lua_settop(lua, count);
    for (int i = 0; i < count; i++) {
        if (!lua_isnil(lua, 1 + i))
            settings->wanted[first + i] = read_option(lua, &OPTIONS[first + i], 1 + i);
        push_option(lua, &OPTIONS[first + i], settings->wanted[first + i]);
    }
    return count;
}

/* Gives all settings to the cjson at an index. */
static void give_settings(lua_State *lua, int cjson, struct json_settings *settings)
{
    settings->given[0] = -1; /* the script may be stopped halfway */
    for (int first = 0; first < OPTION_END; first += count_from(first)) {
        lua_getfield(lua, cjson, OPTIONS[first].function);
        for (int i = first; i < first + count_from(first); i++)
            push_option(lua, &OPTIONS[i],
                        settings->wanted[i] < OPTIONS[i].given_max ? settings->wanted[i] : OPTIONS[i].given_max);
        lua_call(lua, count_from(first), 0);
    }
    memcpy(settings->given, settings->wanted, sizeof settings->given);
}

void json_reset(struct json_settings *settings)
{
    for (int i = 0; i < OPTION_END; i++)
        settings->wanted[i] = OPTIONS[i].usual;
}

/* ---- Encoding and decoding ---- */

static void admit(lua_State *lua, size_t bytes)
{
    cage_admit(lua, bytes <= BYTES_MAX ? bytes : SIZE_MAX);
}

/* Returns the size of the gaps that a script's settings allow in an array, beyond the usual ones. */
static size_t measure_gaps(lua_State *lua, double count, double highest_key)
{
    const int *wanted = ((const struct json_settings *)lua_touserdata(lua, SETTINGS_AT))->wanted;
    double usual = fmax(count * OPTIONS[SPARSE_RATIO].usual, OPTIONS[SPARSE_SAFE].usual);
    double allowed = wanted[SPARSE_RATIO] == 0 ? INT_MAX : fmax(count * wanted[SPARSE_RATIO], wanted[SPARSE_SAFE]);
    double length = fmin(highest_key, allowed);
    return length > usual ? (size_t)fmin(length, INT_MAX) * GAP_BYTES : 0;
}

/* Adds an upper bound for the JSON of the value on top of the stack. cjson itself knows no bound. */
static void measure(lua_State *lua, int depth, size_t *bytes)
{
    *bytes += VALUE_BYTES;
    if (lua_type(lua, -1) == LUA_TSTRING) {
        struct text text = conversion_text(lua, -1);
        for (size_t i = 0; i < text.size; i++)
            *bytes += text.bytes[i] < ' ' || text.bytes[i] == 127 ? 6 : 2;
    }
    admit(lua, *bytes);
    if (!lua_istable(lua, -1))
        return;
    if (depth > DEPTH_MAX || !lua_checkstack(lua, LUA_MINSTACK))
        luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
    double count = 0, highest_key = 0;
    bool is_array = true;
    for (lua_pushnil(lua); lua_next(lua, -2); count++) {
        measure(lua, depth + 1, bytes);
        lua_pop(lua, 1);
        is_array &= lua_type(lua, -1) == LUA_TNUMBER && lua_tonumber(lua, -1) >= 1;
        if (is_array && lua_tonumber(lua, -1) > highest_key)
            highest_key = lua_tonumber(lua, -1);
        if (lua_isstring(lua, -1))
            measure(lua, depth, bytes);
    }
    if (is_array && highest_key > count)
        admit(lua, *bytes += measure_gaps(lua, count, highest_key));
}

/* Calls cjson. An abort waits for the end of encode, and for the growth of one table in decode. With crafted keys, that
 * can triple a script's time. */
static int call_cjson(lua_State *lua, struct text input)
{
    struct json_settings *settings = lua_touserdata(lua, SETTINGS_AT);
    if (memcmp(settings->wanted, settings->given, sizeof settings->given) != 0)
        give_settings(lua, CJSON_AT, settings);
    lua_pushvalue(lua, OWN_AT);
    lua_pushvalue(lua, 1);
    return cage_call_foreign(lua, input) == 0 ? 1 : luaL_error(lua, "%s", lua_tostring(lua, -1));
}

static int encode(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    size_t bytes = 0;
    measure(lua, 1, &bytes);
    return call_cjson(lua, (struct text){0});
}

static int decode(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    size_t size;
    luaL_checklstring(lua, 1, &size);
    admit(lua, size);
    return call_cjson(lua, conversion_text(lua, 1));
}

/* ---- Opening ---- */

/* Returns cjson, once it has given up its buffer from malloc(). The argument points to the settings. */
static int open_cjson(lua_State *lua)
{
    struct json_settings *settings = lua_touserdata(lua, 1);
    luaopen_cjson(lua);
    give_settings(lua, lua_gettop(lua), settings);
    return 1;
}

/* Pops the last upvalue of a function, and adds the function to the table below that. cjson lies below the table. */
static void add_function(lua_State *lua, const char *name, lua_CFunction function, struct json_settings *settings)
{
    lua_pushlightuserdata(lua, settings);
    lua_pushvalue(lua, -4);
    lua_pushvalue(lua, -3);
    lua_pushcclosure(lua, function, 3);
    lua_setfield(lua, -3, name);
    lua_pop(lua, 1);
}

void json_open(lua_State *lua, struct json_settings *settings)
{
    static const char *const CONSTANTS[] = {"_NAME", "_VERSION", "null"};
    json_reset(settings);
    lua_pushcfunction(lua, open_cjson);
    lua_pushlightuserdata(lua, settings);
    cage_call_foreign(lua, (struct text){0});
    lua_newtable(lua);
    for (size_t i = 0; i < sizeof CONSTANTS / sizeof *CONSTANTS; i++) {
        lua_getfield(lua, -2, CONSTANTS[i]);
        lua_setfield(lua, -2, CONSTANTS[i]);
    }
    lua_getfield(lua, -2, "encode");
    add_function(lua, "encode", encode, settings);
    lua_getfield(lua, -2, "decode");
    add_function(lua, "decode", decode, settings);
    for (int first = 0; first < OPTION_END; first += count_from(first)) {
        lua_pushinteger(lua, first);
        add_function(lua, OPTIONS[first].function, change_setting, settings);
    }
    lua_setglobal(lua, "cjson");
    lua_pop(lua, 1);
}
