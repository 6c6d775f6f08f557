/* Tests everything that is the same in every role: terms, mail that is dropped, stop requests, and who has to wait. */
#include "unit/lib/played_peers.h"

/* The roles in which a node is tested. A candidate has two phases. */
enum tried_role { AS_FOLLOWER, AS_PRE_CANDIDATE, AS_CANDIDATE, AS_LEADER, TRIED_ROLE_COUNT };

/* A node in a term above 0, so that a lower term exists. */
static struct sim *open_as(enum tried_role role)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 3, 1);
    if (role == AS_FOLLOWER)
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    else
        stage_pre_candidate(sim);
    if (role >= AS_CANDIDATE)
        peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    if (role == AS_LEADER)
        peer_grants(sim, 2, RESPONSE_VOTE);
    sim_forget_sent(sim, 1);
    return sim;
}

/* ---- Terms ---- */

Test(inbox, refuses_a_stale_request_in_every_role)
{
    for (enum tried_role role = AS_FOLLOWER; role < TRIED_ROLE_COUNT; role++) {
        struct sim *sim = open_as(role);
        const struct server *server = stage_server(sim);
        enum role before = server->role;
        raft_term term = server->current_term;
        raft_id leader_id = server->leader_id;
        int64_t deadline_us = server->election_deadline_us;
        stage_deliver(sim, REQUEST_VOTE, 3, term - 1);
        struct message answer = stage_expect(sim, 3, RESPONSE_VOTE);
        cr_assert_not(answer.vote_granted);
        cr_assert_eq(answer.refusal, REFUSAL_STALE_TERM);
        cr_assert_eq(answer.curr_term, term);
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, term - 1);
        answer = stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES);
        cr_assert_not(answer.entries_appended);
        cr_assert_eq(answer.curr_term, term);
        stage_deliver(sim, REQUEST_PRE_VOTE, 3, term - 1);
        cr_assert_eq(stage_expect(sim, 3, RESPONSE_PRE_VOTE).curr_term, term);
        stage_expect_silence(sim);
        cr_assert_eq(server->role, before);
        cr_assert_eq(server->current_term, term);
        cr_assert_eq(server->leader_id, leader_id);
        cr_assert_eq(server->election_deadline_us, deadline_us);
        stage_close(sim);
    }
}

Test(inbox, drops_a_stale_answer_in_every_role)
{
    for (enum tried_role role = AS_FOLLOWER; role < TRIED_ROLE_COUNT; role++) {
        struct sim *sim = open_as(role);
        const struct server *server = stage_server(sim);
        enum role before = server->role;
        raft_term term = server->current_term;
        int64_t deadline_us = server->election_deadline_us;
        struct message vote = stage_vote(sim, RESPONSE_VOTE, 3, term - 1, true);
        sim_deliver(sim, 1, &vote);
        stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 3, term - 1);
        stage_expect_silence(sim);
        cr_assert_eq(server->role, before);
        cr_assert_eq(server->current_term, term);
        cr_assert_eq(server->election_deadline_us, deadline_us);
        stage_close(sim);
    }
}

Test(inbox, adopts_a_higher_term_durably_in_every_role)
{
    static const enum message_type TYPES[] = {RESPONSE_PRE_VOTE, RESPONSE_VOTE, REQUEST_APPEND_ENTRIES,
                                              RESPONSE_APPEND_ENTRIES, TIMEOUT_NOW};
    for (enum tried_role role = AS_FOLLOWER; role < TRIED_ROLE_COUNT; role++) {
        for (size_t i = 0; i < sizeof TYPES / sizeof *TYPES; i++) {
            struct sim *sim = open_as(role);
            stage_deliver(sim, TYPES[i], 3, 40);
            cr_assert_eq(stage_server(sim)->role, FOLLOWER);
            cr_assert_eq(stage_server(sim)->current_term, 40);
            cr_assert_eq(stage_server(sim)->voted_for, NO_ONE);
            sim_power_cut(sim, 1);
            sim_restart(sim, 1);
            sim_settle(sim);
            cr_assert_eq(stage_server(sim)->current_term, 40);
            stage_close(sim);
        }
    }
}

