/* recovery.c - the way back after a lost majority: backups, and new clusters on old data (raft/members/refound.h). */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "base/random.h"
#include "library/calls.h"
#include "raft/machine/applier.h"
#include "raft/members/refound.h"

#define PORTION_BYTES (64 * 1024)
#define FIND_ATTEMPTS 3 /* a snapshot may be replaced between finding and opening it */

/* ---- A backup ---- */

/* Refuses to replace a file that is no backup, because a slip could otherwise cost the config. */
static bool check_target(const char *path, struct mailraft_error *err)
{
    static const char HEAD[8] = "SNAP\1"; /* the magic and the version (storage/snapshot.h) */
    char head[sizeof HEAD];
    struct stat found;
    size_t got = 0;
    if (path[0] == '\0' || strlen(path) >= CONFIG_PATH_MAX)
        return error_raise(err, &CONFIG_ERROR, "The path of a backup is empty, or too long");
    if (lstat(path, &found) == 0 && !S_ISREG(found.st_mode))
        return error_raise(err, &LOCKED_ERROR, "%s exists, and is no regular file; choose another name", path);
    struct disk_file *file = disk_open(path, DISK_READ, err);
    if (file == NULL)
        return err->os_errno == ENOENT;
    bool is_read = disk_read(file, 0, head, sizeof head, &got, err);
    disk_close(file);
    return is_read && (got == 0 || (got == sizeof head && memcmp(head, HEAD, sizeof head) == 0) ||
                       error_raise(err, &LOCKED_ERROR, "%s exists, and is no backup; choose another name", path));
}

/* Waits until the node has a snapshot with all that was committed before the call. */
static bool await_snapshot(struct call *call, struct mailraft_error *err)
{
    if (call_barrier(call, err) != MAILRAFT_OUTCOME_DONE)
        return false;
    bool has_asked = false;
    uint64_t ended = 0;
    for (; !call_is_over(call); call_pause(call)) {
        const struct snapshot_status snapshot = state_newest(call->node)->snapshot;
        if (snapshot.index >= call->index)
            return true;
        if (has_asked && snapshot.ended > ended && snapshot.failed && !snapshot.asked)
            return error_raise(err, &STORAGE_ERROR, "This node couldn't write a snapshot, and its log says why");
        if (has_asked)
            continue;
        struct letter *letter = letter_new(LETTER_SAVE_WANTED);
        letter->index = call->index;
        has_asked = true;
        ended = snapshot.ended;
        call_send(call, letter);
        call_send(call, letter_new(LETTER_SAVE_AWAITED)); /* the call has a deadline */
    }
    calls_give_up(call->node, false, err);
    return false;
}

static bool open_newest(const char *data_dir, struct snapshot_reader *reader, struct snapshot *head,
                        struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct snapshot found = {.index = 0};
    for (int attempt = 1; !snapshot_find(data_dir, &found, err); attempt++)
        if (attempt == FIND_ATTEMPTS)
            return false;
    struct disk_file *file = found.file;
    found.file = NULL;
    snapshot_path(data_dir, found.index, found.term, path);
    snapshot_fini(&found);
    return snapshot_reader_open(reader, file, path, "", head, err);
}

/* Copies portion by portion, so that each checksum is verified. */
static bool copy_newest(const char *data_dir, const char *path, struct mailraft_error *err)
{
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    struct snapshot_writer writer = {.file = NULL};
    struct snapshot head = {.index = 0};
    bool good = open_newest(data_dir, reader, &head, err) && snapshot_writer_open(&writer, path, &head, err);
    for (bool last = false; good && !last;) {
        const uint8_t *bytes;
        size_t size;
        good =
            snapshot_reader_next(reader, &bytes, &size, &last, err) &&
            snapshot_writer_add(&writer, &(struct mailraft_buffer){(uint8_t *)bytes, size, size}, last, err); // NOLINT
    }
    good = good && disk_sync(writer.file, err);
    snapshot_writer_close(&writer);
    snapshot_reader_close(reader);
    snapshot_fini(&head);
    memory_free(reader);
    return good;
}

/* The file gets its name only when it is complete and durable. Some file systems cannot sync folders. */
static bool write_backup(const char *data_dir, const char *path, struct mailraft_error *err)
{
    char temporary[DISK_PATH_MAX], folder[DISK_PATH_MAX];
    struct mailraft_error ignored;
    uint32_t number;
    random_bytes(&number, sizeof number);
    snprintf(temporary, sizeof temporary, "%s.%08" PRIx32 ".part", path, number);
    snprintf(folder, sizeof folder, "%s", path);
    if (copy_newest(data_dir, temporary, err) && disk_rename(temporary, path, err))
        return disk_sync_folder(dirname(folder), err) || err->os_errno == EINVAL;
    disk_unlink(temporary, &ignored);
    return false;
}

