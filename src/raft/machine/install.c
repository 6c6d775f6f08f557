#include "raft/machine/install.h"

#include <sys/param.h>

#include "base/clock.h"
#include "raft/repair/rollback.h"
#include "raft/replication.h"

#define READ_US           10000000 /* how long a follower may read a complete file before it is asked again */
#define SILENT_US         5000000  /* how long the log waits for a follower that neither answers nor gets any further */
#define STALL_US          60000000 /* how long it waits for one that answers, but gets no further */
#define PARTS_UNSAVED_MAX 2        /* a new leader's first part need not wait for the last part of the old one */

/* ---- Leader ---- */

void install_forget(struct server *server, int position)
{
    server->peers[position].install = (struct install){.sending = false};
}

bool install_may_starve(const struct server *server, int position)
{
    return !quorum_is_voter(server, position) && server->peers[position].id != server->configuration.joining_id;
}

/* A replaced snapshot takes disk space while it is being sent. A learner gets that space only if the next
 * snapshot and the log fit beside it. */
static void read_part(struct server *server, int position)
{
    const struct compaction *compaction = &server->compaction;
    bool yields = install_may_starve(server, position) && compaction->surplus_bytes / 3 < compaction->status.file_bytes;
    struct install *install = &server->peers[position].install;
    install->read_number = ++server->read_number;
    install->sent_us = server->now_us;
    install->connection = server->peers[position].reached[CHANNEL_CLIENTS];
    keeper_read_part(server->keeper, install->read_number, position, &install->part, yields);
}

/* Returns whether the last part, or the answer to it, has been on its way for so long that it must be lost. On a slow
 * link, a part waits in the sockets' buffers, and a copy of it would only take the link's time. So the wait grows with
 * the time of the part before, or the size of the first one, and with each attempt. Attempts that met a silent follower
 * or went over an earlier connection do not count, because they say nothing about the link's speed. If the connection
 * has ended, there is no wait at all. */
static bool is_lost(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    const struct install *install = &peer->install;
    int64_t tried_from_us = MAX(install->moved_us, server_is_answered(server, position) ? install->silent_us : 0);
    int64_t guessed_us = (int64_t)MIN(install->part.file_bytes, SNAPSHOT_PART_BYTES) * REPLICATION_SLOW_BYTE_US;
    int64_t part_us = install->part_us > 0 ? install->part_us : guessed_us;
    int64_t slowness_us = MIN(2 * part_us + MAX(install->sent_us - tried_from_us, 0), READ_US);
    int64_t patience_us = server->settings.election_timeout_max_us + 4 * peer->round_trip_us + slowness_us;
    if (install->complete)
        patience_us = READ_US;
    else if (install->connection != peer->reached[CHANNEL_CLIENTS])
        return install->read_number == 0;
    return install->read_number == 0 && server->now_us - install->sent_us > patience_us &&
           mailbox_waiting_bytes(server->mailbox, peer->id, CHANNEL_CLIENTS) == 0;
}

/* Notes that the follower needs another snapshot than the newest one. */
static void want_new(const struct server *server, struct install *install)
{
    *install = (struct install){.needed_index = server->commit_index, .needed_after = server->compaction.status.ended};
}

static bool has_needed(const struct server *server, const struct install *install)
{
    const struct snapshot_status *status = &server->compaction.status;
    return install->needed_index == 0 ||
           (status->ended > install->needed_after && !status->failed && status->index >= install->needed_index);
}

/* Begins a snapshot for a follower, unless the last one has just failed. */
static void write_another(struct server *server, int position)
{
    if (compaction_may_retry(server, quorum_is_voter(server, position)))
        compaction_save(server);
}

/* Lets the keeper find out whether our snapshot is to blame for a transfer that has failed. */
static void check_own(struct server *server)
{
    if (server->compaction.status.index > 0 && server->healing.snapshot_index == 0)
        keeper_check(server->keeper);
}

static void send(struct server *server, int position, const char *cause)
{
    struct peer *peer = &server->peers[position];
    struct install *install = &peer->install;
    if (!server_is_answered(server, position) || install->connection != peer->reached[CHANNEL_CLIENTS])
        install->silent_us = server->now_us;
    if (server->digests.parted || peer->reached[CHANNEL_CLIENTS] == 0 ||
        (install->sending && !is_lost(server, position)))
        return;
    if (!install->sending && !has_needed(server, install)) {
        write_another(server, position);
        return;
    }
    if (!install->sending) {
        log_info(server->log, "Sending a snapshot to %d cause=\"%s\"", peer->id, cause);
        server->compaction.status.sent++;
        *install = (struct install){.sending = true,
                                    .moved_us = server->now_us,
                                    .holds_log = true,
                                    .sent_bytes = server->raft_log.appended_bytes};
    }
    read_part(server, position);
}

void install_send(struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    if (peer->install.part.index > 0 && peer->progress.match_index >= peer->install.part.index)
        install_forget(server, position); /* the follower has that snapshot, but its answer was lost */
    send(server, position, "the entries that it needs are gone");
}

