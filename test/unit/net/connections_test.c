#include "net/connections.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "sockets.h"
#include "mailraftd/words.h"
#include "unit/lib/fake_clock.h"

#define CLIENTS_MAX 4
#define MS          1000
#define STALL_US    (100 * MS)
#define KIB         1024

/* A session that takes lines. The test sets how it behaves. */
struct session {
    struct connection *connection;
    char line[300];   /* the last line, or its first bytes */
    int lines, calls; /* how many came */
    size_t held;      /* bytes that the last call did not use */
    size_t wanted;    /* set by the test: what it reports as *wanted */
    int one_by_one;   /* set by the test: pauses after each line */
    int ended;
    int drained;
};

static struct mailraft_error err;
static struct connections connections;
static struct clients_settings settings;
static struct clients_calls calls;
static struct log *state_log;
static int log_file;
static int64_t now_us = 1000000000;

/* Clients are numbered from 0, in the order in which they came. */
static struct session *sessions[CLIENTS_MAX];
static int ends[CLIENTS_MAX];
static int opened, closed;

static bool reply_with(struct connection *connection, const void *bytes, size_t size)
{
    struct mailraft_buffer buffer = {.bytes = NULL};
    mailraft_buffer_put(&buffer, bytes, size);
    bool has_room = connection_send(connection, &buffer);
    buffer_fini(&buffer);
    return has_room;
}

static void *on_opened(void *context, struct connection *connection, const char *peer, const char *local)
{
    struct session *session = memory_new(sizeof *session);
    (void)context, (void)peer, (void)local;
    session->connection = connection;
    sessions[opened++] = session;
    return session;
}

static size_t on_bytes(void *of, const uint8_t *bytes, size_t size, size_t *wanted)
{
    struct session *session = of;
    size_t used = 0;
    const uint8_t *end;
    session->calls++;
    while ((end = memchr(bytes + used, '\n', size - used)) != NULL) {
        size_t length = (size_t)(end - bytes) - used;
        snprintf(session->line, sizeof session->line, "%.*s", (int)(length < 299 ? length : 299), bytes + used);
        session->lines++;
        used += length + 1;
        if (session->one_by_one) {
            connection_pause(session->connection, true);
            break;
        }
    }
    session->held = size - used;
    *wanted = session->wanted;
    return used;
}

static void on_ended(void *of)
{
    ((struct session *)of)->ended++;
}

static void on_drained(void *of)
{
    ((struct session *)of)->drained++;
}

static void on_closed(void *of)
{
    for (int i = 0; i < CLIENTS_MAX; i++)
        if (sessions[i] == of)
            sessions[i] = NULL;
    memory_free(of);
    closed++;
}

static void make_connections(void)
{
    settings = (struct clients_settings){
        .too_many = WORDS_TOO_MANY,
        .connections_max = CLIENTS_MAX,
        .output_bytes_max = 8 * KIB * KIB,
        .output_total_max = 16 * KIB * KIB,
        .input_bytes_max = KIB * KIB,
        .client_stall_us = STALL_US,
    };
    calls = (struct clients_calls){
        .opened = on_opened, .bytes = on_bytes, .ended = on_ended, .drained = on_drained, .closed = on_closed};
    log_file = memfd_create("log", MFD_CLOEXEC);
    state_log = log_open(log_file, 1, LOG_DEBUG, &err);
    connections_init(&connections, &settings, &calls, epoll_create1(EPOLL_CLOEXEC), state_log);
    fake_clock_start(&now_us, 0);
    connections_begin(&connections, now_us);
}

static void close_log(void)
{
    fake_clock_stop(); /* the log waits for its thread by the real clock */
    log_close(state_log);
}

static void free_connections(void)
{
    connections_close(&connections);
    cr_assert_eq(closed, opened);
    cr_assert_eq(connections.count, 0u);
    cr_assert_eq(connections.input_bytes, 0u);
    cr_assert_eq(connections.output_bytes, 0u);
    cr_assert_eq(connections.message_bytes, 0u);
    close(connections.epoll);
    connections_fini(&connections);
    if (state_log != NULL)
        close_log();
    close(log_file);
}

TestSuite(connections, .init = make_connections, .fini = free_connections, .timeout = 60);

