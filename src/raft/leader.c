/* leader.c - a leader sends heartbeats and entries, and steps down when no majority answers (Figure 2, "Rules for
 * Servers", Leaders; the check of the quorum: dissertation, section 6.2). */
#include "base/clock.h"
#include "raft/append.h"
#include "raft/entries.h"
#include "raft/inbox.h"
#include "raft/members/joining.h"
#include "raft/replication.h"
#include "raft/roles.h"
#include "raft/vote.h"

#define WALL_MOVED_US 50000   /* how far the wall clock may move before a TIME entry tells the others */
#define TIME_LEAST_US 10000   /* between two TIME entries for which no query waits, or if room is short */
#define TIME_MOST_US  1000000 /* between two entries while keys wait to expire: a restart loses no more time */

/* ---- Begin and end ---- */

static void begin(struct server *server)
{
    server->leader_id = server->settings.id;
    server->hint.leader_silent = false;
    server->hint.span_us = 0;
    server->disk_stall = (struct disk_stall){0};
    lease_drop(server);
    heartbeat_begin(server);
    growth_begin(server);
    downtime_choose(server);
    replication_begin(server);
}

/* Queries are refused, because they have done nothing. Proposals keep waiting: the next leader's log decides them.
 * Impatient proposers are usually released at the next candidacy, but a node whose disk hangs starts none. */
static void end(struct server *server)
{
    if (server_disk_hangs(server) && server->commit_index < raft_log_last_index(&server->raft_log))
        proposals_release_impatient(server);
    reads_abandon(server);
    applier_end_queries(server->applier);
    replicas_end(server);
    healing_led(server);
    server->handover.successor_id = 0;
    server->led_us = heartbeat_quorum_us(server);
    server->leader_id = NO_ONE;
    timer_restart(server);
}

/* ---- Mail ---- */

/* Election safety (section 5.2) says that no other node can lead our term. */
static void refuse_second_leader(struct server *server)
{
    if (server_may_warn(server, &server->warnings.nonsense_us))
        log_error(server->log, "Two leaders in term %" PRIu64 ": we and %d; REQUEST_APPEND_ENTRIES refused",
                  server->current_term, server->message->server_id);
    append_refuse(server);
}

static void handle_answer(struct server *server)
{
    if (replication_is_of_the_past(server))
        return;
    heartbeat_answered(server);
    lease_answered(server);
    room_answered(server);
    growth_answered(server);
    digest_reported(server);
    replication_answered(server);
    replicas_check(server);
    overflow_answered(server);
    install_heal(server);
    joining_answered(server);
    departure_answered(server);
    succession_answered(server);
}

static void handle_snapshot_answer(struct server *server)
{
    if (replication_is_of_the_past(server))
        return;
    int position = server_find(server, server->message->server_id);
    if (install_answered(server, position))
        replication_installed(server, position, server->message->match_index);
}

static void handle_message(struct server *server)
{
    switch (server->message->type_of_message) {
    case RESPONSE_APPEND_ENTRIES:
        handle_answer(server);
        break;
    case RESPONSE_INSTALL_SNAPSHOT:
        handle_snapshot_answer(server);
        break;
    case REQUEST_VOTE: /* another candidate of our term: our refusal ends its candidacy at once */
        vote_answer(server);
        break;
    case REQUEST_APPEND_ENTRIES:
        refuse_second_leader(server);
        break;
    case RESPONSE_PRE_VOTE: /* late */
    case RESPONSE_VOTE:
    case TIMEOUT_NOW:
    case REQUEST_INSTALL_SNAPSHOT:
    default: /* inbox_take() handles the other types */
        break;
    }
}

/* ---- Deadlines ---- */

/* Steps down if no majority has answered for the maximum election timeout, because others may have elected a leader. */
static bool check_quorum(struct server *server)
{
    int64_t heard_us = heartbeat_quorum_us(server);
    int64_t silent_us = server->now_us - heard_us;
    if (silent_us < server->settings.election_timeout_max_us)
        return true;
    if (heard_us == QUORUM_NONE)
        server_transition(server, FOLLOWER, "fewer members than a majority have the folder that the cluster knows");
    else
        server_transition(server, FOLLOWER, "no majority answered for %.1f ms", (double)silent_us / 1000);
    return false;
}

