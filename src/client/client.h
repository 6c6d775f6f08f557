/* client.h - calls the port for clients of a node, with TLS and a password if needed. One command runs at a time.
 *
 * Errors:    CONFIG_ERROR for the files of TLS. NETWORK_ERROR, or a class below it, for all else. An error that the
 *            node answers with is a result, and not an error of the call.
 * Threads:   one. It waits for the node, and the process must ignore SIGPIPE. */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include "base/buffer.h"
#include "client/transport.h"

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

#endif
