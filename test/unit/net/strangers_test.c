/* Tests that strangers cannot use up the node's descriptors, memory or time. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>

#include "base/clock.h"
#include "net/connections.h"
#include "sockets.h"

#define CLIENTS_MAX 300

static struct mailraft_error err;
static struct connections set;
static int log_file, ends[CLIENTS_MAX], count;
static size_t handed_bytes;

static void *on_opened(void *context, struct connection *connection, const char *peer, const char *local)
{
    (void)context, (void)peer, (void)local;
    return connection;
}

static size_t quit(void *session, const uint8_t *bytes, size_t size, size_t *wanted)
{
    (void)bytes, (void)wanted;
    handed_bytes += size;
    connection_close(session);
    return size;
}

static void on_closed(void *session)
{
    (void)session;
}

static bool always(void *session)
{
    (void)session;
    return true;
}

static void prepare(void)
{
    const struct clients_settings settings = {.connections_max = CLIENTS_MAX};
    const struct clients_calls calls = {.opened = on_opened, .bytes = quit, .closed = on_closed, .must_log_in = always};
    log_file = memfd_create("log", MFD_CLOEXEC);
    connections_init(&set, &settings, &calls, epoll_create1(EPOLL_CLOEXEC), log_open(log_file, 1, LOG_INFO, &err));
}

static void clear(void)
{
    connections_close(&set);
    connections_fini(&set);
    tls_free(set.settings.port.tls);
    log_close(set.log);
    close(log_file);
    close(set.epoll);
    while (count > 0)
        close(ends[--count]);
}

TestSuite(strangers, .init = prepare, .fini = clear, .timeout = 120);

static void come_and_say(const char *bytes, size_t size)
{
    struct endpoint peer = {.v4 = loopback(50000), .size = sizeof peer.v4};
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), 0);
    ends[count++] = pair[1];
    plain_write(pair[1], bytes, size);
    connections_add(&set, pair[0], &peer, false);
}

static void run_round(void)
{
    struct epoll_event events[CLIENTS_MAX];
    int ready = epoll_wait(set.epoll, events, CLIENTS_MAX, 0);
    connections_begin(&set, clock_now_us());
    for (int i = 0; i < ready; i++)
        connections_handle(events[i].data.ptr, events[i].events);
    connections_shake_hands(&set);
    connections_flush(&set);
}

/* Returns how many sockets the node has not closed. */
static int count_open(void)
{
    int open = 0;
    for (int i = 0; i < count; i++)
        open += poll(&(struct pollfd){.fd = ends[i]}, 1, 0) == 0;
    return open;
}

Test(strangers, never_hold_more_descriptors_than_max_clients)
{
    set.settings.connections_max = 3;
    for (int i = 1; i <= 20; i++) {
        come_and_say("quit", 4);
        cr_assert_eq(count_open(), i < 3 ? i : 3);
        if (i % 5 == 0)
            run_round();
    }
}

Test(strangers, are_read_in_small_portions)
{
    static const char MUCH[60000] = "";
    come_and_say(MUCH, sizeof MUCH);
    run_round();
    cr_assert_eq(handed_bytes, 4096u);
}

static size_t want_another_byte(void *session, const uint8_t *bytes, size_t size, size_t *wanted)
{
    (void)session, (void)bytes;
    handed_bytes = size;
    *wanted = size + 1;
    return 0;
}

Test(strangers, cannot_make_the_node_read_byte_by_byte)
{
    static const char LINE[15 * 4096] = "";
    set.calls.bytes = want_another_byte;
    come_and_say(LINE, sizeof LINE);
    for (int i = 0; i < 15; i++)
        run_round();
    cr_assert_eq(handed_bytes, sizeof LINE);
}

/* ---- TLS ---- */

