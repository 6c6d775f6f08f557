/* Scenarios about the removal of old log files, on request and by age. */
#include "scenarios/hands.h"

#include "sim/world.h"
#include "storage/segment.h"

#define AGE_US (20 * SECOND)

static void limit_age(struct node_settings *settings)
{
    settings->log_age_us = AGE_US;
}

static raft_index base_of(struct sim *sim, raft_id id)
{
    return raft_log_base_index(&sim_server(sim, id)->raft_log);
}

static const struct rewrite_status *status_of(struct sim *sim, raft_id id)
{
    return &sim_server(sim, id)->rewrite.status;
}

static bool has_file(struct sim *sim, raft_id id, uint64_t number)
{
    char path[DISK_PATH_MAX];
    return sim_disk_exists(sim, id, segment_path(SIM_DATA_DIR, number, path));
}

static void ask(struct sim *sim, raft_id id)
{
    pile_put(sim_server(sim, id)->pile, LANE_CLIENTS, letter_new(LETTER_REWRITE_WANTED));
}

static void assert_all_agree_after_a_write(struct sim *sim, int64_t value_before)
{
    cr_assert(hands_run_until_all_follow(sim, 10 * SECOND));
    sim_run_us(sim, SECOND);
    cr_assert_eq(sim_counter(sim, sim_leader(sim))->value, value_before);
    hands_write(sim, sim_leader(sim), "add 1");
    sim_run_us(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        cr_assert_eq(sim_counter(sim, id)->hash, sim_counter(sim, sim_leader(sim))->hash);
        cr_assert_not(sim_log_has(sim, id, "Got a snapshot of the leader "));
        cr_assert_not(sim_log_has(sim, id, "Found damage"));
    }
}

Test(rewrites, a_power_cut_at_any_step_loses_nothing_and_needs_no_repair)
{
    for (int64_t wait_us = 100; wait_us < 4 * SECOND; wait_us += wait_us) {
        struct sim *sim = hands_open((uint64_t)wait_us, 3);
        hands_write(sim, sim_leader(sim), "add 7");
        sim_run_us(sim, SECOND);
        for (raft_id id = 1; id <= 3; id++)
            ask(sim, id);
        sim_run_us(sim, wait_us);
        for (raft_id id = 1; id <= 3; id++) {
            cr_assert(wait_us < 2 * SECOND || (base_of(sim, id) == hands_last_index(sim, id) && !has_file(sim, id, 1)));
            sim_power_cut(sim, id);
        }
        for (raft_id id = 1; id <= 3; id++)
            sim_restart(sim, id);
        assert_all_agree_after_a_write(sim, 7);
        hands_close(sim);
    }
}

Test(rewrites, the_leader_waits_for_a_follower_that_responds_but_not_for_a_dead_one)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), behind = hands_next(leader, 1, 3);
    hands_lose(leader, behind, ENTRIES);
    hands_write(sim, leader, "add 1");
    ask(sim, leader);
    sim_run_us(sim, 8 * SECOND);
    cr_assert(status_of(sim, leader)->is_running && has_file(sim, leader, 1));
    hands_lose_nothing();
    sim_run_us(sim, 30 * SECOND);
    cr_assert(!status_of(sim, leader)->is_asked && !has_file(sim, leader, 1));
    assert_all_agree_after_a_write(sim, 1);

    sim_kill(sim, behind);
    hands_write(sim, leader, "add 1");
    ask(sim, leader);
    sim_run_us(sim, 8 * SECOND);
    cr_assert_eq(base_of(sim, leader), hands_last_index(sim, leader));
    hands_close(sim);
}

Test(rewrites, an_idle_node_drops_an_old_file_once_although_it_restarts_more_often)
{
    struct sim *sim = hands_open_with(1, 3, limit_age);
    raft_id leader = sim_leader(sim), restless = hands_next(leader, 1, 3);
    hands_write(sim, leader, "add 1");
    for (int round = 0; round < 3; round++) {
        cr_assert_eq(base_of(sim, restless), 0);
        sim_kill(sim, restless);
        sim_restart(sim, restless);
        sim_run_us(sim, AGE_US * 2 / 5);
    }
    for (raft_id id = 1; id <= 3; id++)
        cr_assert(base_of(sim, id) == hands_last_index(sim, id) && !has_file(sim, id, 1));
    sim_kill(sim, restless);
    sim_restart(sim, restless);
    sim_run_us(sim, 2 * AGE_US);
    cr_assert_eq(status_of(sim, leader)->ended, 1);
    cr_assert(has_file(sim, restless, 2) && sim_server(sim, restless)->compaction.status.ended == 0);
    hands_close(sim);
}

Test(rewrites, young_files_stay_when_an_old_one_goes)
{
    struct sim *sim = hands_open_with(1, 3, limit_age);
    raft_id leader = sim_leader(sim);
    const struct catalog *catalog = &sim_server(sim, leader)->raft_log.catalog;
    sim_run_us(sim, AGE_US / 2);
    while (catalog->list[catalog->count - 1].file == 1)
        hands_write(sim, leader, "add 1");
    sim_run_us(sim, AGE_US * 3 / 4);
    cr_assert(!has_file(sim, leader, 1) && catalog->count > 0 && catalog->list[0].file == 2);
    hands_close(sim);
}

Test(rewrites, a_full_disk_fails_the_request_and_keeps_the_log)
{
    struct sim *sim = hands_open(1, 3);
    raft_id follower = hands_next(sim_leader(sim), 1, 3);
    sim_run_us(sim, SECOND);
    sim_disk_fill(sim, follower, true);
    for (uint64_t attempt = 1; attempt <= 2; attempt++) {
        ask(sim, follower);
        sim_run_us(sim, 3 * SECOND);
        cr_assert(status_of(sim, follower)->failed && status_of(sim, follower)->ended == attempt);
        cr_assert(has_file(sim, follower, 1) && !status_of(sim, follower)->is_asked);
    }
    sim_disk_fill(sim, follower, false);
    sim_run_us(sim, 3 * SECOND);
    ask(sim, follower);
    sim_run_us(sim, 3 * SECOND);
    cr_assert(!status_of(sim, follower)->failed && !has_file(sim, follower, 1));
    hands_close(sim);
}
