#include "redis/commands/acl_names.h"

#include <string.h>

#define UNKNOWN "Unknown command or category name in ACL"

/* The commands of Redis and Valkey that mailraft leaves out (conf/manual/commands.md). A rule may name them, so that a
 * line such as "+@all -migrate" can be taken over. Any other unknown name is refused, because it may be a typo. */
static const char *const LEFT_OUT[] = {
    "client|pause",
    "client|unpause",
    "cluster|addslots",
    "cluster|addslotsrange",
    "cluster|bumpepoch",
    "cluster|count-failure-reports",
    "cluster|countkeysinslot",
    "cluster|delslots",
    "cluster|delslotsrange",
    "cluster|failover",
    "cluster|flushslots",
    "cluster|forget",
    "cluster|getkeysinslot",
    "cluster|links",
    "cluster|meet",
    "cluster|replicate",
    "cluster|reset",
    "cluster|saveconfig",
    "cluster|set-config-epoch",
    "cluster|setslot",
    "cluster|slot-stats",
    "cluster|syncslots",
    "failover",
    "memory|doctor",
    "memory|malloc-stats",
    "memory|purge",
    "migrate",
    "module|load",
    "module|loadex",
    "module|unload",
    "pfdebug",
    "pfselftest",
    "psync",
    "replicaof",
    "script|debug",
    "slaveof",
    "swapdb",
};

static bool is_left_out(const char *name)
{
    for (size_t i = 0; i < sizeof LEFT_OUT / sizeof *LEFT_OUT; i++)
        if (acl_falls_under(name, LEFT_OUT[i]))
            return true;
    return false;
}

bool acl_is_left_out(struct text name)
{
    for (size_t i = 0; i < sizeof LEFT_OUT / sizeof *LEFT_OUT; i++)
        if (text_is(name, LEFT_OUT[i]) && strchr(LEFT_OUT[i], '|') == NULL)
            return true;
    return false;
}

/* A command without subcommands may have its first argument named. */
const char *acl_resolve(struct acl_rule *rule)
{
    const char *name = rule->text + 1, *bar = strchr(name, '|');
    if (name[0] == '@') {
        rule->bits = command_category_find(text_from(name + 1));
        return rule->bits != 0 ? NULL : UNKNOWN;
    }
    if (is_left_out(name))
        return NULL;
    const struct command *command = command_find((struct text){(const uint8_t *)name, strcspn(name, "|")});
    if (command == NULL)
        return UNKNOWN;
    if (bar != NULL && strchr(bar + 1, '|') != NULL)
        return "Allowing first-arg of a subcommand is not supported";
    if (bar != NULL && bar[1] == '\0')
        return ACL_SYNTAX_ERROR;
    if (bar != NULL && command->subcommands != NULL)
        command = subcommand_find(command, text_from(bar + 1));
    else if (bar != NULL && rule->text[0] == '+')
        rule->first_argument = bar + 1;
    else if (bar != NULL)
        return UNKNOWN;
    rule->command = command;
    return command != NULL ? NULL : UNKNOWN;
}

struct acl_user *acl_user_load(struct text line)
{
    struct acl_user *user = acl_user_read(line);
    if (user == NULL)
        return acl_user_new(text_take_until(&line, ' '));
    for (size_t i = 0; i < user->selector_count; i++)
        for (size_t k = 0; k < user->selectors[i].commands.count; k++)
            acl_resolve(&user->selectors[i].commands.list[k]);
    return user;
}
