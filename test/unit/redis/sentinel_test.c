#include <stdio.h>
#include <string.h>

#include "redis/commands/local_commands.h"
#include "unit/lib/desk.h"

static struct client *client;

/* There are three members. Each serves clients. */
static void prepare(void)
{
    desk_open_unconnected();
    struct sessions_settings *settings = &desk_sessions()->settings;
    settings->members.count = 3;
    for (int i = 0; i < 3; i++)
        settings->members.list[i] = (struct member){.id = i + 1, .client = {"10.0.0.1", (uint16_t)(6401 + i)}};
    settings->client_timeout_us = INT64_C(5000) * 1000;
    client = client_open();
}

TestSuite(sentinel, .init = prepare, .fini = desk_close, .timeout = 60);

static struct status led_by(raft_id leader_id)
{
    return (struct status){.view = 1 + (uint64_t)leader_id,
                           .open = leader_id != NO_ONE,
                           .role = "FOLLOWER",
                           .term = 7,
                           .leader_id = leader_id,
                           .commit_index = 41,
                           .member_count = 3,
                           .members = {{.id = 1}, {.id = 2, .connected = true}, {.id = 3}}};
}

static void tell(raft_id leader_id)
{
    struct status status = led_by(leader_id);
    desk_tells(&status);
}

static void check(const char *line, const char *answer)
{
    client_says(client, line);
    cr_assert_str_eq(client_hears(client), answer, "%s", line);
}

/* Returns the words of an answer without their sizes: "%20 name test ip ...". */
static const char *words_of(const char *answer)
{
    static char words[8192];
    size_t size = 0;
    while (*answer && size + 1 < sizeof words) {
        size_t length = strcspn(answer, "\r");
        if (*answer != '$') {
            if (size > 0)
                words[size++] = ' ';
            memcpy(words + size, answer, length);
            size += length;
        }
        answer += length + 2;
    }
    words[size] = '\0';
    return words;
}

static const char *identity(raft_id id)
{
    static char texts[4][IDENTITY_TEXT_BYTES];
    return identity_of(&desk_sessions()->settings, id, texts[id % 4]);
}

/* ---- Members ---- */

Test(sentinel, each_member_has_an_identity_of_forty_digits)
{
    cr_assert_eq(strlen(identity(1)), 40);
    cr_assert_eq(strspn(identity(1), "0123456789abcdef"), 40);
    cr_assert_str_neq(identity(1), identity(2));
    client_says(client, "SENTINEL MYID\r\n");
    cr_assert_str_eq(words_of(client_hears(client)), identity(1));
}

/* ---- The master ---- */

Test(sentinel, the_master_is_where_the_leader_serves_clients)
{
    tell(2);
    check("SENTINEL GET-MASTER-ADDR-BY-NAME test\r\n", "*2\r\n$8\r\n10.0.0.1\r\n$4\r\n6402\r\n");
    tell(1);
    check("sentinel get-master-addr-by-name test\r\n", "*2\r\n$8\r\n10.0.0.1\r\n$4\r\n6401\r\n");
}

Test(sentinel, a_leader_that_serves_no_clients_is_reached_through_this_node)
{
    desk_sessions()->settings.members.list[1].client = (struct address){.port = 0};
    tell(2);
    check("SENTINEL GET-MASTER-ADDR-BY-NAME test\r\n", "*2\r\n$9\r\n127.0.0.1\r\n$4\r\n6401\r\n");
}

Test(sentinel, questions_about_the_master_are_held_until_there_is_a_leader)
{
    check("SENTINEL GET-MASTER-ADDR-BY-NAME test\r\n", "");
    tell(NO_ONE);
    cr_assert_str_eq(client_hears(client), "");
    tell(2);
    cr_assert_str_eq(client_hears(client), "*2\r\n$8\r\n10.0.0.1\r\n$4\r\n6402\r\n");
}

Test(sentinel, questions_about_the_master_time_out_without_a_leader)
{
    desk_serve_tools();
    client_says(client, "SENTINEL MASTERS\r\n");
    desk_pass(5001 * 1000);
    cr_assert_eq(strncmp(client_hears(client), "-CLUSTERDOWN ", 13), 0);
}

