/* candidate.c - a candidate asks whether it could win, raises the term, asks for votes, and leads when a majority
 * grants them (Figure 2, "Rules for Servers", Candidates; the pre-vote: dissertation, section 9.6). */
#include <stdio.h>

#include "raft/inbox.h"
#include "raft/roles.h"
#include "raft/vote.h"

/* The first failed rounds are logged one by one, and later ones by a summary each second. */
#define ROUNDS_LOGGED    3
#define SUMMARY_EVERY_US 1000000

static bool is_logged(const struct server *server)
{
    return server->campaign.rounds_failed < ROUNDS_LOGGED;
}

/* ---- Begin and end ---- */

static void begin(struct server *server)
{
    proposals_release_impatient(server);
    server->campaign.phase = ENTERING;
    server->campaign.began_us = server->now_us;
    server->campaign.rounds_failed = 0;
    server->campaign.patience_us = 0;
    server->campaign.granted = 0;
    server->campaign.refused = 0;
}

static void end(struct server *server)
{
    server->campaign.transfer = false;
}

/* ---- Asking ---- */

static void begin_round(struct server *server, enum campaign_phase phase)
{
    server->campaign.phase = phase;
    server->campaign.round++;
    server->campaign.granted = quorum_counts(server, server->self) ? 1ULL << server->self : 0;
    server->campaign.refused = 0;
    server->campaign.round_lost = false;
    server->campaign.false_alarm = false;
    downtime_begin_round(server);
    timer_start_round(server);
}

static void ask(struct server *server, enum message_type type, raft_term term)
{
    diary_add(&server->diary, server_note(server, NOTE_STEP, 0, 0), "asks for %s for term %" PRIu64,
              type == REQUEST_VOTE ? "votes" : "pre-votes", term);
    for (int i = 0; i < server->peer_count; i++) {
        struct message request = {.type_of_message = type,
                                  .curr_term = term,
                                  .last_log_index = raft_log_last_index(&server->raft_log),
                                  .last_log_term = raft_log_last_term(&server->raft_log),
                                  .transfer = server->campaign.transfer,
                                  .has_all = healing_has_all(server),
                                  .has_whole_term = healing_has_whole_term(server),
                                  .data_id = quorum_data_id(server, i),
                                  .round = server->campaign.round};
        if (i != server->self && quorum_is_voter(server, i))
            server_send(server, server->peers[i].id, &request);
    }
}

/* "Increment currentTerm, vote for self." Both are on the disk before any other member hears of them. */
static void stand(struct server *server, const char *why)
{
    server->campaign.phase = STANDING;
    server_save_ballot(server, server->current_term + 1, server->settings.id, "%s", why);
}

static void count_pre_votes(struct server *server)
{
    if (!quorum_has(server, server->campaign.granted))
        return;
    char why[60];
    snprintf(why, sizeof why, "pre-vote won %d/%d", __builtin_popcountll(server->campaign.granted),
             quorum_voters(server));
    stand(server, why);
}

static void count_votes(struct server *server)
{
    if (quorum_has(server, server->campaign.granted))
        server_transition(server, LEADER, "votes %d/%d", __builtin_popcountll(server->campaign.granted),
                          quorum_voters(server));
}

static void ask_pre_votes(struct server *server)
{
    begin_round(server, PRE_VOTING);
    ask(server, REQUEST_PRE_VOTE, server->current_term + 1);
    count_pre_votes(server);
}

static void ask_votes(struct server *server)
{
    log_info(server->log, "Candidate! cause=\"%s\" last_log=%" PRIu64 "@%" PRIu64, server->saving.cause,
             raft_log_last_index(&server->raft_log), raft_log_last_term(&server->raft_log));
    begin_round(server, VOTING);
    server->election_deadline_us += server->campaign.patience_us;
    ask(server, REQUEST_VOTE, server->current_term);
    count_votes(server);
}

/* Takes the next step of the round, if it needs no letter. */
static void go_on(struct server *server)
{
    if (server->campaign.phase == ENTERING && server->campaign.transfer)
        stand(server, "told to take over");
    else if (server->campaign.phase == ENTERING)
        ask_pre_votes(server);
    else if (server->campaign.phase == STANDING && !server->waiting)
        ask_votes(server);
}

