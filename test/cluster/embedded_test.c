/* Tests include/mailraft/node.h, with all nodes of a cluster in the test's own process. */
#include <fcntl.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/thread.h"
#include "cluster/lib/cluster.h"
#include "mailraft/node.h"

#define WAIT_MS PROCESS_WAIT_MS
#define NODES   4
#define ADDS    50 /* by each thread */

#define AWAIT(Condition)                                                                                               \
    for (int64_t until_ms = process_now_ms() + WAIT_MS; !(Condition); usleep(1000))                                    \
    cr_assert_lt(process_now_ms(), until_ms, "waited in vain for %s", #Condition)

static struct host {
    struct mailraft_node *node;
    struct mailraft_machine machine;
    _Atomic uint64_t sum;
    uint64_t frozen_sum; /* for the snapshot */
    char config[CLUSTER_PATH_MAX];
    atomic_int leads_told;     /* calls of on_change as the leader */
    atomic_bool has_caught_up; /* these two: as on_change was told */
    atomic_int role;
    atomic_bool lags;       /* apply waits */
    atomic_bool is_wrong;   /* apply adds 2 */
    _Atomic int64_t second; /* of the last command */
} hosts[NODES + 1];         /* by id */

static struct cluster *cluster;
static struct mailraft_error err;
static atomic_bool holds_prepare, holds_apply, holds_read, is_held, is_reading;
static atomic_int answered;
static bool tells_caught_up, has_snapshots;
static atomic_bool fails_snapshots;

/* ---- A counter. Any request but "no" adds 1 ---- */

static void wait_while(const atomic_bool *holds)
{
    while (*holds) {
        is_held = true;
        usleep(1000);
    }
}

static bool prepare(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    (void)context;
    wait_while(&holds_prepare);
    mailraft_buffer_put(command, proposal->request, proposal->size);
    return proposal->size != 2;
}

static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *failure)
{
    struct host *host = context;
    for (size_t i = 0; i < count; i++) {
        if (entries[i]->command == NULL)
            continue;
        if (entries[i]->size == strlen("unknown")) {
            strcpy(failure->message, "no such command");
            return false;
        }
        wait_while(&holds_apply);
        wait_while(&host->lags);
        host->sum += host->is_wrong ? 2 : 1;
        host->second = entries[i]->time_us / 1000000;
        uint64_t sum = host->sum;
        if (entries[i]->reply != NULL)
            mailraft_buffer_put(entries[i]->reply, &sum, sizeof sum);
    }
    *standing = (struct mailraft_standing){.deadline_us = MAILRAFT_NO_DEADLINE, .digest = host->sum};
    return true;
}

static void read_sum(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)query, (void)size, (void)time_us;
    is_reading = holds_read;
    wait_while(&holds_read);
    uint64_t sum = ((struct host *)context)->sum;
    mailraft_buffer_put(reply, &sum, sizeof sum);
}

static void *begin_sum(void *context)
{
    struct host *host = context;
    host->frozen_sum = host->sum;
    return &host->frozen_sum;
}

static bool write_sum(void *context, void *snapshot, size_t size, struct mailraft_buffer *bytes, bool *more,
                      struct mailraft_error *failure)
{
    (void)context, (void)size;
    strcpy(failure->message, "no snapshot today");
    mailraft_buffer_put(bytes, snapshot, sizeof(uint64_t));
    *more = false;
    return !fails_snapshots;
}

static void end_sum(void *context, void *snapshot)
{
    (void)context, (void)snapshot;
}

static bool restore_sum(void *context, const void *bytes, size_t size, bool first, bool last,
                        struct mailraft_error *failure)
{
    uint64_t sum;
    (void)failure;
    cr_assert(first && last && size == sizeof sum);
    memcpy(&sum, bytes, sizeof sum);
    ((struct host *)context)->sum = sum;
    return true;
}

/* ---- Nodes ---- */

static void on_change(void *context, struct mailraft_node *node, const struct mailraft_state *state)
{
    mailraft_node_state(node); /* would never return if the library held its lock */
    struct host *host = context;
    host->leads_told += state->role == MAILRAFT_ROLE_LEADER;
    host->has_caught_up = state->has_caught_up;
    host->role = (int)state->role;
}

/* Returns the options of a node, whose machine is empty then. */
static struct mailraft_options options_of(int id, bool has_machine)
{
    char name[32];
    struct host *host = &hosts[id];
    snprintf(name, sizeof name, "node%d.json", id);
    cluster_path(cluster, name, host->config);
    host->sum = 0;
    host->machine = (struct mailraft_machine){.size = sizeof host->machine,
                                              .context = host,
                                              .prepare = prepare,
                                              .apply = apply,
                                              .read = read_sum,
                                              .snapshot_begin = has_snapshots ? begin_sum : NULL,
                                              .snapshot_write = write_sum,
                                              .snapshot_end = end_sum,
                                              .restore = restore_sum};
    return (struct mailraft_options){.size = sizeof(struct mailraft_options),
                                     .config_path = host->config,
                                     .machine = has_machine ? &host->machine : NULL,
                                     .on_change = on_change,
                                     .context = host,
                                     .tells_caught_up = tells_caught_up};
}

static struct mailraft_node *try_open(int id, bool has_machine)
{
    const struct mailraft_options options = options_of(id, has_machine);
    return hosts[id].node = mailraft_node_open(&options, &err);
}

static void open_node(int id)
{
    cr_assert_not_null(try_open(id, true), "%s", err.message);
}

static void close_node(int id)
{
    cr_assert(mailraft_node_close(hosts[id].node, &err), "%s", err.message);
    cr_assert(hosts[id].node == NULL || hosts[id].role == MAILRAFT_ROLE_STOPPED);
    hosts[id].node = NULL;
}

static void finish(void)
{
    for (int id = 1; id <= NODES; id++)
        close_node(id);
    cluster_free(cluster);
}

