/* Compares the texts by which tests and bin/cluster recognize events (test/state_log.h) with the texts in the code.
 * Runs from the top folder, as `make test` does. */
#include "check.h"

#include <glob.h>
#include <stdio.h>
#include <string.h>

/* Returns what follows a conversion such as %d, %.1f or %" PRIu64 ". */
static const char *after_conversion(const char *format)
{
    if (format[1] == '"')
        return strchr(format + 2, '"') + 1;
    return format + 1 + strspn(format + 1, ".0123456789lz") + 1;
}

/* Returns whether a format of the code can begin with this text. A conversion stands for any word, but at least half
 * of the text must be in the format itself. Otherwise "%s %s" would begin with everything. */
static bool can_begin_with(const char *format, const char *text)
{
    size_t size = strlen(text), same = 0;
    while (*text != '\0')
        if (*format == '%') {
            format = after_conversion(format);
            text += strcspn(text, " ");
        } else if (*format++ == *text++) {
            same++;
        } else {
            return false;
        }
    return same >= size / 2;
}

static bool file_has(const char *path, const char *text)
{
    static char code[200000];
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file);
    size_t size = fread(code, 1, sizeof code - 1, file);
    fclose(file);
    cr_assert(size < sizeof code - 1, "%s is too long for this test", path);
    code[size] = '\0';
    for (const char *quote = code; (quote = strchr(quote, '"')) != NULL; quote++)
        if (can_begin_with(quote + 1, text))
            return true;
    return false;
}

static bool code_has(const char *text)
{
    glob_t files;
    bool found = false;
    cr_assert_eq(glob("src/{*,*/*}/*.c", GLOB_BRACE, NULL, &files), 0, "tests run from the top folder");
    for (size_t i = 0; i < files.gl_pathc && !found; i++)
        found = file_has(files.gl_pathv[i], text);
    globfree(&files);
    return found;
}

/* Looks up every text that the file defines in lines of this form, and returns how many there are. */
static int look_up_all(const char *path, const char *form)
{
    char line[300], name[64], text[200];
    int count = 0;
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "tests run from the top folder");
    while (fgets(line, sizeof line, file) != NULL) {
        if (sscanf(line, form, name, text) != 2)
            continue;
        cr_expect(code_has(text), "%s looks for \"%s\" (%s), but no text in src/ begins with it", path, text, name);
        count++;
    }
    fclose(file);
    return count;
}

Test(state_log, the_code_has_every_text_that_tests_look_for)
{
    cr_assert_geq(look_up_all("test/state_log.h", "#define %63[A-Z_] \"%199[^\"]"), 30);
}

Test(state_log, the_code_has_every_text_that_the_cluster_script_looks_for)
{
    cr_assert_eq(look_up_all("bin/cluster", "EVENT_%63[A-Z_]='%199[^']"), 3);
}
