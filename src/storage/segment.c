#include "storage/segment.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/wording.h"
#include "base/memory.h"
#include "base/random.h"

#define HEADER_MAGIC    0x544d4753u /* "SGMT" */
#define SEAL_MAGIC      0x4c414553u /* "SEAL" */
#define VERSION_PACKED  2u
#define VERSION_ALIGNED 3u
#define PACKED_MAGIC    0x454d5246u /* "FRME" */
#define ALIGNED_MAGIC   0x414d5246u /* "FRMA" */

#define CHUNK_BYTES       (256 * 1024)  /* written or read at once */
#define BYTES_BEFORE_SYNC (1024 * 1024) /* while a segment is made; a multiple of CHUNK_BYTES */

/* Offsets in the header of a segment. The magic of a frame is at AT_MAGIC, too. */
enum { AT_MAGIC = 0, AT_VERSION = 4, AT_DATA_ID = 8, AT_NUMBER = 24, AT_SALT = 32, AT_SIZE = 40, AT_CHECKSUM = 52 };

/* Offsets in the head of a frame. */
enum {
    AT_FRAME_LENGTH = 4,
    AT_FRAME_SALT = 8,
    AT_FRAME_NUMBER = 16,
    AT_FRAME_BUILDS_ON = 24,
    AT_FRAME_FIRST = 32,
    AT_FRAME_TERM_BEFORE = 40,
    AT_FRAME_ENTRIES = 48,
    AT_FRAME_BODY_CHECKSUM = 56,
    AT_FRAME_COMMIT = 64,
    AT_FRAME_DEBT = 72,
    AT_FRAME_EARLIER = 88
};

int segment_finding_length(const struct mailraft_error *damage)
{
    const char *advice = strstr(damage->message, "; " DATA_DIR_ADVICE);
    return (int)(advice != NULL ? (size_t)(advice - damage->message) : strlen(damage->message));
}

/* ---- Names and sizes ---- */

const char *segment_folder(const char *data_dir, char *path)
{
    int length = snprintf(path, DISK_PATH_MAX, "%s/log", data_dir);
    assert(length < DISK_PATH_MAX); /* the config only accepts a data_dir that leaves room for the names in it */
    return path;
}

static const char *path_with_ending(const char *data_dir, uint64_t number, const char *ending, char *path)
{
    int length = snprintf(path, DISK_PATH_MAX, "%s/log/%08" PRIu64 ".seg%s", data_dir, number, ending);
    assert(length < DISK_PATH_MAX);
    return path;
}

const char *segment_path(const char *data_dir, uint64_t number, char *path)
{
    return path_with_ending(data_dir, number, "", path);
}

bool segment_number(const char *name, uint64_t *number)
{
    char expected[32];
    uint64_t found = strtoull(name, NULL, 10);
    snprintf(expected, sizeof expected, "%08" PRIu64 ".seg", found);
    if (found == 0 || strcmp(name, expected) != 0)
        return false;
    *number = found;
    return true;
}

uint64_t segment_size(uint64_t number, uint64_t segment_bytes, size_t entry_bytes_max)
{
    assert(number > 0);
    uint64_t size = SEGMENT_FIRST_BYTES;
    for (uint64_t i = 1; i < number && size < segment_bytes; i++)
        size *= 2;
    if (size > segment_bytes)
        size = segment_bytes;
    uint64_t least = SEGMENT_DATA_OFFSET + ALIGNED_HEAD_BYTES + FRAME_MARK_BYTES + entry_bytes_max;
    return disk_whole_pages(size > least ? size : least);
}

uint64_t frame_bytes(uint64_t length)
{
    return (FRAME_HEAD_BYTES + length + FRAME_BORDER - 1) / FRAME_BORDER * FRAME_BORDER;
}

uint64_t frame_size(const struct frame_head *head)
{
    return head->is_aligned ? disk_whole_pages((uint64_t)ALIGNED_HEAD_BYTES + head->length) : frame_bytes(head->length);
}

size_t frame_head_bytes(const struct frame_head *head)
{
    return head->is_aligned ? ALIGNED_HEAD_BYTES : FRAME_HEAD_BYTES;
}

size_t frame_mark_bytes(const struct frame_head *head)
{
    return head->is_aligned ? FRAME_MARK_BYTES : 0;
}

/* ---- Header of a file ---- */

