/* Tests the admin port of real nodes, and the files in conf/ for HAProxy and Prometheus with these programs. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "admin/http.h"
#include "cluster/lib/bad_machine.h"
#include "cluster/lib/serving.h"
#include "sockets.h"

#define TOOLS ".build/tools/" /* see unpack-tools */

TestSuite(http, .timeout = 180);

static char answer[256 * 1024]; /* the last one, with its headers */

static struct cluster *new_nodes(int count, const char *settings)
{
    struct cluster *cluster = serving_new(count, settings);
    for (int i = 0; i < count; i++)
        cluster->nodes[i].admin_port = port_hold(&cluster->nodes[i].admin_port_holder);
    cluster_write_configs(cluster, settings);
    return cluster;
}

/* Starts all nodes, and returns the leader. */
static int start_nodes(struct cluster *cluster)
{
    for (int id = 1; id <= cluster->count; id++)
        cluster_start_node(cluster, id, NULL);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    cluster_await_birth(cluster);
    return cluster_settle(cluster);
}

/* Sends text over a new connection, and returns its socket. The node may close it before it has read all. */
static int send_text(struct cluster *cluster, int id, const char *text)
{
    int fd = plain_connect((uint16_t)cluster_node(cluster, id)->admin_port);
    (void)send(fd, text, strlen(text), MSG_NOSIGNAL);
    return fd;
}

/* Reads the answer, closes the socket, and returns the HTTP status. */
static int read_answer(int fd)
{
    answer[plain_read(fd, answer, sizeof answer - 1)] = '\0';
    close(fd);
    cr_assert(strncmp(answer, "HTTP/1.1 ", 9) == 0 && strstr(answer, "\r\n\r\n") != NULL, "%.200s", answer);
    return atoi(answer + 9);
}

struct probe {
    int id;
    char request[100];
    int code;
    const char *text;
};

static bool is_answered(struct cluster *cluster, void *context)
{
    const struct probe *probe = context;
    return read_answer(send_text(cluster, probe->id, probe->request)) == probe->code &&
           strstr(answer, probe->text) != NULL;
}

/* Waits until a page has this code with each method, and this text with GET. */
static void await_page(struct cluster *cluster, int id, const char *path, int code, const char *text)
{
    static const char *const METHODS[] = {"HEAD", "OPTIONS", "GET"};
    for (int i = 0; i < 3; i++) {
        bool is_head = i == 0, is_get = i == 2;
        struct probe probe = {.id = id, .code = code, .text = is_get ? text : ""};
        snprintf(probe.request, sizeof probe.request, "%s %s HTTP/1.1\r\nHost: a\r\n\r\n", METHODS[i], path);
        cluster_wait(cluster, probe.request, is_answered, &probe);
        size_t size = strlen(strstr(answer, "\r\n\r\n") + 4);
        size_t promised = strtoul(strstr(answer, "Content-Length:") + 15, NULL, 10);
        cr_assert_eq(size > 0, is_get, "%s", probe.request);
        cr_assert(is_head ? promised > 0 : promised == size, "%s", probe.request);
    }
}

/* Runs shell commands that must all succeed. $1 is the cluster's folder. */
__attribute__((format(printf, 2, 3))) static void shell(const struct cluster *cluster, const char *format, ...)
{
    char script[1000];
    va_list values;
    va_start(values, format);
    vsnprintf(script, sizeof script, format, values);
    va_end(values);
    struct process sh = {0};
    process_start(&sh, "sh",
                  (const char *[]){"sh", "-c", "exec sh -exc \"$0\" sh \"$1\" >&2", script, cluster->folder, NULL},
                  NULL);
    int status = process_await_end(&sh);
    cr_assert_eq(status, 0, "%s", sh.printed[1].text);
    process_fini(&sh);
}

/* ---- Pages ---- */

static void await_cluster(struct cluster *cluster, int id, const char *query, const char *text)
{
    struct probe probe = {.id = id, .code = 200, .text = text};
    snprintf(probe.request, sizeof probe.request, "GET /cluster%s HTTP/1.1\r\n\r\n", query);
    cluster_wait(cluster, text, is_answered, &probe);
}

