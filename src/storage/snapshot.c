#include "storage/snapshot.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "storage/archive.h"

#define MAGIC              0x50414e53u /* "SNAP" */
#define VERSION            1u
#define HEAD_BYTES         72
#define CONFIG_BYTES_MAX   (64 * 1024)
#define PORTION_HEAD_BYTES 8
#define SUM_BYTES          8
#define BYTES_BEFORE_SYNC  (1024 * 1024)
#define SLOW_SYNC_US       800 /* from here on, more syncs would prolong the snapshot, and its rests with it */
#define STREAM_STEP_BYTES  (64 * 1024)
#define SET_ASIDE          ".damaged"

/* ---- Names ---- */

const char *snapshot_folder(const char *data_dir, char *path)
{
    int length = snprintf(path, DISK_PATH_MAX, "%s/snapshot", data_dir);
    assert(length < DISK_PATH_MAX); /* the config only accepts a data_dir that leaves room for the names in it */
    return path;
}

static void write_name(char name[64], raft_index index, raft_term term)
{
    snprintf(name, 64, "%016" PRIu64 "-%" PRIu64 ".snap", index, term);
}

const char *snapshot_path(const char *data_dir, raft_index index, raft_term term, char *path)
{
    char name[64];
    write_name(name, index, term);
    int length = snprintf(path, DISK_PATH_MAX, "%s/snapshot/%s", data_dir, name);
    assert(length < DISK_PATH_MAX);
    return path;
}

bool snapshot_name_read(const char *name, raft_index *index, raft_term *term)
{
    char expected[64], *end;
    *index = strtoull(name, &end, 10);
    *term = *end == '-' ? strtoull(end + 1, NULL, 10) : 0;
    write_name(expected, *index, *term);
    if (strcmp(name, expected) != 0 || *index == 0 || *term == 0)
        return false;
    return *index < INT64_MAX && *term < INT64_MAX;
}

/* Lists the files of a folder. The caller frees the list. */
static bool list(const char *data_dir, struct disk_names *names, struct mailraft_error *err)
{
    char folder[DISK_PATH_MAX];
    return disk_list(snapshot_folder(data_dir, folder), names, err);
}

/* Reads the name of a snapshot that is followed by `ending`. */
static bool read_name(const char *name, const char *ending, struct entry_id *id)
{
    char bare[64];
    size_t length = strlen(name), ending_length = strlen(ending);
    if (length < ending_length || length >= sizeof bare || strcmp(name + length - ending_length, ending) != 0)
        return false;
    snprintf(bare, sizeof bare, "%.*s", (int)(length - ending_length), name);
    return snapshot_name_read(bare, &id->index, &id->term);
}

/* Finds the newest snapshot whose name is followed by `ending`. Sets *newest to zeros if there is none. */
static bool find_newest(const char *data_dir, const char *ending, struct entry_id *newest, struct mailraft_error *err)
{
    struct disk_names names;
    struct entry_id id;
    *newest = (struct entry_id){0};
    if (!list(data_dir, &names, err))
        return false;
    for (size_t i = 0; i < names.count; i++)
        if (read_name(names.names[i], ending, &id) && id.index > newest->index)
            *newest = id;
    disk_names_free(&names);
    return true;
}

static const char *set_aside_path(const char *data_dir, struct entry_id id, char path[DISK_PATH_MAX + 16])
{
    snapshot_path(data_dir, id.index, id.term, path);
    return strcat(path, SET_ASIDE);
}

bool snapshot_set_aside(const char *data_dir, struct entry_id id, struct mailraft_error *err)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX + 16];
    return disk_rename(snapshot_path(data_dir, id.index, id.term, from), set_aside_path(data_dir, id, to), err);
}

bool snapshot_find_set_aside(const char *data_dir, struct entry_id *newest, struct mailraft_error *err)
{
    return find_newest(data_dir, SET_ASIDE, newest, err);
}

static bool check_name(const struct snapshot *snapshot, struct entry_id name, const char *path,
                       struct mailraft_error *err)
{
    return (snapshot->index == name.index && snapshot->term == name.term) ||
           error_raise(err, &DAMAGED_ERROR, "%s has the wrong name; " DATA_DIR_ADVICE, path);
}

