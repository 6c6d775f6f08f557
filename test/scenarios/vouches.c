/* Scenarios in which a follower commits by itself (raft/vouch.h). */
#include "scenarios/caller.h"
#include "scenarios/hands.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define HEARTBEAT_US (50 * MS)
#define TRIP_US      (2 * MS)
#define DUE_US       1800 /* long enough for a write between near nodes, but its vouch is not overdue yet */

static struct sim *sim;
static raft_id leader, follower, third;

static void name_nodes(int count)
{
    leader = sim_leader(sim);
    follower = hands_next(leader, 1, count);
    third = hands_next(leader, 2, count);
}

static raft_index commit_index_of(raft_id id)
{
    return sim_server(sim, id)->commit_index;
}

/* ---- When the leader vouches ---- */

static void make_far(struct node_settings *settings)
{
    settings->far_us = 20;
}

static void open_counters(int count)
{
    sim = hands_open_with(1, count, make_far);
    name_nodes(count);
}

/* Returns whether a write on the follower gets its reply although the leader gets no acknowledgement. */
static bool replies_alone(void)
{
    raft_index before = commit_index_of(leader);
    hands_lose(ANYBODY, leader, RESPONSE_APPEND_ENTRIES);
    cr_assert(sim_propose_anywhere(sim, follower, "add 1"));
    sim_run_us(sim, DUE_US);
    cr_assert_eq(commit_index_of(leader), before);
    return sim_not_answered(sim, follower) == 0;
}

Test(vouches, let_a_follower_reply_only_if_it_and_the_leader_are_a_majority)
{
    for (int count = 2; count <= 5; count++) {
        open_counters(count);
        cr_assert_eq(replies_alone(), count <= 3, "with %d voters", count);
        hands_close(sim);
    }
}

Test(vouches, are_not_sent_between_near_nodes)
{
    sim = hands_open(1, 3);
    name_nodes(3);
    cr_assert_not(replies_alone());
    hands_close(sim);
}

Test(vouches, are_not_sent_while_the_other_follower_is_behind)
{
    open_counters(3);
    hands_lose(leader, third, ENTRIES);
    cr_assert(sim_propose(sim, leader, "add 1"));
    sim_run_us(sim, SECOND);
    cr_assert_not(replies_alone());
    hands_close(sim);
}

Test(vouches, make_the_barriers_of_all_nodes_wait)
{
    open_counters(3);
    cr_assert(replies_alone());
    for (raft_id id = 1; id <= 3; id++)
        sim_ask_barrier(sim, id);
    sim_run_us(sim, 10 * MS);
    cr_assert_eq(sim->barriers, 2, "each follower commits the index of its barrier by itself");
    cr_assert_eq(commit_index_of(third), commit_index_of(follower));
    hands_lose_nothing();
    sim_run_us(sim, 2 * HEARTBEAT_US);
    cr_assert_eq(sim->barriers, 3);
    hands_close(sim);
}

/* The leader sends its entries again and again, but none arrives. */
static void check_no_vouch_for_a_write(void)
{
    raft_index before = hands_last_index(sim, leader);
    cr_assert(sim_propose_anywhere(sim, follower, "add 1"));
    sim_run_us(sim, 10 * HEARTBEAT_US);
    cr_assert_gt(hands_last_index(sim, leader), before);
    cr_assert_eq(sim_server(sim, leader)->vouched_index, 0, "the leader has vouched too early");
}

Test(vouches, wait_for_the_first_commit_of_a_term)
{
    open_counters(3);
    hands_lose(third, ANYBODY, ENTRIES);
    sim_kill(sim, leader);
    hands_elect(sim, third);
    leader = third;
    sim_run_us(sim, 2 * HEARTBEAT_US);
    check_no_vouch_for_a_write();
    hands_close(sim);
}

Test(vouches, wait_for_the_commit_of_a_config_entry)
{
    open_counters(3);
    hands_lose(leader, ANYBODY, ENTRIES);
    sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, third, 0});
    sim_run_us(sim, 10 * MS);
    cr_assert_not(server_is_settled(sim_server(sim, leader)));
    check_no_vouch_for_a_write();
    hands_close(sim);
}

/* ---- What a follower commits ---- */

