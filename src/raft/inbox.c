#include "raft/inbox.h"

#include <assert.h>

#include "base/clock.h"
#include "raft/append.h"
#include "raft/housekeeping.h"
#include "raft/invariants.h"
#include "raft/members/changes.h"
#include "raft/repair/rescue.h"
#include "raft/replication.h"
#include "raft/report/reports.h"
#include "raft/requests/dispatch.h"
#include "raft/vote.h"

/* ---- Terms ---- */

/* The ballot is durable: the new term and vote take effect. */
static void adopt_ballot(struct server *server)
{
    const struct letter *letter = server->letter;
    assert(server->waiting && letter->number == server->saving.number);
    bool raised = server->saving.ballot.term > server->current_term;
    server->waiting = false;
    server->current_term = server->saving.ballot.term;
    server->voted_for = server->saving.ballot.voted_for;
    server->saving.sync_us = letter->took_us;
    if (raised) {
        server->leader_id = NO_ONE;
        server->proven_index = server->forwarding.committed_index = 0;
        server->answer_owed = false;
        vouch_end_term(server);
        barriers_end_term(server);
        log_set_state(server->log, server->current_term, ROLE_NAMES[server->role]);
        log_info(server->log, "Current Term: %" PRIu64 " cause=\"%s\"", server->current_term, server->saving.cause);
    }
    if (server->voted_for != NO_ONE && server->voted_for != server->settings.id)
        log_info(server->log, "Voted for %d in current term %" PRIu64, server->voted_for, server->current_term);
}

/* "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to follower." If the message
 * asks for a vote and gets it, term and vote go to the disk together. The message is handled again afterwards. */
static void adopt_term(struct server *server)
{
    const struct message *message = server->message;
    const char *type = message_type_name(message->type_of_message);
    int64_t detail = 0;
    bool votes = message->type_of_message == REQUEST_VOTE && vote_refusal(server, NO_ONE, &detail) == REFUSAL_NONE;
    if (server->role != FOLLOWER)
        server_transition(server, FOLLOWER, "higher term in %s of %d", type, message->server_id);
    server_keep_mail(server);
    server_save_ballot(server, message->curr_term, votes ? message->server_id : NO_ONE, "%s of %d", type,
                       message->server_id);
}

/* A candidate that would disrupt a living leader is refused, and its higher term is not adopted. */
static void take_higher_term(struct server *server)
{
    int64_t detail = 0;
    enum refusal refusal = REFUSAL_NONE;
    if (server->message->type_of_message == REQUEST_VOTE)
        refusal = vote_disruption(server, &detail);
    if (refusal != REFUSAL_NONE)
        vote_refuse(server, refusal, detail);
    else
        adopt_term(server);
}

/* "Reply false if term < currentTerm." Our answer names our term, so the sender of a stale request steps down. A stale
 * answer is dropped, because nobody waits for it. */
static void refuse_stale(struct server *server)
{
    const struct message *message = server->message;
    if (message->type_of_message == REQUEST_VOTE) {
        vote_refuse(server, REFUSAL_STALE_TERM, 0);
    } else if (message->type_of_message == REQUEST_APPEND_ENTRIES) {
        append_refuse(server);
    } else if (message->type_of_message == FORWARD) {
        dispatch_refuse(server);
    } else {
        log_debug(server->log, "Dropped stale %s of %d curr_term=%" PRIu64, message_type_name(message->type_of_message),
                  message->server_id, message->curr_term);
    }
}

/* Returns whether the message refuses our present candidacy from a lower term. A voter that hears a leader does not
 * adopt our term, and a pre-vote belongs to no term. So this answer is not stale, although its term is lower. */
static bool is_refusal_from_below(const struct server *server)
{
    const struct message *message = server->message;
    return server->role == CANDIDATE && !message->vote_granted && message->round == server->campaign.round &&
           (message->type_of_message == RESPONSE_PRE_VOTE || message->type_of_message == RESPONSE_VOTE) &&
           message->curr_term < server->current_term;
}

