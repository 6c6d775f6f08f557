/* Tests with clients that use up memory, connections or time of a node. Other clients and peers must not suffer. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/serving.h"

TestSuite(crowd, IS_SLOW);

#define IDLE_COUNT  10000
#define OTHER_FILES 400 /* files of a test or a node, besides the connections */
#define VALUE_BYTES 500000

#if defined(CHECK_PLAIN_RUNNER) || defined(CHECK_LEAKS)
#define BIG_READS      200
#define MEMORY_MIB_MAX 10000 /* a sanitizer needs much memory itself */
#define KIB_ALLOWED    0     /* no limit, because it maps terabytes of addresses */
#else
#define BIG_READS      1000 /* of one client; the answers have 500 MB */
#define MEMORY_MIB_MAX 250
#define KIB_ALLOWED    600000 /* for a node that has little memory */
#endif

/* Checks that the node still serves another client. */
static void assert_served(struct cluster *cluster, int id)
{
    redisContext *context = serving_connect(cluster, id);
    long before = serving_number(cluster, id, "served");
    for (int i = 1; i <= 100; i++) {
        const char *answer = serving_ask(context, "INCR served");
        cr_assert_eq(atol(answer), before + i, "%s", answer);
    }
    redisFree(context);
}

static void set_big_value(struct cluster *cluster, int id, size_t size)
{
    char *value = malloc(size);
    redisContext *context = serving_connect(cluster, id);
    memset(value, 'v', size);
    redisReply *reply = redisCommand(context, "SET big %b", value, size);
    cr_assert_not_null(reply);
    cr_assert_str_eq(answer_text(reply), "OK");
    freeReplyObject(reply);
    redisFree(context);
    free(value);
}

/* Sends raw bytes. */
static void send_bytes(redisContext *context, const char *bytes)
{
    cr_assert_eq(write(context->fd, bytes, strlen(bytes)), (ssize_t)strlen(bytes));
}

/* Returns the most memory that a node has used, in MiB. */
static int peak_memory(struct cluster *cluster, int id)
{
    char path[40], line[200];
    long kib = 0;
    snprintf(path, sizeof(path), "/proc/%d/status", (int)cluster_node(cluster, id)->process.pid);
    FILE *file = fopen(path, "r");
    cr_assert_not_null(file);
    while (kib == 0 && fgets(line, sizeof(line), file) != NULL)
        sscanf(line, "VmHWM: %ld kB", &kib);
    fclose(file);
    return (int)(kib / 1024);
}

/* Counts the answers until the connection ends. */
static int count_answers(redisContext *context)
{
    void *reply;
    int count = 0;
    for (; redisGetReply(context, &reply) == REDIS_OK; count++)
        freeReplyObject(reply);
    return count;
}

Test(crowd, a_client_that_reads_no_replies_is_closed_and_one_that_is_silent_is_not)
{
    struct cluster *cluster = serving_start(3, "\"client_stall_ms\":1000,\"client_timeout_ms\":3600000," TOLERANT);
    set_big_value(cluster, 1, VALUE_BYTES);
    for (int id = 1; id <= 3; id++) {
        redisContext *silent = serving_connect(cluster, id);
        redisContext *stuck = serving_connect(cluster, id);
        redisContext *slow = serving_connect(cluster, id);
        assert_answer(silent, "PONG", "PING");
        send_bytes(stuck, "*2\r\n$4\r\nECHO\r\n$5\r\nha");
        for (int i = 0; i < BIG_READS; i++)
            redisAppendCommand(slow, "GET big");
        serving_flush(slow);
        assert_served(cluster, id);
        cluster_expect(cluster, id, EVENT_CLOSED_CLIENT);
        assert_served(cluster, id);
        cr_assert_lt(count_answers(slow), BIG_READS);
        for (int other = 1; other <= 3; other++)
            cr_assert_lt(peak_memory(cluster, other), MEMORY_MIB_MAX);
        assert_answer(silent, "PONG", "PING");
        send_bytes(stuck, "lf!\r\n");
        cr_assert_str_eq(serving_take(stuck), "\"half!\"");
        redisFree(silent);
        redisFree(stuck);
        redisFree(slow);
    }
    cluster_free(cluster);
}