static uint64_t sum_at(int id)
{
    struct mailraft_buffer answer = {0};
    uint64_t sum = 0;
    cr_assert_eq(mailraft_node_read(hosts[id].node, NULL, 0, WAIT_MS, &answer, &err), MAILRAFT_OUTCOME_DONE, "%s",
                 err.message);
    cr_assert_eq(answer.size, sizeof sum);
    memcpy(&sum, answer.bytes, sizeof sum);
    mailraft_buffer_free(&answer);
    return sum;
}

static int find_leader(void)
{
    for (int id = 1; id <= NODES; id++)
        if (hosts[id].role == MAILRAFT_ROLE_LEADER)
            return id;
    return 0;
}

static int await_leader(void)
{
    int id;
    AWAIT((id = find_leader()) != 0);
    return id;
}

/* Opens the nodes 1 to `count`, and returns the leader. */
static int open_all(int count)
{
    for (int id = 1; id <= count; id++)
        open_node(id);
    for (int id = 1; id <= count; id++)
        cr_assert_eq(sum_at(id), 0);
    return await_leader();
}

static void assert_done(enum mailraft_outcome outcome)
{
    cr_assert_eq(outcome, MAILRAFT_OUTCOME_DONE, "%s", err.message);
}

static void assert_error(const struct mailraft_error_class *class, const char *text)
{
    cr_assert(mailraft_error_is(&err, class) && strstr(err.message, text) != NULL, "%s: %s", err.class->name,
              err.message);
}

/* ---- Threads that propose ---- */

struct caller {
    struct thread thread;
    struct mailraft_node *node;
    int times;
    enum mailraft_outcome outcome; /* the first that is not DONE */
    struct mailraft_error err;
};

static void call(void *context)
{
    struct caller *caller = context;
    for (int i = 0; i < caller->times && caller->outcome == MAILRAFT_OUTCOME_DONE; i++, answered++)
        caller->outcome = mailraft_node_propose(caller->node, "add", 3, -1, NULL, &caller->err);
}

static void start_caller(struct caller *caller, int id, int times)
{
    *caller = (struct caller){.node = hosts[id].node, .times = times};
    cr_assert(thread_start(&caller->thread, "caller", call, caller, &err));
}

/* ---- Tests ---- */

Test(embedded, threads_at_all_nodes_get_exactly_once_answers_while_the_leader_changes)
{
    cluster = cluster_new(3, NULL);
    cluster->secret = "a secret of sixteen bytes";
    cluster_write_configs(cluster, STEADY "," WITH_TLS(""));
    cluster_make_certificates(cluster, NULL);
    int leader = open_all(3);
    uint64_t term = mailraft_node_state(hosts[leader].node).term;
    struct caller callers[6];
    for (int i = 0; i < 6; i++)
        start_caller(&callers[i], (leader + i % 2) % 3 + 1, ADDS);
    AWAIT(answered >= 10);
    close_node(leader);
    for (int i = 0; i < 6; i++) {
        thread_join(&callers[i].thread);
        cr_assert_eq(callers[i].outcome, MAILRAFT_OUTCOME_DONE, "%s", callers[i].err.message);
    }
    cr_assert_gt(mailraft_node_state(hosts[await_leader()].node).term, term);
    open_node(leader);
    cr_assert_eq(sum_at(leader), 6 * ADDS);
    finish();
}

/* Lets all nodes propose, and restarts one, in each round. Node 1 stays open, because closing could hide a leak.
 * Returns the smallest size of the heap after a round. */
static size_t heap_after_rounds(int count)
{
    size_t least = SIZE_MAX;
    for (int round = 0; round < count; round++) {
        struct caller callers[30];
        for (int i = 0; i < 30; i++)
            start_caller(&callers[i], i % 3 + 1, 100);
        for (int i = 0; i < 30; i++) {
            thread_join(&callers[i].thread);
            cr_assert_eq(callers[i].outcome, MAILRAFT_OUTCOME_DONE, "%s", callers[i].err.message);
        }
        int id = await_leader() == 2 ? 3 : 2;
        close_node(id);
        open_node(id);
        cr_assert_eq(sum_at(id), (uint64_t)answered);
        struct mallinfo2 heap = mallinfo2(); /* all zeros with a sanitizer, which looks for leaks itself */
        least = MIN(least, heap.uordblks + heap.hblkhd);
    }
    return least;
}

Test(embedded, the_heap_levels_off_under_proposals_snapshots_and_restarts, IS_SLOW, .timeout = 300)
{
    cluster = cluster_new(3, NULL);
    cluster_write_configs(cluster, STEADY ",\"log_cache_bytes\":65536,\"snapshot_log_bytes\":65536,"
                                          "\"log_keep_bytes\":0,\"segment_bytes\":65536,\"max_entry_bytes\":32768");
    has_snapshots = true;
    open_all(3);
    heap_after_rounds(3);
    size_t early = heap_after_rounds(3);
    heap_after_rounds(7);
    size_t late = heap_after_rounds(3); /* a leak of 32 bytes for each proposal would add 960 KB */
    cr_assert_leq(late, early + 500000, "the heap has grown from %zu to %zu bytes", early, late);
    finish();
}

