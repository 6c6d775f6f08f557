/* Tests how a follower handles entries: Figure 2, AppendEntries RPC, "Receiver implementation", and section 5.3. */
#include "raft/members/configuration.h"
#include "unit/lib/stage.h"

#define TERM 5 /* member 2 leads this term in all tests, unless they say otherwise */

static struct message request(raft_index prev_index, raft_term prev_term, raft_index commit_index)
{
    struct message request = stage_message(REQUEST_APPEND_ENTRIES, 2, TERM);
    request.prev_index = prev_index;
    request.prev_term = prev_term;
    request.commit_index = commit_index;
    return request;
}

/* Sends entries of these terms, which follow prev_index. */
static void append(struct sim *sim, raft_index prev_index, raft_term prev_term, const char *terms,
                   raft_index commit_index)
{
    stage_append(sim, request(prev_index, prev_term, commit_index), stage_terms(prev_index + 1, terms));
}

static void heartbeat(struct sim *sim, raft_index prev_index, raft_term prev_term, raft_index commit_index)
{
    struct message message = request(prev_index, prev_term, commit_index);
    sim_deliver(sim, 1, &message);
}

static struct message expect_answer(struct sim *sim)
{
    struct message answer = stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES);
    cr_assert_eq(answer.curr_term, TERM);
    stage_expect_silence(sim);
    return answer;
}

static void expect_acknowledged(struct sim *sim, raft_index match_index)
{
    struct message answer = expect_answer(sim);
    cr_assert(answer.entries_appended);
    cr_assert_eq(answer.match_index, match_index);
}

static void expect_rejected(struct sim *sim, raft_index rejected_index, raft_term conflict_term,
                            raft_index conflict_index)
{
    struct message answer = expect_answer(sim);
    cr_assert_not(answer.entries_appended);
    cr_assert_eq(answer.rejected_index, rejected_index);
    cr_assert_eq(answer.conflict_term, conflict_term);
    cr_assert_eq(answer.conflict_index, conflict_index);
}

/* The log of a follower in TERM. Leaders of earlier terms have written it, and the leader of TERM has proven nothing
 * yet. */
#define LOG "112224"

static struct sim *open_with_log(void)
{
    struct sim *sim = stage_open(3);
    struct message earlier = stage_message(REQUEST_APPEND_ENTRIES, 3, 4);
    stage_append(sim, earlier, stage_terms(1, LOG));
    stage_deliver(sim, RESPONSE_VOTE, 2, TERM);
    cr_assert_str_eq(stage_log(sim), LOG);
    cr_assert_eq(stage_server(sim)->current_term, TERM);
    sim_forget_sent(sim, 1);
    return sim;
}

/* ---- Answers ---- */

Test(append, names_the_connection_of_a_request_that_it_refuses)
{
    struct sim *sim = open_with_log();
    struct message stale = stage_message(REQUEST_APPEND_ENTRIES, 3, 2);
    stage_append(sim, stale, stage_terms(1, "2"));
    struct message answer = stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES);
    cr_assert_not(answer.entries_appended);
    cr_assert_eq(answer.curr_term, TERM);
    cr_assert_eq(answer.request_channel, CHANNEL_BULK);
    cr_assert_eq(answer.request_incarnation, 1);
    cr_assert_str_eq(stage_log(sim), LOG);
    stage_close(sim);
}

/* Section 5.3: "the follower can include the term of the conflicting entry and the first index it stores for that
 * term". */
Test(append, rejects_with_the_conflicting_term_and_its_first_entry)
{
    struct sim *sim = open_with_log();
    append(sim, 5, 3, "5", 0);
    expect_rejected(sim, 5, 2, 3);
    append(sim, 4, 4, "5", 0);
    expect_rejected(sim, 4, 2, 3);
    append(sim, 2, 2, "5", 0);
    expect_rejected(sim, 2, 1, 1);
    append(sim, 6, 5, "5", 0);
    expect_rejected(sim, 6, 4, 6);
    stage_close(sim);
}

