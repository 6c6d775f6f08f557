/* Scenarios about what clients see of evictions. */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define WRITERS 50
#define LIMIT   30000
#define KEYS    1500 /* of which a few dozen fit */

static struct sim *sim;
static raft_id follower;
static struct caller *admin, *client; /* both at the follower */

static void begin(void)
{
    sim = sim_new(1);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.snapshot_log_bytes = 20000;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    follower = sim_leader(sim) % 3 + 1;
    admin = caller_open(sim, follower);
    client = caller_open(sim, follower);
}

static void finish(void)
{
    caller_close(admin);
    caller_close(client);
    sim_free(sim);
}

TestSuite(evictions, .init = begin, .fini = finish, .timeout = 120);

static long info_number(struct caller *caller, const char *name)
{
    const char *found = strstr(caller_ask(caller, "INFO memory"), name);
    cr_assert_not_null(found, "%s", name);
    return strtol(found + strlen(name), NULL, 10);
}

static void await_room(struct caller *caller)
{
    int64_t deadline_us = sim_now_us(sim) + SECOND;
    while (info_number(caller, "mem_to_evict:") > 0)
        cr_assert_lt(sim_now_us(sim), deadline_us, "the data stay above their limit");
}

static void evict_all(void)
{
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET maxmemory 1 maxmemory-policy allkeys-lru"), "OK");
    await_room(admin);
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET maxmemory 0"), "OK");
}

/* Sends all writes in one pipeline. */
static void send_flood(struct caller *caller, const char *prefix)
{
    for (int i = 0; i < KEYS; i++)
        caller_say(caller, "SET %s%d %0150d", prefix, i, i);
}

static void await_flood(struct caller *caller)
{
    for (int i = 0; i < KEYS; i++)
        cr_assert_str_eq(caller_wait(caller), "OK");
}

static void set_policy(void)
{
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET maxmemory %d maxmemory-policy allkeys-lru", LIMIT), "OK");
}

static void assert_exec_fails(void)
{
    caller_ask(client, "MULTI");
    caller_ask(client, "GET key");
    cr_assert_str_eq(caller_ask(client, "EXEC"), "nil", "the eviction has not failed the WATCH");
}

Test(evictions, an_eviction_fails_a_watch_even_if_the_key_was_absent_at_first)
{
    caller_ask(admin, "SET key v");
    caller_ask(client, "WATCH key");
    evict_all();
    assert_exec_fails();
    caller_ask(client, "WATCH key");
    caller_ask(admin, "SET key v");
    evict_all();
    assert_exec_fails();
}

Test(evictions, an_eviction_invalidates_a_tracked_key_and_sends_its_event)
{
    struct caller *tracker = caller_open(sim, follower);
    caller_ask(admin, "SET key v");
    caller_ask(admin, "CONFIG SET notify-keyspace-events Eeg");
    cr_assert_str_eq(caller_ask(tracker, "CLIENT TRACKING ON REDIRECT %ld", atol(caller_ask(client, "CLIENT ID"))),
                     "OK");
    caller_ask(client, "SUBSCRIBE __redis__:invalidate");
    caller_ask(client, "PSUBSCRIBE __keyevent*");
    caller_ask(tracker, "GET key");
    evict_all();
    cr_assert_str_eq(caller_listen(client), "[\"pmessage\", \"__keyevent*\", \"__keyevent@0__:evicted\", \"key\"]");
    sim_run_us(sim, 100 * MS);
    cr_assert(caller_has_answer(client), "the evicted key is not invalidated");
    cr_assert_str_eq(caller_listen(client), "[\"message\", \"__redis__:invalidate\", [\"key\"]]");
    caller_close(tracker);
}

Test(evictions, an_evicted_stream_ends_a_blocked_xreadgroup)
{
    caller_ask(admin, "XGROUP CREATE key g $ MKSTREAM");
    caller_say(client, "XREADGROUP GROUP g c BLOCK 0 STREAMS key >");
    sim_run_us(sim, 100 * MS);
    evict_all();
    cr_assert_eq(caller_wait(client)[0], '-');
}

Test(evictions, a_node_that_needs_a_snapshot_goes_on_evicting_as_the_leader, IS_SLOW)
{
    raft_id late = follower % 3 + 1 != sim_leader(sim) ? follower % 3 + 1 : sim_leader(sim) % 3 + 1;
    sim_log_keep(sim);
    sim_kill(sim, late);
    set_policy();
    send_flood(client, "a");
    await_flood(client);
    sim_restart(sim, late);
    served_settle(sim);
    cr_assert(sim_log_has(sim, late, "Got a snapshot of the leader"));
    long evicted = info_number(admin, "cluster_evicted_keys:");
    cr_assert_str_eq(caller_ask(admin, "RAFT TRANSFER %d", late), "OK");
    send_flood(client, "b");
    await_flood(client);
    await_room(admin);
    cr_assert_eq(sim_leader(sim), late);
    cr_assert_geq(info_number(admin, "cluster_evicted_keys:"), evicted + KEYS - 20);
    cr_assert_eq(info_number(admin, "cluster_evicted_keys:") + atol(caller_ask(client, "DBSIZE")), 2 * KEYS);
}

