/* Scenarios in which nodes start on data whose level and format are below those that a cluster serves. */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"

/* Returns a cluster whose nodes have stored a list at this level and format, and allow no more. */
static struct sim *run_old_cluster(uint64_t seed, uint32_t level, uint32_t format)
{
    struct sim *sim = sim_new(seed);
    sim_log_keep(sim);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.feature_served = settings.feature_allowed = level;
        settings.format_served = settings.format_allowed = format;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    struct caller *caller = caller_open(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(caller, "RPUSH list old"), "1");
    caller_close(caller);
    return sim;
}

static void install_this_version(struct sim *sim, raft_id id)
{
    struct node_settings *settings = &sim_machine(sim, id)->settings;
    sim_power_cut(sim, id);
    settings->feature_served = FEATURE_SERVED;
    settings->feature_allowed = FEATURE_HIGHEST;
    settings->format_served = FORMAT_SERVED;
    settings->format_allowed = FORMAT_HIGHEST;
}

static void upgrade(struct sim *sim, raft_id id)
{
    install_this_version(sim, id);
    sim_restart(sim, id);
    sim_run_us(sim, 3 * SECOND);
}

static void assert_list(struct sim *sim, raft_id id, bool is_served)
{
    struct caller *caller = caller_open(sim, id);
    cr_assert_eq(strcmp(caller_ask(caller, "LRANGE list 0 -1"), "[\"old\"]") == 0, is_served, "node %d", id);
    caller_close(caller);
}

/* The clients ask at once, so their commands would meet the old level if nothing held them back. */
Test(floor, a_majority_raises_old_data_before_it_serves_and_all_members_raise_it_further)
{
    for (uint32_t seed = 0; seed < 14; seed++) {
        struct sim *sim = run_old_cluster(seed, FEATURE_TYPES + seed % 7, seed % 7 + (seed % 7 > 0));
        for (raft_id id = 1; id <= 3; id++)
            install_this_version(sim, id);
        raft_id absent = (raft_id)seed % 3 + 1, first = absent % 3 + 1, second = first % 3 + 1;
        sim_restart(sim, first);
        sim_restart(sim, second);
        sim_run_us(sim, 50 * MS);
        struct caller *callers[] = {caller_open(sim, first), caller_open(sim, second)};
        for (int i = 0; i < 2; i++)
            caller_say(callers[i], "CONFIG SET redeliver-pops jobs");
        for (int i = 0; i < 2; i++) {
            cr_assert_str_eq(caller_wait(callers[i]), "OK", "seed %u", seed);
            cr_assert_str_eq(caller_ask(callers[i], "LRANGE list 0 -1"), "[\"old\"]");
            caller_close(callers[i]);
        }
        cr_assert_eq(sim_server(sim, first)->configuration.feature_level, FEATURE_SERVED);
        cr_assert_eq(sim_server(sim, first)->format, FORMAT_SERVED);
        sim_restart(sim, absent);
        sim_run_us(sim, 2 * SECOND);
        cr_assert_eq(sim_server(sim, absent)->configuration.feature_level, FEATURE_HIGHEST);
        sim_free(sim);
    }
}

/* Node 3 holds the level. Each election could be won by an upgraded node. */
Test(floor, upgraded_nodes_neither_serve_nor_stand_until_the_holder_has_left)
{
    for (uint32_t seed = 0; seed < 6; seed++) {
        struct sim *sim = run_old_cluster(seed, FEATURE_SERVED - 1, FORMAT_SERVED - 1);
        sim_machine(sim, 2)->settings.feature_allowed = FEATURE_SERVED;
        sim_machine(sim, 2)->settings.format_allowed = FORMAT_SERVED;
        sim_power_cut(sim, 2);
        sim_restart(sim, 2);
        upgrade(sim, 1);
        cr_assert(sim_log_has(sim, 1, "Serving no clients: node 3 holds the cluster below feature level 11. Remove"));
        cr_assert(sim_log_has(sim, 1, "Clients must find another node: the cluster's feature level is too low"));
        assert_list(sim, 1, false);
        assert_list(sim, 2, true);
        upgrade(sim, 2);
        cr_assert_eq(sim_leader(sim), 3, "seed %u", seed);
        cr_assert_eq(sim_server(sim, 3)->configuration.feature_level, FEATURE_SERVED - 1);
        cr_assert_eq(sim_log_count(sim, 1, "Serving no clients"), 1);
        sim_power_cut(sim, 3);
        sim_run_us(sim, 8 * SECOND); /* the holder counts until its connections time out */
        assert_list(sim, 1, true);
        cr_assert_eq(sim_server(sim, 1)->level_floor.holder_id, 0);
        sim_free(sim);
    }
}

Test(floor, a_follower_names_the_absent_member_for_which_an_older_leader_waits)
{
    struct sim *sim = run_old_cluster(1, FEATURE_SERVED - 1, FORMAT_SERVED - 1);
    raft_id leader = sim_leader(sim), absent = leader % 3 + 1, upgraded = absent % 3 + 1;
    char line[100];
    sim_power_cut(sim, absent);
    sim_power_cut(sim, leader);
    struct node_settings *older = &sim_machine(sim, leader)->settings;
    older->feature_allowed = FEATURE_SERVED;
    older->format_allowed = FORMAT_SERVED;
    sim_restart(sim, leader);
    sim_machine(sim, upgraded)->settings.election_timeout_min_us = 10 * SECOND;
    sim_machine(sim, upgraded)->settings.election_timeout_max_us = 11 * SECOND;
    upgrade(sim, upgraded);
    sim_run_us(sim, 10 * SECOND);
    snprintf(line, sizeof line, "node %d holds the cluster below feature level 11. Start it", absent);
    cr_assert(sim_log_has(sim, upgraded, line));
    sim_free(sim);
}
