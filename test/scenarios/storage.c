/* Scenarios about disks: power cuts, slow and hanging disks, and lost folders. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/hands.h"
#include "scenarios/served.h"
#include "sim/world.h"

/* ---- Power cuts ---- */

/* Takes all answers of all clients. Returns how many commands were executed. */
static long count_done(struct caller **callers, int count)
{
    long done = 0;
    for (int i = 0; i < count; i++) {
        const char *answer;
        while ((answer = caller_take(callers[i])) != NULL)
            done += answer[0] != '-';
        caller_close(callers[i]);
        callers[i] = NULL;
    }
    return done;
}

/* All nodes lose power while clients send many commands. Random parts of unsynced data are lost. No acknowledged write
 * may be lost, and no term may get a second leader, though votes are only on these disks (etcd 14143, 14370). */
static void cut_power_of_all(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    long done = 0, asked = 0;
    for (int round = 0; round < 4; round++) {
        struct caller *callers[3];
        for (raft_id id = 1; id <= 3; id++) {
            callers[id - 1] = caller_open(sim, id);
            for (int i = 0; i < 20; i++, asked++)
                caller_say(callers[id - 1], "INCR a");
        }
        sim_run_us(sim, sim_draw_us(sim, 4 * MS));
        for (raft_id id = 1; id <= 3; id++)
            sim_power_cut(sim, id);
        sim_run_us(sim, 1 * MS); /* until messages that were already sent have arrived */
        done += count_done(callers, 3);
        for (raft_id id = 1; id <= 3; id++)
            sim_restart(sim, id);
        long count = served_count(sim, "a");
        cr_assert(count >= done && count <= asked, "%ld are there, %ld were acknowledged, %ld asked for", count, done,
                  asked);
    }
    sim_free(sim);
}

Test(storage, nothing_acknowledged_is_lost_when_all_nodes_lose_power_at_once, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 40; seed++)
        cut_power_of_all(seed);
}

/* ---- Slow disks ---- */

static void slow_disks(struct sim *sim, int64_t min_us, int64_t max_us)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_sync_us(sim, id, min_us, max_us);
}

static raft_term newest_term(struct sim *sim)
{
    raft_term term = 0;
    for (raft_id id = 1; id <= 3; id++)
        if (sim_server(sim, id) != NULL && sim_server(sim, id)->current_term > term)
            term = sim_server(sim, id)->current_term;
    return term;
}

static void count_up(struct sim *sim, raft_id node, int first, int last)
{
    struct caller *caller = caller_open(sim, node);
    for (int i = first; i <= last; i++)
        cr_assert_eq(atol(caller_ask(caller, "INCR a")), i);
    caller_close(caller);
}

/* Syncs on all nodes take up to one and a half election timeouts. Heartbeats do not wait for the disk, so the leader
 * must stay, and commands must be answered. */
Test(storage, slow_disks_do_not_depose_the_leader, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *sim = served_cluster_patient(seed, 3, 20 * SECOND);
        raft_id leader = sim_leader(sim);
        raft_term term = newest_term(sim);
        count_up(sim, leader, 1, 60); /* the first two files are promoted, which takes two more syncs each */
        slow_disks(sim, 100 * MS, 450 * MS);
        count_up(sim, leader % 3 + 1, 61, 100);
        cr_assert_eq(sim_leader(sim), leader);
        cr_assert_eq(newest_term(sim), term);
        sim_free(sim);
    }
}

/* Syncs take up to five times the longest timeout. Votes wait for the disk, so they mostly arrive too late. There may
 * be no leader for a while, but nodes must not raise the term quickly: a node may do so only when its own vote is
 * durable and its timeout is over. When the disks are fast again, a leader must be elected at once. */
Test(storage, disks_that_are_slower_than_timeouts_cause_no_storm_of_elections, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *sim = served_cluster(seed, 3);
        raft_term term = newest_term(sim);
        slow_disks(sim, 100 * MS, 1500 * MS);
        sim_kill(sim, sim_leader(sim));
        sim_run_us(sim, 100 * SECOND);
        cr_assert_leq(newest_term(sim), term + 100);
        slow_disks(sim, 100, 100);
        sim_run_us(sim, 2 * SECOND); /* for syncs that have begun, and for some timeouts */
        cr_assert_neq(sim_leader(sim), NO_ONE);
        count_up(sim, sim_leader(sim), 1, 10);
        sim_free(sim);
    }
}