/* damaged: NULL if only the head is to be read. */
static bool find(const char *data_dir, struct snapshot *snapshot, struct entry_id *damaged, struct mailraft_error *err)
{
    struct entry_id newest;
    *snapshot = (struct snapshot){.index = 0};
    if (!find_newest(data_dir, "", &newest, err))
        return false;
    if (newest.index == 0)
        return true;
    char path[DISK_PATH_MAX];
    struct snapshot_reader *reader = memory_new(sizeof *reader);
    bool is_whole = snapshot_reader_open(reader, NULL, snapshot_path(data_dir, newest.index, newest.term, path),
                                         SNAPSHOT_ADVICE, snapshot, err) &&
                    (damaged == NULL || snapshot_reader_check(reader, err));
    if (!is_whole && damaged != NULL && !reader->is_newer && (error_is(err, &DAMAGED_ERROR) || err->os_errno == EIO))
        *damaged = newest;
    snapshot_reader_leave(reader, snapshot);
    snapshot_reader_close(reader);
    memory_free(reader);
    if (is_whole && check_name(snapshot, newest, path, err))
        return true;
    snapshot_fini(snapshot);
    *snapshot = (struct snapshot){.index = 0};
    return false;
}

bool snapshot_find(const char *data_dir, struct snapshot *snapshot, struct mailraft_error *err)
{
    return find(data_dir, snapshot, NULL, err);
}

bool snapshot_find_whole(const char *data_dir, struct snapshot *snapshot, struct entry_id *damaged,
                         struct mailraft_error *err)
{
    *damaged = (struct entry_id){0};
    return find(data_dir, snapshot, damaged, err);
}

/* Removes all snapshots but the newest. What cannot be removed stays, and is tried again after the next snapshot. */
static void remove_others(const char *data_dir, raft_index kept_index, raft_term kept_term)
{
    struct disk_names names;
    struct mailraft_error ignored;
    if (!list(data_dir, &names, &ignored))
        return;
    for (size_t i = 0; i < names.count; i++) {
        struct entry_id id;
        char path[DISK_PATH_MAX + 16];
        if (read_name(names.names[i], "", &id) && (id.index != kept_index || id.term != kept_term))
            archive_retire(data_dir, snapshot_path(data_dir, id.index, id.term, path), &ignored);
        if (read_name(names.names[i], SET_ASIDE, &id) && id.index <= kept_index)
            disk_unlink(set_aside_path(data_dir, id, path), &ignored);
    }
    disk_names_free(&names);
}

bool snapshot_publish(const char *data_dir, const char *temporary, raft_index index, raft_term term,
                      struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], folder[DISK_PATH_MAX];
    struct entry_id newest;
    if (!find_newest(data_dir, "", &newest, err))
        return false;
    if (newest.index > index)
        return error_raise(err, &SERVER_ERROR, "there is a newer one");
    struct disk_file *file = disk_open(temporary, DISK_OPEN, err);
    if (file == NULL)
        return false;
    bool synced = disk_sync(file, err);
    disk_close(file);
    if (!synced || !disk_rename(temporary, snapshot_path(data_dir, index, term, path), err) ||
        !disk_sync_folder(snapshot_folder(data_dir, folder), err))
        return false;
    remove_others(data_dir, index, term);
    return true;
}

/* ---- Writing ---- */

uint64_t snapshot_written_bytes(const char *data_dir)
{
    char path[DISK_PATH_MAX + 32];
    struct mailraft_error ignored;
    uint64_t bytes = 0;
    snprintf(path, sizeof path, "%s/snapshot/" SNAPSHOT_WRITING ".tmp", data_dir);
    struct disk_file *file = disk_open(path, DISK_READ, &ignored);
    if (file != NULL)
        disk_size(file, &bytes, &ignored);
    disk_close(file);
    return bytes;
}

/* Writes the buffer to the end of the file. */
static bool write_buffer(struct snapshot_writer *writer, size_t skipped, struct mailraft_error *err)
{
    const struct mailraft_buffer *buffer = &writer->buffer;
    if (writer->sink.write != NULL)
        return writer->sink.write(writer->sink.context, buffer->bytes + skipped, buffer->size - skipped, err);
    if (!disk_write(writer->file, writer->size, buffer->bytes + skipped, buffer->size - skipped, err))
        return false;
    writer->size += buffer->size - skipped;
    bool is_slow_disk = writer->fastest_sync_us > SLOW_SYNC_US;
    if (writer->size - writer->synced < (writer->rests && !is_slow_disk ? BYTES_BEFORE_SYNC / 4 : BYTES_BEFORE_SYNC))
        return true;
    int64_t began_us = clock_now_us();
    bool is_synced = disk_sync(writer->file, err);
    int64_t took_us = clock_now_us() - began_us;
    writer->fastest_sync_us = writer->synced == 0 ? took_us : MIN(writer->fastest_sync_us, took_us);
    writer->synced = writer->size;
    return is_synced;
}

