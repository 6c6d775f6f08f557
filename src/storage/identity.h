/* identity.h - the file that says which node of which cluster a data folder belongs to.
 *
 * Format:    120 bytes. Numbers are little-endian.
 *
 *                 0  u32  magic: the bytes "IDNT"
 *                 4  u32  version: 1, or 2 once the folder may have an end mark
 *                 8  u32  node id
 *                12  u32  length of the cluster's name
 *                16  16   data id: drawn at random when the folder is made
 *                32  16   uuid of the cluster; zeros: not known yet
 *                48  64   name of the cluster, filled up with zeros
 *               112  u64  XXH3-64 of the 112 bytes before it
 *
 *            Later versions must keep magic and version at these offsets, and end with a checksum of all bytes before
 *            it. Otherwise this version could not tell a newer file from a damaged one.
 * Torn:      never seen under its own name, because the file is written under another one, synced, and then renamed.
 * Threads:   only the scribe's. */
#ifndef STORAGE_IDENTITY_H
#define STORAGE_IDENTITY_H

#include "base/disk.h"
#include "base/cargo/member.h"

struct identity {
    raft_id node_id;
    char cluster_name[CLUSTER_NAME_MAX];
    struct data_id data_id;
    struct cluster_uuid cluster_uuid; /* zeros: not known yet */
    bool is_marked;                   /* the folder may have an end mark (end_mark.h) */
};

/* Makes or replaces a file and syncs it. The caller makes its name durable. */
bool identity_write(const char *path, const struct identity *identity, struct mailraft_error *err);

/* Raises DAMAGED_ERROR if the file is damaged or a newer mailraft wrote it. */
bool identity_read(const char *path, struct identity *identity, struct mailraft_error *err);

#endif
