/* Scenarios about bad blocks and files that were cut short: one for each rule of raft/repair/healing.h and
 * raft/repair/rescue.h. */
#include <string.h>

#include "raft/repair/healing.h"
#include "scenarios/hands.h"
#include "sim/checks/check_mark.h"
#include "sim/platter.h"
#include "sim/faults/rot.h"
#include "sim/world.h"
#include "storage/snapshot.h"

/* ---- Clusters ---- */

/* The leader, and two other nodes. */
struct trio {
    struct sim *sim;
    raft_id leader, second, third;
    int written;
};

static void with_large_files(struct node_settings *settings)
{
    settings->segment_bytes = 1024 * 1024;
    settings->log_cache_bytes = 200;
}

static void with_a_large_cache(struct node_settings *settings)
{
    settings->segment_bytes = settings->log_cache_bytes = 1024 * 1024;
}

static void without_end_mark(struct node_settings *settings)
{
    with_large_files(settings);
    settings->format_served = settings->format_allowed = FORMAT_HEALING;
}

static void with_small_files(struct node_settings *settings)
{
    settings->segment_bytes = 32 * 1024;
    settings->snapshot_log_bytes = 64 * 1024;
}

static struct trio trio_open(uint64_t seed, int count, void (*change)(struct node_settings *settings))
{
    struct sim *sim = hands_open_with(seed, count, change);
    raft_id leader = sim_leader(sim);
    return (struct trio){sim, leader, hands_next(leader, 1, count), hands_next(leader, 2, count), 0};
}

/* Adds 1 so many times, each in a frame of its own. Returns the index of the last entry. */
static raft_index add(struct trio *trio, int count)
{
    for (int i = 0; i < count; i++, trio->written++) {
        hands_write(trio->sim, trio->leader, "add 1");
        sim_run_us(trio->sim, 5 * US);
    }
    return hands_last_index(trio->sim, trio->leader);
}

static raft_index snapshot_index(const struct trio *trio, raft_id id)
{
    return sim_server(trio->sim, id)->compaction.status.index;
}

/* Writes until a node has a new snapshot. Returns the index of that snapshot. */
static raft_index add_until_snapshot(struct trio *trio, raft_id id)
{
    for (raft_index old = snapshot_index(trio, id); snapshot_index(trio, id) == old;)
        add(trio, 1);
    return snapshot_index(trio, id);
}

/* Kills all nodes when each has written its witness. */
static void kill_all(struct trio *trio)
{
    sim_run_us(trio->sim, 100 * US);
    for (raft_id id = 1; id <= trio->sim->machine_count; id++)
        if (sim_lives(trio->sim, id))
            sim_kill(trio->sim, id);
}

static void restart_all(struct trio *trio)
{
    for (raft_id id = 1; id <= trio->sim->machine_count; id++)
        if (!sim_lives(trio->sim, id))
            sim_restart(trio->sim, id);
}

static bool is_whole(struct sim *sim, void *context)
{
    const struct trio *trio = context;
    for (raft_id id = 1; id <= sim->machine_count; id++)
        if (sim_lives(sim, id) && (sim_server(sim, id) == NULL || healing_is_due(sim_server(sim, id)) ||
                                   sim_counter(sim, id)->value != trio->written))
            return false;
    return hands_all_follow(sim, sim_leader(sim));
}

/* Waits until all running nodes have healed, and have every acknowledged write. */
static void expect_whole(struct trio *trio)
{
    cr_assert(sim_run_until(trio->sim, 10 * SECOND, is_whole, trio));
    trio->leader = sim_leader(trio->sim);
    add(trio, 1);
}

static bool has_leader(struct sim *sim, void *context)
{
    (void)context;
    for (raft_id id = 1; id <= sim->machine_count; id++)
        if (sim_server(sim, id) != NULL && sim_server(sim, id)->role == LEADER)
            return true;
    return false;
}

static void expect_no_leader(struct trio *trio)
{
    cr_assert_not(sim_run_until(trio->sim, 3 * SECOND, has_leader, NULL));
}

/* Starts the two other nodes, which must elect nobody, and then the old leader. */
static void expect_only_the_old_leader_to_help(struct trio *trio)
{
    sim_restart(trio->sim, trio->second);
    sim_restart(trio->sim, trio->third);
    expect_no_leader(trio);
    sim_restart(trio->sim, trio->leader);
    expect_whole(trio);
}

/* Starts a node, which must find nothing to heal. */
static void expect_whole_start(struct trio *trio, raft_id id)
{
    sim_restart(trio->sim, id);
    sim_settle(trio->sim);
    cr_assert_not(healing_is_due(sim_server(trio->sim, id)));
}

/* ---- Damage ---- */

/* Finds the newest frame that holds an entry. */
static uint64_t find_frame(struct sim *sim, raft_id id, raft_index index, char path[DISK_PATH_MAX])
{
    uint64_t found_file = 0, found_offset = 0;
    for (uint64_t file = 1; file < 100; file++) {
        uint8_t bytes[FRAME_BORDER];
        struct frame_head head;
        segment_path(SIM_DATA_DIR, file, path);
        for (uint64_t at = 0; sim_disk_read(sim, id, path, at, bytes, sizeof bytes) == sizeof bytes; at += sizeof bytes)
            if (frame_head_decode(bytes, &head) && index >= head.first && index < head.first + head.count) {
                found_file = file;
                found_offset = at / DISK_PAGE * DISK_PAGE;
            }
    }
    cr_assert_gt(found_file, 0);
    segment_path(SIM_DATA_DIR, found_file, path);
    return found_offset;
}

static void rot_entry(struct trio *trio, raft_id id, raft_index index)
{
    char path[DISK_PATH_MAX];
    uint64_t offset = find_frame(trio->sim, id, index, path);
    rot_at(sim_machine(trio->sim, id), path, offset, ROT_ZEROS);
}

