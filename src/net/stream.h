/* stream.h - a TCP socket (IPv4 or IPv6) or a Unix socket: bytes in both directions, in order.
 *
 * Threads:   one thread at a time may read or write. Any thread may call stream_shutdown(). The thread that closes a
 *            stream must know that no other thread uses it any more.
 * Errors:    NETWORK_ERROR or a class below it. A call that was interrupted by a signal goes on. No write raises
 *            SIGPIPE.
 * Options:   bytes leave at once (TCP_NODELAY). If the other machine is gone, the stream breaks after about four
 *            seconds (keepalive, TCP_USER_TIMEOUT). Behind a proxy, that machine is the proxy's. */
#ifndef NET_STREAM_H
#define NET_STREAM_H

#include <netinet/in.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/cargo/member.h"
#include "net/bell.h"
#include "net/tls.h"

#define STREAM_BACKLOG 4096 /* connections that wait to be accepted; the kernel may allow fewer (net.core.somaxconn) */

struct stream;

struct endpoint { /* an address as the kernel takes it */
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    };
    socklen_t size;
};

#define ENDPOINT_TEXT_MAX 64

/* Writes "1.2.3.4:7101" or "[::1]:7101". Returns text. */
const char *endpoint_format(const struct endpoint *endpoint, char *text, size_t size);

/* Returns whether only this machine can reach the address: it is one of the loopback interface. */
bool endpoint_is_local(const struct endpoint *endpoint);

/* Opens a listening socket. SO_REUSEADDR is set, so that connections of a dead process in TIME_WAIT do not block the
 * port. Returns NULL and BIND_ERROR if that fails. name: what the error calls the address. is_ipv6_only: a
 * listener at [::] takes no connections of IPv4. */
struct stream *stream_listen(const struct endpoint *at, bool is_ipv6_only, const char *name,
                             struct mailraft_error *err);

#define UNIX_PATH_BYTES 108 /* of a Unix socket's path, with the final zero */

/* Opens a listening Unix socket, whose file must not exist. Returns NULL and BIND_ERROR if that fails. mode: the file's
 * permissions, which hold before anybody can connect; 0: the umask decides. */
struct stream *stream_listen_unix(const char *path, unsigned mode, struct mailraft_error *err);

/* Connects without waiting. Returns NULL and CONNECT_ERROR with os_errno if that fails. */
struct stream *stream_connect_unix(const char *path, struct mailraft_error *err);

/* Waits for the next connection. Returns NULL and an error with os_errno if that fails. */
struct stream *stream_accept(struct stream *listener, struct mailraft_error *err);

/* Connects. Returns NULL and CONNECT_ERROR if that fails, the deadline passes or the bell rings. The kernel holds only
 * a few bytes that it cannot send yet. So poll(2) reports even a slow stream often enough to see that it moves. Refuses
 * a connection whose two ends are the same socket. TCP can make one if nobody listens on a local port.
 * stop: may be NULL. */
struct stream *stream_connect(const struct endpoint *to, int64_t deadline_us, const struct bell *stop,
                              struct mailraft_error *err);

/* Makes the TLS handshake of two peers. All later bytes are encrypted. After a partial write, the next write must begin
 * with the remaining bytes. With TLS_ACCEPTS_PEER, the stream stays plain if the other end does not begin with TLS.
 * stop: may be NULL. */
bool stream_begin_tls(struct stream *stream, const struct tls_port *port, enum tls_role role, int64_t deadline_us,
                      const struct bell *stop, struct mailraft_error *err);
const struct tls_socket *stream_tls(const struct stream *stream); /* NULL: the stream is plain */

/* Reads exactly size bytes. Fails if the deadline passes, the bell rings or the stream ends before. stop: may be
 * NULL. */
bool stream_read_full(struct stream *stream, void *bytes, size_t size, int64_t deadline_us, const struct bell *stop,
                      struct mailraft_error *err);

/* These two return how many bytes were taken from the socket, and whether more have arrived. With TLS, parts of records
 * count, too. Any thread may call them after stream_begin_tls(). */
uint64_t stream_bytes_read(const struct stream *stream);
bool stream_has_unread(const struct stream *stream);

int64_t stream_read_us(const struct stream *stream); /* when a read last got bytes; any thread may call it */

/* Writes as many bytes as the socket takes without waiting, perhaps none. */
bool stream_write_some(struct stream *stream, const void *bytes, size_t size, size_t *written,
                       struct mailraft_error *err);

/* Writes, like stream_write_some(), the bytes of several parts in their order. count: at most IOV_MAX. */
bool stream_write_parts(struct stream *stream, struct iovec *parts, size_t count, size_t *written,
                        struct mailraft_error *err);

/* Checks a stream on which the other end sends nothing. Fails if it has closed the stream, or sent something after all
 * (PROTOCOL_ERROR). Does not wait. */
bool stream_check_silent(struct stream *stream, struct mailraft_error *err);

void stream_shutdown(struct stream *stream); /* makes every read and write return, now and later */
void stream_close(struct stream *stream);    /* NULL is fine */

/* Allows the process as many open files as possible, because every connection is one. */
void stream_raise_file_limit(void);

/* Lets the kernel's table of descriptors grow to this size now, or as far as the limit allows. Call it before the first
 * thread starts. In a process with threads, each doubling of the table blocks accept(2) for 10 ms or more. */
void stream_reserve_descriptors(size_t count);

/* Sets the options above on a TCP socket that is not a stream. */
void stream_set_options(int fd);

int stream_fd(const struct stream *stream);           /* to poll */
const char *stream_peer(const struct stream *stream); /* the address of the other end; of a listener: its own */

#endif
