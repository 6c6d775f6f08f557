#include "store/waiting/waiter_rights.h"

#include <string.h>

#include "store/operations.h"

#define STEPS_MAX 1000000 /* for matching all keys of one command */

static bool is_in_category(enum store_op op, const char *category)
{
    enum value_type type = STORE_OPERATIONS[op].type;
    const char *of_type = type == TYPE_LIST ? "list" : type == TYPE_ZSET ? "sortedset" : "stream";
    return strcmp(category, "blocking") == 0 || strcmp(category, of_type) == 0 ||
           strcmp(category, op == STORE_XREAD ? "read" : "write") == 0 ||
           strcmp(category, op == STORE_BZPOPMIN || op == STORE_BZPOPMAX ? "fast" : "slow") == 0;
}

/* name: a rule without its sign, such as "@list", "blpop" or "blpop|jobs". */
static bool names_command(const char *name, struct blocked_command command)
{
    if (name[0] == '@')
        return is_in_category(command.op, name + 1);
    const char *bar = strchr(name, '|');
    return acl_falls_under(name, STORE_OPERATIONS[command.op].name) &&
           (bar == NULL || text_is(tree_at(command.arguments, 0).name, bar + 1));
}

static bool allows_command(const struct acl_selector *selector, struct blocked_command command)
{
    for (size_t i = selector->commands.count; i > 0; i--) {
        const char *rule = selector->commands.list[i - 1].text;
        if (names_command(rule + 1, command))
            return rule[0] == '+';
    }
    return selector->has_all_commands;
}

static bool allows_keys(const struct acl_selector *selector, struct blocked_command command, size_t *steps)
{
    if (selector->has_all_keys)
        return true;
    unsigned access = STORE_OPERATIONS[command.op].type == TYPE_STREAM ? ACL_MAY_READ : ACL_MAY_BOTH;
    for (size_t i = 0; i < command.key_count && i < command.arguments->tally.count; i++)
        if (!acl_rules_match(&selector->keys, tree_at(command.arguments, command.first_key + i).name, access, steps))
            return false;
    bool has_destination = command.op == STORE_BLMOVE || command.op == STORE_BRPOPLPUSH;
    return !has_destination ||
           acl_rules_match(&selector->keys, tree_at(command.arguments, 1).name, ACL_MAY_WRITE, steps);
}

bool waiter_rights_allow(const struct acl_user *user, struct blocked_command command)
{
    size_t steps = STEPS_MAX;
    for (size_t i = 0; i < user->selector_count; i++)
        if (acl_databases_have(acl_selector_databases(&user->selectors[i]), command.database) &&
            allows_command(&user->selectors[i], command) && allows_keys(&user->selectors[i], command, &steps))
            return true;
    return false;
}