Test(sentinel, there_is_no_master_with_another_name)
{
    check("SENTINEL GET-MASTER-ADDR-BY-NAME other\r\n", "*-1\r\n");
    check("SENTINEL MASTER other\r\n", "-ERR No such master with that name\r\n");
    check("SENTINEL REPLICAS tes\r\n", "-ERR No such master with that name\r\n");
    check("SENTINEL SLAVES other\r\n", "-ERR No such master with that name\r\n");
    check("SENTINEL SENTINELS TEST\r\n", "-ERR No such master with that name\r\n");
    check("SENTINEL CKQUORUM other\r\n", "-ERR No such master with that name\r\n");
    client_says(client, "HELLO 3\r\n");
    client_hears(client);
    check("SENTINEL GET-MASTER-ADDR-BY-NAME other\r\n", "_\r\n");
}

#define MASTER_FACTS                                                                                                   \
    "name test ip 10.0.0.1 port 6402 runid %s flags master link-pending-commands 0 link-refcount 1 last-ping-sent 0 "  \
    "last-ok-ping-reply 0 last-ping-reply 0 down-after-milliseconds 5000 info-refresh 0 role-reported master "         \
    "role-reported-time 0 config-epoch 7 num-slaves 2 num-other-sentinels 2 quorum 2 failover-timeout 180000 "         \
    "parallel-syncs 1"

Test(sentinel, the_master_has_the_facts_of_redis_sentinel_in_their_order)
{
    char wanted[1024];
    tell(2);
    client_says(client, "SENTINEL MASTER test\r\n");
    snprintf(wanted, sizeof wanted, "*40 " MASTER_FACTS, identity(2));
    cr_assert_str_eq(words_of(client_hears(client)), wanted);
    client_says(client, "HELLO 3\r\n");
    client_hears(client);
    client_says(client, "SENTINEL MASTERS\r\n");
    snprintf(wanted, sizeof wanted, "*1 %%20 " MASTER_FACTS, identity(2));
    cr_assert_str_eq(words_of(client_hears(client)), wanted);
}

/* ---- Replicas and sentinels ---- */

Test(sentinel, the_other_members_are_replicas_and_down_if_not_connected)
{
    char wanted[2048];
    tell(2);
    client_says(client, "HELLO 3\r\nSENTINEL REPLICAS test\r\n");
    client_hears(client);
    tell(2);
    const char *facts = "runid %s flags %s link-pending-commands 0 link-refcount 1 last-ping-sent 0 "
                        "last-ok-ping-reply 0 last-ping-reply 0 %sdown-after-milliseconds 5000 info-refresh 0 "
                        "role-reported slave role-reported-time 0 master-link-down-time 0 master-link-status %s "
                        "master-host 10.0.0.1 master-port 6402 slave-priority 100 slave-repl-offset 41 "
                        "replica-announced 1";
    int size = snprintf(wanted, sizeof wanted, "*2 %%21 name 10.0.0.1:6401 ip 10.0.0.1 port 6401 ");
    size += snprintf(wanted + size, sizeof wanted - (size_t)size, facts, identity(1), "slave", "", "ok");
    size += snprintf(wanted + size, sizeof wanted - (size_t)size, " %%22 name 10.0.0.1:6403 ip 10.0.0.1 port 6403 ");
    snprintf(wanted + size, sizeof wanted - (size_t)size, facts, identity(3), "s_down,slave,disconnected",
             "s-down-time 0 ", "err");
    cr_assert_str_eq(words_of(client_hears(client)), wanted);
}

Test(sentinel, the_other_members_that_serve_clients_are_sentinels)
{
    char wanted[1024];
    desk_sessions()->settings.members.list[2].client = (struct address){.port = 0};
    client_says(client, "SENTINEL SENTINELS test\r\n");
    cr_assert_str_eq(desk_asked(), "STATUS");
    tell(NO_ONE);
    snprintf(
        wanted, sizeof wanted,
        "*1 *28 name %s ip 10.0.0.1 port 6402 runid %s flags sentinel link-pending-commands 0 link-refcount 1 "
        "last-ping-sent 0 last-ok-ping-reply 0 last-ping-reply 0 down-after-milliseconds 5000 last-hello-message 0 "
        "voted-leader ? voted-leader-epoch 0",
        identity(2), identity(2));
    cr_assert_str_eq(words_of(client_hears(client)), wanted);
}

