#include "net/connections.h"

#include <errno.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "net/connection_state.h"
#include "net/outflow.h"

#define LEAVING_US 1000000 /* how long a client may take to close its end, after it has got its last bytes */
#define UNREAD_US  3000000 /* how long a client may take to read the reply to a write */

/* For this long, and for this many bytes, a client that is still sending gets more time to close its end. */
#define DISCARDING_US       (10 * LEAVING_US)
#define DISCARDED_BYTES_MAX (1024 * 1024 * 1024)

#define HELLO_FRESH_US   100000 /* if a hello of TLS has waited for longer, the newest ones come first */
#define HELLO_WARNING_US 500000

void connections_init(struct connections *connections, const struct clients_settings *settings,
                      const struct clients_calls *calls, int epoll, struct log *log)
{
    *connections = (struct connections){.settings = *settings, .calls = *calls, .log = log, .epoll = epoll};
    complaints_init(&connections->complaints, log);
    connections->scratch = memory_new(SCRATCH_BYTES);
    TAILQ_INIT(&connections->all);
    TAILQ_INIT(&connections->strangers);
    TAILQ_INIT(&connections->hellos);
    TAILQ_INIT(&connections->midway);
    TAILQ_INIT(&connections->partial);
    TAILQ_INIT(&connections->blocked);
    TAILQ_INIT(&connections->leaving);
    TAILQ_INIT(&connections->put_off);
    TAILQ_INIT(&connections->uploaders);
    STAILQ_INIT(&connections->changed);
    STAILQ_INIT(&connections->resumed);
}

void connections_fini(struct connections *connections)
{
    memory_free(connections->scratch);
    letter_list_free(&connections->withheld);
    complaints_fini(&connections->complaints);
}

void connection_mark_changed(struct connection *connection)
{
    if (connection->in_changed_queue)
        return;
    connection->in_changed_queue = true;
    STAILQ_INSERT_TAIL(&connection->set->changed, connection, in_changed);
}

void connection_mark_resumed(struct connection *connection)
{
    if (connection->in_resumed_queue)
        return;
    connection->in_resumed_queue = true;
    STAILQ_INSERT_TAIL(&connection->set->resumed, connection, in_resumed);
}

/* ---- Ending ---- */

static bool is_unix(const struct endpoint *endpoint)
{
    return endpoint->any.sa_family == AF_UNIX;
}

/* As in Redis, both ends of a connection to the Unix socket have the socket's path and the port 0. */
static const char *format(const struct connections *set, const struct endpoint *end, char text[ENDPOINT_TEXT_MAX])
{
    if (!is_unix(end))
        return endpoint_format(end, text, ENDPOINT_TEXT_MAX);
    snprintf(text, ENDPOINT_TEXT_MAX, "%.*s:0", ENDPOINT_TEXT_MAX - (int)sizeof ":0", set->settings.listen_unix);
    return text;
}

static const char *name_of(const struct connection *connection, char text[ENDPOINT_TEXT_MAX])
{
    return format(connection->set, &connection->peer, text);
}

/* Returns how many bytes in the socket the other machine has not acknowledged. */
static int count_unread(const struct connection *connection)
{
    int unread = 0;
    ioctl(connection->socket, SIOCOUTQ, &unread);
    return unread;
}

/* With TLS, the socket holds more bytes than the session has given. So the result is a little too low, until all are
 * acknowledged. The kernel keeps its count after a reset. A client that closes with SO_LINGER 0, as Jedis does, never
 * sends its delayed acknowledgement. So its reset counts for all bytes that have left, unless packets were lost. */
uint64_t connection_acknowledged(const struct connection *connection)
{
    uint64_t unread = is_unix(&connection->peer) ? 0 : (uint64_t)count_unread(connection);
    int unsent;
    if (unread > 0 && connection->was_aborted && outflow_measure(connection->socket).retransmitted_bytes == 0 &&
        ioctl(connection->socket, SIOCOUTQNSD, &unsent) == 0)
        unread = (uint64_t)unsent;
    return connection->written_bytes - MIN(connection->written_bytes, unread);
}

bool connection_has_read_after(struct connection *connection, int64_t since_us)
{
    int unread = count_unread(connection);
    if (unread < connection->unread_bytes)
        connection->read_us = clock_now_us();
    connection->unread_bytes = unread;
    return connection->read_us > since_us;
}