Test(embedded, members_are_added_promoted_made_leader_and_removed)
{
    cluster = cluster_new(3, NULL);
    cluster->listed = 2;
    cluster_write_configs(cluster, STEADY);
    cluster->listed = 3;
    cluster_write_config_of(cluster, 3, STEADY);
    int leader = open_all(2), follower = 3 - leader;
    struct mailraft_node *node = hosts[follower].node;
    struct mailraft_member members[MAILRAFT_MEMBERS_MAX];
    open_node(3);
    AWAIT(hosts[3].role == MAILRAFT_ROLE_OUTSIDER);
    assert_done(mailraft_node_add_learner(node, 3, WAIT_MS, &err));
    AWAIT(hosts[3].role == MAILRAFT_ROLE_LEARNER);
    cr_assert_eq(mailraft_node_members(hosts[3].node, members), 3);
    cr_assert(members[0].is_voter && members[2].id == 3 && !members[2].is_voter);
    assert_done(mailraft_node_propose(hosts[3].node, "add", 3, WAIT_MS, NULL, &err));

    cr_assert_eq(mailraft_node_transfer(node, 3, WAIT_MS, &err), MAILRAFT_OUTCOME_REFUSED);
    assert_error(&MAILRAFT_REQUEST_ERROR, "node 3 is not a voter");
    cr_assert_eq(mailraft_node_cancel_change(node, WAIT_MS, &err), MAILRAFT_OUTCOME_REFUSED);
    assert_error(&MAILRAFT_REQUEST_ERROR, "no change is under way");
    cr_assert_eq(mailraft_node_remove(node, 0, WAIT_MS, &err), MAILRAFT_OUTCOME_REFUSED);
    assert_error(&MAILRAFT_REQUEST_ERROR, "a number from 1");

    assert_done(mailraft_node_add_voter(node, 3, WAIT_MS, &err));
    assert_done(mailraft_node_transfer(node, 3, WAIT_MS, &err));
    AWAIT(hosts[3].role == MAILRAFT_ROLE_LEADER && mailraft_node_state(node).leader_id == 3);
    assert_done(mailraft_node_remove(node, follower, WAIT_MS, &err));
    AWAIT(hosts[follower].role == MAILRAFT_ROLE_OUTSIDER);
    cr_assert_eq(mailraft_node_propose(node, "add", 3, 10, NULL, &err), MAILRAFT_OUTCOME_NOT_EXECUTED);
    assert_error(&MAILRAFT_TIMEOUT_ERROR, "not a member");
    cr_assert_eq(sum_at(3), 1);
    finish();
}

Test(embedded, a_leader_without_a_majority_is_told_and_its_proposals_are_not_executed)
{
    cluster = cluster_new(2, STEADY);
    int leader = open_all(2);
    close_node(3 - leader);
    AWAIT(hosts[leader].role == MAILRAFT_ROLE_FOLLOWER);
    cr_assert_eq(mailraft_node_state(hosts[leader].node).leader_id, 0);
    AWAIT(mailraft_node_read(hosts[leader].node, NULL, 0, 10, NULL, &err) == MAILRAFT_OUTCOME_NOT_EXECUTED &&
          strstr(err.message, "No leader answers") != NULL);
    cr_assert_eq(mailraft_node_propose(hosts[leader].node, "add", 3, 10, NULL, &err), MAILRAFT_OUTCOME_NOT_EXECUTED);
    open_node(3 - leader);
    cr_assert_eq(sum_at(leader), 0);
    finish();
}

Test(embedded, a_leader_that_hangs_in_prepare_is_told_and_a_late_proposal_is_uncertain)
{
    cluster = cluster_new(1, "\"disk_stall_ms\":60000");
    open_all(1);
    holds_prepare = true;
    AWAIT(mailraft_node_propose(hosts[1].node, "add", 3, 10, NULL, &err) == MAILRAFT_OUTCOME_UNCERTAIN);
    assert_error(&MAILRAFT_TIMEOUT_ERROR, "may or may not be executed");
    AWAIT(hosts[1].role == MAILRAFT_ROLE_FOLLOWER && is_held);
    holds_prepare = false;
    AWAIT(hosts[1].role == MAILRAFT_ROLE_LEADER && sum_at(1) == 1);
    finish();
}

static void read_once(void *context)
{
    struct caller *caller = context;
    caller->outcome = mailraft_node_read(caller->node, NULL, 0, -1, NULL, &caller->err);
}

/* The nodes compare their digests after the first entry of each second. The followers lag until the query has begun. */
Test(embedded, a_leader_that_finds_its_state_wrong_gives_no_answer_from_it)
{
    cluster = cluster_new(3, STEADY ",\"machine_stall_ms\":60000");
    int leader = open_all(3);
    struct caller caller = {.node = hosts[leader].node};
    for (int id = 1; id <= 3; id++) {
        hosts[id].is_wrong = id == leader;
        hosts[id].lags = id != leader;
    }
    assert_done(mailraft_node_propose(caller.node, "add", 3, WAIT_MS, NULL, &err));
    for (int64_t first = hosts[leader].second; hosts[leader].second == first; usleep(20000))
        assert_done(mailraft_node_propose(caller.node, "add", 3, WAIT_MS, NULL, &err));
    cr_assert_gt(sum_at(leader), 0);
    holds_read = true;
    cr_assert(thread_start(&caller.thread, "caller", read_once, &caller, &err));
    AWAIT(is_reading);
    for (int id = 1; id <= 3; id++)
        hosts[id].lags = false;
    AWAIT(mailraft_node_read(caller.node, NULL, 0, 0, NULL, &err) == MAILRAFT_OUTCOME_NOT_EXECUTED &&
          strstr(err.message, "data is wrong") != NULL);
    holds_read = false;
    mailraft_node_stop(caller.node);
    thread_join(&caller.thread);
    cr_assert_eq(caller.outcome, MAILRAFT_OUTCOME_NOT_EXECUTED);
    finish();
}

static void release_apply(void *context)
{
    (void)context;
    usleep(1200000); /* mailraftd would leave its machine behind after 650 ms */
    holds_apply = false;
}

Test(embedded, behind_a_barrier_the_own_machine_has_every_acknowledged_write)
{
    cluster = cluster_new(3, STEADY);
    int leader = open_all(3), follower = leader % 3 + 1;
    for (int i = 1; i <= 300; i++) {
        assert_done(mailraft_node_propose(hosts[i % 3 + 1].node, "add", 3, WAIT_MS, NULL, &err));
        struct host *reader = &hosts[i / 3 % 3 + 1];
        assert_done(mailraft_node_barrier(reader->node, WAIT_MS, &err));
        cr_assert_eq(reader->sum, (uint64_t)i);
        cr_assert_gt(mailraft_node_state(reader->node).applied_index, (uint64_t)i);
    }
    for (int id = leader; id != 0; id = id == leader ? follower : 0) {
        hosts[id].lags = true;
        assert_done(mailraft_node_propose(hosts[id % 3 + 1].node, "add", 3, WAIT_MS, NULL, &err));
        cr_assert_eq(mailraft_node_barrier(hosts[id].node, 200, &err), MAILRAFT_OUTCOME_NOT_EXECUTED);
        assert_error(&MAILRAFT_TIMEOUT_ERROR, "No answer came in time");
        hosts[id].lags = false;
        assert_done(mailraft_node_barrier(hosts[id].node, WAIT_MS, &err));
        cr_assert_eq(hosts[id].sum, sum_at(id));
    }
    finish();
}