Test(inbox, ends_a_leadership_before_the_higher_term_is_durable)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_disk_hang(sim, 1, true);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 2, 9);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_eq(stage_server(sim)->current_term, 1, "the higher term is not durable yet");
    cr_assert_not(sim_log_has(sim, 1, "Current Term: 9"));
    cr_assert(sim_log_has(sim, 1,
                          "term=1 role=FOLLOWER Follower! STATE: LEADER -> FOLLOWER cause=\"higher term in "
                          "RESPONSE_APPEND_ENTRIES of 2\""));
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    cr_assert_eq(stage_server(sim)->current_term, 9);
    cr_assert(sim_log_has(sim, 1, "term=9 role=FOLLOWER Current Term: 9 cause=\"RESPONSE_APPEND_ENTRIES of 2\""));
    stage_close(sim);
}

/* A granted pre-vote names the term that was asked about. A refused one names the voter's own term. */
Test(inbox, adopts_the_term_of_a_refused_pre_vote_but_not_of_a_granted_one)
{
    struct sim *sim = stage_open(5);
    stage_pre_candidate(sim);
    struct message vote = stage_vote(sim, RESPONSE_PRE_VOTE, 2, 1, true);
    sim_deliver(sim, 1, &vote);
    cr_assert_eq(stage_server(sim)->current_term, 0);
    vote = stage_vote(sim, RESPONSE_PRE_VOTE, 3, 6, false);
    sim_deliver(sim, 1, &vote);
    cr_assert_eq(stage_server(sim)->current_term, 6);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    stage_close(sim);
}

Test(inbox, saves_a_higher_term_together_with_the_vote_in_it)
{
    for (enum tried_role role = AS_PRE_CANDIDATE; role < TRIED_ROLE_COUNT; role++) { /* the follower hears a leader */
        struct sim *sim = open_as(role);
        if (role == AS_LEADER)
            sim_run_us(sim, 200 * US); /* nobody answers for the minimum timeout */
        sim_forget_sent(sim, 1);
        uint64_t saves = stage_server(sim)->saving.number;
        struct message request = stage_request_vote(sim, 3, 40);
        sim_deliver(sim, 1, &request);
        cr_assert(stage_expect(sim, 3, RESPONSE_VOTE).vote_granted);
        stage_expect_silence(sim);
        cr_assert_eq(stage_server(sim)->saving.number, saves + 1, "one write is enough");
        cr_assert_eq(sim_log_count(sim, 1, "Voted for 3 in current term 40"), 1);
        stage_close(sim);
    }
}

Test(inbox, counts_a_refusal_of_a_voter_in_a_lower_term)
{
    struct sim *sim = stage_open(3);
    stage_deliver(sim, RESPONSE_APPEND_ENTRIES, 2, 7);
    stage_pre_candidate(sim);
    struct message refusal = stage_vote(sim, RESPONSE_PRE_VOTE, 3, 4, false);
    refusal.refusal = REFUSAL_LEADER_LIVES;
    refusal.refusal_detail = 9;
    sim_deliver(sim, 1, &refusal);
    cr_assert_eq(stage_server(sim)->campaign.refused, 1U << 2, "member 3 has refused its pre-vote");
    cr_assert(sim_log_has(sim, 1, "Reading mail from 3 pre-vote granted: 0 reason=\"heard the leader 9 ms ago\""));
    peer_grants(sim, 2, RESPONSE_PRE_VOTE);
    cr_assert_eq(stage_server(sim)->campaign.phase, VOTING);
    refusal = stage_vote(sim, RESPONSE_VOTE, 3, 7, false);
    sim_deliver(sim, 1, &refusal);
    cr_assert_eq(stage_server(sim)->campaign.refused, 1U << 2, "member 3 has refused its vote");
    cr_assert_eq(stage_server(sim)->current_term, 8);
    stage_close(sim);
}

/* ---- Messages of other members ---- */