/* Connects the next client. */
static struct session *come(void)
{
    struct endpoint peer = {.v4 = loopback((uint16_t)(50001 + opened)), .size = sizeof peer.v4};
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair), 0);
    ends[opened] = pair[1];
    connections_add(&connections, pair[0], &peer, false);
    return sessions[opened - 1];
}

/* Runs one round. Returns how many events epoll reported. */
static int run(void)
{
    struct epoll_event events[CLIENTS_MAX];
    int ready = epoll_wait(connections.epoll, events, CLIENTS_MAX, 0);
    connections_begin(&connections, now_us);
    for (int i = 0; i < ready; i++)
        connections_handle(events[i].data.ptr, events[i].events);
    connections_resume(&connections);
    connections_check(&connections);
    connections_flush(&connections);
    return ready;
}

/* Runs rounds until epoll reports nothing more. Hangs if it reports a connection again and again. */
static void run_all(void)
{
    run(); /* the end of this round may watch for more events */
    while (run() > 0)
        ;
}

static void say(int client, const void *bytes, size_t size)
{
    while (size > 0) {
        ssize_t sent = send(ends[client], bytes, size, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0)
            run();
        else {
            bytes = (const uint8_t *)bytes + sent;
            size -= (size_t)sent;
        }
    }
}

static void say_text(int client, const char *text)
{
    say(client, text, strlen(text));
}

/* Sends bytes without the end of a line. */
static void say_much(int client, size_t size)
{
    uint8_t *bytes = malloc(size);
    memset(bytes, 'm', size);
    say(client, bytes, size);
    free(bytes);
}

static void send_much(struct session *session, size_t size)
{
    uint8_t *bytes = malloc(size);
    memset(bytes, 'm', size);
    reply_with(session->connection, bytes, size);
    free(bytes);
}

static bool push_much(struct session *session, size_t size)
{
    struct mailraft_buffer message = {.bytes = memory_new(size), .size = size, .room = size};
    bool is_taken = connection_push(session->connection, &message);
    buffer_fini(&message);
    return is_taken;
}

/* Reads what has come, up to `most` bytes. Returns how many there were. */
static size_t hear(int client, size_t most)
{
    static uint8_t bytes[64 * KIB];
    size_t heard = 0;
    ssize_t got = 1;
    while (heard < most && got > 0) {
        got = recv(ends[client], bytes, most - heard < sizeof bytes ? most - heard : sizeof bytes, MSG_DONTWAIT);
        if (got > 0)
            heard += (size_t)got;
    }
    return heard;
}

static bool is_closed(int client)
{
    char byte;
    return recv(ends[client], &byte, 1, MSG_DONTWAIT) == 0;
}

/* Closes the log, and looks for a text in it. */
static void assert_logged(const char *line)
{
    static char text[100000];
    close_log();
    state_log = NULL;
    ssize_t size = pread(log_file, text, sizeof text - 1, 0);
    text[size > 0 ? size : 0] = '\0';
    cr_assert_not_null(strstr(text, line), "no \"%s\" in\n%s", line, text);
}

/* ---- Input that the session cannot use yet ---- */

Test(connections, an_idle_connection_needs_no_buffer)
{
    come();
    say_text(0, "one\ntwo\n");
    run_all();
    cr_assert_eq(sessions[0]->lines, 2);
    cr_assert_eq(sessions[0]->calls, 1);
    cr_assert_eq(connections.input_bytes, 0u);
}

Test(connections, the_rest_of_a_request_takes_no_more_memory_than_its_bytes)
{
    come();
    say_text(0, "one\ntw");
    run_all();
    cr_assert_eq(connections.input_bytes, 2u);
    say_text(0, "o\n");
    run_all();
    cr_assert_str_eq(sessions[0]->line, "two");
    cr_assert_eq(connections.input_bytes, 0u);
}

Test(connections, a_buffer_grows_with_the_bytes_that_have_come_and_not_with_those_announced)
{
    come();
    sessions[0]->wanted = 500 * KIB;
    say_much(0, 100 * KIB);
    run_all();
    cr_assert_eq(sessions[0]->held, (size_t)100 * KIB);
    cr_assert_leq(connections.input_bytes, (size_t)200 * KIB);
    say_much(0, 200 * KIB);
    run_all();
    cr_assert_leq(connections.input_bytes, (size_t)500 * KIB); /* as much as was wanted, not twice 300 KiB */
    say_much(0, 200 * KIB);
    say_text(0, "\nnext");
    run_all();
    cr_assert_eq(sessions[0]->lines, 1);
    cr_assert_eq(connections.input_bytes, 4u);
}

