/* Follows the relative links of all Markdown files. Must run in the top folder, as with `make test`. */
#include "check.h"

#include <ctype.h>
#include <glob.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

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
    FILE *page = fopen(path, "r");
    if (page == NULL)
        return false;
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
    FILE *page = fopen(path, "r");
    cr_assert_not_null(page, "cannot read %s", path);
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

Test(markdown, every_relative_link_leads_to_a_file_and_its_heading)
{
    glob_t pages;
    cr_assert_eq(glob("*.md", 0, NULL, &pages), 0, "tests run from the top folder");
    cr_assert_eq(glob("*/*.md", GLOB_APPEND, NULL, &pages), 0);
    cr_assert_eq(glob("*/*/*.md", GLOB_APPEND, NULL, &pages), 0);
    int status = glob("*/*/*/*.md", GLOB_APPEND, NULL, &pages);
    cr_assert(status == 0 || status == GLOB_NOMATCH);
    int count = 0;
    for (size_t i = 0; i < pages.gl_pathc; i++)
        count += follow_links(pages.gl_pathv[i]);
    globfree(&pages);
    cr_assert_geq(count, 200, "only %d links were found", count);
}
