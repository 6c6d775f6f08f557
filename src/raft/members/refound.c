#include "raft/members/refound.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "raft/machine/applier.h"
#include "raft/members/rebuild.h"
#include "storage/folder.h"
#include "storage/log_reader.h"
#include "storage/recovery.h"
#include "storage/snapshot.h"

struct refounding {
    const struct node_settings *settings;
    struct refound_report *report;
    const char *guest; /* see refound_from_backup() */
    struct folder folder;
    struct storage_opened *opened; /* the folder's snapshot and log; zeros: there are none */
    struct rebuild state;
    char temporary[DISK_PATH_MAX + 32]; /* the path of the new snapshot before step 4 */
};

/* ---- The folder ---- */

/* Returns whether an earlier call has ended between steps 4 and 5, or during step 5. */
static bool was_interrupted(const struct refounding *work)
{
    const struct cluster_uuid *marked = &work->folder.next_identity.cluster_uuid;
    return !cluster_uuid_is_none(marked) && memcmp(marked, &work->opened->snapshot.cluster_uuid, sizeof *marked) == 0;
}

/* A log that ends at damage is all that is left of a cluster. The report says so before anything is changed. */
static bool accepts_loss(const void *context, const struct entry *config)
{
    (void)context, (void)config;
    return true;
}

static bool open_folder(struct refounding *work, struct mailraft_error *err)
{
    const struct node_settings *node = work->settings;
    struct folder_settings settings = {.path = node->data_dir,
                                       .owner = {.node_id = node->id},
                                       .pid = node->pid,
                                       .segment_bytes = node->segment_bytes,
                                       .refounds = true,
                                       .guest = work->guest};
    snprintf(settings.owner.cluster_name, sizeof settings.owner.cluster_name, "%s", node->cluster_name);
    if (!folder_open(&work->folder, &settings, err))
        return false;
    work->opened->ballot = work->folder.ballot.ballot;
    struct recovery_settings log = {.data_dir = node->data_dir,
                                    .data_id = work->folder.identity.data_id,
                                    .cluster_uuid = work->folder.identity.cluster_uuid,
                                    .changes_nothing = true,
                                    .healers = {.exist = accepts_loss}};
    if (!recovery_find_snapshot(&log, work->opened, err))
        return false;
    return was_interrupted(work) /* a part of the old log may be gone */ || recovery_run(&log, work->opened, NULL, err);
}

static bool open_folder_if_made(struct refounding *work, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX + 16];
    bool made;
    snprintf(path, sizeof path, "%s/identity", work->settings->data_dir);
    return disk_exists(path, &made, err) && (!made || open_folder(work, err));
}

static bool has_data(const struct refounding *work)
{
    return work->opened->snapshot.index > 0 || work->opened->terms.last_index > 0 ||
           work->opened->standing.debt.index > 0;
}

/* ---- Step 1: loading ---- */

static bool load_folder(struct refounding *work, struct mailraft_error *err)
{
    const struct snapshot *snapshot = &work->opened->snapshot;
    char path[DISK_PATH_MAX];
    struct snapshot_source source = {.path = snapshot_path(work->folder.path, snapshot->index, snapshot->term, path)};
    bool good = snapshot->index == 0 || rebuild_load(&work->state, &source, NULL, err);
    while (good && work->state.head.index < work->opened->terms.last_index) {
        struct run run = *catalog_find(&work->opened->catalog, work->state.head.index + 1);
        run.first = work->state.head.index + 1;
        struct batch *entries = log_reader_read_now(work->folder.path, &run, err);
        good = entries != NULL;
        for (size_t i = 0; good && i < entries->count; i++)
            good = rebuild_apply(&work->state, entries->list[i], NULL, err);
        batch_free(entries);
    }
    return good;
}

static bool decode_members(const struct entry *config, const struct node_settings *settings,
                           struct configuration *configuration, struct mailraft_error *err)
{
    if (!configuration_decode(config, configuration, err)) {
        err->class = &DAMAGED_ERROR;
        return false;
    }
    return configuration_check_machine(configuration, settings, "The data", err);
}

/* Decodes the newest CONFIG entry of what was loaded. */
static bool read_members(const struct refounding *work, struct configuration *configuration, struct mailraft_error *err)
{
    return decode_members(work->state.head.config, work->settings, configuration, err);
}

/* Checks the folder's newest CONFIG entry before the machine sees data that may not be meant for it. */
static bool check_machine(struct refounding *work, struct mailraft_error *err)
{
    const struct storage_opened *opened = work->opened;
    const struct entry *newest =
        opened->config_count > 0 ? opened->configs[opened->config_count - 1] : opened->snapshot.config;
    return newest == NULL || decode_members(newest, work->settings, &work->report->former, err) ||
           error_prefix(err, "data_dir %s", work->settings->data_dir);
}

