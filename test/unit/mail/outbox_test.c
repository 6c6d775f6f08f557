#include "mail/outbox.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "sockets.h"

#define BYTES_MAX   (256 * 1024)       /* the limit of the outbox under test */
#define LARGE_BYTES (16 * 1024 * 1024) /* more than the buffers of a connection can hold */

static struct mailraft_error err;
static struct bell quiet;
static struct outbox *outbox;
static int holder, listener;
static uint16_t port;

static void prepare(void)
{
    cr_assert(bell_init(&quiet, &err));
    port = port_hold(&holder);
    listener = plain_listen(port, 10);
    outbox = outbox_new(BYTES_MAX, &err);
    cr_assert_not_null(outbox);
}

static void clear(void)
{
    outbox_free(outbox);
    close(listener);
    close(holder);
    bell_fini(&quiet);
}

TestSuite(outbox, .init = prepare, .fini = clear, .timeout = 60);

/* Sends a message with this number as its round. Returns the size of the frame. */
static size_t send_numbered(uint64_t number, bool droppable)
{
    struct message message = {.type_of_message = REQUEST_VOTE, .server_id = 2, .round = number};
    struct frame *frame = wire_write_message(&message, NULL, droppable);
    size_t size = frame->size;
    outbox_send(outbox, frame);
    return size;
}

static struct stream *connect_stream(int *fd)
{
    struct endpoint to = {.v4 = loopback(port), .size = sizeof to.v4};
    struct stream *stream = stream_connect(&to, clock_now_us() + WAIT_MS * 1000, &quiet, &err);
    cr_assert_not_null(stream, "%s", err.message);
    *fd = plain_accept(listener);
    return stream;
}

static bool flush_outbox(void)
{
    bool waiting;
    cr_assert(outbox_flush(outbox, &waiting, &err), "%s", err.message);
    return waiting;
}

/* Connects and opens the outbox, and flushes it as its writer would. */
static struct stream *open_outbox(int *fd)
{
    struct stream *stream = connect_stream(fd);
    outbox_open(outbox, stream);
    flush_outbox();
    return stream;
}

static void close_outbox(struct stream *stream)
{
    outbox_close(outbox);
    stream_close(stream);
}

/* Reads the next frame that arrives, but not its body. Returns false at the end of the stream. */
static bool read_frame(int fd, struct message *message, struct batch **entries)
{
    const struct wire_rules rules = wire_rules_of(2, CHANNEL_BULK, 1024 * 1024);
    uint8_t head[WIRE_HEAD_BYTES];
    if (plain_read(fd, head, sizeof head) == 0)
        return false;
    struct wire_sizes sizes;
    cr_assert(wire_read_head(head, &rules, &sizes, &err), "%s", err.message);
    static uint8_t body[WIRE_BULK_BYTES_MAX(1024 * 1024)];
    cr_assert_eq(plain_read(fd, body, sizes.message + sizes.cargo), sizes.message + sizes.cargo);
    struct mailraft_buffer got;
    cr_assert(wire_read_message(body, &sizes, &rules, message, entries, &got, &err), "%s", err.message);
    buffer_fini(&got);
    return true;
}

/* Returns the number of the next frame that arrives; 0 at the end of the stream. */
static uint64_t read_numbered(int fd)
{
    struct message message;
    struct batch *entries;
    if (!read_frame(fd, &message, &entries))
        return 0;
    cr_assert_null(entries);
    return message.round;
}

static struct batch *some_entries(size_t count, size_t payload_size)
{
    struct batch *entries = batch_new();
    uint8_t *payload = memory_new(payload_size + 1);
    for (size_t i = 1; i <= count; i++) {
        payload[0] = (uint8_t)i;
        batch_add(entries, entry_new(ENTRY_COMMAND, 1, i, 0, payload, payload_size));
    }
    memory_free(payload);
    return entries;
}

