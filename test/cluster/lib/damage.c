#include "cluster/lib/damage.h"

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "storage/segment.h"

/* ---- Files ---- */

struct mapped {
    uint8_t *bytes;
    size_t size;
};

/* Maps a whole file. The caller unmaps it. */
static struct mapped map(const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    cr_assert(fd >= 0, "%s", path);
    struct mapped file = {.size = (size_t)lseek(fd, 0, SEEK_END)};
    file.bytes = mmap(NULL, file.size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    cr_assert(file.bytes != MAP_FAILED, "%s", path);
    close(fd);
    return file;
}

static size_t used_bytes(const uint8_t *bytes, size_t size)
{
    while (size > 0 && bytes[size - 1] == 0)
        size--;
    return size;
}

void damage_block(const char *path, long block, enum damage damage)
{
    struct mapped file = map(path);
    size_t offset = (size_t)block * DISK_PAGE;
    cr_assert_lt(offset, file.size);
    uint8_t *bytes = file.bytes + offset;
    size_t size = file.size - offset < DISK_PAGE ? file.size - offset : DISK_PAGE, used = used_bytes(bytes, size);
    unsigned seed = (unsigned)block;
    if (damage == DAMAGE_BIT)
        bytes[used > 0 ? used - 1 : 0] ^= 0x10;
    for (size_t i = 0; i < size; i++)
        if (damage == DAMAGE_NOISE)
            bytes[i] = (uint8_t)rand_r(&seed);
        else if (damage == DAMAGE_ZEROS || (damage == DAMAGE_TORN && i >= DISK_SECTOR))
            bytes[i] = 0;
    munmap(file.bytes, file.size);
    if (damage == DAMAGE_CUT)
        cr_assert_eq(truncate(path, (off_t)(offset + (size > 20 ? 20 : 0))), 0);
}

void damage_flip_bit(const char *path, long offset)
{
    struct mapped file = map(path);
    cr_assert_lt((size_t)offset, file.size);
    file.bytes[offset] ^= 0x10;
    munmap(file.bytes, file.size);
}

long damage_find(const char *path, const char *text)
{
    struct mapped file = map(path);
    const uint8_t *found = memmem(file.bytes, file.size, text, strlen(text));
    cr_assert_not_null(found, "no \"%s\" in %s", text, path);
    long offset = found - file.bytes;
    munmap(file.bytes, file.size);
    return offset;
}

long damage_used_blocks(const char *path)
{
    struct mapped file = map(path);
    size_t used = used_bytes(file.bytes, file.size);
    munmap(file.bytes, file.size);
    return (long)(disk_whole_pages(used) / DISK_PAGE);
}

/* ---- Nodes ---- */

const char *damage_log_path(const struct cluster *cluster, int id, int number, char path[CLUSTER_PATH_MAX])
{
    snprintf(path, CLUSTER_PATH_MAX, "%s/data%d/log/%08d.seg", cluster->folder, id, number);
    return path;
}

bool damage_is_aligned(const struct cluster *cluster, int id)
{
    char pattern[CLUSTER_PATH_MAX];
    glob_t files;
    bool is_aligned = false;
    snprintf(pattern, sizeof pattern, "%s/data%d/log/*.seg", cluster->folder, id);
    cr_assert_eq(glob(pattern, 0, NULL, &files), 0);
    for (size_t i = 0; i < files.gl_pathc && !is_aligned; i++) {
        struct mailraft_error ignored;
        struct segment_header header;
        struct disk_file *file = disk_open(files.gl_pathv[i], DISK_READ, &ignored);
        is_aligned = file != NULL && segment_header_find(file, &header, &ignored) && header.is_aligned;
        disk_close(file);
    }
    globfree(&files);
    return is_aligned;
}

static bool all_are_aligned(struct cluster *cluster, void *context)
{
    (void)context;
    for (int id = 1; id <= cluster->count; id++)
        if (cluster_node(cluster, id)->process.pid != 0 && !damage_is_aligned(cluster, id))
            return false;
    return true;
}

void damage_await_aligned(struct cluster *cluster)
{
    cluster_wait(cluster, "aligned frames at all nodes", all_are_aligned, NULL);
}

const char *damage_assert_refused(struct cluster *cluster, int id, const char *text)
{
    char folder[CLUSTER_PATH_MAX], copy[CLUSTER_PATH_MAX];
    snprintf(folder, sizeof folder, "%s/data%d", cluster->folder, id);
    cluster_path(cluster, "refused", copy);
    process_run((const char *[]){"cp", "-r", folder, copy, NULL});
    cluster_start_node(cluster, id, NULL);
    cr_assert_eq(cluster_await_end(cluster, id), 3);
    process_run((const char *[]){"diff", "-r", "-x", "lock", folder, copy, NULL}); /* the lock holds a process id */
    process_run((const char *[]){"rm", "-r", copy, NULL});
    const char *line = process_expect_error(&cluster_node(cluster, id)->process, "mailraftd: ");
    cr_assert(strstr(line, text) != NULL, "no \"%s\" in: %s", text, line);
    return line;
}
