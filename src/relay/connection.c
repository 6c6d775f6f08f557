#include "relay/connection.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"

#define READ_BYTES       65536
#define RESTS_PER_SECOND 20 /* how often a slow road is read in a second */

static enum direction opposite(enum direction direction)
{
    return direction == FORTH ? BACK : FORTH;
}

/* The socket that a direction is read from. */
static struct relay_watch *source_of(struct relay_connection *connection, enum direction direction)
{
    return &connection->sides[direction];
}

/* The socket that a direction is sent to. */
static struct relay_watch *sink_of(struct relay_connection *connection, enum direction direction)
{
    return &connection->sides[opposite(direction)];
}

static void wake(void *owner)
{
    relay_connection_advance(owner);
}

struct relay_connection *relay_connection_new(int near, int epoll, const struct road roads[2],
                                              const struct resolved *target)
{
    struct relay_connection *connection = memory_new(sizeof *connection);
    connection->state = WAITING;
    connection->roads = roads;
    connection->target = target;
    relay_watch_init(&connection->sides[FORTH], epoll, near, wake, connection);
    relay_watch_init(&connection->sides[BACK], epoll, -1, wake, connection);
    stream_set_options(near);
    return connection;
}

/* ---- Ends ---- */

static void close_all(struct relay_connection *connection)
{
    for (int direction = FORTH; direction <= BACK; direction++) {
        relay_watch_close(&connection->sides[direction]);
        flow_fini(&connection->passages[direction].flow);
    }
    connection->state = CLOSED;
}

void relay_connection_free(struct relay_connection *connection)
{
    close_all(connection);
    memory_free(connection);
}

/* Closes a socket with an RST, even if all bytes were sent and read. */
static void close_with_reset(struct relay_watch *side)
{
    static const struct linger NOW = {.l_onoff = 1, .l_linger = 0};
    if (side->fd >= 0)
        (void)setsockopt(side->fd, SOL_SOCKET, SO_LINGER, &NOW, sizeof NOW);
    relay_watch_close(side);
}

void relay_connection_break(struct relay_connection *connection)
{
    close_with_reset(&connection->sides[FORTH]);
    close_with_reset(&connection->sides[BACK]);
    close_all(connection);
}

/* Makes the kernel drop everything that arrives for a socket, and send nothing by itself: neither probes whether the
 * other end is there, nor an RST if it is not. The socket accepts only packets with a TTL of 255. Linux sends with 64,
 * so all are dropped. A socket filter would do that, too, but newer kernels refuse one on TCP to an ordinary user. */
static void fall_silent(struct relay_watch *side)
{
    relay_watch_set(side, 0);
    (void)setsockopt(side->fd, IPPROTO_IP, IP_MINTTL, &(int){UINT8_MAX}, sizeof(int));
    (void)setsockopt(side->fd, IPPROTO_IPV6, IPV6_MINHOPCOUNT, &(int){UINT8_MAX}, sizeof(int));
    (void)setsockopt(side->fd, SOL_SOCKET, SO_KEEPALIVE, &(int){0}, sizeof(int));
    (void)setsockopt(side->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){0}, sizeof(int));
}

void relay_connection_vanish(struct relay_connection *connection)
{
    if (connection->state == CONNECTING)
        relay_watch_close(&connection->sides[BACK]);
    for (int direction = FORTH; direction <= BACK; direction++) {
        fall_silent(&connection->sides[direction]);
        flow_fini(&connection->passages[direction].flow);
    }
    connection->state = VANISHED;
}

/* Returns when bytes arrive that are read now. */
static int64_t arrival_us(const struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    const struct road *road = &connection->roads[direction];
    if (road->delay_us == 0 && road->jitter_us == 0)
        return now_us;
    return now_us + random_between(road->delay_us, road->delay_us + road->jitter_us + 1);
}

/* Closes the source of a direction, which has failed or sent an RST, and puts an RST on the way to the other end. Bytes
 * for the source are thrown away. */
static void lose_source(struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    relay_watch_close(source_of(connection, direction));
    flow_fini(&connection->passages[opposite(direction)].flow);
    flow_put_end(&connection->passages[direction].flow, FLOW_BROKEN, arrival_us(connection, direction, now_us));
}

/* ---- The far socket ---- */

/* Returns whether both ends of a connection are this same socket. TCP can do this if the target is a local port without
 * a listener, and the kernel happens to choose the same port for our end. */
static bool met_itself(int fd)
{
    struct endpoint here = {.size = sizeof here.v6}, there = {.size = sizeof there.v6};
    return getsockname(fd, &here.any, &here.size) == 0 && getpeername(fd, &there.any, &there.size) == 0 &&
           here.size == there.size && memcmp(&here.any, &there.any, here.size) == 0;
}

