#include "net/stream.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"

#define KEEPALIVE_IDLE_SECONDS     1
#define KEEPALIVE_INTERVAL_SECONDS 1
#define KEEPALIVE_PROBES           3
#define UNSENT_BYTES_MAX           (256 * 1024)
#define USER_TIMEOUT_MS            4000 /* for bytes that are not acknowledged; idle time and probes take as long */

struct stream {
    int fd;
    struct tls_socket *tls;      /* NULL: plain */
    _Atomic uint64_t bytes_read; /* without TLS, which counts for itself */
    _Atomic int64_t read_us;
    char peer[ENDPOINT_TEXT_MAX]; /* see stream_peer() */
};

const char *endpoint_format(const struct endpoint *endpoint, char *text, size_t size)
{
    char host[INET6_ADDRSTRLEN] = "?";
    if (endpoint->any.sa_family == AF_INET6) {
        inet_ntop(AF_INET6, &endpoint->v6.sin6_addr, host, sizeof host);
        snprintf(text, size, "[%s]:%u", host, (unsigned)ntohs(endpoint->v6.sin6_port));
    } else {
        inet_ntop(AF_INET, &endpoint->v4.sin_addr, host, sizeof host);
        snprintf(text, size, "%s:%u", host, (unsigned)ntohs(endpoint->v4.sin_port));
    }
    return text;
}

bool endpoint_is_local(const struct endpoint *endpoint)
{
    const struct in6_addr *ip = &endpoint->v6.sin6_addr;
    if (endpoint->any.sa_family != AF_INET6)
        return ntohl(endpoint->v4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    return IN6_IS_ADDR_LOOPBACK(ip) || (IN6_IS_ADDR_V4MAPPED(ip) && ip->s6_addr[12] == IN_LOOPBACKNET);
}

static struct stream *stream_new(int fd, const struct endpoint *peer)
{
    struct stream *stream = memory_new(sizeof *stream);
    stream->fd = fd;
    endpoint_format(peer, stream->peer, sizeof stream->peer);
    return stream;
}

void stream_close(struct stream *stream)
{
    if (stream == NULL)
        return;
    tls_socket_free(stream->tls);
    close(stream->fd);
    memory_free(stream);
}

void stream_shutdown(struct stream *stream)
{
    shutdown(stream->fd, SHUT_RDWR);
}

int stream_fd(const struct stream *stream)
{
    return stream->fd;
}

const char *stream_peer(const struct stream *stream)
{
    return stream->peer;
}

/* Ignores failures: a stream works without its options, and may be broken already. */
static void set_option(int fd, int level, int option, int value)
{
    (void)setsockopt(fd, level, option, &value, sizeof value);
}

void stream_set_options(int fd)
{
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_IDLE_SECONDS);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_SECONDS);
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
    set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, USER_TIMEOUT_MS);
}

struct stream *stream_listen(const struct endpoint *at, bool is_ipv6_only, const char *name, struct mailraft_error *err)
{
    int fd = socket(at->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        error_raise_os(err, &BIND_ERROR, "Couldn't make a socket for %s", name);
        return NULL;
    }
    set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    if (is_ipv6_only && at->any.sa_family == AF_INET6)
        set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    if (bind(fd, &at->any, at->size) == 0 && listen(fd, STREAM_BACKLOG) == 0)
        return stream_new(fd, at);
    error_raise_os(err, &BIND_ERROR, "Couldn't bind to %s", name);
    close(fd);
    return NULL;
}

/* Makes a Unix socket that is neither bound nor connected. Returns NULL and sets errno if that fails. */
static struct stream *unix_stream_new(const char *path, struct sockaddr_un *address)
{
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address->sun_path) {
        errno = ENAMETOOLONG;
        return NULL;
    }
    memcpy(address->sun_path, path, strlen(path));
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return NULL;
    struct stream *stream = memory_new(sizeof *stream);
    stream->fd = fd;
    snprintf(stream->peer, sizeof stream->peer, "%s", path);
    return stream;
}

struct stream *stream_listen_unix(const char *path, unsigned mode, struct mailraft_error *err)
{
    struct sockaddr_un address;
    struct stream *stream = unix_stream_new(path, &address);
    bool is_bound = stream != NULL && bind(stream->fd, (struct sockaddr *)&address, sizeof address) == 0;
    if (is_bound && (mode == 0 || chmod(path, mode) == 0) && listen(stream->fd, STREAM_BACKLOG) == 0)
        return stream;
    error_raise_os(err, &BIND_ERROR, "Couldn't bind to %s", path);
    if (is_bound)
        unlink(path);
    stream_close(stream);
    return NULL;
}

