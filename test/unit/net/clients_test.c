#include "net/clients.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "sockets.h"
#include "mailraftd/words.h"

#define SESSIONS_MAX 64
#define MIB          (1024 * 1024)

/* Orders that the test gives to the clients' thread by letter. */
enum order { ORDER_NOTHING, ORDER_SEND_TO_ALL, ORDER_UNPAUSE_ALL };

/* A session sends back every line that it gets, except for these commands:
 *     fill N   sends N bytes
 *     write N  sends N bytes as the reply to a write
 *     pause    reads nothing more until ORDER_UNPAUSE_ALL
 *     close    sends "bye" and closes the connection */
struct session {
    struct connection *connection;
    bool paused;
};

static struct mailraft_error err;
static struct clients_settings settings;
static struct clients_calls calls;
static struct clients *clients;
static struct pile *pile;
static struct log *state_log;
static int log_file, holder;

/* These belong to the clients' thread. The test may look at them after joining it. */
static struct session *sessions[SESSIONS_MAX];
static char
    events[1000]; /* the calls in their order: O opened, B bytes, L letter, G gathered, E ended, S stopping, C closed */
static char first_peer[100], first_local[100];
static int64_t due_us;

static atomic_int dues, closes, gathers;
static int letters, letters_then; /* how many have come, and how many before the stop */

static void note(char event)
{
    size_t length = strlen(events);
    if (length + 1 < sizeof events && (event != 'G' || length == 0 || events[length - 1] != 'G'))
        events[length] = event;
}

static void *on_opened(void *context, struct connection *connection, const char *peer, const char *local)
{
    struct session *session = memory_new(sizeof *session);
    int i = 0;
    cr_assert_eq(context, &settings);
    note('O');
    snprintf(first_peer, sizeof first_peer, "%s", peer);
    snprintf(first_local, sizeof first_local, "%s", local);
    session->connection = connection;
    while (sessions[i] != NULL)
        i++;
    sessions[i] = session;
    return session;
}

static bool reply_with(struct connection *connection, const void *bytes, size_t size)
{
    struct mailraft_buffer buffer = {.bytes = NULL};
    mailraft_buffer_put(&buffer, bytes, size);
    bool has_room = connection_send(connection, &buffer);
    buffer_fini(&buffer);
    return has_room;
}

static void fill(struct connection *connection, size_t size)
{
    char *bytes = malloc(size);
    memset(bytes, 'f', size);
    reply_with(connection, bytes, size);
    free(bytes);
}

static void take_line(struct session *session, const char *line, size_t size)
{
    if (strncmp(line, "fill ", 5) == 0)
        fill(session->connection, strtoul(line + 5, NULL, 10));
    else if (strncmp(line, "write ", 6) == 0) {
        fill(session->connection, strtoul(line + 6, NULL, 10));
        connection_note_write(session->connection);
    } else if (strncmp(line, "pause\n", size) == 0) {
        session->paused = true;
        connection_pause(session->connection, true);
    } else if (strncmp(line, "close\n", size) == 0) {
        reply_with(session->connection, "bye\n", 4);
        connection_close(session->connection);
    } else
        reply_with(session->connection, line, size);
}

static size_t on_bytes(void *of, const uint8_t *bytes, size_t size, size_t *wanted)
{
    struct session *session = of;
    size_t used = 0;
    (void)wanted;
    const uint8_t *end;
    note('B');
    while (!session->paused && (end = memchr(bytes + used, '\n', size - used)) != NULL) {
        size_t line = (size_t)(end + 1 - bytes) - used;
        take_line(session, (const char *)bytes + used, line);
        used += line;
    }
    return used;
}

static void on_ended(void *of)
{
    note('E');
    reply_with(((struct session *)of)->connection, "end\n", 4);
    connection_close(((struct session *)of)->connection);
}

static void on_drained(void *of)
{
    (void)of;
}

static void on_closed(void *of)
{
    int i = 0;
    note('C');
    while (sessions[i] != of)
        i++;
    sessions[i] = NULL;
    memory_free(of);
    closes++;
}

static void on_letter(void *context, struct letter *letter)
{
    cr_assert_eq(context, &settings);
    note('L');
    letters++;
    for (int i = 0; i < SESSIONS_MAX; i++)
        if (sessions[i] != NULL && letter->number == ORDER_SEND_TO_ALL)
            reply_with(sessions[i]->connection, "letter\n", 7);
        else if (sessions[i] != NULL && letter->number == ORDER_UNPAUSE_ALL) {
            sessions[i]->paused = false;
            connection_pause(sessions[i]->connection, false);
        }
    letter_free(letter);
}

