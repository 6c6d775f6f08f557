#include "client/client.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/cargo/message.h"
#include "net/resolve.h"
#include "resp/reply.h"

#define CONNECT_S      10 /* for each step until the node has accepted the password */
#define LINE_BYTES_MAX 8192

struct node_client {
    struct client_settings settings;
    char name[ADDRESS_TEXT_MAX];
    SSL_CTX *tls;          /* NULL: connections are plain */
    struct stream *stream; /* NULL: not connected */
    BIO *io;               /* reads and writes that stream, with or without TLS */
    SSL *session;          /* belongs to `io`; NULL: none */
    int wait_s;            /* the present limit of silence */
};

/* ---- Errors ---- */

static const char *tls_reason(void)
{
    unsigned long code = ERR_peek_error();
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    return reason != NULL ? reason : "unknown reason";
}

/* Explains a failed read, write or handshake. os_errno is EAGAIN if the node has stayed silent. */
static bool fail(const struct node_client *client, struct mailraft_error *err)
{
    int cause = errno;
    long verdict = client->session != NULL ? SSL_get_verify_result(client->session) : X509_V_OK;
    if (verdict != X509_V_OK)
        return error_raise(err, &PROTOCOL_ERROR, "The certificate of %s was refused: %s", client->name,
                           X509_verify_cert_error_string(verdict));
    if (ERR_peek_error() != 0)
        return error_raise(err, &PROTOCOL_ERROR, "TLS with %s failed: %s", client->name, tls_reason());
    if (cause != EAGAIN)
        return error_raise(err, &NETWORK_ERROR, "%s has closed the connection", client->name);
    error_raise(err, &NETWORK_ERROR, "%s has not answered within %d seconds", client->name, client->wait_s);
    err->os_errno = EAGAIN;
    return false;
}

/* ---- Bytes ---- */

/* With a limit of time, even a process that is only stopped and continued sees EINTR. */
bool client_write(struct node_client *client, const void *bytes, size_t size, struct mailraft_error *err)
{
    for (size_t at = 0, written; at < size; at += written) {
        errno = 0;
        written = 0;
        if (BIO_write_ex(client->io, (const uint8_t *)bytes + at, size - at, &written) != 1 && errno != EINTR)
            return fail(client, err);
    }
    return true;
}

bool client_read(struct node_client *client, void *bytes, size_t size, size_t *got, struct mailraft_error *err)
{
    errno = 0;
    *got = 0;
    return BIO_read_ex(client->io, bytes, size, got) == 1 || errno == EINTR || fail(client, err);
}

bool client_has_input(struct node_client *client, int wait_ms)
{
    struct pollfd socket = {.fd = stream_fd(client->stream), .events = POLLIN};
    return BIO_pending(client->io) > 0 || poll(&socket, 1, wait_ms) > 0;
}

/* ---- Commands ---- */

static bool send_command(struct node_client *client, const char *const *words, struct mailraft_error *err)
{
    struct mailraft_buffer request = {.bytes = NULL};
    size_t count = 0;
    while (words[count] != NULL)
        count++;
    reply_put_array(&request, count);
    for (size_t i = 0; i < count; i++)
        reply_put_text(&request, words[i]);
    bool good = client_write(client, request.bytes, request.size, err);
    buffer_fini(&request);
    return good;
}

/* Appends the next bytes from the node. */
static bool receive(struct node_client *client, size_t size, struct mailraft_buffer *bytes, struct mailraft_error *err)
{
    uint8_t step[16 * 1024];
    for (size_t got; size > 0; size -= got) {
        if (!client_read(client, step, size < sizeof step ? size : sizeof step, &got, err))
            return false;
        mailraft_buffer_put(bytes, step, got);
    }
    return true;
}

/* Replaces the line end, which the bytes end with, by a zero. */
static void cut_line_end(struct mailraft_buffer *bytes)
{
    bytes->size -= 2;
    bytes->bytes[bytes->size] = '\0';
}

static bool receive_reply(struct node_client *client, struct client_reply *reply, struct mailraft_error *err)
{
    struct mailraft_buffer *bytes = &reply->bytes;
    buffer_clear(bytes);
    if (!receive(client, 1, bytes, err))
        return false;
    reply->type = (char)bytes->bytes[0];
    if (reply->type == '\0' || strchr("+-:$", reply->type) == NULL)
        return error_raise(err, &PROTOCOL_ERROR, "%s is not a port for clients of mailraft", client->name);
    buffer_clear(bytes);
    while (bytes->size < 2 || (bytes->bytes[bytes->size - 1] != '\n' && bytes->size < LINE_BYTES_MAX))
        if (!receive(client, 1, bytes, err))
            return false;
    cut_line_end(bytes);
    if (reply->type != '$')
        return true;
    unsigned long long size = strtoull((const char *)bytes->bytes, NULL, 10);
    if (size > SNAPSHOT_PART_BYTES)
        return error_raise(err, &PROTOCOL_ERROR, "%s has sent a reply that is too long", client->name);
    buffer_clear(bytes);
    if (!receive(client, (size_t)size + 2, bytes, err))
        return false;
    cut_line_end(bytes);
    return true;
}

static bool exchange(struct node_client *client, const char *const *words, struct client_reply *reply,
                     struct mailraft_error *err)
{
    ERR_clear_error();
    return send_command(client, words, err) && receive_reply(client, reply, err);
}

/* ---- Connecting ---- */

