#include "redis/commands/commands.h"

#include <assert.h>
#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "resp/glob.h"
#include "resp/number.h"
#include "resp/reply.h"
#include "store/call.h"

#define NAME_BYTES_MAX 32 /* of a command, the final zero included; no name is longer */

#define CLIENT_TEXT_MAX 512 /* bytes of a client's name, or of its library's name or version */

/* Redis repeats at most this many bytes of an unknown command, and of its arguments. */
#define UNKNOWN_BYTES_MAX 128

static_assert(RESP_ARGUMENTS_MAX == STORE_ARGUMENTS_MAX, "the store takes every request that is read");

/* ---- Words ---- */

bool name_matches(const char *name, struct text pattern)
{
    uint8_t lower[GLOB_NAME_PATTERN_MAX];
    for (size_t i = 0; i < pattern.size && i < sizeof lower; i++)
        lower[i] = (uint8_t)tolower(pattern.bytes[i]);
    return glob_match_name((struct text){lower, pattern.size}, name);
}

bool name_matches_any(const char *name, const struct text *patterns, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (name_matches(name, patterns[i]))
            return true;
    return false;
}

const char *client_text_fault(struct text text)
{
    const char *reason = text.size > CLIENT_TEXT_MAX ? "be longer than 512 bytes" : NULL;
    for (size_t i = 0; i < text.size && reason == NULL; i++)
        if (text.bytes[i] < '!' || text.bytes[i] > '~')
            reason = "contain spaces, newlines or special characters";
    return reason;
}

/* ---- Finding ---- */

static const struct command *by_name[1024]; /* a hash table, which never changes once main() has begun */

/* Returns the place of a command, or the empty place where it would be. */
static const struct command **place_of(struct text name)
{
    size_t hash = 0;
    for (size_t i = 0; i < name.size && i < NAME_BYTES_MAX; i++)
        hash = 31 * hash + (name.bytes[i] | ('a' - 'A'));
    for (;; hash++) {
        const struct command **place = &by_name[hash % (sizeof by_name / sizeof *by_name)];
        if (*place == NULL || text_is(name, (*place)->name))
            return place;
    }
}

__attribute__((constructor)) static void place_commands(void)
{
    for (const struct command *each = COMMANDS; each->name != NULL; each++)
        *place_of(text_from(each->name)) = each;
}

const struct command *command_find(struct text name)
{
    return *place_of(name);
}

static bool is_disabled[sizeof by_name / sizeof *by_name]; /* by the position in COMMANDS */

void command_disable(struct text name)
{
    if (command_find(name) != NULL)
        is_disabled[command_find(name) - COMMANDS] = true;
}

/* None of these reads or changes the data. */
static bool is_sentinels(const struct command *command)
{
    static const char *const NAMES[] = {"auth", "client",     "command",      "hello",      "info",
                                        "ping", "psubscribe", "punsubscribe", "quit",       "reset",
                                        "role", "sentinel",   "subscribe",    "unsubscribe"};
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++)
        if (strcmp(command->name, NAMES[i]) == 0)
            return true;
    return false;
}

enum store_op command_cheapest_op(const struct command *command, const struct text *arguments, size_t count)
{
    enum store_op op = command->op == STORE_SORT                ? STORE_SORT_RO
                       : command->op == STORE_BITFIELD          ? STORE_BITFIELD_RO
                       : command->op == STORE_GEORADIUS         ? STORE_GEORADIUS_RO
                       : command->op == STORE_GEORADIUSBYMEMBER ? STORE_GEORADIUSBYMEMBER_RO
                                                                : command->op;
    for (size_t i = 1; op != command->op && i < count; i++)
        if (store_is_option(arguments[i], "STORE") || store_is_option(arguments[i], "STOREDIST") ||
            store_is_option(arguments[i], "SET") || store_is_option(arguments[i], "INCRBY"))
            return command->op;
    return op;
}

