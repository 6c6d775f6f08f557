#include "client/transport.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "net/resolve.h"
#include "resp/text.h"

#define CONNECT_S 10 /* for each step until the node has accepted the password */

struct transport {
    bool is_at_second_port;
    struct client_settings settings;
    char name[ADDRESS_TEXT_MAX];
    SSL_CTX *tls;          /* NULL: connections are plain */
    struct stream *stream; /* NULL: not connected */
    BIO *io;               /* reads and writes that stream, with or without TLS */
    SSL *session;          /* belongs to `io`; NULL: none */
    int wait_s;            /* the present limit of silence */
    bool may_need_tls;     /* this is a plain TCP connection, and the server has not shown that it accepts one */
};

/* ---- Errors ---- */

static const char *tls_reason(void)
{
    unsigned long code = ERR_peek_error();
    const char *reason = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    return reason != NULL ? reason : "unknown reason";
}

/* Explains a failed read, write or handshake. os_errno is EAGAIN if the node has stayed silent. */
static bool fail(const struct transport *transport, struct mailraft_error *err)
{
    int cause = errno;
    long verdict = transport->session != NULL ? SSL_get_verify_result(transport->session) : X509_V_OK;
    if (verdict != X509_V_OK)
        return error_raise(err, &PROTOCOL_ERROR, "The certificate of %s was rejected: %s", transport->name,
                           X509_verify_cert_error_string(verdict));
    bool is_closed = ERR_peek_error() != 0 ? ERR_GET_REASON(ERR_peek_error()) == SSL_R_UNEXPECTED_EOF_WHILE_READING
                                           : cause != EAGAIN;
    if (is_closed && transport->session != NULL && BIO_number_read(SSL_get_rbio(transport->session)) == 0)
        return error_raise(err, &NETWORK_ERROR,
                           "%s closed the connection before the TLS handshake; it may have reached max_clients",
                           transport->name);
    if (ERR_peek_error() != 0)
        return error_raise(err, &PROTOCOL_ERROR, "The TLS connection to %s failed: %s", transport->name, tls_reason());
    if (cause != EAGAIN)
        return error_raise(err, &NETWORK_ERROR, "%s closed the connection%s", transport->name,
                           transport->may_need_tls
                               ? ". If this port requires TLS, connect with TLS, for example with a rediss:// URL"
                               : "");
    error_raise(err, &NETWORK_ERROR, "%s did not reply within %d seconds", transport->name, transport->wait_s);
    err->os_errno = EAGAIN;
    return false;
}

/* ---- Bytes ---- */

/* With a limit of time, even a process that is only stopped and continued sees EINTR. */
bool transport_write(struct transport *transport, const void *bytes, size_t size, struct mailraft_error *err)
{
    ERR_clear_error(); /* otherwise fail() could report the error of an earlier connection */
    for (size_t at = 0, written; at < size; at += written) {
        errno = 0;
        written = 0;
        if (BIO_write_ex(transport->io, (const uint8_t *)bytes + at, size - at, &written) != 1 && errno != EINTR)
            return fail(transport, err);
    }
    return true;
}

bool transport_read(struct transport *transport, void *bytes, size_t size, size_t *got, struct mailraft_error *err)
{
    errno = 0;
    *got = 0;
    if (BIO_read_ex(transport->io, bytes, size, got) != 1)
        return errno == EINTR || fail(transport, err);
    transport->may_need_tls =
        transport->may_need_tls && text_begins((struct text){bytes, *got}, "-" TRANSPORT_NEEDS_TLS);
    return true;
}

bool transport_has_input(struct transport *transport, int wait_ms)
{
    struct pollfd socket = {.fd = stream_fd(transport->stream), .events = POLLIN};
    return BIO_pending(transport->io) > 0 || poll(&socket, 1, wait_ms) > 0;
}

bool transport_is_at_second_port(const struct transport *transport)
{
    return transport->is_at_second_port;
}

int transport_fd(const struct transport *transport)
{
    return stream_fd(transport->stream);
}

/* ---- Connecting ---- */

void transport_close(struct transport *transport)
{
    BIO_free_all(transport->io);
    stream_close(transport->stream);
    transport->io = NULL;
    transport->session = NULL;
    transport->stream = NULL;
}

