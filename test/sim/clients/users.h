/* users.h - simulated clients of the key-value service. Each has a cable to a node, sends several commands at once, and
 * opens another cable when the old one is closed. All calls and results are recorded (history.h). */
#ifndef SIM_USERS_H
#define SIM_USERS_H

#include "sim/checks/history.h"
#include "sim/sim.h"

#define USERS_MAX    16
#define USERS_GROUPS (SIM_KEYS_MAX / MODEL_KEYS) /* groups of keys that clients use */

/* How far all wall clocks are set forward at the end. By these clocks, the dates are over at which keys expire. But the
 * time that was left when the calls were logged is not, so the keys must still be there. */
#define USERS_CLOCKS_US 3600000000

struct users;

/* count: number of clients. nodes: clients connect to the nodes 1 to nodes. patience_us: how long clients wait for an
 * answer. This must be longer than a running node can take. */
struct users *users_new(struct sim *sim, int count, int nodes, int64_t patience_us);
void users_free(struct users *users);
/* Nodes may refuse calls for lack of memory. Then no transaction changes more than one key, because the checker does
 * not know which part of a transaction with an unknown result had no effect. */
void users_expect_little_memory(struct users *users);
/* Clients let scripts do a part of their deeds. */
void users_use_scripts(struct users *users);
/* Further callers follow some calls on the same connection, within gap_us, and without waiting for the answers. */
void users_share_connections(struct users *users, int64_t gap_us);

void users_call(struct users *users); /* one client makes a call, unless it waits for too many answers */
/* Returns whether clients were told of two leaders. This happens while a deposed leader does not know it yet. */
bool users_see_two_leaders(const struct users *users);
void users_break(struct users *users); /* one client closes its cable */
bool users_are_answered(const struct users *users);

/* Makes a call, or reads every key, at each node that is running and not left out. */
int users_call_all(struct users *users, const bool *left_out); /* returns the number of calls */
void users_read_all(struct users *users, const bool *left_out);

/* Calls without a definite result: the cable was closed, the client gave up, or the node said so. */
struct users_unanswered {
    size_t lost, gave_up, uncertain, refused;
};
struct users_unanswered users_unanswered(const struct users *users);
uint64_t users_served(const struct users *users); /* number of answered calls */

struct history *users_history(struct users *users);

#endif