/* With timeouts that suit the slow disks, they must not matter at all. A leader that dies must be replaced as usual. */
Test(storage, slow_disks_do_no_harm_if_timeouts_are_longer, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct sim *sim = sim_new(seed);
        sim_serve(sim, 60 * SECOND);
        for (raft_id id = 1; id <= 3; id++) {
            struct node_settings settings;
            sim_configure(&settings, id, 3);
            settings.election_timeout_min_us = 4 * SECOND;
            settings.election_timeout_max_us = 8 * SECOND;
            settings.heartbeat_us = 500 * MS;
            settings.disk_stall_us = 6 * SECOND;
            sim_add_node(sim, &settings);
        }
        slow_disks(sim, 100 * MS, 1500 * MS);
        served_settle(sim);
        count_up(sim, 1, 1, 10);
        raft_term term = newest_term(sim);
        sim_kill(sim, sim_leader(sim));
        served_settle(sim);
        count_up(sim, sim_leader(sim), 11, 20);
        cr_assert_leq(newest_term(sim), term + 2);
        sim_free(sim);
    }
}

/* ---- Disks that hang ---- */

Test(storage, the_only_voter_waits_for_its_slow_disk, .timeout = 120)
{
    struct sim *sim = served_cluster_patient(1, 1, 5 * SECOND);
    struct caller *writer = caller_open(sim, 1), *reader = caller_open(sim, 1);
    raft_term term = sim_server(sim, 1)->current_term;
    cr_assert_str_eq(caller_ask(writer, "INCR a"), "1");
    sim_disk_hang(sim, 1, true);
    caller_say(writer, "INCR a");
    sim_run_us(sim, 1800 * MS);
    cr_assert_str_eq(caller_ask(reader, "EXISTS a"), "1");
    cr_assert_eq(sim_log_count(sim, 1, "Writes wait, because the disk"), 1);
    sim_disk_hang(sim, 1, false);
    cr_assert_str_eq(caller_wait(writer), "2");
    cr_assert_eq(sim_server(sim, 1)->current_term, term);
    caller_close(writer);
    caller_close(reader);
    sim_free(sim);
}

/* The leader's disk hangs without an error. The leader could still send heartbeats, so nobody else would stand. It must
 * step down by itself. The new leader's clients must be served, and its own clients must get correct answers
 * (hashicorp/raft 503, 612, 683). */
static void hang_disk_of_leader(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id old = sim_leader(sim);
    struct caller *callers[3];
    sim_disk_hang(sim, old, true);
    for (raft_id id = 1; id <= 3; id++) {
        callers[id - 1] = caller_open(sim, id);
        caller_say(callers[id - 1], "INCR a");
    }
    sim_run_us(sim, 3 * SECOND);
    raft_id next = sim_leader(sim);
    cr_assert(next != old && next != NO_ONE);
    for (raft_id id = 1; id <= 3; id++) {
        const char *answer = caller_wait(callers[id - 1]);
        cr_assert(atol(answer) > 0 || is_uncertain(answer), "%s", answer);
        cr_assert_eq(caller_is_lost(callers[id - 1]), id == old);
        answer = caller_ask(callers[id - 1], "INCR a");
        cr_assert(atol(answer) > 0 || id == old, "%s", answer);
        caller_close(callers[id - 1]);
    }
    sim_disk_hang(sim, old, false);
    served_settle(sim);
    cr_assert_eq(sim_leader(sim), next);
    sim_free(sim);
}

Test(storage, a_leader_whose_disk_hangs_is_replaced, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        hang_disk_of_leader(seed);
}

/* ---- Full disks ---- */

static void fill_all(struct sim *sim, bool full)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_fill(sim, id, full);
}

/* Sends a command again and again, until it is refused with this answer. Returns how often it was executed. */
static int repeat_until_refused(struct sim *sim, const char *command, const char *refusal)
{
    served_settle(sim);
    struct caller *caller = caller_open(sim, sim_leader(sim) % 3 + 1);
    const char *answer;
    int done = 0;
    while ((answer = caller_ask(caller, "%s", command))[0] != '-')
        cr_assert_lt(++done, 200, "%s is never refused", command);
    cr_assert_str_eq(answer, refusal);
    caller_close(caller);
    return done;
}

