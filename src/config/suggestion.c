#include "config/suggestion.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* Common names that no setting has as a name in Redis, because they have no exact equivalent. */
static const struct {
    const char *names, *path;
} ALIASES[] = {{"port tls-port bind", "listen.client"},
               {"dir", "data_dir"},
               {"password", "requirepass"},
               {"members peers nodes", "cluster.members"},
               {"max_connections", "max_clients"}};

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
 * A name is similar if at most a quarter of its characters differ. */
static void compare(struct search *search, const char *names, const char *path)
{
    for (const char *at = names; at != NULL && *at != '\0'; at += strspn(at, " ")) {
        char known[SUGGESTION_MAX];
        size_t length = strcspn(at, " "), own_length = strlen(search->name);
        normalize(at, length, known);
        at += length;
        size_t distance = edit_distance(search->name, known);
        if (distance < search->distance && distance <= MAX(own_length, length) / 4) {
            search->distance = distance;
            snprintf(search->closest, SUGGESTION_MAX, "%s", path);
        }
    }
}

static void compare_setting(struct search *search, const char *path)
{
    compare(search, path, path);
    for (size_t i = 0; i < sizeof ALIASES / sizeof *ALIASES; i++)
        if (strcmp(ALIASES[i].path, path) == 0)
            compare(search, ALIASES[i].names, path);
}

bool suggestion_find(const char *name, const struct config_key *table, char closest[SUGGESTION_MAX])
{
    struct search search = {.distance = SIZE_MAX, .closest = closest};
    normalize(name, strnlen(name, SUGGESTION_MAX), search.name);
    for (const struct config_key *key = table; key->name != NULL; key++)
        compare_setting(&search, key->name);
    CONFIG_FOR_EACH (row, table) {
        compare_setting(&search, row->path);
        if (row->scope == SCOPE_LONE) /* these import the files of a Redis, and only share its names for them */
            continue;
        compare(&search, row->key->redis, row->path);
        compare(&search, row->key->valkey, row->path);
    }
    return search.distance != SIZE_MAX;
}