Test(connections, if_there_is_too_much_input_only_the_longest_wait_and_new_requests_are_read)
{
    connections.settings.input_bytes_max = 100 * KIB;
    for (int i = 0; i < 3; i++)
        come();
    for (int i = 0; i < 2; i++) {
        say_much(i, 60 * KIB);
        run_all();
    }
    cr_assert_eq(connections.input_bytes, (size_t)120 * KIB);
    say_text(1, "\n");
    say_text(2, "whole\npart");
    run_all();
    cr_assert_eq(sessions[1]->lines, 0);
    cr_assert_eq(sessions[2]->lines, 1);
    say_text(2, "\n");
    run_all();
    cr_assert_eq(sessions[2]->lines, 1);
    say_text(0, "\n"); /* there is room again */
    run_all();
    cr_assert_eq(sessions[0]->lines, 1);
    cr_assert_eq(sessions[1]->lines, 1);
    cr_assert_eq(sessions[2]->lines, 2);
}

Test(connections, if_there_is_too_much_input_requests_are_completed_one_by_one)
{
    for (int i = 0; i < 3; i++) {
        come();
        say_much(i, 60 * KIB);
        run_all();
    }
    connections.settings.input_bytes_max = 100 * KIB;
    for (int i = 2; i > 0; i--) {
        say_text(i, "\n");
        run_all();
        cr_assert_eq(sessions[i]->lines, 0);
    }
    say_text(0, "\n");
    run_all();
    for (int i = 0; i < 3; i++)
        cr_assert_eq(sessions[i]->lines, 1);
}

Test(connections, when_there_is_room_again_nobody_waits_for_a_silent_client)
{
    for (int i = 0; i < 3; i++) {
        come();
        say_much(i, 60 * KIB);
        run_all();
    }
    connections.settings.input_bytes_max = 130 * KIB;
    say_text(2, "\n");
    run_all();
    cr_assert_eq(sessions[2]->lines, 0);
    say_text(0, "\n");
    run_all();
    cr_assert_eq(sessions[1]->lines, 0);
    cr_assert_eq(sessions[2]->lines, 1);
}

Test(connections, if_there_is_too_much_input_little_is_read_from_a_new_client)
{
    come();
    say_much(0, 60 * KIB);
    run_all();
    connections.settings.input_bytes_max = 50 * KIB;
    come();
    say_much(1, 20 * KIB);
    run_all();
    cr_assert_eq(sessions[1]->held, (size_t)4 * KIB);
}

Test(connections, if_there_is_too_much_input_a_client_that_never_completes_its_request_is_closed)
{
    connections.settings.input_bytes_max = 100 * KIB;
    for (int i = 0; i < 2; i++) {
        come();
        say_much(i, 60 * KIB);
        run_all();
        now_us += STALL_US / 2;
    }
    cr_assert_eq(connections_deadline_us(&connections), now_us);
    run_all();
    cr_assert_null(sessions[0]);
    cr_assert_not_null(sessions[1]);
    cr_assert_eq(connections_deadline_us(&connections), INT64_MAX); /* there is room, so it may wait for ever */
    say_text(1, "\n");
    run_all();
    cr_assert_eq(sessions[1]->lines, 1);
    assert_logged(
        "Closed the connection of client 127.0.0.1:50001: nothing more of its request has come for 100 ms, and "
        "incomplete requests take more than 102400 bytes\n");
}

Test(connections, if_there_is_too_much_input_a_client_that_sends_slowly_is_not_closed)
{
    for (int i = 0; i < 3; i++) {
        come();
        say_much(i, 60 * KIB);
        run_all();
    }
    connections.settings.input_bytes_max = 100 * KIB;
    for (int i = 0; i < 10; i++) {
        now_us += STALL_US / 2;
        say_text(0, "m");
        run_all();
    }
    say_text(0, "\n");
    run_all();
    cr_assert_eq(sessions[0]->lines, 1);
    now_us += STALL_US - 1; /* the next one could not send before */
    run_all();
    say_text(1, "\n");
    run_all();
    cr_assert_eq(sessions[1]->lines, 1);
}

