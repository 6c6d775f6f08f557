#include "storage/folder.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/random.h"
#include "base/wording.h"
#include "storage/archive.h"
#include "storage/end_mark.h"

#define PATH_MAX_BYTES (DISK_PATH_MAX + 16) /* the path of the folder and a name in it */

static const char *const SUBFOLDERS[] = {"log", "snapshot"};

static const char *path_of(const struct folder *folder, const char *name, char *path)
{
    snprintf(path, PATH_MAX_BYTES, "%s/%s", folder->path, name);
    return path;
}

static bool has(const struct folder *folder, const char *name, bool *exists, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    return disk_exists(path_of(folder, name, path), exists, err);
}

/* ---- Whose it is ---- */

static bool is_our_name(const char *name)
{
    static const char *const OURS[] = {"identity", "identity.tmp", "ballot", "ballot.tmp", "lock", "log", "snapshot",
                                       ARCHIVE_NAME, END_MARK_NAME, "memory", "memory.tmp", "addresses",
                                       "addresses.tmp",
                                       /* mailraftd writes these: */
                                       "known-users", "known-users.tmp", "dump", "dump.new", "dump.rights"};
    for (size_t i = 0; i < sizeof OURS / sizeof *OURS; i++)
        if (strcmp(name, OURS[i]) == 0)
            return true;
    return false;
}

static bool is_mark(const char *name)
{
    return strcmp(name, "founding") == 0 || strcmp(name, FOLDER_RESTORED) == 0 ||
           strcmp(name, FOLDER_CONTRADICTED) == 0;
}

/* Refuses a folder that has other people's files in it but no identity. Once there is an identity, operators may keep
 * files of their own beside it. */
static bool check_names(const struct folder *folder, const char *guest, struct mailraft_error *err)
{
    struct disk_names names;
    bool identity;
    if (guest != NULL && (is_our_name(guest) || is_mark(guest)))
        return error_raise(err, &LOCKED_ERROR, "data_dir %s needs the name %s for itself; rename that file",
                           folder->path, guest);
    if (!has(folder, "identity", &identity, err))
        return false;
    if (identity)
        return true;
    if (!disk_list(folder->path, &names, err))
        return false;
    size_t i = 0;
    while (i < names.count && (is_our_name(names.names[i]) || (guest != NULL && strcmp(names.names[i], guest) == 0)))
        i++;
    bool ours = i == names.count;
    if (!ours)
        error_raise(err, &LOCKED_ERROR,
                    "data_dir %s contains %s but no identity, so it is not a data folder; choose one that is empty or "
                    "missing",
                    folder->path, names.names[i]);
    disk_names_free(&names);
    return ours;
}

/* Raises an error that names the process which holds the lock, if its pid can be read. */
static bool refuse_in_use(struct folder *folder, struct mailraft_error *err)
{
    struct mailraft_error ignored;
    char text[16] = "";
    size_t got;
    int pid = disk_read(folder->lock, 0, text, sizeof text - 1, &got, &ignored) ? atoi(text) : 0;
    if (pid <= 0)
        return error_raise(err, &LOCKED_ERROR, "data_dir %s is in use by another process", folder->path);
    return error_raise(err, &LOCKED_ERROR, "data_dir %s is in use by process %d", folder->path, pid);
}

static bool take_lock(struct folder *folder, int32_t pid, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    folder->lock = disk_open(path_of(folder, "lock", path), DISK_CREATE, err);
    if (folder->lock == NULL)
        return false;
    if (!disk_lock(folder->lock, err))
        return error_is(err, &LOCKED_ERROR) ? refuse_in_use(folder, err) : false;
    /* Overwrites the old pid before it cuts off the rest, so that another process always reads a whole line. */
    char text[16];
    size_t length = (size_t)snprintf(text, sizeof text, "%" PRId32 "\n", pid);
    if (disk_write(folder->lock, 0, text, length, err) && disk_truncate(folder->lock, length, err))
        return true;
    return error_is(err, &FULL_ERROR); /* the lock counts without the pid, too */
}

static bool check_owner(struct folder *folder, const struct identity *owner, struct mailraft_error *err)
{
    const struct identity *found = &folder->identity;
    char path[PATH_MAX_BYTES];
    if (!identity_read(path_of(folder, "identity", path), &folder->identity, err))
        return false;
    if (found->node_id == owner->node_id && strcmp(found->cluster_name, owner->cluster_name) == 0)
        return true;
    return error_raise(err, &LOCKED_ERROR,
                       "data_dir %s belongs to node %" PRId32 " of cluster \"%s\", not to node %" PRId32
                       " of cluster \"%s\"",
                       folder->path, found->node_id, found->cluster_name, owner->node_id, owner->cluster_name);
}

