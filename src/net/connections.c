#include "net/connections.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "net/output.h"

#define SCRATCH_BYTES    (64 * 1024)
#define READ_SMALL_BYTES (4 * 1024) /* one read of a stranger, or of a new request while input_bytes_max is exceeded */
#define SEND_EARLY_BYTES (256 * 1024) /* as much output as this does not wait for the end of the round */
#define FULL_BYTES_MIN   (256 * 1024) /* no connection is full with less output than this */
#define TLS_BUFFERED_MAX 256          /* this many clients keep their buffers for TLS while they are idle */
#define LEAVING_US       1000000      /* how long a client may take to close its end, after it has got its last bytes */

/* While far too much output waits, a client counts as idle if it has read nothing for this long. */
#define IDLE_US       200000
#define IDLE_CHECK_US (IDLE_US / 4)

struct connection {
    struct connections *set;
    int socket;             /* -1: closed */
    struct tls_socket *tls; /* NULL: the connection is plain ... */
    bool undecided;         /* ... or its first byte has not come */
    bool is_stranger, is_midway;
    struct endpoint peer;
    void *session;    /* NULL: ended */
    uint32_t watched; /* the events that epoll reports */

    bool closing, leaving, broken; /* see Life in connections.h */
    bool paused;                   /* by the session */
    bool ended;                    /* the client sends nothing more */
    bool full;                     /* too much output waits, so the connection is not read from */
    bool drained;                  /* no longer full, but the session has not been told */
    bool blocked;                  /* the socket takes no more output until epoll reports it */
    bool in_partial_list, in_changed_queue, in_resumed_queue;

    uint8_t *input; /* what the session has not used yet; NULL: nothing */
    size_t input_size, input_room;
    size_t wanted;    /* how many bytes the session needs before it can use any; 0: unknown */
    int64_t heard_us; /* when its last bytes came, or it became the first of the partial list */

    struct output output;
    size_t message_bytes; /* how far the client is behind its messages: what was pushed, less all that was sent since */
    size_t put_off_bytes; /* size of the answer that connection_admit() has refused; 0: not in the put_off list */
    bool has_reads;       /* the output holds an answer that connection_admit() has allowed */
    int64_t waiting_us;   /* when it came to the blocked or leaving list, or to its end again */
    int64_t read_us;      /* when it came to such a list, or was found to have read there */
    int unread_bytes;     /* what the other machine had not acknowledged then */

    TAILQ_ENTRY(connection)
    in_all, in_strangers, in_midway, in_partial, in_put_off,
        in_waiting; /* in_waiting: the blocked or the leaving list */
    STAILQ_ENTRY(connection) in_changed, in_resumed;
};

static const char TOO_MANY[] = "-ERR max number of clients reached\r\n";
static const char NEEDS_TLS[] = "-ERR this port needs TLS\r\n";

void connections_init(struct connections *connections, const struct clients_settings *settings,
                      const struct clients_calls *calls, int epoll, struct log *log)
{
    *connections = (struct connections){.settings = *settings, .calls = *calls, .log = log, .epoll = epoll};
    complaints_init(&connections->complaints, log);
    connections->scratch = memory_new(SCRATCH_BYTES);
    TAILQ_INIT(&connections->all);
    TAILQ_INIT(&connections->strangers);
    TAILQ_INIT(&connections->midway);
    TAILQ_INIT(&connections->partial);
    TAILQ_INIT(&connections->blocked);
    TAILQ_INIT(&connections->leaving);
    TAILQ_INIT(&connections->put_off);
    STAILQ_INIT(&connections->changed);
    STAILQ_INIT(&connections->resumed);
}

void connections_fini(struct connections *connections)
{
    memory_free(connections->scratch);
    complaints_fini(&connections->complaints);
}

/* Makes connections_flush() look at the connection before the round ends. */
static void mark_changed(struct connection *connection)
{
    if (connection->in_changed_queue)
        return;
    connection->in_changed_queue = true;
    STAILQ_INSERT_TAIL(&connection->set->changed, connection, in_changed);
}

/* Makes connections_resume() look at the connection, in this round or, without waiting for events, in the next. */
static void mark_resumed(struct connection *connection)
{
    if (connection->in_resumed_queue)
        return;
    connection->in_resumed_queue = true;
    STAILQ_INSERT_TAIL(&connection->set->resumed, connection, in_resumed);
}

