/* damage.h - damages the files of a node, as a bad disk would. A block has DISK_PAGE bytes, and the first is block
 * 0. */
#ifndef CLUSTER_DAMAGE_H
#define CLUSTER_DAMAGE_H

#include "cluster/lib/cluster.h"

enum damage {
    DAMAGE_ZEROS,
    DAMAGE_NOISE,
    DAMAGE_TORN,      /* only the first sector stays */
    DAMAGE_BIT,       /* in the last byte that is not zero */
    DAMAGE_CUT,       /* the file ends in the block's first sector */
    DAMAGE_UNREADABLE /* only bad_machine_lose_block() can do this */
};

void damage_block(const char *path, long block, enum damage damage);
void damage_flip_bit(const char *path, long offset);

long damage_find(const char *path, const char *text); /* returns the offset of a text; fails if there is none */
long damage_used_blocks(const char *path);            /* returns how many blocks come before the zeros at the end */

/* Writes the path of a file of a node's log to `path`, and returns it. */
const char *damage_log_path(const struct cluster *cluster, int id, int number, char path[CLUSTER_PATH_MAX]);

/* Waits until all running nodes of a new cluster write aligned frames. Before that, they refuse damage. */
void damage_await_aligned(struct cluster *cluster);
bool damage_is_aligned(const struct cluster *cluster, int id); /* whether any file of the node's log is aligned */

/* Starts a node that must end with status 3 and this text, and must change nothing in its folder. Returns the line. */
const char *damage_assert_refused(struct cluster *cluster, int id, const char *text);

#endif
