#include "lua/packing.h"

#include <ctype.h>
#include <endian.h>
#include <limits.h>
#include <math.h>
#include <string.h>
#include <sys/param.h>

#include "lua/conversion.h"

#define VALUE_STEPS       256 /* the work for one value */
#define PACK_DEPTH_MAX    16  /* cmsgpack packs a deeper table as nil */
#define INTEGER_BYTES_MAX 32  /* in a format of struct */

/* ---- Numbers as bytes ---- */

union real {
    float narrow;
    double wide;
    uint32_t narrow_bits;
    uint64_t wide_bits;
};

static uint64_t bits_of_real(double number, size_t size)
{
    union real small = {.narrow = (float)number}, large = {.wide = number};
    return size == 4 ? small.narrow_bits : large.wide_bits;
}

static double real_of_bits(uint64_t bits, size_t size)
{
    union real small = {.narrow_bits = (uint32_t)bits}, large = {.wide_bits = bits};
    return size == 4 ? small.narrow : large.wide;
}

/* Converts a number to an integer. A number out of range gives the same result as in Redis on x86-64. */
static uint64_t bits_of_integer(double number)
{
    if (number >= 0)
        return number < 0x1p64 ? (uint64_t)number : 0;
    return (uint64_t)(number > (double)INT64_MIN ? (int64_t)number : INT64_MIN);
}

static double signed_of_bits(uint64_t bits, size_t size)
{
    uint64_t sign = size > 0 && size < 8 ? UINT64_C(1) << (8 * size - 1) : 0;
    return (double)(int64_t)((bits ^ sign) - sign);
}

static void put_bits(luaL_Buffer *out, uint64_t bits, size_t size, int order)
{
    for (size_t i = 0; i < size; i++) {
        size_t place = order == BIG_ENDIAN ? size - 1 - i : i;
        luaL_addchar(out, place < 8 ? bits >> 8 * place : 0);
    }
}

static uint64_t read_bits(const uint8_t *bytes, size_t size, int order)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < size; i++)
        bits = bits << 8 | bytes[order == BIG_ENDIAN ? i : size - 1 - i];
    return bits;
}

static struct text string_argument(lua_State *lua, int index)
{
    luaL_checkstring(lua, index);
    return conversion_text(lua, index);
}

/* ---- cmsgpack ---- */

/* The first byte of a value. A FIX tag has a small number added. The wider forms of a tag have the numbers that follow
 * it. */
enum tag {
    FIX_MAP = 0x80,
    FIX_ARRAY = 0x90,
    FIX_STRING = 0xa0,
    TAG_NIL = 0xc0,
    TAG_FALSE = 0xc2,
    TAG_TRUE = 0xc3,
    REAL_32 = 0xca,
    UNSIGNED_8 = 0xcc,
    SIGNED_8 = 0xd0,
    EXTENSION_8 = 0xd4,
    STRING_8 = 0xd9,
    ARRAY_16 = 0xdc,
    MAP_16 = 0xde,
    FIX_NEGATIVE = 0xe0
};

/* Appends a tag and `size` bytes. Takes a wider tag if `magnitude` does not fit. */
static void put_tagged(luaL_Buffer *out, unsigned tag, size_t size, uint64_t bits, uint64_t magnitude)
{
    for (; size < 8 && magnitude >> 8 * size != 0; size *= 2)
        tag++;
    luaL_addchar(out, tag);
    put_bits(out, bits, size, BIG_ENDIAN);
}

static void pack_number(luaL_Buffer *out, double number)
{
    uint64_t bits = bits_of_integer(number);
    if (number != floor(number) || number < (double)INT64_MIN || number >= -(double)INT64_MIN) {
        size_t size = (float)number == number ? 4 : 8;
        put_tagged(out, size == 4 ? REAL_32 : REAL_32 + 1, size, bits_of_real(number, size), 0);
    } else if (number >= FIX_NEGATIVE - 256 && number < (double)FIX_MAP) {
        luaL_addchar(out, bits);
    } else {
        put_tagged(out, number < 0 ? SIGNED_8 : UNSIGNED_8, 1, bits, number < 0 ? ~bits << 1 : bits);
    }
}