void segment_header_encode(uint8_t *bytes, const struct segment_header *header)
{
    memset(bytes, 0, SEGMENT_HEADER_BYTES);
    bytes_put_u32(bytes + AT_MAGIC, HEADER_MAGIC);
    bytes_put_u32(bytes + AT_VERSION, header->is_aligned ? VERSION_ALIGNED : VERSION_PACKED);
    memcpy(bytes + AT_DATA_ID, header->data_id.bytes, DATA_ID_SIZE);
    bytes_put_u64(bytes + AT_NUMBER, header->number);
    bytes_put_u64(bytes + AT_SALT, header->salt);
    bytes_put_u64(bytes + AT_SIZE, header->size);
    bytes_put_u64(bytes + AT_CHECKSUM, bytes_checksum(bytes, AT_CHECKSUM));
}

bool segment_header_is_whole(const uint8_t *bytes)
{
    return bytes_get_u32(bytes + AT_MAGIC) == HEADER_MAGIC &&
           bytes_get_u64(bytes + AT_CHECKSUM) == bytes_checksum(bytes, AT_CHECKSUM);
}

bool segment_header_decode(const uint8_t *bytes, struct segment_header *header, struct mailraft_error *err)
{
    uint32_t version = bytes_get_u32(bytes + AT_VERSION);
    if (!segment_header_is_whole(bytes))
        return error_raise(err, &DAMAGED_ERROR, "its header is damaged; " DATA_DIR_ADVICE);
    if (version != VERSION_PACKED && version != VERSION_ALIGNED)
        return error_raise(err, &DAMAGED_ERROR,
                           "it was written by %s mailraft: its format version is %" PRIu32
                           ", but this one knows only the versions %u and %u%s%s",
                           version > VERSION_ALIGNED ? "a newer" : "an older", version, VERSION_PACKED, VERSION_ALIGNED,
                           version < VERSION_PACKED ? "; " : "",
                           version < VERSION_PACKED ? wording_get()->old_log : "");
    *header = (struct segment_header){.number = bytes_get_u64(bytes + AT_NUMBER),
                                      .salt = bytes_get_u64(bytes + AT_SALT),
                                      .size = bytes_get_u64(bytes + AT_SIZE),
                                      .is_aligned = version == VERSION_ALIGNED};
    memcpy(header->data_id.bytes, bytes + AT_DATA_ID, DATA_ID_SIZE);
    return true;
}

bool segment_header_find(struct disk_file *file, struct segment_header *header, struct mailraft_error *err)
{
    for (uint64_t offset = 0; offset < SEGMENT_DATA_OFFSET; offset += SEGMENT_HEADER_COPY) {
        uint8_t bytes[SEGMENT_HEADER_BYTES] = {0}; /* if the file is too short, the rest stays zero: damaged */
        size_t got;
        if (disk_read(file, offset, bytes, sizeof bytes, &got, err) && segment_header_decode(bytes, header, err))
            return true;
    }
    return false;
}

/* A smaller write would make the kernel read the block first, and that may fail. */
bool segment_header_write(struct disk_file *file, const struct segment_header *header, int copy,
                          struct mailraft_error *err)
{
    uint8_t *memory = memory_new(2 * DISK_PAGE), *block = disk_align(memory);
    segment_header_encode(block, header);
    bool written =
        disk_write(file, (uint64_t)copy * SEGMENT_HEADER_COPY, block, DISK_PAGE, err) && disk_sync(file, err);
    memory_free(memory);
    return written;
}

/* ---- Making a file ---- */

/* Writes both copies of the header, and zeros everywhere else. A file that only got its size would have no place on the
 * disk yet, and one that is only reserved needs a change of its metadata with each sync. Syncs after each mebibyte,
 * because the scribe syncs the current segment at the same time, and might otherwise have to wait until the disk has
 * stored this whole file. The last sync is left to the caller.
 *
 * Once the file is late, the rest is reserved. If that fails, filling continues, so a full disk is still noticed. */
static bool write_empty(struct disk_file *file, const struct segment_header *header, const atomic_bool *is_late,
                        struct mailraft_error *err)
{
    uint8_t *memory = memory_new(CHUNK_BYTES + DISK_PAGE), *chunk = disk_align(memory);
    bool written = true, may_reserve = is_late != NULL;
    disk_write_directly(file);
    segment_header_encode(chunk, header);
    segment_header_encode(chunk + SEGMENT_HEADER_COPY, header);
    for (uint64_t offset = 0, end; written && offset < header->size; offset = end) {
        bool reserves = may_reserve && *is_late;
        if (reserves && offset > 0) {
            if (disk_reserve(file, offset, header->size - offset))
                break;
            may_reserve = false;
        }
        end =
            reserves && offset == 0 ? SEGMENT_DATA_OFFSET : MIN(header->size, (offset / CHUNK_BYTES + 1) * CHUNK_BYTES);
        written = disk_write(file, offset, chunk, (size_t)(end - offset), err);
        if (written && end < header->size && end % BYTES_BEFORE_SYNC == 0)
            written = disk_sync(file, err);
        memset(chunk, 0, SEGMENT_DATA_OFFSET); /* the headers are only in the first chunk */
    }
    memory_free(memory);
    return written;
}

