#include "store/users/users_file.h"

#include <stdio.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/disk.h"

#define FORMAT_TEXT   1
#define FORMAT_FRAMES 2

#define FORMAT_BYTES     4
#define FRAME_HEAD_BYTES 5
#define CHECKSUM_BYTES   8
#define SLACK_BYTES      (64 * 1024) /* of changes, beyond the size of all users */

static const char *path_of(const struct users_file *file, const char *suffix, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/" USERS_FILE "%s", file->data_dir, suffix);
    return path;
}

/* ---- Reading ---- */

/* Returns false if the file could not be read to its end. */
static bool read_all(const char *path, struct mailraft_buffer *bytes)
{
    struct mailraft_error ignored;
    struct disk_file *file = disk_open(path, DISK_READ, &ignored);
    uint8_t page[DISK_PAGE];
    size_t got = 1;
    bool is_read = file != NULL;
    while (is_read && got > 0 && (is_read = disk_read(file, bytes->size, page, sizeof page, &got, &ignored)))
        mailraft_buffer_put(bytes, page, got);
    disk_close(file);
    return is_read;
}

static bool has_checksum(const uint8_t *bytes, size_t size)
{
    return bytes_get_u64(bytes + size) == bytes_checksum(bytes, size);
}

static bool read_text(struct mailraft_buffer *bytes, void (*take)(void *context, struct text bulletin), void *context)
{
    if (bytes->size < FORMAT_BYTES + sizeof(uint64_t) + CHECKSUM_BYTES ||
        !has_checksum(bytes->bytes, bytes->size - CHECKSUM_BYTES))
        return false;
    uint8_t *kind = bytes->bytes + FORMAT_BYTES - 1; /* the version and the lines follow, as in a bulletin */
    *kind = BULLETIN_TEXT;
    take(context, (struct text){kind, bytes->size - CHECKSUM_BYTES - FORMAT_BYTES + 1});
    return true;
}

static bool read_frames(struct text rest, void (*take)(void *context, struct text bulletin), void *context)
{
    bool is_complete = false;
    while (rest.size >= FRAME_HEAD_BYTES + CHECKSUM_BYTES) {
        size_t size = FRAME_HEAD_BYTES + (size_t)bytes_get_u32(rest.bytes);
        if (size > rest.size - CHECKSUM_BYTES || !has_checksum(rest.bytes, size))
            return false;
        is_complete = rest.bytes[FRAME_HEAD_BYTES - 1] != 0;
        take(context, (struct text){rest.bytes + FRAME_HEAD_BYTES, size - FRAME_HEAD_BYTES});
        rest = (struct text){rest.bytes + size + CHECKSUM_BYTES, rest.size - size - CHECKSUM_BYTES};
    }
    return is_complete && rest.size == 0;
}

bool users_file_read(const struct users_file *file, void (*take)(void *context, struct text bulletin), void *context)
{
    char path[DISK_PATH_MAX];
    struct mailraft_buffer bytes = {.bytes = NULL};
    bool is_read = read_all(path_of(file, "", path), &bytes), is_complete = false;
    uint32_t format = bytes.size >= FORMAT_BYTES ? bytes_get_u32(bytes.bytes) : 0;
    if (format == FORMAT_TEXT)
        is_complete = read_text(&bytes, take, context);
    else if (format == FORMAT_FRAMES)
        is_complete = read_frames((struct text){bytes.bytes + FORMAT_BYTES, bytes.size - FORMAT_BYTES}, take, context);
    buffer_fini(&bytes);
    return is_read && is_complete;
}

/* ---- Writing ---- */

static void put_checksum(struct mailraft_buffer *out, size_t from)
{
    buffer_put_u64(out, bytes_checksum(out->bytes + from, out->size - from));
}

static void put_frame(struct mailraft_buffer *out, struct text bulletin, bool is_complete)
{
    size_t began = out->size;
    buffer_put_u32(out, (uint32_t)bulletin.size);
    mailraft_buffer_put(out, &(uint8_t){is_complete}, 1);
    mailraft_buffer_put(out, bulletin.bytes, bulletin.size);
    put_checksum(out, began);
}

static bool write_at(const char *path, uint64_t offset, const struct mailraft_buffer *bytes, struct mailraft_error *err)
{
    struct disk_file *file = disk_open(path, offset == 0 ? DISK_REPLACE : DISK_OPEN, err);
    bool is_written = file != NULL && disk_write(file, offset, bytes->bytes, bytes->size, err) && disk_sync(file, err);
    disk_close(file);
    return is_written;
}

static bool replace(const struct users_file *file, const struct mailraft_buffer *bytes, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], temporary[DISK_PATH_MAX];
    return write_at(path_of(file, ".tmp", temporary), 0, bytes, err) &&
           disk_rename(temporary, path_of(file, "", path), err) && disk_sync_folder(file->data_dir, err);
}

bool users_file_may_append(const struct users_file *file)
{
    return file->size > 0 && file->size < 2 * file->first_size + SLACK_BYTES;
}

bool users_file_write(struct users_file *file, struct text bulletin, bool is_complete, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    struct mailraft_buffer bytes = {.bytes = NULL};
    bool is_written;
    if (bulletin.bytes[0] == BULLETIN_SOME) {
        put_frame(&bytes, bulletin, is_complete);
        is_written = write_at(path_of(file, "", path), file->size, &bytes, err);
        file->size = is_written ? file->size + bytes.size : 0;
    } else if (bulletin.bytes[0] == BULLETIN_ALL) {
        buffer_put_u32(&bytes, FORMAT_FRAMES);
        put_frame(&bytes, bulletin, is_complete);
        is_written = replace(file, &bytes, err);
        file->size = file->first_size = is_written ? bytes.size : 0;
    } else {
        buffer_put_u32(&bytes, FORMAT_TEXT);
        mailraft_buffer_put(&bytes, bulletin.bytes + 1, bulletin.size - 1);
        put_checksum(&bytes, 0);
        is_written = replace(file, &bytes, err);
        file->size = 0;
    }
    buffer_fini(&bytes);
    return is_written;
}
