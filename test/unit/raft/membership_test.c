/* Tests what a node concludes from the log's CONFIG entries: whether the cluster is born, and whether the node is an
 * outsider. */
#include "raft/members/membership.h"

#include <string.h>

#include "unit/lib/played_peers.h"

/* ---- Outsiders ---- */

Test(membership, keeps_an_unlisted_node_from_standing_if_a_member_of_a_cluster_connects)
{
    struct sim *sim = stage_open(3);
    peer_knows_of_the_birth(sim, 2);
    sim_open_channel(sim, 1, 2, CHANNEL_URGENT);
    sim_run_us(sim, 3000 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_expect_silence(sim);
    cr_assert_eq(sim_log_count(sim, 1, "Our data folder is not known to the cluster"), 1);
    sim_close_channel(sim, 1, 2, CHANNEL_URGENT);
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE, "without a connection it may be one of the first members");
    stage_close(sim);
}

Test(membership, keeps_an_unlisted_node_from_standing_if_it_reaches_a_member_of_a_cluster)
{
    struct sim *sim = stage_open(3);
    peer_knows_of_the_birth(sim, 2);
    sim_reach_peer(sim, 1, 2, CHANNEL_BULK);
    sim_run_us(sim, 1000 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

Test(membership, does_not_warn_a_founder_that_hears_of_the_birth_before_it_gets_the_first_entry)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, REQUEST_VOTE, 2, 1);
    cr_assert_eq(stage_server(sim)->voted_for, 2);
    peer_knows_of_the_birth(sim, 3);
    sim_open_channel(sim, 1, 3, CHANNEL_URGENT);
    sim_run_us(sim, 10 * US);
    cr_assert(membership_is_outsider(stage_server(sim)));
    cr_assert_not(sim_log_has(sim, 1, "Our data folder is not known to the cluster"));
    stage_close(sim);
}

Test(membership, logs_a_rejoin_after_the_node_has_voted_and_restarted)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.rejoin_empty = true;
    struct sim *sim = stage_open_with(&settings);
    struct message request = stage_request_vote(sim, 2, 1);
    request.data_id = stage_server(sim)->data_id;
    sim_deliver(sim, 1, &request);
    cr_assert(stage_expect(sim, 2, RESPONSE_VOTE).vote_granted);
    sim_kill(sim, 1);
    sim_log_clear(sim, 1);
    sim_restart(sim, 1);
    sim_settle(sim);
    cr_assert(sim_log_has(sim, 1, "Our data folder is not known to the cluster"));
    leader_lists(sim, 1, 3);
    cr_assert(sim_log_has(sim, 1, "The cluster lists our data folder"));
    stage_close(sim);
}

Test(membership, keeps_a_node_with_rejoin_empty_out_of_a_birth)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.rejoin_empty = true;
    struct sim *sim = stage_open_with(&settings);
    cr_assert(sim_log_has(sim, 1, "Our data folder is not known to the cluster"));
    sim_run_us(sim, 3000 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_deliver(sim, REQUEST_VOTE, 2, 1);
    cr_assert_eq(stage_expect(sim, 2, RESPONSE_VOTE).refusal, REFUSAL_NEW_FOLDER);
    leader_lists(sim, 1, 3);
    cr_assert(sim_log_has(sim, 1, "The cluster lists our data folder"));
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    stage_close(sim);
}

Test(membership, keeps_a_node_from_standing_before_all_members_are_there_to_found_the_cluster)
{
    static const char WAITING[] = "Waiting for all members, because they found the cluster together";
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.birth = BIRTH_ALL;
    struct sim *sim = stage_open_with(&settings);
    sim_run_us(sim, 3000 * US);
    stage_expect_silence(sim);
    cr_assert_eq(sim_log_count(sim, 1, WAITING), 1);
    cr_assert(sim_log_has(sim, 1, "missing=\"2 at node2:7100, 3 at node3:7100\""));
    sim_open_channel(sim, 1, 2, CHANNEL_URGENT);
    sim_reach_peer(sim, 1, 2, CHANNEL_URGENT);
    sim_open_channel(sim, 1, 3, CHANNEL_URGENT);
    sim_run_us(sim, 3000 * US);
    cr_assert_eq(sim_log_count(sim, 1, WAITING), 2);
    cr_assert(sim_log_has(sim, 1, "missing=\"3 at node3:7100\""), "it cannot be asked for its vote");
    sim_reach_peer(sim, 1, 3, CHANNEL_URGENT);
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    sim_close_channel(sim, 1, 3, CHANNEL_URGENT);
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_eq(sim_log_count(sim, 1, WAITING), 3);
    stage_close(sim);
}