static enum mail sort_by_term(struct server *server)
{
    const struct message *message = server->message;
    bool granted_pre_vote = message->type_of_message == RESPONSE_PRE_VOTE && message->vote_granted;
    if (granted_pre_vote) /* names the term that we asked about, which nobody has yet */
        return message->curr_term == server->current_term + 1 ? MAIL_MESSAGE : MAIL_CHANGED;
    if (message->curr_term == server->current_term || is_refusal_from_below(server))
        return MAIL_MESSAGE;
    if (message->curr_term < server->current_term)
        refuse_stale(server);
    else
        take_higher_term(server);
    return MAIL_CHANGED;
}

/* ---- Messages of other members ---- */

/* In which terms a type of message is handled. */
enum term_rule {
    IN_OUR_TERM,    /* Figure 2: a lower term is refused, and a higher one is adopted first */
    UP_TO_OUR_TERM, /* a lower term is accepted, and a higher one is adopted first */
    IN_ANY_TERM,    /* its term is neither compared nor adopted */
    WITHOUT_TERM    /* as IN_ANY_TERM, and it does not count as hearing from its sender (evidence.h) */
};

static void take_forwarded(struct server *server)
{
    forward_answered(server);
    tags_fence(server);
}

/* The types that no role sees. A type without a row goes to the role, in our term only. */
static const struct handler {
    void (*take)(struct server *server);
    enum term_rule rule;
} HANDLERS[MESSAGE_TYPE_LAST + 1] = {
    [REQUEST_PRE_VOTE] = {vote_answer_pre_vote, IN_ANY_TERM}, /* names a term that no member has yet */
    [FORWARD] = {dispatch_take, IN_OUR_TERM},
    [FORWARDED] = {take_forwarded, UP_TO_OUR_TERM},  /* a deposed leader still knows what became of its requests */
    [NOT_A_MEMBER] = {membership_told, IN_ANY_TERM}, /* is about a committed entry */
    [REQUEST_DIARY] = {reports_pass_on, IN_ANY_TERM},
    [RESPONSE_DIARY] = {reports_pass_on, IN_ANY_TERM},
    [REQUEST_CLIENT_COMMAND] = {reports_pass_on, IN_ANY_TERM},
    [REQUEST_ENTRIES] = {rescue_take, UP_TO_OUR_TERM}, /* an entry is the same in every term */
    [RESPONSE_ENTRIES] = {rescue_take, UP_TO_OUR_TERM},
    [LINK_PROBE] = {links_take, WITHOUT_TERM}, /* says nothing about terms and leaders */
    [REQUEST_CREDENTIAL_CHECK] = {credential_check_answer, WITHOUT_TERM},
    [RESPONSE_CREDENTIAL_CHECK] = {credential_check_take, WITHOUT_TERM},
    [REQUEST_DISK_CHECK] = {disk_check_take_request, IN_ANY_TERM}, /* a voter may not have heard of that leader */
    [RESPONSE_DISK_CHECK] = {disk_check_take_response, IN_ANY_TERM},
    [REQUEST_STOP] = {settling_take_request, WITHOUT_TERM},
    [RESPONSE_STOP] = {settling_take_response, WITHOUT_TERM},
    [REQUEST_LOG_END] = {doubt_take_request, IN_ANY_TERM},
    [RESPONSE_LOG_END] = {doubt_take_response, IN_ANY_TERM},
};

/* Returns whether a rule lets the present message pass without sort_by_term(). */
static bool is_exempt(const struct server *server, enum term_rule rule)
{
    if (rule == UP_TO_OUR_TERM)
        return server->message->curr_term <= server->current_term;
    return rule != IN_OUR_TERM;
}

