#include "mailraftd/verify.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/memory.h"
#include "storage/ballot.h"
#include "storage/identity.h"
#include "storage/recovery.h"
#include "storage/snapshot.h"
#include "store/dump.h"

/* ---- A snapshot ---- */

/* Loads all portions. Returns the data, or NULL. */
static struct databases *load_data(struct snapshot_reader *reader, struct mailraft_error *err)
{
    struct load *load = load_begin();
    struct dump_head head;
    const uint8_t *bytes;
    size_t size;
    bool last = false;
    while (!last) {
        if (!snapshot_reader_next(reader, &bytes, &size, &last, err)) {
            load_abandon(load);
            return NULL;
        }
        if (!load_read(load, bytes, size, err)) {
            load_abandon(load);
            error_prefix(err, "%s", reader->path);
            return NULL;
        }
    }
    struct databases *databases = load_end(load, &head, err);
    if (databases == NULL)
        error_prefix(err, "%s", reader->path);
    return databases;
}

static void print_snapshot(const char *path, const struct snapshot *snapshot, const struct databases *databases,
                           uint64_t file_bytes)
{
    char uuid[ID_TEXT_MAX], written[32];
    time_t written_s = (time_t)(snapshot->written_us / 1000000);
    struct tm date;
    size_t keys = 0;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        keys += keyspace_count(databases_at(databases, i));
    strftime(written, sizeof written, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&written_s, &date));
    printf("%s: good snapshot cluster_uuid=%s index=%" PRIu64 " term=%" PRIu64 " written=%s keys=%zu bytes=%" PRIu64
           "\n",
           path, id_format(snapshot->cluster_uuid.bytes, uuid), snapshot->index, snapshot->term, written, keys,
           file_bytes);
}

static bool verify_snapshot(const char *path, struct mailraft_error *err)
{
    struct snapshot snapshot;
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    struct databases *databases = NULL;
    if (snapshot_reader_open(reader, NULL, path, "", &snapshot, err)) {
        databases = load_data(reader, err);
        if (databases != NULL)
            print_snapshot(path, &snapshot, databases, reader->size);
        snapshot_fini(&snapshot);
    }
    bool good = databases != NULL;
    databases_free(databases);
    snapshot_reader_close(reader);
    memory_free(reader);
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
        printf("%s: the log has damage that has cost no entry\n", path);
    if (good)
        printf("%s: good data_dir id=%" PRId32 " cluster=%s log_begins_after=%" PRIu64 " last_log=%" PRIu64 "@%" PRIu64
               " files=%" PRIu64 "\n",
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
    snprintf(name, sizeof name, "%s/identity", path);
    return disk_exists(name, &is_folder, err) && (is_folder ? verify_folder(path, err) : verify_snapshot(path, err));
}
