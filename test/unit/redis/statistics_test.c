#include "redis/statistics/statistics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "redis/statistics/latency.h"
#include "unit/lib/beside_redis.h"

TestSuite(statistics, .init = desk_open, .fini = desk_close, .timeout = 60);

static const char *info(const char *request)
{
    struct client *client = client_open();
    client_says(client, request);
    desk_status(1, true);
    return client_hears(client);
}

/* Returns a command's calls, rejections and failures in an answer to INFO. */
static const char *counts_in(const char *answer, const char *name)
{
    static char text[64];
    snprintf(text, sizeof text, "cmdstat_%s:", name);
    const char *line = strstr(answer, text);
    if (line == NULL)
        return "none";
    snprintf(text, sizeof text, "%ld %ld %ld", strtol(strstr(line, ":calls=") + 7, NULL, 10),
             strtol(strstr(line, "rejected_calls=") + 15, NULL, 10),
             strtol(strstr(line, "failed_calls=") + 13, NULL, 10));
    return text;
}

Test(statistics, calls_and_errors_are_counted_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const NAMES[] = {"ping", "get", "select", "client|setname", "multi", "discard", "exec", "echo"};
    const char *lines = "PING\r\nPING a b\r\nGET\r\nNOSUCH\r\nSELECT 99\r\nCLIENT SETNAME\r\nCLIENT SETNAME a\r\n"
                        "MULTI\r\nECHO a\r\nDISCARD\r\nMULTI\r\nGET\r\nEXEC\r\nHELLO 9\r\n";
    struct real_redis redis;
    real_redis_start(&redis);
    free(redis_answers(&redis, lines));
    desk_answers(lines);
    char *theirs = redis_answers(&redis, "INFO commandstats errorstats stats\r\n");
    const char *ours = info("INFO commandstats errorstats stats\r\n");
    const char *const answers[] = {theirs, ours};
    for (size_t i = 0; i < 2; i++)
        cr_assert(strstr(answers[i], "errorstat_ERR:count=6\r\n") && strstr(answers[i], "EXECABORT:count=1\r\n") &&
                      strstr(answers[i], "NOPROTO:count=1\r\n") && strstr(answers[i], "total_error_replies:8\r\n"),
                  "%s", answers[i]);
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++) {
        char *expected = strdup(counts_in(theirs, NAMES[i]));
        cr_assert_str_eq(counts_in(ours, NAMES[i]), expected, "%s", NAMES[i]);
        free(expected);
    }
    free(theirs);
    real_redis_stop(&redis);
}

Test(statistics, commands_of_the_store_count_until_a_reset)
{
    client_says(client_open(), "INCR a\r\nINCR a\r\nMULTI\r\nINCR a\r\nEXEC\r\n");
    client_says(client_open(), "BLPOP a 0\r\n");
    desk_applies(0, ":1\r\n");
    desk_applies(1, "-WRONGTYPE x\r\n");
    desk_applies(2, "*1\r\n:2\r\n");
    desk_applies(3, "A-WRONGTYPE x\r\n");
    struct client *stranger = client_open();
    client_session(stranger)->must_log_in = true;
    client_says(stranger, "INCR a\r\n");
    const char *answer = info("INFO commandstats errorstats\r\n");
    cr_assert_str_eq(counts_in(answer, "incr"), "3 1 1");
    cr_assert_str_eq(counts_in(answer, "blpop"), "1 0 1");
    cr_assert(strstr(answer, "errorstat_WRONGTYPE:count=2\r\nerrorstat_NOAUTH:count=1\r\n") != NULL, "%s", answer);
    desk_answers("CONFIG RESETSTAT\r\nPING\r\n");
    answer = info("INFO commandstats errorstats stats\r\n");
    cr_assert(!strstr(answer, "incr") && !strstr(answer, "errorstat_"), "%s", answer);
    cr_assert(strstr(answer, "total_net_input_bytes:60\r\ntotal_net_output_bytes:12\r\n") != NULL, "%s", answer);
    cr_assert(strstr(answer, "total_connections_received:1\r\n") != NULL, "%s", answer);
}

Test(statistics, invented_codes_neither_break_a_line_nor_fill_the_memory)
{
    struct sessions *sessions = desk_sessions();
    for (int i = 0; i < 1000; i++) {
        char error[32];
        size_t size = (size_t)snprintf(error, sizeof error, i == 0 ? "-%dnospace\r\n" : "-A:#%d b\r\n", i);
        statistics_count_answer(sessions, &(struct mailraft_buffer){.bytes = (uint8_t *)error, .size = size});
    }
    const char *answer = info("INFO errorstats stats\r\n");
    cr_assert(strstr(answer, "errorstat_ERR:count=1\r\nerrorstat_A__1:count=1\r\n") && strstr(answer, "A__127:"));
    cr_assert(!strstr(answer, "A__128:") && strstr(answer, "total_error_replies:1000\r\n"));
}

Test(statistics, percentiles_are_the_ends_of_buckets)
{
    static struct client_stats stats = {.commands = {{.name = "x", .times.counts = {[3] = 500, [5] = 495, [9] = 5}}}};
    desk_sessions()->settings.stats = &stats;
    cr_assert(strstr(info("INFO latencystats\r\n"), "_usec_x:p50=8.000,p99=32.000,p99.9=512.000\r\n") != NULL);
}

Test(statistics, clients_are_counted_by_what_they_do)
{
    client_says(client_open(), "WATCH a\r\n");
    client_says(client_open(), "BLPOP a 3600\r\n");
    client_says(client_open(), "BLPOP a 0\r\n");
    desk_reply_bytes(1, OUTCOME_APPLIED, 1, "W\x80\xee\x36\0\0\0\0\0", 9);
    desk_reply_bytes(2, OUTCOME_APPLIED, 2, "W\0\0\0\0\0\0\0\0", 9);
    client_says(client_open(), "SUBSCRIBE c\r\n");
    const char *answer = info("INFO clients\r\n");
    cr_assert(strstr(answer, "pubsub_clients:1\r\nwatching_clients:1\r\nclients_in_timeout_table:1\r\n"), "%s", answer);
}

Test(statistics, many_clients_are_not_counted_anew_for_each_info)
{
    for (int i = 0; i < 600; i++)
        client_open();
    info("INFO clients\r\n");
    client_says(client_open(), "SUBSCRIBE c\r\n");
    const char *answer = info("INFO clients\r\n");
    cr_assert(strstr(answer, "connected_clients:603\r\n") && strstr(answer, "pubsub_clients:0\r\n"), "%s", answer);
    desk_waits(2000);
    cr_assert(strstr(info("INFO clients\r\n"), "pubsub_clients:1\r\n"));
}

Test(statistics, clients_that_ask_together_share_one_status)
{
    struct client *clients[] = {client_open(), client_open()};
    for (int i = 0; i < 2; i++)
        client_says(clients[i], "INFO clients\r\n");
    cr_assert_str_eq(desk_asked(), "STATUS");
    desk_status(1, true);
    for (int i = 0; i < 2; i++)
        cr_assert(strstr(client_hears(clients[i]), "connected_clients:2\r\n"));
}