struct stream *stream_connect_unix(const char *path, struct mailraft_error *err)
{
    struct sockaddr_un address;
    struct stream *stream = unix_stream_new(path, &address);
    if (stream != NULL && connect(stream->fd, (struct sockaddr *)&address, sizeof address) == 0) {
        fcntl(stream->fd, F_SETFL, fcntl(stream->fd, F_GETFL) & ~O_NONBLOCK);
        return stream;
    }
    error_raise_os(err, &CONNECT_ERROR, "Couldn't connect to %s", path);
    stream_close(stream);
    return NULL;
}

struct stream *stream_accept(struct stream *listener, struct mailraft_error *err)
{
    struct endpoint peer;
    int fd;
    do {
        peer.size = sizeof peer.v6;
        fd = accept4(listener->fd, &peer.any, &peer.size, SOCK_CLOEXEC);
    } while (fd < 0 && errno == EINTR);
    if (fd < 0) {
        error_raise_os(err, &NETWORK_ERROR, "Couldn't accept a connection");
        return NULL;
    }
    stream_set_options(fd);
    return stream_new(fd, &peer);
}

static bool is_connected_to_itself(int fd)
{
    struct endpoint here = {.size = sizeof here.v6}, there = {.size = sizeof there.v6};
    return getsockname(fd, &here.any, &here.size) == 0 && getpeername(fd, &there.any, &there.size) == 0 &&
           here.size == there.size && memcmp(&here.any, &there.any, here.size) == 0;
}

/* Waits for the outcome of connect(2) on a socket that does not block. */
static bool await_connection(int fd, const char *name, int64_t deadline_us, const struct bell *stop,
                             struct mailraft_error *err)
{
    struct pollfd fds[] = {{.fd = fd, .events = POLLOUT}, {.fd = stop != NULL ? stop->fd : -1, .events = POLLIN}};
    if (poll_until(fds, 2, deadline_us) == 0)
        return error_raise(err, &CONNECT_ERROR, "Couldn't connect to %s: no answer in time", name);
    if (fds[0].revents == 0)
        return error_raise(err, &CONNECT_ERROR, "Couldn't connect to %s: we are stopping", name);
    int outcome = 0;
    socklen_t size = sizeof outcome;
    getsockopt(fd, SOL_SOCKET, SO_ERROR, &outcome, &size);
    errno = outcome;
    return outcome == 0 || error_raise_os(err, &CONNECT_ERROR, "Couldn't connect to %s", name);
}

static bool connect_until(int fd, const struct endpoint *to, int64_t deadline_us, const struct bell *stop,
                          struct mailraft_error *err)
{
    char name[ENDPOINT_TEXT_MAX];
    endpoint_format(to, name, sizeof name);
    if (connect(fd, &to->any, to->size) != 0 && errno != EINPROGRESS && errno != EINTR)
        return error_raise_os(err, &CONNECT_ERROR, "Couldn't connect to %s", name);
    if (!await_connection(fd, name, deadline_us, stop, err))
        return false;
    return !is_connected_to_itself(fd) ||
           error_raise(err, &CONNECT_ERROR, "Couldn't connect to %s: the port connected to itself", name);
}

struct stream *stream_connect(const struct endpoint *to, int64_t deadline_us, const struct bell *stop,
                              struct mailraft_error *err)
{
    int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        error_raise_os(err, &CONNECT_ERROR, "Couldn't make a socket");
        return NULL;
    }
    stream_set_options(fd);
    set_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX);
    if (!connect_until(fd, to, deadline_us, stop, err)) {
        close(fd);
        return NULL;
    }
    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) & ~O_NONBLOCK); /* from here on, each call decides whether to wait */
    return stream_new(fd, to);
}

static bool await_bytes(struct stream *stream, int64_t deadline_us, const struct bell *stop, struct mailraft_error *err)
{
    if (deadline_us == CLOCK_NEVER && stop == NULL)
        return true; /* recv(2) waits as long */
    if (stream->tls != NULL && tls_has_pending(stream->tls))
        return true;
    struct pollfd fds[] = {{.fd = stream->fd, .events = POLLIN},
                           {.fd = stop != NULL ? stop->fd : -1, .events = POLLIN}};
    /* TLS records without data can keep the socket readable for ever. */
    bool is_late = stream->tls != NULL && deadline_us != CLOCK_NEVER && clock_now_us() >= deadline_us;
    if (is_late || poll_until(fds, 2, deadline_us) == 0)
        return error_raise(err, &NETWORK_ERROR, "nothing came in time");
    return fds[0].revents != 0 || error_raise(err, &NETWORK_ERROR, "we are stopping");
}