bool command_is_offered(struct text name, bool by_sentinel)
{
    const struct command *command = command_find(text_take_until(&name, '|'));
    return command != NULL && !is_disabled[command - COMMANDS] && (!by_sentinel || is_sentinels(command));
}

const struct command *subcommand_find(const struct command *container, struct text name)
{
    for (const struct command *each = container->subcommands; each != NULL && each->name != NULL; each++)
        if (text_is(name, subcommand_name(each)))
            return each;
    return NULL;
}

const char *subcommand_name(const struct command *subcommand)
{
    return strchr(subcommand->name, '|') + 1;
}

unsigned command_categories(const struct command *command)
{
    static const struct {
        unsigned flag, categories;
    } IMPLIED[] = {
        {CMD_WRITE, ACL_WRITE},   {CMD_READONLY, ACL_READ},     {CMD_ADMIN, ACL_ADMIN | ACL_DANGEROUS},
        {CMD_PUBSUB, ACL_PUBSUB}, {CMD_BLOCKING, ACL_BLOCKING}, {CMD_FAST, ACL_FAST},
    };
    unsigned categories = command->more_categories;
    for (size_t i = 0; i < sizeof IMPLIED / sizeof *IMPLIED; i++)
        if ((command->flags & IMPLIED[i].flag) != 0)
            categories |= IMPLIED[i].categories;
    if ((categories & ACL_SCRIPTING) != 0) /* as in Redis, the right to read is no right to run EVAL_RO */
        categories &= ~(unsigned)ACL_READ;
    return (categories & ACL_FAST) != 0 ? categories : categories | ACL_SLOW;
}

unsigned command_category_find(struct text name)
{
    for (unsigned i = 0; CATEGORY_NAMES[i] != NULL; i++)
        if (text_is(name, CATEGORY_NAMES[i] + 1))
            return 1u << i;
    return 0;
}

bool command_takes(const struct command *command, size_t count)
{
    return command->arity < 0 ? count >= (size_t)-command->arity : count == (size_t)command->arity;
}

/* ---- Requests ---- */

/* Returns how many bytes of a text Redis repeats in an error: those before a zero, and at most max. */
static int shown(struct text text, size_t max)
{
    return text.size == 0 ? 0 : (int)strnlen((const char *)text.bytes, text.size < max ? text.size : max);
}

static void put_unknown_command(const struct text *arguments, size_t count, struct mailraft_buffer *error)
{
    char list[2 * UNKNOWN_BYTES_MAX] = ""; /* arguments in quotes */
    size_t size = 0;
    for (size_t i = 1; i < count && size < UNKNOWN_BYTES_MAX; i++)
        size += (size_t)snprintf(list + size, sizeof list - size, "'%.*s' ",
                                 shown(arguments[i], UNKNOWN_BYTES_MAX - size), (const char *)arguments[i].bytes);
    reply_put_error(error, "ERR unknown command '%.*s', with args beginning with: %s",
                    shown(arguments[0], UNKNOWN_BYTES_MAX), (const char *)arguments[0].bytes, list);
}

static void put_unknown_subcommand(const struct command *container, struct text name, struct mailraft_buffer *error)
{
    char upper[NAME_BYTES_MAX] = "";
    for (size_t i = 0; container->name[i] != '\0'; i++)
        upper[i] = (char)toupper(container->name[i]);
    reply_put_error(error, "ERR unknown subcommand '%.*s'. Try %s HELP.", shown(name, UNKNOWN_BYTES_MAX),
                    (const char *)name.bytes, upper);
}

const struct command *command_named(const struct text *words, size_t count)
{
    const struct command *command = command_find(words[0]);
    return command != NULL && command->subcommands != NULL && count > 1 ? subcommand_find(command, words[1]) : command;
}

const struct command *command_find_whole(struct text name)
{
    const struct command *command = command_find(text_take_until(&name, '|'));
    return command != NULL && name.size > 0 ? subcommand_find(command, name) : command;
}