/* Reads the clock, because the time since the start of the round must not count against the client. */
void connection_begin_waiting(struct connection *connection, struct connection_list *list)
{
    connection->waiting_us = connection->read_us = clock_now_us();
    connection->unread_bytes = count_unread(connection);
    TAILQ_INSERT_TAIL(list, connection, in_waiting);
}

void connection_wait_anew(struct connection *connection, struct connection_list *list)
{
    TAILQ_REMOVE(list, connection, in_waiting);
    TAILQ_INSERT_TAIL(list, connection, in_waiting);
    connection->waiting_us = clock_now_us();
}

/* Takes the connection off the blocked or the leaving list. */
static void stop_waiting(struct connection *connection)
{
    if (connection->leaving) {
        TAILQ_REMOVE(&connection->set->leaving, connection, in_waiting);
        connection->set->leaving_count--;
    } else if (connection->blocked) {
        TAILQ_REMOVE(&connection->set->blocked, connection, in_waiting);
        connection_note_peak(connection, connection->set->totals.outputs, connection->output.bytes);
    }
    connection->blocked = false;
}

void connection_note_peak(const struct connection *connection, struct buffer_peak peaks[PEAK_SECONDS], size_t bytes)
{
    int64_t second = connection->set->now_us / 1000000;
    struct buffer_peak *peak = &peaks[second % PEAK_SECONDS];
    if (peak->second != second || peak->bytes < bytes)
        *peak = (struct buffer_peak){second, bytes};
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

void connection_set_midway(struct connection *connection, bool is_midway)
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

static void unqueue_hello(struct connection *connection)
{
    if (connection->in_hellos_list)
        TAILQ_REMOVE(&connection->set->hellos, connection, in_hellos);
    connection->in_hellos_list = false;
}

/* Marks the connection as broken. Its input stays until the end of the round, because the session may be using it.
 * Without a session, it no longer counts for connections_max, so it must give back its descriptor at once. */
static void break_off(struct connection *connection)
{
    if (connection->broken)
        return;
    stop_waiting(connection);
    set_stranger(connection, false);
    unqueue_hello(connection);
    socket_buffers_forget(connection);
    connection_set_midway(connection, false);
    connection->broken = true;
    sending_drop(connection);
    if (connection->session == NULL) {
        close(connection->socket);
        connection->socket = -1;
    }
    reading_update(connection);
    connection_mark_changed(connection);
}

/* Logs why a connection ends. Clients come and go all the time, so this is a debug line. */
static void log_gone(const struct connection *connection, const char *reason)
{
    char name[ENDPOINT_TEXT_MAX];
    if (log_enabled(connection->set->log, LOG_DEBUG))
        log_debug(connection->set->log, "Client %s has gone: %s", name_of(connection, name), reason);
}

void connection_lose(struct connection *connection, const char *reason)
{
    if (!connection->broken && !connection->leaving)
        log_gone(connection, reason);
    break_off(connection);
}

static void reset_at_close(const struct connection *connection)
{
    (void)setsockopt(connection->socket, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
}

void connection_throw_out(struct connection *connection, const struct mailraft_error *err)
{
    char name[ENDPOINT_TEXT_MAX];
    complaints_put(&connection->set->complaints, LOG_INFO, err, "Closed the connection of client %s",
                   name_of(connection, name));
    if (connection->blocked) /* without a reset, the kernel would keep the unread bytes for minutes */
        reset_at_close(connection);
    break_off(connection);
}

void connection_reset(struct connection *connection, const char *reason)
{
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR, "%s", reason);
    reset_at_close(connection);
    connection_throw_out(connection, &err);
}

void connection_throw_out_stranger(struct connection *connection)
{
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR, "it has not logged in, and takes room that others need");
    connection_throw_out(connection, &err);
}

static void end_session(struct connection *connection)
{
    if (connection->session == NULL)
        return;
    connection->set->count--;
    connection->set->reserved_count -= connection->is_reserved;
    connection->set->calls.closed(connection->session);
    connection->session = NULL;
}

bool connection_discard_input(struct connection *connection)
{
    ssize_t got = recv(connection->socket, connection->set->scratch, SCRATCH_BYTES, MSG_DONTWAIT);
    connection->discarded_bytes += got > 0 ? (uint64_t)got : 0;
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
    reading_drop(connection);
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
    reading_drop(connection);
    if (connection->tls != NULL)
        tls_say_goodbye(connection->tls);
    shutdown(connection->socket, SHUT_WR);
    connection->leaving = true;
    connection->left_us = set->now_us;
    set->leaving_count++;
    connection_begin_waiting(connection, &set->leaving);
}