/* ---- Input that the session cannot use yet ---- */

static bool is_input_full(const struct connections *set)
{
    return set->input_bytes > set->settings.input_bytes_max;
}

/* Puts the connection into the partial list, or takes it out. */
static void update_partial(struct connection *connection)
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
            mark_changed(TAILQ_FIRST(&set->partial)); /* may be read from, however much input there is */
        }
    }
}

/* Changes the size of the connection's own input buffer. Keeps its bytes, as far as they fit. */
static void resize_input(struct connection *connection, size_t room)
{
    struct connections *set = connection->set;
    bool was_full = is_input_full(set);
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
            mark_changed(waiting);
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
    if (!is_own && size > 0)
        memcpy(connection->input, bytes, size);
    connection->input_size = size;
    update_partial(connection);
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

/* ---- Ending ---- */

static const char *name_of(const struct connection *connection, char text[ENDPOINT_TEXT_MAX])
{
    return endpoint_format(&connection->peer, text, ENDPOINT_TEXT_MAX);
}

/* Returns how many bytes in the socket the other machine has not acknowledged. */
static int count_unread(const struct connection *connection)
{
    int unread = 0;
    ioctl(connection->socket, SIOCOUTQ, &unread);
    return unread;
}

/* Puts the connection on the blocked or the leaving list. */
static void begin_waiting(struct connection *connection, struct connection_list *list)
{
    connection->waiting_us = connection->read_us = connection->set->now_us;
    connection->unread_bytes = count_unread(connection);
    TAILQ_INSERT_TAIL(list, connection, in_waiting);
}

/* Moves the connection to the end of its list. */
static void wait_anew(struct connection *connection, struct connection_list *list)
{
    TAILQ_REMOVE(list, connection, in_waiting);
    TAILQ_INSERT_TAIL(list, connection, in_waiting);
    connection->waiting_us = connection->set->now_us;
}

/* Takes the connection off the blocked or the leaving list. */
static void stop_waiting(struct connection *connection)
{
    if (connection->leaving) {
        TAILQ_REMOVE(&connection->set->leaving, connection, in_waiting);
        connection->set->leaving_count--;
    } else if (connection->blocked)
        TAILQ_REMOVE(&connection->set->blocked, connection, in_waiting);
    connection->blocked = false;
}

static void set_stranger(struct connection *connection, bool is_stranger)
{
    struct connections *set = connection->set;
    if (is_stranger && !connection->is_stranger)
        TAILQ_INSERT_TAIL(&set->strangers, connection, in_strangers);
    else if (!is_stranger && connection->is_stranger)
        TAILQ_REMOVE(&set->strangers, connection, in_strangers);
    connection->is_stranger = is_stranger;
}

static void set_midway(struct connection *connection, bool is_midway)
{
    struct connections *set = connection->set;
    if (is_midway && !connection->is_midway) {
        TAILQ_INSERT_TAIL(&set->midway, connection, in_midway);
        set->midway_count++;
    } else if (!is_midway && connection->is_midway) {
        TAILQ_REMOVE(&set->midway, connection, in_midway);
        set->midway_count--;
    }
    connection->is_midway = is_midway;
}

/* Puts the connection into the put_off list, or takes it out if bytes is 0. */
static void set_put_off(struct connection *connection, size_t bytes)
{
    if (bytes > 0 && connection->put_off_bytes == 0)
        TAILQ_INSERT_TAIL(&connection->set->put_off, connection, in_put_off);
    else if (bytes == 0 && connection->put_off_bytes > 0)
        TAILQ_REMOVE(&connection->set->put_off, connection, in_put_off);
    connection->put_off_bytes = bytes;
}

/* Takes bytes out of the sums, because they have left the output. */
static void uncount_output(struct connection *connection, size_t bytes)
{
    size_t messages = bytes < connection->message_bytes ? bytes : connection->message_bytes;
    connection->set->output_bytes -= bytes;
    connection->set->message_bytes -= messages;
    connection->message_bytes -= messages;
}

/* Marks the connection as broken. Its input stays until the end of the round, because the session may be using it.
 * Without a session, it no longer counts for connections_max, so it must give back its descriptor at once. */
static void break_off(struct connection *connection)
{
    if (connection->broken)
        return;
    stop_waiting(connection);
    set_stranger(connection, false);
    set_midway(connection, false);
    set_put_off(connection, 0);
    connection->broken = true;
    uncount_output(connection, connection->output.bytes);
    output_clear(&connection->output);
    if (connection->session == NULL) {
        close(connection->socket);
        connection->socket = -1;
    }
    update_partial(connection);
    mark_changed(connection);
}

/* Logs why a connection ends. Clients come and go all the time, so this is a debug line. */
static void log_gone(const struct connection *connection, const char *reason)
{
    char name[ENDPOINT_TEXT_MAX];
    if (log_enabled(connection->set->log, LOG_DEBUG))
        log_debug(connection->set->log, "Client %s has gone: %s", name_of(connection, name), reason);
}

/* Gives up a connection that has failed. */
static void lose(struct connection *connection, const char *reason)
{
    if (!connection->broken && !connection->leaving)
        log_gone(connection, reason);
    break_off(connection);
}

/* Closes a connection because of its client's behaviour. */
static void throw_out(struct connection *connection, const struct mailraft_error *err)
{
    char name[ENDPOINT_TEXT_MAX];
    complaints_put(&connection->set->complaints, LOG_INFO, err, "Closed the connection of client %s",
                   name_of(connection, name));
    break_off(connection);
}

static void throw_out_stranger(struct connection *connection)
{
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR, "it has not logged in, and takes room that others need");
    throw_out(connection, &err);
}