Test(evictions, a_flood_through_a_failover_gets_no_error_in_a_cluster_with_users)
{
    cr_assert_str_eq(caller_ask(admin, "ACL SETUSER app on >secret ~* +@all"), "OK");
    cr_assert_str_eq(caller_ask(client, "AUTH app secret"), "OK");
    set_policy();
    send_flood(client, "k");
    while (info_number(admin, "cluster_evicted_keys:") == 0)
        cr_assert_lt(sim_now_us(sim), 10 * SECOND);
    sim_kill(sim, sim_leader(sim));
    await_flood(client);
    await_room(admin);
    cr_assert_str_eq(caller_ask(client, "STRLEN k%d", KEYS - 1), "150");
}

/* The backstop would evict these keys as readily as any others. */
Test(evictions, a_flood_waits_for_the_leaders_victims_so_that_keys_in_use_stay)
{
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET maxmemory %d maxmemory-policy allkeys-lfu", LIMIT), "OK");
    for (int i = 0; i < 50 * 12; i++)
        caller_ask(admin, i < 50 ? "SET hot%d v" : "GET hot%d", i % 50);
    for (int i = 0; i < 200; i++)
        caller_say(client, "SET k%d %0400d", i, i);
    while (caller_waits(client) > 0)
        cr_assert_str_eq(caller_wait(client), "OK");
    int left = 0;
    for (int i = 0; i < 50; i++)
        left += atoi(caller_ask(admin, "EXISTS hot%d", i));
    cr_assert_geq(left, 48, "only %d keys in use are left", left);
}

Test(evictions, a_pipeline_that_waits_for_evictions_keeps_no_reader_waiting, IS_SLOW)
{
    set_policy();
    int64_t began_us = sim_now_us(sim);
    send_flood(client, "k");
    sim_run_us(sim, 100 * MS);
    int64_t asked_us = sim_now_us(sim);
    for (int i = 0; i < 200; i++)
        caller_say(admin, "EXISTS %0400d", i);
    while (caller_waits(admin) > 0)
        cr_assert_str_eq(caller_wait(admin), "0");
    int64_t reads_us = sim_now_us(sim) - asked_us;
    await_flood(client);
    cr_assert_lt(20 * reads_us, sim_now_us(sim) - began_us, "the reads have waited for the flood");
}

/* The 30 keys that are read last are spread over all 200, so that no order by age or name spares them. */
static int last_used_key(int i)
{
    return i * 200 / 30;
}

/* Fills the memory with keys that are read often, and then reads some of them once more, all at a follower. */
static void use_some_keys_last(void)
{
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET maxmemory 120000 maxmemory-policy allkeys-lru"), "OK");
    for (int i = 0; i < 200; i++)
        caller_ask(client, "SET old%d %0400d", i, i);
    for (int i = 0; i < 200 * 20; i++)
        caller_ask(client, "STRLEN old%d", i % 200);
    sim_run_us(sim, SECOND);
    for (int i = 0; i < 30; i++)
        caller_ask(client, "STRLEN old%d", last_used_key(i));
    sim_run_us(sim, SECOND);
}

static void assert_those_keys_outlast_idle_ones(void)
{
    for (int i = 0; i < 120; i++)
        cr_assert_str_eq(caller_ask(client, "SET new%d %0400d", i, i), "OK");
    cr_assert_gt(info_number(admin, "cluster_evicted_keys:"), 60);
    for (int i = 0; i < 30; i++)
        cr_assert_str_eq(caller_ask(client, "EXISTS old%d new%d", last_used_key(i), i), "2",
                         "a key was evicted before idle ones");
}

Test(evictions, lru_counts_a_single_read_at_a_follower, IS_SLOW)
{
    use_some_keys_last();
    assert_those_keys_outlast_idle_ones();
}

Test(evictions, a_new_leader_knows_the_last_uses_at_other_nodes, IS_SLOW)
{
    use_some_keys_last();
    cr_assert_str_eq(caller_ask(admin, "RAFT TRANSFER %d", follower % 3 + 1), "OK");
    assert_those_keys_outlast_idle_ones();
}

/* ---- Budgets ---- */

static void select_cache(int budget)
{
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET cache-databases 1=%d", budget), "OK");
    cr_assert_str_eq(caller_ask(client, "SELECT 1"), "OK");
    sim_run_us(sim, 100 * MS);
}

