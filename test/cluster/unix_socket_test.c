/* Tests of clients that connect by a Unix socket. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/lib/serving.h"

#define WITH_SOCKET(More) STEADY ",\"listen\":{\"unix\":\"node{id}.sock\"" More "}"

static const char *socket_of(const struct cluster *cluster, int id)
{
    static char path[CLUSTER_PATH_MAX];
    char name[24];
    snprintf(name, sizeof name, "node%d.sock", id);
    cluster_path(cluster, name, path);
    return path;
}

static redisContext *connect_to(const struct cluster *cluster, int id)
{
    redisContext *client = redisConnectUnix(socket_of(cluster, id));
    cr_assert_eq(client->err, 0, "%s", client->errstr);
    redisSetTimeout(client, (struct timeval){.tv_sec = PROCESS_WAIT_MS / 1000});
    return client;
}

Test(unix_socket, a_client_of_a_follower_goes_on_through_a_failover_and_an_outage)
{
    struct cluster *cluster = serving_start(3, WITH_SOCKET("") ",\"refuse_without_leader\":true");
    int leader = cluster_settle(cluster), follower = leader % 3 + 1, other = follower % 3 + 1;
    redisContext *client = connect_to(cluster, follower);
    assert_answer(client, "1", "INCR n");
    cluster_kill(cluster, leader);
    cluster_settle(cluster);
    assert_answer(client, "2", "INCR n");
    cluster_kill(cluster, other);
    cluster_expect(cluster, follower, "Refusing clients: no leader");
    redisContext *late = connect_to(cluster, follower);
    assert_answer(late, "PONG", "PING");
    cluster_start_node(cluster, leader, NULL); /* over the socket that it has left */
    cluster_settle(cluster);
    assert_answer(client, "3", "INCR n");
    redisContext *at_restarted = connect_to(cluster, leader);
    assert_answer(at_restarted, "\"3\"", "GET n");
    redisFree(at_restarted);
    redisFree(late);
    redisFree(client);
    cluster_free(cluster);
}

Test(unix_socket, it_may_be_the_only_address_and_needs_the_password_but_no_tls)
{
    static const char SETTINGS[] = WITH_SOCKET(",\"unix_mode\":\"660\"") ",\"requirepass\":\"sesame\"," WITH_TLS("");
    struct cluster *cluster = cluster_new(1, SETTINGS);
    const char *path = socket_of(cluster, 1);
    char expected[2 * CLUSTER_PATH_MAX + 40];
    struct stat file;
    cluster_make_certificates(cluster, NULL);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "Listening for clients at %s", path);
    cr_assert_eq(stat(path, &file), 0);
    cr_assert_eq(file.st_mode & 0777, 0660);
    redisContext *client = connect_to(cluster, 1);
    assert_answer(client, "-NOAUTH Authentication required.", "GET a");
    assert_answer(client, "OK", "AUTH sesame");
    assert_answer(client, "OK", "SET a 1");
    snprintf(expected, sizeof expected, " addr=%s:0 laddr=%s:0 ", path, path);
    cr_assert_not_null(strstr(serving_ask(client, "CLIENT INFO"), expected));
    cr_assert_not_null(strstr(serving_ask(client, "CLIENT INFO"), " flags=U "));
    snprintf(expected, sizeof expected, "[\"unixsocket\", \"%s\", \"unixsocketperm\", \"660\"]", path);
    assert_answer(client, expected, "CONFIG GET unixsocket*");
    redisFree(client);
    cluster_stop(cluster, 1);
    cr_assert_neq(access(path, F_OK), 0, "a node that stops removes its socket");
    cluster_free(cluster);
}

Test(unix_socket, a_node_replaces_neither_a_file_nor_the_socket_of_a_living_process)
{
    struct cluster *cluster = cluster_new(2, STEADY ",\"listen\":{\"unix\":\"node1.sock\"}");
    FILE *file = fopen(socket_of(cluster, 1), "w");
    cr_assert(file != NULL && fclose(file) == 0);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect_error(cluster, 1, "this file exists, and is no socket");
    cr_assert_eq(cluster_await_end(cluster, 1), 1);
    cr_assert_eq(unlink(socket_of(cluster, 1)), 0);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "Listening for clients at");
    cluster_start_node(cluster, 2, NULL);
    cluster_expect_error(cluster, 2, "node1.sock: Address already in use");
    cr_assert_eq(cluster_await_end(cluster, 2), 1);
    redisContext *client = connect_to(cluster, 1);
    assert_answer(client, "PONG", "PING");
    redisFree(client);
    cluster_free(cluster);
}