/* ---- Making ---- */

/* Sets *unused to whether nothing was ever stored in a subfolder. An interrupted making may have left files there: the
 * first segment of the log without any frame, or a part of it under its temporary name. */
static bool is_unused(const char *path, const struct disk_names *names, bool *unused, struct mailraft_error *err)
{
    *unused = true;
    for (size_t i = 0; *unused && i < names->count; i++) {
        if (strcmp(names->names[i], "00000001.seg.tmp") == 0)
            continue;
        char file[PATH_MAX_BYTES + 16];
        uint64_t number;
        *unused = segment_number(names->names[i], &number) && number == 1;
        snprintf(file, sizeof file, "%s/%s", path, names->names[i]);
        if (*unused && !segment_is_unused(file, unused, err))
            return false;
    }
    return true;
}

static bool check_subfolder_unused(const struct folder *folder, const char *name, struct mailraft_error *err)
{
    bool exists, unused;
    if (!has(folder, name, &exists, err))
        return false;
    if (!exists)
        return true;
    char path[PATH_MAX_BYTES];
    struct disk_names names;
    if (!disk_list(path_of(folder, name, path), &names, err))
        return false;
    bool checked = is_unused(path, &names, &unused, err);
    disk_names_free(&names);
    if (!checked || unused)
        return checked;
    return error_raise(err, &DAMAGED_ERROR,
                       "%s/identity is missing, although the folder %s beside it was used; " DATA_DIR_ADVICE,
                       folder->path, name);
}

static bool check_subfolders_unused(const struct folder *folder, struct mailraft_error *err)
{
    for (size_t i = 0; i < sizeof SUBFOLDERS / sizeof *SUBFOLDERS; i++)
        if (!check_subfolder_unused(folder, SUBFOLDERS[i], err))
            return false;
    return check_subfolder_unused(folder, ARCHIVE_NAME, err);
}

/* Refuses a ballot that is damaged or has a term, because there must have been an identity once: the ballot is durable
 * before it gets its name, and is only used when there is an identity. */
static bool check_ballot_unused(const struct folder *folder, struct mailraft_error *err)
{
    bool exists;
    if (!has(folder, "ballot", &exists, err))
        return false;
    if (!exists)
        return true;
    char path[PATH_MAX_BYTES];
    struct ballot_file ballot;
    if (!ballot_open(&ballot, path_of(folder, "ballot", path), err))
        return false;
    ballot_close(&ballot);
    if (ballot.ballot.term == 0)
        return true;
    return error_raise(err, &DAMAGED_ERROR,
                       "%s/identity is missing, although the ballot beside it has term %" PRIu64 "; " DATA_DIR_ADVICE,
                       folder->path, ballot.ballot.term);
}

/* Syncs all folders above the data folder, because its path must be durable before the node promises anything.
 * disk_make_folder() syncs those that it makes, but an earlier process may have died after making one. */
static bool sync_parents(const char *path, struct mailraft_error *err)
{
    char parent[DISK_PATH_MAX];
    snprintf(parent, sizeof parent, "%s", path);
    char *slash;
    do {
        slash = strrchr(parent, '/');
        slash[slash == parent ? 1 : 0] = '\0'; /* the root keeps its slash */
        /* Ignores folders that we may not read, or whose file system is read-only or cannot sync folders. No mailraft
         * has made them. */
        if (!disk_sync_folder(parent, err) && err->os_errno != EACCES && err->os_errno != EROFS &&
            err->os_errno != EINVAL)
            return false;
    } while (slash != parent);
    return true;
}

static bool make_subfolders(const struct folder *folder, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    for (size_t i = 0; i < sizeof SUBFOLDERS / sizeof *SUBFOLDERS; i++)
        if (!disk_make_folder(path_of(folder, SUBFOLDERS[i], path), err))
            return false;
    return true;
}

static bool make_ballot(const struct folder *folder, struct mailraft_error *err)
{
    char temporary[PATH_MAX_BYTES], path[PATH_MAX_BYTES];
    return ballot_make(path_of(folder, "ballot.tmp", temporary), err) &&
           disk_rename(temporary, path_of(folder, "ballot", path), err);
}

static bool make_log(const struct folder *folder, uint64_t segment_bytes, const struct identity *identity,
                     struct mailraft_error *err)
{
    struct segment_header header = {
        .data_id = identity->data_id, .number = 1, .size = segment_size(1, segment_bytes, 0)};
    return segment_make(folder->path, &header, NULL, err);
}

