/* Scenarios about followers that need a snapshot of the leader. */
#include "scenarios/hands.h"

#include <inttypes.h>
#include <stdio.h>

#include "sim/world.h"
#include "storage/snapshot.h"

static void write_snapshots_often(struct node_settings *settings)
{
    settings->snapshot_log_bytes = 20000;
    settings->log_keep_bytes = 0;
}

/* Writes until the leader's log no longer has what follows its present end. */
static void write_on(struct sim *sim, raft_id leader)
{
    raft_index last = hands_last_index(sim, leader);
    for (int i = 0; raft_log_base_index(&sim_server(sim, leader)->raft_log) <= last; i++) {
        cr_assert_lt(i, 5000);
        hands_write(sim, leader, "add 1");
    }
}

/* Kills a follower that will need a snapshot. */
static raft_id leave_behind(struct sim *sim, raft_id leader)
{
    raft_id behind = hands_next(leader, 1, 3);
    sim_kill(sim, behind);
    write_on(sim, leader);
    return behind;
}

static bool has_the_same(struct sim *sim, void *context)
{
    const raft_id *ids = context;
    return sim_counter(sim, ids[1]) != NULL && sim_counter(sim, ids[0])->hash == sim_counter(sim, ids[1])->hash;
}

/* Damages the head or the end of the leader's snapshot. Returns whether the follower was sent a damaged file. */
static bool recovers(bool head)
{
    struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
    raft_id leader = sim_leader(sim), behind = leave_behind(sim, leader), ids[] = {leader, behind};
    sim_run_us(sim, SECOND); /* another snapshot may have begun */
    raft_index index = sim_server(sim, leader)->compaction.status.index;
    char path[DISK_PATH_MAX];
    snapshot_path(SIM_DATA_DIR, index, raft_log_term_at(&sim_server(sim, leader)->raft_log, index), path);
    uint8_t bytes[1000];
    size_t size = sim_disk_read(sim, leader, path, 0, bytes, sizeof bytes);
    sim_disk_flip(sim, leader, path, head ? 20 : size - 1);
    sim_restart(sim, behind);
    cr_assert(sim_run_until(sim, 20 * SECOND, has_the_same, ids), "%s", sim_log_text(sim, behind));
    cr_assert(sim_log_has(sim, behind, "Got a snapshot of the leader "));
    bool sent = sim_log_has(sim, behind, "Gave up a snapshot of the leader: ");
    hands_close(sim);
    return sent;
}

Test(snapshots, a_leader_whose_snapshot_is_damaged_writes_another_one_for_the_follower, .timeout = 120)
{
    cr_assert_not(recovers(true), "the leader cannot read the head");
    cr_assert(recovers(false), "only the follower reads the rest");
}

Test(snapshots, a_leader_whose_data_is_wrong_sends_none)
{
    struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
    raft_id leader = sim_leader(sim), behind = leave_behind(sim, leader);
    sim_kill(sim, hands_next(leader, 2, 3));
    sim_restart(sim, behind);
    sim_server(sim, leader)->digests.parted = sim_machine(sim, leader)->ghost.spoiled = true;
    sim_run_us(sim, SECOND);
    cr_assert_not(sim_log_has(sim, behind, "Got a snapshot"));
    hands_close(sim);
}

Test(snapshots, a_follower_with_wrong_data_gets_one_soon_after_the_leaders_disk_has_room_again)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), wrong = hands_next(leader, 1, 3);
    hands_lose(leader, wrong, ENTRIES); /* the checker allows only a snapshot that is ahead of the state machine */
    hands_write(sim, leader, "add 1");
    sim_run_us(sim, SECOND);
    sim_disk_fill(sim, leader, true);
    sim_server(sim, wrong)->digests.parted = sim_machine(sim, wrong)->ghost.spoiled = true;
    sim_run_us(sim, 200 * US);
    cr_assert(sim_log_has(sim, leader, "Gave up a snapshot"));
    sim_disk_fill(sim, leader, false);
    sim_run_us(sim, 2 * SECOND);
    cr_assert_eq(sim_leader(sim), leader);
    cr_assert(sim_log_has(sim, wrong, "Got a snapshot of the leader"));
    hands_close(sim);
}

/* Restarts a deposed leader whose uncommitted entries reach beyond the new leader's snapshot. */
static void return_with_a_longer_log(struct sim *sim, raft_id deposed, raft_id leader)
{
    sim_isolate(sim, deposed);
    for (int i = 0; i < 2000; i++) {
        cr_assert(sim_propose(sim, deposed, "add 2"));
        sim_machine(sim, deposed)->life->not_answered = 0; /* the proposer would otherwise wait for answers */
    }
    sim_run_us(sim, 20 * US);
    sim_kill(sim, deposed);
    sim_heal(sim);
    hands_elect(sim, leader);
    write_on(sim, leader);
    sim_restart(sim, deposed);
}