static void put_checksum(struct mailraft_buffer *buffer)
{
    buffer_put_u64(buffer, bytes_checksum(buffer->bytes, buffer->size));
}

static void encode_head(const struct snapshot *snapshot, struct mailraft_buffer *buffer)
{
    uint8_t head[HEAD_BYTES] = {0};
    bytes_put_u32(head, MAGIC);
    bytes_put_u32(head + 4, VERSION);
    memcpy(head + 8, snapshot->cluster_uuid.bytes, CLUSTER_UUID_SIZE);
    bytes_put_u64(head + 24, snapshot->index);
    bytes_put_u64(head + 32, snapshot->term);
    bytes_put_u64(head + 40, (uint64_t)snapshot->time_us);
    bytes_put_u64(head + 48, (uint64_t)snapshot->wall_offset_us);
    bytes_put_u64(head + 56, (uint64_t)snapshot->written_us);
    bytes_put_u32(head + 64, snapshot->config->size + snapshot->recent_terms.count * TERM_START_BYTES);
    bytes_put_u32(head + 68, snapshot->recent_terms.count);
    mailraft_buffer_put(buffer, head, sizeof head);
    mailraft_buffer_put(buffer, snapshot->config->bytes, snapshot->config->size);
    for (uint32_t i = 0; i < snapshot->recent_terms.count; i++) {
        term_start_put(head, snapshot->recent_terms.list[i]);
        mailraft_buffer_put(buffer, head, TERM_START_BYTES);
    }
    put_checksum(buffer);
}

static bool write_head(struct snapshot_writer *writer, const struct snapshot *snapshot, struct mailraft_error *err)
{
    encode_head(snapshot, &writer->buffer);
    if (write_buffer(writer, 0, err))
        return true;
    snapshot_writer_close(writer);
    return false;
}

bool snapshot_writer_open(struct snapshot_writer *writer, const char *path, const struct snapshot *snapshot,
                          struct mailraft_error *err)
{
    *writer = (struct snapshot_writer){.file = disk_open(path, DISK_REPLACE, err)};
    return writer->file != NULL && write_head(writer, snapshot, err);
}

bool snapshot_writer_open_sink(struct snapshot_writer *writer, struct snapshot_sink sink,
                               const struct snapshot *snapshot, struct mailraft_error *err)
{
    *writer = (struct snapshot_writer){.sink = sink};
    return write_head(writer, snapshot, err);
}

bool snapshot_writer_add(struct snapshot_writer *writer, const struct mailraft_buffer *portion, bool last,
                         struct mailraft_error *err)
{
    uint8_t head[PORTION_HEAD_BYTES];
    assert(portion->size <= UINT32_MAX);
    bytes_put_u32(head, (uint32_t)portion->size);
    bytes_put_u32(head + 4, last);
    buffer_clear(&writer->buffer);
    buffer_put_u64(&writer->buffer, writer->checksum);
    mailraft_buffer_put(&writer->buffer, head, sizeof head);
    mailraft_buffer_put(&writer->buffer, portion->bytes, portion->size);
    put_checksum(&writer->buffer);
    writer->checksum = bytes_get_u64(writer->buffer.bytes + writer->buffer.size - SUM_BYTES);
    return write_buffer(writer, SUM_BYTES, err);
}

void snapshot_writer_close(struct snapshot_writer *writer)
{
    disk_close(writer->file);
    buffer_fini(&writer->buffer);
    writer->file = NULL;
}

/* ---- Reading ---- */

static bool refuse(const struct snapshot_reader *reader, const char *why, struct mailraft_error *err)
{
    return error_raise(err, &DAMAGED_ERROR, "%s is damaged at offset %" PRIu64 ": %s%s", reader->path, reader->offset,
                       why, reader->advice);
}

/* Appends the next bytes of the stream to the buffer. It takes small steps, because a damaged length must not cost more
 * memory than the stream has bytes. */
