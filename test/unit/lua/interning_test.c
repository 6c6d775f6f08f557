/* Tests Lua's table of strings, and whether the library has the structs that interning.h describes. */
#include "lua/interning.h"

#include <lua5.1/lualib.h>
#include <string.h>
#include <sys/param.h>

#include "check.h"

#define CHAIN_MAX 16

static bool never(void *context)
{
    (void)context;
    return false;
}

static void furnish(lua_State *lua, void *context)
{
    (void)context;
    luaopen_base(lua);
    luaopen_string(lua);
    lua_settop(lua, 0);
}

static void in_cage(void (*task)(lua_State *lua, void *context))
{
    struct cage *cage = cage_new(64 * 1024 * 1024, (struct cage_owner){.furnish = furnish});
    cr_assert_eq(cage_run(cage, &(struct script_host){.must_stop = never}, task), CAGE_DONE);
    cage_free(cage);
}

static void run(lua_State *lua, const char *source)
{
    cr_assert_eq(luaL_dostring(lua, source), 0, "%s", lua_tostring(lua, -1));
}

/* Checks that the table is consistent, and that Lua finds each string in it. Returns the longest chain's length. */
static size_t walk_table(lua_State *lua)
{
    const struct string_table *table = interning_table(lua);
    size_t count = 0, longest = 0;
    for (int i = 0; i < table->bucket_count; i++) {
        size_t length = 0;
        for (const struct interned *string = table->buckets[i]; string != NULL; string = string->next, length++)
            cr_assert(interning_find(lua, (const char *)(string + 1), string->size) == string);
        count += length;
        longest = MAX(longest, length);
    }
    cr_assert_eq(count, table->count);
    return longest;
}

static void check_structs(lua_State *lua, void *context)
{
    (void)context;
    const struct string_table *table = interning_table(lua);
    cr_assert(interning_table(lua_newthread(lua)) == table);
    lua_gc(lua, LUA_GCSTOP, 0);
    char text[100];
    memset(text, 1, sizeof text);
    for (size_t size = 1; size <= sizeof text; size++) {
        uint32_t before = table->count;
        lua_pushlstring(lua, text, size);
        const struct interned *string = interning_find(lua, text, size);
        cr_assert_eq(table->count, before + 1);
        cr_assert_eq(string->size, size);
        cr_assert((const char *)(string + 1) == lua_tostring(lua, -1));
        lua_pop(lua, 1);
    }
    walk_table(lua);
}

Test(interning, the_library_has_the_structs_that_we_assume)
{
    in_cage(check_structs);
}

static void make_similar_strings(lua_State *lua, void *context)
{
    (void)context;
    run(lua, "texts = {} for i = 1, 5000 do texts[i] = 100000 + i .. ('a'):rep(1000) end");
    cr_assert_leq(walk_table(lua), CHAIN_MAX);
    int bucket_count = interning_table(lua)->bucket_count;
    run(lua, "for i = 101, 5000 do texts[i] = nil end collectgarbage() collectgarbage()");
    cr_assert_lt(interning_table(lua)->bucket_count, bucket_count);
    cr_assert_leq(walk_table(lua), CHAIN_MAX);
}

Test(interning, similar_strings_are_spread_while_the_table_grows_and_shrinks)
{
    in_cage(make_similar_strings);
}

/* Each small step of the collector is followed by new strings, and by strings that it was about to free. */
static void race_the_collector(lua_State *lua, void *context)
{
    (void)context;
    run(lua, "local function text(i) return i .. ('a'):rep(i % 60) end "
             "collectgarbage('setstepmul', 20) "
             "for round = 1, 8 do "
             "  local kept = {} "
             "  for i = 1, 4 ^ (round % 4) * 100 do "
             "    kept[text(i)] = i "
             "    if i % 20 == 0 then collectgarbage('step') end "
             "  end "
             "  for key, i in pairs(kept) do assert(key == text(i)) end "
             "end");
    walk_table(lua);
}

Test(interning, equal_strings_stay_one_string_while_the_collector_runs)
{
    in_cage(race_the_collector);
}
