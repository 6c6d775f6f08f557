/* platter.h - the contents of a simulated disk. For every sector, file size and name, it knows the written and the
 * synced state.
 *
 * Process death: all written data stays.
 * Power cut:     for each unsynced sector, size and name, a random choice decides between the old and the new state.
 *                If the machine's log is aligned, the choice is made for each block of 4 KiB, and it may be garbled,
 *                too.
 * Failed sync:   the data can still be read, but the next power cut takes it, unless it is written again. */
#ifndef SIM_PLATTER_H
#define SIM_PLATTER_H

#include "sim/world.h"

enum sector {
    CLEAN,
    DIRTY,     /* written, but not synced */
    LOST,      /* at the next power cut, because its sync failed */
    UNREADABLE /* until it is written again */
};

struct inode { /* a file or a folder */
    struct inode *next;
    bool folder;
    int handles;
    bool locked;
    bool has_name;             /* at the last disk_sweep() */
    bool is_cut;               /* by inode_rot() */
    bool is_rotten;            /* inode_rot() has hit it; a folder: it has had damage that a start removes */
    uint8_t *written, *synced; /* each has `room` bytes; zeros follow the contents */
    uint8_t *sectors;          /* enum sector of each sector */
    size_t written_size, synced_size, room;
    size_t dirty_begin, dirty_end; /* all DIRTY sectors are in this range; both are 0 if there is none */
};

struct name { /* a directory entry; its inodes are NULL if the name does not exist */
    struct name *next;
    struct inode *written, *synced;
    char path[]; /* absolute */
};

struct inode *inode_new(struct disk *disk, bool folder);
void inode_write(struct inode *inode, size_t offset, const void *bytes, size_t size);
void inode_truncate(struct inode *inode, size_t size);
void inode_extend(struct inode *inode, size_t size); /* to this size at least, without writing any sector */
void inode_sync(struct inode *inode);
void inode_fail_sync(struct inode *inode);
void inode_evict(struct inode *inode, size_t begin, size_t end); /* data whose sync has failed is gone at once */
bool inode_is_synced(const struct inode *inode);
bool inode_can_read(const struct inode *inode, size_t offset, size_t size);
/* Damages the block with this offset, cuts the file there, or lets it grow. The file must be synced. */
void inode_rot(struct inode *inode, size_t offset, enum rot_kind kind);
bool disk_is_rotten(const struct disk *disk); /* one of its files is */

struct inode *name_lookup(struct disk *disk, const char *path); /* the written state; NULL: no such name */
/* Makes a path name an inode, or nothing (NULL). A power cut can undo this until the folder is synced. */
void name_set(struct disk *disk, const char *path, struct inode *inode);
struct inode *name_lookup_synced(struct disk *disk, const char *path);
void name_set_synced(struct disk *disk, const char *path, struct inode *inode); /* at once and durably */
void names_remove(struct disk *disk, const char *path); /* durably, together with everything below the path */
/* Returns whether the first `length` bytes of a path name an existing folder. 0: the root, which always exists. */
bool name_is_folder(struct disk *disk, const char *path, size_t length);

size_t path_folder_length(const char *path); /* length of the parent folder's path; 0: the root */
bool path_is_in(const char *path, const char *folder);

void disk_sweep(struct disk *disk); /* frees unused names, and inodes without names and open files */

#endif