static void on_gathered(void *context)
{
    cr_assert_eq(context, &settings);
    note('G');
    gathers++;
}

static int64_t deadline_us(void *context)
{
    cr_assert_eq(context, &settings);
    return due_us;
}

static void on_due(void *context, int64_t now_us)
{
    cr_assert_eq(context, &settings);
    cr_assert_geq(now_us, due_us);
    due_us = CLOCK_NEVER;
    dues++;
}

static void on_stopping(void *context)
{
    cr_assert_eq(context, &settings);
    note('S');
    letters_then = letters;
    for (int i = 0; i < SESSIONS_MAX; i++)
        if (sessions[i] != NULL) {
            reply_with(sessions[i]->connection, "stopping\n", 9);
            connection_close(sessions[i]->connection);
        }
}

static void open_clients(void)
{
    settings = (struct clients_settings){
        .too_many = WORDS_TOO_MANY,
        .listen = {.host = "127.0.0.1"},
        .connections_max = SESSIONS_MAX,
        .output_bytes_max = 64 * MIB,
        .output_total_max = 64 * MIB,
        .input_bytes_max = 64 * MIB,
        .client_stall_us = 60000000,
    };
    calls = (struct clients_calls){.context = &settings,
                                   .opened = on_opened,
                                   .bytes = on_bytes,
                                   .ended = on_ended,
                                   .drained = on_drained,
                                   .closed = on_closed,
                                   .letter = on_letter,
                                   .gathered = on_gathered,
                                   .deadline_us = deadline_us,
                                   .due = on_due,
                                   .stopping = on_stopping};
    due_us = CLOCK_NEVER;
    settings.listen.port = port_hold(&holder);
    pile = pile_new();
    log_file = memfd_create("log", MFD_CLOEXEC);
    state_log = log_open(log_file, 1, LOG_DEBUG, &err);
}

static void open_now(void)
{
    clients = clients_open(&settings, &calls, pile, state_log, &err);
    cr_assert_not_null(clients, "%s", err.message);
}

static void start(void)
{
    open_now();
    cr_assert(clients_start(clients, &err), "%s", err.message);
}

static void stop(void)
{
    if (clients == NULL)
        return;
    clients_stop(clients, 0);
    clients_free(clients);
    clients = NULL;
}

static void close_clients(void)
{
    stop();
    for (int i = 0; i < SESSIONS_MAX; i++)
        cr_assert_null(sessions[i]);
    pile_free(pile);
    log_close(state_log);
    close(log_file);
    close(holder);
}

TestSuite(clients, .init = open_clients, .fini = close_clients, .timeout = 120);

static void put_order(enum order order)
{
    struct letter *letter = letter_new(LETTER_REPLY);
    letter->number = order;
    pile_put(pile, LANE_INNER, letter);
}

static int client(void)
{
    return plain_connect(settings.listen.port);
}

static void say(int fd, const char *text)
{
    plain_write(fd, text, strlen(text));
}

static void hear(int fd, const char *text)
{
    char heard[200] = "";
    plain_read(fd, heard, strlen(text));
    cr_assert_str_eq(heard, text);
}

/* Makes a round trip. After it, everything that came before has been handled. */
static void ask(int fd)
{
    say(fd, "ask\n");
    hear(fd, "ask\n");
}

static void await_logged(const char *line)
{
    static char text[100000];
    int64_t until_us = clock_now_us() + WAIT_MS * 1000;
    do {
        ssize_t size = pread(log_file, text, sizeof text - 1, 0);
        text[size > 0 ? size : 0] = '\0';
        cr_assert_lt(clock_now_us(), until_us, "no \"%s\" in\n%s", line, text);
        poll(NULL, 0, 1);
    } while (strstr(text, line) == NULL);
}

/* ---- Opening ---- */

Test(clients, an_address_in_use_is_a_bind_error)
{
    open_now();
    cr_assert_null(clients_open(&settings, &calls, pile, state_log, &err));
    cr_assert(error_is(&err, &BIND_ERROR));
    char expected[100];
    snprintf(expected, sizeof expected, "Couldn't bind to 127.0.0.1:%u: Address already in use", settings.listen.port);
    cr_assert_str_eq(err.message, expected);
}

