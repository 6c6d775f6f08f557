#include "floor_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/disk.h"
#include "base/memory.h"
#include "bench.h"
#include "storage/segment.h"

void floor_file_make(struct floor_file *file, const char *path)
{
    *file = (struct floor_file){.fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0666),
                                .memory = memory_new(FLOOR_WRITE_BYTES + 2 * DISK_PAGE)};
    file->bytes = disk_align(file->memory);
    bool made = file->fd >= 0;
    fcntl(file->fd, F_SETFL, O_DIRECT); /* if this fails, we use the cache, as the scribe does */
    for (uint64_t offset = 0; made && offset < FLOOR_FILE_BYTES; offset += FLOOR_WRITE_BYTES)
        made = pwrite(file->fd, file->bytes, FLOOR_WRITE_BYTES, (off_t)offset) == FLOOR_WRITE_BYTES;
    if (!made || fsync(file->fd) != 0)
        bench_die("Couldn't make %s: %s", path, strerror(errno));
    memset(file->bytes, 0x5a, FLOOR_WRITE_BYTES);
}

void floor_file_close(struct floor_file *file)
{
    close(file->fd);
    memory_free(file->memory);
}

size_t floor_frame_bytes(size_t entries, size_t entry_bytes)
{
    return disk_whole_pages(ALIGNED_HEAD_BYTES + entries * (FRAME_MARK_BYTES + entry_bytes));
}

bool floor_file_write(struct floor_file *file, size_t size)
{
    assert(size <= FLOOR_WRITE_BYTES);
    assert(size % DISK_PAGE == 0);
    if (file->offset + size > FLOOR_FILE_BYTES)
        file->offset = 0;
    bool written = pwrite(file->fd, file->bytes, size, (off_t)file->offset) == (ssize_t)size;
    file->offset += size;
    return written && fdatasync(file->fd) == 0;
}
