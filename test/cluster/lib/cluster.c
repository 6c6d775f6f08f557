#include "cluster/lib/cluster.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ftw.h>
#include <json-c/json.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "check.h"
#include "raft/members/refound.h"

/* ---- Setting up ---- */

void cluster_path(const struct cluster *cluster, const char *name, char path[CLUSTER_PATH_MAX])
{
    snprintf(path, CLUSTER_PATH_MAX, "%s/%s", cluster->folder, name);
}

static void config_path(const struct cluster *cluster, int id, char path[CLUSTER_PATH_MAX])
{
    char name[32];
    snprintf(name, sizeof(name), "node%d.json", id);
    cluster_path(cluster, name, path);
}

static void write_member(FILE *file, const struct cluster_node *node, int port, const char *before)
{
    fprintf(file, "%s{\"id\":%d,\"peer\":\"%s:%d\"", before, node->id, node->host, port);
    if (node->client_port != 0)
        fprintf(file, ",\"client\":\"%s:%d\"", node->host, node->client_port);
    if (node->admin_port != 0)
        fprintf(file, ",\"admin\":\"%s:%d\"", node->host, node->admin_port);
    fputc('}', file);
}

/* Writes a comma and the settings, with those of steady.json in place of STEADY. A node without a port for clients
 * gets no client_timeout_ms, because the library would warn of that key. */
static void write_settings(FILE *file, const char *settings, bool has_clients)
{
    const char *steady = strstr(settings, STEADY), *comma = "";
    fprintf(file, ",%.*s", steady != NULL ? (int)(steady - settings) : (int)strlen(settings), settings);
    if (steady == NULL)
        return;
    json_object *all = json_object_from_file("test/cluster/lib/steady.json");
    cr_assert_not_null(all);
    struct json_object_iter each;
    json_object_object_foreachC(all, each)
    {
        if (strstr(settings, each.key) != NULL || (!has_clients && strcmp(each.key, "client_timeout_ms") == 0))
            continue;
        fprintf(file, "%s\"%s\":%s", comma, each.key, json_object_to_json_string_ext(each.val, JSON_C_TO_STRING_PLAIN));
        comma = ",";
    }
    json_object_put(all);
    fputs(steady + strlen(STEADY), file);
}

void cluster_write_config(struct cluster *cluster, int id, const int *ports, const char *settings)
{
    char path[CLUSTER_PATH_MAX];
    config_path(cluster, id, path);
    FILE *file = fopen(path, "w");
    cr_assert_not_null(file);
    fprintf(file, "{\"id\":%d,\"data_dir\":\"data{id}\",\"cluster\":{\"name\":\"test\",\"members\":[", id);
    for (int i = 0; i < cluster->listed; i++)
        write_member(file, &cluster->nodes[i], ports[i], i > 0 ? "," : "");
    fputc(']', file);
    if (cluster->secret != NULL)
        fprintf(file, cluster->secret[0] == '{' ? ",\"secret\":%s" : ",\"secret\":\"%s\"", cluster->secret);
    fprintf(file, ",\"birth\":\"%s\"}", cluster->birth);
    if (settings != NULL)
        write_settings(file, settings, cluster->nodes[id - 1].client_port != 0);
    fputs("}\n", file);
    cr_assert_eq(fclose(file), 0);
}

void cluster_write_config_of(struct cluster *cluster, int id, const char *settings)
{
    int ports[CLUSTER_NODES_MAX];
    for (int i = 0; i < cluster->count; i++)
        ports[i] = cluster->nodes[i].port;
    cluster_write_config(cluster, id, ports, settings);
}

void cluster_write_configs(struct cluster *cluster, const char *settings)
{
    for (int id = 1; id <= cluster->count; id++)
        cluster_write_config_of(cluster, id, settings);
}

void cluster_make_certificates(const struct cluster *cluster, const char *edit)
{
    char count[16];
    snprintf(count, sizeof count, "%d", cluster->count);
    process_run((const char *[]){"test/cluster/certificates", cluster->folder, count, edit, NULL});
}

void cluster_reach(struct cluster *cluster, int from, int to, const char *host, int port)
{
    struct cluster_node *node = cluster_node(cluster, from);
    snprintf(node->reach[to - 1], sizeof node->reach[0], "%d=%s:%d", to, host, port);
}

