/* In most of these tests, node 1 has a real mailbox, and the test itself plays member 2. */
#include "mail/writer.h"

#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "mail/mailbox.h"
#include "sockets.h"
#include "unit/lib/post.h"

static struct mailraft_error err;

TestSuite(writer, .init = post_open, .fini = post_close, .timeout = 120);

Test(writer, reconnects_to_a_restarted_peer)
{
    post_start(1);
    for (int life = 1; life <= 3; life++) {
        post_start(2);
        letter_free(post_take(1, LETTER_CONNECTED));
        post_await_connected(1, 2, life);
        post_await_connected_bulk(1, 2, life);
        letter_free(post_take(2, LETTER_CONNECTED));
        post_send(1, 2, (uint64_t)life);
        cr_assert_eq(post_await_message(2), (uint64_t)life);
        post_stop(2);
        letter_free(post_take(1, LETTER_DISCONNECTED));
        post_await_lines(1, "Lost connection to 2 at ", 2 * life); /* one line per channel */
    }
}

Test(writer, finds_the_right_peer_among_its_hints_after_it_was_hung_up)
{
    const struct member *members = post_node(1)->settings.members.list;
    for (int id = 1; id <= 2; id++)
        post_start(id);
    struct letter *first = post_take(1, LETTER_REACHED);
    mailbox_hang_up(post_node(1)->mailbox, 2);
    letter_free(post_take(1, LETTER_LOST));
    post_send(1, 2, 7);
    cr_assert(mailbox_call(post_node(1)->mailbox, 2, &(struct hints){2, {members[2].peer, members[1].peer}}, &err));
    struct letter *second = post_take(1, LETTER_REACHED);
    cr_assert_eq(second->link.peer, 2);
    cr_assert_gt(second->link.connection, first->link.connection);
    letter_free(first);
    letter_free(second);
}

Test(writer, logs_once_that_a_peer_cannot_be_reached)
{
    post_start(1);
    post_await_lines(1, "Can't reach 2 at ", 3);
    post_await_lines(1, "Can't reach 3 at ", 3);
    post_stop(1);
    /* One line for each peer has no level debug. Repetitions and the bulk channel are logged at debug. */
    cr_assert_eq(post_count_lines(1, "Connection refused\n"), 2);
}

/* Accepts the next connection of node 1 on this channel, and reads its hello. Closes those on the other channel. */
static int accept_on(int listener, enum channel channel, struct hello *theirs)
{
    int fd = plain_accept(listener);
    while (post_hear_hello(fd, theirs) && theirs->channel != (uint32_t)channel) {
        close(fd);
        fd = plain_accept(listener);
    }
    cr_assert_eq(theirs->channel, (uint32_t)channel);
    cr_assert_eq(theirs->sender, 1);
    cr_assert_eq(theirs->receiver, 2);
    cr_assert_str_eq(theirs->cluster_name, "home");
    return fd;
}

static int accept_urgent(int listener, struct hello *theirs)
{
    return accept_on(listener, CHANNEL_URGENT, theirs);
}

static void say_answer(int fd, const struct hello *theirs, int32_t sender)
{
    post_two()->id = sender;
    struct hello ours;
    hello_make(&ours, post_two(), 1, (enum channel)theirs->channel, theirs->connection);
    post_two()->id = 2;
    post_say_frame(fd, wire_write_hello(&ours));
}

Test(writer, tries_all_addresses_of_a_peer, NEEDS("IPv6"))
{
    struct member *two = &post_node(1)->settings.members.list[1];
    snprintf(two->peer.host, sizeof two->peer.host, POST_MANY_HOST); /* 127.0.0.1 and ::1 */
    snprintf(post_node(2)->settings.listen.host, sizeof two->peer.host, "::1");
    if (!has_ipv6())
        cr_skip_test("skipped: no IPv6 here");
    post_start(2);
    post_start(1);
    post_await_lines(1, "Connected to 2 at " POST_MANY_HOST, 1);
}

Test(writer, warns_once_if_a_peer_is_on_another_machine_and_cannot_reach_us)
{
    static const char WARNING[] = "Other machines can't reach this node, and member 2 is at 192.0.2.1:";
    struct member *two = &post_node(1)->settings.members.list[1];
    snprintf(two->peer.host, sizeof two->peer.host, "192.0.2.1");
    post_start(1);
    post_await_lines(1, "Can't reach 2 at ", 4); /* two attempts on each channel */
    cr_assert_eq(post_count_lines(1, WARNING), 1);
    cr_assert_eq(post_count_lines(1, "Other machines"), 1, "member 3 is on this machine");
}

