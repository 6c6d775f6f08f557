#include "raft/repair/healing.h"

#include <stdio.h>

#include "base/memory.h"
#include "raft/vote.h"
#include "storage/identity.h"

#define NOTE_COMMIT_US 500000

struct entry_id healing_debt(const struct server *server)
{
    const struct healing *healing = &server->healing;
    return entry_id_is_behind(healing->standing.debt, healing->doubt.bound) ? healing->doubt.bound
                                                                            : healing->standing.debt;
}

bool healing_has_debt(const struct server *server)
{
    return healing_debt(server).index > 0;
}

bool healing_is_due(const struct server *server)
{
    return healing_has_debt(server) || server->healing.log_index > 0 || server->healing.snapshot_index > 0;
}

/* A full disk needs the room to pay the debt. But only a leader certainly has all entries that matter. */
bool healing_keeps_remnant(const struct server *server)
{
    return server->healing.remnant.exists && (server->room.own == MAILRAFT_ROOM_ENOUGH || !vote_leader_lives(server));
}

static struct entry_id durable_end(const struct raft_log *log)
{
    return (struct entry_id){log->durable_index, raft_log_term_at(log, log->durable_index)};
}

/* Sends the standing to the scribe, behind the entries that it describes. */
static void save_standing(struct server *server)
{
    server->healing.standing.commit_index = server_known_commit(server);
    server_save_entries(server);
    scribe_set_standing(server->scribe, server->healing.standing);
}

/* ---- Finding damage ---- */

static void note_found(struct server *server, const struct mailraft_error *damage)
{
    struct healing *healing = &server->healing;
    if (healing->since_us == 0)
        healing->since_us = server->now_us;
    healing->found++;
    server->publishing.due_us = 0;
    log_error(server->log, "Found damage on the disk, and will heal it: %.*s", segment_finding_length(damage),
              damage->message);
}

static void log_debt(const struct server *server)
{
    struct entry_id end = raft_log_end(&server->raft_log), debt = server->healing.standing.debt;
    char index[24] = "?";
    if (debt.index != DEBT_UNBOUNDED)
        snprintf(index, sizeof index, "%" PRIu64, debt.index);
    log_warn(server->log,
             "Our log lacks entries that it had: until it has them again, we vote only for a log that has them "
             "last_log=%" PRIu64 "@%" PRIu64 " had=%s@%" PRIu64,
             end.index, end.term, index, debt.term);
}

void healing_begin(struct server *server, struct storage_opened *opened)
{
    server->healing = (struct healing){
        .standing = opened->standing, .remnant = opened->remnant, .snapshot_index = opened->damaged_snapshot_index};
    opened->remnant = (struct remnant){.exists = false};
    if (healing_is_due(server))
        note_found(server, &opened->damage);
    else if (opened->damage.class != NULL)
        log_warn(server->log, "Passed over damage that has cost no entry: %.*s",
                 segment_finding_length(&opened->damage), opened->damage.message);
    if (healing_has_debt(server))
        log_debt(server);
    if (doubt_begin(server)) {
        struct mailraft_error damage;
        error_raise(&damage, &DAMAGED_ERROR,
                    "%s/" END_MARK_NAME " is missing or damaged, so the log may have lost its end",
                    server->settings.data_dir);
        note_found(server, &damage);
    }
    if (healing_has_debt(server))
        lease_promise_longest(server);
}

/* Returns the run of the catalog that lies at this place, and holds its first entry. NULL: there is none any more. */
static const struct run *find_run(const struct server *server, const struct run *place)
{
    const struct run *run = catalog_find(&server->raft_log.catalog, place->first);
    return run != NULL && run->file == place->file && run->offset == place->offset ? run : NULL;
}

void healing_found_in_log(struct server *server, const struct run *place, const struct mailraft_error *damage)
{
    struct catalog *catalog = &server->raft_log.catalog;
    const struct run *run = find_run(server, place);
    if (run == NULL || run->last <= server->healing.log_index)
        return;
    if (!server->healing.standing.is_aligned || !applier_has_snapshots(server->settings.machine)) {
        server_fail(server, damage);
        return;
    }
    server->healing.log_index = run->last;
    catalog_cut(catalog, catalog->list[catalog->count - 1].last); /* later frames must not join the damaged run */
    note_found(server, damage);
}

void healing_found_in_snapshot(struct server *server, raft_index index, const struct mailraft_error *damage)
{
    if (index != server->compaction.status.index || server->healing.snapshot_index > 0)
        return;
    server->healing.snapshot_index = index;
    note_found(server, damage);
}

/* Lets the log end before an entry that is lost, as the next start would. The standing reaches the scribe before any
 * entry that replaces the rest. */
