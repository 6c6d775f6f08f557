/* Tests store/eviction/ on the stores of a leader and a follower. The tests play the leader's errand. */
#include "store/eviction/eviction.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "store/feature.h"
#include "store/request.h"
#include "unit/lib/twin_stores.h"

#define LIMIT      200000
#define KEYS_FIT   900 /* about so many of fill()'s keys */
#define TEN        "0123456789"
#define VALUE      TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN
#define EXPIRING   "|ex|1000"
#define OOM        "-OOM command not allowed when used memory > 'maxmemory'."
#define WRITE_MANY "eval|for i = 1, ARGV[1] do redis.call('set', 'own' .. i, '" VALUE "') end"
#define COUNT_OWN  "for i = 1, ARGV[1] do n = n + redis.call('exists', 'own' .. i) end return n"

static struct mailraft_buffer request, victims;

static void open_stores(void)
{
    twins_open(10000000);
    store_note_leading(twins.leader.context, true);
}

static void close_stores(void)
{
    twins_close();
    buffer_fini(&request);
    buffer_fini(&victims);
}

TestSuite(eviction, .init = open_stores, .fini = close_stores, .timeout = 120);

__attribute__((format(printf, 1, 2))) static const char *ask(const char *format, ...)
{
    char line[1000];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    return twins_ask(line);
}

static const struct mailraft_buffer *request_of(enum store_op op, const struct text *arguments, size_t count)
{
    struct store_request building;
    buffer_clear(&request);
    store_request_begin(&building, &request, 0);
    building.database = twins.database;
    store_request_ops(&building);
    store_request_op(&building, op, arguments, count);
    return &request;
}

static const char *set_settings(uint64_t bytes, enum eviction_policy policy, bool needs_maxmemory)
{
    uint64_t numbers[] = {policy, needs_maxmemory};
    twins_run(request_of(STORE_SET_SETTINGS,
                         (struct text[]){text_from_u64s(&bytes, 1), text_from_u64s(numbers, 2), text_from("")}, 3));
    return twins_answer();
}

static void set_policy(enum eviction_policy policy)
{
    cr_assert_str_eq(set_settings(LIMIT, policy, false), "+OK");
}

static struct memory_view view(void)
{
    struct memory_view copy = {.version = 0};
    memory_follow(store_figures(twins.follower.context)->memory, &copy);
    return copy;
}

static struct maxmemory settings(void)
{
    return view().settings;
}

static uint64_t evicted(void)
{
    struct maxmemory now = settings();
    return maxmemory_evicted(&now);
}

/* Returns whether there are any victims. */
static bool choose(void)
{
    uint64_t numbers[] = {twins.proposal.memory_bytes_max, STORE_SHORT_BYTES_MAX, view().pools.growth_limit};
    request_of(STORE_CHOOSE_VICTIMS, (struct text[]){text_from_u64s(numbers, 3)}, 1);
    buffer_clear(&victims);
    twins.leader.read(twins.leader.context, request.bytes, request.size, twins.proposal.time_us, &victims);
    return victims.size > 1 + LIST_HEAD_BYTES + text_u64(text_behind(text_from_buffer(&victims), 1), 1);
}

static const char *evict(void)
{
    twins_run(request_of(STORE_EVICT, (struct text[]){text_behind(text_from_buffer(&victims), 1)}, 1));
    return twins_answer();
}

static void make_room(void)
{
    while (choose())
        cr_assert_str_neq(evict(), ":0");
}

/* Writes keys without the leader's evictions. options: of SET. */
static void write_keys(const char *prefix, int first, int count, const char *options)
{
    for (int i = first; i < first + count; i++)
        cr_assert_str_eq(ask("set|%s%d|" VALUE "%s", prefix, i, options), "+OK");
}

static void fill(const char *prefix, int count, const char *options)
{
    for (int i = 0; i < count; i++) {
        write_keys(prefix, i, 1, options);
        make_room();
    }
}

static int count_keys(const char *prefix, int count)
{
    int found = 0;
    for (int i = 0; i < count; i++)
        found += strcmp(ask("exists|%s%d", prefix, i), ":1") == 0;
    return found;
}