static void end_session(struct connection *connection)
{
    if (connection->session == NULL)
        return;
    connection->set->count--;
    connection->set->calls.closed(connection->session);
    connection->session = NULL;
}

/* Throws away what the client has sent. Unread bytes would make the kernel reset the connection when it is closed.
 * Returns false if nothing more can come. */
static bool discard_input(const struct connection *connection)
{
    ssize_t got = recv(connection->socket, connection->set->scratch, SCRATCH_BYTES, MSG_DONTWAIT);
    return got > 0 || (got < 0 && (errno == EAGAIN || errno == EINTR));
}

static void connection_free(struct connection *connection)
{
    struct connections *set = connection->set;
    break_off(connection); /* takes it off the lists */
    end_session(connection);
    if (connection->in_changed_queue)
        STAILQ_REMOVE(&set->changed, connection, connection, in_changed);
    if (connection->in_resumed_queue)
        STAILQ_REMOVE(&set->resumed, connection, connection, in_resumed);
    TAILQ_REMOVE(&set->all, connection, in_all);
    resize_input(connection, 0);
    tls_socket_free(connection->tls);
    if (connection->socket >= 0)
        close(connection->socket);
    memory_free(connection);
}

/* Ends the session of a closing connection, whose output is all in the socket. */
static void leave(struct connection *connection)
{
    struct connections *set = connection->set;
    log_gone(connection, connection->ended ? "it closed the connection" : "its session closed the connection");
    end_session(connection);
    connection->input_size = 0;
    resize_input(connection, 0);
    if (connection->tls != NULL)
        tls_say_goodbye(connection->tls);
    shutdown(connection->socket, SHUT_WR);
    connection->leaving = true;
    set->leaving_count++;
    begin_waiting(connection, &set->leaving);
}

/* Returns whether a client still lacks a handshake or a login that is required. */
static bool has_to_prove(const struct connection *connection)
{
    const struct connections *set = connection->set;
    return (set->settings.port.required && (connection->tls == NULL || !tls_is_established(connection->tls))) ||
           (set->calls.must_log_in != NULL && set->calls.must_log_in(connection->session));
}

/* ---- Sending ---- */

static void wait_for_reader(struct connection *connection)
{
    connection->blocked = true;
    begin_waiting(connection, &connection->set->blocked);
}

/* Returns how much waiting output makes a connection full: see Output in clients.h. */
static size_t full_bytes(const struct connections *set)
{
    size_t full = set->settings.output_bytes_max / 2, total = set->settings.output_total_max;
    size_t left = set->output_bytes < total ? total - set->output_bytes : 0;
    if (left < full)
        full = left;
    return full > FULL_BYTES_MIN ? full : FULL_BYTES_MIN;
}

/* Decides whether the connection is full. It stops being full at half the limit, so that it does not change with every
 * read of the client. */
