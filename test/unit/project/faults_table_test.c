/* test/known_faults.tsv, held against the tests. Run from the top folder, as `make test` does. */
#include "check.h"

#include <stdio.h>
#include <string.h>

#define TABLE    "test/known_faults.tsv"
#define COLUMNS  4
#define TEXT_MAX 400000

static const char *read_whole(const char *path, char text[TEXT_MAX])
{
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "%s is not there; tests run from the top folder", path);
    size_t size = fread(text, 1, TEXT_MAX - 1, file);
    cr_assert(size < TEXT_MAX - 1, "%s is too long for this test", path);
    text[size] = '\0';
    fclose(file);
    return text;
}

/* Returns whether a file's text defines a test of that name: "Test(suite, name)", "Test(suite, name, ...",
 * or a script's function. */
static bool defines(const char *text, const char *name)
{
    char function[200];
    size_t size = strlen(name);
    snprintf(function, sizeof function, "%s()", name);
    const char *found = strstr(text, function);
    if (found != NULL && found > text && (found[-1] == '\n' || found[-1] == ' '))
        return true;
    for (const char *test = text; (test = strstr(test, "\nTest(")) != NULL; test++) {
        const char *comma = test + strcspn(test, ",");
        const char *word = comma + strspn(comma, ", \n");
        if (strncmp(word, name, size) == 0 && (word[size] == ')' || word[size] == ','))
            return true;
    }
    return false;
}

/* Checks one word of the last column: FILE:NAME, or "sim". Returns whether the word names a test. */
static bool check_test(char *word)
{
    static char text[TEXT_MAX];
    if (strcmp(word, "sim") == 0)
        return false;
    char path[250];
    snprintf(path, sizeof path, "test/%s", strsep(&word, ":"));
    cr_assert_not_null(word, "%s has no colon in %s", TABLE, path);
    cr_assert(defines(read_whole(path, text), word), "%s names the test %s, which %s does not have", TABLE, word, path);
    return true;
}

/* Returns how many tests the row names. */
static int check_row(char *row)
{
    char *tests = row;
    for (int column = 1; column < COLUMNS; column++) {
        const char *cell = strsep(&tests, "\t");
        cr_assert_not_null(tests, "a row of %s has too few columns. It ends with: %.60s", TABLE, cell);
    }
    int named = 0;
    while (tests != NULL)
        named += check_test(strsep(&tests, " "));
    return named;
}

Test(faults_table, every_test_that_it_names_is_there)
{
    static char table[TEXT_MAX];
    read_whole(TABLE, table);
    int named = 0;
    for (char *rest = table; rest != NULL;) {
        char *line = strsep(&rest, "\n");
        if (line[0] != '\0' && line[0] != '#' && strcmp(line, "topic\tseen in\tfault\ttests") != 0)
            named += check_row(line);
    }
    cr_assert_geq(named, 60, "only %d tests are named", named);
}