/* Steps down if the state machine hangs in one call, because the others' may not. */
static bool check_machine(struct server *server)
{
    if (!server_machine_hangs(server))
        return true;
    server_transition(server, FOLLOWER, "the state machine has not answered for %" PRId64 " ms",
                      (server->now_us - server->machine.alive_us) / 1000);
    proposals_release_impatient(server);
    return false;
}

/* Returns when the state machine needs an entry that tells the time, for example because a key expires. While other
 * entries are on their way, it needs none, unless a query waits for a later one. An entry takes a block of the room
 * that elections need, so no query gets its entry early while that room is short. */
static int64_t machine_due_us(const struct server *server)
{
    int64_t last_us = server->time.entry_time_us;
    bool is_awaited = server->reads.awaited_us > last_us;
    int64_t due_us = is_awaited ? server->reads.awaited_us : server->machine.deadline_us;
    if (due_us == MAILRAFT_NO_DEADLINE || server->stop_phase != RUNNING || server->trials.exclusive ||
        (!is_awaited && server->applied_index < raft_log_last_index(&server->raft_log)))
        return CLOCK_NEVER;
    if (due_us < last_us + TIME_LEAST_US && (!is_awaited || server->room.clients != MAILRAFT_ROOM_ENOUGH))
        due_us = last_us + TIME_LEAST_US;
    due_us = clock_earlier(due_us, last_us + TIME_MOST_US);
    return server->now_us + (due_us - cluster_time_now(&server->time, server->now_us));
}

/* Appends a TIME entry if the state machine waits for the time, or if the wall clock has moved. */
static void append_time(struct server *server)
{
    if (server->stop_phase != RUNNING || server->trials.exclusive || !membership_is_born(server))
        return;
    int64_t moved_us = clock_wall_us() - cluster_time_now(&server->time, server->now_us) - server->time.wall_offset_us;
    if (machine_due_us(server) <= server->now_us || moved_us >= WALL_MOVED_US || moved_us <= -WALL_MOVED_US)
        entries_append_time(server, ENTRY_TIME);
}

static int64_t next_deadline_us(const struct server *server)
{
    int64_t due_us = heartbeat_quorum_us(server) + server->settings.election_timeout_max_us;
    due_us = clock_earlier(due_us, disk_stall_next_us(server));
    due_us = clock_earlier(due_us, replication_next_us(server));
    due_us = clock_earlier(due_us, trials_next_us(server));
    due_us = clock_earlier(due_us, reads_next_us(server));
    due_us = clock_earlier(due_us, replicas_next_us(server));
    return clock_earlier(clock_earlier(due_us, machine_due_us(server)), heartbeat_next_us(server));
}

/* Runs only when a deadline has passed and no earlier letter is left, because such a letter may hold the answer that
 * seems to be missing. */
static void meet_deadlines(struct server *server)
{
    if (!check_quorum(server) || !disk_stall_check(server) || !check_machine(server) || !succession_check(server))
        return;
    append_time(server);
    replicas_check(server);
    replication_send(server);
    if (server->now_us >= heartbeat_next_us(server)) {
        room_decide(server);
        growth_decide(server);
        lag_measure(server);
        downtime_watch_clock(server);
        succession_prefer(server);
        heartbeat_send(server);
    }
}

void lead(struct server *server)
{
    begin(server);
    while (server->role == LEADER && server->stop_phase != STOPPED) {
        switch (inbox_take(server, next_deadline_us(server))) {
        case MAIL_MESSAGE:
            handle_message(server);
            break;
        case MAIL_DEADLINE:
            meet_deadlines(server);
            break;
        case MAIL_CHANGED:
            break;
        }
    }
    evidence_resign(server, false);
    end(server);
}