struct cluster *cluster_new(int count, const char *settings)
{
    struct cluster *cluster = calloc(1, sizeof(*cluster));
    cr_assert(cluster != NULL && count <= CLUSTER_NODES_MAX);
    signal(SIGPIPE, SIG_IGN);
    cluster->count = cluster->listed = count;
    cluster->program = "MAILRAFTD";
    cluster->birth = "all";
    cluster->wait_ms = PROCESS_WAIT_MS;
    const char *top = getenv("TMPDIR"); /* a long one would leave no room for the paths of Unix sockets */
    snprintf(cluster->folder, sizeof cluster->folder, "%s/mailraft-test-XXXXXX",
             top != NULL && top[0] == '/' && strlen(top) < 20 ? top : "/tmp");
    cr_assert_not_null(mkdtemp(cluster->folder));
    for (int i = 0; i < count; i++) {
        struct cluster_node *node = &cluster->nodes[i];
        node->id = i + 1;
        node->host = "127.0.0.1";
        snprintf(node->name, sizeof(node->name), "node %d", node->id);
        node->port = port_hold(&node->port_holder);
    }
    cluster_write_configs(cluster, settings);
    return cluster;
}

struct cluster *cluster_start(int count, const char *settings)
{
    struct cluster *cluster = cluster_new(count, settings);
    for (int id = 1; id <= count; id++)
        cluster_start_node(cluster, id, NULL);
    return cluster;
}

/* ---- Reading ---- */

struct cluster_node *cluster_node(struct cluster *cluster, int id)
{
    cr_assert(id >= 1 && id <= cluster->count);
    return &cluster->nodes[id - 1];
}

/* Returns the value behind " key=", or NULL if there is none. */
static const char *value_of(const char *line, const char *key)
{
    char pattern[40];
    snprintf(pattern, sizeof(pattern), " %s=", key);
    const char *found = strstr(line, pattern);
    return found != NULL ? found + strlen(pattern) : NULL;
}

uint64_t line_number(const char *line, const char *key)
{
    const char *value = value_of(line, key);
    cr_assert(value != NULL, "no %s= in: %s", key, line);
    return strtoull(value, NULL, 10);
}

uint64_t cluster_recovered_term(void)
{
    return REFOUND_TERM_GAP + (uint64_t)(time(NULL) - 600 - REFOUND_EPOCH_S);
}

static void note_leader(struct cluster *cluster, struct cluster_node *node)
{
    uint64_t place = node->term - cluster->first_term;
    cr_assert(place < CLUSTER_TERMS_MAX, "the terms have run away");
    int other = cluster->leader_of[place];
    cr_assert(other == 0 || other == node->id, "nodes %d and %d both lead in term %llu", other, node->id,
              (unsigned long long)node->term);
    cluster->leader_of[place] = node->id;
    node->follows = node->id;
    node->follows_term = node->term;
    if (node->term > cluster->leader_term) {
        cluster->leader_term = node->term;
        cluster->leader = node->id;
    }
}

/* Returns what follows the text of an event in a line, or NULL if the line is about something else. */
static const char *after_event(const char *line, const char *event)
{
    const char *found = strstr(line, event);
    return found != NULL ? found + strlen(event) : NULL;
}

/* Returns the leader that made a candidate give up, according to the cause in the line. 0: the cause names no
 * leader. */
static int found_leader(const char *line)
{
    static const char BEFORE[] = " cause=\"";
    const char *cause = strstr(line, BEFORE);
    int leader = 0, end = 0;
    if (cause != NULL)
        sscanf(cause + strlen(BEFORE), CAUSE_OTHER_LEADS "%n", &leader, &end);
    return end > 0 ? leader : 0;
}

/* A candidate whose pre-vote failed may still know the leader of its term. It does not report that leader again. */
static void note_candidate_gave_up(struct cluster_node *node, const char *line)
{
    node->follows = found_leader(line);
    node->follows_term = node->term;
    if (node->follows == 0 && node->told_term == node->term)
        node->follows = node->told;
}

