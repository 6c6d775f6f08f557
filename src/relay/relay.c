#include "relay/relay.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "net/door.h"
#include "relay/connection.h"

#define EVENTS_MAX      64
#define ACCEPT_AGAIN_US 100000 /* how long new connections wait when no descriptors or no memory are left */

struct wire {
    struct wire *next;
    struct relay *relay;
    raft_id from, to;
    struct resolved target; /* where `to` really is */
    struct door door;
    struct relay_watch watch; /* of the door */
    struct road roads[2];
};

struct relay {
    int epoll;
    int *holders; /* a socket for each port that is held */
    size_t holder_count;
    struct wire *wires;
    struct relay_connection *connections;
    int64_t accept_again_us; /* no connection is accepted before; CLOCK_NEVER: all are accepted */
};

struct relay *relay_new(struct mailraft_error *err)
{
    int epoll = epoll_create1(EPOLL_CLOEXEC);
    if (epoll < 0) {
        error_raise_os(err, &SERVER_ERROR, "Couldn't make an epoll");
        return NULL;
    }
    struct relay *relay = memory_new(sizeof *relay);
    relay->epoll = epoll;
    relay->accept_again_us = CLOCK_NEVER;
    return relay;
}

/* ---- Wires ---- */

static void watch_listeners(struct relay *relay, uint32_t wanted)
{
    for (struct wire *wire = relay->wires; wire != NULL; wire = wire->next)
        relay_watch_set(&wire->watch, wanted);
}

static void wire_accept(void *owner)
{
    struct wire *wire = owner;
    struct relay *relay = wire->relay;
    wire->watch.ready = 0;
    struct stream *knocked = door_knocked(&wire->door);
    if (knocked == NULL)
        return;
    int near = accept4(stream_fd(knocked), NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (near >= 0) {
        struct relay_connection *connection = relay_connection_new(near, relay->epoll, wire->roads, &wire->target);
        connection->wire = wire;
        connection->next = relay->connections;
        relay->connections = connection;
        relay_connection_advance(connection);
    } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
        relay->accept_again_us = clock_now_us() + ACCEPT_AGAIN_US;
        watch_listeners(relay, 0);
    }
}

bool relay_add_wire(struct relay *relay, raft_id from, raft_id to, const struct address *target,
                    const struct address *listen, struct endpoint *at, struct mailraft_error *err)
{
    for (struct wire *wire = relay->wires; wire != NULL; wire = wire->next)
        if (wire->from == from && wire->to == to)
            return error_raise(err, &CONFIG_ERROR, "there is already a wire from %" PRId32 " to %" PRId32, from, to);
    const struct patience patience = {.deadline_us = clock_now_us() + RESOLVE_US};
    struct resolved resolved;
    if (!resolve(target, &patience, &resolved, err))
        return false;
    const struct address any = {.host = "127.0.0.1"};
    struct door door;
    if (!door_open(&door, listen != NULL ? listen : &any, &patience, err))
        return false;
    at->size = sizeof at->v6;
    if (getsockname(stream_fd(door.sockets[0]), &at->any, &at->size) != 0) {
        error_raise_os(err, &BIND_ERROR, "Couldn't listen");
        door_close(&door);
        return false;
    }
    struct wire *wire = memory_new(sizeof *wire);
    *wire =
        (struct wire){.next = relay->wires, .relay = relay, .from = from, .to = to, .target = resolved, .door = door};
    relay_watch_init(&wire->watch, relay->epoll, door.fd, wire_accept, wire);
    relay->wires = wire;
    relay_watch_set(&wire->watch, EPOLLIN);
    return true;
}

/* ---- Ports ---- */

/* The socket allows sharing only after it is bound. So the bind fails if any other socket has the port, but a node can
 * bind it later. */
bool relay_hold_port(struct relay *relay, uint16_t port, struct mailraft_error *err)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int holder = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (holder < 0)
        return error_raise_os(err, &SERVER_ERROR, "Couldn't make a socket");
    if (bind(holder, (const struct sockaddr *)&address, sizeof address) != 0 ||
        setsockopt(holder, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) != 0) {
        error_raise_os(err, &BIND_ERROR, "Couldn't bind to 127.0.0.1:%d", port);
        close(holder);
        return false;
    }
    relay->holders = memory_resize(relay->holders, (relay->holder_count + 1) * sizeof *relay->holders);
    relay->holders[relay->holder_count++] = holder;
    return true;
}

/* ---- Orders ---- */

static bool matches(raft_id wanted, raft_id id)
{
    return wanted == RELAY_ANY || wanted == id;
}