Test(embedded, a_leader_says_when_it_has_caught_up_but_calls_back_only_if_asked)
{
    cluster = cluster_new(1, STEADY);
    open_all(1);
    assert_done(mailraft_node_propose(hosts[1].node, "add", 3, WAIT_MS, NULL, &err));
    for (int asks = 0; asks <= 1; asks++) {
        close_node(1);
        tells_caught_up = asks;
        hosts[1].leads_told = 0;
        hosts[1].lags = true;
        open_node(1);
        await_leader();
        cr_assert_not(hosts[1].has_caught_up || mailraft_node_state(hosts[1].node).has_caught_up);
        hosts[1].lags = false;
        AWAIT(asks ? hosts[1].has_caught_up : mailraft_node_state(hosts[1].node).has_caught_up);
        cr_assert_eq(hosts[1].sum, 1);
        cr_assert_eq(sum_at(1), 1);
        cr_assert_eq(hosts[1].leads_told, 1 + asks);
    }
    finish();
}

static bool has_state(int at, int id, const char *state)
{
    struct mailraft_member_info info;
    return mailraft_node_member(hosts[at].node, id, &info) && strcmp(info.state, state) == 0;
}

Test(embedded, a_program_sees_the_members_and_why_the_leader_has_changed)
{
    cluster = cluster_new(3, STEADY ",\"zone\":\"here\"");
    int old = open_all(3), follower = old % 3 + 1;
    struct mailraft_member_info info;
    struct mailraft_buffer text = {0};
    char expected[100];
    AWAIT(has_state(old, follower, "ok"));
    AWAIT(mailraft_node_member(hosts[old].node, follower, &info) && info.lag != -1); /* it has answered a heartbeat */
    cr_assert(info.id == follower && info.is_voter && info.is_connected && info.priority == 50);
    cr_assert(info.lag >= 0 && info.round_trip_us > 0);
    cr_assert_str_eq(info.zone, "here");
    cr_assert_eq(strncmp(info.peer, "127.0.0.1:", strlen("127.0.0.1:")), 0, "%s", info.peer);
    cr_assert(mailraft_node_member(hosts[follower].node, old, &info) && info.lag == -1);
    cr_assert_not(mailraft_node_member(hosts[old].node, 4, &info));

    close_node(old);
    int leader = await_leader();
    AWAIT(has_state(leader, old, "down"));
    cr_assert(mailraft_node_why(hosts[leader].node, WAIT_MS, &text, &err), "%s", err.message);
    snprintf(expected, sizeof expected, "Node %d was replaced by node %d in term ", old, leader);
    const char *lines = (const char *)text.bytes;
    cr_assert(strstr(lines, expected) == lines && strstr(lines, "because it was told to stop") != NULL, "%s", lines);
    cr_assert(strstr(lines, "No answer from node") != NULL && strlen(lines) == text.size, "%s", lines);
    mailraft_node_stop(hosts[leader].node);
    AWAIT(hosts[leader].role == MAILRAFT_ROLE_STOPPED);
    cr_assert_not(mailraft_node_why(hosts[leader].node, WAIT_MS, &text, &err));
    assert_error(&MAILRAFT_STOPPED_ERROR, "stopped");
    mailraft_buffer_free(&text);
    finish();
}

Test(embedded, closing_waits_for_the_machine_and_for_a_call)
{
    cluster = cluster_new(1, NULL);
    open_all(1);
    struct caller caller;
    struct thread releaser;
    holds_apply = true;
    start_caller(&caller, 1, 1);
    AWAIT(is_held);
    cr_assert(thread_start(&releaser, "releaser", release_apply, NULL, &err));
    close_node(1);
    cr_assert_eq(hosts[1].sum, 1);
    thread_join(&caller.thread);
    thread_join(&releaser);
    cr_assert(caller.outcome == MAILRAFT_OUTCOME_DONE || caller.outcome == MAILRAFT_OUTCOME_UNCERTAIN);
    finish();
}

Test(embedded, stopping_ends_calls_that_wait_for_a_leader)
{
    cluster = cluster_new(2, NULL);
    open_node(1);
    struct caller caller;
    start_caller(&caller, 1, 1);
    cr_assert_eq(mailraft_node_transfer(hosts[1].node, 0, 50, &err), MAILRAFT_OUTCOME_NOT_EXECUTED);
    mailraft_node_stop(hosts[1].node);
    thread_join(&caller.thread);
    cr_assert_eq(caller.outcome, MAILRAFT_OUTCOME_NOT_EXECUTED);
    cr_assert(mailraft_error_is(&caller.err, &MAILRAFT_STOPPED_ERROR));
    finish();
}

