/* cage.h - holds a Lua state, and bounds its time, its memory and its use of the C stack.
 *
 * A task that needs too much memory or stack is *aborted*: the cage jumps out of Lua, and frees all of the state's
 * memory. The next cage_run() makes a new state. A task that must stop is *unwound*: it gets Lua errors until it has
 * ended, and the state stays. It is aborted only if it does not soon reach a place where an error is safe.
 *
 * Ownership: every call of Lua or of cage_work() may abort or unwind. So code in the cage must keep nothing in local
 *            variables that would have to be freed.
 * Limits:    the cage gets control between Lua's instructions, and when Lua calls or allocates. Keys or strings
 *            that were crafted to collide can keep Lua busy for minutes without any of these. So a ticker interrupts
 *            Lua once the data are large enough for that (ticker.h). Only cage_call_foreign() delays an abort. */
#ifndef LUA_CAGE_H
#define LUA_CAGE_H

#include <lua5.1/lauxlib.h>

#include "lua/interpreter.h"

enum cage_end { CAGE_DONE, CAGE_STOPPED, CAGE_NO_MEMORY, CAGE_NO_STACK };

struct cage;

#define CAGE_SHARES 4

struct cage_owner {
    void *context; /* the last argument of these functions, and of every task */

    /* Prepares a new state. */
    void (*furnish)(lua_State *lua, void *context);

    /* Lets go of one share of what earlier tasks have left in the state. CAGE_SHARES calls in a row let go of all. It
     * runs between two tasks, so it may not call Lua code or the cage. */
    void (*forget)(lua_State *lua, void *context);
};

/* bytes_max: for each task. In addition, the state keeps up to half as much from earlier tasks, and at most 64 MiB. */
struct cage *cage_new(size_t bytes_max, struct cage_owner owner);
void cage_free(struct cage *cage);
size_t cage_bytes(const struct cage *cage); /* the memory of the state, garbage included */

/* Calls a task, which must catch its Lua errors. Keeps the state for the next task, unless it was aborted. */
enum cage_end cage_run(struct cage *cage, const struct script_host *host, void (*task)(lua_State *lua, void *context));

/* The remaining functions are for code that runs in the cage. */

/* Counts the work of a C function, and checks the bounds. A step is about as much work as looking at one byte. */
void cage_work(lua_State *lua, size_t steps);

/* Aborts if this many bytes exceed the limit. Otherwise counts them as work. */
void cage_admit(lua_State *lua, size_t bytes);

/* Calls cage_admit() for all strings on the stack together. A script can pass one large string thousands of times. */
void cage_admit_arguments(lua_State *lua);

/* Must be called before a task gets a long string. An earlier task may have made it, and then nothing is allocated. */
void cage_expect_string(lua_State *lua, size_t size);

/* Must be called before a task gets variables that earlier tasks have set. */
void cage_expect_kept(lua_State *lua);

/* Must be called before a coroutine is made. */
void cage_expect_coroutine(lua_State *lua);

/* Works like lua_pcall() with one argument and one result, for a C function that uses malloc(). An abort waits until
 * the function has ended. input: a Lua string that the function parses, or empty. An abort fills it with zeros, so that
 * the function ends soon. */
int cage_call_foreign(lua_State *lua, struct text input);

/* Works like luaL_loadbuffer(), but can be stopped, and accepts no bytecode. */
int cage_compile(lua_State *lua, struct text source, const char *name);

#endif