static void use_tls(void)
{
    char folder[] = "/tmp/mailraft-strangers-XXXXXX", command[100];
    cr_assert_not_null(mkdtemp(folder));
    snprintf(command, sizeof command, "test/cluster/certificates %s 1", folder);
    cr_assert_eq(system(command), 0);
    struct tls_files files;
    snprintf(files.certificate, sizeof files.certificate, "%s/node1.crt", folder);
    snprintf(files.key, sizeof files.key, "%s/node1.key", folder);
    snprintf(files.authorities, sizeof files.authorities, "%s/ca.crt", folder);
    set.settings.port = (struct tls_port){.tls = tls_new(), .required = true};
    cr_assert(tls_load(set.settings.port.tls, &files, &err), "%s", err.message);
    snprintf(command, sizeof command, "rm -r %s", folder);
    cr_assert_eq(system(command), 0);
}

Test(strangers, cannot_hold_a_caller_beyond_its_deadline)
{
    static const char HELLO_REQUEST[9] = "\x16\3\3\0\4"; /* a caller skips any number of these */
    static char flood[10000 * sizeof HELLO_REQUEST];
    for (size_t i = 0; i < sizeof flood; i++)
        flood[i] = HELLO_REQUEST[i % sizeof HELLO_REQUEST];
    use_tls();
    struct endpoint any = {.v4 = loopback(0), .size = sizeof any.v4};
    struct stream *stream = stream_listen(&any, false, "any port", &err);
    cr_assert_not_null(stream, "%s", err.message);
    count = 2; /* the stream gets one of a pair of sockets, which holds the whole flood at once */
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    cr_assert_geq(dup2(ends[0], stream_fd(stream)), 0);
    plain_write(ends[1], flood, sizeof flood);
    cr_assert_not(stream_begin_tls(stream, &set.settings.port, TLS_CALLS_PEER, clock_now_us(), NULL, &err));
    cr_assert_eq(recv(ends[0], flood, 1, MSG_DONTWAIT), 1, "the caller has read on");
    stream_close(stream);
}

#define NO_HELLO "\x16 is no hello" /* the node closes the connection when it reads this */

static bool was_read(int client)
{
    char byte;
    return recv(ends[client], &byte, 1, MSG_DONTWAIT | MSG_PEEK) >= 0 || errno != EAGAIN;
}

/* Lets the clients' hellos into the queue, as if they had come this long ago. */
static void queue_hellos(int64_t ago_us)
{
    use_tls();
    for (int i = 0; i < 3 * CONNECTIONS_HANDSHAKES_MAX; i++) {
        come_and_say(NO_HELLO, strlen(NO_HELLO));
        connections_begin(&set, clock_now_us() - ago_us);
        connections_handle(TAILQ_LAST(&set.all, connection_list), EPOLLIN);
    }
}

Test(strangers, get_only_a_few_handshakes_in_each_round)
{
    queue_hellos(-3600 * INT64_C(1000000));
    connections_shake_hands(&set); /* the rest of this round has taken no time */
    connections_flush(&set);
    cr_assert(count_open() == count - 1 && was_read(0) && connections_busy(&set));
    connections_begin(&set, clock_now_us() - 60000000);
    connections_shake_hands(&set);
    connections_flush(&set);
    cr_assert_eq(count_open(), count - 1 - CONNECTIONS_HANDSHAKES_MAX);
}

Test(strangers, are_greeted_newest_first_if_they_have_waited_long_and_not_at_all_if_they_have_left)
{
    queue_hellos(1000000);
    run_round();
    cr_assert(was_read(count - 1) && !was_read(0));
    for (int i = 0; i < count; i++)
        shutdown(ends[i], SHUT_WR);
    run_round();
    cr_assert(count_open() == 0 && set.handshakes == 0);
}

Test(strangers, can_leave_only_a_few_hellos_unfinished)
{
    use_tls();
    for (int i = 0; i < CLIENTS_MAX; i++) {
        come_and_say("\x16\3\3\0\6\1\2\0\0\3\3", i % 2 == 0 ? 11 : 1); /* the 11 bytes announce 128 KiB */
        run_round();
    }
    cr_assert_eq(count_open(), CONNECTIONS_MIDWAY_MAX);
    await_close(ends[0]);
}
