#include "raft/server.h"

#include <assert.h>
#include <stdio.h>

#include "base/clock.h"

#define STEPS_LOOK_US 1000 /* reading the machine's steps more often would slow down the thread that counts them */

const char *const ROLE_NAMES[3] = {"FOLLOWER", "CANDIDATE", "LEADER"};

/* ---- Role ---- */

static void log_transition(const struct server *server, enum role from, const char *cause)
{
    switch (server->role) {
    case FOLLOWER:
        log_info(server->log, "Follower! STATE: %s -> FOLLOWER cause=\"%s\"", ROLE_NAMES[from], cause);
        break;
    case CANDIDATE:
        log_info(server->log, "%s STATE: %s -> CANDIDATE cause=\"%s\" term_wanted=%" PRIu64,
                 server->campaign.transfer ? "Hand-over!" : "Pre-vote!", ROLE_NAMES[from], cause,
                 server->current_term + 1);
        break;
    case LEADER:
        log_info(server->log, "Leader! STATE: %s -> LEADER cause=\"%s\" took_ms=%.1f", ROLE_NAMES[from], cause,
                 (double)(server->now_us - server->campaign.began_us) / 1000);
        break;
    }
}

struct note server_note(const struct server *server, enum note_kind kind, raft_id peer, int64_t value_us)
{
    return (struct note){
        .kind = kind, .peer = peer, .term = server->evidence.term, .at_us = server->now_us, .value_us = value_us};
}

void server_transition(struct server *server, enum role role, const char *cause, ...)
{
    char text[200];
    va_list arguments;
    va_start(arguments, cause);
    vsnprintf(text, sizeof text, cause, arguments);
    va_end(arguments);
    enum role from = server->role;
    server->role = role;
    server->publishing.due_us = 0;
    log_set_state(server->log, server->current_term, ROLE_NAMES[role]);
    log_transition(server, from, text);
    diary_add(&server->diary, server_note(server, NOTE_STEP, 0, 0), "%s: %s",
              role == LEADER      ? "wins"
              : role == CANDIDATE ? "stands for election"
                                  : "becomes a follower",
              text);
}

/* ---- Disk ---- */

void server_save_entries(struct server *server)
{
    uint64_t number;
    struct batch *unsaved = raft_log_take_unsaved(&server->raft_log, &number);
    if (unsaved == NULL)
        return;
    scribe_save_entries(server->scribe, number, unsaved, server_known_commit(server));
    if (server->unsaved_since_us == CLOCK_NEVER)
        server->unsaved_since_us = server->now_us;
}

void server_save_ballot(struct server *server, raft_term term, raft_id voted_for, const char *cause, ...)
{
    assert(!server->waiting);
    assert(server->role != LEADER); /* a leader steps down before it waits */
    assert(term >= server->current_term);
    assert(term > server->current_term || server->voted_for == NO_ONE); /* one vote a term */
    va_list arguments;
    va_start(arguments, cause);
    vsnprintf(server->saving.cause, sizeof server->saving.cause, cause, arguments);
    va_end(arguments);
    server->saving.ballot = (struct ballot){.term = term, .voted_for = voted_for};
    server->waiting = true;
    server->saving.asked_us = server->now_us;
    server->saving.due_us = server->now_us + server->settings.disk_stall_us;
    server_save_entries(server); /* they are durable before the new term is, unless the disk has no room for them */
    scribe_save_ballot(server->scribe, ++server->saving.number, server->saving.ballot);
}

uint64_t server_read_entries(struct server *server, const struct run *place, size_t bytes_max)
{
    log_reader_read(server->log_reader, ++server->read_number, place, bytes_max, server->healing.standing.is_aligned);
    return server->read_number;
}

raft_index server_known_commit(const struct server *server)
{
    raft_index stored = server->healing.standing.commit_index;
    return stored > server->commit_index ? stored : server->commit_index;
}

bool server_disk_hangs(const struct server *server)
{
    return server->unsaved_since_us != CLOCK_NEVER &&
           server->now_us - server->unsaved_since_us >= server->settings.disk_stall_us;
}

void server_watch_machine(struct server *server)
{
    struct machine_news *machine = &server->machine;
    const _Atomic uint64_t *steps = server->settings.machine_steps;
    uint64_t calls = applier_calls(server->applier);
    if (calls != machine->calls) {
        machine->calls = calls;
        machine->call_us = machine->alive_us = server->now_us;
    } else if (steps != NULL && server->now_us - machine->alive_us >= STEPS_LOOK_US && *steps != machine->steps) {
        machine->steps = *steps;
        machine->alive_us = server->now_us;
    }
}

bool server_machine_hangs(const struct server *server)
{
    return server->machine.calls % 2 == 1 &&
           server->now_us - server->machine.alive_us >= server->settings.machine_stall_us;
}