static void cut_before_entry(struct trio *trio, raft_id id, raft_index index)
{
    char path[DISK_PATH_MAX];
    uint64_t offset = find_frame(trio->sim, id, index, path);
    rot_at(sim_machine(trio->sim, id), path, offset, ROT_CUT);
}

static void rot_snapshot(struct trio *trio, raft_id id)
{
    struct disk *disk = &sim_machine(trio->sim, id)->disk;
    for (const struct name *name = disk->names; name != NULL; name = name->next)
        if (name->written != NULL && strstr(name->path, ".snap") != NULL)
            rot_at(sim_machine(trio->sim, id), name->path, 0, ROT_ZEROS);
}

/* ---- The debt ---- */

Test(healing, a_node_whose_newest_entry_went_bad_elects_no_leader_that_lacks_it)
{
    struct trio trio = trio_open(1, 3, without_end_mark);
    sim_kill(trio.sim, trio.third);
    raft_index last = add(&trio, 3);
    kill_all(&trio);
    rot_entry(&trio, trio.second, last);
    expect_only_the_old_leader_to_help(&trio);
    cr_assert(sim_log_has(trio.sim, trio.second, "Healed the damage"));
    hands_close(trio.sim);
}

Test(healing, a_debt_outlasts_a_restart_after_new_frames_have_hidden_the_damage)
{
    struct trio trio = trio_open(2, 3, with_large_files);
    raft_index shared = add(&trio, 3);
    sim_kill(trio.sim, trio.third);
    raft_index last = add(&trio, 3);
    kill_all(&trio);
    rot_entry(&trio, trio.second, shared - 1);
    rot_entry(&trio, trio.second, last);
    sim_restart(trio.sim, trio.third);
    for (int life = 0; life < 2; life++) {
        sim_restart(trio.sim, trio.second);
        expect_no_leader(&trio);
        cr_assert_eq(hands_last_index(trio.sim, trio.second), last - 1);
        sim_kill(trio.sim, trio.second);
    }
    sim_restart(trio.sim, trio.second);
    sim_restart(trio.sim, trio.leader);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, a_leader_alone_does_not_end_a_debt_but_its_entries_do)
{
    struct trio trio = trio_open(3, 3, with_large_files);
    raft_index last = add(&trio, 3);
    sim_run_us(trio.sim, 100 * US);
    sim_kill(trio.sim, trio.second);
    rot_entry(&trio, trio.second, last - 1);
    hands_lose(ANYBODY, trio.second, ENTRIES);
    sim_restart(trio.sim, trio.second);
    sim_run_us(trio.sim, 2 * SECOND);
    const struct server *leader = sim_server(trio.sim, trio.leader);
    const struct peer *peer = &leader->peers[server_find(leader, trio.second)];
    cr_assert(healing_has_debt(sim_server(trio.sim, trio.second)));
    cr_assert(peer->is_damaged && peer->progress.match_index < last - 1);
    hands_lose_nothing();
    expect_whole(&trio);
    cr_assert_not(sim_log_has(trio.sim, trio.leader, "has lost entries"));
    hands_close(trio.sim);
}

Test(healing, a_node_whose_log_was_cut_short_votes_again_when_it_has_all_that_a_leader_had)
{
    struct trio trio = trio_open(4, 3, without_end_mark);
    sim_kill(trio.sim, trio.third);
    raft_index last = add(&trio, 3);
    kill_all(&trio);
    cut_before_entry(&trio, trio.second, last - 1);
    expect_only_the_old_leader_to_help(&trio);

    raft_id damaged = hands_next(trio.leader, 1, 3);
    raft_term term = hands_term(trio.sim, trio.leader);
    last = add(&trio, 2);
    sim_kill(trio.sim, damaged);
    cut_before_entry(&trio, damaged, last);
    sim_restart(trio.sim, damaged);
    expect_whole(&trio);
    cr_assert_eq(hands_term(trio.sim, damaged), term);
    hands_close(trio.sim);
}

Test(healing, a_write_that_fails_does_not_hide_that_its_file_was_cut_short)
{
    struct trio trio = trio_open(14, 3, without_end_mark);
    sim_kill(trio.sim, trio.third);
    raft_index last = add(&trio, 3);
    sim_run_us(trio.sim, 100 * US);
    cut_before_entry(&trio, trio.second, last - 1);
    sim_disk_fail_sync(trio.sim, trio.second);
    cr_assert(sim_propose(trio.sim, trio.leader, "add 0"));
    kill_all(&trio);
    expect_only_the_old_leader_to_help(&trio);
    hands_close(trio.sim);
}

Test(healing, a_node_keeps_its_vote_if_a_file_was_cut_short_that_it_had_not_begun)
{
    for (uint64_t size = 0; size <= SEGMENT_DATA_OFFSET; size += DISK_PAGE) {
        struct trio trio = trio_open(17, 3, with_large_files);
        add(&trio, 3);
        kill_all(&trio);
        rot_at(sim_machine(trio.sim, trio.second), SIM_DATA_DIR "/log/00000002.seg", size, ROT_CUT);
        expect_whole_start(&trio, trio.second);
        cr_assert(sim_log_has(trio.sim, trio.second, "Passed over damage"));
        sim_restart(trio.sim, trio.third);
        expect_whole(&trio);
        hands_close(trio.sim);
    }
}

Test(healing, nodes_whose_logs_were_cut_short_elect_the_last_leader_only_if_it_has_run_ever_since)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        struct trio trio = trio_open(15, 3, with_large_files);
        raft_index last = add(&trio, 3);
        sim_kill(trio.sim, trio.second);
        sim_kill(trio.sim, trio.third);
        cut_before_entry(&trio, trio.second, last);
        cut_before_entry(&trio, trio.third, last - 1);
        sim_run_us(trio.sim, SECOND);
        if (restarts)
            sim_kill(trio.sim, trio.leader);
        restart_all(&trio);
        if (restarts)
            expect_no_leader(&trio);
        else
            expect_whole(&trio);
        hands_close(trio.sim);
    }
}