static void read_keys(const char *prefix, int count, int times)
{
    for (int i = 0; i < count * times; i++)
        ask("strlen|%s%d", prefix, i % count);
}

/* ---- The settings ---- */

Test(eviction, maxmemory_without_a_policy_refuses_writes)
{
    set_policy(POLICY_NOEVICTION);
    int count = 0;
    while (strcmp(ask("set|k%d|" VALUE, count), "+OK") == 0)
        count++;
    cr_assert_str_eq(twins_answer(), OOM);
    cr_assert_leq(twins.standing.memory_bytes, LIMIT);
    cr_assert_not(choose());
    cr_assert_eq(count_keys("k", count), count);
}

Test(eviction, a_maxmemory_beyond_the_members_memory_changes_nothing)
{
    const char *answer = set_settings(twins.proposal.memory_bytes_max + 1, POLICY_ALLKEYS_LRU, false);
    cr_assert_not_null(strstr(answer, "the members can hold at most 67108864 bytes"), "%s", answer);
    cr_assert_eq(settings().policy, POLICY_NOEVICTION);
}

Test(eviction, writing_back_the_nodes_own_limit_changes_nothing_and_removes_no_limit)
{
    uint64_t own = 2 * twins.proposal.memory_bytes_max, bytes[] = {own, own};
    const struct text arguments[] = {text_from_u64s(bytes, 2), text_from(""), text_from("")};
    twins_run(request_of(STORE_SET_SETTINGS, arguments, 3));
    cr_assert_str_eq(twins_answer(), "+OK");
    cr_assert_eq(settings().bytes, 0);
    set_policy(POLICY_NOEVICTION);
    twins_run(request_of(STORE_SET_SETTINGS, arguments, 3));
    cr_assert_eq(twins_answer()[0], '-');
    cr_assert_eq(settings().bytes, LIMIT);
}

Test(eviction, a_policy_that_needs_maxmemory_rests_without_it)
{
    twins.proposal.memory_bytes_max = LIMIT;
    set_settings(0, POLICY_ALLKEYS_LRU, true);
    for (int i = 0; i < 2 * KEYS_FIT; i++)
        ask("set|k%d|" VALUE, i);
    cr_assert_str_eq(twins_answer(), OOM);
    cr_assert_eq(evicted(), 0);
    cr_assert_str_eq(set_settings(LIMIT / 2, POLICY_ALLKEYS_LRU, true), "+OK");
    make_room();
    cr_assert_leq(twins.standing.memory_bytes, LIMIT / 2);
}

static enum eviction_policy declare(uint64_t declared)
{
    twins_run(request_of(STORE_DECLARE_SETTINGS,
                         (struct text[]){text_from_u64s((uint64_t[]){declared, false}, 2), text_from("")}, 2));
    return settings().policy;
}

Test(eviction, only_a_changed_config_undoes_config_set)
{
    twins.proposal.feature_level = FEATURE_SETTINGS - 1;
    cr_assert_eq(declare(1 + POLICY_ALLKEYS_LRU), POLICY_ALLKEYS_LRU);
    set_policy(POLICY_VOLATILE_TTL);
    cr_assert_eq(declare(1 + POLICY_ALLKEYS_LRU), POLICY_VOLATILE_TTL);
    cr_assert_eq(declare(1 + POLICY_ALLKEYS_LFU), POLICY_ALLKEYS_LFU);
    cr_assert_eq(declare(0), POLICY_NOEVICTION);
}

Test(eviction, a_policy_needs_its_feature_level)
{
    twins.proposal.feature_level = FEATURE_EVICTION - 1;
    cr_assert_not_null(strstr(set_settings(LIMIT, POLICY_ALLKEYS_LRU, false), "needs feature level 7"));
}

/* ---- The leader's choice ---- */

