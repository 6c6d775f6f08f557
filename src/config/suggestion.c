#include "config/suggestion.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define PART_BYTES_MIN 3 /* a shorter name is a part of too many settings */

struct search {
    char name[SUGGESTION_MAX]; /* normalized */
    size_t distance;           /* of the closest setting so far; SIZE_MAX: there is none */
    char *closest;
};

static void normalize(const char *name, size_t length, char normal[SUGGESTION_MAX])
{
    snprintf(normal, SUGGESTION_MAX, "%.*s", (int)length, name);
    for (char *at = normal; *at != '\0'; at++)
        *at = (char)(*at == '-' || *at == '.' ? '_' : tolower((unsigned char)*at));
}

/* Returns the Levenshtein distance: how many characters must be inserted, deleted or replaced. */
static size_t edit_distance(const char *one, const char *other)
{
    size_t length = strlen(other), row[SUGGESTION_MAX];
    for (size_t j = 0; j <= length; j++)
        row[j] = j;
    for (; *one != '\0'; one++) {
        size_t diagonal = row[0]++;
        for (size_t j = 1; j <= length; j++) {
            size_t replaced = diagonal + (*one != other[j - 1]);
            diagonal = row[j];
            row[j] = MIN(replaced, 1 + MIN(row[j], row[j - 1]));
        }
    }
    return row[length];
}

/* Compares the unknown name with some names of the setting at `path`. names: separated by spaces; may be NULL.
 * A name is similar if few of its characters differ, or if it contains the unknown name, as data_dir does "dir". */
static void compare(struct search *search, const char *names, const char *path)
{
    for (const char *at = names; at != NULL && *at != '\0'; at += strspn(at, " ")) {
        char known[SUGGESTION_MAX];
        size_t length = strcspn(at, " "), own_length = strlen(search->name);
        normalize(at, length, known);
        at += length;
        size_t distance = edit_distance(search->name, known);
        bool is_part = own_length >= PART_BYTES_MIN && strstr(known, search->name) != NULL;
        if (distance < search->distance && (is_part || distance <= MAX(own_length, length) / 3)) {
            search->distance = distance;
            snprintf(search->closest, SUGGESTION_MAX, "%s", path);
        }
    }
}

bool suggestion_find(const char *name, const struct config_key *table, char closest[SUGGESTION_MAX])
{
    struct search search = {.distance = SIZE_MAX, .closest = closest};
    normalize(name, strnlen(name, SUGGESTION_MAX), search.name);
    for (const struct config_key *key = table; key->name != NULL; key++)
        compare(&search, key->name, key->name);
    CONFIG_FOR_EACH (row, table) {
        compare(&search, row->path, row->path);
        compare(&search, row->key->name, row->path);
        compare(&search, row->key->redis, row->path);
        compare(&search, row->key->valkey, row->path);
    }
    return search.distance != SIZE_MAX;
}
