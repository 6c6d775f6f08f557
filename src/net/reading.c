/* reading.c - reads from the clients' sockets, and keeps what sessions cannot use yet. See Input in clients.h. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "net/connection_state.h"

#define READ_SMALL_BYTES (4 * 1024) /* one read of a stranger, or of a new request while input_bytes_max is exceeded */
#define TLS_BUFFERED_MAX 256        /* this many clients keep their buffers for TLS while they are idle */

#define READ_AHEAD_BYTES (1024 * 1024) /* how far to look for the end of TLS; more than a socket usually holds */

/* ---- Input that the session cannot use yet ---- */

static bool is_input_full(const struct connections *set)
{
    return set->input_bytes > set->settings.input_bytes_max;
}

void reading_update(struct connection *connection)
{
    struct connections *set = connection->set;
    bool partial = connection->input_size > 0 && !connection->paused && !connection->broken && !connection->closing;
    if (partial == connection->in_partial_list)
        return;
    connection->in_partial_list = partial;
    if (partial) {
        connection->heard_us = set->now_us;
        TAILQ_INSERT_TAIL(&set->partial, connection, in_partial);
    } else {
        bool was_first = connection == TAILQ_FIRST(&set->partial);
        TAILQ_REMOVE(&set->partial, connection, in_partial);
        if (was_first && !TAILQ_EMPTY(&set->partial)) {
            TAILQ_FIRST(&set->partial)->heard_us = set->now_us;
            connection_mark_changed(TAILQ_FIRST(&set->partial)); /* may be read from, however much input there is */
        }
    }
}

/* Changes the size of the connection's own input buffer. Keeps its bytes, as far as they fit. */
static void resize_input(struct connection *connection, size_t room)
{
    struct connections *set = connection->set;
    bool was_full = is_input_full(set);
    connection_note_peak(connection, set->totals.inputs, connection->input_room);
    if (room > 0)
        connection->input = memory_resize(connection->input, room);
    else {
        memory_free(connection->input);
        connection->input = NULL;
    }
    set->input_bytes += room - connection->input_room;
    connection->input_room = room;
    if (was_full && !is_input_full(set)) {
        struct connection *waiting;
        TAILQ_FOREACH (waiting, &set->partial, in_partial)
            connection_mark_changed(waiting);
    }
}

/* Keeps the bytes that the session has not used. They are in the connection's own buffer or in the scratch buffer. */
static void keep_input(struct connection *connection, const uint8_t *bytes, size_t size)
{
    bool is_own =
        connection->input != NULL && bytes >= connection->input && bytes <= connection->input + connection->input_room;
    if (is_own && bytes != connection->input)
        memmove(connection->input, bytes, size);
    if (connection->input_room < size || connection->input_room > 2 * size)
        resize_input(connection, size);
    assert(size == 0 || connection->input != NULL);
    if (!is_own && size > 0)
        memcpy(connection->input, bytes, size);
    connection->input_size = size;
    reading_update(connection);
}

/* Chooses the buffer to read into. It begins with what the connection holds. A short rest is copied to the scratch
 * buffer. For a long one, the connection's own buffer grows to what the request needs, but at most to twice the bytes
 * that have come: a client must send a lot to make us reserve a lot. */
static uint8_t *choose_buffer(struct connection *connection, size_t *room)
{
    struct connections *set = connection->set;
    size_t held = connection->input_size;
    if (held <= SCRATCH_BYTES / 2) {
        if (held > 0)
            memcpy(set->scratch, connection->input, held);
        *room = connection->is_stranger || (is_input_full(set) && held == 0) ? held + READ_SMALL_BYTES : SCRATCH_BYTES;
        return set->scratch;
    }
    size_t more = connection->wanted > held && connection->wanted < 2 * held ? connection->wanted - held : held;
    if (connection->input_room == held) /* a line of unknown length wants only one more byte each time */
        resize_input(connection, held + (more > READ_SMALL_BYTES ? more : READ_SMALL_BYTES));
    *room = connection->input_room;
    return connection->input;
}

