/* The birth of a cluster, and later changes of who belongs to it. */
#include "unit/lib/played_peers.h"

static raft_index last_index(struct sim *sim)
{
    return raft_log_last_index(&stage_server(sim)->raft_log);
}

/* ---- Birth ---- */

Test(joining, begins_with_an_entry_that_lists_the_members)
{
    struct sim *sim = stage_open(3);
    stage_unborn_leader(sim);
    cr_assert_eq(last_index(sim), 1);
    const struct entry *entry = raft_log_at(&stage_server(sim)->raft_log, 1);
    struct configuration born;
    struct mailraft_error err;
    cr_assert_eq(entry->kind, ENTRY_CONFIG);
    cr_assert(configuration_decode(entry, &born, &err));
    cr_assert_not(cluster_uuid_is_none(&born.uuid));
    cr_assert_eq(born.members.count, 3);
    cr_assert_str_eq(born.members.list[1].peer.host, "node2");
    for (raft_id id = 1; id <= 3; id++)
        expect_listed(sim, id, true);
    stage_close(sim);
}

Test(joining, lists_only_members_that_the_leader_has_met)
{
    struct sim *sim = stage_open(5);
    stage_elect(sim); /* by members 2 and 3; 4 and 5 have never connected */
    expect_listed(sim, 3, true);
    expect_listed(sim, 4, false);
    expect_listed(sim, 5, false);
    stage_close(sim);
}

Test(joining, allows_no_other_proposal_before_the_birth_is_committed)
{
    struct sim *sim = stage_open(3);
    stage_unborn_leader(sim);
    stage_propose_line(sim, 1, "add 1");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    struct introduction *hello = sim_introduction(sim, 1, 3);
    hello->data_id.bytes[1] = 7; /* a reason for another CONFIG entry */
    hello->rejoin_empty = true;
    sim_open_channel(sim, 1, 3, CHANNEL_URGENT);
    sim_run_us(sim, 200 * US);
    cr_assert_eq(last_index(sim), 1);
    stage_acknowledge(sim, 2, 1, 1);
    stage_propose_line(sim, 2, "add 1");
    cr_assert_gt(last_index(sim), 1);
    stage_close(sim);
}

Test(joining, allows_a_later_leader_only_its_no_op_before_it_knows_of_the_birth)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 3);
    stage_elect(sim);
    cr_assert_str_eq(stage_log(sim), "12");
    cr_assert_eq(raft_log_at(&stage_server(sim)->raft_log, 2)->kind, ENTRY_NO_OP);
    stage_propose_line(sim, 1, "add 1");
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    stage_acknowledge(sim, 2, 2, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    stage_close(sim);
}

Test(joining, allows_proposals_if_the_leader_knew_of_the_birth_before_a_restart)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_kill(sim, 1);
    sim_forget_sent(sim, 1);
    sim_restart(sim, 1);
    sim_settle(sim);
    stage_elect(sim);
    cr_assert_eq(stage_server(sim)->commit_index, 0);
    stage_propose_line(sim, 1, "add 1");
    cr_assert_str_eq(stage_log(sim), "122", "the no-op, and the command");
    stage_acknowledge(sim, 2, 2, 3);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 3 1");
    stage_close(sim);
}

Test(joining, gives_birth_to_a_cluster_of_one)
{
    struct sim *sim = stage_open(1);
    sim_run_us(sim, 301 * US);
    cr_assert_eq(stage_server(sim)->commit_index, 1);
    cr_assert_not(cluster_uuid_is_none(&stage_server(sim)->cluster_uuid));
    stage_close(sim);
}

/* ---- Members that connect later ---- */

/* A leader of three members. It had met only member 2 when it gave birth to the cluster. The birth is committed. */
static struct sim *open_without_the_third(void)
{
    struct sim *sim = stage_open(3);
    stage_elect(sim);
    stage_acknowledge(sim, 2, 1, 1);
    cr_assert_eq(stage_server(sim)->commit_index, 1);
    expect_listed(sim, 3, false);
    return sim;
}

Test(joining, lists_a_member_that_connects_later)
{
    struct sim *sim = open_without_the_third();
    sim_open_channel(sim, 1, 3, CHANNEL_URGENT);
    cr_assert_eq(last_index(sim), 2);
    cr_assert_eq(raft_log_at(&stage_server(sim)->raft_log, 2)->kind, ENTRY_CONFIG);
    for (raft_id id = 1; id <= 3; id++)
        expect_listed(sim, id, true);
    stage_acknowledge(sim, 2, 1, 2);
    sim_open_channel(sim, 1, 3, CHANNEL_BULK);
    cr_assert_eq(last_index(sim), 2, "one entry is enough");
    stage_close(sim);
}