static void replace_leader(struct sim *sim)
{
    served_settle(sim); /* the leader may be handing over to a member with more room */
    raft_id old = sim_leader(sim);
    sim_kill(sim, old);
    served_settle(sim);
    sim_restart(sim, old);
    served_settle(sim);
}

/* Equal logs fill equal disks at the same time. All nodes must go on, and lose nothing: first without growing, and then
 * without any command, but still with elections and queries. */
static void fill_disks_of_all(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    fill_all(sim, true);
    int count =
        repeat_until_refused(sim, "INCR a", "-MISCONF the disks are nearly full, so data can only be read and deleted");
    cr_assert_gt(count, 0);
    replace_leader(sim);
    cr_assert_eq(served_count(sim, "a"), count);
    cr_assert_gt(repeat_until_refused(sim, "DEL b", "-MISCONF the disks are full, so data can only be read"), 0);
    replace_leader(sim);
    sim_run_us(sim, 100 * SECOND);
    cr_assert_eq(served_count(sim, "a"), count);
    fill_all(sim, false);
    sim_run_us(sim, 2 * SECOND);
    count_up(sim, 1, count + 1, count + 100);
    cr_assert_eq(served_count(sim, "a"), count + 100);
    sim_free(sim);
}

Test(storage, full_disks_of_all_nodes_stop_writes_but_neither_queries_nor_elections, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        fill_disks_of_all(seed);
}

static struct caller *block_at(struct sim *sim, raft_id node, const char *command)
{
    struct caller *caller = caller_open(sim, node);
    caller_say(caller, "%s", command);
    sim_run_us(sim, 100 * MS);
    return caller;
}

/* Node `late` gets no entries while its clients are served, so it fetches their answers only when the disks are
 * full. */
Test(storage, a_blocked_client_learns_its_outcome_although_the_disks_fill_under_it)
{
    static const char FULL[] = "-MISCONF the disks are full, so data can only be read";
    struct sim *sim = served_cluster_patient(1, 3, 30 * SECOND);
    raft_id late = (sim_leader(sim) + 1) % 3 + 1;
    struct caller *mover = block_at(sim, late, "BRPOPLPUSH q taken 0"), *popper = block_at(sim, late, "BLPOP q 0");
    struct caller *idler = block_at(sim, late, "BLPOP other 0"), *pusher = caller_open(sim, sim_leader(sim));
    sim_isolate(sim, late);
    cr_assert_str_eq(caller_ask(pusher, "RPUSH q first second"), "2");
    fill_all(sim, true);
    for (int i = 0; strcmp(caller_ask(pusher, "DEL b"), FULL) != 0; i++)
        cr_assert_lt(i, 400);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(mover), "\"second\"");
    cr_assert_str_eq(caller_wait(popper), FULL);
    cr_assert_str_eq(caller_wait(idler), FULL);
    cr_assert_str_eq(caller_ask(pusher, "LRANGE q 0 -1"), "[\"first\"]");
    struct caller *callers[] = {mover, popper, idler, pusher};
    for (size_t i = 0; i < sizeof callers / sizeof *callers; i++)
        caller_close(callers[i]);
    sim_free(sim);
}

static struct sim *cluster_with_snapshots(void)
{
    struct sim *sim = sim_new(1);
    sim_serve(sim, 30 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.snapshot_log_bytes = 20000;
        settings.log_keep_bytes = 0;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, SECOND);
    return sim;
}

/* Fills the leader's disk with entries for which no client waits. */
static void log_until_full(struct sim *sim, raft_id leader)
{
    sim_disk_fill(sim, leader, true);
    for (int i = 0; sim_server(sim, leader)->room.clients != MAILRAFT_ROOM_LAST; i++) {
        cr_assert_lt(i, 100);
        struct caller *caller = caller_open(sim, leader);
        caller_say(caller, "DEL none");
        sim_run_us(sim, 2 * MS);
        caller_close(caller);
    }
}

/* The leader logs the BLPOP, but cannot commit it. Node `late` loses the answer and loads a snapshot, so it repeats the
 * command. The leader refuses that, and its store knows nothing of the first entry yet. */