/* Begins to connect to the first of the target's addresses, from connection->attempt on, that can be tried. If none is
 * left, puts an RST on the way to the near node. */
static void dial(struct relay_connection *connection, int64_t now_us)
{
    for (; connection->attempt < connection->target->count; connection->attempt++) {
        const struct endpoint *to = &connection->target->list[connection->attempt];
        struct relay_watch *far = &connection->sides[BACK];
        int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
        if (fd < 0)
            continue;
        stream_set_options(fd);
        relay_watch_init(far, far->epoll, fd, wake, connection);
        connection->state = CONNECTING;
        if (connect(fd, &to->any, to->size) == 0 || errno == EINPROGRESS)
            return;
        relay_watch_close(far);
    }
    connection->state = CARRYING;
    lose_source(connection, BACK, now_us);
}

/* Connects to the far node once both roads are whole. If the near node gives up before that, the far node need not be
 * told, because it knows nothing yet. */
static void advance_waiting(struct relay_connection *connection, int64_t now_us)
{
    if (!connection->roads[FORTH].cut && !connection->roads[BACK].cut)
        dial(connection, now_us);
    else if (connection->sides[FORTH].ready != 0)
        close_all(connection);
}

/* Looks whether the far socket is connected. If it has failed, tries the next address. */
static void advance_connecting(struct relay_connection *connection, int64_t now_us)
{
    struct relay_watch *far = &connection->sides[BACK];
    if (far->ready == 0)
        return;
    int outcome = 0;
    socklen_t size = sizeof outcome;
    getsockopt(far->fd, SOL_SOCKET, SO_ERROR, &outcome, &size);
    far->ready = 0;
    if (outcome == 0 && !met_itself(far->fd)) {
        connection->state = CARRYING;
        return;
    }
    close_with_reset(far);
    connection->attempt++;
    dial(connection, now_us);
}

/* ---- Sending ---- */

/* Sends what the receiving socket takes. Returns how many bytes that was. */
static size_t send_some(struct relay_connection *connection, enum direction direction, const uint8_t *bytes,
                        size_t size, int64_t now_us)
{
    ssize_t sent = send(sink_of(connection, direction)->fd, bytes, size, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent >= 0) {
        connection->passages[direction].blocked = (size_t)sent < size;
        return (size_t)sent;
    }
    if (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)
        connection->passages[direction].blocked = true; /* after a signal, too: the socket then wakes us at once */
    else
        lose_source(connection, opposite(direction), now_us);
    return 0;
}

/* Sends the bytes that have arrived, as far as there is room. */
static void send_due_bytes(struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    struct passage *passage = &connection->passages[direction];
    struct relay_watch *sink = sink_of(connection, direction);
    const uint8_t *bytes;
    size_t size;
    if ((sink->ready & ~(uint32_t)(EPOLLIN | EPOLLRDHUP)) != 0)
        passage->blocked = false;
    while (sink->fd >= 0 && !passage->blocked && (size = flow_due(&passage->flow, now_us, &bytes)) > 0) {
        size_t sent = send_some(connection, direction, bytes, size, now_us);
        if (sink->fd >= 0)
            flow_take(&passage->flow, sent);
    }
}

/* Passes a FIN or an RST on, once it has arrived. */
static void pass_end(struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    struct passage *passage = &connection->passages[direction];
    switch (flow_ended(&passage->flow, now_us)) {
    case FLOW_OPEN:
        break;
    case FLOW_FINISHED:
        if (!passage->finished)
            (void)shutdown(sink_of(connection, direction)->fd, SHUT_WR); /* an error shows when we read there */
        passage->finished = true;
        if (connection->passages[opposite(direction)].finished)
            close_all(connection);
        break;
    case FLOW_BROKEN:
        relay_connection_break(connection);
        break;
    }
}

/* ---- Reading ---- */

static bool wants_to_read(const struct relay_connection *connection, enum direction direction)
{
    const struct passage *passage = &connection->passages[direction];
    return !connection->roads[direction].cut && !passage->stalled && passage->rest_until_us == 0 &&
           passage->flow.end == FLOW_OPEN && !flow_is_full(&passage->flow) && connection->sides[direction].fd >= 0 &&
           connection->sides[opposite(direction)].fd >= 0;
}

/* Sends bytes that were just read, if they take no time and nothing is before them. The rest is put on its way. */
static void pass_bytes(struct relay_connection *connection, enum direction direction, const uint8_t *bytes, size_t size,
                       int64_t now_us)
{
    struct passage *passage = &connection->passages[direction];
    int64_t due_us = arrival_us(connection, direction, now_us);
    size_t sent = 0;
    if (due_us <= now_us && flow_is_empty(&passage->flow) && !passage->blocked)
        sent = send_some(connection, direction, bytes, size, now_us);
    if (sink_of(connection, direction)->fd >= 0)
        flow_put(&passage->flow, bytes + sent, size - sent, due_us);
}

