#include "redis/acl_user.h"

#include <ctype.h>
#include <sodium.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "resp/reply.h"

#define HASH_DIGITS      (2 * crypto_hash_sha256_BYTES)
#define RULE_BYTES_SHOWN 200

/* The functions that apply a rule return NULL, or one of these reasons. Clients know them from Redis. */
#define SYNTAX  "Syntax error"
#define UNKNOWN "Unknown command or category name in ACL"
#define NEEDLESS_KEYS                                                                                                  \
    "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try "     \
    "'resetkeys' to start with an empty list of patterns"
#define NEEDLESS_CHANNELS                                                                                              \
    "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try " \
    "'resetchannels' to start with an empty list of channels"

/* ---- Lists of rules ---- */

static struct text behind(struct text text, size_t skipped)
{
    return (struct text){text.bytes + skipped, text.size - skipped};
}

static char *copy_of(struct text text)
{
    char *copy = memory_new(text.size + 1);
    if (text.size > 0)
        memcpy(copy, text.bytes, text.size);
    return copy;
}

bool acl_is_word(struct text text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.bytes[i] == '\0' || isspace(text.bytes[i]))
            return false;
    return true;
}

static struct acl_rule *find_rule(const struct acl_rules *rules, struct text text)
{
    for (size_t i = 0; i < rules->count; i++)
        if (text_equals_string(text, rules->list[i].text))
            return &rules->list[i];
    return NULL;
}

static struct acl_rule *add_rule(struct acl_rules *rules, struct text text)
{
    rules->list = memory_resize(rules->list, (rules->count + 1) * sizeof *rules->list);
    rules->list[rules->count] = (struct acl_rule){.text = copy_of(text)};
    return &rules->list[rules->count++];
}

static struct acl_rule *find_or_add_rule(struct acl_rules *rules, struct text text)
{
    struct acl_rule *found = find_rule(rules, text);
    return found != NULL ? found : add_rule(rules, text);
}

static void remove_rule(struct acl_rules *rules, struct acl_rule *rule)
{
    memory_free(rule->text);
    memmove(rule, rule + 1, (size_t)(rules->list + --rules->count - rule) * sizeof *rule);
}

static void clear_rules(struct acl_rules *rules)
{
    for (size_t i = 0; i < rules->count; i++)
        memory_free(rules->list[i].text);
    memory_free(rules->list);
    *rules = (struct acl_rules){.list = NULL};
}

/* ---- The rules of a selector ---- */

static const char *reset_rules(struct acl_rules *rules, bool *has_all, bool gives_all)
{
    clear_rules(rules);
    *has_all = gives_all;
    return NULL;
}

/* Takes ~PATTERN, or %R~PATTERN and its kin. */
static const char *add_keys(struct acl_selector *selector, struct text rule)
{
    if (selector->has_all_keys)
        return NEEDLESS_KEYS;
    unsigned access = rule.bytes[0] == '~' ? ACL_MAY_BOTH : 0;
    size_t at = rule.bytes[0] == '~' ? 0 : 1;
    for (; at < rule.size && rule.bytes[at] != '~'; at++) {
        unsigned bit = toupper(rule.bytes[at]) == 'R'   ? ACL_MAY_READ
                       : toupper(rule.bytes[at]) == 'W' ? ACL_MAY_WRITE
                                                        : 0;
        if (bit == 0 || (access & bit) != 0)
            return SYNTAX;
        access |= bit;
    }
    if (at == rule.size || access == 0)
        return SYNTAX;
    struct acl_rule *pattern = find_or_add_rule(&selector->keys, behind(rule, at + 1));
    pattern->bits |= access;
    if (pattern->bits == ACL_MAY_BOTH && strcmp(pattern->text, "*") == 0)
        reset_rules(&selector->keys, &selector->has_all_keys, true);
    return NULL;
}

/* The commands of Redis and Valkey that mailraft leaves out (conf/manual/commands.md). A rule may name them, so that a
 * line such as "+@all -shutdown" can be taken over. Any other unknown name is refused, because it may be a typo. */
static const char *const LEFT_OUT[] = {
    "acl|load",
    "bgrewriteaof",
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
    "restore-asking",
    "script|debug",
    "shutdown",
    "slaveof",
    "swapdb",
};