Test(http, a_follower_gathers_the_figures_and_the_elections_of_all_members)
{
    struct cluster *cluster = new_nodes(3, STEADY);
    int leader = start_nodes(cluster), home = leader % 3 + 1;
    char text[64];
    await_page(cluster, home, "/", 200, "default-src 'none'");
    await_cluster(cluster, home, "", "\"failures\":{},\"role\":\"LEADER\",\"leads\":true");
    snprintf(text, sizeof text, "{\"id\":%d,\"state\":\"ok\",\"lag\":0,\"round_trip_us\":", home);
    await_cluster(cluster, home, "", text);
    await_cluster(cluster, home, "?term=99999999999999999999", "No leader of that term is on record");
    cluster_kill(cluster, leader);
    snprintf(text, sizeof text, "{\"id\":%d,\"answers\":false", leader);
    await_cluster(cluster, home, "", text);
    snprintf(text, sizeof text, "\"why\":\"Node %d was replaced", leader);
    await_cluster(cluster, home, "?term=x", text);
    cluster_stop(cluster, home);
    cluster_free(cluster);
}

Test(http, the_memory_is_exact_before_any_entry_follows_a_snapshot)
{
    struct cluster *cluster = new_nodes(3, STEADY);
    int leader = start_nodes(cluster);
    assert_answer_of(cluster, leader, "OK", "SAVE");
    const char *field = strstr(serving_ask_node(cluster, leader, "INFO memory"), "used_memory:");
    char line[64];
    snprintf(line, sizeof line, "\nmailraft_memory_used_bytes %ld\n", strtol(strchr(field, ':') + 1, NULL, 10));
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    cluster_start_node(cluster, leader, NULL);
    for (int life = 1; life <= 2; life++)
        cluster_expect(cluster, leader, "Clients connect to");
    await_page(cluster, leader, "/metrics", 200, line);
    cluster_free(cluster);
}

Test(http, pages_tell_leader_follower_and_a_lost_majority_apart)
{
    struct cluster *cluster = new_nodes(3, STEADY);
    int leader = start_nodes(cluster), follower = leader % 3 + 1;
    for (int id = 1; id <= 3; id++) {
        bool leads = id == leader;
        await_page(cluster, id, "/readyz?verbose", 200, "[+]leader ok\n");
        await_page(cluster, id, "/livez", 200, "\r\n\r\nok\n");
        await_page(cluster, id, "/leader", leads ? 200 : 503, "");
        await_page(cluster, id, "/primary", leads ? 200 : 503, "");
        await_page(cluster, id, "/replica", leads ? 503 : 200, "");
        await_page(cluster, id, "/status", 200,
                   leads ? "\"leader\": true,\n  \"replica\": false" : "\"replica\": true");
        await_page(cluster, id, "/metrics", 200, leads ? "\nmailraft_is_leader 1\n" : "\nmailraft_is_leader 0\n");
        cr_assert_eq(strstr(answer, "mailraft_member_up") != NULL, leads);
    }
    cluster_stop(cluster, follower);
    await_page(cluster, leader, "/metrics", 200, "state=\"down\"} 1\n");
    cluster_kill(cluster, follower % 3 + 1);
    await_page(cluster, leader, "/leader", 503, "not a leader");
    await_page(cluster, leader, "/replica", 503, "not a follower");
    await_page(cluster, leader, "/readyz", 503, "\r\n\r\n[-]leader failed");
    await_page(cluster, leader, "/status", 200, "\"leader_id\": null");
    await_page(cluster, leader, "/metrics", 200, "\nmailraft_has_leader 0\n");
    await_page(cluster, leader, "/livez", 200, "ok");
    cluster_stop(cluster, leader);
    cluster_free(cluster);
}

