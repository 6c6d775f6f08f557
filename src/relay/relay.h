/* relay.h - a network between nodes that tests can break.
 *
 * Wires:     a wire leads from one node to another. It has a listening socket, where the first node believes the second
 *            one to be, and the second node's real address. Each connection to the socket is carried on to that address
 *            (connection.h). So the relay knows who talks to whom without reading what they say.
 * Roads:     a road leads from node A to node B. It carries all that A says to B: over the wire from A to B, and as
 *            answers over the wire from B to A. Most orders change a road, or both roads between two nodes.
 * Threads:   one. relay_turn() never waits. relay_add_wire() waits for the name server if an address has a name.
 * Errors:    while no descriptors or no memory are left, new connections wait. */
#ifndef RELAY_RELAY_H
#define RELAY_RELAY_H

#include "base/cargo/member.h"
#include "net/stream.h"

#define RELAY_ANY 0 /* instead of an id: every node */

enum relay_verb {
    RELAY_CUT,     /* the road carries nothing. It closes no connection, so neither end notices at first */
    RELAY_HEAL,    /* undoes cuts, delays, slowness and stalls */
    RELAY_DELAY,   /* what is said takes some time to arrive */
    RELAY_STALL,   /* on present connections, the relay no longer reads what is said. Later connections work */
    RELAY_UNSTALL, /* it reads again */
    RELAY_SLOW,    /* each connection carries a limited number of bytes per second */
    RELAY_VANISH,  /* on present connections, each end seems to have lost power: it never answers again */
    RELAY_BREAK    /* present connections end with an RST to both sides */
};

struct relay_order {
    enum relay_verb verb;
    raft_id from, to;            /* or RELAY_ANY */
    bool both_ways;              /* change the road back, too */
    int64_t delay_us, jitter_us; /* for RELAY_DELAY: bytes take from delay_us to delay_us + jitter_us */
    int64_t bytes_per_second;    /* for RELAY_SLOW; 0: no limit */
};

struct relay;

struct relay *relay_new(struct mailraft_error *err); /* NULL and SERVER_ERROR if no descriptor is left */
void relay_free(struct relay *relay);                /* closes all connections; NULL is fine */

/* Adds a wire to the node at `target`. listen: where to listen for it; NULL: at a free port of 127.0.0.1. *at: where it
 * listens now. Raises BIND_ERROR, CONNECT_ERROR if a name is not found, and CONFIG_ERROR if there is such a wire. */
bool relay_add_wire(struct relay *relay, raft_id from, raft_id to, const struct address *target,
                    const struct address *listen, struct endpoint *at, struct mailraft_error *err);

/* Keeps a port of 127.0.0.1 for a node until the relay ends. No other relay can then hold it, even while that node is
 * down. Raises BIND_ERROR if the port is in use or held, and SERVER_ERROR if no descriptor is left. */
bool relay_hold_port(struct relay *relay, uint16_t port, struct mailraft_error *err);

/* Carries out an order at once. Returns how many wires it concerned. */
int relay_obey(struct relay *relay, const struct relay_order *order);

/* The caller polls relay_fd() until it is readable or the time of relay_next_us() has come, and then calls
 * relay_turn(). */
int relay_fd(const struct relay *relay);
int64_t relay_next_us(const struct relay *relay); /* CLOCK_NEVER: there is nothing to do until relay_fd() is readable */
void relay_turn(struct relay *relay);             /* carries what can be carried now */

#endif