Test(healing, a_heartbeat_for_an_earlier_process_gives_a_debt_no_bound)
{
    struct trio trio = trio_open(5, 3, with_large_files);
    raft_index early = add(&trio, 1);
    struct message heartbeat = {.type_of_message = REQUEST_APPEND_ENTRIES,
                                .server_id = trio.leader,
                                .curr_term = hands_term(trio.sim, trio.leader),
                                .last_log_index = early,
                                .last_log_term = hands_term(trio.sim, trio.leader),
                                .request_incarnation = mailbox_incarnation(sim_server(trio.sim, trio.second)->mailbox)};
    raft_index last = add(&trio, 3);
    sim_kill(trio.sim, trio.second);
    cut_before_entry(&trio, trio.second, last);
    hands_lose(trio.leader, trio.second, ANYTHING);
    sim_restart(trio.sim, trio.second);
    sim_run_us(trio.sim, SECOND);
    hands_deliver(trio.sim, trio.second, &heartbeat);
    cr_assert_eq(sim_server(trio.sim, trio.second)->healing.standing.debt.index, DEBT_UNBOUNDED);
    hands_close(trio.sim);
}

/* Entries overtake a heartbeat, are acknowledged, and then go bad. The heartbeat's bound does not cover them. */
Test(healing, a_late_heartbeat_does_not_bound_a_debt_below_a_later_hole)
{
    struct trio trio = trio_open(5, 3, with_a_large_cache);
    struct sim *sim = trio.sim;
    raft_index early = add(&trio, 3), last = early + 10;
    sim_kill(sim, trio.second);
    cut_before_entry(&trio, trio.second, early);
    with_large_files(&sim_machine(sim, trio.second)->settings);
    hands_lose(trio.leader, trio.second, ANYTHING);
    sim_restart(sim, trio.second);
    sim_run_us(sim, SECOND);
    struct message heartbeat = {.type_of_message = REQUEST_APPEND_ENTRIES,
                                .server_id = trio.leader,
                                .curr_term = hands_term(sim, trio.leader),
                                .last_log_index = early,
                                .last_log_term = hands_term(sim, trio.leader),
                                .request_incarnation = mailbox_incarnation(sim_server(sim, trio.second)->mailbox)};
    hands_lose(trio.leader, trio.third, ENTRIES);
    for (raft_index index = early + 1; index <= last; index++, trio.written++) {
        cr_assert(sim_propose(sim, trio.leader, "add 1"));
        sim_run_us(sim, 5 * US);
        hands_append(sim, trio.leader, trio.second, index - 1, index);
        sim_run_us(sim, 20 * US);
    }
    cr_assert_eq(sim_server(sim, trio.leader)->commit_index, last);
    rot_entry(&trio, trio.second, early + 2);
    sim_kill(sim, trio.leader);
    expect_no_leader(&trio);
    cr_assert_eq(hands_last_index(sim, trio.second), early + 1);

    hands_deliver(sim, trio.second, &heartbeat);
    expect_no_leader(&trio);
    hands_lose_nothing();
    sim_restart(sim, trio.leader);
    expect_whole(&trio);
    hands_close(sim);
}

Test(healing, one_of_two_voters_elects_the_other_although_its_log_was_cut_short)
{
    struct trio trio = trio_open(6, 2, with_large_files);
    raft_index last = add(&trio, 3);
    kill_all(&trio);
    cut_before_entry(&trio, trio.leader, last - 1);
    restart_all(&trio);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, one_of_two_voters_still_knows_that_it_has_all_after_it_has_healed_itself)
{
    struct trio trio = trio_open(12, 2, with_large_files);
    raft_index last = add(&trio, 3);
    kill_all(&trio);
    rot_entry(&trio, trio.leader, 1);
    cut_before_entry(&trio, trio.second, last);
    restart_all(&trio);
    expect_whole(&trio);
    hands_close(trio.sim);
}

static bool has_open_config(struct sim *sim, void *id)
{
    const struct server *server = sim_server(sim, *(raft_id *)id);
    return server != NULL && server->configuration.index > server_known_commit(server) &&
           server->configuration.index <= server->raft_log.durable_index && server->leader_id != NO_ONE;
}

Test(healing, one_of_two_voters_has_all_although_a_new_memory_limit_is_not_known_to_be_committed)
{
    struct trio trio = trio_open(6, 2, with_large_files);
    raft_index last = add(&trio, 3);
    sim_kill(trio.sim, trio.second);
    sim_machine(trio.sim, trio.second)->settings.memory_bytes_max = 1000000;
    sim_restart(trio.sim, trio.second);
    cr_assert(sim_run_until(trio.sim, SECOND, has_open_config, &trio.second));
    sim_kill(trio.sim, trio.leader);
    kill_all(&trio);
    cut_before_entry(&trio, trio.leader, last - 1);
    restart_all(&trio);
    expect_whole(&trio);
    hands_close(trio.sim);
}

static void with_leases(struct node_settings *settings)
{
    with_large_files(settings);
    settings->lease_us = 100 * US;
}

Test(healing, a_damaged_node_promises_the_longest_lease_when_it_starts)
{
    struct trio trio = trio_open(7, 3, with_leases);
    raft_index last = add(&trio, 1);
    kill_all(&trio);
    rot_entry(&trio, trio.second, last);
    sim_restart(trio.sim, trio.second);
    sim_settle(trio.sim);
    const struct server *server = sim_server(trio.sim, trio.second);
    cr_assert_gt(server->lease.promised_us - server->now_us, 120 * US);
    hands_close(trio.sim);
}

/* ---- The end of the log ---- */