/* ---- Answers that cannot be asked for again ---- */

static long info_number(struct cluster *cluster, int id, const char *field)
{
    redisContext *context = serving_connect(cluster, id);
    redisReply *reply = redisCommand(context, "INFO clients memory");
    cr_assert(reply != NULL && reply->type == REDIS_REPLY_STRING);
    const char *line = strstr(reply->str, field);
    cr_assert_not_null(line);
    long number = atol(line + strlen(field) + 1);
    freeReplyObject(reply);
    redisFree(context);
    return number;
}

#define JOBS      200
#define JOB_BYTES 100000

static bool holds_answers(struct cluster *cluster, void *id)
{
    return info_number(cluster, *(int *)id, "mem_clients_normal") > JOBS * JOB_BYTES / 4;
}

/* The worker's answers were small so far, so all its pops are executed at once. It reads only afterwards. */
Test(crowd, a_client_that_reads_late_gets_far_more_than_client_output_bytes)
{
    static char job[JOB_BYTES];
    struct cluster *cluster = serving_start(3, "\"client_output_bytes\":1048576,\"client_timeout_ms\":60000," TOLERANT);
    int id = cluster_settle(cluster) % 3 + 1;
    redisContext *worker = serving_connect(cluster, id);
    for (int i = 0; i < JOBS; i++)
        freeReplyObject(redisCommand(worker, "RPUSH q %b", job, sizeof job));
    for (int i = 0; i < JOBS; i++)
        redisAppendCommand(worker, "LPOP q");
    redisAppendCommand(worker, "QUIT");
    serving_flush(worker);
    cluster_wait(cluster, "answers that wait", holds_answers, &id);
    for (int i = 0; i < JOBS; i++) {
        redisReply *reply;
        cr_assert_eq(redisGetReply(worker, (void **)&reply), REDIS_OK, "after %d jobs", i);
        cr_assert_eq(reply->len, sizeof job);
        freeReplyObject(reply);
    }
    cr_assert_eq(count_answers(worker), 1);
    redisFree(worker);
    cluster_free(cluster);
}

Test(crowd, a_client_beyond_max_clients_gets_an_error)
{
    struct cluster *cluster = serving_start(3, "\"max_clients\":5," TOLERANT);
    redisContext *contexts[6];
    for (int i = 0; i < 5; i++) {
        contexts[i] = serving_connect(cluster, 1);
        assert_answer(contexts[i], "PONG", "PING");
    }
    contexts[5] = serving_connect(cluster, 1);
    cr_assert_str_eq(serving_take(contexts[5]), "-ERR max number of clients reached");
    cr_assert_eq(count_answers(contexts[5]), 0);
    cr_assert(strstr(serving_ask(contexts[0], "INFO stats"), "rejected_connections:1\r") != NULL);
    for (int i = 0; i < 6; i++)
        redisFree(contexts[i]);
    cluster_free(cluster);
}

/* ---- Clients that vanish ---- */

static int connected_clients(struct cluster *cluster, int id)
{
    return (int)info_number(cluster, id, "connected_clients");
}

static bool have_gone(struct cluster *cluster, void *context)
{
    return connected_clients(cluster, *(int *)context) <= 2;
}

/* A client sends one of these, and then closes or resets its connection without reading. */
static const char *const LAST_WORDS[] = {
    "",
    "*2\r\n$4\r\nINCR\r\n$8\r\nvan",
    "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\nxxxxxxxx",
    "INCR vanished\r\nGET big\r\nGET big\r\nGET big\r\n",
    "WATCH vanished\r\nMULTI\r\nINCR vanished\r\n",
    "MULTI\r\nINCR vanished\r\nGET big\r\nEXEC\r\n",
    "SUBSCRIBE +switch-master\r\n",
    "WAIT 2 0\r\nGET big\r\n",
};

