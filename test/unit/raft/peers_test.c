/* The other members: their connections with us, and what they said of themselves. */
#include "unit/lib/stage.h"

static const struct peer *peer_of(struct sim *sim, raft_id id)
{
    return &stage_server(sim)->peers[id - 1];
}

/* ---- Connections that peers open and close ---- */

Test(peers, are_known_by_what_they_say_when_they_connect)
{
    struct sim *sim = stage_open(3);
    cr_assert_eq(peer_of(sim, 2)->incarnation, 0);
    sim_introduction(sim, 1, 2)->rejoin_empty = true;
    sim_connect_peer(sim, 1, 2, 77, 4);
    cr_assert_eq(peer_of(sim, 2)->incarnation, 77);
    cr_assert(peer_of(sim, 2)->connected[CHANNEL_URGENT]);
    cr_assert_not(peer_of(sim, 2)->connected[CHANNEL_BULK]);
    cr_assert_eq(peer_of(sim, 2)->connection[CHANNEL_URGENT], 4);
    cr_assert_eq(peer_of(sim, 2)->hello.data_id.bytes[0], 2);
    cr_assert(peer_of(sim, 2)->hello.rejoin_empty);
    stage_close(sim);
}

Test(peers, begin_without_connections_when_they_restart)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    sim_connect_peer(sim, 1, 2, 99, 1);
    cr_assert_eq(peer_of(sim, 2)->incarnation, 99);
    cr_assert(peer_of(sim, 2)->connected[CHANNEL_URGENT]);
    cr_assert_not(peer_of(sim, 2)->connected[CHANNEL_BULK], "that connection was the earlier process's");
    sim_disconnect_peer(sim, 1, 2, 1, 1); /* only now the earlier process's connection closes */
    cr_assert(peer_of(sim, 2)->connected[CHANNEL_URGENT]);
    stage_close(sim);
}

Test(peers, are_connected_as_long_as_their_newest_connection_is_open)
{
    struct sim *sim = stage_open(3);
    sim_connect_peer(sim, 1, 2, 77, 4);
    sim_connect_peer(sim, 1, 2, 77, 6);
    sim_connect_peer(sim, 1, 2, 77, 5); /* late */
    cr_assert_eq(peer_of(sim, 2)->connection[CHANNEL_URGENT], 6);
    sim_disconnect_peer(sim, 1, 2, 77, 4);
    sim_disconnect_peer(sim, 1, 2, 77, 5);
    cr_assert(peer_of(sim, 2)->connected[CHANNEL_URGENT]);
    sim_disconnect_peer(sim, 1, 2, 77, 6);
    cr_assert_not(peer_of(sim, 2)->connected[CHANNEL_URGENT]);
    stage_close(sim);
}

/* A damaged peer may have sent the highest number that there is. */
Test(peers, are_connected_over_a_later_connection_with_a_lower_number)
{
    struct sim *sim = stage_open(3);
    sim_connect_peer(sim, 1, 2, 77, UINT64_MAX);
    sim_disconnect_peer(sim, 1, 2, 77, UINT64_MAX);
    sim_connect_peer(sim, 1, 2, 77, 2);
    cr_assert(peer_of(sim, 2)->connected[CHANNEL_URGENT]);
    cr_assert_eq(peer_of(sim, 2)->connection[CHANNEL_URGENT], 2);
    stage_close(sim);
}

Test(peers, have_acknowledged_nothing_if_they_come_back_with_another_folder)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_connect_peer(sim, 1, 3, 99, 1); /* a new process, with the same folder */
    cr_assert_eq(peer_of(sim, 3)->progress.match_index, 1);
    sim_introduction(sim, 1, 3)->data_id.bytes[1] = 7;
    sim_connect_peer(sim, 1, 3, 100, 1);
    cr_assert_eq(peer_of(sim, 3)->progress.match_index, 0);
    cr_assert_eq(stage_expect_append(sim, 3).prev_index, 0, "the other folder may be empty");
    stage_close(sim);
}

Test(peers, count_again_when_their_listed_folder_is_restored)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_introduction(sim, 1, 3)->data_id.bytes[1] = 7; /* a folder that is not listed */
    sim_connect_peer(sim, 1, 3, 99, 1);
    stage_propose_line(sim, 1, "add 1");
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 1);
    sim_introduction(sim, 1, 3)->data_id.bytes[1] = 0; /* the operator has restored the folder */
    sim_connect_peer(sim, 1, 3, 100, 1);
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    stage_close(sim);
}

Test(peers, are_taken_for_silent_if_they_lead_and_their_urgent_connection_closes)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    stage_follower(sim);
    sim_close_channel(sim, 1, 2, CHANNEL_BULK);
    sim_close_channel(sim, 1, 3, CHANNEL_URGENT);
    cr_assert_not(stage_server(sim)->hint.leader_silent);
    sim_close_channel(sim, 1, 2, CHANNEL_URGENT);
    cr_assert(stage_server(sim)->hint.leader_silent);
    stage_close(sim);
}

/* ---- Connections that the node opens ---- */

Test(peers, are_connected_over_each_channel_separately)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    for (int channel = 0; channel < 2; channel++)
        cr_assert(peer_of(sim, 2)->connected[channel] && peer_of(sim, 2)->reached[channel] == 1);
    sim_close_channel(sim, 1, 2, CHANNEL_BULK);
    cr_assert(peer_of(sim, 2)->connected[CHANNEL_URGENT]);
    cr_assert_not(peer_of(sim, 2)->connected[CHANNEL_BULK]);
    sim_lose_peer(sim, 1, 2, CHANNEL_URGENT);
    cr_assert_eq(peer_of(sim, 2)->reached[CHANNEL_URGENT], 0);
    cr_assert_eq(peer_of(sim, 2)->reached[CHANNEL_BULK], 1);
    stage_close(sim);
}

Test(peers, are_known_by_what_they_say_when_they_are_reached)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    sim_lose_peer(sim, 1, 2, CHANNEL_BULK);
    sim_reach_peer(sim, 1, 2, CHANNEL_BULK);
    cr_assert_eq(peer_of(sim, 2)->reached[CHANNEL_BULK], 2);
    cr_assert_not(peer_of(sim, 2)->reached_born);
    sim_introduction(sim, 1, 2)->cluster_uuid.bytes[3] = 1;
    sim_lose_peer(sim, 1, 2, CHANNEL_BULK);
    sim_reach_peer(sim, 1, 2, CHANNEL_BULK);
    cr_assert(peer_of(sim, 2)->reached_born);
    stage_close(sim);
}

Test(peers, get_entries_as_soon_as_they_are_reached_over_the_bulk_channel)
{
    struct sim *sim = stage_open(3);
    stage_elect(sim); /* by member 2; 3 has never connected */
    sim_reach_peer(sim, 1, 3, CHANNEL_URGENT);
    stage_expect_no_append(sim, 3);
    sim_reach_peer(sim, 1, 3, CHANNEL_BULK);
    cr_assert_eq(stage_expect_append(sim, 3).prev_index, 0);
    stage_close(sim);
}
