#include "raft/report/evidence.h"

#include "raft/server.h"

/* Returns the shortest pause between heartbeats that counts as unusual. */
static int64_t unusual_us(const struct server *server)
{
    return (server->settings.heartbeat_us + server->settings.election_timeout_min_us) / 2;
}

static const struct note *find(const struct server *server, enum note_kind kind, raft_id peer)
{
    return diary_find(&server->diary, kind, server->evidence.term, peer);
}

/* ---- A new leader ---- */

static enum change_cause cause_seen_here(const struct server *server)
{
    raft_id old_id = server->evidence.leader_id;
    const struct note *resigned = find(server, NOTE_RESIGNED, old_id);
    if (find(server, NOTE_HANDOVER, 0) != NULL)
        return resigned != NULL && resigned->resignation == RESIGNATION_DISK ? CHANGE_STEPPED_DOWN : CHANGE_HANDOVER;
    if (old_id == server->settings.id)
        return CHANGE_STEPPED_DOWN;
    return find(server, NOTE_CLOSED, old_id) != NULL ? CHANGE_CLOSED : CHANGE_SILENCE;
}

static void note_leader(struct server *server)
{
    if (server->settings.board != NULL && server->evidence.term != 0)
        server->settings.board->leader_changes[cause_seen_here(server)]++;
    server->evidence = (struct evidence){.term = server->current_term, .leader_id = server->leader_id};
    struct note note = server_note(server, NOTE_LEADER, server->leader_id, 0);
    if (server->role == LEADER)
        diary_add(&server->diary, note, "leads term %" PRIu64, note.term);
    else
        diary_add(&server->diary, note, "follows node %d", note.peer);
}

void evidence_review(struct server *server)
{
    struct diary *diary = &server->diary;
    fitness_review(server);
    if (server->leader_id == NO_ONE)
        return;
    if (server->current_term != server->evidence.term)
        note_leader(server);
    if (server->now_us < server->evidence.review_us && server->role == LEADER)
        return; /* finding the majority is too slow for every letter */
    server->evidence.review_us = server->now_us + server->settings.heartbeat_us;
    if (server->stop_phase == RUNNING)
        diary_dismiss(diary, server->current_term,
                      server->role == LEADER ? heartbeat_quorum_us(server) : server->heard_us);
}

/* ---- This node's own delays ---- */

/* Asks the kernel why our heartbeats are overdue. */
static void note_stall(struct server *server, int64_t sent_us)
{
    struct evidence *evidence = &server->evidence;
    struct holdups holdups = clock_holdups();
    int64_t waited_us = holdups.waited_us - evidence->holdups.waited_us;
    bool measured = evidence->holdups_us != 0;
    evidence->stall_began_us = sent_us;
    evidence->stall_ended_us = server->now_us;
    if (measured && holdups.pauses != evidence->holdups.pauses)
        evidence->stall = RESIGNATION_PAUSED;
    else if (measured && evidence->holdups.waited_us > 0 && waited_us > (server->now_us - evidence->holdups_us) / 2)
        evidence->stall = RESIGNATION_STARVED;
    else
        evidence->stall = RESIGNATION_STALLED;
}

static void measure_holdups(struct server *server)
{
    server->evidence.holdups = clock_holdups();
    server->evidence.holdups_us = server->now_us;
}

static void watch_heartbeats(struct server *server)
{
    struct evidence *evidence = &server->evidence;
    int64_t sent_us = server->heartbeats.due_us - server->settings.heartbeat_us;
    if (server->now_us - sent_us >= unusual_us(server)) {
        if (server->now_us - evidence->stall_ended_us >= PILE_STALL_US) /* not for each letter that has piled up */
            note_stall(server, sent_us);
    } else if (server->now_us - evidence->holdups_us >= server->settings.heartbeat_us) {
        measure_holdups(server);
    }
}

/* Notes that this node, which does not lead, has stood still. A long wait alone does not show that, because no mail may
 * have come. The kernel must report a pause, or the wait must have ended far behind its deadline. */
static void watch_waits(struct server *server)
{
    struct evidence *evidence = &server->evidence;
    if (server->now_us - evidence->holdups_us < server->settings.heartbeat_us)
        return;
    uint64_t pauses = evidence->holdups.pauses;
    int64_t waited_us = server->now_us - evidence->awake_us;
    bool measured = evidence->holdups_us != 0;
    measure_holdups(server);
    if (!measured || waited_us < server->settings.election_timeout_min_us)
        return;
    if (evidence->holdups.pauses != pauses)
        diary_add(&server->diary, server_note(server, NOTE_PAUSED, 0, waited_us),
                  "was paused by a signal for up to %" PRId64 " ms", waited_us / 1000);
    else if (!server->waiting && server->stop_phase == RUNNING &&
             server->now_us - server->election_deadline_us >= server->settings.heartbeat_us)
        diary_add(&server->diary, server_note(server, NOTE_STALLED, 0, waited_us),
                  "has stood still for up to %" PRId64 " ms", waited_us / 1000);
}