Test(eviction, every_policy_makes_room_for_every_write, IS_SLOW)
{
    for (enum eviction_policy policy = POLICY_ALLKEYS_LRU; policy < POLICY_COUNT; policy++) {
        uint64_t before = evicted();
        ask("flushall");
        set_policy(policy);
        fill("k", 2 * KEYS_FIT, EXPIRING);
        cr_assert_leq(twins.standing.memory_bytes, LIMIT, "%s", POLICY_NAMES[policy]);
        cr_assert_gt(twins.standing.memory_bytes, LIMIT - LIMIT / 32, "%s", POLICY_NAMES[policy]);
        cr_assert_eq(evicted() - before, (uint64_t)(2 * KEYS_FIT - count_keys("k", 2 * KEYS_FIT)));
    }
}

Test(eviction, a_volatile_policy_refuses_writes_before_it_evicts_a_key_without_an_expiry)
{
    for (enum eviction_policy policy = POLICY_VOLATILE_LRU; policy < POLICY_COUNT; policy++) {
        ask("flushall");
        set_policy(policy);
        fill("due", KEYS_FIT, EXPIRING);
        int count = 0;
        for (; strcmp(ask("set|stay%d|" VALUE, count), "+OK") == 0; count++)
            make_room();
        cr_assert_str_eq(twins_answer(), OOM);
        cr_assert_eq(count_keys("stay", count), count, "%s", POLICY_NAMES[policy]);
        cr_assert_lt(count_keys("due", KEYS_FIT), 2, "%s", POLICY_NAMES[policy]);
    }
}

Test(eviction, keys_that_are_read_outlast_a_scan_only_under_lfu)
{
    for (enum eviction_policy policy = POLICY_ALLKEYS_LRU; policy <= POLICY_ALLKEYS_LRM; policy++) {
        ask("flushall");
        set_policy(policy);
        fill("hot", 100, "");
        read_keys("hot", 100, 12);
        fill(POLICY_NAMES[policy], 2 * KEYS_FIT, "");
        int left = count_keys("hot", 100);
        cr_assert(policy == POLICY_ALLKEYS_LFU ? left > 95 : left < 5, "%s: %d", POLICY_NAMES[policy], left);
    }
}

Test(eviction, lru_goes_by_the_last_use_however_often_a_key_was_read_before)
{
    for (int is_volatile = 0; is_volatile < 2; is_volatile++) {
        ask("flushall");
        set_policy(is_volatile ? POLICY_VOLATILE_LRU : POLICY_ALLKEYS_LRU);
        fill("active", 100, EXPIRING);
        fill("idle", 700, EXPIRING);
        read_keys("idle", 700, 6);
        choose();
        evict();
        read_keys("active", 100, 1);
        fill("new", 400, EXPIRING);
        cr_assert_eq(count_keys("active", 100), 100);
        cr_assert_eq(count_keys("new", 400), 400);
    }
}

/* Lets 400 visitors take turns. Each logs in, clicks five times, and leaves. Returns how many clicks have missed. */
static int visit(int first_turn, int turns)
{
    int misses = 0;
    for (int step = first_turn * 400; step < (first_turn + turns) * 400; step++) {
        int place = step % 400, turn = step / 400 + place, visitor = turn / 6 * 400 + place;
        if (strcmp(ask("strlen|visitor%d", visitor), ":0") != 0)
            continue;
        misses += turn % 6 != 0;
        write_keys("visitor", visitor, 1, "");
        make_room();
    }
    return misses;
}

Test(eviction, lfu_stops_trusting_counts_while_visitors_come_and_go)
{
    set_policy(POLICY_ALLKEYS_LFU);
    visit(0, 20);
    cr_assert_lt(visit(20, 20), 20 * 400 / 50);
}

Test(eviction, a_new_key_lives_until_its_first_read_even_if_all_others_are_read_often)
{
    set_policy(POLICY_ALLKEYS_LFU);
    fill("hot", 2 * KEYS_FIT, "");
    read_keys("hot", 2 * KEYS_FIT, 4);
    for (int i = 0; i < 300; i++) {
        write_keys("new", i, 1, "");
        make_room();
        cr_assert_str_eq(ask("exists|new%d", i), ":1");
    }
}

Test(eviction, volatile_ttl_keeps_the_keys_that_expire_last)
{
    set_policy(POLICY_VOLATILE_TTL);
    fill("late", 100, "|ex|5000");
    fill("soon", 2 * KEYS_FIT, EXPIRING);
    cr_assert_gt(count_keys("late", 100), 95);
}