Test(append, rejects_with_the_end_of_a_log_that_is_too_short)
{
    struct sim *sim = open_with_log();
    append(sim, 7, 4, "5", 0);
    expect_rejected(sim, 7, 0, 7);
    append(sim, 1000000, 5, "5", 0);
    expect_rejected(sim, 1000000, 0, 7);
    heartbeat(sim, UINT64_MAX, 5, 0);
    expect_rejected(sim, UINT64_MAX, 0, 7);
    stage_close(sim);
}

Test(append, names_the_connection_of_the_request)
{
    struct sim *sim = open_with_log();
    for (int i = 0; i < 2; i++)
        sim_open_channel(sim, 1, 2, CHANNEL_BULK); /* each connection has the next number */
    append(sim, 6, 4, "5", 0);
    struct message answer = expect_answer(sim);
    cr_assert_eq(answer.request_incarnation, 1);
    cr_assert_eq(answer.request_channel, CHANNEL_BULK);
    cr_assert_eq(answer.request_connection, 3);
    heartbeat(sim, 6, 4, 0);
    answer = expect_answer(sim);
    cr_assert_eq(answer.request_channel, CHANNEL_URGENT);
    cr_assert_eq(answer.request_connection, 1);
    heartbeat(sim, 9, 4, 0);
    answer = expect_answer(sim);
    cr_assert_not(answer.entries_appended);
    cr_assert_eq(answer.request_incarnation, 1);
    cr_assert_eq(answer.request_channel, CHANNEL_URGENT);
    stage_close(sim);
}

Test(append, echoes_the_round_of_a_heartbeat)
{
    struct sim *sim = open_with_log();
    struct message message = request(6, 4, 0);
    message.round = 17;
    sim_deliver(sim, 1, &message);
    struct message answer = expect_answer(sim);
    cr_assert(answer.entries_appended);
    cr_assert_eq(answer.round, 17);
    stage_close(sim);
}

Test(append, acknowledges_only_entries_that_this_leader_has_proven)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 0, 0, 0);
    expect_acknowledged(sim, 0);
    heartbeat(sim, 3, 2, 0);
    expect_acknowledged(sim, 3);
    append(sim, 3, 2, "2", 0);
    expect_acknowledged(sim, 4);
    stage_close(sim);
}

Test(append, acknowledges_entries_only_when_they_are_durable)
{
    struct sim *sim = open_with_log();
    sim_disk_hang(sim, 1, true);
    append(sim, 6, 4, "55", 0);
    stage_expect_silence(sim);
    cr_assert_str_eq(stage_log(sim), "11222455");
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    expect_acknowledged(sim, 8);
    stage_close(sim);
}

Test(append, names_the_connection_of_entries_that_waited_for_the_disk)
{
    struct sim *sim = open_with_log();
    sim_disk_hang(sim, 1, true);
    append(sim, 6, 4, "5", 0);
    heartbeat(sim, 6, 4, 0);
    sim_forget_sent(sim, 1);
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    struct message answer = expect_answer(sim);
    cr_assert_eq(answer.request_channel, CHANNEL_BULK);
    cr_assert_eq(answer.request_incarnation, 1);
    cr_assert_eq(answer.round, 0, "this answers no round of heartbeats");
    stage_close(sim);
}

Test(append, answers_heartbeats_while_entries_are_on_their_way_to_the_disk)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 6, 4, 0);
    sim_forget_sent(sim, 1);
    sim_disk_hang(sim, 1, true);
    append(sim, 6, 4, "55", 0);
    heartbeat(sim, 0, 0, 0);
    expect_acknowledged(sim, 6);
    heartbeat(sim, 7, 5, 0);
    expect_acknowledged(sim, 6);
    stage_close(sim);
}

Test(append, acknowledges_a_replaced_entry_only_when_the_new_one_is_durable)
{
    struct sim *sim = open_with_log();
    sim_disk_hang(sim, 1, true);
    append(sim, 2, 1, "3", 0);
    stage_expect_silence(sim);
    heartbeat(sim, 3, 3, 0);
    expect_acknowledged(sim, 2);
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    expect_acknowledged(sim, 3);
    stage_close(sim);
}