void connection_close(struct connection *connection)
{
    connection->closing = true;
    reading_update(connection);
    connection_mark_changed(connection);
}

bool connection_has_to_prove(const struct connection *connection)
{
    const struct connections *set = connection->set;
    bool needs_tls = set->settings.port.required && !connection->is_plain;
    return (needs_tls && (connection->tls == NULL || !tls_is_established(connection->tls))) ||
           (set->calls.must_log_in != NULL && set->calls.must_log_in(connection->session));
}

/* ---- Events ---- */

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
        reading_resume(connection);
    }
}

/* Returns whether what the client still sends is thrown away. */
static bool is_discarding(const struct connection *connection)
{
    return connection->leaving || (connection->closing && !connection->ended);
}

/* Throws away what has come. Gives a connection that is leaving more time, because its client may read the last replies
 * only after it has sent everything. That time has an end, because a client may never stop sending. */
static void discard(struct connection *connection)
{
    connection->ended = !connection_discard_input(connection);
    if (!connection->leaving)
        return;
    if (connection->ended)
        break_off(connection);
    else if (connection->set->now_us - connection->left_us < DISCARDING_US &&
             connection->discarded_bytes < DISCARDED_BYTES_MAX)
        connection_wait_anew(connection, &connection->set->leaving);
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
    if (is_discarding(connection) || reading_is_allowed(connection))
        events |= EPOLLIN;
    if (connection->blocked)
        events |= EPOLLOUT;
    watch(connection, events);
    if (reading_is_pending(connection))
        connection_mark_resumed(connection);
}

void connections_begin(struct connections *connections, int64_t now_us)
{
    connections->now_us = now_us;
    connections->handshakes = 0;
}

static bool begins_tls(const struct connection *connection)
{
    uint8_t first;
    return connection->undecided && recv(connection->socket, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 &&
           first == TLS_FIRST_BYTE;
}

/* Lets a client wait for the answer to its hello. If it closes its sending side before that, it can never send a
 * request, so it is dropped. */
static void queue_hello(struct connection *connection, uint32_t events)
{
    if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) {
        struct mailraft_error err;
        error_raise(&err, &NETWORK_ERROR, "it has left before its TLS handshake could begin");
        connection_throw_out(connection, &err);
    } else if (connection->in_hellos_list) {
        watch(connection, EPOLLRDHUP); /* otherwise epoll would report the hello in each round */
    } else {
        connection->in_hellos_list = true;
        connection->heard_us = connection->set->now_us;
        TAILQ_INSERT_TAIL(&connection->set->hellos, connection, in_hellos);
    }
}

static struct connection *next_hello(struct connections *set)
{
    struct connection *oldest = TAILQ_FIRST(&set->hellos);
    int64_t waited_us = set->now_us - oldest->heard_us;
    if (waited_us >= HELLO_WARNING_US) {
        struct mailraft_error err;
        error_raise(&err, &NETWORK_ERROR, "more of them begin TLS than this node has processor time for");
        complaints_warn(&set->complaints, &err, "Clients have to wait");
    }
    return waited_us < HELLO_FRESH_US ? oldest : TAILQ_LAST(&set->hellos, connection_list);
}

void connections_shake_hands(struct connections *connections)
{
    if (TAILQ_EMPTY(&connections->hellos))
        return;
    int64_t began_us = clock_now_us(), until_us = began_us + (began_us - connections->now_us);
    do {
        struct connection *connection = next_hello(connections);
        unqueue_hello(connection);
        connection_mark_changed(connection);
        if (reading_is_allowed(connection))
            reading_read(connection);
    } while (!TAILQ_EMPTY(&connections->hellos) && ++connections->handshakes < CONNECTIONS_HANDSHAKES_MAX &&
             clock_now_us() < until_us);
}

/* Reads input, but skips a step of a handshake if this round has had too many. epoll then reports it again. */
static void read_in_turn(struct connection *connection, uint32_t events)
{
    bool shakes_hands = connection->tls != NULL && !tls_is_established(connection->tls);
    if (connection->in_hellos_list || begins_tls(connection))
        queue_hello(connection, events);
    else if (!shakes_hands || ++connection->set->handshakes <= CONNECTIONS_HANDSHAKES_MAX)
        reading_read(connection);
}