static void deliver_vouch(raft_id to, struct data_id data_id, raft_index index)
{
    hands_deliver(sim, to,
                  &(struct message){.type_of_message = REQUEST_APPEND_ENTRIES,
                                    .server_id = leader,
                                    .curr_term = hands_term(sim, leader),
                                    .data_id = data_id,
                                    .vouched_index = index});
}

Test(vouches, for_a_barrier_commit_nothing_before_the_followers_sync)
{
    open_counters(3);
    raft_index before = commit_index_of(leader);
    sim_disk_hang(sim, follower, true);
    sim_disk_hang(sim, third, true);
    cr_assert(sim_propose_anywhere(sim, follower, "add 1"));
    sim_run_us(sim, DUE_US);
    sim_ask_barrier(sim, third);
    sim_run_us(sim, 10 * MS);
    cr_assert_gt(sim_server(sim, third)->vouched_index, before);
    cr_assert_eq(commit_index_of(third), before);
    sim_disk_hang(sim, third, false);
    sim_run_us(sim, 10 * MS);
    cr_assert_eq(sim->barriers, 1);
    hands_close(sim);
}

Test(vouches, commit_no_entry_that_the_leader_has_not_proven)
{
    open_counters(3);
    raft_id old = leader;
    hands_lose(old, ANYBODY, ANYTHING);
    hands_lose(ANYBODY, old, ENTRIES);
    cr_assert(sim_propose(sim, old, "add 1"));
    hands_elect(sim, third);
    leader = third;
    sim_run_us(sim, 2 * HEARTBEAT_US);
    cr_assert_eq(sim_server(sim, old)->leader_id, leader);
    deliver_vouch(old, sim_server(sim, old)->data_id, hands_last_index(sim, old));
    cr_assert_lt(commit_index_of(old), hands_last_index(sim, old));
    hands_close(sim);
}

Test(vouches, are_of_no_use_to_an_emptied_directory)
{
    open_counters(3);
    struct data_id lost = sim_server(sim, follower)->data_id;
    sim_kill(sim, follower);
    sim_disk_empty(sim, follower);
    sim_restart(sim, follower);
    sim_run_us(sim, SECOND);
    hands_lose(leader, third, ENTRIES);
    cr_assert(sim_propose(sim, leader, "add 1"));
    sim_run_us(sim, 10 * MS);
    raft_index index = hands_last_index(sim, leader);
    cr_assert_eq(sim_server(sim, follower)->raft_log.durable_index, index);
    deliver_vouch(follower, lost, index);
    cr_assert_lt(commit_index_of(follower), index, "the emptied directory has used its predecessor's vouch");
    hands_close(sim);
}

Test(vouches, for_entries_that_the_next_leader_lacks_hold_up_no_barrier)
{
    open_counters(3);
    hands_lose(leader, ANYBODY, ENTRIES);
    for (int i = 0; i < 5; i++)
        cr_assert(sim_propose_anywhere(sim, third, "add 1"));
    sim_run_us(sim, DUE_US);
    sim_ask_barrier(sim, follower);
    sim_run_us(sim, 2 * HEARTBEAT_US);
    raft_index missed_index = sim_server(sim, follower)->barriers.missed_index;
    sim_kill(sim, leader);
    hands_elect(sim, third);
    sim_run_us(sim, 2 * HEARTBEAT_US);
    cr_assert_gt(missed_index, hands_last_index(sim, third));
    sim_ask_barrier(sim, follower);
    sim_run_us(sim, 10 * MS);
    cr_assert_eq(sim->barriers, 1, "the follower waits for an entry of the old term");
    hands_close(sim);
}

