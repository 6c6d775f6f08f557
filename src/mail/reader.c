#include "mail/reader.h"

#include <inttypes.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/credit.h"
#include "base/memory.h"
#include "mail/handshake.h"
#include "mail/namesake.h"
#include "mail/refusals.h"

#define BUFFER_BYTES_MIN 512 /* enough for each message of an election */
#define PORTION_BYTES    (64 * 1024)

/* A larger buffer is freed after its message. Otherwise a node would keep one for each leader that it has followed. */
#define BUFFER_BYTES_KEPT (2 * 1024 * 1024)

struct reader {
    struct arrival *arrival;
    struct mailbox_shared *shared;
    struct credit *credit;        /* of this peer and channel */
    struct wire_rules rules;      /* what this connection may bring */
    struct mailraft_buffer frame; /* the present one, without its head */
    int64_t flowing_us;           /* when fill_buffer() began, or put its last LETTER_FLOWING */
};

/* Admits a peer whose hello is valid. We send the last message of the handshake only afterwards, because the peer
 * relies on the connection as soon as it has that message. */
static bool admit(struct arrival *arrival, const struct hello *ours, const struct hello *theirs,
                  struct mailraft_error *err)
{
    struct handshake handshake = {arrival->stream, &arrival->shared->self, NULL, false, ours, theirs, 0};
    if (!handshake_needs_proofs(&handshake))
        return arrivals_admit(arrival, theirs, err) && handshake_say(arrival->stream, ours, err);
    return handshake_say(arrival->stream, ours, err) && handshake_authenticate(&handshake, err) &&
           arrivals_admit(arrival, theirs, err) && handshake_approve(&handshake, err);
}

/* Receives the peer's hello into *theirs, and answers it if the connection is accepted. */
static bool shake_hands(struct arrival *arrival, struct hello *theirs, struct mailraft_error *err)
{
    struct speaker *self = &arrival->shared->self;
    int64_t deadline_us = clock_now_us() + HANDSHAKE_US;
    uint32_t version;
    if (!stream_begin_tls(arrival->stream, &self->port, TLS_ACCEPTS_PEER, deadline_us, NULL, err) ||
        !handshake_hear(arrival->stream, theirs, deadline_us, NULL, err))
        return false;
    struct hello ours;
    hello_make(&ours, self, theirs->sender, theirs->channel, theirs->connection);
    /* A namesake gets an answer, so that both ends refuse each other with a reason. */
    if (hello_is_of_namesake(theirs, self) && handshake_say(arrival->stream, &ours, err))
        namesake_meet(&(struct handshake){arrival->stream, self, NULL, false, &ours, theirs, 0}, arrival->shared->pile);
    if (!hello_check(theirs, self, &version, err) || !admit(arrival, &ours, theirs, err))
        return false;
    log_debug(arrival->shared->log, "Connection %" PRIu64 " of %" PRId32 " from %s version=%" PRIu32,
              theirs->connection, theirs->sender, stream_peer(arrival->stream), version);
    return true;
}

/* ---- Letters to the server ---- */

/* Returns how much memory a letter occupies until the server frees it. */
static size_t cost_of(const struct letter *letter)
{
    size_t cost = sizeof *letter;
    const struct batch *entries = letter->entries;
    if (entries != NULL)
        cost += entries->bytes + entries->count * sizeof *entries->list[0];
    if (letter->kind == LETTER_MESSAGE)
        cost += letter->body.room + letter->large.room;
    return cost;
}

/* Waits for credit, and puts a letter on the server's pile. If the mailbox stops meanwhile, puts it there without
 * credit and returns false. */
static bool deliver(struct reader *reader, struct letter *letter)
{
    size_t cost = cost_of(letter);
    bool good = credit_take(reader->credit, cost);
    if (good) {
        letter->credit = reader->credit;
        letter->credit_bytes = cost;
    }
    letter->link = reader->arrival->link;
    pile_put(reader->shared->pile, LANE_INNER, letter);
    return good;
}

/* ---- Messages from the peer ---- */

/* Tells the server that a large request or reply is still coming. */
static void tell_flowing(struct reader *reader)
{
    int64_t now_us = clock_now_us();
    if (reader->rules.channel != CHANNEL_CLIENTS || now_us - reader->flowing_us < FLOWING_EVERY_US)
        return;
    reader->flowing_us = now_us;
    deliver(reader, letter_new(LETTER_FLOWING));
}

static size_t lesser(size_t one, size_t other)
{
    return one < other ? one : other;
}

/* Reads this many bytes into a buffer, instead of what it holds. The buffer starts small and doubles only when it is
 * full. So a peer that announces many bytes and sends few of them cannot make us allocate much memory. */
