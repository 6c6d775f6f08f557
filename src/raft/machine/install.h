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
 *            that gets no further, and compaction.h limits how much it keeps.
 * Healing:   a follower whose data differs from that of the majority asks for a snapshot, too, and so does one that got
 *            a damaged file. The leader writes a new snapshot for it. A follower whose log is right keeps it, and
 *            applies what follows the snapshot again. If a follower refuses the file, or a part cannot be read, the
 *            leader checks its own copy first. Damage in it goes to healing.h.
 * Threads:   the server's thread only. */
#ifndef RAFT_INSTALL_H
#define RAFT_INSTALL_H

#include "raft/server.h"

/* ---- Leader ---- */

void install_forget(struct server *server, int position); /* forgets which parts the follower has */
void install_send(struct server *server, int position);   /* begins, or goes on with a part that was lost */
void install_heal(struct server *server); /* sends a snapshot if the follower's answer reports wrong data */
void install_read(struct server *server); /* the present letter is a LETTER_PART_READ */

/* Handles a RESPONSE_INSTALL_SNAPSHOT. Returns whether the follower has all that the snapshot holds. */
bool install_answered(struct server *server, int position);

void install_note_entries(struct server *server, int position); /* the follower has acknowledged further entries */

/* Returns the entry behind which our log should stay for this follower, or 0. Any role may ask. */
raft_index install_held_index(const struct server *server, int position);

/* ---- Follower ---- */

void install_take(struct server *server);       /* the message is a REQUEST_INSTALL_SNAPSHOT */
void install_saved_part(struct server *server); /* the present letter is a LETTER_PART_SAVED */
void install_saved(struct server *server);      /* ... a LETTER_SNAPSHOT_SAVED about a received snapshot */

#endif
