#include "raft/repair/room.h"

#include "unit/lib/played_peers.h"

/* A peer answers the newest round of heartbeats, and says how much room its disk has. */
static void peer_has(struct sim *sim, raft_id peer, enum mailraft_room room)
{
    const struct server *server = stage_server(sim);
    struct message answer =
        stage_acknowledgement(sim, peer, CHANNEL_URGENT, server->peers[peer - 1].progress.match_index);
    answer.round = server->heartbeats.round;
    answer.room = room;
    sim_deliver(sim, 1, &answer);
}

static void expect_room(struct sim *sim, enum mailraft_room expected)
{
    cr_assert_eq(stage_server(sim)->room.clients, expected);
}

Test(room, of_a_majority_decides_what_clients_can_write)
{
    struct sim *sim = stage_open(5);
    stage_leader(sim);
    peer_has(sim, 2, MAILRAFT_ROOM_LAST);
    peer_has(sim, 3, MAILRAFT_ROOM_LAST);
    expect_room(sim, MAILRAFT_ROOM_ENOUGH);
    peer_has(sim, 4, MAILRAFT_ROOM_SHORT);
    expect_room(sim, MAILRAFT_ROOM_SHORT);
    cr_assert(sim_log_has(sim, 1, "Clients can only read and delete: too few disks have room short=2,3,4"));
    peer_has(sim, 5, MAILRAFT_ROOM_LAST);
    expect_room(sim, MAILRAFT_ROOM_LAST);
    peer_has(sim, 2, MAILRAFT_ROOM_ENOUGH);
    peer_has(sim, 3, MAILRAFT_ROOM_ENOUGH);
    expect_room(sim, MAILRAFT_ROOM_ENOUGH);
    cr_assert(sim_log_has(sim, 1, "Clients can write again"));
    stage_close(sim);
}

Test(room, of_a_silent_member_does_not_count)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    for (int i = 0; i < 10; i++) {
        peer_has(sim, 2, MAILRAFT_ROOM_SHORT);
        sim_run_us(sim, 50 * US);
        if (i == 0)
            expect_room(sim, MAILRAFT_ROOM_ENOUGH);
    }
    expect_room(sim, MAILRAFT_ROOM_SHORT);
    stage_close(sim);
}

Test(room, of_a_follower_is_told_to_the_leader)
{
    struct sim *sim = stage_open(3);
    stage_follower(sim);
    stage_server(sim)->room.own = MAILRAFT_ROOM_SHORT;
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    cr_assert_eq(stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES).room, MAILRAFT_ROOM_SHORT);
    stage_close(sim);
}

Test(room, is_a_reason_to_hand_over_if_a_follower_has_more)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    stage_server(sim)->room.own = MAILRAFT_ROOM_SHORT;
    stage_server(sim)->room.own_since_us = stage_server(sim)->now_us;
    peer_has(sim, 2, MAILRAFT_ROOM_SHORT);
    peer_has(sim, 3, MAILRAFT_ROOM_ENOUGH);
    cr_assert_not(sim_log_has(sim, 1, "Handing over"), "it answers a question from before");
    sim_run_us(sim, 60 * US);
    peer_has(sim, 2, MAILRAFT_ROOM_SHORT);
    cr_assert_not(sim_log_has(sim, 1, "Handing over to 2"));
    peer_has(sim, 3, MAILRAFT_ROOM_ENOUGH);
    cr_assert(sim_log_has(sim, 1, "Handing over to 3"));
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}