static bool fill_buffer(struct reader *reader, struct mailraft_buffer *buffer, size_t size, struct mailraft_error *err)
{
    buffer_clear(buffer);
    reader->flowing_us = clock_now_us();
    while (buffer->size < size) {
        if (buffer->size == buffer->room) {
            buffer->room = lesser(size, buffer->room == 0 ? BUFFER_BYTES_MIN : 2 * buffer->room);
            buffer->bytes = memory_resize(buffer->bytes, buffer->room);
        }
        size_t portion = lesser(lesser(size, buffer->room) - buffer->size, PORTION_BYTES);
        if (!stream_read_full(reader->arrival->stream, buffer->bytes + buffer->size, portion, CLOCK_NEVER, NULL, err))
            return false;
        buffer->size += portion;
        tell_flowing(reader);
    }
    return true;
}

static struct mailraft_buffer new_frame_buffer(void)
{
    return (struct mailraft_buffer){.bytes = memory_new(BUFFER_BYTES_MIN), .room = BUFFER_BYTES_MIN};
}

/* Reads the next frame. What follows its head is in the buffer then. */
static bool read_frame(struct reader *reader, struct wire_sizes *sizes, struct mailraft_error *err)
{
    uint8_t head[WIRE_HEAD_BYTES];
    return stream_read_full(reader->arrival->stream, head, sizeof head, CLOCK_NEVER, NULL, err) &&
           wire_read_head(head, &reader->rules, sizes, err) &&
           fill_buffer(reader, &reader->frame, sizes->message + sizes->cargo, err);
}

static bool read_message(struct reader *reader, struct mailraft_error *err)
{
    struct wire_sizes sizes;
    if (!read_frame(reader, &sizes, err))
        return false;
    struct letter *letter = letter_new(LETTER_MESSAGE);
    if (!wire_read_message(reader->frame.bytes, &sizes, &reader->rules, &letter->message, &letter->entries,
                           &letter->body, err) ||
        !fill_buffer(reader, &letter->large, letter->message.large_bytes, err)) {
        letter_free(letter);
        return false;
    }
    if (reader->frame.room > BUFFER_BYTES_KEPT) {
        buffer_fini(&reader->frame);
        reader->frame = new_frame_buffer();
    }
    return deliver(reader, letter) || error_raise(err, &NETWORK_ERROR, "we are stopping");
}

/* Reads messages until the connection ends, for the reason in err, and tells the server about its beginning and end. */
static void read_connection(struct arrival *arrival, const struct hello *hello, struct mailraft_error *err)
{
    struct mailbox_shared *shared = arrival->shared;
    struct reader reader = {
        .arrival = arrival,
        .shared = shared,
        .credit = shared->credits[arrival->position][hello->channel],
        .rules = wire_rules_of(hello->sender, (enum channel)hello->channel, shared->entry_bytes_max),
        .frame = new_frame_buffer(),
    };
    struct letter *connected = letter_new(LETTER_CONNECTED);
    connected->hello = hello_introduction(hello);
    connected->member = memory_new(sizeof *connected->member);
    *connected->member =
        (struct member){hello->sender, hello->peer, hello->client, hello->admin, hello->sentinel, hello->placement};
    deliver(&reader, connected);
    arrivals_replace(arrival);
    while (read_message(&reader, err))
        ;
    deliver(&reader, letter_new(LETTER_DISCONNECTED));
    buffer_fini(&reader.frame);
}

/* ---- The thread ---- */

static void log_end(const struct arrival *arrival, const struct mailraft_error *err)
{
    struct mailbox_shared *shared = arrival->shared;
    const char *from = stream_peer(arrival->stream);
    if (!error_is(err, &PROTOCOL_ERROR))
        log_debug(shared->log, "Connection from %s ended: %s", from, err->message);
    else if (arrival->admitted)
        complaints_warn(&shared->complaints, err, "Closed the connection of %" PRId32 " from %s", arrival->link.peer,
                        from);
    else
        complaints_warn(&shared->complaints, err, "Refused a connection from %s", from);
}

void reader_main(void *context)
{
    struct arrival *arrival = context;
    struct mailraft_error err;
    struct hello hello;
    if (shake_hands(arrival, &hello, &err))
        read_connection(arrival, &hello, &err);
    if (arrival->was_silent)
        error_raise(&err, &PROTOCOL_ERROR, "it has been silent for %d seconds, so a new process takes its place",
                    REFUSALS_SILENCE_US / 1000000);
    log_end(arrival, &err);
    arrivals_leave(arrival);
}