static void disconnect(struct node_client *client)
{
    BIO_free_all(client->io);
    stream_close(client->stream);
    client->io = NULL;
    client->session = NULL;
    client->stream = NULL;
}

static void limit_silence(struct node_client *client, int wait_s)
{
    const struct timeval limit = {.tv_sec = wait_s};
    client->wait_s = wait_s;
    setsockopt(stream_fd(client->stream), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(stream_fd(client->stream), SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

static bool shake_hands(struct node_client *client, struct mailraft_error *err)
{
    char host[sizeof client->settings.address.host];
    size_t length = strlen(strcpy(host, client->settings.address.host));
    if (length > 1 && host[length - 1] == '.') /* no certificate has a final dot */
        host[length - 1] = '\0';
    ERR_clear_error();
    BIO *filter = BIO_new_ssl(client->tls, 1);
    if (filter == NULL)
        return fail(client, err);
    client->io = BIO_push(filter, client->io);
    BIO_get_ssl(filter, &client->session);
    if (strspn(host, "0123456789.") < strlen(host) && strchr(host, ':') == NULL) /* hosted services need the name */
        SSL_set_tlsext_host_name(client->session, host);
    return (SSL_set1_host(client->session, host) == 1 && SSL_connect(client->session) == 1) || fail(client, err);
}

static bool log_in(struct node_client *client, struct mailraft_error *err)
{
    struct client_reply reply = {.type = 0};
    bool good = true;
    const char *user = client->settings.user;
    for (const char *const *next = client->settings.passwords; good && *next != NULL && reply.type != '+'; next++)
        good =
            exchange(client, (const char *[]){"AUTH", user != NULL ? user : *next, user != NULL ? *next : NULL, NULL},
                     &reply, err);
    if (good && reply.type != '+')
        good = error_raise(err, &NETWORK_ERROR, "%s refused the login: %.200s", client->name, reply.bytes.bytes);
    buffer_fini(&reply.bytes);
    return good;
}

static bool call(struct node_client *client, const struct address *address, int64_t wait_us, struct mailraft_error *err)
{
    struct resolved resolved;
    if (!resolve(address, &(struct patience){.deadline_us = clock_now_us() + wait_us}, &resolved, err))
        return false;
    for (int i = 0; i < resolved.count && client->stream == NULL; i++)
        client->stream = stream_connect(&resolved.list[i], clock_now_us() + wait_us, NULL, err);
    return client->stream != NULL;
}

/* If both ports fail, the error is that of the first. */
static bool call_either(struct node_client *client, int64_t wait_us, struct mailraft_error *err)
{
    struct address second = client->settings.address;
    struct mailraft_error ignored;
    second.port = client->settings.second_port;
    return call(client, &client->settings.address, wait_us, err) ||
           (second.port != 0 && call(client, &second, wait_us, &ignored));
}

bool client_connect(struct node_client *client, struct mailraft_error *err)
{
    int wait_s = client->settings.timeout_s < CONNECT_S ? client->settings.timeout_s : CONNECT_S;
    if (!call_either(client, (int64_t)wait_s * 1000000, err))
        return false;
    limit_silence(client, wait_s);
    client->io = BIO_new_socket(stream_fd(client->stream), BIO_NOCLOSE);
    if ((client->tls != NULL && !shake_hands(client, err)) ||
        (client->settings.passwords[0] != NULL && !log_in(client, err)))
        return false;
    limit_silence(client, client->settings.timeout_s);
    return true;
}

bool client_ask(struct node_client *client, const char *const *words, struct client_reply *reply,
                struct mailraft_error *err)
{
    if (client->stream != NULL) {
        if (exchange(client, words, reply, err))
            return true;
        disconnect(client);
        if (err->os_errno == EAGAIN)
            return false;
    }
    if (client_connect(client, err) && exchange(client, words, reply, err))
        return true;
    disconnect(client);
    return false;
}

/* ---- The whole ---- */

static bool load_tls(struct node_client *client, struct mailraft_error *err)
{
    const struct client_settings *settings = &client->settings;
    const char *failed = NULL;
    SSL_CTX *tls = client->tls = SSL_CTX_new(TLS_client_method());
    bool is_systems = strcmp(settings->authorities, CLIENT_SYSTEM_AUTHORITIES) == 0;
    if (tls == NULL || (is_systems ? SSL_CTX_set_default_verify_paths(tls)
                                   : SSL_CTX_load_verify_locations(tls, settings->authorities, NULL)) != 1)
        failed = settings->authorities;
    else if (settings->certificate != NULL && SSL_CTX_use_certificate_chain_file(tls, settings->certificate) != 1)
        failed = settings->certificate;
    else if (settings->key != NULL && SSL_CTX_use_PrivateKey_file(tls, settings->key, SSL_FILETYPE_PEM) != 1)
        failed = settings->key;
    if (failed != NULL)
        return error_raise(err, &CONFIG_ERROR, "Couldn't load %s: %s", failed, tls_reason());
    SSL_CTX_set_min_proto_version(tls, TLS1_2_VERSION);
    SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, NULL);
    return true;
}

struct node_client *client_new(const struct client_settings *settings, struct mailraft_error *err)
{
    struct node_client *client = memory_new(sizeof *client);
    client->settings = *settings;
    address_format(&settings->address, client->name, sizeof client->name);
    if (settings->authorities == NULL || load_tls(client, err))
        return client;
    client_free(client);
    return NULL;
}

void client_free(struct node_client *client)
{
    if (client == NULL)
        return;
    disconnect(client);
    SSL_CTX_free(client->tls);
    memory_free(client);
}