/* Returns whether a correct member of our cluster can have sent a message. Otherwise logs a warning. */
static bool is_acceptable(struct server *server, const struct message *message)
{
    int sender = server_find(server, message->server_id);
    if (sender < 0 || sender == server->self || !membership_is_same_cluster(server, sender)) {
        if (server_may_warn(server, &server->warnings.stranger_us))
            log_warn(server->log, "Dropped mail of %d, which is no other member", message->server_id);
        return false;
    }
    if (message->curr_term > server->current_term && message->curr_term - server->current_term > TERM_LEAP_MAX) {
        if (server_may_warn(server, &server->warnings.leap_us))
            log_warn(server->log, "Dropped %s of %d: its term %" PRIu64 " is out of reach",
                     message_type_name(message->type_of_message), message->server_id, message->curr_term);
        return false;
    }
    return true;
}

static enum mail open_message(struct server *server)
{
    const struct message *message = &server->letter->message;
    if (!server->letter->kept && log_enabled(server->log, LOG_DEBUG)) {
        char text[MESSAGE_TEXT_MAX];
        log_debug(server->log, "RECEIVE: from=%d %s", server->letter->link.peer,
                  message_describe(message, text, sizeof text));
    }
    if (!is_acceptable(server, message))
        return MAIL_CHANGED;
    server->message = message;
    const struct handler *handler = &HANDLERS[message->type_of_message];
    if (server->is_contradicted && handler->rule != WITHOUT_TERM && handler->take != reports_pass_on)
        return MAIL_CHANGED; /* such a node only reports how it is */
    if ((message->type_of_message == REQUEST_PRE_VOTE || message->type_of_message == REQUEST_VOTE) &&
        namesakes_forbid_voting(server))
        return MAIL_CHANGED;
    if (handler->rule != WITHOUT_TERM)
        evidence_message(server);
    if (handler->take == NULL)
        return sort_by_term(server);
    if (is_exempt(server, handler->rule) || sort_by_term(server) == MAIL_MESSAGE)
        handler->take(server);
    return MAIL_CHANGED;
}

/* ---- Letters of this node's other threads ---- */

/* Takes a request of a client of this node. It goes into our log if we lead, and otherwise on to the leader. */
static void take_request(struct server *server)
{
    const struct letter *letter = server->letter;
    enum request_kind kind = letter->kind == LETTER_PROPOSE    ? REQUEST_COMMAND
                             : letter->kind == LETTER_REPLICAS ? REQUEST_REPLICAS
                             : letter->kind == LETTER_ADMIN    ? REQUEST_ADMIN
                             : letter->behind                  ? REQUEST_QUERY_BEHIND
                                                               : REQUEST_QUERY;
    if (backpressure_hold(server))
        return;
    if (kind == REQUEST_COMMAND && interruptions_check_command(server))
        housekeeping_look_at_route(server);
    if (letter->is_local)
        barriers_take_query(server);
    else if (route_leads_on(server))
        forward_ask(server, kind);
    else if (!route_leads_here(server))
        route_refuse(server, &letter->proposer);
    else if (kind == REQUEST_COMMAND)
        proposals_take(server);
    else if (kind == REQUEST_REPLICAS)
        replicas_ask(server, letter->index, letter->request.bytes, letter->request.size, &letter->proposer);
    else if (kind == REQUEST_ADMIN)
        changes_take(server, letter->request.bytes, letter->request.size, &letter->proposer);
    else
        reads_take(server);
}

static bool is_full(const struct server *server)
{
    return raft_log_unsaved_bytes(&server->raft_log) >= REPLICATION_GATHER_BYTES || forward_is_full(server);
}

/* Takes the present command or query, and a few more of its kind. They share one pass through the checks of
 * inbox_take(). */
static void take_requests(struct server *server)
{
    enum letter_kind kind = server->letter->kind;
    do {
        take_request(server);
        inbox_drop(server);
    } while (!is_full(server) && (server->letter = pile_take_another(server->pile, LANE_CLIENTS, kind)) != NULL);
    barriers_flush(server);
}