void install_heal(struct server *server)
{
    int position = server_find(server, server->message->server_id);
    struct install *install = &server->peers[position].install;
    if (!server->message->wants_snapshot || server->digests.parted || server->commit_index < server->term_begin_index)
        return; /* before the first commit of our term, the follower may know of more commits than we do */
    if (!install->sending && install->needed_index == 0)
        want_new(server, install);
    bool is_returning = server->message->loading && !server->peers[position].parted;
    send(server, position, is_returning ? "the dataset fits it again" : "its data is wrong");
}

static struct peer *find_reader(struct server *server, uint64_t number)
{
    for (int i = 0; i < server->peer_count; i++)
        if (server->peers[i].install.read_number == number)
            return &server->peers[i];
    return NULL;
}

void install_read(struct server *server)
{
    struct part *part = &server->letter->part;
    struct peer *peer = find_reader(server, server->letter->number);
    if (server->role != LEADER || peer == NULL)
        return;
    struct install *install = &peer->install;
    install->read_number = 0;
    if (server->digests.parted) /* our snapshot may be wrong, too, and two wrong nodes could outvote the right one */
        return;
    if (part->index == 0) { /* a newer snapshot has replaced it, or the newest one cannot be read */
        check_own(server);
        if (install->part.index == 0)
            write_another(server, (int)(peer - server->peers));
        else if (install_may_starve(server, (int)(peer - server->peers)))
            log_warn(server->log, "Sending learner %d a newer snapshot, because there is no room to keep the last one",
                     peer->id);
        install->part = (struct part){.index = 0}; /* begins anew after a while */
        return;
    }
    install->part = (struct part){part->index, part->term, part->offset, part->file_bytes, {.bytes = NULL}};
    struct message request = {.type_of_message = REQUEST_INSTALL_SNAPSHOT,
                              .curr_term = server->current_term,
                              .prev_index = part->index,
                              .prev_term = part->term,
                              .part_offset = part->offset,
                              .file_bytes = part->file_bytes,
                              .data_id = quorum_data_id(server, (int)(peer - server->peers))};
    struct mailraft_buffer none = {.bytes = NULL};
    rollback_put_evidence(server, &request, peer->progress.next_index - 1);
    server_forward(server, peer->id, &request, &none, &part->bytes);
}

/* Handles the answer of a follower that does not have the snapshot yet. */
static void go_on(struct server *server, int position)
{
    struct install *install = &server->peers[position].install;
    const struct message *answer = server->message;
    if (!install->sending || install->read_number != 0 || answer->prev_index != install->part.index ||
        answer->prev_term != install->part.term)
        return; /* late */
    if (answer->wants_snapshot) {
        check_own(server);
        want_new(server, install);
        return;
    }
    if (answer->part_offset > 0 && answer->part_offset == install->part.offset)
        return; /* the part before was sent twice, and this one is on its way */
    install->sent_us = server->now_us;
    if (answer->part_offset > install->part.offset) {
        install->part_us = server->now_us - MAX(install->moved_us, install->silent_us);
        install->moved_us = server->now_us;
    }
    install->complete = answer->part_offset == install->part.file_bytes;
    if (install->complete)
        return; /* the follower answers again when it has read the file */
    if (MAX(install->part.index, server->peers[position].progress.match_index) <
        raft_log_base_index(&server->raft_log)) {
        install_forget(server, position);
        send(server, position, "the entries behind the last one could not be kept");
        return;
    }
    if (answer->part_offset > 0)
        install->part.offset = answer->part_offset;
    else
        install->part = (struct part){.index = 0}; /* it begins anew, so it should get the newest one */
    read_part(server, position);
}

static void end_sending(struct server *server, struct peer *peer)
{
    if (peer->install.sending)
        log_info(server->log, "Node %d has the snapshot index=%" PRIu64, peer->id, server->message->match_index);
    peer->install.sending = false;
    peer->install.moved_us = server->now_us;
}

bool install_answered(struct server *server, int position)
{
    struct peer *peer = &server->peers[position];
    raft_index match_index = server->message->match_index;
    if (match_index == 0 || match_index > server->commit_index) {
        go_on(server, position);
        return false;
    }
    end_sending(server, peer);
    return true;
}

void install_note_entries(struct server *server, int position)
{
    struct peer *peer = &server->peers[position];
    peer->install.moved_us = server->now_us;
    if (peer->progress.match_index == raft_log_last_index(&server->raft_log))
        peer->install.holds_log = false;
}

void install_note_acknowledged(struct server *server, int position)
{
    struct peer *peer = &server->peers[position];
    raft_index needed = peer->install.part.index > 0 ? peer->install.part.index : server->commit_index;
    if (peer->install.sending && !peer->parted && !server->message->wants_snapshot &&
        server->message->match_index >= needed)
        end_sending(server, peer);
}