/* ---- Pausing ---- */

Test(connections, a_paused_session_gets_nothing_and_later_everything_in_order)
{
    come();
    sessions[0]->one_by_one = 1;
    say_text(0, "one\ntwo\nth");
    run_all();
    cr_assert_str_eq(sessions[0]->line, "one");
    say_text(0, "ree\n");
    run_all();
    cr_assert_eq(sessions[0]->lines, 1);
    connection_pause(sessions[0]->connection, false);
    cr_assert(connections_busy(&connections));
    run_all();
    cr_assert_str_eq(sessions[0]->line, "two");
    sessions[0]->one_by_one = 0;
    connection_pause(sessions[0]->connection, false);
    run_all();
    cr_assert_str_eq(sessions[0]->line, "three");
}

Test(connections, epoll_reports_the_input_of_a_paused_connection_only_once)
{
    come();
    connection_pause(sessions[0]->connection, true);
    say_text(0, "one\n");
    cr_assert_eq(run(), 1);
    cr_assert_eq(run(), 0);
    connection_pause(sessions[0]->connection, false);
    run_all();
    cr_assert_eq(sessions[0]->lines, 1);
}

Test(connections, a_connection_that_fails_while_it_is_paused_is_closed)
{
    come();
    connection_pause(sessions[0]->connection, true);
    close(ends[0]);
    run_all();
    cr_assert_eq(closed, 1);
}

/* ---- Sending ---- */

Test(connections, output_leaves_at_the_end_of_the_round)
{
    come();
    reply_with(sessions[0]->connection, "one ", 4);
    reply_with(sessions[0]->connection, "two\n", 4);
    cr_assert_eq(hear(0, 100), 0u);
    run();
    cr_assert_eq(hear(0, 100), 8u);
    cr_assert_eq(connections.output_bytes, 0u);
}

Test(connections, a_client_may_write_a_lot_before_it_reads)
{
    come();
    for (int i = 0; i < 3; i++) {
        send_much(sessions[0], KIB * KIB);
        say_text(0, "more\n");
        run_all();
    }
    cr_assert_eq(sessions[0]->lines, 3);
}

Test(connections, the_more_waits_for_others_the_less_may_wait_for_a_client)
{
    size_t full[3] = {0};
    connections.settings.output_total_max = 6 * KIB * KIB;
    for (int i = 0; i < 3; i++) {
        come();
        for (bool open = true; open; full[i] += 64 * KIB)
            open = reply_with(sessions[i]->connection, (uint8_t[64 * KIB]){0}, 64 * KIB);
        run_all();
    }
    cr_assert_eq(connection_load(sessions[2]->connection).room, 0u);
    cr_assert_lt(connection_load(come()->connection).room, (size_t)2 * KIB * KIB);
    cr_assert_gt(full[0], (size_t)3 * KIB * KIB);
    cr_assert_gt(full[0], full[1]);
    cr_assert_gt(full[1], full[2]);
    cr_assert_leq(connections.output_bytes, connections.settings.output_total_max);
    cr_assert_eq(connections.count, 4); /* nobody is closed because of the others */
}

Test(connections, a_slow_reader_is_not_read_from_until_it_has_read)
{
    size_t heard = 0;
    come();
    send_much(sessions[0], 6 * KIB * KIB);
    run_all();
    cr_assert_geq(connections.output_bytes, settings.output_bytes_max / 2);
    say_text(0, "more\n");
    run_all();
    cr_assert_eq(sessions[0]->lines, 0);
    while (heard < 6 * KIB * KIB) {
        heard += hear(0, 6 * KIB * KIB);
        run_all();
    }
    cr_assert_eq(sessions[0]->lines, 1);
    cr_assert_eq(connections_deadline_us(&connections), INT64_MAX);
}