/* With a sanitizer, a slow machine may need seconds for a gigabyte of answers. This must neither change the leader nor
 * let a command time out. */
#define PATIENT                                                                                                        \
    "\"election_timeout_ms\":{\"min\":5000,\"max\":6000},\"heartbeat_ms\":100,\"client_timeout_ms\":3600000,"          \
    "\"disk_stall_ms\":60000"

#define WAYS_TO_GO (sizeof(LAST_WORDS) / sizeof(*LAST_WORDS))
#define VANISHING  1000

/* Size of the values that they read; small enough that the answers do not take too long. */
#define VANISHING_BYTES 20000

static void vanish(redisContext *context, bool reset)
{
    const struct linger at_once = {.l_onoff = 1};
    if (reset)
        cr_assert_eq(setsockopt(context->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once)), 0);
    redisFree(context);
}

/* Clients connect, send nothing, half a command or many commands, and disconnect while their answers are on the way. No
 * node may die (of SIGPIPE, for example), keep memory for them, or delay others. Each complete command must be executed
 * at most once. */
Test(crowd, a_thousand_clients_that_connect_and_vanish_do_no_harm)
{
    static redisContext *contexts[VANISHING];
    struct cluster *cluster = serving_start(3, PATIENT);
    int leader = cluster_settle(cluster), whole = 0;
    uint64_t term = cluster->leader_term;
    set_big_value(cluster, 1, VANISHING_BYTES);
    for (int begin = 0; begin < VANISHING; begin += 100) {
        for (int i = begin; i < begin + 100; i++) {
            const char *words = LAST_WORDS[(size_t)i % WAYS_TO_GO];
            contexts[i] = serving_connect(cluster, i % 3 + 1);
            send_bytes(contexts[i], words);
            whole += strstr(words, "INCR vanished") != NULL && strstr(words, "WATCH") == NULL;
        }
        for (int i = begin; i < begin + 100; i++)
            vanish(contexts[i], i / 8 % 2 == 0);
    }
    for (int id = 1; id <= 3; id++) {
        assert_served(cluster, id);
        cluster_wait(cluster, "the clients' end", have_gone, &id);
        cr_assert_lt(peak_memory(cluster, id), MEMORY_MIB_MAX);
    }
    long done = serving_number(cluster, leader, "vanished");
    cr_assert(done <= whole, "%ld of %d", done, whole);
    cr_assert_eq(cluster_settle(cluster), leader);
    cr_assert_eq(cluster->leader_term, term);
    cluster_free(cluster);
}

/* ---- Too few descriptors ---- */

static int open_files(struct cluster *cluster, int id)
{
    char path[40];
    int count = 0;
    snprintf(path, sizeof(path), "/proc/%d/fd", (int)cluster_node(cluster, id)->process.pid);
    DIR *folder = opendir(path);
    cr_assert_not_null(folder);
    while (readdir(folder) != NULL)
        count++;
    closedir(folder);
    return count - 2; /* without "." and ".." */
}

/* Lets a node open only this many more files. */
static void limit_files(struct cluster *cluster, int id, int more)
{
    struct rlimit limit;
    pid_t pid = cluster_node(cluster, id)->process.pid;
    cr_assert_eq(prlimit(pid, RLIMIT_NOFILE, NULL, &limit), 0);
    limit.rlim_cur = (rlim_t)(open_files(cluster, id) + more);
    cr_assert_eq(prlimit(pid, RLIMIT_NOFILE, &limit, NULL), 0);
}

#define CROWD 50

/* Clients have used up all files that a node may open. Connected clients must still be served. New ones must wait until
 * others disconnect. */