Test(embedded, refusals_and_the_failure_of_a_node_are_returned)
{
    static char large[40000];
    cluster = cluster_new(1, "\"max_entry_bytes\":32768");
    open_all(1);
    struct mailraft_node *node = hosts[1].node;
    struct mailraft_buffer answer = {0};
    cr_assert_eq(mailraft_node_propose(node, "no", 2, WAIT_MS, &answer, &err), MAILRAFT_OUTCOME_REFUSED);
    cr_assert(answer.size == 2 && memcmp(answer.bytes, "no", 2) == 0);
    cr_assert_eq(mailraft_node_propose(node, large, sizeof large, WAIT_MS, &answer, &err), MAILRAFT_OUTCOME_REFUSED);
    assert_error(&MAILRAFT_REQUEST_ERROR, "too large");
    cr_assert_eq(answer.size, 0);
    cr_assert_eq(mailraft_node_propose(node, "unknown", 7, WAIT_MS, NULL, &err), MAILRAFT_OUTCOME_UNCERTAIN);
    AWAIT(hosts[1].role == MAILRAFT_ROLE_STOPPED);
    cr_assert_eq(mailraft_node_read(node, NULL, 0, WAIT_MS, NULL, &err), MAILRAFT_OUTCOME_NOT_EXECUTED);
    assert_error(&MAILRAFT_STOPPED_ERROR, "no such command");
    cr_assert(!mailraft_node_close(node, &err));
    assert_error(&MAILRAFT_ERROR, "no such command");
    cluster_free(cluster);
}

Test(embedded, a_node_without_a_machine_leads_and_leaves_signals_alone)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCONT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    kill(getpid(), SIGCONT);
    sigpending(&signals);
    int was_pending = sigismember(&signals, SIGCONT); /* not if a thread of the test's runner has taken it */
    cluster = cluster_new(1, NULL);
    cr_assert_not_null(try_open(1, false), "%s", err.message);
    await_leader();
    assert_done(mailraft_node_read(hosts[1].node, NULL, 0, WAIT_MS, NULL, &err));
    cr_assert_eq(mailraft_node_propose(hosts[1].node, "add", 3, WAIT_MS, NULL, &err), MAILRAFT_OUTCOME_REFUSED);
    assert_error(&MAILRAFT_REQUEST_ERROR, "no state machine");
    sigpending(&signals);
    cr_assert_eq(sigismember(&signals, SIGCONT), was_pending);
    finish();
}

static bool has_text(const char *path, const char *text)
{
    char content[16384] = "";
    FILE *file = fopen(path, "re");
    cr_assert_not_null(file);
    bool found = fread(content, 1, sizeof content - 1, file) > 0 && strstr(content, text) != NULL;
    fclose(file);
    return found;
}