Test(clients, each_client_gets_a_session_that_knows_both_addresses)
{
    struct sockaddr_in here;
    socklen_t size = sizeof here;
    start();
    int fd = client();
    cr_assert_eq(getsockname(fd, (struct sockaddr *)&here, &size), 0);
    ask(fd);
    stop();
    char peer[100], local[100];
    snprintf(peer, sizeof peer, "127.0.0.1:%u", ntohs(here.sin_port));
    snprintf(local, sizeof local, "127.0.0.1:%u", settings.listen.port);
    cr_assert_str_eq(first_peer, peer);
    cr_assert_str_eq(first_local, local);
    close(fd);
}

/* ---- Reading and sending ---- */

Test(clients, a_line_that_comes_in_pieces_is_answered_whole)
{
    const char *text = "a line in pieces\n";
    start();
    int fd = client();
    for (const char *at = text; *at != '\0'; at++)
        plain_write(fd, at, 1);
    hear(fd, text);
    close(fd);
}

Test(clients, a_long_line_and_many_short_ones_come_back_as_they_were)
{
    enum { SIZE = 3 * MIB };
    char *sent = malloc(SIZE), *heard = malloc(SIZE);
    size_t said = 0, got = 0;
    start();
    int fd = client();
    for (int i = 0; i < SIZE; i++)
        sent[i] = (char)(i > MIB && i % 1000 == 999 ? '\n' : 'a' + i % 26);
    sent[SIZE - 1] = '\n';
    while (got < SIZE) {
        struct pollfd ready = {.fd = fd, .events = (short)(POLLIN | (said < SIZE ? POLLOUT : 0))};
        cr_assert_eq(poll(&ready, 1, WAIT_MS), 1);
        ssize_t count = said < SIZE ? send(fd, sent + said, SIZE - said, MSG_NOSIGNAL | MSG_DONTWAIT) : 0;
        said += count > 0 ? (size_t)count : 0;
        count = recv(fd, heard + got, SIZE - got, MSG_DONTWAIT);
        got += count > 0 ? (size_t)count : 0;
    }
    cr_assert_arr_eq(heard, sent, SIZE);
    free(sent);
    free(heard);
    close(fd);
}

Test(clients, a_round_handles_letters_then_sockets_and_then_gathers)
{
    open_now();
    put_order(ORDER_NOTHING);
    put_order(ORDER_NOTHING);
    int fd = client();
    say(fd, "before it started\n");
    cr_assert(clients_start(clients, &err));
    hear(fd, "before it started\n");
    stop();
    cr_assert_str_eq(events, "LLGOGBGSGC");
    close(fd);
}

Test(clients, a_letter_wakes_the_thread)
{
    start();
    int fd = client();
    ask(fd);
    for (int i = 0; i < 300; i++) {
        put_order(ORDER_SEND_TO_ALL);
        hear(fd, "letter\n");
        if (i % 30 == 0)
            poll(NULL, 0, 1); /* gives the thread time to fall asleep */
    }
    close(fd);
}

Test(clients, the_call_for_what_is_due_comes_at_its_deadline)
{
    int64_t until_us = clock_now_us() + WAIT_MS * 1000;
    due_us = clock_now_us() + 2000;
    start();
    while (dues == 0) {
        cr_assert_lt(clock_now_us(), until_us);
        poll(NULL, 0, 1);
    }
    stop();
    cr_assert_eq(dues, 1);
}

Test(clients, a_paused_client_waits_for_a_letter_while_others_go_on)
{
    start();
    int fd = client();
    int other = client();
    say(fd, "pause\none\n");
    say(fd, "two\n");
    for (int i = 0; i < 10; i++)
        ask(other);
    cr_assert_eq(recv(fd, &(char){0}, 1, MSG_DONTWAIT), -1);
    put_order(ORDER_UNPAUSE_ALL);
    hear(fd, "one\ntwo\n");
    close(fd);
    close(other);
}

Test(clients, a_client_that_does_not_read_delays_nobody_and_gets_everything_later)
{
    enum { SIZE = 20 * MIB };
    char *heard = malloc(SIZE);
    start();
    int fd = client();
    int other = client();
    say(fd, "fill 20971520\n");
    say(fd, "behind it\n");
    for (int i = 0; i < 10; i++)
        ask(other);
    cr_assert_eq(plain_read(fd, heard, SIZE), (size_t)SIZE);
    cr_assert_eq(heard[SIZE - 1], 'f');
    hear(fd, "behind it\n");
    free(heard);
    close(fd);
    close(other);
}

