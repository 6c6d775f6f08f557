/* packing.h - the libraries `cmsgpack` and `struct`, which turn Lua values into bytes and back.
 * https://redis.io/docs/latest/develop/programmability/lua-api/#runtime-libraries
 * https://github.com/msgpack/msgpack/blob/master/spec.md
 *
 * Both give the results and errors of Redis 7.0. They count their work, and take all memory from Lua (cage.h). */
#ifndef LUA_PACKING_H
#define LUA_PACKING_H

#include "lua/cage.h"

/* Makes both libraries globals. Returns 0, because Lua calls it. */
int packing_open(lua_State *lua);

#endif