Test(eviction, object_freq_counts_uses_but_no_inspections)
{
    set_policy(POLICY_ALLKEYS_LFU);
    ask("set|k0|v");
    ask("exists|k0\tttl|k0\ttype|k0");
    cr_assert_str_eq(ask("object|freq|k0"), ":0");
    read_keys("k", 1, 3);
    cr_assert_str_eq(ask("object|freq|k0"), ":3");
}

/* ---- Logged victims ---- */

Test(eviction, a_victim_stays_if_it_has_changed_since_the_choice)
{
    write_keys("k", 0, KEYS_FIT + 100, EXPIRING);
    set_policy(POLICY_ALLKEYS_RANDOM);
    cr_assert(choose());
    write_keys("k", 0, KEYS_FIT + 100, EXPIRING);
    cr_assert_str_eq(evict(), ":0");
}

Test(eviction, victims_stay_if_the_settings_have_changed_since_the_choice)
{
    write_keys("k", 0, 2 * KEYS_FIT, "");
    set_policy(POLICY_ALLKEYS_RANDOM);
    cr_assert(choose());
    set_policy(POLICY_NOEVICTION);
    cr_assert_str_eq(evict(), ":0");
    set_policy(POLICY_VOLATILE_RANDOM);
    cr_assert_str_eq(evict(), ":0");
    set_settings(4 * LIMIT, POLICY_ALLKEYS_RANDOM, false);
    cr_assert_str_eq(evict(), ":0");
    set_policy(POLICY_ALLKEYS_RANDOM);
    cr_assert_str_neq(evict(), ":0");
}

Test(eviction, a_lowered_limit_is_reached_in_portions_even_if_the_disks_are_short)
{
    cr_assert_str_eq(ask(WRITE_MANY "|0|5000"), "$-1");
    write_keys("k", 0, 5000, "");
    set_policy(POLICY_ALLKEYS_LRU);
    write_keys("one", 0, 1, "");
    cr_assert_leq(evicted(), 2, "a write pays only for itself");
    twins.proposal.room = MAILRAFT_ROOM_SHORT;
    cr_assert(choose());
    cr_assert_str_eq(evict(), ":4096");
    make_room();
    cr_assert_leq(twins.standing.memory_bytes, LIMIT);
}

/* ---- The backstop ---- */

Test(eviction, without_the_leaders_victims_the_data_stay_within_the_reserve)
{
    set_policy(POLICY_VOLATILE_LRU);
    write_keys("stay", 0, 100, "");
    for (int i = 0; i < 3 * KEYS_FIT; i++) {
        write_keys("k", i, 1, EXPIRING);
        cr_assert_leq(twins.standing.memory_bytes, store_with_reserve(LIMIT));
        cr_assert_str_eq(ask("exists|k%d", i), ":1");
    }
    cr_assert_eq(count_keys("stay", 100), 100);
}

Test(eviction, no_key_goes_within_a_script_and_its_own_keys_go_last)
{
    set_policy(POLICY_ALLKEYS_LRU);
    fill("k", 2 * KEYS_FIT, "");
    cr_assert_str_eq(ask(WRITE_MANY " local n = 0 " COUNT_OWN "|0|600"), ":600");
    cr_assert_leq(twins.standing.memory_bytes, store_with_reserve(LIMIT));
    cr_assert_eq(count_keys("own", 601), 600);
}

Test(eviction, a_value_that_can_never_fit_is_refused_and_evicts_nothing)
{
    set_policy(POLICY_ALLKEYS_LRU);
    fill("k", 100, "");
    cr_assert_str_eq(ask("setrange|big|%d|x", LIMIT + 10000), OOM);
    cr_assert_str_eq(ask("eval|return redis.pcall('setrange', 'big', %d, 'x')|0", LIMIT + 10000), OOM);
    make_room();
    cr_assert_eq(count_keys("k", 100), 100);
}