#define FIRST_FILE SIM_DATA_DIR "/log/00000001.seg"
#define MARK_FILE  SIM_DATA_DIR "/" END_MARK_NAME

enum loss { TWO_NOISY_BLOCKS, ZEROS_OF_64_KIB, NOISY_FILE, UNREADABLE_FILE, NEWEST_FILE, ALL_FILES, LOSS_COUNT };

static void stop_all(struct trio *trio)
{
    for (raft_id id = 1; id <= trio->sim->machine_count; id++)
        sim_stop(trio->sim, id);
    sim_run_us(trio->sim, 2 * SECOND);
}

/* The log must have only one file with frames. */
static void lose_end(struct trio *trio, raft_id id, enum loss loss)
{
    static const enum rot_kind KINDS[] = {ROT_NOISE, ROT_ZEROS, ROT_NOISE, ROT_UNREADABLE, ROT_ZEROS, ROT_ZEROS};
    struct machine *machine = sim_machine(trio->sim, id);
    uint64_t end = machine->ghost.log.offset, size = loss == ZEROS_OF_64_KIB ? 64 * 1024 : 2 * DISK_PAGE;
    if (loss == NOISY_FILE || loss == UNREADABLE_FILE)
        size = end;
    for (uint64_t offset = end - size; offset < end; offset += DISK_PAGE)
        rot_at(machine, FIRST_FILE, offset, KINDS[loss]);
    if (loss == NEWEST_FILE || loss == ALL_FILES)
        names_remove(&machine->disk, loss == NEWEST_FILE ? FIRST_FILE : SIM_DATA_DIR "/log");
    name_lookup(&machine->disk, SIM_DATA_DIR)->is_rotten = true;
}

static void lose_mark(struct trio *trio, raft_id id)
{
    names_remove(&sim_machine(trio->sim, id)->disk, MARK_FILE);
    sim_machine(trio->sim, id)->disk.has_rotted = true;
}

/* Starts a node, and returns the index of its debt. Kills it before it has written a frame. */
static raft_index debt_at_start(struct trio *trio, raft_id id)
{
    sim_restart(trio->sim, id);
    while (sim_server(trio->sim, id) == NULL)
        sim_step(trio->sim);
    raft_index index = sim_server(trio->sim, id)->healing.standing.debt.index;
    sim_kill(trio->sim, id);
    return index;
}

Test(healing, a_node_that_has_lost_the_end_of_its_log_elects_no_leader_that_lacks_it, IS_SLOW)
{
    for (int way = 0; way < 2 * LOSS_COUNT; way++) {
        bool is_clean = way < LOSS_COUNT;
        struct trio trio = trio_open(20, 3, with_large_files);
        sim_kill(trio.sim, trio.third);
        raft_index last = add(&trio, 20);
        if (is_clean)
            sim_stop(trio.sim, trio.second);
        kill_all(&trio);
        lose_end(&trio, trio.second, (enum loss)(way % LOSS_COUNT));
        cr_assert_eq(debt_at_start(&trio, trio.second), is_clean ? last : DEBT_UNBOUNDED, "way %d", way);
        expect_only_the_old_leader_to_help(&trio);
        cr_assert_not(sim_log_has(trio.sim, trio.second, "in flight"), "way %d", way);
        kill_all(&trio);
        expect_whole_start(&trio, trio.second);
        hands_close(trio.sim);
    }
}

Test(healing, two_nodes_that_have_lost_their_ends_after_a_clean_stop_elect_the_third)
{
    struct trio trio = trio_open(21, 3, with_large_files);
    raft_index last = add(&trio, 5);
    stop_all(&trio);
    cut_before_entry(&trio, trio.second, last);
    lose_end(&trio, trio.leader, ALL_FILES);
    restart_all(&trio);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, a_start_that_loses_power_at_any_call_does_not_forget_where_the_log_ended, IS_SLOW)
{
    for (uint64_t call = 1, calls = 1; call <= calls; call++) {
        struct trio trio = trio_open(22, 3, with_small_files);
        raft_index last = add(&trio, 1);
        stop_all(&trio);
        struct machine *machine = sim_machine(trio.sim, trio.second);
        lose_end(&trio, trio.second, call % 2 == 0 ? ALL_FILES : NOISY_FILE);
        uint64_t before = machine->disk.calls;
        if (call > 1)
            sim_end_at_call(trio.sim, trio.second, call, SIM_POWER_CUT);
        sim_restart(trio.sim, trio.second);
        sim_run_us(trio.sim, 100 * US);
        calls = call == 1 ? machine->disk.calls - before : calls;
        sim_power_cut(trio.sim, trio.second);
        sim_disk_mend(trio.sim, trio.second);
        cr_assert_eq(debt_at_start(&trio, trio.second), last, "call %d", (int)call);
        hands_close(trio.sim);
    }
}

Test(healing, a_lone_node_refuses_a_log_that_has_lost_its_end)
{
    for (int loss = 0; loss < LOSS_COUNT; loss++) {
        struct mailraft_error err;
        struct trio trio = trio_open(23, 1, with_large_files);
        add(&trio, 20);
        stop_all(&trio);
        lose_end(&trio, 1, (enum loss)loss);
        sim_machine(trio.sim, 1)->disk.damaged = true; /* the checker allows a refusal */
        for (int life = 0; life < 2; life++) {
            sim_restart(trio.sim, 1);
            sim_settle(trio.sim);
            cr_assert_not(sim_lives(trio.sim, 1) || sim_ended_well(trio.sim, 1, &err));
            cr_assert(strstr(err.message, FIRST_FILE) && strstr(err.message, "no other member can heal it"), "%s",
                      err.message);
        }
        cr_assert_eq(sim_disk_exists(trio.sim, 1, FIRST_FILE), loss < NEWEST_FILE);
        hands_close(trio.sim);
    }
}