static bool make_temporary(const char *path, const struct segment_header *header, const atomic_bool *is_late,
                           struct mailraft_error *err)
{
    struct disk_file *file = disk_open(path, DISK_REPLACE, err);
    if (file == NULL)
        return false;
    bool made = write_empty(file, header, is_late, err) && disk_sync(file, err);
    disk_close(file);
    struct mailraft_error ignored;
    if (!made) /* the disk may be full: gives the space back */
        disk_unlink(path, &ignored);
    return made;
}

bool segment_make(const char *data_dir, struct segment_header *header, const atomic_bool *is_late,
                  struct mailraft_error *err)
{
    assert(header->size > SEGMENT_DATA_OFFSET);
    char temporary[DISK_PATH_MAX], path[DISK_PATH_MAX], folder[DISK_PATH_MAX];
    path_with_ending(data_dir, header->number, ".tmp", temporary);
    segment_path(data_dir, header->number, path);
    random_bytes(&header->salt, sizeof header->salt);
    return make_temporary(temporary, header, is_late, err) && disk_rename(temporary, path, err) &&
           disk_sync_folder(segment_folder(data_dir, folder), err);
}

bool segment_is_unused(const char *path, bool *unused, struct mailraft_error *err)
{
    struct disk_file *file = disk_open(path, DISK_READ, err);
    if (file == NULL)
        return false;
    uint8_t *chunk = memory_new(CHUNK_BYTES);
    size_t got = CHUNK_BYTES;
    bool read = true;
    *unused = true;
    for (uint64_t offset = SEGMENT_DATA_OFFSET; read && *unused && got == CHUNK_BYTES; offset += got) {
        read = disk_read(file, offset, chunk, CHUNK_BYTES, &got, err);
        *unused = read && bytes_are_zero(chunk, got);
    }
    memory_free(chunk);
    disk_close(file);
    return read;
}

/* ---- Seals ---- */

bool segment_seal(struct disk_file *file, uint64_t offset, size_t size, struct mailraft_error *err)
{
    uint8_t *memory = memory_new(size + DISK_PAGE), *blocks = disk_align(memory);
    for (size_t at = 0; at < size; at += DISK_PAGE)
        bytes_put_u32(blocks + at, SEAL_MAGIC);
    bool is_sealed = disk_write(file, offset, blocks, size, err) && disk_sync(file, err);
    memory_free(memory);
    return is_sealed;
}

bool segment_is_seal(const uint8_t *sector)
{
    return bytes_get_u32(sector) == SEAL_MAGIC && bytes_are_zero(sector + 4, FRAME_BORDER - 4);
}

/* ---- Reading ---- */

static void note_bad(struct bad_blocks *bad, uint64_t end)
{
    if (end > bad->ends[0])
        *bad = (struct bad_blocks){{end, bad->ends[0]}};
}

bool segment_read(struct disk_file *file, uint64_t offset, uint8_t *bytes, size_t size, size_t *got,
                  struct bad_blocks *bad, struct mailraft_error *err)
{
    if (disk_read(file, offset, bytes, size, got, err))
        return true;
    size_t wanted = 0, part = 0;
    for (*got = 0; *got < size && part == wanted; *got += part) {
        uint64_t at = offset + *got, end = disk_whole_pages(at + 1);
        wanted = end - at < size - *got ? (size_t)(end - at) : size - *got;
        if (disk_read(file, at, bytes + *got, wanted, &part, err))
            continue;
        if (err->os_errno != EIO)
            return false;
        memset(bytes + *got, 0xff, part = wanted);
        note_bad(bad, end);
    }
    return true;
}

/* ---- Frames ---- */

static void put_id(uint8_t *bytes, struct entry_id id)
{
    bytes_put_u64(bytes, id.index);
    bytes_put_u64(bytes + 8, id.term);
}

