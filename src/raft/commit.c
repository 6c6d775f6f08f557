#include "raft/commit.h"

#include <assert.h>

#include "base/memory.h"
#include "raft/members/joining.h"

/* Returns the proposers who wait for entries of a batch, in order of the index. NULL: nobody waits. */
static struct wait *find_waits(struct server *server, const struct batch *entries, size_t *count)
{
    struct wait *waits = NULL, wait;
    *count = 0;
    for (size_t i = 0; i < entries->count; i++) {
        bool is_forwarded = tags_find(server, entries->list[i], &wait);
        if (!proposals_settle(server, entries->list[i], &wait) && !is_forwarded)
            continue;
        if (waits == NULL)
            waits = memory_resize(NULL, (entries->count - i) * sizeof *waits);
        waits[(*count)++] = wait;
    }
    return waits;
}

/* Gives a batch to the applier, and the proposers who wait for its entries with it. */
static void hand_over(struct server *server, struct batch *entries)
{
    size_t wait_count;
    assert(entries->list[0]->index == server->handed_index + 1);
    server->handed_index = entries->list[entries->count - 1]->index;
    server->handing.applying_bytes += entries->bytes;
    struct wait *waits = find_waits(server, entries, &wait_count);
    if (wait_count > 0)
        server->handing.awaited_index = waits[wait_count - 1].index;
    applier_apply(server->applier, entries, waits, wait_count);
}

/* Hands over the next committed entries, except for parts of effects at their end. Takes over the batch. */
static void take(struct server *server, struct batch *entries)
{
    size_t ready = entries->count;
    while (ready > 0 && entries->list[ready - 1]->kind == ENTRY_EFFECTS)
        ready--;
    if (server->handing.parts == NULL && ready == entries->count) {
        hand_over(server, entries);
        return;
    }
    for (size_t i = 0; i < entries->count; i++) {
        if (server->handing.parts == NULL)
            server->handing.parts = batch_new();
        batch_add(server->handing.parts, entry_hold(entries->list[i]));
        if (i + 1 == ready) {
            hand_over(server, server->handing.parts);
            server->handing.parts = NULL;
        }
    }
    batch_free(entries);
}

/* Returns the first entry that has not been taken. */
static raft_index next_index(const struct server *server)
{
    return server->handed_index + (server->handing.parts != NULL ? server->handing.parts->count : 0) + 1;
}

static void read_old(struct server *server)
{
    struct run place = raft_log_place(&server->raft_log, next_index(server), overflow_applicable_index(server));
    server->handing.read_number = server_read_entries(server, &place, COMMIT_BATCH_BYTES);
}

void commit_hand_over(struct server *server)
{
    struct raft_log *log = &server->raft_log;
    raft_index handed_index = server->handed_index, last = overflow_applicable_index(server);
    while (next_index(server) <= last && server->handing.read_number == 0 &&
           server->handing.applying_bytes < COMMIT_AHEAD_BYTES && !overflow_holds_entries(server)) {
        raft_index next = next_index(server);
        if (raft_log_has(log, next))
            take(server, raft_log_slice(log, next, last, COMMIT_BATCH_BYTES));
        else
            read_old(server);
    }
    if (server->handed_index > handed_index)
        reads_hand_over(server);
}

/* Notes the format of the newest committed CONFIG entry. */
static void note_format(struct server *server)
{
    const struct raft_log *log = &server->raft_log;
    if (server->format == server->configuration.format)
        return;
    size_t count = log->config_count;
    while (count > 0 && log->configs[count - 1]->index > server->commit_index)
        count--;
    if (count > 0)
        server->format = configuration_format(log->configs[count - 1]);
}

void commit_advance(struct server *server, raft_index index)
{
    if (index <= server->commit_index)
        return;
    assert(index <= raft_log_last_index(&server->raft_log));
    bool was_settled = server_is_settled(server) && server->commit_index >= server->term_begin_index;
    server->commit_index = index;
    note_format(server);
    membership_save_uuid(server);
    membership_end_rejoin(server);
    if (!was_settled && server_is_settled(server)) {
        membership_settled(server);
        joining_propose(server);
    }
    if (server->role != LEADER) /* clients wait for our disk, so the scribe must get a core before the applier */
        server_save_entries(server);
    commit_hand_over(server);
}

void commit_read(struct server *server)
{
    if (server->handing.read_number == 0 || server->letter->number != server->handing.read_number)
        return;
    server->handing.read_number = 0;
    struct batch *entries = server->letter->entries;
    server->letter->entries = NULL;
    if (entries != NULL) {
        take(server, entries);
        reads_hand_over(server);
    }
    commit_hand_over(server);
}

void commit_load(struct server *server, struct snapshot *snapshot)
{
    proposals_abandon(server);
    tags_skip(server);
    if (snapshot->index > server->commit_index)
        server->commit_index = snapshot->index;
    note_format(server);
    membership_end_rejoin(server);
    server->recent_terms = snapshot->recent_terms;
    server->handed_index = snapshot->index;
    server->applied_index = 0;
    server->overflow.peaks = (struct peaks){.base_index = snapshot->index};
    server->handing.read_number = 0;
    server->time.wall_offset_us = snapshot->wall_offset_us;
    server->machine.loads++;
    server_drop_parts(server);
    applier_load(server->applier, snapshot, overflow_begin_load(server));
}

void commit_applied(struct server *server)
{
    const struct letter *letter = server->letter;
    server->handing.applying_bytes -= letter->applied.entry_bytes;
    server->machine.loads -= letter->applied.loads;
    if (server->machine.loads > 0) /* what was applied until now will be replaced by a snapshot */
        return;
    server->machine.bytes = letter->applied.memory_bytes;
    if (letter->applied.is_partial) {
        overflow_abandon_load(server);
        return;
    }
    assert(letter->applied.index > server->applied_index && letter->applied.index <= server->handed_index);
    if (server->settings.is_embedded && server->role == LEADER && server->applied_index < server->term_begin_index &&
        letter->applied.index >= server->term_begin_index)
        server->routing.members_changed = true; /* the program waits for a status, to learn that we have caught up */
    server->applied_index = letter->applied.index;
    server->machine.deadline_us = letter->applied.deadline_us;
    peaks_note(&server->overflow.peaks, server->applied_index, letter->applied.peak_bytes);
    overflow_report_peaks(server);
    overflow_go_on(server);
    digest_applied(server);
    tags_fence(server);
    commit_hand_over(server);
}