static void update_full(struct connection *connection)
{
    bool was_full = connection->full;
    if (connection->output.bytes >= full_bytes(connection->set))
        connection->full = true;
    else if (connection->output.bytes <= full_bytes(connection->set) / 2)
        connection->full = false;
    if (!was_full || connection->full || connection->broken)
        return;
    connection->drained = true;
    mark_resumed(connection);
}

/* Sends as much as the socket takes now. */
static void send_output(struct connection *connection)
{
    size_t before = connection->output.bytes;
    struct mailraft_error err;
    bool good = output_send(&connection->output, connection->socket, connection->tls, &err);
    uncount_output(connection, before - connection->output.bytes);
    connection->has_reads &= connection->output.bytes > 0;
    if (!good)
        lose(connection, err.message);
    else if (connection->output.bytes > 0 && connection->is_stranger && has_to_prove(connection))
        throw_out_stranger(connection);
    else if (connection->output.bytes > 0)
        wait_for_reader(connection);
    update_full(connection);
}

static bool takes_output(const struct connection *connection)
{
    return !connection->broken && !connection->closing;
}

bool connection_send(struct connection *connection, struct mailraft_buffer *bytes)
{
    if (!takes_output(connection) || bytes->size == 0)
        return true;
    connection->set->output_bytes += bytes->size;
    output_move(&connection->output, bytes);
    mark_changed(connection);
    if (connection->output.bytes >= SEND_EARLY_BYTES && !connection->blocked)
        send_output(connection);
    update_full(connection);
    return !connection->full;
}

static size_t reads_bytes_max(const struct connections *set)
{
    return set->settings.output_total_max + set->settings.output_excess_max / 2;
}

bool connection_admit(struct connection *connection, size_t size)
{
    if (!takes_output(connection))
        return true;
    bool has_room = connection->set->output_bytes <= reads_bytes_max(connection->set);
    connection->has_reads |= has_room;
    set_put_off(connection, has_room ? 0 : size);
    return has_room;
}

/* Throws out the client that is furthest behind its messages, because too many wait in all. */
static void throw_out_slowest(struct connections *set)
{
    struct connection *connection, *slowest = NULL;
    TAILQ_FOREACH (connection, &set->blocked, in_waiting)
        if (connection->message_bytes > (slowest != NULL ? slowest->message_bytes : 0))
            slowest = connection;
    if (slowest == NULL)
        return; /* nobody is slow; the end of the round sends everything */
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR,
                "more than %zu bytes of messages wait for all clients, and the most for this one: %zu",
                set->settings.output_total_max, slowest->message_bytes);
    throw_out(slowest, &err);
}

/* Checks what waits before more is put behind it. So a single message may have any size. */
bool connection_push(struct connection *connection, struct mailraft_buffer *message)
{
    struct connections *set = connection->set;
    if (connection->message_bytes > set->settings.output_bytes_max) {
        if (connection->output.bytes > connection->message_bytes)
            return false; /* answers wait, too */
        struct mailraft_error err;
        error_raise(&err, &NETWORK_ERROR, "more than %zu bytes of messages wait for it",
                    set->settings.output_bytes_max);
        throw_out(connection, &err);
    } else if (set->message_bytes > set->settings.output_total_max) {
        throw_out_slowest(set);
    }
    if (takes_output(connection)) {
        connection->message_bytes += message->size;
        set->message_bytes += message->size;
        connection_send(connection, message);
    }
    return true;
}

struct connection_load connection_load(const struct connection *connection)
{
    size_t full = full_bytes(connection->set), waiting = connection->output.bytes;
    return (struct connection_load){.room = waiting < full ? full - waiting : 0,
                                    .output_bytes = waiting,
                                    .total_bytes = connection->set->input_bytes + connection->set->output_bytes};
}

void connection_close(struct connection *connection)
{
    connection->closing = true;
    update_partial(connection);
    mark_changed(connection);
}

/* ---- Reading ---- */

