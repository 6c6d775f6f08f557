#include "sim/platter.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/disk.h"

#define BLOCK_SECTORS (DISK_PAGE / DISK_SECTOR)

/* ---- Inodes ---- */

struct inode *inode_new(struct disk *disk, bool folder)
{
    struct inode *inode = calloc(1, sizeof *inode);

    assert(inode != NULL);
    inode->folder = folder;
    inode->next = disk->inodes;
    disk->inodes = inode;
    return inode;
}

static void inode_free(struct inode *inode)
{
    free(inode->written);
    free(inode->synced);
    free(inode->sectors);
    free(inode);
}

static uint8_t *bytes_grow(uint8_t *bytes, size_t size, size_t room)
{
    bytes = realloc(bytes, room);
    assert(bytes != NULL);
    memset(bytes + size, 0, room - size);
    return bytes;
}

static void inode_reserve(struct inode *inode, size_t size)
{
    size_t room = (size + DISK_PAGE - 1) / DISK_PAGE * DISK_PAGE;

    if (room <= inode->room)
        return;
    inode->written = bytes_grow(inode->written, inode->room, room);
    inode->synced = bytes_grow(inode->synced, inode->room, room);
    inode->sectors = bytes_grow(inode->sectors, inode->room / DISK_SECTOR, room / DISK_SECTOR);
    inode->room = room;
}

static void make_dirty(struct inode *inode, size_t begin, size_t end) /* of sectors */
{
    if (begin >= end)
        return;
    memset(inode->sectors + begin, DIRTY, end - begin);
    if (begin < inode->dirty_begin || inode->dirty_end == 0)
        inode->dirty_begin = begin;
    if (end > inode->dirty_end)
        inode->dirty_end = end;
}

void inode_write(struct inode *inode, size_t offset, const void *bytes, size_t size)
{
    inode_reserve(inode, offset + size);
    if (size > 0)
        memcpy(inode->written + offset, bytes, size);
    make_dirty(inode, offset / DISK_SECTOR, (offset + size + DISK_SECTOR - 1) / DISK_SECTOR);
    if (offset + size > inode->written_size)
        inode->written_size = offset + size;
}

void inode_truncate(struct inode *inode, size_t size)
{
    inode_reserve(inode, size);
    make_dirty(inode, size / DISK_SECTOR, inode->room / DISK_SECTOR);
    if (size < inode->room)
        memset(inode->written + size, 0, inode->room - size);
    inode->written_size = size;
}

void inode_extend(struct inode *inode, size_t size)
{
    inode_reserve(inode, size);
    if (size > inode->written_size)
        inode->written_size = size;
}

void inode_sync(struct inode *inode)
{
    for (size_t sector = inode->dirty_begin; sector < inode->dirty_end; sector++)
        if (inode->sectors[sector] == DIRTY) {
            memcpy(inode->synced + sector * DISK_SECTOR, inode->written + sector * DISK_SECTOR, DISK_SECTOR);
            inode->sectors[sector] = CLEAN;
        }
    inode->dirty_begin = inode->dirty_end = 0;
    inode->synced_size = inode->written_size;
}

/* Like a real kernel, forgets that the data had to be written. */
void inode_fail_sync(struct inode *inode)
{
    for (size_t sector = 0; sector < inode->room / DISK_SECTOR; sector++)
        if (inode->sectors[sector] == DIRTY)
            inode->sectors[sector] = LOST;
}

void inode_evict(struct inode *inode, size_t begin, size_t end)
{
    for (size_t at = begin / DISK_SECTOR * DISK_SECTOR; at < end && at < inode->room; at += DISK_SECTOR)
        if (inode->sectors[at / DISK_SECTOR] == LOST) {
            memcpy(inode->written + at, inode->synced + at, DISK_SECTOR);
            inode->sectors[at / DISK_SECTOR] = CLEAN;
        }
}

bool inode_is_synced(const struct inode *inode)
{
    for (size_t sector = 0; sector < inode->room / DISK_SECTOR; sector++)
        if (inode->sectors[sector] == DIRTY || inode->sectors[sector] == LOST)
            return false;
    return inode->written_size == inode->synced_size;
}

