#include "redis/commands/acl_check.h"

#include <string.h>

#include "base/buffer.h"
#include "redis/commands/key_specs.h"
#include "resp/reply.h"
#include "store/call.h"

#define STEPS_MAX          10000000 /* for matching one name; a name that needs more is refused */
#define OBJECT_BYTES_SHOWN 200

/* ---- One selector ---- */

static bool names_command(const struct acl_rule *rule, const struct command *command, const struct text *words,
                          size_t count)
{
    if (rule->command == NULL)
        return (rule->bits & command_categories(command)) != 0;
    if (rule->first_argument != NULL)
        return rule->command == command && count > 1 && text_is(words[1], rule->first_argument);
    return rule->command == command || (rule->command->subcommands != NULL && text_is(words[0], rule->command->name));
}

/* The command of Redis that gives the same access as a subcommand of RAFT. Deny lists that were written for Redis can
 * name only that one. mailraft lacks some counterparts, so they are described here. */
struct counterpart {
    const char *subcommand, *name;
    unsigned categories;
};

#define LIKE_SYNC (ACL_ADMIN | ACL_DANGEROUS | ACL_SLOW)
#define LIKE_INFO (ACL_DANGEROUS | ACL_SLOW)

static const struct counterpart *counterpart_of(const struct command *command)
{
    static const struct counterpart COUNTERPARTS[] = {
        {"raft|backup", "sync", LIKE_SYNC},       {"raft|fetch", "sync", LIKE_SYNC},
        {"raft|add", "replicaof", LIKE_SYNC},     {"raft|remove", "replicaof", LIKE_SYNC},
        {"raft|replace", "replicaof", LIKE_SYNC}, {"raft|cancel", "replicaof", LIKE_SYNC},
        {"raft|transfer", "failover", LIKE_SYNC}, {"raft|members", "info", LIKE_INFO},
        {"raft|survey", "info", LIKE_INFO},       {"raft|why", "info", LIKE_INFO}};
    for (size_t i = 0; i < sizeof COUNTERPARTS / sizeof *COUNTERPARTS && (command->flags & CMD_ADMIN) != 0; i++)
        if (strcmp(command->name, COUNTERPARTS[i].subcommand) == 0)
            return &COUNTERPARTS[i];
    return NULL;
}

/* Returns true if a command has no counterpart. */
static bool allows_counterpart(const struct acl_selector *selector, const struct command *command)
{
    const struct counterpart *counterpart = counterpart_of(command);
    for (size_t i = selector->commands.count; i > 0 && counterpart != NULL; i--) {
        const struct acl_rule *rule = &selector->commands.list[i - 1];
        if (strcmp(rule->text + 1, counterpart->name) == 0 || (rule->bits & counterpart->categories) != 0)
            return rule->text[0] == '+';
    }
    return counterpart == NULL || selector->has_all_commands;
}

/* A category allows a command only together with its counterpart. An earlier rule may still allow it by name. */
static bool allows_command(const struct acl_selector *selector, const struct command *command, const struct text *words,
                           size_t count)
{
    for (size_t i = selector->commands.count; i > 0; i--) {
        const struct acl_rule *rule = &selector->commands.list[i - 1];
        if (names_command(rule, command, words, count) &&
            (rule->text[0] == '-' || rule->command != NULL || allows_counterpart(selector, command)))
            return rule->text[0] == '+';
    }
    return selector->has_all_commands && allows_counterpart(selector, command);
}

static bool has_match(const struct acl_rules *patterns, struct text name, unsigned access)
{
    return acl_rules_match(patterns, name, access, &(size_t){STEPS_MAX});
}

/* A pattern of PSUBSCRIBE must equal one of the user's, because nobody can tell what else it matches. */
static bool allows_channel(const struct acl_selector *selector, struct text channel, bool is_pattern)
{
    for (size_t i = 0; is_pattern && i < selector->channels.count; i++)
        if (text_equals_string(channel, selector->channels.list[i].text))
            return true;
    return selector->has_all_channels || (!is_pattern && has_match(&selector->channels, channel, 0));
}

struct key_check {
    const struct acl_selector *selector;
    struct acl_verdict verdict;
};

static void check_key(void *context, struct text key, unsigned flags)
{
    struct key_check *check = context;
    unsigned access = ((flags & KEY_ACCESS) != 0 ? ACL_MAY_READ : 0) |
                      ((flags & (KEY_UPDATE | KEY_INSERT | KEY_DELETE)) != 0 ? ACL_MAY_WRITE : 0);
    if (check->verdict.reason == ACL_ALLOWED && (flags & KEY_NOT_KEY) == 0 &&
        !has_match(&check->selector->keys, key, access))
        check->verdict = (struct acl_verdict){ACL_DENIED_KEY, key};
}