Test(http, healthz_waits_for_a_lost_folder_while_the_others_stay_healthy, IS_SLOW)
{
    struct cluster *cluster = new_nodes(3, STEADY);
    int lost = start_nodes(cluster) % 3 + 1;
    for (int id = 1; id <= 3; id++)
        await_page(cluster, id, "/healthz?verbose", 200, "[+]vote ok\n[+]log ok\n");
    cluster_kill(cluster, lost);
    shell(cluster, "rm -r $1/data%d", lost);
    cluster_node(cluster, lost)->term = 0;
    cluster_node(cluster, lost)->option = "--"; /* as in conf/kubernetes.yaml */
    cluster_start_node(cluster, lost, NULL);
    cluster_expect(cluster, lost, "We came back with an empty folder");
    await_page(cluster, lost, "/healthz?verbose", 503, "[+]log ok\n");
    cr_assert_not_null(strstr(answer, "[-]vote failed"));
    await_page(cluster, lost, "/readyz", 200, "ok");
    await_page(cluster, lost, "/status", 200, "\"healthy\": false");
    await_page(cluster, lost % 3 + 1, "/status", 200, "\"healthy\": true");
    cluster_stop(cluster, lost);
    cluster_node(cluster, lost)->option = "--rejoin-empty";
    cluster_start_node(cluster, lost, NULL);
    cluster_expect(cluster, lost, "The cluster lists our data folder");
    await_page(cluster, lost, "/healthz", 200, "ok");
    cluster_free(cluster);
}

#define QUICK "\"election_timeout_ms\":{\"min\":150,\"max\":300}" /* nobody deposes an only member */

static void start_founder(struct cluster *cluster, int id)
{
    memset(cluster->leader_of, 0, sizeof cluster->leader_of); /* another founder may lead in the same term */
    cluster_start_node(cluster, id, NULL);
    while (line_number(cluster_expect(cluster, id, "Current Term: "), "term") < cluster->first_term)
        continue;
    cluster_expect(cluster, id, EVENT_LEADER);
    await_page(cluster, id, "/leader", 200, "ok");
}

/* Lets each of two nodes found a cluster of its own, and starts the first one. */
static void found_two(struct cluster *cluster)
{
    for (int id = 1; id <= 2; id++) {
        cluster_kill(cluster, id);
        shell(cluster, "$MAILRAFTD --force-new-cluster --yes $1/node%d.json", id);
    }
    cluster->first_term = cluster_recovered_term();
    start_founder(cluster, 1);
}

Test(http, two_clusters_with_one_name_are_unready_until_one_is_gone)
{
    struct cluster *cluster = new_nodes(2, STEADY);
    start_nodes(cluster);
    cluster->secret = "the secret that both clusters have";
    cluster_make_certificates(cluster, NULL);
    cluster_write_configs(cluster, QUICK "," WITH_TLS(",\"clients\":false"));
    found_two(cluster);
    cluster_pause(cluster, 1);
    cr_assert_gt(waitpid(cluster_node(cluster, 1)->process.pid, NULL, WUNTRACED), 0);
    start_founder(cluster, 2);
    cluster_resume(cluster, 1);
    for (int id = 1; id <= 2; id++) {
        await_page(cluster, id, "/readyz", 503, "[-]cluster failed");
        await_page(cluster, id, "/healthz", 503, "[-]cluster failed");
        await_page(cluster, id, "/metrics", 200, "\nmailraft_other_cluster_serves 1\n");
    }
    char uuid[100];
    snprintf(uuid, sizeof uuid, "mailraft_cluster_info{uuid=\"%.32s\"} 1\n",
             strstr(cluster_expect(cluster, 1, "Another cluster with our name"), "other_uuid=") + 11);
    await_page(cluster, 2, "/metrics", 200, uuid);
    cluster_kill(cluster, 2);
    await_page(cluster, 1, "/readyz", 200, "ok");
    await_page(cluster, 1, "/metrics", 200, "\nmailraft_other_cluster_serves 0\n");
    cluster_free(cluster);
}

Test(http, a_cluster_with_our_name_and_another_secret_has_no_effect)
{
    struct cluster *cluster = new_nodes(2, STEADY);
    start_nodes(cluster);
    for (int id = 1; id <= 2; id++) {
        cluster->secret = id == 1 ? "the secret of the first cluster" : "the secret of the second cluster";
        cluster_write_config_of(cluster, id, QUICK);
    }
    found_two(cluster);
    start_founder(cluster, 2);
    for (int i = 0; i < 3; i++) /* these lines are a second apart */
        cluster_expect(cluster, 1, "Refused a connection");
    for (int id = 1; id <= 2; id++) {
        await_page(cluster, id, "/readyz", 200, "ok");
        cluster_assert_never(cluster, id, "with our name");
    }
    cluster_free(cluster);
}

