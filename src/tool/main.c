/* main.c - mailraft: sets up a cluster and runs it. It is only a client of the nodes.
 *
 * This file reads the command line, prints the help, and runs the subcommand. */
#include <signal.h>
#include <string.h>

#include "mailraftd/words.h"
#include "tool/contact.h"

static const struct subcommand *const SUBCOMMANDS[] = {
#define SUBCOMMAND(name) &(name),
#include "tool/subcommands.def"
    NULL,
};

static const struct tool_option COMMON_OPTIONS[] = {
    {"json", NULL, "print the result as one JSON object"},
    {"help", NULL, "print this help"},
    {"version", NULL, "print the version"},
    {.name = NULL},
};

static const char STATUSES[] =
    "Exit status:\n"
    "  0  success, and nothing needs attention\n"
    "  1  the operation was rejected or failed\n"
    "  2  invalid arguments or config\n"
    "  3  something needs attention\n"
    "  4  no node was reachable, part of the cluster could not be checked, or the outcome is unknown\n";

/* ---- The tables ---- */

static const struct tool_option *find_in(const struct tool_option *table, const char *name, size_t length)
{
    for (; table != NULL && table->name != NULL; table++)
        if (strlen(table->name) == length && strncmp(table->name, name, length) == 0)
            return table;
    return NULL;
}

/* command: NULL while its name has not come yet. */
static const struct tool_option *find_option(const struct subcommand *command, const char *name, size_t length)
{
    const struct tool_option *option = command != NULL ? find_in(command->options, name, length) : NULL;
    if (option == NULL && (command == NULL || !command->is_offline))
        option = find_in(CONTACT_OPTIONS, name, length);
    return option != NULL ? option : find_in(COMMON_OPTIONS, name, length);
}

static const struct subcommand *find_command(const char *name)
{
    const struct subcommand *const *each = SUBCOMMANDS;
    while (*each != NULL && strcmp((*each)->name, name) != 0)
        each++;
    return *each;
}

/* ---- Help. conf/completion.bash reads it: a subcommand or an option begins its line, after two spaces ---- */

static void print_row(const char *dashes, const char *name, const char *value, const char *help)
{
    char head[100];
    snprintf(head, sizeof head, "%s%s %s", dashes, name, value != NULL ? value : "");
    printf("  %-24s %s\n", head, help);
}

static void print_options(const struct subcommand *command, const char *title, const struct tool_option *table)
{
    printf("\n%s:\n", title);
    for (; table->name != NULL; table++)
        if (find_option(command, table->name, strlen(table->name)) == table)
            print_row("--", table->name, table->value, table->help);
}

static void print_help(const struct subcommand *command)
{
    if (command == NULL) {
        printf(
            "usage: mailraft COMMAND [OPTION]... [ARGUMENT]...\n"
            "\n"
            "Sets up, inspects and operates a mailraft cluster. Run mailraft COMMAND --help for options and examples.\n"
            "\n"
            "Commands:\n");
        for (const struct subcommand *const *each = SUBCOMMANDS; *each != NULL; each++)
            print_row("", (*each)->name, (*each)->arguments, (*each)->summary);
    } else {
        printf("usage: mailraft %s [OPTION]... %s\n       %s\n", command->name,
               command->arguments != NULL ? command->arguments : "", command->summary);
        if (command->details != NULL)
            printf("\n%s", command->details);
        if (command->options != NULL)
            print_options(command, "Options", command->options);
    }
    if (command == NULL || !command->is_offline)
        print_options(command, "Connection options", CONTACT_OPTIONS);
    print_options(command, "General options", COMMON_OPTIONS);
    printf("\n%s", STATUSES);
    if (command == NULL) {
        puts("\nSee also man mailraft, and the manual in /usr/share/doc/mailraft/conf/manual. The package includes\n"
             "completion for bash.");
        return;
    }
    printf("\nExamples:\n    %s\n", command->examples[0]);
    if (command->examples[1] != NULL)
        printf("    %s\n", command->examples[1]);
}

/* ---- The command line ---- */

/* Takes the option at **next, and its value. An error never shows a value, because it may be a password. */
static bool take_option(struct tool *tool, char ***next)
{
    char *word = *(*next)++;
    if (strcmp(word, "-h") == 0 && **next == NULL)
        word = "--help";
    size_t length = word[1] == '-' ? strcspn(word, "=") : 2;
    const struct tool_option *option = word[1] == '-' ? find_option(tool->command, word + 2, length - 2) : NULL;
    if (option == NULL)
        return error_raise(&tool->err, &CONFIG_ERROR, "unknown option %.*s", (int)length, word);
    if (option->value == NULL && word[length] == '=')
        return error_raise(&tool->err, &CONFIG_ERROR, "--%s takes no value", option->name);
    char *value = word + length + (word[length] == '=');
    if (option->value != NULL && word[length] != '=')
        value = **next != NULL ? *(*next)++ : NULL;
    if (value == NULL)
        return error_raise(&tool->err, &CONFIG_ERROR, "--%s needs a value", option->name);
    if (tool->given_count == TOOL_OPTIONS_MAX)
        return error_raise(&tool->err, &CONFIG_ERROR, "too many options (the limit is %d)", TOOL_OPTIONS_MAX);
    tool->given[tool->given_count++] = (struct given_option){option->name, value};
    return true;
}