Test(connections, a_session_learns_that_its_connection_is_full_and_later_that_it_has_drained)
{
    size_t heard = 0;
    come();
    cr_assert(reply_with(sessions[0]->connection, "x", 1));
    send_much(sessions[0], 6 * KIB * KIB);
    cr_assert_not(reply_with(sessions[0]->connection, "x", 1));
    run_all();
    cr_assert_eq(sessions[0]->drained, 0);
    while (heard < 6 * KIB * KIB + 2) {
        heard += hear(0, 64 * KIB);
        run_all();
    }
    cr_assert_eq(sessions[0]->drained, 1);
    cr_assert(reply_with(sessions[0]->connection, "x", 1));
    run_all();
    cr_assert_eq(sessions[0]->drained, 1);
}

Test(connections, a_client_that_reads_nothing_for_too_long_is_closed)
{
    come();
    send_much(sessions[0], 2 * KIB * KIB);
    run_all();
    cr_assert_eq(connections_deadline_us(&connections), now_us + STALL_US);
    now_us += STALL_US - 1;
    run_all();
    cr_assert_not_null(sessions[0]);
    now_us += 1;
    run_all();
    cr_assert_null(sessions[0]);
    cr_assert_eq(connections.output_bytes, 0u);
    assert_logged("Closed the connection of client 127.0.0.1:50001: it has read nothing for 100 ms, though ");
}

Test(connections, a_client_that_goes_on_sending_is_not_closed)
{
    come();
    send_much(sessions[0], 2 * KIB * KIB);
    for (int i = 0; i < 5; i++) {
        say_text(0, "more\n");
        run_all();
        now_us += STALL_US;
    }
    cr_assert_eq(sessions[0]->lines, 5);
}

Test(connections, a_client_that_reads_a_little_is_not_closed)
{
    come();
    send_much(sessions[0], 2 * KIB * KIB);
    run_all();
    for (int i = 0; i < 5; i++) {
        cr_assert_gt(hear(0, 40 * KIB), 0u); /* enough for the kernel to acknowledge something */
        now_us += STALL_US;
        run_all();
        cr_assert_not_null(sessions[0], "after %d", i);
    }
}

Test(connections, a_client_that_reads_gets_answers_beyond_all_limits)
{
    come();
    for (int i = 0; i < 4; i++)
        send_much(sessions[0], settings.output_bytes_max + KIB * KIB);
    for (size_t left = 4 * (settings.output_bytes_max + KIB * KIB); left > 0; now_us += 10 * STALL_US) {
        left -= hear(0, left);
        run_all();
        cr_assert_not_null(sessions[0]);
    }
}

Test(connections, if_far_too_much_waits_for_clients_that_do_not_read_the_fullest_is_closed)
{
    static const size_t MIBS[] = {6, 12, 5, 30};
    connections.settings.client_stall_us = 1000 * STALL_US;
    connections.settings.output_excess_max = 2 * KIB * KIB;
    for (int i = 0; i < 4; i++)
        send_much(come(), MIBS[i] * KIB * KIB);
    run_all();
    cr_assert_eq(connections.count, 4u, "each client has a moment to begin");
    for (int64_t until_us = now_us + 1000 * MS; now_us < until_us;) {
        cr_assert_gt(hear(3, 80 * KIB), 0u);
        now_us = connections_deadline_us(&connections);
        run_all();
    }
    cr_assert_null(sessions[1]);
    cr_assert_eq(connections.count, 3u, "the output of the client that reads is not held against the others");
    assert_logged("Closed the connection of client 127.0.0.1:50002: more than 18874368 bytes of replies wait for "
                  "clients that do not read, and the most for this one: ");
}

Test(connections, the_time_to_build_an_answer_does_not_count_against_its_client)
{
    come();
    now_us += 1000 * MS; /* within the round */
    send_much(sessions[0], 2 * settings.output_total_max);
    now_us += STALL_US - 1;
    run_all();
    cr_assert_not_null(sessions[0]);
    now_us++;
    run_all();
    cr_assert_null(sessions[0]);
}

Test(connections, a_client_that_has_read_late_in_a_long_round_is_not_idle)
{
    connections.settings.client_stall_us = 1000 * STALL_US;
    send_much(come(), 2 * settings.output_total_max);
    now_us += 1000 * MS; /* within the round */
    cr_assert_gt(hear(0, 40 * KIB), 0u);
    connections_check(&connections);
    run_all();
    cr_assert_not_null(sessions[0]);
    now_us += 1000 * MS;
    run_all();
    cr_assert_null(sessions[0]);
}

