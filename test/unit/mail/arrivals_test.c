#include "mail/arrivals.h"

#include <errno.h>
#include <stdatomic.h>

#include "base/clock.h"
#include "sockets.h"
#include "unit/lib/post.h"

static struct mailraft_error err;

TestSuite(arrivals, .init = post_open, .fini = post_close, .timeout = 120);

/* ---- Arrivals without a mailbox: the readers wait for a byte that never comes ---- */

static struct mailbox_shared shared;
static struct arrivals *arrivals;
static struct stream *listener;
static atomic_int running, most; /* how many readers run now, and how many ran at once at most */

static void wait_for_a_byte(void *context)
{
    struct arrival *arrival = context;
    int count = ++running, known = most;
    while (count > known && !atomic_compare_exchange_weak(&most, &known, count))
        ;
    struct mailraft_error ended;
    uint8_t byte;
    stream_read_full(arrival->stream, &byte, 1, CLOCK_NEVER, NULL, &ended);
    running--;
    arrivals_leave(arrival);
}

static void open_arrivals(void)
{
    struct endpoint endpoint = {.v4 = loopback(post_port(1)), .size = sizeof endpoint.v4};
    struct post_node *node = post_node(1);
    node->log = log_open(node->file, 1, LOG_DEBUG, &err);
    complaints_init(&shared.complaints, node->log);
    arrivals = arrivals_new(&shared);
    listener = stream_listen(&endpoint, false, "here", &err);
    cr_assert_not_null(listener, "%s", err.message);
}

static void close_arrivals(void)
{
    arrivals_shut(arrivals);
    cr_assert_not(arrivals_await_room(arrivals));
    arrivals_free(arrivals);
    stream_close(listener);
    complaints_fini(&shared.complaints);
    log_close(post_node(1)->log);
}

static int connect_stranger(void)
{
    cr_assert(arrivals_await_room(arrivals));
    int fd = plain_connect(post_port(1));
    cr_assert(arrivals_start(arrivals, stream_accept(listener, &err), wait_for_a_byte, &err), "%s", err.message);
    arrivals_sweep(arrivals);
    return fd;
}

static void assert_open(int fd)
{
    uint8_t byte;
    cr_assert_eq(recv(fd, &byte, 1, MSG_DONTWAIT), -1);
    cr_assert_eq(errno, EAGAIN);
}

Test(arrivals, too_many_strangers_make_the_oldest_one_leave)
{
    open_arrivals();
    int fds[ARRIVALS_STRANGERS_MAX + 2];
    for (int i = 0; i < ARRIVALS_STRANGERS_MAX; i++)
        fds[i] = connect_stranger();
    assert_open(fds[0]);
    for (int i = 0; i < 2; i++) {
        fds[ARRIVALS_STRANGERS_MAX + i] = connect_stranger();
        await_close(fds[i]);
        assert_open(fds[i + 1]);
    }
    close_arrivals();
    for (int i = 0; i < ARRIVALS_STRANGERS_MAX + 2; i++)
        close(fds[i]);
    cr_assert_geq(post_count_lines(1, ": it sent no complete hello before 63 others connected level=warn"), 1);
}

Test(arrivals, a_flood_does_not_push_out_another_host)
{
    open_arrivals();
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr.s_addr = inet_addr("127.0.0.10")};
    struct sockaddr_in to = loopback(post_port(1));
    int member = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), fds[2 * ARRIVALS_STRANGERS_MAX];
    cr_assert_eq(bind(member, (struct sockaddr *)&from, sizeof from), 0);
    cr_assert_eq(connect(member, (struct sockaddr *)&to, sizeof to), 0);
    cr_assert(arrivals_start(arrivals, stream_accept(listener, &err), wait_for_a_byte, &err), "%s", err.message);
    for (int i = 0; i < 2 * ARRIVALS_STRANGERS_MAX; i++)
        fds[i] = connect_stranger();
    assert_open(member);
    close_arrivals();
    close(member);
    for (int i = 0; i < 2 * ARRIVALS_STRANGERS_MAX; i++)
        close(fds[i]);
}

Test(arrivals, there_are_never_more_strangers_than_allowed)
{
    open_arrivals();
    int fds[5 * ARRIVALS_STRANGERS_MAX];
    for (int i = 0; i < 5 * ARRIVALS_STRANGERS_MAX; i++)
        fds[i] = connect_stranger();
    close_arrivals();
    for (int i = 0; i < 5 * ARRIVALS_STRANGERS_MAX; i++)
        close(fds[i]);
    cr_assert_leq(most, ARRIVALS_STRANGERS_MAX);
    cr_assert_eq(running, 0);
}

Test(arrivals, after_a_shutdown_every_connection_is_closed)
{
    open_arrivals();
    int before = connect_stranger();
    arrivals_shut(arrivals);
    await_close(before);
    int after = plain_connect(post_port(1));
    cr_assert(arrivals_start(arrivals, stream_accept(listener, &err), wait_for_a_byte, &err), "%s", err.message);
    await_close(after);
    close_arrivals();
    close(before);
    close(after);
}

/* ---- Arrivals of a whole mailbox ---- */