Test(eviction, one_request_adds_only_so_much_to_a_full_store, IS_SLOW)
{
    twins.proposal.memory_bytes_max = 80 << 20;
    set_settings(0, POLICY_ALLKEYS_LRU, false);
    for (int i = 0; i < 78; i++)
        ask("setrange|k%d|1040000|x", i);
    cr_assert_str_eq(ask("setrange|big|%d|x", 70 << 20), OOM);
    cr_assert_eq(ask("setrange|big|%d|x", 40 << 20)[0], ':');
}

/* ---- Protected keys ---- */

Test(eviction, no_policy_evicts_a_lock_its_token_or_a_key_of_the_mover, IS_SLOW)
{
    ask("set|held|a|px|900000\tset|held:number|9000000000000000\tset|free:number|1800000000000000\tset|mailraft-move:x|"
        "1|px|900000");
    ask("set|tidy|a|px|900000\tset|tidy:number|1800000000000000|px|900000");
    for (enum eviction_policy policy = POLICY_ALLKEYS_LRU; policy < POLICY_COUNT; policy++) {
        set_policy(policy);
        write_keys("k", 0, 2 * KEYS_FIT, EXPIRING);
        set_settings(1, policy, false);
        make_room();
        cr_assert_str_eq(ask("dbsize"), ":6", "%s", POLICY_NAMES[policy]);
        cr_assert_str_eq(ask("exists|held|held:number|free:number|mailraft-move:x|tidy|tidy:number"), ":6");
    }
}

Test(eviction, keys_that_only_resemble_a_lock_are_evicted)
{
    ask("set|card:number|4111111111111111\tset|a|v|px|900000\tset|a:number|7\tset|b|v\tset|b:number|7");
    set_settings(1, POLICY_ALLKEYS_LRU, false);
    make_room();
    cr_assert_str_eq(ask("dbsize"), ":0");
}

Test(eviction, protected_keys_do_not_count_as_evictable)
{
    set_policy(POLICY_ALLKEYS_LRU);
    for (int i = 0; i < 3 * KEYS_FIT; i++)
        ask("set|mailraft-move:%d|" VALUE, i);
    cr_assert_str_eq(twins_answer(), OOM);
    for (int i = 0; i < 10; i++)
        ask("set|%d:number|1800000000000000", i);
    cr_assert_leq(twins.standing.memory_bytes, LIMIT);
    cr_assert_eq(view().pools.list[POOL_COMMON].evictable_bytes, 0);
}

/* ---- Budgets ---- */

#define BUDGET   (LIMIT / 2)
#define NO_SHARE OOM " The write does not fit into this database's share of cache-databases."

static const char *set_budgets(const char *value)
{
    uint64_t bytes = LIMIT, budgets[DATABASE_COUNT];
    cr_assert_null(budgets_read(text_from(value), budgets));
    twins_run(request_of(
        budgets_have_policies(budgets) ? STORE_SET_POLICIES : STORE_SET_SETTINGS,
        (struct text[]){text_from_u64s(&bytes, 1), text_from(""), text_from_u64s(budgets, DATABASE_COUNT)}, 3));
    return twins_answer();
}

Test(eviction, a_budget_refuses_a_whole_transaction)
{
    cr_assert_str_eq(set_budgets("1=20000:noeviction"), "+OK");
    twins.database = 1;
    cr_assert_str_eq(ask("setrange|filler|19599|x"), ":19600");
    cr_assert_str_eq(ask("incr|count\tmset|a|1|b|1|c|1|d|1|e|1|f|1|g|1"), OOM STORE_OOM_CACHE);
    cr_assert_str_eq(ask("dbsize"), ":1");
    twins.database = 0;
    cr_assert_str_eq(ask("setrange|large|30000|x\tdbsize"), "*2 :30001 :1");
    cr_assert_str_eq(ask("incr|count\tmove|large|1"), OOM STORE_OOM_CACHE);
}

static void fill_cache(unsigned database)
{
    twins.database = database;
    fill("cached", 2 * KEYS_FIT, "");
    twins.database = 0;
}

/* Writes to the present database until that is refused, and returns how many keys fit. */
static int fill_up(void)
{
    int count = 0;
    while (strcmp(ask("set|job%d|" VALUE, count), "+OK") == 0)
        count++;
    cr_assert_str_eq(twins_answer(), OOM);
    return count;
}

