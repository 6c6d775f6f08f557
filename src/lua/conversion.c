#include "lua/conversion.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "resp/number.h"
#include "resp/reply.h"

#define DEPTH_MAX   128  /* of tables in a reply */
#define VALUE_STEPS 1024 /* the work for one value. It is set high, because a walk through a sparse table is slow */

struct text conversion_text(lua_State *lua, int index)
{
    size_t size;
    const char *bytes = lua_tolstring(lua, index, &size);
    return (struct text){(const uint8_t *)bytes, size};
}

bool conversion_push_field(lua_State *lua, int table, const char *name, int type)
{
    lua_pushstring(lua, name);
    lua_rawget(lua, table);
    if (lua_type(lua, -1) == type)
        return true;
    lua_pop(lua, 1);
    return false;
}

void conversion_wrap(lua_State *lua, const char *name)
{
    lua_createtable(lua, 0, 1);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, name);
}

static bool is_line_end(uint8_t byte)
{
    return byte == '\r' || byte == '\n';
}

void conversion_push_error(lua_State *lua, struct text text)
{
    const uint8_t *space = memchr(text.bytes, ' ', text.size);
    size_t from = space == NULL ? 0 : (size_t)(space + 1 - text.bytes), to = text.size;
    if (space == NULL)
        lua_pushliteral(lua, "ERR ");
    else
        lua_pushlstring(lua, (const char *)text.bytes, from);
    while (from < to && is_line_end(text.bytes[from]))
        from++;
    while (from < to && is_line_end(text.bytes[to - 1]))
        to--;
    lua_pushlstring(lua, (const char *)text.bytes + from, to - from);
    lua_concat(lua, 2);
    conversion_wrap(lua, "err");
}

/* Pushes an array, a map or a set. Returns the end of its elements. */
static const char *push_elements(lua_State *lua, char type, long long count, const char *next)
{
    luaL_checkstack(lua, LUA_MINSTACK, "reply is too deep");
    lua_newtable(lua);
    for (long long i = 1; i <= count; i++) {
        cage_work(lua, VALUE_STEPS);
        if (type == '*')
            lua_pushnumber(lua, (double)i);
        else
            next = conversion_push_reply(lua, next);
        if (type == '~')
            lua_pushboolean(lua, true);
        else
            next = conversion_push_reply(lua, next);
        lua_rawset(lua, -3);
    }
    if (type != '*')
        conversion_wrap(lua, type == '%' ? "map" : "set");
    return next;
}

/* Pushes a reply whose first line is a size. Returns its end. */
static const char *push_sized(lua_State *lua, char type, long long size, const char *next)
{
    if (size < 0) {
        lua_pushboolean(lua, false);
        return next;
    }
    if (type == '$') {
        lua_pushlstring(lua, next, (size_t)size);
    } else if (type == '=') { /* such as "txt:hello" */
        lua_pushlstring(lua, next + 4, (size_t)size - 4);
        conversion_wrap(lua, "string");
        lua_pushlstring(lua, next, 3);
        lua_setfield(lua, -2, "format");
        conversion_wrap(lua, "verbatim_string");
    } else {
        return push_elements(lua, type, size, next);
    }
    return next + size + 2;
}

const char *conversion_push_reply(lua_State *lua, const char *reply)
{
    const char *line = reply + 1, *end = rawmemchr(line, '\r');
    switch (reply[0]) {
    case '+':
    case '(':
        lua_pushlstring(lua, line, (size_t)(end - line));
        conversion_wrap(lua, reply[0] == '+' ? "ok" : "big_number");
        break;
    case '-':
        conversion_push_error(lua, (struct text){(const uint8_t *)line, (size_t)(end - line)});
        break;
    case ':':
        lua_pushnumber(lua, (double)strtoll(line, NULL, 10));
        break;
    case ',':
        lua_pushnumber(lua, strtod(line, NULL));
        conversion_wrap(lua, "double");
        break;
    case '#':
        lua_pushboolean(lua, line[0] == 't');
        break;
    case '_':
        lua_pushnil(lua);
        break;
    default:
        return push_sized(lua, reply[0], strtoll(line, NULL, 10), end + 2);
    }
    return end + 2;
}

static void need_room(lua_State *lua, const struct conversion *to, size_t bytes)
{
    cage_work(lua, VALUE_STEPS + bytes);
    if (to->out->size + bytes > to->bytes_max)
        luaL_error(lua, "the script's reply is too large");
}

/* Appends the string on top of the stack, up to its first zero, as one line of a type. The type may also be '$'. */
static void put_line(lua_State *lua, const struct conversion *to, char type)
{
    const char *text = lua_tostring(lua, -1);
    size_t size = strlen(text);
    need_room(lua, to, size);
    while (type == '-' && size > 0 && is_line_end((uint8_t)text[size - 1]))
        size--;
    if (type == '$')
        reply_begin_bulk(to->out, size);
    else
        mailraft_buffer_put(to->out, &type, 1);
    mailraft_buffer_put(to->out, text, size);
    for (size_t i = to->out->size - size; i < to->out->size; i++)
        if (is_line_end(to->out->bytes[i]))
            to->out->bytes[i] = ' ';
    mailraft_buffer_put(to->out, "\r\n", 2);
}

