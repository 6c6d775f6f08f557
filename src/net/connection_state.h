/* connection_state.h - one client's connection, for the four files that work on it. connections.c leads it through its
 * life and through each round, reading.c fills its input, and sending.c empties its output. socket_buffers.c bounds its
 * socket.
 *
 * Threads:   the clients' thread. */
#ifndef NET_CONNECTION_STATE_H
#define NET_CONNECTION_STATE_H

#include "net/connections.h"
#include "net/output.h"

#define SCRATCH_BYTES (64 * 1024) /* of connections->scratch */

struct connection {
    struct connections *set;
    int socket;             /* -1: closed */
    struct tls_socket *tls; /* NULL: the connection is plain ... */
    bool undecided;         /* ... or its first byte has not come */
    bool is_plain;          /* it has come through the Unix socket or the plain port, which need no TLS */
    bool is_stranger, is_midway;
    struct endpoint peer;
    void *session;    /* NULL: ended */
    uint32_t watched; /* the events that epoll reports */

    bool closing, leaving, broken; /* see Life in connections.h */
    bool paused;                   /* by the session */
    bool ended;                    /* the client sends nothing more */
    bool full;                     /* too much output waits, so the connection is not read from */
    bool drained;                  /* no longer full, but the session has not been told */
    bool blocked;                  /* the socket takes no more output until epoll reports it */
    bool in_hellos_list, in_partial_list, in_changed_queue, in_resumed_queue;

    uint8_t *input; /* what the session has not used yet; NULL: nothing */
    size_t input_size, input_room;
    size_t wanted;    /* how many bytes the session needs before it can use any; 0: unknown */
    int64_t heard_us; /* when its last bytes came, or it became the first of the partial list */

    struct output output;
    uint64_t received_bytes; /* all input so far */
    bool is_reserved;        /* it has one of the CLIENTS_RESERVED places */
    uint64_t given_bytes;    /* all that the session has given ... */
    uint64_t written_bytes;  /* ... and how many of them the socket has taken */
    uint64_t write_end;      /* given_bytes at the last connection_note_write(); 0: there was none ... */
    int64_t write_us;        /* ... and when that reply has left; renewed while it waits */
    size_t message_bytes; /* how far the client is behind its messages: what was pushed, less all that was sent since */
    size_t put_off_bytes; /* size of the answer that connection_admit() has refused; 0: not in the put_off list */
    size_t sent_bytes;    /* since the output was last empty */
    bool gets_messages;   /* connection_push() was called */
    bool has_reads;       /* the output holds an answer that connection_admit() has allowed */
    bool was_aborted;     /* the client has reset the connection without closing it first */
    int64_t waiting_us;   /* when it came to the blocked or leaving list, or to its end again */
    int64_t read_us;      /* when it came to such a list, or was found to have read there */
    int unread_bytes;     /* what the other machine had not acknowledged then */

    size_t socket_share;  /* the usual size of its buffer for input; 0: the kernel decides */
    size_t counted_bytes; /* its input ... */
    int64_t counted_us;   /* ... since this time */
    size_t upload_bytes;  /* the size of its enlarged buffer; 0: it is not in the uploaders list */
    int64_t uploaded_us;  /* when it has last counted as uploading */

    int64_t left_us;          /* when it became `leaving` */
    uint64_t discarded_bytes; /* of its input */

    TAILQ_ENTRY(connection) in_all, in_strangers, in_hellos, in_midway, in_partial, in_put_off, in_uploaders;
    TAILQ_ENTRY(connection) in_waiting; /* the blocked or the leaving list */
    STAILQ_ENTRY(connection) in_changed, in_resumed;
};

/* ---- connections.c ---- */

/* Makes connections_flush() look at the connection before the round ends. */
void connection_mark_changed(struct connection *connection);

/* Makes connections_resume() look at the connection, in this round or, without waiting for events, in the next. */
void connection_mark_resumed(struct connection *connection);

/* Notes the size of a buffer in totals.inputs or totals.outputs. */
void connection_note_peak(const struct connection *connection, struct buffer_peak peaks[PEAK_SECONDS], size_t bytes);

void connection_set_midway(struct connection *connection, bool is_midway);

/* Gives up a connection that has failed. */
void connection_lose(struct connection *connection, const char *reason);

/* Closes a connection because of its client's behaviour. */
void connection_throw_out(struct connection *connection, const struct mailraft_error *err);

void connection_throw_out_stranger(struct connection *connection);

/* Returns whether a client still lacks a handshake or a login that is required. */
bool connection_has_to_prove(const struct connection *connection);

/* Throws away what the client has sent. Unread bytes would make the kernel reset the connection when it is closed.
 * Returns false if nothing more can come. */
bool connection_discard_input(struct connection *connection);

/* Puts the connection on the blocked or the leaving list. */
void connection_begin_waiting(struct connection *connection, struct connection_list *list);

/* Moves the connection to the end of its list. */
void connection_wait_anew(struct connection *connection, struct connection_list *list);

/* Returns whether the client has read anything after a given time. epoll does not report that the client reads until
 * much of the socket's buffer is free again. */
bool connection_has_read_after(struct connection *connection, int64_t since_us);

/* ---- reading.c ---- */

/* Puts the connection into the partial list, or takes it out. */
void reading_update(struct connection *connection);

bool reading_is_allowed(const struct connection *connection);

/* Returns whether TLS holds input, which epoll does not report. */
bool reading_is_pending(const struct connection *connection);

void reading_read(struct connection *connection);
void reading_resume(struct connection *connection); /* hands out the input that a pause has held back */
void reading_drop(struct connection *connection);   /* throws its input away */

void reading_check(struct connections *set);                /* closes clients that hold up the input of others */
int64_t reading_deadline_us(const struct connections *set); /* when reading_check() has work */

/* ---- socket_buffers.c ---- */

void socket_buffers_limit(struct connection *connection); /* for a new connection */
void socket_buffers_note_input(struct connection *connection, size_t bytes);
void socket_buffers_check(struct connections *set);        /* shrinks buffers if memory has become scarce */
void socket_buffers_forget(struct connection *connection); /* takes it off the uploaders list */

/* ---- sending.c ---- */

/* Sends as much as the socket takes now. */
void sending_send(struct connection *connection);

void sending_drop(struct connection *connection); /* throws its output away */

void sending_check(struct connections *set); /* closes clients that do not read, and resumes reads that were put off */
int64_t sending_deadline_us(const struct connections *set); /* when sending_check() has work */

#endif
