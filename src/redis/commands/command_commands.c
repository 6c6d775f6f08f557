/* command_commands.c - COMMAND: reports the table of commands. Also the HELP of every container. */
#include <ctype.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/commands/key_specs.h"
#include "redis/commands/local_commands.h"
#include "resp/reply.h"

/* The names of the bits of the three sets in commands.h, from the lowest bit on. */
/* clang-format off */
static const char *const FLAG_NAMES[] = {
    "write", "readonly", "denyoom", "admin", "pubsub", "noscript", "blocking", "loading", "stale", "skip_monitor",
    "skip_slowlog", "asking", "fast", "no_auth", "no_mandatory_keys", "no_async_loading", "no_multi", "movablekeys",
    "allow_busy", NULL};
const char *const CATEGORY_NAMES[] = {
    "@keyspace", "@read", "@write", "@set", "@sortedset", "@list", "@hash", "@string", "@bitmap", "@hyperloglog",
    "@geo", "@stream", "@pubsub", "@admin", "@fast", "@slow", "@blocking", "@dangerous", "@connection", "@transaction",
    "@scripting", NULL};
static const char *const KEY_FLAG_NAMES[] = {
    "RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "variable_flags", NULL};
/* clang-format on */

/* ---- INFO ---- */

/* Puts the names of a set's bits. Bits without a name are left out. */
static void put_bits(struct mailraft_buffer *reply, unsigned bits, const char *const *names, bool resp3)
{
    size_t count = 0;
    for (size_t i = 0; names[i] != NULL; i++)
        count += bits >> i & 1;
    reply_put_set(reply, count, resp3);
    for (size_t i = 0; names[i] != NULL; i++)
        if ((bits >> i & 1) != 0)
            reply_put_simple(reply, names[i]);
}

/* Puts a set of the words in a text, which are separated by spaces. words: NULL: none. */
static void put_words(struct mailraft_buffer *reply, const char *words, bool resp3)
{
    words = words != NULL ? words : "";
    size_t count = *words != '\0';
    for (const char *at = words; *at != '\0'; at++)
        count += *at == ' ';
    reply_put_set(reply, count, resp3);
    for (size_t size; *words != '\0'; words += size + (words[size] == ' ')) {
        size = strcspn(words, " ");
        reply_put_bulk(reply, words, size);
    }
}

static void put_number(struct mailraft_buffer *reply, const char *name, int64_t number)
{
    reply_put_text(reply, name);
    reply_put_integer(reply, number);
}

/* Begins one of the two searches of a key specification. The caller puts its `count` facts. */
static void begin_search(struct mailraft_buffer *reply, const char *name, const char *type, size_t count, bool resp3)
{
    reply_put_text(reply, name);
    reply_put_map(reply, 2, resp3);
    reply_put_text(reply, "type");
    reply_put_text(reply, type);
    reply_put_text(reply, "spec");
    reply_put_map(reply, count, resp3);
}

static void put_searches(struct mailraft_buffer *reply, const struct key_spec *spec, int step, bool resp3)
{
    if (spec->first == 0) {
        begin_search(reply, "begin_search", "unknown", 0, resp3);
        begin_search(reply, "find_keys", "unknown", 0, resp3);
        return;
    }
    if (spec->keyword != NULL) {
        begin_search(reply, "begin_search", "keyword", 2, resp3);
        reply_put_text(reply, "keyword");
        reply_put_text(reply, spec->keyword);
        put_number(reply, "startfrom", spec->first);
    } else {
        begin_search(reply, "begin_search", "index", 1, resp3);
        put_number(reply, "index", spec->first);
    }
    begin_search(reply, "find_keys", spec->is_counted ? "keynum" : "range", 3, resp3);
    if (spec->is_counted) {
        put_number(reply, "keynumidx", 0);
        put_number(reply, "firstkey", 1);
        put_number(reply, "keystep", step);
    } else {
        put_number(reply, "lastkey", spec->last);
        put_number(reply, "keystep", step);
        put_number(reply, "limit", spec->limit);
    }
}

static void put_key_specs(struct mailraft_buffer *reply, const struct command *command, bool resp3)
{
    struct key_spec specs[KEY_SPECS_MAX];
    size_t count = key_specs_of(command, specs);
    reply_put_set(reply, count, resp3);
    for (size_t i = 0; i < count; i++) {
        reply_put_map(reply, 3, resp3);
        reply_put_text(reply, "flags");
        put_bits(reply, specs[i].flags, KEY_FLAG_NAMES, resp3);
        put_searches(reply, &specs[i], key_step_of(command), resp3);
    }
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
    put_bits(reply, command->flags, FLAG_NAMES, resp3);
    reply_put_integer(reply, command->first_key);
    reply_put_integer(reply, command->last_key);
    reply_put_integer(reply, command->first_key > 0 ? command->key_step : 0);
    put_bits(reply, command_categories(command), CATEGORY_NAMES, resp3);
    put_words(reply, command->tips, resp3);
    put_key_specs(reply, command, resp3);
    if (command->subcommands == NULL)
        reply_put_set(reply, 0, resp3);
    else
        reply_put_array(reply, subcommand_count(command));
    for (const struct command *each = command->subcommands; each != NULL && each->name != NULL; each++)
        put_command(reply, each, resp3);
}

static bool is_enabled(bool is_sentinel, const struct command *command)
{
    return command_is_offered(text_from(command->name), is_sentinel);
}

static size_t count_enabled(bool is_sentinel)
{
    size_t count = 0;
    for (const struct command *each = COMMANDS; each->name != NULL; each++)
        count += is_enabled(is_sentinel, each);
    return count;
}

void run_command_count(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_integer(session_reply(session), (int64_t)count_enabled(session->is_sentinel));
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

void command_put_info(const struct text *words, size_t count, bool is_sentinel, bool resp3, struct mailraft_buffer *out)
{
    if (count <= 2) {
        reply_put_array(out, count_enabled(is_sentinel));
        for (const struct command *each = COMMANDS; each->name != NULL; each++)
            if (is_enabled(is_sentinel, each))
                put_command(out, each, resp3);
        return;
    }
    if (count - 2 > COMMAND_NAMES_MAX) {
        reply_put_error(out, "ERR too many commands are named");
        return;
    }
    reply_put_array(out, count - 2);
    for (size_t i = 2; i < count; i++) {
        const struct command *command = find_by_full_name(words[i]);
        if (command != NULL && is_enabled(is_sentinel, command))
            put_command(out, command, resp3);
        else
            reply_put_null(out, resp3);
    }
}

void run_command(struct session *session, const struct text *arguments, size_t count)
{
    command_put_info(arguments, count, session->is_sentinel, session_is_resp3(session), session_reply(session));
}

/* ---- LIST ---- */

struct list_filter {
    enum { FILTER_NONE, FILTER_MODULE, FILTER_CATEGORY, FILTER_PATTERN } kind;
    struct text text;
};

static bool has_category(const struct command *command, struct text category)
{
    for (size_t i = 0; CATEGORY_NAMES[i] != NULL; i++)
        if (text_is(category, CATEGORY_NAMES[i] + strlen("@")))
            return (command_categories(command) >> i & 1) != 0;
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
static size_t put_names(const struct session *session, struct mailraft_buffer *names, const struct list_filter *filter,
                        const struct command *commands)
{
    size_t count = 0;
    for (const struct command *each = commands; each != NULL && each->name != NULL; each++) {
        if (is_enabled(session->is_sentinel, each) && passes(each, filter)) {
            reply_put_text(names, each->name);
            count++;
        }
        count += put_names(session, names, filter, each->subcommands);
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
    reply_put_array(session_reply(session), put_names(session, &names, &filter, COMMANDS));
    mailraft_buffer_put(session_reply(session), names.bytes, names.size);
    buffer_fini(&names);
}

/* ---- GETKEYS ---- */

/* Finds the command of a request whose keys are wanted. Returns NULL, with an error in session_reply(), if there is
 * none, it has no keys, or the number of arguments is wrong. */
static const struct command *find_with_keys(struct session *session, const struct text *arguments, size_t count)
{
    const struct command *command = command_find(arguments[0]);
    if (command != NULL && command->subcommands != NULL && count > 1)
        command = subcommand_find(command, arguments[1]);
    if (command == NULL)
        reply_put_error(session_reply(session), "ERR Invalid command specified");
    else if (command->key_flags[0] == 0 || command->key_flags[0] == KEY_NOT_KEY)
        reply_put_error(session_reply(session), "ERR The command has no key arguments");
    else if (!command_takes(command, count))
        reply_put_error(session_reply(session), "ERR Invalid number of arguments specified for command");
    else
        return command;
    return NULL;
}

static void count_key(void *context, struct text key, unsigned flags)
{
    (void)key, (void)flags;
    size_t *count = context;
    (*count)++;
}

static void put_key(void *session, struct text key, unsigned flags)
{
    (void)flags;
    reply_put_bulk(session_reply(session), key.bytes, key.size);
}

static void put_key_and_flags(void *session, struct text key, unsigned flags)
{
    reply_put_array(session_reply(session), 2);
    put_key(session, key, flags);
    put_bits(session_reply(session), flags, KEY_FLAG_NAMES, session_is_resp3(session));
}

static void put_keys(struct session *session, const struct text *arguments, size_t count, key_visitor *put)
{
    const struct command *command = find_with_keys(session, arguments, count);
    if (command == NULL)
        return;
    size_t key_count = 0;
    bool lacks_sources = command->op == STORE_PFMERGE && count == 2; /* Redis finds no key then */
    if (lacks_sources || !key_specs_visit(command, arguments, count, count_key, &key_count)) {
        reply_put_error(session_reply(session), "ERR Invalid arguments specified for command");
        return;
    }
    reply_put_array(session_reply(session), key_count);
    key_specs_visit(command, arguments, count, put, session);
}

void run_command_getkeys(struct session *session, const struct text *arguments, size_t count)
{
    put_keys(session, arguments + 2, count - 2, put_key);
}

void run_command_getkeysandflags(struct session *session, const struct text *arguments, size_t count)
{
    put_keys(session, arguments + 2, count - 2, put_key_and_flags);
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
