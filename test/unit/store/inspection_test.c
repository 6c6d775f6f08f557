/* Tests of MEMORY USAGE, of INFO in scripts, and of the store's figures. */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "unit/lib/twin_stores.h"

static void open_twins(void)
{
    twins_open(600000000);
}

TestSuite(inspection, .init = open_twins, .fini = twins_close);

static uint64_t usage(const char *command)
{
    return strtoull(twins_ask(command) + 1, NULL, 10);
}

Test(inspection, memory_usage_is_what_a_key_adds_to_the_memory)
{
    const struct store_figures *figures = store_figures(twins.follower.context);
    twins_ask("set|a|1|ex|100");
    twins_ask("eval|for i = 1, 999 do redis.call('zadd', 'z', i, i) end|0");
    uint64_t small = usage("memory|usage|a"), large = usage("memory|usage|z|samples|0");
    cr_assert_eq(usage("eval_ro|return redis.call('memory', 'usage', 'z')|0"), large);
    cr_assert(small > 0 && large > 9990);
    cr_assert_eq(figures->key_bytes, small + large);
    uint64_t most = twins.standing.memory_bytes;
    twins_ask("del|z");
    cr_assert_eq(most - twins.standing.memory_bytes, large);
    cr_assert(figures->key_bytes == small && figures->peak_bytes == most);
    cr_assert_str_eq(twins_ask("memory|usage|z"), "$-1");
    cr_assert_str_eq(twins_ask("memory|usage|a|samples"), "-ERR syntax error");
    cr_assert_str_eq(twins_ask("memory|usage|a|samples|-1"), "-ERR syntax error");
    cr_assert_str_eq(twins_ask("memory|usage|a|samples|x"), "-ERR value is not an integer or out of range");
}

Test(inspection, info_in_a_script_sees_the_scripts_own_writes)
{
    cr_assert_str_eq(twins_ask("eval|redis.call('set', 'a', 1) return redis.call('info', 'KEYSPACE', 'replication')|0"),
                     "$86 # Replication role:master  # Keyspace db0:keys=1,expires=0,avg_ttl=0,subexpiry=0 ");
    cr_assert(strstr(twins_ask("eval|return redis.call('info')|0"), " redis_version:" REDIS_VERSION " ") != NULL);
    cr_assert_gt(store_figures(twins.leader.context)->lua_bytes, 0);
}

Test(inspection, each_key_of_a_read_is_one_hit_or_miss_and_expired_keys_count_everywhere)
{
    const struct store_figures *figures = store_figures(twins.leader.context);
    store_note_leading(twins.leader.context, true);
    twins_ask("set|a|1|px|5\tsadd|s|1\tincr|a\tmemory|usage|a");
    cr_assert(figures->hits == 0 && figures->misses == 0);
    twins_ask("mget|a|a|b");
    twins_ask("sunion|s|b\tsort_ro|s");
    twins_ask("eval|return redis.call('get', 'a')|0");
    cr_assert_eq(figures->hits, 5);
    cr_assert_eq(figures->misses, 2);
    twins_pass_time(10000);
    cr_assert(figures->expired == 1 && store_figures(twins.follower.context)->expired == 1);
}

static uint64_t mean_ttl_ms(void)
{
    return strtoull(strstr(twins_ask("eval_ro|return redis.call('info', 'keyspace')|0"), "avg_ttl=") + 8, NULL, 10);
}

Test(inspection, avg_ttl_is_the_mean_of_the_keys_that_expire)
{
    twins_ask("set|a|1|px|10000\tset|b|1|px|30000\tset|c|1");
    cr_assert_eq(mean_ttl_ms(), 20000);
    twins_pass_time(4000000);
    cr_assert_eq(mean_ttl_ms(), 16000);
    twins_ask(
        "eval|redis.call('pexpire', 'c', 5) redis.call('flushdb') error({err = 'ERR undone', rollback = true})|0");
    cr_assert_eq(mean_ttl_ms(), 16000);
    twins_ask("persist|a\trename|b|d");
    cr_assert_eq(mean_ttl_ms(), 26000);
    twins_pass_time(26000000);
    cr_assert_eq(mean_ttl_ms(), 0);
    twins_ask("set|a|1|px|9000000000000000000\tset|b|1|px|9000000000000000001\tset|c|1|px|9000000000000000005");
    cr_assert_eq(mean_ttl_ms(), 9000000000000000002u);
}

Test(inspection, a_write_that_returns_a_string_is_a_hit_or_miss)
{
    const struct store_figures *figures = store_figures(twins.leader.context);
    store_note_leading(twins.leader.context, true);
    twins_ask("getex|a\tset|a|1|get\tset|a|2|ifeq|1\tgetex|a|ex|9\tgetset|a|3\tgetdel|a\tgetex|a|nonsense");
    cr_assert(figures->hits == 3 && figures->misses == 2);
    twins_ask("eval|return redis.call('getset', 'a', 1)|0");
    cr_assert(figures->hits == 3 && figures->misses == 3);
    cr_assert_eq(store_figures(twins.follower.context)->misses, 0);
}
