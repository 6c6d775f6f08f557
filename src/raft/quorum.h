/* quorum.h - whose votes and acknowledgements count, and how many of them make a majority. No other file decides this.
 *
 * A majority is more than half of the voters in the newest CONFIG entry. A voter counts if that entry lists the data
 * folder that the voter has now. If its folder was lost, it may have forgotten votes and entries that it acknowledged,
 * so it does not count until the leader lists the new folder (joining.h). Before the cluster's birth there is no CONFIG
 * entry, and every member of the settings counts. */
#ifndef RAFT_QUORUM_H
#define RAFT_QUORUM_H

#include "base/cargo/message.h"

struct server;

typedef uint64_t peer_set; /* one bit for each position in server->peers */

/* These three take a position in server->peers, which may be ours. */
bool quorum_is_voter(const struct server *server, int position);
bool quorum_is_listed(const struct server *server, int position); /* it is a member, with the folder that it has now */
bool quorum_counts(const struct server *server, int position);    /* both */

int quorum_voters(const struct server *server); /* how many there are */

/* Returns the data id that the newest CONFIG entry lists for a member; zeros: none. */
struct data_id quorum_data_id(const struct server *server, int position);

/* Returns the data id that a member has now, as its last hello said; zeros: it has never connected. */
const struct data_id *quorum_present_data_id(const struct server *server, int position);

/* Returns whether the members in a set, all of which count, are a majority. The first
 * leader of all needs every member with BIRTH_ALL. */
bool quorum_has(const struct server *server, peer_set set);

/* Returns whether this node and one other member are a majority. */
bool quorum_has_with(const struct server *server, int position);

/* Returns whether a majority would answer this leader if node joining_id had a vote, and member leaving_id had none.
 * Either id may be 0. We assume that the new voter answers. Another follower counts only if we may rely on it. */
bool quorum_would_answer(const struct server *server, raft_id joining_id, raft_id leaving_id, raft_index index);

/* Returns whether a follower can be relied on as a voter. It must keep up, and have the entry at `index`. Its data must
 * be right, its files undamaged, and its disk must have room for what clients may write now. */
bool quorum_may_rely_on(const struct server *server, int position, raft_index index);

#define QUORUM_NONE (INT64_MIN / 4)

/* Returns the highest value that a majority has reached, such as an index that is durable on a majority. values: one
 * for each position. QUORUM_NONE: too few members count. */
int64_t quorum_reached(const struct server *server, const int64_t *values);

#endif