static void cut_log(struct server *server, raft_index lost_index)
{
    struct healing *healing = &server->healing;
    struct raft_log *log = &server->raft_log;
    raft_index last = lost_index - 1,
               *beyond[] = {&server->commit_index, &server->proven_index, &healing->standing.commit_index};
    if (server->role != FOLLOWER)
        server_transition(server, FOLLOWER, "entry %" PRIu64 " of our log is damaged", lost_index);
    if (entry_id_is_behind(healing->standing.debt, durable_end(log)))
        healing->standing.debt = durable_end(log);
    if (entry_id_is_behind(healing->given_up, durable_end(log)))
        healing->given_up = durable_end(log);
    /* An existing remnant keeps its own copies of the entries in the damaged run, because those may be the good
     * ones. */
    raft_index behind_damage = catalog_find(&log->catalog, lost_index)->last + 1;
    remnant_keep(&healing->remnant, &log->terms, &log->catalog, behind_damage, log->durable_index);
    remnant_note_commit(&healing->remnant, server_known_commit(server));
    raft_log_cut(log, last);
    for (size_t i = 0; i < sizeof beyond / sizeof *beyond; i++)
        *beyond[i] = *beyond[i] < last ? *beyond[i] : last;
    server->handing.read_number = 0;
    server_drop_parts(server);
    server->unsaved_since_us = CLOCK_NEVER;
    server->answer_owed = false;
    membership_adopt(server);
    save_standing(server);
    log_debt(server);
}

void healing_read(struct server *server)
{
    const struct letter *letter = server->letter;
    const struct run *place = &letter->range.place;
    const struct raft_log *log = &server->raft_log;
    if (letter->range.damage == NULL || find_run(server, place) == NULL)
        return;
    healing_found_in_log(server, place, letter->range.damage);
    if (letter->entries != NULL || raft_log_has(log, place->first) || place->first > raft_log_last_index(log) ||
        server->stop_phase == STOPPED)
        return;
    if (place->first > server->handed_index)
        cut_log(server, place->first);
    else if (place->first > server->healing.unreadable_index)
        server->healing.unreadable_index = place->first;
}

/* ---- Healing ---- */

/* Returns whether the archive should learn of the last commit now. It need not while entries wait for the disk,
 * because each frame carries the commit index. A standing would split such entries into two frames, each with a sync,
 * and a slow disk would fall ever further behind. */
static bool archive_is_behind(const struct server *server)
{
    return server->settings.history_us > 0 && server->commit_index > server->healing.standing.commit_index &&
           server->raft_log.durable_index == raft_log_last_index(&server->raft_log) &&
           server->room.own == MAILRAFT_ROOM_ENOUGH && server->now_us >= server->healing.noted_us + NOTE_COMMIT_US;
}

/* The frames learn of a new format, and of each committed CONFIG entry (healing_has_all). */
static void note_commit(struct server *server)
{
    struct log_standing *standing = &server->healing.standing;
    bool is_news = standing->is_aligned
                       ? (server_is_settled(server) && server->configuration.index > standing->commit_index) ||
                             archive_is_behind(server)
                       : server->format >= FORMAT_HEALING;
    if (!is_news)
        return;
    standing->is_aligned = true;
    server->healing.noted_us = server->now_us;
    save_standing(server);
}

static_assert(FORMAT_MARKS == IDENTITY_FORMAT_LOWEST && FORMAT_HIGHEST == IDENTITY_FORMAT_HIGHEST,
              "each format needs a version of the identity");

/* Begins the end mark, and lets the folder lock out the programs that lack the committed format. */
static void save_format(struct server *server)
{
    struct log_standing *standing = &server->healing.standing;
    if (server->format < FORMAT_MARKS || (standing->has_end_mark && server->format <= standing->format) ||
        server->healing.doubt.bound.index > 0)
        return;
    standing->has_end_mark = true;
    standing->format = server->format;
    save_standing(server);
}

/* A log with a debt may lack the entries that added the other members, so it never shows that we are alone. */
static void note_others(struct server *server)
{
    struct log_standing *standing = &server->healing.standing;
    bool has_others = server->configuration.members.count > 1;
    if (!standing->is_aligned || has_others == standing->has_others ||
        (!has_others && (healing_has_debt(server) || !server_is_settled(server))))
        return;
    standing->has_others = has_others;
    save_standing(server);
}

static void end_debt(struct server *server)
{
    struct healing *healing = &server->healing;
    struct entry_id end = durable_end(&server->raft_log);
    if (!entry_id_is_behind(end, healing->doubt.bound))
        healing->doubt.bound = (struct entry_id){0};
    if (healing->standing.debt.index == 0 || entry_id_is_behind(end, healing->standing.debt))
        return;
    struct entry_id committed = healing->remnant.committed;
    if (committed.index > healing->standing.commit_index && terms_have(&server->raft_log.terms, committed))
        healing->standing.commit_index = committed.index;
    healing->standing.debt = (struct entry_id){0};
    remnant_fini(&healing->remnant);
    save_standing(server);
}

/* Returns the entry that a snapshot must hold next; 0: none. If a follower waits for that snapshot, the entries at the
 * end of the damaged run may not be committed without it. So an unreadable entry comes first. */
static raft_index index_to_replace(const struct healing *healing)
{
    return healing->unreadable_index > 0 ? healing->unreadable_index : healing->log_index;
}

/* Lets the log begin behind the snapshot, once that holds the damaged entries. So a file that was cut short is one case
 * of damage, and not one for each of its runs. The witness of the standing lets the scribe leave such a file. */
