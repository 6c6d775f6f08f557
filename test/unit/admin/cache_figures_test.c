/* Tests the list of caches in a survey, from both of its sources. */
#include "admin/cache_figures.h"

#include "admin/json_fields.h"
#include "check.h"

#define TWO_CACHES                                                                                                     \
    "[{'database':1,'budget_bytes':5000000000,'memory_bytes':2,'keys':3,'hits':4,'misses':5,'evicted_keys':6},"        \
    "{'database':15,'budget_bytes':7,'memory_bytes':0,'keys':0,'hits':0,'misses':0,'evicted_keys':8}]"

/* Frees the figures. */
static void check_caches(struct json_object *figures, const char *text)
{
    struct json_object *caches = field_at(figures, "caches"), *expected = json_tokener_parse(text);
    cr_assert_not_null(expected);
    cr_assert(json_object_equal(caches, expected), "%s", json_object_to_json_string(caches));
    json_object_put(expected);
    json_object_put(figures);
}

static void check_stats(const struct client_stats *stats, const char *text)
{
    struct json_object *figures = json_object_new_object();
    cache_figures_add(figures, stats);
    check_caches(figures, text);
}

static void check_info(const char *info, const char *text)
{
    struct json_object *figures = json_object_new_object();
    cache_figures_add_from_info(figures, info);
    check_caches(figures, text);
}

Test(cache_figures, only_databases_with_a_budget_are_listed)
{
    static struct client_stats stats = {.caches[0] = {.bytes = 9, .keys = 9}};
    check_stats(&stats, "[]");
    stats.caches[1] = (struct cache_stats){
        .budget_bytes = 5000000000, .bytes = 2, .keys = 3, .hits = 4, .misses = 5, .evicted_keys = 6};
    stats.caches[15] = (struct cache_stats){.budget_bytes = 7, .evicted_keys = 8};
    check_stats(&stats, TWO_CACHES);
}

Test(cache_figures, info_gives_the_same_list)
{
    check_info("# Memory\r\nused_memory:9\r\n", "[]");
    check_info("# Memory\r\ncache_db1:budget=5000000000,limit=1,used=2,keys=3,hits=4,misses=5,evicted=6\r\n"
               "cache_db15:budget=7,limit=7,used=0,keys=0,hits=0,misses=0,evicted=8\r\n",
               TWO_CACHES);
}

Test(cache_figures, a_field_of_info_is_found_only_in_its_own_line_and_by_its_whole_name)
{
    check_info("\ncache_db15:hot_keys=9,evicted=8,budget=7\r\ncache_db16:budget=9,keys=9\r\n"
               "cache_db1:budget=5000000000,used=2,keys=3,hits=4,misses=5,evicted=6\r\ncache_db2:used=9,",
               TWO_CACHES);
}
