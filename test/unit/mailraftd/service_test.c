#include "mailraftd/service.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "base/thread.h"
#include "sockets.h"
#include "store/feature.h"
#include "store/feature.h"
#include "unit/lib/real_redis.h"

static struct mailraft_error err;
static char folder[100];
static struct node_settings node_settings;
static struct service_settings service_settings;
static int peer_holder, client_holder, log_file;

/* A cluster with one member. */
static struct log *state_log;
static struct service *service;
static struct node *node;
static struct thread thread;
static bool runs;

static void make_configs(void)
{
    struct member *self = &node_settings.members.list[0];
    /* In memory, if there is such a folder. If its disk is slow, a node that stops leaves threads behind. */
    snprintf(folder, sizeof folder, "%s/mailraft-service-XXXXXX", access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    cr_assert_not_null(mkdtemp(folder));
    self->peer.port = port_hold(&peer_holder);
    self->client.port = port_hold(&client_holder);
    snprintf(self->peer.host, sizeof self->peer.host, "127.0.0.1");
    snprintf(self->client.host, sizeof self->client.host, "127.0.0.1");
    self->id = node_settings.id = 1;
    node_settings.members.count = 1;
    snprintf(node_settings.cluster_name, sizeof node_settings.cluster_name, "alone");
    snprintf(node_settings.data_dir, sizeof node_settings.data_dir, "%s/data", folder);
    node_settings.listen = self->peer;
    node_settings.election_timeout_min_us = 10000;
    node_settings.election_timeout_max_us = 20000;
    node_settings.heartbeat_us = 5000;
    node_settings.disk_stall_us = 1000000;
    node_settings.machine_stall_us = 10000000;
    node_settings.feature_highest = FEATURE_HIGHEST;
    node_settings.feature_allowed = FEATURE_HIGHEST;
    node_settings.segment_bytes = 1024 * 1024;
    node_settings.log_cache_bytes = 1024 * 1024;
    node_settings.entry_bytes_max = 64 * 1024;
    service_settings = (struct service_settings){
        .sessions = {.id = 1,
                     .members = node_settings.members,
                     .client = self->client,
                     .client_timeout_us = (int64_t)WAIT_MS * 1000,
                     .heartbeat_us = 50000,
                     .leader_timeout_us = (int64_t)WAIT_MS * 1000,
                     .script_timeouts = SCRIPT_TIMEOUTS_ALL((int64_t)WAIT_MS * 1000),
                     .request_bytes_max = 32 * 1024,
                     .connections_max = 100,
                     .subscription_bytes_max = 256 * 1024 * 1024,
                     .monitor_bytes_max = 64 * 1024 * 1024,
                     .flight_bytes_max = 1024 * 1024},
        .clients = {.listen = self->client,
                    .connections_max = 100,
                    .output_bytes_max = 64 * 1024 * 1024,
                    .output_total_max = 64 * 1024 * 1024,
                    .input_bytes_max = 64 * 1024 * 1024,
                    .client_stall_us = (int64_t)WAIT_MS * 1000},
        .feature_highest = FEATURE_HIGHEST,
    };
    log_file = memfd_create("log", MFD_CLOEXEC);
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status, (void)type, (void)at;
    return remove(path);
}

static void run_node(void *context)
{
    struct mailraft_error trouble = {0};
    (void)context;
    cr_assert(node_run(node, &trouble), "%s", trouble.message);
}

/* Makes a node with a service. Returns false and sets err if the service does not start. */
static bool make(void)
{
    state_log = log_open(log_file, 1, LOG_INFO, &err);
    service = service_new(&service_settings);
    node_settings.machine = service_machine(service);
    node_settings.watcher = service_pile(service);
    node_settings.drains = true;
    node = node_new(&node_settings, state_log);
    return service_start(service, node, state_log, &err);
}

static void start(void)
{
    cr_assert(make(), "%s", err.message);
    cr_assert(thread_start(&thread, "server", run_node, NULL, &err));
    runs = true;
}

static void stop(void)
{
    if (node == NULL)
        return;
    if (runs) {
        node_stop(node);
        thread_join(&thread);
    }
    runs = false;
    service_stop(service);
    cr_assert_not(node_is_stuck(node));
    node_free(node);
    service_free(service);
    log_close(state_log);
    node = NULL;
}

static void clean_up(void)
{
    stop();
    nftw(folder, remove_one, 10, FTW_DEPTH | FTW_PHYS);
    close(log_file);
    close(peer_holder);
    close(client_holder);
}

TestSuite(service, .init = make_configs, .fini = clean_up, .timeout = 120);

static int client(void)
{
    return plain_connect(service_settings.clients.listen.port);
}

/* Returns whether the log contains a text. Call this when nothing runs any more. */
static bool has_logged(const char *line)
{
    static char text[100000];
    ssize_t size = pread(log_file, text, sizeof text - 1, 0);
    text[size > 0 ? size : 0] = '\0';
    return strstr(text, line) != NULL;
}

static void ask(int fd, const char *request, const char *reply)
{
    char heard[200] = "";
    plain_write(fd, request, strlen(request));
    plain_read(fd, heard, strlen(reply));
    cr_assert_str_eq(heard, reply);
}

Test(service, a_client_gets_what_it_has_set_even_after_a_restart)
{
    start();
    int fd = client(); /* there is no leader yet */
    ask(fd, "SET a 1\r\n", "+OK\r\n");
    ask(fd, "*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "$1\r\n1\r\n");
    stop();
    await_close(fd);
    close(fd);
    start();
    fd = client();
    ask(fd, "GET a\r\nINCR a\r\n", "$1\r\n1\r\n:2\r\n");
    close(fd);
}

/* Writes all answers to some lines into `answers`, and closes the connection. */
static void converse(int fd, const char *lines, char answers[4096])
{
    plain_write(fd, lines, strlen(lines));
    plain_write(fd, "QUIT\r\n", 6);
    answers[plain_read(fd, answers, 4095)] = '\0';
    close(fd);
}

Test(service, databases_are_those_of_redis, NEEDS("Redis 7.4"))
{
    static const char *const conversations[] = {
        "SET a 0\r\nSELECT 1\r\nGET a\r\nMSET a 1 b 1\r\nSELECT 15\r\nDBSIZE\r\nSET c 15\r\nKEYS *\r\nRANDOMKEY\r\n",
        "INFO keyspace\r\n",
        "MOVE a 1\r\nCOPY a a DB 1\r\nCOPY a a DB 2 REPLACE\r\nMOVE a 0\r\nMOVE a 3\r\nGET a\r\nSELECT 3\r\nGET a\r\n",
        /* SELECT in a transaction that is executed, and in one that is not */
        "MULTI\r\nSELECT 4\r\nSET d 4\r\nEXEC\r\nGET d\r\nMULTI\r\nSELECT 99\r\nGET d\r\nEXEC\r\n",
        "SELECT 1\r\nWATCH a\r\nSET a 2\r\nMULTI\r\nSELECT 4\r\nGET a\r\nEXEC\r\nGET a\r\nGET d\r\n",
        /* keys that are watched in one database, and changed in another */
        "WATCH a\r\nSELECT 1\r\nSET a 3\r\nMULTI\r\nGET a\r\nEXEC\r\n",
        "SELECT 1\r\nWATCH a\r\nSELECT 0\r\nSET a 4\r\nMULTI\r\nEXEC\r\n",
        "SELECT 1\r\nFLUSHDB\r\nDBSIZE\r\nSELECT 4\r\nDBSIZE\r\nRESET\r\nDBSIZE\r\n",
        "INFO keyspace\r\n",
        "SELECT 9\r\nFLUSHALL\r\n",
        "INFO keyspace\r\n",
    };
    static char ours[4096], theirs[4096];
    struct real_redis redis;
    real_redis_start(&redis);
    start();
    int fd = client();
    ask(fd, "PING\r\nDBSIZE\r\n", "+PONG\r\n:0\r\n"); /* there is a leader */
    close(fd);
    for (size_t i = 0; i < sizeof conversations / sizeof *conversations; i++) {
        converse(client(), conversations[i], ours);
        converse(real_redis_connect(&redis), conversations[i], theirs);
        cr_assert_str_eq(ours, theirs, "%s", conversations[i]);
    }
    real_redis_stop(&redis);
}

static void compare_conversation(const struct real_redis *redis, const char *lines)
{
    static char ours[4096], theirs[4096];
    converse(client(), lines, ours);
    converse(real_redis_connect(redis), lines, theirs);
    const char *last_of_hello = strncmp(lines, "HELLO", 5) == 0 ? "modules" : ""; /* its answer has an id */
    cr_assert_str_eq(strstr(ours, last_of_hello), strstr(theirs, last_of_hello), "%s\n%s\n%s", lines, ours, theirs);
}

#define SHA_OF_RETURN_1 "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"

Test(service, the_commands_for_scripts_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    static const char *const conversations[] = {
        "EVAL\r\nEVAL a\r\nEVAL_RO a\r\nEVALSHA a\r\nEVALSHA_RO a\r\nEVAL a x\r\nEVAL a -1\r\nEVAL a 2 b\r\n",
        "EVAL a 0\r\nEVAL '' 0\r\nEVALSHA a x\r\nEVALSHA " SHA_OF_RETURN_1 " x\r\nEVALSHA " SHA_OF_RETURN_1 " 0\r\n",
        "SCRIPT\r\nSCRIPT x\r\nSCRIPT LOAD\r\nSCRIPT LOAD a b\r\nSCRIPT LOAD a\r\nSCRIPT LOAD #!x\r\nSCRIPT EXISTS\r\n",
        "SCRIPT KILL\r\nSCRIPT KILL a\r\nSCRIPT FLUSH a\r\nSCRIPT FLUSH SYNC a\r\n",
        "SCRIPT LOAD 'return 1'\r\nFLUSHALL\r\nEVALSHA_RO E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0\r\nDBSIZE\r\n",
        "SCRIPT EXISTS a " SHA_OF_RETURN_1 "\r\nSCRIPT FLUSH async\r\nSCRIPT EXISTS " SHA_OF_RETURN_1 "\r\n",
        "MULTI\r\nEVAL_RO 'return 1' 0\r\nEVAL 'error(1)' 0\r\nEVALSHA " SHA_OF_RETURN_1 " 0\r\nEXEC\r\n",
        "EVAL_RO \"#!lua\\nreturn 1\" 0\r\nEVAL \"#!lua flags=no-writes\\nredis.call('del', 'a')\" 0\r\n",
    };
    struct real_redis redis;
    real_redis_start(&redis);
    start();
    for (size_t i = 0; i < sizeof conversations / sizeof *conversations; i++)
        compare_conversation(&redis, conversations[i]);
    real_redis_stop(&redis);
}

/* A grammar for conversations. @0 to @6 stand for one of the choices in that row, which have '|' between them. Only a
 * script's first command may raise an error, because Redis would not undo the writes before it. */
static const char *const GRAMMAR[] = {
    "@1@1@1MGET a b c\r\n|HELLO 3\r\n@1@1@1|MULTI\r\n@1@1EXEC\r\n@1|SELECT 1\r\n@1@1MGET a b c\r\n",
    "EVAL @2\r\n|EVAL @2\r\n|EVAL @2\r\n|EVAL_RO @2\r\n|INCR a\r\n|DEL b c\r\n|PEXPIRETIME a\r\n",
    "\"local x, y = redis.call(@4) @3 @3 @3 return {type(x), type(y), x, y}\" 2 a b 7 text|"
    "\"local x, y @3 @3 @3 return x\" 2 b c '' -1",
    "x = redis.pcall(@4)|y = redis.pcall(@4)|y, x = pcall(redis.call, @4)|redis.setresp(3)|"
    "if x then @3 else @3 end|for i = 1, 2 do @3 end",
    "'get', @5|'SET', @5, @6|'set', @5, @6, 'nx'|'set', @5, @6, 'xx', 'get'|'incr', @5|'decrby', @5, @6|'del', @5, @5|"
    "'append', @5, 1|'mget', @5, @5|'mset', @5, @6, @5, @6|'exists', @5|'rename', @5, @5|'copy', @5, @5|'type', @5|"
    "'getdel', @5|'pexpireat', @5, 9e12|'pexpiretime', @5|'persist', @5|'expire', @5, -1|'move', @5, 1|'select', 1|"
    "'select', 99|'dbsize'|'flushdb'|'echo', @6|'ping'|'get'|'unknown'|'multi'|'eval', '', 0|'script', 'flush'",
    "KEYS[1]|KEYS[2]|'c'",
    "ARGV[1]|ARGV[2]|1|-3|0.1|2^53|1e20|-0|'a\\\\r\\\\n'|{}",
};

static void draw_row(int row, unsigned *seed, FILE *out)
{
    const char *choice = GRAMMAR[row];
    int count = 1;
    for (const char *bar = choice; (bar = strchr(bar + 1, '|')) != NULL;)
        if (rand_r(seed) % ++count == 0)
            choice = bar + 1;
    for (; *choice != '\0' && *choice != '|'; choice++)
        if (*choice == '@')
            draw_row(*++choice - '0', seed, out);
        else
            fputc(*choice, out);
}

Test(service, drawn_scripts_and_commands_answer_as_in_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    real_redis_start(&redis);
    start();
    unsigned seed = 1;
    for (int i = 0; i < CHECK_MANY(500); i++) {
        char *lines;
        size_t size;
        FILE *out = open_memstream(&lines, &size);
        draw_row(0, &seed, out);
        fclose(out);
        compare_conversation(&redis, lines);
        free(lines);
    }
    real_redis_stop(&redis);
}

/* Reads a line. Returns false if the connection has ended. */
static bool hear_line(int fd, char *line, size_t size)
{
    size_t length = 0;
    while (length + 1 < size && plain_read(fd, line + length, 1) == 1)
        if (line[length++] == '\n') {
            line[length] = '\0';
            return true;
        }
    cr_assert_eq(length, 0u, "the connection ends within a reply");
    return false;
}

Test(service, a_stop_answers_every_command_that_was_read)
{
    enum { ASKED = 3000 };
    char line[200];
    int counted = 0, down = 0, uncertain = 0, value = 0;
    start();
    int fd = client();
    ask(fd, "SET a 0\r\n", "+OK\r\n");
    for (int i = 0; i < ASKED; i++)
        plain_write(fd, "INCR a\r\n", 8);
    await_readable(fd);
    stop();
    while (hear_line(fd, line, sizeof line))
        if (sscanf(line, ":%d", &value) == 1)
            cr_assert_eq(value, ++counted);
        else if (strncmp(line, "-UNCERTAIN ", 11) == 0)
            uncertain++;
        else {
            cr_assert_eq(strncmp(line, "-CLUSTERDOWN ", 13), 0, "%s", line);
            down++;
        }
    cr_assert_gt(counted, 0);
    cr_assert_leq(counted + uncertain + down, ASKED);
    close(fd);
    start();
    fd = client();
    plain_write(fd, "INCR a\r\n", 8);
    cr_assert(hear_line(fd, line, sizeof line));
    cr_assert_eq(sscanf(line, ":%d", &value), 1, "%s", line);
    cr_assert_gt(value, counted);
    cr_assert_leq(value, counted + uncertain + 1);
    close(fd);
}

Test(service, a_stop_answers_commands_that_wait_for_a_leader)
{
    cr_assert(make(), "%s", err.message); /* the node never runs */
    int fd = client();
    ask(fd, "CLIENT SETNAME mailraft-tool\r\nSET a 1\r\n", "+OK\r\n");
    stop();
    char line[200];
    cr_assert(hear_line(fd, line, sizeof line));
    cr_assert_eq(strncmp(line, "-CLUSTERDOWN ", 13), 0, "%s", line);
    close(fd);
}

Test(service, an_address_in_use_is_a_bind_error)
{
    int fd = plain_listen(service_settings.clients.listen.port, 1);
    cr_assert_not(make());
    cr_assert(error_is(&err, &BIND_ERROR));
    close(fd);
}

Test(service, a_node_without_an_address_for_clients_keeps_the_store_and_serves_nobody)
{
    service_settings.clients.listen.port = 0;
    start();
    cr_assert_not_null(service_pile(service), "the sweeper does not learn whether its node leads");
    cr_assert_not_null(service_machine(service)->apply);
}

static void allow_120_files(void)
{
    struct rlimit limit = {.rlim_cur = 120, .rlim_max = 120};
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

Test(service, clients_leave_file_descriptors_for_each_member)
{
    allow_120_files();
    service_settings.sessions.members.count = 7;
    start();
    ask(client(), "SET a 1\r\n", "+OK\r\n");
    stop();
    cr_assert(has_logged("No more than 18 clients can connect: "));
}

Test(service, few_file_descriptors_mean_fewer_clients)
{
    allow_120_files();
    start();
    int fd = client();
    ask(fd, "SET a 1\r\n", "+OK\r\n");
    close(fd);
    cr_assert_eq(service_clients_max(service), 60u);
    stop();
    cr_assert(has_logged("No more than 60 clients can connect: a process may have 120 files open here (ulimit -n) "
                         "max_clients=100 level=warn\n"));
}