static void drop_damage(struct server *server)
{
    struct healing *healing = &server->healing;
    struct raft_log *log = &server->raft_log;
    raft_index held = server->compaction.status.index;
    if (held > log->durable_index)
        held = log->durable_index;
    if (healing->log_index > raft_log_last_index(log))
        healing->log_index = raft_log_last_index(log);
    if (healing->log_index == 0 || held < index_to_replace(healing))
        return;
    if (held > raft_log_base_index(log))
        raft_log_drop_upto(log, held);
    healing->unreadable_index = 0;
    if (held >= healing->log_index)
        healing->log_index = 0;
    save_standing(server);
}

static void write_snapshot(struct server *server)
{
    const struct healing *healing = &server->healing;
    raft_index index = index_to_replace(healing);
    bool is_due = (index > server->compaction.status.index && server->applied_index >= index) ||
                  (healing->snapshot_index > 0 && server->applied_index >= healing->snapshot_index);
    if (is_due && !server->digests.parted && compaction_may_retry(server, false))
        compaction_save(server);
}

void healing_go_on(struct server *server)
{
    struct healing *healing = &server->healing;
    note_commit(server);
    save_format(server);
    note_others(server);
    if (healing->since_us == 0)
        return;
    end_debt(server);
    drop_damage(server);
    write_snapshot(server);
    if (healing_is_due(server))
        return;
    log_info(server->log, "Healed the damage took_ms=%.1f", (double)(server->now_us - healing->since_us) / 1000);
    healing->since_us = 0;
    server->publishing.due_us = 0;
}

/* ---- Elections ---- */

bool healing_objects(const struct server *server, const struct message *request)
{
    struct entry_id theirs = {request->has_whole_term ? DEBT_UNBOUNDED : request->last_log_index,
                              request->last_log_term};
    return !request->has_all && entry_id_is_behind(theirs, healing_debt(server));
}

static bool announces_no_change(const struct configuration *configuration)
{
    return configuration->joining_id == 0 && configuration->leaving_id == 0;
}

/* Returns whether the newest CONFIG entry leaves the voters alone, and follows one that announces no change. That one
 * is committed, because a leader appends no other before. */
static bool keeps_voters(const struct server *server)
{
    const struct raft_log *log = &server->raft_log;
    const struct configuration *newest = &server->configuration;
    struct configuration *before = memory_new(sizeof *before);
    struct mailraft_error ignored;
    bool keeps = log->config_count > 1 && configuration_decode(log->configs[log->config_count - 2], before, &ignored) &&
                 announces_no_change(before);
    for (int i = 0; keeps && i < before->members.count; i++)
        keeps = (before->suffrages[i] == VOTER) == configuration_has_voter(newest, before->members.list[i].id);
    for (int i = 0; keeps && i < newest->members.count; i++)
        keeps = (newest->suffrages[i] == VOTER) == configuration_has_voter(before, newest->members.list[i].id);
    memory_free(before);
    return keeps;
}

/* A change of the voters is announced by a CONFIG entry first (joining.h), and that entry needs both voters. */
bool healing_has_all(const struct server *server)
{
    const struct configuration *configuration = &server->configuration;
    return server->healing.standing.is_aligned && quorum_voters(server) == 2 && quorum_counts(server, server->self) &&
           announces_no_change(configuration) &&
           (configuration->index <= server_known_commit(server) || keeps_voters(server));
}

/* A leader that steps down because of damage has cut its log already. */
void healing_led(struct server *server)
{
    server->healing.led = raft_log_end(&server->raft_log);
    if (healing_has_debt(server))
        server->healing.led = (struct entry_id){0};
}

bool healing_has_whole_term(const struct server *server)
{
    struct entry_id end = raft_log_end(&server->raft_log), led = server->healing.led;
    return server->healing.standing.is_aligned && led.index == end.index && led.term == end.term;
}

/* ---- Heartbeats ---- */

void healing_bound_debt(const struct server *server, int position, struct message *heartbeat)
{
    if (!server->peers[position].is_damaged)
        return;
    heartbeat->last_log_index = raft_log_last_index(&server->raft_log);
    heartbeat->last_log_term = raft_log_last_term(&server->raft_log);
    heartbeat->request_incarnation = server->peers[position].incarnation;
}

/* A heartbeat for an earlier process of ours may be older than entries which that process has acknowledged. Entries
 * may also overtake a heartbeat for this process, and be lost to further damage before it arrives. */
void healing_heard(struct server *server)
{
    const struct message *heartbeat = server->message;
    struct entry_id bound = {heartbeat->last_log_index, heartbeat->last_log_term},
                    *debt = &server->healing.standing.debt;
    if (bound.index == 0 || heartbeat->request_incarnation != mailbox_incarnation(server->mailbox))
        return;
    doubt_lower(server, bound);
    if (debt->index != DEBT_UNBOUNDED || bound.term != debt->term ||
        entry_id_is_behind(bound, server->healing.given_up))
        return;
    *debt = bound;
    save_standing(server);
}
