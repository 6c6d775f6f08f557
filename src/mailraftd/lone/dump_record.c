#include "mailraftd/lone/dump_record.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "rdb/format.h"
#include "rdb/rdb_writer.h"

/* Files in the data directory. */
#define RECORD "dump"
#define SLOTS  "dump.new"
#define LOSS   "dump.gone" /* an empty file: the node has warned that the recorded dump is gone */

#define SLOT_BYTES 96
#define RECORD_MAX (SLOT_BYTES + DISK_PATH_MAX + 2 * sizeof(uint64_t))
#define MARK_BYTES 40 /* SYNC ends with a mark, which redis-cli cannot cut off if it writes to standard output */

struct dump_record {
    bool exists;
    struct fingerprint dump;
    char path[DISK_PATH_MAX];
    uint64_t index;
    bool is_from_copy; /* the data directory was copied since, or an older version wrote the record */
};

static char *path_of(const char *data_dir, const char *name, char path[DISK_PATH_MAX])
{
    if (snprintf(path, DISK_PATH_MAX, "%s/%s", data_dir, name) >= DISK_PATH_MAX)
        path[0] = '\0'; /* no file has such a path */
    return path;
}

/* ---- Fingerprints ---- */

/* Reads what it can. After an error, or at the end of the file, the rest of the buffer is unchanged. */
static void read_at(const char *path, uint64_t offset, void *bytes, size_t size)
{
    struct mailraft_error ignored;
    struct disk_file *file = disk_open(path, DISK_READ, &ignored);
    if (file != NULL)
        disk_read(file, offset, bytes, size, &size, &ignored);
    disk_close(file);
}

static uint64_t checksum_before(const char *path, uint64_t end)
{
    uint8_t checksum[8] = {0};
    if (end >= sizeof checksum)
        read_at(path, end - sizeof checksum, checksum, sizeof checksum);
    return bytes_get_u64(checksum);
}

struct fingerprint fingerprint_of(const char *path)
{
    struct stat status;
    if (lstat(path, &status) != 0 || !S_ISREG(status.st_mode))
        return (struct fingerprint){0};
    return (struct fingerprint){status.st_ino, (uint64_t)status.st_size, (uint64_t)status.st_mtime,
                                checksum_before(path, (uint64_t)status.st_size)};
}

/* Redis writes the checksum 0 with `rdbchecksum no`. Such a dump is read at each start, until it is replaced. */
static struct fingerprint hashed_fingerprint_of(const char *path)
{
    static uint8_t part[1024 * 1024];
    struct fingerprint fingerprint = fingerprint_of(path);
    if (fingerprint.checksum != 0 || fingerprint.size == 0)
        return fingerprint;
    for (uint64_t offset = 0; offset < fingerprint.size; offset += sizeof part - sizeof(uint64_t)) {
        read_at(path, offset, part + sizeof(uint64_t), sizeof part - sizeof(uint64_t));
        bytes_put_u64(part, bytes_checksum(part, sizeof part)); /* each part is hashed with the hash of the last */
    }
    fingerprint.checksum = bytes_get_u64(part);
    memset(part, 0, sizeof part);
    return fingerprint;
}

bool fingerprints_match(struct fingerprint one, struct fingerprint other)
{
    return one.size != 0 && one.size == other.size && one.checksum == other.checksum;
}

static struct fingerprint parse_fingerprint(char *text)
{
    struct fingerprint fingerprint;
    fingerprint.inode = strtoull(text, &text, 10);
    fingerprint.size = strtoull(text, &text, 10);
    fingerprint.time = strtoull(text, &text, 10);
    fingerprint.checksum = strtoull(text, &text, 16);
    return fingerprint;
}

static void print_fingerprint(struct fingerprint fingerprint, char text[SLOT_BYTES])
{
    snprintf(text, SLOT_BYTES, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %016" PRIx64 "\n", fingerprint.inode,
             fingerprint.size, fingerprint.time, fingerprint.checksum);
}

