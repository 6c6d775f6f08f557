/* install.h - sends the leader's newest snapshot to a follower, if the entries that the follower needs are gone from
 * the leader's log (the paper, section 7, InstallSnapshot).
 *
 * Leader:    sends the snapshot's file in parts, one at a time, over the clients channel. So it delays neither
 *            heartbeats nor entries. The keepers of both nodes (storage/snapshot_keeper.h) read and write the file.
 *            Each answer says which part comes next. After a broken connection, the next answer says how much has
 *            arrived.
 * Follower:  once the file is complete, valid and durable, its log begins anew behind the snapshot, unless it has the
 *            snapshot's last entry already. Then the state machine loads the file. Meanwhile the follower answers
 *            heartbeats and votes, and acknowledges entries, but does not stand for election.
 * Holding:   the leader's log keeps the entries behind the snapshot until the follower has caught up. Otherwise a
 *            follower on a slow link would need one snapshot after the other. The log does not wait for a follower
 *            that gets no further, and compaction.h limits how much it keeps. If the leader's disk is tight, a
 *            learner's transfer starts over with each new snapshot.
 * Healing:   a follower whose data differs from that of the majority asks for a snapshot, too, and so does one that got
 *            a damaged file. The leader writes a new snapshot for it. A follower whose log is right keeps it, and
 *            applies what follows the snapshot again. If a follower refuses the file, or a part cannot be read, the
 *            leader checks its own copy first. Damage in it goes to healing.h.
 * Threads:   the server's thread only. */
#ifndef RAFT_INSTALL_H
#define RAFT_INSTALL_H

#include "base/letter.h"

struct server;

/* A snapshot on its way to a follower whose next entries are gone from the log. */
struct install {
    bool sending;         /* the follower has not confirmed all of it */
    struct part part;     /* index and term of the snapshot, and the offset of the part being sent; index 0: not
                           * known yet */
    uint64_t read_number; /* request to the keeper for this part; 0: none */
    int64_t sent_us;      /* when a part was last sent or asked for */
    uint64_t connection;  /* over which it was sent then */
    int64_t moved_us;     /* when the follower last confirmed a further part or entry, or the transfer began */
    int64_t part_us;      /* how long it took for the last part that it confirmed; 0: there was none */
    int64_t silent_us;    /* when the follower last answered no heartbeats, or the connection was new */
    bool complete;        /* the follower has all parts, and reads the whole file */
    /* If the follower's data is wrong, or the file was damaged, the newest snapshot will not do. It needs one ... */
    raft_index needed_index; /* ... that holds this entry ... (0: any will do) */
    uint64_t needed_after;   /* ... and is written later: snapshot_status.ended must exceed this */
    bool holds_log;          /* the log behind the snapshot stays until the follower has caught up */
    uint64_t sent_bytes; /* raft_log.appended_bytes when the transfer began, plus the entries that were sent since */
};

/* The leader's snapshot on its way to this follower. */
struct installing {
    unsigned parts_unsaved; /* parts that wait for the keeper */
    struct link link;       /* the last part came over this connection */
};

/* ---- Leader ---- */

/* Returns whether a follower's snapshot and entries must give way when the disk is tight. That holds for a learner,
 * unless it is to become a voter. */
bool install_may_starve(const struct server *server, int position);

void install_forget(struct server *server, int position); /* forgets which parts the follower has */
void install_send(struct server *server, int position);   /* begins, or goes on with a part that was lost */
void install_heal(struct server *server); /* sends a snapshot if the follower's answer reports wrong data */
void install_read(struct server *server); /* the present letter is a LETTER_PART_READ */

/* Handles a RESPONSE_INSTALL_SNAPSHOT. Returns whether the follower has all that the snapshot holds. */
bool install_answered(struct server *server, int position);

void install_note_entries(struct server *server, int position); /* the follower has acknowledged further entries */

/* Ends a transfer if the follower acknowledges the snapshot's last entry. The answer to the last part may be lost. */
void install_note_acknowledged(struct server *server, int position);

/* Returns the entry behind which our log should stay for this follower, or 0. Any role may ask. */
raft_index install_held_index(const struct server *server, int position);

/* ---- Follower ---- */

void install_take(struct server *server);       /* the message is a REQUEST_INSTALL_SNAPSHOT */
void install_saved_part(struct server *server); /* the present letter is a LETTER_PART_SAVED */
void install_saved(struct server *server);      /* ... a LETTER_SNAPSHOT_SAVED about a received snapshot */

#endif