Test(healing, noise_behind_the_entries_of_all_nodes_keeps_no_cluster_from_starting)
{
    struct trio trio = trio_open(24, 3, with_large_files);
    add(&trio, 3);
    kill_all(&trio);
    for (raft_id id = 1; id <= 3; id++) {
        struct machine *machine = sim_machine(trio.sim, id);
        uint64_t witness = machine->ghost.log.frame_offset;
        for (uint64_t offset = witness; offset < witness + 64 * 1024; offset += DISK_PAGE)
            rot_at(machine, FIRST_FILE, offset, ROT_NOISE);
        cr_assert_eq(debt_at_start(&trio, id), 0);
    }
    restart_all(&trio);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, the_mark_of_a_node_at_rest_outlasts_a_power_cut_and_is_not_written_again)
{
    struct trio trio = trio_open(25, 3, with_large_files);
    add(&trio, 3);
    sim_run_us(trio.sim, SCRIBE_MARK_US + 100 * US);
    uint64_t calls = sim_disk_calls(trio.sim, trio.second);
    cr_assert(inode_is_synced(name_lookup(&sim_machine(trio.sim, trio.second)->disk, MARK_FILE)));
    sim_run_us(trio.sim, 5 * SECOND);
    cr_assert_eq(sim_disk_calls(trio.sim, trio.second), calls);
    sim_power_cut(trio.sim, trio.second);
    lose_end(&trio, trio.second, TWO_NOISY_BLOCKS);
    cr_assert_eq(debt_at_start(&trio, trio.second), DEBT_UNBOUNDED);
    hands_close(trio.sim);
}

Test(healing, one_slot_of_the_mark_is_enough_and_a_whole_log_needs_none)
{
    struct trio trio = trio_open(26, 3, with_large_files);
    raft_index last = add(&trio, 3);
    stop_all(&trio);
    for (raft_id id = 1; id <= 2; id++) {
        rot_at(sim_machine(trio.sim, id), MARK_FILE, id == 1 ? 0 : DISK_PAGE, id == 1 ? ROT_UNREADABLE : ROT_NOISE);
        lose_end(&trio, id, TWO_NOISY_BLOCKS);
        cr_assert_geq(debt_at_start(&trio, id), last);
    }
    rot_at(sim_machine(trio.sim, 3), MARK_FILE, 0, ROT_CUT);
    restart_all(&trio);
    expect_whole(&trio);
    cr_assert_gt(check_mark_frame(sim_machine(trio.sim, 3)), 0);
    hands_close(trio.sim);
}

Test(healing, a_mark_that_a_full_disk_has_no_room_for_is_made_later)
{
    struct trio trio = trio_open(27, 3, with_large_files);
    stop_all(&trio);
    lose_mark(&trio, trio.second);
    sim_disk_fill(trio.sim, trio.second, true);
    restart_all(&trio);
    expect_whole(&trio);
    cr_assert_not(sim_disk_exists(trio.sim, trio.second, MARK_FILE));
    sim_disk_fill(trio.sim, trio.second, false);
    sim_run_us(trio.sim, 2 * SCRIBE_RETRY_US);
    cr_assert_gt(check_mark_frame(sim_machine(trio.sim, trio.second)), 0);
    hands_close(trio.sim);
}

/* On a full copy-on-write volume, even overwriting a file fails. Each round fails a later write of the start. */
Test(healing, a_write_that_finds_no_room_at_a_start_causes_no_doubt_at_the_next)
{
    bool is_in_start = true;
    for (uint64_t calls = 0; is_in_start; calls++) {
        struct trio trio = trio_open(27, 3, with_large_files);
        stop_all(&trio);
        uint64_t failing_call = sim_disk_calls(trio.sim, trio.second) + calls;
        sim_restart(trio.sim, trio.second);
        while (sim_disk_calls(trio.sim, trio.second) < failing_call && sim_server(trio.sim, trio.second) == NULL)
            sim_run_us(trio.sim, 1);
        is_in_start = sim_server(trio.sim, trio.second) == NULL;
        sim_disk_fail_write(trio.sim, trio.second, true);
        sim_run_us(trio.sim, SCRIBE_RETRY_US / 10);
        if (sim_lives(trio.sim, trio.second))
            sim_kill(trio.sim, trio.second);
        sim_disk_mend(trio.sim, trio.second);
        restart_all(&trio);
        expect_whole(&trio);
        cr_assert_not(sim_log_has(trio.sim, trio.second, "end_mark is missing or damaged"));
        hands_close(trio.sim);
    }
}

Test(healing, a_file_that_has_grown_costs_no_entry)
{
    for (int count = 1; count <= 3; count += 2) {
        struct trio trio = trio_open(28, count, with_large_files);
        add(&trio, 3);
        kill_all(&trio);
        for (raft_id id = 1; id <= count; id++)
            rot_at(sim_machine(trio.sim, id), FIRST_FILE, 0, ROT_GROWTH);
        for (int life = 0; life < 2; life++) {
            restart_all(&trio);
            expect_whole(&trio);
            kill_all(&trio);
        }
        cr_assert(sim_log_has(trio.sim, 1, "Passed over damage"));
        hands_close(trio.sim);
    }
}

/* ---- A missing mark ---- */

/* Lets the second node lose its mark, and entries that only the leader also has. Leaves all nodes stopped. */
static void lose_end_and_mark(struct trio *trio)
{
    sim_kill(trio->sim, trio->third);
    add(trio, 20);
    sim_stop(trio->sim, trio->second);
    kill_all(trio);
    lose_end(trio, trio->second, ZEROS_OF_64_KIB);
    lose_mark(trio, trio->second);
}