bool mailraft_node_backup(struct mailraft_node *node, const char *path, int timeout_ms, struct mailraft_error *err)
{
    struct call call;
    call_begin(&call, node, timeout_ms);
    const struct node_settings *settings = &node->setup->node;
    mutex_unlock(&node->mutex);
    bool good = check_target(path, err) &&
                (applier_has_snapshots(settings->machine) ||
                 error_raise(err, &CONFIG_ERROR, "A backup needs a snapshot, and this state machine writes none"));
    mutex_lock(&node->mutex);
    good = good && await_snapshot(&call, err);
    mutex_unlock(&node->mutex);
    good = good && write_backup(settings->data_dir, path, err);
    mutex_lock(&node->mutex);
    call_end(&call);
    return good;
}

/* ---- Leaving the machine as it was ---- */

/* The portions of a snapshot in memory. */
struct portions {
    size_t count;
    struct mailraft_buffer *list;
};

static bool save_state(const struct mailraft_machine *machine, struct portions *saved, struct mailraft_error *err)
{
    void *snapshot = machine->snapshot_begin(machine->context);
    bool good = true;
    *err = (struct mailraft_error){.class = &SERVER_ERROR}; /* a machine that fails may set only the message */
    for (bool more = true; good && more;) {
        struct mailraft_buffer portion = {.bytes = NULL};
        good = machine->snapshot_write(machine->context, snapshot, PORTION_BYTES, &portion, &more, err);
        if (portion.size == 0 && more) {
            buffer_fini(&portion);
            continue;
        }
        saved->list = memory_resize(saved->list, (saved->count + 1) * sizeof *saved->list);
        saved->list[saved->count++] = portion;
    }
    machine->snapshot_end(machine->context, snapshot);
    return good;
}

static bool load_state(const struct mailraft_machine *machine, const struct portions *saved, struct mailraft_error *err)
{
    *err = (struct mailraft_error){.class = &DAMAGED_ERROR};
    for (size_t i = 0; i < saved->count; i++)
        if (!machine->restore(machine->context, saved->list[i].size > 0 ? saved->list[i].bytes : (const uint8_t *)"",
                              saved->list[i].size, i == 0, i + 1 == saved->count, err))
            return false;
    return true;
}

static void portions_fini(struct portions *saved)
{
    for (size_t i = 0; i < saved->count; i++)
        buffer_fini(&saved->list[i]);
    memory_free(saved->list);
}

/* ---- A new cluster ---- */

struct founding {
    const char *backup; /* NULL: the data folder is the source */
    bool only_plans;
    struct refound_report report;
};

static bool found(const struct node_settings *settings, struct founding *work, struct mailraft_error *err)
{
    if (work->backup == NULL)
        return refound_from_folder(settings, work->only_plans, &work->report, err);
    if (!refound_from_backup(settings, &(struct snapshot_source){.path = work->backup}, NULL, &work->report, err))
        return false;
    return work->report.source != REFOUND_NOTHING ||
           error_raise(err, &LOCKED_ERROR,
                       "Nothing was restored, because data_dir %s has data; move that folder away first",
                       settings->data_dir);
}

/* The machine is empty again afterwards. Otherwise the next call, or a node, would apply the log to a full one. */
static bool found_and_forget(const struct node_settings *settings, struct founding *work, struct mailraft_error *err)
{
    struct portions empty = {.count = 0};
    struct mailraft_error later;
    if (!applier_has_snapshots(settings->machine))
        return found(settings, work, err); /* raises the error */
    bool good = save_state(settings->machine, &empty, err);
    if (good) {
        good = found(settings, work, err);
        good = load_state(settings->machine, &empty, good ? err : &later) && good;
    }
    portions_fini(&empty);
    return good;
}

static struct mailraft_recovery recovery_of(const struct refound_report *report)
{
    if (report->source == REFOUND_INTERRUPTED)
        return (struct mailraft_recovery){.last_term = report->founded.term, .last_index = report->founded.index};
    return (struct mailraft_recovery){.last_term = report->last_term,
                                      .last_index = report->last_index,
                                      .last_wall_us = report->last_wall_us,
                                      .is_cut = report->is_cut};
}

static bool recover(const struct mailraft_options *given, const char *backup, bool only_plans,
                    struct mailraft_recovery *recovery, struct mailraft_error *err)
{
    struct mailraft_options options = {0};
    struct setup *setup = embedded_copy_options(given, &options, err) ? setup_new(&options, err) : NULL;
    if (setup == NULL)
        return false;
    struct founding *work = memory_new(sizeof *work);
    work->backup = backup;
    work->only_plans = only_plans;
    bool good = found_and_forget(&setup->node, work, err);
    if (good && recovery != NULL)
        *recovery = recovery_of(&work->report);
    memory_free(work);
    setup_free(setup);
    return good;
}

bool mailraft_restore(const struct mailraft_options *options, const char *path, struct mailraft_recovery *recovery,
                      struct mailraft_error *err)
{
    return path != NULL ? recover(options, path, false, recovery, err)
                        : error_raise(err, &CONFIG_ERROR, "mailraft_restore() needs the path of a backup");
}

bool mailraft_force_new_cluster(const struct mailraft_options *options, bool only_plans,
                                struct mailraft_recovery *recovery, struct mailraft_error *err)
{
    return recover(options, NULL, only_plans, recovery, err);
}
