/* command_docs.c - COMMAND DOCS: explains the commands. redis-cli replaces its built-in hints with this answer, so
 * command_docs.def must have every command, with all its arguments. https://redis.io/docs/reference/command-arguments
 *
 * The syntax of a command is a sequence of arguments, separated by spaces:
 *
 *     name, name=type   a value. Without a type, the table in type_of() decides
 *     TOKEN             a word that is written as it is. Any word is a token unless it begins with a lower-case letter
 *     TOKEN name        a value behind a token
 *     (a b|c)           one of these sequences
 *     [a b|c]           one of these sequences, or nothing
 *     argument...       the argument may be repeated */
#include <ctype.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/commands/local_commands.h"

/* ---- The table ---- */

#define ONE       "O(1)"
#define ARGUMENTS "O(N) for N arguments"
#define SIZE      "O(N) for a value of size N"
#define SIZES     "O(N log N) for values of size N in all"
#define ELEMENTS  "O(log N) for each element that is named, returned or removed, in a value of N elements"
#define SORTING   "O(N log N) for N elements that are looked at"
#define KEYS      "O(N) for N keys"
#define STEP      "O(COUNT) for each call"
#define LISTED    "O(N) for N items that are looked at"
#define INNER     "Depends on the commands that it runs"
#define CONTAINER "Depends on the subcommand"

#define EXPIRY     "EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds"
#define WEIGHING   "[WEIGHTS weight=double...] [AGGREGATE (SUM|MIN|MAX)]"
#define REFERENCES "[KEEPREF|DELREF|ACKED]"
#define TRIMMING   "(MAXLEN|MINID) [=|~] threshold [LIMIT count]"
#define UNITS      "M|KM|FT|MI"
#define FINDINGS   "[WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC|DESC]"
#define AREA                                                                                                           \
    "(FROMMEMBER member|FROMLONLAT longitude latitude) (BYRADIUS radius (" UNITS ")|BYBOX width height (" UNITS        \
    ")) [ASC|DESC] [COUNT count [ANY]]"

static const struct command_doc {
    const char *name; /* as in struct command */
    const char *since, *group, *complexity, *syntax, *summary;
} DOCS[] = {
#include "redis/commands/command_docs.def"
};

#define DOC_COUNT (sizeof DOCS / sizeof *DOCS)

/* ---- Reading a syntax ---- */

struct doc_argument {
    struct text token, name, type; /* each may be empty */
    struct text inner;             /* what is between the brackets; empty: the argument has none */
    bool is_optional, is_multiple, repeats_token;
};

/* Takes what comes before the next separator outside of brackets off the front of a text, and the separator, too. */
static struct text take_until(struct text *rest, uint8_t separator)
{
    struct text part = {rest->bytes, 0};
    for (int depth = 0; part.size < rest->size && (depth > 0 || part.bytes[part.size] != separator); part.size++) {
        uint8_t byte = part.bytes[part.size];
        depth += (byte == '[' || byte == '(') - (byte == ']' || byte == ')');
    }
    size_t taken = part.size + (part.size < rest->size);
    *rest = (struct text){rest->bytes + taken, rest->size - taken};
    return part;
}

static size_t alternative_count(struct text inner)
{
    size_t count = 0;
    for (; inner.size > 0; count++)
        take_until(&inner, '|');
    return count;
}

static struct doc_argument take_argument(struct text *rest);

static size_t argument_count(struct text sequence)
{
    size_t count = 0;
    for (; sequence.size > 0; count++)
        take_argument(&sequence);
    return count;
}

/* Reads what was between brackets. Brackets around a single argument only give it their flags. */
static struct doc_argument read_inner(struct text inner, bool is_optional, bool is_multiple)
{
    struct doc_argument argument = {.inner = inner};
    if (alternative_count(inner) == 1 && argument_count(inner) == 1)
        argument = take_argument(&inner);
    argument.is_optional |= is_optional;
    argument.is_multiple |= is_multiple;
    argument.repeats_token |= is_multiple && argument.token.size > 0;
    return argument;
}

static struct doc_argument take_argument(struct text *rest)
{
    struct doc_argument argument = {.is_optional = false};
    struct text word = take_until(rest, ' ');
    if (isupper(word.bytes[0]) && rest->size > 0 && islower(rest->bytes[0])) {
        argument.token = word;
        word = take_until(rest, ' ');
    }
    argument.is_multiple = word.bytes[word.size - 1] == '.';
    word.size -= argument.is_multiple ? strlen("...") : 0;
    if (word.bytes[0] == '[' || word.bytes[0] == '(')
        return read_inner((struct text){word.bytes + 1, word.size - 2}, word.bytes[0] == '[', argument.is_multiple);
    if (islower(word.bytes[0])) {
        argument.name = take_until(&word, '=');
        argument.type = word;
    } else {
        argument.token = word;
    }
    return argument;
}

/* Returns the type of an argument whose syntax names none. */
static const char *type_of(const struct doc_argument *argument)
{
    static const struct {
        const char *type, *names[12];
    } TYPES[] = {
        {"key", {"key", "source", "destination"}},
        {"pattern", {"pattern"}},
        {"unix-time", {"unix-time-seconds", "unix-time-milliseconds"}},
        {"double", {"timeout", "longitude", "latitude", "radius", "width", "height"}},
        {"integer",
         {"seconds", "milliseconds", "cursor", "count", "index", "offset", "start", "end", "stop", "numkeys",
          "increment", "decrement"}},
    };
    if (argument->inner.size > 0)
        return alternative_count(argument->inner) > 1 ? "oneof" : "block";
    if (argument->name.size == 0)
        return "pure-token";
    for (size_t i = 0; i < sizeof TYPES / sizeof *TYPES; i++)
        for (size_t j = 0; j < sizeof TYPES[i].names / sizeof *TYPES[i].names && TYPES[i].names[j] != NULL; j++)
            if (text_equals_string(argument->name, TYPES[i].names[j]))
                return TYPES[i].type;
    return "string";
}

