/* Scenarios about what the snapshot of a client holds. */
#include <string.h>

#include "check.h"
#include "raft/server.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

static bool has_saved(struct sim *sim, void *id)
{
    const struct snapshot_status *status = &sim_server(sim, *(raft_id *)id)->compaction.status;
    return status->ended > 0 && !status->asked;
}

/* Restarts a follower that has missed many writes. Its disk is slow, so it needs several election timeouts for them. */
static void save_while_behind(uint64_t seed, const char *command)
{
    struct sim *sim = served_cluster_patient(seed, 3, 10 * SECOND);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
    char value[1000] = "";
    memset(value, 'v', sizeof value - 1);
    sim_kill(sim, follower);
    struct caller *caller = caller_open(sim, leader);
    for (int i = 0; i < 1000; i++)
        cr_assert_str_eq(caller_ask(caller, "SET key%d %s", i % 10, value), "OK");
    caller_close(caller);
    raft_index acknowledged = sim_server(sim, leader)->applied_index;
    sim_restart(sim, follower);
    sim_disk_sync_us(sim, follower, 40 * MS, 60 * MS);
    caller = caller_open(sim, follower);
    cr_assert_str_eq(caller_ask(caller, "DBSIZE"), "10");
    cr_assert_lt(sim_server(sim, follower)->applied_index, acknowledged);
    const char *answer = caller_ask(caller, "%s", command);
    cr_assert_neq(answer[0], '-', "%s", answer);
    cr_assert(sim_run_until(sim, 60 * SECOND, has_saved, &follower));
    cr_assert_geq(sim_server(sim, follower)->compaction.status.index, acknowledged);
    caller_close(caller);
    sim_free(sim);
}

Test(backups, a_follower_that_is_behind_saves_all_acknowledged_writes, IS_SLOW, .timeout = 120)
{
    save_while_behind(1, "SAVE");
    save_while_behind(2, "BGSAVE");
    save_while_behind(3, "RAFT BACKUP");
}

/* The request names an entry that never comes, as if only the leader's heartbeats got through. */
Test(backups, save_ends_at_a_follower_that_hears_its_leader_but_gets_no_entries, .timeout = 120)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
    struct caller *writer = caller_open(sim, leader);
    struct letter *letter = letter_new(LETTER_SAVE_WANTED);
    letter->index = 1000;
    pile_put(sim_server(sim, follower)->pile, LANE_CLIENTS, letter);
    cr_assert_not(sim_run_until(sim, 20 * SECOND, has_saved, &follower));
    cr_assert_str_eq(caller_ask(writer, "SET color blue"), "OK"); /* each entry renews the patience */
    cr_assert_not(sim_run_until(sim, 29 * SECOND, has_saved, &follower));
    cr_assert(sim_run_until(sim, 5 * SECOND, has_saved, &follower));
    caller_close(writer);
    sim_free(sim);
}

Test(backups, a_leader_that_is_cut_off_saves_only_in_the_background_and_makes_no_backup, .timeout = 120)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim);
    struct caller *saver = caller_open(sim, leader), *backer = caller_open(sim, leader);
    sim_isolate(sim, leader);
    caller_say(backer, "RAFT BACKUP");
    cr_assert_str_eq(caller_ask(saver, "SAVE"), "lost"); /* as for a read */
    cr_assert(is_clusterdown(caller_wait(backer)));
    cr_assert_not(has_saved(sim, &leader));
    caller_close(saver);
    saver = caller_open(sim, leader);
    cr_assert_str_eq(caller_ask(saver, "BGSAVE"), "Background saving started");
    cr_assert(sim_run_until(sim, 5 * SECOND, has_saved, &leader));
    caller_close(saver);
    caller_close(backer);
    sim_free(sim);
}

Test(backups, a_node_with_few_changes_saves_within_a_day, .timeout = 120)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim);
    struct compaction *compaction = &sim_server(sim, leader)->compaction;
    struct caller *writer = caller_open(sim, leader);
    cr_assert_str_eq(caller_ask(writer, "SET color blue"), "OK");
    compaction->taken_us -= INT64_C(11) * 3600 * SECOND;
    cr_assert_not(sim_run_until(sim, SECOND, has_saved, &leader));
    compaction->taken_us -= INT64_C(2) * 3600 * SECOND;
    cr_assert(sim_run_until(sim, SECOND, has_saved, &leader));
    compaction->status.ended = 0;
    cr_assert_str_eq(caller_ask(writer, "SET color red"), "OK");
    cr_assert_not(sim_run_until(sim, SECOND, has_saved, &leader));
    caller_close(writer);
    sim_free(sim);
}
