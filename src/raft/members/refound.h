/* refound.h - founds a new cluster on old data: on a backup, or on the data folder of a node that has survived the loss
 * of its cluster's majority. The node must be stopped.
 *
 * Result:    a data folder with a snapshot and an empty log. The snapshot ends with a CONFIG entry in which this node
 *            is the only member. The state, the cluster's time and the feature level are the old ones. The uuid and the
 *            data id are new, so the old members are refused. Index and term are far ahead, because clients may
 *            remember later ones than the old data has.
 * Survivor:  applies its whole log, because the leader may have died before it announced the last commit. Its new uuid
 *            shows whose successor it is (base/id.h).
 * Order:     1. The old data is loaded into the state machine, which verifies all of it.
 *            2. The new snapshot is written under a temporary name.
 *            3. The folder is marked with its new identity. No node starts in a marked folder.
 *            4. The snapshot gets its name. Until then, the old data is as it was.
 *            5. The log, the ballot and the identity are replaced, and the mark is removed.
 *            After a crash, the next call goes on with step 5 if the newest snapshot matches the mark. Otherwise it
 *            begins again.
 * Errors:    those of storage/folder.h. DAMAGED_ERROR also for a backup that cannot be used, and LOCKED_ERROR for a
 *            survivor without data. CONFIG_ERROR if the state machine has no snapshots.
 * Threads:   the calling thread does all the work. */
#ifndef RAFT_REFOUND_H
#define RAFT_REFOUND_H

#include "raft/members/configuration.h"
#include "raft/settings.h"
#include "storage/snapshot.h"

#define REFOUND_INDEX_GAP ((raft_index)1 << 40) /* four months of 100,000 entries per second */
#define REFOUND_TERM_GAP  ((raft_term)1 << 20)

#define REFOUND_EPOCH_S     1767225600 /* 2026-01-01 */
#define REFOUND_SECONDS_MAX 2000000000 /* far below TERM_LEAP_MAX, or a wrong clock would keep empty nodes out */

/* Returns the new cluster's term: REFOUND_TERM_GAP above both the old term and the seconds since REFOUND_EPOCH_S. The
 * date lets a second recovery pass a first one, of which its data knows nothing. src/embedding.md has the limits. */
raft_term refound_term(raft_term old_term, int64_t wall_us);

enum refound_source {
    REFOUND_NOTHING,    /* the backup was not read, because the folder has data */
    REFOUND_DONE,       /* an earlier call has replaced the confirmed cluster */
    REFOUND_OLD_DATA,   /* the backup, or the survivor's snapshot and log */
    REFOUND_INTERRUPTED /* the new snapshot of an earlier call */
};

struct refound_report {
    enum refound_source source;
    struct configuration founded; /* with the index and term of the new snapshot; zeros: there is none */
    int64_t downtime_us;          /* since the data's last entry, as a start would count it (requests/downtime.h) */

    /* Only valid for REFOUND_OLD_DATA. */
    struct configuration former; /* the newest one in the old data */
    raft_index last_index;       /* of the old data's last entry, like the next two */
    raft_term last_term;
    int64_t last_wall_us;
    bool is_cut; /* the survivor had later entries, but its files are damaged there */
};

/* All functions need an empty state machine, and leave the state in it. */

/* Loads a backup, and makes all checks that decide whether it can be restored. Fills in *head, which must be all zeros,
 * and which the caller frees (snapshot_fini) even after a failure. Of the settings, only machine and those of
 * configuration_check_machine() count. */
bool refound_load_backup(const struct node_settings *settings, const struct snapshot_source *backup,
                         struct snapshot *head, struct mailraft_error *err);

/* Makes the data folder from a snapshot. Does nothing if the folder has data. guest: the backup's name in the data
 * folder, where it stays; NULL: it is elsewhere. */
bool refound_from_backup(const struct node_settings *settings, const struct snapshot_source *backup, const char *guest,
                         struct refound_report *report, struct mailraft_error *err);

/* Turns a survivor's data folder into that of a new cluster. only_plans: ends after step 1. */
bool refound_from_folder(const struct node_settings *settings, bool only_plans, struct refound_report *report,
                         struct mailraft_error *err);

#endif