static void put_double(lua_State *lua, const struct conversion *to)
{
    char digits[NUMBER_DOUBLE_MAX];
    number_write_shortest(digits, lua_tonumber(lua, -1));
    lua_pushstring(lua, digits);
    put_line(lua, to, to->client_resp3 ? ',' : '$');
}

/* Appends the string on top of the stack. Its format lies below it. */
static void put_verbatim(lua_State *lua, const struct conversion *to)
{
    struct text text = conversion_text(lua, -1);
    need_room(lua, to, text.size);
    if (to->client_resp3) {
        char head[32];
        int size = snprintf(head, sizeof head, "=%zu\r\n%-3.3s:", text.size + 4, lua_tostring(lua, -2));
        mailraft_buffer_put(to->out, head, (size_t)size);
    } else {
        reply_begin_bulk(to->out, text.size);
    }
    mailraft_buffer_put(to->out, text.bytes, text.size);
    reply_end_bulk(to->out);
}

static void put_value(lua_State *lua, const struct conversion *to, int depth);

/* Copies the elements into a list first. Otherwise a weak table could lose some after they were counted. */
static void put_map_or_set(lua_State *lua, const struct conversion *to, bool is_map, int depth)
{
    int table = lua_gettop(lua), list = table + 1, count = 0;
    lua_newtable(lua);
    for (lua_pushnil(lua); lua_next(lua, table); count += 2) {
        cage_work(lua, VALUE_STEPS);
        lua_pushvalue(lua, -2);
        lua_rawseti(lua, list, count + 1);
        lua_rawseti(lua, list, count + 2);
    }
    (is_map ? reply_put_map : reply_put_set)(to->out, (size_t)count / 2, to->client_resp3);
    for (int i = 1; i <= count; i += is_map ? 1 : 2) {
        lua_rawgeti(lua, list, i);
        put_value(lua, to, depth + 1);
    }
}

/* An array ends before its first nil. */
static void put_array(lua_State *lua, const struct conversion *to, int table, int depth)
{
    int count = 0;
    for (lua_rawgeti(lua, table, 1); !lua_isnil(lua, -1); lua_rawgeti(lua, table, ++count + 1))
        lua_pop(lua, 1);
    cage_work(lua, (size_t)count);
    reply_put_array(to->out, (size_t)count);
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(lua, table, i);
        put_value(lua, to, depth + 1);
    }
}

static void put_table(lua_State *lua, const struct conversion *to, int table, int depth)
{
    if (depth == DEPTH_MAX || !lua_checkstack(lua, LUA_MINSTACK))
        luaL_error(lua, "reached lua stack limit");
    else if (conversion_push_field(lua, table, "err", LUA_TSTRING))
        put_line(lua, to, '-');
    else if (conversion_push_field(lua, table, "ok", LUA_TSTRING))
        put_line(lua, to, '+');
    else if (conversion_push_field(lua, table, "double", LUA_TNUMBER))
        put_double(lua, to);
    else if (conversion_push_field(lua, table, "big_number", LUA_TSTRING))
        put_line(lua, to, to->client_resp3 ? '(' : '$');
    else if (conversion_push_field(lua, table, "verbatim_string", LUA_TTABLE) &&
             conversion_push_field(lua, table + 1, "format", LUA_TSTRING) &&
             conversion_push_field(lua, table + 1, "string", LUA_TSTRING))
        put_verbatim(lua, to);
    else if (conversion_push_field(lua, table, "map", LUA_TTABLE))
        put_map_or_set(lua, to, true, depth);
    else if (conversion_push_field(lua, table, "set", LUA_TTABLE))
        put_map_or_set(lua, to, false, depth);
    else
        put_array(lua, to, table, depth);
}

/* Pops a value and appends it. */
static void put_value(lua_State *lua, const struct conversion *to, int depth)
{
    int value = lua_gettop(lua), type = lua_type(lua, value);
    if (type == LUA_TTABLE) {
        put_table(lua, to, value, depth);
    } else if (type == LUA_TSTRING) {
        struct text text = conversion_text(lua, value);
        need_room(lua, to, text.size);
        reply_put_bulk(to->out, text.bytes, text.size);
    } else if (type == LUA_TNUMBER) { /* a number out of range is converted as in Redis on x86-64 */
        double number = lua_tonumber(lua, value);
        reply_put_integer(to->out, fabs(number) < -(double)INT64_MIN ? (int64_t)number : INT64_MIN);
    } else if (type == LUA_TBOOLEAN && (to->script_resp3 || lua_toboolean(lua, value))) {
        reply_put_bool(to->out, lua_toboolean(lua, value), to->script_resp3 && to->client_resp3);
    } else {
        reply_put_null(to->out, to->client_resp3);
    }
    lua_settop(lua, value - 1);
    need_room(lua, to, 0);
}

void conversion_put_reply(lua_State *lua, const struct conversion *to)
{
    put_value(lua, to, 0);
}
