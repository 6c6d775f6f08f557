/* namesakes.h - keeps two clusters with one name from both serving clients, and raises an alarm if they do. A namesake
 * is a node with our cluster's name and another uuid. Each --restore and --force-new-cluster makes one (refound.h).
 *
 * News:      each hello has its sender's stance (base/cargo/link.h). A namesake is refused, but the mailbox reports its
 *            stance each time that one of the two calls the other. A stance counts for NAMESAKES_MEMORY_US.
 * Holding:   a founder that has never led listens for NAMESAKES_LISTEN_US. Then it does not stand while a namesake
 *            serves, or while a founder with a lower id waits, too. A founder may begin to lead just as one with a
 *            lower id starts. The second one hears of that while it listens, because it calls again and again.
 *            Once a namesake has served, the founder holds back until it is restarted, and keeps no other one waiting.
 * Restore:   mailraftd --restore may be in a startup script, and have run only because a volume was not mounted. Such a
 *            founder also waits until a majority of its config's members are known to be empty or restored, too.
 *            Any other founder goes before it, whatever the ids, because that one may have newer data.
 * Successor: a node that has had no leader since its start may belong to a cluster that has been replaced. So it
 *            neither stands nor votes until its learners have answered, for at most NAMESAKES_LEARNERS_US. If a
 *            successor (base/id.h) serves, it holds back in the same way until it is restarted or hears a leader. A
 *            cluster that has had a leader goes on, because the successor may be a rehearsal on a copy.
 * Alarm:     a namesake has said that it serves for two election timeouts. A stray old node cannot do that, because it
 *            loses its leader or its majority sooner. The alarm makes this node unready. The one exception is a cluster
 *            of several voters whose namesake is alone, because a single node must not take a majority out of service.
 * Calling:   a cluster that was founded on old data goes on calling all nodes of its config. Otherwise two founders
 *            that could not reach each other at their start would never meet. */
#ifndef RAFT_NAMESAKES_H
#define RAFT_NAMESAKES_H

#include "base/letter.h"

struct server;

/* An unbroken series of hellos from nodes of other clusters with our name. */
struct sighting {
    raft_id id;               /* of the node that sent the last one; 0: there was none */
    struct cluster_uuid uuid; /* of its cluster */
    int64_t first_us, last_us;
};

/* Other clusters with our name. */
struct namesakes {
    enum stance stance;        /* ours, as the mailbox was last told */
    int64_t listens_until_us;  /* a founder does not stand before this time */
    struct sighting majority;  /* STANCE_SERVES */
    struct sighting serving;   /* that, or STANCE_SERVES_ALONE */
    struct sighting ahead;     /* one of those, or a founder that goes first */
    struct sighting successor; /* like `serving`, but only of a successor of our cluster */
    bool holds_back, is_alarmed;
    bool is_restored, has_logged_waiting; /* see Restore */
    bool has_had_leader;                  /* since the start */
};

#define NAMESAKES_LISTEN_US   1000000
#define NAMESAKES_LEARNERS_US 2000000
#define NAMESAKES_MEMORY_US   5000000 /* the mailbox calls again within a second */

void namesakes_begin(struct server *server);
void namesakes_note(struct server *server); /* the letter is a LETTER_NAMESAKE */

/* Keeps our stance up to date, and begins or ends the alarm and the holding back. Called between any two letters. */
void namesakes_go_on(struct server *server);

bool namesakes_forbid_standing(const struct server *server);
bool namesakes_forbid_voting(const struct server *server);
bool namesakes_have_replaced_us(const struct server *server); /* we hold back because of a successor */
raft_id namesakes_successor(const struct server *server);     /* a node on which one serves; 0: none is known */
bool namesakes_forbid_readiness(const struct server *server);
bool namesakes_include(const struct server *server, int position); /* a namesake answers in place of this peer */
bool namesakes_are_sought(const struct server *server);            /* see "Calling" */

#endif
