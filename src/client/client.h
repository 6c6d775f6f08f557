/* client.h - calls the port for clients of a node, with TLS and a password if needed. One command runs at a time.
 *
 * Errors:    CONFIG_ERROR for the files of TLS. NETWORK_ERROR, or a class below it, for all else. An error that the
 *            node answers with is a result, and not an error of the call.
 * Threads:   one. It waits for the node, and the process must ignore SIGPIPE. */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include "base/buffer.h"
#include "base/error.h"
#include "base/cargo/member.h"
#include "base/secret.h"

#define CLIENT_SYSTEM_AUTHORITIES "" /* in place of a file */

struct client_settings { /* the texts are borrowed */
    struct address address;
    uint16_t second_port; /* of the same host, which is tried if `address` is not reached; 0: none */
    const char *user;     /* NULL: the default one */
    const char *passwords[SECRET_VALUES_MAX + 1]; /* are tried in turn; NULL ends them */
    const char *authorities;                      /* a file in PEM; NULL: no TLS */
    const char *certificate, *key;                /* likewise; NULL: none is shown */
    int32_t timeout_s;                            /* how long the node may stay silent */
};

struct client_reply {
    char type;                    /* '+', '-', ':' or '$', as in RESP */
    struct mailraft_buffer bytes; /* a zero follows them, which does not count */
};

struct node_client;

/* Makes a client that has not connected yet. Returns NULL after an error. */
struct node_client *client_new(const struct client_settings *settings, struct mailraft_error *err);
void client_free(struct node_client *client); /* NULL is fine */

/* Sends a command, whose words end with NULL, and reads the reply. The caller frees its bytes. A node without a leader
 * closes connections after a while. So if one that has worked before ends, the command is sent again over a new one. */
bool client_ask(struct node_client *client, const char *const *words, struct client_reply *reply,
                struct mailraft_error *err);

/* ---- Plain bytes, for a caller that speaks the protocol itself ---- */

bool client_connect(struct node_client *client, struct mailraft_error *err); /* and logs in */
bool client_write(struct node_client *client, const void *bytes, size_t size, struct mailraft_error *err);

/* Waits for up to `size` bytes. *got may be 0. */
bool client_read(struct node_client *client, void *bytes, size_t size, size_t *got, struct mailraft_error *err);
bool client_has_input(struct node_client *client, int wait_ms);

#endif