Test(append, acknowledges_together_what_became_durable_together)
{
    struct sim *sim = open_with_log();
    sim_disk_hang(sim, 1, true);
    append(sim, 6, 4, "5", 0);
    append(sim, 7, 5, "5", 0);
    append(sim, 8, 5, "5", 0);
    sim_disk_hang(sim, 1, false);
    sim_settle(sim);
    struct message answer;
    raft_index acknowledged = 0;
    int answers = 0;
    while (sim_sent(sim, 1, 2, &answer)) {
        cr_assert_gt(answer.match_index, acknowledged, "each answer acknowledges something new");
        acknowledged = answer.match_index;
        answers++;
    }
    cr_assert_eq(acknowledged, 9);
    cr_assert_leq(answers, 2, "the first entry was written alone, and the others together");
    stage_close(sim);
}

/* ---- Entries that are refused ---- */

Test(append, refuses_to_replace_a_committed_entry)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 4, 2, 4);
    sim_forget_sent(sim, 1);
    append(sim, 3, 2, "5", 4);
    cr_assert_str_eq(stage_log(sim), LOG);
    cr_assert(
        sim_log_has(sim, 1, "Refused REQUEST_APPEND_ENTRIES of 2: it contradicts the committed entry 4 of term 2"));
    stage_expect_silence(sim);
    sim_run_us(sim, 100000);
    sim_power_cut(sim, 1);
    sim_restart(sim, 1);
    sim_run_us(sim, 2000000);
    append(sim, 4, 2, "5", 4);
    cr_assert_str_eq(stage_log(sim), LOG, "the mark of the rollback is durable");
    cr_assert_eq(stage_server(sim)->applied_index, sizeof LOG - 1);
    stage_expect_silence(sim);
    stage_close(sim);
}

/* The committed entries have the terms 1, 1, 2 and 2. */
Test(append, only_a_contradiction_of_a_committed_entry_shows_a_rollback)
{
    static const struct {
        raft_index term_begin_index, prev_index;
        raft_term prev_term;
        const char *terms;
        int64_t fourth_us; /* entry 4 follows with this time; 0: it does not */
        bool contradicts;
    } CASES[] = {{5, 4, 2, "5", 0, false}, {0, 5, 3, "5", 0, false}, {0, 2, 1, "2", 4, false},  {4, 0, 0, "1", 0, true},
                 {0, 4, 3, "5", 0, true},  {0, 9, 1, "5", 0, true},  {0, 2, 1, "2", 1000, true}};
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct sim *sim = open_with_log();
        heartbeat(sim, 4, 2, 4);
        struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 5);
        struct batch *entries = stage_terms(CASES[i].prev_index + 1, CASES[i].terms);
        if (CASES[i].fourth_us != 0)
            batch_add(entries, entry_new(ENTRY_COMMAND, 2, 4, CASES[i].fourth_us, NULL, 0));
        message.term_begin_index = CASES[i].term_begin_index;
        message.prev_index = CASES[i].prev_index;
        message.prev_term = CASES[i].prev_term;
        stage_append(sim, message, entries);
        cr_assert_eq(stage_server(sim)->is_contradicted, CASES[i].contradicts, "case %zu", i);
        cr_assert_str_eq(stage_log(sim), i == 0 ? "11225" : LOG);
        stage_close(sim);
    }
}

/* "A leader never overwrites or deletes entries in its log; it only appends new entries" (Figure 3). */
Test(append, refuses_a_leader_that_contradicts_itself)
{
    struct sim *sim = open_with_log();
    append(sim, 6, 4, "444", 0);
    expect_acknowledged(sim, 9);
    append(sim, 6, 4, "5", 0);
    stage_expect_silence(sim);
    cr_assert(sim_log_has(sim, 1, "Refused REQUEST_APPEND_ENTRIES of 2: it contradicts the proven entry 7 of term 4"));
    heartbeat(sim, 6, 4, 9);
    cr_assert_eq(stage_server(sim)->commit_index, 9);
    cr_assert_str_eq(stage_log(sim), "112224444");
    stage_close(sim);
}