Test(crowd, a_node_without_free_descriptors_serves_its_clients_and_later_the_others)
{
    redisContext *contexts[CROWD];
    struct cluster *cluster = serving_start(3, TOLERANT);
    int leader = cluster_settle(cluster), id = leader % 3 + 1;
    uint64_t term = cluster->leader_term;
    limit_files(cluster, id, CROWD / 2);
    for (int i = 0; i < CROWD; i++)
        contexts[i] = serving_connect(cluster, id);
    cluster_expect(cluster, id, EVENT_CLIENTS_WAIT ": Couldn't accept a connection: Too many open files");
    for (int i = 0; i < CROWD / 4; i++)
        cr_assert_eq(atol(serving_ask(contexts[i], "INCR a")), i + 1);
    redisAppendCommand(contexts[CROWD - 1], "INCR b");
    serving_flush(contexts[CROWD - 1]);
    for (int i = 0; i < CROWD - 1; i++)
        redisFree(contexts[i]);
    cr_assert_str_eq(serving_take(contexts[CROWD - 1]), "1");
    redisFree(contexts[CROWD - 1]);
    cr_assert_eq(cluster_settle(cluster), leader);
    cr_assert_eq(cluster->leader_term, term);
    cluster_free(cluster);
}

/* Unknown connections have used up all files that a node may open. The node closes them after one second without a
 * hello. A peer that connects meanwhile must get in. */
Test(crowd, a_node_without_free_descriptors_can_still_be_reached_by_its_peers)
{
    redisContext *strangers[CROWD];
    struct cluster *cluster = serving_start(3, TOLERANT);
    int leader = cluster_settle(cluster), id = leader % 3 + 1, other = id % 3 + 1;
    cluster_kill(cluster, other);
    limit_files(cluster, id, 5);
    for (int i = 0; i < CROWD; i++)
        strangers[i] = redisConnect("127.0.0.1", cluster_node(cluster, id)->port);
    cluster_expect(cluster, id, EVENT_CONNECTIONS_WAIT ": Couldn't accept a connection: Too many open files");
    cluster_start_node(cluster, other, NULL);
    cluster_kill(cluster, leader); /* the two others need each other now */
    cluster_settle(cluster);
    for (int i = 0; i < CROWD; i++)
        redisFree(strangers[i]);
    cluster_free(cluster);
}

/* Starts all nodes with a limit that the shell's ulimit sets. 0: there is none. */
static void start_limited(struct cluster *cluster, char kind, int limit)
{
    char path[CLUSTER_PATH_MAX], text[20] = "unlimited";
    if (limit > 0)
        snprintf(text, sizeof text, "%d", limit);
    cluster_path(cluster, "limited", path);
    FILE *file = fopen(path, "w");
    cr_assert_not_null(file);
    fprintf(file, "#!/bin/sh\nulimit -%c %s\nexec \"$MAILRAFTD\" \"$@\"\n", kind, text);
    cr_assert(fchmod(fileno(file), 0700) == 0 && fclose(file) == 0);
    cr_assert_eq(setenv("LIMITED", path, 1), 0);
    cluster->program = "LIMITED";
    for (int id = 1; id <= cluster->count; id++)
        cluster_start_node(cluster, id, NULL);
}

#define FILES_ALLOWED 600

/* As many clients as possible connect to a node that may open only few files. Some must get an error, so that the node
 * can still open files for its peers and its log. */