Test(connections, exhausted_memory_closes_even_a_client_that_has_just_read)
{
    static struct headroom exhausted = {.bytes = -KIB * KIB, .margin_bytes = KIB * KIB};
    connections.settings.headroom = &exhausted;
    send_much(come(), 2 * KIB * KIB);
    now_us++; /* within the round */
    cr_assert_gt(hear(0, 40 * KIB), 0u);
    connections_check(&connections);
    connections_flush(&connections);
    cr_assert_null(sessions[0]);
}

Test(connections, large_reads_wait_for_room_and_only_idle_clients_with_such_reads_make_way)
{
    const size_t size = 12 * KIB * KIB;
    connections.settings.client_stall_us = 1000 * STALL_US;
    connections.settings.output_excess_max = 12 * KIB * KIB;
    send_much(come(), size); /* as for pops */
    cr_assert(connection_admit(come()->connection, size));
    send_much(sessions[1], size);
    cr_assert_not(connection_admit(come()->connection, size + 1));
    cr_assert_not(connection_admit(come()->connection, size));
    run_all();
    cr_assert_eq(connections.count, 4u, "each client has a moment to begin");
    while (sessions[3]->drained == 0) {
        now_us = connections_deadline_us(&connections);
        run_all();
    }
    cr_assert_not_null(sessions[0]);
    cr_assert_null(sessions[1]);
    cr_assert_eq(sessions[2]->drained, 0, "there is room for only one, and the smaller goes first");
    cr_assert(connection_admit(sessions[3]->connection, size));
}

Test(connections, a_client_that_is_too_slow_for_its_messages_is_closed)
{
    come();
    push_much(sessions[0], settings.output_bytes_max + KIB * KIB); /* a single message may have any size ... */
    cr_assert_gt(connections.output_bytes, settings.output_bytes_max);
    push_much(sessions[0], 1); /* ... but no other may follow it */
    push_much(sessions[0], 1);
    cr_assert_eq(connections.output_bytes, 0u);
    run_all();
    cr_assert_null(sessions[0]);
    assert_logged("Closed the connection of client 127.0.0.1:50001: more than 8388608 bytes of messages wait for it\n");
}

static void run_stalls(void)
{
    for (int i = 0; i < 3; i++, now_us += STALL_US)
        run_all();
}

Test(connections, a_subscriber_may_stall_until_half_of_the_total_limit_is_used)
{
    connections.settings.spares_subscribers = true;
    push_much(come(), 2 * KIB * KIB);
    send_much(sessions[0], 10);
    push_much(come(), 1);
    send_much(sessions[1], 2 * KIB * KIB);
    run_stalls();
    cr_assert_not_null(sessions[0]);
    cr_assert_null(sessions[1], "its answers wait, and not its messages");
    push_much(come(), 7 * KIB * KIB);
    run_stalls();
    cr_assert_lt(connections.output_bytes, settings.output_total_max / 2);
    cr_assert_eq(connections.count, 1u);
}

Test(connections, a_subscriber_may_not_stall_if_it_is_closing_or_memory_is_tight_or_the_config_says_so)
{
    static struct headroom tight = {.bytes = 100 * KIB * KIB, .margin_bytes = 60 * KIB * KIB};
    for (int i = 0; i < 3; i++) {
        connections.settings.spares_subscribers = i != 0;
        connections.settings.headroom = i == 1 ? &tight : NULL;
        push_much(come(), 2 * KIB * KIB);
        if (i == 2)
            connection_close(sessions[i]->connection);
        run_stalls();
        cr_assert_null(sessions[i], "case %d", i);
    }
}

Test(connections, messages_may_exceed_the_total_limit_until_memory_is_tight)
{
    static struct headroom headroom = {.bytes = 1000 * KIB * KIB, .margin_bytes = 60 * KIB * KIB};
    connections.settings.headroom = &headroom;
    connections.settings.message_excess_max = connections.settings.output_excess_max = 100 * KIB * KIB;
    for (int i = 0; i < 4; i++)
        push_much(come(), 7 * KIB * KIB);
    run_all();
    cr_assert_eq(connections.count, 4u);
    headroom.bytes = 100 * KIB * KIB;
    push_much(sessions[0], 1);
    run_all();
    cr_assert_eq(connections.count, 3u);
}

