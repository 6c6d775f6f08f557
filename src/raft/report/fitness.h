/* fitness.h - what a node that does not lead knows about the members that cannot help to elect a leader.
 *
 * A leader learns the state of the members from their answers to its heartbeats. Without one, a node learns it from
 * their hellos, and from their answers to its pre-votes. It shows that in its status, in its log and in its diary. No
 * decision of Raft depends on any of this.
 *
 * Threads:   the server's thread. */
#ifndef RAFT_FITNESS_H
#define RAFT_FITNESS_H

#include "base/cargo/diary.h"
#include "raft/quorum.h"

struct peer;
struct server;

/* Whether a member can help to elect a leader. */
enum fitness {
    FITNESS_FIT, /* as far as we know */
    FITNESS_DOWN,
    FITNESS_OTHER_CLUSTER,
    FITNESS_LOST_FOLDER,
    FITNESS_DAMAGED,
    FITNESS_WRONG_DATA,
    FITNESS_DISK_FULL
};

/* The search for members that have lost their data folders. */
struct lost_folders {
    bool known_by_other_folder; /* the last candidate that named a folder for us named another one */
    int64_t due_us;             /* when to look for them again; 0: we have a leader */
    peer_set logged;            /* those that we found at the last look */
};

/* Returns a member's state as a word for operators. The position may be ours. This node must not be the leader. */
const char *fitness_state(const struct server *server, int position);

void fitness_tell(const struct server *server, struct message *answer); /* adds our state to a RESPONSE_PRE_VOTE */
void fitness_hear(struct server *server, struct peer *peer);            /* takes the present message of this peer */

/* Logs the lost folders if there has been no leader for a while, once for each set of them. Called before each wait. */
void fitness_review(struct server *server);

/* Adds a NOTE_UNFIT for each member that cannot help, unless this node has a leader. */
void fitness_note(const struct server *server, struct diary *diary);

#endif
