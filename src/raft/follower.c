/* follower.c - a follower answers requests, and stands for election when it hears from no leader (Figure 2, "Rules for
 * Servers", Followers). */
#include "raft/append.h"
#include "raft/inbox.h"
#include "raft/repair/rescue.h"
#include "raft/repair/rollback.h"
#include "raft/roles.h"
#include "raft/vote.h"

/* ---- Mail ---- */

/* Election safety (section 5.2) says that a term has one leader. A second one is a bug or a copied data folder. */
static bool is_second_leader(struct server *server)
{
    const struct message *request = server->message;
    if (server->leader_id == NO_ONE || server->leader_id == request->server_id)
        return false;
    if (server_may_warn(server, &server->warnings.nonsense_us))
        log_error(server->log, "Two leaders in term %" PRIu64 ": %d and %d; REQUEST_APPEND_ENTRIES of %d refused",
                  server->current_term, server->leader_id, request->server_id, request->server_id);
    return true;
}

/* Entries over the bulk channel may have left before the leader died. So once its connection has closed, only a
 * heartbeat proves that it lives. */
static void hear_leader(struct server *server)
{
    if (server->leader_id == NO_ONE) {
        server->leader_id = server->message->server_id;
        log_info(server->log, "Following leader %d", server->leader_id);
    }
    bool is_heartbeat = server->letter->link.channel == CHANNEL_URGENT;
    late_forwards_hear_leader(server);
    if (is_heartbeat) {
        lease_promise(server);
        digest_heard(server);
        healing_heard(server);
        room_heard(server);
        overflow_heard(server);
        backpressure_heard(server);
        server->hint.round_trip_us = server->message->round_trip_max_us;
    }
    if (is_heartbeat || !server->hint.leader_silent)
        timer_leader_spoke(server);
}

static void answer_append(struct server *server)
{
    if (is_second_leader(server)) {
        append_refuse(server);
        return;
    }
    hear_leader(server);
    catchup_heard(server);
    overflow_go_on(server);
    append_take(server);
    lag_heard(server);
    if (server->commit_index >= server->message->commit_index)
        membership_tell_others(server);
    if (server->stop_phase != RUNNING) /* we led and handed over, and this is our successor */
        server_finish(server, server->settings.heartbeat_us);
}

/* Returns succession_may_stand(), and logs the obstacle. */
static bool may_stand(struct server *server, bool is_told)
{
    if (succession_may_stand(server, is_told))
        return true;
    const char *obstacle = succession_obstacle(server, is_told);
    if (server_disk_hangs(server))
        log_info(server->log, "Not standing cause=\"the disk has not answered for %" PRId64 " ms\"",
                 (server->now_us - server->unsaved_since_us) / 1000);
    else if (server_machine_hangs(server))
        log_info(server->log, "Not standing cause=\"the state machine has not answered for %" PRId64 " ms\"",
                 (server->now_us - server->machine.alive_us) / 1000);
    else if (server_loads(server) || (server->overflow.is_partial && quorum_is_voter(server, server->self)))
        log_info(server->log, "Not standing cause=\"the state machine loads a snapshot\"");
    else if (server->healing.doubt.bound.index == DEBT_UNBOUNDED && server->healing.standing.debt.index == 0)
        log_info(server->log, "Not standing cause=\"end_mark was missing, so we wait for a leader or for all voters\"");
    else if (healing_has_debt(server))
        log_info(server->log, "Not standing cause=\"our log lacks entries that it had\"");
    else if (obstacle != NULL)
        log_info(server->log, "Not standing cause=\"%s\"", obstacle);
    return false;
}

/* Only the leader can give leadership away. */
static void take_over(struct server *server)
{
    if (server->message->server_id != server->leader_id || !may_stand(server, true))
        return;
    server->campaign.transfer = true;
    if (server->message->is_chosen)
        server->succession.chosen_term = server->current_term + 1;
    server_transition(server, CANDIDATE, "leader %d hands over", server->leader_id);
}

static void handle_message(struct server *server)
{
    switch (server->message->type_of_message) {
    case REQUEST_VOTE:
        if (vote_answer(server))
            timer_restart(server); /* only a granted vote delays our own candidacy */
        break;
    case REQUEST_APPEND_ENTRIES:
        if (!membership_is_replaced(server) && rollback_check(server))
            answer_append(server);
        break;
    case REQUEST_INSTALL_SNAPSHOT: /* a REQUEST_APPEND_ENTRIES has said who leads */
        if (server->message->server_id == server->leader_id && !membership_is_replaced(server) &&
            rollback_check(server))
            install_take(server);
        break;
    case TIMEOUT_NOW:
        take_over(server);
        break;
    case RESPONSE_PRE_VOTE: /* late answers to what we asked in another role */
    case RESPONSE_VOTE:
    case RESPONSE_APPEND_ENTRIES:
    case RESPONSE_INSTALL_SNAPSHOT:
    default: /* inbox_take() handles the other types */
        break;
    }
}

/* ---- Deadline ---- */

/* Puts our candidacy off until our promise has ended. Returns false if it has ended already. */
static bool await_promise(struct server *server)
{
    int64_t left_us = lease_promise_left_us(server);
    if (left_us == 0)
        return false;
    diary_add(&server->diary, server_note(server, NOTE_STEP, 0, 0), "waits %.1f ms for the lease to end",
              (double)left_us / 1000);
    timer_await_promise(server, left_us);
    return true;
}

/* "If election timeout elapses without receiving AppendEntries RPC from current leader or granting vote to candidate:
 * convert to candidate." */
static void become_candidate(struct server *server)
{
    if (server->is_contradicted) {
        timer_restart(server);
        return;
    }
    if (await_promise(server) || timer_give_way(server))
        return;
    if (!may_stand(server, false)) {
        server->hint.leader_silent = true; /* clients must not wait for this leader */
        proposals_release_impatient(server);
        rescue_ask(server);
        doubt_ask(server);
        if (server->membership.excluded) /* no log will tell us their outcome */
            proposals_abandon(server);
        timer_restart(server);
        server->hint.awaits_replay = succession_awaits_replay(server);
        return;
    }
    double heard_ms = (double)(server->now_us - server->heard_us) / 1000;
    if (server->leader_id != NO_ONE && server->hint.leader_silent)
        server_transition(server, CANDIDATE, "leader %d closed its connection", server->leader_id);
    else if (server->leader_id != NO_ONE)
        server_transition(server, CANDIDATE, "election timeout, leader %d heard %.1f ms ago", server->leader_id,
                          heard_ms);
    else
        server_transition(server, CANDIDATE, "election timeout, no leader heard in this term");
}

/* A follower begins with the deadline that is set. A candidate that steps down keeps its own, because stepping down is
 * no reason to wait longer. */
void follow(struct server *server)
{
    timer_tell(server);
    while (server->role == FOLLOWER && server->stop_phase != STOPPED) {
        switch (inbox_take(server, server->election_deadline_us)) {
        case MAIL_MESSAGE:
            handle_message(server);
            break;
        case MAIL_DEADLINE:
            become_candidate(server);
            break;
        case MAIL_CHANGED:
            timer_watch_replay(server);
            break;
        }
    }
}
