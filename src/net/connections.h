/* connections.h - the clients' connections, and the limits that they share. clients.h describes these limits. clients.c
 * accepts clients and waits for events. connection_state.h says how the work is divided.
 *
 * Life:      a connection is open until its session closes it. It is then `closing` until everything has been sent, and
 *            the session has ended. After that it is `leaving`: shut for writing, it waits until the client closes its
 *            end. Meanwhile, what the client still sends is thrown away. Without this, a reset could overtake the last
 *            reply, and a client that reads only when it has sent everything would never get it. A client that does not
 *            stop sending is cut off after ten seconds or a GiB. A connection that fails or breaks a limit is `broken`
 *            at once, and freed at the end of the round.
 * Reading:   once a round, into a buffer that all connections share. A connection keeps only the rest that its session
 *            could not use, in a buffer of its own.
 * epoll:     level-triggered. If a connection has more bytes than one read takes, epoll reports it again in the next
 *            round. A connection that may not be read from stays in epoll until it is reported: this saves two system
 *            calls for every client that just waits for its reply.
 * Threads:   the clients' thread. */
#ifndef NET_CONNECTIONS_H
#define NET_CONNECTIONS_H

#include <sys/queue.h>

#include "net/complaints.h"
#include "net/stream.h"
#include "net/clients.h"

/* A step of a TLS handshake takes as long as hundreds of requests, so a round takes only this many steps. */
#define CONNECTIONS_HANDSHAKES_MAX 16

#define CONNECTIONS_MIDWAY_MAX 256 /* beyond this, the oldest connection of the midway list is closed */

TAILQ_HEAD(connection_list, connection);
STAILQ_HEAD(connection_queue, connection);

struct connections {
    struct clients_settings settings;
    struct clients_calls calls;
    struct log *log;
    int epoll; /* reports events with the connection's address */
    struct complaints complaints;
    uint8_t *scratch; /* the buffer that all connections are read into */

    int64_t now_us;        /* when the round began */
    bool reading_ended;    /* by connections_stop_reading() */
    int handshakes;        /* how many TLS handshakes were ready for a step in this round */
    size_t count;          /* connections with a session: all but those that are leaving */
    size_t reserved_count; /* how many of those have a reserved place */
    size_t midway_count, leaving_count;
    struct connection_totals totals;
    size_t input_bytes;          /* size of all connections' own input buffers */
    size_t upload_bytes;         /* size of the buffers of all uploaders */
    size_t output_bytes;         /* that wait to be sent, on all connections */
    size_t message_bytes;        /* the part of them that counts as messages */
    int64_t idle_checked_us;     /* when the output of clients that do not read was last added up */
    int64_t retried_us;          /* when all answers that were put off last got another chance */
    struct letter_list withheld; /* hold the credit of answers (connections_withhold_credit) ... */
    int64_t withheld_us;         /* ... since this time */

    struct connection_list all;
    struct connection_list strangers; /* the oldest first */
    struct connection_list hellos;    /* have sent a hello of TLS, which is not read yet; the oldest first */
    struct connection_list midway;    /* see tls_is_midway(); the oldest first */
    struct connection_list partial;   /* hold a part of a request; longest wait first */
    struct connection_list blocked;   /* their sockets take no more output; longest without progress first */
    struct connection_list leaving;   /* longest wait first */
    struct connection_list put_off;   /* connection_admit() has refused them; smallest answer first */
    struct connection_list uploaders; /* have got larger buffers in the kernel; the oldest upload first */
    struct connection_queue changed;  /* connections_flush() looks at them before the round ends */
    struct connection_queue resumed; /* connections_resume() hands out their input, or reports that they have drained */
};

/* settings, calls: copied. epoll, log: borrowed until fini. */
void connections_init(struct connections *connections, const struct clients_settings *settings,
                      const struct clients_calls *calls, int epoll, struct log *log);
void connections_fini(struct connections *connections); /* after connections_close() */

/* Takes the socket of a client that has connected, and opens a session. Returns that, or NULL if the client is refused,
 * because there are too many. */
void *connections_add(struct connections *connections, int socket, const struct endpoint *peer, bool is_operator);

/* Closes the connections that are leaving, because the process needs their descriptors. */
void connections_end_leaving(struct connections *connections);

/* The parts of a round, in their order. */
void connections_begin(struct connections *connections, int64_t now_us);
void connections_handle(struct connection *connection, uint32_t events); /* for each event that epoll has reported */
void connections_resume(struct connections *connections);
void connections_shake_hands(struct connections *connections); /* see Storms in clients.h */
void connections_check(struct connections *connections); /* closes connections that have been too slow for too long */
void connections_flush(struct connections *connections); /* sends output, and frees what is broken */

/* Takes the credit out of a letter with the answer to a write, if memory is short. See Memory in clients.h. */
void connections_withhold_credit(struct connections *connections, struct letter *letter);

/* Returns whether the next round has work without any event. */
bool connections_busy(const struct connections *connections);
int64_t connections_deadline_us(const struct connections *connections); /* when connections_check() has work */

/* Returns how many bytes have not reached their clients yet, including those in the sockets. */
size_t connections_count_unsent(const struct connections *connections);

/* Returns whether a reply to a write may be unread (connection_note_write()). Renews the time of those that wait. */
bool connections_await_writers(struct connections *connections);

void connections_stop_reading(struct connections *connections); /* for good */
void connections_close(struct connections *connections);        /* closes all, even if replies still wait */

#endif
