#include "mailraftd/backups/verify.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/date.h"
#include "base/line.h"
#include "base/memory.h"
#include "data/keyspace.h"
#include "mailraftd/config.h"
#include "mailraftd/backups/inlet.h"
#include "raft/members/refound.h"
#include "storage/ballot.h"
#include "storage/identity.h"
#include "storage/recovery.h"
#include "store/feature.h"
#include "store/store.h"
#include "store/users/user_bulletin.h"

/* ---- A snapshot ---- */

bool verify_open_source(const char *path, struct snapshot_source *source, struct mailraft_error *err)
{
    *source = (struct snapshot_source){.path = inlet_name(path)};
    if (!inlet_is_needed(path))
        return true;
    source->read = inlet_read;
    source->context = inlet_open(path, &DAMAGED_ERROR, err);
    return source->context != NULL;
}

void verify_close_source(struct snapshot_source *source)
{
    inlet_close(source->context);
}

static size_t count_keys(const struct mailraft_machine *machine, int64_t time_us)
{
    struct mailraft_buffer query = {.bytes = NULL}, state = {.bytes = NULL};
    struct store_request request;
    store_request_begin(&request, &query, 0);
    store_request_ops(&request);
    store_request_op(&request, STORE_STATE, NULL, 0);
    machine->read(machine->context, query.bytes, query.size, time_us, &state);
    if (stale_answer_take(&(struct text){state.bytes, state.size})) { /* the data have users */
        store_request_stamp(&query, (struct user_stamp){.version = STAMP_UNCHECKED});
        buffer_clear(&state);
        machine->read(machine->context, query.bytes, query.size, time_us, &state);
    }
    assert(state.size == (1 + 2 * DATABASE_COUNT) * sizeof(uint64_t));
    size_t keys = 0;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        keys += bytes_get_u64(state.bytes + (1 + 2 * i) * sizeof(uint64_t));
    buffer_fini(&query);
    buffer_fini(&state);
    return keys;
}

static void print_snapshot(const char *path, const struct snapshot *snapshot, size_t keys)
{
    char uuid[ID_TEXT_MAX], written[DATE_TEXT_MAX];
    date_format(snapshot->written_us, DATE_SECONDS, written);
    printf("%s: good snapshot cluster_uuid=%s index=%" PRIu64 " term=%" PRIu64 " written=%s keys=%zu bytes=%" PRIu64
           "\n",
           path, id_format(snapshot->cluster_uuid.bytes, uuid), snapshot->index, snapshot->term, written, keys,
           snapshot->file_bytes);
}

static bool verify_snapshot(const char *path, struct mailraft_error *err)
{
    struct snapshot_source source;
    if (!verify_open_source(path, &source, err))
        return false;
    struct snapshot snapshot = {.index = 0};
    struct store *store = store_new(CONFIG_CACHE_BYTES_MAX, FEATURE_HIGHEST);
    struct mailraft_machine machine = store_machine(store);
    const struct node_settings settings = {
        .machine = &machine, .feature_highest = FEATURE_HIGHEST, .format_level = FEATURE_ANSWERS};
    bool good = refound_load_backup(&settings, &source, &snapshot, err);
    if (good)
        print_snapshot(source.path, &snapshot, count_keys(&machine, snapshot.time_us));
    snapshot_fini(&snapshot);
    store_abandon(store);
    verify_close_source(&source);
    return good;
}

/* ---- A data folder ---- */

static bool verify_log(const char *path, const struct identity *identity, struct ballot ballot,
                       const struct snapshot *snapshot, struct mailraft_error *err)
{
    struct recovery_settings settings = {.data_dir = path,
                                         .data_id = identity->data_id,
                                         .cluster_uuid = identity->cluster_uuid,
                                         .snapshot = snapshot->index > 0 ? snapshot : NULL,
                                         .changes_nothing = true};
    struct storage_opened *opened = memory_new(sizeof *opened);
    opened->ballot = ballot;
    bool good = recovery_run(&settings, opened, NULL, err);
    if (good && opened->damage.class != NULL)
        printf("%s: the log has corruption, but no entry was lost\n", path);
    if (good)
        line_print(stdout,
                   "%s: good data_dir id=%" PRId32 " cluster=%s log_begins_after=%" PRIu64 " last_log=%" PRIu64
                   "@%" PRIu64 " files=%" PRIu64,
                   path, identity->node_id, identity->cluster_name, opened->terms.base_index, opened->terms.last_index,
                   terms_last(&opened->terms), opened->files);
    storage_opened_free(opened);
    return good;
}

static bool verify_ballot(const char *path, struct ballot *ballot, struct mailraft_error *err)
{
    char name[DISK_PATH_MAX + 16];
    struct ballot_file file;
    snprintf(name, sizeof name, "%s/ballot", path);
    bool good = ballot_open(&file, name, err);
    if (good)
        *ballot = file.ballot;
    ballot_close(&file);
    return good;
}

static bool verify_contents(const char *path, struct mailraft_error *err)
{
    char name[DISK_PATH_MAX + 16];
    struct identity identity;
    struct ballot ballot;
    struct snapshot snapshot;
    snprintf(name, sizeof name, "%s/identity", path);
    if (!identity_read(name, &identity, err) || !verify_ballot(path, &ballot, err) ||
        !snapshot_find(path, &snapshot, err))
        return false;
    bool good = snapshot.index == 0 || verify_snapshot(snapshot_path(path, snapshot.index, snapshot.term, name), err);
    good = good && verify_log(path, &identity, ballot, &snapshot, err);
    snapshot_fini(&snapshot);
    return good;
}

/* Verifies a data folder. Holds its lock, so that no node can start in it meanwhile. */
static bool verify_folder(const char *path, struct mailraft_error *err)
{
    char name[DISK_PATH_MAX + 16];
    snprintf(name, sizeof name, "%s/lock", path);
    struct disk_file *lock = disk_open(name, DISK_OPEN, err);
    if (lock == NULL)
        return false;
    bool good =
        disk_lock(lock, err) ||
        (error_is(err, &LOCKED_ERROR) &&
         error_raise(err, &LOCKED_ERROR, "data_dir %s is in use: stop the node, or verify its snapshots", path));
    good = good && verify_contents(path, err);
    disk_close(lock);
    return good;
}

bool verify(const char *path, struct mailraft_error *err)
{
    char name[DISK_PATH_MAX + 16];
    bool is_folder;
    if (strcmp(path, "-") == 0)
        return verify_snapshot(path, err);
    snprintf(name, sizeof name, "%s/identity", path);
    return disk_exists(name, &is_folder, err) && (is_folder ? verify_folder(path, err) : verify_snapshot(path, err));
}
