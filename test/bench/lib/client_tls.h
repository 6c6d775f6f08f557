/* client_tls.h - TLS for the benchmark's clients, on sockets that block. They check no certificate. */
#ifndef BENCH_CLIENT_TLS_H
#define BENCH_CLIENT_TLS_H

#include <openssl/ssl.h>

/* Makes the handshake, and returns NULL if it fails. The caller frees the result with SSL_free(). */
SSL *client_tls_begin(int fd);

/* These work like send(2) and recv(2). ssl: NULL for a plain connection. With TLS, poll(2) does not report bytes that
 * were read ahead, so a client may have only one short answer on its way. */
ssize_t client_send(int fd, SSL *ssl, const void *bytes, size_t size);
ssize_t client_receive(int fd, SSL *ssl, void *bytes, size_t size);

#endif