Test(connections, messages_beyond_the_total_limit_delay_no_large_read)
{
    connections.settings.message_excess_max = connections.settings.output_excess_max = 8 * KIB * KIB;
    for (int i = 0; i < 3; i++)
        push_much(come(), 7 * KIB * KIB + 512 * KIB);
    cr_assert_gt(connections.output_bytes, settings.output_total_max + 4 * KIB * KIB);
    cr_assert(connection_admit(come()->connection, KIB * KIB));
}

Test(connections, messages_beyond_the_total_limit_stop_no_pipeline)
{
    connections.settings.message_excess_max = connections.settings.output_excess_max = 100 * KIB * KIB;
    for (int i = 0; i < 3; i++)
        push_much(come(), 7 * KIB * KIB + 512 * KIB);
    static const uint8_t replies[2 * KIB * KIB];
    cr_assert(reply_with(come()->connection, replies, sizeof replies));
}

Test(connections, answers_do_not_count_as_messages_and_are_not_thrown_away_with_them)
{
    come();
    send_much(sessions[0], settings.output_total_max + KIB * KIB);
    cr_assert(push_much(sessions[0], settings.output_bytes_max));
    cr_assert(push_much(sessions[0], 1));
    cr_assert_not(push_much(sessions[0], 1));
    run_all();
    cr_assert_gt(connections.output_bytes, settings.output_total_max);
}

Test(connections, if_too_many_messages_wait_the_client_with_most_is_closed)
{
    for (int i = 0; i < 4; i++)
        come();
    push_much(sessions[0], 6 * KIB * KIB);
    push_much(sessions[1], 8 * KIB * KIB);
    push_much(sessions[2], 5 * KIB * KIB);
    send_much(sessions[3], 9 * KIB * KIB);
    push_much(sessions[2], 1);
    run_all();
    cr_assert_null(sessions[1]);
    cr_assert_eq(connections.count, 3u);
    assert_logged("Closed the connection of client 127.0.0.1:50002: more than 16777216 bytes of messages wait for "
                  "all clients, and the most for this one: ");
}

/* ---- Ending ---- */

Test(connections, a_client_that_has_closed_its_sending_side_gets_its_reply)
{
    come();
    say_text(0, "one\ntw");
    shutdown(ends[0], SHUT_WR);
    run_all();
    cr_assert_eq(sessions[0]->lines, 1);
    cr_assert_eq(sessions[0]->ended, 1);
    cr_assert_eq(connections.input_bytes, 0u);
    reply_with(sessions[0]->connection, "answer", 6);
    connection_close(sessions[0]->connection);
    run_all();
    cr_assert_eq(closed, 1);
    cr_assert_eq(hear(0, 100), 6u);
    cr_assert(is_closed(0));
    cr_assert(TAILQ_EMPTY(&connections.all));
    assert_logged("Client 127.0.0.1:50001 has gone: it closed the connection level=debug\n");
}

Test(connections, the_end_of_a_client_comes_after_all_requests_that_a_pause_has_held_back)
{
    come();
    sessions[0]->one_by_one = 1;
    say_text(0, "one\ntwo\nthree\n");
    run();
    shutdown(ends[0], SHUT_WR);
    for (int lines = 1; lines < 3; lines++) {
        cr_assert_eq(sessions[0]->lines, lines);
        cr_assert_eq(sessions[0]->ended, 0);
        connection_pause(sessions[0]->connection, false);
        run();
    }
    cr_assert_str_eq(sessions[0]->line, "three");
    connection_pause(sessions[0]->connection, false);
    run_all();
    cr_assert_eq(sessions[0]->ended, 1);
}

Test(connections, a_closing_connection_sends_what_waits_and_nothing_more)
{
    size_t heard = 0;
    come();
    send_much(sessions[0], 2 * KIB * KIB);
    connection_close(sessions[0]->connection);
    reply_with(sessions[0]->connection, "x", 1);
    run_all();
    cr_assert_eq(closed, 0);
    while (closed == 0) {
        heard += hear(0, KIB * KIB);
        run_all();
    }
    heard += hear(0, 2 * KIB * KIB);
    cr_assert_eq(heard, (size_t)2 * KIB * KIB);
    cr_assert(is_closed(0));
}

