#include "nodes.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "state_log.h"

#define STAMP_LENGTH 27 /* 2026-11-23T06:31:12.345678Z */

const struct settings DEFAULT_SETTINGS = {"default", 150, 300, 50, true, false, NULL};

/* ---- Cleaning up, also after an error or a signal ---- */

static struct nodes *left_at_exit; /* for atexit(), which passes no arguments */
static volatile sig_atomic_t interrupted;

static void leave(void)
{
    while (left_at_exit != NULL)
        nodes_close(left_at_exit);
}

static void on_signal(int signal)
{
    interrupted = signal;
}

static void prepare_end(struct nodes *nodes)
{
    static bool prepared;
    nodes->opened_before = left_at_exit;
    left_at_exit = nodes;
    if (prepared)
        return;
    prepared = true;
    atexit(leave);
    sigaction(SIGINT, &(struct sigaction){.sa_handler = on_signal}, NULL);
    sigaction(SIGTERM, &(struct sigaction){.sa_handler = on_signal}, NULL);
}

/* ---- Setting up ---- */

/* Nodes get an address for clients only if they shall serve clients. */
static void write_member(FILE *file, const struct nodes *nodes, const struct settings *settings, int id)
{
    const struct bench_node *node = &nodes->list[id - 1];
    fprintf(file, "%s{\"id\": %d, \"peer\": \"127.0.0.1:%d\"", id > 1 ? ", " : "", id, node->port);
    if (settings->serves_clients)
        fprintf(file, ", \"client\": \"127.0.0.1:%d\"", node->client_port);
    fprintf(file, "}");
}

static void write_config(const struct nodes *nodes, const struct settings *settings)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/config.json", nodes->folder);
    FILE *file = fopen(path, "w");
    if (file == NULL)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
    fprintf(file, "{\"data_dir\": \"{id}\", \"cluster\": {\"name\": \"bench\", \"members\": [");
    for (int id = 1; id <= nodes->count; id++)
        write_member(file, nodes, settings, id);
    fprintf(file, "]}, \"election_timeout_ms\": {\"min\": %d, \"max\": %d}, \"heartbeat_ms\": %d, ",
            settings->timeout_min_ms, settings->timeout_max_ms, settings->heartbeat_ms);
    fprintf(file, "\"fast_failover\": %s%s}\n", settings->fast_failover ? "true" : "false",
            settings->more != NULL ? settings->more : "");
    if (fclose(file) != 0)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
}

void nodes_add(struct nodes *nodes, const struct settings *settings)
{
    assert(nodes->count < NODES_MAX);
    struct bench_node *node = &nodes->list[nodes->count++];
    node->output = -1;
    node->port = port_hold(&node->port_holder);
    node->client_port = port_hold(&node->client_port_holder);
    write_config(nodes, settings);
}

void nodes_open(struct nodes *nodes, const struct workplace *workplace, const struct settings *settings, int count)
{
    *nodes = (struct nodes){.program = workplace->program};
    snprintf(nodes->folder, sizeof nodes->folder, "%.900s/%s", workplace->folder, settings->name);
    snprintf(nodes->stuck_path, sizeof nodes->stuck_path, "%s/%s-stuck.log", workplace->slowest, settings->name);
    prepare_end(nodes);
    folder_make(nodes->folder);
    for (int i = 0; i < count; i++)
        nodes_add(nodes, settings);
}

void nodes_close(struct nodes *nodes)
{
    left_at_exit = nodes->opened_before;
    for (int i = 0; i < nodes->count; i++) {
        if (nodes->list[i].pid != 0) {
            nodes_kill(nodes, i + 1);
            nodes_reap(nodes, i + 1);
        }
        close(nodes->list[i].port_holder);
        close(nodes->list[i].client_port_holder);
    }
    folder_remove(nodes->folder);
    memory_free(nodes->record);
}

/* ---- Processes ---- */

/* Runs in the child process and becomes the program. May only make system calls. */
static void become_node(const struct nodes *nodes, int id, pid_t parent, int output)
{
    char path[PATH_MAX], number[12];
    snprintf(path, sizeof path, "%s/config.json", nodes->folder);
    snprintf(number, sizeof number, "%d", id);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent || dup2(output, STDOUT_FILENO) < 0)
        _exit(1);
    execl(nodes->program, nodes->program, "--id", number, path, (char *)NULL);
    fprintf(stderr, "bench: Couldn't run %s: %s\n", nodes->program, strerror(errno));
    _exit(1);
}

