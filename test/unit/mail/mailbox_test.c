/* Tests of whole mailboxes that talk to each other. The parts of a mailbox have tests of their own: listener, arrivals,
 * reader and writer. */
#include "mail/mailbox.h"

#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "base/cargo/requests.h"
#include "mail/outbox.h"
#include "sockets.h"
#include "unit/lib/post.h"

static struct mailraft_error err;

TestSuite(mailbox, .init = post_open, .fini = post_close, .timeout = 120);

Test(mailbox, carries_messages_both_ways)
{
    post_start(1);
    post_start(2);
    post_send(1, 2, 5);
    post_send(2, 1, 6);
    letter_free(post_take(1, LETTER_CONNECTED));
    letter_free(post_take(2, LETTER_CONNECTED));
    cr_assert_eq(post_await_message(2), 5u);
    cr_assert_eq(post_await_message(1), 6u);
    post_await_connected(1, 2, 1);
    for (uint64_t round = 7; round < 1000; round++) {
        post_send(1, 2, round);
        cr_assert_eq(post_await_message(2), round);
        post_send(2, 1, round);
        cr_assert_eq(post_await_message(1), round);
    }
}

static void assert_entries_come(int id, const struct entry *first)
{
    struct letter *letter = post_take_of(id, CHANNEL_BULK, LETTER_MESSAGE);
    cr_assert_eq(letter->link.peer, 1);
    cr_assert_eq(letter->entries->count, 50u);
    cr_assert_eq(letter->entries->list[0]->size, first->size);
    cr_assert_arr_eq(letter->entries->list[0]->bytes, first->bytes, first->size);
    letter_free(letter);
}

Test(mailbox, sends_the_same_entries_to_all_peers_and_drops_its_references_afterwards)
{
    struct batch *entries = post_entries(50, 1000);
    struct entry *first = entry_hold(entries->list[0]);
    for (int id = 1; id <= 3; id++)
        post_start(id);
    for (int id = 2; id <= 3; id++) {
        post_await_connected_bulk(1, id, 1);
        for (int peers = 0; peers < 2; peers++)
            letter_free(post_take_of(id, CHANNEL_BULK, LETTER_CONNECTED));
    }
    for (int i = 0; i < 30; i++) /* 1.5 MiB, so that the writers must wait for the sockets */
        for (int id = 2; id <= 3; id++)
            post_send_entries(1, id, entries);
    batch_free(entries);
    for (int i = 0; i < 30; i++)
        for (int id = 2; id <= 3; id++)
            assert_entries_come(id, first);
    post_stop(1);
    cr_assert_eq(first->block->references, 1u);
    entry_drop(first);
}

Test(mailbox, has_as_much_room_on_the_bulk_channel_as_it_promises)
{
    struct batch *entries = post_entries(1, MAILBOX_BULK_BYTES / OUTBOX_UNCONNECTED_MAX - ENTRY_HEAD_BYTES);
    struct batch *largest = post_entries(1, POST_ENTRY_BYTES_MAX - ENTRY_HEAD_BYTES);
    post_start(1);
    for (int i = 1; i < OUTBOX_UNCONNECTED_MAX; i++)
        post_send_entries(1, 2, entries);
    post_send_entries(1, 2, largest);
    post_start(2);
    letter_free(post_take_of(2, CHANNEL_BULK, LETTER_CONNECTED));
    for (int i = 1; i <= OUTBOX_UNCONNECTED_MAX; i++) {
        struct letter *letter = post_take_of(2, CHANNEL_BULK, LETTER_MESSAGE);
        cr_assert_eq(letter->entries->bytes, i < OUTBOX_UNCONNECTED_MAX ? entries->bytes : largest->bytes);
        letter_free(letter);
    }
    batch_free(entries);
    batch_free(largest);
}

/* Starts nodes 1 and 2, and waits until their clients channels are connected. */
static void start_two(void)
{
    post_start(1);
    post_start(2);
    for (int id = 1; id <= 2; id++) {
        letter_free(post_take_of(id, CHANNEL_CLIENTS, LETTER_REACHED));
        letter_free(post_take_of(id, CHANNEL_CLIENTS, LETTER_CONNECTED));
    }
}

static uint8_t byte_of(uint64_t number, size_t at)
{
    return (uint8_t)(number * 31 + at * 7 + at / 251);
}

