/* Tests that real tools see what goes on in real nodes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/lib/serving.h"

Test(inspection, a_monitor_that_does_not_read_is_closed_and_holds_up_nobody)
{
    static char word[10000];
    memset(word, 1, sizeof word - 1);
    struct cluster *cluster = serving_start_upgraded(1, STEADY ",\"client_output_bytes\":1048576");
    redisContext *monitor = serving_connect(cluster, 1), *client = serving_connect(cluster, 1);
    assert_answer(monitor, "OK", "MONITOR");
    assert_answer(client, "0", "EXISTS a");
    cr_assert(strstr(serving_take(monitor), "] \"EXISTS\" \"a\"") != NULL);
    for (int i = 0; strstr(serving_ask(client, "CLIENT LIST"), "flags=O") != NULL; i++) {
        cr_assert_lt(i, 2000, "the node keeps 80 MB for the monitor");
        assert_answer(client, "0", "EXISTS %s", word);
    }
    redisFree(monitor);
    redisFree(client);
    cluster_free(cluster);
}

static long field_of(redisContext *client, const char *name)
{
    const char *found = strstr(serving_ask(client, "INFO"), name);
    cr_assert_not_null(found, "%s", name);
    return strtol(found + strlen(name), NULL, 10);
}

Test(inspection, the_table_of_descriptors_has_room_for_all_clients_from_the_start)
{
    struct cluster *cluster = serving_start_upgraded(1, STEADY ",\"max_clients\":600");
    char path[64], status[4096] = "";
    snprintf(path, sizeof path, "/proc/%d/status", (int)cluster_node(cluster, 1)->process.pid);
    FILE *file = fopen(path, "r");
    cr_assert(file != NULL && fread(status, 1, sizeof status - 1, file) > 0);
    fclose(file);
    cr_assert_gt(strtol(strstr(status, "FDSize:") + strlen("FDSize:"), NULL, 10), 600);
    cluster_free(cluster);
}

Test(inspection, info_reports_the_largest_buffers_and_the_mean_time_to_live)
{
    static char value[300000];
    memset(value, 1, sizeof value - 1);
    struct cluster *cluster = serving_start_upgraded(1, STEADY);
    redisContext *client = serving_connect(cluster, 1), *slow = serving_connect(cluster, 1);
    cr_assert_lt(field_of(client, "client_recent_max_input_buffer:"), 1000);
    cr_assert_lt(field_of(client, "client_recent_max_output_buffer:"), 100000);
    assert_answer(client, "OK", "SET big %s EX 100000", value);
    long input = field_of(client, "client_recent_max_input_buffer:"), ttl_ms = field_of(client, "avg_ttl=");
    cr_assert(input >= 200000 && input < 700000, "%ld", input);
    cr_assert(ttl_ms > 99000000 && ttl_ms <= 100000000, "%ld", ttl_ms);
    for (int i = 0; i < 100; i++)
        redisAppendCommand(slow, "GET big");
    serving_flush(slow);
    for (int i = 0; field_of(client, "client_recent_max_output_buffer:") < 1000000; i++)
        cr_assert_lt(i, 100000);
    redisFree(slow);
    for (int i = 0; field_of(client, "connected_clients:") > 1; i++)
        cr_assert_lt(i, 100000);
    cr_assert_geq(field_of(client, "client_recent_max_output_buffer:"), 1000000);
    redisFree(client);
    cluster_free(cluster);
}

/* Tests with further programs run once, without a sanitizer. */
#if !defined CHECK_PLAIN_RUNNER && !defined CHECK_LEAKS

/* Runs a shell command, and checks that it prints all these texts. Its $0 and $1 are two ports. */
static void assert_prints(const char *script, int first, int second, const char *const *texts)
{
    char ports[2][8];
    struct process sh = {0};
    snprintf(ports[0], sizeof ports[0], "%d", first);
    snprintf(ports[1], sizeof ports[1], "%d", second);
    process_start(&sh, "sh", (const char *[]){"sh", "-c", script, ports[0], ports[1], NULL}, NULL);
    cr_assert_eq(process_await_end(&sh), 0, "%s", script);
    for (; *texts != NULL; texts++)
        cr_assert(strstr(sh.printed[0].text, *texts) != NULL, "no %s in %s", *texts, sh.printed[0].text);
    process_fini(&sh);
}