/* Returns whether a rule's name is that of a command, or goes on with a subcommand or an argument of it. */
static bool falls_under(const char *name, const char *command)
{
    size_t size = strlen(command);
    return strncmp(name, command, size) == 0 && (name[size] == '\0' || name[size] == '|');
}

static bool is_left_out(const char *name)
{
    for (size_t i = 0; i < sizeof LEFT_OUT / sizeof *LEFT_OUT; i++)
        if (falls_under(name, LEFT_OUT[i]))
            return true;
    return false;
}

/* Finds what a rule such as "+config|get" names. A command without subcommands may have its first argument named. */
static const char *look_up(struct acl_rule *rule)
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
        return SYNTAX;
    if (bar != NULL && command->subcommands != NULL)
        command = subcommand_find(command, text_from(bar + 1));
    else if (bar != NULL && rule->text[0] == '+')
        rule->first_argument = bar + 1;
    else if (bar != NULL)
        return UNKNOWN;
    rule->command = command;
    return command != NULL ? NULL : UNKNOWN;
}

/* Earlier rules about the same command, or about its subcommands, have no effect any more, and are dropped. */
static const char *add_commands(struct acl_rules *rules, struct text text, bool is_stored)
{
    struct acl_rule *rule = add_rule(rules, text);
    for (char *at = rule->text; *at != '\0'; at++)
        *at = (char)tolower((unsigned char)*at);
    const char *name = rule->text + 1, *reason = look_up(rule);
    for (size_t i = rules->count - 1; i > 0; i--)
        if (falls_under(rules->list[i - 1].text + 1, name))
            remove_rule(rules, &rules->list[i - 1]);
    return is_stored ? NULL : reason;
}

static const char *change_selector(struct acl_selector *selector, struct text rule, bool is_stored)
{
    if (rule.size == 0 || !acl_is_word(rule))
        return SYNTAX;
    if (text_is(rule, "allkeys") || text_is(rule, "~*") || text_is(rule, "resetkeys"))
        return reset_rules(&selector->keys, &selector->has_all_keys, !text_is(rule, "resetkeys"));
    if (text_is(rule, "allchannels") || text_is(rule, "&*") || text_is(rule, "resetchannels"))
        return reset_rules(&selector->channels, &selector->has_all_channels, !text_is(rule, "resetchannels"));
    if (text_is(rule, "allcommands") || text_is(rule, "+@all"))
        return reset_rules(&selector->commands, &selector->has_all_commands, true);
    if (text_is(rule, "nocommands") || text_is(rule, "-@all"))
        return reset_rules(&selector->commands, &selector->has_all_commands, false);
    if (text_is(rule, "alldbs")) /* Valkey 9.1 lists this. Here every user has all databases */
        return NULL;
    if (rule.bytes[0] == '~' || rule.bytes[0] == '%')
        return add_keys(selector, rule);
    if (rule.bytes[0] == '+' || rule.bytes[0] == '-')
        return add_commands(&selector->commands, rule, is_stored);
    if (rule.bytes[0] != '&')
        return SYNTAX;
    if (selector->has_all_channels)
        return NEEDLESS_CHANNELS;
    find_or_add_rule(&selector->channels, behind(rule, 1));
    return NULL;
}

/* ---- The rules of a user ---- */

static bool ends_selector(struct text word)
{
    return word.size > 0 && word.bytes[word.size - 1] == ')';
}

static struct acl_selector *add_selector(struct acl_user *user)
{
    user->selectors = memory_resize(user->selectors, (user->selector_count + 1) * sizeof *user->selectors);
    user->selectors[user->selector_count] = (struct acl_selector){.has_all_commands = false};
    return &user->selectors[user->selector_count++];
}

static void cut_selectors(struct acl_user *user, size_t kept)
{
    while (user->selector_count > kept) {
        struct acl_selector *last = &user->selectors[--user->selector_count];
        clear_rules(&last->commands);
        clear_rules(&last->keys);
        clear_rules(&last->channels);
    }
}

