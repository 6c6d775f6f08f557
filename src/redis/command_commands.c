/* command_commands.c - COMMAND: reports the table of commands. Also the HELP of every container. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/buffer.h"
#include "redis/local_commands.h"
#include "store/number.h"

#define NAMES_MAX 1024 /* in one COMMAND INFO, because the facts about a command are much longer than its name */

/* ---- INFO ---- */

/* Puts a set of the words in a text, which are separated by spaces. words: NULL: none. */
static void put_words(struct mailraft_buffer *reply, const char *words, bool as_bulks, bool resp3)
{
    words = words != NULL ? words : "";
    size_t count = *words != '\0';
    for (const char *at = words; *at != '\0'; at++)
        count += *at == ' ';
    reply_put_set(reply, count, resp3);
    for (size_t size; *words != '\0'; words += size + (words[size] == ' ')) {
        size = strcspn(words, " ");
        if (as_bulks) {
            reply_put_bulk(reply, words, size);
            continue;
        }
        mailraft_buffer_put(reply, "+", 1);
        mailraft_buffer_put(reply, words, size);
        mailraft_buffer_put(reply, "\r\n", 2);
    }
}

static void put_number(struct mailraft_buffer *reply, const char *name, int64_t number)
{
    reply_put_text(reply, name);
    reply_put_integer(reply, number);
}

/* Puts a key specification, which says where the keys are among the words of a request. The search begins at `first`.
 * The caller puts the three numbers that this type of search has. */
static void begin_key_spec(struct mailraft_buffer *reply, const char *flags, int first, const char *type, bool resp3)
{
    reply_put_map(reply, 3, resp3);
    reply_put_text(reply, "flags");
    put_words(reply, flags, false, resp3);
    reply_put_text(reply, "begin_search");
    reply_put_map(reply, 2, resp3);
    reply_put_text(reply, "type");
    reply_put_text(reply, "index");
    reply_put_text(reply, "spec");
    reply_put_map(reply, 1, resp3);
    put_number(reply, "index", first);
    reply_put_text(reply, "find_keys");
    reply_put_map(reply, 2, resp3);
    reply_put_text(reply, "type");
    reply_put_text(reply, type);
    reply_put_text(reply, "spec");
    reply_put_map(reply, 3, resp3);
}

/* Puts the specification of a range of keys. If last is negative, it counts from the end, otherwise from `first`. */
static void put_key_spec(struct mailraft_buffer *reply, const char *flags, int first, int last, int step, bool resp3)
{
    begin_key_spec(reply, flags, first, "range", resp3);
    put_number(reply, "lastkey", last);
    put_number(reply, "keystep", step);
    put_number(reply, "limit", 0);
}

static void put_key_specs(struct mailraft_buffer *reply, const struct command *command, bool resp3)
{
    if (command->key_count_at > 0) {
        reply_put_set(reply, 1, resp3);
        begin_key_spec(reply, command->key_flags[0], command->key_count_at, "keynum", resp3);
        put_number(reply, "keynumidx", 0);
        put_number(reply, "firstkey", 1);
        put_number(reply, "keystep", 1);
        return;
    }
    if (command->key_flags[1] != NULL) { /* a specification for each of the two keys */
        reply_put_set(reply, 2, resp3);
        for (int i = 0; i < 2; i++)
            put_key_spec(reply, command->key_flags[i], command->first_key + i, 0, 1, resp3);
        return;
    }
    reply_put_set(reply, command->first_key > 0, resp3);
    int last = command->last_key < 0 ? command->last_key : command->last_key - command->first_key;
    if (command->first_key > 0)
        put_key_spec(reply, command->key_flags[0], command->first_key, last, command->key_step, resp3);
}

static size_t subcommand_count(const struct command *command)
{
    size_t count = 0;
    for (const struct command *each = command->subcommands; each != NULL && each->name != NULL; each++)
        count++;
    return count;
}

