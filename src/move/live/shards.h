/* shards.h - finds the servers that hold the data of a side, and checks that none is known to lack data.
 *
 *     the URL names         the shards are
 *     a lone server         that server
 *     a Sentinel            the primary that the Sentinels now name for --master
 *     a node of a Cluster   all primaries, in the order of their slots. With --one-shard, the node counts as lone
 *
 * Identity:  an address may lead each connection to another node of a Cluster, as a load balancer does. So nodes are
 *            reached at the addresses that they announce, and each connection checks the node's ID. The URL's address
 *            serves a Cluster of one node, --one-shard, and the node behind it if its own address is not reachable.
 * Errors:    NETWORK_ERROR if a later call may succeed, as during a failover. A refusal names the option that
 *            overrides it. */
#ifndef MOVE_LIVE_SHARDS_H
#define MOVE_LIVE_SHARDS_H

#include "move/live/cluster_nodes.h"
#include "move/plan.h"

enum topology { TOPOLOGY_LONE, TOPOLOGY_SENTINEL, TOPOLOGY_CLUSTER };

struct shard {
    struct client_settings server;
    char name[ADDRESS_TEXT_MAX];

    /* These fields are zero outside a Cluster, and with --one-shard if the node rejects CLUSTER NODES. */
    char id[64];
    uint64_t first_slot;
    struct slot_view slots;
    bool is_replica;
    struct address primary; /* of a replica, as that announces it; port 0: unknown */
};

/* The caller sets the first two fields, and leaves the rest zero. */
struct shards {
    const struct plan *plan;
    const struct side *side;

    enum topology topology;
    struct shard *list;
    size_t count;
    uint64_t layout; /* a checksum of which slots lie together. A failover does not change it; 0: unknown */
    uint64_t epochs; /* changes with each failover, and when a slot goes to another shard and back */

    struct mailraft_buffer guides; /* the struct address of each Sentinel or node that can be asked next time */
    bool distrusts_announced;      /* the node behind the URL was not reachable at the address that it announces */
};

/* Finds the shards, or finds them anew. After an error, the list stays as it was. */
bool shards_find(struct shards *shards, struct mailraft_error *err);

/* Finds the shards anew, and raises an error if data that were read from them since the last call may not be whole. */
bool shards_confirm(struct shards *shards, struct mailraft_error *err);

/* Connects to a shard's node, and to no other. timeout_s: how long it may stay silent; 0: as for the side. */
void shard_open(struct remote *remote, const struct shard *shard, int32_t timeout_s, struct mailraft_error *err);

/* Raises an error if the keys that were skipped in foreign slots may be live ones. A replica of Redis does not
 * know which slots its primary is importing, so the primary is asked. */
bool shard_confirm_skipped(const struct shard *shard, const struct plan *plan, struct mailraft_error *err);

void shards_fini(struct shards *shards);

#endif