/* ---- CKQUORUM ---- */

static void count_answering(size_t question, raft_index others)
{
    check("SENTINEL CKQUORUM test\r\n", "");
    cr_assert_str_eq(desk_asked(), "COUNT 0");
    desk_reply(question, OUTCOME_COUNTED, others, "");
}

Test(sentinel, a_majority_that_answers_the_leader_is_a_quorum)
{
    tell(2);
    count_answering(0, 1);
    cr_assert_str_eq(client_hears(client),
                     "+OK 2 usable Sentinels. Quorum and failover authorization can be reached\r\n");
    count_answering(1, 0);
    cr_assert_eq(strncmp(client_hears(client), "-NOQUORUM 1 usable Sentinels. ", 30), 0);
}

Test(sentinel, a_leader_that_does_not_answer_has_no_quorum)
{
    tell(2);
    client_says(client, "SENTINEL CKQUORUM test\r\n");
    desk_pass(5001 * 1000);
    cr_assert_eq(strncmp(client_hears(client), "-NOQUORUM 1 usable Sentinels. ", 30), 0);
}

/* ---- An outage ---- */

Test(sentinel, an_outage_has_no_master_so_that_clients_ask_another_sentinel)
{
    desk_serve_tools();
    client_says(client, "SENTINEL MASTERS\r\n");
    desk_pass(DESK_OUTAGE_US);
    client = client_open();
    check("SENTINEL MASTERS\r\n", "*0\r\n");
    check("SENTINEL GET-MASTER-ADDR-BY-NAME test\r\n", "*-1\r\n");
    check("SENTINEL MASTER test\r\n", "-MASTERDOWN no leader answers this node\r\n");
    cr_assert_eq(strncmp((client_says(client, "SENTINEL CKQUORUM test\r\n"), client_hears(client)),
                         "-NOQUORUM 1 usable Sentinels. ", 30),
                 0);
    client_says(client, "SENTINEL REPLICAS test\r\n");
    tell(NO_ONE);
    cr_assert_str_eq(client_hears(client), "*0\r\n");
    client_says(client, "SENTINEL SENTINELS test\r\n");
    tell(NO_ONE);
    cr_assert_eq(strncmp(client_hears(client), "*2\r\n", 4), 0, "the others may know more");
}

/* ---- The Sentinel's own address ---- */

/* Members 1 and 3 have such an address. */
static void go_to_sentinel(void)
{
    struct sessions_settings *settings = &desk_sessions()->settings;
    settings->sentinel = settings->members.list[0].sentinel = (struct address){"10.0.0.1", 26401};
    settings->members.list[2].sentinel = (struct address){"10.0.0.3", 26403};
    client = client_open();
    sessions_calls(desk_sessions()).mark_sentinel(client_session(client));
}

static const char *ask_led_by(raft_id leader_id, const char *line)
{
    client_says(client, line);
    tell(leader_id);
    return words_of(client_hears(client));
}

#define assert_has(Text, Part) cr_assert_not_null(strstr(Text, Part), "%s", Text)

Test(sentinel, its_own_address_says_that_it_is_a_sentinel_and_nothing_else)
{
    go_to_sentinel();
    check("ROLE\r\n", "*2\r\n$8\r\nsentinel\r\n*1\r\n$4\r\ntest\r\n");
    const char *info = ask_led_by(2, "INFO everything\r\n");
    assert_has(info, " redis_mode:sentinel ");
    assert_has(info, " tcp_port:26401 ");
    cr_assert_str_eq(strchr(strchr(info, '#') + 1, '#'),
                     "# Sentinel sentinel_masters:1 sentinel_tilt:0 sentinel_tilt_since_seconds:-1 "
                     "sentinel_running_scripts:0 sentinel_scripts_queue_length:0 sentinel_simulate_failure_flags:0 "
                     "master0:name=test,status=ok,address=10.0.0.1:6402,slaves=2,sentinels=2 ");
    cr_assert_str_eq(ask_led_by(2, "INFO replication\r\n"), "");
    const char *hello = ask_led_by(2, "HELLO 3\r\n");
    cr_assert_eq(strncmp(hello, "%6 ", 3), 0);
    assert_has(hello, " mode sentinel modules *0");
}