Test(membership, keeps_a_node_from_founding_a_cluster_if_its_birth_is_never)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 1); /* alone, it would need no other vote */
    settings.birth = BIRTH_NEVER;
    struct sim *sim = stage_open_with(&settings);
    sim_run_us(sim, 3000 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_eq(stage_server(sim)->current_term, 0);
    stage_close(sim);
}

Test(membership, warns_a_node_whose_folder_came_back_empty)
{
    struct sim *sim = stage_open(3);
    struct configuration *configuration = listing(sim, 3);
    memset(configuration->data_ids[0].bytes, 0xab, DATA_ID_SIZE); /* of the folder that was lost */
    peer_knows_of_the_birth(sim, 2);
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 1), config_batch(1, 1, configuration));
    cr_assert(
        sim_log_has(sim, 1, "We came back with an empty folder: the cluster knows us by another, so we do not vote"));
    cr_assert(sim_log_has(sim, 1, "Mount the original volume, never an older copy"));
    cr_assert(sim_log_has(sim, 1, "known=abababab"));
    cr_assert_eq(stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES).match_index, 1, "it follows nevertheless");
    sim_run_us(sim, 3000 * US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

/* ---- The newest CONFIG entry ---- */

Test(membership, follows_a_config_entry_as_soon_as_it_is_appended)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    expect_listed(sim, 3, true);
    leader_lists(sim, 2, 2);
    expect_listed(sim, 3, false);
    cr_assert_eq(stage_server(sim)->configuration.index, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 0);
    stage_close(sim);
}

Test(membership, forgets_a_config_entry_that_is_cut_off)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    leader_lists(sim, 2, 2);
    struct message next = stage_message(REQUEST_APPEND_ENTRIES, 3, 2);
    next.prev_index = next.prev_term = 1;
    stage_append(sim, next, stage_terms(2, "2"));
    expect_listed(sim, 3, true);
    cr_assert_eq(stage_server(sim)->configuration.index, 1);
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 3), stage_terms(1, "3"));
    cr_assert_eq(stage_server(sim)->configuration.index, 0, "entry 1 is cut off, too");
    stage_close(sim);
}

Test(membership, follows_a_config_entry_that_replaces_another_at_its_index)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 3, 2), config_batch(1, 2, listing(sim, 2)));
    cr_assert_eq(stage_server(sim)->configuration.term, 2);
    expect_listed(sim, 3, false);
    stage_close(sim);
}

/* ---- The cluster's uuid ---- */

Test(membership, writes_the_uuid_down_when_the_birth_is_committed)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    cr_assert(cluster_uuid_is_none(&stage_server(sim)->cluster_uuid));
    cr_assert_not(stage_server(sim)->membership.uuid_asked);
    sim_disk_hang(sim, 1, true);
    leader_commits(sim, 1);
    cr_assert(cluster_uuid_is_none(&stage_server(sim)->cluster_uuid), "the uuid is not durable yet");
    cr_assert_not(sim_log_has(sim, 1, "The cluster is born"));
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    cr_assert_eq(stage_server(sim)->cluster_uuid.bytes[0], 0xc1);
    cr_assert_eq(sim_log_count(sim, 1, "The cluster is born cluster_uuid=c1000000000000000000000000000000"), 1);
    stage_close(sim);
}