static struct frame *frame_with(const struct batch *entries, uint64_t number, bool droppable)
{
    struct message message = {
        .type_of_message = REQUEST_APPEND_ENTRIES,
        .server_id = 2,
        .curr_term = 1,
        .entry_count = (uint32_t)entries->count,
        .round = number,
    };
    return wire_write_message(&message, entries, droppable);
}

/* Returns the size of the frame that it sends. */
static size_t send_entries(const struct batch *entries, uint64_t number, bool droppable)
{
    struct frame *frame = frame_with(entries, number, droppable);
    size_t size = frame->size;
    outbox_send(outbox, frame);
    return size;
}

/* Fills the buffers of a connection, past the outbox. Tries several times, because the kernel needs a moment to pass on
 * what it took. Returns how many bytes there are. */
static size_t fill_buffers(struct stream *stream)
{
    static const uint8_t bytes[65536];
    struct pollfd room = {.fd = stream_fd(stream), .events = POLLOUT};
    size_t sum = 0, written;
    int in_vain = 0;
    while (in_vain < 3) {
        cr_assert(stream_write_some(stream, bytes, sizeof bytes, &written, &err));
        sum += written;
        in_vain = written > 0 ? 0 : in_vain + 1;
        if (written == 0)
            poll(&room, 1, 200);
    }
    return sum;
}

static void read_away(int fd, size_t size)
{
    static uint8_t bytes[65536];
    while (size > 0) {
        size_t part = size < sizeof bytes ? size : sizeof bytes;
        cr_assert_eq(plain_read(fd, bytes, part), part);
        size -= part;
    }
}

/* Reads frames until the one with this number, and flushes the outbox meanwhile, as its writer would. */
static void read_to_number(int fd, uint64_t last)
{
    while (read_numbered(fd) != last)
        flush_outbox();
}

/* Sends a frame that no socket takes at once. It is partly sent then. */
static void send_large(bool droppable)
{
    outbox_send(outbox, frame_new(LARGE_BYTES, NULL, droppable));
    cr_assert(flush_outbox());
}

Test(outbox, sends_at_once_what_the_socket_takes)
{
    int fd;
    struct stream *stream = open_outbox(&fd);
    send_numbered(1, true);
    send_numbered(2, false);
    cr_assert_eq(read_numbered(fd), 1u);
    cr_assert_eq(read_numbered(fd), 2u);
    cr_assert_not(flush_outbox());
    cr_assert_not(bell_is_rung(outbox_bell(outbox))); /* the writer has nothing to do */
    close_outbox(stream);
    close(fd);
}

Test(outbox, keeps_the_newest_droppable_frames_while_there_is_no_connection)
{
    for (uint64_t number = 1; number <= 100; number++)
        send_numbered(number, true);
    cr_assert_not(bell_is_rung(outbox_bell(outbox)));
    int fd;
    struct stream *stream = open_outbox(&fd);
    cr_assert_not(flush_outbox());
    close_outbox(stream);
    for (uint64_t number = 100 - OUTBOX_UNCONNECTED_MAX + 1; number <= 100; number++)
        cr_assert_eq(read_numbered(fd), number);
    cr_assert_eq(read_numbered(fd), 0u);
    close(fd);
}

Test(outbox, refuses_undroppable_frames_while_there_is_no_connection)
{
    for (uint64_t number = 1; number <= 2 * OUTBOX_UNCONNECTED_MAX; number++)
        send_numbered(number, number % 2 == 0);
    int fd;
    struct stream *stream = open_outbox(&fd);
    close_outbox(stream);
    for (uint64_t number = 2; number <= 2 * OUTBOX_UNCONNECTED_MAX; number += 2)
        cr_assert_eq(read_numbered(fd), number);
    cr_assert_eq(read_numbered(fd), 0u);
    close(fd);
}

