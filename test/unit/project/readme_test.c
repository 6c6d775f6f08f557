/* Compares what the READMEs say about the code with the code. Must run in the top folder, as with `make test`. */
#include "check.h"

#include <ctype.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define EVENTS_PAGE "conf/manual/log-events.md" /* errors and warnings */
#define OTHERS_PAGE "src/events.md"

/* Returns whether a line of the file begins a definition of the function: flush left, its name, an opening bracket,
 * and no semicolon at the end. */
static bool file_defines(const char *path, const char *function)
{
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "a page names %s, which is not there", path);
    char line[1024], call[128];
    snprintf(call, sizeof call, "%s(", function);
    bool found = false;
    while (!found && fgets(line, sizeof line, file) != NULL) {
        const char *at = strstr(line, call);
        found = at != NULL && at > line && (at[-1] == ' ' || at[-1] == '*') && isalpha((unsigned char)line[0]) &&
                strchr(line, ';') == NULL;
    }
    fclose(file);
    return found;
}

/* Checks each "`function` in folder/file.c" of a page, and returns how many there are. */
static int look_up_functions(const char *page)
{
    FILE *file = fopen(page, "r");
    cr_assert_not_null(file, "Couldn't open %s", page);
    char line[2048];
    int count = 0;
    while (fgets(line, sizeof line, file) != NULL) {
        for (const char *end = line; (end = strstr(end, "` in ")) != NULL; end++) {
            char function[64], path[128];
            if (strncmp(end, "` in src/", 9) != 0 && strncmp(end, "` in test/", 10) != 0)
                continue;
            const char *start = memrchr(line, '`', (size_t)(end - line));
            cr_assert(start != NULL && sscanf(start, "`%63[a-z_]` in %127[a-z_/.]", function, path) == 2,
                      "unreadable in %s: %s", page, line);
            if (path[strlen(path) - 1] == '.') /* the end of a sentence */
                path[strlen(path) - 1] = '\0';
            cr_assert(file_defines(path, function), "%s: %s does not define %s", page, path, function);
            count++;
        }
    }
    fclose(file);
    return count;
}

Test(readme, every_function_that_a_page_in_src_names_is_defined_where_it_says)
{
    glob_t pages;
    int count = 0;
    cr_assert_eq(glob("src/*.md", 0, NULL, &pages), 0, "tests run from the top folder");
    for (size_t i = 0; i < pages.gl_pathc; i++)
        count += look_up_functions(pages.gl_pathv[i]);
    globfree(&pages);
    cr_assert_geq(count, 70, "only %d functions are named", count);
}

/* Finds the text with which every line of a format begins, up to the first fact. For "Voted for %d in current term %d"
 * this is "Voted for ", and for "Opened storage data_id=%s" it is "Opened storage ". */
static void fixed_part(const char *format, char fixed[128])
{
    size_t size = strcspn(format, "%=\"");
    if (format[size] == '=')
        while (size > 0 && format[size - 1] != ' ') /* the key is the fact's */
            size--;
    cr_assert(size > 0, "an event without a name: %.40s", format);
    snprintf(fixed, 128, "%.*s", (int)size, format);
}

/* Returns whether a row of the tables begins with this event, or names it as another of the same row. */
static bool readme_lists_event(const char *readme, const char *fixed)
{
    char first[140], further[140];
    snprintf(first, sizeof first, "\n| `%s", fixed);
    snprintf(further, sizeof further, "`, `%s", fixed);
    return strstr(readme, first) != NULL || strstr(readme, further) != NULL;
}

/* Returns the format of a call, whose arguments begin here. Returns NULL if the format names no event: in a
 * declaration, or if it begins with a fact. */
static const char *format_of_call(const char *arguments)
{
    const char *quote = arguments + strcspn(arguments, "\";{");
    return *quote == '"' && isupper((unsigned char)quote[1]) ? quote + 1 : NULL;
}

/* Looks up all events that a file logs with one function, and returns how many there are. */
static int look_up_events(const char *readme, const char *path, const char *text, const char *function)
{
    int count = 0;
    for (const char *at = text; (at = strstr(at, function)) != NULL; at++) {
        const char *format = format_of_call(at + strlen(function));
        char fixed[128];
        if (format == NULL)
            continue;
        fixed_part(format, fixed);
        cr_assert(readme_lists_event(readme, fixed), EVENTS_PAGE " and " OTHERS_PAGE " list no \"%s\", which %s logs",
                  fixed, path);
        count++;
    }
    return count;
}

/* The text is valid until the next call. */
static char *read_whole(const char *path)
{
    static char text[200000];
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "tests run from the top folder");
    size_t size = fread(text, 1, sizeof text - 1, file);
    cr_assert(size < sizeof text - 1, "%s is too long for this test", path);
    text[size] = '\0';
    fclose(file);
    return text;
}

Test(readme, every_event_that_the_code_logs_is_listed)
{
    static const char *const FUNCTIONS[] = {"log_info(",  "log_warn(", "log_error(",       "log_debug(",
                                            "log_trace(", "log_put(",  "complaints_warn(", "complaints_put("};
    static char readme[400000];
    strcpy(readme, read_whole(EVENTS_PAGE));
    strcat(readme, read_whole(OTHERS_PAGE));
    glob_t files;
    int count = 0;
    cr_assert_eq(glob("src/{*,*/*}/*.c", GLOB_BRACE, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const char *text = read_whole(files.gl_pathv[i]);
        for (size_t j = 0; j < sizeof FUNCTIONS / sizeof FUNCTIONS[0]; j++)
            count += look_up_events(readme, files.gl_pathv[i], text, FUNCTIONS[j]);
    }
    globfree(&files);
    cr_assert_geq(count, 35, "only %d events were found in the code", count);
}

/* A row of the glossary has the term in its first cell, and the header in its last. */
Test(readme, every_term_of_the_glossary_is_in_its_header)
{
    FILE *page = fopen("src/glossary.md", "r");
    cr_assert_not_null(page, "tests run from the top folder");
    char line[2048], term[64], header[128], path[140];
    int count = 0;
    while (fgets(line, sizeof line, page) != NULL) {
        if (sscanf(line, "| `%63[^`]", term) != 1)
            continue;
        cr_assert_eq(sscanf(line, "|%*[^|]|%*[^|]|%*[^|]| `%127[^`]", header), 1, "no header in %s", line);
        snprintf(path, sizeof path, "%s%s", strstr(header, "include/") == header ? "" : "src/", header);
        cr_assert_eq(access(path, R_OK), 0, "the glossary names %s, which is not there", path);
        const char *text = read_whole(path);
        bool is_found = strcasestr(text, term) != NULL;
        for (char *at = term; (at = strchr(at, ' ')) != NULL;)
            *at = '_';
        cr_expect(is_found || strcasestr(text, term) != NULL, "%s does not contain the term %s", path, term);
        count++;
    }
    fclose(page);
    cr_assert_geq(count, 200, "only %d terms were found", count);
}

/* The first target of the Makefile is what `make` alone makes; those that begin with a dot do not count. */
Test(readme, make_alone_builds_as_it_says)
{
    FILE *makefile = fopen("Makefile", "r");
    cr_assert_not_null(makefile, "tests run from the top folder");
    char line[1024], target[64] = "", after = ' ';
    while (fgets(line, sizeof line, makefile) != NULL)
        if (sscanf(line, "%63[a-z-]:%c", target, &after) == 2 && after != '=')
            break;
    fclose(makefile);
    cr_assert_str_eq(target, "all", "make alone makes \"%s\"", target);
}
