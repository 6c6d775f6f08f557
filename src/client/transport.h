/* transport.h - carries bytes to a server and back, with TLS if needed. remote.h speaks RESP over it, and logs in.
 *
 * Errors:    CONFIG_ERROR for the files of TLS. NETWORK_ERROR, or a class below it, for all else. os_errno is EAGAIN
 *            if the server has stayed silent.
 * Threads:   one for each transport. It waits for the server, and the process must ignore SIGPIPE. */
#ifndef CLIENT_TRANSPORT_H
#define CLIENT_TRANSPORT_H

#include "base/cargo/member.h"
#include "base/error.h"
#include "base/secret.h"

#define CLIENT_SYSTEM_AUTHORITIES "" /* in place of a file */

#define TRANSPORT_NEEDS_TLS "ERR this port needs TLS" /* a node's reply to a client without TLS */

struct client_settings {    /* the texts are borrowed */
    struct address address; /* with port 0, the host is the path of a Unix socket, which has no TLS */
    uint16_t second_port;   /* of the same host, which is tried if `address` is not reached; 0: none */
    const char *user;       /* NULL: the default one */
    const char *passwords[SECRET_VALUES_MAX + 1]; /* are tried in turn; NULL ends them */
    const char *authorities;                      /* a file in PEM; NULL: no TLS */
    const char *certificate, *key;                /* likewise; NULL: none is shown */
    int32_t timeout_s;                            /* how long the node may stay silent */
    int32_t connect_s;                            /* the limit until the login is done; 0: ten seconds */
    bool greets;                                  /* without a password, ECHO takes the place of the login */
    bool may_idle;                                /* remote_connect() calls remote_allow_idling() */
};

/* Writes the address of the settings for messages, and returns the text. */
const char *transport_name(const struct client_settings *settings, char text[ADDRESS_TEXT_MAX]);

struct transport;

/* Makes a transport that is not open yet. Returns NULL after an error. */
struct transport *transport_new(const struct client_settings *settings, struct mailraft_error *err);
void transport_free(struct transport *transport); /* NULL is fine */

/* Opens a transport that is new or closed. The server may stay silent only for some seconds, until the caller has
 * logged in and calls transport_be_patient(). From then on, the limit is timeout_s.
 * skips_first: only second_port is tried. If that is not reached, *err stays as it is. */
bool transport_open(struct transport *transport, bool skips_first, struct mailraft_error *err);
void transport_be_patient(struct transport *transport);
void transport_close(struct transport *transport); /* harmless if it is closed */

bool transport_write(struct transport *transport, const void *bytes, size_t size, struct mailraft_error *err);

/* Waits for up to `size` bytes. *got may be 0. */
bool transport_read(struct transport *transport, void *bytes, size_t size, size_t *got, struct mailraft_error *err);
bool transport_has_input(struct transport *transport, int wait_ms);
bool transport_is_at_second_port(const struct transport *transport); /* of an open one */
int transport_fd(const struct transport *transport);                 /* of an open one, for poll(2) */

#endif
