/* loss.h - tells links that lose packets from links that are only slow. succession.h acts on that.
 *
 * Bytes do get through a link that loses one packet in five, so it is not stuck (links.h). But TCP keeps waiting for
 * its time-outs there, and one large entry holds up all commits. The kernel counts what it had to send again.
 *
 * Lossy:     a leader's bulk link is *lossy* if bytes wait on it for as long as a link takes to be stuck, and a
 *            sixteenth of them has to be sent again. A slow link loses next to nothing, because its sender does not
 *            fill the buffers (mail/pacer.h). The link works again when 90 packets in a row need no repetition. Padded
 *            probes supply these packets.
 * Survey:    a leader that begins to lose packets asks the other voters to test their own links in the same way.
 * Threads:   the server's thread. */
#ifndef RAFT_LOSS_H
#define RAFT_LOSS_H

#include "base/cargo/message.h"
#include "net/outflow.h"

struct server;

/* Our bulk link to one peer. */
struct link_loss {
    uint64_t connection;              /* at the last look ... */
    struct outflow seen;              /* ... and its counts */
    int busy_rounds;                  /* looks in a row at which bytes were waiting ... */
    uint64_t acked_bytes, lost_bytes; /* ... and the counts since, in which the older rounds fade */
    uint64_t lossless_bytes;          /* acknowledged since the last repetition, or since the survey began */
    bool is_lossy;
    bool has_good_links; /* the peer reaches a majority without losses, as its newest probe says (is_sound) */
};

/* This node's own part in it. */
struct link_survey {
    int64_t until_us;       /* a leader has asked for a survey that lasts until then */
    raft_index stall_index; /* the leader's last entry ... */
    int64_t stall_us;       /* ... at this time, which is not committed */
};

/* ---- For the rounds of probes ---- */

void loss_look(struct server *server);
bool loss_has_lossy(const struct server *server);
int loss_padded_probes(const struct server *server, int position); /* how many more to send in this round */
void loss_describe(const struct server *server, struct message *probe);
void loss_take(struct server *server, int position); /* the present message is the first of a new round */

bool loss_denies_majority(const struct server *server); /* this node has none without its lossy links */
bool loss_stalls_commits(const struct server *server);  /* it has none, and its entries wait long for their commit */

#endif