Test(evictions, writes_to_a_full_cache_wait_in_their_order_while_other_databases_go_on)
{
    select_cache(3000);
    for (int i = 1; i <= 100; i++) {
        caller_say(client, "SET k%d %0400d", i, i);
        caller_say(client, "INCR mailraft-move:count");
    }
    sim_run_us(sim, 5 * MS);
    int64_t began_us = sim_now_us(sim);
    for (int i = 0; i < 100; i++)
        caller_say(admin, "SET job%d %0400d", i, i);
    while (caller_waits(admin) > 0)
        cr_assert_str_eq(caller_wait(admin), "OK");
    int64_t others_us = sim_now_us(sim) - began_us;
    for (int i = 1; i <= 100; i++) {
        cr_assert_str_eq(caller_wait(client), "OK");
        cr_assert_eq(atoi(caller_wait(client)), i);
    }
    cr_assert_lt(5 * others_us, sim_now_us(sim) - began_us, "the writes to database 0 have waited for the cache");
}

static int64_t time_jobs_and_reads(void)
{
    int64_t began_us = sim_now_us(sim);
    for (int i = 0; i < 5; i++) {
        cr_assert_str_eq(caller_ask(admin, "SET job 1"), "OK");
        cr_assert_str_eq(caller_ask(client, "EXISTS absent"), "0");
    }
    return sim_now_us(sim) - began_us;
}

Test(evictions, many_writers_of_a_cache_keep_neither_jobs_nor_its_readers_waiting, IS_SLOW)
{
    struct caller *writers[WRITERS];
    select_cache(3000);
    int64_t calm_us = time_jobs_and_reads();
    for (int i = 0; i < WRITERS; i++)
        caller_ask(writers[i] = caller_open(sim, follower), "SELECT 1");
    for (int i = 0; i < WRITERS * 30; i++) {
        caller_say(writers[i % WRITERS], "SET k%d %0400d", i, i);
        caller_say(writers[i % WRITERS], "ECHO %d", i);
    }
    sim_run_us(sim, 20 * MS);
    int64_t flooded_us = time_jobs_and_reads();
    cr_assert_lt(flooded_us, 3 * calm_us, "others have waited behind the writers of a cache");
    for (int i = 0; i < WRITERS * 30; i++) {
        cr_assert_str_eq(caller_wait(writers[i % WRITERS]), "OK");
        cr_assert_eq(atoi(caller_wait(writers[i % WRITERS]) + 1), i);
    }
    for (int i = 0; i < WRITERS; i++)
        caller_close(writers[i]);
}

Test(evictions, keys_that_were_read_often_stay_in_a_cache_after_a_failover)
{
    struct caller *reader = caller_open(sim, sim_leader(sim)); /* a follower would know its own reads */
    select_cache(LIMIT);
    caller_ask(reader, "SELECT 1");
    for (int i = 0; i < 50 * 12; i++)
        caller_ask(reader, i < 50 ? "SET hot%d v" : "GET hot%d", i % 50);
    caller_close(reader);
    sim_run_us(sim, SECOND);
    sim_kill(sim, sim_leader(sim));
    for (int i = 0; i < 300; i++)
        cr_assert_str_eq(caller_ask(client, "SET k%d %0400d", i, i), "OK");
    int left = 0;
    for (int i = 0; i < 50; i++)
        left += atoi(caller_ask(client, "EXISTS hot%d", i));
    cr_assert_geq(left, 48, "only %d keys in use are left", left);
}

Test(evictions, an_idle_cache_logs_nothing)
{
    select_cache(LIMIT);
    for (int i = 0; i < 12; i++)
        caller_ask(client, i == 0 ? "SET hot v" : "GET hot");
    sim_run_us(sim, SECOND);
    raft_index index = sim_server(sim, follower)->commit_index;
    sim_run_us(sim, 5 * SECOND);
    cr_assert_eq(sim_server(sim, follower)->commit_index, index);
}

/* ---- A lone node ---- */

Test(evictions, a_lone_node_evicts_only_at_its_raised_limit_even_after_a_crash)
{
    struct node_settings settings;
    finish();
    sim = sim_new(1);
    sim_serve(sim, 5 * SECOND);
    sim->capacity_max = (size_t)4 * LIMIT;
    sim_configure(&settings, 1, 1);
    settings.memory_bytes_max = LIMIT;
    sim_add_node(sim, &settings);
    served_settle(sim);
    admin = caller_open(sim, 1);
    cr_assert_eq(caller_ask(admin, "CONFIG SET maxmemory %d", 5 * LIMIT)[0], '-');
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET maxmemory %d maxmemory-policy allkeys-lru", 3 * LIMIT), "OK");
    send_flood(admin, "k");
    await_flood(admin);
    sim_kill(sim, 1);
    sim_restart(sim, 1);
    served_settle(sim);
    client = caller_open(sim, 1);
    await_room(client);
    long bytes = info_number(client, "used_memory:");
    cr_assert(bytes > 3L * LIMIT * 9 / 10 && bytes <= 3L * LIMIT, "%ld", bytes);
}
