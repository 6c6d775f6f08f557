/* clients.h - accepts clients, and carries bytes between their sockets and their sessions.
 *
 * One thread serves all sockets, and waits for them with epoll(7). It knows no commands: a session decides what bytes
 * mean. The simulator replaces this header's functions.
 *
 * Threads:   the owner opens, starts, stops and frees. The clients' thread makes all calls of struct clients_calls.
 *            Only from within these may the functions marked (thread) be called.
 * Order:     the thread works in rounds. First it hands out the letters that have come, then the bytes that sockets
 *            have brought. Then it calls `gathered`, and sends to each client what its session has put.
 * Input:     only incomplete requests are kept, and only as much as has come. If they take more than input_bytes_max in
 *            all, only the connection that has waited longest may complete its request. If nothing more of it comes for
 *            client_stall_us, it is closed. Connections that hold nothing are still read from.
 * Output:    what a client does not read is kept, because many clients write all their requests before they read. When
 *            half of output_bytes_max wait, the connection is full, and no more requests are read from it. It is full
 *            earlier if less than that is left of output_total_max, or if answers of others are put off.
 *            These limits only make clients wait: a client that reads gets all its answers, however large they are.
 * Reads:     a large answer that the session can ask for again is *put off* while the output of all clients exceeds
 *            output_total_max by half of output_excess_max. The smallest answers get room first.
 * Stalls:    a connection is closed if the client neither reads nor sends for client_stall_us. Clients that have read
 *            nothing for a moment are closed earlier, the fullest first, if their output together exceeds
 *            output_total_max by more than output_excess_max. While answers are put off, output_total_max itself is
 *            the limit for those of them that have got such answers.
 * Messages:  cannot be put off. A client gets no more if it is more than output_bytes_max behind them. If all clients
 *            are more than output_total_max behind, the slowest is closed. Until memory is tight, that limit is higher
 *            by message_excess_max. This excess makes no other connection full. With spares_subscribers, unread
 *            messages count as a stall only while memory is tight, or half of output_total_max is used.
 * Memory:    as the headroom runs out (base/headroom.h), these limits on all output fall, down to a quarter of the
 *            margin. Answers that are put off then get another chance each second, so that their sessions can give up.
 *            Any client that does not read may be closed for their sake. The answer to a write cannot be put off.
 *            Instead, its credit (base/credit.h) is withheld for a moment, which slows down the thread that sent it.
 *            Only below WATERMARK_LAST is a client closed although it reads.
 * Kernel:    a container also pays for the buffers of its sockets, which grow to megabytes each. So the n-th client
 *            gets an n-th of socket_bytes for each direction. That slows down a distant client's upload. So a client
 *            that sends much gets a larger buffer, if all such buffers could fill up without making memory tight.
 * TLS:       a client's first byte shows whether it uses TLS. Sessions see no difference. The Unix socket has no TLS.
 * Storms:    answering a hello of TLS is costly. Hellos get half of a round's time, but at least one is answered.
 *            Clients that leave meanwhile get no answer. If hellos have waited long, the newest come first, because
 *            the oldest clients would time out before their handshakes end.
 * Strangers: a new client is a stranger until it has made the TLS handshake and logged in, if these are required.
 *            Strangers must not take room from others. So they are closed if connections or memory for input run out,
 *            or if they do not read.
 * Denial:    if the settings have one, a client that does not come from a loopback address or the Unix socket gets it,
 *            and is closed. Nothing of that client is read, and it takes no room.
 * Sockets:   at most connections_max stay open, because the node needs the other descriptors for its files.
 *            Clients of listen_operator have CLIENTS_RESERVED more places, from which no other client displaces them.
 * Refusing:  after each round, the thread asks `refuses`. While that holds, the kernel refuses new connections. This
 *            begins before the round's connections are closed, so their clients cannot come straight back.
 * Trouble:   every client that is closed for its behaviour is logged. If descriptors run out, new clients wait until
 *            one is free. */
#ifndef NET_CLIENTS_H
#define NET_CLIENTS_H

#include "base/headroom.h"
#include "base/log.h"
#include "base/cargo/member.h"
#include "base/pile.h"
#include "net/door.h"

#define CLIENTS_BOUND_MAX (DOOR_TEXT_MAX + UNIX_PATH_BYTES)
#define CLIENTS_RESERVED  8

struct clients;
struct connection;