static void expect_refused(struct sim *sim, struct message message, struct batch *entries)
{
    sim_log_clear(sim, 1);
    stage_server(sim)->warnings.nonsense_us = 0; /* otherwise only one warning a second is logged */
    stage_append(sim, message, entries);
    cr_assert(sim_log_has(sim, 1, "Refused REQUEST_APPEND_ENTRIES of 2: its entry "));
    cr_assert_str_eq(stage_log(sim), LOG);
    stage_expect_silence(sim);
}

Test(append, refuses_a_config_entry_that_is_not_valid)
{
    struct sim *sim = open_with_log();
    struct batch *entries = stage_terms(7, "5");
    batch_add(entries, entry_new(ENTRY_CONFIG, TERM, 8, 8, "no configuration", 16));
    expect_refused(sim, request(6, 4, 0), entries);
    stage_close(sim);
}

Test(append, refuses_entries_whose_index_or_term_is_wrong)
{
    struct sim *sim = open_with_log();
    expect_refused(sim, request(6, 4, 0), stage_terms(8, "5"));  /* entry 7 is missing */
    expect_refused(sim, request(6, 4, 0), stage_terms(6, "5"));  /* entry 6 comes twice */
    expect_refused(sim, request(0, 0, 0), stage_terms(7, "5"));  /* entries 1 to 6 are missing */
    expect_refused(sim, request(6, 4, 0), stage_terms(7, "3"));  /* the previous entry is of term 4 */
    expect_refused(sim, request(6, 4, 0), stage_terms(7, "56")); /* the leader is in term 5 */
    stage_close(sim);
}

/* ---- "If an existing entry conflicts with a new one, delete the existing entry and all that follow it" ---- */

Test(append, deletes_a_conflicting_entry_and_all_that_follow_it)
{
    struct sim *sim = open_with_log();
    append(sim, 2, 1, "3", 0);
    cr_assert_str_eq(stage_log(sim), "113");
    expect_acknowledged(sim, 3);
    stage_close(sim);
}

Test(append, finds_a_conflict_in_the_middle_of_a_message)
{
    struct sim *sim = open_with_log();
    append(sim, 1, 1, "12255", 0);
    cr_assert_str_eq(stage_log(sim), "112255");
    cr_assert_eq(raft_log_at(&stage_server(sim)->raft_log, 4)->term, 2);
    expect_acknowledged(sim, 6);
    stage_close(sim);
}

Test(append, can_replace_the_whole_log)
{
    struct sim *sim = open_with_log();
    append(sim, 0, 0, "3", 0);
    cr_assert_str_eq(stage_log(sim), "3");
    expect_acknowledged(sim, 1);
    stage_close(sim);
}

Test(append, replaces_entries_durably)
{
    struct sim *sim = open_with_log();
    append(sim, 2, 1, "35", 0);
    sim_power_cut(sim, 1);
    sim_restart(sim, 1);
    sim_settle(sim);
    cr_assert_str_eq(stage_log(sim), "1135");
    stage_close(sim);
}

/* ---- "Append any new entries not already in the log" ---- */

Test(append, adds_entries_behind_the_last_one)
{
    struct sim *sim = open_with_log();
    append(sim, 6, 4, "455", 0);
    cr_assert_str_eq(stage_log(sim), "112224455");
    expect_acknowledged(sim, 9);
    stage_close(sim);
}

Test(append, adds_entries_to_an_empty_log)
{
    struct sim *sim = stage_open(3);
    append(sim, 0, 0, "11", 0);
    cr_assert_str_eq(stage_log(sim), "11");
    expect_acknowledged(sim, 2);
    stage_close(sim);
}

