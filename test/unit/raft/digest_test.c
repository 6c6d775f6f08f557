/* Digests of the state machine's state. The digest of the counter is its hash of all entries. */
#include "raft/repair/digest.h"

#include "unit/lib/played_peers.h"

#define SECOND 1000000

/* One entry of term 1 that adds 1 to the counter at a time of the cluster. */
static void leader_adds(struct sim *sim, raft_index index, int64_t time_us)
{
    struct message request = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    struct batch *entries = batch_new();
    request.prev_index = index - 1;
    request.prev_term = index > 1;
    request.commit_index = index;
    batch_add(entries, entry_new(ENTRY_COMMAND, 1, index, time_us, "add 1", 5));
    stage_append(sim, request, entries);
}

/* A heartbeat that says which digest a majority shares. */
static void leader_agrees(struct sim *sim, raft_index index, uint64_t value)
{
    struct message heartbeat = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    heartbeat.digest = (struct digest){index, value};
    sim_deliver(sim, 1, &heartbeat);
}

Test(digest, is_noted_at_the_first_entry_of_each_second)
{
    struct sim *sim = stage_open(3);
    leader_adds(sim, 1, 7 * SECOND);
    uint64_t first = digest_newest(stage_server(sim)).value;
    cr_assert_eq(digest_newest(stage_server(sim)).index, 1);
    leader_adds(sim, 2, 8 * SECOND - 1);
    cr_assert_eq(digest_newest(stage_server(sim)).index, 1, "the second has not passed");
    leader_adds(sim, 3, 8 * SECOND);
    cr_assert_eq(digest_newest(stage_server(sim)).index, 3);
    cr_assert_neq(digest_newest(stage_server(sim)).value, first);
    sim_forget_sent(sim, 1);
    leader_agrees(sim, 0, 0);
    cr_assert_eq(stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES).digest.index, 3, "each answer reports it");
    stage_close(sim);
}

Test(digest, of_the_majority_is_right)
{
    struct sim *sim = stage_open(3);
    leader_adds(sim, 1, SECOND);
    leader_agrees(sim, 1, digest_newest(stage_server(sim)).value);
    leader_agrees(sim, 2, 5); /* of an entry that this node has not applied */
    leader_agrees(sim, 3, 5); /* a newer one must not replace it, if the node is always late */
    cr_assert_not(stage_server(sim)->digests.parted);
    leader_adds(sim, 2, 2 * SECOND);
    cr_assert(stage_server(sim)->digests.parted);
    cr_assert(sim_log_has(sim, 1, "Our data is wrong"));
    stage_close(sim);
}

Test(digest, that_differs_keeps_a_follower_from_standing_while_another_can_lead)
{
    struct sim *sim = stage_open(3);
    leader_adds(sim, 1, SECOND);
    leader_agrees(sim, 1, digest_newest(stage_server(sim)).value + 1);
    sim_run_us(sim, 1000 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert(sim_log_has(sim, 1, "Not standing cause=\"our data is wrong\""));
    sim_run_us(sim, 3000 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE, "nobody else leads, so it may have the only whole log");
    stage_close(sim);
}

/* Lets a follower report a digest at an entry. */
static void peer_reports(struct sim *sim, raft_id peer, struct digest digest)
{
    struct message answer = stage_acknowledgement(sim, peer, CHANNEL_URGENT, digest.index);
    answer.digest = digest;
    answer.round = stage_server(sim)->heartbeats.round;
    sim_deliver(sim, 1, &answer);
}

/* The leader of five nodes. */
static struct sim *open_leader(struct digest *digest)
{
    struct sim *sim = stage_open(5);
    stage_leader(sim);
    *digest = digest_newest(stage_server(sim));
    cr_assert_neq(digest->index, 0);
    return sim;
}

Test(digest, that_a_majority_shares_is_sent_to_all)
{
    struct digest digest;
    struct sim *sim = open_leader(&digest);
    struct digest wrong = {digest.index, digest.value + 1};
    peer_reports(sim, 2, digest);
    peer_reports(sim, 3, wrong);
    cr_assert_eq(stage_server(sim)->digests.agreed.index, 0, "two of five are no majority");
    peer_reports(sim, 4, digest);
    sim_forget_sent(sim, 1);
    sim_run_us(sim, 50 * US);
    cr_assert_eq(stage_expect(sim, 3, REQUEST_APPEND_ENTRIES).digest.value, digest.value);
    cr_assert_not(stage_server(sim)->digests.parted);
    stage_close(sim);
}

Test(digest, that_differs_makes_a_leader_hand_over)
{
    struct digest digest;
    struct sim *sim = open_leader(&digest);
    digest.value++;
    for (raft_id peer = 2; peer <= 4; peer++)
        peer_reports(sim, peer, digest);
    cr_assert(stage_server(sim)->digests.parted);
    cr_assert(sim_log_has(sim, 1, "Handing over to"));
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

Test(digest, that_differs_keeps_a_member_from_being_the_successor)
{
    struct digest digest;
    struct sim *sim = open_leader(&digest);
    peer_reports(sim, 2, (struct digest){digest.index, digest.value + 1});
    for (raft_id peer = 3; peer <= 5; peer++)
        peer_reports(sim, peer, digest);
    cr_assert(stage_server(sim)->peers[1].parted);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert(sim_log_has(sim, 1, "Handing over to 3"), "2 would not stand");
    stage_close(sim);
}

Test(digest, of_a_member_can_be_right_again_after_its_restart)
{
    struct digest digest;
    struct sim *sim = open_leader(&digest);
    for (raft_id peer = 3; peer <= 5; peer++)
        peer_reports(sim, peer, digest);
    peer_reports(sim, 2, (struct digest){digest.index, digest.value + 1});
    cr_assert(stage_server(sim)->peers[1].parted);
    peer_reports(sim, 2, digest);
    cr_assert_not(stage_server(sim)->peers[1].parted);
    stage_close(sim);
}

Test(digest, that_no_majority_shares_is_logged_once)
{
    struct digest digest;
    struct sim *sim = open_leader(&digest);
    for (raft_id peer = 2; peer <= 5; peer++)
        peer_reports(sim, peer, (struct digest){digest.index, (uint64_t)peer});
    cr_assert_eq(sim_log_count(sim, 1, "The nodes hold different data"), 1);
    cr_assert_not(stage_server(sim)->digests.parted);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    stage_close(sim);
}
