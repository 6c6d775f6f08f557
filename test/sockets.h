/* sockets.h - simple functions for TCP sockets on 127.0.0.1, with which tests talk to the code under test. */
#ifndef TEST_SOCKETS_H
#define TEST_SOCKETS_H

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "check.h"
#include "ports.h"

#define WAIT_MS 30000 /* how long a test waits for an event */

static inline bool has_ipv6(void)
{
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in6 at = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    bool has = fd >= 0 && bind(fd, (struct sockaddr *)&at, sizeof at) == 0;
    close(fd);
    return has;
}

/* Listens on a port that port_hold() has reserved. */
static inline int plain_listen(uint16_t port, int backlog)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in address = loopback(port);

    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    cr_assert_eq(bind(fd, (struct sockaddr *)&address, sizeof address), 0);
    cr_assert_eq(listen(fd, backlog), 0);
    return fd;
}

static inline int plain_connect(uint16_t port)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in address = loopback(port);

    cr_assert_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    cr_assert_eq(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)), 0);
    return fd;
}

static inline void await_readable(int fd)
{
    struct pollfd ready = {.fd = fd, .events = POLLIN};

    cr_assert_eq(poll(&ready, 1, WAIT_MS), 1, "nothing came in time");
}

static inline int plain_accept(int listener)
{
    int fd;

    await_readable(listener);
    fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    cr_assert_geq(fd, 0);
    return fd;
}

static inline void plain_write(int fd, const void *bytes, size_t size)
{
    cr_assert_eq(send(fd, bytes, size, MSG_NOSIGNAL), (ssize_t)size);
}

/* Reads size bytes, or fewer if the connection ends. Returns the number of bytes. */
static inline size_t plain_read(int fd, void *bytes, size_t size)
{
    size_t got = 0;

    while (got < size) {
        ssize_t more;

        await_readable(fd);
        more = recv(fd, (uint8_t *)bytes + got, size - got, 0);
        if (more <= 0)
            break;
        got += (size_t)more;
    }
    return got;
}

/* Waits until the other end closes or resets the connection. It must not send anything before. */
static inline void await_close(int fd)
{
    uint8_t byte;

    cr_assert_eq(plain_read(fd, &byte, 1), (size_t)0);
}

#endif
