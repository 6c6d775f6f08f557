#include "store/stored_users.h"

#include <stdio.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/disk.h"
#include "store/operations.h"

#define USERS_KEY "users"

#define FILE_FORMAT     1
#define FILE_HEAD_BYTES 12
#define CHECKSUM_BYTES  8

/* Returns NULL if there is no text. */
static const struct key *find_users(const struct databases *databases)
{
    const struct key *key = keyspace_find(databases_at(databases, KEYSPACE_SETTINGS), text_from(USERS_KEY));
    return key != NULL && key_type(key) == TYPE_STRING ? key : NULL;
}

static uint64_t version_of(const struct key *users)
{
    return users != NULL ? key_version(users) : 0;
}

static void put_text(const struct key *users, struct mailraft_buffer *out)
{
    for (size_t at = 0; users != NULL && at < key_value_size(users);) {
        struct text piece = key_value_at(users, at);
        mailraft_buffer_put(out, piece.bytes, piece.size);
        at += piece.size;
    }
}

/* ---- The operations ---- */

static void put_answer(struct store_call *call, const char *kind)
{
    const struct key *users = find_users(call->databases);
    struct text version = text_from_u64s(&(uint64_t){version_of(users)}, 1);
    mailraft_buffer_put(call->out, kind, 1);
    mailraft_buffer_put(call->out, version.bytes, version.size);
    if (version_of(users) != text_u64(call->arguments[0], 0))
        put_text(users, call->out);
}

void store_get_users(struct store_call *call)
{
    put_answer(call, "U");
}

/* The limit of memory does not count, because a full store must not keep an operator from taking away a right. */
void store_set_users(struct store_call *call)
{
    if (version_of(find_users(call->databases)) != text_u64(call->arguments[0], 0)) {
        put_answer(call, "U");
        return;
    }
    keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), text_from(USERS_KEY), call->arguments[1], false,
                 call->index);
    news_put(call->news, (struct report){.kind = REPORT_USERS, .subject = call->arguments[2]});
    put_answer(call, "S");
}

/* ---- The file ---- */

static void read_file(const char *path, struct mailraft_buffer *bytes)
{
    struct mailraft_error ignored;
    struct disk_file *file = disk_open(path, DISK_READ, &ignored);
    uint8_t page[DISK_PAGE];
    size_t got;
    while (file != NULL && disk_read(file, bytes->size, page, sizeof page, &got, &ignored) && got > 0)
        mailraft_buffer_put(bytes, page, got);
    disk_close(file);
}

static bool is_valid_file(const struct mailraft_buffer *bytes)
{
    if (bytes->size < FILE_HEAD_BYTES + CHECKSUM_BYTES || bytes_get_u32(bytes->bytes) != FILE_FORMAT)
        return false;
    size_t size = bytes->size - CHECKSUM_BYTES;
    return bytes_get_u64(bytes->bytes + size) == bytes_checksum(bytes->bytes, size);
}

void users_copy_open_file(struct users_copy *copy, const char *data_dir, struct log *log)
{
    char path[DISK_PATH_MAX];
    struct mailraft_buffer bytes = {.bytes = NULL};
    copy->data_dir = data_dir;
    copy->log = log;
    snprintf(path, sizeof path, "%s/" USERS_FILE, data_dir);
    read_file(path, &bytes);
    if (is_valid_file(&bytes)) {
        copy->file_version = bytes_get_u64(bytes.bytes + 4);
        mailraft_buffer_put(&copy->text_at_start, bytes.bytes + FILE_HEAD_BYTES,
                            bytes.size - FILE_HEAD_BYTES - CHECKSUM_BYTES);
    }
    buffer_fini(&bytes);
}

static bool replace_file(const char *data_dir, const struct mailraft_buffer *bytes, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], temporary[DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s/" USERS_FILE, data_dir);
    snprintf(temporary, sizeof temporary, "%s/" USERS_FILE ".tmp", data_dir);
    struct disk_file *file = disk_open(temporary, DISK_REPLACE, err);
    bool is_written = file != NULL && disk_write(file, 0, bytes->bytes, bytes->size, err) && disk_sync(file, err);
    disk_close(file);
    return is_written && disk_rename(temporary, path, err) && disk_sync_folder(data_dir, err);
}

/* The node goes on after a failure, because the log has the users, too. */
static void write_file(struct users_copy *copy, const struct key *users)
{
    struct mailraft_error err;
    struct mailraft_buffer bytes = {.bytes = NULL};
    uint8_t head[FILE_HEAD_BYTES], checksum[CHECKSUM_BYTES];
    bytes_put_u32(head, FILE_FORMAT);
    bytes_put_u64(head + 4, version_of(users));
    mailraft_buffer_put(&bytes, head, sizeof head);
    put_text(users, &bytes);
    bytes_put_u64(checksum, bytes_checksum(bytes.bytes, bytes.size));
    mailraft_buffer_put(&bytes, checksum, sizeof checksum);
    if (replace_file(copy->data_dir, &bytes, &err))
        copy->file_version = version_of(users);
    else
        log_warn(copy->log, "Couldn't save the users for the next start: %s", err.message);
    buffer_fini(&bytes);
}

/* ---- The copy ---- */

void users_copy_init(struct users_copy *copy)
{
    mutex_init(&copy->mutex);
}

void users_copy_fini(struct users_copy *copy)
{
    mutex_fini(&copy->mutex);
    buffer_fini(&copy->text);
    buffer_fini(&copy->text_at_start);
}

void users_copy_update(struct users_copy *copy, const struct databases *databases)
{
    const struct key *users = databases_secret(databases) != NULL ? find_users(databases) : NULL;
    bool is_behind_file = databases_moment(databases).index < copy->file_version;
    if (copy->data_dir != NULL && !is_behind_file && version_of(users) != copy->file_version)
        write_file(copy, users);
    if (version_of(users) <= copy->version)
        return;
    mutex_lock(&copy->mutex);
    buffer_clear(&copy->text);
    put_text(users, &copy->text);
    copy->version = version_of(users);
    mutex_unlock(&copy->mutex);
}

uint64_t users_copy_read(struct users_copy *copy, struct mailraft_buffer *text)
{
    mutex_lock(&copy->mutex);
    mailraft_buffer_put(text, copy->text.bytes, copy->text.size);
    uint64_t version = copy->version;
    mutex_unlock(&copy->mutex);
    return version;
}