static void note_saved(struct server *server)
{
    const struct letter *letter = server->letter;
    server->frame_sync_us = letter->took_us;
    proposals_time_disk(server);
    raft_log_saved(&server->raft_log, letter->number, &letter->place);
    compaction_logged(server);
    int64_t waited_us = server->now_us - clock_earlier(server->unsaved_since_us, server->now_us);
    disk_stall_note_sync(server, waited_us);
    disk_check_note_sync(server, waited_us);
    server->unsaved_since_us = raft_log_is_saved(&server->raft_log, letter) ? CLOCK_NEVER : server->now_us;
    if (server->role != LEADER) {
        append_saved(server);
        rescue_saved(server);
        return;
    }
    replication_count(server);
    vouch_send(server);
    if (server->handover.successor_id != 0)
        succession_answered(server);
}

static enum mail open_letter(struct server *server)
{
    switch (server->letter->kind) {
    case LETTER_MESSAGE:
        return open_message(server);
    case LETTER_PROPOSE:
    case LETTER_READ:
        take_requests(server);
        break;
    case LETTER_REPLICAS:
    case LETTER_ADMIN:
        take_request(server);
        break;
    case LETTER_BARRIER:
        barriers_take(server);
        break;
    case LETTER_CONNECTED:
    case LETTER_DISCONNECTED:
    case LETTER_REACHED:
    case LETTER_LOST:
        peers_note(server);
        break;
    case LETTER_BALLOT_SAVED:
        adopt_ballot(server);
        break;
    case LETTER_ENTRIES_SAVED:
        note_saved(server);
        break;
    case LETTER_ENTRIES_READ:
        healing_read(server);
        rescue_read(server);
        replication_read(server);
        commit_read(server);
        break;
    case LETTER_TIME_WANTED:
        reads_await_time(server, server->letter->awaited_us);
        break;
    case LETTER_APPLIED:
        commit_applied(server);
        break;
    case LETTER_FAILED: /* we must not promise what may be lost */
        server_fail(server, server->letter->error);
        break;
    case LETTER_STOP:
        departure_stop(server);
        break;
    case LETTER_DRAINING:
        departure_draining(server);
        break;
    case LETTER_SETTLED:
        settling_ended(server);
        break;
    case LETTER_DRAINED:
        departure_drained(server);
        break;
    default:
        housekeeping_open_letter(server);
        break;
    }
    return MAIL_CHANGED;
}

/* ---- Waiting ---- */

/* While a ballot is on its way to the disk, only storage and stop requests are heard (see server.h). */
static enum lane lanes_open(const struct server *server)
{
    if (server->waiting)
        return LANE_CONTROL;
    return backpressure_stops_clients(server) ? LANE_INNER : LANE_CLIENTS;
}

void inbox_flush(struct server *server)
{
    server_save_entries(server);
    if (server->waiting)
        return;
    if (server->role == LEADER) {
        trials_begin(server);
        replication_send(server);
        heartbeat_confirm_reads(server);
    }
    forward_flush(server);
    dispatch_flush(server);
}

static bool has_gathered(const struct server *server)
{
    return raft_log_unsaved_bytes(&server->raft_log) > 0 || reads_want_round(server) || forward_has_gathered(server) ||
           dispatch_has_gathered(server) || trials_are_due(server);
}

#define FAST_SYNC_US 500

/* Returns whether a letter is likely soon: some entries are not applied yet, and the last sync was fast. */
static bool expects_letter(const struct server *server)
{
    return server->applied_index < raft_log_last_index(&server->raft_log) && server->frame_sync_us < FAST_SYNC_US;
}

/* Takes the next letter. What has gathered leaves only before we wait, or when there is enough of it. So what many
 * clients ask at once becomes one write and one message. */