Test(eviction, a_value_of_budgets_is_read_and_written_again)
{
    static const char *const WRONG[] = {
        "1",           "=1mb",     "1=",  "1=0",    "16=1mb",    "-1=1mb",        "1=1x",
        "1=1mb 1=2mb", "1=2000gb", "a=1", "1=1mb:", "1=1mb:lru", "1=:noeviction", "1=1mb:volatile-lru:"};
    uint64_t budgets[DATABASE_COUNT];
    char text[BUDGETS_TEXT_MAX];
    cr_assert_null(budgets_read(text_from(" 15=1KB:Volatile-TTL,  0=512mb "), budgets));
    cr_assert_str_eq(budgets_text(budgets, text), "0=536870912 15=1024:volatile-ttl");
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++)
        cr_assert_not_null(budgets_read(text_from(WRONG[i]), budgets), "%s", WRONG[i]);
}

Test(eviction, budgets_above_three_quarters_of_the_limit_change_nothing)
{
    cr_assert_not_null(strstr(set_budgets("1=100000 2=50001"), "which is 150000 bytes"));
    cr_assert_eq(settings().bytes, 0);
    cr_assert_eq(settings().budget_sum, 0);
    cr_assert_str_eq(set_budgets("1=100000 2=50000"), "+OK");
}

Test(eviction, a_cache_cannot_set_the_policy_of_the_other_databases)
{
    set_budgets("1=100000");
    twins.database = 1;
    cr_assert_not_null(strstr(set_settings(LIMIT, POLICY_OF_CACHES, false), "database 1 has a budget"));
    cr_assert_eq(settings().policy, POLICY_NOEVICTION);
}

Test(eviction, each_cache_evicts_only_its_own_keys)
{
    set_budgets("1=100000 2=20000");
    write_keys("job", 0, 100, EXPIRING);
    fill_cache(2);
    uint64_t other_bytes = view().pools.list[2].bytes;
    fill_cache(1);
    cr_assert_eq(count_keys("job", 100), 100);
    cr_assert(other_bytes > 19000 && other_bytes <= 20000 && view().pools.list[2].bytes == other_bytes);
    cr_assert(view().pools.list[1].bytes > BUDGET - BUDGET / 32 && view().pools.list[1].bytes <= BUDGET);
}

Test(eviction, a_full_cache_gives_way_to_other_data_even_without_the_leaders_victims)
{
    set_budgets("1=150000");
    int count = fill_up();
    ask("flushall");
    fill_cache(1);
    cr_assert_eq(fill_up(), count);
    cr_assert_leq(twins.standing.memory_bytes, store_with_reserve(LIMIT));
    twins.database = 1;
    cr_assert_str_eq(ask("set|new|" VALUE VALUE), OOM);
}

Test(eviction, scripts_write_to_a_cache_that_is_above_its_budget_beside_data_at_their_limit)
{
    set_budgets("1=20000");
    write_keys("job", 0, KEYS_FIT - 150, "");
    twins.database = 1;
    for (int i = 0; i < 3; i++)
        cr_assert_str_eq(ask(WRITE_MANY "|0|500"), "$-1");
    cr_assert_leq(view().pools.list[1].bytes, store_with_reserve(20000));
}

Test(eviction, a_policy_evicts_no_key_for_the_sake_of_a_cache)
{
    set_budgets("1=150000");
    set_policy(POLICY_ALLKEYS_LRU);
    fill("k", KEYS_FIT / 2, "");
    fill_cache(1);
    cr_assert_eq(count_keys("k", KEYS_FIT / 2), KEYS_FIT / 2);
    cr_assert_leq(twins.standing.memory_bytes, LIMIT);
}

Test(eviction, a_value_that_is_larger_than_its_cache_is_refused)
{
    set_budgets("1=20000");
    ask("setrange|large|30000|x");
    cr_assert_str_eq(ask("move|large|1"), NO_SHARE);
    cr_assert_str_eq(ask("copy|large|large|db|1"), NO_SHARE);
    twins.database = 1;
    cr_assert_str_eq(ask("setrange|large|30000|x"), NO_SHARE);
    set_budgets("1=500");
    ask("set|large|" VALUE);
    cr_assert_str_eq(ask("mset|a|1|large|" VALUE VALUE VALUE VALUE), NO_SHARE);
}