static bool has_passed(struct cluster *cluster, void *time_ms)
{
    (void)cluster;
    return process_now_ms() > *(const int64_t *)time_ms;
}

Test(http, a_resumed_leader_does_not_claim_to_lead, IS_TIMED)
{
    struct cluster *cluster = new_nodes(3, TOLERANT);
    int old = start_nodes(cluster);
    uint64_t term = cluster->leader_term;
    await_page(cluster, old, "/leader", 200, "ok");
    cluster_pause(cluster, old);
    cr_assert_gt(waitpid(cluster_node(cluster, old)->process.pid, NULL, WUNTRACED), 0);
    int64_t trusted_until_ms = process_now_ms() + atoi(strstr(TOLERANT, "max\":") + 5);
    await_page(cluster, cluster_later_leader(cluster, term), "/leader", 200, "ok");
    cluster_wait(cluster, "the longest election timeout", has_passed, &trusted_until_ms);
    int waiting = send_text(cluster, old, "GET /leader HTTP/1.0\r\n\r\n");
    cluster_resume(cluster, old);
    cr_assert_eq(read_answer(waiting), 503);
    await_page(cluster, old, "/replica", 200, "ok");
    cluster_free(cluster);
}

Test(http, a_starting_node_is_alive_but_not_ready)
{
    struct cluster *cluster = new_nodes(1, STEADY);
    struct bad_machine bad;
    bad_machine_init(&bad, cluster, "armed", "stall");
    bad_machine_arm(&bad);
    cluster_start_node(cluster, 1, bad.environment);
    bad_machine_await(&bad, cluster);
    await_page(cluster, 1, "/livez", 200, "ok");
    await_page(cluster, 1, "/readyz", 503, "[-]started failed");
    await_page(cluster, 1, "/leader", 503, "");
    await_page(cluster, 1, "/replica", 503, "");
    await_page(cluster, 1, "/status", 200, "\"role\": \"STARTING\"");
    await_page(cluster, 1, "/metrics", 200, "\nmailraft_has_leader 0\n");
    bad_machine_disarm(&bad);
    await_page(cluster, 1, "/readyz", 200, "ok");
    cluster_free(cluster);
}

Test(http, pages_are_served_while_the_disk_does_not_report_its_space)
{
    struct cluster *cluster = new_nodes(1, STEADY);
    struct bad_machine bad;
    bad_machine_init(&bad, cluster, "armed", "hang_space");
    cluster_start_node(cluster, 1, bad.environment);
    assert_answer_of(cluster, cluster_settle(cluster), "OK", "SET began 1");
    await_page(cluster, 1, "/metrics", 200, "\nmailraft_disk_available_bytes ");
    bad_machine_arm(&bad);
    bad_machine_await(&bad, cluster);
    await_page(cluster, 1, "/metrics", 200, "\nmailraft_disk_available_bytes ");
    await_page(cluster, 1, "/livez", 200, "ok");
    cluster_free(cluster);
}

/* ---- Bad input ---- */

Test(http, bad_requests_are_refused_and_odd_ones_answered)
{
    static char long_url[2000], long_header[100000];
    snprintf(long_url, sizeof long_url, "GET /%01900d HTTP/1.1\r\n\r\n", 0);
    memset(stpcpy(long_header, "GET /livez HTTP/1.1\r\nA: "), 'a', 83000);
    const struct {
        const char *request;
        int code;
    } cases[] = {
        {"*1\r\n$4\r\nPING\r\n", 400},
        {"\x16\x03\x01\xff", 400},
        {"GET /livez HTTP/x\r\n\r\n", 400},
        {"GET /livez HTTP/1.1\r\nContent-Length: -1\r\n\r\n", 400},
        {long_header, 400},
        {long_url, 414},
        {"GET /live HTTP/1.1\r\n\r\n", 404},
        {"GET http://a HTTP/1.1\r\n\r\n", 404},
        {"POST /livez HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n", 405},
        {"CONNECT a:1 HTTP/1.1\r\n\r\n", 405},
        {"GET http://a/livez?b HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n", 200},
        {"GET /livez HTTP/1.1\r\n\r\nGET /livez HTTP/1.1\r\n\r\n", 200},
    };
    struct cluster *cluster = new_nodes(1, STEADY);
    start_nodes(cluster);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_assert_eq(read_answer(send_text(cluster, 1, cases[i].request)), cases[i].code, "%.60s", cases[i].request);
        cr_assert_null(strstr(answer + 1, "HTTP/1.1"));
    }
    int slow = send_text(cluster, 1, "");
    for (const char *byte = "GET /livez HTTP/1.1\n\n"; *byte != '\0'; byte++) {
        close(send_text(cluster, 1, "GET /unfinished"));
        await_page(cluster, 1, "/livez", 200, "ok");
        plain_write(slow, byte, 1);
    }
    cr_assert_eq(read_answer(slow), 200);
    cluster_stop(cluster, 1);
    cluster_free(cluster);
}