Test(clients, a_client_that_reads_nothing_for_too_long_is_closed)
{
    settings.client_stall_us = 20000;
    start();
    int fd = client();
    int other = client();
    say(fd, "fill 20971520\n");
    await_logged(": it has read nothing for 20 ms, though ");
    ask(other);
    close(fd);
    close(other);
}

/* ---- Ending ---- */

Test(clients, a_session_ends_when_its_client_closes_the_connection)
{
    int64_t until_us = clock_now_us() + WAIT_MS * 1000;
    start();
    int fd = client();
    ask(fd);
    close(fd);
    while (closes == 0) {
        cr_assert_lt(clock_now_us(), until_us);
        poll(NULL, 0, 1);
    }
}

Test(clients, a_session_ends_when_its_client_resets_the_connection)
{
    struct linger linger = {.l_onoff = 1, .l_linger = 0};
    start();
    int fd = client();
    ask(fd);
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger), 0);
    close(fd);
    await_logged("has gone: Connection reset by peer level=debug\n");
}

Test(clients, a_client_that_has_closed_its_sending_side_gets_its_replies)
{
    start();
    int fd = client();
    say(fd, "one\ntwo\n");
    shutdown(fd, SHUT_WR);
    hear(fd, "one\ntwo\nend\n");
    await_close(fd);
    close(fd);
}

Test(clients, the_last_reply_arrives_although_the_client_goes_on_sending)
{
    char *more = calloc(1, MIB);
    start();
    int fd = client();
    say(fd, "close\n");
    while (send(fd, more, MIB, MSG_NOSIGNAL | MSG_DONTWAIT) > 0)
        ;
    hear(fd, "bye\n");
    cr_assert_eq(recv(fd, more, 1, 0), 0, "%s", strerror(errno)); /* and no reset */
    free(more);
    close(fd);
}

/* ---- Limits ---- */

Test(clients, a_client_beyond_the_maximum_is_refused_until_another_one_leaves)
{
    settings.connections_max = 1;
    start();
    int fd = client();
    ask(fd);
    int other = client();
    hear(other, "-ERR max number of clients reached\r\n");
    await_close(other);
    close(other);
    say(fd, "close\n");
    hear(fd, "bye\n");
    await_close(fd);
    close(fd);
    other = client();
    ask(other);
    close(other);
}

Test(clients, accepting_goes_on_when_there_are_descriptors_again)
{
    struct rlimit limit = {.rlim_cur = 100, .rlim_max = 100};
    struct sockaddr_in address = loopback(settings.listen.port);
    int taken[100], count = 0, gathers_then, fd, other;
    start();
    other = client();
    ask(other);
    fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    while ((taken[count] = dup(fd)) >= 0)
        count++;
    cr_assert_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    await_logged("Clients have to wait: Couldn't accept a connection: Too many open files level=warn");
    gathers_then = gathers;
    poll(NULL, 0, 30);
    cr_assert_leq(gathers - gathers_then, 100, "it spins");
    ask(other);
    while (count > 0)
        close(taken[--count]);
    ask(fd);
    close(fd);
    close(other);
}

Test(clients, accepting_goes_on_when_a_client_has_gone)
{
    struct rlimit limit = {.rlim_cur = 100, .rlim_max = 100};
    struct sockaddr_in address = loopback(settings.listen.port);
    int taken[100], count = 0, fd, other;
    start();
    other = client();
    ask(other);
    fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    while ((taken[count] = dup(fd)) >= 0)
        count++;
    cr_assert_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    await_logged("Clients have to wait: Couldn't accept a connection: Too many open files level=warn");
    say(other, "close\n");
    hear(other, "bye\n");
    shutdown(other, SHUT_RDWR); /* keeps our descriptor, so that only the server's is given back */
    ask(fd);
    while (count > 0)
        close(taken[--count]);
    close(fd);
    close(other);
}

/* ---- Stopping ---- */

#define LAST_WORDS "letter\nstopping\n"

struct listener { /* a client on its own thread, which reads the last replies and then closes its end */
    struct thread thread;
    int fd;
    char heard[sizeof LAST_WORDS];
    bool was_closed; /* nothing followed them */
};

