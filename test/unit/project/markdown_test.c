/* Checks the links, tables and wording of the Markdown files. Must run in the top folder, as with `make test`. */
#include "check.h"

#include <ctype.h>
#include <glob.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "unit/lib/markdown.h"

/* Turns the line of a heading into its anchor: "## Why did it change?" becomes "why-did-it-change". */
static void make_anchor(char *line)
{
    char *to = line;
    for (const char *from = line + strspn(line, "# "); *from != '\0'; from++) {
        if (*from == ' ')
            *to++ = '-';
        else if (isalnum((unsigned char)*from) || *from == '-' || *from == '_')
            *to++ = (char)tolower((unsigned char)*from);
    }
    *to = '\0';
}

static bool has_anchor(const char *path, const char *anchor)
{
    if (access(path, F_OK) != 0)
        return false;
    FILE *page = markdown_open_prose(path);
    char *line = NULL;
    size_t capacity = 0;
    bool found = false;
    while (!found && getline(&line, &capacity, page) > 0) {
        if (line[0] != '#')
            continue;
        make_anchor(line);
        found = strcmp(line, anchor) == 0;
    }
    free(line);
    fclose(page);
    return found;
}

/* The link is "FILE", "FILE#ANCHOR" or "#ANCHOR", and stands in the page at this path. */
static bool resolves(const char *page, const char *link)
{
    const char *slash = strrchr(page, '/');
    int folder_size = slash == NULL ? 0 : (int)(slash + 1 - page);
    int file_size = (int)strcspn(link, "#");
    if (file_size == 0)
        return has_anchor(page, link + 1);
    char path[1024];
    snprintf(path, sizeof path, "%.*s%.*s", folder_size, page, file_size, link);
    return link[file_size] == '#' ? has_anchor(path, link + file_size + 1) : access(path, F_OK) == 0;
}

/* Follows all relative links of a page, and returns how many there are. */
static int follow_links(const char *path)
{
    FILE *page = markdown_open_prose(path);
    char *line = NULL;
    size_t capacity = 0;
    int count = 0;
    while (getline(&line, &capacity, page) > 0) {
        for (const char *at = line; (at = strstr(at, "](")) != NULL; at++) {
            char link[256];
            if (sscanf(at, "](%255[^)]", link) != 1 || strstr(link, "://") != NULL)
                continue;
            cr_assert(resolves(path, link), "%s links to %s, which is not there", path, link);
            count++;
        }
    }
    free(line);
    fclose(page);
    return count;
}

#define ALL_PAGES "{,*/,*/*/,*/*/*/}*.md"
#define MANUAL    "{README.md,conf/manual/*.md}"

/* Calls a function for each page that matches, and returns the sum of its results. */
static int sum_over(const char *pattern, int (*function)(const char *path))
{
    glob_t pages;
    cr_assert_eq(glob(pattern, GLOB_BRACE, NULL, &pages), 0, "tests run from the top folder");
    int sum = 0;
    for (size_t i = 0; i < pages.gl_pathc; i++)
        sum += function(pages.gl_pathv[i]);
    globfree(&pages);
    return sum;
}

Test(markdown, every_relative_link_leads_to_a_file_and_its_heading)
{
    cr_assert_geq(sum_over(ALL_PAGES, follow_links), 200);
}

Test(markdown, every_link_of_the_installed_pages_leads_to_an_installed_file)
{
    char prefix[] = "/tmp/mailraft-documents-XXXXXX", line[256];
    cr_assert_not_null(mkdtemp(prefix));
    snprintf(line, sizeof line, "MAKEFLAGS= make -s -f conf/install.mk install-documents DESTDIR= PREFIX=%s", prefix);
    cr_assert_eq(system(line), 0, "%s", line);
    snprintf(line, sizeof line, "%s/share/doc/mailraft/" ALL_PAGES, prefix);
    cr_assert_geq(sum_over(line, follow_links), 200);
    snprintf(line, sizeof line, "rm -r %s", prefix);
    cr_assert_eq(system(line), 0);
}

/* Returns how many cells a row has, or 0 if the line is no row. Even within code, only a backslash protects a bar. */
static int count_cells(const char *line)
{
    if (line[0] != '|')
        return 0;
    int count = 0;
    for (const char *at = line + 1; *at != '\0'; at++)
        count += *at == '|' && at[-1] != '\\';
    return count;
}

/* Checks that each table of a page has a head, a rule, rows of the same width, and empty lines around it. Returns how
 * many tables there are. */
