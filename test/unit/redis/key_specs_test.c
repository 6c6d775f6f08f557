#include "redis/commands/key_specs.h"

#include <string.h>

#include "base/buffer.h"
#include "check.h"

struct visit {
    const char *key; /* NULL: the end of a list */
    unsigned flags;
};

static void expect_visit(void *context, struct text key, unsigned flags)
{
    const struct visit **next = context;
    cr_assert_not_null((*next)->key, "one key too many");
    cr_assert(text_equals_string(key, (*next)->key), "%s is not the next key", (*next)->key);
    cr_assert_eq(flags, (*next)->flags, "%s", (*next)->key);
    (*next)++;
}

/* Checks the visits of a request, which has single spaces between its words. Returns what key_specs_visit() returns. */
static bool visits(const char *line, const struct visit *expected)
{
    struct text words[16];
    size_t count = 0;
    for (size_t size; *line != '\0'; line += size + (line[size] == ' ')) {
        size = strcspn(line, " ");
        words[count++] = (struct text){(const uint8_t *)line, size};
    }
    struct mailraft_buffer error = {.bytes = NULL};
    const struct command *command = command_of(words, count, &error);
    buffer_fini(&error);
    cr_assert_not_null(command);
    bool fits = key_specs_visit(command, words, count, expect_visit, &expected);
    cr_assert_null(expected->key, "%s was not visited", expected->key);
    return fits;
}

#define KEYS(...) ((const struct visit[]){__VA_ARGS__, {NULL, 0}})

static const struct visit NONE[] = {{NULL, 0}};
enum { READ = KEY_RO | KEY_ACCESS, REPLACED = KEY_OW | KEY_UPDATE, CHANGED = KEY_RW | KEY_ACCESS | KEY_UPDATE };

Test(key_specs, each_key_is_visited_with_its_flags)
{
    cr_assert(visits("mset a 1 b 2", KEYS({"a", REPLACED}, {"b", REPLACED})));
    cr_assert(visits("zunionstore a 2 b c weights 1 2", KEYS({"a", REPLACED}, {"b", READ}, {"c", READ})));
    cr_assert(visits("xread count 1 streams a b 0 0", KEYS({"a", READ}, {"b", READ})));
    cr_assert(visits("sort a by store store b", KEYS({"a", READ}, {"b", REPLACED})));
    cr_assert(visits("xinfo stream a", KEYS({"a", READ})));
}

Test(key_specs, the_flags_of_set_and_bitfield_depend_on_the_options)
{
    cr_assert(visits("set a get", KEYS({"a", REPLACED})));
    cr_assert(visits("set a 1 get", KEYS({"a", CHANGED})));
    cr_assert(visits("bitfield a get u8 0", KEYS({"a", READ})));
    cr_assert(visits("bitfield a incrby u8 0 1", KEYS({"a", CHANGED})));
}

Test(key_specs, a_shard_channel_is_visited_as_no_key)
{
    cr_assert(visits("spublish a hello", KEYS({"a", KEY_NOT_KEY})));
}

Test(key_specs, a_request_may_have_no_keys)
{
    cr_assert(visits("ping a", NONE));
    cr_assert(visits("eval script 0 a", NONE));
}

Test(key_specs, no_key_is_visited_if_some_cannot_be_found)
{
    cr_assert_not(visits("zunionstore a 2 b", NONE));
    cr_assert_not(visits("xread count 1 a 0", NONE));
}