/* Makes or replaces the identity. The caller syncs the folder. */
static bool make_identity(const struct folder *folder, const struct identity *identity, struct mailraft_error *err)
{
    char temporary[PATH_MAX_BYTES], path[PATH_MAX_BYTES];
    return identity_write(path_of(folder, "identity.tmp", temporary), identity, err) &&
           disk_rename(temporary, path_of(folder, "identity", path), err);
}

/* Makes everything in the folder. The order matters: all the rest must be durable before there is an identity. */
static bool make_all(struct folder *folder, const struct folder_settings *settings, struct mailraft_error *err)
{
    struct identity identity = settings->owner;
    random_bytes(identity.data_id.bytes, sizeof identity.data_id.bytes);
    memset(&identity.cluster_uuid, 0, sizeof identity.cluster_uuid);
    return make_subfolders(folder, err) && make_log(folder, settings->segment_bytes, &identity, err) &&
           make_ballot(folder, err) && disk_sync_folder(folder->path, err) && make_identity(folder, &identity, err);
}

/* Makes everything in a folder that has no identity, unless something in it was used before. */
static bool make_missing(struct folder *folder, const struct folder_settings *settings, struct mailraft_error *err)
{
    bool identity;
    if (!has(folder, "identity", &identity, err))
        return false;
    folder->made = !identity;
    if (identity)
        return true;
    return check_subfolders_unused(folder, err) && check_ballot_unused(folder, err) &&
           sync_parents(folder->path, err) && make_all(folder, settings, err);
}

/* ---- Opening ---- */

static bool open_ballot(struct folder *folder, struct mailraft_error *err)
{
    bool exists;
    if (!has(folder, "ballot", &exists, err))
        return false;
    char path[PATH_MAX_BYTES];
    if (!exists)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s is missing, and without it this node does not know its term and vote; " DATA_DIR_ADVICE,
                           path_of(folder, "ballot", path));
    return ballot_open(&folder->ballot, path_of(folder, "ballot", path), err);
}

static bool check_founding(struct folder *folder, bool refounds, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    if (!has(folder, "founding", &folder->founding, err))
        return false;
    if (!folder->founding)
        return true;
    if (!refounds)
        return error_raise(err, &LOCKED_ERROR, "data_dir %s: %s was interrupted; repeat that command", folder->path,
                           wording_get()->refounding);
    return identity_read(path_of(folder, "founding", path), &folder->next_identity, err) ||
           error_is(err, &DAMAGED_ERROR);
}

bool folder_is_to_blame(int os_errno)
{
    static const int REFUSALS[] = {EACCES, EPERM, EROFS,        ENOTDIR, EISDIR, EEXIST,
                                   ENOENT, ELOOP, ENAMETOOLONG, ENOLCK,  ESPIPE, ENXIO};
    for (size_t i = 0; i < sizeof REFUSALS / sizeof *REFUSALS; i++)
        if (os_errno == REFUSALS[i])
            return true;
    return false;
}

bool folder_open(struct folder *folder, const struct folder_settings *settings, struct mailraft_error *err)
{
    assert(settings->path[0] == '/');
    *folder = (struct folder){.made = false};
    snprintf(folder->path, sizeof folder->path, "%s", settings->path);
    if (disk_make_folder(folder->path, err) && check_names(folder, settings->guest, err) &&
        take_lock(folder, settings->pid, err) && make_missing(folder, settings, err) &&
        check_owner(folder, &settings->owner, err) && check_founding(folder, settings->refounds, err) &&
        open_ballot(folder, err) && disk_sync_folder(folder->path, err) && ballot_renew(&folder->ballot, err))
        return true;
    folder_close(folder);
    if (folder_is_to_blame(err->os_errno))
        err->class = &LOCKED_ERROR;
    return false;
}

void folder_close(struct folder *folder)
{
    ballot_close(&folder->ballot);
    disk_close(folder->lock);
    folder->lock = NULL;
}

/* ---- While it is open ---- */

static bool replace_identity(struct folder *folder, const struct identity *identity, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    struct mailraft_error ignored;
    /* After a power cut in a rename, the temporary name may be a second name of the identity itself. */
    disk_unlink(path_of(folder, "identity.tmp", path), &ignored);
    if (!make_identity(folder, identity, err) || !disk_sync_folder(folder->path, err))
        return false;
    folder->identity = *identity;
    return true;
}

const char *folder_read_text(const char *data_dir, const char *name, char *text, size_t size)
{
    char path[PATH_MAX_BYTES];
    struct mailraft_error ignored;
    size_t got = 0;
    snprintf(path, sizeof path, "%s/%s", data_dir, name);
    struct disk_file *file = disk_open(path, DISK_READ, &ignored);
    bool is_read = file != NULL && disk_read(file, 0, text, size - 1, &got, &ignored);
    disk_close(file);
    text[is_read ? got : 0] = '\0';
    return text;
}

