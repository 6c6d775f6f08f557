#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "redis/users/acl_log.h"
#include "unit/lib/beside_redis.h"

TestSuite(config_commands, .init = desk_open, .fini = desk_close, .timeout = 60);

static void check(const char *lines, const char *answer)
{
    cr_assert_str_eq(desk_answers(lines), answer, "%s", lines);
}

/* ---- GET ---- */

Test(config_commands, config_get_reports_settings)
{
    desk_status(2, false); /* so the node answers from what it knows */
    desk_sessions()->settings.memory_bytes_max = 1048576;
    desk_sessions()->settings.connections_max = 77;
    check("CONFIG GET save\r\nCONFIG GET appendonly\r\n",
          "*2\r\n$4\r\nsave\r\n$0\r\n\r\n*2\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n");
    check("CONFIG GET maxmemory\r\n", "*2\r\n$9\r\nmaxmemory\r\n$7\r\n1048576\r\n");
    check("CONFIG GET maxclients\r\n", "*2\r\n$10\r\nmaxclients\r\n$2\r\n77\r\n");
    check("CONFIG GET databases timeout\r\n", "*4\r\n$9\r\ndatabases\r\n$2\r\n16\r\n$7\r\ntimeout\r\n$1\r\n0\r\n");
    check("CONFIG GET port\r\nCONFIG GET bind\r\n",
          "*2\r\n$4\r\nport\r\n$4\r\n6401\r\n*2\r\n$4\r\nbind\r\n$9\r\n127.0.0.1\r\n");
    check("CONFIG GET proto-max-bulk-len\r\n", "*2\r\n$18\r\nproto-max-bulk-len\r\n$4\r\n4096\r\n");
    check("CONFIG GET enable-debug-command\r\n", "*2\r\n$20\r\nenable-debug-command\r\n$2\r\nno\r\n");
}

Test(config_commands, patterns_match_in_any_case_and_each_setting_is_reported_once)
{
    desk_status(2, false);
    check("CONFIG GET MAXMEMOR? maxmemory-P*\r\n",
          "*4\r\n$9\r\nmaxmemory\r\n$1\r\n0\r\n$16\r\nmaxmemory-policy\r\n$10\r\nnoeviction\r\n");
    check("CONFIG GET save s?ve sav*\r\n", "*2\r\n$4\r\nsave\r\n$0\r\n\r\n");
    check("CONFIG GET nosuch\r\n", "*0\r\n");
    const char *all = strstr(desk_answers("HELLO 3\r\nCONFIG GET *\r\n"), "*0\r\n") + 4;
    cr_assert_eq(strncmp(all, "%183\r\n", 6), 0, "%.6s", all);
}

/* ---- SET ---- */

Test(config_commands, a_setting_can_be_set_to_the_value_that_it_has)
{
    check("CONFIG SET save \"\" appendonly yes\r\n", "+OK\r\n");
    check("CONFIG SET save \"900 1\"\r\n",
          "-ERR CONFIG SET failed (possibly related to argument 'save') - can't set immutable config\r\n");
    check("CONFIG SET PORT 1\r\n",
          "-ERR CONFIG SET failed (possibly related to argument 'port') - can't set immutable config\r\n");
}

Test(config_commands, the_log_level_can_be_changed)
{
    struct log *log = desk_sessions()->log;
    check("CONFIG GET loglevel\r\n", "*2\r\n$8\r\nloglevel\r\n$5\r\ndebug\r\n");
    check("CONFIG SET loglevel warn\r\nCONFIG GET loglevel\r\n", "+OK\r\n*2\r\n$8\r\nloglevel\r\n$4\r\nwarn\r\n");
    cr_assert_eq(log_level(log), LOG_WARN);
    check("CONFIG SET loglevel NOTICE\r\n", "+OK\r\n");
    cr_assert_eq(log_level(log), LOG_INFO);
    check(
        "CONFIG SET loglevel loud\r\n",
        "-ERR CONFIG SET failed (possibly related to argument 'loglevel') - argument(s) must be one of the following: "
        "debug, verbose, notice, warning, nothing\r\n");
}

Test(config_commands, the_client_timeout_can_be_changed)
{
    check("CONFIG SET client-timeout-ms 1500\r\nCONFIG GET client-timeout-ms\r\n",
          "+OK\r\n*2\r\n$17\r\nclient-timeout-ms\r\n$4\r\n1500\r\n");
    cr_assert_eq(desk_sessions()->settings.client_timeout_us, 1500000);
    check("CONFIG SET client-timeout-ms 0\r\n",
          "-ERR CONFIG SET failed (possibly related to argument 'client-timeout-ms') "
          "- argument must be between 1 and 3600000 inclusive\r\n");
    check("CONFIG SET client-timeout-ms x\r\n",
          "-ERR CONFIG SET failed (possibly related to argument 'client-timeout-ms') "
          "- argument couldn't be parsed into an integer\r\n");
}