static bool may_read(const struct connection *connection)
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
        lose(connection, "it closed the connection");
    if (got <= 0)
        return false;
    connection->undecided = false;
    if (first == TLS_FIRST_BYTE) {
        connection->tls = tls_socket_new(port, TLS_ACCEPTS_CLIENT, connection->socket, &err);
        if (connection->tls == NULL)
            throw_out(connection, &err);
        else if (connection->set->count > TLS_BUFFERED_MAX)
            tls_save_memory(connection->tls);
    } else if (port->required) {
        (void)send(connection->socket, NEEDS_TLS, sizeof NEEDS_TLS - 1, MSG_NOSIGNAL | MSG_DONTWAIT);
        discard_input(connection);
        error_raise(&err, &PROTOCOL_ERROR, "it does not use TLS");
        throw_out(connection, &err);
    }
    return !connection->broken;
}

/* Returns how many bytes have come; 0: the client sends nothing more; -1: nothing yet, or the connection is broken. */
static ssize_t receive(struct connection *connection, uint8_t *bytes, size_t room)
{
    if (connection->tls == NULL) {
        ssize_t got = recv(connection->socket, bytes, room, MSG_DONTWAIT);
        if (got < 0 && errno != EAGAIN && errno != EINTR)
            lose(connection, strerror(errno));
        return got;
    }
    struct mailraft_error err;
    size_t got;
    enum tls_result result = tls_read(connection->tls, bytes, room, MSG_DONTWAIT, &got, &err);
    set_midway(connection, result == TLS_WAITS && tls_is_midway(connection->tls));
    if (connection->set->midway_count > CONNECTIONS_MIDWAY_MAX)
        throw_out_stranger(TAILQ_FIRST(&connection->set->midway));
    if (result == TLS_FAILED && error_is(&err, &PROTOCOL_ERROR))
        throw_out(connection, &err);
    else if (result == TLS_FAILED)
        lose(connection, err.message);
    return result == TLS_DONE || result == TLS_ENDED ? (ssize_t)got : -1;
}

