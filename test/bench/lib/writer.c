#include "writer.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "bench.h"

#define PERSIST_US 30000000
#define RETRY_US   500 /* when nobody listens, for example */

const struct dialect RESP_DIALECT = {
    .request = "*3\r\n$3\r\nSET\r\n$16\r\nkey:000000000000\r\n$32\r\n01234567890123456789012345678901\r\n",
    .good = "+OK\r\n",
    .patience_ms = 1000};

/* etcd does not answer a write for seconds if its dead leader had got it. This client does not wait so long. */
const struct dialect ETCD_DIALECT = {
    .request = "POST /v3/kv/put HTTP/1.1\r\nHost: bench\r\nConnection: close\r\nContent-Length: 77\r\n\r\n"
               "{\"key\":\"a2V5OjAwMDAwMDAwMDAwMA==\",\"value\":\"MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz\"}",
    .good = "HTTP/1.1 200 OK\r\n",
    .once = true,
    .patience_ms = 20};

void writer_init(struct write_client *writer, const struct dialect *dialect, const int *ports, int port_count)
{
    assert(port_count >= 1 && port_count <= WRITER_SERVERS_MAX);
    *writer = (struct write_client){.dialect = dialect, .port_count = port_count, .fd = -1};
    memcpy(writer->ports, ports, (size_t)port_count * sizeof *ports);
}

void writer_fini(struct write_client *writer)
{
    SSL_free(writer->ssl);
    writer->ssl = NULL;
    if (writer->fd >= 0)
        close(writer->fd);
    writer->fd = -1;
}

static bool give_up(struct write_client *writer)
{
    writer_fini(writer);
    writer->at = (writer->at + 1) % writer->port_count;
    return false;
}

static bool connect_to(struct write_client *writer)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)writer->ports[writer->at]),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    writer->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (writer->fd < 0)
        bench_die("Couldn't open a socket: %s", strerror(errno));
    if (connect(writer->fd, (struct sockaddr *)&address, sizeof address) != 0)
        return give_up(writer);
    setsockopt(writer->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    return !writer->uses_tls || (writer->ssl = client_tls_begin(writer->fd)) != NULL || give_up(writer);
}

bool writer_begin(struct write_client *writer)
{
    size_t size = strlen(writer->dialect->request);
    if (writer->fd < 0 && !connect_to(writer))
        return false;
    return client_send(writer->fd, writer->ssl, writer->dialect->request, size) == (ssize_t)size || give_up(writer);
}

/* Reads at least one whole line. Returns false if it does not come. */
static bool read_line(struct write_client *writer, char *text, size_t room)
{
    size_t got = 0;
    int64_t until_us = clock_now_us() + writer->dialect->patience_ms * 1000;
    for (text[0] = '\0'; strstr(text, "\r\n") == NULL; text[got] = '\0') {
        struct pollfd polled = {.fd = writer->fd, .events = POLLIN};
        int64_t wait_us = until_us - clock_now_us();
        if (wait_us <= 0 || got == room - 1 || poll(&polled, 1, (int)(wait_us + 999) / 1000) <= 0)
            return false;
        ssize_t more = client_receive(writer->fd, writer->ssl, text + got, room - 1 - got);
        if (more <= 0)
            return false;
        got += (size_t)more;
    }
    return true;
}

bool writer_end(struct write_client *writer)
{
    const struct dialect *dialect = writer->dialect;
    char text[1024];
    if (writer->fd < 0)
        return false;
    if (!read_line(writer, text, sizeof text))
        return give_up(writer);
    if (strncmp(text, "-UNCERTAIN ", 11) == 0)
        return false; /* client libraries keep their connection after an error reply */
    if (strncmp(text, dialect->good, strlen(dialect->good)) != 0)
        return give_up(writer);
    if (dialect->once)
        writer_fini(writer);
    return true;
}

int64_t writer_persist(struct write_client *writer)
{
    int64_t until_us = clock_now_us() + PERSIST_US;
    while (!writer_begin(writer) || !writer_end(writer)) {
        if (clock_now_us() > until_us)
            bench_die("Waited %d seconds for a write to be acknowledged", PERSIST_US / 1000000);
        usleep(RETRY_US);
    }
    return clock_now_us();
}