Test(membership, writes_the_uuid_down_once_however_the_commit_index_grows)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    struct message next = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
    next.prev_index = next.prev_term = 1;
    stage_append(sim, next, stage_terms(2, "111"));
    sim_disk_hang(sim, 1, true);
    for (raft_index index = 1; index <= 4; index++)
        leader_commits(sim, index);
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    cr_assert_eq(sim_log_count(sim, 1, "The cluster is born"), 1);
    stage_close(sim);
}

Test(membership, knows_the_uuid_after_a_restart)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    leader_commits(sim, 1);
    sim_power_cut(sim, 1);
    sim_restart(sim, 1);
    sim_settle(sim);
    cr_assert_eq(stage_server(sim)->cluster_uuid.bytes[0], 0xc1);
    expect_listed(sim, 1, true);
    leader_commits(sim, 1);
    cr_assert_not(stage_server(sim)->membership.uuid_asked);
    cr_assert_eq(sim_log_count(sim, 1, "The cluster is born"), 1);
    stage_close(sim);
}

Test(membership, takes_the_uuid_from_entry_1_alone)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    struct configuration *later = listing(sim, 3);
    later->uuid.bytes[0] = 0xdd;
    leader_sends_config(sim, 2, later);
    leader_commits(sim, 2);
    cr_assert_eq(stage_server(sim)->cluster_uuid.bytes[0], 0xc1);
    stage_close(sim);
}

Test(membership, finds_no_birth_in_a_log_whose_entry_1_is_no_config_entry)
{
    struct sim *sim = stage_open(3);
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 1), stage_terms(1, "1"));
    leader_lists(sim, 2, 3);
    leader_commits(sim, 2);
    cr_assert(cluster_uuid_is_none(&stage_server(sim)->cluster_uuid));
    stage_close(sim);
}

/* ---- Nodes that are not members ---- */

Test(membership, is_not_decided_by_another_cluster)
{
    struct sim *sim = stage_open(3);
    struct message notice = stage_message(NOT_A_MEMBER, 3, 9);
    notice.prev_index = notice.prev_term = 9;
    notice.cluster_uuid.bytes[0] = 0xee;
    sim_deliver(sim, 1, &notice);
    cr_assert(stage_server(sim)->membership.excluded);
    leader_lists(sim, 1, 3);
    cr_assert_not(stage_server(sim)->membership.excluded, "an earlier entry of our own cluster adds us");
    sim_deliver(sim, 1, &notice);
    cr_assert_not(stage_server(sim)->membership.excluded);
    stage_close(sim);
}

Test(membership, is_decided_by_another_uuid_while_our_birth_may_have_failed)
{
    struct sim *sim = stage_open(3);
    struct message notice = stage_message(NOT_A_MEMBER, 3, 9);
    notice.prev_index = notice.prev_term = 9;
    notice.cluster_uuid.bytes[0] = 0xee;
    leader_lists(sim, 1, 3);
    sim_run_us(sim, 2 * stage_server(sim)->settings.election_timeout_max_us);
    sim_deliver(sim, 1, &notice);
    cr_assert(stage_server(sim)->membership.excluded);
    leader_commits(sim, 1);
    cr_assert_not(stage_server(sim)->membership.excluded, "the birth has succeeded after all");
    stage_close(sim);
}

Test(membership, tells_a_node_that_its_id_has_another_folder_and_ends_if_it_is_told_so)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    peer_knows_of_the_birth(sim, 3);
    sim_introduction(sim, 1, 3)->data_id.bytes[1] = 7;
    sim_reach_peer(sim, 1, 3, CHANNEL_URGENT);
    leader_commits(sim, 1);
    struct message notice = stage_expect(sim, 3, NOT_A_MEMBER);
    notice.server_id = 2;
    sim_deliver(sim, 1, &notice);
    cr_assert(sim_lives(sim, 1), "the entry that it names is not later than the one that lists us");
    sim_disk_put(sim, 1, SIM_DATA_DIR "/lock", 0, "1", 1); /* the simulator then allows the node to refuse its folder */
    notice.prev_index++;
    sim_deliver(sim, 1, &notice);
    cr_assert(sim_log_has(sim, 1, "member 1 has another folder now"));
    stage_close(sim);
}