Test(outbox, keeps_every_frame_until_the_first_flush_of_a_connection)
{
    int fd;
    struct stream *stream = connect_stream(&fd);
    outbox_open(outbox, stream);
    for (uint64_t number = 1; number <= 2 * OUTBOX_UNCONNECTED_MAX; number++)
        send_numbered(number, number % 2 == 0);
    cr_assert_eq(recv(fd, &(char){0}, 1, MSG_DONTWAIT | MSG_PEEK), -1); /* nothing was sent yet */
    cr_assert_not(flush_outbox());
    send_numbered(2 * OUTBOX_UNCONNECTED_MAX + 1, false);
    close_outbox(stream);
    for (uint64_t number = 1; number <= 2 * OUTBOX_UNCONNECTED_MAX + 1; number++)
        cr_assert_eq(read_numbered(fd), number);
    cr_assert_eq(read_numbered(fd), 0u);
    close(fd);
}

Test(outbox, rings_once_when_frames_begin_to_wait_for_the_socket)
{
    int fd;
    struct stream *stream = connect_stream(&fd);
    size_t filled = fill_buffers(stream);
    outbox_open(outbox, stream);
    send_numbered(1, true);
    send_numbered(2, true);
    cr_assert(bell_is_rung(outbox_bell(outbox)));
    bell_silence(outbox_bell(outbox));
    send_numbered(3, true);
    cr_assert_not(bell_is_rung(outbox_bell(outbox)));
    cr_assert(flush_outbox());
    read_away(fd, filled);
    while (flush_outbox())
        ;
    read_to_number(fd, 3);
    close_outbox(stream);
    close(fd);
}

Test(outbox, of_a_peer_that_does_not_read_is_bounded_and_drops_the_oldest)
{
    int fd;
    struct stream *stream = connect_stream(&fd);
    size_t filled = fill_buffers(stream);
    const uint64_t first = 1 << 14, last = first + 50000; /* numbers whose frames have the same size */
    outbox_open(outbox, stream);
    size_t size = 0;
    for (uint64_t number = first; number <= last; number++)
        size = send_numbered(number, true);
    cr_assert(flush_outbox());
    read_away(fd, filled);
    size_t kept = 0; /* how many frames have come after the gap */
    for (uint64_t before = first - 1; before != last;) {
        flush_outbox();
        uint64_t number = read_numbered(fd);
        cr_assert_gt(number, before); /* in order */
        if (number > before + 1) {
            cr_assert_eq(kept, 0u, "there is a second gap");
            kept = 1;
        } else if (kept > 0) {
            kept++;
        }
        before = number;
    }
    cr_assert_leq(kept * size, (size_t)BYTES_MAX);
    cr_assert_geq(kept * size, (size_t)BYTES_MAX - 4 * size);
    close_outbox(stream);
    close(fd);
}

Test(outbox, never_drops_a_partly_sent_frame)
{
    int fd;
    struct stream *stream = open_outbox(&fd);
    send_large(true);
    for (uint64_t number = 1; number <= 100; number++)
        send_numbered(number, true);
    static uint8_t bytes[65536];
    for (size_t rest = LARGE_BYTES; rest > 0; flush_outbox()) {
        size_t part = rest < sizeof bytes ? rest : sizeof bytes;
        cr_assert_eq(plain_read(fd, bytes, part), part);
        rest -= part;
    }
    send_numbered(101, true);
    cr_assert_eq(read_numbered(fd), 101u); /* the others were dropped: with the large frame they were over the limit */
    close_outbox(stream);
    close(fd);
}