Test(inspection, redis_exporter_and_redis_cli_report_true_values, NEEDS("redis_exporter"))
{
    struct cluster *cluster = serving_start_upgraded(1, STEADY);
    int port = cluster_node(cluster, 1)->client_port, holder, web_port = port_hold(&holder);
    redisContext *client = serving_connect(cluster, 1);
    assert_answer(client, "OK", "FLUSHALL");
    assert_answer(client, "OK", "CONFIG RESETSTAT");
    const char *stats = serving_ask(client, "INFO stats");
    cr_assert(strstr(stats, "total_writes_processed:1\r") && !strstr(stats, "total_reads_processed:0"), "%s", stats);
    assert_answer(client, "5000", "SETRANGE big 4999 x");
    assert_answer(client, "OK", "SET brief 1 PX 1");
    while (strcmp(serving_ask(client, "DBSIZE"), "1") != 0)
        ;
    assert_answer(client, "2", "EXISTS big big brief");
    serving_ask(client, "LPUSH big x");
    char address[48], web[48], dataset[64], biggest[64];
    long bytes = strtol(serving_ask(client, "MEMORY USAGE big"), NULL, 10);
    cr_assert(bytes > 5000 && bytes < 6000);
    snprintf(dataset, sizeof dataset, "\nredis_memory_used_dataset_bytes %ld\n", bytes);
    snprintf(biggest, sizeof biggest, "found big has %ld bytes", bytes);
    snprintf(address, sizeof address, "-redis.addr=127.0.0.1:%d", port);
    snprintf(web, sizeof web, "-web.listen-address=127.0.0.1:%d", web_port);
    struct process exporter = {0};
    process_start(&exporter, "exporter", (const char *[]){".build/tools/prometheus-redis-exporter", address, web, NULL},
                  NULL);
    assert_prints("until curl -qfs --noproxy '*' http://127.0.0.1:$1/metrics; do sleep 0.02; done", port, web_port,
                  (const char *[]){"\nredis_keyspace_hits_total 2\n", "\nredis_keyspace_misses_total 1\n",
                                   "\nredis_expired_keys_total 1\n", "\nredis_commands_total{cmd=\"setrange\"} 1\n",
                                   "\nredis_commands_failed_calls_total{cmd=\"lpush\"} 1\n",
                                   "\nredis_errors_total{err=\"WRONGTYPE\"} 1\n", "\nredis_memory_used_rss_bytes ",
                                   "\nredis_mem_fragmentation_ratio ", "\nredis_aof_current_size_bytes ", dataset,
                                   NULL});
    /* The quotes around a key depend on the version of redis-cli. */
    assert_prints("said=$(redis-cli -p $0 --memkeys && redis-cli -p $0 --bigkeys) && echo \"$said\" | tr -d \\'\\\"",
                  port, 0, (const char *[]){biggest, "found big has 5000 bytes", NULL});
    cr_assert(strstr(serving_ask(client, "MEMORY STATS"), "\"keys.count\", 1,") != NULL);
    process_fini(&exporter);
    close(holder);
    redisFree(client);
    cluster_free(cluster);
}

Test(inspection, bullmq_counts_the_workers_of_all_nodes, NEEDS("npm"))
{
    char path[CLUSTER_PATH_MAX], ports[3][8];
    snprintf(path, sizeof path, "%s/node_modules/bullmq", getenv("CLIENTS"));
    if (access(path, X_OK) != 0)
        cr_skip_test("skipped: BullMQ is not installed (make test-cluster gets it with npm)");
    struct cluster *cluster = serving_start_upgraded(3, STEADY ",\"list_all_clients\":true");
    for (int i = 0; i < 3; i++)
        snprintf(ports[i], sizeof ports[i], "%d", cluster->nodes[i].client_port);
    process_run((const char *[]){"node", "test/cluster/clients/workers.js", ports[0], ports[1], ports[2], NULL});
    cluster_free(cluster);
}

#endif
