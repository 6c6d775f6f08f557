#include "crowd.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "load.h"

static int write_set(struct crowd *crowd, char request[CROWD_REQUEST_MAX])
{
    crowd->state = crowd->state * 6364136223846793005u + 1442695040888963407u;
    return snprintf(request, CROWD_REQUEST_MAX, "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012ld\r\n$%d\r\n%0*d\r\n",
                    (long)((crowd->state >> 33) % (uint64_t)crowd->keys), LOAD_VALUE_BYTES, LOAD_VALUE_BYTES, 0);
}

static void send_next(struct crowd *crowd, int i)
{
    char request[CROWD_REQUEST_MAX];
    int size = write_set(crowd, request);
    if (client_send(crowd->polled[i].fd, crowd->ssl[i], request, (size_t)size) != size)
        bench_die("Couldn't send a command: %s", strerror(errno));
    crowd->sent_us[i] = clock_now_us();
    crowd->got[i] = 0;
}

void crowd_open(struct crowd *crowd, int count, long keys, const int *ports, int port_count)
{
    *crowd = (struct crowd){.count = count, .keys = keys, .state = 1};
    for (int i = 0; i < crowd->count; i++) {
        int port = ports[i % port_count];
        struct sockaddr_in address = {
            .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof address) != 0)
            bench_die("Couldn't connect to port %d: %s", port, strerror(errno));
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
        crowd->polled[i] = (struct pollfd){.fd = fd, .events = POLLIN};
    }
}

void crowd_begin_tls(struct crowd *crowd)
{
    for (int i = 0; i < crowd->count; i++)
        if ((crowd->ssl[i] = client_tls_begin(crowd->polled[i].fd)) == NULL)
            bench_die("Couldn't connect with TLS");
}

void crowd_close(struct crowd *crowd)
{
    for (int i = 0; i < crowd->count; i++) {
        SSL_free(crowd->ssl[i]);
        close(crowd->polled[i].fd);
    }
}

/* Reads an answer, and notes how long it took. Returns whether it is complete. */
static bool take_answer(struct crowd *crowd, int i, struct figures *ms)
{
    char answer[400];
    ssize_t size = client_receive(crowd->polled[i].fd, crowd->ssl[i], answer, sizeof answer - 1);
    if (size <= 0)
        bench_die("Couldn't write: the connection broke");
    answer[size] = '\0';
    crowd->errors += crowd->got[i] == 0 && answer[0] != '+';
    crowd->got[i] += (size_t)size;
    if (answer[size - 1] != '\n')
        return false;
    figures_add(ms, (double)(clock_now_us() - crowd->sent_us[i]) / 1000);
    return true;
}

double crowd_write_until(struct crowd *crowd, struct figures *ms, bool (*ends)(void *context), void *context)
{
    int64_t began_us = clock_now_us();
    int busy = crowd->count;
    bool ending = false;
    for (int i = 0; i < crowd->count; i++)
        send_next(crowd, i);
    while (busy > 0) {
        if (poll(crowd->polled, (nfds_t)crowd->count, 1000) < 0)
            bench_die("Couldn't wait for answers: %s", strerror(errno));
        ending = ending || ends(context);
        for (int i = 0; i < crowd->count; i++) {
            if ((crowd->polled[i].revents & (POLLIN | POLLHUP | POLLERR)) == 0 || !take_answer(crowd, i, ms))
                continue;
            if (ending)
                busy--;
            else
                send_next(crowd, i);
        }
    }
    return (double)ms->count * 1e6 / (double)(clock_now_us() - began_us);
}

static bool is_over(void *until_us)
{
    return clock_now_us() >= *(int64_t *)until_us;
}

double crowd_write_for(struct crowd *crowd, struct figures *ms, int64_t duration_us)
{
    int64_t until_us = clock_now_us() + duration_us;
    return crowd_write_until(crowd, ms, is_over, &until_us);
}
