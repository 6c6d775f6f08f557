#include "mail/writer.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "mail/handshake.h"
#include "mail/namesake.h"
#include "net/resolve.h"

#define URGENT_BYTES (256 * 1024) /* how much may wait in an outbox of the urgent channel */

/* The origin of the last logged reason for "Can't reach". file NULL: none was logged since a success. */
struct reason {
    const char *file;
    int line, os_errno;
};

struct writer {
    struct mailbox_shared *shared;
    struct writers *peer; /* what the writers to this peer share */
    enum channel channel;
    struct outbox *outbox;
    struct thread thread;

    /* Only the writer's thread uses these. */
    int hint;                       /* which of the peer's addresses it tries or uses ... */
    char address[ADDRESS_TEXT_MAX]; /* ... and that one as text, for the log */
    uint64_t connection;            /* the number of the last attempt */
    int64_t backoff_us;             /* the longest pause before the next attempt */
    int64_t flowing_us;             /* since when frames wait for the socket, or when the last LETTER_FLOWING was put */
    uint64_t acked_bytes;           /* of the connection, when the writer last checked whether frames move */
    bool warned;                    /* that the peer cannot reach us */
    struct reason logged[HINTS_MAX];
};

struct writers {
    raft_id id;
    struct bell stop; /* threads that wait for a socket wait for this, too */
    struct writer list[CHANNEL_COUNT];
    int started;        /* how many threads */
    _Atomic int ended;  /* how many of them */
    struct mutex mutex; /* guards the hints */
    struct hints hints;
};

/* ---- Reports to the operator and to the server ---- */

/* Logs "EVENT PEER at ADDRESS", and ": " and the reason, if there is one. */
static void log_event(const struct writer *writer, enum log_level level, const char *event,
                      const struct mailraft_error *reason)
{
    bool urgent = writer->channel == CHANNEL_URGENT;
    log_put(writer->shared->log, urgent ? level : LOG_DEBUG, "%s %" PRId32 " at %s%s%s%s%s", event, writer->peer->id,
            writer->address, reason != NULL ? ": " : "", reason != NULL ? reason->message : "",
            urgent ? "" : " channel=", urgent ? "" : CHANNEL_NAMES[writer->channel]);
}

static void log_unreached(struct writer *writer, const struct mailraft_error *err)
{
    struct reason *logged = &writer->logged[writer->hint];
    bool repeated = logged->file == err->file && logged->line == err->line && logged->os_errno == err->os_errno;
    *logged = (struct reason){err->file, err->line, err->os_errno};
    log_event(writer, repeated ? LOG_DEBUG : error_is(err, &PROTOCOL_ERROR) ? LOG_WARN : LOG_INFO, "Can't reach", err);
}

static void log_lost(struct writer *writer, const struct mailraft_error *err)
{
    if (error_is(err, &PROTOCOL_ERROR))
        complaints_warn(&writer->shared->complaints, err, "Closed the connection to %" PRId32 " at %s",
                        writer->peer->id, writer->address);
    else
        log_event(writer, LOG_INFO, "Lost connection to", err);
}

/* Warns if the peer is on another machine, but only this machine can reach us. This happens on Debian, whose /etc/hosts
 * gives the machine's own name the address 127.0.1.1. */
static void warn_local(struct writer *writer, const struct endpoint *peer)
{
    char text[ENDPOINT_TEXT_MAX];
    if (!writer->shared->local || writer->warned || writer->channel != CHANNEL_URGENT || endpoint_is_local(peer))
        return;
    writer->warned = true;
    log_warn(writer->shared->log,
             "Other machines can't reach this node, and member %" PRId32
             " is at %s: give our host name another address "
             "in /etc/hosts, or set listen.peer",
             writer->peer->id, endpoint_format(peer, text, sizeof text));
}

/* Tells the server about the present connection. theirs: the peer's hello, for LETTER_REACHED; NULL for LETTER_LOST. */
static void put_letter(struct writer *writer, enum letter_kind kind, const struct hello *theirs)
{
    struct letter *letter = letter_new(kind);
    letter->link = (struct link){
        .peer = writer->peer->id,
        .channel = writer->channel,
        .incarnation = writer->shared->self.incarnation,
        .connection = writer->connection,
    };
    if (theirs != NULL)
        letter->hello = hello_introduction(theirs);
    pile_put(writer->shared->pile, LANE_INNER, letter);
}

/* ---- Connecting ---- */

/* Connects to the first IP address of a host that answers. */
static struct stream *connect_to_peer(struct writer *writer, const struct address *address, struct mailraft_error *err)
{
    const struct bell *stop = &writer->peer->stop;
    const struct patience patience = {.deadline_us = CLOCK_NEVER, .stop = stop};
    struct resolved resolved;
    if (!resolve(address, &patience, &resolved, err))
        return NULL;
    warn_local(writer, &resolved.list[0]);
    struct stream *stream = NULL;
    for (int i = 0; i < resolved.count && stream == NULL && !bell_is_rung(stop); i++)
        stream = stream_connect(&resolved.list[i], clock_now_us() + WRITER_CONNECT_US, stop, err);
    return stream;
}

