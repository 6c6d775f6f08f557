/* identity.h - the file that says which node of which cluster a data folder belongs to.
 *
 * Format:    120 bytes. Numbers are little-endian.
 *
 *                 0  u32  magic: the bytes "IDNT"
 *                 4  u32  version: 1 below Raft's format 3. From then on it is that format minus 1, so each format
 *                         locks out the programs that lack it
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

/* The formats of Raft (raft/members/configuration.h) that have a version of their own. */
#define IDENTITY_FORMAT_LOWEST  3
#define IDENTITY_FORMAT_HIGHEST 9

struct identity {
    raft_id node_id;
    char cluster_name[CLUSTER_NAME_MAX];
    struct data_id data_id;
    struct cluster_uuid cluster_uuid; /* zeros: not known yet */
    uint32_t format;                  /* the highest that the folder may have; 0: it is below the lowest */
};

/* Makes or replaces a file and syncs it. The caller makes its name durable. */
bool identity_write(const char *path, const struct identity *identity, struct mailraft_error *err);

/* Raises DAMAGED_ERROR if the file is damaged or a newer mailraft wrote it. */
bool identity_read(const char *path, struct identity *identity, struct mailraft_error *err);

#endif