/* Forwards one request of this size, which is large or not. Its bytes depend on its number. */
static void forward(int from, raft_id to, uint64_t number, size_t size)
{
    struct message message = {.type_of_message = FORWARD, .server_id = from, .curr_term = 3};
    struct mailraft_buffer body = {.bytes = NULL}, large = {.bytes = NULL}, none = {.bytes = NULL};
    bool is_large = size >= REQUESTS_LARGE_BYTES;
    for (size_t at = 0; at < size; at++)
        mailraft_buffer_put(&large, &(uint8_t){byte_of(number, at)}, 1);
    requests_put(&body, &(struct request){REQUEST_COMMAND, number, 0, large.bytes, is_large ? 0 : size});
    mailbox_forward(post_node(from)->mailbox, to, &message, &body, is_large ? &large : &none);
    cr_assert(!is_large || large.bytes == NULL);
    buffer_fini(&body);
    buffer_fini(&large);
}

static void assert_forward_comes(int id, uint64_t number, size_t size)
{
    struct letter *letter = post_take_of(id, CHANNEL_CLIENTS, LETTER_MESSAGE);
    cr_assert_eq(letter->message.type_of_message, FORWARD);
    cr_assert_eq(letter->message.curr_term, 3u);
    cr_assert_null(letter->entries);
    struct request request;
    size_t at = 0;
    cr_assert(requests_next(&letter->body, &at, &request));
    cr_assert_eq(at, letter->body.size);
    cr_assert_eq(request.number, number);
    const uint8_t *bytes = letter->large.size > 0 ? letter->large.bytes : request.bytes;
    cr_assert_eq(letter->large.size + request.size, size);
    for (size_t i = 0; i < size; i++)
        cr_assert_eq(bytes[i], byte_of(number, i));
    letter_free(letter);
}

Test(mailbox, forwards_bodies_of_every_size_whole_and_in_order)
{
    static const size_t SIZES[] = {1, 2, 100, 1000, 4096, 30000, 60 * 1024, POST_ENTRY_BYTES_MAX};
    start_two();
    const size_t count = sizeof SIZES / sizeof *SIZES;
    for (uint64_t number = 0; number < 40; number++)
        forward(1, 2, number, SIZES[number * 3 % count]);
    for (uint64_t number = 0; number < 40; number++)
        assert_forward_comes(2, number, SIZES[number * 3 % count]);
    cr_assert_eq(mailbox_waiting_bytes(post_node(1)->mailbox, 2, CHANNEL_CLIENTS), 0u);
    cr_assert_eq(mailbox_waiting_bytes(post_node(1)->mailbox, 2, CHANNEL_URGENT), 0u);
}

Test(mailbox, drops_what_is_forwarded_without_a_connection)
{
    post_start(1);
    forward(1, 2, 1, 1000);
    cr_assert_eq(mailbox_waiting_bytes(post_node(1)->mailbox, 2, CHANNEL_CLIENTS), 0u);
    post_start(2);
    letter_free(post_take_of(1, CHANNEL_CLIENTS, LETTER_REACHED));
    forward(1, 2, 2, 1000); /* it is kept now, even if the writer has not flushed yet */
    letter_free(post_take_of(2, CHANNEL_CLIENTS, LETTER_CONNECTED));
    assert_forward_comes(2, 2, 1000);
}

Test(mailbox, carries_probes_over_every_channel_and_counts_their_bytes)
{
    post_start(1);
    post_start(2);
    for (enum channel channel = 0; channel < CHANNEL_COUNT; channel++) {
        struct message probe = {.type_of_message = LINK_PROBE, .server_id = 1, .round = 7};
        probe.stuck_channels = 5;
        probe.still_channels = 6;
        probe.wants_padding = true;
        probe.is_padded = channel != CHANNEL_URGENT;
        letter_free(post_take_of(2, channel, LETTER_CONNECTED));
        struct intake before = mailbox_intake(post_node(2)->mailbox, 1, channel);
        mailbox_send(post_node(1)->mailbox, 2, channel, &probe, NULL);
        struct letter *letter = post_take_of(2, channel, LETTER_MESSAGE);
        char text[MESSAGE_TEXT_MAX], expected[MESSAGE_TEXT_MAX];
        cr_assert_str_eq(message_describe(&letter->message, text, sizeof text),
                         message_describe(&probe, expected, sizeof expected));
        cr_assert(strstr(text, "stuck_channels=5 still_channels=6 wants_padding=1 is_padded=") != NULL, "%s", text);
        struct intake after = mailbox_intake(post_node(2)->mailbox, 1, channel);
        cr_assert(after.connection == letter->link.connection && !after.reader_is_behind);
        cr_assert_gt(after.bytes, before.bytes + (probe.is_padded ? PROBE_PADDING_BYTES : 0));
        cr_assert_eq(mailbox_intake(post_node(2)->mailbox, 3, channel).connection, 0u);
        letter_free(letter);
    }
}

