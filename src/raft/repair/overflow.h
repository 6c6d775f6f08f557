/* overflow.h - stops a learner whose memory is too small for the state, because the cluster's limits come from the
 * voters alone.
 *
 * Full:      a learner is full if its resident memory becomes critical (base/headroom.h), or if the state exceeds the
 *            learner's own limit and that limit is too small for the cluster. It then stores and applies no entries,
 *            and closes its clients' route. It still responds to heartbeats, and the leader sends it nothing else.
 * Peaks:     a few small entries can make a large state. So a learner whose limit is too small for the cluster applies
 *            only entries that the leader has applied, and for which it has reported a peak size that fits (peaks.h).
 *            The learner is full if a peak does not fit. If the leader does not know the peak, the learner asks for a
 *            snapshot. Under a leader that reports no peaks, it applies all entries.
 * Loading:   a snapshot may not fit either, as after a restart with less memory. The learner then abandons the load.
 *            Its state is *partial*, and must not be used until the next snapshot is loaded.
 * Returning: each heartbeat to a learner has the size of the leader's state. When that fits, the learner asks for a
 *            snapshot, because the log in between may lead through a larger state.
 * Voters:    a heartbeat without a size means that the leader keeps the state within this node's limits, so the node
 *            must store entries again. It is then a voter, perhaps without knowing it, or learners cannot stop.
 * Limits:    below FORMAT_LEVEL_11, and so in the library, learners cannot stop, and set limits as voters do.
 * Threads:   the server's thread only. */
#ifndef RAFT_OVERFLOW_H
#define RAFT_OVERFLOW_H

#include "raft/repair/peaks.h"

struct server;

enum overflow_phase { OVERFLOW_NONE, OVERFLOW_FULL, OVERFLOW_RETURNING };

struct overflow {
    enum overflow_phase phase;
    int64_t began_us;         /* when the phase last left OVERFLOW_NONE */
    bool is_partial;          /* the last load was abandoned */
    bool may_abandon;         /* the same may happen to the last load that began, so entries wait for its end */
    int64_t best_headroom;    /* for headroom_runs_out(), since that load began */
    bool has_heard;           /* a heartbeat has set the next two fields since the last stop */
    uint64_t state_bytes;     /* the size of the leader's state; 0: see "Voters" */
    uint64_t cluster_limit;   /* the leader's overflow_cluster_limit() */
    bool hears_peaks;         /* that heartbeat has reported a peak */
    raft_index fitting_index; /* the reported peaks fit up to this entry */
    struct peaks peaks;       /* of our own state */
};

struct peer_peaks {
    raft_index first;    /* the learner wants to know the peak from this entry on; 0: it needs none */
    raft_index reported; /* the last entry of our last report */
};

bool overflow_stops_learners(const struct server *server); /* see "Limits" */
bool overflow_sets_limits(const struct server *server, int position);
uint64_t overflow_capacity(const struct server *server); /* how much memory the state may take; UINT64_MAX: unknown */

/* Returns the limit for the state as the operator sees it, which the state machine may have lowered. */
uint64_t overflow_cluster_limit(const struct server *server);

/* Returns whether a node's limit is more than a tenth below the cluster's. node_limit: 0 if the node has none. */
bool overflow_is_too_small(uint64_t node_limit, uint64_t cluster_limit);

void overflow_put_size(struct server *server, int position, struct message *heartbeat);
void overflow_answered(struct server *server);     /* the present message is a RESPONSE_APPEND_ENTRIES */
void overflow_report_peaks(struct server *server); /* sends a heartbeat to each learner that waits for one */

raft_index overflow_wanted_peak(const struct server *server); /* for peak_first in a response */
void overflow_heard(struct server *server);                   /* the present message is a heartbeat of our leader */
void overflow_go_on(struct server *server);                   /* changes the phase; called between any two letters */

/* Notes that a snapshot replaces the state. Returns whether the load must be abandoned if memory runs out. */
bool overflow_begin_load(struct server *server);
void overflow_abandon_load(struct server *server);

bool overflow_holds_entries(const struct server *server);          /* returns whether the applier must get no entries */
raft_index overflow_applicable_index(const struct server *server); /* the last entry that it may get otherwise */

#endif
