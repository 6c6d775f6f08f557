/* growth.h - the leader stops the growth of the state before any voter runs out of memory.
 *
 * All members hold the same state, so they would be killed together. The counted size of the state cannot prevent that,
 * because it leaves out buffers and the gaps between values. So each member reports, with each acknowledgement, the
 * size at which its state would use up its headroom (base/headroom.h). The lowest report is the *growth limit*. The
 * state machine logs it with its commands.
 *
 * A report may lie below the present size. The limit is then that size, and falls as the state shrinks. So nothing has
 * to be removed, and the state machine's reserve above the limit is still free.
 *
 * Deletions often free no real memory, but leave gaps that new values can fill. So a member without headroom lets the
 * state grow back to its size at the stop. It allows one small step at a time, because the new values may not fit into
 * the gaps. If its real memory grows by a step, the state stops again, at its present size. If that memory is
 * freed, as after a snapshot, the first stop counts again.
 *
 * Learners do not count (overflow.h), and neither does a voter that is silent or loads a snapshot. Below FORMAT_SIZES
 * there is no limit. */
#ifndef RAFT_GROWTH_H
#define RAFT_GROWTH_H

#include "base/cargo/message.h"
#include "base/headroom.h"

struct server;

struct growth {
    raft_index stop_index; /* the last entry when the reports fell below the state's size; 0: they are above it */
    bool has_stopped;      /* that entry is applied, so the limit can only fall */
    int64_t short_us;      /* when a member was last short of memory; 0: the end of the shortage is logged */
};

struct growth_stop {
    raft_index index; /* the last entry at the stop; 0: there is no stop */
    bool is_applied;  /* that entry is applied, so `bytes` is final */
    uint64_t bytes;   /* the size to which the state may grow back */
    int64_t headroom; /* the lowest headroom that was measured at that size */
};

/* The stops of growth during this node's own shortage, kept in any role. The latest one is in force. */
struct regrowth {
    struct growth_stop first, latest;
};

void growth_observe(struct server *server); /* updates struct regrowth; call it before reporting to the leader */
struct growth_limit growth_report(const struct server *server);    /* returns this node's own */
bool growth_is_short(const struct server *server, uint64_t limit); /* returns whether the state can hardly grow */

void growth_begin(struct server *server);    /* forgets all reports, because this node begins to lead */
void growth_answered(struct server *server); /* notes the report in the present RESPONSE_APPEND_ENTRIES */
void growth_decide(struct server *server);   /* sets the growth limit in the leader's struct headroom */

#endif
