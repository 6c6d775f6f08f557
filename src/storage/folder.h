/* folder.h - the data folder of a node: who may use it, and how it is made.
 *
 *     identity    the node and cluster it belongs to (identity.h); made last
 *     lock        locked by the process that uses the folder; contains its pid as text, for error messages
 *     ballot      current term and vote (ballot.h)
 *     log/        the replicated log: one or more segments (segment.h)
 *     end_mark    how far the log reached (end_mark.h); made once all members know it
 *     snapshot/   the newest snapshot (snapshot.h)
 *     history/    older snapshots and segments, if the settings ask for them (archive.h)
 *     memory      the most bytes of memory at any start, as a line of text (mailraftd/sizing.h); may be missing
 *     addresses   the peer addresses of the config (addresses.h); may be missing
 *     restored    an empty file: the founder of this cluster waits for its peers (raft/members/namesakes.h)
 *     founding    marks a folder in which a new cluster is being founded; contains the next identity
 *     contradicted  an empty file: other members were rolled back (raft/repair/rollback.h)
 *     *.tmp       files that are being made
 * Making:    follows a fixed order: the subfolders; the first segment and the ballot; a sync of the folder; the
 *            identity; another sync of the folder. Each file is written under a temporary name, synced, and then
 *            renamed. So if there is an identity, everything else was durable before it. If there is none, the making
 *            was interrupted, and starts again.
 * Opening:   folder_open() syncs the folder and renews the ballot before it returns, because an earlier process may
 *            have died between a rename and its sync. It does not look at the log. That is the task of recovery.h.
 * Refused:   - a folder that another process uses, or that belongs to another node or cluster;
 *            - a folder without an identity that has other people's files in it, or a used log or ballot;
 *            - a folder with an identity but without a ballot;
 *            - a folder in which the founding of a new cluster was interrupted (raft/members/refound.h).
 *            Nothing in such a folder is changed, except for the content of `lock`. A missing file is never replaced by
 *            an empty one, because the node would forget what it has promised.
 * Errors:    LOCKED_ERROR if the folder is not ours to use, or if the system does not let us use it (no permission, a
 *            read-only file system, a file instead of a folder). DAMAGED_ERROR if something in it is damaged or
 *            missing. These two mean that the folder is refused. Any other STORAGE_ERROR means that a read, write or
 *            sync failed (FULL_ERROR: no space left).
 * Threads:   only the scribe's. */
#ifndef STORAGE_FOLDER_H
#define STORAGE_FOLDER_H

#include "storage/ballot.h"
#include "storage/identity.h"

struct folder {
    char path[DISK_PATH_MAX];
    struct disk_file *lock; /* NULL: the folder is not open */
    struct identity identity;
    struct ballot_file ballot;
    bool made;                     /* folder_open() has made it, so this node has no past */
    bool founding;                 /* folder_open() has found the mark `founding` */
    struct identity next_identity; /* what the mark contains; zeros: there is none, or it is torn */
};

struct folder_settings {
    const char *path;       /* absolute */
    struct identity owner;  /* only node_id and cluster_name count: the folder must have the same */
    int32_t pid;            /* of this process */
    uint64_t segment_bytes; /* limits the size of the first segment (segment_size) */
    bool refounds;          /* the caller can complete an interrupted founding */
    const char *guest;      /* the name of a file that may lie in a folder without an identity; NULL: none */
};

/* Opens the folder. If it is missing, makes it together with its parents, and draws its data id. The caller finds the
 * data id in folder->identity. */
bool folder_open(struct folder *folder, const struct folder_settings *settings, struct mailraft_error *err);
void folder_close(struct folder *folder); /* closing twice is harmless */

/* Returns whether an errno means that something is wrong with the folder or its permissions, and not with the disk.
 * Such an error does not go away by itself. */
bool folder_is_to_blame(int os_errno);

/* Returns the number in the file `memory`, or 0 if there is no valid one. Any thread may call this. */
uint64_t folder_read_memory(const char *data_dir);

/* Returns whether the ballot notes that the cluster has other members. False if it cannot be read. Takes no lock. */
bool folder_has_other_members(const char *data_dir);

/* Saves that number. Does nothing if it is 0, or if the disk is full. */
bool folder_note_memory(struct folder *folder, uint64_t bytes, struct mailraft_error *err);

/* Reads the beginning of a small file, and returns it. It is empty after a failure. Any thread may call this. */
const char *folder_read_text(const char *data_dir, const char *name, char *text, size_t size);

/* Replaces a small file durably. Does nothing if the disk is full. */
bool folder_write_text(const struct folder *folder, const char *name, const char *text, struct mailraft_error *err);

#define FOLDER_CONTRADICTED "contradicted"
#define FOLDER_RESTORED     "restored"

/* These make one of those two files durable, and look for it. */
bool folder_mark(const struct folder *folder, const char *mark, struct mailraft_error *err);
bool folder_is_marked(const struct folder *folder, const char *mark, bool *is_marked, struct mailraft_error *err);

/* Makes the cluster's uuid durable, by replacing the identity file. */
bool folder_save_uuid(struct folder *folder, const struct cluster_uuid *uuid, struct mailraft_error *err);

/* Says durably in the identity that the folder may have this format. Older programs then refuse the folder before they
 * read the log. Otherwise they would repair the log by their own rules, and only then refuse its format. */
bool folder_note_format(struct folder *folder, uint32_t format, struct mailraft_error *err);

/* Makes the mark `founding` durable. awaits_peers: likewise `restored`, which is removed otherwise. */
bool folder_begin_founding(struct folder *folder, const struct identity *next, bool awaits_peers,
                           struct mailraft_error *err);

/* Empties the log and the archive, raises the term, replaces the identity by that of the mark, and removes the mark,
 * all durably. A crash leaves the mark and a mix of old and new files. The call can then be repeated. */
bool folder_end_founding(struct folder *folder, raft_term term, uint64_t segment_bytes, struct mailraft_error *err);

#endif
