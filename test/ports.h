/* ports.h - reserves ports of 127.0.0.1 for tests and benchmarks, also while no program listens on them. */
#ifndef TEST_PORTS_H
#define TEST_PORTS_H

#include <arpa/inet.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

static inline struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

/* Returns a port from 10000 to 30000, below those that the kernel assigns. *holder gets the socket that reserves it.
 * That socket is bound without SO_REUSEADDR, so no other test can reserve the same port. Then it gets SO_REUSEADDR, so
 * that a server, which sets it too, can bind and listen. */
static inline uint16_t port_hold(int *holder)
{
    *holder = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    uint32_t draw;
    for (int tries = 0; tries < 1000 && getrandom(&draw, sizeof draw, 0) == sizeof draw; tries++) {
        struct sockaddr_in address = loopback((uint16_t)(10000 + draw % 20000));
        if (bind(*holder, (struct sockaddr *)&address, sizeof address) == 0 &&
            setsockopt(*holder, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0)
            return ntohs(address.sin_port);
    }
    perror("Couldn't reserve a port");
    abort();
}

#endif