/* SORT finds more keys through patterns, which could be any. */
static void check_sort(struct key_check *check, const struct text *words, size_t count)
{
    for (size_t i = 0; i < check->selector->keys.count; i++)
        if (strcmp(check->selector->keys.list[i].text, "*") == 0 &&
            (check->selector->keys.list[i].bits & ACL_MAY_READ) != 0)
            return;
    for (size_t i = 3; i < count; i++)
        if ((store_is_option(words[i - 1], "BY") || store_is_option(words[i - 1], "GET")) && words[i].size > 0 &&
            memchr(words[i].bytes, '*', words[i].size) != NULL)
            check->verdict = (struct acl_verdict){ACL_DENIED_KEY, words[i]};
}

/* GEORADIUS writes to the last destination that it names, but its key specifications show only the first ones. */
static void check_destinations(struct key_check *check, const struct text *words, size_t count, size_t options_at)
{
    for (size_t i = options_at; i + 1 < count; i++)
        if (store_is_option(words[i], "STORE") || store_is_option(words[i], "STOREDIST"))
            check_key(check, words[++i], KEY_OW | KEY_UPDATE);
}

/* A request that does not show its keys is refused. The store would refuse it, too. */
static struct acl_verdict check_keys(const struct acl_selector *selector, const struct command *command,
                                     const struct text *words, size_t count)
{
    struct key_check check = {.selector = selector};
    if (!key_specs_visit(command, words, count, check_key, &check))
        return (struct acl_verdict){ACL_DENIED_KEY, text_from("")};
    if (command->op == STORE_SORT || command->op == STORE_SORT_RO)
        check_sort(&check, words, count);
    if (command->op == STORE_GEORADIUS || command->op == STORE_GEORADIUSBYMEMBER)
        check_destinations(&check, words, count, (size_t)-command->arity);
    return check.verdict;
}

/* Returns how many channels follow the command's name. */
static size_t count_channels(const struct command *command, size_t count)
{
    if (command->op == STORE_PUBLISH || command->op == STORE_SPUBLISH)
        return 1;
    bool subscribes =
        (command->flags & CMD_PUBSUB) != 0 && command->op == 0 && strstr(command->name, "subscribe") != NULL;
    return subscribes && strstr(command->name, "unsubscribe") == NULL ? count - 1 : 0;
}

static bool uses_own_database(const struct command *command)
{
    bool has_keys = command->first_key != 0 || (command->flags & CMD_MOVABLEKEYS) != 0;
    return (command_categories(command) & (ACL_KEYSPACE | ACL_READ | ACL_WRITE)) != 0 ||
           (has_keys && (command->flags & CMD_PUBSUB) == 0);
}

/* FUNCTION STATS shows the arguments of any client's function. */
static bool uses_all_databases(const struct command *command)
{
    const struct counterpart *counterpart = counterpart_of(command);
    return command->op == STORE_FLUSHALL || command->op == STORE_FUNCTION_STATS || strcmp(command->name, "sync") == 0 ||
           (counterpart != NULL && strcmp(counterpart->name, "sync") == 0);
}

/* A number that names no database is left to the command, which rejects it. */
static bool names_other_database(const struct acl_selector *selector, struct text number)
{
    unsigned database;
    return command_read_database(number, &database) && !acl_databases_have(selector->databases, database);
}

/* Unlike in Valkey 9.1, MOVE and COPY also need their source, and each DB option of COPY counts. */
static struct acl_verdict check_databases(const struct acl_selector *selector, unsigned database,
                                          const struct command *command, const struct text *words, size_t count)
{
    size_t target = command->op == STORE_MOVE ? 2 : strcmp(command->name, "select") == 0 ? 1 : 0;
    if (target != 0 && names_other_database(selector, words[target]))
        return (struct acl_verdict){ACL_DENIED_DATABASE, words[target]};
    bool is_denied = uses_all_databases(command) ||
                     (!acl_databases_have(selector->databases, database) && uses_own_database(command));
    for (size_t i = 3; command->op == STORE_COPY && i + 1 < count; i++)
        is_denied |= store_is_option(words[i], "DB") && names_other_database(selector, words[i + 1]);
    return (struct acl_verdict){is_denied ? ACL_DENIED_DATABASE : ACL_ALLOWED, text_from(command->name)};
}

