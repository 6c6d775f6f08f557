#include "admin/cache_figures.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/json_fields.h"

static void add_cache(struct json_object *list, int database, const struct cache_stats *cache)
{
    uint64_t budget_bytes = cache->budget_bytes; /* read once, because another thread may remove the budget */
    if (budget_bytes == 0)
        return;
    struct json_object *item = add_item(list);
    add_number(item, "database", (uint64_t)database);
    add_number(item, "budget_bytes", budget_bytes);
    add_number(item, "memory_bytes", cache->bytes);
    add_number(item, "keys", cache->keys);
    add_number(item, "hits", cache->hits);
    add_number(item, "misses", cache->misses);
    add_number(item, "evicted_keys", cache->evicted_keys);
    if (cache->is_full)
        add_flag(item, "full", true);
}

void cache_figures_add(struct json_object *figures, const struct client_stats *stats)
{
    struct json_object *list = add_list(figures, "caches");
    for (int database = 0; database < STATS_DATABASES; database++)
        add_cache(list, database, &stats->caches[database]);
}

/* Returns a number from the rest of a line of INFO, such as "budget=9,used=7", or 0. name: such as "used=". */
static uint64_t number_in(const char *fields, const char *name)
{
    for (const char *at = fields;; at++) {
        if (strncmp(at, name, strlen(name)) == 0)
            return strtoull(at + strlen(name), NULL, 10);
        at += strcspn(at, ",\n");
        if (*at != ',')
            return 0;
    }
}

void cache_figures_add_from_info(struct json_object *figures, const char *info)
{
    struct json_object *list = add_list(figures, "caches");
    for (int database = 0; database < STATS_DATABASES; database++) {
        char name[32];
        snprintf(name, sizeof name, "\ncache_db%d:", database);
        const char *line = strstr(info, name), *fields = line != NULL ? line + strlen(name) : "";
        const struct cache_stats cache = {.budget_bytes = number_in(fields, "budget="),
                                          .bytes = number_in(fields, "used="),
                                          .keys = number_in(fields, "keys="),
                                          .hits = number_in(fields, "hits="),
                                          .misses = number_in(fields, "misses="),
                                          .evicted_keys = number_in(fields, "evicted=")};
        add_cache(list, database, &cache);
    }
}
