/* roster.h - which nodes have a position in server->peers, and at which addresses the mailbox calls them.
 *
 * Who:       the members of the newest CONFIG entry, and every node that is connected to this one. Such a node may wait
 *            to be added, or may lead with a CONFIG entry that we lack (dissertation, section 4.1). Until this node is
 *            sure to be a member, and while it hears no leader, it also calls all nodes of its config file. A
 *            cluster that was founded on old data never stops calling those (namesakes.h).
 * Positions: a peer keeps its position until it is forgotten. So positions differ from node to node.
 * Addresses: are hints. The mailbox tries that of the config file, that of the peer's hello, and that of the CONFIG
 *            entry. So the members find each other without a leader, even if all of them have moved.
 * Clones:    a node notes the peer addresses of its config when it has a leader (storage/addresses.h). If the config
 *            has changed all of them since, the node has *moved*, and may be a clone for another environment. It then
 *            ignores the addresses of the CONFIG entry, until it has a leader and each member has confirmed its own
 *            address. Otherwise two clones with a leader of their own would call the third original. */
#ifndef RAFT_ROSTER_H
#define RAFT_ROSTER_H

#include "raft/server.h"

/* Gives each member of the settings the position that it has there. */
void roster_begin(struct server *server);

/* Returns the position of a node, and gives it one if it has none. Returns -1 if all are taken. */
int roster_admit(struct server *server, raft_id id);

/* Gives the mailbox all known addresses of a peer. The mailbox then tries them at once. */
void roster_call(struct server *server, int position);

/* Brings the peers in line with a new server->configuration. former: the members of the CONFIG entry before it. */
void roster_adopt(struct server *server, const struct members *former);

/* Forgets the peers that are no longer needed, and calls those that are missing. Called between any two letters. */
void roster_sweep(struct server *server);

#endif
