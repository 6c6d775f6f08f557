/* compaction.h - when this node writes a snapshot of its state, and which part of the log can go afterwards (the paper,
 * section 7).
 *
 * When:      a snapshot frees the log since the last one, and the data that was deleted since. It is due when that is
 *            at least snapshot_log_bytes, and a quarter of the state. If the disk has much room, it also waits for one
 *            of two limits, which bound the time of a restart:
 *              - the entries, without their padding, are as large as the state in the last snapshot;
 *              - the log's files, with their padding, are twice as large as the state.
 *            The members' limits differ a little, so that they do not all write at once. The leader's is the highest.
 * Bursts:    heavy writes to a small state would cause a snapshot every few seconds. So within a minute of the last
 *            one, a snapshot waits for 256 MiB, unless the disk has little room or snapshot_log_bytes was lowered.
 * History:   undoing a flush needs the snapshot and the log before it. If the user has set history_bytes, a snapshot is
 *            also due when the entries take half of what the last snapshot leaves of that limit.
 * Age:       in mailraftd, a snapshot is also due after half a day with changes, because the usual alerts for Redis
 *            expect a save each day.
 * Hurry:     a snapshot rests for the sake of clients (snapshotter.h), except in these cases:
 *              - since it began, the log has grown by over 8 MB a second, or by an eighth of the state. Then it
 *                still pauses for reads;
 *              - the disk, the memory or the history runs short;
 *              - somebody waits for it: a stop, SAVE, the library's backup, or a member that heals.
 * Bound:     while a snapshot is written, the log grows by at most half the state's size plus a constant (applier.c).
 *            The folder holds at most two snapshots, and the log since the older one began. So without much room, it
 *            stays within three times the size of the data, plus a constant.
 * What goes: whole files of the log, if a durable snapshot holds all their entries. The newest log_keep_bytes stay, so
 *            that a follower that was away for a short time needs no snapshot. The entries for a follower that
 *            catches up with a snapshot stay, too (install.h), while they are at most twice as large as the state,
 *            or their files eight times snapshot_log_bytes. That comes on top of the bound. Old files go although
 *            they are among the newest log_keep_bytes (rewrite.h).
 * Room:      the log leaves room on the disk for the next snapshot. As the disk's surplus (storage/file_maker.h) runs
 *            out, a snapshot is due as soon as it would free one file, and less log stays for followers.
 * Threads:   the server's thread only. */
#ifndef RAFT_COMPACTION_H
#define RAFT_COMPACTION_H

#include "base/letter.h"

struct server;

/* When to write a snapshot, and which part of the log goes afterwards. */
struct compaction {
    struct snapshot_status status; /* about the newest durable snapshot, and the one that is being written */
    uint64_t log_bytes;            /* written to the log since that snapshot */
    uint64_t appended_bytes;       /* raft_log.appended_bytes at that snapshot; may have wrapped around */
    uint64_t surplus_bytes;        /* of the disk, when the last file of the log was made; UINT64_MAX: unknown */
    uint64_t state_bytes;          /* how large the state in that snapshot is ... */
    uint64_t saving_bytes;         /* ... and in the one that is being written */
    uint64_t began_log_bytes;      /* log_bytes when that one began */
    bool is_awaited;               /* somebody waits for that one, or for the one that is asked for */
    raft_index due_index;          /* a snapshot is due once this entry is applied; 0: it would free too little */
    raft_index asked_index;        /* a client wants a snapshot with this entry ... */
    int64_t asked_us;              /* ... and we wait for the entry until this time; 0: no request waits */
    raft_index owed_index;         /* that time moves on while we catch up with this entry, which is committed */
    raft_index advanced_index;     /* while a request waits: handed_index at the last look ... */
    int64_t advanced_us;           /* ... and when it last grew, or the leader's snapshot was being taken in */
    int64_t checked_us;            /* when the last snapshot began that this node has completed; 0: none */
    int64_t taken_us;              /* when the newest snapshot was completed, or else the node started */
    int64_t failed_us;             /* when a snapshot was last given up; 0: never */
    uint64_t spare_bytes;          /* how much of the disk the scribe leaves to the next snapshot */
    int64_t cut_us;                /* when to look again for files of the log that can go */
    uint64_t first_file;           /* the log reader was told to remove all files of the log before this one ... */
    uint64_t removed_file;         /* ... and has removed those before this one */
    uint64_t last_file;            /* the file with the newest frame that is not discarded; 0: not known */
    struct history_status history; /* as the archivist has reported it last */
};

/* Prepares the struct at the start of the node. newest: the snapshot in the data folder; index 0: none. */
void compaction_begin(struct server *server, const struct snapshot *newest);

void compaction_logged(struct server *server); /* the present letter is a LETTER_ENTRIES_SAVED */

/* Begins a snapshot if one is due, and removes the log files that nobody needs any more. Called between any two
 * letters. */
void compaction_go_on(struct server *server);

/* The present letter is a LETTER_SAVE_WANTED. The snapshot begins when the present one has ended, and when the entries
 * that we have by now are committed, because a follower hears of commits a little later than clients do. We wait for
 * these commits for at most one election timeout. We wait for the entry that the letter names as long as we have a
 * leader and come closer to that entry. */
void compaction_ask(struct server *server);

/* Returns whether the pause after a failed snapshot is over. The pause is shorter if the snapshot would repair this
 * node or another voter, because the cluster is missing a copy until then. */
bool compaction_may_retry(const struct server *server, bool repairs_voter);

/* Begins a snapshot that a member needs to heal, or hurries the present one. Logs why if it cannot. */
void compaction_save(struct server *server);

/* The present letter is a LETTER_SNAPSHOT_SAVED about a snapshot that this node has written, or given up. */
void compaction_saved(struct server *server);

/* Call this before the leader's snapshot up to `index` replaces the log. The files with later entries stay until the
 * new log has a frame. Otherwise a restart could find a gap between the snapshot and the last file. */
void compaction_discard_log(struct server *server, raft_index index);

/* Notes that this snapshot is now the newest one, and removes the log files that it makes unnecessary.
 * state_bytes: about how much memory its state takes. */
void compaction_take(struct server *server, const struct snapshot *snapshot, uint64_t state_bytes);

/* Returns how many bytes of the log's files hold entries after `index`. */
uint64_t compaction_bytes_after(const struct server *server, raft_index index);

/* Returns the size of the newest snapshot, plus that of the entries behind it. */
uint64_t compaction_replay_bytes(const struct server *server);

#endif
