#include "move/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "move/report.h"
#include "rdb/rdb_reader.h"

#define STEP_BYTES (256 * 1024)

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
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't make a file in %s; set TMPDIR", temporary_folder());
    unlink(path);
    return true;
}

bool spool_open(struct spool *spool, const char *path, struct mailraft_error *err)
{
    struct stat status;
    *spool = (struct spool){.name = path, .fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    if (spool->fd < 0 || fstat(spool->fd, &status) != 0)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't open %s", path);
    spool->size = (uint64_t)status.st_size;
    return S_ISREG(status.st_mode) || error_raise(err, &STORAGE_ERROR, "%s is not a plain file", path);
}

void spool_close(struct spool *spool)
{
    if (spool->fd >= 0)
        close(spool->fd);
    spool->fd = -1;
}

bool spool_append(struct spool *spool, struct text bytes, struct mailraft_error *err)
{
    for (size_t at = 0; at < bytes.size;) {
        ssize_t written = write(spool->fd, bytes.bytes + at, bytes.size - at);
        if (written < 0)
            return error_raise_os(err, &STORAGE_ERROR, "Couldn't keep the data in %s; set TMPDIR", temporary_folder());
        at += (size_t)written;
    }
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
    if (meter_show(&reading->meter, reading->offset) && spool->replica != NULL) {
        mailraft_buffer_put(&spool->replica->out, "\n", 1);
        remote_flush(spool->replica);
    }
    reading->offset += (uint64_t)got;
    *next = (struct text){reading->bytes, (size_t)got};
    return true;
}

bool spool_read(const struct spool *spool, const char *deed, struct choice *choice, struct mailraft_error *err)
{
    struct spool_reading reading = {.spool = spool, .meter = meter_begin(deed, spool->size)};
    struct rdb_input input = {.refill = refill, .context = &reading, .unpacked_left = UINT64_MAX, .err = err};
    struct rdb_sink sink = choice_sink(choice);
    if (rdb_read_file(&input, &sink))
        return true;
    return error_is(err, &DAMAGED_ERROR) && error_prefix(err, "Couldn't read the data of %s", spool->name);
}