/* Sends our hello, receives the peer's answer into *theirs, and checks it. */
static bool shake_hands(struct writer *writer, struct stream *stream, struct hello *theirs, struct mailraft_error *err)
{
    struct speaker *self = &writer->shared->self;
    const struct bell *stop = &writer->peer->stop;
    if (self->port.used &&
        !stream_begin_tls(stream, &self->port, TLS_CALLS_PEER, clock_now_us() + HANDSHAKE_US, stop, err))
        return false;
    struct hello ours;
    hello_make(&ours, self, writer->peer->id, writer->channel, ++writer->connection);
    bool said = handshake_say(stream, &ours, err); /* if not, an alert of TLS may have come that says why */
    if (!handshake_hear(stream, theirs, clock_now_us() + HANDSHAKE_US, stop, err))
        return error_prefix(err, "no answer to our hello");
    struct handshake handshake = {stream, self, stop, true, &ours, theirs, 0};
    namesake_meet(&handshake, writer->shared->pile);
    uint32_t version;
    return said && hello_check(theirs, self, &version, err) && hello_check_answer(theirs, &ours, err) &&
           (!handshake_needs_proofs(&handshake) || handshake_authenticate(&handshake, err));
}

/* Returns a connection to one of the peer's addresses, or NULL. Logs why the others failed. */
static struct stream *open_connection(struct writer *writer, struct hello *theirs)
{
    mutex_lock(&writer->peer->mutex);
    const struct hints hints = writer->peer->hints;
    mutex_unlock(&writer->peer->mutex);
    for (int i = 0; i < hints.count; i++, writer->hint++) {
        struct mailraft_error err;
        writer->hint %= hints.count;
        address_format(&hints.list[writer->hint], writer->address, sizeof writer->address);
        struct stream *stream = connect_to_peer(writer, &hints.list[writer->hint], &err);
        if (stream != NULL && shake_hands(writer, stream, theirs, &err))
            return stream;
        if (stream != NULL)
            stream_close(stream);
        if (bell_is_rung(&writer->peer->stop))
            break;
        log_unreached(writer, &err);
    }
    return NULL;
}

/* ---- Sending ---- */

/* Tells the server if requests or replies wait for the socket, but move. */
static void tell_flowing(struct writer *writer)
{
    int64_t now_us = clock_now_us();
    if (writer->channel != CHANNEL_CLIENTS || now_us - writer->flowing_us < FLOWING_EVERY_US)
        return;
    uint64_t acked_bytes = outbox_outflow(writer->outbox).acked_bytes;
    if (acked_bytes != 0 && acked_bytes == writer->acked_bytes)
        return;
    writer->acked_bytes = acked_bytes;
    writer->flowing_us = now_us;
    put_letter(writer, LETTER_FLOWING, NULL);
}

/* Waits until there is something to do, and sends what the socket takes. *waiting: whether frames wait for room in the
 * socket, before the call and after it. Returns false if the connection has ended, with the reason in err, or if the
 * writer is closed, with no class in err. */
static bool wait_and_send(struct writer *writer, struct stream *stream, bool *waiting, struct mailraft_error *err)
{
    const struct bell *bell = outbox_bell(writer->outbox);
    int64_t retry_us = *waiting ? outbox_retry_us(writer->outbox) : CLOCK_NEVER;
    struct pollfd fds[] = {
        {.fd = stream_fd(stream), .events = *waiting && retry_us == CLOCK_NEVER ? POLLIN | POLLOUT : POLLIN},
        {.fd = bell->fd, .events = POLLIN},
        {.fd = writer->peer->stop.fd, .events = POLLIN},
    };
    poll_until(fds, 3, retry_us);
    if (!*waiting)
        writer->flowing_us = clock_now_us();
    else if ((fds[0].revents & POLLOUT) != 0 || retry_us != CLOCK_NEVER)
        tell_flowing(writer);
    if (fds[1].revents != 0)
        bell_silence(bell); /* before the flush, so that a frame that comes after it rings again */
    if (!outbox_flush(writer->outbox, waiting, err))
        return false;
    if ((fds[0].revents & ~POLLOUT) != 0 && !outbox_check_silent(writer->outbox, err))
        return false;
    return fds[2].revents == 0;
}

/* Sends what comes into the outbox, until the connection ends or the writer is closed. */
static void use_connection(struct writer *writer, struct stream *stream, const struct hello *theirs,
                           struct mailraft_error *err)
{
    bool waiting = true; /* frames from before the connection */
    err->class = NULL;
    writer->flowing_us = clock_now_us();
    /* The outbox is opened first. The server may answer LETTER_REACHED with frames that a closed outbox refuses. */
    outbox_open(writer->outbox, stream);
    put_letter(writer, LETTER_REACHED, theirs);
    log_event(writer, LOG_INFO, "Connected to", NULL);
    while (wait_and_send(writer, stream, &waiting, err))
        ;
    outbox_close(writer->outbox);
    put_letter(writer, LETTER_LOST, NULL);
}