void nodes_start(struct nodes *nodes, int id)
{
    struct bench_node *node = &nodes->list[id - 1];
    int ends[2];
    pid_t parent = getpid();
    assert(node->pid == 0);
    if (pipe2(ends, O_CLOEXEC) != 0 || fcntl(ends[0], F_SETFL, O_NONBLOCK) != 0)
        bench_die("Couldn't make a pipe: %s", strerror(errno));
    pid_t pid = fork();
    if (pid < 0)
        bench_die("Couldn't start node %d: %s", id, strerror(errno));
    if (pid == 0)
        become_node(nodes, id, parent, ends[1]);
    close(ends[1]);
    *node = (struct bench_node){.pid = pid, .output = ends[0], .port = node->port, .client_port = node->client_port};
}

void nodes_start_all(struct nodes *nodes)
{
    for (int id = 1; id <= nodes->count; id++)
        nodes_start(nodes, id);
}

void nodes_kill(struct nodes *nodes, int id)
{
    struct bench_node *node = &nodes->list[id - 1];
    node->ending = true;
    kill(node->pid, SIGKILL);
}

void nodes_reap(struct nodes *nodes, int id)
{
    struct bench_node *node = &nodes->list[id - 1];
    while (waitpid(node->pid, NULL, 0) < 0 && errno == EINTR)
        ;
    if (node->output >= 0)
        close(node->output);
    node->output = -1;
    node->pid = 0;
    node->leader = 0;
    node->following = false;
}

/* ---- The record ---- */

void nodes_forget_record(struct nodes *nodes)
{
    nodes->record_size = 0;
}

static void record_line(struct nodes *nodes, const char *line, size_t size)
{
    if (nodes->record_size + size > nodes->record_room) {
        nodes->record_room = 2 * (nodes->record_size + size);
        nodes->record = memory_resize(nodes->record, nodes->record_room);
    }
    memcpy(nodes->record + nodes->record_size, line, size);
    nodes->record_size += size;
}

void nodes_note(struct nodes *nodes, int64_t wall_us, const char *text)
{
    char line[200], stamp[32];
    time_t seconds = (time_t)(wall_us / 1000000);
    struct tm utc;
    strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", gmtime_r(&seconds, &utc));
    int size = snprintf(line, sizeof line, "%s.%06dZ bench %.100s\n", stamp, (int)(wall_us % 1000000), text);
    record_line(nodes, line, (size_t)size);
}

static int compare_lines(const void *left, const void *right)
{
    const char *a = *(const char *const *)left, *b = *(const char *const *)right;
    int order = strncmp(a, b, STAMP_LENGTH);
    return order != 0 ? order : (a > b) - (a < b);
}

void nodes_save_record(struct nodes *nodes, const char *path)
{
    FILE *file = fopen(path, "w");
    if (file == NULL)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
    record_line(nodes, "", 1);
    const char **lines = memory_new(nodes->record_size * sizeof *lines);
    size_t count = 0;
    for (char *rest = nodes->record, *line; (line = strsep(&rest, "\n")) != NULL;)
        if (*line != '\0')
            lines[count++] = line;
    qsort(lines, count, sizeof *lines, compare_lines);
    for (size_t i = 0; i < count; i++)
        fprintf(file, "%s\n", lines[i]);
    memory_free(lines);
    nodes_forget_record(nodes); /* strsep() has changed it */
    if (fclose(file) != 0)
        bench_die("Couldn't write %s: %s", path, strerror(errno));
}

void nodes_die_stuck(struct nodes *nodes, const char *waited_for)
{
    nodes_save_record(nodes, nodes->stuck_path);
    bench_die("Waited %d seconds for %s; the nodes' state logs: %s", NODES_WAIT_US / 1000000, waited_for,
              nodes->stuck_path);
}

/* ---- Reading the state logs ---- */

static int64_t parse_stamp(const char *stamp)
{
    struct tm utc = {0};
    const char *fraction = strptime(stamp, "%Y-%m-%dT%H:%M:%S.", &utc);
    return fraction == NULL ? 0 : (int64_t)timegm(&utc) * 1000000 + atoi(fraction);
}

static bool begins(const char *text, const char *with)
{
    return strncmp(text, with, strlen(with)) == 0;
}

/* Returns whether the event begins with this text and the id of a node. */
static bool names(const char *event, const char *begin, int *id)
{
    if (!begins(event, begin))
        return false;
    *id = atoi(event + strlen(begin));
    return *id >= 1 && *id <= NODES_MAX;
}

static void understand_connection(struct bench_node *node, const char *event)
{
    int id;
    if (names(event, EVENT_CONNECTED, &id))
        node->connected |= 1U << id;
    else if (names(event, EVENT_LOST_CONNECTION, &id) || names(event, EVENT_CLOSED_CONNECTION, &id))
        node->connected &= ~(1U << id);
}