/* Looks at the first bytes without taking them. A hello begins with its length, whose third byte is 0. */
static bool peek_for_tls(struct stream *stream, int64_t deadline_us, const struct bell *stop)
{
    struct mailraft_error ignored; /* the next read meets it again */
    uint8_t first[3] = {0};
    set_option(stream->fd, SOL_SOCKET, SO_RCVLOWAT, sizeof first);
    if (await_bytes(stream, deadline_us, stop, &ignored))
        (void)recv(stream->fd, first, sizeof first, MSG_PEEK | MSG_DONTWAIT);
    set_option(stream->fd, SOL_SOCKET, SO_RCVLOWAT, 1);
    return first[0] == TLS_FIRST_BYTE && first[2] != 0;
}

bool stream_begin_tls(struct stream *stream, const struct tls_port *port, enum tls_role role, int64_t deadline_us,
                      const struct bell *stop, struct mailraft_error *err)
{
    if (role == TLS_ACCEPTS_PEER && !peek_for_tls(stream, deadline_us, stop))
        return true;
    if (port->tls == NULL)
        return error_raise(err, &PROTOCOL_ERROR, "it speaks TLS, and this node has no certificate");
    stream->tls = tls_socket_new(port, role, stream->fd, err);
    if (stream->tls == NULL)
        return false;
    enum tls_result result;
    do
        result = tls_shake_hands(stream->tls, err);
    while (result == TLS_WAITS && await_bytes(stream, deadline_us, stop, err));
    return result == TLS_DONE || error_prefix(err, "TLS handshake");
}

const struct tls_socket *stream_tls(const struct stream *stream)
{
    return stream->tls;
}

/* Reads what has come, perhaps nothing. flags: for recv(2). */
static bool read_some(struct stream *stream, void *bytes, size_t size, int flags, size_t *got,
                      struct mailraft_error *err)
{
    if (stream->tls != NULL) {
        enum tls_result result = tls_read(stream->tls, bytes, size, flags, got, err);
        return result == TLS_DONE || result == TLS_WAITS;
    }
    ssize_t received = recv(stream->fd, bytes, size, flags);
    *got = received > 0 ? (size_t)received : 0;
    atomic_fetch_add_explicit(&stream->bytes_read, *got, memory_order_relaxed);
    if (received == 0)
        return error_raise(err, &NETWORK_ERROR, "the other end closed it");
    return received > 0 || errno == EINTR || errno == EAGAIN || error_raise_os(err, &NETWORK_ERROR, "reading failed");
}

bool stream_read_full(struct stream *stream, void *bytes, size_t size, int64_t deadline_us, const struct bell *stop,
                      struct mailraft_error *err)
{
    int flags = deadline_us == CLOCK_NEVER && stop == NULL ? 0 : MSG_DONTWAIT;
    for (size_t at = 0, got; at < size; at += got) {
        if (!await_bytes(stream, deadline_us, stop, err) ||
            !read_some(stream, (uint8_t *)bytes + at, size - at, flags, &got, err))
            return false;
        if (got > 0)
            atomic_store_explicit(&stream->read_us, clock_now_us(), memory_order_relaxed);
    }
    return true;
}

uint64_t stream_bytes_read(const struct stream *stream)
{
    return stream->tls != NULL ? tls_bytes_read(stream->tls) : stream->bytes_read;
}

int64_t stream_read_us(const struct stream *stream)
{
    return stream->read_us;
}

bool stream_has_unread(const struct stream *stream)
{
    int count = 0;
    return ioctl(stream->fd, FIONREAD, &count) == 0 && count > 0;
}

bool stream_write_parts(struct stream *stream, struct iovec *parts, size_t count, size_t *written,
                        struct mailraft_error *err)
{
    if (stream->tls != NULL)
        return tls_write(stream->tls, parts, count, written, err);
    const struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
    ssize_t sent;
    do
        sent = sendmsg(stream->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
    while (sent < 0 && errno == EINTR);
    *written = sent > 0 ? (size_t)sent : 0;
    return sent >= 0 || errno == EAGAIN || error_raise_os(err, &NETWORK_ERROR, "sending failed");
}

bool stream_write_some(struct stream *stream, const void *bytes, size_t size, size_t *written,
                       struct mailraft_error *err)
{
    struct iovec part = {(void *)bytes, size}; /* sendmsg(2) only reads it */
    return stream_write_parts(stream, &part, 1, written, err);
}

bool stream_check_silent(struct stream *stream, struct mailraft_error *err)
{
    uint8_t byte;
    size_t got;
    return read_some(stream, &byte, sizeof byte, MSG_DONTWAIT, &got, err) &&
           (got == 0 || error_raise(err, &PROTOCOL_ERROR, "it sent data on a connection that only we send on"));
}

void stream_raise_file_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
}

void stream_reserve_descriptors(size_t count)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return;
    int fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, (int)(count < limit.rlim_cur ? count : limit.rlim_cur) - 1);
    if (fd >= 0)
        close(fd);
}