/* Returns how many bytes are read at once. On a slow road they are few, so that the rest after them is short. */
static size_t read_size(const struct road *road)
{
    int64_t bytes = road->bytes_per_second / RESTS_PER_SECOND;
    return road->bytes_per_second == 0 || bytes > READ_BYTES ? READ_BYTES : bytes == 0 ? 1 : (size_t)bytes;
}

static void read_once(struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    struct relay_watch *source = source_of(connection, direction);
    if (!wants_to_read(connection, direction) || (source->ready & ~(uint32_t)EPOLLOUT) == 0)
        return;
    const struct road *road = &connection->roads[direction];
    uint8_t bytes[READ_BYTES];
    ssize_t got = recv(source->fd, bytes, read_size(road), MSG_DONTWAIT);
    if (got > 0 && road->bytes_per_second > 0)
        connection->passages[direction].rest_until_us = now_us + got * 1000000 / road->bytes_per_second;
    if (got > 0)
        pass_bytes(connection, direction, bytes, (size_t)got, now_us);
    else if (got == 0)
        flow_put_end(&connection->passages[direction].flow, FLOW_FINISHED, arrival_us(connection, direction, now_us));
    else if (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR)
        lose_source(connection, direction, now_us);
}

static void end_rest(struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    struct passage *passage = &connection->passages[direction];
    if (now_us >= passage->rest_until_us || connection->roads[direction].bytes_per_second == 0)
        passage->rest_until_us = 0;
}

/* Returns whether a source that has sent its FIN may still send an RST. A process that has ended does so when it gets
 * more bytes. */
static bool may_send_reset(const struct relay_connection *connection, enum direction direction)
{
    return !connection->roads[direction].cut && connection->passages[direction].flow.end == FLOW_FINISHED &&
           !connection->passages[opposite(direction)].finished;
}

static void notice_reset(struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    if (may_send_reset(connection, direction) && (source_of(connection, direction)->ready & EPOLLERR) != 0)
        lose_source(connection, direction, now_us);
}

/* ---- Advancing ---- */

static void carry(struct relay_connection *connection, enum direction direction, int64_t now_us)
{
    if (connection->roads[direction].cut)
        return;
    send_due_bytes(connection, direction, now_us);
    end_rest(connection, direction, now_us);
    read_once(connection, direction, now_us);
    notice_reset(connection, direction, now_us);
    pass_end(connection, direction, now_us);
}

/* Returns the events for which a socket must wake the connection. */
static uint32_t wanted_events(const struct relay_connection *connection, enum direction side)
{
    const struct passage *to_here = &connection->passages[opposite(side)];
    switch (connection->state) {
    case WAITING:
        return side == FORTH ? EPOLLRDHUP : 0;
    case CONNECTING:
        return side == BACK ? EPOLLOUT : 0;
    case CARRYING:
        return (wants_to_read(connection, side) ? (uint32_t)EPOLLIN : 0) |
               (may_send_reset(connection, side) ? (uint32_t)EPOLLERR : 0) |
               (to_here->blocked && !connection->roads[opposite(side)].cut ? (uint32_t)EPOLLOUT : 0);
    default:
        return 0;
    }
}

void relay_connection_advance(struct relay_connection *connection)
{
    int64_t now_us = clock_now_us();
    if (connection->state == WAITING)
        advance_waiting(connection, now_us);
    if (connection->state == CONNECTING)
        advance_connecting(connection, now_us);
    for (int direction = FORTH; direction <= BACK && connection->state == CARRYING; direction++)
        carry(connection, (enum direction)direction, now_us);
    for (int side = FORTH; side <= BACK; side++) {
        connection->sides[side].ready = 0;
        relay_watch_set(&connection->sides[side], wanted_events(connection, (enum direction)side));
    }
}

/* Returns when one direction has something to do next. */
static int64_t next_us(const struct relay_connection *connection, enum direction direction)
{
    const struct passage *passage = &connection->passages[direction];
    if (connection->roads[direction].cut || (passage->finished && passage->flow.end != FLOW_BROKEN))
        return CLOCK_NEVER;
    int64_t due_us = flow_next_us(&passage->flow, passage->blocked);
    return passage->rest_until_us != 0 && passage->rest_until_us < due_us ? passage->rest_until_us : due_us;
}

int64_t relay_connection_next_us(const struct relay_connection *connection)
{
    if (connection->state != CARRYING)
        return CLOCK_NEVER;
    int64_t forth_us = next_us(connection, FORTH), back_us = next_us(connection, BACK);
    return forth_us < back_us ? forth_us : back_us;
}
