/* Tests of what a node says about the members with each value of present_as: cluster_commands.c and roles.c. */
#include <stdio.h>
#include <string.h>

#include "unit/lib/desk.h"

#define DISABLED "-ERR This instance has cluster support disabled"
#define DOWN     "-CLUSTERDOWN The cluster is down"

static struct client *client;
static struct status status; /* that the server reports when it is asked */

/* This is node 1 of three. Node 2 leads, and node 3 is down. */
static void prepare(void)
{
    desk_open_unconnected();
    struct sessions_settings *settings = &desk_sessions()->settings;
    settings->present_as = PRESENT_CLUSTER;
    settings->members.count = 3;
    for (int i = 0; i < 3; i++)
        settings->members.list[i] =
            (struct member){.id = i + 1, .peer = {"p", (uint16_t)(7101 + i)}, .client = {"h", (uint16_t)(6401 + i)}};
    status = (struct status){.view = 1,
                             .open = true,
                             .role = "FOLLOWER",
                             .term = 7,
                             .leader_id = 2,
                             .commit_index = 41,
                             .member_count = 3,
                             .members = {{.id = 1, .connected = true}, {.id = 2, .connected = true}, {.id = 3}}};
    desk_tells(&status);
    client = client_open();
}

TestSuite(cluster_commands, .init = prepare, .fini = desk_close, .timeout = 60);

static void present_as(enum presentation presentation)
{
    desk_sessions()->settings.present_as = presentation;
}

static void change_leader(raft_id id)
{
    status.view++;
    status.leader_id = id;
    status.open = id != NO_ONE;
    desk_tells(&status);
}

static const char *identity(raft_id id)
{
    static char text[IDENTITY_TEXT_BYTES];
    return identity_of(&desk_sessions()->settings, id, text);
}

static void shorten_identity(char *text, raft_id id)
{
    for (char *at; (at = strstr(text, identity(id))) != NULL;) {
        const char *rest = at + IDENTITY_TEXT_BYTES - 1;
        memmove(at + sprintf(at, "ID%d", id), rest, strlen(rest) + 1);
    }
}

/* Returns what the client has heard, in one line and without the sizes of strings. Identities become ID0 to ID3. */
static const char *heard(void)
{
    static char words[8192];
    words[0] = '\0';
    for (const char *line = client_hears(client); *line != '\0'; line = strstr(line, "\r\n") + 2)
        if (*line != '$')
            snprintf(words + strlen(words), sizeof words - strlen(words), "%s%.*s", words[0] != '\0' ? " " : "",
                     (int)strcspn(line, "\r"), line);
    for (raft_id id = 0; id <= 3; id++)
        shorten_identity(words, id);
    return words;
}

static const char *ask(const char *line)
{
    client_says(client, line);
    client_says(client, "\r\n");
    if (strstr(desk_asked(), "STATUS") != NULL)
        desk_tells(&status);
    return heard();
}

static void check(const char *line, const char *answer)
{
    cr_assert_str_eq(ask(line), answer, "%s: %s", line, answer);
}

static void check_part(const char *line, const char *part)
{
    const char *answer = ask(line);
    cr_assert_not_null(strstr(answer, part), "%s: %s lacks %s", line, answer, part);
}

/* ---- The shard ---- */

Test(cluster_commands, slots_names_the_leader_first_and_leaves_out_members_that_are_down)
{
    check("CLUSTER SLOTS", "*1 *4 :0 :16383 *4 h :6402 ID2 *0 *4 h :6401 ID1 *0");
    status.members[2].connected = true; /* the server reports this only when it is asked */
    ask("HELLO 3");
    check("CLUSTER SLOTS", "*1 *5 :0 :16383 *4 h :6402 ID2 %0 *4 h :6401 ID1 %0 *4 h :6403 ID3 %0");
}

Test(cluster_commands, shards_reports_the_health_of_each_member)
{
    check_part("CLUSTER SHARDS", "*1 *4 slots *2 :0 :16383 nodes *3 *14 id ID2 ");
    ask("HELLO 3");
    check("CLUSTER SHARDS", "*1 %2 slots *2 :0 :16383 nodes *3 "
                            "%7 id ID2 port :6402 ip h endpoint h role master replication-offset :41 health online "
                            "%7 id ID1 port :6401 ip h endpoint h role replica replication-offset :41 health online "
                            "%7 id ID3 port :6403 ip h endpoint h role replica replication-offset :41 health fail");
}

Test(cluster_commands, nodes_has_a_line_for_each_member_with_the_term_as_its_epoch)
{
    int end = 0;
    const char *answer = ask("CLUSTER NODES");
    sscanf(answer,
           "ID2 h:6402@7102 master - 0 %*[0-9] 7 connected 0-16383\n"
           "ID1 h:6401@7101 myself,slave ID2 0 %*[0-9] 7 connected\n"
           "ID3 h:6403@7103 slave,fail ID2 0 0 7 disconnected\n%n",
           &end);
    cr_assert_eq((size_t)end, strlen(answer), "%s", answer);
    cr_assert_eq(answer[end - 1], '\n');
}

Test(cluster_commands, replicas_takes_only_the_id_of_the_master)
{
    char line[100];
    snprintf(line, sizeof line, "CLUSTER REPLICAS %s", identity(2));
    check_part(line, "*2 ID1 h:6401@7101 myself,slave ID2 ");
    check_part(line, " connected ID3 h:6403@7103 slave,fail ID2 0 0 7 disconnected");
    change_leader(1);
    check(line, "-ERR The specified node is not a master");
    check("CLUSTER SLAVES x", "-ERR Unknown node x");
}