static void listen_to_the_end(void *context)
{
    struct listener *listener = context;
    char more;
    if (recv(listener->fd, listener->heard, sizeof LAST_WORDS - 1, MSG_WAITALL) > 0) {
        shutdown(listener->fd, SHUT_WR);
        listener->was_closed = recv(listener->fd, &more, 1, 0) <= 0;
    }
    close(listener->fd);
}

Test(clients, a_stop_handles_all_letters_and_sends_all_output)
{
    enum { SIZE = 8 * MIB };
    struct listener listener = {.heard = ""};
    char *heard = malloc(SIZE);

    start();
    listener.fd = client();
    ask(listener.fd);
    say(listener.fd, "fill 8388608\n");
    await_readable(listener.fd);
    put_order(ORDER_SEND_TO_ALL);
    cr_assert_eq(plain_read(listener.fd, heard, SIZE), (size_t)SIZE);
    cr_assert(thread_start(&listener.thread, "listener", listen_to_the_end, &listener, &err));
    clients_stop(clients, (int64_t)WAIT_MS * 1000);
    thread_join(&listener.thread);
    cr_assert_str_eq(listener.heard, LAST_WORDS);
    cr_assert(listener.was_closed);
    cr_assert_eq(closes, 1);
    free(heard);
}

struct late_reader { /* a client on its own thread, which reads its reply only when its session has ended */
    struct thread thread;
    int fd;
    size_t heard;
};

static void read_late(void *context)
{
    static char bytes[64 * 1024];
    struct late_reader *reader = context;
    while (closes == 0)
        poll(NULL, 0, 1);
    send(reader->fd, bytes, sizeof bytes, MSG_NOSIGNAL);
    for (ssize_t got; (got = recv(reader->fd, bytes, sizeof bytes, 0)) > 0; reader->heard += (size_t)got)
        ;
    close(reader->fd);
}

Test(clients, a_stop_waits_until_a_client_that_goes_on_sending_has_read_its_reply)
{
    start();
    struct late_reader reader = {.fd = client()};
    say(reader.fd, "fill 2000000\n");
    await_readable(reader.fd);
    cr_assert(thread_start(&reader.thread, "reader", read_late, &reader, &err));
    clients_stop(clients, (int64_t)WAIT_MS * 1000);
    thread_join(&reader.thread);
    cr_assert_eq(reader.heard, 2000000 + strlen("stopping\n"));
}

static void read_slowly(void *context)
{
    static char bytes[256 * 1024];
    struct late_reader *reader = context;
    for (ssize_t got; (got = recv(reader->fd, bytes, sizeof bytes, MSG_WAITALL)) > 0; reader->heard += (size_t)got)
        poll(NULL, 0, 10);
    close(reader->fd);
}

Test(clients, a_stop_waits_longer_for_a_client_that_goes_on_reading)
{
    start();
    struct late_reader reader = {.fd = client()};
    say(reader.fd, "fill 20971520\n"); /* takes at least 800 ms */
    await_readable(reader.fd);
    cr_assert(thread_start(&reader.thread, "reader", read_slowly, &reader, &err));
    clients_stop(clients, 200 * 1000);
    thread_join(&reader.thread);
    cr_assert_eq(reader.heard, 20971520 + strlen("stopping\n"));
}

static int64_t stop_by_us;

static int64_t stop_deadline_us(void *context)
{
    cr_assert_eq(context, &settings);
    return stop_by_us;
}

/* Returns a client whose reply has begun to come. */
static int start_with_deadline(const char *request)
{
    stop_by_us = clock_now_us() + (int64_t)WAIT_MS * 1000;
    calls.stop_deadline_us = stop_deadline_us;
    start();
    int fd = client();
    say(fd, request);
    await_readable(fd);
    return fd;
}

/* Is busy for a while, and then sends more before it reads, as ioredis may. No reset must come. */
static void assert_open_for(int fd, int ms)
{
    cr_assert_eq(poll(&(struct pollfd){.fd = fd}, 1, ms), 0);
    cr_assert_eq(send(fd, "\n", 1, MSG_NOSIGNAL), 1);
    cr_assert_eq(poll(&(struct pollfd){.fd = fd}, 1, 50), 0, "the connection was reset");
}

static void stop_in_steps(void *unused)
{
    (void)unused;
    clients_stop(clients, 20 * 1000);
}