static void pack_string(lua_State *lua, luaL_Buffer *out)
{
    struct text text = conversion_text(lua, -1);
    cage_work(lua, text.size);
    if (text.size < 32)
        luaL_addchar(out, FIX_STRING + text.size);
    else
        put_tagged(out, STRING_8, 1, text.size, text.size);
    luaL_addlstring(out, (const char *)text.bytes, text.size);
}

/* Counts the keys of the table on top of the stack. Returns whether they are the numbers from 1 to that count. */
static bool count_keys(lua_State *lua, size_t *count)
{
    double highest = 0;
    for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1)) {
        cage_work(lua, VALUE_STEPS);
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        highest = key >= 1 && key == floor(key) ? MAX(highest, key) : INFINITY;
        ++*count;
    }
    return highest == (double)*count;
}

static void pack_value(lua_State *lua, luaL_Buffer *out, int depth);

static void pack_table(lua_State *lua, luaL_Buffer *out, int depth)
{
    luaL_checkstack(lua, LUA_MINSTACK, "too many arguments");
    size_t count = 0;
    bool is_array = count_keys(lua, &count);
    if (count < 16)
        luaL_addchar(out, (is_array ? FIX_ARRAY : FIX_MAP) + count);
    else
        put_tagged(out, is_array ? ARRAY_16 : MAP_16, 2, count, count);
    if (is_array) {
        for (int i = 1; i <= (int)count; i++) {
            lua_rawgeti(lua, -1, i);
            pack_value(lua, out, depth + 1);
        }
        return;
    }
    for (lua_pushnil(lua); lua_next(lua, -2);) {
        lua_pushvalue(lua, -2);
        pack_value(lua, out, depth + 1); /* the key */
        pack_value(lua, out, depth + 1);
    }
}

/* Pops a value and appends it. */
static void pack_value(lua_State *lua, luaL_Buffer *out, int depth)
{
    cage_work(lua, VALUE_STEPS);
    int type = lua_type(lua, -1);
    if (type == LUA_TNUMBER)
        pack_number(out, lua_tonumber(lua, -1));
    else if (type == LUA_TSTRING)
        pack_string(lua, out);
    else if (type == LUA_TTABLE && depth < PACK_DEPTH_MAX)
        pack_table(lua, out, depth);
    else if (type == LUA_TBOOLEAN)
        luaL_addchar(out, lua_toboolean(lua, -1) ? TAG_TRUE : TAG_FALSE);
    else
        luaL_addchar(out, TAG_NIL);
    lua_pop(lua, 1);
}

static int cmsgpack_pack(lua_State *lua)
{
    int count = lua_gettop(lua);
    luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
    lua_State *side = lua_newthread(lua); /* a buffer needs the top of a stack, and so does the walk through a table */
    luaL_Buffer out;
    luaL_buffinit(side, &out);
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(lua, i);
        pack_value(lua, &out, 0);
    }
    luaL_pushresult(&out);
    lua_xmove(side, lua, 1);
    return 1;
}

static const uint8_t *take_bytes(lua_State *lua, struct text *rest, uint64_t size)
{
    if (size > rest->size)
        luaL_error(lua, "Missing bytes in input.");
    *rest = (struct text){rest->bytes + size, rest->size - size};
    return rest->bytes - size;
}

static uint64_t take_bits(lua_State *lua, struct text *rest, size_t size)
{
    return read_bits(take_bytes(lua, rest, size), size, BIG_ENDIAN);
}

/* Takes the number after a tag. An unsigned number from 2^63 on becomes negative, as in Redis. */
static double take_number(lua_State *lua, struct text *rest, unsigned tag)
{
    size_t size = 1u << tag % 4;
    uint64_t bits = take_bits(lua, rest, size);
    return tag < UNSIGNED_8 ? real_of_bits(bits, size) : signed_of_bits(bits, tag < SIGNED_8 ? 8 : size);
}