bool folder_write_text(const struct folder *folder, const char *name, const char *text, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES], temporary[PATH_MAX_BYTES + 4];
    snprintf(temporary, sizeof temporary, "%s.tmp", path_of(folder, name, path));
    struct disk_file *file = disk_open(temporary, DISK_REPLACE, err);
    bool is_written = file != NULL && disk_write(file, 0, text, strlen(text), err) && disk_sync(file, err);
    disk_close(file);
    if (!is_written || !disk_rename(temporary, path, err))
        return error_is(err, &FULL_ERROR);
    return disk_sync_folder(folder->path, err);
}

uint64_t folder_read_memory(const char *data_dir)
{
    char text[19], *end;
    long long bytes = strtoll(folder_read_text(data_dir, "memory", text, sizeof text), &end, 10);
    return bytes > 0 && *end == '\n' ? (uint64_t)bytes : 0;
}

bool folder_has_other_members(const char *data_dir)
{
    char path[PATH_MAX_BYTES];
    struct mailraft_error ignored;
    struct ballot_file ballot;
    snprintf(path, sizeof path, "%s/ballot", data_dir);
    bool has_others = ballot_open(&ballot, path, &ignored) && ballot.has_others;
    ballot_close(&ballot);
    return has_others;
}

bool folder_note_memory(struct folder *folder, uint64_t bytes, struct mailraft_error *err)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64 "\n", bytes);
    return bytes == 0 || bytes == folder_read_memory(folder->path) || folder_write_text(folder, "memory", text, err);
}

bool folder_mark(const struct folder *folder, const char *mark, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    struct disk_file *file = disk_open(path_of(folder, mark, path), DISK_CREATE, err);
    bool is_made = file != NULL && disk_sync(file, err);
    disk_close(file);
    return is_made && disk_sync_folder(folder->path, err);
}

bool folder_is_marked(const struct folder *folder, const char *mark, bool *is_marked, struct mailraft_error *err)
{
    return has(folder, mark, is_marked, err);
}

bool folder_save_uuid(struct folder *folder, const struct cluster_uuid *uuid, struct mailraft_error *err)
{
    struct identity identity = folder->identity;
    identity.cluster_uuid = *uuid;
    return replace_identity(folder, &identity, err);
}

bool folder_note_format(struct folder *folder, uint32_t format, struct mailraft_error *err)
{
    if (format < IDENTITY_FORMAT_LOWEST || format <= folder->identity.format)
        return true;
    struct identity identity = folder->identity;
    identity.format = format;
    return replace_identity(folder, &identity, err);
}

/* ---- Founding a new cluster ---- */

bool folder_begin_founding(struct folder *folder, const struct identity *next, bool awaits_peers,
                           struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    struct mailraft_error ignored;
    folder->next_identity = *next;
    disk_unlink(path_of(folder, FOLDER_RESTORED, path), &ignored);
    return identity_write(path_of(folder, "founding", path), next, err) && disk_sync_folder(folder->path, err) &&
           (!awaits_peers || folder_mark(folder, FOLDER_RESTORED, err));
}

static bool remove_log(const struct folder *folder, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct disk_names names;
    uint64_t number;
    if (!disk_list(segment_folder(folder->path, path), &names, err))
        return false;
    bool good = true;
    for (size_t i = 0; good && i < names.count; i++)
        if (segment_number(names.names[i], &number))
            good = disk_unlink(segment_path(folder->path, number, path), err);
    disk_names_free(&names);
    return good;
}

bool folder_end_founding(struct folder *folder, raft_term term, uint64_t segment_bytes, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    struct mailraft_error ignored;
    /* After a power cut in a rename, the temporary name may be a second name of the identity itself. */
    disk_unlink(path_of(folder, "identity.tmp", path), &ignored);
    disk_unlink(path_of(folder, FOLDER_CONTRADICTED, path), &ignored);
    folder->identity = folder->next_identity;
    archive_clear(folder->path); /* the new log uses the same names again */
    return make_subfolders(folder, err) && remove_log(folder, err) &&
           make_log(folder, segment_bytes, &folder->identity, err) &&
           ballot_save(&folder->ballot, (struct ballot){term, NO_ONE}, err) && ballot_copy(&folder->ballot, err) &&
           ballot_note_others(&folder->ballot, false, err) && make_identity(folder, &folder->identity, err) &&
           disk_sync_folder(folder->path, err) && disk_unlink(path_of(folder, "founding", path), err) &&
           disk_sync_folder(folder->path, err);
}