Test(append, does_not_write_entries_again)
{
    struct sim *sim = open_with_log();
    uint64_t writes = stage_server(sim)->raft_log.saved_number;
    append(sim, 2, 1, "2224", 0);
    expect_acknowledged(sim, 6);
    cr_assert_str_eq(stage_log(sim), LOG);
    cr_assert_eq(stage_server(sim)->raft_log.saved_number, writes);
    append(sim, 4, 2, "245", 0);
    expect_acknowledged(sim, 7);
    cr_assert_str_eq(stage_log(sim), "1122245");
    cr_assert_eq(stage_server(sim)->raft_log.saved_number, writes + 1);
    stage_close(sim);
}

/* Messages may come twice, late, and in another order. Entries that match stay. */
Test(append, deletes_nothing_because_of_a_late_message)
{
    struct sim *sim = open_with_log();
    append(sim, 6, 4, "555", 8);
    sim_forget_sent(sim, 1);
    append(sim, 6, 4, "5", 2);
    append(sim, 0, 0, "11", 0);
    append(sim, 3, 2, "22", 3);
    heartbeat(sim, 2, 1, 1);
    heartbeat(sim, 0, 0, 0);
    cr_assert_str_eq(stage_log(sim), "112224555");
    cr_assert_eq(stage_server(sim)->commit_index, 8);
    for (int i = 0; i < 5; i++)
        cr_assert_eq(stage_expect(sim, 2, RESPONSE_APPEND_ENTRIES).match_index, 9);
    stage_close(sim);
}

/* Tries each order in which three messages can come, each of them twice. */
Test(append, ends_with_the_same_log_in_whatever_order_messages_come, IS_SLOW)
{
    for (int order = 0; order < 3 * 3 * 3 * 3 * 3 * 3; order++) {
        struct sim *sim = open_with_log();
        for (int at = 0, left = order; at < 6; at++, left /= 3) {
            raft_index behind = (raft_index)(6 + left % 3);
            append(sim, behind, behind == 6 ? 4 : 5, "5", 0);
        }
        for (raft_index behind = 6; behind < 9; behind++)
            append(sim, behind, behind == 6 ? 4 : 5, "5", 0);
        cr_assert_str_eq(stage_log(sim), "112224555");
        stage_close(sim);
    }
}

/* The message first makes the candidate a follower, and is then handled again. */
Test(append, adds_the_entries_that_end_a_candidacy)
{
    struct sim *sim = stage_open(3);
    stage_candidate(sim);
    stage_append(sim, stage_message(REQUEST_APPEND_ENTRIES, 3, 1), stage_terms(1, "11"));
    cr_assert_str_eq(stage_log(sim), "11");
    cr_assert_eq(stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES).match_index, 2);
    stage_expect_silence(sim);
    stage_close(sim);
}

Test(append, adds_the_entries_that_end_a_leadership)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 3, 2);
    message.prev_index = message.prev_term = 1;
    stage_append(sim, message, stage_terms(2, "2"));
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    cr_assert_str_eq(stage_log(sim), "12");
    cr_assert_eq(stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES).match_index, 2);
    stage_expect_silence(sim);
    stage_close(sim);
}

/* ---- "Reply false if log doesn't contain an entry at prevLogIndex whose term matches prevLogTerm" ---- */

Test(append, adds_entries_only_behind_one_that_it_has)
{
    static const raft_term HERE[] = {0, 1, 1, 2, 2, 2, 4, 0, 0}; /* 0: no entry */
    for (raft_index prev_index = 0; prev_index <= 8; prev_index++)
        for (raft_term prev_term = 0; prev_term <= TERM; prev_term++) {
            struct sim *sim = open_with_log();
            bool has = prev_index == 0 || (prev_index <= 6 && prev_term == HERE[prev_index]);
            append(sim, prev_index, prev_term, "5", 0);
            if (has) {
                expect_acknowledged(sim, prev_index + 1);
                cr_assert_eq(raft_log_last_index(&stage_server(sim)->raft_log), prev_index + 1);
            } else {
                cr_assert_not(expect_answer(sim).entries_appended);
                cr_assert_str_eq(stage_log(sim), LOG, "a rejected message changes nothing");
            }
            stage_close(sim);
        }
}