void reading_drop(struct connection *connection)
{
    connection->input_size = 0;
    resize_input(connection, 0);
}

/* ---- Reading ---- */

bool reading_is_allowed(const struct connection *connection)
{
    const struct connections *set = connection->set;
    if (set->reading_ended || connection->paused || connection->ended || connection->closing || connection->broken ||
        connection->full)
        return false;
    return connection->input_size == 0 || !is_input_full(set) || connection == TAILQ_FIRST(&set->partial);
}

/* Hands bytes to the session, and keeps those that it does not use. */
static void hand_out(struct connection *connection, const uint8_t *bytes, size_t size)
{
    connection->wanted = 0;
    size_t used = connection->set->calls.bytes(connection->session, bytes, size, &connection->wanted);
    keep_input(connection, bytes + used, size - used);
}

/* Decides by the first byte whether the client uses TLS. Returns whether the connection can be read from now. */
static bool decide(struct connection *connection)
{
    const struct tls_port *port = &connection->set->settings.port;
    struct mailraft_error err;
    uint8_t first;
    ssize_t got = recv(connection->socket, &first, 1, MSG_PEEK | MSG_DONTWAIT);
    if (got == 0 || (got < 0 && errno != EAGAIN))
        connection_lose(connection, "it closed the connection");
    if (got <= 0)
        return false;
    connection->undecided = false;
    if (first == TLS_FIRST_BYTE) {
        connection->tls = tls_socket_new(port, TLS_ACCEPTS_CLIENT, connection->socket, &err);
        if (connection->tls == NULL)
            connection_throw_out(connection, &err);
        else if (connection->set->count > TLS_BUFFERED_MAX)
            tls_save_memory(connection->tls);
    } else if (port->required) {
        const char *reply = connection->set->settings.needs_tls;
        if (reply != NULL)
            (void)send(connection->socket, reply, strlen(reply), MSG_NOSIGNAL | MSG_DONTWAIT);
        connection_discard_input(connection);
        error_raise(&err, &PROTOCOL_ERROR, "it does not use TLS");
        connection_throw_out(connection, &err);
    }
    return !connection->broken;
}

/* Returns how many bytes have come; 0: the client sends nothing more; -1: nothing yet, or the connection is broken. */
static ssize_t receive(struct connection *connection, uint8_t *bytes, size_t room)
{
    if (connection->tls == NULL) {
        ssize_t got = recv(connection->socket, bytes, room, MSG_DONTWAIT);
        connection->was_aborted |= got < 0 && errno == ECONNRESET;
        if (got < 0 && errno != EAGAIN && errno != EINTR)
            connection_lose(connection, strerror(errno));
        return got;
    }
    struct mailraft_error err;
    size_t got;
    enum tls_result result = tls_read(connection->tls, bytes, room, MSG_DONTWAIT, &got, &err);
    /* Nothing answers the last message of a handshake of TLS 1.3. A client without TCP_NODELAY would hold back its
     * first request until the kernel's delayed acknowledgement, 40 ms later. */
    if (result == TLS_WAITS && connection->received_bytes == 0 && tls_is_established(connection->tls))
        (void)setsockopt(connection->socket, IPPROTO_TCP, TCP_QUICKACK, &(int){1}, sizeof(int));
    connection_set_midway(connection, result == TLS_WAITS && tls_is_midway(connection->tls));
    if (connection->set->midway_count > CONNECTIONS_MIDWAY_MAX)
        connection_throw_out_stranger(TAILQ_FIRST(&connection->set->midway));
    connection->was_aborted |= result == TLS_FAILED && err.os_errno == ECONNRESET;
    if (result == TLS_FAILED && error_is(&err, &PROTOCOL_ERROR))
        connection_throw_out(connection, &err);
    else if (result == TLS_FAILED)
        connection_lose(connection, err.message);
    return result == TLS_DONE || result == TLS_ENDED ? (ssize_t)got : -1;
}