raft_index install_held_index(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    const struct install *install = &peer->install;
    if (server->role != LEADER || !server_has_follower(server, position) || !install->holds_log)
        return 0;
    int64_t still_us = server->now_us - install->moved_us;
    bool answers = server->now_us - peer->answered_sent_us < SILENT_US;
    bool reads_file = install->sending && install->complete; /* that shows no progress, and takes long if it is large */
    if (still_us >= SILENT_US && !(answers && (still_us < STALL_US || reads_file)))
        return 0;
    return MAX(install->part.index, peer->progress.match_index);
}

/* ---- Follower ---- */

/* Answers the last part. match_index: 0 unless we have all that the snapshot holds. useless: we need another one. */
static void answer(struct server *server, const struct part *part, raft_index match_index, bool useless)
{
    struct message message = {.type_of_message = RESPONSE_INSTALL_SNAPSHOT,
                              .curr_term = server->current_term,
                              .prev_index = part->index,
                              .prev_term = part->term,
                              .part_offset = part->offset,
                              .file_bytes = part->file_bytes,
                              .match_index = match_index,
                              .wants_snapshot = useless,
                              .request_incarnation = server->installing.link.incarnation,
                              .request_connection = server->installing.link.connection,
                              .request_channel = (uint32_t)server->installing.link.channel};
    if (server->role == FOLLOWER && server->leader_id != NO_ONE)
        server_send(server, server->leader_id, &message);
}

/* Everything up to a committed entry is the same in all logs, so the leader has proven our log up to there. */
static void note_proven(struct server *server, raft_index index)
{
    if (server->leader_id != NO_ONE && index > server->proven_index)
        server->proven_index = index;
}

void install_take(struct server *server)
{
    const struct message *request = server->message;
    struct part part = {request->prev_index, request->prev_term, request->part_offset, request->file_bytes,
                        server->letter->large};
    if (part.file_bytes == 0 || server->overflow.phase == OVERFLOW_FULL) /* no snapshot is empty */
        return;
    server->installing.link = server->letter->link;
    raft_index newest = server->compaction.status.index;
    if (!server_wants_snapshot(server) && (part.index <= newest || (part.index <= server->commit_index &&
                                                                    part.index <= server->raft_log.durable_index))) {
        note_proven(server, part.index);
        answer(server, &part, part.index, false);
        return;
    }
    if (part.index < newest) { /* the entries between it and our log may be gone */
        answer(server, &part, 0, true);
        return;
    }
    if (server->installing.parts_unsaved >=
        PARTS_UNSAVED_MAX) /* our disk hangs, and the leader sends the part again and again */
        return;
    server->installing.parts_unsaved++;
    server->letter->large = (struct mailraft_buffer){.bytes = NULL};
    keeper_save_part(server->keeper, &part);
}

void install_saved_part(struct server *server)
{
    server->installing.parts_unsaved--;
    answer(server, &server->letter->part, 0, false);
}

/* Lets the log begin anew behind the snapshot. */
static void replace_log(struct server *server, const struct snapshot *snapshot)
{
    compaction_discard_log(server, snapshot->index);
    raft_log_begin_anew(&server->raft_log, snapshot);
    scribe_begin_anew(server->scribe, snapshot->index, snapshot->term);
    server->unsaved_since_us = CLOCK_NEVER;
    server->answer_owed = false;
    cluster_time_entry(&server->time, snapshot->time_us);
    membership_adopt(server);
    membership_take_uuid(server, &snapshot->cluster_uuid);
}

/* Replaces our log and our state by a durable snapshot, as far as needed. Does nothing if we have become the leader,
 * because a leader has all committed entries. */
static void take(struct server *server, struct snapshot *snapshot)
{
    bool known = raft_log_term_at(&server->raft_log, snapshot->index) == snapshot->term ||
                 snapshot->index <= raft_log_base_index(&server->raft_log);
    if (server->role == LEADER)
        return;
    if (!known)
        replace_log(server, snapshot);
    if (!known || server_wants_snapshot(server) || snapshot->index > server->handed_index) {
        digest_forget(server);
        commit_load(server, snapshot);
    }
}

void install_saved(struct server *server)
{
    const struct letter *letter = server->letter;
    struct snapshot *snapshot = letter->saved.snapshot;
    struct part part = {snapshot->index, snapshot->term, snapshot->file_bytes, snapshot->file_bytes, {.bytes = NULL}};
    if (snapshot->file_bytes == 0) /* this letter comes in place of a LETTER_PART_SAVED */
        server->installing.parts_unsaved--;
    if (letter->saved.failure != NULL) {
        log_warn(server->log, "Gave up a snapshot of the leader: %s", letter->saved.failure->message);
        if (letter->saved.failure->os_errno == 0) /* our disk is not to blame */
            answer(server, &part, 0, true);
        return;
    }
    log_info(server->log, "Got a snapshot of the leader index=%" PRIu64 " bytes=%" PRIu64, snapshot->index,
             snapshot->file_bytes);
    take(server, snapshot);
    compaction_take(server, snapshot, snapshot->file_bytes);
    note_proven(server, snapshot->index);
    answer(server, &part, snapshot->index, false);
}
