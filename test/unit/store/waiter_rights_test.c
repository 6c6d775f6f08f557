#include "store/waiting/waiter_rights.h"

#include "base/buffer.h"
#include "check.h"
#include "redis/commands/acl_check.h"
#include "store/call.h"

#define COUNT(list) (sizeof(list) / sizeof *(list))
#define USERS       3000

static const struct {
    const char *line;
    size_t first_key, key_count;
} BLOCKING[] = {{"blpop a b 0", 0, 2},
                {"brpop a 0", 0, 1},
                {"blmove a b left left 0", 0, 1},
                {"brpoplpush b a 0", 0, 1},
                {"blmpop 0 2 a b left", 2, 2},
                {"bzpopmin a b 0", 0, 2},
                {"bzpopmax b 0", 0, 1},
                {"bzmpop 0 1 a min", 2, 1},
                {"xread block 0 streams a b 0 0", 3, 2},
                {"xreadgroup group g c block 0 streams a >", 6, 1}};

static void draw_rules(uint64_t *random, struct mailraft_buffer *line)
{
    static const char *const NAMES[] = {"@all",       "@read", "@write",     "@fast",   "@slow",
                                        "@blocking",  "@list", "@sortedset", "@stream", "@keyspace",
                                        "@dangerous", "blpop", "brpop",      "xread"};
    static const char *const KEYS[] = {"~*", "~a", "~?", "%R~*", "%W~*", "~a %W~b", "%R~a ~b", "%R~a %W~[ab]"};
    buffer_print(line, "%s", KEYS[store_next_random(random) % COUNT(KEYS)]);
    for (int i = 0; i < 4; i++) {
        char sign = store_next_random(random) % 3 != 0 ? '+' : '-';
        buffer_print(line, " %c%s", sign, NAMES[store_next_random(random) % COUNT(NAMES)]);
    }
    buffer_print(line, "%s", store_next_random(random) % 4 == 0 ? " +blpop|a +brpop|b" : "");
}

/* Returns the verdict on which both agree. */
static bool compare(struct text line, size_t which)
{
    struct forest forest = {.bytes = 0};
    struct tree arguments = {.root = NULL};
    struct text words[10];
    size_t count = 0;
    for (struct text rest = text_from(BLOCKING[which].line); rest.size > 0;)
        words[count++] = text_take_until(&rest, ' ');
    for (size_t i = 1; i < count; i++)
        tree_splice(&forest, &arguments, i - 1, 0, &(struct item){.name = words[i]});
    struct acl_user *of_node = acl_user_load(line), *of_store = acl_user_read(line);
    const struct command *command = command_named(words, count);
    struct blocked_command blocked = {command->op, &arguments, BLOCKING[which].first_key, BLOCKING[which].key_count, 0};
    bool is_allowed = acl_check(of_node, 0, command, words, count).reason == ACL_ALLOWED;
    cr_assert_eq(waiter_rights_allow(of_store, blocked), is_allowed, "%s as %.*s", BLOCKING[which].line, QUOTED(line));
    acl_user_free(of_node);
    acl_user_free(of_store);
    tree_drop(&forest, &arguments);
    forest_fini(&forest);
    return is_allowed;
}

Test(waiter_rights, the_store_and_the_nodes_agree_on_each_blocking_command)
{
    size_t op_count = 0;
    for (int op = 1; op <= STORE_OP_LAST; op++)
        op_count += store_op_blocks((enum store_op)op);
    cr_assert_eq(op_count, COUNT(BLOCKING));
    uint64_t random = 1;
    for (size_t which = 0; which < COUNT(BLOCKING); which++) {
        int allowed = 0;
        for (int i = 0; i < USERS; i++) {
            struct mailraft_buffer line = {.bytes = NULL};
            buffer_print(&line, "bob on ");
            draw_rules(&random, &line);
            buffer_print(&line, " (");
            draw_rules(&random, &line);
            buffer_print(&line, ")");
            allowed += compare(text_from_buffer(&line), which);
            buffer_fini(&line);
        }
        cr_assert(allowed > USERS / 10 && allowed < USERS / 10 * 9, "%s: %d", BLOCKING[which].line, allowed);
    }
}
