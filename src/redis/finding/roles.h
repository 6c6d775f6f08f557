/* roles.h - which member clients are told is the master, and which are its replicas.
 *
 * The roles only guide clients to a living node: every node takes every command, whatever it is called.
 * Standalone: each node calls itself a master, except in an outage (outage.h).
 * Otherwise:  the leader is the master. If it serves no clients, the first connected member that does stands in for it.
 *             A node without a route to a leader calls itself a replica that has lost its master.
 * Threads:    the clients' thread. */
#ifndef REDIS_ROLES_H
#define REDIS_ROLES_H

#include "redis/queue/session_state.h"

struct shown_node {
    raft_id id;
    const struct address *client; /* borrowed from the sessions' settings */
    uint16_t peer_port;
    bool is_connected; /* as far as this node knows */
    raft_index offset; /* how far its log reaches; the commit index if this node does not know */
};

struct roles {
    bool is_master;  /* this node */
    bool has_master; /* otherwise the fields below are zeros */
    struct shown_node master;
    int replica_count;
    struct shown_node replicas[MEMBERS_MAX]; /* the other members that serve clients, also those that are down */
};

struct roles roles_of(const struct sessions *sessions); /* by the newest status */

const char *roles_mode(const struct sessions_settings *settings,
                       bool is_sentinel); /* what kind of server this is, in the words of INFO and HELLO */

/* Returns whether clients are told of a member: it has a client address, and is not a hidden learner. */
bool roles_is_listed(const struct sessions *sessions, const struct member *member);

/* Returns whether a member is this node, or is up in the leader's view. Without that view, our connection decides. */
bool roles_is_connected(const struct sessions *sessions, raft_id id);

/* Returns how many replicas this node has: none unless it is the master. As in Redis, those that are down are left
 * out. */
int roles_count_replicas(const struct roles *roles);

#endif