Test(healing, a_node_that_has_lost_its_end_and_its_mark_waits_for_all_voters_even_after_a_restart)
{
    struct trio trio = trio_open(30, 3, with_large_files);
    lose_end_and_mark(&trio);
    sim_restart(trio.sim, trio.third);
    sim_restart(trio.sim, trio.second);
    expect_no_leader(&trio);
    cr_assert(sim_log_has(trio.sim, trio.second, "end_mark is missing or damaged"));
    stop_all(&trio);
    expect_only_the_old_leader_to_help(&trio);
    kill_all(&trio);
    expect_whole_start(&trio, trio.second);
    hands_close(trio.sim);
}

Test(healing, a_leader_ends_the_doubt_of_a_node_without_a_mark_and_needs_no_new_term)
{
    struct trio trio = trio_open(31, 5, with_large_files);
    sim_kill(trio.sim, trio.third);
    add(&trio, 3);
    raft_term term = hands_term(trio.sim, trio.leader);
    sim_kill(trio.sim, trio.second);
    lose_mark(&trio, trio.second);
    sim_restart(trio.sim, trio.second);
    expect_whole(&trio);
    cr_assert_eq(hands_term(trio.sim, trio.second), term);
    cr_assert(sim_disk_exists(trio.sim, trio.second, MARK_FILE));
    hands_close(trio.sim);
}

Test(healing, nodes_that_all_lack_their_marks_elect_the_best_log)
{
    for (int count = 1; count <= 5; count++) {
        struct trio trio = trio_open(32, count, with_large_files);
        if (count >= 3)
            lose_end_and_mark(&trio);
        else
            stop_all(&trio);
        for (raft_id id = 1; id <= count; id++)
            lose_mark(&trio, id);
        restart_all(&trio);
        expect_whole(&trio);
        cr_assert_eq(sim_log_has(trio.sim, 1, "Found damage"), count > 1);
        hands_close(trio.sim);
    }
}

Test(healing, answers_of_all_voters_end_no_proven_debt)
{
    struct trio trio = trio_open(33, 3, with_large_files);
    add(&trio, 20);
    kill_all(&trio);
    lose_end(&trio, trio.second, ZEROS_OF_64_KIB);
    lose_mark(&trio, trio.third);
    restart_all(&trio);
    expect_no_leader(&trio);
    cr_assert_eq(healing_debt(sim_server(trio.sim, trio.second)).index, DEBT_UNBOUNDED);
    hands_close(trio.sim);
}

/* ---- A founder whose config lists only itself ---- */

static void change_members(struct trio *trio, raft_id joining_id, raft_id leaving_id)
{
    sim_order(trio->sim, trio->leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, joining_id, leaving_id, 0});
    sim_run_us(trio->sim, SECOND);
}

/* Lets node 1 found a cluster, and adds members until it has this many. Sets *alone to the founder's last entry before
 * that. */
static struct trio trio_grow(int count, void (*change)(struct node_settings *settings), raft_index *alone)
{
    static struct node_settings settings;
    struct trio trio = trio_open(18, 1, change);
    *alone = add(&trio, 3);
    for (raft_id id = 2; id <= count; id++) {
        sim_configure(&settings, id, id);
        change(&settings);
        sim_add_node(trio.sim, &settings);
        sim_run_us(trio.sim, SECOND);
        change_members(&trio, id, 0);
    }
    cr_assert_eq(ids_count(trio.sim->lineup.voters), count);
    return trio;
}

Test(healing, a_founder_heals_although_its_log_was_cut_short_before_the_other_members_came)
{
    for (int count = 2; count <= 3; count++) {
        raft_index alone;
        struct trio trio = trio_grow(count, with_large_files, &alone);
        add(&trio, 3);
        kill_all(&trio);
        cut_before_entry(&trio, 1, alone);
        for (int life = 0; life < 2; life++) {
            sim_restart(trio.sim, 1);
            expect_no_leader(&trio);
            cr_assert(sim_lives(trio.sim, 1));
            kill_all(&trio);
        }
        restart_all(&trio);
        expect_whole(&trio);
        cr_assert(sim_log_has(trio.sim, 1, "Healed the damage"));
        hands_close(trio.sim);
    }
}

Test(healing, a_founder_without_a_mark_does_not_lead_alone_after_it_has_lost_the_entries_that_added_members)
{
    char path[DISK_PATH_MAX];
    raft_index alone;
    struct trio trio = trio_grow(3, with_large_files, &alone);
    add(&trio, 3);
    kill_all(&trio);
    struct machine *machine = sim_machine(trio.sim, 1);
    uint64_t end = machine->ghost.log.offset;
    for (uint64_t offset = find_frame(trio.sim, 1, alone, path); offset < end; offset += DISK_PAGE)
        rot_at(machine, path, offset, ROT_ZEROS);
    lose_mark(&trio, 1);
    sim_restart(trio.sim, 1);
    expect_no_leader(&trio);
    restart_all(&trio);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, a_founder_heals_although_only_its_damaged_snapshot_lists_the_other_members)
{
    raft_index alone;
    struct trio trio = trio_grow(3, with_small_files, &alone);
    add(&trio, 40);
    add_until_snapshot(&trio, 1);
    kill_all(&trio);
    rot_snapshot(&trio, 1);
    restart_all(&trio);
    expect_whole(&trio);
    cr_assert(sim_log_has(trio.sim, 1, "Healed the damage"));
    hands_close(trio.sim);
}

Test(healing, a_founder_refuses_its_damage_when_it_is_alone_again)
{
    raft_index alone;
    struct mailraft_error err;
    struct trio trio = trio_grow(2, with_large_files, &alone);
    change_members(&trio, 0, 2);
    raft_index last = add(&trio, 3);
    kill_all(&trio);
    rot_entry(&trio, 1, last);
    sim_machine(trio.sim, 1)->disk.damaged = true; /* the checker allows a refusal */
    sim_restart(trio.sim, 1);
    sim_settle(trio.sim);
    cr_assert_not(sim_lives(trio.sim, 1) || sim_ended_well(trio.sim, 1, &err));
    cr_assert_not_null(strstr(err.message, "no other member can heal it"), "%s", err.message);
    hands_close(trio.sim);
}

