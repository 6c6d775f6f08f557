#include "raft/repair/rollback.h"

#include <string.h>
#include <sys/param.h>

#include "raft/append.h"
#include "storage/snapshot.h"

/* Returns the committed entry of ours that is nearest to an index, among those whose term we know. */
static struct entry_id nearest_committed(const struct server *server, raft_index index)
{
    index = MAX(MIN(index, server_known_commit(server)), raft_log_base_index(&server->raft_log));
    return (struct entry_id){index, raft_log_term_at(&server->raft_log, index)};
}

/* Returns whether a log with this entry can have all our committed ones. Terms never fall within a log. */
static bool fits(const struct server *server, raft_index index, raft_term term)
{
    struct entry_id ours = nearest_committed(server, index);
    return ours.term == 0 || ((index > ours.index || term <= ours.term) && (index < ours.index || term >= ours.term));
}

/* Returns whether a committed entry can have this time. Times never fall within a log either. They tell two entries
 * apart if a rollback has made the cluster use a term twice. */
static bool has_fitting_time(const struct server *server, raft_index index, int64_t time_us)
{
    const struct raft_log *log = &server->raft_log;
    int64_t latest_us = raft_log_has(log, index) ? raft_log_at(log, index)->time_us : server->time.entry_time_us;
    return index > server_known_commit(server) || latest_us == 0 || time_us <= latest_us;
}

/* Lists the last terms that begin at or before `last`, from the snapshot's and from the log. */
static void list_terms(const struct server *server, raft_index last, struct recent_terms *recent)
{
    const struct terms *terms = &server->raft_log.terms;
    *recent = server->recent_terms;
    for (size_t i = 0; i < terms->count && terms->list[i].first <= last; i++) {
        if (terms->list[i].time_us == 0 ||
            (recent->count > 0 && terms->list[i].term <= recent->list[recent->count - 1].term))
            continue;
        if (recent->count == RECENT_TERMS_MAX)
            memmove(recent->list, recent->list + 1, --recent->count * sizeof *recent->list);
        recent->list[recent->count++] = terms->list[i];
    }
}

/* Returns whether one log can have both. */
static bool agree(struct term_start one, struct term_start other)
{
    if (one.term == other.term)
        return one.first == other.first && one.time_us == other.time_us;
    return one.term < other.term ? one.first < other.first : one.first > other.first;
}

/* Returns whether a term of the leader's log can begin in this way. */
static bool has_fitting_term(const struct server *server, struct term_start start)
{
    struct entry_id before = nearest_committed(server, start.first - 1);
    return fits(server, start.first, start.term) && (before.index >= start.first || before.term < start.term) &&
           has_fitting_time(server, start.first, start.time_us);
}

/* Returns the first entry of a term that the leader names and that contradicts what is committed, or 0. */
static raft_index find_wrong_term(const struct server *server, const struct term_start *list, size_t count)
{
    struct recent_terms committed;
    list_terms(server, server_known_commit(server), &committed);
    for (const struct term_start *start = list; start < list + count && start->term != 0; start++) {
        bool is_wrong = !has_fitting_term(server, *start);
        for (uint32_t i = 0; i < committed.count; i++)
            is_wrong |= !agree(committed.list[i], *start);
        if (is_wrong)
            return start->first;
    }
    return 0;
}

/* A leader may send a snapshot without knowing where our log ends, so the terms in its message may all be too new. */
static raft_index find_wrong_term_of_snapshot(const struct server *server)
{
    struct recent_terms terms;
    bool has_terms = server->message->type_of_message == REQUEST_INSTALL_SNAPSHOT &&
                     server->message->part_offset == 0 && snapshot_peek_terms(&server->letter->large, &terms);
    return has_terms ? find_wrong_term(server, terms.list, terms.count) : 0;
}

/* Returns an index at which the leader's log contradicts what is committed, or 0. */
static raft_index find_contradiction(struct server *server)
{
    const struct message *request = server->message;
    const struct batch *entries = server->letter->entries;
    raft_index committed = server_known_commit(server);
    struct term_start own = {request->curr_term, request->term_begin_index, request->term_begin_us};
    if (own.first > 0 && !has_fitting_term(server, own))
        return own.first;
    raft_index wrong =
        request->near_terms[0].term != 0 ? find_wrong_term(server, request->near_terms, NEAR_TERMS_MAX) : 0;
    if (wrong == 0)
        wrong = find_wrong_term_of_snapshot(server);
    if (wrong != 0)
        return wrong;
    if (request->prev_term > 0 && !fits(server, request->prev_index, request->prev_term))
        return request->prev_index;
    if (entries == NULL || request->prev_index >= committed || !append_are_valid(server, entries))
        return 0;
    for (size_t i = 0; i < entries->count && entries->list[i]->index <= committed; i++) {
        const struct entry *entry = entries->list[i];
        if (!fits(server, entry->index, entry->term) || !has_fitting_time(server, entry->index, entry->time_us))
            return entry->index;
    }
    return 0;
}

/* Gives up the waiting commands first, because the last entries may never have been committed. */
static void withdraw(struct server *server)
{
    server->is_contradicted = server->routing.members_changed = true;
    server->leader_id = NO_ONE;
    proposals_abandon(server);
    tags_skip(server);
    commit_advance(server, raft_log_last_index(&server->raft_log));
    log_error(server->log, "Members were rolled back, so this node keeps its data and serves no clients index=%" PRIu64,
              server->commit_index);
}

void rollback_put_evidence(const struct server *server, struct message *request, raft_index index)
{
    request->term_begin_index = server->term_begin_index;
    request->term_begin_us = server->term_begin_us;
    if (index == 0)
        return;
    struct recent_terms all;
    list_terms(server, raft_log_last_index(&server->raft_log), &all);
    uint32_t first = 0; /* the term before that of the index */
    while (first + 2 < all.count && all.list[first + 2].first <= index)
        first++;
    memcpy(request->near_terms, all.list + first, MIN(all.count - first, NEAR_TERMS_MAX) * sizeof *all.list);
}

void rollback_keep_terms(struct server *server, struct snapshot *snapshot)
{
    list_terms(server, snapshot->index, &server->recent_terms);
    snapshot->recent_terms = server->recent_terms;
}

void rollback_begin(struct server *server, const struct storage_opened *opened)
{
    if (opened->is_contradicted)
        withdraw(server);
}

bool rollback_check(struct server *server)
{
    raft_index index = find_contradiction(server);
    if (index == 0)
        return true;
    struct entry_id ours = nearest_committed(server, index);
    log_error(server->log, "Refused %s of %d: it contradicts the committed entry %" PRIu64 " of term %" PRIu64,
              message_type_name(server->message->type_of_message), server->message->server_id, ours.index, ours.term);
    scribe_mark_contradicted(server->scribe);
    withdraw(server);
    return false;
}