Test(connections, a_closed_connection_waits_for_its_client_but_not_for_ever)
{
    come();
    connection_close(sessions[0]->connection);
    run_all();
    cr_assert_eq(closed, 1);
    cr_assert_eq(connections.count, 0u);
    cr_assert(is_closed(0));
    say_text(0, "more, which nobody reads");
    run_all();
    cr_assert_not(TAILQ_EMPTY(&connections.all));
    now_us = connections_deadline_us(&connections);
    run_all();
    cr_assert(TAILQ_EMPTY(&connections.all));
    assert_logged("Client 127.0.0.1:50001 has gone: its session closed the connection level=debug\n");
}

Test(connections, a_closed_connection_stays_while_its_client_reads_what_is_in_the_socket)
{
    connections.settings.client_stall_us = 100 * STALL_US;
    come();
    send_much(sessions[0], 100 * KIB);
    connection_close(sessions[0]->connection);
    run_all();
    cr_assert_eq(closed, 1);
    for (int i = 0; i < 15; i++) {
        if (i == 8)
            cr_assert_eq(hear(0, 70 * KIB), (size_t)70 * KIB);
        now_us = connections_deadline_us(&connections);
        run_all();
        cr_assert_not(TAILQ_EMPTY(&connections.all), "after %d", i);
    }
    now_us += connections.settings.client_stall_us;
    run_all();
    cr_assert(TAILQ_EMPTY(&connections.all));
}

Test(connections, a_closed_connection_ends_though_its_client_sends_for_ever)
{
    come();
    connection_close(sessions[0]->connection);
    run_all();
    for (int i = 0; i < 30 && !TAILQ_EMPTY(&connections.all); i++) {
        now_us += 500000;
        say_text(0, "more of an endless line");
        run_all();
    }
    cr_assert(TAILQ_EMPTY(&connections.all));
}

Test(connections, a_client_gets_its_last_reply_though_it_first_sends_all_that_it_has)
{
    size_t heard = 0;
    come();
    send_much(sessions[0], 2 * KIB * KIB);
    connection_close(sessions[0]->connection);
    for (int i = 0; i < 10; i++) { /* ... while its replies wait, ... */
        say_much(0, KIB * KIB);
        run_all();
    }
    while (closed == 0) {
        heard += hear(0, KIB * KIB);
        run_all();
    }
    for (int i = 0; i < 10; i++) { /* ... and when they are all in the socket */
        now_us = connections_deadline_us(&connections) - 1;
        say_much(0, KIB * KIB);
        run_all();
    }
    cr_assert_eq(heard + hear(0, 2 * KIB * KIB), (size_t)2 * KIB * KIB);
    cr_assert(is_closed(0));
    connections_end_leaving(&connections); /* unless its descriptor is needed */
    run_all();
    cr_assert(TAILQ_EMPTY(&connections.all));
}

/* ---- Coming and going ---- */

Test(connections, a_client_beyond_the_maximum_is_refused_with_a_reason)
{
    struct endpoint peer = {.v4 = loopback(50009), .size = sizeof peer.v4};
    char text[100] = "";
    for (int i = 0; i < CLIENTS_MAX; i++)
        come();
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), 0);
    plain_write(pair[1], "one\n", 4);
    connections_add(&connections, pair[0], &peer, false);
    cr_assert_eq(connections.count, (size_t)CLIENTS_MAX);
    cr_assert_eq(plain_read(pair[1], text, 36), 36u);
    cr_assert_eq(recv(pair[1], text + 36, 1, 0), 0); /* and no reset */
    cr_assert_str_eq(text, "-ERR max number of clients reached\r\n");
    close(pair[1]);
    assert_logged("Refused client 127.0.0.1:50009: 4 clients are connected, the maximum (max_clients)\n");
}

Test(connections, after_the_end_of_reading_output_is_still_sent)
{
    come();
    connections_stop_reading(&connections);
    say_text(0, "one\n");
    reply_with(sessions[0]->connection, "answer", 6);
    run_all();
    cr_assert_eq(sessions[0]->lines, 0);
    cr_assert_eq(hear(0, 100), 6u);
}