Test(http, idle_connections_and_slow_readers_take_no_room_from_probes_or_files)
{
    static const char *const REQUESTS[] = {"", "GET /met", "GET /metrics HTTP/1.1\r\n\r\n"};
    enum { FILES = 150, VISITORS = 3 * HTTP_CONNECTIONS_MAX };
    struct cluster *cluster = new_nodes(1, STEADY);
    shell(cluster, "cd $1; printf '#!/bin/sh\\nulimit -n %d\\nexec $MAILRAFTD $@' >limited; chmod +x limited", FILES);
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "limited", path);
    setenv("LIMITED", path, 1);
    cluster->program = "LIMITED";
    cluster_start_node(cluster, 1, NULL);
    redisContext *client = serving_connect(cluster, cluster_settle(cluster));
    assert_answer(client, "OK", "SET a 1");
    int crowd[FILES + VISITORS];
    for (int i = 0; i < FILES; i++)
        crowd[i] = plain_connect((uint16_t)cluster->nodes[0].client_port);
    cluster_expect(cluster, 1, "Refused client");
    for (int i = 0; i < VISITORS; i++) {
        crowd[FILES + i] = send_text(cluster, 1, REQUESTS[i % 3]);
        await_page(cluster, 1, "/livez", 200, "ok");
    }
    await_close(crowd[FILES]);
    assert_answer(client, "OK", "SAVE");
    cluster_stop(cluster, 1);
    cluster_assert_never(cluster, 1, "have to wait");
    for (int i = 0; i < FILES + VISITORS; i++)
        close(crowd[i]);
    redisFree(client);
    cluster_free(cluster);
}

/* ---- Prometheus and HAProxy ---- */

Test(http, metrics_come_over_https_pass_promtool_and_cover_the_alert_rules, NEEDS("promtool"))
{
    struct cluster *cluster = new_nodes(1, STEADY ",\"history_ms\":60000,\"cache_databases\":\"1=8mb\"," WITH_TLS(
                                               ",\"clients\":false,\"client_certificates\":true"));
    cluster_make_certificates(cluster, NULL);
    await_page(cluster, start_nodes(cluster), "/leader", 200, "ok");
    await_page(cluster, 1, "/metrics", 200, "\nmailraft_disk_available_bytes ");
    shell(cluster,
          "for page in leader livez readyz status metrics; do\n"
          "    curl -qfsS --noproxy '*' --cacert $1/ca.crt https://127.0.0.1:%d/$page >$1/$page\n"
          "done; python3 -m json.tool $1/status",
          cluster->nodes[0].admin_port);
    shell(cluster, "$MAILRAFT_TOOL backup $1 --config $1/node1.json");
    shell(cluster, TOOLS "promtool check metrics <$1/metrics");
    /* A lone node has no link that could be stuck or lossy. */
    shell(cluster, "names=$(grep -o 'mailraft_[a-z_]*' conf/alerts.yml | grep -v _link_)\n"
                   "for name in $names; do grep -q \"^$name[ {]\" $1/metrics $1/mailraft.prom; done");
    cluster_stop(cluster, 1);
    cluster_free(cluster);
}