/* Takes the rules between parentheses. None may end with one, because it would end the selector in the user's text. */
static const char *read_selector(struct acl_user *user, struct text rules, bool is_stored)
{
    struct acl_selector *selector = add_selector(user);
    const char *reason = NULL;
    while (rules.size > 0 && reason == NULL) {
        struct text word = text_take_until(&rules, ' ');
        if (word.size > 0)
            reason = ends_selector(word) ? SYNTAX : change_selector(selector, word, is_stored);
    }
    return reason;
}

static struct text hash_of(struct text password, char digits[HASH_DIGITS + 1])
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, password.size > 0 ? password.bytes : (const uint8_t *)"", password.size);
    return text_from(sodium_bin2hex(digits, HASH_DIGITS + 1, hash, sizeof hash));
}

bool acl_user_has_password(const struct acl_user *user, struct text password)
{
    char digits[HASH_DIGITS + 1];
    bool matches = false;
    hash_of(password, digits);
    for (size_t i = 0; i < user->passwords.count; i++)
        matches |= sodium_memcmp(digits, user->passwords.list[i].text, HASH_DIGITS) == 0;
    return matches;
}

static bool is_hash(struct text text)
{
    for (size_t i = 0; i < text.size; i++)
        if (!isxdigit(text.bytes[i]) || isupper(text.bytes[i]))
            return false;
    return text.size == HASH_DIGITS;
}

/* Takes >PASSWORD, <PASSWORD, #HASH or !HASH. */
static const char *change_password(struct acl_user *user, struct text rule)
{
    char digits[HASH_DIGITS + 1];
    bool is_plain = rule.bytes[0] == '>' || rule.bytes[0] == '<';
    struct text hash = is_plain ? hash_of(behind(rule, 1), digits) : behind(rule, 1);
    if (!is_hash(hash))
        return "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
    if (rule.bytes[0] == '>' || rule.bytes[0] == '#') {
        find_or_add_rule(&user->passwords, hash);
        user->needs_no_password = false;
        return NULL;
    }
    struct acl_rule *found = find_rule(&user->passwords, hash);
    if (found == NULL)
        return "The password you are trying to remove from the user does not exist";
    remove_rule(&user->passwords, found);
    return NULL;
}

static const char *change_user(struct acl_user *user, struct text rule, bool is_stored)
{
    if (rule.size == 0 || text_is(rule, "sanitize-payload") || text_is(rule, "skip-sanitize-payload"))
        return NULL; /* RESTORE always checks its payload */
    if (rule.bytes[0] != '\0' && strchr("><#!", rule.bytes[0]) != NULL)
        return change_password(user, rule);
    if (rule.bytes[0] == '(')
        return read_selector(user, (struct text){rule.bytes + 1, rule.size - 2}, is_stored);
    if (text_is(rule, "on") || text_is(rule, "off")) {
        user->is_on = text_is(rule, "on");
    } else if (text_is(rule, "nopass") || text_is(rule, "resetpass")) {
        reset_rules(&user->passwords, &user->needs_no_password, text_is(rule, "nopass"));
    } else if (text_is(rule, "clearselectors")) {
        cut_selectors(user, 1);
    } else if (text_is(rule, "reset")) {
        reset_rules(&user->passwords, &user->needs_no_password, false);
        user->is_on = false;
        cut_selectors(user, 0);
        add_selector(user);
    } else {
        return change_selector(&user->selectors[0], rule, is_stored);
    }
    return NULL;
}

static int shown_size(struct text text)
{
    return text.size < RULE_BYTES_SHOWN ? (int)text.size : RULE_BYTES_SHOWN;
}

/* A selector may come in several words, which are joined. */
static bool change_all(struct acl_user *user, const struct text *words, size_t count, bool is_stored,
                       struct mailraft_buffer *error)
{
    struct mailraft_buffer joined = {.bytes = NULL};
    const char *reason = NULL;
    struct text rule = {NULL, 0}, first = {NULL, 0};
    for (size_t i = 0; i < count && reason == NULL; i++) {
        rule = words[i];
        if (joined.size > 0 || text_begins(rule, "(")) {
            first = joined.size == 0 ? rule : first;
            mailraft_buffer_put(&joined, rule.bytes, rule.size);
            mailraft_buffer_put(&joined, " ", 1);
            if (!ends_selector(rule))
                continue;
            rule = (struct text){joined.bytes, joined.size - 1};
            buffer_clear(&joined);
        }
        reason = change_user(user, rule, is_stored);
    }
    bool is_whole = reason == NULL && joined.size == 0;
    if (reason != NULL)
        reply_put_error(error, "ERR Error in ACL SETUSER modifier '%.*s': %s", shown_size(rule),
                        (const char *)rule.bytes, reason);
    else if (!is_whole)
        reply_put_error(error, "ERR Unmatched parenthesis in acl selector starting at '%.*s'.", shown_size(first),
                        (const char *)first.bytes);
    buffer_fini(&joined);
    return is_whole;
}

