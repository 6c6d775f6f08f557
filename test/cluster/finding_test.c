/* Tests of present_as and refuse_without_leader with real nodes and redis-cli. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/lib/serving.h"
#include "sockets.h"

TestSuite(finding, .timeout = 300);

static bool is_refused(int port)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in at = loopback((uint16_t)port);
    bool refused = connect(fd, (struct sockaddr *)&at, sizeof at) != 0 && errno == ECONNREFUSED;
    close(fd);
    return refused;
}

/* Waits for the port itself, because the line in the log comes a moment before the change. */
static void await_port(int port, bool refused)
{
    for (int waited_ms = 0; is_refused(port) != refused; waited_ms++) {
        cr_assert_lt(waited_ms, PROCESS_WAIT_MS, "port %d has not changed", port);
        poll(NULL, 0, 1);
    }
}

static void check_line(int fd, const char *request, const char *answer)
{
    char got[100] = "";
    plain_write(fd, request, strlen(request));
    plain_read(fd, got, strlen(answer));
    cr_assert_str_eq(got, answer);
}

Test(finding, a_node_refuses_clients_but_not_operators_until_it_has_a_leader)
{
    struct cluster *cluster = serving_new(2, STEADY);
    char settings[300];
    int holder, operator_port = port_hold(&holder), port = cluster_node(cluster, 1)->client_port;
    snprintf(settings, sizeof settings,
             STEADY ",\"refuse_without_leader\":true,\"listen\":{\"operator\":\"127.0.0.1:%d\"}", operator_port);
    cluster_write_config_of(cluster, 1, settings);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "Refusing clients: no leader has answered this node yet");
    await_port(port, true);
    int owner = plain_connect((uint16_t)operator_port);
    check_line(owner, "ECHO a\r\n", "$1\r\na\r\n");

    cluster_start_node(cluster, 2, NULL);
    cluster_settle(cluster);
    await_port(port, false);
    int client = plain_connect((uint16_t)port);
    check_line(client, "PING\r\n", "+PONG\r\n");

    cluster_pause(cluster, 2);
    await_close(client);
    cr_assert(is_refused(port), "the client could come straight back");
    cluster_expect(cluster, 1, "Refusing clients: no leader answers this node");
    check_line(owner, "PING\r\n", "-MASTERDOWN no leader answers this node, so 'ping' fails\r\n");

    cluster_resume(cluster, 2);
    cluster_expect(cluster, 1, "Accepting clients");
    await_port(port, false);
    assert_answer_of(cluster, 1, "nil", "GET a");
    close(client);
    close(owner);
    close(holder);
    cluster_free(cluster);
}

Test(finding, redis_cli_finds_a_sound_cluster_and_any_node_takes_any_keys)
{
    struct cluster *cluster = serving_start(3, STEADY ",\"present_as\":\"cluster\"");
    int leader = cluster_settle(cluster), follower = leader % 3 + 1;
    char address[32], expected[100];
    for (int id = 1; id <= 3; id++) { /* each node has a route to the leader afterwards */
        assert_answer_of(cluster, id, "OK", "MSET a 1 b 2");
        cr_assert_not_null(strstr(serving_ask_node(cluster, id, "ROLE"), id == leader ? "[\"master\"" : "[\"slave\""));
    }
    snprintf(address, sizeof address, "127.0.0.1:%d", cluster_node(cluster, follower)->client_port);
    process_run((const char *[]){"redis-cli", "--cluster", "check", address, NULL});

    uint64_t term = cluster->leader_term; /* the kill may already read of the next leader */
    cluster_kill(cluster, leader);
    leader = cluster_later_leader(cluster, term);
    assert_answer_of(cluster, leader, "[\"1\", \"2\"]", "MGET a b");
    snprintf(expected, sizeof expected, "[[0, 16383, [\"127.0.0.1\", %d, ", cluster_node(cluster, leader)->client_port);
    cr_assert_not_null(strstr(serving_ask_node(cluster, leader, "CLUSTER SLOTS"), expected));
    cr_assert_not_null(strstr(serving_ask_node(cluster, leader, "CLUSTER NODES"), " slave,fail "));
    cluster_free(cluster);
}
