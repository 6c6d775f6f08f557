/* Checks the includes of src/ against the list of folders. Must run in the top folder, as with `make test`. */
#include "check.h"

#include <ctype.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "unit/lib/markdown.h"

#define FOLDERS_PAGE "src/README.md"
#define FOLDERS_MAX  32
#define NAME_BYTES   32

/* The rows of a table of folders, from the top down. */
struct order {
    char folders[FOLDERS_MAX][NAME_BYTES];
    int count;
};

static struct order top_folders, redis_layers;

/* Reads the table below a heading. prefix: what comes before the folder's name in a row. */
static void read_order(struct order *order, const char *heading, const char *prefix)
{
    FILE *page = markdown_open_prose(FOLDERS_PAGE);
    char line[1024], slash;
    bool is_inside = false;
    order->count = 0;
    while (fgets(line, sizeof line, page) != NULL) {
        if (line[0] == '#')
            is_inside = strcmp(line, heading) == 0;
        cr_assert_lt(order->count, FOLDERS_MAX);
        if (is_inside && strncmp(line, prefix, strlen(prefix)) == 0 &&
            sscanf(line + strlen(prefix), "%31[a-z_]%c", order->folders[order->count], &slash) == 2 && slash == '/')
            order->count++;
    }
    fclose(page);
}

/* Returns a folder's row in the list, or -1. */
static int row_in(const struct order *order, const char *folder)
{
    for (int row = 0; row < order->count; row++)
        if (strcmp(order->folders[row], folder) == 0)
            return row;
    return -1;
}

static int row_of(const char *folder)
{
    return row_in(&top_folders, folder);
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
    static const char *const PATTERNS[] = {"src/{*,*/*}/*.{c,h,def}", "include/mailraft/*.h"};
    read_order(&top_folders, "## Directories\n", "| `");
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

/* ---- The layers of redis/ ---- */

/* Returns the row of the layer that has a file, or -1 for the top. path: it begins behind "redis/". */
static int layer_of(const char *path)
{
    char folder[NAME_BYTES], slash;
    if (sscanf(path, "%31[a-z_]%c", folder, &slash) != 2 || slash != '/')
        return -1;
    int row = row_in(&redis_layers, folder);
    cr_assert_geq(row, 0, FOLDERS_PAGE " does not list redis/%s/", folder);
    return row;
}

/* Returns how many includes it has checked. */
static int check_layer(const char *path)
{
    char line[1024], included[256];
    int layer = layer_of(path + strlen("src/redis/")), count = 0;
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file, "%s", path);
    while (fgets(line, sizeof line, file) != NULL) {
        if (sscanf(line, " # include %*[\"<]redis/%255[^\">]", included) != 1)
            continue;
        cr_assert_geq(layer_of(included), layer, "%s must not include redis/%s: see " FOLDERS_PAGE, path, included);
        count++;
    }
    fclose(file);
    return count;
}

Test(includes, point_down_the_layers_of_redis_to_the_queue)
{
    read_order(&redis_layers, "## The layers of redis/\n", "| `redis/");
    cr_assert_eq(layer_of("queue/queue.h"), redis_layers.count - 1, "the queue must be the lowest layer");
    glob_t files;
    cr_assert_eq(glob("src/redis/{*,*/*}.{c,h,def}", GLOB_BRACE, NULL, &files), 0);
    int count = 0;
    for (size_t i = 0; i < files.gl_pathc; i++)
        count += check_layer(files.gl_pathv[i]);
    globfree(&files);
    cr_assert_geq(count, 200, "only %d includes were found", count);
}

/* Any layer may include this header, so another function in it could be called from below. */
Test(includes, of_local_commands_bring_in_nothing_but_commands)
{
    char line[1024];
    FILE *file = fopen("src/redis/commands/local_commands.h", "r");
    cr_assert_not_null(file);
    while (fgets(line, sizeof line, file) != NULL)
        if (islower((unsigned char)line[0]))
            cr_assert(strstr(line, "local_command") != NULL, "this belongs into its module's own header: %s", line);
    fclose(file);
}