Test(outbox, drops_only_droppable_frames_however_many_others_wait)
{
    struct batch *entries = some_entries(1, BYTES_MAX / 10 - 100), *others = some_entries(2, 500);
    int fd;
    struct stream *stream = connect_stream(&fd);
    size_t filled = fill_buffers(stream);
    outbox_open(outbox, stream);
    const uint64_t kept = 1000, droppable = 30;
    size_t waiting = 0;
    for (uint64_t number = 1; number <= kept; number++) {
        waiting += send_entries(others, number, false);
        if (number % (kept / droppable) == 0)
            send_entries(entries, number, true);
    }
    cr_assert_gt(waiting, 3u * BYTES_MAX);
    cr_assert_gt(outbox_waiting_bytes(outbox), waiting);
    cr_assert_leq(outbox_waiting_bytes(outbox), waiting + BYTES_MAX);
    cr_assert(flush_outbox());
    read_away(fd, filled);
    size_t got_kept = 0, got_droppable = 0;
    struct message message;
    while (got_kept < kept) {
        flush_outbox();
        struct batch *got;
        cr_assert(read_frame(fd, &message, &got));
        got_kept += got->count == others->count;
        got_droppable += got->count == entries->count;
        cr_assert_eq(message.round, got_kept); /* none is missing, and they are in order */
        batch_free(got);
    }
    cr_assert_eq(got_droppable, 10u); /* as many as the limit allows, whatever else waits */
    cr_assert_eq(outbox_waiting_bytes(outbox), 0u);
    close_outbox(stream);
    batch_free(entries);
    batch_free(others);
    close(fd);
}

/* Otherwise the server's thread would wait until the kernel has copied it. */
Test(outbox, leaves_a_large_reply_to_the_writer)
{
    int fd;
    struct stream *stream = open_outbox(&fd);
    struct mailraft_buffer large = {.bytes = memory_new(LARGE_BYTES), .size = LARGE_BYTES, .room = LARGE_BYTES};
    struct frame *frame = frame_new(10, NULL, false);
    frame_add_large(frame, &large);
    cr_assert_null(large.bytes);
    outbox_send(outbox, frame);
    send_numbered(1, false);
    cr_assert(bell_is_rung(outbox_bell(outbox)));
    cr_assert_gt(outbox_waiting_bytes(outbox), 10u + LARGE_BYTES);
    flush_outbox();
    static uint8_t bytes[65536];
    for (size_t rest = 10 + LARGE_BYTES; rest > 0; flush_outbox()) {
        size_t part = rest < sizeof bytes ? rest : sizeof bytes;
        cr_assert_eq(plain_read(fd, bytes, part), part);
        rest -= part;
    }
    cr_assert_eq(read_numbered(fd), 1u);
    cr_assert_eq(outbox_waiting_bytes(outbox), 0u);
    close_outbox(stream);
    close(fd);
}

Test(outbox, counts_the_bytes_that_wait)
{
    size_t size = send_numbered(1, true);
    cr_assert_eq(outbox_waiting_bytes(outbox), size);
    cr_assert_eq(send_numbered(2, true), size);
    send_numbered(3, false);
    cr_assert_eq(outbox_waiting_bytes(outbox), 2 * size);
    int fd;
    struct stream *stream = open_outbox(&fd);
    cr_assert_eq(outbox_waiting_bytes(outbox), 0u);
    send_large(true);
    size_t begun = outbox_waiting_bytes(outbox);
    cr_assert_gt(begun, 0u);
    cr_assert_lt(begun, (size_t)LARGE_BYTES);
    close_outbox(stream);
    cr_assert_eq(outbox_waiting_bytes(outbox), 0u);
    close(fd);
}

Test(outbox, drops_all_frames_when_a_connection_ends)
{
    int fd;
    struct stream *stream = connect_stream(&fd);
    fill_buffers(stream);
    outbox_open(outbox, stream);
    send_numbered(1, true);
    send_numbered(2, false);
    close_outbox(stream);
    close(fd);
    stream = open_outbox(&fd);
    send_large(false);
    send_numbered(4, false);
    close_outbox(stream);
    close(fd);
    send_numbered(5, true);
    stream = open_outbox(&fd);
    close_outbox(stream);
    cr_assert_eq(read_numbered(fd), 5u);
    cr_assert_eq(read_numbered(fd), 0u);
    close(fd);
}

