#include "mail/reader.h"

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "mail/mailbox.h"
#include "mail/wire.h"
#include "sockets.h"
#include "unit/lib/post.h"

TestSuite(reader, .init = post_open, .fini = post_close, .timeout = 120);

Test(reader, reports_a_connection_before_its_first_message_and_after_its_last)
{
    post_node(2)->settings.rejoin_empty = true;
    post_start(1);
    post_start(2);
    struct letter *letter = post_take(1, LETTER_CONNECTED);
    cr_assert_eq(letter->link.peer, 2);
    cr_assert_eq(letter->link.channel, CHANNEL_URGENT);
    cr_assert_neq(letter->link.incarnation, 0u);
    cr_assert_arr_eq(letter->hello.data_id.bytes, post_node(2)->settings.data_id.bytes, DATA_ID_SIZE);
    uint64_t incarnation = letter->link.incarnation;
    cr_assert_eq(incarnation, mailbox_incarnation(post_node(2)->mailbox));
    cr_assert(letter->hello.rejoin_empty);
    cr_assert_eq(letter->member->peer.port, post_port(2));
    letter_free(letter);
    post_await_connected(2, 1, 1);
    for (uint64_t round = 1; round <= 100; round++)
        post_send(2, 1, round);
    post_stop(2);
    for (uint64_t round = 1; round <= 100; round++)
        cr_assert_eq(post_await_message(1), round); /* what the socket had taken before the stop still arrives */
    letter = post_take(1, LETTER_DISCONNECTED);
    cr_assert_eq(letter->link.peer, 2);
    cr_assert_eq(letter->link.incarnation, incarnation);
    letter_free(letter);
}

Test(reader, refuses_wrong_hellos)
{
    post_start(1);
    struct hello hello = post_hello(1);
    hello.version_lowest = hello.version_highest = 9;
    post_assert_refused(&hello, "it speaks protocol versions 9 to 9, this node speaks 6 to 7 level=warn");
    hello = post_hello(1);
    strcpy(hello.cluster_name, "away");
    post_assert_refused(&hello, "it belongs to cluster \"away\", this node to \"home\" level=warn");
    hello = post_hello(1);
    hello.receiver = 3;
    post_assert_refused(&hello, "it wants to reach member 3, but this is member 1 level=warn");
    hello = post_hello(1);
    hello.sender = 1;
    post_assert_refused(&hello, "it claims to be member 1, but that is this node level=warn");
    hello = post_hello(1);
    hello.sender = -4;
    post_assert_refused(&hello, "it claims to be -4, which is not a valid id level=warn");
    hello = post_hello(1);
    hello.members_checksum++;
    post_assert_refused(&hello, "the config of member 2 lists other members level=warn");
    hello = post_hello(1);
    hello.channel = CHANNEL_COUNT;
    post_assert_refused(&hello, "member 2 asks for the unknown channel 3 level=warn");
    post_assert_open(1); /* no letter has come from the refused ones */
}

Test(reader, hears_only_so_many_nodes_at_a_time)
{
    int fds[PEERS_MAX];
    struct hello hello = post_hello(1), answer;
    post_start(1);
    for (int i = 0; i < PEERS_MAX; i++) {
        hello.sender = 100 + i;
        fds[i] = post_call_with(&hello);
        cr_assert(post_hear_hello(fds[i], &answer));
    }
    hello.sender++;
    post_assert_refused(&hello, "64 other nodes are connected already level=warn");
    for (int i = 0; i < PEERS_MAX; i++)
        close(fds[i]);
}

Test(reader, closes_a_connection_without_a_complete_hello)
{
    struct hello hello = post_hello(1);
    struct frame *frame = wire_write_hello(&hello);
    post_start(1);
    int silent = plain_connect(post_port(1));
    await_close(silent);
    post_await_lines(1, ": it sent no complete hello within one second level=warn", 1);
    int halfway = plain_connect(post_port(1));
    plain_write(halfway, frame->bytes, frame->size - 1);
    await_close(halfway);
    frame_free(frame);
    close(silent);
    close(halfway);
    post_assert_open(1);
}

/* Sends bytes as a stranger, or as member 2 after its hello, and waits for the end of the connection. */
static void send_bytes(uint64_t connection, const void *bytes, size_t size)
{
    int fd = connection == 0 ? plain_connect(post_port(1)) : post_call(connection);
    if (connection != 0)
        post_await_link(1, LETTER_CONNECTED, connection);
    plain_write(fd, bytes, size);
    await_close(fd);
    if (connection != 0)
        post_await_link(1, LETTER_DISCONNECTED, connection);
    close(fd);
}