/* Opens a lone node with this machine, which logs to a file. */
static struct mailraft_node *open_logging(const struct mailraft_machine *machine, const char *settings,
                                          char log[CLUSTER_PATH_MAX])
{
    char config[CLUSTER_PATH_MAX];
    cluster = cluster_new(1, settings);
    cluster_path(cluster, "node1.json", config);
    cluster_path(cluster, "state.log", log);
    int log_fd = open(log, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    const struct mailraft_options options = {
        .size = sizeof options, .config_path = config, .machine = machine, .log_fd = log_fd};
    struct mailraft_node *node = mailraft_node_open(&options, &err);
    cr_assert_not_null(node, "%s", err.message);
    close(log_fd);
    return node;
}

static void use_stack(void)
{
    volatile uint8_t large[2 * 1024 * 1024];
    for (size_t i = sizeof large; i > 0; i -= 1024)
        large[i - 1] = 1;
}

static bool prepare_deeply(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    use_stack();
    return prepare(context, proposal, command);
}

/* Counts all entries, and leaves the standing zero. */
static bool apply_carelessly(void *context, const struct mailraft_entry *const *entries, size_t count,
                             struct mailraft_standing *standing, struct mailraft_error *failure)
{
    (void)entries, (void)failure;
    use_stack();
    *(atomic_size_t *)context += count;
    *standing = (struct mailraft_standing){0};
    return true;
}

Test(embedded, a_machine_may_use_much_stack_and_leave_its_standing_zero)
{
    static atomic_size_t entries;
    char log[CLUSTER_PATH_MAX];
    const struct mailraft_machine machine = {.size = sizeof machine,
                                             .context = &entries,
                                             .prepare = prepare_deeply,
                                             .apply = apply_carelessly,
                                             .read = read_sum};
    struct mailraft_node *node = open_logging(&machine, NULL, log);
    assert_done(mailraft_node_propose(node, "add", 3, WAIT_MS, NULL, &err));
    size_t before = entries;
    for (int64_t until_ms = process_now_ms() + 300; process_now_ms() < until_ms;) /* 30 entries would be due */
        assert_done(mailraft_node_read(node, NULL, 0, WAIT_MS, NULL, &err));
    cr_assert_leq(entries, before + 1);
    cr_assert(mailraft_node_close(node, &err), "%s", err.message);
    cr_assert(has_text(log, "leaves standing.deadline_us at 0"));
    finish();
}

/* Has a deadline at its first call, and then writes 0 for none. */
static bool apply_forgetfully(void *context, const struct mailraft_entry *const *entries, size_t count,
                              struct mailraft_standing *standing, struct mailraft_error *failure)
{
    (void)failure;
    standing->deadline_us = (*(atomic_size_t *)context)++ == 0 ? entries[count - 1]->time_us + 1000 : 0;
    return true;
}

Test(embedded, a_deadline_of_zero_is_named_after_a_real_one_too)
{
    static atomic_size_t calls;
    char log[CLUSTER_PATH_MAX];
    const struct mailraft_machine machine = {
        .size = sizeof machine, .context = &calls, .prepare = prepare, .apply = apply_forgetfully, .read = read_sum};
    struct mailraft_node *node = open_logging(&machine, NULL, log);
    AWAIT(has_text(log, "leaves standing.deadline_us at 0"));
    cr_assert(mailraft_node_close(node, &err), "%s", err.message);
    finish();
}

Test(embedded, settings_without_an_effect_are_named)
{
    char log[CLUSTER_PATH_MAX];
    const struct mailraft_machine machine = {
        .size = sizeof machine, .context = &hosts[1], .prepare = prepare, .apply = apply, .read = read_sum};
    struct mailraft_node *node = open_logging(&machine, "\"history_ms\":1000,\"log_keep_bytes\":0", log);
    cr_assert(mailraft_node_close(node, &err), "%s", err.message);
    cr_assert(has_text(log, "These settings have no effect in the library:"));
    cr_assert(has_text(log, " history_ms (only mailraftd can go back in time), log_keep_bytes (the machine writes no "
                            "snapshots) level=warn"));
    finish();
}

Test(embedded, a_log_that_hangs_never_writes_to_the_next_file_with_its_number, .timeout = 120)
{
    char path[CLUSTER_PATH_MAX], bytes[4096] = "";
    int lines[2], other[2];
    cr_assert(pipe2(lines, O_NONBLOCK) == 0 && pipe2(other, O_NONBLOCK) == 0);
    ssize_t unread = 0, size;
    while ((size = write(lines[1], bytes, sizeof bytes)) > 0)
        unread += size;
    cluster = cluster_new(1, NULL);
    cluster_path(cluster, "node1.json", path);
    const struct mailraft_options options = {.size = sizeof options, .config_path = path, .log_fd = lines[1]};
    struct mailraft_node *node = mailraft_node_open(&options, &err);
    cr_assert(node != NULL && mailraft_node_close(node, &err), "%s", err.message);
    cr_assert_eq(dup2(other[1], lines[1]), lines[1]);
    fcntl(lines[0], F_SETFL, 0);
    while ((size = read(lines[0], bytes, sizeof bytes)) > 0) /* until the log has closed its copy */
        unread -= size;
    cr_assert_lt(unread, 0, "the lines have not reached their pipe");
    cr_assert_eq(read(other[0], bytes, sizeof bytes), -1);
    cluster_free(cluster);
}

Test(embedded, thread_local_variables_of_the_program_take_nothing_from_the_stacks)
{
    static thread_local volatile uint8_t large[300 * 1024];
    large[sizeof large - 1] = 1;
    cluster = cluster_new(1, NULL);
    open_all(1);
    assert_done(mailraft_node_propose(hosts[1].node, "add", 3, WAIT_MS, NULL, &err));
    cr_assert_eq(sum_at(1), (uint64_t)large[sizeof large - 1]);
    finish();
}

static void assert_refused(struct mailraft_options options, const char *text)
{
    cr_assert_null(mailraft_node_open(&options, &err));
    assert_error(&MAILRAFT_CONFIG_ERROR, text);
}

#define OPTIONS(...) ((struct mailraft_options){.size = sizeof(struct mailraft_options), __VA_ARGS__})
/* The folder cannot be made, so not even a config that is wrongly accepted gets as far as a socket. */
#define TEXT(Host, More)                                                                                               \
    "{\"data_dir\":\"/dev/null/data\",\"cluster\":{\"name\":\"c\",\"members\":[{\"id\":1,\"peer\":\"" Host             \
    ":1\"}]}" More "}"

static void *begin_nothing(void *context)
{
    return context;
}

static bool needs_no_trial(void *context, const void *command, size_t size)
{
    (void)context, (void)command, (void)size;
    return false;
}

Test(embedded, a_machine_with_half_of_the_functions_for_snapshots_or_trials_is_refused)
{
    struct mailraft_machine machine = {.size = sizeof machine, .prepare = prepare, .apply = apply, .read = read_sum};
    const struct mailraft_options options = OPTIONS(.config_text = TEXT("127.0.0.1", ""), .id = 1, .machine = &machine);
    machine.needs_trial = needs_no_trial;
    assert_refused(options, "needs_trial needs trial_begin");
    machine.snapshot_begin = begin_nothing;
    assert_refused(options, "snapshot_begin needs snapshot_write");
}

Test(embedded, opening_returns_what_is_wrong)
{
    const char *good = TEXT("127.0.0.1", "");
    const struct mailraft_machine empty = {.size = sizeof empty};
    assert_refused((struct mailraft_options){.config_text = good}, "options.size");
    assert_refused(OPTIONS(.id = 1), "exactly one of");
    assert_refused(OPTIONS(.config_text = good, .machine = &empty), "needs prepare");
    assert_refused(OPTIONS(.config_text = good, .machine = &(struct mailraft_machine){.apply = apply}), "set its size");
    assert_refused(OPTIONS(.config_text = good, .log_fd = -1), "log_fd");
    assert_refused(OPTIONS(.config_text = "[]"), "config_text: the file must contain one JSON object");
    assert_refused(OPTIONS(.config_text = good, .id = 2), "id: 2 (from options.id) is not in cluster.members");
    assert_refused(OPTIONS(.config_text = TEXT("127.0.0.1", ",\"max_clients\":1")), "max_clients: unknown setting");
    assert_refused(OPTIONS(.config_text = TEXT("node.invalid", ""), .id = 1), "cluster.secret: is missing");
    assert_refused(OPTIONS(.config_text = TEXT("127.0.0.1", ",\"feature_level_max\":2"), .id = 1), "level 1");
    assert_refused(OPTIONS(.config_text = TEXT("127.0.0.1", ",\"format_max\":5"), .id = 1), "stop all nodes");
    cr_assert_null(mailraft_node_open(&OPTIONS(.config_text = good, .id = 1), &err));
    assert_error(&MAILRAFT_ERROR, "/dev/null");

    cluster = cluster_new(1, NULL);
    open_node(1);
    assert_refused(OPTIONS(.config_text = TEXT("127.0.0.1", ",\"busy_poll_us\":0"), .id = 1), "all need the same");
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "node1.json", path);
    cr_assert_null(mailraft_node_open(&OPTIONS(.config_path = path), &err));
    assert_error(&MAILRAFT_LOCKED_ERROR, "data1");
    finish();
}

/* ---- The way back ---- */

static void add_at(int id, int times)
{
    for (int i = 0; i < times; i++)
        assert_done(mailraft_node_propose(hosts[id].node, "add", 3, WAIT_MS, NULL, &err));
}

/* Runs mailraftd with these options on the config of node 1. It must refuse the data as another machine's. */
static void assert_mailraftd_refuses(const char *option, const char *value)
{
    struct process server = {0};
    const char *words[] = {getenv("MAILRAFTD"), hosts[1].config, option, value, NULL};
    process_start(&server, "mailraftd", words, NULL);
    cr_assert_eq(process_await_end(&server), 3);
    cr_assert(strstr(server.printed[1].text, "belongs to another state machine") != NULL, "%s", server.printed[1].text);
    process_fini(&server);
}