Test(append, rejects_a_heartbeat_that_does_not_match_the_log)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 6, 4, 0);
    expect_acknowledged(sim, 6);
    heartbeat(sim, 6, 5, 0);
    expect_rejected(sim, 6, 4, 6);
    stage_close(sim);
}

/* ---- "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)" ---- */

Test(append, commits_what_the_leader_has_committed)
{
    struct sim *sim = open_with_log();
    append(sim, 6, 4, "55", 7);
    cr_assert_eq(stage_server(sim)->commit_index, 7);
    heartbeat(sim, 8, 5, 8);
    cr_assert_eq(stage_server(sim)->commit_index, 8);
    stage_close(sim);
}

Test(append, commits_only_entries_that_this_leader_has_proven)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 0, 0, 6);
    cr_assert_eq(stage_server(sim)->commit_index, 0, "the leader's log may hold other entries");
    heartbeat(sim, 2, 1, 6);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    append(sim, 2, 1, "2", 6);
    cr_assert_eq(stage_server(sim)->commit_index, 3);
    append(sim, 3, 2, "5", 6);
    cr_assert_eq(stage_server(sim)->commit_index, 4);
    stage_close(sim);
}

Test(append, forgets_in_a_new_term_what_the_last_leader_has_proven)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 6, 4, 2);
    cr_assert_eq(stage_server(sim)->proven_index, 6);
    struct message next = stage_message(REQUEST_APPEND_ENTRIES, 3, TERM + 1);
    next.commit_index = 6;
    sim_forget_sent(sim, 1);
    sim_deliver(sim, 1, &next);
    cr_assert_eq(stage_server(sim)->commit_index, 2);
    cr_assert_eq(stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES).match_index, 0);
    next.prev_index = 4;
    next.prev_term = 2;
    sim_deliver(sim, 1, &next);
    cr_assert_eq(stage_server(sim)->commit_index, 4);
    cr_assert_eq(stage_expect(sim, 3, RESPONSE_APPEND_ENTRIES).match_index, 4);
    stage_close(sim);
}

Test(append, commits_nothing_if_it_rejects_the_message)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 6, 5, 6);
    heartbeat(sim, 9, 5, 6);
    cr_assert_eq(stage_server(sim)->commit_index, 0);
    stage_close(sim);
}

Test(append, never_lowers_the_commit_index)
{
    struct sim *sim = open_with_log();
    heartbeat(sim, 6, 4, 5);
    heartbeat(sim, 6, 4, 3);
    heartbeat(sim, 6, 4, 0);
    cr_assert_eq(stage_server(sim)->commit_index, 5);
    stage_close(sim);
}

/* ---- What else an entry changes (entries.c) ---- */

Test(append, moves_the_clusters_time_to_that_of_a_new_entry)
{
    struct sim *sim = open_with_log();
    struct batch *entries = batch_new();
    batch_add(entries, entry_new(ENTRY_COMMAND, TERM, 7, 1764000000000000, NULL, 0));
    stage_append(sim, request(6, 4, 0), entries);
    const struct server *server = stage_server(sim);
    cr_assert_geq(cluster_time_now(&server->time, server->now_us), 1764000000000000);
    stage_close(sim);
}

Test(append, takes_the_offset_of_the_wall_clock_from_a_no_op)
{
    struct sim *sim = open_with_log();
    struct batch *entries = batch_new();
    static const uint8_t OFFSET[8] = {0x10, 0x27}; /* 10,000 us */
    batch_add(entries, entry_new(ENTRY_NO_OP, TERM, 7, 7, OFFSET, sizeof OFFSET));
    batch_add(entries, entry_new(ENTRY_COMMAND, TERM, 8, 7, "12345678", 8));
    batch_add(entries, entry_new(ENTRY_TIME, TERM, 9, 7, NULL, 0));
    stage_append(sim, request(6, 4, 0), entries);
    cr_assert_eq(stage_server(sim)->time.wall_offset_us, 10000);
    stage_close(sim);
}