static struct entry_id get_id(const uint8_t *bytes)
{
    return (struct entry_id){bytes_get_u64(bytes), bytes_get_u64(bytes + 8)};
}

void frame_head_encode(uint8_t *bytes, const struct frame_head *head)
{
    size_t summed = frame_head_bytes(head) - 8;
    memset(bytes, 0, summed);
    bytes_put_u32(bytes + AT_MAGIC, head->is_aligned ? ALIGNED_MAGIC : PACKED_MAGIC);
    bytes_put_u32(bytes + AT_FRAME_LENGTH, head->length);
    bytes_put_u64(bytes + AT_FRAME_SALT, head->salt);
    bytes_put_u64(bytes + AT_FRAME_NUMBER, head->number);
    bytes_put_u64(bytes + AT_FRAME_BUILDS_ON, head->builds_on);
    bytes_put_u64(bytes + AT_FRAME_FIRST, head->first);
    bytes_put_u64(bytes + AT_FRAME_TERM_BEFORE, head->term_before);
    bytes_put_u32(bytes + AT_FRAME_ENTRIES, head->count);
    bytes_put_u64(bytes + AT_FRAME_BODY_CHECKSUM, head->body_checksum);
    if (head->is_aligned) {
        bytes_put_u64(bytes + AT_FRAME_COMMIT, head->commit_index);
        put_id(bytes + AT_FRAME_DEBT, head->debt);
        put_id(bytes + AT_FRAME_EARLIER, head->earlier);
    }
    bytes_put_u64(bytes + summed, bytes_checksum(bytes, summed));
}

bool frame_head_decode(const uint8_t *bytes, struct frame_head *head)
{
    uint32_t magic = bytes_get_u32(bytes + AT_MAGIC);
    size_t summed = (magic == ALIGNED_MAGIC ? ALIGNED_HEAD_BYTES : FRAME_HEAD_BYTES) - 8;
    if ((magic != PACKED_MAGIC && magic != ALIGNED_MAGIC) ||
        bytes_get_u64(bytes + summed) != bytes_checksum(bytes, summed))
        return false;
    *head = (struct frame_head){.salt = bytes_get_u64(bytes + AT_FRAME_SALT),
                                .number = bytes_get_u64(bytes + AT_FRAME_NUMBER),
                                .builds_on = bytes_get_u64(bytes + AT_FRAME_BUILDS_ON),
                                .first = bytes_get_u64(bytes + AT_FRAME_FIRST),
                                .term_before = bytes_get_u64(bytes + AT_FRAME_TERM_BEFORE),
                                .count = bytes_get_u32(bytes + AT_FRAME_ENTRIES),
                                .length = bytes_get_u32(bytes + AT_FRAME_LENGTH),
                                .body_checksum = bytes_get_u64(bytes + AT_FRAME_BODY_CHECKSUM),
                                .is_aligned = magic == ALIGNED_MAGIC};
    head->earlier = (struct entry_id){head->first - 1, head->term_before};
    if (head->is_aligned) {
        head->commit_index = bytes_get_u64(bytes + AT_FRAME_COMMIT);
        head->debt = get_id(bytes + AT_FRAME_DEBT);
        head->earlier = get_id(bytes + AT_FRAME_EARLIER);
    }
    return true;
}

static bool decode_entries(const struct frame_head *head, const uint8_t *body, struct batch *entries,
                           struct mailraft_error *err)
{
    size_t at = 0, mark = frame_mark_bytes(head);
    raft_term term = head->term_before;
    for (uint32_t i = 0; i < head->count; i++) {
        at += mark < head->length - at ? mark : head->length - at;
        struct entry *entry = entry_decode(body + at, head->length - at, ENTRY_BYTES_MAX, err);
        if (entry == NULL)
            return false;
        const char *fault = entry->index != head->first + i ? "its entries do not follow one another"
                            : entry->term < term            ? "an entry has a lower term than the one before it"
                                                            : NULL;
        if (fault != NULL) {
            entry_drop(entry);
            return error_raise(err, &DAMAGED_ERROR, "%s", fault);
        }
        batch_add(entries, entry);
        term = entry->term;
        at += entry->size;
    }
    return at == head->length || error_raise(err, &DAMAGED_ERROR, "it is longer than its entries");
}

struct batch *frame_decode(const struct frame_head *head, const uint8_t *body, struct mailraft_error *err)
{
    struct batch *entries = batch_new();
    if (decode_entries(head, body, entries, err))
        return entries;
    batch_free(entries);
    err->class = &DAMAGED_ERROR;
    return NULL;
}