Test(inbox, drops_mail_of_strangers_and_of_ourselves)
{
    struct sim *sim = stage_open(3);
    struct message request = stage_message(REQUEST_VOTE, 9, 40);
    stage_server(sim)->election_deadline_us += 10000 * US;
    stage_deliver_of_stranger(sim, &request);
    stage_deliver_of_stranger(sim, &request);
    cr_assert_eq(sim_log_count(sim, 1, "Dropped mail of 9, which is no other member"), 1);
    sim_run_us(sim, 1000 * US);
    request.server_id = 1;
    stage_deliver_of_stranger(sim, &request);
    stage_expect_silence(sim);
    cr_assert_eq(stage_server(sim)->current_term, 0);
    cr_assert_eq(sim_log_count(sim, 1, "Dropped mail of 1, which is no other member"), 1);
    stage_close(sim);
}

Test(inbox, drops_mail_of_a_term_that_no_election_can_have_reached)
{
    struct sim *sim = stage_open(3);
    stage_server(sim)->election_deadline_us += 10000 * US;
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, (1ULL << 32) + 1);
    stage_deliver(sim, REQUEST_VOTE, 2, INT64_MAX);
    stage_deliver(sim, REQUEST_PRE_VOTE, 2, INT64_MAX);
    stage_expect_silence(sim);
    cr_assert_eq(stage_server(sim)->current_term, 0);
    cr_assert(sim_log_has(sim, 1, "Dropped REQUEST_APPEND_ENTRIES of 2: its term 4294967297 is out of reach"));
    cr_assert_eq(sim_log_count(sim, 1, "is out of reach"), 1);
    sim_run_us(sim, 1000 * US);
    stage_deliver(sim, REQUEST_VOTE, 2, INT64_MAX);
    cr_assert_eq(sim_log_count(sim, 1, "Dropped REQUEST_VOTE of 2"), 1);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1ULL << 32);
    cr_assert_eq(stage_server(sim)->current_term, 1ULL << 32, "a node that was away for long may be this far behind");
    stage_close(sim);
}

Test(inbox, changes_no_term_because_of_a_pre_vote_request)
{
    for (enum tried_role role = AS_FOLLOWER; role < TRIED_ROLE_COUNT; role++) {
        struct sim *sim = open_as(role);
        raft_term term = stage_server(sim)->current_term;
        enum role before = stage_server(sim)->role;
        stage_deliver(sim, REQUEST_PRE_VOTE, 3, 40);
        stage_expect(sim, 3, RESPONSE_PRE_VOTE);
        cr_assert_eq(stage_server(sim)->current_term, term);
        cr_assert_eq(stage_server(sim)->role, before);
        stage_close(sim);
    }
}

/* ---- Stop requests ---- */

Test(inbox, stops_a_follower_and_a_candidate_at_once)
{
    for (enum tried_role role = AS_FOLLOWER; role < AS_LEADER; role++) {
        struct sim *sim = open_as(role);
        sim_stop(sim, 1);
        sim_settle(sim);
        cr_assert_not(sim_lives(sim, 1));
        cr_assert(sim_ended_well(sim, 1, NULL));
        cr_assert(sim_log_has(sim, 1, "Stopping cause=\"told to\""));
        stage_close(sim);
    }
}

Test(inbox, stops_a_leader_at_once_if_it_is_told_twice)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    peer_answers_round(sim, 2, 1);
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert(sim_lives(sim, 1), "it waits for its successor");
    sim_stop(sim, 1);
    sim_settle(sim);
    cr_assert_not(sim_lives(sim, 1));
    stage_close(sim);
}

Test(inbox, stops_a_node_whose_disk_hangs)
{
    struct sim *sim = stage_open(3);
    sim_disk_hang(sim, 1, true);
    stage_deliver(sim, REQUEST_VOTE, 2, 3);
    sim_stop(sim, 1);
    sim_run_us(sim, 1000 * US);
    stage_expect_silence(sim);
    cr_assert(sim_log_has(sim, 1, "Stopped"));
    cr_assert(sim_ended_well(sim, 1, NULL));
    stage_close(sim);
}

/* ---- Waiting ---- */

Test(inbox, keeps_the_order_of_mail_while_a_vote_is_on_its_way_to_the_disk)
{
    struct sim *sim = stage_open(3);
    sim_disk_hang(sim, 1, true);
    stage_deliver(sim, REQUEST_VOTE, 2, 3);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 3);
    stage_deliver(sim, REQUEST_PRE_VOTE, 3, 9);
    stage_expect_silence(sim);
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    stage_expect(sim, 2, RESPONSE_VOTE);
    stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES);
    stage_expect(sim, 3, RESPONSE_PRE_VOTE);
    stage_close(sim);
}