static void unpack_string(lua_State *lua, struct text *rest, uint64_t size)
{
    lua_pushlstring(lua, (const char *)take_bytes(lua, rest, size), size);
    cage_work(lua, size);
}

static void unpack_value(lua_State *lua, struct text *rest);

static void unpack_table(lua_State *lua, struct text *rest, bool is_array, uint64_t count)
{
    lua_newtable(lua);
    for (uint64_t i = 1; i <= count; i++) {
        if (is_array)
            lua_pushnumber(lua, (double)i);
        else
            unpack_value(lua, rest);
        unpack_value(lua, rest);
        lua_rawset(lua, -3);
    }
}

/* Takes a value and pushes it. Refuses the types bin and ext, as Redis does. The cage bounds the recursion. */
static void unpack_value(lua_State *lua, struct text *rest)
{
    cage_work(lua, VALUE_STEPS);
    luaL_checkstack(lua, 3, "too many return values at once; use unpack_one or unpack_limit instead.");
    unsigned tag = *take_bytes(lua, rest, 1);
    if (tag < FIX_MAP || tag >= FIX_NEGATIVE)
        lua_pushnumber(lua, signed_of_bits(tag, 1));
    else if (tag < FIX_STRING)
        unpack_table(lua, rest, tag >= FIX_ARRAY, tag % 16);
    else if (tag < TAG_NIL)
        unpack_string(lua, rest, tag - FIX_STRING);
    else if (tag == TAG_NIL)
        lua_pushnil(lua);
    else if (tag == TAG_FALSE || tag == TAG_TRUE)
        lua_pushboolean(lua, tag == TAG_TRUE);
    else if (tag >= REAL_32 && tag < EXTENSION_8)
        lua_pushnumber(lua, take_number(lua, rest, tag));
    else if (tag >= ARRAY_16)
        unpack_table(lua, rest, tag < MAP_16, take_bits(lua, rest, 2u << tag % 2));
    else if (tag >= STRING_8)
        unpack_string(lua, rest, take_bits(lua, rest, 1u << (tag - STRING_8)));
    else
        luaL_error(lua, "Bad data format in input.");
}

/* Returns the next offset (-1 at the end), and up to `limit` values. If `limit` and `offset` are both 0, returns all
 * values and no offset. */
static int unpack_values(lua_State *lua, int limit, int offset)
{
    struct text rest = string_argument(lua, 1);
    int size = (int)rest.size, count = 0;
    if (offset < 0 || limit < 0) /* Redis, too, shows the size as the limit */
        return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", offset, size);
    if (offset > size)
        return luaL_error(lua, "Start offset %d greater than input length %d.", offset, size);
    take_bytes(lua, &rest, (size_t)offset);
    bool all = limit == 0 && offset == 0;
    for (; rest.size > 0 && (all || count < limit); count++)
        unpack_value(lua, &rest);
    if (all)
        return count;
    lua_pushinteger(lua, rest.size == 0 ? -1 : size - (int)rest.size);
    lua_insert(lua, -count - 1);
    return count + 1;
}

static int cmsgpack_unpack(lua_State *lua)
{
    return unpack_values(lua, 0, 0);
}

static int cmsgpack_unpack_one(lua_State *lua)
{
    return unpack_values(lua, 1, luaL_optint(lua, 2, 0));
}

static int cmsgpack_unpack_limit(lua_State *lua)
{
    int limit = luaL_checkint(lua, 2);
    return unpack_values(lua, limit, luaL_optint(lua, 3, 0));
}

/* ---- struct ---- */

enum kind { SETTING, FILLER, SIGNED, UNSIGNED, REAL, CHARACTERS, TERMINATED };

