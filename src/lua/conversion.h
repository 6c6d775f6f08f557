/* conversion.h - converts replies to Lua values and back, by the rules of Redis 7.0. The state must be in a cage.
 * https://redis.io/docs/latest/develop/programmability/lua-api/#data-type-conversion
 *
 * No function calls a metamethod, so no code of a script runs during a conversion. */
#ifndef LUA_CONVERSION_H
#define LUA_CONVERSION_H

#include "lua/cage.h"

struct conversion {
    struct mailraft_buffer *out;
    size_t bytes_max;  /* of `out` */
    bool client_resp3; /* the client speaks RESP3 */
    bool script_resp3; /* the script has called redis.setresp(3) */
};

/* Returns the bytes of a string. A number becomes a string first. Any other value has no bytes. */
struct text conversion_text(lua_State *lua, int index);

/* Pushes a table's field if it has this type. Returns whether it did. table: an index from the bottom of the stack. */
bool conversion_push_field(lua_State *lua, int table, const char *name, int type);

/* Replaces the value on top of the stack by the table {name = value}. */
void conversion_wrap(lua_State *lua, const char *name);

/* Pushes the table {err = text}. A text of a single word gets the code ERR. */
void conversion_push_error(lua_State *lua, struct text text);

/* Pushes the value of a reply, which must be whole and valid. Returns the reply's end. */
const char *conversion_push_reply(lua_State *lua, const char *reply);

/* Pops a value, and appends it as a reply. Raises a Lua error if it is too large or too deep. Then the caller removes
 * what was appended. */
void conversion_put_reply(lua_State *lua, const struct conversion *to);

#endif