static void limit_silence(struct transport *transport, int wait_s)
{
    const struct timeval limit = {.tv_sec = wait_s};
    transport->wait_s = wait_s;
    setsockopt(stream_fd(transport->stream), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    setsockopt(stream_fd(transport->stream), SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
}

static bool shake_hands(struct transport *transport, struct mailraft_error *err)
{
    char host[sizeof transport->settings.address.host];
    size_t length = strlen(strcpy(host, transport->settings.address.host));
    if (length > 1 && host[length - 1] == '.') /* no certificate has a final dot */
        host[length - 1] = '\0';
    ERR_clear_error();
    BIO *filter = BIO_new_ssl(transport->tls, 1);
    if (filter == NULL)
        return fail(transport, err);
    transport->io = BIO_push(filter, transport->io);
    BIO_get_ssl(filter, &transport->session);
    if (strspn(host, "0123456789.") < strlen(host) && strchr(host, ':') == NULL) /* hosted services need the name */
        SSL_set_tlsext_host_name(transport->session, host);
    if (SSL_set1_host(transport->session, host) != 1)
        return fail(transport, err);
    for (errno = 0; SSL_connect(transport->session) != 1; errno = 0)
        if (errno != EINTR) /* as in transport_write() */
            return fail(transport, err);
    return true;
}

static bool call(struct transport *transport, const struct address *address, int64_t wait_us,
                 struct mailraft_error *err)
{
    struct resolved resolved;
    if (!resolve(address, &(struct patience){.deadline_us = clock_now_us() + wait_us}, &resolved, err))
        return false;
    for (int i = 0; i < resolved.count && transport->stream == NULL; i++)
        transport->stream = stream_connect(&resolved.list[i], clock_now_us() + wait_us, NULL, err);
    return transport->stream != NULL;
}

/* If both ports fail, the error is that of the first. A machine that was silent at one port gets little time at the
 * other. */
static bool call_either(struct transport *transport, bool skips_first, int64_t wait_us, struct mailraft_error *err)
{
    struct address second = transport->settings.address;
    struct mailraft_error ignored;
    if (second.port == 0)
        return (transport->stream = stream_connect_unix(second.host, err)) != NULL;
    second.port = transport->settings.second_port;
    int64_t began_us = clock_now_us();
    transport->is_at_second_port = skips_first || !call(transport, &transport->settings.address, wait_us, err);
    if (!transport->is_at_second_port)
        return true;
    bool was_silent = clock_now_us() - began_us >= wait_us;
    return second.port != 0 && call(transport, &second, was_silent ? wait_us / 10 : wait_us, &ignored);
}

bool transport_open(struct transport *transport, bool skips_first, struct mailraft_error *err)
{
    int connect_s = transport->settings.connect_s != 0 ? transport->settings.connect_s : CONNECT_S;
    int wait_s = transport->settings.timeout_s < connect_s ? transport->settings.timeout_s : connect_s;
    if (!call_either(transport, skips_first, (int64_t)wait_s * 1000000, err))
        return false;
    limit_silence(transport, wait_s);
    transport->may_need_tls = transport->tls == NULL && transport->settings.address.port != 0;
    transport->io = BIO_new_socket(stream_fd(transport->stream), BIO_NOCLOSE);
    return transport->tls == NULL || shake_hands(transport, err);
}

void transport_be_patient(struct transport *transport)
{
    limit_silence(transport, transport->settings.timeout_s);
}

/* ---- The whole ---- */

/* Trusts the system's authorities, and returns 1 for success. The archive's OpenSSL looks only in Debian's folder. If
 * that is missing, and the environment names no other place, the bundle of another distribution is loaded. */
static int trust_system(SSL_CTX *tls)
{
    static const char *const BUNDLES[] = {"/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/certs/ca-certificates.crt",
                                          "/etc/ssl/ca-bundle.pem",
                                          "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"};
    bool is_found = access(X509_get_default_cert_dir(), F_OK) == 0 ||
                    getenv(X509_get_default_cert_file_env()) != NULL || getenv(X509_get_default_cert_dir_env()) != NULL;
    for (size_t i = 0; i < sizeof BUNDLES / sizeof *BUNDLES && !is_found; i++)
        is_found = access(BUNDLES[i], R_OK) == 0 && SSL_CTX_load_verify_file(tls, BUNDLES[i]) == 1;
    return SSL_CTX_set_default_verify_paths(tls);
}

static bool load_tls(struct transport *transport, struct mailraft_error *err)
{
    const struct client_settings *settings = &transport->settings;
    const char *failed = NULL;
    SSL_CTX *tls = transport->tls = SSL_CTX_new(TLS_client_method());
    bool is_systems = strcmp(settings->authorities, CLIENT_SYSTEM_AUTHORITIES) == 0;
    if (tls == NULL ||
        (is_systems ? trust_system(tls) : SSL_CTX_load_verify_locations(tls, settings->authorities, NULL)) != 1)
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

const char *transport_name(const struct client_settings *settings, char text[ADDRESS_TEXT_MAX])
{
    const struct address *address = &settings->address;
    return address->port != 0 ? address_format(address, text, ADDRESS_TEXT_MAX) : strcpy(text, address->host);
}

struct transport *transport_new(const struct client_settings *settings, struct mailraft_error *err)
{
    struct transport *transport = memory_new(sizeof *transport);
    transport->settings = *settings;
    transport_name(settings, transport->name);
    if (settings->authorities == NULL || settings->address.port == 0 || load_tls(transport, err))
        return transport;
    transport_free(transport);
    return NULL;
}

void transport_free(struct transport *transport)
{
    if (transport == NULL)
        return;
    transport_close(transport);
    SSL_CTX_free(transport->tls);
    memory_free(transport);
}