bool inode_can_read(const struct inode *inode, size_t offset, size_t size)
{
    for (size_t at = offset / DISK_SECTOR; inode->is_rotten && size > 0 && at * DISK_SECTOR < offset + size; at++)
        if (inode->sectors[at] == UNREADABLE)
            return false;
    return true;
}

static void fill_with_noise(uint8_t *block)
{
    for (size_t at = 0; at < DISK_PAGE; at += 8)
        bytes_put_u64(block + at, sim_random(the_sim));
}

/* Lets a process read what is durable. */
static void drop_written(struct inode *inode)
{
    inode->written_size = inode->synced_size;
    if (inode->synced_size < inode->room)
        memset(inode->synced + inode->synced_size, 0, inode->room - inode->synced_size);
    if (inode->room > 0)
        memcpy(inode->written, inode->synced, inode->room);
}

/* Adds up to three blocks of zeros or of another byte. */
static void grow(struct inode *inode)
{
    size_t more = (size_t)sim_draw(the_sim, 1, 3 * DISK_PAGE);

    inode_reserve(inode, inode->synced_size + more);
    memset(inode->synced + inode->synced_size, sim_flip_coin() ? 0 : 'x', more);
    inode->synced_size += more;
}

/* An unreadable block is filled with noise, too, so that the checker cannot read it either. */
void inode_rot(struct inode *inode, size_t offset, enum rot_kind kind)
{
    size_t begin = offset / DISK_PAGE * DISK_PAGE;

    assert(offset < inode->synced_size);
    assert(kind <= ROT_GROWTH);
    if (kind == ROT_CUT)
        inode->synced_size = offset;
    else if (kind == ROT_GROWTH)
        grow(inode);
    else if (kind == ROT_BIT)
        inode->synced[offset] ^= (uint8_t)(1u << sim_draw(the_sim, 0, 8));
    else if (kind == ROT_ZEROS)
        memset(inode->synced + begin, 0, DISK_PAGE);
    else
        fill_with_noise(inode->synced + begin);
    if (kind == ROT_UNREADABLE)
        memset(inode->sectors + begin / DISK_SECTOR, UNREADABLE, BLOCK_SECTORS);
    inode->is_cut |= kind == ROT_CUT;
    inode->is_rotten = true;
    drop_written(inode);
}

bool disk_is_rotten(const struct disk *disk)
{
    for (const struct inode *inode = disk->inodes; inode != NULL; inode = inode->next)
        if (inode->is_rotten)
            return true;
    return false;
}

/* Leaves each unsynced sector of a block old or new. */
static void tear_sectors(struct inode *inode, size_t begin)
{
    for (size_t at = begin; at < begin + DISK_PAGE; at += DISK_SECTOR)
        if (inode->sectors[at / DISK_SECTOR] == DIRTY && sim_flip_coin())
            memcpy(inode->synced + at, inode->written + at, DISK_SECTOR);
}

/* Leaves an unsynced block old, new, a mix of both, or noise. */
static void tear_block(struct inode *inode, size_t begin)
{
    int64_t outcome = sim_draw(the_sim, 0, 4);

    if (outcome == 1)
        memcpy(inode->synced + begin, inode->written + begin, DISK_PAGE);
    if (outcome == 2)
        tear_sectors(inode, begin);
    if (outcome == 3)
        fill_with_noise(inode->synced + begin);
    the_sim->tally.garbled_blocks += outcome >= 2;
}

static void inode_power_cut(struct inode *inode, bool garbles)
{
    if (inode->written_size != inode->synced_size && sim_flip_coin())
        inode->synced_size = inode->written_size;
    for (size_t begin = 0; begin < inode->room; begin += DISK_PAGE)
        if (memchr(inode->sectors + begin / DISK_SECTOR, DIRTY, BLOCK_SECTORS) != NULL)
            (garbles ? tear_block : tear_sectors)(inode, begin);
    for (size_t sector = 0; sector < inode->room / DISK_SECTOR; sector++)
        if (inode->sectors[sector] != UNREADABLE)
            inode->sectors[sector] = CLEAN;
    inode->dirty_begin = inode->dirty_end = 0;
    drop_written(inode);
}

/* ---- Names ---- */

static struct name *name_find(struct disk *disk, const char *path)
{
    struct name *name = disk->names;

    while (name != NULL && strcmp(name->path, path) != 0)
        name = name->next;
    return name;
}

