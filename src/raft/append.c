#include "raft/append.h"

#include <sys/param.h>

#include "raft/entries.h"

/* ---- Answers ---- */

static raft_index acknowledgeable(const struct server *server)
{
    raft_index durable = server->raft_log.durable_index;
    return durable < server->proven_index ? durable : server->proven_index;
}

static void fill_response(const struct server *server, struct message *answer, const struct link *link)
{
    answer->type_of_message = RESPONSE_APPEND_ENTRIES;
    answer->commit_index = server->commit_index;
    answer->peak_first = overflow_wanted_peak(server);
    answer->request_incarnation = link->incarnation;
    answer->request_connection = link->connection;
    answer->request_channel = (uint32_t)link->channel;
}

void append_refuse(struct server *server)
{
    struct message answer = {.curr_term = server->current_term};
    fill_response(server, &answer, &server->letter->link);
    server_answer(server, &answer);
}

/* Section 5.3: "the follower can include the term of the conflicting entry and the first index it stores for that
 * term". */
static void reject(struct server *server)
{
    const struct raft_log *log = &server->raft_log;
    raft_index prev_index = server->message->prev_index;
    struct message answer = {.curr_term = server->current_term,
                             .match_index = acknowledgeable(server),
                             .is_damaged = healing_is_due(server),
                             .needs_drain = departure_needs_drain(server),
                             .rejected_index = prev_index,
                             .conflict_term = raft_log_term_at(log, prev_index),
                             .conflict_index = raft_log_last_index(log) + 1};
    if (answer.conflict_term > 0)
        answer.conflict_index = terms_first_of(&log->terms, prev_index);
    fill_response(server, &answer, &server->letter->link);
    server_answer(server, &answer);
}

static void acknowledge(struct server *server, raft_id to, const struct link *link, uint64_t round)
{
    growth_observe(server);
    struct growth_limit growth = growth_report(server);
    struct message answer = {.curr_term = server->current_term,
                             .entries_appended = true,
                             .match_index = acknowledgeable(server),
                             .room = server->room.own,
                             .growth_bytes = growth.bytes,
                             .is_memory_critical = growth.is_critical,
                             .loading = server_loads(server) || server->overflow.phase != OVERFLOW_NONE,
                             .is_memory_full = server->overflow.phase == OVERFLOW_FULL,
                             .is_damaged = healing_is_due(server),
                             .needs_drain = departure_needs_drain(server),
                             .wants_snapshot = server_wants_snapshot(server),
                             .round = round,
                             .digest = digest_newest(server)};
    fill_response(server, &answer, link);
    server_send(server, to, &answer);
    if (answer.match_index >= server->proven_index)
        server->answer_owed = false;
}

static void commit_vouched(struct server *server)
{
    commit_advance(server, MIN(server->vouched_index, acknowledgeable(server)));
}

void append_saved(struct server *server)
{
    if (server->role != FOLLOWER || server->leader_id == NO_ONE || server->waiting)
        return;
    if (server->answer_owed)
        acknowledge(server, server->leader_id, &server->append_link, 0);
    commit_vouched(server);
}

/* ---- Entries ---- */

/* Returns whether a new entry contradicts one that must stay: a committed one, or one that this leader has proven to
 * be in its own log. A leader only appends to its log, so either is a bug or a damaged peer. */
static bool contradicts(struct server *server, raft_index index)
{
    bool committed = index <= server->commit_index;
    if (!committed && index > server->proven_index)
        return false;
    if (server_may_warn(server, &server->warnings.nonsense_us))
        log_error(server->log,
                  "Refused REQUEST_APPEND_ENTRIES of %d: it contradicts the %s entry %" PRIu64 " of term %" PRIu64,
                  server->message->server_id, committed ? "committed" : "proven", index,
                  raft_log_term_at(&server->raft_log, index));
    return true;
}

static bool is_valid(const struct entry *entry)
{
    struct configuration configuration;
    struct mailraft_error err;
    return entry->kind != ENTRY_CONFIG || configuration_decode(entry, &configuration, &err);
}

bool append_are_valid(struct server *server, const struct batch *entries)
{
    const struct message *request = server->message;
    raft_index expected = request->prev_index;
    raft_term term = request->prev_term;
    for (size_t i = 0; i < entries->count; i++) {
        const struct entry *entry = entries->list[i];
        if (entry->index != ++expected || entry->term < term || entry->term > request->curr_term || !is_valid(entry)) {
            if (server_may_warn(server, &server->warnings.nonsense_us))
                log_error(server->log, "Refused %s of %d: its entry %" PRIu64 " is not valid",
                          message_type_name(request->type_of_message), request->server_id, entry->index);
            return false;
        }
        term = entry->term;
    }
    return true;
}

/* "If an existing entry conflicts with a new one (same index but different terms), delete the existing entry and all
 * that follow it; append any new entries not already in the log." */
static bool add_missing(struct server *server, const struct batch *entries)
{
    for (size_t i = 0; entries != NULL && i < entries->count; i++) {
        struct entry *entry = entries->list[i];
        if (entry->index <= raft_log_base_index(&server->raft_log) ||
            raft_log_term_at(&server->raft_log, entry->index) == entry->term)
            continue;
        if (contradicts(server, entry->index))
            return false;
        entries_put(server, entry_hold(entry));
    }
    return true;
}

/* "Reply false if log doesn't contain an entry at prevLogIndex whose term matches prevLogTerm." What a snapshot holds
 * is committed, so the leader has the same. */
static bool has_previous(const struct server *server)
{
    const struct message *request = server->message;
    return request->prev_index <= raft_log_base_index(&server->raft_log) ||
           (request->prev_index <= raft_log_last_index(&server->raft_log) &&
            raft_log_term_at(&server->raft_log, request->prev_index) == request->prev_term);
}

void append_take(struct server *server)
{
    const struct message *request = server->message;
    const struct batch *entries = server->letter->entries;
    if (entries != NULL && server->overflow.phase == OVERFLOW_FULL)
        return;
    if (!has_previous(server)) {
        reject(server);
        return;
    }
    if (entries != NULL && (!append_are_valid(server, entries) || !add_missing(server, entries)))
        return;
    raft_index proven = request->prev_index + (entries == NULL ? 0 : entries->count);
    if (proven > server->proven_index)
        server->proven_index = proven;
    downtime_hear(server);
    /* "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)." After the last
     * entry that this leader has proven, our log may hold others than its own. */
    raft_index committed = MAX(request->commit_index, server->forwarding.committed_index);
    commit_advance(server, MIN(committed, server->proven_index));
    vouch_take(server);
    commit_vouched(server);
    if (entries == NULL && request->vouched_index != 0)
        return; /* a vouch alone needs no response */
    if (entries != NULL && server->raft_log.durable_index < proven) {
        server->answer_owed = true;
        server->append_link = server->letter->link;
    } else {
        acknowledge(server, request->server_id, &server->letter->link, request->round);
    }
}
