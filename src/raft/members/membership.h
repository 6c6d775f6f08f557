/* membership.h - what this node concludes from the log's CONFIG entries, which say who belongs to the cluster.
 *
 * Born:      a cluster is born when entry 1 is committed. It is a CONFIG entry with a random uuid. Each node then
 *            writes the uuid into its identity file, and never speaks to a cluster of another one.
 * Founders:  with "birth": "all", nobody stands for the first election before all members are connected. Otherwise
 *            nodes that lost their folders could found a second cluster while those with the data are down.
 * Outsider:  a node that may have lost its data folder, or may be new to the cluster. Two conditions must hold. First,
 *            it has no CONFIG entry, or its newest one does not list its data id. Second, it is connected to a member
 *            that knows the cluster's uuid, or it has --rejoin-empty or "birth": "never". An outsider does not stand
 *            for election. It votes only for a candidate whose CONFIG entry lists its present folder. Otherwise it
 *            could break promises that it has forgotten: votes, and entries that it acknowledged.
 * Excluded:  a node that knows that it is not a member. It was removed, or has not been added yet. The members say so
 *            with a NOT_A_MEMBER, which names a committed entry. A CONFIG entry behind that one can add the node again,
 *            so a late NOT_A_MEMBER does no harm. An excluded node serves no clients, and keeps its folder as it is.
 * Replaced:  the folder of a former voter, whose id belongs to a member with another folder now. Such a node ends when
 *            it hears of that. Otherwise it could take the connections of the real member.
 * Standing:  only voters stand for election. A removed voter stands until it knows that its removal is committed,
 *            because it may be the only node with the newest log (dissertation, section 4.2.2). Every node answers
 *            requests for its vote, because it may have become a voter without knowing. */
#ifndef RAFT_MEMBERSHIP_H
#define RAFT_MEMBERSHIP_H

#include "base/letter.h"
#include "raft/quorum.h"

struct node_settings;
struct server;

enum outsider_kind { OUTSIDER_NOT, OUTSIDER_NEW, OUTSIDER_LOST };

/* Whether this node belongs to the cluster. */
struct membership {
    bool asks_to_rejoin;       /* our hellos ask the leader to list our folder */
    bool uuid_asked;           /* the scribe is writing server->cluster_uuid down */
    raft_index voter_index;    /* the newest known CONFIG entry that lists our folder as a voter's; 0: none */
    bool was_voter;            /* the CONFIG entry before the newest one lists our folder as a voter's */
    raft_index excluded_index; /* the newest committed entry at which we are known not to be a member; 0: none */
    raft_term excluded_term;   /* of that entry */
    struct cluster_uuid excluded_from;   /* the cluster whose entry that is */
    bool excluded;                       /* no entry of our log after excluded_index has added us */
    enum outsider_kind outsider_logged;  /* what we have logged about our data folder */
    peer_set founders_missing;           /* those for whom we last waited (membership_obstacle) */
    int64_t sweep_us;                    /* when to look again for peers that can be forgotten (roster.h) */
    bool has_moved, has_noted_addresses; /* see Clones in roster.h */
    bool awaits_majority;                /* we lead, and take a lost folder out as soon as a majority answers */
    uint64_t replaced_folders;           /* of other members, while this process has led */
};

/* Returns whether this node knows that the cluster is born, from this life or an earlier one. */
bool membership_is_born(const struct server *server);

/* Returns whether a peer may belong to our cluster. While this node had no uuid, its mailbox accepted any peer with
 * the right cluster name. After a recovery, the old and the new cluster share that name. */
bool membership_is_same_cluster(const struct server *server, int position);

bool membership_is_outsider(const struct server *server);

/* Returns whether a node that starts asks the leader to list its folder in place of another one. A folder that was
 * listed before never asks, because it would displace its successor. */
bool membership_asks_to_rejoin(const struct node_settings *settings, const struct storage_opened *opened);

/* Stops asking once a committed entry lists our folder. Otherwise this process would displace a successor that was
 * listed during a partition. To be called when the commit index has grown. */
void membership_end_rejoin(struct server *server);

/* Returns whether our folder has been a voter's, and the present message lists another folder for us. We must not store
 * what that message carries, because a newer snapshot would make us forget that we were listed. */
bool membership_is_replaced(const struct server *server);

/* Returns why this node must not stand for election; NULL: it may. If it waits for members to found the cluster with,
 * logs which, whenever others are missing than at the last call. */
const char *membership_obstacle(struct server *server);

/* Takes the members from the log at the start of the node. Raises PROTOCOL_ERROR if its CONFIG entry is not valid. */
bool membership_read(struct server *server, struct mailraft_error *err);

/* Logs a line if the config file lists other members than the cluster has. */
void membership_compare(const struct server *server);

/* Takes the log's newest CONFIG entry into server->configuration. To be called when CONFIG entries were appended or cut
 * off. */
void membership_adopt(struct server *server);

/* Writes the cluster's uuid down once it is certain. To be called when the commit index has grown. */
void membership_save_uuid(struct server *server);
void membership_take_uuid(struct server *server, const struct cluster_uuid *uuid); /* the one that a snapshot names */

/* Excludes this node if it was removed as a voter. A leader also sends a NOT_A_MEMBER to removed nodes. To be called
 * when the newest CONFIG entry has been committed. */
void membership_settled(struct server *server);

/* Sends a NOT_A_MEMBER to each connected non-member, at most once per election timeout. Our commit index must
 * be up to date. */
void membership_tell_others(struct server *server);
void membership_told(struct server *server); /* the message is a NOT_A_MEMBER */

/* Logs a warning if this node is an outsider, once for each state that it is in. To be called when a connection or the
 * CONFIG entry has changed. */
void membership_warn(struct server *server);

#endif