bool server_machine_is_busy(const struct server *server)
{
    return server->settings.machine_steps != NULL && server->machine.calls % 2 == 1 &&
           server->now_us - server->machine.call_us >= server->settings.heartbeat_us && !server_machine_hangs(server);
}

bool server_loads(const struct server *server)
{
    return server->machine.loads > 0;
}

bool server_wants_snapshot(const struct server *server)
{
    return server->overflow.phase == OVERFLOW_NONE ? server->digests.parted
                                                   : server->overflow.phase == OVERFLOW_RETURNING;
}

size_t server_entry_bytes_max(const struct server *server)
{
    size_t own = server->settings.entry_bytes_max;
    bool is_raised = server->configuration.has_large_entries && server->settings.takes_large_entries;
    return is_raised && own < LARGE_ENTRY_BYTES ? LARGE_ENTRY_BYTES : own;
}

/* ---- Peers ---- */

int server_find(const struct server *server, raft_id id)
{
    for (int i = 0; i < server->peer_count && id != 0; i++)
        if (server->peers[i].id == id)
            return i;
    return -1;
}

bool server_is_settled(const struct server *server)
{
    return server->configuration.index > 0 && server->configuration.index <= server->commit_index;
}

bool server_has_follower(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    return position != server->self && (peer->place >= 0 || (peer->was_member && !server_is_settled(server)));
}

bool server_keeps_up(const struct server *server, int position)
{
    const struct peer *peer = &server->peers[position];
    return peer->connected[CHANNEL_URGENT] && !links_are_stuck(server, position) && !peer->loading &&
           server->now_us < peer->keeps_up_us;
}

bool server_is_answered(const struct server *server, int position)
{
    return server->now_us - server->peers[position].answered_sent_us < server->settings.election_timeout_max_us;
}

/* ---- Mail ---- */

void server_keep_mail(struct server *server)
{
    server->letter->kept = true;
    pile_put_back(server->pile, LANE_INNER, server->letter);
    server->letter = NULL; /* server->message stays readable until the next take, because only we take from this pile */
}

bool server_is_present(const struct server *server)
{
    const struct link *link = &server->letter->link;
    int position = server_find(server, link->peer);
    return position >= 0 && server->peers[position].incarnation == link->incarnation;
}

/* Nothing leaves while a ballot is on its way to the disk, because it could reveal a term or vote that a crash
 * undoes. */
static void prepare_to_send(const struct server *server, raft_id to, struct message *message)
{
    assert(!server->waiting);
    message->server_id = server->settings.id;
    if (!log_enabled(server->log, LOG_DEBUG))
        return;
    char text[MESSAGE_TEXT_MAX];
    log_debug(server->log, "SEND: to=%d %s", to, message_describe(message, text, sizeof text));
}

/* A full outbox may drop any of these messages: elections ask again, and replication sends again. */
void server_send_over(struct server *server, raft_id to, enum channel channel, struct message *message,
                      const struct batch *entries)
{
    prepare_to_send(server, to, message);
    mailbox_send(server->mailbox, to, channel, message, entries);
}

void server_send(struct server *server, raft_id to, struct message *message)
{
    server_send_over(server, to, CHANNEL_URGENT, message, NULL);
}

void server_forward(struct server *server, raft_id to, struct message *message, struct mailraft_buffer *body,
                    struct mailraft_buffer *large)
{
    prepare_to_send(server, to, message);
    mailbox_forward(server->mailbox, to, message, body, large);
    buffer_clear(body);
}

void server_discard(const struct server *server, struct mailraft_buffer *bytes)
{
    const struct proposer nobody = {.pile = server->settings.watcher};
    if (bytes->size >= REQUESTS_LARGE_BYTES)
        applier_reply(&nobody, OUTCOME_UNCERTAIN, 0, NO_ONE, bytes);
    buffer_fini(bytes);
}

void server_drop_parts(struct server *server)
{
    batch_free(server->handing.parts);
    server->handing.parts = NULL;
}

void server_answer(struct server *server, struct message *answer)
{
    answer->round = server->message->round;
    server_send(server, server->message->server_id, answer);
}

#define WARN_EVERY_US 1000000

bool server_may_warn(const struct server *server, int64_t *due_us)
{
    if (server->now_us < *due_us)
        return false;
    *due_us = server->now_us + WARN_EVERY_US;
    return true;
}

/* ---- Stopping ---- */

void server_finish(struct server *server, int64_t least_us)
{
    if (server->stop_phase >= FINISHING)
        return;
    server->stop_phase = FINISHING;
    server->finish_us = server->now_us + least_us;
}

void server_fail(struct server *server, const struct mailraft_error *err)
{
    if (server->failure.class == NULL)
        server->failure = *err;
    server->stop_phase = STOPPED;
}
