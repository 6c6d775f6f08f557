/* cluster_nodes.h - reads the reply to CLUSTER NODES. That is the only CLUSTER command that our user must be able to
 * run. All texts point into the reply. */
#ifndef MOVE_LIVE_CLUSTER_NODES_H
#define MOVE_LIVE_CLUSTER_NODES_H

#include "client/remote.h"
#include "resp/key_slot.h"

/* ID IP:PORT@BUS[,HOSTNAME] FLAGS PRIMARY PING PONG EPOCH LINK SLOTS... */
struct node_line {
    struct text id, place, flags, primary;
    uint64_t epoch;
    struct text ranges; /* of the slots that the node owns */
    struct text moves;  /* the slots that it is migrating or importing. A node shows only its own */
};

struct slot_set {
    uint8_t bits[SLOT_COUNT / 8];
    size_t count;
};

/* How the slots look to one shard. */
struct slot_view {
    uint64_t owned;            /* a checksum of its own ranges */
    struct slot_set importing; /* the slots that it is importing */
    struct slot_set foreign;   /* the other slots that belong to other shards. No client can see its keys in these */
};

struct node_line cluster_take_line(struct text *lines);
struct node_line cluster_own_line(struct text lines); /* all zeros if there is none */

/* Returns false if the node announces no address. wants_name: prefers its hostname, as a certificate does. */
bool cluster_read_address(const struct node_line *line, bool wants_name, struct address *address);

/* Reads the view of the shard whose node has replied. A replica's shard is its primary's. */
void cluster_read_view(struct text lines, struct slot_view *view);

void slot_set_add(struct slot_set *set, struct text ranges);
bool slot_set_has_key(const struct slot_set *set, struct text key); /* set: may be NULL */

#endif