static int check_tables(const char *path)
{
    FILE *page = markdown_open_prose(path);
    char *line = NULL;
    size_t capacity = 0;
    int count = 0, rows = 0, width = 0;
    bool follows_empty_line = true;
    for (int number = 1; getline(&line, &capacity, page) > 0; number++) {
        const char *row = line + strspn(line, " "); /* a table in a list is indented */
        int cells = count_cells(row);
        if (cells == 0) {
            cr_assert(rows == 0 || (rows > 2 && line[0] == '\n'), "%s:%d: the table above ends wrongly", path, number);
            rows = 0;
        } else if (++rows == 1) {
            cr_assert(follows_empty_line, "%s:%d: a table needs an empty line before it", path, number);
            width = cells;
            count++;
        } else {
            bool is_rule = row[strspn(row, "|-:")] == '\n';
            cr_assert_eq(is_rule, rows == 2, "%s:%d: a table's second line must be its only rule", path, number);
            cr_assert_eq(cells, width, "%s:%d: %d cells in a table of %d", path, number, cells, width);
        }
        follows_empty_line = line[0] == '\n';
    }
    cr_assert(rows == 0 || rows > 2, "%s ends in half a table", path);
    free(line);
    fclose(page);
    return count;
}

Test(markdown, every_table_is_a_table)
{
    cr_assert_geq(sum_over(ALL_PAGES, check_tables), 50);
}

/* Returns how many lines of a page speak of commits, feature levels, formats or older versions. Fails at the first such
 * line outside code blocks, unless the page has upgrade steps. */
static int count_lines_on_versions(const char *path)
{
    regex_t words;
    cr_assert_eq(regcomp(&words,
                         "feature level|(level|format) [0-9]|version 0\\.|\\<[0-9]*[a-f][a-f]*[0-9][0-9a-f]{3,}\\>",
                         REG_EXTENDED | REG_NOSUB),
                 0);
    FILE *page = markdown_open_prose(path);
    char *line = NULL;
    size_t capacity = 0;
    int count = 0;
    while (getline(&line, &capacity, page) > 0) {
        if (regexec(&words, line, 0, NULL, 0) != 0 || strstr(line, "`Raising the feature level") != NULL ||
            strstr(line, "`Serving no clients") != NULL)
            continue;
        cr_assert(strcmp(path, "conf/manual/upgrading.md") == 0 || strcmp(path, "conf/manual/versions.md") == 0 ||
                      strcmp(path, "conf/manual/kubernetes.md") == 0,
                  "%s speaks of versions: %s", path, line);
        count++;
    }
    free(line);
    fclose(page);
    regfree(&words);
    return count;
}

Test(markdown, only_the_pages_on_upgrading_and_versions_speak_of_commits_levels_and_formats)
{
    cr_assert_geq(sum_over(MANUAL, count_lines_on_versions), 5);
}

/* Returns the prose of a page with spaces in place of inline code and link targets. The caller frees it. */
static char *read_plain_text(const char *path)
{
    FILE *page = markdown_open_prose(path);
    char *text = NULL, closer = '\0';
    size_t capacity = 0;
    cr_assert_gt(getdelim(&text, &capacity, '\0', page), 0, "%s", path);
    fclose(page);
    for (char *at = text; *at != '\0'; at++) {
        bool is_hidden = closer != '\0';
        if (*at == closer)
            closer = '\0';
        else if (!is_hidden && (*at == '`' || strncmp(at, "](", 2) == 0))
            closer = *at == '`' ? '`' : ')';
        if (is_hidden && *at != '\n')
            *at = ' ';
    }
    return text;
}

/* Returns the number of the first line whose prose has a phrase that src/contributing.md replaces, or 0. */
static int find_replaced_phrase(const char *path)
{
    regex_t phrases;
    cr_assert_eq(regcomp(&phrases,
                         "\\<(lone\\s+nodes?|(sub)?folders?|hand-overs?|the\\s+lead|real\\s+memory|in\\s+force|anew|"
                         "ports?\\s+for\\s+(clients|peers|operators)|ends?\\s+with\\s+status)\\>",
                         REG_EXTENDED | REG_ICASE),
                 0);
    char *text = read_plain_text(path);
    regmatch_t match;
    int number = regexec(&phrases, text, 1, &match, 0) == 0;
    for (regoff_t i = 0; number > 0 && i < match.rm_so; i++)
        number += text[i] == '\n';
    free(text);
    regfree(&phrases);
    return number;
}

static int check_vocabulary(const char *path)
{
    int number = find_replaced_phrase(path);
    cr_expect_eq(number, 0, "%s:%d: use the vocabulary in src/contributing.md", path, number);
    return 1;
}

Test(markdown, the_manual_uses_the_usual_words)
{
    cr_assert_geq(sum_over(MANUAL, check_vocabulary), 35);
}

Test(markdown, the_vocabulary_applies_across_lines_but_not_to_code_or_link_targets)
{
    static const char PAGE[] = "A standalone node logs `lone\nnode`, and [the leader](a.md#folder) does not.\n\n"
                               "```text\ndata folder\n```\n\nA Lone\nnode.\n";
    char path[] = "/tmp/mailraft-page-XXXXXX";
    int fd = mkstemp(path);
    cr_assert_eq(write(fd, PAGE, strlen(PAGE)), (ssize_t)strlen(PAGE));
    cr_expect_eq(find_replaced_phrase(path), 8);
    cr_assert(close(fd) == 0 && unlink(path) == 0);
}