void reading_read(struct connection *connection)
{
    if (connection->undecided && !decide(connection))
        return;
    size_t held = connection->input_size, room;
    uint8_t *bytes = choose_buffer(connection, &room);
    ssize_t got = receive(connection, bytes + held, room - held);
    connection->set->totals.reads++;
    connection->received_bytes += got > 0 ? (size_t)got : 0;
    connection->heard_us = connection->set->now_us;
    connection_mark_changed(connection);
    if (got > 0 && !connection->broken)
        socket_buffers_note_input(connection, (size_t)got);
    if (got > 0)
        hand_out(connection, bytes, held + (size_t)got);
    else if (got == 0 && connection->in_resumed_queue)
        return; /* first, the session gets what a pause has held back; the end is found again afterwards */
    else if (got == 0) {
        connection->ended = true;
        keep_input(connection, connection->input, 0);
        connection->set->calls.ended(connection->session);
    }
}

bool reading_is_pending(const struct connection *connection)
{
    return connection->tls != NULL && reading_is_allowed(connection) && tls_has_pending(connection->tls);
}

/* Returns whether the client has ended TLS. Some clients, such as Python's asyncio, then wait for the same from us
 * before they close their socket. The requests before that end must be read to find it, and are kept. */
static bool has_ended_tls(struct connection *connection)
{
    while (connection->input_size < READ_AHEAD_BYTES && !is_input_full(connection->set)) {
        size_t held = connection->input_size, room;
        uint8_t *bytes = choose_buffer(connection, &room);
        ssize_t got = receive(connection, bytes + held, room - held);
        if (got < 0)
            return connection->broken;
        connection_mark_resumed(connection);
        if (got == 0)
            return true;
        connection->received_bytes += (size_t)got;
        keep_input(connection, bytes, held + (size_t)got);
    }
    return false;
}

bool connection_has_hung_up(struct connection *connection)
{
    struct pollfd event = {.fd = connection->socket, .events = POLLRDHUP | POLLIN};
    if (connection->ended || connection->broken)
        return true;
    (void)poll(&event, 1, 0);
    if ((event.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0)
        return true;
    return connection->tls != NULL && tls_is_established(connection->tls) && !connection->closing &&
           (event.revents != 0 || tls_has_pending(connection->tls)) && has_ended_tls(connection);
}

void connection_pause(struct connection *connection, bool paused)
{
    if (connection->paused == paused || connection->broken)
        return;
    connection->paused = paused;
    reading_update(connection);
    connection_mark_changed(connection);
    if (!paused)
        connection_mark_resumed(connection);
}

void reading_resume(struct connection *connection)
{
    if (connection->input_size > 0 && !connection->paused && !connection->closing && !connection->broken)
        hand_out(connection, connection->input, connection->input_size);
    if (reading_is_pending(connection))
        reading_read(connection);
}

/* ---- Clients that take too much room ---- */

static void check_partial(struct connections *set)
{
    int64_t since_us = set->now_us - set->settings.client_stall_us;
    struct connection *connection;
    while (is_input_full(set) && (connection = TAILQ_FIRST(&set->partial)) != NULL &&
           connection->heard_us <= since_us) {
        struct mailraft_error err;
        error_raise(&err, &NETWORK_ERROR,
                    "nothing more of its request has come for %" PRId64
                    " ms, and incomplete requests take more than %zu bytes",
                    set->settings.client_stall_us / 1000, set->settings.input_bytes_max);
        set->totals.input_excesses++;
        connection_throw_out(connection, &err);
        reading_drop(connection);
    }
}

static void check_strangers(struct connections *set)
{
    for (struct connection *each = TAILQ_FIRST(&set->strangers), *next; each != NULL && is_input_full(set);
         each = next) {
        next = TAILQ_NEXT(each, in_strangers);
        if (each->input_size > 0 && !each->paused && connection_has_to_prove(each))
            connection_throw_out_stranger(each);
    }
}

void reading_check(struct connections *set)
{
    check_strangers(set);
    check_partial(set);
}

int64_t reading_deadline_us(const struct connections *set)
{
    const struct connection *first = TAILQ_FIRST(&set->partial);
    return first != NULL && is_input_full(set) ? first->heard_us + set->settings.client_stall_us : CLOCK_NEVER;
}
