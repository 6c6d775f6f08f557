#include "net/door.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "sockets.h"
#include "unit/lib/post.h"

static struct mailraft_error err;
static struct door door;
static int holder;
static struct address address;

static void hold(void)
{
    address.port = port_hold(&holder);
}

static void release(void)
{
    close(holder);
}

static bool open_at(const char *host)
{
    const struct patience patience = {.deadline_us = clock_now_us() + RESOLVE_US};
    snprintf(address.host, sizeof address.host, "%s", host);
    return door_open(&door, &address, &patience, &err);
}

TestSuite(door, .init = hold, .fini = release, .timeout = 60);

/* Connects to an address, and expects the door to bring this connection. */
static void knock_at(const char *host)
{
    struct bell quiet;
    const struct patience patience = {.deadline_us = CLOCK_NEVER};
    struct address at = address;
    struct resolved resolved;
    snprintf(at.host, sizeof at.host, "%s", host);
    cr_assert(resolve(&at, &patience, &resolved, &err) && bell_init(&quiet, &err), "%s", err.message);
    cr_assert_null(door_knocked(&door));
    struct stream *caller = stream_connect(&resolved.list[0], CLOCK_NEVER, &quiet, &err);
    cr_assert_not_null(caller, "%s", err.message);
    struct pollfd fd = {.fd = door.fd, .events = POLLIN};
    cr_assert_eq(poll_until(&fd, 1, clock_now_us() + WAIT_MS * 1000), 1);
    struct stream *called = stream_accept(door_knocked(&door), &err);
    cr_assert_not_null(called, "%s", err.message);
    cr_assert_null(door_knocked(&door));
    stream_close(called);
    stream_close(caller);
    bell_fini(&quiet);
}

Test(door, is_at_all_addresses_of_its_host_that_this_machine_has)
{
    char expected[80], text[DOOR_TEXT_MAX];
    bool ipv6 = has_ipv6();
    cr_assert(open_at(POST_MANY_HOST), "%s", err.message);
    knock_at("127.0.0.1");
    if (ipv6)
        knock_at("::1");
    int length = snprintf(expected, sizeof expected, "127.0.0.1:%u", address.port);
    if (ipv6)
        snprintf(expected + length, sizeof expected - (size_t)length, ",[::1]:%u", address.port);
    cr_assert_str_eq(door_format(&door, text), expected);
    cr_assert(door.local);
    door_close(&door);
}

Test(door, is_not_local_if_other_machines_can_connect)
{
    cr_assert(open_at("0.0.0.0"), "%s", err.message);
    cr_assert_not(door.local);
    door_close(&door);
}

Test(door, waits_for_the_names_and_addresses_of_a_machine_that_has_just_started)
{
    cr_assert(open_at(POST_LATE_HOST), "%s", err.message);
    knock_at("127.0.0.1");
    door_close(&door);
}

Test(door, stays_closed_if_one_address_is_taken)
{
    int taken = plain_listen(address.port, 1);
    cr_assert_not(open_at(POST_MANY_HOST));
    cr_assert(error_is(&err, &BIND_ERROR));
    char expected[100];
    snprintf(expected, sizeof expected, "Couldn't bind to " POST_MANY_HOST ":%u: Address already in use", address.port);
    cr_assert_str_eq(err.message, expected);
    close(taken);
}

/* Returns the errno of binding or connecting a new socket to the door's port, or 0. */
static int attempt(bool binds)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in at = loopback(address.port);
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    int result = binds ? bind(fd, (struct sockaddr *)&at, sizeof at) : connect(fd, (struct sockaddr *)&at, sizeof at);
    int error = result == 0 ? 0 : errno;
    close(fd);
    return error;
}

Test(door, keeps_its_port_while_it_refuses)
{
    cr_assert(open_at(POST_MANY_HOST), "%s", err.message);
    for (int round = 0; round < 2; round++) {
        knock_at("127.0.0.1"); /* leaves a connection in TIME_WAIT */
        int waiting = plain_connect(address.port);
        await_readable(door.fd);
        door_refuse(&door);
        await_close(waiting);
        close(waiting);
        cr_assert_eq(attempt(false), ECONNREFUSED);
        cr_assert_eq(attempt(true), EADDRINUSE);
        cr_assert(door_admit(&door, 8, &err), "%s", err.message);
    }
    knock_at("127.0.0.1");
    door_close(&door);
}