/* ---- Without a leader ---- */

Test(healing, nodes_with_holes_in_different_entries_complete_one_another)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct trio trio = trio_open(seed, 3, with_large_files);
        raft_index last = add(&trio, 9);
        kill_all(&trio);
        for (raft_id id = 1; id <= 3; id++) {
            rot_entry(&trio, id, last - (raft_index)id);
            rot_entry(&trio, id, last - 4 - (raft_index)(id % 3));
        }
        restart_all(&trio);
        expect_whole(&trio);
        hands_close(trio.sim);
    }
}

Test(healing, a_damaged_node_and_one_that_is_behind_need_no_third)
{
    struct trio trio = trio_open(8, 3, with_large_files);
    raft_index shared = add(&trio, 3);
    sim_kill(trio.sim, trio.third);
    add(&trio, 3);
    kill_all(&trio);
    rot_entry(&trio, trio.second, shared);
    sim_restart(trio.sim, trio.second);
    sim_restart(trio.sim, trio.third);
    expect_whole(&trio);
    hands_close(trio.sim);
}

/* The second node heals one of its two holes. Then it finds an earlier entry damaged, and cuts off the new copy. By
 * then, no other node has the healed entry. */
Test(healing, a_running_node_still_offers_a_healed_entry_behind_a_later_hole)
{
    struct trio trio = trio_open(8, 3, with_large_files);
    raft_index healed = add(&trio, 4);
    sim_run_us(trio.sim, 100 * US);
    sim_kill(trio.sim, trio.third);
    raft_index lacking = add(&trio, 8);
    add(&trio, 1);
    kill_all(&trio);
    rot_entry(&trio, trio.second, healed);
    rot_entry(&trio, trio.second, lacking);
    sim_restart(trio.sim, trio.second);
    sim_restart(trio.sim, trio.third);
    expect_no_leader(&trio);
    cr_assert_eq(hands_last_index(trio.sim, trio.second), lacking - 1);

    sim_kill(trio.sim, trio.third);
    rot_entry(&trio, trio.third, healed);
    rot_entry(&trio, trio.leader, healed);
    rot_entry(&trio, trio.leader, healed - 1);
    rot_entry(&trio, trio.second, healed - 1);
    sim_restart(trio.sim, trio.leader);
    expect_no_leader(&trio);
    cr_assert_eq(hands_last_index(trio.sim, trio.second), healed - 2);
    sim_restart(trio.sim, trio.third);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, entries_that_a_frame_in_a_hole_has_replaced_do_not_come_back)
{
    struct trio trio = trio_open(12, 3, with_large_files);
    raft_id old = trio.leader;
    raft_index shared = add(&trio, 3);
    sim_isolate(trio.sim, old);
    cr_assert(sim_propose(trio.sim, old, "add 100"));
    sim_run_us(trio.sim, 2 * SECOND);
    sim_heal(trio.sim);
    expect_whole(&trio);
    kill_all(&trio);
    rot_entry(&trio, old, shared + 1);
    sim_restart(trio.sim, old);
    sim_settle(trio.sim);
    cr_assert_eq(hands_last_index(trio.sim, old), shared);
    sim_restart(trio.sim, trio.second);
    expect_whole(&trio);
    hands_close(trio.sim);
}

/* The node gets the first lost entry long before the second one. Meanwhile, its log has nothing in the old files, but
 * they hold the only copy of a later entry. */
Test(healing, a_snapshot_does_not_remove_the_files_behind_a_hole)
{
    struct trio trio = trio_open(13, 3, with_small_files);
    raft_index first = add_until_snapshot(&trio, trio.second) + 1;
    add(&trio, 1);
    sim_run_us(trio.sim, 100 * US);
    sim_kill(trio.sim, trio.third);
    raft_index last = add(&trio, 10);
    kill_all(&trio);
    rot_entry(&trio, trio.second, first);
    rot_entry(&trio, trio.second, last - 9);
    rot_entry(&trio, trio.leader, last - 7);
    expect_only_the_old_leader_to_help(&trio);
    hands_close(trio.sim);
}

Test(healing, a_whole_node_that_is_behind_gets_what_only_nodes_with_damaged_snapshots_have)
{
    struct trio trio = trio_open(9, 3, with_small_files);
    add(&trio, 40);
    add_until_snapshot(&trio, trio.leader);
    sim_kill(trio.sim, trio.third);
    add(&trio, 2);
    kill_all(&trio);
    rot_snapshot(&trio, trio.leader);
    rot_snapshot(&trio, trio.second);
    restart_all(&trio);
    expect_whole(&trio);
    cr_assert_eq(trio.leader, trio.third);
    hands_close(trio.sim);
}

Test(healing, a_full_disk_does_not_give_up_the_entries_behind_a_hole_while_there_is_no_leader)
{
    struct trio trio = trio_open(13, 3, with_small_files);
    raft_index shared = add_until_snapshot(&trio, trio.second) + 1;
    add(&trio, 1);
    sim_kill(trio.sim, trio.third);
    raft_index lost = add(&trio, 2);
    add(&trio, 8);
    cr_assert_eq(snapshot_index(&trio, trio.second), shared - 1);
    kill_all(&trio);
    char path[DISK_PATH_MAX];
    find_frame(trio.sim, trio.second, lost + 1, path);
    rot_entry(&trio, trio.second, shared);
    rot_entry(&trio, trio.second, lost);
    sim_restart(trio.sim, trio.second);
    sim_restart(trio.sim, trio.third);
    expect_no_leader(&trio);
    cr_assert_eq(hands_last_index(trio.sim, trio.second), lost - 1);
    sim_server(trio.sim, trio.second)->room.own = MAILRAFT_ROOM_SHORT;
    expect_no_leader(&trio);
    cr_assert(sim_disk_exists(trio.sim, trio.second, path));
    hands_close(trio.sim);
}