Test(embedded, a_survivor_is_examined_and_goes_on_but_not_with_mailraftd)
{
    struct mailraft_recovery recovery;
    has_snapshots = true;
    cluster = cluster_new(3, STEADY);
    open_all(3);
    add_at(1, 5);
    assert_done(mailraft_node_barrier(hosts[1].node, WAIT_MS, &err));
    cr_assert_not(mailraft_force_new_cluster(&OPTIONS(.config_path = hosts[1].config), true, NULL, &err));
    assert_error(&MAILRAFT_LOCKED_ERROR, "is in use");
    for (int id = 1; id <= 3; id++)
        close_node(id);
    assert_mailraftd_refuses(NULL, NULL);
    assert_mailraftd_refuses("--force-new-cluster", "--yes");

    const struct mailraft_options options = options_of(1, true);
    for (int only_plans = 1; only_plans >= 0; only_plans--) {
        cr_assert(mailraft_force_new_cluster(&options, only_plans, &recovery, &err), "%s", err.message);
        cr_assert(recovery.last_index > 5 && recovery.last_index < 20 && recovery.last_wall_us > 0 && !recovery.is_cut);
        cr_assert_eq(hosts[1].sum, 0);
    }
    assert_mailraftd_refuses(NULL, NULL);
    open_node(1);
    cr_assert_eq(sum_at(1), 5);
    finish();
}

Test(embedded, a_backup_has_every_write_and_replaces_only_a_backup)
{
    char backup[CLUSTER_PATH_MAX], folder[CLUSTER_PATH_MAX], other[CLUSTER_PATH_MAX];
    has_snapshots = true;
    cluster = cluster_new(3, STEADY);
    cluster_path(cluster, "backup", backup);
    int leader = open_all(3);
    for (int id = 1; id <= 3; id++) {
        add_at(leader, 2);
        cr_assert(mailraft_node_backup(hosts[id].node, backup, WAIT_MS, &err), "%s", err.message);
    }
    cr_assert_not(mailraft_node_backup(hosts[1].node, hosts[1].config, WAIT_MS, &err));
    assert_error(&MAILRAFT_LOCKED_ERROR, "is no backup");
    cluster_path(cluster, "notes", other);
    process_run((const char *[]){"/bin/sh", "-c", "echo SNAPSHOT notes >\"$0\"", other, NULL});
    cr_assert_not(mailraft_node_backup(hosts[1].node, other, WAIT_MS, &err));
    assert_error(&MAILRAFT_LOCKED_ERROR, "is no backup");
    cr_assert(unlink(other) == 0 && symlink("nothing", other) == 0);
    cr_assert_not(mailraft_node_backup(hosts[1].node, other, WAIT_MS, &err));
    assert_error(&MAILRAFT_LOCKED_ERROR, "is no regular file");
    cr_assert_not(mailraft_node_backup(hosts[1].node, "/nowhere/backup", WAIT_MS, &err));
    assert_error(&MAILRAFT_STORAGE_ERROR, "/nowhere/backup");
    add_at(leader, 1);
    fails_snapshots = true;
    cr_assert_not(mailraft_node_backup(hosts[1].node, backup, WAIT_MS, &err));
    assert_error(&MAILRAFT_STORAGE_ERROR, "couldn't write a snapshot");
    for (int id = 1; id <= 3; id++)
        close_node(id);
    fails_snapshots = false;

    struct mailraft_options options = options_of(1, true);
    cr_assert_not(mailraft_restore(&options, backup, NULL, &err));
    assert_error(&MAILRAFT_LOCKED_ERROR, "has data");
    cluster_path(cluster, "data1", folder);
    process_run((const char *[]){"/bin/rm", "-r", folder, NULL});
    assert_mailraftd_refuses("--restore", backup);
    cr_assert_not(mailraft_restore(&options, hosts[1].config, NULL, &err));
    assert_error(&MAILRAFT_DAMAGED_ERROR, "node1.json");
    cr_assert(mailraft_restore(&options, backup, NULL, &err), "%s", err.message);
    open_node(1);
    cr_assert_eq(sum_at(1), 6);
    finish();
}

Test(embedded, the_way_back_needs_snapshots_or_no_machine)
{
    cluster = cluster_new(1, NULL);
    cr_assert_not_null(try_open(1, false), "%s", err.message);
    assert_done(mailraft_node_barrier(hosts[1].node, WAIT_MS, &err));
    uint64_t term = mailraft_node_state(hosts[1].node).term;
    close_node(1);
    struct mailraft_options options = options_of(1, true);
    cr_assert_not(mailraft_force_new_cluster(&options, false, NULL, &err));
    assert_error(&MAILRAFT_CONFIG_ERROR, "writes none");
    open_node(1);
    cr_assert_not(mailraft_node_backup(hosts[1].node, "unwritten", WAIT_MS, &err));
    assert_error(&MAILRAFT_CONFIG_ERROR, "writes none");
    close_node(1);

    options = options_of(1, false);
    cr_assert(mailraft_force_new_cluster(&options, false, NULL, &err), "%s", err.message);
    cr_assert_not_null(try_open(1, false), "%s", err.message);
    assert_done(mailraft_node_barrier(hosts[1].node, WAIT_MS, &err));
    cr_assert_gt(mailraft_node_state(hosts[1].node).term, term + 1000);
    finish();
}

/* ---- Submissions ---- */

static bool is_readable(int fd, int wait_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, wait_ms) == 1;
}

static bool submit(int id, const char *request, int timeout_ms, void *tag)
{
    return mailraft_node_submit(hosts[id].node, request, strlen(request), timeout_ms, tag, &err);
}

static void await_receipt(int id, struct mailraft_receipt *receipt)
{
    cr_assert(is_readable(mailraft_node_receipt_fd(hosts[id].node, &err), WAIT_MS));
    cr_assert(mailraft_node_take_receipt(hosts[id].node, receipt));
}