/* The calls that the thread makes. context is the first argument of those that have no session. */
struct clients_calls {
    void *context;
    /* A client has connected, from `peer` to `local` (such as "127.0.0.1:50322"). Returns its session, which lasts
     * until `closed`. */
    void *(*opened)(void *context, struct connection *connection, const char *peer, const char *local);
    /* Bytes have come, behind those that the session has not used yet. Returns how many it uses. The rest is handed out
     * again with more bytes behind it, or when the session ends a pause. Not called while the connection is paused or
     * closing.
     * *wanted: the session may set it to how many bytes it needs before it can use any. */
    size_t (*bytes)(void *session, const uint8_t *bytes, size_t size, size_t *wanted);
    /* The client will send nothing more, but may still read. The session must close the connection after its last
     * reply. */
    void (*ended)(void *session);
    void (*drained)(void *session); /* there is room again, after connection_send() or connection_admit() has failed */
    void (*closed)(void *session);  /* the connection is gone; the last call with this session */
    void (*letter)(void *context, struct letter *letter); /* from the thread's pile; the receiver frees it */
    void (*gathered)(void *context);       /* the end of the round: what was gathered leaves, or gets a deadline */
    int64_t (*deadline_us)(void *context); /* returns when to call `due`; CLOCK_NEVER: not at all */
    void (*due)(void *context, int64_t now_us);
    void (*stopping)(void *context);    /* clients_stop() was called: the last chance to send something */
    bool (*must_log_in)(void *session); /* NULL: no session must */
    /* Reports that the client has closed its end while reading is paused. `ended` may follow. May be NULL. */
    void (*hung_up)(void *session);
    bool (*refuses)(void *context);             /* returns whether `listen` must refuse connections now; NULL: never */
    void (*mark_operator)(void *session);       /* follows `opened` for a client of listen_operator or listen_unix */
    void (*mark_sentinel)(void *session);       /* likewise for listen_sentinel */
    int64_t (*stop_deadline_us)(void *context); /* see clients_stop(); NULL: there is none */
    /* Returns a count. When it changes, `mark_delayed` follows `opened` for the clients that wait to be accepted at
     * that moment. May be NULL. */
    uint64_t (*interruptions)(void *context);
    void (*mark_delayed)(void *session);
};

struct clients_settings {
    struct address listen;             /* port 0: none. With no address, the thread only has letters and timers */
    struct addresses listen_also;      /* further addresses like `listen` */
    bool is_ipv6_only;                 /* for all addresses; see stream_listen() */
    struct address listen_operator;    /* a second address, which never refuses; port 0: none */
    struct address listen_sentinel;    /* a third one, likewise */
    char listen_unix[UNIX_PATH_BYTES]; /* a Unix socket, which never refuses either; empty: none */
    unsigned unix_mode;                /* its permissions; 0: the umask decides */
    struct tls_port port;
    int32_t plain_port;      /* clients that connect to this port use no TLS, but may at the Sentinel's; 0: none */
    size_t connections_max;  /* any further client gets too_many, and is closed */
    size_t output_bytes_max; /* this and the rest: see Input, Output, Stalls and Messages above */
    size_t output_total_max;
    size_t output_excess_max;
    size_t message_excess_max;
    size_t input_bytes_max;
    int64_t client_stall_us;
    bool spares_subscribers;
    size_t socket_bytes;                /* see Kernel above; 0: the kernel decides */
    const struct headroom *headroom;    /* borrowed; NULL: none */
    _Atomic uint64_t *refused;          /* borrowed; gets connection_totals.refused, for other threads. May be NULL */
    const char *too_many;               /* this and the next two are constants; NULL: the client gets nothing */
    const char *needs_tls;              /* the reply to a client without TLS, if the port requires it */
    const char *denial;                 /* see above; NULL: clients may come from anywhere */
    bool (*interrupted)(void *nothing); /* ends the waits for the address and in a stop (struct patience); or NULL */
    char *bound; /* CLIENTS_BOUND_MAX bytes, which get the addresses that clients_open() has bound; NULL: not wanted */
};

static inline bool clients_can_connect(const struct clients_settings *settings)
{
    return settings->listen.port != 0 || settings->listen_unix[0] != '\0';
}

/* Binds and listens. If that fails, returns NULL and BIND_ERROR, CONNECT_ERROR (the host is unknown) or SERVER_ERROR.
 * settings, calls: copied. pile: the thread's own; borrowed, like the log, until clients_free(). */