Test(config_commands, the_time_limit_of_lua_has_two_names_and_never_shortens_the_timeout)
{
    desk_sessions()->settings.script_timeouts = SCRIPT_TIMEOUTS_ALL(5000000);
    check("CONFIG SET lua-time-limit 10\r\nCONFIG GET busy*\r\n",
          "+OK\r\n*2\r\n$20\r\nbusy-reply-threshold\r\n$2\r\n10\r\n");
    cr_assert_eq(desk_sessions()->settings.script_timeouts.idle_us, 5000000);
    check("CONFIG SET busy-reply-threshold 5001\r\nCONFIG GET lua-t*\r\n",
          "+OK\r\n*2\r\n$14\r\nlua-time-limit\r\n$4\r\n5001\r\n");
    cr_assert_eq(desk_count_lines("less time than lua-time-limit"), 1);
}

Test(config_commands, the_acl_log_keeps_as_many_refusals_as_its_setting_says)
{
    check("CONFIG SET acllog-max-len 200\r\nCONFIG GET acl*\r\n",
          "+OK\r\n*2\r\n$14\r\nacllog-max-len\r\n$3\r\n200\r\n");
    struct client *client = client_open();
    for (uint8_t i = 0; i < 210; i++)
        acl_log_add(client_session(client), (struct acl_verdict){ACL_DENIED_KEY, {&i, 1}}, text_from("u"));
    cr_assert_eq(atoi(desk_answers("ACL LOG 999\r\n") + 1), 200);
    check("CONFIG SET acllog-max-len 0\r\nACL LOG\r\n", "+OK\r\n*0\r\n");
    client_close(client);
}

Test(config_commands, a_wrong_maxmemory_or_policy_is_refused_with_what_would_be_right)
{
    static const char *const SIZES[] = {"-1", "1x", "1.5gb", "\"\"", "\"1\\x002\"", "99999999999999999999gb"};
    for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++) {
        char line[80];
        snprintf(line, sizeof line, "CONFIG SET maxmemory %s\r\n", SIZES[i]);
        check(
            line,
            "-ERR CONFIG SET failed (possibly related to argument 'maxmemory') - argument must be a memory value\r\n");
    }
    const char *answer = desk_answers("CONFIG SET maxmemory-policy lru\r\n");
    for (size_t i = 0; i < POLICY_COUNT; i++)
        cr_assert_not_null(strstr(answer, POLICY_NAMES[i]), "%s", answer);
}

Test(config_commands, config_set_changes_all_settings_or_none)
{
    cr_assert_eq(desk_answers("CONFIG SET client-timeout-ms 1500 port 1\r\n")[0], '-');
    cr_assert_eq(desk_sessions()->settings.client_timeout_us, DESK_TIMEOUT_US);
}

Test(config_commands, mistakes_are_answered_as_in_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    real_redis_start(&redis);
    assert_same_as_redis(&redis, "CONFIG GET nosuch\r\nCONFIG GET\r\nCONFIG SET nosuch 1\r\nCONFIG SET save\r\n"
                                 "CONFIG SET timeout 0 timeout 0\r\nCONFIG SET timeout 0 nosuch\r\n"
                                 "CONFIG SET appendonly yes nosuch 1\r\nCONFIG REWRITE\r\nCONFIG RESETSTAT\r\n"
                                 "HELLO 3\r\nCONFIG GET save\r\n");
    static const char *const WRONG[] = {"acllog-max-len -1",
                                        "acllog-max-len 1k",
                                        "appendfsync x",
                                        "appendonly 1",
                                        "busy-reply-threshold x",
                                        "lua-time-limit -1",
                                        "maxclients 0",
                                        "maxclients x",
                                        "port 65536",
                                        "proto-max-bulk-len 1kb",
                                        "proto-max-bulk-len x",
                                        "save x",
                                        "save \"0 1\"",
                                        "save \"1 0 3\"",
                                        "slowlog-max-len -1",
                                        "timeout -1",
                                        "timeout x",
                                        "tracking-table-max-keys -1",
                                        "databases 17"};
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++) {
        char line[80];
        snprintf(line, sizeof line, "CONFIG SET %s\r\n", WRONG[i]);
        assert_same_as_redis(&redis, line);
    }
    real_redis_stop(&redis);
}

/* ---- RESETSTAT ---- */

Test(config_commands, resetstat_resets_the_count_of_commands)
{
    desk_answers("PING\r\nPING\r\n");
    cr_assert_eq(desk_sessions()->commands, 2);
    check("CONFIG RESETSTAT\r\n", "+OK\r\n");
    cr_assert_eq(desk_sessions()->commands, 0);
}
