/* opened.h - what a data folder holds: the ballot, the facts about the log, and all that the scribe finds when it opens
 * the folder (storage/scribe.h). Letters carry them between the scribe and the server (letter.h). */
#ifndef BASE_OPENED_H
#define BASE_OPENED_H

#include "base/cargo/entry.h"
#include "base/cargo/remnant.h"
#include "base/cargo/snapshots.h"

struct ballot {
    raft_term term;
    raft_id voted_for; /* NO_ONE: no vote in this term yet */
};

/* How far this node's wall clock is ahead of the cluster's time (raft/requests/downtime.h). All zeros: unknown. */
struct clock_offset {
    raft_term epoch;
    int64_t us;
    int64_t former_us; /* a higher one, from before a start with a clock that was set back; otherwise the same */
};

/* The debt of a node that does not know how long its log was: it may have had any entry of the debt's term. */
#define DEBT_UNBOUNDED ((raft_index)INT64_MAX - 1)

/* Facts about the whole log, which each aligned frame repeats (storage/segment.h). */
struct log_standing {
    bool is_aligned;         /* all members know aligned frames, and can heal one another; stays true */
    raft_index commit_index; /* the entries up to here are committed; a later one may be, too */
    struct entry_id debt;    /* the last entry before the log was damaged (raft/repair/healing.h); zeros: none */
    bool has_others;         /* the cluster has other members; the ballot's file holds this instead of the frames */
    bool has_end_mark;       /* all members know storage/end_mark.h; stays true; that file's presence holds this */
    uint32_t format;         /* the committed format of Raft, or 0 before the end mark; the identity holds this */
};

/* The contents of the data folder, as the scribe has found them. */
struct storage_opened {
    struct ballot ballot;
    struct clock_offset clock_offset;
    struct data_id data_id;
    struct cluster_uuid cluster_uuid; /* zeros: none yet */
    int64_t sync_us;                  /* how long it took to make the ballot durable */
    bool made;                        /* the scribe has just made the folder, so this node has no past */
    int damaged;                      /* which of the ballot's two slots was damaged, 0 or 1; -1: neither */

    /* The log. */
    struct terms terms;
    struct catalog catalog;
    struct batch *tail; /* the newest entries, up to the size of the cache, but at least one; NULL: the log is empty */
    size_t config_count;
    struct entry **configs;   /* all entries of kind ENTRY_CONFIG, in order, and the newest one before the log begins */
    struct snapshot snapshot; /* the newest one; the log reaches back to it */
    raft_index wall_offset_index; /* the last entry that was written with a wall clock offset; 0: none */
    int64_t wall_offset_us;

    struct log_standing standing;

    bool is_contradicted; /* the folder has the mark of raft/repair/rollback.h */
    bool is_restored;     /* it has the mark of a founder that waits for its peers (raft/members/namesakes.h) */
    bool has_moved;       /* the config has changed all peer addresses (storage/addresses.h) */

    /* Damage that the node can heal. */
    struct mailraft_error damage;      /* the first that was found; class NULL: none */
    struct remnant remnant;            /* only with a debt */
    raft_index damaged_snapshot_index; /* the newest snapshot was left out, because it is damaged; 0: it was not */

    /* How the log was read, for the state log. */
    uint64_t frames, files;
    uint64_t bytes_read;
    uint64_t bytes_cut; /* removed from the end, because their write was never completed */
    int64_t read_us;    /* how long it took */
};

void storage_opened_free(struct storage_opened *opened); /* frees everything in it, too; NULL is fine */

#endif