Test(markdown, the_words_of_operators_are_in_the_index_and_on_their_page)
{
    static const struct {
        const char *words, *page;
    } SUBJECTS[] = {{"linearizable", "consistency"},
                    {"split brain", "consistency"},
                    {"network partition", "consistency"},
                    {"quorum", "production"},
                    {"fsync", "production"},
                    {"CPU", "production"},
                    {"throughput", "performance"},
                    {"RPO", "backup-and-restore"},
                    {"disaster recovery", "backup-and-restore"},
                    {"point-in-time recovery", "history"},
                    {"migration", "moving-data"},
                    {"corruption", "damage"},
                    {"rolling upgrade", "upgrading"},
                    {"downgrade", "upgrading"},
                    {"rotation", "security"},
                    {"mTLS", "security"},
                    {"encryption at rest", "security"}};
    for (size_t i = 0; i < sizeof SUBJECTS / sizeof *SUBJECTS; i++) {
        const char *words = SUBJECTS[i].words, *page = SUBJECTS[i].page;
        char line[256];
        snprintf(line, sizeof line, "cd conf/manual && grep -qiw '%s' %s.md && grep -qi '(%s.md).*%s' README.md", words,
                 page, page, words);
        cr_expect_eq(system(line), 0, "%s", line);
    }
}

#define SAMPLE                                                                                                         \
    "# Title\n\n1. Step:\n\n   ```c++\n   # comment\n\n   | cell |\n     run [a](b)\n   ```\n\n"                       \
    "```console\n$ ask \\\n  more\nreply\n$ done\n```\n\n      # old\n    style\n\nText\n    continued\n"

/* Runs a shell command in a new directory that has SAMPLE as page.md, and returns its output. $top is the checkout. */
static const char *run_on_sample(const char *command)
{
    static char output[2000];
    char line[1000];
    cr_assert_eq(setenv("SAMPLE", SAMPLE, 1), 0);
    snprintf(line, sizeof line,
             "top=$PWD; cd $(mktemp -d) && trap 'rm -r $PWD' EXIT && printf %%s \"$SAMPLE\" >page.md && %s", command);
    FILE *shell = popen(line, "r");
    cr_assert_not_null(shell);
    output[fread(output, 1, sizeof output - 1, shell)] = '\0';
    cr_assert_eq(pclose(shell), 0, "%s", command);
    return output;
}

Test(markdown, the_prose_of_a_page_has_none_of_its_code_blocks)
{
    char path[] = "/tmp/mailraft-page-XXXXXX", line[100], prose[100] = "";
    int fd = mkstemp(path);
    cr_assert_eq(write(fd, SAMPLE, strlen(SAMPLE)), (ssize_t)strlen(SAMPLE));
    FILE *page = markdown_open_prose(path);
    while (fgets(line, sizeof line, page) != NULL)
        if (line[strspn(line, " ")] != '\n')
            strncat(prose, line, sizeof prose - strlen(prose) - 1);
    cr_assert_str_eq(prose, "# Title\n1. Step:\nText\n    continued\n");
    cr_assert(fclose(page) == 0 && close(fd) == 0 && unlink(path) == 0);
}

Test(markdown, shell_and_python_tests_find_the_same_code_blocks)
{
    static const char *const FINDERS[] = {
        "$top/test/cluster/lib/block", "env PYTHONPATH=$top/test/cluster/lib /usr/bin/python3 -Bc 'import manual, sys; "
                                       "print(manual.block(*sys.argv[1:]), end=\"\")'"};
    for (size_t i = 0; i < sizeof FINDERS / sizeof *FINDERS; i++) {
        char line[500];
        snprintf(line, sizeof line,
                 "for text in run ask style reply continued; do %s $PWD/page.md $text 2>/dev/null || echo none; done",
                 FINDERS[i]);
        cr_assert_str_eq(run_on_sample(line),
                         "# comment\n\n| cell |\n  run [a](b)\nask \\\n  more\ndone\n  # old\nstyle\nnone\nnone\n");
    }
}

Test(markdown, a_man_page_shows_a_fenced_block_as_it_is)
{
    const char *page = run_on_sample("awk -f $top/bin/manual.awk -v page=a.1 -v sections=Title page.md");
    cr_assert_not_null(strstr(page, ".EX\n\\&# comment\n\\&\n\\&| cell |\n\\&  run [a](b)\n.EE\n"), "%s", page);
    cr_assert(strstr(page, "```") == NULL && strstr(page, "COMMENT") == NULL, "%s", page);
}