/* Puts the facts about a command, and those about its subcommands, which have none themselves. */
static void put_command(struct mailraft_buffer *reply, const struct command *command, bool resp3)
{
    reply_put_array(reply, 10);
    reply_put_text(reply, command->name);
    reply_put_integer(reply, command->arity);
    put_words(reply, command->flags, false, resp3);
    reply_put_integer(reply, command->first_key);
    reply_put_integer(reply, command->last_key);
    reply_put_integer(reply, command->key_step);
    put_words(reply, command->categories, false, resp3);
    put_words(reply, command->tips, true, resp3);
    put_key_specs(reply, command, resp3);
    if (command->subcommands == NULL)
        reply_put_set(reply, 0, resp3);
    else
        reply_put_array(reply, subcommand_count(command));
    for (const struct command *each = command->subcommands; each != NULL && each->name != NULL; each++)
        put_command(reply, each, resp3);
}

void run_command(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_array(session_reply(session), COMMAND_COUNT);
    for (const struct command *each = COMMANDS; each->name != NULL; each++)
        put_command(session_reply(session), each, session_is_resp3(session));
}

void run_command_count(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_integer(session_reply(session), (int64_t)COMMAND_COUNT);
}

/* Finds "get" or "client|getname". */
static const struct command *find_by_full_name(struct text name)
{
    const uint8_t *bar = name.size > 0 ? memchr(name.bytes, '|', name.size) : NULL;
    if (bar == NULL)
        return command_find(name);
    const struct command *container = command_find((struct text){name.bytes, (size_t)(bar - name.bytes)});
    struct text subcommand = {bar + 1, (size_t)(name.bytes + name.size - bar - 1)};
    return container != NULL ? subcommand_find(container, subcommand) : NULL;
}

void run_command_info(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    if (count == 2) {
        run_command(session, arguments, count);
        return;
    }
    if (count - 2 > NAMES_MAX) {
        reply_put_error(reply, "ERR too many commands are named");
        return;
    }
    reply_put_array(reply, count - 2);
    for (size_t i = 2; i < count; i++) {
        const struct command *command = find_by_full_name(arguments[i]);
        if (command != NULL)
            put_command(reply, command, session_is_resp3(session));
        else
            reply_put_null(reply, session_is_resp3(session));
    }
}

/* ---- LIST ---- */

struct list_filter {
    enum { FILTER_NONE, FILTER_MODULE, FILTER_CATEGORY, FILTER_PATTERN } kind;
    struct text text;
};

static bool has_category(const struct command *command, struct text category)
{
    for (const char *at = command->categories; (at = strchr(at, '@')) != NULL;) {
        at++;
        if (strcspn(at, " ") == category.size && strncasecmp(at, (const char *)category.bytes, category.size) == 0)
            return true;
    }
    return false;
}

static bool passes(const struct command *command, const struct list_filter *filter)
{
    switch (filter->kind) {
    case FILTER_NONE:
        return true;
    case FILTER_MODULE:
        return false; /* no command comes from a module */
    case FILTER_CATEGORY:
        return has_category(command, filter->text);
    case FILTER_PATTERN:
        return name_matches(command->name, filter->text);
    }
    return false;
}

/* Puts the names of the commands and subcommands that pass, and returns how many. */
static size_t put_names(struct mailraft_buffer *names, const struct list_filter *filter, const struct command *commands)
{
    size_t count = 0;
    for (const struct command *each = commands; each != NULL && each->name != NULL; each++) {
        if (passes(each, filter)) {
            reply_put_text(names, each->name);
            count++;
        }
        count += put_names(names, filter, each->subcommands);
    }
    return count;
}

/* Returns false if the filter is no valid one. */
static bool read_filter(const struct text *arguments, size_t count, struct list_filter *filter)
{
    if (count == 2)
        return true;
    if (count != 5 || !text_is(arguments[2], "filterby"))
        return false;
    filter->text = arguments[4];
    filter->kind = text_is(arguments[3], "module")    ? FILTER_MODULE
                   : text_is(arguments[3], "aclcat")  ? FILTER_CATEGORY
                   : text_is(arguments[3], "pattern") ? FILTER_PATTERN
                                                      : FILTER_NONE;
    return filter->kind != FILTER_NONE;
}