static void frame_bytes(uint8_t bytes[40], uint32_t follow, uint32_t packed)
{
    memset(bytes, 0xff, 40); /* this does not decode */
    bytes_put_u32(bytes, follow);
    bytes_put_u32(bytes + 4, packed);
    bytes_put_u32(bytes + 8, 0);
}

Test(reader, closes_a_connection_that_brings_garbage_or_a_huge_length_and_no_other)
{
    post_start(1);
    int fd = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    uint8_t bytes[40];
    frame_bytes(bytes, 36, 28);
    send_bytes(0, bytes, sizeof bytes);
    post_await_lines(1, ": a message of 28 bytes does not decode level=warn", 1);
    frame_bytes(bytes, UINT32_MAX, 28);
    send_bytes(0, bytes, sizeof bytes);
    post_await_lines(1, ": a frame of 4294967299 bytes is over the limit of 4096 level=warn", 1);
    send_bytes(0, "GET / HTTP/1.1\r\n\r\n", 18);
    post_say_round(fd, 3);
    cr_assert_eq(post_await_message(1), 3u);
    close(fd);
    post_await_link(1, LETTER_DISCONNECTED, 1);
}

Test(reader, closes_the_connection_of_a_member_that_brings_garbage)
{
    post_start(1);
    uint8_t bytes[40];
    frame_bytes(bytes, 36, 28);
    send_bytes(1, bytes, sizeof bytes);
    post_await_lines(1, ": a message of 28 bytes does not decode level=warn", 1);
    frame_bytes(bytes, WIRE_URGENT_BYTES_MAX, 28);
    send_bytes(2, bytes, sizeof bytes);
    post_await_lines(1, ": a frame of 65540 bytes is over the limit of 65536 level=warn", 1);
    post_await_lines(1, "Closed the connection of 2 from 127.0.0.1:", 2);
    post_assert_open(3);
}

/* Returns a frame whose message has only a sender and this type. */
static struct frame *frame_of_type(uint8_t type)
{
    struct message message = {.type_of_message = REQUEST_VOTE, .server_id = 2};
    struct frame *frame = wire_write_message(&message, NULL, true);
    cr_assert_eq(frame->bytes[WIRE_HEAD_BYTES], 0x08); /* field 1, a varint: the type */
    frame->bytes[WIRE_HEAD_BYTES + 1] = type;
    return frame;
}

Test(reader, closes_a_connection_that_brings_an_unknown_type)
{
    struct frame *frame = frame_of_type(99);
    struct hello hello = post_hello(1);
    post_start(1);
    send_bytes(1, frame->bytes, frame->size);
    post_await_lines(1, ": Unexpected message type: 99 level=warn", 1);
    frame_free(frame);
    frame = wire_write_hello(&hello);
    send_bytes(2, frame->bytes, frame->size); /* a second hello is unexpected, too */
    frame_free(frame);
    frame = frame_of_type(REQUEST_VOTE);
    send_bytes(0, frame->bytes, frame->size);
    post_await_lines(1, ": Unexpected message type: 4 instead of a hello level=warn", 1);
    frame_free(frame);
    post_assert_open(3);
}

Test(reader, ignores_half_a_frame_at_the_end_of_a_connection)
{
    struct frame *frame = frame_of_type(REQUEST_VOTE);
    post_start(1);
    int fd = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    post_say_round(fd, 1);
    plain_write(fd, frame->bytes, frame->size - 1);
    close(fd);
    frame_free(frame);
    cr_assert_eq(post_await_message(1), 1u);
    post_await_link(1, LETTER_DISCONNECTED, 1);
    post_assert_open(2);
}

Test(reader, reads_frames_that_come_byte_by_byte)
{
    struct frame *frame = frame_of_type(REQUEST_VOTE);
    post_start(1);
    int fd = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    for (size_t i = 0; i < frame->size; i++)
        plain_write(fd, frame->bytes + i, 1);
    cr_assert_eq(post_await_message(1), 0u);
    frame_free(frame);
    close(fd);
}

Test(reader, logs_one_cause_at_most_once_a_second)
{
    int64_t began_us = clock_now_us();
    post_start(1);
    for (int i = 0; i < 100; i++)
        send_bytes(0, "GET / HTTP/1.1\r\n\r\n", 18);
    post_stop(1);
    int seconds = (int)((clock_now_us() - began_us) / 1000000);
    cr_assert_leq(post_count_lines(1, " bytes is over the limit of "), seconds + 1);
    cr_assert_geq(post_count_lines(1, " bytes is over the limit of "), 1);
}

