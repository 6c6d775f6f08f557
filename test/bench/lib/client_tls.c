#include "client_tls.h"

#include <signal.h>
#include <sys/socket.h>

SSL *client_tls_begin(int fd)
{
    static SSL_CTX *context;
    if (context == NULL)
        context = SSL_CTX_new(TLS_client_method());
    signal(SIGPIPE, SIG_IGN); /* OpenSSL uses write(2) */
    SSL *ssl = SSL_new(context);
    if (ssl == NULL || !SSL_set_fd(ssl, fd) || SSL_connect(ssl) != 1) {
        SSL_free(ssl);
        return NULL;
    }
    SSL_set_read_ahead(ssl, 1); /* otherwise each answer takes two system calls */
    return ssl;
}

ssize_t client_send(int fd, SSL *ssl, const void *bytes, size_t size)
{
    return ssl != NULL ? SSL_write(ssl, bytes, (int)size) : send(fd, bytes, size, MSG_NOSIGNAL);
}

ssize_t client_receive(int fd, SSL *ssl, void *bytes, size_t size)
{
    return ssl != NULL ? SSL_read(ssl, bytes, (int)size) : recv(fd, bytes, size, 0);
}