/* If the head shows that the backup is not meant for this machine, that explains more than the machine's error. */
bool refound_load_backup(const struct node_settings *settings, const struct snapshot_source *backup,
                         struct snapshot *head, struct mailraft_error *err)
{
    struct configuration configuration;
    struct rebuild state = {.machine = settings->machine};
    bool is_loaded = rebuild_load(&state, backup, NULL, err);
    *head = state.head;
    if (head->config != NULL && !decode_members(head->config, settings, &configuration, err))
        return error_prefix(err, "%s", backup->path);
    return is_loaded;
}

static bool report_old_data(struct refounding *work, struct mailraft_error *err)
{
    struct refound_report *report = work->report;
    report->source = REFOUND_OLD_DATA;
    report->last_index = work->state.head.index;
    report->last_term = work->state.head.term;
    report->last_wall_us = work->state.head.time_us + work->state.head.wall_offset_us;
    return read_members(work, &report->former, err);
}

/* ---- Step 2: the new snapshot ---- */

raft_term refound_term(raft_term old_term, int64_t wall_us)
{
    int64_t seconds = clock_earlier(wall_us / 1000000 - REFOUND_EPOCH_S, REFOUND_SECONDS_MAX);
    return (seconds > 0 && (raft_term)seconds > old_term ? (raft_term)seconds : old_term) + REFOUND_TERM_GAP;
}

static void draw_configuration(struct refounding *work, bool is_survivor)
{
    const struct node_settings *settings = work->settings;
    struct configuration *founded = &work->report->founded;
    raft_term voted_term = work->folder.ballot.ballot.term;
    struct data_id data_id;
    founded->index = work->state.head.index + REFOUND_INDEX_GAP;
    founded->term =
        refound_term(voted_term > work->state.head.term ? voted_term : work->state.head.term, clock_wall_us());
    founded->feature_level = work->report->former.feature_level;
    memcpy(founded->version, work->report->former.version, sizeof founded->version);
    random_bytes(founded->uuid.bytes, sizeof founded->uuid.bytes);
    if (is_survivor)
        cluster_uuid_make_successor(&founded->uuid, &work->report->former.uuid);
    random_bytes(data_id.bytes, sizeof data_id.bytes);
    configuration_add(founded, &settings->members.list[members_find(&settings->members, settings->id)], &data_id,
                      VOTER);
    founded->memory_bytes_max[0] = settings->memory_bytes_max;
}

/* Applies the new CONFIG entry like any other, because the state may contain the index of its last entry. */
static bool apply_configuration(struct refounding *work, struct mailraft_error *err)
{
    const struct configuration *founded = &work->report->founded;
    struct mailraft_buffer payload = {.bytes = NULL};
    configuration_encode(founded, &payload);
    struct entry *entry =
        entry_new(ENTRY_CONFIG, founded->term, founded->index, work->state.head.time_us, payload.bytes, payload.size);
    bool good = rebuild_apply(&work->state, entry, NULL, err);
    entry_drop(entry);
    buffer_fini(&payload);
    return good;
}

static bool write_snapshot(struct refounding *work, struct mailraft_error *err)
{
    struct mailraft_error ignored;
    work->state.head.cluster_uuid = work->report->founded.uuid;
    work->state.head.recent_terms.count = 0;
    work->state.head.written_us = clock_wall_us();
    disk_unlink(work->temporary, &ignored); /* after a power cut in a rename, it may also name the old snapshot */
    bool good = rebuild_write(&work->state, work->temporary, err);
    if (!good)
        disk_unlink(work->temporary, &ignored); /* it may have filled the disk */
    return good;
}

/* ---- Steps 3 to 5 ---- */

static bool publish(struct refounding *work, struct mailraft_error *err)
{
    const struct configuration *founded = &work->report->founded;
    struct identity identity = work->folder.identity;
    identity.data_id = founded->data_ids[0];
    identity.cluster_uuid = founded->uuid;
    return folder_begin_founding(&work->folder, &identity, work->settings->founder_awaits_peers, err) &&
           snapshot_publish(work->folder.path, work->temporary, founded->index, founded->term, err);
}

/* Syncs the snapshot's name before the old log goes, because an earlier process may have died in step 4. */
static bool complete(struct refounding *work, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    return disk_sync_folder(snapshot_folder(work->folder.path, path), err) &&
           folder_end_founding(&work->folder, work->state.head.term, work->settings->segment_bytes, err);
}

/* ---- The whole ---- */

static bool found(struct refounding *work, bool is_survivor, struct mailraft_error *err)
{
    draw_configuration(work, is_survivor);
    return apply_configuration(work, err) && write_snapshot(work, err) && publish(work, err) && complete(work, err);
}