bool acl_user_change(struct acl_user *user, const struct text *rules, size_t count, struct mailraft_buffer *error)
{
    return change_all(user, rules, count, false, error);
}

/* ---- The whole ---- */

struct acl_user *acl_user_new(struct text name)
{
    struct acl_user *user = memory_new(sizeof *user);
    user->name = copy_of(name);
    add_selector(user);
    return user;
}

void acl_user_free(struct acl_user *user)
{
    if (user == NULL)
        return;
    cut_selectors(user, 0);
    clear_rules(&user->passwords);
    memory_free(user->selectors);
    memory_free(user->name);
    memory_free(user);
}

struct acl_user *acl_user_read(struct text line)
{
    struct mailraft_buffer words = {.bytes = NULL}, error = {.bytes = NULL};
    struct acl_user *user = acl_user_new(text_take_until(&line, ' '));
    while (line.size > 0) {
        struct text word = text_take_until(&line, ' ');
        mailraft_buffer_put(&words, &word, sizeof word);
    }
    bool is_valid = change_all(user, (const void *)words.bytes, words.size / sizeof line, true, &error);
    buffer_fini(&words);
    buffer_fini(&error);
    if (is_valid)
        return user;
    acl_user_free(user);
    return NULL;
}

void acl_selector_describe(const struct acl_selector *selector, enum acl_part part, struct mailraft_buffer *out)
{
    static const char *const MARKS[] = {[ACL_MAY_READ] = "%R~", [ACL_MAY_WRITE] = "%W~", [ACL_MAY_BOTH] = "~"};
    if (part == ACL_PART_KEYS) {
        buffer_print(out, "%s", selector->has_all_keys ? " ~*" : "");
        for (size_t i = 0; i < selector->keys.count; i++)
            buffer_print(out, " %s%s", MARKS[selector->keys.list[i].bits], selector->keys.list[i].text);
    } else if (part == ACL_PART_CHANNELS) {
        buffer_print(out, "%s", selector->has_all_channels ? " &*" : "");
        for (size_t i = 0; i < selector->channels.count; i++)
            buffer_print(out, " &%s", selector->channels.list[i].text);
    } else {
        buffer_print(out, " %c@all", selector->has_all_commands ? '+' : '-');
        for (size_t i = 0; i < selector->commands.count; i++)
            buffer_print(out, " %s", selector->commands.list[i].text);
    }
}

void acl_user_describe(const struct acl_user *user, bool has_login, struct mailraft_buffer *out)
{
    buffer_print(out, "%s", user->name);
    if (has_login)
        buffer_print(out, " %s%s", user->is_on ? "on" : "off", user->needs_no_password ? " nopass" : "");
    for (size_t i = 0; has_login && i < user->passwords.count; i++)
        buffer_print(out, " #%s", user->passwords.list[i].text);
    for (size_t i = 0; i < user->selector_count; i++) {
        const struct acl_selector *selector = &user->selectors[i];
        size_t began = out->size;
        acl_selector_describe(selector, ACL_PART_KEYS, out);
        buffer_print(out, "%s", selector->has_all_channels ? "" : " resetchannels");
        acl_selector_describe(selector, ACL_PART_CHANNELS, out);
        acl_selector_describe(selector, ACL_PART_COMMANDS, out);
        if (i == 0)
            continue;
        mailraft_buffer_put(out, " )", 2);
        memmove(out->bytes + began + 2, out->bytes + began + 1, out->size - began - 3);
        out->bytes[began + 1] = '(';
    }
}
