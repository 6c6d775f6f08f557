/* tls.h - TLS 1.2 and 1.3 on sockets, with OpenSSL.
 *
 * `struct tls` holds this node's certificate and the authorities that it trusts. A `struct tls_socket` is one
 * connection. There is no renegotiation. No session is resumed, so each handshake checks certificates anew.
 *
 * Threads:   any thread may use a `struct tls`. One thread at a time may use a tls_socket, even if one only reads and
 *            the other only writes.
 * Errors:    PROTOCOL_ERROR if TLS fails, for example because of a certificate. NETWORK_ERROR if the socket fails. */
#ifndef NET_TLS_H
#define NET_TLS_H

#include <sys/uio.h>

#include "base/disk.h"
#include "mailraft/buffer.h"

#define TLS_FIRST_BYTE    0x16 /* of every handshake */
#define TLS_BINDING_BYTES 32
#define TLS_SUBJECT_MAX   128

struct tls_files { /* in PEM */
    char certificate[DISK_PATH_MAX], key[DISK_PATH_MAX], authorities[DISK_PATH_MAX];
};

/* How a port uses TLS. If it has a certificate, it always accepts TLS. */
struct tls_port {
    struct tls *tls;    /* borrowed; NULL: there is no certificate */
    bool used;          /* the operator wants TLS here, so this node calls its peers with it */
    bool required;      /* plain connections are refused */
    bool checks_others; /* clients must show a certificate. Peers always must */
};

struct tls *tls_new(void);
void tls_free(struct tls *tls); /* NULL is fine */

/* Reads the files. Connections that exist keep the old certificate. Raises CONFIG_ERROR, and then changes nothing. */
bool tls_load(struct tls *tls, const struct tls_files *files, struct mailraft_error *err);

/* Checks that the certificate in the files is valid now, but does not put it to use. Unless peer_host is NULL, also
 * checks that peers with the same authorities would accept it for this host. Raises CONFIG_ERROR. */
bool tls_check(const struct tls_files *files, const char *peer_host, struct mailraft_error *err);

/* Returns when the first certificate of our chain expires, in seconds since 1970. The chain includes the authority that
 * it ends in. tls_load() changes the value. */
const _Atomic int64_t *tls_expiry_s(const struct tls *tls);

const _Atomic int64_t *tls_lifetime_s(const struct tls *tls); /* of that certificate, from its beginning */

/* Returns the subject of that certificate. Only for the thread that calls tls_load(). */
const char *tls_expiring(const struct tls *tls);

/* Returns whether the authorities lack a root. For peers, it must be that of our own chain. Otherwise any will do. */
bool tls_lacks_root(struct tls *tls, bool is_for_peers);
#define TLS_NO_ROOT "lacks the root certificate, or one that leads to it"

uint32_t tls_loads(const struct tls *tls); /* how often tls_load() has succeeded; 0 for NULL */

/* Appends the certificates that we show to others, in DER. */
void tls_put_chain(struct tls *tls, struct mailraft_buffer *out);

/* Returns whether our authorities accept such a chain of a peer. Dates are ignored, so the result lasts. */
bool tls_trusts_chain(struct tls *tls, const uint8_t *bytes, size_t size);

/* ---- Connections ---- */

enum tls_role { TLS_CALLS_PEER, TLS_ACCEPTS_PEER, TLS_ACCEPTS_CLIENT };

/* Begins TLS on a socket, which stays the caller's. Returns NULL if OpenSSL has no memory. */
struct tls_socket *tls_socket_new(const struct tls_port *port, enum tls_role role, int fd, struct mailraft_error *err);
void tls_socket_free(struct tls_socket *socket); /* NULL is fine */

uint64_t tls_bytes_read(const struct tls_socket *socket); /* from the descriptor; any thread may ask */

/* Frees the connection's buffers whenever they are empty. This saves 33 KiB, and costs some 2 % of the throughput. */
void tls_save_memory(struct tls_socket *socket);

enum tls_result {
    TLS_DONE,
    TLS_WAITS, /* call again when the socket is readable */
    TLS_ENDED, /* the other end sends nothing more. This raises an error, too */
    TLS_FAILED
};

enum tls_result tls_shake_hands(struct tls_socket *socket, struct mailraft_error *err);
bool tls_is_established(const struct tls_socket *socket);

/* Returns whether a client is in the middle of its hello or its certificate. OpenSSL reserves memory for the size that
 * the client announces, so a few bytes can take 150 KiB. */
bool tls_is_midway(const struct tls_socket *socket);

/* Reads at least one byte, and at most `size`. Goes on with the handshake first.
 * flags: for recv(2). Without MSG_DONTWAIT the call may wait, unlike all others here. */
enum tls_result tls_read(struct tls_socket *socket, void *bytes, size_t size, int flags, size_t *got,
                         struct mailraft_error *err);

/* Returns whether tls_read() may have more to give, although poll(2) would not report the socket. */
bool tls_has_pending(const struct tls_socket *socket);

/* Writes what the socket takes without waiting, but stops after some 256 KiB. The next call must begin with the bytes
 * that were not written, because they may be encrypted already. */
bool tls_write(struct tls_socket *socket, const struct iovec *parts, size_t count, size_t *written,
               struct mailraft_error *err);

void tls_say_goodbye(struct tls_socket *socket); /* sends close_notify, if the socket has room */

/* Returns whether a subjectAltName of the other end's certificate is this host name or IP address. A name may have a
 * final dot. */
bool tls_names(const struct tls_socket *socket, const char *host);

/* Writes bytes that only the two ends of this connection know (RFC 9266). */
void tls_binding(const struct tls_socket *socket, uint8_t binding[TLS_BINDING_BYTES]);

#endif