Test(snapshots, a_follower_discards_a_longer_log_that_conflicts_with_the_snapshot, .timeout = 120)
{
    struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
    raft_id deposed = sim_leader(sim), leader = hands_next(deposed, 1, 3), ids[] = {leader, deposed};
    return_with_a_longer_log(sim, deposed, leader);
    cr_assert(sim_run_until(sim, 5 * SECOND, has_the_same, ids), "%s", sim_log_text(sim, deposed));
    cr_assert(sim_log_has(sim, deposed, "Got a snapshot of the leader "));
    cr_assert_lt(hands_last_index(sim, leader), 2000, "the discarded log was longer");
    hands_close(sim);
}

static bool is_complete(struct sim *sim, void *context)
{
    const raft_id *ids = context;
    return sim_server(sim, ids[0])->peers[ids[1] - 1].install.complete;
}

static bool is_taken(struct sim *sim, void *context)
{
    const raft_id *ids = context;
    return sim_server(sim, ids[1])->compaction.status.index > 0;
}

Test(snapshots, the_rest_of_a_discarded_log_leaves_no_gap_behind_the_snapshot, .timeout = 120)
{
    struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
    raft_id deposed = sim_leader(sim), leader = hands_next(deposed, 1, 3), ids[] = {leader, deposed};
    return_with_a_longer_log(sim, deposed, leader);
    cr_assert(sim_run_until(sim, 5 * SECOND, is_complete, ids));
    sim_isolate(sim, deposed);
    cr_assert(sim_run_until(sim, 5 * SECOND, is_taken, ids));
    sim_run_us(sim, 2 * SECOND);
    sim_power_cut(sim, deposed);
    sim_heal(sim);
    sim_restart(sim, deposed);
    cr_assert(sim_run_until(sim, 20 * SECOND, has_the_same, ids), "%s", sim_log_text(sim, deposed));
    hands_close(sim);
}

/* The leader gives a follower time to read a complete file. It must not wait for one that will never answer. */
Test(snapshots, a_follower_whose_last_answer_is_lost_gets_the_next_one_at_once)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
        raft_id leader = sim_leader(sim), behind = leave_behind(sim, leader), ids[] = {leader, behind};
        sim_restart(sim, behind);
        cr_assert(sim_run_until(sim, 5 * SECOND, is_complete, ids));
        if (restarts == 1) {
            sim_kill(sim, behind);
        } else {
            sim_isolate(sim, behind);
            sim_break_connection(sim, behind, leader);
            cr_assert(sim_run_until(sim, 5 * SECOND, is_taken, ids));
        }
        sim_run_us(sim, 5 * SECOND); /* until then, the leader keeps its log for the follower */
        write_on(sim, leader);
        if (restarts == 1)
            sim_restart(sim, behind);
        else
            sim_heal(sim);
        cr_assert(sim_run_until(sim, 3 * SECOND, has_the_same, ids), "%s", sim_log_text(sim, behind));
        hands_close(sim);
    }
}

Test(snapshots, a_transfer_whose_last_answer_is_lost_ends_when_entries_are_acknowledged)
{
    struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
    raft_id leader = sim_leader(sim), behind = leave_behind(sim, leader), ids[] = {leader, behind};
    const struct server *server = sim_server(sim, leader);
    sim_restart(sim, behind);
    cr_assert(sim_run_until(sim, 5 * SECOND, is_complete, ids));
    sim_cut(sim, behind, leader);
    cr_assert(sim_run_until(sim, 5 * SECOND, is_taken, ids));
    sim_break_connection(sim, behind, leader);
    sim_heal(sim);
    sim_run_us(sim, 5 * SECOND);
    cr_assert_str_eq(route_state_of(server, server_find(server, behind)), "ok");
    hands_close(sim);
}

/* The follower ignores parts while it cannot answer. The leader waits longer after each of them. */
Test(snapshots, a_follower_that_answers_again_gets_its_part_at_once)
{
    for (int seconds = 5; seconds < 8; seconds++) {
        struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
        raft_id leader = sim_leader(sim), behind = leave_behind(sim, leader), ids[] = {leader, behind};
        sim_narrow(sim, behind, leader, CHANNEL_URGENT, 0);
        sim_narrow(sim, leader, behind, CHANNEL_CLIENTS, 300);
        sim_restart(sim, behind);
        sim_run_us(sim, seconds * SECOND);
        cr_assert_not(has_the_same(sim, ids));
        sim_heal(sim);
        cr_assert(sim_run_until(sim, SECOND, has_the_same, ids), "the follower still waits for its snapshot");
        hands_close(sim);
    }
}

