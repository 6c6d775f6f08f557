/* Scenarios with proxies between the members, which keep the connections of a dead machine open (mail/refusals.h). */
#include <string.h>

#include "check.h"
#include "mail/refusals.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define RETURN_US (25 * (int64_t)SECOND) /* from the power cut until the node serves again */

static struct sim *open_cluster(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    sim_network(sim)->has_proxies = true;
    sim_run_us(sim, SECOND + sim_draw_us(sim, SECOND));
    return sim;
}

static bool writes(struct sim *sim, raft_id id)
{
    struct caller *caller = caller_open(sim, id);
    bool has_written = strcmp(caller_ask(caller, "SET key value"), "OK") == 0;
    caller_close(caller);
    return has_written;
}

static void assert_writes_within(struct sim *sim, raft_id id, int64_t us)
{
    int64_t deadline_us = sim_now_us(sim) + us;
    while (!writes(sim, id) && sim_now_us(sim) < deadline_us)
        sim_run_us(sim, 100 * (int64_t)MS);
    cr_assert_lt(sim_now_us(sim), deadline_us, "node %d does not write", id);
}

static void reboot(struct sim *sim, raft_id id, int64_t away_us)
{
    sim_power_cut(sim, id);
    sim_run_us(sim, away_us);
    sim_restart(sim, id);
}

Test(proxies, each_node_serves_again_after_a_reboot_however_soon_it_returns)
{
    static const int64_t AWAY_US[] = {MS, 10 * (int64_t)SECOND, 19 * (int64_t)SECOND};
    struct sim *sim = open_cluster(1);
    raft_id first = sim_leader(sim);
    for (int i = 0; i < 3; i++) {
        raft_id id = (first - 1 + i) % 3 + 1;
        reboot(sim, id, AWAY_US[i]);
        sim_run_us(sim, SECOND / 2);
        cr_assert(sim_refuses_a_successor(sim));
        assert_writes_within(sim, id, RETURN_US - AWAY_US[i]);
    }
    sim_free(sim);
}

Test(proxies, a_node_that_returns_late_does_not_wait_and_silence_alone_closes_nothing)
{
    struct sim *sim = open_cluster(2);
    raft_id leader = sim_leader(sim), id = leader % 3 + 1;
    const struct server *server = sim_server(sim, leader);
    const struct peer *peer = &server->peers[server_find(server, id)];
    struct peer before = *peer;
    reboot(sim, id, 2 * (int64_t)REFUSALS_SILENCE_US);
    cr_assert_arr_eq(peer->connected, before.connected, sizeof before.connected);
    cr_assert_arr_eq(peer->reached, before.reached, sizeof before.reached);
    assert_writes_within(sim, id, 2 * (int64_t)SECOND);
    sim_free(sim);
}

Test(proxies, a_follower_stops_reporting_a_dead_member_as_connected)
{
    struct sim *sim = open_cluster(4);
    raft_id dead = sim_leader(sim) % 3 + 1;
    struct caller *caller = caller_open(sim, dead % 3 + 1);
    sim_power_cut(sim, dead);
    cr_assert_null(strstr(caller_ask(caller, "INFO raft"), "connected=0"));
    sim_run_us(sim, REFUSALS_SILENCE_US + SECOND);
    cr_assert_not_null(strstr(caller_ask(caller, "INFO raft"), "connected=0"));
    caller_close(caller);
    sim_free(sim);
}

Test(proxies, an_ordinary_restart_costs_one_new_connection_per_channel)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct sim *sim = open_cluster(seed);
        raft_id leader = sim_leader(sim), id = leader % 3 + 1;
        const struct server *server = sim_server(sim, leader);
        const struct peer *peer = &server->peers[server_find(server, id)];
        struct peer before = *peer;
        sim_kill(sim, id);
        sim_run_us(sim, sim_draw_us(sim, SECOND));
        sim_restart(sim, id);
        sim_run_us(sim, SECOND);
        for (int channel = 0; channel < CHANNEL_COUNT; channel++)
            cr_assert_eq(peer->reached[channel], before.reached[channel] + 1);
        sim_free(sim);
    }
}

/* Otherwise a clone would replace a living node, and would raise no alarm. */
Test(proxies, all_nodes_of_an_idle_cluster_hear_each_other_however_long_the_heartbeats_are)
{
    struct sim *sim = sim_new(3);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.heartbeat_us = 25 * (int64_t)SECOND;
        settings.election_timeout_min_us = 50 * (int64_t)SECOND;
        settings.election_timeout_max_us = 60 * (int64_t)SECOND;
        sim_add_node(sim, &settings);
    }
    for (int look = 0; look < 40; look++) {
        sim_run_us(sim, 3 * (int64_t)SECOND);
        for (raft_id id = 1; id <= 3; id++) {
            const struct server *server = sim_server(sim, id);
            for (int i = 0; i < server->peer_count; i++)
                cr_assert(i == server->self || server->now_us - server->peers[i].probed_us < 2 * (int64_t)SECOND);
        }
    }
    cr_assert_neq(sim_leader(sim), NO_ONE);
    sim_free(sim);
}

/* The leader would list the dead node's data directory, and the members would then shut its successor out. */
Test(proxies, a_dead_node_is_not_added_over_its_open_connection)
{
    struct sim *sim = open_cluster(5);
    struct caller *admin = caller_open(sim, sim_leader(sim));
    struct node_settings settings;
    sim_configure(&settings, 4, 4);
    sim_add_node(sim, &settings);
    sim_run_us(sim, 3 * (int64_t)SECOND);
    sim_power_cut(sim, 4);
    sim_run_us(sim, 2 * (int64_t)LINKS_PATIENCE_US);
    cr_assert_not_null(strstr(caller_ask(admin, "RAFT ADD 4 LEARNER"), "node 4 is not connected to leader"));
    sim_restart(sim, 4);
    for (int i = 0; i < 2; i++) { /* a living node is added however long it has waited, also after its removal */
        sim_run_us(sim, RETURN_US);
        cr_assert_str_eq(caller_ask(admin, "RAFT ADD 4"), "OK");
        cr_assert_str_eq(caller_ask(admin, "RAFT REMOVE 4"), "OK");
    }
    caller_close(admin);
    sim_free(sim);
}