Test(storage, a_blocked_client_is_not_refused_while_its_entry_may_still_be_committed)
{
    struct sim *sim = cluster_with_snapshots();
    raft_id leader = sim_leader(sim), late = leader % 3 + 1, third = late % 3 + 1;
    struct caller *popper = caller_open(sim, late), *pusher = caller_open(sim, leader);
    cr_assert_str_eq(caller_ask(popper, "RPUSH q job"), "1");
    raft_index last = raft_log_last_index(&sim_server(sim, leader)->raft_log);
    sim_narrow(sim, leader, late, CHANNEL_BULK, 0);
    sim_narrow(sim, leader, late, CHANNEL_CLIENTS, 0);
    for (int i = 0; raft_log_base_index(&sim_server(sim, leader)->raft_log) <= last + 1; i++) {
        cr_assert_lt(i, 400);
        caller_ask(pusher, "INCR a");
    }
    sim_narrow(sim, leader, third, CHANNEL_BULK, 0);
    caller_say(popper, "BLPOP q 0");
    sim_run_us(sim, 10 * MS);
    log_until_full(sim, leader);

    sim_narrow(sim, leader, late, CHANNEL_CLIENTS, SIZE_MAX);
    sim_break_channel(sim, leader, late, CHANNEL_CLIENTS);
    sim_break_channel(sim, leader, late, CHANNEL_BULK);
    sim_run_us(sim, 500 * MS);
    cr_assert_gt(raft_log_base_index(&sim_server(sim, late)->raft_log), last, "it has loaded a snapshot");
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(popper), "[\"q\", \"job\"]");
    caller_close(popper);
    caller_close(pusher);
    sim_free(sim);
}

Test(storage, a_restart_on_a_full_disk_keeps_the_file_that_was_made_ahead)
{
    struct sim *sim = served_cluster(1, 3);
    sim_run_us(sim, SECOND);
    raft_id old = sim_leader(sim);
    fill_all(sim, true);
    replace_leader(sim);
    cr_assert_eq(sim_server(sim, old)->room.own, MAILRAFT_ROOM_ENOUGH);
    sim_free(sim);
}

/* Each election takes some of the last room. When it is used up, no leader can serve anybody. But all nodes run on, and
 * the cluster works again when there is room. */
static void use_up_the_last_room(uint64_t seed)
{
    struct sim *sim = sim_new(seed);
    sim_serve(sim, SECOND);
    sim_add_cluster(sim, 3); /* with small files, so that a new leader replaces entries that cannot be saved */
    served_settle(sim);
    count_up(sim, 1, 1, 10);
    fill_all(sim, true);
    for (int i = 0; i < 100; i++) {
        raft_id id = sim_leader(sim) != NO_ONE ? sim_leader(sim) : i % 3 + 1;
        sim_kill(sim, id);
        sim_run_us(sim, SECOND);
        sim_restart(sim, id);
        sim_run_us(sim, SECOND);
    }
    fill_all(sim, false);
    sim_run_us(sim, 10 * SECOND);
    cr_assert_eq(served_count(sim, "a"), 10);
    count_up(sim, 1, 11, 50);
    sim_free(sim);
}

Test(storage, a_cluster_without_any_room_works_again_when_there_is_some, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        use_up_the_last_room(seed);
}

/* Only one disk is full. If it is the leader's, another node must take over. No client may notice. */
static void fill_disk_of_one(uint64_t seed, bool of_leader)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id leader = sim_leader(sim), full = of_leader ? leader : leader % 3 + 1;
    sim_disk_fill(sim, full, true);
    for (int i = 1; i <= 200; i++) { /* slowly, so that the rest of a small file lasts longer than a heartbeat */
        count_up(sim, 1, i, i);
        sim_run_us(sim, 2 * MS);
    }
    cr_assert_eq(sim_leader(sim) == leader, !of_leader);
    cr_assert_lt(sim_server(sim, full)->raft_log.durable_index, 200, "its disk is full");
    sim_disk_fill(sim, full, false);
    cr_assert_eq(served_count(sim, "a"), 200);
    sim_free(sim);
}

Test(storage, one_full_disk_disturbs_no_client_and_its_node_catches_up_later, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        fill_disk_of_one(seed, seed % 2 == 0);
}

/* ---- Folders that are lost ---- */