/* ---- The thread ---- */

/* Tries to connect once. If that works, uses the connection until it ends. */
static void attempt(struct writer *writer)
{
    struct mailraft_error err;
    struct hello theirs;
    struct stream *stream = open_connection(writer, &theirs);
    int64_t connected_us = clock_now_us();
    if (stream == NULL)
        return;
    writer->logged[writer->hint].file = NULL;
    use_connection(writer, stream, &theirs, &err);
    stream_close(stream);
    if (err.class != NULL)
        log_lost(writer, &err);
    /* Only a connection that lasted resets the backoff. Otherwise we would call a peer that closes each connection at
     * once dozens of times a second. */
    if (clock_now_us() - connected_us >= WRITER_BACKOFF_MAX_US)
        writer->backoff_us = WRITER_BACKOFF_MIN_US;
}

/* Waits before the next attempt. A nudge or the stop ends the wait. Its length is random, so that two members that lost
 * each other do not try again at the same moment. */
static void pause_before_next(struct writer *writer)
{
    const struct bell *bell = outbox_bell(writer->outbox);
    struct pollfd fds[] = {{.fd = bell->fd, .events = POLLIN}, {.fd = writer->peer->stop.fd, .events = POLLIN}};
    int64_t pause_us = random_between(writer->backoff_us / 2, writer->backoff_us);
    poll_until(fds, 2, clock_now_us() + pause_us);
    bell_silence(bell);
    writer->backoff_us *= 2;
    if (writer->backoff_us > WRITER_BACKOFF_MAX_US)
        writer->backoff_us = WRITER_BACKOFF_MAX_US;
}

static void writer_main(void *context)
{
    struct writer *writer = context;
    while (!bell_is_rung(&writer->peer->stop)) {
        attempt(writer);
        pause_before_next(writer);
    }
    writer->peer->ended++;
}

/* ---- All writers to a peer ---- */

static bool start_next(struct writers *writers, struct mailbox_shared *shared, uint64_t connection,
                       struct mailraft_error *err)
{
    enum channel channel = (enum channel)writers->started;
    struct writer *writer = &writers->list[channel];
    size_t bulk_bytes = MAILBOX_BULK_BYTES + WIRE_BULK_BYTES_MAX(shared->entry_bytes_max);
    *writer = (struct writer){
        .shared = shared,
        .peer = writers,
        .channel = channel,
        .outbox = outbox_new(channel == CHANNEL_BULK ? bulk_bytes : URGENT_BYTES, err),
        .connection = connection,
        .backoff_us = WRITER_BACKOFF_MIN_US,
    };
    if (writer->outbox != NULL && channel != CHANNEL_URGENT)
        outbox_pace(writer->outbox, shared->queue_us);
    char name[16];
    snprintf(name, sizeof name, "to %" PRId32, writers->id);
    return writer->outbox != NULL && thread_start(&writer->thread, name, writer_main, writer, err);
}

struct writers *writers_start(struct mailbox_shared *shared, raft_id id, const struct hints *hints, uint64_t connection,
                              struct mailraft_error *err)
{
    struct writers *writers = memory_new(sizeof *writers);
    if (!bell_init(&writers->stop, err)) {
        memory_free(writers);
        return NULL;
    }
    writers->id = id;
    writers->hints = *hints;
    mutex_init(&writers->mutex);
    while (writers->started < CHANNEL_COUNT && start_next(writers, shared, connection, err))
        writers->started++;
    if (writers->started == CHANNEL_COUNT)
        return writers;
    writers_stop(writers);
    return NULL;
}

void writers_redirect(struct writers *writers, const struct hints *hints)
{
    mutex_lock(&writers->mutex);
    writers->hints = *hints;
    mutex_unlock(&writers->mutex);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        outbox_nudge(writers->list[channel].outbox);
}

struct outbox *writers_outbox(const struct writers *writers, enum channel channel)
{
    return writers->list[channel].outbox;
}

void writers_close(struct writers *writers)
{
    bell_ring(&writers->stop);
}

bool writers_have_ended(const struct writers *writers)
{
    return writers->ended == writers->started;
}

void writers_stop(struct writers *writers)
{
    writers_close(writers);
    for (int channel = 0; channel < writers->started; channel++)
        thread_join(&writers->list[channel].thread);
    for (int channel = 0; channel < CHANNEL_COUNT; channel++)
        outbox_free(writers->list[channel].outbox);
    mutex_fini(&writers->mutex);
    bell_fini(&writers->stop);
    memory_free(writers);
}