/* In a mistyped AUTH or HELLO, any argument may be a password. */
bool command_word_is_secret(const struct text *words, size_t i)
{
    if (i > 0 && text_is(words[0], "config"))
        return text_is(words[i - 1], "requirepass") || text_is(words[i - 1], "masterauth");
    if (i > 1 && text_is(words[0], "acl"))
        return text_is(words[1], "setuser") || (i > 3 && text_is(words[1], "dryrun"));
    return i > 0 && (text_is(words[0], "auth") || text_is(words[0], "hello"));
}

const struct command *command_of(const struct text *arguments, size_t count, struct mailraft_buffer *error)
{
    assert(count > 0);
    const struct command *command = command_find(arguments[0]);
    if (command == NULL || is_disabled[command - COMMANDS]) {
        put_unknown_command(arguments, count, error);
        return NULL;
    }
    if (command->subcommands != NULL && count > 1) {
        const struct command *container = command;
        command = subcommand_find(container, arguments[1]);
        if (command == NULL) {
            put_unknown_subcommand(container, arguments[1], error);
            return NULL;
        }
    }
    if (command_takes(command, count))
        return command;
    reply_put_error(error, "ERR wrong number of arguments for '%s' command", command->name);
    return NULL;
}

const struct command *command_of_sentinel(const struct text *arguments, size_t count, struct mailraft_buffer *error)
{
    if (command_is_offered(arguments[0], true))
        return command_of(arguments, count, error);
    put_unknown_command(arguments, count, error);
    return NULL;
}

bool command_read_database(struct text argument, unsigned *database)
{
    int64_t number;
    if (!number_read(argument, &number) || number < 0 || number >= DATABASE_COUNT)
        return false;
    *database = (unsigned)number;
    return true;
}

void command_select(struct text argument, unsigned *database, struct mailraft_buffer *out)
{
    int64_t number;
    if (!number_read(argument, &number)) {
        reply_put_error(out, "ERR value is not an integer or out of range");
    } else if (number < INT_MIN || number > INT_MAX) {
        reply_put_error(out, "ERR value is out of range, value must between %d and %d", INT_MIN, INT_MAX);
    } else if (number < 0 || number >= DATABASE_COUNT) {
        reply_put_error(out, "ERR DB index is out of range");
    } else {
        *database = (unsigned)number;
        reply_put_simple(out, "OK");
    }
}

/* ---- Scripts ---- */

/* Answers a command that is not the store's. A script has no session, so only a few of them work. */
static void answer_script(const struct text *words, size_t count, bool resp3, unsigned *database,
                          struct mailraft_buffer *out)
{
    if (text_is(words[0], "select"))
        command_select(words[1], database, out);
    else if (text_is(words[0], "command") && (count == 1 || text_is(words[1], "info")))
        command_put_info(words, count, false, resp3, out);
    else if (!text_is(words[0], "ping") && !text_is(words[0], "echo"))
        reply_put_error(out, "ERR This Redis command is not allowed from script");
    else if (count > 2)
        reply_put_error(out, "ERR wrong number of arguments for 'ping' command");
    else if (count == 2)
        reply_put_bulk(out, words[1].bytes, words[1].size);
    else
        reply_put_simple(out, "PONG");
}

enum store_op command_for_script(const struct text *words, size_t count, bool resp3, unsigned *database,
                                 struct mailraft_buffer *out)
{
    const struct command *command = command_named(words, count);
    if (command == NULL || is_disabled[command_find(words[0]) - COMMANDS])
        reply_put_error(out, "ERR Unknown Redis command called from script");
    else if (!command_takes(command, count))
        reply_put_error(out, "ERR Wrong number of args calling Redis command from script");
    else if (text_is(words[0], "info"))
        return STORE_SCRIPT_INFO;
    else if (command->op == 0 || store_op_is_script(command->op))
        answer_script(words, count, resp3, database, out);
    else
        return command->op;
    return 0;
}

const char *command_name_for_script(const struct text *words, size_t count)
{
    const struct command *command = command_named(words, count);
    return command != NULL ? command->name : NULL;
}