static void read_input(struct connection *connection)
{
    if (connection->undecided && !decide(connection))
        return;
    size_t held = connection->input_size, room;
    uint8_t *bytes = choose_buffer(connection, &room);
    ssize_t got = receive(connection, bytes + held, room - held);
    connection->heard_us = connection->set->now_us;
    mark_changed(connection);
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

/* Returns whether TLS holds input, which epoll does not report. */
static bool has_hidden_input(const struct connection *connection)
{
    return connection->tls != NULL && may_read(connection) && tls_has_pending(connection->tls);
}

void connection_pause(struct connection *connection, bool paused)
{
    if (connection->paused == paused || connection->broken)
        return;
    connection->paused = paused;
    update_partial(connection);
    mark_changed(connection);
    if (!paused)
        mark_resumed(connection);
}

static void tell_drained(struct connection *connection)
{
    if (connection->drained && !connection->full && connection->session != NULL)
        connection->set->calls.drained(connection->session);
    connection->drained = false;
}

/* Works on a copy of the queue. A connection that comes to it meanwhile has to wait for the next round. */
void connections_resume(struct connections *connections)
{
    struct connection_queue resumed = STAILQ_HEAD_INITIALIZER(resumed);
    STAILQ_CONCAT(&resumed, &connections->resumed);
    struct connection *connection;
    while ((connection = STAILQ_FIRST(&resumed)) != NULL) {
        STAILQ_REMOVE_HEAD(&resumed, in_resumed);
        connection->in_resumed_queue = false;
        tell_drained(connection);
        if (connection->input_size > 0 && !connection->paused && !connection->closing && !connection->broken)
            hand_out(connection, connection->input, connection->input_size);
        if (has_hidden_input(connection))
            read_input(connection);
    }
}

/* ---- Events ---- */

/* Returns whether what the client still sends is thrown away. */
static bool is_discarding(const struct connection *connection)
{
    return connection->leaving || (connection->closing && !connection->ended);
}

/* Throws away what has come. Gives a connection that is leaving more time, because its client may read the last replies
 * only after it has sent everything. */
static void discard(struct connection *connection)
{
    connection->ended = !discard_input(connection);
    if (!connection->leaving)
        return;
    if (connection->ended)
        break_off(connection);
    else
        wait_anew(connection, &connection->set->leaving);
}

static void watch(struct connection *connection, uint32_t events)
{
    if (connection->watched == events)
        return;
    connection->watched = events;
    struct epoll_event event = {.events = events, .data.ptr = connection};
    epoll_ctl(connection->set->epoll, EPOLL_CTL_MOD, connection->socket, &event);
}

/* Makes epoll report what the connection can use. If it may not be read from, connections_handle() stops the reports of
 * input after the first one. */
static void watch_for_more(struct connection *connection)
{
    uint32_t events = connection->watched & (EPOLLIN | EPOLLRDHUP);
    if (is_discarding(connection) || may_read(connection))
        events |= EPOLLIN;
    if (connection->blocked)
        events |= EPOLLOUT;
    watch(connection, events);
    if (has_hidden_input(connection))
        mark_resumed(connection);
}

void connections_begin(struct connections *connections, int64_t now_us)
{
    connections->now_us = now_us;
    connections->handshakes_wait = connections->handshakes > CONNECTIONS_HANDSHAKES_MAX;
    connections->handshakes = 0;
}

/* Reads input, but skips a handshake if this round has had too many. epoll then reports the connection again. */
static void read_in_turn(struct connection *connection)
{
    bool shakes_hands = connection->undecided || (connection->tls != NULL && !tls_is_established(connection->tls));
    if (!shakes_hands || ++connection->set->handshakes <= CONNECTIONS_HANDSHAKES_MAX)
        read_input(connection);
}

/* Stops watching for input while reading is paused. The session still learns if the client hangs up. */
static void put_off_input(struct connection *connection, uint32_t events)
{
    watch(connection, connection->watched & ~(EPOLLIN | (events & EPOLLRDHUP)));
    if ((events & EPOLLRDHUP) != 0 && connection->session != NULL && connection->set->calls.hung_up != NULL)
        connection->set->calls.hung_up(connection->session);
}

void connections_handle(struct connection *connection, uint32_t events)
{
    if (connection->broken)
        return;
    if ((events & EPOLLOUT) != 0 && connection->blocked) {
        stop_waiting(connection);
        mark_changed(connection);
    }
    if ((events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) == 0)
        return;
    if (is_discarding(connection))
        discard(connection);
    else if (may_read(connection))
        read_in_turn(connection);
    else if ((events & (EPOLLHUP | EPOLLERR)) != 0)
        lose(connection, "the connection failed");
    else
        put_off_input(connection, events);
}

/* ---- The end of a round ---- */

/* Returns whether the client has read anything after a given time. epoll does not report that the client reads until
 * much of the socket's buffer is free again. */
static bool has_read_after(struct connection *connection, int64_t since_us)
{
    int unread = count_unread(connection);
    if (unread < connection->unread_bytes)
        connection->read_us = connection->set->now_us;
    connection->unread_bytes = unread;
    return connection->read_us > since_us;
}

static void check_blocked(struct connections *set)
{
    int64_t since_us = set->now_us - set->settings.client_stall_us;
    struct connection *connection;
    while ((connection = TAILQ_FIRST(&set->blocked)) != NULL && connection->waiting_us <= since_us)
        if (has_read_after(connection, connection->waiting_us) || connection->heard_us > connection->waiting_us) {
            wait_anew(connection, &set->blocked);
        } else {
            struct mailraft_error err;
            error_raise(&err, &NETWORK_ERROR, "it has read nothing for %" PRId64 " ms, though %zu bytes wait for it",
                        set->settings.client_stall_us / 1000, connection->output.bytes);
            throw_out(connection, &err);
        }
}

static size_t idle_bytes_max(const struct connections *set)
{
    return set->settings.output_total_max + set->settings.output_excess_max;
}

/* Returns how much waits for clients that have read nothing since a given time. */
static size_t count_idle_bytes(struct connections *set, int64_t since_us)
{
    size_t bytes = 0;
    struct connection *connection;
    TAILQ_FOREACH (connection, &set->blocked, in_waiting)
        if (!has_read_after(connection, since_us))
            bytes += connection->output.bytes;
    return bytes;
}

/* Returns the idle client with most output, or NULL. only_reads: among those that have got large answers to reads. */
static struct connection *find_fullest(const struct connections *set, int64_t since_us, bool only_reads)
{
    struct connection *connection, *fullest = NULL;
    TAILQ_FOREACH (connection, &set->blocked, in_waiting)
        if (connection->read_us <= since_us && (connection->has_reads || !only_reads) &&
            (fullest == NULL || connection->output.bytes > fullest->output.bytes))
            fullest = connection;
    return fullest;
}

/* Closes idle clients while too much waits for them. The output of clients that read does not count. Otherwise one
 * client's large read would cost others their answers. */
static void close_idle(struct connections *set, size_t bytes_max, bool only_reads)
{
    int64_t since_us = set->now_us - IDLE_US;
    size_t idle_bytes = count_idle_bytes(set, since_us);
    struct connection *connection;
    while (idle_bytes > bytes_max && (connection = find_fullest(set, since_us, only_reads)) != NULL) {
        struct mailraft_error err;
        error_raise(&err, &NETWORK_ERROR,
                    "more than %zu bytes of replies wait for clients that do not read, and the most for this one: %zu",
                    bytes_max, connection->output.bytes);
        idle_bytes -= connection->output.bytes;
        throw_out(connection, &err);
    }
}

/* Lets as many sessions ask for their answers again as there is room for. */
static void resume_put_off(struct connections *set)
{
    size_t expected = set->output_bytes;
    struct connection *connection;
    while (expected <= reads_bytes_max(set) && (connection = TAILQ_FIRST(&set->put_off)) != NULL) {
        expected += connection->put_off_bytes;
        set_put_off(connection, 0);
        connection->drained = true;
        mark_resumed(connection);
    }
}

/* Returns when check_crowding() has work. */
static int64_t crowding_due_us(const struct connections *set)
{
    bool is_crowded = set->output_bytes > idle_bytes_max(set) || !TAILQ_EMPTY(&set->put_off);
    return is_crowded ? set->idle_checked_us + IDLE_CHECK_US : CLOCK_NEVER;
}

static void check_crowding(struct connections *set)
{
    if (set->now_us < crowding_due_us(set))
        return;
    set->idle_checked_us = set->now_us;
    if (!TAILQ_EMPTY(&set->put_off))
        close_idle(set, set->settings.output_total_max, true);
    close_idle(set, idle_bytes_max(set), false);
    resume_put_off(set);
}

/* A socket stays open while its client still reads from it. Otherwise the client's next request would cause a reset,
 * which throws away the replies in the socket. */
static void check_leaving(struct connections *set)
{
    struct connection *connection;
    while ((connection = TAILQ_FIRST(&set->leaving)) != NULL && connection->waiting_us <= set->now_us - LEAVING_US)
        if (has_read_after(connection, set->now_us - set->settings.client_stall_us) && connection->unread_bytes > 0)
            wait_anew(connection, &set->leaving);
        else
            break_off(connection);
}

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
        throw_out(connection, &err);
        connection->input_size = 0;
        resize_input(connection, 0);
    }
}