struct inode *name_lookup(struct disk *disk, const char *path)
{
    const struct name *name = name_find(disk, path);

    return name != NULL ? name->written : NULL;
}

struct inode *name_lookup_synced(struct disk *disk, const char *path)
{
    const struct name *name = name_find(disk, path);

    return name != NULL ? name->synced : NULL;
}

void name_set(struct disk *disk, const char *path, struct inode *inode)
{
    struct name *name = name_find(disk, path);

    if (name == NULL) {
        name = calloc(1, sizeof *name + strlen(path) + 1);
        assert(name != NULL);
        strcpy(name->path, path);
        name->next = disk->names;
        disk->names = name;
    }
    name->written = inode;
}

void name_set_synced(struct disk *disk, const char *path, struct inode *inode)
{
    name_set(disk, path, inode);
    name_find(disk, path)->synced = inode;
}

size_t path_folder_length(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? (size_t)(slash - path) : 0;
}

bool name_is_folder(struct disk *disk, const char *path, size_t length)
{
    char folder[DISK_PATH_MAX];
    const struct inode *inode;

    if (length == 0)
        return true;
    snprintf(folder, sizeof folder, "%.*s", (int)length, path);
    inode = name_lookup(disk, folder);
    return inode != NULL && inode->folder;
}

bool path_is_in(const char *path, const char *folder)
{
    size_t length = strcmp(folder, "/") == 0 ? 0 : strlen(folder);

    return path_folder_length(path) == length && strncmp(path, folder, length) == 0;
}

static void mark_named(const struct disk *disk)
{
    for (struct inode *inode = disk->inodes; inode != NULL; inode = inode->next)
        inode->has_name = false;
    for (const struct name *name = disk->names; name != NULL; name = name->next) {
        if (name->written != NULL)
            name->written->has_name = true;
        if (name->synced != NULL)
            name->synced->has_name = true;
    }
}

void disk_sweep(struct disk *disk)
{
    for (struct name **link = &disk->names; *link != NULL;) {
        struct name *name = *link;

        if (name->written == NULL && name->synced == NULL) {
            *link = name->next;
            free(name);
        } else {
            link = &name->next;
        }
    }
    mark_named(disk);
    for (struct inode **link = &disk->inodes; *link != NULL;) {
        struct inode *inode = *link;

        if (!inode->has_name && inode->handles == 0) {
            *link = inode->next;
            inode_free(inode);
        } else {
            link = &inode->next;
        }
    }
}

void names_remove(struct disk *disk, const char *path)
{
    size_t length = strlen(path);

    for (struct name *name = disk->names; name != NULL; name = name->next)
        if (strncmp(name->path, path, length) == 0 && (name->path[length] == '/' || name->path[length] == '\0'))
            name->written = name->synced = NULL;
    disk_sweep(disk);
}

/* ---- Process death and power cuts ---- */

void disk_fini(struct disk *disk)
{
    for (struct name *name = disk->names; name != NULL; name = name->next)
        name->written = name->synced = NULL;
    for (struct inode *inode = disk->inodes; inode != NULL; inode = inode->next)
        inode->handles = 0;
    disk_sweep(disk);
}

void disk_process_ended(struct machine *machine)
{
    for (struct inode *inode = machine->disk.inodes; inode != NULL; inode = inode->next) {
        inode->handles = 0;
        inode->locked = false;
    }
    disk_sweep(&machine->disk);
}

/* Removes a name whose folder does not exist any more. Returns false if there is none. */
static bool drop_orphan(struct disk *disk)
{
    for (struct name *name = disk->names; name != NULL; name = name->next)
        if (name->written != NULL && !name_is_folder(disk, name->path, path_folder_length(name->path))) {
            name->written = name->synced = NULL;
            return true;
        }
    return false;
}

void disk_power_cut(struct machine *machine)
{
    struct disk *disk = &machine->disk;

    sim_trace(the_sim, "power cut of %d", machine->id);
    for (struct name *name = disk->names; name != NULL; name = name->next) {
        if (name->written != name->synced && sim_flip_coin())
            name->synced = name->written;
        name->written = name->synced;
    }
    while (drop_orphan(disk))
        ;
    for (struct inode *inode = disk->inodes; inode != NULL; inode = inode->next)
        inode_power_cut(inode, machine->ghost.log.is_aligned);
    disk_sweep(disk);
}