bool dump_is_from_mailraft(const char *path)
{
    char field[sizeof RDB_ORIGIN] = "";
    struct stat status;
    if (stat(path, &status) == 0 && S_ISREG(status.st_mode))
        read_at(path, strlen("REDIS0010"), field, strlen(RDB_ORIGIN));
    return strcmp(field, RDB_ORIGIN) == 0;
}

/* ---- The two files ---- */

static uint64_t inode_of_identity(const char *data_dir)
{
    return fingerprint_of(path_of(data_dir, "identity", (char[DISK_PATH_MAX]){""})).inode;
}

static struct dump_record read_record(const char *data_dir)
{
    char path[DISK_PATH_MAX], text[RECORD_MAX + 1] = "";
    read_at(path_of(data_dir, RECORD, path), 0, text, RECORD_MAX - 2 * sizeof(uint64_t));
    const char *line_end = strchr(text, '\n');
    const uint8_t *numbers = (const uint8_t *)text + strlen(text) + 1;
    struct dump_record record = {.exists = line_end != NULL,
                                 .dump = parse_fingerprint(text),
                                 .index = bytes_get_u64(numbers),
                                 .is_from_copy =
                                     bytes_get_u64(numbers + sizeof(uint64_t)) != inode_of_identity(data_dir)};
    snprintf(record.path, sizeof record.path, "%s", record.exists ? line_end + 1 : "");
    return record;
}

static bool write_at(const char *path, enum disk_open_mode mode, uint64_t offset, const void *bytes, size_t size,
                     struct mailraft_error *err)
{
    struct disk_file *file = disk_open(path, mode, err);
    bool good = file != NULL && disk_write(file, offset, bytes, size, err) && disk_sync(file, err);
    disk_close(file);
    return good;
}

bool dump_record_write(const char *dump, struct fingerprint fingerprint, uint64_t index, const char *data_dir,
                       struct mailraft_error *err)
{
    char text[RECORD_MAX], temporary[DISK_PATH_MAX], path[DISK_PATH_MAX];
    print_fingerprint(fingerprint, text);
    size_t size = strlen(strcat(text, fingerprint.size != 0 ? dump : "")) + 1;
    bytes_put_u64((uint8_t *)text + size, index);
    bytes_put_u64((uint8_t *)text + size + sizeof index, inode_of_identity(data_dir));
    if (access(dump, F_OK) == 0)
        unlink(path_of(data_dir, LOSS, path));
    return write_at(path_of(data_dir, RECORD ".tmp", temporary), DISK_REPLACE, 0, text, size + 2 * sizeof index, err) &&
           disk_rename(temporary, path_of(data_dir, RECORD, path), err) && disk_sync_folder(data_dir, err);
}

bool dump_record_fill(enum dump_slot slot, struct fingerprint fingerprint, const char *data_dir,
                      struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], text[SLOT_BYTES] = "";
    print_fingerprint(fingerprint, text);
    return write_at(path_of(data_dir, SLOTS, path), DISK_CREATE, (uint64_t)slot * SLOT_BYTES, text, sizeof text, err) &&
           disk_sync_folder(data_dir, err);
}

/* Returns the latest fingerprint that matches among the slots from `first` to `last`, or zeros. */
static struct fingerprint find_in_slots(struct fingerprint wanted, enum dump_slot first, enum dump_slot last,
                                        const char *data_dir)
{
    char path[DISK_PATH_MAX], slots[SLOT_COUNT * SLOT_BYTES + 1] = "";
    struct fingerprint latest = {0};
    read_at(path_of(data_dir, SLOTS, path), 0, slots, sizeof slots - 1);
    for (size_t slot = first; slot <= last; slot++) {
        struct fingerprint found = parse_fingerprint(slots + slot * SLOT_BYTES);
        if (fingerprints_match(found, wanted) && found.time >= latest.time)
            latest = found;
    }
    return latest;
}

static bool is_new_dump(struct fingerprint dump, const char *data_dir)
{
    return find_in_slots(dump, SLOT_NEW_DUMP, SLOT_NEW_DUMP, data_dir).size != 0;
}