Test(eviction, a_key_that_outgrows_its_pool_is_evicted_between_requests)
{
    set_budgets("1=20000");
    set_policy(POLICY_ALLKEYS_LRU);
    for (unsigned i = 0; i < 4; i++) {
        uint64_t before = evicted();
        twins.database = i % 2;
        for (int pushed = 0; evicted() == before; pushed++) {
            cr_assert_lt(pushed, 2 * LIMIT / 130);
            cr_assert_eq(ask("rpush|growing|" VALUE)[0], ':', "%s", twins_answer());
            if (i < 2) /* otherwise the backstop does it */
                make_room();
        }
        cr_assert_str_eq(ask("dbsize"), ":0");
    }
    cr_assert_str_eq(
        ask("eval|for i = 1, 300 do redis.call('rpush', 'l', '" VALUE "') end return redis.call('llen', 'l')|0"),
        ":300");
    cr_assert_str_eq(ask("dbsize"), ":0");
}

Test(eviction, a_key_above_its_budget_goes_even_if_it_changes_all_the_time)
{
    set_budgets("0=20000");
    while (!choose())
        cr_assert_eq(ask("append|growing|" VALUE)[0], ':');
    ask("setrange|growing|0|x");
    cr_assert_str_eq(evict(), ":1");
}

Test(eviction, a_cache_that_keeps_more_than_its_budget_leaves_the_free_memory_to_the_others)
{
    write_keys("kept", 0, KEYS_FIT * 9 / 10, "");
    set_budgets("0=20000:volatile-lru 2=10000");
    fill_cache(2);
    cr_assert_gt(view().pools.list[2].bytes, 9000);
}

Test(eviction, no_value_outgrows_its_cache_at_the_level_before)
{
    twins.proposal.feature_level = FEATURE_CACHE_POLICY - 1;
    cr_assert_not_null(strstr(set_budgets("1=20000:volatile-lru"), "needs feature level 8"));
    twins.database = 1;
    set_budgets("1=20000");
    for (int i = 0; i < 2; i++) {
        for (int pushed = 0; ask("%s|growing|" VALUE, i == 0 ? "append" : "rpush")[0] == ':'; pushed++) {
            cr_assert_lt(pushed, 20000 / 130);
            make_room();
        }
        cr_assert_str_eq(twins_answer(), NO_SHARE);
        cr_assert_str_eq(ask("del|growing"), ":1");
    }
}

Test(eviction, a_cache_that_has_nothing_left_to_evict_is_the_only_one_to_refuse_writes)
{
    set_budgets("1=30000:volatile-lru 2=30000:noeviction 3=30000");
    for (unsigned database = 1; database <= 2; database++) {
        int count = 0;
        twins.database = database;
        fill("due", database == 1 ? KEYS_FIT : 10, EXPIRING);
        for (; strcmp(ask("set|tag%d|" VALUE, count), "+OK") == 0; count++)
            make_room();
        cr_assert_str_eq(twins_answer(), NO_SHARE);
        cr_assert_eq(count_keys("tag", count), count);
        cr_assert_eq(count_keys("due", KEYS_FIT), database == 1 ? 0 : 10);
        cr_assert(view().pools.list[database].bytes > 29000 && view().pools.list[database].bytes <= 30000);
        cr_assert_str_eq(ask("del|tag0\tset|a|" VALUE VALUE VALUE), NO_SHARE, "a transaction runs whole or not at all");
    }
    fill_cache(3);
    write_keys("job", 0, 100, "");
}

