/* sandbox.h - Lua's libraries, as far as they are safe for scripts. The state must be in a cage (cage.h).
 *
 * All scripts share the libraries and the table of globals, so these are sealed. A script gets only a proxy: an empty
 * table whose metatable passes reads on to the real table, and refuses writes. */
#ifndef LUA_SANDBOX_H
#define LUA_SANDBOX_H

#include "lua/json.h"

struct random_state {
    uint64_t bits;
    bool is_rand48; /* math.randomseed has switched to Redis's generator, which is that of lrand48(3) */
};

/* Opens the libraries. Then seals them, the globals, and the global table `redis`, which the caller has made.
 * random: the state of math.random. It and `json` must live as long as the Lua state. */
void sandbox_open(lua_State *lua, struct random_state *random, struct json_settings *json);

/* Replaces the table on top of the stack by a proxy, which also refuses to read a field that the table lacks. */
void sandbox_seal_as_globals(lua_State *lua);

/* Pops a value, and makes it a global in spite of the seal. */
void sandbox_set_global(lua_State *lua, const char *name);

#endif
