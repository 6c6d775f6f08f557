#include "mailraftd/backups/snapshot_repair.h"

#include <stdio.h>

#include "base/memory.h"
#include "mailraftd/config.h"
#include "raft/members/rebuild.h"
#include "storage/archive_reader.h"
#include "store/feature.h"
#include "store/store.h"

struct repair {
    struct archive archive;
    struct rebuild state;
    struct entry_id wanted;
    struct mailraft_error *err;
    bool has_failed; /* an entry could not be applied */
};

static bool apply_entry(void *context, struct entry *entry)
{
    struct repair *repair = context;
    repair->has_failed = !rebuild_apply(&repair->state, entry, NULL, repair->err);
    return !repair->has_failed && entry->index < repair->wanted.index;
}

/* base: an older snapshot, or NULL for the empty state. */
static bool replay(struct repair *repair, const struct archive_file *base)
{
    char path[DISK_PATH_MAX];
    const struct snapshot *head = &repair->state.head;
    if (base != NULL) {
        struct disk_file *file = archive_open(&repair->archive, *base, path, repair->err);
        if (file == NULL || !rebuild_load(&repair->state, &(struct snapshot_source){.path = path}, file, repair->err))
            return false;
    }
    if (!archive_read(&repair->archive, (struct entry_id){head->index, head->term}, apply_entry, repair, repair->err) ||
        repair->has_failed)
        return false;
    return (head->index == repair->wanted.index && head->term == repair->wanted.term) ||
           error_raise(repair->err, &DAMAGED_ERROR, "the history does not have all earlier entries");
}

static bool publish(struct repair *repair)
{
    char temporary[DISK_PATH_MAX + 32];
    struct mailraft_error ignored;
    const struct snapshot *head = &repair->state.head;
    snprintf(temporary, sizeof temporary, "%s/snapshot/" SNAPSHOT_WRITING ".tmp", repair->archive.data_dir);
    disk_unlink(temporary, &ignored); /* after a power cut in a rename, it may also name the snapshot */
    bool good = rebuild_stamp(&repair->state, repair->err) && rebuild_write(&repair->state, temporary, repair->err) &&
                snapshot_publish(repair->archive.data_dir, temporary, head->index, head->term, repair->err);
    if (!good)
        disk_unlink(temporary, &ignored); /* it may have filled the disk */
    return good;
}

static bool repair_from(struct repair *repair, const struct archive_file *base)
{
    struct store *store = store_new(CONFIG_CACHE_BYTES_MAX, FEATURE_HIGHEST);
    struct mailraft_machine machine = store_machine(store);
    repair->state = (struct rebuild){.machine = &machine};
    bool good = replay(repair, base) && publish(repair);
    rebuild_fini(&repair->state);
    repair->state.machine = NULL;
    store_free(store);
    return good;
}

static bool is_whole(const struct archive *archive, struct archive_file snapshot)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    struct snapshot head = {.index = 0};
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    struct disk_file *file = archive_open(archive, snapshot, path, &ignored);
    bool good = file != NULL && snapshot_reader_open(reader, file, path, "", &head, &ignored) &&
                snapshot_reader_check(reader, &ignored);
    snapshot_reader_close(reader);
    snapshot_fini(&head);
    memory_free(reader);
    return good;
}

bool snapshot_repair(const char *data_dir, struct entry_id damaged, struct mailraft_error *err)
{
    struct repair repair = {.wanted = damaged, .err = err};
    const struct archive_files *snapshots = &repair.archive.snapshots;
    const struct archive_file *base = NULL;
    bool is_listed = archive_list(&repair.archive, data_dir, err);
    for (size_t i = snapshots->count; is_listed && i > 0 && base == NULL; i--)
        if (snapshots->list[i - 1].number < damaged.index && is_whole(&repair.archive, snapshots->list[i - 1]))
            base = &snapshots->list[i - 1];
    bool good = is_listed && repair_from(&repair, base);
    archive_fini(&repair.archive);
    return good;
}