/* The leader sends a part again whenever the answer is late. */
Test(snapshots, parts_do_not_pile_up_at_a_follower_whose_disk_hangs)
{
    struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
    raft_id leader = sim_leader(sim), behind = hands_next(leader, 1, 3), ids[] = {leader, behind};
    sim_isolate(sim, behind);
    write_on(sim, leader);
    sim_run_us(sim, 5 * SECOND);
    sim_disk_hang(sim, behind, true);
    sim_heal(sim);
    sim_break_connection(sim, leader, behind);
    sim_run_us(sim, 10 * SECOND);
    cr_assert_gt(sim_server(sim, behind)->installing.parts_unsaved, 0, "%s", sim_log_text(sim, leader));
    size_t blocks = memory_count(sim_machine(sim, behind)->life);
    sim_run_us(sim, 30 * SECOND);
    cr_assert_leq(memory_count(sim_machine(sim, behind)->life), blocks + 10);
    sim_disk_hang(sim, behind, false);
    cr_assert(sim_run_until(sim, 5 * SECOND, has_the_same, ids), "%s", sim_log_text(sim, behind));
    hands_close(sim);
}

/* The leader's log moves on meanwhile, so the follower is first sent entries, and later a snapshot. */
Test(snapshots, nothing_piles_up_anywhere_while_clients_write_and_the_disk_of_a_follower_hangs, IS_SLOW, .timeout = 120)
{
    struct sim *sim = hands_open_with(1, 3, write_snapshots_often);
    raft_id leader = sim_leader(sim), hung = hands_next(leader, 1, 3), ids[] = {leader, hung};
    size_t most[2][2] = {{0}}; /* by half of the time, and by node */
    sim_disk_hang(sim, hung, true);
    for (int i = 0; i < 2000; i++) {
        hands_write(sim, leader, "add 1");
        sim_run_us(sim, 20 * US);
        for (int node = 0; node < 2; node++) {
            size_t blocks = memory_count(sim_machine(sim, ids[node])->life), *before = &most[i / 1000][node];
            *before = blocks > *before ? blocks : *before;
        }
    }
    for (int node = 0; node < 2; node++)
        cr_assert_leq(most[1][node], most[0][node] + 20, "node %d: %zu, %zu", ids[node], most[0][node], most[1][node]);
    sim_disk_hang(sim, hung, false);
    cr_assert(sim_run_until(sim, 15 * SECOND, has_the_same, ids), "%s", sim_log_text(sim, hung));
    hands_close(sim);
}

static bool has_committed(struct sim *sim, void *context)
{
    (void)context;
    return sim_server(sim, 1) != NULL && sim_server(sim, 1)->handed_index > 0;
}

Test(snapshots, one_that_is_asked_for_while_the_cluster_is_born_waits_for_the_uuid)
{
    static struct node_settings settings;
    struct sim *sim = sim_new(1);
    sim_count(sim);
    sim_configure(&settings, 1, 1);
    sim_add_node(sim, &settings);
    cr_assert(sim_run_until(sim, 10 * SECOND, has_committed, NULL));
    cr_assert(cluster_uuid_is_none(&sim_server(sim, 1)->cluster_uuid));
    pile_put(sim_server(sim, 1)->pile, LANE_CLIENTS, letter_new(LETTER_SAVE_WANTED));
    sim_run_us(sim, SECOND);
    cr_assert_gt(sim_server(sim, 1)->compaction.status.index, 0);
    sim_free(sim);
}

/* After a rollback of the others, this snapshot may be the only copy of the newest writes. */
Test(snapshots, one_that_is_asked_for_without_a_leader_waits_for_the_replay_of_the_log)
{
    struct sim *sim = hands_open_with(1, 3, NULL);
    raft_id id = sim_leader(sim);
    for (int i = 0; i < 1000; i++)
        hands_write(sim, id, "add 1");
    raft_index last = hands_last_index(sim, id);
    for (raft_id each = 1; each <= 3; each++)
        sim_kill(sim, each);
    sim_script_network(sim);
    sim_restart(sim, id);
    sim_settle(sim);
    struct server *server = sim_server(sim, id);
    const struct message heartbeat = {.type_of_message = REQUEST_APPEND_ENTRIES,
                                      .server_id = hands_next(id, 1, 3),
                                      .curr_term = server->current_term,
                                      .term_begin_index = 2,
                                      .term_begin_us = INT64_MAX / 2};
    sim_disk_hang(sim, id, true);
    sim_deliver(sim, id, &heartbeat);
    cr_assert(server->is_contradicted);
    cr_assert_lt(server->handed_index, last);
    pile_put(server->pile, LANE_CLIENTS, letter_new(LETTER_SAVE_WANTED));
    sim_run_us(sim, 2 * SECOND);
    sim_disk_hang(sim, id, false);
    sim_run_us(sim, 2 * SECOND);
    cr_assert_eq(server->compaction.status.index, last);
    sim_free(sim);
}
