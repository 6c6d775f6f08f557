/* pattern.h - the functions of Lua's string library that match patterns.
 * https://www.lua.org/manual/5.1/manual.html#5.4.1
 *
 * Lua's own matcher can run for years in one call, and can overflow the C stack. This one gives the same results and
 * errors, but counts its work (cage.h), and does not recurse. */
#ifndef LUA_PATTERN_H
#define LUA_PATTERN_H

#include "lua/cage.h"

int pattern_find(lua_State *lua);
int pattern_match(lua_State *lua);
int pattern_gmatch(lua_State *lua);
int pattern_gsub(lua_State *lua);

#endif
