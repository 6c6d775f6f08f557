/* deferral.h - the queries that wait in the applier for an entry, because they have met something that is due to expire
 * (try_read in mailraft/machine.h). Only an entry lets things expire, because the cluster's time may step back when the
 * leader changes, and nothing may come back.
 *
 * Order:     a client's later queries wait, too. Otherwise they would be answered from an older state. The queries of
 *            other clients go on, except for a few whose client has the same bit in `clients`.
 * Threads:   the applier's thread. */
#ifndef RAFT_DEFERRAL_H
#define RAFT_DEFERRAL_H

#include "base/letter.h"

#define DEFERRAL_WORDS 64

/* All zeros: no query waits. */
struct deferral {
    struct letter_list queries;       /* in the order of their arrival */
    uint64_t clients[DEFERRAL_WORDS]; /* a bit for the client of each query */
};

bool deferral_holds(const struct deferral *deferral, const struct letter *query); /* it must wait behind another one */
void deferral_add(struct deferral *deferral, struct letter *query);               /* takes over the letter */
struct letter_list deferral_take_all(struct deferral *deferral);

/* Asks a state machine, and returns what try_read returns. A machine without that function always answers. */
int64_t deferral_try_read(const struct mailraft_machine *machine, const struct mailraft_buffer *query, int64_t time_us,
                          struct mailraft_buffer *reply);

#endif
