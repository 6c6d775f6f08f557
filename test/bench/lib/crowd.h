/* crowd.h - clients that set random keys, and note how long each command takes. Each has one command on its way.
 *
 * Threads:   the clients run in the caller's thread, so they write only during a call.
 * Errors:    error replies are counted. The benchmark ends if a connection breaks. */
#ifndef BENCH_CROWD_H
#define BENCH_CROWD_H

#include <poll.h>
#include <stddef.h>
#include <stdint.h>

#include "client_tls.h"
#include "figures.h"

#define CROWD_MAX         50
#define CROWD_REQUEST_MAX 400

struct crowd {
    int count;
    struct pollfd polled[CROWD_MAX];
    SSL *ssl[CROWD_MAX]; /* NULL: plain */
    int64_t sent_us[CROWD_MAX];
    size_t got[CROWD_MAX]; /* bytes of the answer */
    long keys;
    uint64_t state; /* of the generator that draws the keys */
    int errors;
};

/* Connects the clients to the ports by turns. They will set the keys of load_fill(). */
void crowd_open(struct crowd *crowd, int count, long keys, const int *ports, int port_count);
void crowd_begin_tls(struct crowd *crowd); /* before the first write */
void crowd_close(struct crowd *crowd);

/* Lets all clients write, until ends(context) returns true. Adds the time of each command to *ms, which must be empty.
 * Returns how many commands they completed in a second. */
double crowd_write_until(struct crowd *crowd, struct figures *ms, bool (*ends)(void *context), void *context);
double crowd_write_for(struct crowd *crowd, struct figures *ms, int64_t duration_us);

#endif
