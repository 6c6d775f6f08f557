/* level_floor.h - what a node does while its cluster is below the format that it serves (settings.format_served).
 *
 * Each format of mailraftd belongs to one feature level. A leader raises both to the floor without asking, and nothing
 * is served before that. But a leader of the previous release may keep the cluster lower.
 *
 * Serving:   below the floor, a node stores entries and votes, but has no route for clients.
 * Standing:  it does not stand while a connected member allows less than the floor, because its victory would end that
 *            member's hold for good. An absent member does not count, so a majority can always be upgraded.
 * Holder:    the member that keeps the cluster below the floor. The log and the status name it.
 * Threads:   the server's thread. */
#ifndef RAFT_LEVEL_FLOOR_H
#define RAFT_LEVEL_FLOOR_H

#include "base/cargo/member.h"

struct server;

struct level_floor {
    raft_id holder_id; /* the one that was last reported; 0: none */
    int64_t free_us;   /* when there was last no holder */
};

bool level_floor_is_reached(const struct server *server); /* by a committed entry */
bool level_floor_forbids_standing(const struct server *server);

/* Keeps holder_id up to date, and logs it. Called between any two letters. */
void level_floor_go_on(struct server *server);

#endif
