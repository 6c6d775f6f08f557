#include "mailraftd/backups/spill.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/disk.h"

#define HOLE_BYTES (8 * 1024 * 1024) /* space is freed in such steps */

struct spill_head {
    uint64_t size, more;
};

static FILE *create_in(const char *folder, uint64_t bytes)
{
    char path[DISK_PATH_MAX + 32];
    struct statfs system;
    if (statfs(folder, &system) != 0 || system.f_type == TMPFS_MAGIC || disk_space(folder) < bytes)
        return NULL;
    snprintf(path, sizeof path, "%s/mailraft-undo-XXXXXX", folder);
    int fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0)
        return NULL;
    unlink(path);
    return fdopen(fd, "w+");
}

FILE *spill_create(const char *other_folder, uint64_t bytes, struct mailraft_error *err)
{
    const char *folder = getenv("TMPDIR");
    bytes += bytes / 2; /* a node may be writing to the same disk */
    FILE *file = create_in(folder != NULL && folder[0] != '\0' ? folder : "/var/tmp", bytes);
    if (file == NULL && (file = create_in(other_folder, bytes)) == NULL)
        error_raise(err, &STORAGE_ERROR,
                    "There is not enough memory for a second copy of the dataset. Set TMPDIR to a directory on a disk "
                    "with %" PRIu64 " MiB free",
                    (bytes >> 20) + 1);
    return file;
}

bool spill_write(FILE *file, struct sync_steps *steps, const struct mailraft_buffer *portion, bool more,
                 struct mailraft_error *err)
{
    const struct spill_head head = {portion->size, more};
    int fd = fileno(file); /* only reads use the stream's buffer */
    bool good = sync_steps_write(steps, fd, &head, sizeof head) &&
                sync_steps_write(steps, fd, portion->bytes, portion->size) && (more || fseeko(file, 0, SEEK_SET) == 0);
    return good || error_raise_os(err, &STORAGE_ERROR,
                                  "Couldn't write a temporary file; set TMPDIR to a directory with more free space");
}

bool spill_read(FILE *file, bool frees, struct mailraft_buffer *portion, bool *more, struct mailraft_error *err)
{
    struct spill_head head = {0};
    uint8_t bytes[BUFSIZ];
    off_t freed = ftello(file) / HOLE_BYTES * HOLE_BYTES;
    bool good = fread(&head, sizeof head, 1, file) == 1;
    while (good && portion->size < head.size) {
        size_t got = fread(bytes, 1, MIN(sizeof bytes, head.size - portion->size), file);
        mailraft_buffer_put(portion, bytes, got);
        good = got > 0;
    }
    if (!good)
        return error_raise_os(err, &STORAGE_ERROR, "Couldn't read a temporary file");
    *more = head.more != 0;
    off_t done = ftello(file) / HOLE_BYTES * HOLE_BYTES;
    if (frees && done > freed) /* a file system without holes frees the space at the end */
        fallocate(fileno(file), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, freed, done - freed);
    return *more || fseeko(file, 0, SEEK_SET) == 0 ||
           error_raise_os(err, &STORAGE_ERROR, "Couldn't read a temporary file");
}