Test(arrivals, a_newer_connection_of_the_same_process_replaces_the_older_one)
{
    post_start(1);
    int older = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    int newer = post_call(2);
    await_close(older);
    post_await_link(1, LETTER_CONNECTED, 2); /* comes before the end of the older one */
    post_await_link(1, LETTER_DISCONNECTED, 1);
    post_say_round(newer, 8);
    cr_assert_eq(post_await_message(1), 8u);
    close(older);
    close(newer);
    post_await_link(1, LETTER_DISCONNECTED, 2);
}

Test(arrivals, a_connection_that_is_not_newer_is_refused)
{
    post_start(1);
    int fd = post_call(5);
    post_await_link(1, LETTER_CONNECTED, 5);
    struct hello hello = post_hello(5);
    post_assert_refused(&hello, "connection 5 of member 2 is not newer than its open connection 5");
    close(fd);
    post_await_link(1, LETTER_DISCONNECTED, 5);
}

Test(arrivals, a_closed_connection_keeps_no_later_one_out_whatever_its_number)
{
    struct hello ours = post_hello(6);
    post_start(1);
    int fd = post_call(UINT64_MAX);
    post_await_link(1, LETTER_CONNECTED, UINT64_MAX);
    close(fd);
    post_await_link(1, LETTER_DISCONNECTED, UINT64_MAX);
    int64_t deadline_us = clock_now_us() + WAIT_MS * 1000;
    struct hello theirs;
    bool heard;
    do { /* the connection still counts for a moment after LETTER_DISCONNECTED */
        fd = post_call_with(&ours);
        heard = post_hear_hello(fd, &theirs);
        close(fd);
    } while (!heard && clock_now_us() < deadline_us);
    cr_assert(heard);
}

Test(arrivals, a_peer_may_have_one_connection_per_channel)
{
    post_start(1);
    int urgent = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    int other = post_call_over(CHANNEL_BULK, 1);
    letter_free(post_take_of(1, CHANNEL_BULK, LETTER_CONNECTED));
    post_say_round(urgent, 3);
    cr_assert_eq(post_await_message(1), 3u);
    post_say_round(other, 4);
    letter_free(post_take_of(1, CHANNEL_BULK, LETTER_MESSAGE));
    close(urgent);
    close(other);
}

Test(arrivals, only_one_of_two_processes_with_the_same_id_is_heard)
{
    struct speaker first = *post_two();
    post_start(1);
    int fd = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    speaker_init(post_two(), &post_node(2)->settings);
    struct hello hello = post_hello(9);
    post_assert_refused(&hello, "another process with the id 2 is connected from 127.0.0.1:");
    *post_two() = first;
    post_say_round(fd, 3);
    cr_assert_eq(post_await_message(1), 3u); /* the first process is still heard */
    close(fd);
    post_await_link(1, LETTER_DISCONNECTED, 1);
    speaker_init(post_two(), &post_node(2)->settings);
    for (bool refused = true; refused;) { /* until the reader of the first process has left */
        hello = post_hello(1);
        fd = post_call_with(&hello);
        struct hello theirs;
        refused = !post_hear_hello(fd, &theirs);
        if (refused)
            close(fd);
    }
    post_await_link(1, LETTER_CONNECTED, 1);
    close(fd);
}

Test(arrivals, a_member_gets_in_though_too_many_strangers_are_connected)
{
    post_start(1);
    int strangers[100];
    for (int i = 0; i < 100; i++)
        strangers[i] = plain_connect(post_port(1));
    int member = post_call(1);
    post_await_link(1, LETTER_CONNECTED, 1);
    post_await_lines(1, ": it sent no complete hello before 63 others connected level=warn", 1);
    for (int i = 0; i < 100; i++)
        close(strangers[i]);
    close(member);
}

#define CROWD 300

/* A thread that keeps this many strangers connected. Each one that is closed is replaced at once. */
struct crowd {
    struct thread thread;
    atomic_bool ended;
};

static int begin_to_connect(void)
{
    struct sockaddr_in address = loopback(post_port(1));
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    (void)!connect(fd, (struct sockaddr *)&address,
                   sizeof address); /* the caller does not wait until it is connected */
    return fd;
}

static void crowd_main(void *context)
{
    struct crowd *crowd = context;
    struct pollfd fds[CROWD];
    for (int i = 0; i < CROWD; i++)
        fds[i] = (struct pollfd){.fd = begin_to_connect(), .events = POLLIN};
    while (!crowd->ended && poll(fds, CROWD, 10) >= 0)
        for (int i = 0; i < CROWD; i++)
            if (fds[i].revents != 0) {
                close(fds[i].fd);
                fds[i].fd = begin_to_connect();
            }
    for (int i = 0; i < CROWD; i++)
        close(fds[i].fd);
}

Test(arrivals, a_member_gets_in_while_silent_strangers_keep_coming)
{
    post_start(1);
    struct crowd crowd = {.ended = false};
    cr_assert(thread_start(&crowd.thread, "crowd", crowd_main, &crowd, &err), "%s", err.message);
    post_await_lines(1, ": it sent no complete hello before 63 others connected level=warn", 1);
    post_start(2);
    post_await_connected(2, 1, 1); /* although its writer waits no more than a second for an answer */
    crowd.ended = true;
    thread_join(&crowd.thread);
}