/* The leader and one follower have an acknowledged write. The follower loses its folder, and the leader dies. The other
 * follower, which lacks the write, asks for votes. The node with the lost folder has forgotten its promises, so it must
 * not vote before the leader has listed its new folder (etcd 1480, redpanda 9766). */
static void lose_folder(uint64_t seed, bool rejoin)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id leader = sim_leader(sim), emptied = leader % 3 + 1, behind = emptied % 3 + 1;
    raft_term term = sim_server(sim, leader)->current_term;
    struct caller *caller = caller_open(sim, leader);
    sim_isolate(sim, behind);
    cr_assert_str_eq(caller_ask(caller, "INCR a"), "1");
    caller_close(caller);
    sim_kill(sim, emptied);
    sim_kill(sim, leader);
    sim_disk_empty(sim, emptied);
    sim_machine(sim, emptied)->settings.rejoin_empty = rejoin;
    sim_restart(sim, emptied);
    sim_heal(sim);
    sim_run_us(sim, 30 * SECOND);
    cr_assert_eq(sim_leader(sim), NO_ONE, "nobody can be elected");
    cr_assert_eq(sim_server(sim, behind)->current_term, term, "or would have been");

    sim_restart(sim, leader);
    cr_assert(sim_run_until_leader(sim, 10 * SECOND));
    cr_assert_eq(sim_leader(sim), leader, "nobody else has it");
    cr_assert_eq(served_count(sim, "a"), 1);
    sim_run_us(sim, 5 * SECOND);

    /* The returned node makes a majority with the other one, or it does not. */
    sim_kill(sim, behind);
    sim_run_us(sim, SECOND);
    caller = caller_open(sim, leader);
    const char *answer = caller_ask(caller, "INCR a");
    if (rejoin)
        cr_assert_str_eq(answer, "2");
    else
        cr_assert(strcmp(answer, "lost") == 0 || is_uncertain(answer), "%s", answer);
    caller_close(caller);
    sim_free(sim);
}

Test(storage, a_node_with_an_emptied_folder_cannot_vote_away_what_it_had_acknowledged, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 5; seed++)
        lose_folder(seed, false);
}

Test(storage, a_node_with_rejoin_empty_counts_again_only_when_the_leader_has_listed_it, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 5; seed++)
        lose_folder(seed, true);
}

Test(storage, two_empty_nodes_of_three_never_serve_even_with_auto_rejoin, .timeout = 120)
{
    for (int survivor_runs = 0; survivor_runs < 2; survivor_runs++) {
        struct sim *sim = served_cluster(1, 3);
        raft_id survivor = sim_leader(sim);
        count_up(sim, survivor, 1, 3);
        size_t committed = sim->chosen_count;
        if (!survivor_runs)
            sim_kill(sim, survivor);
        for (raft_id id = survivor % 3 + 1; id != survivor; id = id % 3 + 1) {
            sim_kill(sim, id);
            sim_disk_empty(sim, id);
            sim_machine(sim, id)->settings.birth = BIRTH_ALL;
            sim_machine(sim, id)->settings.auto_rejoin = true;
            sim_restart(sim, id);
        }
        sim_run_us(sim, 30 * SECOND);
        cr_assert(sim_leader(sim) == NO_ONE && sim->chosen_count == committed);
        sim_free(sim);
    }
}

Test(storage, a_leader_without_a_majority_takes_no_folder_out, .timeout = 120)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim), emptied = leader % 3 + 1, other = emptied % 3 + 1;
    raft_index index = sim_server(sim, leader)->configuration.index;
    sim_kill(sim, emptied);
    sim_kill(sim, other);
    sim_disk_empty(sim, emptied);
    sim_machine(sim, emptied)->settings.auto_rejoin = true;
    sim_restart(sim, emptied);
    sim_run_us(sim, 3 * SECOND);
    cr_assert_gt(raft_log_last_index(&sim_server(sim, emptied)->raft_log), 0, "the leader has reached it in time");
    cr_assert_eq(sim_server(sim, leader)->configuration.index, index);
    sim_free(sim);
}