Test(crowd, clients_cannot_take_the_descriptors_that_a_node_needs_for_its_peers)
{
    static redisContext *contexts[FILES_ALLOWED];
    struct cluster *cluster = serving_new(3, "\"client_timeout_ms\":3600000," TOLERANT);
    int served = 0;
    start_limited(cluster, 'n', FILES_ALLOWED);
    int leader = cluster_settle(cluster), id = leader % 3 + 1, other = id % 3 + 1;
    cluster_expect(cluster, id, EVENT_CLIENTS_LIMITED, FILES_ALLOWED / 2);
    for (int i = 0; i < FILES_ALLOWED; i++) {
        contexts[i] = serving_connect(cluster, id);
        served += strcmp(serving_ask(contexts[i], "PING"), "PONG") == 0; /* otherwise the answer is an error */
    }
    cr_assert_eq(served, FILES_ALLOWED / 2);
    cluster_kill(cluster, other);
    cluster_start_node(cluster, other, NULL);
    cluster_kill(cluster, leader); /* the two others need each other now */
    cluster_settle(cluster);
    cr_assert_eq(atol(serving_ask(contexts[0], "INCR a")), 1);
    for (int i = 0; i < FILES_ALLOWED; i++)
        redisFree(contexts[i]);
    cluster_free(cluster);
}

/* ---- Memory ---- */

/* The parts have a megabyte each. With sanitizers there is no limit to reach, so a few are enough. */
#define PARTS_MAX (KIB_ALLOWED == 0 ? 20 : 800)

/* Lengthens some values until there is no room, and checks that all nodes go on. */
static void fill(struct cluster *cluster, int id)
{
    static char part[1000000];
    memset(part, 'p', sizeof part - 1);
    redisContext *context = serving_connect(cluster, id);
    const char *answer = "";
    for (int i = 0; i < PARTS_MAX && strncmp(answer, "-OOM", 4) != 0; i++)
        answer = serving_ask(context, "APPEND large%d %s", i % 4, part);
    cr_assert(KIB_ALLOWED == 0 || strncmp(answer, "-OOM", 4) == 0, "%s", answer);
    redisFree(context);
    for (int other = 1; other <= 3; other++)
        assert_answer_of(cluster, other, "OK", "SET large0 small");
}

/* Every node carries out what is in the log, and again at each start. So if a command needed more memory than a node
 * has, it would end all of them for good. */
Test(crowd, a_client_cannot_use_up_the_memory_of_all_nodes)
{
    struct cluster *cluster = serving_new(3, "\"client_timeout_ms\":60000," TOLERANT);
    start_limited(cluster, 'd', KIB_ALLOWED);
    fill(cluster, cluster_settle(cluster) % 3 + 1);
    for (int id = 1; id <= 3; id++)
        cluster_kill(cluster, id);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    fill(cluster, cluster_settle(cluster));
    cluster_free(cluster);
}

/* ---- Idle connections ---- */

static void allow_files(void)
{
    struct rlimit limit;
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    if (limit.rlim_max < IDLE_COUNT + OTHER_FILES) {
        limit.rlim_max = IDLE_COUNT + OTHER_FILES; /* this fails without the right to raise the limit */
        limit.rlim_cur = limit.rlim_max;
        if (setrlimit(RLIMIT_NOFILE, &limit) != 0)
            cr_skip_test("skipped: a process may not have %d files here", IDLE_COUNT + OTHER_FILES);
        return;
    }
    limit.rlim_cur = limit.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

Test(crowd, ten_thousand_connections_may_be_idle)
{
    static redisContext *contexts[IDLE_COUNT];
    allow_files();
    struct cluster *cluster = serving_start(3, "\"max_clients\":10100," TOLERANT);
    int id = cluster_settle(cluster) % 3 + 1;
    for (int i = 0; i < IDLE_COUNT; i++)
        contexts[i] = serving_connect(cluster, id);
    for (int i = 0; i < IDLE_COUNT; i += 100)
        assert_answer(contexts[i], "PONG", "PING");
    assert_answer(contexts[IDLE_COUNT - 1], "PONG", "PING");
    assert_served(cluster, id);
    cr_assert_geq(connected_clients(cluster, id), IDLE_COUNT + 1);
    for (int i = 0; i < IDLE_COUNT; i++)
        redisFree(contexts[i]);
    cluster_wait(cluster, "the clients' end", have_gone, &id);
    assert_served(cluster, id);
    cluster_free(cluster);
}
