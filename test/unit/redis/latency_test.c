#include "redis/statistics/latency.h"

#include <stdlib.h>
#include <string.h>

#include "unit/lib/beside_redis.h"

#define LOG_ALL   "CONFIG SET slowlog-log-slower-than 0\r\n"
#define TEN(Text) Text Text Text Text Text Text Text Text Text Text

TestSuite(latency, .init = desk_open, .fini = desk_close, .timeout = 60);

/* Removes what differs from run to run: the value of each integer, and the client's address with its size. */
static char *shape_of(char *answer)
{
    char *end = answer, *last = answer;
    for (const char *line = answer; *line != '\0';) {
        size_t length = strcspn(line, "\n") + 1, kept = *line == ':' ? 1 : length;
        if (*line != ':' && memchr(line, ':', length) != NULL) {
            end = last;
        } else {
            last = memmove(end, line, kept);
            end += kept;
        }
        line += length;
    }
    *end = '\0';
    return answer;
}

static void assert_same_shape(const struct real_redis *redis, const char *lines)
{
    char *theirs = shape_of(redis_answers(redis, lines)), *ours = shape_of(strdup(desk_answers(lines)));
    cr_assert_str_eq(ours, theirs);
    free(ours);
    free(theirs);
}

Test(latency, shapes_and_errors_are_those_of_redis, NEEDS("Redis 7.4"))
{
    static struct client_stats stats;
    struct real_redis redis;
    real_redis_start(&redis);
    desk_sessions()->settings.stats = &stats;
    assert_same_as_redis(
        &redis, "SLOWLOG\r\nSLOWLOG x\r\nSLOWLOG GET x\r\nSLOWLOG GET -2\r\nSLOWLOG GET 1 2\r\nSLOWLOG GET 0\r\n"
                "LATENCY LATEST\r\nLATENCY HISTORY x\r\nLATENCY GRAPH x\r\nLATENCY RESET\r\n"
                "CONFIG GET slowlog-l*\r\nCONFIG GET slowlog-m*\r\nCONFIG GET latency-m*\r\n"
                "CONFIG SET slowlog-max-len x\r\nCONFIG SET slowlog-log-slower-than -2\r\n"
                "CONFIG SET latency-monitor-threshold -1\r\n");
    assert_same_shape(&redis, LOG_ALL
                      "SLOWLOG RESET\r\nCLIENT SETNAME me\r\nAUTH a b\r\nSLOWLOG GET\r\n"
                      "LATENCY RESET " TEN(TEN("ab"))
                          TEN(" a b c d") "\r\nSLOWLOG GET -1\r\n"
                                          "LATENCY HISTOGRAM AUTH get x\r\nHELLO 3\r\nLATENCY HISTOGRAM client\r\n");
    assert_same_as_redis(&redis, "CONFIG SET slowlog-max-len 2\r\nSLOWLOG LEN\r\nSLOWLOG LEN\r\n"
                                 "CONFIG SET slowlog-max-len 0\r\nSLOWLOG RESET\r\nSLOWLOG LEN\r\n"
                                 "CONFIG SET slowlog-max-len 9 slowlog-log-slower-than -1\r\nSLOWLOG LEN\r\n");
    real_redis_stop(&redis);
}

Test(latency, the_slow_log_has_commands_that_waited_but_no_passwords_and_no_deliberate_waits)
{
    client_says(client_open(), LOG_ALL "HELLO 2 AUTH default secret\r\nAUTH secret\r\nCONFIG SET requirepass secret\r\n"
                                       "ATUH secret\r\nWAIT x 0\r\ndEl" TEN(" a b c d") "\r\nINFO server\r\n");
    desk_applies(0, ":0\r\n");
    desk_status(1, true);
    const char *log = desk_answers("SLOWLOG GET -1\r\n");
    cr_assert(strstr(log, "*32\r\n$3\r\ndEl\r\n$1\r\na\r\n") && strstr(log, "... (10 more arguments)"), "%s", log);
    cr_assert(strstr(log, "*2\r\n$4\r\nINFO\r\n$6\r\nserver\r\n") && strstr(log, "HELLO"), "%s", log);
    cr_assert(!strstr(log, "secret") && !strstr(log, "WAIT"), "%s", log);
}

Test(latency, a_full_history_drops_its_oldest_sample)
{
    struct client *client = client_open();
    struct latency_history *disk = &desk_sessions()->latency->histories[LATENCY_LAPS + (int)LAP_DISK];
    *disk = (struct latency_history){.samples = {{1, 1}, {2, 2}}, .count = LATENCY_SAMPLES_MAX};
    client_says(client, "CONFIG SET latency-monitor-threshold 100000\r\nSET a 1\r\n");
    struct exchange *exchange = STAILQ_FIRST(&client_session(client)->queue.exchanges);
    exchange->began_us -= 200000000;
    exchange->laps.us[LAP_DISK] = 200000000;
    desk_applies(0, "+OK\r\n");
    cr_assert(strstr(desk_answers("LATENCY HISTORY disk\r\n"), "*160\r\n*2\r\n:2\r\n:2\r\n"));
    cr_assert(strstr(desk_answers("LATENCY GRAPH disk\r\n"), "200000 ms ####"));
    cr_assert(strstr(desk_answers("LATENCY DOCTOR\r\n"), "disk: up to 200000 ms."));
    const char *latest = desk_answers("LATENCY RESET command x\r\nLATENCY LATEST\r\n");
    cr_assert(strstr(latest, ":1\r\n*1\r\n*4\r\n$4\r\ndisk\r\n:") && strstr(latest, ":200000\r\n:200000\r\n"));
}

Test(latency, the_board_has_room_for_all_commands)
{
    size_t count = COMMAND_COUNT;
    for (const struct command *command = COMMANDS; command->name != NULL; command++)
        for (const struct command *each = command->subcommands; each != NULL && each->name != NULL; each++)
            count++;
    cr_assert_lt(count, (size_t)STATS_COMMANDS_MAX);
}

Test(latency, commands_that_ran_long_and_new_stalls_share_a_full_slow_log)
{
    struct client *client = client_open();
    client_says(client, "CONFIG SET slowlog-max-len 8\r\n");
    for (size_t i = 0; i < 30; i++) {
        client_says(client, i < 10 ? "DEL large\r\n" : "DEL small\r\n");
        struct exchange *exchange = STAILQ_FIRST(&client_session(client)->queue.exchanges);
        exchange->began_us -= 50000;
        exchange->laps.run_us = i < 10 ? 40000 : 3;
        desk_applies(i, ":1\r\n");
    }
    cr_assert(strstr(desk_answers("SLOWLOG GET 1\r\n"), "small") != NULL);
    const char *log = desk_answers("SLOWLOG GET -1\r\n");
    for (int i = 0; i < 4; i++)
        cr_assert((log = strstr(log + 1, "run=40000")) != NULL);
}
