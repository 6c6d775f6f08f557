/* command_commands.c - COMMAND: reports the table of commands. Also the HELP of every container. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/buffer.h"
#include "redis/local_commands.h"
#include "store/call.h"
#include "resp/number.h"

/* ---- Key specifications ---- */

#define SPECS_MAX 3

/* Says where some keys are among the words of a request. https://redis.io/docs/reference/key-specs */
struct key_spec {
    const char *flags;
    int first;           /* the position of the first key; 0: a specification cannot express it */
    const char *keyword; /* if not NULL, the keys follow this word instead, which is at `first` or later */
    bool is_counted;     /* the word at `first` says how many keys follow it */
    int last;            /* counts from the first key, or from the end if it is negative */
    int limit;           /* 2: only the first half of these words are keys; 0: all are */
};

/* Derives the specifications of a command from its row, and returns how many there are. */
static size_t key_specs_of(const struct command *command, struct key_spec specs[SPECS_MAX])
{
    const char *flags = command->key_flags[0];
    int first = command->first_key, last = command->last_key, options_at = -command->arity;
    size_t count = 0;
    if (command->key_flags[1] != NULL) {
        specs[count++] = (struct key_spec){flags, .first = first};
        first++;
        flags = command->key_flags[1];
    }
    if (command->key_count_at > 0) {
        specs[count++] = (struct key_spec){flags, command->key_count_at, .is_counted = true};
    } else if (command->op == STORE_XREAD || command->op == STORE_XREADGROUP) {
        specs[count++] =
            (struct key_spec){flags, command->op == STORE_XREAD ? 1 : 4, "STREAMS", .last = -1, .limit = 2};
    } else if (command->op == STORE_GEORADIUS || command->op == STORE_GEORADIUSBYMEMBER) {
        specs[count++] = (struct key_spec){flags, options_at, .keyword = "STORE"};
        specs[count++] = (struct key_spec){flags, options_at, .keyword = "STOREDIST"};
    } else if (command->op == STORE_SORT || command->op == STORE_SORT_RO) {
        specs[count++] = (struct key_spec){.flags = flags}; /* BY and GET */
        if (command->op == STORE_SORT)
            specs[count++] = (struct key_spec){"OW update", .keyword = "STORE"};
    } else if (first > 0) {
        specs[count++] = (struct key_spec){flags, first, .last = last < 0 ? last : last - first};
    }
    return count;
}

static int key_step_of(const struct command *command)
{
    return command->key_step > 0 ? command->key_step : 1;
}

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
    struct key_spec specs[SPECS_MAX];
    size_t count = key_specs_of(command, specs);
    reply_put_set(reply, count, resp3);
    for (size_t i = 0; i < count; i++) {
        reply_put_map(reply, 3, resp3);
        reply_put_text(reply, "flags");
        put_words(reply, specs[i].flags, false, resp3);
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
    if (count - 2 > COMMAND_NAMES_MAX) {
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
    if (command != NULL && command->subcommands != NULL && count > 1)
        command = subcommand_find(command, arguments[1]);
    if (command == NULL)
        reply_put_error(session_reply(session), "ERR Invalid command specified");
    else if (command->key_flags[0] == NULL || strcmp(command->key_flags[0], "not_key") == 0)
        reply_put_error(session_reply(session), "ERR The command has no key arguments");
    else if (!command_takes(command, count))
        reply_put_error(session_reply(session), "ERR Invalid number of arguments specified for command");
    else
        return command;
    return NULL;
}

/* Returns the position of a word from `first` on, or at least `count` if it is absent. */
static size_t find_word(const struct text *words, size_t count, size_t first, const char *word)
{
    while (first < count && !store_is_option(words[first], word))
        first++;
    return first;
}

/* Returns the position of the key that SORT stores into, or `count` if there is none. */
static size_t find_sort_destination(const struct text *words, size_t count)
{
    size_t found = count;
    for (size_t i = 2; i + 1 < count; i++) {
        if (text_is(words[i], "store"))
            found = ++i;
        else if (text_is(words[i], "by") || text_is(words[i], "get"))
            i++;
    }
    return found;
}

/* Sets *first and *size to the range of words that a specification selects. Returns false if the request does not fit
 * the specification. */
static bool find_keys(const struct key_spec *spec, const struct text *words, size_t count, size_t *first, size_t *size)
{
    *first = (size_t)spec->first;
    *size = 0;
    if (spec->keyword != NULL)
        *first = *first > 0 ? find_word(words, count, *first, spec->keyword) + 1 : find_sort_destination(words, count);
    if (*first == 0 || *first >= count)
        return spec->last == 0; /* a single key may be optional */
    int64_t wanted = spec->last + 1 + (spec->last < 0 ? (int64_t)(count - *first) : 0);
    if (spec->is_counted && !number_read(words[(*first)++], &wanted))
        return false;
    wanted /= spec->limit > 0 ? spec->limit : 1;
    if (wanted > 0 && (size_t)wanted <= count - *first)
        *size = (size_t)wanted;
    return *size > 0;
}

/* Returns the flags of a key. Those of SET and BITFIELD depend on the options. */
static const char *flags_of(enum store_op op, const struct key_spec *spec, const struct text *words, size_t count)
{
    if (op == STORE_SET)
        return find_word(words, count, 3, "get") < count ? "RW access update" : "OW update";
    if (op != STORE_BITFIELD)
        return spec->flags;
    bool writes = find_word(words, count, 2, "set") < count || find_word(words, count, 2, "incrby") < count;
    return writes ? "RW access update" : "RO access";
}

static void put_keys(struct session *session, const struct text *arguments, size_t count, bool with_flags)
{
    const struct command *command = find_with_keys(session, arguments, count);
    if (command == NULL)
        return;
    struct mailraft_buffer *reply = session_reply(session);
    struct key_spec specs[SPECS_MAX];
    size_t spec_count = key_specs_of(command, specs), step = (size_t)key_step_of(command);
    size_t first[SPECS_MAX], size[SPECS_MAX], key_count = 0;
    for (size_t i = 0; i < spec_count; i++) {
        if (!find_keys(&specs[i], arguments, count, &first[i], &size[i]) &&
            strstr(command->flags, "no_mandatory_keys") == NULL) {
            reply_put_error(reply, "ERR Invalid arguments specified for command");
            return;
        }
        key_count += (size[i] + step - 1) / step;
    }
    reply_put_array(reply, key_count);
    for (size_t i = 0; i < spec_count; i++)
        for (size_t at = first[i]; at < first[i] + size[i]; at += step) {
            if (with_flags)
                reply_put_array(reply, 2);
            reply_put_bulk(reply, arguments[at].bytes, arguments[at].size);
            if (with_flags)
                put_words(reply, flags_of(command->op, &specs[i], arguments, count), false, session_is_resp3(session));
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