static void note_line(struct cluster *cluster, struct cluster_node *node, const char *line)
{
    uint64_t term = line_number(line, "term");
    node->is_starting = node->is_starting && term == 0 && after_event(line, "Started ") == NULL;
    if (node->is_starting)
        return;
    cr_assert(term >= node->term, "the term of node %d went back: %s", node->id, line);
    node->term = term;
    const char *leader = after_event(line, EVENT_FOLLOWING_LEADER);
    if (leader != NULL) {
        node->follows = node->told = atoi(leader);
        node->follows_term = node->told_term = term;
    } else if (after_event(line, EVENT_LEADER) != NULL) {
        note_leader(cluster, node);
    } else if (after_event(line, EVENT_CANDIDATE_TO_FOLLOWER) != NULL) {
        note_candidate_gave_up(node, line);
    } else if (after_event(line, EVENT_LEADER_TO_FOLLOWER) != NULL ||
               after_event(line, EVENT_FOLLOWER_TO_CANDIDATE) != NULL || after_event(line, EVENT_HAND_OVER) != NULL) {
        node->follows = 0;
    }
}

static void read_lines(struct cluster *cluster, int wait_ms)
{
    struct process *processes[CLUSTER_NODES_MAX];
    for (int i = 0; i < cluster->count; i++)
        processes[i] = &cluster->nodes[i].process;
    process_read(processes, cluster->count, wait_ms);
    for (int i = 0; i < cluster->count; i++) {
        const char *line;
        while ((line = process_next_line(processes[i])) != NULL)
            note_line(cluster, &cluster->nodes[i], line);
    }
}

#define LOG_SHOWN_MAX 100000 /* bytes at the end of each output */

void cluster_print_logs(const struct cluster *cluster)
{
    for (int i = 0; i < cluster->count; i++)
        for (int which = 0; which < 2; which++) {
            const struct printed *printed = &cluster->nodes[i].process.printed[which];
            if (printed->text != NULL)
                fprintf(stderr, "---- node %d%s\n%s", i + 1, which == 1 ? ", standard error" : "",
                        printed->text + (printed->size > LOG_SHOWN_MAX ? printed->size - LOG_SHOWN_MAX : 0));
        }
}

void cluster_wait(struct cluster *cluster, const char *what, bool (*holds)(struct cluster *cluster, void *context),
                  void *context)
{
    struct process_wait wait = {.patience_ms = cluster->wait_ms};
    read_lines(cluster, 0);
    while (!holds(cluster, context)) {
        if (process_is_overdue(&wait)) {
            cluster_print_logs(cluster);
            cr_assert_fail("timed out waiting for %s", what);
        }
        read_lines(cluster, 50);
    }
}

struct expected {
    int id;
    bool is_error; /* the line comes on standard error */
    const char *text, *line;
};

static bool line_has_come(struct cluster *cluster, void *context)
{
    struct expected *expected = context;
    struct process *process = &cluster_node(cluster, expected->id)->process;
    struct printed *printed = &process->printed[expected->is_error];
    if (printed->text == NULL || strstr(printed->text + printed->seen, expected->text) == NULL ||
        strchr(strstr(printed->text + printed->seen, expected->text), '\n') == NULL)
        return false;
    expected->line = (expected->is_error ? process_expect_error : process_expect)(process, expected->text);
    return true;
}

#define EXPECTED_MAX 300 /* longest text */