void run_command_list(struct session *session, const struct text *arguments, size_t count)
{
    struct list_filter filter = {.kind = FILTER_NONE};
    if (!read_filter(arguments, count, &filter)) {
        reply_put_error(session_reply(session), "ERR syntax error");
        return;
    }
    struct mailraft_buffer names = {.bytes = NULL};
    reply_put_array(session_reply(session), put_names(&names, &filter, COMMANDS));
    mailraft_buffer_put(session_reply(session), names.bytes, names.size);
    buffer_fini(&names);
}

/* ---- GETKEYS ---- */

/* Finds the command of a request whose keys are wanted. Returns NULL, with an error in session_reply(), if there is
 * none, it has no keys, or the number of arguments is wrong. */
static const struct command *find_with_keys(struct session *session, const struct text *arguments, size_t count)
{
    const struct command *command = command_find(arguments[0]);
    const struct command *subcommand = command != NULL && count > 1 ? subcommand_find(command, arguments[1]) : NULL;
    command = subcommand != NULL ? subcommand : command;
    if (command == NULL)
        reply_put_error(session_reply(session), "ERR Invalid command specified");
    else if (command->key_flags[0] == NULL)
        reply_put_error(session_reply(session), "ERR The command has no key arguments");
    else if (!command_takes(command, count))
        reply_put_error(session_reply(session), "ERR Invalid number of arguments specified for command");
    else
        return command;
    return NULL;
}

static void put_keys(struct session *session, const struct text *arguments, size_t count, bool with_flags)
{
    const struct command *command = find_with_keys(session, arguments, count);
    if (command == NULL)
        return;
    struct mailraft_buffer *reply = session_reply(session);
    size_t first = (size_t)command->first_key, step = (size_t)command->key_step;
    size_t last = command->last_key < 0 ? count - (size_t)-command->last_key : (size_t)command->last_key;
    if (command->key_count_at > 0) {
        int64_t keys;
        first = (size_t)command->key_count_at + 1;
        step = 1;
        bool is_valid = number_read(arguments[first - 1], &keys) && (uint64_t)keys <= count - first;
        last = first - 1 + (is_valid ? (size_t)keys : 0);
    }
    reply_put_array(reply, (last + step - first) / step);
    for (size_t i = first; i <= last; i += step) {
        if (with_flags)
            reply_put_array(reply, 2);
        reply_put_bulk(reply, arguments[i].bytes, arguments[i].size);
        if (with_flags)
            put_words(reply, command->key_flags[i > first && command->key_flags[1] != NULL ? 1 : 0], false,
                      session_is_resp3(session));
    }
}

void run_command_getkeys(struct session *session, const struct text *arguments, size_t count)
{
    put_keys(session, arguments + 2, count - 2, false);
}

void run_command_getkeysandflags(struct session *session, const struct text *arguments, size_t count)
{
    put_keys(session, arguments + 2, count - 2, true);
}

/* ---- HELP ---- */

/* Puts a line that begins with a name in upper case. */
static void put_line(struct mailraft_buffer *reply, const char *name, const char *rest)
{
    mailraft_buffer_put(reply, "+", 1);
    for (; *name != '\0'; name++)
        mailraft_buffer_put(reply, &(char){(char)toupper(*name)}, 1);
    mailraft_buffer_put(reply, rest, strlen(rest));
    mailraft_buffer_put(reply, "\r\n", 2);
}

void run_help(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    struct mailraft_buffer *reply = session_reply(session);
    const struct command *container = command_find(arguments[0]);
    reply_put_array(reply, 1 + subcommand_count(container));
    put_line(reply, container->name, " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
    for (const struct command *each = container->subcommands; each->name != NULL; each++)
        put_line(reply, subcommand_name(each), "");
}
