/* tls_fuzz.c - plays an attacker between two ends of TLS (net/tls.h), from the first byte of their handshake on. An end
 * may read only what the other end has written, in the same order. The port for peers must never accept a certificate
 * from another authority.
 *
 * OpenSSL has its own random numbers, so an input that has failed may need several tries. The target must start in the
 * root of the repository, because it runs test/cluster/certificates.
 *
 * Input: u8 flags, and events: u8 kind, u16 size, and for FORGE the bytes. Bit 0 of the kind selects an end. */
#include "fuzz.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/tls.h"

#define EVENTS_MAX 40
#define PERIOD     251 /* each end writes the bytes 0 to 250, again and again */

enum { CALLER_IS_FOREIGN = 1, PORT_IS_FOR_CLIENTS = 2 };
enum event { PASS, WRITE, FORGE, DROP, REPEAT, SAY_GOODBYE, CUT, EVENTS };

FUZZ_MARK(established, "a complete handshake");
FUZZ_MARK(delivered, "bytes that arrive");
FUZZ_MARK(refused, "a handshake that fails");

struct end {
    struct tls_socket *socket;
    int fds[2];                    /* its own, and the attacker's */
    size_t offered, written, read; /* bytes so far. Those that were offered but not written are offered again */
    bool is_over;
};

static struct tls *member, *foreigner; /* both trust only the member's authority */
static uint8_t text[PERIOD + UINT16_MAX];

/* ---- Certificates ---- */

static void run_with(const char *folder, const char *script)
{
    char command[400];

    snprintf(command, sizeof command, "folder=%s; %s", folder, script);
    int status = system(command);
    assert(status == 0);
}

static struct tls *load(const char *folder, const char *name)
{
    struct tls *tls = tls_new();
    struct tls_files files;
    struct mailraft_error err;

    snprintf(files.certificate, sizeof files.certificate, "%s/%s.crt", folder, name);
    snprintf(files.key, sizeof files.key, "%s/%s.key", folder, name);
    snprintf(files.authorities, sizeof files.authorities, "%s/ca.crt", folder);
    bool loaded = tls_load(tls, &files, &err);
    assert(loaded);
    return tls;
}

int LLVMFuzzerInitialize(int *count, char ***arguments)
{
    char pattern[] = "/tmp/mailraft-fuzz-XXXXXX";
    const char *folder = mkdtemp(pattern);

    (void)count, (void)arguments;
    assert(folder != NULL);
    run_with(folder, "test/cluster/certificates $folder 2");
    run_with(folder, "test/cluster/certificates $folder 1"); /* a new authority, which has not signed node2 */
    member = load(folder, "node1");
    foreigner = load(folder, "node2");
    run_with(folder, "rm -r $folder");
    for (size_t i = 0; i < sizeof text; i++)
        text[i] = (uint8_t)(i % PERIOD);
    return 0;
}

/* ---- The ends ---- */

static struct end end_open(struct tls *tls, enum tls_role role)
{
    struct end end = {.socket = NULL};
    struct mailraft_error err;
    int result = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, end.fds);

    assert(result == 0);
    end.socket = tls_socket_new(&(struct tls_port){.tls = tls}, role, end.fds[0], &err);
    enum tls_result first = tls_shake_hands(end.socket, &err);
    assert(first == TLS_WAITS);
    return end;
}

static void end_close(struct end *end)
{
    tls_socket_free(end->socket);
    close(end->fds[0]);
    close(end->fds[1]);
}

static void end_write(struct end *end, size_t size)
{
    struct mailraft_error err;
    size_t written;

    if (end->is_over || !tls_is_established(end->socket))
        return;
    if (end->offered < end->written + size)
        end->offered = end->written + size;
    struct iovec part = {text + end->written % PERIOD, end->offered - end->written};
    end->is_over = !tls_write(end->socket, &part, 1, &written, &err);
    end->written += written;
}

static void end_read(struct end *end, const struct end *other)
{
    uint8_t bytes[5000];
    struct mailraft_error err;
    enum tls_result result;
    size_t got;

    if (end->is_over)
        return;
    while ((result = tls_read(end->socket, bytes, sizeof bytes, MSG_DONTWAIT, &got, &err)) == TLS_DONE) {
        assert(got > 0 && end->read + got <= other->offered);
        assert(memcmp(bytes, text + end->read % PERIOD, got) == 0);
        end->read += got;
        fuzz_reach(delivered);
    }
    end->is_over = result != TLS_WAITS;
    assert(end->is_over ? error_is(&err, &NETWORK_ERROR) : !tls_has_pending(end->socket));
    if (result == TLS_FAILED && end->read == 0)
        fuzz_reach(refused);
}

/* ---- The attacker: bytes that do not fit into a socket are lost ---- */

static void do_next(struct end ends[2], struct fuzz_input *input)
{
    static uint8_t caught[UINT16_MAX];
    size_t kind = (size_t)fuzz_take(input, 1), size = (size_t)fuzz_take(input, 2);
    struct end *from = &ends[kind % 2], *to = &ends[1 - kind % 2];
    enum event event = (enum event)(kind / 2 % EVENTS);

    if (event == WRITE) {
        end_write(from, size);
    } else if (event == FORGE) {
        const uint8_t *bytes = fuzz_take_bytes(input, &size);
        send(to->fds[1], bytes, size, MSG_NOSIGNAL);
    } else if (event == SAY_GOODBYE) {
        tls_say_goodbye(from->socket);
        from->is_over = true;
    } else if (event == CUT) {
        shutdown(to->fds[1], size % 2 == 0 ? SHUT_WR : SHUT_RD);
    } else {
        ssize_t got = recv(from->fds[1], caught, size, event == REPEAT ? MSG_PEEK : 0);
        if (got > 0 && event != DROP)
            send(to->fds[1], caught, (size_t)got, MSG_NOSIGNAL);
    }
    end_read(to, from);
}

static void check_established(const struct end *caller, const struct end *acceptor, uint64_t flags)
{
    uint8_t bindings[2][TLS_BINDING_BYTES];

    fuzz_reach(established);
    assert(tls_names(caller->socket, "127.0.0.1") && !tls_names(caller->socket, "127.0.0.2"));
    assert(tls_names(acceptor->socket, "localhost") == !(flags & PORT_IS_FOR_CLIENTS));
    tls_binding(caller->socket, bindings[0]);
    tls_binding(acceptor->socket, bindings[1]);
    assert(memcmp(bindings[0], bindings[1], TLS_BINDING_BYTES) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};
    uint64_t flags = fuzz_take(&input, 1) & (CALLER_IS_FOREIGN | PORT_IS_FOR_CLIENTS);
    struct end ends[2] = {end_open(flags & CALLER_IS_FOREIGN ? foreigner : member, TLS_CALLS_PEER),
                          end_open(member, flags & PORT_IS_FOR_CLIENTS ? TLS_ACCEPTS_CLIENT : TLS_ACCEPTS_PEER)};

    for (int i = 0; i < EVENTS_MAX && input.left > 0; i++) {
        do_next(ends, &input);
        assert(flags != CALLER_IS_FOREIGN || !tls_is_established(ends[1].socket));
    }
    if (tls_is_established(ends[0].socket) && tls_is_established(ends[1].socket))
        check_established(&ends[0], &ends[1], flags);
    end_close(&ends[0]);
    end_close(&ends[1]);
    return 0;
}