Test(sentinel, the_port_for_clients_is_no_sentinel_in_info)
{
    cr_assert_str_eq(ask_led_by(2, "INFO sentinel\r\n"), "");
}

Test(sentinel, its_own_address_names_those_of_the_others_and_the_master_for_clients)
{
    go_to_sentinel();
    const char *others = ask_led_by(2, "SENTINEL SENTINELS test\r\n");
    cr_assert_eq(strncmp(others, "*1 ", 3), 0);
    assert_has(others, " ip 10.0.0.3 port 26403 ");
    const char *master = ask_led_by(2, "SENTINEL MASTER test\r\n");
    assert_has(master, " ip 10.0.0.1 port 6402 ");
    assert_has(master, " num-slaves 2 num-other-sentinels 1 ");
}

Test(sentinel, its_own_address_has_no_command_for_data)
{
    go_to_sentinel();
    tell(2);
    size_t known = 0;
    for (const struct command *each = COMMANDS; each->name != NULL; each++) {
        char line[100];
        snprintf(line, sizeof line, "COMMAND INFO %s\r\n", each->name);
        if (strcmp(ask_led_by(2, line), "*1") != 0) {
            cr_assert(each->op == 0 && each->first_key == 0, "%s", each->name);
            known++;
            continue;
        }
        snprintf(line, sizeof line, "%s a\r\n", each->name);
        const char *answer = ask_led_by(2, line);
        assert_has(answer, " unknown command ");
    }
    cr_assert_eq(known, 14);
    check("COMMAND COUNT\r\n", ":14\r\n");
    check("COMMAND DOCS get\r\n", "*0\r\n");
    cr_assert_str_eq(desk_asked(), "");
}

Test(sentinel, its_own_address_neither_reaches_the_other_clients_nor_hears_of_their_keys)
{
    struct client *other = client; /* its id is 1, and that at the Sentinel is 2 */
    go_to_sentinel();
    tell(2);
    client_says(other, "CLIENT TRACKING ON BCAST REDIRECT 2\r\nWAIT 1 0\r\n");
    cr_assert_str_eq(client_hears(other), "-ERR The client ID you want redirect to does not exist\r\n");
    check("CLIENT KILL TYPE normal\r\nCLIENT UNBLOCK 1\r\nCLIENT LIST ID 1\r\n", ":0\r\n:0\r\n$0\r\n\r\n");
    const char *list = ask_led_by(2, "CLIENT LIST\r\n");
    cr_assert(strncmp(list, "id=2 ", 5) == 0 && strstr(list, "\nid=") == NULL, "%s", list);
    check("CLIENT TRACKING sideways\r\n", "-ERR syntax error\r\n");
}

Test(sentinel, its_own_address_stays_open_and_answers_at_once_in_an_outage)
{
    go_to_sentinel();
    desk_pass(DESK_OUTAGE_US);
    desk_pass(2 * DESK_OUTAGE_US);
    cr_assert_not(client_is_closing(client));
    check("CLIENT TRACKING ON OPTIN\r\nPING\r\n", "+OK\r\n+PONG\r\n");
    const char *info = ask_led_by(NO_ONE, "INFO\r\n");
    assert_has(info, "master0:name=test,status=odown,");
    check("PSUBSCRIBE *\r\n", "*3\r\n$10\r\npsubscribe\r\n$1\r\n*\r\n:1\r\n");
    tell(2);
    tell(3);
    const char *news = words_of(client_hears(client));
    assert_has(news, "pmessage * +switch-master test 10.0.0.1 6402 10.0.0.1 6403");
}
