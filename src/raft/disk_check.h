/* disk_check.h - finds out whether the voters could elect a leader and commit without the present leader. A leader
 * whose disk has stalled starts such a check (disk_stall.h). It needs neither that disk nor a log entry.
 *
 * Request:   the leader sends each voter a REQUEST_DISK_CHECK with a time limit. The first request of a check makes a
 *            voter run a test sync, and send the same request to all other voters. So the check also reaches a voter
 *            that the leader cannot reach, and each response proves that a link works in both directions.
 * Response:  a voter tells everybody who has asked what it knows, and again whenever it has learned more:
 *
 *                has_synced      its test sync has met the limit. The response names the end of its log
 *                is_electable    it may stand, and the voters that have reported a sync to it are a majority with it.
 *                                So it wins if it gets the leader's whole log
 *                has_winner      it would win with the logs as they are, or another voter has reported that
 *
 * Slow:      a voter runs no test while its own entries are overdue, and for half of disk_stall_us after a slow sync.
 *            Disks that stalled together tend to recover at nearly the same time, and tests would delay real writes.
 * Losses:    nothing is sent twice. The leader repeats the whole check instead.
 * Safety:    does not depend on this file.
 * Threads:   the server's thread. */
#ifndef RAFT_DISK_CHECK_H
#define RAFT_DISK_CHECK_H

#include "base/cargo/terms.h"
#include "raft/quorum.h"

/* This voter's part in the newest check. */
struct disk_check {
    raft_term term;                      /* of the leader that has started the check ... */
    uint64_t round;                      /* ... and the number of the check in that term */
    int64_t began_us, limit_us;          /* when its first request arrived, and how long the test sync may take */
    peer_set askers;                     /* the nodes that get our responses */
    peer_set synced;                     /* the voters whose test syncs have met the limit, which may include us */
    struct entry_id log_ends[PEERS_MAX]; /* of those voters, by position */
    bool is_electable, has_winner;
};

/* This node's test syncs. One of them may outlast several checks. */
struct test_sync {
    bool is_running;
    int64_t asked_us;      /* when the last one was requested */
    int64_t rest_until_us; /* no test begins before this time */
};

/* Sends the request of a check to all other voters. term, round and limit_us: as in struct disk_check. */
void disk_check_ask(struct server *server, raft_term term, uint64_t round, int64_t limit_us);

void disk_check_take_request(struct server *server);  /* the present message is a REQUEST_DISK_CHECK */
void disk_check_take_response(struct server *server); /* the present message is a RESPONSE_DISK_CHECK */
void disk_check_synced(struct server *server);        /* the present letter is a LETTER_SYNC_TESTED */

/* Notes that a sync has ended, for which this node has waited this long. */
void disk_check_note_sync(struct server *server, int64_t waited_us);

#endif