Test(joining, lists_one_member_at_a_time)
{
    struct sim *sim = stage_open(5);
    stage_elect(sim);
    for (raft_id peer = 2; peer <= 3; peer++)
        stage_acknowledge(sim, peer, 1, 1);
    stage_meet_all(sim);
    cr_assert_eq(last_index(sim), 2);
    for (raft_id peer = 2; peer <= 3; peer++)
        stage_acknowledge(sim, peer, 1, 2);
    cr_assert_eq(last_index(sim), 3);
    for (raft_id id = 1; id <= 5; id++)
        expect_listed(sim, id, true);
    stage_close(sim);
}

Test(joining, changes_nothing_before_an_entry_of_the_leaders_term_is_committed)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 2);
    leader_commits(sim, 1);
    stage_elect(sim);
    stage_meet_all(sim);
    cr_assert_eq(stage_server(sim)->configuration.index, stage_server(sim)->commit_index);
    cr_assert_str_eq(stage_log(sim), "12", "only the birth is committed, and that is of an earlier term");
    stage_acknowledge(sim, 2, 2, 2);
    cr_assert_str_eq(stage_log(sim), "122");
    expect_listed(sim, 3, true);
    stage_close(sim);
}

Test(joining, lists_the_leader_if_it_missed_the_birth)
{
    struct sim *sim = stage_open(3);
    struct configuration *birth = listing(sim, 3);
    birth->data_ids[0] = (struct data_id){{0}};
    leader_sends_config(sim, 1, birth);
    stage_elect(sim);
    expect_listed(sim, 1, false);
    for (raft_id peer = 2; peer <= 3; peer++)
        stage_acknowledge(sim, peer, 2, 2);
    cr_assert_str_eq(stage_log(sim), "122");
    expect_listed(sim, 1, true);
    stage_close(sim);
}

/* ---- Members that come back with an empty folder ---- */

static void answer_next_round(struct sim *sim, raft_id peer)
{
    sim_run_us(sim, stage_server(sim)->settings.heartbeat_us);
    peer_answers_round(sim, peer, stage_server(sim)->heartbeats.round);
}

Test(joining, warns_once_if_a_folder_came_back_empty)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_comes_back_empty(sim, 3, false);
    stage_acknowledge(sim, 3, 1, 0);
    cr_assert_eq(last_index(sim), 1);
    cr_assert_eq(
        sim_log_count(sim, 1, "Node 3 came back with an empty folder: its votes and acknowledgements do not count"), 1);
    sim_connect_peer(sim, 1, 3, 99, 2);
    cr_assert_eq(sim_log_count(sim, 1, "Node 3 came back with an empty folder"), 1);
    cr_assert(sim_log_has(sim, 1, "Mount its original volume, never an older copy"));
    stage_close(sim);
}

Test(joining, takes_the_old_folder_out_before_it_takes_the_new_one_in)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_comes_back_empty(sim, 3, true);
    cr_assert_eq(last_index(sim), 1, "only the process before has answered");
    stage_acknowledge(sim, 3, 1, 0);
    cr_assert_eq(last_index(sim), 1, "no majority has answered since");
    answer_next_round(sim, 2);
    cr_assert_eq(last_index(sim), 2);
    expect_listed(sim, 3, false);
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_eq(last_index(sim), 2, "3 does not count while its folder is not listed");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_eq(last_index(sim), 3);
    expect_listed(sim, 3, true);
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_eq(last_index(sim), 3);
    cr_assert_eq(stage_server(sim)->commit_index, 3);
    stage_close(sim);
}

/* Member 3 has lost its folder twice. We have met only the first replacement, and the last leader listed the second. */
Test(joining, keeps_a_listed_folder_that_is_newer_than_the_last_hello)
{
    struct sim *sim = stage_open(3);
    struct configuration *listed = listing(sim, 3);
    peer_comes_back_empty(sim, 3, true);
    leader_sends_config(sim, 1, listed);
    stage_elect(sim);
    stage_acknowledge(sim, 2, 2, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    cr_assert_eq(stage_server(sim)->configuration.index, 1);
    cr_assert_not(sim_log_has(sim, 1, "Node 3 came back with an empty folder"));
    stage_close(sim);
}

Test(joining, lets_a_later_leader_take_the_new_folder_in)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 2); /* the last leader has taken the old folder of 3 out */
    stage_elect(sim);
    stage_meet_all(sim);
    expect_listed(sim, 3, false);
    stage_acknowledge(sim, 2, 2, 2);
    expect_listed(sim, 3, true);
    stage_close(sim);
}

