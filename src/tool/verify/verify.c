/* verify.c - mailraft verify: finds the nodes, runs the clients of workload.h, and gives the verdict. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/date.h"
#include "base/memory.h"
#include "mailraftd/backups/rewind.h"
#include "tool/roster.h"
#include "tool/verify/workload.h"

#define DURATION_S   600
#define LONGEST_MAX  5 /* pauses */
#define RATE         50
#define WRITES_LEAST 100 /* a pass needs this many at all nodes together */
#define READS_LEAST  20  /* and this many at each node */

static const struct {
    const char *field, *title;
} KINDS[VIOLATION_COUNT] = {{"lost_writes", "Acknowledged writes that were lost"},
                            {"repeated_writes", "Writes executed twice, or despite being rejected"},
                            {"stale_reads", "Stale reads"},
                            {"half_transactions", "Partially executed transactions"}};

static double seconds(int64_t us)
{
    return (double)us / 1e6;
}

/* Notes a reason why the run cannot pass. */
__attribute__((format(printf, 2, 3))) static void doubt(struct tool *tool, const char *format, ...)
{
    char text[2 * MAILRAFT_ERROR_MESSAGE_MAX];
    va_list values;
    va_start(values, format);
    vsnprintf(text, sizeof text, format, values);
    va_end(values);
    json_object_array_add(field_at(tool->result, "doubts"), json_object_new_string(text));
}

/* ---- Finding the nodes ---- */

/* Takes a member's port if one is known, and otherwise its Unix socket. */
static void add_member(struct tool *tool, struct workload *workload, const struct json_object *member)
{
    const struct contact *contact = tool->contact;
    struct client_settings settings = contact->settings;
    settings.address = (struct address){.port = 0};
    for (int i = 0; i < contact->address_count && settings.address.port == 0; i++)
        if (contact->candidates[i].id == number_at(member, "id"))
            settings.address = contact->candidates[i].address;
    if (settings.address.host[0] != '\0' && workload->count < MEMBERS_MAX)
        workload_add(workload, &settings);
    else if (field_at(member, "client") != NULL)
        doubt(tool,
              "node %" PRId64 " has no address that this machine can use; pass the URL of each node as an argument",
              number_at(member, "id"));
}

static bool add_cluster(struct tool *tool, struct workload *workload)
{
    struct json_object *roster = NULL;
    if (contact_find(tool) == NULL)
        return false;
    if (!tool_flag(tool, "node") && (roster = roster_ask(tool)) == NULL &&
        !(contact_has_url(tool) && tool->contact->cluster_name == NULL && tool->err.os_errno == ENOTSUP))
        return false;
    if (item_at(roster, 1) != NULL) /* a single node may not know the address at which we reach it */
        JSON_FOR_EACH (member, roster)
            add_member(tool, workload, member);
    json_object_put(roster);
    if (workload->count == 0)
        workload_add(workload, &tool->contact->settings);
    return true;
}

static bool add_urls(struct tool *tool, struct workload *workload)
{
    if (tool_flag(tool, "url") || tool_flag(tool, "node"))
        return error_raise(&tool->err, &CONFIG_ERROR, "URL arguments cannot be combined with --url or --node");
    for (char **url = tool->arguments; *url != NULL; url++) {
        if (contact_add(tool, *url) == NULL)
            return false;
        workload_add(workload, &tool->contact->settings);
    }
    return true;
}

/* ---- The run ---- */

static bool open_calls(struct tool *tool, struct workload *workload)
{
    const char *path = tool_option(tool, "calls");
    struct stat file;
    if (path != NULL && stat(path, &file) == 0 && S_ISREG(file.st_mode) && file.st_size > 0)
        return error_raise(&tool->err, &CONFIG_ERROR, "%s already exists", path);
    return path == NULL || (workload->calls = fopen(path, "we")) != NULL ||
           error_raise_os(&tool->err, &CONFIG_ERROR, "Couldn't open %s", path);
}

static bool close_calls(struct workload *workload)
{
    bool has_failed = workload->calls != NULL && ferror(workload->calls);
    return (workload->calls == NULL || fclose(workload->calls) == 0) && !has_failed;
}

static uint64_t count_violations(const struct workload *workload)
{
    uint64_t sum = 0;
    for (int kind = 0; kind < VIOLATION_COUNT; kind++)
        sum += workload->violations[kind];
    return sum;
}