static struct acl_verdict check_selector(const struct acl_selector *selector, unsigned database,
                                         const struct command *command, const struct text *words, size_t count)
{
    if (selector->has_database_rule) {
        struct acl_verdict verdict = check_databases(selector, database, command, words, count);
        if (verdict.reason != ACL_ALLOWED)
            return verdict;
    }
    if (!allows_command(selector, command, words, count))
        return (struct acl_verdict){ACL_DENIED_COMMAND, text_from(command->name)};
    for (size_t i = count_channels(command, count), at = 1; at <= i; at++)
        if (!allows_channel(selector, words[at], strcmp(command->name, "psubscribe") == 0))
            return (struct acl_verdict){ACL_DENIED_CHANNEL, words[at]};
    if (selector->has_all_keys)
        return (struct acl_verdict){.reason = ACL_ALLOWED};
    return check_keys(selector, command, words, count);
}

/* ---- A user ---- */

/* Returns which word of the request a verdict names, or 0 if it names none. */
static size_t position_of(struct acl_verdict verdict, const struct text *words, size_t count)
{
    while (count > 1 && words[count - 1].bytes != verdict.object.bytes)
        count--;
    return count - 1;
}

static int rank_of(enum acl_reason reason)
{
    return reason == ACL_DENIED_DATABASE ? 1 : 2 * (int)reason;
}

/* If all selectors refuse, the verdict is that of the one which got furthest, as in Redis. */
static struct acl_verdict check_user(const struct acl_user *user, unsigned database, const struct command *command,
                                     const struct text *words, size_t count)
{
    struct acl_verdict reported = {.reason = ACL_ALLOWED};
    for (size_t i = 0; i < user->selector_count && (command->flags & CMD_NO_AUTH) == 0; i++) {
        struct acl_verdict verdict = check_selector(&user->selectors[i], database, command, words, count);
        if (verdict.reason == ACL_ALLOWED)
            return verdict;
        if (rank_of(verdict.reason) > rank_of(reported.reason) ||
            (verdict.reason == reported.reason &&
             position_of(verdict, words, count) > position_of(reported, words, count)))
            reported = verdict;
    }
    return reported;
}

/* Applications have +sentinel, to find the leader. That alone must not let them move it. Nor may +raft alone change
 * users. */
struct acl_verdict acl_check(const struct acl_user *user, unsigned database, const struct command *command,
                             const struct text *words, size_t count)
{
    static const char *const ALSO_NEEDED[][3] = {{"sentinel|failover", "raft", "transfer"},
                                                 {"raft|users", "acl", "list"},
                                                 {"raft|users", "acl", "setuser"},
                                                 {"raft|users", "acl", "deluser"}};
    struct acl_verdict verdict = check_user(user, database, command, words, count);
    for (size_t i = 0; i < sizeof ALSO_NEEDED / sizeof *ALSO_NEEDED && (command->flags & CMD_ADMIN) != 0; i++) {
        if (verdict.reason != ACL_ALLOWED || strcmp(command->name, ALSO_NEEDED[i][0]) != 0)
            continue;
        const struct text other[] = {text_from(ALSO_NEEDED[i][1]), text_from(ALSO_NEEDED[i][2])};
        verdict = check_user(user, database, command_named(other, 2), other, 2);
    }
    return verdict;
}

acl_databases acl_databases_shown(const struct acl_user *user, const struct text *words, size_t count)
{
    acl_databases databases = 0;
    for (const struct acl_selector *each = user->selectors; each < user->selectors + user->selector_count; each++)
        if (allows_command(each, command_named(words, count), words, count))
            databases |= acl_selector_databases(each);
    return databases;
}

acl_databases acl_databases_heard(const struct acl_user *user, struct text channel, bool is_pattern)
{
    acl_databases databases = 0;
    for (const struct acl_selector *each = user->selectors; each < user->selectors + user->selector_count; each++)
        if (allows_channel(each, channel, is_pattern))
            databases |= acl_selector_databases(each);
    return databases;
}

bool acl_allows_channel(const struct acl_user *user, struct text channel, bool is_pattern)
{
    for (size_t i = 0; i < user->selector_count; i++)
        if (allows_channel(&user->selectors[i], channel, is_pattern))
            return true;
    return false;
}

bool acl_allows_database(const struct acl_user *user, unsigned database)
{
    for (size_t i = 0; i < user->selector_count; i++)
        if (acl_databases_have(acl_selector_databases(&user->selectors[i]), database))
            return true;
    return false;
}