/* Returns whether the leader's messages have been handled in time, for a whole timeout before the last one. */
static bool was_regular(const struct server *server)
{
    return server->heard_us - server->evidence.irregular_us > server->settings.election_timeout_max_us;
}

static void note_timeout(struct server *server)
{
    const struct evidence *evidence = &server->evidence;
    bool punctual = server->now_us - server->election_deadline_us < server->settings.heartbeat_us;
    int64_t time_us = punctual && was_regular(server) ? evidence->heartbeat_time_us : 0;
    diary_add(&server->diary, server_note(server, NOTE_SILENT, server->leader_id, time_us),
              "has not heard node %d for %" PRId64 " ms", server->leader_id,
              (server->now_us - server->heard_us) / 1000);
}

void evidence_watch(struct server *server)
{
    const struct letter *letter = server->letter;
    if (server->role == LEADER)
        watch_heartbeats(server);
    else
        watch_waits(server);
    server->evidence.awake_us = server->now_us;
    if (letter == NULL) {
        if (server->role == FOLLOWER && server->leader_id != NO_ONE && !server->hint.leader_silent &&
            !server->waiting && server->stop_phase == RUNNING && server->now_us >= server->election_deadline_us)
            note_timeout(server);
    } else if (letter->kind == LETTER_BALLOT_SAVED) {
        diary_add(&server->diary, server_note(server, NOTE_STEP, 0, 0), "has saved term %" PRIu64 "%s in %.1f ms",
                  server->saving.ballot.term, server->saving.ballot.voted_for != NO_ONE ? " and its vote" : "",
                  (double)(server->now_us - server->saving.asked_us) / 1000);
    } else if (letter->kind == LETTER_ENTRIES_SAVED && letter->took_us >= server->settings.disk_stall_us / 2) {
        diary_add(&server->diary, server_note(server, NOTE_SLOW_SYNC, 0, letter->took_us),
                  "ends a write to its disk after %" PRId64 " ms", letter->took_us / 1000);
    }
}

/* ---- Other nodes ---- */

/* Notes the first message after a silence between a leader and a follower. Silence between two followers is normal. */
static void hear(struct server *server, struct peer *peer)
{
    struct evidence *evidence = &server->evidence;
    int64_t arrived_us = server->letter->put_us < server->now_us ? server->letter->put_us : server->now_us;
    int64_t silent_us = arrived_us - peer->spoke_us;
    bool has_resigned = server->message->type_of_message == REQUEST_PRE_VOTE; /* so this is no late heartbeat */
    if (peer->id == evidence->leader_id && !has_resigned && server->now_us - peer->spoke_us >= unusual_us(server))
        evidence->irregular_us = server->now_us;
    if (peer->spoke_term != 0 && silent_us >= unusual_us(server) &&
        diary_find(&server->diary, NOTE_HEARD, peer->spoke_term, peer->id) == NULL)
        diary_add(&server->diary,
                  (struct note){.kind = NOTE_HEARD, .peer = peer->id, .term = peer->spoke_term, .at_us = arrived_us},
                  "hears node %d again after %" PRId64 " ms", peer->id, silent_us / 1000);
    bool paired = evidence->leader_id == peer->id || evidence->leader_id == server->settings.id;
    peer->spoke_term = paired ? evidence->term : 0;
    peer->spoke_us = arrived_us;
}

static void note_resignation(struct server *server, raft_id id, raft_term term, enum resignation resignation)
{
    struct note note = server_note(server, NOTE_RESIGNED, id, server->settings.election_timeout_min_us);
    note.term = term;
    note.resignation = resignation >= RESIGNATION_LINKS ? RESIGNATION_UNKNOWN : resignation;
    bool is_own = id == server->settings.id;
    if (!is_own && (term > server->current_term || diary_find(&server->diary, NOTE_RESIGNED, term, id) != NULL))
        return;
    if (resignation == RESIGNATION_LINKS)
        links_note(server, is_own ? 0 : id, (struct note){NOTE_LINKS, .peer = id, .term = term, .at_us = note.at_us},
                   &server->diary);
    if (resignation == RESIGNATION_PRIORITY)
        diary_add(&server->diary,
                  (struct note){NOTE_GAVE_WAY, .peer = id, .term = term, .at_us = note.at_us,
                                .value_us = is_own ? server->handover.successor_id : 0},
                  "finds that node %d is outranked by another voter's priority", id);
    if (is_own)
        diary_add(&server->diary, note, "gives up the lead");
    else
        diary_add(&server->diary, note, "learns why node %d gave up the lead", id);
}

