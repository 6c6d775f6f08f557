/* writer.h - a client that writes one value after another and never gives up. If it gets an error or no answer, or the
 * connection breaks, it writes again to the next server that it knows. */
#ifndef BENCH_WRITER_H
#define BENCH_WRITER_H

#include <stdint.h>

#include "client_tls.h"

#define WRITER_SERVERS_MAX 3

/* The text of a write, and the beginning of the answer that acknowledges it. Both are borrowed. */
struct dialect {
    const char *request, *good;
    bool once;       /* the connection is closed after one request */
    int patience_ms; /* how long it waits for an answer */
};
extern const struct dialect RESP_DIALECT, ETCD_DIALECT;

struct write_client {
    const struct dialect *dialect;
    int ports[WRITER_SERVERS_MAX]; /* of all servers that it knows */
    int port_count;
    int at;        /* index of the present server */
    int fd;        /* -1: not connected */
    bool uses_tls; /* the caller may set it after writer_init() */
    SSL *ssl;
};

/* Begins with the first port. */
void writer_init(struct write_client *writer, const struct dialect *dialect, const int *ports, int port_count);
void writer_fini(struct write_client *writer);

/* Sends one write. writer_end() waits for the answer and returns whether it was acknowledged. */
bool writer_begin(struct write_client *writer);
bool writer_end(struct write_client *writer);

/* Writes until a write of this call is acknowledged, and returns the time of the answer (clock_now_us). Ends the
 * benchmark if that takes too long. */
int64_t writer_persist(struct write_client *writer);

#endif