/* Stops watching for input while reading is paused. The session still learns if the client hangs up, unless the client
 * has filled the socket's buffers: its FIN then waits behind them. */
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
        connection_mark_changed(connection);
    }
    if ((events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) == 0)
        return;
    if (is_discarding(connection))
        discard(connection);
    else if (reading_is_allowed(connection))
        read_in_turn(connection, events);
    else if ((events & (EPOLLHUP | EPOLLERR)) != 0)
        connection_lose(connection, "the connection failed");
    else
        put_off_input(connection, events);
}

/* ---- The end of a round ---- */

static bool may_have_unread_write(const struct connection *connection)
{
    return connection->write_end > 0 && connection->set->now_us < connection->write_us + UNREAD_US;
}

/* A socket stays open while its client may still read from it. Otherwise the client's next request would cause a reset,
 * which throws away the replies in the socket. */
static void check_leaving(struct connections *set)
{
    struct connection *connection;
    while ((connection = TAILQ_FIRST(&set->leaving)) != NULL && connection->waiting_us <= set->now_us - LEAVING_US)
        if ((connection_has_read_after(connection, set->now_us - set->settings.client_stall_us) &&
             connection->unread_bytes > 0) ||
            may_have_unread_write(connection))
            connection_wait_anew(connection, &set->leaving);
        else
            break_off(connection);
}

void connections_check(struct connections *connections)
{
    sending_check(connections);
    check_leaving(connections);
    reading_check(connections);
    socket_buffers_check(connections);
}

void connections_flush(struct connections *connections)
{
    struct connection *connection;
    while ((connection = STAILQ_FIRST(&connections->changed)) != NULL) {
        STAILQ_REMOVE_HEAD(&connections->changed, in_changed);
        connection->in_changed_queue = false;
        if (connection->is_stranger && connection->session != NULL)
            set_stranger(connection, connection_has_to_prove(connection));
        if (!connection->broken && !connection->blocked && connection->output.bytes > 0)
            sending_send(connection);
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
    return !STAILQ_EMPTY(&connections->resumed) || !STAILQ_EMPTY(&connections->changed) ||
           !TAILQ_EMPTY(&connections->hellos);
}

int64_t connections_deadline_us(const struct connections *connections)
{
    const struct connection *leaving = TAILQ_FIRST(&connections->leaving);
    int64_t deadline_us = clock_earlier(sending_deadline_us(connections), reading_deadline_us(connections));
    return leaving != NULL ? clock_earlier(deadline_us, leaving->waiting_us + LEAVING_US) : deadline_us;
}

/* ---- Coming and going ---- */

static struct endpoint local_end(int socket)
{
    struct endpoint local = {.size = sizeof local.v6};
    getsockname(socket, &local.any, &local.size);
    return local;
}

static bool is_at_plain_port(const struct connections *set, const struct endpoint *local)
{
    in_port_t port = local->any.sa_family == AF_INET6 ? local->v6.sin6_port : local->v4.sin_port;
    return set->settings.plain_port != 0 && ntohs(port) == set->settings.plain_port;
}

/* Closes a new socket. last_words: NULL if there are none. A client of TLS would take them for a broken handshake. */
static void turn_away(struct connections *set, int socket, const char *last_words)
{
    struct endpoint local = local_end(socket);
    if (last_words != NULL && (!set->settings.port.required || is_unix(&local) || is_at_plain_port(set, &local)))
        (void)send(socket, last_words, strlen(last_words), MSG_NOSIGNAL | MSG_DONTWAIT);
    shutdown(socket, SHUT_WR);
    (void)recv(socket, set->scratch, SCRATCH_BYTES, MSG_DONTWAIT); /* so that no reset overtakes the message */
    close(socket);
}

static void refuse(struct connections *set, int socket, const struct endpoint *peer)
{
    char name[ENDPOINT_TEXT_MAX];
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR, "%zu clients are connected, the maximum (max_clients)", set->count);
    complaints_put(&set->complaints, LOG_INFO, &err, "Refused client %s", format(set, peer, name));
    set->totals.refused++;
    if (set->settings.refused != NULL)
        *set->settings.refused = set->totals.refused;
    turn_away(set, socket, set->settings.too_many);
}