static const struct option {
    char letter;
    enum kind kind;
    size_t size;
} OPTIONS[] = {
    {'b', SIGNED, 1},   {'B', UNSIGNED, 1},   {'h', SIGNED, 2},     {'H', UNSIGNED, 2}, {'i', SIGNED, 4},
    {'I', UNSIGNED, 4}, {'l', SIGNED, 8},     {'L', UNSIGNED, 8},   {'T', UNSIGNED, 8}, {'f', REAL, 4},
    {'d', REAL, 8},     {'c', CHARACTERS, 1}, {'s', TERMINATED, 0}, {'x', FILLER, 1},   {' ', SETTING, 0},
    {'<', SETTING, 0},  {'>', SETTING, 0},    {'!', SETTING, 0},
};

struct format { /* a walk through the options of a format */
    const char *rest;
    int order;
    size_t alignment;
    struct option option; /* the current one. Its size is 0 until the caller sets it, if the data decide it */
    size_t offset;        /* of the option's bytes in the data */
    size_t padding;       /* before that offset */
};

static struct format begin_format(lua_State *lua)
{
    cage_admit_arguments(lua);
    return (struct format){.rest = luaL_checkstring(lua, 1), .order = BYTE_ORDER, .alignment = 1};
}

static size_t take_size(lua_State *lua, struct format *format, size_t otherwise)
{
    uint64_t size = isdigit((uint8_t)*format->rest) ? 0 : otherwise;
    while (isdigit((uint8_t)*format->rest)) {
        size = size * 10 + (uint64_t)(*format->rest++ - '0');
        if (size > INT_MAX)
            luaL_error(lua, "integral size overflow");
    }
    return size;
}

static struct option take_option(lua_State *lua, struct format *format)
{
    char letter = *format->rest++;
    size_t i = 0;
    while (OPTIONS[i].letter != letter)
        if (++i == sizeof OPTIONS / sizeof *OPTIONS)
            luaL_argerror(lua, 1, lua_pushfstring(lua, "invalid format option '%c'", letter));
    struct option option = OPTIONS[i];
    if (letter == '<' || letter == '>')
        format->order = letter == '<' ? LITTLE_ENDIAN : BIG_ENDIAN;
    else if (letter == '!')
        format->alignment = take_size(lua, format, 8);
    else if (letter == 'c' || letter == 'i' || letter == 'I')
        option.size = take_size(lua, format, option.size);
    if (format->alignment == 0 || !powerof2(format->alignment))
        luaL_error(lua, "alignment %d is not a power of 2", (int)format->alignment);
    if (letter != 'c' && option.size > INTEGER_BYTES_MAX)
        luaL_error(lua, "integral size %d is larger than limit of %d", (int)option.size, INTEGER_BYTES_MAX);
    return option;
}

/* Moves past the current option. Returns false at the end. */
static bool next_option(lua_State *lua, struct format *format)
{
    cage_work(lua, VALUE_STEPS);
    format->offset += format->option.size;
    if (*format->rest == '\0')
        return false;
    format->option = take_option(lua, format);
    size_t unit = format->option.kind == CHARACTERS ? 1 : MIN(MAX(format->option.size, 1), format->alignment);
    format->padding = (unit - (format->offset & (unit - 1))) & (unit - 1);
    format->offset += format->padding;
    return true;
}

static void pack_field(lua_State *lua, luaL_Buffer *out, struct format *format, int index)
{
    struct option *option = &format->option;
    if (option->kind != CHARACTERS && option->kind != TERMINATED) {
        double number = luaL_checknumber(lua, index);
        uint64_t bits = option->kind == REAL ? bits_of_real(number, option->size) : bits_of_integer(number);
        put_bits(out, bits, option->size, format->order);
        return;
    }
    struct text text = string_argument(lua, index);
    luaL_argcheck(lua, option->size <= text.size, index + 1, "string too short"); /* Redis names the next argument */
    if (option->size == 0)
        option->size = text.size + (option->kind == TERMINATED); /* Lua keeps a zero behind every string */
    luaL_addlstring(out, (const char *)text.bytes, option->size);
}

