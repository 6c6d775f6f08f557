/* loss.h - tells links that lose packets from links that are only slow, and moves the lead away from the former.
 *
 * Bytes do get through a link that loses one packet in five, so it is not stuck (links.h). But TCP keeps waiting for
 * its time-outs there, and one large entry holds up all commits. The kernel counts what it had to send again.
 *
 * Lossy:     a leader's bulk link is *suspect* while bytes have been waiting on it for two rounds of probes, and a
 *            sixteenth of them had to be sent again. If that lasts as long as a link takes to be stuck, it is *lossy*,
 *            and is named. A slow link loses next to nothing, because its sender does not fill the buffers
 *            (mail/pacer.h).
 * Clean:     a link is *clean* if its last 90 packets needed no repetition. That ends its being lossy. Padded
 *            probes supply these packets.
 * Survey:    a leader with a suspect link asks the other voters to pad their probes to all voters. A voter is *sound*
 *            if its clean links give it a majority, and says so in its probes.
 * Leading:   a leader hands over if its commits stall, it has no majority without its lossy links, and the others can
 *            elect a sound voter. So the lead stays where it is if all links are equally bad. The old leader's log is
 *            the longest, so it stands back for a while. Links may lose packets only under a leader's load, so each
 *            further hand-over waits twice as long.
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
    uint64_t clean_bytes;             /* acknowledged since the last repetition, or since the survey began */
    bool is_lossy;
    bool is_sound; /* the peer, as its newest probe says */
};

/* This node's own part in it. */
struct link_survey {
    int64_t until_us;       /* a leader has asked for a survey that lasts until then */
    int64_t wary_until_us;  /* until then, our last hand-over counts although our links are clean */
    raft_index stall_index; /* the leader's last entry ... */
    int64_t stall_us;       /* ... at this time, which is not committed */
};

/* ---- For the rounds of probes ---- */

void loss_look(struct server *server);
bool loss_has_lossy(const struct server *server);
int loss_padded_probes(const struct server *server, int position); /* how many more to send in this round */
void loss_describe(const struct server *server, struct message *probe);
void loss_take(struct server *server, int position); /* the present message is the first of a new round */

/* ---- Leading ---- */

bool loss_denies_majority(const struct server *server);   /* this node has none without its lossy links */
raft_id loss_find_successor(const struct server *server); /* to whom the leader must hand over now; 0: to nobody */

#endif
