#include "lua/interning.h"

#include <limits.h>
#include <xxhash.h>

#define SHORT_BYTES_MAX 31 /* Lua hashes all bytes of such a string, so it stays in the bucket that Lua chooses */

static_assert(LUA_VERSION_NUM == 501, "the structs are those of Lua 5.1");

struct state_head { /* the beginning of a lua_State */
    void *next;
    uint8_t flags[3];
    void *stack[2];
    struct string_table *table; /* points to what all coroutines share, which begins with the table */
};

/* Lua's own versions of our two functions. */
struct interned *luaS_newlstr(lua_State *lua, const char *bytes, size_t size);
void luaS_resize(lua_State *lua, int bucket_count);

struct string_table *interning_table(lua_State *lua)
{
    return ((const struct state_head *)lua)->table;
}

static struct interned **bucket_of(const struct string_table *table, const void *bytes, size_t size)
{
    return &table->buckets[XXH3_64bits(bytes, size) & (size_t)(table->bucket_count - 1)];
}

/* Lua's own function does the work, because it knows the rules of the collector. It sees an empty count, so that it
 * never resizes the table. For a long string, it also sees only the bucket that we have chosen. It can fail only by an
 * abort of the cage, and then nobody looks at the table again. */
struct interned *interning_find(lua_State *lua, const char *bytes, size_t size)
{
    struct string_table *table = interning_table(lua), whole = *table;
    if (size > SHORT_BYTES_MAX) {
        cage_expect_string(lua, size);
        table->buckets = bucket_of(&whole, bytes, size);
        table->bucket_count = 1;
    }
    table->count = 0;
    struct interned *string = luaS_newlstr(lua, bytes, size);
    whole.count += table->count;
    *table = whole;
    if (whole.count > (uint32_t)whole.bucket_count && whole.bucket_count <= INT_MAX / 2)
        interning_resize(lua, 2 * whole.bucket_count);
    return string;
}

/* Removes all long strings from the table, and returns them as a list. */
static struct interned *take_long_strings(struct string_table *table)
{
    struct interned *list = NULL;
    for (int i = 0; i < table->bucket_count; i++)
        for (struct interned **link = &table->buckets[i], *string; (string = *link) != NULL;) {
            if (string->size <= SHORT_BYTES_MAX) {
                link = &string->next;
                continue;
            }
            *link = string->next;
            string->next = list;
            list = string;
        }
    return list;
}

void interning_resize(lua_State *lua, int bucket_count)
{
    struct string_table *table = interning_table(lua);
    luaS_resize(lua, bucket_count); /* puts all strings where Lua's own hash wants them */
    if (table->bucket_count != bucket_count)
        return;
    for (struct interned *string = take_long_strings(table), *next; string != NULL; string = next) {
        struct interned **bucket = bucket_of(table, string + 1, string->size);
        next = string->next;
        string->next = *bucket;
        *bucket = string;
    }
}
