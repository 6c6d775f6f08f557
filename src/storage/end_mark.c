#include "storage/end_mark.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"

#define MAGIC          0x4d444e45u /* "ENDM" */
#define PATH_MAX_BYTES (DISK_PATH_MAX + 16)

/* Offsets in a slot, and how many of its bytes are used. */
enum {
    AT_MAGIC = 0,
    AT_FINAL = 4,
    AT_DATA_ID = 8,
    AT_FRAME = 24,
    AT_SEGMENT = 32,
    AT_INDEX = 40,
    AT_TERM = 48,
    AT_CHECKSUM = 56,
    USED_BYTES = 64
};

static const char *path_of(const char *data_dir, char *path)
{
    snprintf(path, PATH_MAX_BYTES, "%s/" END_MARK_NAME, data_dir);
    return path;
}

/* ---- Reading ---- */

/* Returns all zeros if the slot is damaged, or belongs to another log. */
static struct end_mark decode(const uint8_t *bytes, const struct data_id *data_id)
{
    struct end_mark mark = {.frame = bytes_get_u64(bytes + AT_FRAME),
                            .segment = bytes_get_u64(bytes + AT_SEGMENT),
                            .owed = {bytes_get_u64(bytes + AT_INDEX), bytes_get_u64(bytes + AT_TERM)},
                            .is_final = bytes_get_u32(bytes + AT_FINAL) == 1};
    bool is_valid = bytes_get_u32(bytes + AT_MAGIC) == MAGIC &&
                    bytes_get_u64(bytes + AT_CHECKSUM) == bytes_checksum(bytes, AT_CHECKSUM) &&
                    memcmp(bytes + AT_DATA_ID, data_id->bytes, DATA_ID_SIZE) == 0 && mark.frame < INT64_MAX &&
                    mark.segment > 0 && mark.segment < INT64_MAX && mark.owed.index < INT64_MAX &&
                    mark.owed.term < INT64_MAX;
    return is_valid ? mark : (struct end_mark){0};
}

static bool says_more(const struct end_mark *mark, const struct end_mark *other)
{
    if (!end_mark_exists(mark) || !end_mark_exists(other))
        return end_mark_exists(mark);
    return mark->frame != other->frame ? mark->frame > other->frame : mark->is_final;
}

/* Replaces *best by the mark of a slot, if that says more. An unreadable slot is a damaged one. */
static bool read_slot(struct disk_file *file, int slot, const struct data_id *data_id, struct end_mark *best,
                      struct mailraft_error *err)
{
    uint8_t bytes[USED_BYTES] = {0}; /* if the file is too short, the rest stays zero, and the slot is damaged */
    size_t got;
    if (!disk_read(file, (uint64_t)slot * DISK_PAGE, bytes, sizeof bytes, &got, err))
        return err->os_errno == EIO;
    struct end_mark mark = decode(bytes, data_id);
    mark.slot = slot;
    if (says_more(&mark, best))
        *best = mark;
    return true;
}

bool end_mark_read(const char *data_dir, const struct data_id *data_id, struct end_mark *mark,
                   struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    struct disk_file *file = disk_open(path_of(data_dir, path), DISK_READ, err);
    *mark = (struct end_mark){0};
    if (file == NULL)
        return err->os_errno == ENOENT;
    bool is_read = read_slot(file, 0, data_id, mark, err) && read_slot(file, 1, data_id, mark, err);
    disk_close(file);
    return is_read;
}

/* ---- Writing ---- */

/* Writes a whole block. A smaller write would make the kernel read the block first, and that may wait or fail. */
static bool write_slot(struct end_mark_file *file, int slot, const struct end_mark *mark, struct mailraft_error *err)
{
    uint8_t bytes[DISK_PAGE] = {0};
    bytes_put_u32(bytes + AT_MAGIC, MAGIC);
    bytes_put_u32(bytes + AT_FINAL, mark->is_final);
    memcpy(bytes + AT_DATA_ID, file->data_id.bytes, DATA_ID_SIZE);
    bytes_put_u64(bytes + AT_FRAME, mark->frame);
    bytes_put_u64(bytes + AT_SEGMENT, mark->segment);
    bytes_put_u64(bytes + AT_INDEX, mark->owed.index);
    bytes_put_u64(bytes + AT_TERM, mark->owed.term);
    bytes_put_u64(bytes + AT_CHECKSUM, bytes_checksum(bytes, AT_CHECKSUM));
    return disk_write(file->file, (uint64_t)slot * DISK_PAGE, bytes, sizeof bytes, err);
}

static bool save_slots(struct end_mark_file *file, int first, const struct end_mark *mark, struct mailraft_error *err)
{
    file->is_final = mark->is_final;
    return write_slot(file, first, mark, err) && disk_sync(file->file, err) && write_slot(file, 1 - first, mark, err) &&
           disk_sync(file->file, err);
}

/* The first sync makes the slot durable that was read, because a power cut may garble the other one next. */
bool end_mark_open(struct end_mark_file *file, const char *data_dir, const struct data_id *data_id,
                   const struct end_mark *mark, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    *file = (struct end_mark_file){.file = disk_open(path_of(data_dir, path), DISK_CREATE, err), .data_id = *data_id};
    if (file->file != NULL && disk_sync(file->file, err) && save_slots(file, 1 - mark->slot, mark, err))
        return true;
    end_mark_close(file);
    return false;
}

void end_mark_close(struct end_mark_file *file)
{
    disk_close(file->file);
    *file = (struct end_mark_file){.file = NULL};
}

bool end_mark_remove(const char *data_dir, struct mailraft_error *err)
{
    char path[PATH_MAX_BYTES];
    return disk_unlink(path_of(data_dir, path), err) ? disk_sync_folder(data_dir, err) : err->os_errno == ENOENT;
}

bool end_mark_save(struct end_mark_file *file, const struct end_mark *mark, struct mailraft_error *err)
{
    return file->file == NULL || save_slots(file, 0, mark, err);
}

bool end_mark_advance(struct end_mark_file *file, const struct end_mark *mark, struct mailraft_error *err)
{
    assert(!mark->is_final);
    return write_slot(file, 0, mark, err);
}

bool end_mark_sync(struct end_mark_file *file, struct mailraft_error *err)
{
    return disk_sync(file->file, err);
}
