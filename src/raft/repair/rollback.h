/* rollback.h - protects the data of this node after other members were put back to older copies of their disks.
 *
 * Evidence:  a leader has all committed entries (section 5.4). So a leader whose log contradicts one of ours was
 *            elected by members that have forgotten it. The leader names the first entry of its term in each heartbeat,
 *            in each part of a snapshot, and with entries until the follower has acknowledged any. These take different
 *            channels, so any of them may arrive first. The contradiction thus shows before the data change.
 * Mark:      this node may then have the only copy of acknowledged writes. It marks its folder (storage/folder.h), and
 *            from then on follows no leader, grants no vote, and does not stand. Only an operator can decide which data
 *            stay. The node applies its whole log for a backup, because it may not have heard of the last commit.
 * Limit:     if the leader's term begins after our last committed entry, only entries that it sends are evidence. It
 *            sends none of that range if a snapshot has replaced them, or if their terms equal ours.
 * Threads:   the server's thread only. */
#ifndef RAFT_ROLLBACK_H
#define RAFT_ROLLBACK_H

#include "base/cargo/opened.h"

struct message;
struct server;

void rollback_put_evidence(const struct server *server, struct message *request); /* for a leader */

void rollback_begin(struct server *server, const struct storage_opened *opened); /* at the start of the node */

/* Checks the present REQUEST_APPEND_ENTRIES or REQUEST_INSTALL_SNAPSHOT. Returns false if it has set the mark. */
bool rollback_check(struct server *server);

#endif