void evidence_message(struct server *server)
{
    const struct message *message = server->message;
    if (server->letter->kept)
        return;
    struct peer *peer = &server->peers[server_find(server, message->server_id)];
    hear(server, peer);
    fitness_hear(server, peer);
    if (message->type_of_message == REQUEST_APPEND_ENTRIES && message->curr_term == server->evidence.term)
        server->evidence.heartbeat_time_us = message->time_us;
    if (message->resignation != RESIGNATION_NONE)
        note_resignation(server, message->server_id, message->prev_term, message->resignation);
    if (message->resignation == RESIGNATION_DISK)
        peer->stalled_us = server->now_us;
    if ((message->transfer || message->type_of_message == TIMEOUT_NOW) && find(server, NOTE_HANDOVER, 0) == NULL)
        diary_add(&server->diary, server_note(server, NOTE_HANDOVER, 0, 0), "hears of a hand-over from node %d",
                  message->server_id);
}

/* A connection that closes after a silence says nothing about the cause of that silence. */
void evidence_closed(struct server *server, struct peer *peer)
{
    if (server->now_us - peer->spoke_us < server->settings.election_timeout_min_us)
        peer->closed_us = server->now_us;
    if (peer->id != server->evidence.leader_id)
        return;
    bool sudden = server->now_us - server->heard_us < server->settings.election_timeout_min_us;
    diary_add(&server->diary,
              server_note(server, sudden ? NOTE_CLOSED : NOTE_STEP, peer->id, sudden && was_regular(server)),
              "sees the connection of node %d close", peer->id);
}

void evidence_restarted(struct server *server, struct peer *peer)
{
    struct note note = {.kind = NOTE_RESTARTED, .peer = peer->id, .term = peer->spoke_term, .at_us = server->now_us};
    if (note.term != 0)
        diary_add(&server->diary, note, "finds that node %d was started again", peer->id);
    peer->spoke_term = 0;
    peer->stalled_us = 0;
}

bool evidence_seems_stalled(const struct server *server, const struct peer *peer)
{
    int64_t silent_from_us = peer->stalled_us + server->settings.election_timeout_max_us;
    return peer->stalled_us != 0 && peer->connected[CHANNEL_URGENT] && peer->spoke_us < silent_from_us &&
           peer->probed_us < silent_from_us;
}

/* ---- Giving up the lead ---- */

/* Returns why we give up although a majority follows us. */
static enum resignation own_reason(const struct server *server, bool hands_over)
{
    bool leaves = server->membership.excluded || server->configuration.leaving_id == server->settings.id;
    bool stalled = server->now_us - server->evidence.stall_ended_us < server->settings.election_timeout_max_us;
    if (hands_over && server->stop_phase != RUNNING)
        return RESIGNATION_STOP;
    if (server->succession.resigned_term == server->current_term)
        return RESIGNATION_LINKS;
    if (server->handover.successor_id != 0 && (hands_over || server->now_us >= server->handover.due_us))
        return leaves ? RESIGNATION_REMOVED : server->handover.reason;
    if (hands_over)
        return server->digests.parted ? RESIGNATION_WRONG_DATA : RESIGNATION_DISK_FULL;
    if (server->waiting || stalled) /* a higher term has deposed us, or our other threads may have stood still, too */
        return RESIGNATION_UNKNOWN;
    if (server_disk_hangs(server))
        return server->room.own == MAILRAFT_ROOM_ENOUGH ? RESIGNATION_DISK : RESIGNATION_DISK_FULL;
    return server_machine_hangs(server) ? RESIGNATION_MACHINE : RESIGNATION_UNKNOWN;
}

/* Returns why no majority has answered since followed_us. A stall is the cause only if it began while the followers
 * still waited, and was long enough for their timeout. */
