/* disk.h - files and folders. The simulator replaces this header's functions.
 *
 * Durable:   what is durable survives a power cut. Written bytes are durable after disk_sync(). A name that was made,
 *            changed or removed is durable after disk_sync_folder() on the folder that contains it. If a sync fails,
 *            nobody knows what is on disk, and the caller must give up.
 * Threads:   one thread at a time may use a file.
 * Errors:    FULL_ERROR if no space (or quota) is left, otherwise STORAGE_ERROR. The message names the path. Functions
 *            that return a bool return false if they failed. */
#ifndef BASE_DISK_H
#define BASE_DISK_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

#define DISK_PATH_MAX 4096 /* bytes, with the final zero */
#define DISK_SECTOR   512  /* bytes; the smallest unit that a disk writes */
#define DISK_PAGE     4096 /* bytes; the unit of direct I/O, and of damage: a block */

struct disk_file;

enum disk_open_mode {
    DISK_OPEN,    /* for reading and writing; the file must exist */
    DISK_CREATE,  /* for reading and writing; makes the file if it does not exist */
    DISK_REPLACE, /* for reading and writing; makes the file, or empties it */
    DISK_READ     /* for reading only; the file must exist */
};

/* Opens a file, which the caller closes. Returns NULL on an error. If the file does not exist, os_errno is ENOENT. */
struct disk_file *disk_open(const char *path, enum disk_open_mode mode, struct mailraft_error *err);
void disk_close(struct disk_file *file); /* NULL is fine */

/* Reads `size` bytes at an offset. *got tells how many were read: fewer only if the file ends before. */
bool disk_read(struct disk_file *file, uint64_t offset, void *bytes, size_t size, size_t *got,
               struct mailraft_error *err);
bool disk_write(struct disk_file *file, uint64_t offset, const void *bytes, size_t size, struct mailraft_error *err);
bool disk_sync(struct disk_file *file, struct mailraft_error *err);
bool disk_size(struct disk_file *file, uint64_t *size, struct mailraft_error *err);
bool disk_truncate(struct disk_file *file, uint64_t size, struct mailraft_error *err); /* may also grow the file */

/* Allocates space for a range without writing it (fallocate(2)), and extends the file to the end of that range. Bytes
 * that were never written read as zeros. The new size is durable after disk_sync(). Returns false if the file system
 * cannot do that, for any reason. A part of the range may be allocated even then. */
bool disk_reserve(struct disk_file *file, uint64_t offset, uint64_t size);

/* Lets the following writes bypass the kernel's cache, if the file system allows that (O_DIRECT). They still need
 * disk_sync(). Their offset, size and address must be multiples of DISK_PAGE. Afterwards the caller must not read from
 * this handle. To read, it opens the file again. */
void disk_write_directly(struct disk_file *file);

/* Drops the kernel's copy of what is durable or failed to sync, so that the next read shows what the disk has. size 0:
 * up to the end of the file. */
void disk_evict(struct disk_file *file, uint64_t offset, uint64_t size);

/* Rounds a size up to a multiple of DISK_PAGE. */
static inline uint64_t disk_whole_pages(uint64_t size)
{
    return (size + DISK_PAGE - 1) / DISK_PAGE * DISK_PAGE;
}

/* Rounds an address up to a multiple of DISK_PAGE. */
static inline uint8_t *disk_align(uint8_t *memory)
{
    return memory + -(uintptr_t)memory % DISK_PAGE;
}

/* Locks a file until it is closed or the process ends. LOCKED_ERROR if another process has locked it. */
bool disk_lock(struct disk_file *file, struct mailraft_error *err);

/* Sets *exists to whether there is a file or folder of this name. */
bool disk_exists(const char *path, bool *exists, struct mailraft_error *err);
bool disk_rename(const char *from, const char *to, struct mailraft_error *err); /* replaces a file of that name */
bool disk_unlink(const char *path, struct mailraft_error *err);

/* Makes a folder, and the folders above it, if they do not exist. The names of those above it are durable afterwards.
 * The folder's own name is not: the caller syncs the folder that contains it. */
bool disk_make_folder(const char *path, struct mailraft_error *err);
bool disk_sync_folder(const char *path, struct mailraft_error *err);

/* Returns how many bytes are free on the file system of a folder, for this process. A quota can allow less. What the
 * trash holds counts as free (trash.h). UINT64_MAX: the file system has no limit, or reports none. */
uint64_t disk_space(const char *path);

/* A folder that is a file system of its own has this subfolder. */
#define DISK_LOST_AND_FOUND "lost+found"

/* Lists the names in a folder, sorted by their bytes, without ".", ".." and DISK_LOST_AND_FOUND. The caller frees them
 * (disk_names_free). */
struct disk_names {
    char **names;
    size_t count;
};
bool disk_list(const char *path, struct disk_names *names, struct mailraft_error *err);
void disk_names_free(struct disk_names *names);

#endif