/* The leader could have committed the entry just before the CONFIG entry, so the former voters are its majority. */
Test(vouches, stay_valid_if_a_config_entry_follows)
{
    open_counters(4);
    raft_id fourth = hands_next(leader, 3, 4);
    sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, fourth, 0});
    sim_run_us(sim, SECOND);
    sim_disk_hang(sim, fourth, true); /* so that it stays a learner */
    sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, fourth, 0, 0});
    sim_run_us(sim, 2 * HEARTBEAT_US);

    hands_lose(leader, third, ENTRIES);
    hands_lose(leader, fourth, ENTRIES);
    sim_disk_hang(sim, follower, true);
    cr_assert(sim_propose_anywhere(sim, follower, "add 1"));
    sim_run_us(sim, DUE_US);
    raft_index index = sim_server(sim, follower)->vouched_index;
    cr_assert_gt(index, commit_index_of(leader));
    sim_disk_hang(sim, fourth, false);
    sim_run_us(sim, 2 * HEARTBEAT_US);
    hands_append(sim, leader, follower, index + 1, index + 1);
    cr_assert(ids_have(sim_machine(sim, follower)->ghost.lineup.voters, fourth));
    sim_disk_hang(sim, follower, false);
    sim_run_us(sim, DUE_US);
    cr_assert_eq(commit_index_of(follower), index, "two of four voters have the entry");
    cr_assert_lt(commit_index_of(leader), index);

    sim_kill(sim, leader);
    hands_lose_nothing();
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(sim_counter(sim, third)->value, 1);
    hands_close(sim);
}

/* ---- Reads that must wait ---- */

/* Only the follower and the leader have the entry, and only the follower knows that it is committed. */
static void commit_in_secret(void)
{
    open_counters(3);
    hands_lose(leader, third, ENTRIES);
    cr_assert(replies_alone());
    hands_lose_nothing();
    hands_lose(leader, ANYBODY, ENTRIES);
}

static void check_barrier_waits_for_the_commit(void)
{
    sim_ask_barrier(sim, leader);
    sim_run_us(sim, 4 * HEARTBEAT_US);
    cr_assert_eq(sim_not_answered(sim, leader), 1);
    hands_lose_nothing();
    sim_run_us(sim, SECOND);
    cr_assert_eq(sim->barriers, 1);
    hands_close(sim);
}

Test(vouches, of_a_silent_follower_make_reads_wait)
{
    commit_in_secret();
    sim_pause(sim, follower);
    check_barrier_waits_for_the_commit();
}

Test(vouches, of_a_restarted_follower_make_reads_wait)
{
    commit_in_secret();
    sim_kill(sim, follower);
    sim_restart(sim, follower);
    check_barrier_waits_for_the_commit();
}

/* ---- With the store ---- */

static void open_stores(void)
{
    sim = served_cluster_patient(1, 3, 30 * SECOND);
    sim_network(sim)->delay_min_us = sim_network(sim)->delay_max_us = TRIP_US / 2;
    while (sim_server(sim, sim_leader(sim))->heartbeats.majority_rtt_us < TRIP_US)
        sim_run_us(sim, SECOND);
    name_nodes(3);
}

static void check_reads_in_time(raft_id node, int64_t each_us)
{
    static const char *const READS[][2] = {
        {"GET k", "\"old\""}, {"WATCH k", "OK"}, {"EVAL \"return redis.call('GET', KEYS[1])\" 1 k", "\"old\""}};
    struct caller *reader = caller_open(sim, node);
    for (size_t i = 0; i < 30; i++) {
        caller_say(reader, "%s", READS[i % 3][0]);
        sim_run_us(sim, each_us);
        cr_assert(caller_has_answer(reader), "%s on node %d has stalled", READS[i % 3][0], node);
        cr_assert_str_eq(caller_take(reader), READS[i % 3][1]);
    }
    caller_close(reader);
}

Test(vouches, stop_no_read_while_the_disks_of_both_followers_are_stalled)
{
    open_stores();
    struct caller *writer = caller_open(sim, follower);
    cr_assert_str_eq(caller_ask(writer, "SET k old"), "OK");
    check_reads_in_time(leader, 5 * TRIP_US); /* the first EVAL stores its script, which is a write */
    served_settle(sim);
    sim_disk_hang(sim, follower, true);
    sim_disk_hang(sim, third, true);
    caller_say(writer, "SET k new");
    sim_run_us(sim, 5 * TRIP_US);
    cr_assert_gt(sim_server(sim, leader)->vouched_index, commit_index_of(leader));
    for (raft_id node = 1; node <= 3; node++) {
        check_reads_in_time(node, 5 * TRIP_US);
    }
    cr_assert_not(caller_has_answer(writer));
    sim_disk_hang(sim, follower, false);
    sim_disk_hang(sim, third, false);
    cr_assert_str_eq(caller_wait(writer), "OK");
    caller_close(writer);
    sim_free(sim);
}