Test(cluster_commands, questions_wait_through_an_election_and_fail_in_an_outage)
{
    desk_serve_tools();
    change_leader(NO_ONE);
    check("CLUSTER SLOTS", "");
    status.term = 8;
    change_leader(1);
    cr_assert_str_eq(heard(), "*1 *4 :0 :16383 *4 h :6401 ID1 *0 *4 h :6402 ID2 *0");
    check_part("CLUSTER INFO", "cluster_state:ok cluster_slots_assigned:16384 cluster_slots_ok:16384 ");
    check_part("CLUSTER INFO", " cluster_known_nodes:3 cluster_size:1 cluster_current_epoch:8 cluster_my_epoch:8 ");
    change_leader(NO_ONE);
    desk_pass(DESK_OUTAGE_US);
    check("CLUSTER SLOTS", DOWN);
    check("CLUSTER SHARDS", DOWN);
    check("CLUSTER NODES", DOWN);
    check_part("CLUSTER INFO", "cluster_state:fail cluster_slots_assigned:16384 cluster_slots_ok:0 ");
    check("CLUSTER MYID", "ID1");
}

/* ---- Other commands ---- */

Test(cluster_commands, keyslot_gives_the_slots_of_redis)
{
    check("CLUSTER KEYSLOT 123456789", ":12739"); /* 0x31c3, the check value of the CRC */
    check("CLUSTER KEYSLOT \"\"", ":0");
    check("CLUSTER KEYSLOT foo", ":12182");
    check("CLUSTER KEYSLOT a{foo}{bar}", ":12182");
    check("CLUSTER KEYSLOT }{foo}}", ":12182");
    check("CLUSTER KEYSLOT foo{}{bar}", ":8363");
    check("CLUSTER KEYSLOT foo{{bar}}", ":4015");
    check("CLUSTER KEYSLOT {bar", ":4015");
}

Test(cluster_commands, the_node_says_that_it_is_a_part_of_a_cluster)
{
    check_part("HELLO", " mode cluster role replica ");
    check_part("INFO server", " redis_mode:cluster ");
    check_part("INFO cluster", " cluster_enabled:1");
    check("CONFIG GET cluster-enabled", "*2 cluster-enabled yes");
    check("CLUSTER MYSHARDID", "ID0");
    check_part("CLUSTER HELP", " +KEYSLOT ");
    check("READONLY\r\nREADWRITE\r\nASKING", "+OK +OK +OK");
}

Test(cluster_commands, other_presentations_have_no_cluster)
{
    static const char *const LINES[] = {
        "CLUSTER SLOTS",     "CLUSTER SHARDS",    "CLUSTER NODES",      "CLUSTER INFO", "CLUSTER MYID",
        "CLUSTER MYSHARDID", "CLUSTER KEYSLOT a", "CLUSTER REPLICAS a", "CLUSTER HELP", "ASKING"};
    for (enum presentation each = PRESENT_STANDALONE; each <= PRESENT_REPLICAS; each++) {
        present_as(each);
        for (size_t i = 0; i < sizeof LINES / sizeof *LINES; i++)
            check(LINES[i], DISABLED);
        check("READONLY", each == PRESENT_REPLICAS ? "+OK" : DISABLED);
        check("READWRITE", each == PRESENT_REPLICAS ? "+OK" : DISABLED);
        check_part("HELLO", each == PRESENT_REPLICAS ? " standalone role replica " : " standalone role master ");
        check_part("INFO cluster", " cluster_enabled:0");
    }
}

/* ---- Roles ---- */

Test(cluster_commands, a_follower_is_a_replica_of_the_leader)
{
    present_as(PRESENT_REPLICAS);
    check("ROLE", "*5 slave h :6402 connected :41");
    check_part("INFO replication", " role:slave master_host:h master_port:6402 master_link_status:up ");
    check_part("INFO replication", " connected_slaves:0 master_failover_state");
}

Test(cluster_commands, the_leader_is_a_master_with_the_replicas_that_answer)
{
    present_as(PRESENT_REPLICAS);
    status.members[1].match_index = 39;
    change_leader(1);
    check("ROLE", "*3 master :41 *1 *3 h 6402 39");
    check_part("HELLO", " role master ");
    check_part("INFO replication",
               " role:master connected_slaves:1 slave0:ip=h,port=6402,state=online,offset=39,lag=0 master_failover");
}

Test(cluster_commands, a_node_without_a_leader_is_a_replica_without_a_master)
{
    present_as(PRESENT_REPLICAS);
    change_leader(1);
    status.open = false; /* it hands over */
    desk_tells(&status);
    check("ROLE", "*5 slave  :0 connect :41");
    check_part("HELLO", " role replica ");
    check_part("INFO replication", " master_link_status:down master_link_down_since_seconds:0 ");
}

Test(cluster_commands, the_first_connected_member_stands_in_for_a_leader_that_serves_no_clients)
{
    desk_sessions()->settings.members.list[1].client.port = 0;
    check("ROLE", "*3 master :41 *0");
    check("CLUSTER SLOTS", "*1 *3 :0 :16383 *4 h :6401 ID1 *0");
    desk_sessions()->settings.id = 3;
    check("ROLE", "*5 slave h :6401 connected :41");
    check("SENTINEL GET-MASTER-ADDR-BY-NAME test", "*2 h 6401");
    check_part("SENTINEL REPLICAS test", "*1 *42 name h:6403 ");
}