static enum resignation silence_reason(const struct server *server, int64_t followed_us)
{
    const struct evidence *evidence = &server->evidence;
    int64_t timeout_us = server->settings.election_timeout_min_us;
    if (evidence->stall == RESIGNATION_NONE || evidence->stall_ended_us < followed_us - timeout_us)
        return RESIGNATION_UNANSWERED;
    bool fits = evidence->stall_began_us < followed_us + timeout_us && followed_us < evidence->stall_ended_us;
    return fits && evidence->stall_ended_us - evidence->stall_began_us >= timeout_us ? evidence->stall
                                                                                     : RESIGNATION_UNKNOWN;
}

/* Notes what we saw of a follower that has stopped answering. This cannot be noted when it happens, because the note
 * would be dismissed while the other followers still answer. */
static void note_departure(struct server *server, const struct peer *peer, int64_t followed_us)
{
    struct note closed = server_note(server, NOTE_CLOSED, peer->id, 0);
    closed.at_us = peer->closed_us;
    bool never_came = peer->answered_round == server->heartbeats.earlier_rounds && !peer->connected[CHANNEL_URGENT];
    if (peer->closed_us >= peer->answered_sent_us)
        diary_add(&server->diary, closed, "sees the connection of node %d close", peer->id);
    else if (peer->answered_sent_us < followed_us - server->settings.election_timeout_min_us ||
             (never_came && peer->answered_sent_us < followed_us))
        diary_add(&server->diary, server_note(server, NOTE_ABSENT, peer->id, 0), "had been without node %d before",
                  peer->id);
}

static void note_unlisted(struct server *server)
{
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && quorum_is_voter(server, i) && !quorum_counts(server, i) &&
            server->peers[i].connected[CHANNEL_URGENT])
            diary_add(&server->diary, server_note(server, NOTE_UNLISTED, server->peers[i].id, 0),
                      "cannot count node %d, whose data folder the cluster does not know", server->peers[i].id);
}

static void note_silences(struct server *server, int64_t followed_us)
{
    const struct evidence *evidence = &server->evidence;
    int64_t stall_us = evidence->stall_ended_us - evidence->stall_began_us;
    if (evidence->stall != RESIGNATION_NONE && evidence->stall_ended_us >= followed_us)
        diary_add(&server->diary, server_note(server, NOTE_STEP, 0, stall_us),
                  "could send no heartbeat for %" PRId64 " ms", stall_us / 1000);
    for (int i = 0; i < server->peer_count; i++) {
        const struct peer *peer = &server->peers[i];
        int64_t silent_us = server->now_us - peer->answered_sent_us;
        if (i == server->self || !quorum_is_voter(server, i) || silent_us < server->settings.election_timeout_min_us)
            continue;
        int64_t time_us = cluster_time_now(&server->time, server->now_us) - silent_us;
        diary_add(&server->diary, server_note(server, NOTE_UNANSWERED, peer->id, time_us > 0 ? time_us : 0),
                  "has had no answer from node %d for %" PRId64 " ms", peer->id, silent_us / 1000);
        note_departure(server, peer, followed_us);
    }
}

void evidence_resign(struct server *server, bool hands_over)
{
    int64_t followed_us = heartbeat_quorum_us(server);
    if (find(server, NOTE_RESIGNED, server->settings.id) != NULL)
        return;
    note_unlisted(server);
    if (followed_us == QUORUM_NONE) { /* no answer can make a majority any more */
        note_resignation(server, server->settings.id, server->current_term, RESIGNATION_UNANSWERED);
        return;
    }
    bool followed = server->now_us - followed_us < server->settings.election_timeout_min_us;
    note_silences(server, followed_us);
    note_resignation(server, server->settings.id, server->current_term,
                     followed ? own_reason(server, hands_over) : silence_reason(server, followed_us));
    if (hands_over)
        diary_add(&server->diary, server_note(server, NOTE_HANDOVER, 0, 0), "tells a successor to stand");
}

void evidence_tell(const struct server *server, struct message *message)
{
    const struct note *note = find(server, NOTE_RESIGNED, server->settings.id);
    if (note == NULL)
        return;
    message->resignation = server->succession.resigned_term == note->term ? RESIGNATION_LINKS : note->resignation;
    if (find(server, NOTE_GAVE_WAY, server->settings.id) != NULL)
        message->resignation = RESIGNATION_PRIORITY;
    message->prev_term = note->term;
}

void evidence_announce(struct server *server, raft_id successor_id)
{
    struct message answer = {.type_of_message = RESPONSE_PRE_VOTE, .curr_term = server->current_term};
    evidence_tell(server, &answer);
    for (int i = 0; i < server->peer_count && answer.resignation == RESIGNATION_DISK; i++)
        if (server_has_follower(server, i) && server->peers[i].id != successor_id)
            server_send(server, server->peers[i].id, &answer);
}