Test(clients, a_stop_waits_for_the_close_of_a_client_that_may_not_have_read_the_reply_to_a_write, IS_SLOW)
{
    struct thread stopper;
    int fd = start_with_deadline("write 5\n");
    cr_assert(thread_start(&stopper, "stopper", stop_in_steps, NULL, &err));
    assert_open_for(fd, 1300);
    close(fd);
    thread_join(&stopper);
}

Test(clients, a_connection_that_its_session_closes_stays_open_for_the_reply_to_a_write, IS_SLOW)
{
    int fd = start_with_deadline("write 5\nclose\n");
    assert_open_for(fd, 1300);
    close(fd);
}

Test(clients, a_stop_waits_three_seconds_after_a_write_for_a_client_that_never_closes, IS_SLOW)
{
    int64_t began_us = clock_now_us();
    int fd = start_with_deadline("write 5\nfill 20971520\n");
    stop_in_steps(NULL);
    cr_assert_geq(clock_now_us(), began_us + 3000000);
    cr_assert_lt(clock_now_us(), stop_by_us);
    close(fd);
}

Test(clients, a_stop_waits_until_its_deadline_for_an_unsent_reply_to_a_write, IS_SLOW)
{
    int fd = start_with_deadline("fill 1000000\nwrite 5\n"); /* the node's socket takes this, but the client's not */
    stop_by_us = clock_now_us() + 4000000;
    stop_in_steps(NULL);
    cr_assert_geq(clock_now_us(), stop_by_us);
    close(fd);
}

Test(clients, a_stop_does_not_wait_for_its_deadline_if_only_replies_to_reads_are_unsent)
{
    int fd = start_with_deadline("fill 20971520\n");
    stop_in_steps(NULL);
    cr_assert_lt(clock_now_us(), stop_by_us);
    close(fd);
}

Test(clients, a_stop_handles_the_letters_that_were_put_before_it)
{
    enum { LETTERS = 20000 };

    start();
    for (int i = 0; i < LETTERS; i++)
        put_order(ORDER_NOTHING);
    stop();
    cr_assert_eq(letters_then, LETTERS);
}

static atomic_bool must_refuse;

static bool refuses(void *context)
{
    cr_assert_eq(context, &settings);
    return must_refuse;
}

static void mark_operator(void *session)
{
    cr_assert_not_null(session);
}

static void await_listening(uint16_t port)
{
    const struct sockaddr_in address = loopback(port);
    int64_t until_us = clock_now_us() + WAIT_MS * 1000;
    for (bool listens = false; !listens; poll(NULL, 0, 1)) {
        cr_assert_lt(clock_now_us(), until_us, "the port still refuses");
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        listens = connect(fd, (const struct sockaddr *)&address, sizeof address) == 0;
        close(fd);
    }
}

/* Without SO_REUSEADDR, the socket that holds the port is in the way of listen(2). */
Test(clients, a_port_that_cannot_listen_again_is_tried_until_it_can_and_keeps_no_operator_out)
{
    settings.listen_operator = settings.listen;
    int second_holder;
    settings.listen_operator.port = port_hold(&second_holder);
    calls.refuses = refuses;
    calls.mark_operator = mark_operator;
    must_refuse = true;
    start();
    int early = plain_connect(settings.listen_operator.port);
    ask(early);
    cr_assert_eq(setsockopt(holder, SOL_SOCKET, SO_REUSEADDR, &(int){0}, sizeof(int)), 0);
    must_refuse = false;
    ask(early);
    await_logged("Clients have to wait: Couldn't listen at");
    int late = plain_connect(settings.listen_operator.port);
    ask(late);
    ask(early);
    cr_assert_eq(setsockopt(holder, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    await_listening(settings.listen.port);
    close(late);
    close(early);
    close(second_holder);
}

Test(clients, a_stop_waits_only_briefly_for_a_client_that_does_not_read)
{
    start();
    int fd = client();
    say(fd, "fill 20971520\n");
    await_readable(fd);
    clients_stop(clients, 1000);
    cr_assert_eq(closes, 1);
    close(fd);
}

Test(clients, clients_that_were_never_started_can_be_stopped_and_freed)
{
    open_now();
    int fd = client();
    clients_stop(clients, 1000);
    clients_free(clients);
    clients = NULL;
    await_close(fd);
    close(fd);
}
