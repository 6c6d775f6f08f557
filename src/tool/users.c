/* users.c - mailraft users: makes the cluster's users those of a file. RAFT USERS does the work on a node. */
#include <inttypes.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/commands/acl_names.h"
#include "redis/users/user_list.h"
#include "tool/contact.h"

/* Reads the file, and appends it in the form that the node gets, which has only hashes of the passwords. */
static bool read_users(struct tool *tool, struct mailraft_buffer *text)
{
    struct user_list users = {};
    bool is_valid =
        user_list_add_file(&users, tool->arguments[0], &tool->err) &&
        (user_list_count(&users) > 0 ||
         error_raise(&tool->err, &CONFIG_ERROR,
                     "%s declares no user. To remove all users, declare only the default user", tool->arguments[0]));
    for (size_t i = 0; i < user_list_count(&users); i++) {
        struct text line = tree_at(&users.lines, i).value;
        buffer_print(text, "user %.*s\n", (int)line.size, (const char *)line.bytes);
    }
    mailraft_buffer_put(text, "", 1);
    user_list_fini(&users);
    return is_valid;
}

/* The node needs the passwords of our login to tell whether they would still work. */
static void list_words(const struct tool *tool, const char *text, const char *version, const char **words)
{
    const char *const *passwords = tool->contact->settings.passwords;
    memcpy(words, (const char *[]){"RAFT", "USERS", text, version}, 4 * sizeof *words);
    memcpy(words + 4, passwords, sizeof tool->contact->settings.passwords);
}

static bool have_same_passwords(const struct acl_user *old, const struct acl_user *new)
{
    bool are_same = old->passwords.count == new->passwords.count;
    for (size_t i = 0; are_same && i < old->passwords.count; i++)
        are_same = strcmp(old->passwords.list[i].text, new->passwords.list[i].text) == 0;
    return are_same;
}

/* Prints the rules of a user without the hashes of its passwords. */
static void say_rules(struct tool *tool, const char *label, const struct acl_user *user)
{
    struct mailraft_buffer line = {};
    acl_user_describe(user, false, &line);
    struct text rules = text_behind(text_from_buffer(&line), strlen(user->name));
    tool_say(tool, "    %s%s%s%.*s", label, user->is_on ? "on" : "off", user->needs_no_password ? " nopass" : "",
             (int)rules.size, (const char *)rules.bytes);
    buffer_fini(&line);
}

static void say_change(struct tool *tool, struct text old_line, struct text new_line)
{
    struct acl_user *old = old_line.size > 0 ? acl_user_load(old_line) : NULL;
    struct acl_user *new = new_line.size > 0 ? acl_user_load(new_line) : NULL;
    const struct acl_user *user = new != NULL ? new : old;
    if (user == NULL)
        return;
    const char *list = old == NULL ? "added" : new == NULL ? "removed" : "changed";
    json_object_array_add(field_at(tool->result, list), json_object_new_string(user->name));
    if (old != NULL && new != NULL) {
        tool_say(tool, "Change %s%s:", user->name, have_same_passwords(old, new) ? "" : ", including its passwords");
        say_rules(tool, "from: ", old);
        say_rules(tool, "to:   ", new);
    } else {
        tool_say(tool, "%s %s%s:", new != NULL ? "Add" : "Remove", user->name,
                 new != NULL ? "" : ", and disconnect its clients");
        say_rules(tool, "", user);
    }
    acl_user_free(old);
    acl_user_free(new);
}

static int apply(struct tool *tool, const char *text)
{
    const char *words[4 + SECRET_VALUES_MAX + 1];
    char version[24];
    list_words(tool, text, "PLAN", words);
    struct answer plan = contact_query(tool, words);
    if (plan.type == 0)
        return tool_failed(tool);
    if (plan.type != '*' || plan.number < 1)
        return tool_fail(tool, TOOL_FAILED, "The node's reply to RAFT USERS is no plan");
    for (int64_t i = 1; i + 1 < plan.number; i += 2)
        say_change(tool, plan.elements[i].text, plan.elements[i + 1].text);
    if (plan.number == 1)
        tool_say(tool, "The users already match the file.");
    if (plan.number == 1 || tool_flag(tool, "dry-run"))
        return TOOL_DONE;
    snprintf(version, sizeof version, "%" PRId64, plan.elements[0].number);
    if ((!tool_flag(tool, "yes") && !tool_confirm(tool)) || contact_connect(tool) == NULL)
        return tool_failed(tool);
    list_words(tool, text, version, words);
    struct answer reply = contact_ask(tool, words);
    if (reply.type == 0 || answer_is_error(reply, "UNCERTAIN"))
        return tool_fail(tool, TOOL_UNKNOWN, "It is not known whether the users were changed. Run this command again");
    if (reply.type != '+')
        return tool_fail(tool, TOOL_FAILED, "No user was changed: %s", answer_string(reply));
    add_flag(tool->result, "applied", true);
    tool_say(tool, "The users now match the file.");
    return TOOL_DONE;
}

static int run_users(struct tool *tool)
{
    struct mailraft_buffer text = {};
    add_list(tool->result, "added");
    add_list(tool->result, "changed");
    add_list(tool->result, "removed");
    add_flag(tool->result, "applied", false);
    int status = read_users(tool, &text) && contact_connect(tool) != NULL ? apply(tool, (const char *)text.bytes)
                                                                          : tool_failed(tool);
    buffer_fini(&text);
    return status;
}

static const struct tool_option OPTIONS[] = {
    {"yes", NULL, "do not ask for confirmation"},
    {"dry-run", NULL, "only show what would change"},
    {.name = NULL},
};

const struct subcommand USERS_COMMAND = {
    .name = "users",
    .arguments = "FILE",
    .least = 1,
    .most = 1,
    .summary = "make the cluster's users match a file",
    .details =
        "FILE has the format of Redis's aclfile, with one line for each user, such as\n"
        "\"user shop on >password db=1 ~* &shop:* +@all -@admin\". Users that it does not list are removed, except\n"
        "the default user. The command shows what would change, asks, and then applies all changes or none.\n",
    .examples = {"sudo mailraft users users.acl", "sudo mailraft users users.acl --dry-run"},
    .options = OPTIONS,
    .run = run_users,
};