/* ---- The answer ---- */

static void put_text_fact(struct mailraft_buffer *reply, const char *name, struct text value)
{
    reply_put_text(reply, name);
    reply_put_bulk(reply, value.bytes, value.size);
}

static void put_flags(struct mailraft_buffer *reply, const struct doc_argument *argument, bool resp3)
{
    reply_put_text(reply, "flags");
    reply_put_set(reply, 0u + argument->is_optional + argument->is_multiple + argument->repeats_token, resp3);
    if (argument->is_optional)
        reply_put_simple(reply, "optional");
    if (argument->is_multiple)
        reply_put_simple(reply, "multiple");
    if (argument->repeats_token)
        reply_put_simple(reply, "multiple_token");
}

static void put_arguments(struct mailraft_buffer *reply, struct text syntax, bool resp3);

static void put_argument(struct mailraft_buffer *reply, struct doc_argument argument, bool resp3)
{
    bool has_token = argument.token.size > 0, has_inner = argument.inner.size > 0;
    struct text name = has_inner ? argument.inner : argument.name.size > 0 ? argument.name : argument.token;
    bool has_flags = argument.is_optional || argument.is_multiple;
    reply_put_map(reply, 3u + has_token + has_flags, resp3);
    put_text_fact(reply, "name", name);
    if (argument.type.size > 0)
        put_text_fact(reply, "type", argument.type);
    else
        reply_put_pair(reply, "type", type_of(&argument));
    if (!has_inner)
        put_text_fact(reply, "display_text", name);
    if (has_token)
        put_text_fact(reply, "token", argument.token);
    if (has_flags)
        put_flags(reply, &argument, resp3);
    if (has_inner)
        put_arguments(reply, argument.inner, resp3);
}

/* Puts the alternatives of a syntax, or its arguments if it is a single sequence. */
static void put_arguments(struct mailraft_buffer *reply, struct text syntax, bool resp3)
{
    bool is_choice = alternative_count(syntax) > 1;
    reply_put_text(reply, "arguments");
    reply_put_array(reply, is_choice ? alternative_count(syntax) : argument_count(syntax));
    while (syntax.size > 0)
        put_argument(reply, is_choice ? read_inner(take_until(&syntax, '|'), false, false) : take_argument(&syntax),
                     resp3);
}

/* Returns whether a row is about a subcommand of the container. container: NULL: whether it is about a command. */
static bool belongs_to(const struct session *session, const struct command_doc *doc,
                       const struct command_doc *container)
{
    if (!command_is_offered(text_from(doc->name), session->is_sentinel))
        return false;
    if (container == NULL)
        return strchr(doc->name, '|') == NULL;
    size_t length = strlen(container->name);
    return strncmp(doc->name, container->name, length) == 0 && doc->name[length] == '|';
}

static size_t doc_count_of(const struct session *session, const struct command_doc *container)
{
    size_t count = 0;
    for (size_t i = 0; i < DOC_COUNT; i++)
        count += belongs_to(session, &DOCS[i], container);
    return count;
}

static void put_docs_of(struct session *session, const struct command_doc *container);

static void put_doc(struct session *session, const struct command_doc *doc)
{
    struct mailraft_buffer *reply = session_reply(session);
    bool resp3 = session_is_resp3(session);
    struct text syntax = {(const uint8_t *)doc->syntax, strlen(doc->syntax)};
    bool is_container = syntax.size == 0 && doc_count_of(session, doc) > 0;
    reply_put_text(reply, doc->name);
    reply_put_map(reply, 4u + (syntax.size > 0) + is_container, resp3);
    reply_put_pair(reply, "summary", doc->summary);
    reply_put_pair(reply, "since", doc->since);
    reply_put_pair(reply, "group", doc->group);
    reply_put_pair(reply, "complexity", doc->complexity);
    if (syntax.size > 0)
        put_arguments(reply, syntax, resp3);
    if (is_container) {
        reply_put_text(reply, "subcommands");
        put_docs_of(session, doc);
    }
}

static void put_docs_of(struct session *session, const struct command_doc *container)
{
    reply_put_map(session_reply(session), doc_count_of(session, container), session_is_resp3(session));
    for (size_t i = 0; i < DOC_COUNT; i++)
        if (belongs_to(session, &DOCS[i], container))
            put_doc(session, &DOCS[i]);
}

static const struct command_doc *find_doc(const struct session *session, struct text name)
{
    for (size_t i = 0; i < DOC_COUNT; i++)
        if (text_is(name, DOCS[i].name) && command_is_offered(name, session->is_sentinel))
            return &DOCS[i];
    return NULL;
}

/* Unknown names are left out of the answer. */
void run_command_docs(struct session *session, const struct text *arguments, size_t count)
{
    struct mailraft_buffer *reply = session_reply(session);
    bool resp3 = session_is_resp3(session);
    if (count == 2) {
        put_docs_of(session, NULL);
        return;
    }
    if (count - 2 > COMMAND_NAMES_MAX) {
        reply_put_error(reply, "ERR too many commands are named");
        return;
    }
    const struct command_doc *known[COMMAND_NAMES_MAX];
    size_t known_count = 0;
    for (size_t i = 2; i < count; i++)
        if ((known[known_count] = find_doc(session, arguments[i])) != NULL)
            known_count++;
    reply_put_map(reply, known_count, resp3);
    for (size_t i = 0; i < known_count; i++)
        put_doc(session, known[i]);
}
