/* tool.h - the frame of the program mailraft: what a subcommand declares, what it is given, and how it reports.
 *
 * A subcommand is one constant, and a row in subcommands.def. --help and the completion are made from these.
 *
 * Output:    tool_say() prints the result for people. With --json it prints nothing, and the frame prints `result`
 *            at the end, also after a failure. That has these lines as "text", and the "warnings". Progress, warnings
 *            and errors go to standard error in both cases.
 * Errors:    a function that returns false has raised tool->err. The subcommand then returns tool_failed().
 * Threads:   one. SIGPIPE is ignored. */
#ifndef TOOL_TOOL_H
#define TOOL_TOOL_H

#include <stdio.h>

#include "admin/json_fields.h"
#include "base/disk.h"
#include "base/line.h"

#define TOOL_OPTIONS_MAX 64 /* on one command line */
#define TOOL_QUOTED_MAX  (4 * DISK_PATH_MAX + 8)

enum tool_status {
    TOOL_DONE = 0,
    TOOL_FAILED = 1,    /* the work was refused, or has failed */
    TOOL_USAGE = 2,     /* the arguments or the config are wrong, and nothing was done */
    TOOL_ATTENTION = 3, /* the cluster was examined, and something needs attention */
    TOOL_UNKNOWN = 4,   /* no node was reached, a part was not seen, or the outcome is not known */
};

struct tool_option {
    const char *name;  /* without the dashes; NULL: the end of the table */
    const char *value; /* what --help calls the value, such as "FILE"; NULL: the option takes none */
    const char *help;  /* one line */
};

struct tool;

struct subcommand {
    const char *name;
    const char *arguments;             /* for --help, such as "OLD NEW"; NULL: it takes none */
    int least, most;                   /* how many arguments it takes */
    const char *summary;               /* one line, in lower case */
    const char *details;               /* whole lines for its own --help; may be NULL */
    const char *examples[2];           /* command lines that end its own --help; the second may be NULL */
    const struct tool_option *options; /* its own; may be NULL. One of them may replace a shared option */
    const char *repeatable[3];         /* the options of which each value counts; NULL: no more */
    bool is_offline;                   /* it calls no node, and does not take the options of contact.h */
    int (*run)(struct tool *tool);     /* returns the exit status */
};

#define SUBCOMMAND(name) extern const struct subcommand name;
#include "tool/subcommands.def"
#undef SUBCOMMAND

struct tool {
    const struct subcommand *command;
    char **arguments; /* those that are no options; NULL ends them */
    int count;
    int dashes; /* this many of the arguments came before "--"; -1: there is no "--" */

    bool json;
    struct json_object *result; /* the subcommand adds its fields; the frame adds "exit_status" and "error" */
    FILE *out;                  /* gets the result; a subcommand that needs stdout for data sets it to stderr */
    struct mailraft_error err;

    int given_count;
    struct given_option {
        const char *name;
        char *value; /* empty if the option takes none */
    } given[TOOL_OPTIONS_MAX];
    struct contact *contact; /* belongs to contact.c; NULL until it is needed */
};

/* ---- Arguments ---- */

/* Returns the last value of an option, or NULL if it was not given. */
char *tool_option(const struct tool *tool, const char *name);
bool tool_flag(const struct tool *tool, const char *name);

/* Reads a whole number. what: names it in the error, such as "--ttl". */
bool tool_number(struct tool *tool, const char *what, const char *text, int64_t least, int64_t most, int64_t *number);

/* Reads the value of an option as a whole number. Leaves *number as it is if the option was not given. */
bool tool_option_number(struct tool *tool, const char *name, int64_t least, int64_t most, int64_t *number);

/* Asks on the terminal whether to apply the plan that was just printed. Any answer but yes is an error. */
bool tool_confirm(struct tool *tool);

/* ---- Output ---- */

/* These print a line, and add its end. Control characters are escaped, but the format of the first may begin with an
 * empty line. */
void tool_say(struct tool *tool, const char *format, ...) __attribute__((format(printf, 2, 3)));
void tool_warn(struct tool *tool, const char *format, ...) __attribute__((format(printf, 2, 3)));
#define tool_progress(...) line_print(stderr, __VA_ARGS__)

/* Prints a command for the user to paste, and adds it to the list "next" of the result. */
void tool_advise(struct tool *tool, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Writes a text so that a shell takes it as one word, and returns that. text: shorter than DISK_PATH_MAX. */
const char *tool_quote(const char *text, char word[TOOL_QUOTED_MAX]);

void tool_print_result(const struct tool *tool); /* as JSON */

/* Reports tool->err, and returns the status for its class: TOOL_USAGE for CONFIG_ERROR, TOOL_UNKNOWN for
 * NETWORK_ERROR, and otherwise TOOL_FAILED. */
int tool_failed(struct tool *tool);

/* Reports why the subcommand ends, and returns `status`. */
int tool_fail(struct tool *tool, int status, const char *format, ...) __attribute__((format(printf, 3, 4)));

void tool_sleep_ms(int64_t ms);

#endif
