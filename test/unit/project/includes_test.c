/* Checks the includes of src/ against the list of folders. Must run in the top folder, as with `make test`. */
#include "check.h"

#include <glob.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define FOLDERS_PAGE "src/README.md"
#define FOLDERS_MAX  32
#define NAME_BYTES   32

static char folders[FOLDERS_MAX][NAME_BYTES]; /* from the top down */
static int folder_count;

static void read_folders(void)
{
    FILE *page = fopen(FOLDERS_PAGE, "r");
    cr_assert_not_null(page, "tests run from the top folder");
    char line[1024], slash;
    bool is_inside = false;
    while (fgets(line, sizeof line, page) != NULL) {
        if (line[0] == '#')
            is_inside = strcmp(line, "## Folders\n") == 0;
        cr_assert_lt(folder_count, FOLDERS_MAX);
        if (is_inside && sscanf(line, "| `%31[a-z_]%c", folders[folder_count], &slash) == 2 && slash == '/')
            folder_count++;
    }
    fclose(page);
}

/* Returns a folder's row in the list, or -1. */
static int row_of(const char *folder)
{
    for (int row = 0; row < folder_count; row++)
        if (strcmp(folders[row], folder) == 0)
            return row;
    return -1;
}

static bool is_of_raft_half(const char *folder)
{
    static const char *const HALF[] = {"raft", "mail", "storage", "net", "base"};
    for (size_t i = 0; i < sizeof HALF / sizeof HALF[0]; i++)
        if (strcmp(HALF[i], folder) == 0)
            return true;
    return false;
}

/* The public headers in include/mailraft/ lie below all folders. The relay stands apart, on net/ and base/. The folders
 * below the store need only resp/ and base/. */
static bool may_include(const char *from, const char *to)
{
    if (strcmp(from, to) == 0 || strcmp(to, "mailraft") == 0)
        return true;
    if (strcmp(from, "relay") == 0)
        return strcmp(to, "net") == 0 || strcmp(to, "base") == 0;
    if (strcmp(from, "lua") == 0 || strcmp(from, "data") == 0 || strcmp(from, "resp") == 0)
        return strcmp(to, "resp") == 0 || strcmp(to, "base") == 0;
    if (is_of_raft_half(from) && !is_of_raft_half(to))
        return false;
    return row_of(from) >= 0 && row_of(to) > row_of(from);
}

/* Finds the folder that a line includes from. Returns false if the line includes nothing from a folder of ours. */
static bool parse_include(const char *line, char folder[NAME_BYTES])
{
    char quote, slash, path[NAME_BYTES + 8];
    if (sscanf(line, " # include %c%31[^/\">]%c", &quote, folder, &slash) != 3 || slash != '/')
        return false;
    snprintf(path, sizeof path, "src/%s", folder);
    return quote == '"' || access(path, F_OK) == 0;
}

/* Returns how many includes it has checked. */
static int check_file(const char *path)
{
    char from[NAME_BYTES], to[NAME_BYTES], line[1024];
    cr_assert_eq(sscanf(path, "%*[^/]/%31[^/]", from), 1);
    cr_assert(row_of(from) >= 0 || strcmp(from, "relay") == 0 || strcmp(from, "mailraft") == 0,
              FOLDERS_PAGE " does not list %s/", from);
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "%s", path);
    int count = 0;
    while (fgets(line, sizeof line, file) != NULL) {
        if (!parse_include(line, to))
            continue;
        cr_assert(may_include(from, to), "%s must not include from %s/: see " FOLDERS_PAGE, path, to);
        count++;
    }
    fclose(file);
    return count;
}

Test(includes, point_down_the_list_of_folders_and_never_out_of_the_raft_half)
{
    static const char *const PATTERNS[] = {"src/*/*.[ch]", "src/{base,raft,redis,store}/*/*.[ch]", "src/{*,*/*}/*.def",
                                           "include/mailraft/*.h"};
    read_folders();
    int count = 0;
    for (size_t i = 0; i < sizeof PATTERNS / sizeof PATTERNS[0]; i++) {
        glob_t files;
        cr_assert_eq(glob(PATTERNS[i], GLOB_BRACE, NULL, &files), 0, "%s", PATTERNS[i]);
        for (size_t j = 0; j < files.gl_pathc; j++)
            count += check_file(files.gl_pathv[j]);
        globfree(&files);
    }
    cr_assert_geq(count, 1000, "only %d includes were found", count);
}