Test(reader, puts_no_more_on_the_pile_than_its_peer_has_credit_for)
{
    const uint64_t credit = 256 * 1024 / sizeof(struct letter), total = 4 * credit; /* in letters */
    post_start(1);
    int fd = post_call(1);
    static uint8_t bytes[500000];
    size_t size = 0;
    for (uint64_t round = 1; round <= total; round++) {
        struct message message = {.type_of_message = REQUEST_VOTE, .server_id = 2, .round = round};
        struct frame *frame = wire_write_message(&message, NULL, true);
        cr_assert_leq(size + frame->size, sizeof bytes);
        memcpy(bytes + size, frame->bytes, frame->size);
        size += frame->size;
        frame_free(frame);
    }
    plain_write(fd, bytes, size); /* the buffers of the connection can hold all of it */
    close(fd);
    fd = plain_connect(post_port(1));
    await_close(fd); /* takes a second: a reader that needs no credit would reach the end of its connection */
    close(fd);
    cr_assert_eq(post_count_lines(1, " ended: "), 0);
    post_await_link(1, LETTER_CONNECTED, 1);
    for (uint64_t round = 1; round <= total / 2; round++)
        cr_assert_eq(post_await_message(1), round);
    mailbox_stop(post_node(1)->mailbox); /* the reader waits for credit, and must end all the same */
    size_t left = 0;
    int64_t now_us;
    for (struct letter *letter; (letter = pile_take(post_node(1)->pile, LANE_CLIENTS, clock_now_us(), &now_us)) != NULL;
         left++)
        letter_free(letter);
    cr_assert_leq(left, credit + 3); /* one may overdraw the credit; the last two need none after the stop */
    pile_free(post_node(1)->pile);
    mailbox_free(post_node(1)->mailbox);
    log_close(post_node(1)->log);
    post_node(1)->mailbox = NULL;
}

/* Waits for the next entries on the bulk channel, and compares them with these. */
static void assert_entries_come(const struct batch *entries)
{
    struct letter *letter = post_take_of(1, CHANNEL_BULK, LETTER_MESSAGE);
    cr_assert_eq(letter->link.peer, 2);
    cr_assert_eq(letter->message.entry_count, entries->count);
    cr_assert_eq(letter->entries->count, entries->count);
    for (size_t i = 0; i < entries->count; i++) {
        cr_assert_eq(letter->entries->list[i]->size, entries->list[i]->size);
        cr_assert(memcmp(letter->entries->list[i]->bytes, entries->list[i]->bytes, entries->list[i]->size) == 0);
    }
    cr_assert_geq(letter->credit_bytes, sizeof *letter + entries->bytes);
    letter_free(letter);
}

Test(reader, delivers_entries_of_every_allowed_size)
{
    static const struct {
        size_t count, payload_size;
    } table[] = {{1, 0},     {1, 1}, {1, 700}, {1600, 0}, {500, 90}, {1, POST_ENTRY_BYTES_MAX - ENTRY_HEAD_BYTES},
                 {2, 30000}, {1, 0}};
    post_start(1);
    int fd = post_call_over(CHANNEL_BULK, 1);
    letter_free(post_take_of(1, CHANNEL_BULK, LETTER_CONNECTED));
    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        struct batch *entries = post_entries(table[i].count, table[i].payload_size);
        post_say_frame(fd, post_append(entries));
        assert_entries_come(entries);
        batch_free(entries);
    }
    close(fd);
    letter_free(post_take_of(1, CHANNEL_BULK, LETTER_DISCONNECTED));
}

Test(reader, reads_entries_that_come_byte_by_byte)
{
    struct batch *entries = post_entries(20, 50);
    struct frame *frame = post_append(entries);
    uint8_t *bytes = post_frame_bytes(frame);
    post_start(1);
    int fd = post_call_over(CHANNEL_BULK, 1);
    letter_free(post_take_of(1, CHANNEL_BULK, LETTER_CONNECTED));
    for (size_t i = 0; i < frame->size; i++)
        plain_write(fd, bytes + i, 1);
    assert_entries_come(entries);
    memory_free(bytes);
    frame_free(frame);
    batch_free(entries);
    close(fd);
}

/* Sends bytes over a new bulk connection, and waits until it is closed and the reason is logged. */
static void assert_closes_bulk(uint64_t connection, const void *bytes, size_t size, const char *reason)
{
    int fd = post_call_over(CHANNEL_BULK, connection);
    letter_free(post_take_of(1, CHANNEL_BULK, LETTER_CONNECTED));
    plain_write(fd, bytes, size);
    await_close(fd);
    close(fd);
    letter_free(post_take_of(1, CHANNEL_BULK, LETTER_DISCONNECTED));
    post_await_lines(1, reason, 1);
}