static bool read_stream(struct snapshot_reader *reader, size_t size, struct mailraft_error *err)
{
    uint8_t step[STREAM_STEP_BYTES];
    for (size_t got; size > 0; size -= got) {
        size_t wanted = size < sizeof step ? size : sizeof step;
        if (!reader->stream->read(reader->stream->context, step, wanted, &got, err))
            return false;
        if (got < wanted)
            return refuse(reader, "it ends too early", err);
        mailraft_buffer_put(&reader->buffer, step, got);
        reader->offset += got;
    }
    return true;
}

static bool check_end(struct snapshot_reader *reader, struct mailraft_error *err)
{
    uint8_t byte;
    size_t left = reader->stream == NULL && reader->offset != reader->size;
    if (reader->stream != NULL && !reader->stream->read(reader->stream->context, &byte, 1, &left, err))
        return false;
    return left == 0 || refuse(reader, "something follows the last portion", err);
}

/* Appends the next bytes of the file to the buffer. */
static bool read_more(struct snapshot_reader *reader, size_t size, struct mailraft_error *err)
{
    struct mailraft_buffer *buffer = &reader->buffer;
    size_t got;
    if (reader->stream != NULL)
        return read_stream(reader, size, err);
    if (size > reader->size - reader->offset)
        return refuse(reader, "it ends too early", err);
    if (buffer->room < buffer->size + size) {
        buffer->room = buffer->size + size;
        buffer->bytes = memory_resize(buffer->bytes, buffer->room);
    }
    if (!disk_read(reader->file, reader->offset, buffer->bytes + buffer->size, size, &got, err))
        return false;
    if (got < size)
        return refuse(reader, "it ends too early", err);
    buffer->size += size;
    reader->offset += size;
    return true;
}

/* Reads a checksum, and compares it with that of the buffer. */
static bool check_buffer(struct snapshot_reader *reader, struct mailraft_error *err)
{
    struct mailraft_buffer *buffer = &reader->buffer;
    if (!read_more(reader, SUM_BYTES, err))
        return false;
    buffer->size -= SUM_BYTES;
    reader->checksum = bytes_get_u64(buffer->bytes + buffer->size);
    return reader->checksum == bytes_checksum(buffer->bytes, buffer->size) ||
           refuse(reader, "the checksum does not match", err);
}

static bool decode_terms(const uint8_t *head, struct recent_terms *terms)
{
    size_t length = bytes_get_u32(head + 64), count = bytes_get_u32(head + 68);
    if (count > RECENT_TERMS_MAX || count * TERM_START_BYTES > length)
        return false;
    terms->count = (uint32_t)count;
    for (size_t i = 0; i < count; i++)
        terms->list[i] = term_start_get(head + HEAD_BYTES + length - (count - i) * TERM_START_BYTES);
    return true;
}

bool snapshot_peek_terms(const struct mailraft_buffer *first_part, struct recent_terms *terms)
{
    const uint8_t *head = first_part->bytes;
    if (first_part->size < HEAD_BYTES)
        return false;
    size_t size = HEAD_BYTES + (size_t)bytes_get_u32(head + 64);
    return size + SUM_BYTES <= first_part->size && bytes_get_u64(head + size) == bytes_checksum(head, size) &&
           decode_terms(head, terms);
}

static bool decode_head(const struct snapshot_reader *reader, struct snapshot *snapshot, struct mailraft_error *err)
{
    const uint8_t *head = reader->buffer.bytes;
    struct mailraft_error cause;
    *snapshot = (struct snapshot){.index = bytes_get_u64(head + 24),
                                  .term = bytes_get_u64(head + 32),
                                  .time_us = (int64_t)bytes_get_u64(head + 40),
                                  .wall_offset_us = (int64_t)bytes_get_u64(head + 48),
                                  .written_us = (int64_t)bytes_get_u64(head + 56),
                                  .file_bytes = reader->size};
    memcpy(snapshot->cluster_uuid.bytes, head + 8, CLUSTER_UUID_SIZE);
    if (!decode_terms(head, &snapshot->recent_terms))
        return refuse(reader, "its head is invalid", err);
    size_t config_bytes = bytes_get_u32(head + 64) - snapshot->recent_terms.count * TERM_START_BYTES;
    snapshot->config = entry_decode(head + HEAD_BYTES, config_bytes, CONFIG_BYTES_MAX, &cause);
    if (snapshot->config == NULL)
        return refuse(reader, cause.message, err);
    if (snapshot->index > 0 && snapshot->index < INT64_MAX && snapshot->term > 0 && snapshot->term < INT64_MAX &&
        snapshot->time_us >= 0 && snapshot->config->kind == ENTRY_CONFIG && snapshot->config->index <= snapshot->index)
        return true;
    entry_drop(snapshot->config);
    snapshot->config = NULL;
    return refuse(reader, "its head is invalid", err);
}