Test(joining, does_not_count_for_a_new_folder_what_the_old_one_acknowledged)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    stage_propose_line(sim, 1, "add 1");
    stage_acknowledge(sim, 3, 1, 2);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    peer_comes_back_empty(sim, 3, true);
    stage_acknowledge(sim, 3, 1, 0);
    answer_next_round(sim, 2);
    stage_acknowledge(sim, 2, 1, 3);
    stage_acknowledge(sim, 2, 1, 4);
    cr_assert_eq(stage_server(sim)->commit_index, 4);
    expect_listed(sim, 3, true);
    stage_close(sim);
}

Test(joining, does_not_count_for_a_new_folder_what_an_unlisted_one_acknowledged)
{
    struct sim *sim = stage_open(3);
    leader_lists(sim, 1, 2);
    leader_commits(sim, 1);
    stage_elect(sim);
    stage_propose_line(sim, 1, "add 1");
    stage_acknowledge(sim, 3, 2, 3);
    cr_assert_eq(stage_server(sim)->commit_index, 1);
    peer_comes_back_empty(sim, 3, false);
    stage_acknowledge(sim, 2, 2, 2); /* the no-op; from here on members can be listed */
    expect_listed(sim, 3, true);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    stage_close(sim);
}

/* ---- Feature levels ---- */

/* A member connects anew, and its hello allows a level. */
static void peer_allows(struct sim *sim, raft_id peer, uint32_t level, uint64_t connection)
{
    sim_introduction(sim, 1, peer)->feature_allowed = level;
    sim_connect_peer(sim, 1, peer, 50 + connection, connection);
}

Test(joining, raises_the_feature_level_when_all_members_are_connected_and_allow_it)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim); /* the members' hellos allow nothing, so the cluster begins with the lowest level */
    cr_assert_eq(stage_server(sim)->configuration.feature_level, FEATURE_BASIS);
    peer_allows(sim, 2, 2, 1);
    cr_assert_eq(stage_server(sim)->configuration.feature_level, FEATURE_BASIS, "member 3 does not allow it");
    sim_close_peer(sim, 1, 3);
    peer_allows(sim, 2, 2, 2);
    cr_assert_eq(stage_server(sim)->configuration.feature_level, FEATURE_BASIS, "nobody knows what member 3 runs now");
    peer_allows(sim, 3, 5, 1);
    cr_assert_eq(stage_server(sim)->configuration.feature_level, 2);
    cr_assert(sim_log_has(sim, 1, "Raising the feature level level=2 from=1"));
    stage_close(sim);
}

Test(joining, raises_the_format_when_all_members_allow_it_even_if_the_level_stays)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_introduction(sim, 1, 2)->format_allowed = FORMAT_LOCKOUT;
    peer_allows(sim, 2, FEATURE_BASIS, 1);
    cr_assert_eq(stage_server(sim)->configuration.format, 0, "member 3 does not allow it");
    sim_introduction(sim, 1, 3)->format_allowed = FORMAT_LOCKOUT;
    peer_allows(sim, 3, FEATURE_BASIS, 1);
    cr_assert_eq(stage_server(sim)->configuration.format, FORMAT_LOCKOUT);
    cr_assert_eq(stage_server(sim)->configuration.feature_level, FEATURE_BASIS);
    cr_assert_eq(stage_server(sim)->format, 0, "it is not committed yet");
    stage_acknowledge(sim, 2, 1, last_index(sim));
    cr_assert_eq(stage_server(sim)->format, FORMAT_LOCKOUT);
    stage_close(sim);
}

/* ---- Memory limits ---- */

/* A member starts with another memory limit, and connects. */
static void peer_has_memory(struct sim *sim, raft_id peer, uint64_t bytes)
{
    static uint64_t incarnation = 70;
    sim_introduction(sim, 1, peer)->memory_bytes_max = bytes;
    sim_connect_peer(sim, 1, peer, incarnation++, 1);
}

static uint64_t memory_in_force(struct sim *sim)
{
    return overflow_capacity(stage_server(sim));
}

Test(joining, notes_the_memory_limit_with_which_a_member_starts)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    cr_assert_eq(memory_in_force(sim), UINT64_MAX);
    peer_has_memory(sim, 2, 5000);
    cr_assert_eq(memory_in_force(sim), 5000);
    peer_has_memory(sim, 3, 4000);
    cr_assert_eq(memory_in_force(sim), 5000, "there is one change at a time");
    stage_acknowledge(sim, 2, 1, last_index(sim));
    cr_assert_eq(memory_in_force(sim), 4000);
    stage_acknowledge(sim, 2, 1, last_index(sim));
    sim_close_peer(sim, 1, 3);
    raft_index last = last_index(sim);
    peer_has_memory(sim, 2, 5000);
    cr_assert_eq(last_index(sim), last, "nothing has changed");
    cr_assert_eq(memory_in_force(sim), 4000, "member 3 counts although it is down");
    peer_has_memory(sim, 3, 6000);
    cr_assert_eq(memory_in_force(sim), 5000);
    stage_close(sim);
}