static void understand(struct nodes *nodes, struct bench_node *node, const char *line, int64_t now_us)
{
    char stamp[STAMP_LENGTH + 1], role[12];
    uint64_t term;
    int event_at = 0;
    if (sscanf(line, "%27s node=%*d term=%" SCNu64 " role=%11s %n", stamp, &term, role, &event_at) != 3)
        return;
    const char *event = line + event_at;
    if (term != node->term)
        node->leader = 0;
    node->term = term;
    node->following = strcmp(role, "FOLLOWER") == 0;
    understand_connection(node, event);
    if (names(event, EVENT_FOLLOWING_LEADER, &node->leader))
        return;
    if (begins(event, EVENT_LEADER_TO_FOLLOWER))
        node->leader = 0;
    else if (begins(event, EVENT_FOLLOWER_TO_CANDIDATE) || begins(event, EVENT_HAND_OVER))
        node->stood_wall_us = parse_stamp(stamp);
    if (!begins(event, EVENT_LEADER))
        return;
    node->leader = (int)(node - nodes->list) + 1;
    node->led_us = now_us;
    node->led_wall_us = parse_stamp(stamp);
    nodes->leaders++;
}

static void cut_into_lines(struct nodes *nodes, struct bench_node *node, int64_t now_us)
{
    char *begin = node->text, *end;
    node->text[node->text_size] = '\0';
    while ((end = strchr(begin, '\n')) != NULL) {
        record_line(nodes, begin, (size_t)(end - begin) + 1);
        *end = '\0';
        understand(nodes, node, begin, now_us);
        begin = end + 1;
    }
    node->text_size -= (size_t)(begin - node->text);
    memmove(node->text, begin, node->text_size);
}

__attribute__((noreturn)) static void die_of_end(const struct nodes *nodes, struct bench_node *node)
{
    int status = 0;
    waitpid(node->pid, &status, 0);
    node->pid = 0;
    bench_die("Node %d ended by itself, with %s %d", (int)(node - nodes->list) + 1,
              WIFSIGNALED(status) ? "signal" : "status", WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
}

static void read_node(struct nodes *nodes, struct bench_node *node, int64_t now_us)
{
    size_t room = sizeof node->text - 1 - node->text_size;
    ssize_t got = read(node->output, node->text + node->text_size, room);
    if (got > 0) {
        node->text_size += (size_t)got;
        cut_into_lines(nodes, node, now_us);
        return;
    }
    if (got < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (!node->ending)
        die_of_end(nodes, node);
    close(node->output);
    node->output = -1;
}

void nodes_read(struct nodes *nodes, int64_t deadline_us)
{
    struct pollfd polled[NODES_MAX];
    int64_t wait_us = deadline_us - clock_now_us();
    if (wait_us < 0)
        wait_us = 0;
    for (int i = 0; i < nodes->count; i++)
        polled[i] = (struct pollfd){.fd = nodes->list[i].output, .events = POLLIN};
    struct timespec wait = {.tv_sec = wait_us / 1000000, .tv_nsec = wait_us % 1000000 * 1000};
    int ready = ppoll(polled, (nfds_t)nodes->count, &wait, NULL);
    int64_t now_us = clock_now_us();
    if (interrupted)
        bench_die("Interrupted");
    if (ready < 0 && errno != EINTR)
        bench_die("Couldn't wait for the nodes: %s", strerror(errno));
    for (int i = 0; ready > 0 && i < nodes->count; i++)
        if (polled[i].revents != 0)
            read_node(nodes, &nodes->list[i], now_us);
}

void nodes_watch(struct nodes *nodes, int64_t deadline_us)
{
    while (clock_now_us() < deadline_us)
        nodes_read(nodes, deadline_us);
}

int nodes_settled_leader(const struct nodes *nodes)
{
    int leader = nodes->list[0].leader;
    unsigned everybody = (1U << (nodes->count + 1)) - 2;
    if (leader == 0)
        return 0;
    for (int i = 0; i < nodes->count; i++) {
        const struct bench_node *node = &nodes->list[i];
        bool leads = i + 1 == leader;
        if (node->pid == 0 || node->leader != leader || node->term != nodes->list[0].term || node->following == leads ||
            (node->connected | 1U << (i + 1)) != everybody)
            return 0;
    }
    return leader;
}

int nodes_settle(struct nodes *nodes)
{
    int64_t deadline_us = clock_now_us() + NODES_WAIT_US;
    nodes_read(nodes, clock_now_us()); /* there may be news already */
    while (nodes_settled_leader(nodes) == 0) {
        if (clock_now_us() > deadline_us)
            nodes_die_stuck(nodes, "a leader that every node follows");
        nodes_read(nodes, deadline_us);
    }
    return nodes_settled_leader(nodes);
}