/* ---- While the node runs ---- */

static void with_scrub(struct node_settings *settings)
{
    with_large_files(settings);
    settings->scrub_interval_us = 100 * US;
}

Test(healing, an_idle_node_leaves_a_file_that_was_cut_short_and_makes_the_next_one_again)
{
    struct trio trio = trio_open(16, 3, with_scrub);
    raft_index last = add(&trio, 60);
    sim_run_us(trio.sim, 100 * US);
    cut_before_entry(&trio, trio.second, last - 50);
    rot_at(sim_machine(trio.sim, trio.second), SIM_DATA_DIR "/log/00000002.seg", 0, ROT_CUT);
    sim_run_us(trio.sim, 3 * SECOND);
    cr_assert_eq(sim_log_count(trio.sim, trio.second, "Found damage"), 1);
    cr_assert(sim_log_has(trio.sim, trio.second, "Healed the damage"));
    kill_all(&trio);
    expect_whole_start(&trio, trio.second);
    hands_close(trio.sim);
}

Test(healing, a_leader_needs_no_further_commit_to_replace_a_damaged_entry_by_a_snapshot)
{
    struct trio trio = trio_open(14, 3, with_large_files);
    sim_kill(trio.sim, trio.third);
    raft_index lost = add(&trio, 6) - 5;
    sim_kill(trio.sim, trio.second);
    cr_assert(sim_propose(trio.sim, trio.leader, "add 1"));
    trio.written++;
    sim_run_us(trio.sim, 5 * US);
    rot_entry(&trio, trio.leader, lost);
    sim_restart(trio.sim, trio.third);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, a_leader_replaces_a_damaged_entry_that_a_follower_needs_by_a_snapshot)
{
    struct trio trio = trio_open(10, 3, with_large_files);
    raft_term term = hands_term(trio.sim, trio.leader);
    sim_kill(trio.sim, trio.third);
    rot_entry(&trio, trio.leader, add(&trio, 20) - 15);
    sim_restart(trio.sim, trio.third);
    expect_whole(&trio);
    cr_assert_eq(hands_term(trio.sim, trio.leader), term);
    cr_assert(sim_log_has(trio.sim, trio.leader, "Healed the damage"));
    cr_assert(sim_log_has(trio.sim, trio.third, "Got a snapshot"));

    kill_all(&trio);
    expect_whole_start(&trio, trio.leader);
    hands_close(trio.sim);
}

/* The follower finds the flipped byte at the end of the file. The leader itself cannot read the other two files. */
Test(healing, a_leader_reports_damage_in_the_snapshot_that_it_sends)
{
    for (int way = 0; way < 3; way++) {
        char path[DISK_PATH_MAX];
        struct trio trio = trio_open(19, 3, with_small_files);
        sim_kill(trio.sim, trio.third);
        add(&trio, 40);
        raft_index index = add_until_snapshot(&trio, trio.leader);
        const struct server *leader = sim_server(trio.sim, trio.leader);
        snapshot_path(SIM_DATA_DIR, index, leader->current_term, path);
        if (way == 0)
            sim_disk_flip(trio.sim, trio.leader, path, leader->compaction.status.file_bytes - 1);
        else
            rot_at(sim_machine(trio.sim, trio.leader), path, 0, way == 1 ? ROT_ZEROS : ROT_UNREADABLE);
        sim_restart(trio.sim, trio.third);
        expect_whole(&trio);
        cr_assert_eq(sim_log_has(trio.sim, trio.third, "Gave up a snapshot of the leader"), way == 0);
        cr_assert_eq(sim_log_count(trio.sim, trio.leader, "Found damage on the disk"), 1, "way %d", way);
        cr_assert(sim_log_has(trio.sim, trio.leader, "Healed the damage"));
        cr_assert_eq(leader->healing.found, 1);
        hands_close(trio.sim);
    }
}

static bool is_third_loading(struct sim *sim, void *context)
{
    const struct server *server = sim_server(sim, ((struct trio *)context)->third);
    return server != NULL && server_loads(server);
}

Test(healing, a_snapshot_that_goes_bad_just_before_it_is_loaded_needs_only_another_start)
{
    struct mailraft_error err;
    struct trio trio = trio_open(19, 3, with_small_files);
    add_until_snapshot(&trio, trio.third);
    sim_kill(trio.sim, trio.third);
    sim_restart(trio.sim, trio.third);
    cr_assert(sim_run_until(trio.sim, SECOND, is_third_loading, &trio));
    rot_snapshot(&trio, trio.third);
    sim_run_us(trio.sim, SECOND);
    cr_assert_not(sim_lives(trio.sim, trio.third) || sim_ended_well(trio.sim, trio.third, &err));
    cr_assert(error_is(&err, &SERVER_ERROR), "%s", err.message);
    sim_restart(trio.sim, trio.third);
    expect_whole(&trio);
    hands_close(trio.sim);
}

Test(healing, a_leader_steps_down_if_it_cannot_read_an_entry_that_it_has_not_applied)
{
    struct trio trio = trio_open(11, 3, with_large_files);
    raft_index lost = add(&trio, 20) - 15;
    kill_all(&trio);
    sim_restart(trio.sim, trio.leader);
    sim_settle(trio.sim);
    rot_entry(&trio, trio.leader, lost);
    sim_restart(trio.sim, trio.second);
    raft_id damaged = trio.leader;
    hands_elect(trio.sim, damaged);
    expect_whole(&trio);
    cr_assert(sim_log_has(trio.sim, damaged, "of our log is damaged"));
    cr_assert(sim_log_has(trio.sim, damaged, "Healed the damage"));
    hands_close(trio.sim);
}