Test(storage, a_node_that_was_taken_back_asks_no_more, .timeout = 120)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id emptied = sim_leader(sim) % 3 + 1, other = emptied % 3 + 1;
    sim_kill(sim, emptied);
    sim_disk_empty(sim, emptied);
    sim_machine(sim, emptied)->settings.auto_rejoin = true;
    sim_restart(sim, emptied);
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(sim_server(sim, sim_leader(sim))->membership.replaced_folders, 1);
    sim_kill(sim, other);
    sim_restart(sim, other);
    sim_run_us(sim, 3 * SECOND);
    const struct server *server = sim_server(sim, other);
    const struct peer *peer = &server->peers[server_find(server, emptied)];
    cr_assert(peer->connected[CHANNEL_URGENT] && !peer->hello.rejoin_empty);
    sim_free(sim);
}

static bool is_candidate(struct sim *sim, void *id)
{
    const struct server *server = sim_server(sim, *(raft_id *)id);
    return server != NULL && server->role == CANDIDATE;
}

/* Only the leader and a new folder have a write. The test plays the replaced folder, which grants its vote to the third
 * node. A reader of a closed connection puts that vote on the pile after the new folder's hello. */
Test(storage, the_vote_of_a_replaced_folder_does_not_count_for_its_successor, .timeout = 120)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), emptied = leader % 3 + 1, behind = emptied % 3 + 1;
    uint64_t replaced = mailbox_incarnation(sim_server(sim, emptied)->mailbox);
    sim_kill(sim, emptied);
    sim_disk_empty(sim, emptied);
    sim_machine(sim, emptied)->settings.auto_rejoin = true;
    sim_restart(sim, emptied);
    sim_run_us(sim, 3 * SECOND);
    hands_lose(leader, behind, ENTRIES);
    hands_write(sim, leader, "add 1");
    hands_lose(emptied, behind, ANYTHING);
    sim_kill(sim, leader);
    cr_assert(sim_run_until(sim, SECOND, is_candidate, &behind));

    const struct server *server = sim_server(sim, behind);
    struct message vote = {.type_of_message = RESPONSE_PRE_VOTE,
                           .server_id = emptied,
                           .curr_term = server->current_term + 1,
                           .vote_granted = true,
                           .round = server->campaign.round};
    hands_deliver(sim, behind, &vote);
    for (int i = 0; i < 1000 && server->campaign.phase != VOTING; i++)
        sim_run_us(sim, 100);
    cr_assert_eq(server->campaign.phase, VOTING);
    vote.type_of_message = RESPONSE_VOTE;
    vote.round = server->campaign.round;
    hands_deliver_late(sim, behind, &vote, replaced);
    cr_assert_eq(server->role, CANDIDATE);
    hands_lose_nothing();
    cr_assert(hands_run_until_all_follow(sim, 10 * SECOND));
    cr_assert_eq(sim_leader(sim), emptied);
    hands_close(sim);
}

/* A voter repeats its vote for the same member, whatever its folder. So if an unlisted folder could win, it could lead
 * the same term as the listed one. It becomes a candidate while it reaches nobody, and its pre-votes arrive later. */
Test(storage, an_unlisted_folder_that_stood_while_it_was_cut_off_does_not_win, .timeout = 120)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), emptied = leader % 3 + 1, other = emptied % 3 + 1;
    struct node_settings *settings = &sim_machine(sim, emptied)->settings;
    sim_kill(sim, emptied);
    sim_disk_empty(sim, emptied);
    settings->election_timeout_min_us = (int64_t)5 * SECOND;
    settings->election_timeout_max_us = (int64_t)6 * SECOND;
    sim_restart(sim, emptied);
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(hands_last_index(sim, emptied), hands_last_index(sim, leader));
    for (raft_id id = 1; id <= 3; id++)
        sim_kill(sim, id);
    hands_lose(ANYBODY, ANYBODY, REQUEST_PRE_VOTE);
    hands_keep(emptied, ANYBODY, REQUEST_PRE_VOTE);
    sim_restart(sim, emptied);
    cr_assert(sim_run_until(sim, 10 * SECOND, is_candidate, &emptied));
    sim_restart(sim, leader);
    sim_restart(sim, other);
    sim_run_us(sim, 2 * SECOND);
    cr_assert(hands_kept() == 2 && is_candidate(sim, &emptied));
    hands_deliver_kept(sim);
    sim_run_us(sim, SECOND);
    cr_assert_neq(sim_server(sim, emptied)->role, LEADER);
    hands_lose_nothing();
    cr_assert(hands_run_until_all_follow(sim, 10 * SECOND));
    hands_close(sim);
}