Test(writer, numbers_its_connections_upwards)
{
    int listener = plain_listen(post_port(2), 10);
    post_start(1);
    struct hello first;
    close(accept_urgent(listener, &first));
    cr_assert_geq(first.connection, 1u);
    struct hello next;
    for (uint64_t connection = first.connection + 1; connection < first.connection + 4; connection++) {
        close(accept_urgent(listener, &next));
        cr_assert_eq(next.connection, connection);
        cr_assert_eq(next.incarnation, first.incarnation);
    }
    close(listener);
}

Test(writer, refuses_an_answer_of_another_member_and_tries_again)
{
    int listener = plain_listen(post_port(2), 10);
    post_start(1);
    struct hello theirs;
    int fd = accept_urgent(listener, &theirs);
    say_answer(fd, &theirs, 3);
    await_close(fd);
    close(fd);
    post_await_lines(1, ": it is member 3, not 2 level=warn", 1);
    fd = accept_urgent(listener, &theirs);
    strcpy(post_two()->cluster_name, "away");
    say_answer(fd, &theirs, 2);
    strcpy(post_two()->cluster_name, "home");
    await_close(fd);
    close(fd);
    post_await_lines(1, ": it belongs to cluster \"away\", this node to \"home\" level=warn", 1);
    fd = accept_urgent(listener, &theirs);
    say_answer(fd, &theirs, 2);
    post_await_connected(1, 2, 1);
    struct letter *letter = post_take(1, LETTER_REACHED); /* the earlier attempts put none */
    cr_assert_eq(letter->link.connection, theirs.connection);
    letter_free(letter);
    close(fd);
    close(listener);
}

static void assert_own_link(const struct letter *letter, const struct hello *hello)
{
    cr_assert_eq(letter->link.peer, 2);
    cr_assert_eq(letter->link.channel, hello->channel);
    cr_assert_eq(letter->link.incarnation, mailbox_incarnation(post_node(1)->mailbox));
    cr_assert_eq(letter->link.incarnation, hello->incarnation);
    cr_assert_eq(letter->link.connection, hello->connection);
}

Test(writer, reports_each_connection_and_its_end_to_the_server)
{
    int listener = plain_listen(post_port(2), 10);
    post_two()->cluster_uuid.bytes[0] = 7;
    post_two()->rejoin_empty = true;
    post_start(1);
    struct letter *letter;
    struct hello theirs;
    for (int i = 0; i < 4; i++) {
        enum channel channel = i % 2 == 0 ? CHANNEL_URGENT : CHANNEL_BULK;
        int fd = accept_on(listener, channel, &theirs);
        say_answer(fd, &theirs, 2);
        letter = post_take_of(1, channel, LETTER_REACHED);
        assert_own_link(letter, &theirs);
        cr_assert_arr_eq(letter->hello.data_id.bytes, post_two()->data_id.bytes, DATA_ID_SIZE);
        cr_assert_eq(letter->hello.cluster_uuid.bytes[0], 7);
        cr_assert(letter->hello.rejoin_empty);
        letter_free(letter);
        close(fd);
        letter = post_take_of(1, channel, LETTER_LOST);
        assert_own_link(letter, &theirs);
        letter_free(letter);
    }
    close(listener);
}

/* Empties the pile of node 1. Returns whether a letter of this kind was there. */
static bool was_told(enum letter_kind kind)
{
    struct letter *letter;
    int64_t now_us;
    bool told = false;
    while ((letter = pile_take(post_node(1)->pile, LANE_CLIENTS, clock_now_us(), &now_us)) != NULL) {
        told = told || letter->kind == kind;
        letter_free(letter);
    }
    return told;
}

Test(writer, reports_a_connection_before_anything_is_sent_over_it)
{
    int listener = plain_listen(post_port(2), 10);
    post_start(1);
    post_send(1, 2, 1);
    struct hello theirs;
    int fd = accept_urgent(listener, &theirs);
    cr_assert_not(was_told(LETTER_REACHED));
    say_answer(fd, &theirs, 2);
    await_readable(fd); /* the message has arrived */
    cr_assert(was_told(LETTER_REACHED));
    close(fd);
    close(listener);
}