/* Prints a line, and returns whether the run shall go on. */
static bool show_progress(struct workload *workload)
{
    struct mailraft_buffer waits = {.bytes = NULL};
    uint64_t writes = 0, reads = 0;
    mutex_lock(&workload->mutex);
    int64_t now_us = workload_now_us(workload);
    for (const struct workload_node *node = workload->nodes; node < workload->nodes + workload->count; node++) {
        const struct workload_client *client = node->writer.waiting_since_us != 0 ? &node->writer : &node->reader;
        writes += node->writer.counts[OPERATION_OK];
        reads += node->reader.counts[OPERATION_OK];
        if (client->waiting_since_us != 0 && now_us - client->waiting_since_us >= WORKLOAD_PAUSE_US)
            buffer_print(&waits, "; waiting for %s (%.100s)", client->remote.name,
                         client->trouble[0] != '\0' ? client->trouble : "no reply");
    }
    uint64_t pauses = workload->pause_count, violations = count_violations(workload);
    bool goes_on = !workload->lacks_rights;
    mutex_unlock(&workload->mutex);
    mailraft_buffer_put(&waits, "", 1);
    tool_progress("%4.0f s  writes %" PRIu64 "  reads %" PRIu64 "  pauses %" PRIu64 "  violations %" PRIu64 "%s",
                  seconds(now_us), writes, reads, pauses, violations, (const char *)waits.bytes);
    buffer_fini(&waits);
    return goes_on;
}

/* Blocks the signals that end the run. They stay blocked, because timeout(1) sends its signal twice. */
static sigset_t block_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    if (signal(SIGHUP, SIG_IGN) != SIG_IGN) /* not under nohup */
        sigaddset(&signals, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    return signals;
}

static void watch(struct workload *workload, const sigset_t *signals, int64_t duration_s)
{
    tool_progress("Testing %d node%s for %" PRId64 " s, or until Ctrl-C, using the keys %s:*", workload->count,
                  workload->count > 1 ? "s" : "", duration_s, workload->prefix);
    for (int64_t now_us; (now_us = workload_now_us(workload)) < duration_s * 1000000;) {
        const struct timespec rest_of_second = {.tv_nsec = (1000000 - now_us % 1000000) * 1000 - 1};
        if (sigtimedwait(signals, NULL, &rest_of_second) > 0 || !show_progress(workload))
            break;
    }
    tool_progress(
        "Doing the final reads and deleting the test keys. Unresponsive nodes can delay this by up to 30 seconds");
}

/* ---- The verdict ---- */

static void report_client(struct tool *tool, struct json_object *node, const char *kind,
                          const struct workload_client *client)
{
    const uint64_t *counts = client->counts;
    int64_t median_us = workload_percentile_us(client, 50), p99_us = workload_percentile_us(client, 99);
    struct json_object *item = add_object(node, kind);
    add_number(item, "ok", counts[OPERATION_OK]);
    add_number(item, "failed", counts[OPERATION_REFUSED]);
    add_number(item, "unknown", counts[OPERATION_UNCERTAIN]);
    add_number(item, "median_us", (uint64_t)median_us);
    add_number(item, "p99_us", (uint64_t)p99_us);
    if (client->trouble[0] != '\0')
        doubt(tool, "%s on %s are still failing: %s", kind, client->remote.name, client->trouble);
    tool_say(tool, "%-6s %9" PRIu64 " %8" PRIu64 " %8" PRIu64 " %7g ms %7g ms  %s", kind, counts[OPERATION_OK],
             counts[OPERATION_REFUSED], counts[OPERATION_UNCERTAIN], 1e3 * seconds(median_us), 1e3 * seconds(p99_us),
             client->remote.name);
}

static void report_nodes(struct tool *tool, const struct workload *workload)
{
    struct json_object *list = add_list(tool->result, "nodes");
    uint64_t writes = 0;
    tool_say(tool, "\nCALLS         OK   FAILED  UNKNOWN     MEDIAN        P99  NODE");
    for (const struct workload_node *node = workload->nodes; node < workload->nodes + workload->count; node++) {
        struct json_object *item = add_item(list);
        add_text(item, "node", node->reader.remote.name);
        report_client(tool, item, "writes", &node->writer);
        report_client(tool, item, "reads", &node->reader);
        writes += node->writer.counts[OPERATION_OK];
        if (node->reader.counts[OPERATION_OK] < READS_LEAST)
            doubt(tool, "%s replied to fewer than %d reads", node->reader.remote.name, READS_LEAST);
    }
    if (writes < WRITES_LEAST)
        doubt(tool, "fewer than %d writes were acknowledged", WRITES_LEAST);
}