/* A folder without data may have heard the time of another cluster. */
static bool forget_offset(struct refounding *work, struct mailraft_error *err)
{
    struct ballot_file *ballot = &work->folder.ballot;
    return ballot->offset.epoch == 0 || ballot_save_offset(ballot, (struct clock_offset){.epoch = 0}, err);
}

static bool restore(struct refounding *work, const struct snapshot_source *backup, struct mailraft_error *err)
{
    if (has_data(work))
        return true;
    if (!refound_load_backup(work->settings, backup, &work->state.head, err) || !forget_offset(work, err) ||
        !report_old_data(work, err) || (work->folder.lock == NULL && !open_folder(work, err)))
        return false;
    if (has_data(work))
        return error_raise(err, &LOCKED_ERROR, "data_dir %s was used while the backup was read", work->folder.path);
    return found(work, false, err);
}

/* A folder with the mark of an interrupted call would never start otherwise. */
static bool is_confirmed(const struct refounding *work)
{
    return work->folder.founding || cluster_uuid_fits(&work->settings->confirmed_uuid, &work->report->former.uuid);
}

/* Accepts a repetition of the call that has founded this cluster, as long as the node has not led it. */
static bool check_is_done(struct refounding *work, struct mailraft_error *err)
{
    char found[ID_TEXT_MAX], confirmed[ID_TEXT_MAX];
    const struct configuration *former = &work->report->former;
    work->report->source = REFOUND_DONE;
    return (cluster_uuid_succeeds(&former->uuid, &work->settings->confirmed_uuid) && former->members.count == 1 &&
            work->opened->terms.last_index == former->index) ||
           error_raise(err, &LOCKED_ERROR,
                       "Nothing was changed, because data_dir %s belongs to cluster_uuid=%s, not to the confirmed %s. "
                       "If this cluster needs a recovery, print a new plan",
                       work->settings->data_dir, id_format(former->uuid.bytes, found),
                       id_format(work->settings->confirmed_uuid.bytes, confirmed));
}

static bool run(struct refounding *work, const struct snapshot_source *backup, bool only_plans,
                struct mailraft_error *err)
{
    if (!applier_check_machine(work->settings->machine, err))
        return false;
    if (!applier_has_snapshots(work->settings->machine))
        return error_raise(err, &CONFIG_ERROR, "A new cluster needs a snapshot, and this state machine writes none");
    if (!open_folder_if_made(work, err))
        return false;
    if (was_interrupted(work)) {
        work->report->source = REFOUND_INTERRUPTED;
        return load_folder(work, err) && read_members(work, &work->report->founded, err) &&
               (only_plans || complete(work, err));
    }
    if (backup != NULL)
        return restore(work, backup, err);
    if (!has_data(work))
        return error_raise(err, &LOCKED_ERROR, "data_dir %s has no data; choose another survivor, or restore a backup",
                           work->settings->data_dir);
    const struct mailraft_error *damage = &work->opened->damage;
    if (work->opened->terms.last_index == 0)
        return error_raise(err, &DAMAGED_ERROR,
                           "%.*s; nothing is left before the damage, so choose another survivor, or restore a backup",
                           segment_finding_length(damage), damage->message);
    work->report->is_cut = work->opened->standing.debt.index > 0;
    if (!check_machine(work, err))
        return false;
    if (!is_confirmed(work))
        return check_is_done(work, err);
    return load_folder(work, err) && report_old_data(work, err) && (only_plans || found(work, true, err));
}

static bool refound(const struct node_settings *settings, const struct snapshot_source *backup, const char *guest,
                    bool only_plans, struct refound_report *report, struct mailraft_error *err)
{
    struct refounding *work = memory_new(sizeof *work);
    memset(report, 0, sizeof *report);
    work->settings = settings;
    work->state.machine = settings->machine;
    work->report = report;
    work->guest = guest;
    work->opened = memory_new(sizeof *work->opened);
    snprintf(work->temporary, sizeof work->temporary, "%s/snapshot/" SNAPSHOT_WRITING ".tmp", settings->data_dir);
    bool good = run(work, backup, only_plans, err);
    struct clock_offset own = work->folder.ballot.offset;
    report->downtime_us =
        clock_wall_us() - work->state.head.time_us - (own.epoch != 0 ? own.us : work->state.head.wall_offset_us);
    rebuild_fini(&work->state);
    storage_opened_free(work->opened);
    folder_close(&work->folder);
    memory_free(work);
    return good;
}

bool refound_from_backup(const struct node_settings *settings, const struct snapshot_source *backup, const char *guest,
                         struct refound_report *report, struct mailraft_error *err)
{
    return refound(settings, backup, guest, false, report, err);
}

bool refound_from_folder(const struct node_settings *settings, bool only_plans, struct refound_report *report,
                         struct mailraft_error *err)
{
    return refound(settings, NULL, NULL, only_plans, report, err);
}