Test(inbox, writes_and_sends_together_what_came_together)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    uint64_t writes = stage_server(sim)->raft_log.saved_number;
    sim_pause(sim, 1);
    for (uint64_t number = 1; number <= 10; number++)
        stage_propose_line(sim, number, "add 1");
    cr_assert_str_eq(stage_log(sim), "1");
    sim_resume(sim, 1);
    sim_settle(sim);
    cr_assert_str_eq(stage_log(sim), "11111111111");
    cr_assert_eq(stage_server(sim)->raft_log.saved_number, writes + 1);
    cr_assert_eq(stage_expect_append(sim, 2).entry_count, 10);
    stage_expect_no_append(sim, 2);
    stage_close(sim);
}

static struct sim *open_leader_with(size_t entry_bytes_max, uint64_t segment_bytes)
{
    static struct node_settings settings;
    sim_configure(&settings, 1, 3);
    settings.machine = &stage_plain_machine;
    settings.entry_bytes_max = entry_bytes_max;
    settings.segment_bytes = segment_bytes;
    struct sim *sim = stage_open_with(&settings);
    stage_leader(sim);
    return sim;
}

/* All followers acknowledge the whole log, and answer the newest round of heartbeats. */
static void acknowledge_all(struct sim *sim)
{
    for (raft_id peer = 2; peer <= 3; peer++) {
        struct message answer =
            stage_acknowledgement(sim, peer, CHANNEL_URGENT, raft_log_last_index(&stage_server(sim)->raft_log));
        answer.round = stage_server(sim)->heartbeats.round;
        sim_deliver(sim, 1, &answer);
    }
}

#define MIB (1024 * 1024)

/* The followers have all entries, so these are committed. Only the leader's own disk is behind. */
Test(inbox, lets_clients_wait_if_the_disk_of_their_leader_is_slow)
{
    static const uint8_t COMMAND[MIB];
    struct sim *sim = open_leader_with(2 * MIB, 8 * MIB);
    const struct server *server = stage_server(sim);
    sim_disk_hang(sim, 1, true);
    for (uint64_t number = 2; number <= 15; number++) {
        stage_propose(sim, number, COMMAND, sizeof COMMAND);
        acknowledge_all(sim);
    }
    cr_assert_eq(server->proposals.pending_count, 0);
    cr_assert(server->raft_log.window_bytes > 8 * MIB && server->raft_log.window_bytes < 10 * MIB, "%d bytes",
              (int)server->raft_log.window_bytes);
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    cr_assert_eq(raft_log_last_index(&server->raft_log), 15, "all commands are taken in the end");
    cr_assert_eq(server->role, LEADER);
    stage_close(sim);
}

/* Entries that do not fit into one file are written in parts. Only the last part completes the request. */
static bool is_saved_in_part(struct sim *sim, void *context)
{
    const struct raft_log *log = &stage_server(sim)->raft_log;
    (void)context;
    return log->durable_index > 1 && log->durable_index < log->saved_index;
}

Test(inbox, notices_a_disk_that_hangs_in_the_middle_of_a_request)
{
    static const uint8_t COMMAND[3000];
    struct sim *sim = open_leader_with(4 * 1024, 32 * 1024);
    sim_pause(sim, 1);
    for (uint64_t number = 2; number <= 16; number++)
        stage_propose(sim, number, COMMAND, sizeof COMMAND);
    sim_resume(sim, 1);
    cr_assert(sim_run_until(sim, 20 * US, is_saved_in_part, NULL));
    cr_assert_eq(stage_server(sim)->raft_log.saved_index, 16, "one request to the scribe");
    sim_disk_hang(sim, 1, true);
    for (int i = 0; i < 25 && stage_server(sim)->role == LEADER; i++) {
        acknowledge_all(sim);
        stage_report_winner(sim, 2);
        sim_run_us(sim, 50 * US);
    }
    cr_assert(sim_log_has(sim, 1, "STATE: LEADER -> FOLLOWER cause=\"the disk has not answered for 10"));
    stage_close(sim);
}
