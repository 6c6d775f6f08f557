/* undo.c - mailraft undo: reads the arguments, and passes them to the undoing of a flush or of a span. */
#include "tool/undo/undo.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "data/keyspace.h"
#include "resp/number.h"

#define SILENCE_S 60 /* a large key takes long */
#define US_PER_S  INT64_C(1000000)

static_assert(TOOL_OPTIONS_MAX <= PATTERNS_MAX, "every option may be a pattern");

struct arguments {
    int64_t index; /* of a flush; 0: none */
    struct patterns queues;
    struct span_end since, until;
};

/* ---- The ends of a span ---- */

/* Reads an age such as 20m or 1h30m. */
static bool read_age(const char *text, int64_t *age_us)
{
    static const char UNITS[] = "smhd";
    static const int64_t SECONDS[] = {1, 60, 3600, 86400};
    *age_us = 0;
    do {
        size_t digits = strspn(text, "0123456789");
        const char *unit = text[digits] != '\0' ? strchr(UNITS, text[digits]) : NULL;
        if (digits == 0 || digits > 6 || unit == NULL || *age_us > INT64_MAX / 2)
            return false;
        *age_us += strtoll(text, NULL, 10) * SECONDS[unit - UNITS] * US_PER_S;
        text += digits + 1;
    } while (*text != '\0');
    return true;
}

/* Reads a local time, with or without its seconds. Without a date, it is the last such time that is not after now. */
static bool read_local_time(const char *text, int64_t now_us, int64_t *wall_us)
{
    static const char *const FORMATS[] = {"%H:%M", "%T", "%F %H:%M", "%F %T", "%FT%H:%M", "%FT%T"};
    for (size_t i = 0; i < sizeof FORMATS / sizeof *FORMATS; i++) {
        struct tm given;
        localtime_r(&(time_t){now_us / US_PER_S}, &given);
        given.tm_sec = 0;
        given.tm_isdst = -1;
        const char *rest = strptime(text, FORMATS[i], &given);
        if (rest == NULL || *rest != '\0')
            continue;
        struct tm date = given; /* mktime() moves a day that the month lacks */
        *wall_us = mktime(&date) * US_PER_S;
        bool is_valid = date.tm_mday == given.tm_mday--;
        if (strchr(text, '-') == NULL && *wall_us > now_us)
            *wall_us = mktime(&given) * US_PER_S;
        return is_valid;
    }
    return false;
}

static bool read_end(struct tool *tool, const char *option, int64_t now_us, struct span_end *end)
{
    const char *text = tool_option(tool, option);
    int64_t number = 0;
    if (text == NULL)
        return error_raise(&tool->err, &CONFIG_ERROR,
                           "a span needs both --since and --until; --until 0s means the present");
    if (number_read(text_from(text), &number) && number > 0)
        end->index = (raft_index)number;
    else if (read_age(text, &number))
        end->wall_us = now_us - number;
    else if (read_local_time(text, now_us, &number) || rewind_read_time(text, &number))
        end->wall_us = number;
    return end->index != 0 || end->wall_us > 0 ||
           error_raise(&tool->err, &CONFIG_ERROR,
                       "--%s \"%.80s\" is invalid; expected a time such as 14:05 or 2030-01-31T14:05:00Z, an age such "
                       "as 20m, or a log index",
                       option, text);
}

static bool read_span(struct tool *tool, struct arguments *arguments)
{
    const struct span_end *since = &arguments->since, *until = &arguments->until;
    int64_t now_us = clock_wall_us();
    if (tool->count > 0 || tool_flag(tool, "merge"))
        return error_raise(&tool->err, &CONFIG_ERROR, "INDEX and --merge are for a flush, and not for a span");
    if (!tool_flag(tool, "match") && !tool_flag(tool, "db"))
        return error_raise(&tool->err, &CONFIG_ERROR, "a span needs --match or --db, to say which keys to undo");
    if (!read_end(tool, "since", now_us, &arguments->since) || !read_end(tool, "until", now_us, &arguments->until))
        return false;
    return (until->index != 0 ? since->index <= until->index : since->wall_us <= until->wall_us) ||
           error_raise(&tool->err, &CONFIG_ERROR, "--until is before --since%s",
                       strchr(tool_option(tool, "until"), ':') != NULL
                           ? ". A time of day that has not come yet means yesterday's"
                           : "");
}

/* ---- The command ---- */

static bool has_span(const struct tool *tool)
{
    return tool_flag(tool, "since") || tool_flag(tool, "until");
}