static void check_strangers(struct connections *set)
{
    for (struct connection *each = TAILQ_FIRST(&set->strangers), *next; each != NULL && is_input_full(set);
         each = next) {
        next = TAILQ_NEXT(each, in_strangers);
        if (each->input_size > 0 && !each->paused && has_to_prove(each))
            throw_out_stranger(each);
    }
}

void connections_check(struct connections *connections)
{
    check_blocked(connections);
    check_crowding(connections);
    check_leaving(connections);
    check_strangers(connections);
    check_partial(connections);
}

void connections_flush(struct connections *connections)
{
    struct connection *connection;
    while ((connection = STAILQ_FIRST(&connections->changed)) != NULL) {
        STAILQ_REMOVE_HEAD(&connections->changed, in_changed);
        connection->in_changed_queue = false;
        if (connection->is_stranger && connection->session != NULL)
            set_stranger(connection, has_to_prove(connection));
        if (!connection->broken && !connection->blocked && connection->output.bytes > 0)
            send_output(connection);
        if (!connection->broken && connection->closing && !connection->leaving && connection->output.bytes == 0)
            leave(connection);
        if (connection->broken)
            connection_free(connection);
        else
            watch_for_more(connection);
    }
}

bool connections_busy(const struct connections *connections)
{
    return !STAILQ_EMPTY(&connections->resumed) || !STAILQ_EMPTY(&connections->changed);
}