bool acl_allows_reading(const struct acl_user *user, unsigned database, struct text key)
{
    for (const struct acl_selector *each = user->selectors; each < user->selectors + user->selector_count; each++)
        if (acl_databases_have(acl_selector_databases(each), database) &&
            (each->has_all_keys || has_match(&each->keys, key, ACL_MAY_READ)))
            return true;
    return false;
}

void acl_explain(const struct acl_user *user, struct acl_verdict verdict, bool names_object,
                 struct mailraft_buffer *out)
{
    if (verdict.reason == ACL_DENIED_DATABASE) {
        if (names_object)
            buffer_print(out, "User %s has no permissions to access database %.*s", user->name,
                         (int)verdict.object.size, (const char *)verdict.object.bytes);
        else
            buffer_print(out, "No permissions to access database");
        return;
    }
    const char *kind = verdict.reason == ACL_DENIED_COMMAND ? "command"
                       : verdict.reason == ACL_DENIED_KEY   ? "key"
                                                            : "channel";
    if (!names_object && verdict.reason != ACL_DENIED_COMMAND) {
        buffer_print(out, "No permissions to access a %s", kind);
        return;
    }
    buffer_print(out, "User %s has no permissions to %s the '", user->name,
                 verdict.reason == ACL_DENIED_COMMAND ? "run" : "access");
    mailraft_buffer_put(out, verdict.object.bytes,
                        verdict.object.size < OBJECT_BYTES_SHOWN ? verdict.object.size : OBJECT_BYTES_SHOWN);
    buffer_print(out, "' %s", kind);
}

void acl_put_error(const struct acl_user *user, struct acl_verdict verdict, const char *beginning,
                   struct mailraft_buffer *reply)
{
    struct mailraft_buffer why = {.bytes = NULL};
    acl_explain(user, verdict, false, &why);
    reply_put_error(reply, "%s%.*s", beginning, (int)why.size, (const char *)why.bytes);
    buffer_fini(&why);
}

/* ---- Scripts ---- */

/* A note about a denied command is NOTE_MARK, u8 reason, u8 size, and the beginning of the object. No reply begins with
 * the mark. */
#define NOTE_MARK       '!'
#define NOTE_HEAD_BYTES 3

static void put_note(struct acl_verdict verdict, struct mailraft_buffer *notes)
{
    uint8_t size = verdict.object.size < UINT8_MAX ? (uint8_t)verdict.object.size : UINT8_MAX;
    mailraft_buffer_put(notes, (uint8_t[]){NOTE_MARK, (uint8_t)verdict.reason, size}, NOTE_HEAD_BYTES);
    mailraft_buffer_put(notes, verdict.object.bytes, size);
}

bool acl_take_note(struct text *answer, struct acl_verdict *verdict)
{
    const uint8_t *head = answer->bytes;
    if (answer->size <= NOTE_HEAD_BYTES || head[0] != NOTE_MARK || head[1] < ACL_DENIED_COMMAND ||
        head[1] >= ACL_REASON_COUNT || head[1] == ACL_DENIED_LOGIN || head[2] >= answer->size - NOTE_HEAD_BYTES)
        return false;
    *verdict = (struct acl_verdict){head[1], {head + NOTE_HEAD_BYTES, head[2]}};
    *answer = (struct text){head + NOTE_HEAD_BYTES + head[2], answer->size - NOTE_HEAD_BYTES - head[2]};
    return true;
}

static void *open_user(struct text description)
{
    return acl_user_load(description);
}

/* A command that does not exist gets no error here, because the caller has a better one. */
static enum script_right check_for_script(const void *user, unsigned database, const struct text *words, size_t count,
                                          struct mailraft_buffer *error, struct mailraft_buffer *notes)
{
    struct mailraft_buffer ignored = {.bytes = NULL};
    const struct command *command = command_of(words, count, &ignored);
    buffer_fini(&ignored);
    if (command == NULL || user == NULL)
        return command == NULL ? SCRIPT_NO_COMMAND : SCRIPT_PERMITTED;
    struct acl_verdict verdict = acl_check(user, database, command, words, count);
    if (verdict.reason == ACL_ALLOWED)
        return SCRIPT_PERMITTED;
    acl_put_error(user, verdict, "ERR ACL failure in script: ", error);
    if (notes != NULL)
        put_note(verdict, notes);
    return SCRIPT_DENIED;
}

static void close_user(void *user)
{
    acl_user_free(user);
}

const struct script_rights ACL_SCRIPT_RIGHTS = {open_user, check_for_script, close_user};