static bool read_choice(struct undo *undo, struct arguments *arguments)
{
    struct tool *tool = undo->tool;
    for (const struct given_option *each = tool->given; each < tool->given + tool->given_count; each++) {
        int64_t database;
        if (strcmp(each->name, "match") == 0)
            undo->patterns.list[undo->patterns.count++] = text_from(each->value);
        if (strcmp(each->name, "queue") == 0)
            arguments->queues.list[arguments->queues.count++] = text_from(each->value);
        if (strcmp(each->name, "db") != 0)
            continue;
        if (!tool_number(tool, "--db", each->value, 0, DATABASE_COUNT - 1, &database))
            return false;
        undo->databases |= 1u << database;
    }
    return true;
}

static bool read_arguments(struct undo *undo, struct arguments *arguments)
{
    static const char *const FOR_PLAN[] = {"yes", "keep", "replace", "merge", "queue", "db", "match"};
    struct tool *tool = undo->tool;
    for (size_t i = 0; tool->count == 0 && !has_span(tool) && i < sizeof FOR_PLAN / sizeof *FOR_PLAN; i++)
        if (tool_flag(tool, FOR_PLAN[i]))
            return error_raise(&tool->err, &CONFIG_ERROR, "--%s needs the INDEX of a flush, or --since and --until",
                               FOR_PLAN[i]);
    if ((has_span(tool) && !read_span(tool, arguments)) ||
        (tool->count > 0 && !tool_number(tool, "INDEX", tool->arguments[0], 1, INT64_MAX, &arguments->index)) ||
        !read_choice(undo, arguments))
        return false;
    undo->replaces = tool_flag(tool, "replace");
    if (undo->replaces && tool_flag(tool, "merge"))
        return error_raise(&tool->err, &CONFIG_ERROR, "--merge and --replace cannot be used together");
    if (tool_flag(tool, "queue") && !tool_flag(tool, "merge"))
        return error_raise(&tool->err, &CONFIG_ERROR, "--queue selects the keys to merge, so it needs --merge");
    return !(undo->replaces && tool_flag(tool, "keep")) ||
           error_raise(&tool->err, &CONFIG_ERROR, "--keep and --replace cannot be used together");
}

static int run_undo(struct tool *tool)
{
    struct undo undo = {.tool = tool, .shown_us = clock_now_us()};
    struct arguments arguments = {};
    if (!read_arguments(&undo, &arguments) || contact_find(tool) == NULL || !undo_open_history(&undo))
        return tool_failed(tool);
    tool->contact->settings.timeout_s = SILENCE_S;
    int status = has_span(tool)    ? undo_span(&undo, arguments.since, arguments.until)
                 : tool->count > 0 ? undo_flush(&undo, (raft_index)arguments.index, &arguments.queues)
                                   : undo_list_flushes(&undo);
    rewind_close(undo.history);
    return status;
}

const struct subcommand UNDO_COMMAND = {
    .name = "undo",
    .arguments = "[INDEX]",
    .most = 1,
    .summary = "list recent flushes, or undo a flush or the writes of a span of time",
    .details =
        "Without arguments, lists the flushes in the node's point-in-time history, each with its log index. With "
        "INDEX,\n"
        "restores the keys of that flush. With --since, --until, and --match or --db, returns the keys that changed "
        "in\n"
        "that span to their earlier state. Both show a plan and ask for confirmation. The cluster keeps serving "
        "clients.\n"
        "Run this on any node's machine, as a user who can read the node's data directory.\n"
        "\n"
        "Keys that have changed since keep their new values. If there are any, the exit status is 3, unless you\n"
        "confirmed the plan interactively or used --keep.\n",
    .examples = {"sudo mailraft undo 4711 --db 0", "sudo mailraft undo --since 14:05 --until 14:15 --match 'sess:*'"},
    .options =
        (const struct tool_option[]){
            {"since", "TIME", "the start of a span: 14:05, 2030-01-31T14:05:00Z, an age such as 20m, or a log index"},
            {"until", "TIME", "the end of the span, in the same forms"},
            {"yes", NULL, "do not ask for confirmation"},
            {"keep", NULL, "exit with status 0 even if keys that have changed since were not restored"},
            {"replace", NULL, "overwrite keys that have changed since with their old values"},
            {"merge", NULL, "for job queues: add the old elements to lists, sets and sorted sets that changed"},
            {"queue", "PATTERN", "with --merge: of the changed keys, merge only those that match; can be repeated"},
            {"db", "NUMBER", "restore only this database; can be repeated"},
            {"match", "PATTERN", "restore only the keys that match PATTERN, as in KEYS; can be repeated"},
            {"data-dir", "DIR", "the node's data directory. Default: data_dir from the config, or ./" REDIS_DIR_FOLDER},
            {.name = NULL},
        },
    .repeatable = {"db", "match", "queue"},
    .run = run_undo,
};