const char *cluster_expect(struct cluster *cluster, int id, const char *format, ...)
{
    char text[EXPECTED_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    struct expected expected = {.id = id, .text = text};
    cluster_wait(cluster, text, line_has_come, &expected);
    return expected.line;
}

const char *cluster_expect_error(struct cluster *cluster, int id, const char *text)
{
    struct expected expected = {.id = id, .is_error = true, .text = text};
    cluster_wait(cluster, text, line_has_come, &expected);
    return expected.line;
}

void cluster_assert_never(struct cluster *cluster, int id, const char *format, ...)
{
    char text[EXPECTED_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    read_lines(cluster, 0);
    const char *printed = cluster_node(cluster, id)->process.printed[0].text;
    cr_assert(printed == NULL || strstr(printed, text) == NULL, "node %d said \"%s\":\n%s", id, text, printed);
}

/* ---- Leaders ---- */

static bool later_leader(struct cluster *cluster, void *context)
{
    return cluster->leader_term > *(uint64_t *)context;
}

int cluster_later_leader(struct cluster *cluster, uint64_t term)
{
    cluster_wait(cluster, "another leader", later_leader, &term);
    return cluster->leader;
}

static bool is_up(const struct cluster_node *node)
{
    return node->process.pid != 0 && !node->paused;
}

bool cluster_is_settled(struct cluster *cluster)
{
    if (cluster->leader == 0 || !is_up(cluster_node(cluster, cluster->leader)))
        return false;
    for (int i = 0; i < cluster->count; i++) {
        const struct cluster_node *node = &cluster->nodes[i];
        if (is_up(node) && (node->follows != cluster->leader || node->follows_term != cluster->leader_term))
            return false;
    }
    return true;
}

static bool settled(struct cluster *cluster, void *context)
{
    (void)context;
    return cluster_is_settled(cluster);
}

int cluster_settle(struct cluster *cluster)
{
    cluster_wait(cluster, "a leader whom all follow", settled, NULL);
    if (cluster->is_unborn) {
        cluster->is_unborn = false;
        cluster_await_birth(cluster);
        cluster_wait(cluster, "a leader whom all follow", settled, NULL);
    }
    return cluster->leader;
}

static bool all_are_born(struct cluster *cluster, void *context)
{
    (void)context;
    for (int i = 0; i < cluster->count; i++) {
        const char *printed = cluster->nodes[i].process.printed[0].text;
        if (is_up(&cluster->nodes[i]) && (printed == NULL || strstr(printed, EVENT_BORN) == NULL))
            return false;
    }
    return true;
}

void cluster_await_birth(struct cluster *cluster)
{
    cluster_wait(cluster, "the birth at every node", all_are_born, NULL);
}

/* ---- Starting and stopping nodes ---- */

static bool has_no_data(const struct cluster *cluster)
{
    char path[CLUSTER_PATH_MAX];
    for (int id = 1; id <= cluster->count; id++) {
        snprintf(path, sizeof path, "%s/data%d/identity", cluster->folder, id);
        if (access(path, F_OK) == 0)
            return false;
    }
    return true;
}

void cluster_start_node(struct cluster *cluster, int id, const char *const *environment)
{
    struct cluster_node *node = cluster_node(cluster, id);
    char path[CLUSTER_PATH_MAX];
    const char *program = getenv(cluster->program);
    config_path(cluster, id, path);
    cr_assert(program != NULL, "%s must name the program to test", cluster->program);
    cluster->is_unborn = has_no_data(cluster) || cluster->is_unborn;
    node->paused = false;
    node->asked = 0;
    node->follows = 0;
    node->told_term = 0;
    node->is_starting = true;
    const char *arguments[2 * CLUSTER_NODES_MAX + 4] = {program, path}, **next = arguments + 2;
    for (int i = 0; i < cluster->count; i++)
        if (node->reach[i][0] != '\0') {
            *next++ = "--reach";
            *next++ = node->reach[i];
        }
    *next = node->option;
    process_start(&node->process, node->name, arguments, environment);
}

int cluster_await_end(struct cluster *cluster, int id)
{
    struct cluster_node *node = cluster_node(cluster, id);
    int status = process_await_end(&node->process);
    node->paused = false;
    read_lines(cluster, 0);
    node->follows = 0;
    return status;
}

void cluster_kill(struct cluster *cluster, int id)
{
    process_signal(&cluster_node(cluster, id)->process, SIGKILL);
    cr_assert_eq(cluster_await_end(cluster, id), 128 + SIGKILL);
}

void cluster_stop(struct cluster *cluster, int id)
{
    struct process *process = &cluster_node(cluster, id)->process;
    process_signal(process, SIGTERM);
    cr_assert_eq(cluster_await_end(cluster, id), 0, "%s", process->printed[1].text);
}

void cluster_pause(struct cluster *cluster, int id)
{
    process_signal(&cluster_node(cluster, id)->process, SIGSTOP);
    cluster_node(cluster, id)->paused = true;
}

void cluster_resume(struct cluster *cluster, int id)
{
    cluster_node(cluster, id)->paused = false;
    process_signal(&cluster_node(cluster, id)->process, SIGCONT);
}

/* ---- The end ---- */

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status, (void)type, (void)walk;
    return remove(path);
}

void cluster_free(struct cluster *cluster)
{
    read_lines(cluster, 0);
    for (int i = 0; i < cluster->count; i++) {
        const char *errors = cluster->nodes[i].process.printed[1].text;
        cr_assert(errors == NULL || strstr(errors, "Sanitizer") == NULL, "node %d:\n%s", i + 1, errors);
        process_fini(&cluster->nodes[i].process);
        close(cluster->nodes[i].port_holder);
        if (cluster->nodes[i].client_port != 0)
            close(cluster->nodes[i].client_port_holder);
        if (cluster->nodes[i].admin_port != 0)
            close(cluster->nodes[i].admin_port_holder);
    }
    nftw(cluster->folder, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
    free(cluster);
}