int64_t connections_deadline_us(const struct connections *connections)
{
    const struct connection *blocked = TAILQ_FIRST(&connections->blocked);
    const struct connection *leaving = TAILQ_FIRST(&connections->leaving);
    const struct connection *partial = TAILQ_FIRST(&connections->partial);
    int64_t deadline_us = crowding_due_us(connections), stall_us = connections->settings.client_stall_us;
    if (blocked != NULL)
        deadline_us = clock_earlier(deadline_us, blocked->waiting_us + stall_us);
    if (leaving != NULL)
        deadline_us = clock_earlier(deadline_us, leaving->waiting_us + LEAVING_US);
    if (partial != NULL && is_input_full(connections))
        deadline_us = clock_earlier(deadline_us, partial->heard_us + stall_us);
    return deadline_us;
}

/* ---- Coming and going ---- */

static const char *local_name(int socket, char text[ENDPOINT_TEXT_MAX])
{
    struct endpoint local = {.size = sizeof local.v6};
    getsockname(socket, &local.any, &local.size);
    return endpoint_format(&local, text, ENDPOINT_TEXT_MAX);
}

static void refuse(struct connections *set, int socket, const struct endpoint *peer)
{
    char name[ENDPOINT_TEXT_MAX];
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR, "%zu clients are connected, the maximum (max_clients)", set->count);
    complaints_put(&set->complaints, LOG_INFO, &err, "Refused client %s", endpoint_format(peer, name, sizeof name));
    (void)send(socket, TOO_MANY, sizeof TOO_MANY - 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    shutdown(socket, SHUT_WR);
    (void)recv(socket, set->scratch, SCRATCH_BYTES, MSG_DONTWAIT); /* so that no reset overtakes the message */
    close(socket);
}

/* Closes connections if there is no room for another client: first those that are leaving, then the oldest
 * strangers. */
static void make_room(struct connections *set)
{
    while (set->leaving_count > 0 && set->count + set->leaving_count >= set->settings.connections_max)
        break_off(TAILQ_FIRST(&set->leaving));
    struct connection *oldest;
    while ((oldest = TAILQ_FIRST(&set->strangers)) != NULL && set->count >= set->settings.connections_max) {
        set_stranger(oldest, false);
        if (oldest->session != NULL && !has_to_prove(oldest))
            continue; /* it has logged in during this round */
        end_session(oldest);
        throw_out_stranger(oldest);
    }
}

void connections_add(struct connections *connections, int socket, const struct endpoint *peer)
{
    make_room(connections);
    if (connections->count >= connections->settings.connections_max) {
        refuse(connections, socket, peer);
        return;
    }
    struct connection *connection = memory_new(sizeof *connection);
    *connection = (struct connection){.set = connections,
                                      .socket = socket,
                                      .peer = *peer,
                                      .watched = EPOLLIN | EPOLLRDHUP,
                                      .undecided = connections->settings.port.tls != NULL};
    char name[ENDPOINT_TEXT_MAX], local[ENDPOINT_TEXT_MAX];
    name_of(connection, name);
    struct epoll_event event = {.events = connection->watched, .data.ptr = connection};
    if (epoll_ctl(connections->epoll, EPOLL_CTL_ADD, socket, &event) != 0) {
        struct mailraft_error err;
        error_raise_os(&err, &NETWORK_ERROR, "Couldn't watch its socket");
        complaints_put(&connections->complaints, LOG_WARN, &err, "Refused client %s", name);
        close(socket);
        memory_free(connection);
        return;
    }
    TAILQ_INSERT_TAIL(&connections->all, connection, in_all);
    connections->count++;
    log_debug(connections->log, "Client %s has connected", name);
    connection->session =
        connections->calls.opened(connections->calls.context, connection, name, local_name(socket, local));
    set_stranger(connection, has_to_prove(connection));
}

void connections_end_leaving(struct connections *connections)
{
    struct connection *connection;
    while ((connection = TAILQ_FIRST(&connections->leaving)) != NULL)
        break_off(connection);
}

size_t connections_count_unsent(const struct connections *connections)
{
    size_t bytes = connections->output_bytes;
    const struct connection *connection;
    TAILQ_FOREACH (connection, &connections->all, in_all)
        bytes += (size_t)count_unread(connection);
    return bytes;
}

void connections_stop_reading(struct connections *connections)
{
    connections->reading_ended = true;
}

void connections_close(struct connections *connections)
{
    struct connection *connection;
    while ((connection = TAILQ_FIRST(&connections->all)) != NULL) {
        shutdown(connection->socket, SHUT_WR);
        discard_input(connection);
        connection_free(connection);
    }
}