static bool take_command(struct tool *tool, char *word)
{
    if (strcmp(word, "help") == 0)
        return take_option(tool, &(char **){(char *[]){"--help", NULL}});
    url_hide_password(word);
    tool->command = find_command(word);
    if (tool->command == NULL)
        return error_raise(&tool->err, &CONFIG_ERROR, "unknown command \"%.60s\"", word);
    for (const struct given_option *each = tool->given; each < tool->given + tool->given_count; each++)
        if (find_option(tool->command, each->name, strlen(each->name)) == NULL)
            return error_raise(&tool->err, &CONFIG_ERROR, "unknown option --%s", each->name);
    return true;
}

/* Options may come anywhere before "--". The other arguments are gathered at the beginning of `words`. */
static bool parse(struct tool *tool, char **words)
{
    tool->arguments = words;
    for (char **next = words; *next != NULL;) {
        bool is_option = tool->dashes < 0 && (*next)[0] == '-' && (*next)[1] != '\0';
        if (is_option && strcmp(*next, "--") == 0) {
            tool->dashes = tool->count;
            next++;
        } else if (is_option) {
            if (!take_option(tool, &next))
                return false;
        } else if (tool->command != NULL) {
            words[tool->count++] = *next++;
        } else if (!take_command(tool, *next++)) {
            return false;
        }
    }
    words[tool->count] = NULL;
    return true;
}

static bool check_arguments(struct tool *tool)
{
    const struct subcommand *command = tool->command;
    return (tool->count >= command->least && tool->count <= command->most) ||
           error_raise(&tool->err, &CONFIG_ERROR, "%s takes %s", command->name,
                       command->arguments != NULL ? command->arguments : "no arguments");
}

static bool is_repeatable(const struct subcommand *command, const char *name)
{
    for (size_t i = 0; i < sizeof command->repeatable / sizeof *command->repeatable; i++)
        if (command->repeatable[i] != NULL && strcmp(command->repeatable[i], name) == 0)
            return true;
    return false;
}

/* A repetition is no error, because an alias may set a value that its user overrides. */
static void warn_of_repetitions(struct tool *tool)
{
    for (const struct given_option *each = tool->given; each < tool->given + tool->given_count; each++)
        if (strcmp(each->value, tool_option(tool, each->name)) != 0 && !is_repeatable(tool->command, each->name)) {
            tool_warn(tool, "--%s was given more than once; the last value is used", each->name);
            url_hide_password(each->value);
        }
}

/* Finds --json even behind an argument at which the parsing fails. */
static bool has_json(char **words)
{
    while (*words != NULL && strcmp(*words, "--") != 0 && strcmp(*words, "--json") != 0)
        words++;
    return *words != NULL && strcmp(*words, "--json") == 0;
}

static int run(struct tool *tool, char **words)
{
    bool names_json = has_json(words);
    bool good = parse(tool, words);
    if (good && tool_flag(tool, "help")) {
        print_help(tool->command);
        return TOOL_DONE;
    }
    if (good && tool_flag(tool, "version")) {
        puts("mailraft " MAILRAFT_VERSION);
        return TOOL_DONE;
    }
    tool->json = good ? tool_flag(tool, "json") : names_json;
    if (good && tool->command == NULL)
        return tool_fail(tool, TOOL_USAGE, "missing command; see mailraft --help");
    if (good && check_arguments(tool)) {
        warn_of_repetitions(tool);
        return tool->command->run(tool);
    }
    return tool_fail(tool, TOOL_USAGE, "%s; see mailraft %s%s--help", tool->err.message,
                     tool->command != NULL ? tool->command->name : "", tool->command != NULL ? " " : "");
}

int main(int count, char **arguments)
{
    static struct tool tool = {.dashes = -1};
    tool.out = stdout;
    tool.result = json_object_new_object();
    static struct wording wording;
    wording = MAILRAFTD_WORDING;
    wording.program = "mailraft";
    wording_set(&wording);
    signal(SIGPIPE, SIG_IGN);
    int status = run(&tool, arguments + (count > 0));
    add_number(tool.result, "exit_status", (uint64_t)status);
    if (tool.json)
        tool_print_result(&tool);
    if ((fflush(stdout) != 0 || ferror(stdout)) && status == TOOL_DONE)
        status = tool_fail(&tool, TOOL_FAILED, "Couldn't write to standard output");
    contact_free(tool.contact);
    json_object_put(tool.result);
    return status;
}
