/* rollback.h - protects the data of this node after other members were put back to older copies of their disks.
 *
 * Evidence:  a leader has all committed entries (section 5.4). So a leader whose log contradicts one of ours was
 *            elected by members that have forgotten it. The leader names the first entry of its term in each heartbeat,
 *            in each part of a snapshot, and with entries until the follower has acknowledged any. These take different
 *            channels, so any of them may arrive first. The contradiction thus shows before the data change.
 * Mark:      this node may then have the only copy of acknowledged writes. It marks its folder (storage/folder.h), and
 *            from then on follows no leader, grants no vote, and does not stand. Only an operator can decide which data
 *            stay. The node applies its whole log for a backup, because it may not have heard of the last commit.
 * Terms:     the leader's term may begin after our last committed entry. So with entries and snapshots, it also names
 *            the first entries of the terms around the end of our log, with their times. Those tell a term from one
 *            with the same number that a rollback has caused. Snapshots keep them after the log has lost them. Only a
 *            difference counts, so a term that either side does not know is no evidence.
 * Threads:   the server's thread only. */
#ifndef RAFT_ROLLBACK_H
#define RAFT_ROLLBACK_H

#include "base/cargo/opened.h"

struct message;
struct server;

/* For a leader. index: the last entry that the receiver is taken to have; 0: it gets no terms. */
void rollback_put_evidence(const struct server *server, struct message *request, raft_index index);

void rollback_keep_terms(struct server *server, struct snapshot *snapshot); /* puts them into a new snapshot's head */

void rollback_begin(struct server *server, const struct storage_opened *opened); /* at the start of the node */

/* Checks the present REQUEST_APPEND_ENTRIES or REQUEST_INSTALL_SNAPSHOT. Returns false if it has set the mark. */
bool rollback_check(struct server *server);

#endif