/* Returns whether too few members can still grant. A member that has no connection to us is not expected to answer. */
static bool is_lost(const struct server *server)
{
    peer_set hopes = server->campaign.granted;
    for (int i = 0; i < server->peer_count; i++)
        if (peers_is_alive(server, i) && quorum_counts(server, i) && (server->campaign.refused >> i & 1U) == 0)
            hopes |= 1ULL << i;
    return !quorum_has(server, hopes);
}

/* Notes who granted or refused. Votes are sets of members, so an answer that arrives twice counts once. A candidate
 * may learn only during its round that it is an outsider. It must not win then, because a voter repeats its vote for
 * the same member, and so could elect the listed folder, too. */
static void note_answer(struct server *server, const char *what)
{
    int position = server_find(server, server->message->server_id);
    peer_set voter = 1ULL << position;
    vote_log(server, is_logged(server) ? LOG_INFO : LOG_DEBUG, "Reading mail from", server->message->server_id, what,
             server->message);
    if (server->message->vote_granted && quorum_counts(server, position) && !membership_is_outsider(server))
        server->campaign.granted |= voter;
    else
        server->campaign.refused |= voter;
    if (!server->campaign.round_lost && is_lost(server)) {
        server->campaign.round_lost = true;
        timer_round_lost(server);
    }
}

/* Returns whether a refusal proves that the leader lives after all. The leader's own word does. Another member's word
 * counts only if it has cost us the pre-vote, because that member may hear of the leader's death a little later than we
 * did. */
static bool is_false_alarm(const struct server *server)
{
    enum refusal refusal = server->message->refusal;
    return refusal == REFUSAL_LEADING || (refusal == REFUSAL_LEADER_LIVES && server->campaign.round_lost);
}

/* Returns whether the refusing member may only be late in hearing of the leader's death, and would then stand in spite
 * of its lower priority, or not stand at all. We believe it the second time. */
static bool must_insist(const struct server *server)
{
    int position = server_find(server, server->message->server_id);
    return server->message->refusal == REFUSAL_LEADER_LIVES && server->campaign.rounds_failed == 0 &&
           (server->message->loading ||
            succession_priority(server, position) < succession_priority(server, server->self));
}

static void handle_pre_vote(struct server *server)
{
    const struct message *answer = server->message;
    if (server->campaign.phase != PRE_VOTING || answer->round != server->campaign.round)
        return; /* an answer to an earlier round */
    note_answer(server, "pre-vote");
    if (answer->vote_granted)
        count_pre_votes(server);
    else if (is_false_alarm(server) && must_insist(server))
        timer_insist(server);
    else if (is_false_alarm(server))
        timer_false_alarm(server);
    else if (answer->refusal == REFUSAL_PROMISED)
        timer_voter_promised(server, answer->refusal_detail);
}

/* Counts only votes of the process that sent the latest hello, because an earlier one may have had another folder. */
static void handle_vote(struct server *server)
{
    if (server->campaign.phase != VOTING || server->message->round != server->campaign.round ||
        !server_is_present(server))
        return;
    note_answer(server, "vote");
    if (server->message->vote_granted && quorum_counts(server, server_find(server, server->message->server_id)))
        downtime_note_vote(server);
    count_votes(server);
}

/* Answers another candidate of our term. We have voted for ourselves, unless we only ask for pre-votes so far. */
static void handle_request_vote(struct server *server)
{
    int64_t detail = 0;
    enum refusal refusal = vote_refusal(server, server->voted_for, &detail);
    if (refusal != REFUSAL_NONE) {
        vote_refuse(server, refusal, detail);
        return;
    }
    server_keep_mail(server);
    server_transition(server, FOLLOWER, "%d stands in our term, in which we do not", server->message->server_id);
}

/* Returns whether the present message may have left a leader before its connection closed. Then it does not prove that
 * the leader lives. */