static int64_t length_of(const struct workload_pause *pause)
{
    return pause->ended_us - pause->began_us;
}

/* began: the time of day; NULL: the pause is shown by the seconds since the start. */
static void report_pause(struct tool *tool, struct json_object *list, const struct workload_pause *pause,
                         const char *began)
{
    char start[32];
    const char *calls = !pause->writes ? "reads" : pause->reads ? "reads and writes" : "writes";
    struct json_object *item = add_item(list);
    add_text(item, "node", pause->node->reader.remote.name);
    add_text(item, "calls", calls);
    add_number(item, "began_us", (uint64_t)pause->began_us);
    add_number(item, "length_us", (uint64_t)length_of(pause));
    add_flag(item, "until_the_end", pause->is_open);
    if (began != NULL)
        add_text(item, "began", began);
    snprintf(start, sizeof start, "%7.2f s", seconds(pause->began_us));
    tool_say(tool, "  at %s for %6.2f s: %s at %s%s", began != NULL ? began : start, seconds(length_of(pause)), calls,
             pause->node->reader.remote.name, pause->is_open ? ", until the end" : "");
}

static int compare_lengths(const void *one, const void *other)
{
    return (length_of(one) < length_of(other)) - (length_of(one) > length_of(other));
}

/* Leaves the pauses sorted by their lengths. */
static void report_pauses(struct tool *tool, struct workload *workload)
{
    char began[DATE_TEXT_MAX];
    size_t count = MIN(workload->pause_count, WORKLOAD_PAUSES_MAX);
    struct json_object *list = add_list(tool->result, "pauses");
    add_number(tool->result, "pause_count", workload->pause_count);
    tool_say(tool, "\nPauses: %" PRIu64, workload->pause_count);
    for (size_t i = 0; i < count; i++)
        report_pause(tool, list, &workload->pauses[i], NULL);
    qsort(workload->pauses, count, sizeof *workload->pauses, compare_lengths);
    list = add_list(tool->result, "longest_pauses");
    if (count > 0)
        tool_say(tool, "The longest:");
    for (const struct workload_pause *pause = workload->pauses; pause < workload->pauses + MIN(count, LONGEST_MAX);
         pause++)
        report_pause(tool, list, pause,
                     date_format(workload->began_wall_us + pause->began_us, DATE_MICROSECONDS, began));
}

static void report_call(struct tool *tool, struct json_object *list, const struct operation *call, const char *key)
{
    char name[32] = "a read";
    if (call->node == NULL) /* no call came before */
        return;
    if (call->number != 0)
        snprintf(name, sizeof name, "write %" PRId64, call->number);
    json_object_array_add(list, workload_describe(call, key));
    tool_say(tool, "    %.6f to %.6f s: %s at %s returned %" PRId64 " (copy %" PRId64 ", after write %" PRId64 ")%s",
             seconds(call->began_us), seconds(call->ended_us), name, call->node, call->value.count, call->value.copy,
             call->number != 0 ? call->previous : call->value.last, call->is_partial ? ", and errors" : "");
}

static void report_violations(struct tool *tool, const struct workload *workload, int kind)
{
    struct json_object *found = add_object(tool->result, KINDS[kind].field), *list = add_list(found, "evidence");
    add_number(found, "count", workload->violations[kind]);
    tool_say(tool, "%s: %" PRIu64, KINDS[kind].title, workload->violations[kind]);
    for (uint64_t i = 0; i < workload->violations[kind] && i < WORKLOAD_EVIDENCE_MAX; i++) {
        const struct workload_evidence *evidence = &workload->evidence[kind][i];
        struct json_object *calls = json_object_new_array();
        json_object_array_add(list, calls);
        tool_say(tool, "  %s", evidence->key);
        report_call(tool, calls, &evidence->earlier, evidence->key);
        report_call(tool, calls, &evidence->call, evidence->key);
    }
}