Test(mailbox, opens_a_connection_anew_when_it_is_told_to)
{
    start_two();
    uint64_t first = mailbox_intake(post_node(2)->mailbox, 1, CHANNEL_CLIENTS).connection;
    mailbox_reconnect(post_node(1)->mailbox, 2, CHANNEL_CLIENTS);
    letter_free(post_take_of(1, CHANNEL_CLIENTS, LETTER_LOST));
    letter_free(post_take_of(1, CHANNEL_CLIENTS, LETTER_REACHED));
    cr_assert_gt(mailbox_intake(post_node(2)->mailbox, 1, CHANNEL_CLIENTS).connection, first);
    post_await_lines(1, "nothing arrives over it channel=clients", 1);
}

Test(mailbox, puts_the_uuid_into_every_hello_after_it_was_set)
{
    const struct cluster_uuid uuid = {"fedcba987654321"};
    post_start(1);
    mailbox_set_uuid(post_node(1)->mailbox, &uuid);
    post_start(2);
    struct letter *letter = post_take(2, LETTER_CONNECTED);
    cr_assert_arr_eq(letter->hello.cluster_uuid.bytes, uuid.bytes, CLUSTER_UUID_SIZE);
    letter_free(letter);
    letter = post_take(2, LETTER_REACHED);
    cr_assert_arr_eq(letter->hello.cluster_uuid.bytes, uuid.bytes, CLUSTER_UUID_SIZE);
    letter_free(letter);
}

Test(mailbox, cannot_open_at_a_taken_port_and_leaves_nothing_behind)
{
    int taken = plain_listen(post_port(1), 1);
    struct post_node *node = post_node(1);
    node->pile = pile_new();
    node->log = log_open(node->file, 1, LOG_DEBUG, &err);
    cr_assert_null(mailbox_open(&node->settings, node->pile, node->log, &err));
    cr_assert(error_is(&err, &BIND_ERROR));
    char expected[100];
    snprintf(expected, sizeof expected, "Couldn't bind to 127.0.0.1:%u: Address already in use", post_port(1));
    cr_assert_str_eq(err.message, expected);
    pile_free(node->pile);
    log_close(node->log);
    close(taken);
    post_start(1); /* the port is free again */
}

static bool yes(void *context)
{
    *(bool *)context = true;
    return true;
}

Test(mailbox, gives_up_opening_when_it_is_interrupted)
{
    struct post_node *node = post_node(1);
    node->pile = pile_new();
    node->log = log_open(node->file, 1, LOG_DEBUG, &err);
    snprintf(node->settings.listen.host, sizeof node->settings.listen.host, POST_HANGING_HOST);
    node->settings.interrupted = yes;
    bool asked = false;
    node->settings.context = &asked;
    cr_assert_null(mailbox_open(&node->settings, node->pile, node->log, &err));
    cr_assert(asked);
    cr_assert_not_null(strstr(err.message, "Couldn't resolve " POST_HANGING_HOST ": we are stopping"), "%s",
                       err.message);
    pile_free(node->pile);
    log_close(node->log);
}

Test(mailbox, stops_while_all_members_are_connected_and_sending)
{
    for (int id = 1; id <= 3; id++)
        post_start(id);
    for (int id = 1; id <= 3; id++)
        for (int peer = 1; peer <= 3; peer++)
            if (peer != id) {
                post_await_connected(id, peer, 1);
                post_await_connected_bulk(id, peer, 1);
            }
    for (uint64_t round = 1; round <= 1000; round++)
        for (int id = 1; id <= 3; id++)
            for (int peer = 1; peer <= 3; peer++)
                if (peer != id)
                    post_send(id, peer, round);
    for (int id = 1; id <= 3; id++)
        post_stop(id);
}