static bool is_of_the_silent_leader(const struct server *server)
{
    return server->hint.leader_silent && server->message->server_id == server->leader_id &&
           server->letter->link.channel == CHANNEL_BULK;
}

/* ---- Mail ---- */

static void handle_message(struct server *server)
{
    switch (server->message->type_of_message) {
    case RESPONSE_PRE_VOTE:
        handle_pre_vote(server);
        break;
    case RESPONSE_VOTE:
        handle_vote(server);
        break;
    case REQUEST_VOTE:
        handle_request_vote(server);
        break;
    case REQUEST_APPEND_ENTRIES: /* "If AppendEntries RPC received from new leader: convert to follower" */
        if (is_of_the_silent_leader(server))
            break;
        server_keep_mail(server);
        server_transition(server, FOLLOWER, "%d leads our term", server->message->server_id);
        break;
    case TIMEOUT_NOW:
        if (server->message->server_id == server->leader_id && server->campaign.phase == PRE_VOTING) {
            server->campaign.transfer = true;
            server->campaign.phase = ENTERING;
        }
        break;
    case RESPONSE_APPEND_ENTRIES: /* late */
    case RESPONSE_INSTALL_SNAPSHOT:
    case REQUEST_INSTALL_SNAPSHOT:
    default: /* inbox_take() handles the other types */
        break;
    }
}

/* ---- Deadline ---- */

static void log_summary(struct server *server)
{
    if (server->now_us < server->campaign.summary_due_us)
        return;
    server->campaign.summary_due_us = server->now_us + SUMMARY_EVERY_US;
    char missing[MEMBERS_MAX * 12] = "";
    size_t used = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (quorum_is_voter(server, i) && ((server->campaign.granted | server->campaign.refused) >> i & 1U) == 0)
            used += (size_t)snprintf(missing + used, sizeof missing - used, "%s%d", used > 0 ? "," : "",
                                     server->peers[i].id);
    log_info(server->log, "Still no leader rounds=%d not_reached=%s", server->campaign.rounds_failed,
             used > 0 ? missing : "none");
}

/* Waits longer for the next votes if nobody has refused these, because saving a vote may take longer than an election
 * timeout. The voters would otherwise save one term after another, and never respond in time. */
static void note_slow_voters(struct server *server)
{
    struct campaign *campaign = &server->campaign;
    if (campaign->phase == VOTING && campaign->refused == 0 && !campaign->round_lost && server->hint.span_us == 0)
        campaign->patience_us = clock_earlier(2 * campaign->patience_us + server->settings.election_timeout_max_us,
                                              2 * server->settings.disk_stall_us);
}

/* "If election timeout elapses: start new election." If the leader's connection closed, a lost round ends earlier
 * (timer.h). */
static void start_over(struct server *server)
{
    const char *obstacle = membership_obstacle(server);
    if (obstacle != NULL) {
        server_transition(server, FOLLOWER, "%s", obstacle);
        timer_restart(server);
        return;
    }
    server->campaign.rounds_failed++;
    if (is_logged(server))
        log_info(server->log, "Pre-vote! cause=\"%s, %s granted %d/%d\" term_wanted=%" PRIu64,
                 server->campaign.round_lost && server->hint.span_us > 0 ? "round lost" : "election timeout",
                 server->campaign.phase == VOTING ? "votes" : "pre-votes",
                 __builtin_popcountll(server->campaign.granted), quorum_voters(server), server->current_term + 1);
    else
        log_summary(server);
    note_slow_voters(server);
    timer_round_failed(server);
    server->campaign.transfer = false;
    server->campaign.phase = ENTERING;
}

void campaign(struct server *server)
{
    begin(server);
    while (server->role == CANDIDATE && server->stop_phase != STOPPED) {
        go_on(server);
        if (server->role != CANDIDATE)
            break;
        switch (inbox_take(server, server->election_deadline_us)) {
        case MAIL_MESSAGE:
            handle_message(server);
            break;
        case MAIL_DEADLINE:
            start_over(server);
            break;
        case MAIL_CHANGED:
            break;
        }
    }
    end(server);
}