/* Returns whether an order concerns one direction of a wire. */
static bool concerns(const struct relay_order *order, const struct wire *wire, enum direction direction)
{
    raft_id from = direction == FORTH ? wire->from : wire->to;
    raft_id to = direction == FORTH ? wire->to : wire->from;
    return (matches(order->from, from) && matches(order->to, to)) ||
           (order->both_ways && matches(order->from, to) && matches(order->to, from));
}

static void change_road(struct road *road, const struct relay_order *order)
{
    switch (order->verb) {
    case RELAY_CUT:
        road->cut = true;
        break;
    case RELAY_HEAL:
        *road = (struct road){.cut = false};
        break;
    case RELAY_DELAY:
        road->delay_us = order->delay_us;
        road->jitter_us = order->jitter_us;
        break;
    case RELAY_SLOW:
        road->bytes_per_second = order->bytes_per_second;
        break;
    default: /* the others change only connections */
        break;
    }
}

static void change_connection(struct relay_connection *connection, enum direction direction,
                              const struct relay_order *order)
{
    if (connection->state == VANISHED || connection->state == CLOSED)
        return; /* a vanished connection must stay silent, and a closed one is about to be freed */
    if (order->verb == RELAY_BREAK)
        relay_connection_break(connection);
    else if (order->verb == RELAY_VANISH)
        relay_connection_vanish(connection);
    else if (order->verb == RELAY_STALL)
        connection->passages[direction].stalled = true;
    else if (order->verb == RELAY_UNSTALL || order->verb == RELAY_HEAL)
        connection->passages[direction].stalled = false;
}

int relay_obey(struct relay *relay, const struct relay_order *order)
{
    int count = 0;
    for (struct wire *wire = relay->wires; wire != NULL; wire = wire->next) {
        bool concerned = false;
        for (int direction = FORTH; direction <= BACK; direction++)
            if (concerns(order, wire, (enum direction)direction)) {
                change_road(&wire->roads[direction], order);
                concerned = true;
            }
        count += concerned;
    }
    for (struct relay_connection *each = relay->connections; each != NULL; each = each->next) {
        for (int direction = FORTH; direction <= BACK; direction++)
            if (concerns(order, each->wire, (enum direction)direction))
                change_connection(each, (enum direction)direction, order);
        relay_connection_advance(each);
    }
    return count;
}

/* ---- Turns ---- */

int relay_fd(const struct relay *relay)
{
    return relay->epoll;
}

int64_t relay_next_us(const struct relay *relay)
{
    int64_t next_us = relay->accept_again_us;
    for (const struct relay_connection *each = relay->connections; each != NULL; each = each->next) {
        int64_t due_us = relay_connection_next_us(each);
        if (due_us < next_us)
            next_us = due_us;
    }
    return next_us;
}

/* Advances the connections whose time has come, and frees those that are closed. */
static void advance_connections(struct relay *relay, int64_t now_us)
{
    for (struct relay_connection **place = &relay->connections; *place != NULL;) {
        struct relay_connection *connection = *place;
        if (relay_connection_next_us(connection) <= now_us)
            relay_connection_advance(connection);
        if (connection->state == CLOSED) {
            *place = connection->next;
            relay_connection_free(connection);
        } else {
            place = &connection->next;
        }
    }
}

void relay_turn(struct relay *relay)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(relay->epoll, events, EVENTS_MAX, 0);
    /* No connection is freed in this loop, because a later event may belong to one that an earlier event has closed. */
    for (int i = 0; i < count; i++) {
        struct relay_watch *watch = events[i].data.ptr;
        watch->ready = watch->fd >= 0 ? events[i].events : 0;
        watch->wake(watch->owner);
    }
    int64_t now_us = clock_now_us();
    if (relay->accept_again_us <= now_us) {
        relay->accept_again_us = CLOCK_NEVER;
        watch_listeners(relay, EPOLLIN);
    }
    advance_connections(relay, now_us);
}

void relay_free(struct relay *relay)
{
    if (relay == NULL)
        return;
    while (relay->connections != NULL) {
        struct relay_connection *connection = relay->connections;
        relay->connections = connection->next;
        relay_connection_free(connection);
    }
    while (relay->wires != NULL) {
        struct wire *wire = relay->wires;
        relay->wires = wire->next;
        relay_watch_set(&wire->watch, 0);
        door_close(&wire->door);
        memory_free(wire);
    }
    for (size_t i = 0; i < relay->holder_count; i++)
        close(relay->holders[i]);
    memory_free(relay->holders);
    close(relay->epoll);
    memory_free(relay);
}