Test(eviction, keys_that_a_cache_must_keep_count_against_the_whole_limit)
{
    set_budgets("1=100000:volatile-lru 2=50000");
    twins.database = 1;
    write_keys("tag", 0, 300, "");
    fill("due", KEYS_FIT, EXPIRING);
    fill_cache(2);
    for (int i = 0; strcmp(ask("set|job%d|" VALUE, i), "+OK") == 0; i++) {
        make_room();
        cr_assert_leq(twins.standing.memory_bytes, LIMIT);
    }
    cr_assert_gt(twins.standing.memory_bytes, LIMIT - 1000);
    twins.database = 1;
    cr_assert_str_eq(ask("dbsize"), ":300");
}

Test(eviction, a_key_cannot_move_from_a_cache_into_data_that_are_full)
{
    set_budgets("1=20000");
    twins.database = 1;
    ask("setrange|large|10000|x");
    twins.proposal.memory_bytes_max = 12000; /* the leader has yet to evict for that */
    cr_assert_str_eq(ask("move|large|0"), OOM);
}

Test(eviction, a_follower_learns_from_the_log_which_keys_are_read_often)
{
    set_budgets("1=100000");
    twins.database = 1;
    write_keys("hot", 0, 1, "");
    read_keys("hot", 1, 8);
    choose();
    evict();
    request_of(STORE_OBJECT, (struct text[]){text_from("freq"), text_from("hot0")}, 2);
    buffer_clear(&twins.answer);
    twins.follower.read(twins.follower.context, request.bytes, request.size, twins.proposal.time_us, &twins.answer);
    cr_assert_str_eq(twins_answer(), ":8");
}

/* ---- The growth limit ---- */

static struct headroom headroom = {.bytes = HEADROOM_PLENTY};

/* Stops the growth at the present size, which it returns. Only the leader knows of that. */
static size_t stop_growth(void)
{
    store_heed(twins.leader.context, &headroom);
    return headroom.growth.bytes = twins.proposal.memory_bytes = twins.standing.memory_bytes;
}

Test(eviction, at_the_growth_limit_a_write_evicts_only_as_much_as_it_adds)
{
    set_policy(POLICY_VOLATILE_LRU);
    write_keys("kept", 0, 100, "");
    write_keys("old", 100, 300, EXPIRING);
    size_t bytes = stop_growth();
    headroom.growth.bytes -= 10000;
    write_keys("new", 100, 50, EXPIRING);
    cr_assert_eq(evicted(), 50);
    cr_assert_str_eq(ask(WRITE_MANY " return 1|0|20"), ":1");
    cr_assert(twins.standing.memory_bytes <= bytes && twins.standing.memory_bytes > bytes - 300);
    cr_assert_eq(count_keys("kept", 100), 100);
    headroom.growth.is_critical = true;
    cr_assert_str_eq(ask("set|more|v"), OOM STORE_OOM_SHORT);
    cr_assert_not_null(strstr(ask(WRITE_MANY "|0|40"), STORE_OOM_SHORT));
}

Test(eviction, at_the_growth_limit_the_leader_still_chooses_by_use)
{
    set_policy(POLICY_ALLKEYS_LRU);
    write_keys("active", 0, 100, "");
    write_keys("idle", 0, 600, "");
    read_keys("active", 100, 1);
    size_t bytes = stop_growth();
    fill("new", 300, "");
    cr_assert(twins.standing.memory_bytes < bytes + 500 && twins.standing.memory_bytes > bytes - 500);
    cr_assert_eq(count_keys("active", 100) + count_keys("new", 300), 400);
}

Test(eviction, at_the_growth_limit_only_workers_go_on_without_a_policy)
{
    cr_assert_str_eq(ask("rpush|jobs|a|b|c"), ":3");
    stop_growth();
    cr_assert_str_eq(ask("rpush|jobs|d"), OOM STORE_OOM_SHORT);
    cr_assert_not_null(strstr(ask(WRITE_MANY "|0|1"), STORE_OOM_SHORT));
    headroom.growth.is_critical = true;
    cr_assert_str_eq(ask("lmove|jobs|active|left|right"), "$1 a");
    cr_assert_str_eq(ask("eval|return redis.call('set', redis.call('rpoplpush', 'jobs', 'active'), 'locked')|0"),
                     "+OK");
    cr_assert_str_eq(ask("eval|return redis.call('set', redis.call('lpop', 'jobs'), '" VALUE "')|0"), "+OK");
}