Test(writer, does_not_wait_for_the_writer_of_the_other_channel)
{
    int listener = plain_listen(post_port(2), 10);
    post_start(1);
    struct hello theirs, other;
    int bulk = -1, urgent = -1;
    while (bulk < 0 || urgent < 0) {
        int fd = plain_accept(listener);
        cr_assert(post_hear_hello(fd, &other));
        if (other.channel == CHANNEL_BULK && bulk < 0) {
            bulk = fd; /* gets no answer */
        } else if (other.channel == CHANNEL_URGENT && urgent < 0) {
            urgent = fd;
            theirs = other;
        } else {
            close(fd);
        }
    }
    say_answer(urgent, &theirs, 2);
    letter_free(post_take(1, LETTER_REACHED));
    post_send(1, 2, 1);
    await_readable(urgent);
    close(bulk);
    close(urgent);
    close(listener);
}

Test(writer, logs_the_bulk_channel_only_at_debug)
{
    post_start(1);
    post_start(2);
    post_await_connected(1, 2, 1);
    post_await_connected_bulk(1, 2, 1);
    post_stop(2);
    post_await_lines(1, "Lost connection to 2 at ", 2);
    post_await_lines(1, "Can't reach 2 at ", 2);
    post_stop(1);
    cr_assert_eq(post_count_lines(1, " channel=bulk"), post_count_lines(1, " channel=bulk level=debug\n"));
    cr_assert_geq(post_count_lines(1, " channel=bulk"), 2);
}

Test(writer, closes_a_connection_on_which_the_acceptor_sends)
{
    int listener = plain_listen(post_port(2), 10);
    post_start(1);
    struct hello theirs;
    int fd = accept_urgent(listener, &theirs);
    say_answer(fd, &theirs, 2);
    post_await_connected(1, 2, 1);
    plain_write(fd, "x", 1);
    await_close(fd);
    post_await_lines(1, ": it sent data on a connection that only we send on level=warn", 1);
    close(fd);
    close(accept_urgent(listener, &theirs));
    close(listener);
}

Test(writer, sends_the_newest_messages_from_before_the_connection)
{
    int listener = plain_listen(post_port(2), 10);
    const struct wire_rules rules = wire_rules_of(1, CHANNEL_URGENT, 0);
    post_start(1);
    for (uint64_t round = 1; round <= 20; round++)
        post_send(1, 2, round);
    struct hello theirs;
    int fd = accept_urgent(listener, &theirs);
    say_answer(fd, &theirs, 2);
    uint8_t head[WIRE_HEAD_BYTES], body[100];
    struct message message;
    struct batch *entries;
    struct mailraft_buffer none;
    struct wire_sizes sizes;
    for (uint64_t round = 5; round <= 20; round++) { /* without a connection, the outbox keeps the newest sixteen */
        cr_assert_eq(plain_read(fd, head, sizeof head), sizeof head);
        cr_assert(wire_read_head(head, &rules, &sizes, &err));
        cr_assert_leq(sizes.message, sizeof body);
        cr_assert_eq(plain_read(fd, body, sizes.message), sizes.message);
        cr_assert(wire_read_message(body, &sizes, &rules, &message, &entries, &none, &err), "%s", err.message);
        cr_assert_eq(message.round, round);
    }
    close(fd);
    close(listener);
}

Test(writer, stops_though_a_peer_never_reads, IS_SLOW)
{
    int listener = plain_listen(post_port(2), 10);
    post_start(1);
    struct hello theirs;
    int fd = accept_urgent(listener, &theirs);
    say_answer(fd, &theirs, 2);
    post_await_connected(1, 2, 1);
    for (uint64_t round = 1; round <= 300000; round++)
        post_send(1, 2, round);
    post_stop(1);
    close(fd);
    close(listener);
}

Test(writer, stops_while_it_connects_and_while_it_waits_for_an_answer)
{
    int listener = plain_listen(post_port(3), 10);
    int full[3];
    full[0] = plain_listen(post_port(2), 0);
    for (int i = 1; i < 3; i++) { /* fill the backlog, so that connecting to member 2 takes forever */
        struct sockaddr_in address = loopback(post_port(2));
        full[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        cr_assert(connect(full[i], (struct sockaddr *)&address, sizeof address) == 0 || errno == EINPROGRESS);
    }
    post_start(1);
    int fd = plain_accept(listener);
    struct hello theirs;
    cr_assert(post_hear_hello(fd, &theirs));
    post_stop(1);
    await_close(fd);
    close(fd);
    close(listener);
    for (int i = 0; i < 3; i++)
        close(full[i]);
}