static int struct_pack(lua_State *lua)
{
    struct format format = begin_format(lua);
    lua_pushnil(lua); /* otherwise a part of the buffer could be taken for a missing argument */
    luaL_Buffer out;
    luaL_buffinit(lua, &out);
    for (int index = 2; next_option(lua, &format);) {
        put_bits(&out, 0, format.padding, format.order);
        if (format.option.kind == FILLER)
            luaL_addchar(&out, 0);
        else if (format.option.kind != SETTING)
            pack_field(lua, &out, &format, index++);
    }
    luaL_pushresult(&out);
    return 1;
}

/* Pops the previous result, which is the size for the option c0. */
static size_t pop_size(lua_State *lua, int result_count)
{
    if (result_count == 0 || !lua_isnumber(lua, -1))
        luaL_error(lua, "format 'c0' needs a previous size");
    size_t size = bits_of_integer(lua_tonumber(lua, -1));
    lua_pop(lua, 1);
    return size;
}

static void unpack_field(lua_State *lua, struct format *format, struct text data)
{
    size_t size = format->option.size;
    enum kind kind = format->option.kind;
    luaL_argcheck(lua, size <= data.size && format->offset <= data.size - size, 2, "data string too short");
    luaL_checkstack(lua, 2, "too many results");
    const uint8_t *bytes = data.bytes + format->offset;
    if (kind == CHARACTERS) {
        lua_pushlstring(lua, (const char *)bytes, size);
    } else if (kind == TERMINATED) {
        lua_pushstring(lua, (const char *)bytes);
        format->option.size = lua_objlen(lua, -1) + 1;
        if (format->offset + format->option.size > data.size)
            luaL_error(lua, "unfinished string in data");
    } else if (kind == REAL) {
        lua_pushnumber(lua, real_of_bits(read_bits(bytes, size, format->order), size));
    } else if (kind == SIGNED || kind == UNSIGNED) {
        uint64_t bits = read_bits(bytes, size, format->order);
        lua_pushnumber(lua, kind == SIGNED ? signed_of_bits(bits, size) : (double)bits);
    }
}

static int struct_unpack(lua_State *lua)
{
    struct format format = begin_format(lua);
    struct text data = string_argument(lua, 2);
    format.offset = (size_t)luaL_optinteger(lua, 3, 1) - 1;
    luaL_argcheck(lua, format.offset != SIZE_MAX, 3, "offset must be 1 or greater");
    int arguments = lua_gettop(lua);
    while (next_option(lua, &format)) {
        if (format.option.kind == CHARACTERS && format.option.size == 0)
            format.option.size = pop_size(lua, lua_gettop(lua) - arguments);
        unpack_field(lua, &format, data);
    }
    lua_pushinteger(lua, (lua_Integer)(format.offset + 1));
    return lua_gettop(lua) - arguments;
}

static int struct_size(lua_State *lua)
{
    struct format format = begin_format(lua);
    while (next_option(lua, &format)) {
        luaL_argcheck(lua, format.option.kind != TERMINATED, 1, "option 's' has no fixed size");
        luaL_argcheck(lua, format.option.kind != CHARACTERS || format.option.size > 0, 1,
                      "option 'c0' has no fixed size");
    }
    lua_pushnumber(lua, (double)format.offset);
    return 1;
}

int packing_open(lua_State *lua)
{
    static const luaL_Reg CMSGPACK[] = {{"pack", cmsgpack_pack},
                                        {"unpack", cmsgpack_unpack},
                                        {"unpack_one", cmsgpack_unpack_one},
                                        {"unpack_limit", cmsgpack_unpack_limit},
                                        {NULL, NULL}};
    static const luaL_Reg STRUCT[] = {
        {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {NULL, NULL}};
    luaL_register(lua, "cmsgpack", CMSGPACK);
    luaL_register(lua, "struct", STRUCT);
    return 0;
}