Test(embedded, an_event_loop_gets_its_receipts_in_order_while_the_leader_changes)
{
    static char tags[30000];
    struct mailraft_receipt receipt = {.tag = NULL};
    cluster = cluster_new(3, STEADY);
    int leader = open_all(3), follower = leader % 3 + 1;
    size_t submitted = 0;
    for (uint64_t sum = 1; sum <= sizeof tags; sum++) {
        while (submitted < sizeof tags && submit(follower, "add", -1, &tags[submitted]))
            submitted++;
        if (sum == 100)
            mailraft_node_stop(hosts[leader].node);
        await_receipt(follower, &receipt);
        cr_assert(receipt.outcome == MAILRAFT_OUTCOME_DONE && receipt.error.class == NULL, "%s", receipt.error.message);
        cr_assert(receipt.tag == &tags[sum - 1] && memcmp(receipt.answer.bytes, &sum, sizeof sum) == 0);
    }
    cr_assert_not(is_readable(mailraft_node_receipt_fd(hosts[follower].node, &err), 0));
    cr_assert_not(mailraft_node_take_receipt(hosts[follower].node, &receipt));

    cr_assert(submit(follower, "no", -1, NULL) && submit(follower, "add", -1, NULL));
    cr_assert_eq(sum_at(follower), sizeof tags + 1, "a read waits for earlier submissions");
    await_receipt(follower, &receipt);
    cr_assert(receipt.outcome == MAILRAFT_OUTCOME_REFUSED && receipt.answer.size == 2);
    mailraft_buffer_free(&receipt.answer);
    finish();
}

static bool apply_verbosely(void *context, const struct mailraft_entry *const *entries, size_t count,
                            struct mailraft_standing *standing, struct mailraft_error *failure)
{
    static const char answer[1024 * 1024];
    (void)context, (void)failure;
    for (size_t i = 0; i < count; i++)
        if (entries[i]->command != NULL && entries[i]->reply != NULL) {
            mailraft_buffer_put(entries[i]->reply, answer, sizeof answer);
            answered++;
        }
    standing->deadline_us = MAILRAFT_NO_DEADLINE;
    return true;
}

Test(embedded, submissions_leave_room_for_answers_as_large_as_the_recent_ones)
{
    char log[CLUSTER_PATH_MAX];
    const struct mailraft_machine machine = {
        .size = sizeof machine, .prepare = prepare, .apply = apply_verbosely, .read = read_sum};
    struct mailraft_node *node = open_logging(&machine, NULL, log);
    cr_assert(mailraft_node_submit(node, "add", 3, -1, NULL, &err));
    assert_done(mailraft_node_barrier(node, WAIT_MS, &err));
    holds_prepare = true;
    int count = 1;
    while (mailraft_node_submit(node, "add", 3, -1, NULL, &err))
        count++;
    holds_prepare = false;
    assert_error(&MAILRAFT_BUSY_ERROR, "Too many");
    cr_assert(count > 8 && count <= 16, "%d", count);
    cr_assert(mailraft_node_close(node, &err), "%s", err.message);
    finish();
}

Test(embedded, a_first_burst_waits_for_room_for_its_answers_unless_a_call_waits_for_it)
{
    char log[CLUSTER_PATH_MAX];
    struct mailraft_receipt receipt = {.tag = NULL};
    const struct mailraft_machine machine = {
        .size = sizeof machine, .prepare = prepare, .apply = apply_verbosely, .read = read_sum};
    struct mailraft_node *node = open_logging(&machine, NULL, log);
    holds_prepare = true;
    for (int i = 0; i < 100; i++)
        cr_assert(mailraft_node_submit(node, "add", 3, -1, NULL, &err));
    holds_prepare = false;
    for (int taken = 0; taken < 60; taken++) {
        AWAIT(answered >= taken + 16);
        cr_assert_eq(answered, taken + 16);
        AWAIT(mailraft_node_take_receipt(node, &receipt));
    }
    assert_done(mailraft_node_barrier(node, WAIT_MS, &err));
    cr_assert_eq(answered, 100);
    mailraft_buffer_free(&receipt.answer);
    cr_assert(mailraft_node_close(node, &err), "%s", err.message);
    finish();
}

Test(embedded, without_a_leader_submissions_are_bounded_and_each_gets_a_receipt)
{
    static char large[1024 * 1024];
    struct mailraft_receipt receipt = {.tag = NULL};
    cluster = cluster_new(3, STEADY);
    open_node(1);
    cr_assert(submit(1, "add", 10, NULL));
    await_receipt(1, &receipt);
    cr_assert(receipt.outcome == MAILRAFT_OUTCOME_NOT_EXECUTED && strstr(receipt.error.message, "No leader") != NULL);

    int count = 0;
    while (mailraft_node_submit(hosts[1].node, large, sizeof large, 0, NULL, &err))
        cr_assert_leq(++count, MAILRAFT_SUBMITTED_BYTES_MAX / (int)sizeof large);
    assert_error(&MAILRAFT_BUSY_ERROR, "Too many");
    for (; count > 0; count--)
        await_receipt(1, &receipt);
    while (submit(1, "add", -1, NULL))
        cr_assert_leq(++count, MAILRAFT_SUBMITTED_MAX);
    cr_assert_eq(count, MAILRAFT_SUBMITTED_MAX);

    mailraft_node_stop(hosts[1].node);
    cr_assert_not(submit(1, "add", -1, NULL));
    assert_error(&MAILRAFT_STOPPED_ERROR, "stopped");
    AWAIT(hosts[1].role == MAILRAFT_ROLE_STOPPED);
    for (; mailraft_node_take_receipt(hosts[1].node, &receipt); count--)
        cr_assert(receipt.outcome == MAILRAFT_OUTCOME_NOT_EXECUTED && receipt.error.class == &MAILRAFT_STOPPED_ERROR);
    cr_assert_eq(count, 0);
    finish();
}