Test(reader, closes_only_the_bulk_connection_whose_entries_are_wrong)
{
    struct batch *entries = post_entries(3, 10), *large = post_entries(1, POST_ENTRY_BYTES_MAX - ENTRY_HEAD_BYTES + 1);
    struct frame *frame = post_append(entries), *too_large = post_append(large);
    uint8_t *bytes = post_frame_bytes(frame), *large_bytes = post_frame_bytes(too_large);
    size_t last = entries->list[2]->size;
    post_start(1);
    int urgent = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    bytes[frame->size - 1] ^= 1;
    assert_closes_bulk(1, bytes, frame->size, ": the checksum of an entry does not match level=warn");
    bytes_put_u32(bytes, (uint32_t)(frame->size - last - 4));
    assert_closes_bulk(2, bytes, frame->size - last, ": a message announces 3 entries but has 2 level=warn");
    assert_closes_bulk(3, large_bytes, too_large->size,
                       ": an entry of 262145 bytes is over the limit of 262144 level=warn");
    post_say_round(urgent, 3);
    cr_assert_eq(post_await_message(1), 3u);
    close(urgent);
    memory_free(bytes);
    memory_free(large_bytes);
    frame_free(frame);
    frame_free(too_large);
    batch_free(entries);
    batch_free(large);
}

Test(reader, closes_an_urgent_connection_that_brings_entries)
{
    struct batch *entries = post_entries(1, 10);
    struct frame *frame = post_append(entries);
    uint8_t *bytes = post_frame_bytes(frame);
    post_start(1);
    send_bytes(1, bytes, frame->size);
    post_await_lines(1, ": a frame has 50 bytes after its message, where none are allowed level=warn", 1);
    memory_free(bytes);
    frame_free(frame);
    batch_free(entries);
    post_assert_open(2);
}

/* Returns how many bytes of entries and bodies node 1 puts on its pile while nobody takes them. Stops the node. */
static size_t bytes_on_the_pile(void)
{
    int fd = plain_connect(post_port(1));
    await_close(fd); /* takes a second: a reader that needs no credit would reach the end of its connection */
    close(fd);
    mailbox_stop(post_node(1)->mailbox);
    size_t left = 0;
    struct letter *letter;
    int64_t now_us;
    while ((letter = pile_take(post_node(1)->pile, LANE_CLIENTS, clock_now_us(), &now_us)) != NULL) {
        left += letter->entries != NULL ? letter->entries->bytes : 0;
        left += letter->kind == LETTER_MESSAGE ? letter->body.size + letter->large.size : 0;
        letter_free(letter);
    }
    pile_free(post_node(1)->pile);
    mailbox_free(post_node(1)->mailbox);
    log_close(post_node(1)->log);
    post_node(1)->mailbox = NULL;
    return left;
}

Test(reader, needs_credit_for_the_bytes_of_entries_too)
{
    struct batch *entries = post_entries(1, 100 * 1024);
    post_start(1);
    post_start(2);
    letter_free(post_take_of(2, CHANNEL_BULK, LETTER_REACHED));
    for (int i = 0; i < 20; i++)
        post_send_entries(2, 1, entries);
    size_t left = bytes_on_the_pile();
    cr_assert_geq(left, 1u);
    cr_assert_leq(left, 1024 * 1024 + 2 * entries->bytes);
    batch_free(entries);
}

/* Each wait for the pile's other lanes gives the reader a millisecond. */
static void await_intake(bool (*holds)(struct intake intake, uint64_t bytes), uint64_t bytes)
{
    int64_t now_us = clock_now_us(), deadline_us = now_us + WAIT_MS * INT64_C(1000);
    while (!holds(mailbox_intake(post_node(1)->mailbox, 2, CHANNEL_BULK), bytes)) {
        cr_assert_lt(now_us, deadline_us);
        cr_assert_null(pile_take(post_node(1)->pile, LANE_CONTROL, now_us + 1000, &now_us));
    }
}

static bool has_read(struct intake intake, uint64_t bytes)
{
    return intake.bytes == bytes && !intake.reader_is_behind;
}

static bool has_read_and_waits(struct intake intake, uint64_t bytes)
{
    return intake.bytes == bytes && intake.reader_is_behind;
}