/* Returns the leader's reply to a command that arrives just after the follower has replied to another one. */
static const char *ask_in_window(struct caller *writer, const char *write, struct caller *asker, const char *command)
{
    sim_run_us(sim, VOUCH_PAUSE_US);
    cr_assert_neq(caller_ask(writer, "%s", write)[0], '-');
    cr_assert_gt(commit_index_of(follower), commit_index_of(leader));
    return caller_ask(asker, "%s", command);
}

Test(vouches, let_no_old_memory_figure_reject_a_write)
{
    open_stores();
    struct caller *writer = caller_open(sim, follower), *asker = caller_open(sim, leader);
    caller_ask(asker, "SETRANGE large 300000 x");
    cr_assert_str_eq(caller_ask(asker, "CONFIG SET maxmemory 200000"), "OK");
    cr_assert_not_null(strstr(caller_ask(asker, "SET k 1"), "OOM"));
    cr_assert_str_eq(ask_in_window(writer, "DEL large", asker, "SET k 1"), "OK", "the leader has used old figures");
    cr_assert_not_null(strstr(ask_in_window(writer, "CONFIG SET maxmemory 1", asker, "SET other 1"), "OOM"));
    cr_assert_str_eq(ask_in_window(writer, "CONFIG SET maxmemory 0", asker, "SET other 1"), "OK");
    caller_close(writer);
    caller_close(asker);
    sim_free(sim);
}

Test(vouches, let_no_rejected_writes_fill_the_log)
{
    open_stores();
    struct caller *writer = caller_open(sim, follower), *worker = caller_open(sim, follower);
    caller_ask(writer, "SETRANGE large 300000 x");
    cr_assert_str_eq(caller_ask(writer, "CONFIG SET maxmemory 200000"), "OK");
    sim_run_us(sim, SECOND);
    raft_index before = hands_last_index(sim, leader);
    for (int i = 0; i < 50; i++) {
        caller_say(worker, "DEL job");
        sim_run_us(sim, TRIP_US / 4);
        cr_assert_not_null(strstr(caller_ask(writer, "SET k 1"), "OOM"));
        cr_assert_str_eq(caller_wait(worker), "0");
    }
    cr_assert_leq(hands_last_index(sim, leader) - before, 55, "rejected writes were logged");
    caller_close(writer);
    caller_close(worker);
    sim_free(sim);
}

static void check_follower_commits_first(struct caller *writer, const char *beside)
{
    cr_assert_str_eq(caller_ask(writer, "SET k 1"), "OK");
    cr_assert_gt(commit_index_of(follower), commit_index_of(leader), "no vouch beside %s", beside);
}

/* The leader replies to all of these, or to the lease renewals that they cause, without logging anything. */
Test(vouches, are_not_paused_by_requests_that_need_no_entry)
{
    static const char *const REQUESTS[] = {"BRPOP jobs 0",  "SUBSCRIBE news", "CLIENT TRACKING on BCAST",
                                           "MONITOR",       "SCRIPT KILL",    "FUNCTION KILL",
                                           "FUNCTION STATS"};
    open_stores();
    struct caller *writer = caller_open(sim, follower);
    for (size_t i = 0; i < sizeof REQUESTS / sizeof *REQUESTS; i++) {
        struct caller *other = caller_open(sim, third);
        caller_ask(other, "HELLO 3");
        caller_say(other, "%s", REQUESTS[i]);
        for (int round = 0; round < 4; round++) {
            sim_run_us(sim, VOUCH_PAUSE_US / 3);
            check_follower_commits_first(writer, REQUESTS[i]);
        }
        caller_close(other);
    }
    caller_close(writer);
    sim_free(sim);
}

Test(vouches, let_no_script_miss_a_setting_or_a_write)
{
    open_stores();
    struct caller *writer = caller_open(sim, follower), *asker = caller_open(sim, leader);
    const char *reply = ask_in_window(writer, "SET k new", asker, "EVAL \"return redis.call('GET', KEYS[1])\" 1 k");
    cr_assert_str_eq(reply, "\"new\"", "the script has missed a write");
    reply = ask_in_window(writer, "CONFIG SET maxmemory 1", asker, "EVAL \"return redis.call('INCR', KEYS[1])\" 1 n");
    cr_assert_not_null(strstr(reply, "OOM"), "the script has missed a setting");
    caller_close(writer);
    caller_close(asker);
    sim_free(sim);
}
