/* cable.h - a simulated connection between a client and a node. It carries bytes in both directions: in order, with
 * delays, and in pieces.
 *
 * The client is no machine of the simulation, and belongs to no life. The simulator calls it from events. The node's
 * end is in sim_clients.c.
 *
 * When a process dies, its cables are closed. When the machine loses power, the client hears nothing any more, and has
 * to give up by itself. With sim->redelivers, a power cut also drops the replies in cables that are kept alive. */
#ifndef SIM_CABLE_H
#define SIM_CABLE_H

#include "sim/world.h"

struct cable;

/* Functions of the client. If the node refuses a cable, closed() is called before any bytes. */
struct cable_calls {
    void (*bytes)(void *client, const uint8_t *bytes, size_t size);
    void (*closed)(void *client); /* the node closed the cable; the last call */
};

struct cable *cable_open(struct sim *sim, raft_id to, const struct cable_calls *calls, void *client);
/* Opens a cable to the same node as another one. It arrives after all that was sent over the other one so far. */
struct cable *cable_open_behind(const struct cable *other, const struct cable_calls *calls, void *client);
void cable_send(struct cable *cable, const void *bytes, size_t size);
void cable_close(struct cable *cable); /* by the client; its functions are not called any more */
/* Hangs up, but lets the client see all that the node still writes. resets: the node's connection breaks. Otherwise the
 * node only learns that no more bytes will come. */
void cable_leave(struct cable *cable, bool resets);
void cable_keep_alive(struct cable *cable);        /* a power cut closes this cable, too */
void cable_delay(struct cable *cable, int64_t us); /* no new reply arrives before this time has passed */
uint64_t cable_life(const struct cable *cable);    /* the number of the life that has accepted it; 0: none */

/* ---- Replies that a client has gathered as text ---- */

#define CABLE_QUEUED "+OK\r\n+QUEUED\r\n+QUEUED\r\n" /* the replies to MULTI and two commands */

bool cable_begins(const char *text, const char *begin);
/* Returns the size of the first `count` replies in RESP2 or RESP3, or 0 if they are not complete. No string may contain
 * a line's end. */
size_t cable_replies_size(const char *text, int count);

/* ---- The node's end ---- */

struct connection;

/* Accepts the cable. */
void cable_answer(struct cable *cable, struct connection *connection);
void cable_reply(struct cable *cable, const void *bytes, size_t size);
uint64_t cable_carried_bytes(const struct cable *cable); /* that have reached the client */
void cable_drop_replies(struct cable *cable);            /* that are still on their way */
void cable_hang_up(struct cable *cable);                 /* after all sent bytes; the connection gets no more calls */

/* Functions of the node's end. They are called in the node's life. */
void clients_ring(struct clients *clients, struct cable *cable);                        /* a client opens a cable */
void connection_hear(struct connection *connection, const uint8_t *bytes, size_t size); /* bytes have arrived */
void connection_end(struct connection *connection);  /* the client closed the cable */
void connection_shut(struct connection *connection); /* the client sends no more */

void clients_print_holds(const struct sim *sim); /* of all nodes, after a failure */

/* Returns whether the sessions of a node hold back all requests, because their users may be old (redis/users/acl.h). */
bool clients_await_users(const struct clients *clients);
bool clients_poll_users_within(const struct clients *clients, int64_t us); /* the node is about to ask its leader */
/* Returns the last entry that was committed before a query came, which the clients' thread now answers itself. */
raft_index clients_committed_before(const struct clients *clients, const void *query);

void cables_fini(struct sim *sim);
void cables_life_ended(struct sim *sim, const struct life *life, bool silently);

#endif