static void deny(struct connections *set, int socket, const struct endpoint *peer)
{
    char name[ENDPOINT_TEXT_MAX];
    struct mailraft_error err;
    error_raise(&err, &NETWORK_ERROR, "it is on another machine, and the node is in protected mode");
    complaints_put(&set->complaints, LOG_WARN, &err, "Refused client %s", format(set, peer, name));
    turn_away(set, socket, set->settings.denial);
}

static bool has_room(const struct connections *set, bool is_reserved)
{
    return is_reserved ? set->reserved_count < CLIENTS_RESERVED
                       : set->count - set->reserved_count < set->settings.connections_max;
}

static struct connection *oldest_stranger(const struct connections *set, bool is_reserved)
{
    struct connection *stranger = TAILQ_FIRST(&set->strangers);
    while (stranger != NULL && stranger->is_reserved != is_reserved)
        stranger = TAILQ_NEXT(stranger, in_strangers);
    return stranger;
}

/* Closes connections if there is no room for another client: first those that are leaving, then the oldest
 * strangers. Returns whether there is room now. */
static bool make_room(struct connections *set, bool is_reserved)
{
    while (set->leaving_count > 0 && set->count + set->leaving_count >= set->settings.connections_max)
        break_off(TAILQ_FIRST(&set->leaving));
    struct connection *oldest;
    while (!has_room(set, is_reserved) && (oldest = oldest_stranger(set, is_reserved)) != NULL) {
        set_stranger(oldest, false);
        if (oldest->session != NULL && !connection_has_to_prove(oldest))
            continue; /* it has logged in during this round */
        end_session(oldest);
        connection_throw_out_stranger(oldest);
    }
    return has_room(set, is_reserved);
}

void *connections_add(struct connections *connections, int socket, const struct endpoint *peer, bool is_operator)
{
    if (connections->settings.denial != NULL && !is_unix(peer) && !endpoint_is_local(peer)) {
        deny(connections, socket, peer);
        return NULL;
    }
    bool is_reserved = is_operator && !has_room(connections, false) && make_room(connections, true);
    if (!is_reserved && !make_room(connections, false)) {
        refuse(connections, socket, peer);
        return NULL;
    }
    struct endpoint own = local_end(socket);
    bool is_plain = is_unix(peer) || is_at_plain_port(connections, &own);
    bool may_use_tls = !is_unix(peer) && connections->settings.plain_port == connections->settings.listen_sentinel.port;
    struct connection *connection = memory_new(sizeof *connection);
    *connection = (struct connection){.set = connections,
                                      .socket = socket,
                                      .peer = *peer,
                                      .watched = EPOLLIN | EPOLLRDHUP,
                                      .undecided = connections->settings.port.tls != NULL && (!is_plain || may_use_tls),
                                      .is_reserved = is_reserved,
                                      .is_plain = is_plain};
    char name[ENDPOINT_TEXT_MAX], local[ENDPOINT_TEXT_MAX];
    name_of(connection, name);
    struct epoll_event event = {.events = connection->watched, .data.ptr = connection};
    if (epoll_ctl(connections->epoll, EPOLL_CTL_ADD, socket, &event) != 0) {
        struct mailraft_error err;
        error_raise_os(&err, &NETWORK_ERROR, "Couldn't watch its socket");
        complaints_put(&connections->complaints, LOG_WARN, &err, "Refused client %s", name);
        close(socket);
        memory_free(connection);
        return NULL;
    }
    TAILQ_INSERT_TAIL(&connections->all, connection, in_all);
    connections->count++;
    connections->reserved_count += is_reserved;
    socket_buffers_limit(connection);
    log_debug(connections->log, "Client %s has connected", name);
    connection->session =
        connections->calls.opened(connections->calls.context, connection, name, format(connections, &own, local));
    set_stranger(connection, connection_has_to_prove(connection));
    return connection->session;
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

bool connections_await_writers(struct connections *connections)
{
    bool awaits = false;
    struct connection *connection;
    TAILQ_FOREACH (connection, &connections->all, in_all) {
        int unsent = 0;
        ioctl(connection->socket, SIOCOUTQNSD, &unsent);
        if (connection->written_bytes < connection->write_end + (uint64_t)unsent)
            connection->write_us = connections->now_us;
        awaits |= may_have_unread_write(connection);
    }
    return awaits;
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
        connection_discard_input(connection);
        connection_free(connection);
    }
}