Test(reader, counts_the_parts_of_a_message_and_says_when_it_waits_for_credit)
{
    struct batch *entries = post_entries(1, 100 * 1024);
    struct frame *frame = post_append(entries);
    uint8_t *bytes = post_frame_bytes(frame);
    post_start(1);
    int fd = post_call_over(CHANNEL_BULK, 1);
    uint64_t count = mailbox_intake(post_node(1)->mailbox, 2, CHANNEL_BULK).bytes;
    cr_assert_eq(write(fd, bytes, 100), 100);
    await_intake(has_read, count + 100);
    cr_assert_eq(write(fd, bytes + 100, frame->size - 100), (ssize_t)(frame->size - 100));
    for (int i = 1; i < 11; i++) /* the last of these uses up the credit, and leaves nothing in the socket */
        post_say_frame(fd, post_append(entries));
    await_intake(has_read_and_waits, count + 11 * frame->size);
    close(fd);
    memory_free(bytes);
    frame_free(frame);
    batch_free(entries);
}

static struct mailraft_buffer body_of(size_t size)
{
    uint8_t *bytes = memory_new(size);
    const struct request request = {REQUEST_COMMAND, 1, 0, bytes, size};
    struct mailraft_buffer body = {.bytes = NULL};
    requests_put(&body, &request);
    memory_free(bytes);
    return body;
}

Test(reader, needs_credit_for_the_bytes_of_bodies_too)
{
    const size_t size = 100 * 1024;
    struct mailraft_buffer body = body_of(0);
    post_start(1);
    post_start(2);
    letter_free(post_take_of(2, CHANNEL_CLIENTS, LETTER_REACHED));
    struct message message = {.type_of_message = FORWARD, .server_id = 2};
    for (int i = 0; i < 40; i++) {
        struct mailraft_buffer large = {.bytes = memory_new(size), .size = size, .room = size};
        mailbox_forward(post_node(2)->mailbox, 1, &message, &body, &large);
    }
    size_t left = bytes_on_the_pile();
    cr_assert_geq(left, 1u);
    cr_assert_leq(left, 1024 * 1024 + 2 * (body.size + size));
    buffer_fini(&body);
}

Test(reader, closes_a_clients_connection_whose_body_is_wrong)
{
    struct mailraft_buffer body = body_of(10);
    post_start(1);
    int fd = post_call_over(CHANNEL_CLIENTS, 1);
    letter_free(post_take_of(1, CHANNEL_CLIENTS, LETTER_CONNECTED));
    struct message message = {.type_of_message = FORWARD, .server_id = 2};
    post_say_frame(fd, wire_write_body(&message, body.bytes, body.size));
    struct letter *letter = post_take_of(1, CHANNEL_CLIENTS, LETTER_MESSAGE);
    cr_assert_eq(letter->body.size, body.size);
    letter_free(letter);
    post_say_frame(fd, wire_write_body(&message, body.bytes, body.size - 1));
    await_close(fd);
    close(fd);
    letter_free(post_take_of(1, CHANNEL_CLIENTS, LETTER_DISCONNECTED));
    post_await_lines(1, ": in a FORWARD: there is no valid request at offset 0 of 33 level=warn", 1);
    buffer_fini(&body);
    post_assert_open(2);
}

/* Otherwise a peer could make us allocate much memory with a few bytes. */
Test(reader, closes_a_clients_connection_that_announces_a_request_no_entry_can_hold)
{
    struct mailraft_buffer body = body_of(0);
    post_start(1);
    int fd = post_call_over(CHANNEL_CLIENTS, 1);
    struct message message = {.type_of_message = FORWARD, .server_id = 2, .large_bytes = POST_ENTRY_BYTES_MAX + 1};
    post_say_frame(fd, wire_write_body(&message, body.bytes, body.size));
    await_close(fd);
    close(fd);
    post_await_lines(1, ": a FORWARD announces 262145 more bytes, which is too much level=warn", 1);
    buffer_fini(&body);
}

Test(reader, a_stranger_with_the_id_of_a_member_does_not_keep_it_out)
{
    struct secret *secret = post_node(1)->settings.secret = post_node(2)->settings.secret = secret_new();
    secret_set(secret, "sesame");
    post_start(1);
    int strangers[2];
    for (int i = 0; i < 2; i++) {
        struct hello hello = post_hello(1000000);
        hello.has_secret = i == 1;
        strangers[i] = post_call_with(&hello);
        post_hear_hello(strangers[i], &hello);
    }
    post_start(2);
    struct letter *first = post_take(1, LETTER_CONNECTED);
    cr_assert_lt(first->link.connection, UINT64_C(1000000));
    letter_free(first);
    for (int i = 0; i < 2; i++) {
        close(strangers[i]);
        post_stop(i + 1);
    }
    secret_free(secret);
}
