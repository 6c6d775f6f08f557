#include "move/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "mailraftd/backups/inlet.h"
#include "move/report.h"
#include "rdb/rdb_reader.h"

#define STEP_BYTES (256 * 1024)
#define MARK_BYTES 40

static const char *temporary_folder(void)
{
    const char *folder = getenv("TMPDIR");
    return folder != NULL && folder[0] != '\0' ? folder : "/var/tmp";
}

bool spool_create(struct spool *spool, const char *name, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s/mailraft-move-XXXXXX", temporary_folder());
    *spool = (struct spool){.name = name, .fd = mkostemp(path, O_CLOEXEC)};
    if (spool->fd < 0)
        return error_raise_os(err, &STORAGE_ERROR,
                              "Couldn't create a temporary file in %s; set TMPDIR to another directory",
                              temporary_folder());
    unlink(path);
    return true;
}

static bool is_known_beginning(struct text bytes)
{
    return text_begins(bytes, "REDIS") || text_begins(bytes, "VALKEY") || text_begins(bytes, "SNAP") ||
           text_begins(bytes, "*") || text_begins(bytes, "#");
}

/* Checks the first bytes at once, because a wrong pipe could fill the disk. */
static bool fill(struct spool *spool, struct inlet *inlet, struct mailraft_error *err)
{
    uint8_t bytes[STEP_BYTES];
    struct meter meter = meter_begin("Reading", inlet_size(inlet));
    for (size_t got = sizeof bytes; got == sizeof bytes; meter_show(&meter, spool->size)) {
        if (!inlet_read(inlet, bytes, sizeof bytes, &got, err))
            return false;
        if (spool->size == 0 && got > 0 && !is_known_beginning((struct text){bytes, got}))
            return error_raise(err, &DAMAGED_ERROR, "%s is not an RDB file, an append-only file or a mailraft backup",
                               spool->name);
        if (!spool_append(spool, (struct text){bytes, got}, err))
            return false;
    }
    return true;
}

static bool open_copy(struct spool *spool, const char *path, struct mailraft_error *err)
{
    struct inlet *inlet = spool_create(spool, inlet_name(path), err) ? inlet_open(path, &STORAGE_ERROR, err) : NULL;
    bool good = inlet != NULL && fill(spool, inlet, err);
    inlet_close(inlet);
    if (good)
        lseek(spool->fd, 0, SEEK_SET);
    return good;
}

bool spool_open(struct spool *spool, const char *path, struct mailraft_error *err)
{
    struct stat status;
    if (inlet_is_needed(path))
        return open_copy(spool, path, err);
    *spool = (struct spool){.name = path, .fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    if (spool->fd < 0 || fstat(spool->fd, &status) != 0)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't open %s", path);
    spool->size = (uint64_t)status.st_size;
    return S_ISREG(status.st_mode) || error_raise(err, &STORAGE_ERROR, "%s is not a regular file", path);
}

void spool_close(struct spool *spool)
{
    if (spool->fd >= 0)
        close(spool->fd);
    spool->fd = -1;
    names_fini(&spool->lacking);
}

bool spool_append(struct spool *spool, struct text bytes, struct mailraft_error *err)
{
    if (!sync_steps_write(&spool->steps, spool->fd, bytes.bytes, bytes.size))
        return error_raise_os(
            err, &STORAGE_ERROR,
            "Couldn't store the data temporarily in %s; set TMPDIR to a directory with more free space",
            temporary_folder());
    spool->size += bytes.size;
    return true;
}

bool spool_drain(struct spool *spool, struct rdb_writer *writer, bool all, struct mailraft_error *err)
{
    struct text bytes = {writer->out.bytes, writer->out.size};
    if (!all && bytes.size < STEP_BYTES)
        return true;
    buffer_clear(&writer->out);
    return spool_append(spool, bytes, err);
}

/* ---- Reading ---- */

struct spool_reading {
    const struct spool *spool;
    struct meter meter;
    uint64_t offset;
    uint8_t bytes[STEP_BYTES];
};

static bool refill(void *context, struct text *next, struct mailraft_error *err)
{
    struct spool_reading *reading = context;
    const struct spool *spool = reading->spool;
    ssize_t got = pread(spool->fd, reading->bytes, sizeof reading->bytes, (off_t)reading->offset);
    if (got < 0)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't read the data of %s", spool->name);
    if (meter_show(&reading->meter, reading->offset))
        remotes_keep_alive(spool->streams);
    reading->offset += (uint64_t)got;
    *next = (struct text){reading->bytes, (size_t)got};
    return true;
}

/* Names the bytes behind the RDB part. redis-cli --rdb - leaves the mark there that has ended its transfer. */
static bool check_rest(const struct spool *spool, uint64_t offset, const struct rdb_sink *sink,
                       struct mailraft_error *err)
{
    char text[100] = "";
    if (offset >= spool->size || (pread(spool->fd, text, sizeof text - 1, (off_t)offset) == MARK_BYTES &&
                                  strspn(text, "0123456789abcdef") == MARK_BYTES))
        return true;
    snprintf(text, sizeof text, "the %" PRIu64 " bytes after the end of the RDB data", spool->size - offset);
    return sink->lack(sink->context, NULL, text, err);
}

bool spool_read(const struct spool *spool, const char *deed, struct choice *choice, struct mailraft_error *err)
{
    struct spool_reading reading = {.spool = spool, .meter = meter_begin(deed, spool->size)};
    struct rdb_input input = {.refill = refill, .context = &reading, .unpacked_left = UINT64_MAX, .err = err};
    struct rdb_sink sink = choice_sink(choice);
    if (rdb_read_file(&input, &sink))
        return check_rest(spool, reading.offset - input.left.size, &sink, err);
    return error_is(err, &DAMAGED_ERROR) && error_prefix(err, "Couldn't read the data of %s", spool->name);
}