Test(outbox, reports_a_failed_connection_to_the_writer)
{
    int fd;
    struct stream *stream = open_outbox(&fd);
    struct linger reset = {.l_onoff = 1};
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
    close(fd);
    await_readable(stream_fd(stream));
    send_numbered(1, true);
    cr_assert(bell_is_rung(outbox_bell(outbox)));
    bool waiting;
    cr_assert_not(outbox_flush(outbox, &waiting, &err));
    cr_assert(error_is(&err, &NETWORK_ERROR));
    close_outbox(stream);
    stream = open_outbox(&fd);
    send_numbered(2, true);
    cr_assert_eq(read_numbered(fd), 2u); /* the next connection works, and the frame that failed is gone */
    close_outbox(stream);
    close(fd);
}

Test(outbox, a_nudge_rings_its_bell)
{
    cr_assert_not(bell_is_rung(outbox_bell(outbox)));
    outbox_nudge(outbox);
    cr_assert(bell_is_rung(outbox_bell(outbox)));
    bell_silence(outbox_bell(outbox));
    cr_assert_not(bell_is_rung(outbox_bell(outbox)));
}

Test(outbox, sends_entries_and_drops_its_references_afterwards)
{
    struct batch *entries = some_entries(3, 10);
    int fd;
    struct stream *stream = open_outbox(&fd);
    outbox_send(outbox, frame_with(entries, 7, true));
    struct batch *got;
    struct message message;
    cr_assert(read_frame(fd, &message, &got));
    cr_assert_eq(message.round, 7u);
    cr_assert_eq(got->count, 3u);
    for (size_t i = 0; i < 3; i++)
        cr_assert_arr_eq(got->list[i]->bytes, entries->list[i]->bytes, entries->list[i]->size);
    cr_assert_eq(entries->list[0]->block->references, 1u);
    batch_free(got);
    batch_free(entries);
    close_outbox(stream);
    close(fd);
}

/* Reads the bytes of a frame, and compares them with what was to be sent. */
static void assert_arrives(int fd, const struct frame *frame)
{
    uint8_t *expected = memory_new(frame->size), *got = memory_new(frame->size);
    size_t at = frame->own_size;
    memcpy(expected, frame->bytes, at);
    for (size_t i = 0; i < frame->entries->count; at += frame->entries->list[i++]->size)
        memcpy(expected + at, frame->entries->list[i]->bytes, frame->entries->list[i]->size);
    for (size_t have = 0; have < frame->size;) {
        size_t part = frame->size - have < 1000 ? frame->size - have : 1000;
        flush_outbox();
        cr_assert_eq(plain_read(fd, got + have, part), part);
        have += part;
    }
    cr_assert(memcmp(got, expected, frame->size) == 0);
    memory_free(expected);
    memory_free(got);
}

Test(outbox, goes_on_where_the_socket_took_no_more_of_the_entries, IS_SLOW)
{
    static const struct {
        size_t count, payload_size;
    } table[] = {{1, LARGE_BYTES}, {2 * FRAME_PARTS_MAX, 0}, {2 * FRAME_PARTS_MAX, 5000}, {20, 777777}};
    int fd;
    struct stream *stream = open_outbox(&fd);
    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        struct batch *entries = some_entries(table[i].count, table[i].payload_size);
        struct frame *same = frame_with(entries, i, false);
        outbox_send(outbox, frame_with(entries, i, false));
        assert_arrives(fd, same);
        frame_free(same);
        cr_assert_eq(entries->list[0]->block->references, 1u);
        batch_free(entries);
    }
    close_outbox(stream);
    close(fd);
}

Test(outbox, counts_entries_towards_its_limit)
{
    struct batch *entries = some_entries(1, BYTES_MAX / 2 - 1000);
    for (uint64_t number = 1; number <= 5; number++)
        outbox_send(outbox, frame_with(entries, number, true));
    cr_assert_eq(entries->list[0]->block->references, 3u); /* one is ours, and two frames are within the limit */
    int fd;
    struct stream *stream = open_outbox(&fd);
    for (uint64_t number = 4; number <= 5; number++) {
        struct frame *same = frame_with(entries, number, true);
        assert_arrives(fd, same);
        frame_free(same);
    }
    close_outbox(stream);
    cr_assert_eq(read_numbered(fd), 0u);
    cr_assert_eq(entries->list[0]->block->references, 1u);
    batch_free(entries);
    close(fd);
}

