/* interning.h - spreads long strings evenly over Lua's table of strings.
 *
 * Lua keeps one copy of each string, and finds it by a hash of at most 32 of its bytes. So texts that differ only in a
 * number share a bucket, and their cost grows with the square of their count. Here, all bytes choose the bucket.
 *
 * The hash within the string stays Lua's own. It decides the order of pairs() and of cjson.encode(), on which scripts
 * may rely.
 *
 * Linking: the Makefile leads all of Lua's calls of two inner functions to the two functions below.
 * Limits:  every Lua state must be in a cage (cage.h). Lua's headers do not describe the structs below. They are those
 *          of Lua 5.1.5, as far as we need them, and interning_test.c checks them against the library. */
#ifndef LUA_INTERNING_H
#define LUA_INTERNING_H

#include "lua/cage.h"

struct interned {          /* a string. Its bytes follow */
    struct interned *next; /* in its bucket */
    uint8_t for_lua[8];
    union {
        size_t size;
        LUAI_USER_ALIGNMENT_T alignment;
    };
};

struct string_table {
    struct interned **buckets;
    uint32_t count;   /* of strings */
    int bucket_count; /* a power of two */
};

struct string_table *interning_table(lua_State *lua);

/* Returns the string with these bytes, which is made if necessary. */
struct interned *interning_find(lua_State *lua, const char *bytes, size_t size) __asm__("__wrap_luaS_newlstr");

/* Changes the number of buckets, unless Lua's collector is walking through them. */
void interning_resize(lua_State *lua, int bucket_count) __asm__("__wrap_luaS_resize");

#endif
