/* output.h - holds the bytes for a client until its socket takes them.
 *
 * The bytes are in a list of chunks. So nothing has to be moved when the first bytes have been sent, however slowly the
 * client reads.
 * Threads:   one at a time.
 * Ownership: output_put() copies the bytes. output_move() moves them out of the buffer if they are many. */
#ifndef NET_OUTPUT_H
#define NET_OUTPUT_H

#include <stddef.h>

#include "base/error.h"
#include "mailraft/buffer.h"
#include "net/tls.h"

#define OUTPUT_TURN_BYTES (1024 * 1024)

struct chunk;

struct output { /* all zeros: empty */
    struct chunk *first, *last;
    size_t bytes; /* that wait, in all chunks */
};

void output_put(struct output *output, const void *bytes, size_t size);
void output_move(struct output *output, struct mailraft_buffer *bytes);

/* Sends what the socket takes without waiting, but stops when OUTPUT_TURN_BYTES have left. Otherwise a client that
 * reads as fast as we send would keep the others waiting. Raises NETWORK_ERROR if the connection is broken.
 * tls: NULL if the connection is plain. */
bool output_send(struct output *output, int socket, struct tls_socket *tls, struct mailraft_error *err);

void output_clear(struct output *output); /* throws away what waits */

#endif