/* Returns when the node last sent this file, or 0 if it has not. */
static uint64_t sent_us_of(const char *dump, const char *data_dir)
{
    struct fingerprint whole = fingerprint_of(dump), unmarked = {0};
    if (whole.size > MARK_BYTES)
        unmarked = (struct fingerprint){.size = whole.size - MARK_BYTES,
                                        .checksum = checksum_before(dump, whole.size - MARK_BYTES)};
    return MAX(find_in_slots(whole, SLOT_SENT, SLOT_COUNT - 1, data_dir).time,
               find_in_slots(unmarked, SLOT_SENT, SLOT_COUNT - 1, data_dir).time);
}

void dump_record_note_sent(const char *data_dir, uint64_t size, uint64_t checksum)
{
    static unsigned count;
    struct mailraft_error ignored;
    struct fingerprint sent = {.size = size, .time = (uint64_t)clock_wall_us(), .checksum = checksum};
    dump_record_fill(SLOT_SENT + count++ % (SLOT_COUNT - SLOT_SENT), sent, data_dir, &ignored);
}

/* ---- Before the node starts ---- */

static uint64_t us_of(struct timespec time)
{
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_nsec / 1000;
}

static uint64_t written_us_of(const char *data_dir, const char *name)
{
    struct stat status;
    return stat(path_of(data_dir, name, (char[DISK_PATH_MAX]){""}), &status) == 0 ? us_of(status.st_mtim) : 0;
}

/* Returns whether a file was written, moved or given new attributes after the node last wrote one of its own. */
static bool has_changed_after(const char *path, const char *data_dir, const char *name)
{
    struct stat status;
    return stat(path, &status) == 0 && us_of(status.st_ctim) > written_us_of(data_dir, name);
}

/* Returns whether a killed process has sent this file, and was still running when it appeared. Nothing records the time
 * of a kill, but each write to the log changes the end mark. Without a write since the transfer, the file has the
 * node's data anyway. In a copy of the directory, the times say nothing. */
static bool is_download(const char *dump, const char *data_dir)
{
    uint64_t sent_us = sent_us_of(dump, data_dir);
    return sent_us != 0 && (read_record(data_dir).is_from_copy || written_us_of(data_dir, "end_mark") <= sent_us ||
                            !has_changed_after(dump, data_dir, "end_mark"));
}

/* An interrupted redis-cli --rdb leaves a file without the byte that comes before the checksum. */
static bool is_interrupted_download(const char *dump, uint64_t size)
{
    uint8_t last = 0;
    if (!dump_is_from_mailraft(dump))
        return false;
    read_at(dump, size - sizeof(uint64_t) - sizeof last, &last, sizeof last);
    return last != RDB_EOF;
}

enum dump_origin dump_record_origin(const char *dump, const char *data_dir)
{
    struct dump_record record = read_record(data_dir);
    struct fingerprint present = hashed_fingerprint_of(dump);
    if (fingerprints_match(present, record.dump))
        return record.dump.inode != 0 ? DUMP_OWN : DUMP_OTHER;
    if (is_new_dump(present, data_dir) || is_download(dump, data_dir))
        return DUMP_OWN;
    return record.exists && present.size != 0 && !is_interrupted_download(dump, present.size) ? DUMP_FOREIGN
                                                                                              : DUMP_OTHER;
}

bool dump_record_was_put_back(const char *dump, const char *data_dir)
{
    return dump_record_is_own(dump, data_dir) && !read_record(data_dir).is_from_copy &&
           has_changed_after(dump, data_dir, RECORD) && !is_download(dump, data_dir);
}

static bool is_unknown_copy(const char *copy, const char *data_dir)
{
    struct fingerprint present = fingerprint_of(copy);
    return present.size != 0 && find_in_slots(present, SLOT_NEW_COPY, SLOT_COPY, data_dir).size == 0;
}

/* If the directory was copied while the node ran, the copy may be from another moment than the slots. */
bool dump_record_is_copy_foreign(const char *copy, const char *data_dir)
{
    return !read_record(data_dir).is_from_copy && is_unknown_copy(copy, data_dir);
}

