/* commit.h - the commit index, and how committed entries reach the state machine (Figure 2, All Servers: "If
 * commitIndex > lastApplied: increment lastApplied, apply log[lastApplied] to state machine").
 *
 * Entries go to the applier in order. It gets at most COMMIT_AHEAD_BYTES more than it has applied. Entries that have
 * left memory are first read from disk by the log reader.
 *
 * The parts of a trial's effects (base/cargo/tag.h) wait here until the entry behind them is committed, and then go to
 * the applier in one batch with it. So neither a snapshot nor a query ever comes between two of them. */
#ifndef RAFT_COMMIT_H
#define RAFT_COMMIT_H

#include "base/letter.h"

struct server;

/* Committed entries on their way to the state machine. */
struct handing {
    struct batch *parts;      /* the ENTRY_EFFECTS behind handed_index, which wait for the rest; NULL: none */
    raft_index awaited_index; /* last entry given to the applier for which a proposer waits */
    size_t applying_bytes;    /* of the entries between applied_index and handed_index */
    uint64_t read_number;     /* request to the log reader for entries to apply; 0: none */
};

#define COMMIT_AHEAD_BYTES (1024 * 1024)
#define COMMIT_BATCH_BYTES (256 * 1024)

/* Raises the commit index to an index that the log has. A lower one changes nothing. A follower gives its unsaved
 * entries to the scribe before the committed ones to the applier. */
void commit_advance(struct server *server, raft_index index);

/* Gives the applier as many committed entries as it may get now. */
void commit_hand_over(struct server *server);

/* Hands the entries of a LETTER_ENTRIES_READ to the applier, if they are for it. Takes them out of the letter. */
void commit_read(struct server *server);

/* Replaces the state machine's state by a snapshot, and goes on with the entry after it. Entries that the state machine
 * has already got are applied again. */
void commit_load(struct server *server, struct snapshot *snapshot);

/* Notes a LETTER_APPLIED: the applier has applied more entries. */
void commit_applied(struct server *server);

#endif