/* Starts HAProxy with conf/haproxy.cfg on the test's ports. change: a further command for sed. */
static void start_haproxy(struct process *haproxy, struct cluster *cluster, int port, const char *change)
{
    char config[CLUSTER_PATH_MAX];
    cluster_path(cluster, "haproxy.cfg", config);
    shell(cluster, "sed 's/:6400/:%d/; %s' conf/haproxy.cfg >%s", port, change, config);
    for (const struct cluster_node *node = cluster->nodes; node < cluster->nodes + 3; node++)
        shell(cluster, "sed -i 's/:640%d port 810%d/:%d port %d/' %s", node->id, node->id, node->client_port,
              node->admin_port, config);
    process_start(haproxy, "haproxy", (const char *[]){TOOLS "haproxy", "-f", config, NULL}, NULL);
}

/* Waits until HAProxy has logged this result for each node. */
static void await_health_checks(struct process *haproxy, const char *result)
{
    for (int id = 1; id <= 3; id++) {
        char text[64];
        snprintf(text, sizeof text, "mailraft/node%d %s", id, result);
        haproxy->printed[1].seen = 0; /* the lines come in any order */
        process_expect_error(haproxy, text);
    }
}

/* By default, HAProxy spreads the first checks over the interval, which is an hour here. */
Test(http, haproxy_checks_all_nodes_at_its_start, NEEDS("HAProxy"))
{
    struct cluster *cluster = new_nodes(3, STEADY);
    struct process haproxy = {0};
    int holder;
    start_haproxy(&haproxy, cluster, port_hold(&holder), "s/inter [^ ]*/inter 1h/");
    await_health_checks(&haproxy, "failed"); /* no node runs */
    process_fini(&haproxy);
    close(holder);
    cluster_free(cluster);
}

Test(http, haproxy_keeps_its_clients_at_a_transfer_and_avoids_a_dead_node, NEEDS("HAProxy"))
{
    struct cluster *cluster = new_nodes(3, STEADY);
    int leader = start_nodes(cluster), holder, port = port_hold(&holder);
    struct process haproxy = {0};
    start_haproxy(&haproxy, cluster, port, "");
    await_health_checks(&haproxy, "succeeded"); /* before its first success, one failure marks a node as down */
    shell(cluster, "redis-cli -e -p %d SET color blue", port);
    redisContext *clients[3];
    for (int i = 0; i < 3; i++)
        clients[i] = redisConnect("127.0.0.1", port);
    shell(cluster, "redis-cli -e -p %d RAFT TRANSFER", port);
    shell(cluster, "redis-cli -e -p %d BLPOP nothing 2", port); /* outlasts the checks that mark a node as down */
    for (int i = 0; i < 3; i++) {
        redisReply *reply = redisCommand(clients[i], "PING");
        cr_assert_not_null(reply, "%s", clients[i]->errstr);
        freeReplyObject(reply);
        redisFree(clients[i]);
    }
    cluster_kill(cluster, leader);
    shell(cluster, "until redis-cli -p %d GET color | grep blue; do :; done", port);
    process_fini(&haproxy);
    close(holder);
    cluster_free(cluster);
}

Test(http, a_node_that_drains_is_not_ready_but_haproxy_keeps_its_clients, NEEDS("HAProxy"))
{
    struct cluster *cluster = new_nodes(3, STEADY);
    start_nodes(cluster);
    int holder, port = port_hold(&holder);
    struct process haproxy = {0};
    start_haproxy(&haproxy, cluster, port, "s/inter [^ ]*/inter 100ms/; s/roundrobin/first/");
    await_health_checks(&haproxy, "succeeded");
    redisContext *worker = redisConnect("127.0.0.1", port);
    assert_answer(worker, "1", "RPUSH jobs job");
    assert_answer(worker, "[\"jobs\", \"job\"]", "BRPOP jobs 0");
    process_signal(&cluster_node(cluster, 1)->process, SIGTERM);
    await_page(cluster, 1, "/readyz", 503, "[-]drain failed");
    cr_assert_null(redisCommand(worker, "BRPOP jobs 0"), "the connection ends without an answer");
    shell(cluster, "! redis-cli -p %d PING", cluster_node(cluster, 1)->client_port); /* the node has ended it */
    cr_assert_eq(cluster_await_end(cluster, 1), 0);
    redisFree(worker);
    process_fini(&haproxy);
    close(holder);
    cluster_free(cluster);
}