/* Returns whether the head has a higher version only by damage. Then its checksum is that of the present version. */
static bool has_damaged_version(struct snapshot_reader *reader, uint32_t length)
{
    struct mailraft_error ignored;
    bytes_put_u32(reader->buffer.bytes + 4, VERSION);
    return read_more(reader, length, &ignored) && check_buffer(reader, &ignored);
}

static bool read_head(struct snapshot_reader *reader, struct snapshot *snapshot, struct mailraft_error *err)
{
    if (!read_more(reader, HEAD_BYTES, err))
        return false;
    uint32_t magic = bytes_get_u32(reader->buffer.bytes), version = bytes_get_u32(reader->buffer.bytes + 4),
             length = bytes_get_u32(reader->buffer.bytes + 64);
    if (magic != MAGIC || length > CONFIG_BYTES_MAX)
        return refuse(reader, "it does not begin as a snapshot does", err);
    if (version > VERSION && has_damaged_version(reader, length))
        return refuse(reader, "the checksum does not match", err);
    reader->is_newer = version > VERSION;
    if (reader->is_newer)
        return error_raise(err, &DAMAGED_ERROR,
                           "%s was written by a newer mailraft: its format version is %" PRIu32
                           ", but this one knows only versions up to %u",
                           reader->path, version, VERSION);
    return read_more(reader, length, err) && check_buffer(reader, err) && decode_head(reader, snapshot, err);
}

bool snapshot_reader_open(struct snapshot_reader *reader, struct disk_file *file, const char *path, const char *advice,
                          struct snapshot *snapshot, struct mailraft_error *err)
{
    *reader = (struct snapshot_reader){.advice = advice, .file = file != NULL ? file : disk_open(path, DISK_READ, err)};
    snprintf(reader->path, sizeof reader->path, "%s", path);
    if (reader->file != NULL && disk_size(reader->file, &reader->size, err) && read_head(reader, snapshot, err)) {
        reader->checksum = 0;
        return true;
    }
    snapshot_reader_close(reader);
    return false;
}

bool snapshot_reader_open_source(struct snapshot_reader *reader, const struct snapshot_source *source,
                                 struct snapshot *snapshot, struct mailraft_error *err)
{
    if (source->read == NULL)
        return snapshot_reader_open(reader, NULL, source->path, "", snapshot, err);
    *reader = (struct snapshot_reader){.advice = "", .stream = source};
    snprintf(reader->path, sizeof reader->path, "%s", source->path);
    bool good = read_head(reader, snapshot, err);
    reader->checksum = 0;
    if (!good)
        snapshot_reader_close(reader);
    return good;
}

bool snapshot_reader_next(struct snapshot_reader *reader, const uint8_t **bytes, size_t *size, bool *last,
                          struct mailraft_error *err)
{
    struct mailraft_buffer *buffer = &reader->buffer;
    buffer_clear(buffer);
    buffer_put_u64(buffer, reader->checksum);
    if (!read_more(reader, PORTION_HEAD_BYTES, err))
        return false;
    *size = bytes_get_u32(buffer->bytes + 8);
    *last = bytes_get_u32(buffer->bytes + 12) == 1;
    if (!read_more(reader, *size, err) || !check_buffer(reader, err))
        return false;
    *bytes = buffer->bytes + 8 + PORTION_HEAD_BYTES;
    return !*last || check_end(reader, err);
}

bool snapshot_reader_check(struct snapshot_reader *reader, struct mailraft_error *err)
{
    const uint8_t *bytes;
    size_t size;
    for (bool last = false; !last;)
        if (!snapshot_reader_next(reader, &bytes, &size, &last, err))
            return false;
    return true;
}

void snapshot_reader_leave(struct snapshot_reader *reader, struct snapshot *snapshot)
{
    snapshot->file = reader->file;
    reader->file = NULL;
}

void snapshot_reader_close(struct snapshot_reader *reader)
{
    disk_close(reader->file);
    buffer_fini(&reader->buffer);
    reader->file = NULL;
}