bool dump_record_was_copy_put_back(const char *copy, const char *data_dir)
{
    struct dump_record record = read_record(data_dir);
    return record.is_from_copy ? record.exists && is_unknown_copy(copy, data_dir)
                               : has_changed_after(copy, data_dir, SLOTS);
}

bool dump_record_path(const char *data_dir, char path[DISK_PATH_MAX])
{
    struct dump_record record = read_record(data_dir);
    return strcpy(path, record.path)[0] != '\0';
}

/* ---- While the data directory is locked ---- */

static void forget_sent(const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    struct disk_file *slots = disk_open(path_of(data_dir, SLOTS, path), DISK_OPEN, &ignored);
    if (slots != NULL && disk_truncate(slots, (uint64_t)SLOT_SENT * SLOT_BYTES, &ignored))
        disk_sync(slots, &ignored);
    disk_close(slots);
}

void dump_record_open(const char *dump, const char *copy, const char *data_dir)
{
    struct mailraft_error ignored;
    struct dump_record record = read_record(data_dir);
    if (record.is_from_copy && !dump_record_fill(SLOT_COPY, fingerprint_of(copy), data_dir, &ignored))
        return;
    if (dump_record_origin(dump, data_dir) == DUMP_OWN) {
        record.index = fingerprints_match(fingerprint_of(dump), record.dump) ? record.index : 0;
        record.dump = fingerprint_of(dump);
        snprintf(record.path, sizeof record.path, "%s", dump);
    } else if (!record.exists) {
        record.dump = hashed_fingerprint_of(dump);
        record.dump.inode = 0;
        snprintf(record.path, sizeof record.path, "%s", dump);
    }
    if (dump_record_write(record.path, record.dump, record.index, data_dir, &ignored))
        forget_sent(data_dir);
}

/* A change of the recorded dump while the node runs is noted, too, so that it does not look like a restore later. */
void dump_record_adopt(const char *dump, const char *data_dir)
{
    struct mailraft_error ignored;
    struct dump_record record = read_record(data_dir);
    struct fingerprint present = fingerprint_of(dump);
    bool is_recorded = fingerprints_match(present, record.dump);
    if (is_recorded && has_changed_after(dump, data_dir, RECORD))
        dump_record_write(dump, record.dump, record.index, data_dir, &ignored);
    else if (!is_recorded && (is_new_dump(present, data_dir) || sent_us_of(dump, data_dir) != 0))
        dump_record_write(dump, present, 0, data_dir, &ignored);
}

void dump_record_disown(const char *dump, const char *data_dir)
{
    struct mailraft_error ignored;
    struct fingerprint present = fingerprint_of(dump);
    present.inode = 0;
    dump_record_write(dump, present, 0, data_dir, &ignored);
}

void dump_record_close(const char *dump, const char *data_dir)
{
    dump_record_adopt(dump, data_dir);
    forget_sent(data_dir);
}

bool dump_record_is_own(const char *dump, const char *data_dir)
{
    struct fingerprint recorded = read_record(data_dir).dump;
    return recorded.inode != 0 && fingerprints_match(fingerprint_of(dump), recorded);
}

/* A download that was interrupted may have overwritten only the beginning of the dump, so the time must match, too. */
uint64_t dump_record_index(const char *dump, const char *data_dir)
{
    struct dump_record record = read_record(data_dir);
    struct fingerprint present = fingerprint_of(dump);
    return fingerprints_match(present, record.dump) && present.time == record.dump.time ? record.index : 0;
}

bool dump_record_note_loss(const char *dump, const char *data_dir)
{
    char recorded[DISK_PATH_MAX], mark[DISK_PATH_MAX];
    if (access(dump, F_OK) == 0 || !dump_record_path(data_dir, recorded) ||
        strcmp(basename(recorded), basename(dump)) != 0 || access(path_of(data_dir, LOSS, mark), F_OK) == 0)
        return false;
    struct mailraft_error ignored;
    disk_close(disk_open(mark, DISK_REPLACE, &ignored));
    return true;
}