static int report(struct tool *tool, struct workload *workload)
{
    report_nodes(tool, workload);
    report_pauses(tool, workload);
    for (int kind = 0; kind < VIOLATION_COUNT; kind++)
        report_violations(tool, workload, kind);
    if (!workload->has_final_read)
        doubt(tool, "no writable node replied to the final read");
    if (workload->lacks_rights)
        doubt(tool, "the test stopped early, because a command was rejected with NOPERM");
    if (workload->has_vanished)
        doubt(tool, "a key disappeared, but the server's eviction policy may have removed it");
    struct json_object *doubts = field_at(tool->result, "doubts");
    bool fails = count_violations(workload) > 0, passes = !fails && item_at(doubts, 0) == NULL;
    add_text(tool->result, "verdict", fails ? "failed" : passes ? "passed" : "unknown");
    tool_say(tool, "\n%s", fails ? "FAILED" : passes ? "PASSED" : "COULD NOT TELL");
    JSON_FOR_EACH (reason, doubts)
        tool_say(tool, "  %s", json_object_get_string(reason));
    for (const struct workload_node *node = workload->nodes; node < workload->nodes + workload->count; node++)
        if (node->may_still_write)
            tool_warn(tool, "a delayed write on %s may recreate the test key %s", node->writer.remote.name, node->key);
    return fails ? TOOL_ATTENTION : passes ? TOOL_DONE : TOOL_UNKNOWN;
}

static int fail_to_begin(struct tool *tool)
{
    const struct mailraft_error cause = tool->err;
    if (error_is(&cause, &CONNECT_ERROR) || strstr(cause.message, "CLUSTERDOWN") != NULL)
        error_raise(
            &tool->err, cause.class,
            "%s. A node may reject clients while it has no leader; run mailraft status --wait 60 to wait for one",
            cause.message);
    return tool_failed(tool);
}

static int run_workload(struct tool *tool, struct workload *workload, int64_t duration_s)
{
    sigset_t signals = block_signals();
    bool is_started = workload_start(workload, &tool->err);
    if (is_started)
        watch(workload, &signals, duration_s);
    bool is_removed = workload_stop(workload), is_written = close_calls(workload);
    if (poll(&(struct pollfd){.fd = fileno(stdout)}, 1, 0) > 0) /* Ctrl-C has also ended a program such as tee */
        tool->out = stderr;
    if (!is_started)
        contact_advise(tool);
    int status = is_started ? report(tool, workload) : fail_to_begin(tool);
    int failure = status == TOOL_DONE ? TOOL_FAILED : status;
    if (!is_removed)
        status = tool_fail(tool, failure, "Couldn't delete the test keys %s:*; delete them with DEL", workload->prefix);
    if (!is_written)
        status = tool_fail(tool, failure, "Couldn't write all calls to %s", tool_option(tool, "calls"));
    return status;
}

/* Rejects an argument that is a file or a directory, because that is meant for mailraftd --verify. */
static bool check_no_files(struct tool *tool)
{
    char word[TOOL_QUOTED_MAX];
    for (int i = 0; i < tool->count; i++)
        if (access(tool->arguments[i], F_OK) == 0)
            return error_raise(&tool->err, &CONFIG_ERROR,
                               "verify tests a running cluster, and takes URLs. To check a backup or a data "
                               "directory, run mailraftd --verify %s",
                               tool_quote(tool->arguments[i], word));
    return true;
}

static int run_verify(struct tool *tool)
{
    struct workload *workload = memory_new(sizeof *workload);
    int64_t duration_s = DURATION_S;
    workload->rate = RATE;
    add_list(tool->result, "doubts");
    bool good = check_no_files(tool) && tool_option_number(tool, "duration", 1, INT32_MAX, &duration_s) &&
                tool_option_number(tool, "rate", 1, 10000, &workload->rate) &&
                (tool->count > 0 ? add_urls : add_cluster)(tool, workload) && open_calls(tool, workload);
    int status = good ? run_workload(tool, workload, duration_s) : fail_to_begin(tool);
    memory_free(workload);
    return status;
}

const struct subcommand VERIFY_COMMAND = {
    .name = "verify",
    .arguments = "[URL]...",
    .most = MEMBERS_MAX,
    .summary = "test a running cluster for lost writes, stale reads and pauses",
    .details =
        "Runs a writer and a reader against each node, or against the URLs of any Redis server and its replicas.\n"
        "It causes no failures itself: kill nodes or cut links while it runs. It writes one small key per node, and\n"
        "deletes the keys at the end. Press Ctrl-C to finish early.\n"
        "Exits with status 0 if the test passed, 3 if it found a violation, and 4 if the result is inconclusive.\n"
        "To check a backup or the files of a stopped node, use mailraftd --verify instead.\n",
    .examples = {"sudo mailraft verify --duration 60", "mailraft verify redis://primary:6379 redis://replica:6379"},
    .options =
        (const struct tool_option[]){
            {"duration", "SECONDS", "how long to run (default: 600)"},
            {"rate", "N", "the approximate maximum of requests per second for each client (default: 50)"},
            {"calls", "FILE", "record every request in this new file, as one line of JSON each"},
            {.name = NULL},
        },
    .run = run_verify,
};