static struct letter *take_letter(struct server *server, int64_t deadline_us, int64_t wake_us)
{
    enum lane upto = lanes_open(server);
    bool gathered = has_gathered(server);
    if (gathered && !is_full(server) && server->now_us < deadline_us) {
        struct letter *letter = pile_try(server->pile, upto, &server->now_us);
        if (letter != NULL)
            return letter;
    }
    if (gathered)
        inbox_flush(server);
    pile_expect(server->pile, expects_letter(server));
    shortcut_permit(server->settings.shortcut, reads_permit(server));
    struct letter *letter = pile_take_or_wake(server->pile, upto, deadline_us, wake_us, &server->now_us);
    shortcut_permit(server->settings.shortcut, (struct read_permit){0});
    return letter;
}

/* Returns the deadline for the next take. A leader that stops keeps its own deadlines until a successor has its whole
 * log. While a ballot is on its way to the disk, the role's deadline does not count, because the server could do
 * nothing then. */
static int64_t wait_until(const struct server *server, int64_t deadline_us)
{
    bool leads_on = server->role == LEADER && server->stop_phase != HANDED_OVER;
    if (server->stop_phase == FINISHING && server->now_us < server->finish_us)
        return server->finish_us;
    if (server->stop_phase != RUNNING)
        return leads_on && deadline_us < server->stop_deadline_us ? deadline_us : server->stop_deadline_us;
    return server->waiting ? server->saving.due_us : deadline_us;
}

/* A node that stops first answers what it can still answer, because clients may repeat a request without an answer. */
static bool has_finished(const struct server *server)
{
    if (server->stop_phase != FINISHING || server->role == CANDIDATE)
        return server->stop_phase == FINISHING;
    bool answered = server->forwarding.bytes == 0 && server->proposals.pending_count == 0 && server->trials.term == 0 &&
                    server->applied_index >= server->handing.awaited_index;
    return answered && server->now_us >= server->finish_us;
}

static enum mail meet_deadline(struct server *server)
{
    if (server->stop_phase == RUNNING && server->waiting) { /* the disk hangs */
        server->saving.due_us = CLOCK_NEVER;
        housekeeping_look_at_route(server);
        return MAIL_CHANGED;
    }
    if (server->stop_phase == RUNNING)
        return MAIL_DEADLINE;
    if (server->now_us < server->stop_deadline_us) /* a follower that is about to stop does not stand */
        return server->stop_phase == FINISHING && server->role != LEADER ? MAIL_CHANGED : MAIL_DEADLINE;
    log_info(server->log, "Stopping cause=\"%s in time\"",
             server->stop_phase == FINISHING ? "not all that was asked for was answered" : "heard no successor");
    server->stop_phase = STOPPED;
    return MAIL_CHANGED;
}

void inbox_drop(struct server *server)
{
    letter_free(server->letter);
    server->letter = NULL;
    server->message = NULL;
}

enum mail inbox_take(struct server *server, int64_t deadline_us)
{
    inbox_drop(server);
    server_check(server);
    enum role role = server->role;
    raft_id successor_id = server->handover.successor_id;
    int64_t drain_us = departure_go_on(server);
    if (server->role != role || server->handover.successor_id != successor_id) /* the role's deadline is out of date */
        return MAIL_CHANGED;
    if (server->stop_phase == STOPPED)
        return MAIL_CHANGED;
    int64_t wake_us = clock_earlier(drain_us, housekeeping_before_wait(server));
    if (has_finished(server)) {
        inbox_flush(server);
        server->stop_phase = STOPPED;
        return MAIL_CHANGED;
    }
    int64_t until_us = wait_until(server, deadline_us);
    server->letter = take_letter(server, until_us, wake_us);
    housekeeping_after_wait(server);
    if (server->letter != NULL)
        return open_letter(server);
    bool only_woke = wake_us <= server->now_us && server->now_us < until_us;
    return only_woke ? MAIL_CHANGED : meet_deadline(server);
}