Test(outbox, drops_its_references_when_a_connection_ends)
{
    struct batch *entries = some_entries(1, LARGE_BYTES), *few = some_entries(1, 10);
    int fd;
    struct stream *stream = open_outbox(&fd);
    outbox_send(outbox, frame_with(entries, 1, true)); /* partly sent */
    outbox_send(outbox, frame_with(entries, 2, false));
    close_outbox(stream);
    close(fd);
    cr_assert_eq(entries->list[0]->block->references, 1u);
    outbox_send(outbox, frame_with(few, 3, true));
    cr_assert_eq(few->list[0]->block->references, 2u);
    outbox_free(outbox);
    cr_assert_eq(few->list[0]->block->references, 1u);
    outbox = outbox_new(BYTES_MAX, &err);
    batch_free(entries);
    batch_free(few);
}

/* ---- With TLS ---- */

static struct tls_port tls_port;

static void load_certificate(void)
{
    char folder[] = "/tmp/mailraft-test-XXXXXX", command[100];
    struct tls_files files;
    cr_assert_not_null(mkdtemp(folder));
    snprintf(command, sizeof command, "test/cluster/certificates %s 1", folder);
    cr_assert_eq(system(command), 0);
    snprintf(files.certificate, sizeof files.certificate, "%s/node1.crt", folder);
    snprintf(files.key, sizeof files.key, "%s/node1.key", folder);
    snprintf(files.authorities, sizeof files.authorities, "%s/ca.crt", folder);
    tls_port.tls = tls_new();
    cr_assert(tls_load(tls_port.tls, &files, &err), "%s", err.message);
    snprintf(command, sizeof command, "rm -r %s", folder);
    cr_assert_eq(system(command), 0);
}

static void call_with_tls(void *stream)
{
    struct mailraft_error ignored; /* the other end fails, too */
    stream_begin_tls(stream, &tls_port, TLS_CALLS_PEER, CLOCK_NEVER, NULL, &ignored);
}

static struct tls_socket *begin_tls(struct stream *stream, int fd)
{
    struct thread thread;
    struct tls_socket *peer = tls_socket_new(&tls_port, TLS_ACCEPTS_PEER, fd, &err);
    cr_assert(thread_start(&thread, "caller", call_with_tls, stream, &err));
    while (tls_shake_hands(peer, &err) == TLS_WAITS)
        await_readable(fd);
    cr_assert(tls_is_established(peer), "%s", err.message);
    thread_join(&thread);
    return peer;
}

/* Each frame fits into one record, so none of its bytes counts as sent before the socket has taken all. */
Test(outbox, a_frame_that_tls_has_encrypted_is_not_dropped)
{
    int fd;
    load_certificate();
    struct stream *stream = connect_stream(&fd);
    struct tls_socket *peer = begin_tls(stream, fd);
    outbox_open(outbox, stream);
    flush_outbox();
    struct batch *early = some_entries(1, 15000), *late = some_entries(1, 10000);
    size_t sent = 0;
    while (outbox_waiting_bytes(outbox) == 0)
        sent += send_entries(early, 1, true);
    sent -= outbox_waiting_bytes(outbox);
    for (size_t more = 0; more < 2 * BYTES_MAX;)
        more += send_entries(late, 1, true);
    for (size_t left = sent + outbox_waiting_bytes(outbox), got = 0; left > 0; left -= got) {
        uint8_t record[16384];
        flush_outbox();
        cr_assert_leq(tls_read(peer, record, sizeof record, MSG_DONTWAIT, &got, &err), TLS_WAITS, "%s", err.message);
    }
    cr_assert_gt(tls_bytes_read(peer), sent);
    batch_free(early);
    batch_free(late);
    close_outbox(stream);
    tls_socket_free(peer);
    tls_free(tls_port.tls);
    close(fd);
}
