#include "raft/quorum.h"

#include "unit/lib/played_peers.h"

/* ---- Who counts ---- */

Test(quorum, counts_every_member_before_the_birth)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    peer_grants(sim, 3, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    stage_close(sim);
}

Test(quorum, does_not_count_votes_of_a_folder_that_is_not_listed)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 2);
    stage_pre_candidate(sim);
    peer_grants(sim, 3, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, PRE_VOTING);
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, VOTING);
    peer_grants(sim, 3, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    peer_grants(sim, 2, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    stage_close(sim);
}

/* Member 3 names no data id, and none is listed for it. Two missing ids are not the same folder. */
Test(quorum, does_not_count_votes_of_a_member_without_a_data_id)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 2);
    *sim_introduction(sim, 1, 3) = (struct introduction){.rejoin_empty = false};
    stage_pre_candidate(sim);
    peer_grants(sim, 3, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, PRE_VOTING);
    stage_close(sim);
}

Test(quorum, does_not_count_votes_of_a_member_that_came_back_with_another_folder)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    stage_meet_all(sim);
    peer_comes_back_empty(sim, 3, false);
    stage_pre_candidate(sim);
    peer_grants(sim, 3, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, PRE_VOTING);
    stage_close(sim);
}

Test(quorum, does_not_count_acknowledgements_of_a_folder_that_is_not_listed)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    stage_propose_line(sim, 1, "add 1");
    peer_comes_back_empty(sim, 3, false);
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 1);
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    stage_close(sim);
}

/* ---- How many make a majority ---- */

/* A server before the birth of its cluster, when every member counts. */
static const struct server *server_among(int count)
{
    static struct server server;
    server.configuration.members.count = server.peer_count = count;
    return &server;
}

Test(quorum, is_more_than_half_of_the_members)
{
    cr_assert(quorum_has(server_among(1), 0x1));
    cr_assert_not(quorum_has(server_among(4), 0x3));
    cr_assert(quorum_has(server_among(4), 0x7));
    cr_assert_not(quorum_has(server_among(5), 0x3));
    cr_assert(quorum_has(server_among(5), 0x15));
}

Test(quorum, shares_a_member_with_every_other_quorum)
{
    for (int count = 1; count <= 7; count++)
        for (uint32_t a = 0; a < 1U << count; a++)
            for (uint32_t b = 0; b < 1U << count; b++)
                if (quorum_has(server_among(count), a) && quorum_has(server_among(count), b))
                    cr_assert_neq(a & b, 0);
}

static struct sim *open_with_birth_all(void)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.birth = BIRTH_ALL;
    struct sim *sim = stage_open_with(&settings);
    stage_meet_all(sim);
    return sim;
}

Test(quorum, is_every_member_for_a_birth_of_all)
{
    struct sim *sim = open_with_birth_all();
    stage_pre_candidate(sim);
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, PRE_VOTING);
    peer_grants(sim, 3, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, VOTING);
    peer_grants(sim, 2, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    peer_grants(sim, 3, RESPONSE_VOTE);
    cr_assert_eq(stage_server(sim)->role, LEADER);
    for (raft_id id = 1; id <= 3; id++)
        expect_listed(sim, id, true);
    stage_close(sim);
}

Test(quorum, is_a_majority_again_after_a_birth_of_all)
{
    struct sim *sim = open_with_birth_all();
    leader_lists(sim, 1, 3);
    stage_elect(sim);
    cr_assert_eq(stage_server(sim)->campaign.granted, 0x3, "two of three members have granted their votes");
    stage_close(sim);
}

Test(quorum, has_reached_the_highest_value_that_a_majority_has)
{
    cr_assert_eq(quorum_reached(server_among(5), (int64_t[]){9, 1, 5, 7, 3}), 5);
    cr_assert_eq(quorum_reached(server_among(4), (int64_t[]){4, 4, 1, 9}), 4);
    cr_assert_eq(quorum_reached(server_among(4), (int64_t[]){9, 8, 1, 1}), 1);
    cr_assert_eq(quorum_reached(server_among(1), (int64_t[]){-7}), -7);
}