struct clients *clients_open(const struct clients_settings *settings, const struct clients_calls *calls,
                             struct pile *pile, struct log *log, struct mailraft_error *err);

bool clients_start(struct clients *clients, struct mailraft_error *err); /* raises SERVER_ERROR */

/* Stops the thread, if it was started. The thread first gives up its addresses, so that a client that sees its
 * connection end can start the next process. It reads nothing more, hands out the letters that are on the pile, and
 * calls `stopping`. Then it waits for at most wait_us, until all clients have read their replies and closed their ends.
 * If replies are left, it waits on while any client reads: until 5 times wait_us after the last progress, but at most
 * 50 times wait_us in all, and not if it is `interrupted`. With a `stop_deadline_us`, it also waits while replies to
 * writes are unsent or may be unread. No wait outlasts that deadline. At last it closes the remaining connections. */
void clients_stop(struct clients *clients, int64_t wait_us);

void clients_free(struct clients *clients); /* NULL is fine */

/* (thread) Sends bytes to the client. Copies them if they are few. Otherwise moves them out of the buffer. Returns
 * false if the connection is full: then the session should send more only after `drained`. Ignored if the connection is
 * closing. */
bool connection_send(struct connection *connection, struct mailraft_buffer *bytes);

/* (thread) Notes that the last output is the reply to a write. A closing connection stays open for three seconds
 * after such a reply has left, unless the client closes it. Otherwise a client that is busy, and sends more before it
 * reads, would get a reset. It would then repeat the write. TCP does not show whether a client has read. */
void connection_note_write(struct connection *connection);

/* (thread) Returns whether there is room for a large answer that the session can ask for again. If not, the session
 * should throw the answer away, and send more only after `drained`. */
bool connection_admit(struct connection *connection, size_t size);
#define CONNECTION_NEVER_ADMITTED (SIZE_MAX / 2) /* the size of an answer that was too large to be built */

/* (thread) Sends a message that the client has not asked for, like connection_send(). If the client is too slow for its
 * messages, it is closed at once. But if answers wait for it, too, this returns false and sends nothing. Then the
 * session has to close the connection. */
bool connection_push(struct connection *connection, struct mailraft_buffer *message);

#define PEAK_SECONDS 8

/* The largest buffer that any client had in a second. */
struct buffer_peak {
    int64_t second; /* of the clock */
    size_t bytes;
};

struct connection_totals {                    /* since the start */
    uint64_t refused;                         /* clients, because of connections_max */
    uint64_t reads, writes;                   /* how often the thread has turned to a socket for that */
    uint64_t input_excesses, output_excesses; /* clients that were closed because their buffers took too much room */

    /* A buffer is noted when it ends or changes its size, at the place that the second chooses. Requests that are used
     * at once, and answers that the socket takes at once, are not noted. */
    struct buffer_peak inputs[PEAK_SECONDS], outputs[PEAK_SECONDS];
};

struct connection_load {
    size_t room;                            /* how much more output would make the connection full */
    size_t input_bytes;                     /* of the buffer for this client's unused requests */
    size_t output_bytes;                    /* that wait for this client */
    uint64_t received_bytes;                /* all input so far */
    uint64_t given_bytes;                   /* all output that the session has given, even if it was thrown away */
    size_t total_bytes;                     /* of the input and output of all clients */
    bool lacks_memory;                      /* connection_admit() would refuse now, because memory is short */
    const struct connection_totals *totals; /* NULL: not counted */
};

struct connection_load connection_load(const struct connection *connection); /* (thread) */

/* (thread) Returns how many of the given_bytes the client's machine has certainly acknowledged. At the Unix socket, all
 * that were written count. Also works during `closed`. Costs a system call. */
uint64_t connection_acknowledged(const struct connection *connection);

/* (thread) Returns whether the client has closed its end, even behind requests that have not been read. Must not be
 * called from within `bytes`. Costs system calls. */
bool connection_has_hung_up(struct connection *connection);

void connection_pause(struct connection *connection, bool paused); /* (thread) stops reading, or goes on */

/* (thread) Reads nothing more, and closes the connection when everything has been sent. */
void connection_close(struct connection *connection);

/* (thread) Ends the connection in this round, and logs why. Unsent output is thrown away, also that in the kernel. */
void connection_reset(struct connection *connection, const char *reason);

#endif
