#include "net/tls.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/provider.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/thread.h"

#define RECORD_BYTES (16 * 1024)
#define TURN_BYTES   (256 * 1024)                  /* of one tls_write() */
#define CIPHERS      "ECDHE+AESGCM:ECDHE+CHACHA20" /* of TLS 1.2. Those of 1.3 are all good */

#define CURVES "X25519:P-256:P-384:P-521"

/* One call of OpenSSL may read the socket this often. Otherwise a flood of records without data would never let it
 * return. */
#define READS_MAX 4

/* OpenSSL parses a stranger's handshake, and keeps the results. Its own limits allow 3 MiB or 0.1 s for each.
 * With ours, an unfinished handshake takes about 50 KiB, and a hostile one up to 400 KiB. */
#define HELLO_BYTES_MAX 8192        /* in all, if we ask for a second hello */
#define NAMES_BYTES_MAX 1024        /* of a list of names in a hello. Parsed, it takes up to 50 times as much */
#define CHAIN_BYTES_MAX (16 * 1024) /* of a client's certificates */

#define CERTIFICATES_MAX 10 /* in a chain */
#define KEY_UPDATES_MAX  8  /* in one call of OpenSSL, and so without data between them */

#ifndef SSL_OP_NO_RX_CERTIFICATE_COMPRESSION /* since OpenSSL 3.2 */
#define SSL_OP_NO_RX_CERTIFICATE_COMPRESSION 0
#endif

struct tls {
    BIO_METHOD *method;           /* send_some() and receive_some() */
    OSSL_LIB_CTX *empty_library;  /* has no algorithms, for check_message() */
    OSSL_PROVIDER *null_provider; /* keeps OpenSSL from loading its default provider into that */
    _Atomic uint32_t loads;
    _Atomic int64_t expiry_s, lifetime_s;
    char expiring[TLS_SUBJECT_MAX]; /* the subject of the certificate that expires then */
    struct mutex mutex;             /* guards the pointer below */
    SSL_CTX *context;               /* NULL: nothing is loaded */
};

struct tls_socket {
    const struct tls *tls;
    SSL *ssl;
    OSSL_LIB_CTX *usual_library; /* the thread's, which end_call() restores; NULL: it was not replaced */
    int fd;
    int reads;           /* during the present call of OpenSSL */
    int key_updates;     /* during that call */
    int flags;           /* for recv(2), during that call */
    int os_errno;        /* of the system call that has failed; 0: none */
    bool ended;          /* recv(2) has found the end */
    bool starved;        /* the last call waited for bytes */
    const char *refusal; /* why check_message() has refused a message; NULL: it has not */

    _Atomic uint64_t bytes_read; /* from the socket */
};

/* Returns the first cause of OpenSSL's last error on this thread. */
static const char *reason(void)
{
    unsigned long code = ERR_peek_error();
    const char *text = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    return text != NULL ? text : "unknown error";
}

/* ---- OpenSSL's access to sockets, which raises no SIGPIPE ---- */

static int outcome(BIO *bio, ssize_t size, int direction)
{
    struct tls_socket *socket = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (size < 0 && (errno == EAGAIN || errno == EINTR))
        BIO_set_flags(bio, direction | BIO_FLAGS_SHOULD_RETRY);
    else if (size < 0)
        socket->os_errno = errno;
    return (int)size;
}

static int send_some(BIO *bio, const char *bytes, int size)
{
    const struct tls_socket *socket = BIO_get_data(bio);
    return outcome(bio, send(socket->fd, bytes, (size_t)size, MSG_NOSIGNAL | MSG_DONTWAIT), BIO_FLAGS_WRITE);
}

static int receive_some(BIO *bio, char *bytes, int size)
{
    struct tls_socket *socket = BIO_get_data(bio);
    bool may_read = socket->reads++ < READS_MAX && socket->refusal == NULL;
    errno = EAGAIN;
    ssize_t got = may_read ? recv(socket->fd, bytes, (size_t)size, socket->flags) : -1;
    socket->ended = got == 0;
    if (got > 0)
        atomic_fetch_add_explicit(&socket->bytes_read, (uint64_t)got, memory_order_relaxed);
    return outcome(bio, got, BIO_FLAGS_READ);
}

static long control(BIO *bio, int command, long number, void *pointer)
{
    (void)number, (void)pointer;
    const struct tls_socket *socket = BIO_get_data(bio);
    return command == BIO_CTRL_FLUSH || (command == BIO_CTRL_EOF && socket->ended);
}

/* ---- Messages that would cost too much ---- */

static size_t extension_bytes(SSL *ssl, unsigned type)
{
    const unsigned char *bytes;
    size_t size;
    return SSL_client_hello_get0_ext(ssl, type, &bytes, &size) ? size : 0;
}

/* Refuses a large hello before OpenSSL parses its lists. */
static int check_hello(SSL *ssl, int *alert, void *nothing)
{
    (void)nothing;
    if (BIO_number_read(SSL_get_rbio(ssl)) <= HELLO_BYTES_MAX &&
        extension_bytes(ssl, TLSEXT_TYPE_certificate_authorities) <= NAMES_BYTES_MAX &&
        extension_bytes(ssl, TLSEXT_TYPE_status_request) <= NAMES_BYTES_MAX)
        return SSL_CLIENT_HELLO_SUCCESS;
    ERR_raise(ERR_LIB_SSL, SSL_R_EXCESSIVE_MESSAGE_SIZE);
    *alert = SSL_AD_ILLEGAL_PARAMETER;
    return SSL_CLIENT_HELLO_ERROR;
}

/* Returns the position behind a field that begins with its length in `width` bytes. It may be beyond `size`. */
static size_t skip_field(const uint8_t *body, size_t size, size_t at, size_t width)
{
    size_t length = 0;
    for (size_t i = at; i < at + width && i < size; i++)
        length = length << 8 | body[i];
    return at + width + length;
}

/* Returns why OpenSSL must not parse a chain (RFC 8446, 4.4.2), or NULL. It decodes all keys before it checks any
 * signature. A key may define a curve of its own, although RFC 5480 forbids this, and can then take 0.3 s. */
static const char *refusal_of_chain(const uint8_t *body, size_t size, bool is_1_3)
{
    static const uint8_t FIELD_TYPE[] = {0x2a, 0x86, 0x48, 0xce, 0x3d, 0x01}; /* the OID 1.2.840.10045.1 */
    if (memmem(body, size, FIELD_TYPE, sizeof FIELD_TYPE) != NULL)
        return "its certificate defines a curve instead of naming one";
    size_t at = skip_field(body, size, 0, is_1_3 ? 1 : 0) + 3; /* the request's context, and the list's length */
    for (int i = 0; i < CERTIFICATES_MAX; i++) {
        at = skip_field(body, size, at, 3);              /* a certificate */
        at = skip_field(body, size, at, is_1_3 ? 2 : 0); /* its extensions */
    }
    return at < size ? "it sent too many certificates" : NULL;
}

/* Looks at a message before OpenSSL parses it. No other callback comes that early, but this one cannot return an error.
 * So after a refusal, the thread has no algorithms for the rest of the call: see OSSL_LIB_CTX_set0_default(3) and
 * OSSL_PROVIDER-null(7). OpenSSL can then neither decode a key nor derive one, and judge() fails. */
static void check_message(int is_ours, int version, int type, const void *bytes, size_t size, SSL *ssl, void *nothing)
{
    (void)nothing;
    struct tls_socket *socket = BIO_get_data(SSL_get_rbio(ssl));
    if (is_ours || type != SSL3_RT_HANDSHAKE || size < SSL3_HM_HEADER_LENGTH || socket->refusal != NULL)
        return;
    const uint8_t *message = bytes;
    uint8_t finished;
    if (message[0] == SSL3_MT_CERTIFICATE)
        socket->refusal =
            refusal_of_chain(message + SSL3_HM_HEADER_LENGTH, size - SSL3_HM_HEADER_LENGTH, version == TLS1_3_VERSION);
    else if (message[0] == SSL3_MT_KEY_UPDATE && ++socket->key_updates > KEY_UPDATES_MAX)
        socket->refusal = "it sent too many key updates";
    else if (message[0] == SSL3_MT_CLIENT_HELLO && SSL_get_peer_finished(ssl, &finished, sizeof finished) > 0)
        socket->refusal = "it tried to renegotiate"; /* OpenSSL alone would decline, but any number of times */
    if (socket->refusal != NULL)
        socket->usual_library = OSSL_LIB_CTX_set0_default(socket->tls->empty_library);
}

/* Keeps a refused chain away from our authorities, because OpenSSL caches what it finds out about them. */
static int verify_unless_refused(X509_STORE_CTX *check, void *nothing)
{
    (void)nothing;
    const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    const struct tls_socket *socket = BIO_get_data(SSL_get_rbio(ssl));
    if (socket->refusal == NULL)
        return X509_verify_cert(check) > 0;
    X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED);
    return 0;
}

/* ---- Certificates ---- */

struct tls *tls_new(void)
{
    struct tls *tls = memory_new(sizeof *tls);
    mutex_init(&tls->mutex);
    tls->empty_library = OSSL_LIB_CTX_new();
    tls->null_provider = tls->empty_library != NULL ? OSSL_PROVIDER_load(tls->empty_library, "null") : NULL;
    assert(tls->null_provider != NULL); /* it is built in, so only a lack of memory could fail */
    tls->method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "socket");
    BIO_meth_set_write(tls->method, send_some);
    BIO_meth_set_read(tls->method, receive_some);
    BIO_meth_set_ctrl(tls->method, control);
    return tls;
}

void tls_free(struct tls *tls)
{
    if (tls == NULL)
        return;
    SSL_CTX_free(tls->context);
    BIO_meth_free(tls->method);
    OSSL_PROVIDER_unload(tls->null_provider);
    OSSL_LIB_CTX_free(tls->empty_library);
    mutex_fini(&tls->mutex);
    memory_free(tls);
}

/* Allows only fast key exchanges. By default, a stranger could ask for ffdhe8192, which takes 0.2 s for each hello. */
static bool set_groups(SSL_CTX *context)
{
    if (SSL_CTX_set1_groups_list(context, "X25519MLKEM768:" CURVES)) /* needs OpenSSL 3.5 */
        return true;
    ERR_clear_error();
    return SSL_CTX_set1_groups_list(context, CURVES);
}

/* A missing close_notify is no error, because both of our protocols notice a message that was cut off. */
static bool configure(SSL_CTX *context, struct mailraft_error *err)
{
    if (context == NULL || !SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) ||
        !SSL_CTX_set_cipher_list(context, CIPHERS) || !set_groups(context))
        return error_raise(err, &CONFIG_ERROR, "tls: couldn't set up OpenSSL: %s", reason());
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET | SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_mode(context, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_client_hello_cb(context, check_hello, NULL);
    SSL_CTX_set_msg_callback(context, check_message);
    SSL_CTX_set_cert_verify_callback(context, verify_unless_refused, NULL);
    SSL_CTX_set_options(context, SSL_OP_NO_RX_CERTIFICATE_COMPRESSION); /* check_message() must see the chain */
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_default_passwd_cb_userdata(context, ""); /* otherwise OpenSSL asks the terminal for a passphrase */
    return true;
}

/* Refuses a pipe or a device, because OpenSSL could wait for it for ever. OpenSSL reports a missing file. */
static bool check_regular(const char *path, struct mailraft_error *err)
{
    struct stat status;
    return stat(path, &status) != 0 || S_ISREG(status.st_mode) ||
           error_raise(err, &CONFIG_ERROR, "tls: %s is not a regular file", path);
}

static int64_t seconds_of(const ASN1_TIME *time)
{
    struct tm parts = {0};
    ASN1_TIME_to_tm(time, &parts);
    return timegm(&parts);
}

static int64_t end_of(const X509 *certificate)
{
    return seconds_of(X509_get0_notAfter(certificate));
}

static int compare_with_now(const X509 *certificate)
{
    return X509_cmp_timeframe(NULL, X509_get0_notBefore(certificate), X509_get0_notAfter(certificate));
}

static int go_on_anyway(int is_good, X509_STORE_CTX *check)
{
    (void)is_good, (void)check;
    return 1;
}

/* Builds our chain as a peer would at this time, as far as our files allow, even if the chain is not valid. The caller
 * frees the result, which may be NULL. */
static STACK_OF(X509) * build_chain(SSL_CTX *context, int64_t time_s)
{
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    STACK_OF(X509) *sent = NULL, *chain = NULL;
    SSL_CTX_get0_chain_certs(context, &sent);
    if (check != NULL &&
        X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), SSL_CTX_get0_certificate(context), sent)) {
        X509_STORE_CTX_set_time(check, 0, (time_t)time_s);
        X509_STORE_CTX_set_verify_cb(check, go_on_anyway);
        X509_verify_cert(check);
        chain = X509_STORE_CTX_get1_chain(check);
    }
    X509_STORE_CTX_free(check);
    return chain;
}

/* Takes the intermediate certificates from the authorities if our file has none, as Redis does. Prefers those that last
 * as long as ours. Leaves out those that are not valid now, and the root, which the other end must have anyway. */
static void complete_chain(SSL_CTX *context)
{
    STACK_OF(X509) *sent = NULL;
    SSL_CTX_get0_chain_certs(context, &sent);
    if (sk_X509_num(sent) > 0)
        return;
    STACK_OF(X509) *chain = build_chain(context, end_of(SSL_CTX_get0_certificate(context)) - 1);
    for (int i = 1; i < sk_X509_num(chain) && i < CERTIFICATES_MAX; i++) {
        X509 *issuer = sk_X509_value(chain, i);
        if (X509_self_signed(issuer, 0) != 0 || compare_with_now(issuer) != 0 ||
            !SSL_CTX_add1_chain_cert(context, issuer))
            break;
    }
    sk_X509_pop_free(chain, X509_free);
    ERR_clear_error();
}

static bool read_files(SSL_CTX *context, const struct tls_files *files, struct mailraft_error *err)
{
    if (!check_regular(files->certificate, err) || !check_regular(files->key, err) ||
        !check_regular(files->authorities, err))
        return false;
    if (!SSL_CTX_use_certificate_chain_file(context, files->certificate))
        return error_raise(err, &CONFIG_ERROR, "tls.cert_file: %s must hold a certificate in PEM: %s",
                           files->certificate, reason());
    if (!SSL_CTX_use_PrivateKey_file(context, files->key, SSL_FILETYPE_PEM) || !SSL_CTX_check_private_key(context))
        return error_raise(err, &CONFIG_ERROR,
                           "tls.key_file: %s must hold the certificate's key in PEM, without a passphrase: %s",
                           files->key, reason());
    if (!SSL_CTX_load_verify_file(context, files->authorities))
        return error_raise(err, &CONFIG_ERROR, "tls.ca_file: %s must hold certificates in PEM: %s", files->authorities,
                           reason());
    complete_chain(context);
    return true;
}

static bool check_dates(const SSL_CTX *context, const char *path, struct mailraft_error *err)
{
    int place = compare_with_now(SSL_CTX_get0_certificate(context));
    return place == 0 || error_raise(err, &CONFIG_ERROR, "tls.cert_file: %s %s", path,
                                     place > 0 ? "has expired" : "is not valid yet");
}

static bool names_domain(X509 *certificate, const char *host, size_t length)
{
    return X509_check_host(certificate, host, length, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT, NULL) == 1;
}

static bool names(X509 *certificate, const char *host)
{
    if (certificate == NULL || host[0] == '\0' || host[0] == '.') /* in OpenSSL, ".x" matches any subdomain */
        return false;
    int found = X509_check_ip_asc(certificate, host, 0);
    if (found != -2) /* the host is an IP address */
        return found == 1;
    size_t length = strlen(host);
    return names_domain(certificate, host, length) ||
           (host[length - 1] == '.' && names_domain(certificate, host, length - 1)); /* certificates omit a final dot */
}

/* Verifies a peer's certificate by the context's authorities, and returns X509_V_OK or the error. */
static int verify_peer(const SSL_CTX *context, X509 *certificate, STACK_OF(X509) * chain, unsigned long flags)
{
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    int verdict = X509_V_ERR_OUT_OF_MEM;
    if (check != NULL && X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context), certificate, chain) &&
        X509_STORE_CTX_set_purpose(check, X509_PURPOSE_SSL_SERVER)) {
        X509_STORE_CTX_set_flags(check, flags);
        verdict = X509_verify_cert(check) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(check);
    }
    X509_STORE_CTX_free(check);
    return verdict;
}

static int verify_own(SSL_CTX *context)
{
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(context, &chain);
    return verify_peer(context, SSL_CTX_get0_certificate(context), chain, 0);
}

static bool means_no_root(int verdict)
{
    return verdict == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT || verdict == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY ||
           verdict == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN;
}

static bool check_as_peer(SSL_CTX *context, const struct tls_files *files, const char *host, struct mailraft_error *err)
{
    const char *path = files->certificate;
    int verdict = verify_own(context);
    if (means_no_root(verdict))
        return error_raise(err, &CONFIG_ERROR, "tls.cert_file: peers would refuse %s: %s; tls.ca_file %s " TLS_NO_ROOT,
                           path, X509_verify_cert_error_string(verdict), files->authorities);
    if (verdict != X509_V_OK)
        return error_raise(err, &CONFIG_ERROR, "tls.cert_file: peers would refuse %s: %s", path,
                           X509_verify_cert_error_string(verdict));
    return names(SSL_CTX_get0_certificate(context), host) ||
           error_raise(err, &CONFIG_ERROR, "tls.cert_file: peers would refuse %s: it does not name %s", path, host);
}

bool tls_check(const struct tls_files *files, const char *peer_host, struct mailraft_error *err)
{
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    bool good = configure(context, err) && read_files(context, files, err) &&
                check_dates(context, files->certificate, err) &&
                (peer_host == NULL || check_as_peer(context, files, peer_host, err));
    SSL_CTX_free(context);
    return good;
}

/* Returns the certificate of our chain that expires first, as the chain is at this time. It stays the context's. */
static const X509 *first_to_expire(SSL_CTX *context, int64_t time_s)
{
    const X509 *first = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *chain = build_chain(context, time_s);
    for (int i = 0; i < sk_X509_num(chain); i++)
        if (end_of(sk_X509_value(chain, i)) < end_of(first))
            first = sk_X509_value(chain, i);
    sk_X509_pop_free(chain, X509_free);
    return first;
}

/* Finds when our chain ends. If the files also hold a renewed certificate of an authority, that one takes over. */
static void note_expiry(struct tls *tls, SSL_CTX *context)
{
    const X509 *first = first_to_expire(context, clock_wall_us() / 1000000);
    for (const X509 *next; end_of(next = first_to_expire(context, end_of(first) + 1)) > end_of(first);)
        first = next;
    tls->expiry_s = end_of(first);
    tls->lifetime_s = end_of(first) - seconds_of(X509_get0_notBefore(first));
    X509_NAME_oneline(X509_get_subject_name(first), tls->expiring, sizeof tls->expiring);
}

bool tls_load(struct tls *tls, const struct tls_files *files, struct mailraft_error *err)
{
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (!configure(context, err) || !read_files(context, files, err)) {
        SSL_CTX_free(context);
        return false;
    }
    note_expiry(tls, context);
    mutex_lock(&tls->mutex);
    SSL_CTX *old = tls->context;
    tls->context = context;
    mutex_unlock(&tls->mutex);
    SSL_CTX_free(old); /* each of its connections holds a reference */
    tls->loads++;
    return true;
}

const _Atomic int64_t *tls_expiry_s(const struct tls *tls)
{
    return &tls->expiry_s;
}

const _Atomic int64_t *tls_lifetime_s(const struct tls *tls)
{
    return &tls->lifetime_s;
}

const char *tls_expiring(const struct tls *tls)
{
    return tls->expiring;
}

uint32_t tls_loads(const struct tls *tls)
{
    return tls != NULL ? tls->loads : 0;
}

/* Returns the context in force, for SSL_CTX_free(). */
static SSL_CTX *hold_context(struct tls *tls)
{
    mutex_lock(&tls->mutex);
    SSL_CTX *context = tls->context;
    SSL_CTX_up_ref(context);
    mutex_unlock(&tls->mutex);
    return context;
}

bool tls_lacks_root(struct tls *tls, bool is_for_peers)
{
    SSL_CTX *context = hold_context(tls);
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
    bool has_root = false;
    for (int i = 0; i < sk_X509_num(all); i++)
        has_root |= X509_check_trust(sk_X509_value(all, i), X509_TRUST_SSL_CLIENT, 0) == X509_TRUST_TRUSTED;
    bool lacks = is_for_peers ? means_no_root(verify_own(context)) : !has_root;
    sk_X509_pop_free(all, X509_free);
    SSL_CTX_free(context);
    ERR_clear_error();
    return lacks;
}

static void put_certificate(const X509 *certificate, struct mailraft_buffer *out)
{
    uint8_t *bytes = NULL;
    int size = i2d_X509(certificate, &bytes);
    if (size > 0)
        mailraft_buffer_put(out, bytes, (size_t)size);
    OPENSSL_free(bytes);
}

void tls_put_chain(struct tls *tls, struct mailraft_buffer *out)
{
    SSL_CTX *context = hold_context(tls);
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(context, &chain);
    put_certificate(SSL_CTX_get0_certificate(context), out);
    for (int i = 0; i < sk_X509_num(chain); i++)
        put_certificate(sk_X509_value(chain, i), out);
    SSL_CTX_free(context);
}

bool tls_trusts_chain(struct tls *tls, const uint8_t *bytes, size_t size)
{
    SSL_CTX *context = hold_context(tls);
    STACK_OF(X509) *chain = sk_X509_new_reserve(NULL, CERTIFICATES_MAX);
    const uint8_t *end = bytes + size;
    X509 *next;
    while (chain != NULL && sk_X509_num(chain) < CERTIFICATES_MAX &&
           (next = d2i_X509(NULL, &bytes, end - bytes)) != NULL)
        sk_X509_push(chain, next);
    bool is_trusted = sk_X509_num(chain) > 0 && bytes == end &&
                      verify_peer(context, sk_X509_value(chain, 0), chain, X509_V_FLAG_NO_CHECK_TIME) == X509_V_OK;
    sk_X509_pop_free(chain, X509_free);
    SSL_CTX_free(context);
    ERR_clear_error();
    return is_trusted;
}

/* ---- Connections ---- */

static void set_role(SSL *ssl, enum tls_role role, bool checks_clients)
{
    if (role == TLS_CALLS_PEER)
        SSL_set_connect_state(ssl);
    else
        SSL_set_accept_state(ssl);
    if (role != TLS_ACCEPTS_CLIENT || checks_clients)
        SSL_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    if (role == TLS_ACCEPTS_CLIENT) /* all clients share one thread */
        SSL_set_max_cert_list(ssl, CHAIN_BYTES_MAX);
    if (role == TLS_ACCEPTS_PEER) /* a certificate that was made only for a client must not open this port */
        SSL_set_purpose(ssl, X509_PURPOSE_SSL_SERVER);
}

struct tls_socket *tls_socket_new(const struct tls_port *port, enum tls_role role, int fd, struct mailraft_error *err)
{
    mutex_lock(&port->tls->mutex);
    SSL *ssl = SSL_new(port->tls->context);
    mutex_unlock(&port->tls->mutex);
    BIO *bio = ssl != NULL ? BIO_new(port->tls->method) : NULL;
    if (bio == NULL) {
        SSL_free(ssl);
        error_raise(err, &NETWORK_ERROR, "there is no memory for TLS");
        return NULL;
    }
    struct tls_socket *socket = memory_new(sizeof *socket);
    *socket = (struct tls_socket){.tls = port->tls, .ssl = ssl, .fd = fd};
    BIO_set_data(bio, socket);
    SSL_set_bio(ssl, bio, bio);
    set_role(ssl, role, port->checks_others);
    return socket;
}

void tls_socket_free(struct tls_socket *socket)
{
    if (socket != NULL)
        SSL_free(socket->ssl);
    memory_free(socket);
}

void tls_save_memory(struct tls_socket *socket)
{
    SSL_set_mode(socket->ssl, SSL_MODE_RELEASE_BUFFERS);
}

static SSL *begin_call(struct tls_socket *socket)
{
    if (ERR_peek_error() != 0) /* SSL_get_error() would report it */
        ERR_clear_error();
    socket->reads = socket->key_updates = 0;
    socket->flags = MSG_DONTWAIT;
    return socket->ssl;
}

/* Ends a call of OpenSSL, and passes on what it has returned. */
static int end_call(struct tls_socket *socket, int returned)
{
    if (socket->usual_library != NULL)
        OSSL_LIB_CTX_set0_default(socket->usual_library);
    socket->usual_library = NULL;
    return returned;
}

static bool raise_failure(const struct tls_socket *socket, struct mailraft_error *err)
{
    if (socket->refusal != NULL)
        return error_raise(err, &PROTOCOL_ERROR, "%s", socket->refusal);
    long verdict = SSL_get_verify_result(socket->ssl);
    if (verdict != X509_V_OK)
        return error_raise(err, &PROTOCOL_ERROR, "its certificate is not valid: %s",
                           X509_verify_cert_error_string(verdict));
    if (ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SSL && ERR_GET_REASON(ERR_peek_error()) / SSL_AD_REASON_OFFSET == 1)
        return error_raise(err, &PROTOCOL_ERROR, "it refuses our certificate or TLS: %s", reason());
    if (ERR_peek_error() != 0)
        return error_raise(err, &PROTOCOL_ERROR, "TLS failed: %s", reason());
    errno = socket->os_errno != 0 ? socket->os_errno : EPROTO;
    return error_raise_os(err, &NETWORK_ERROR, "the connection failed");
}

/* Judges a call that reads. OpenSSL may also want to write then, but only a handshake or an alert. The socket has room
 * for these unless the other end misbehaves, so a full socket counts as a failure. */
static enum tls_result judge(struct tls_socket *socket, int returned, struct mailraft_error *err)
{
    int error = socket->refusal != NULL ? SSL_ERROR_SSL : SSL_get_error(socket->ssl, returned);
    socket->starved = error == SSL_ERROR_WANT_READ;
    if (error == SSL_ERROR_NONE)
        return TLS_DONE;
    if (socket->starved)
        return TLS_WAITS;
    if (error == SSL_ERROR_ZERO_RETURN) {
        error_raise(err, &NETWORK_ERROR, "the other end closed it");
        return TLS_ENDED;
    }
    raise_failure(socket, err);
    return TLS_FAILED;
}

enum tls_result tls_shake_hands(struct tls_socket *socket, struct mailraft_error *err)
{
    return judge(socket, end_call(socket, SSL_do_handshake(begin_call(socket))), err);
}

bool tls_is_established(const struct tls_socket *socket)
{
    return SSL_is_init_finished(socket->ssl);
}

bool tls_is_midway(const struct tls_socket *socket)
{
    OSSL_HANDSHAKE_STATE state = SSL_get_state(socket->ssl);
    return state == TLS_ST_BEFORE || state == TLS_ST_SR_CLNT_HELLO || state == TLS_ST_SR_CERT;
}

enum tls_result tls_read(struct tls_socket *socket, void *bytes, size_t size, int flags, size_t *got,
                         struct mailraft_error *err)
{
    SSL *ssl = begin_call(socket);
    socket->flags = flags;
    *got = 0;
    return judge(socket, end_call(socket, SSL_read_ex(ssl, bytes, size, got)), err);
}

uint64_t tls_bytes_read(const struct tls_socket *socket)
{
    return socket->bytes_read;
}

bool tls_has_pending(const struct tls_socket *socket)
{
    return !socket->starved &&
           (SSL_has_pending(socket->ssl) || (SSL_get_shutdown(socket->ssl) & SSL_RECEIVED_SHUTDOWN) != 0);
}

/* Copies the bytes of the parts from an offset on, as far as they fit into a record. Returns how many these are. */
static size_t gather(const struct iovec *parts, size_t count, size_t offset, uint8_t record[RECORD_BYTES])
{
    size_t size = 0;
    for (const struct iovec *part = parts; part < parts + count && size < RECORD_BYTES; part++) {
        if (offset >= part->iov_len) {
            offset -= part->iov_len;
            continue;
        }
        size_t rest = part->iov_len - offset, taken = rest < RECORD_BYTES - size ? rest : RECORD_BYTES - size;
        memcpy(record + size, (const uint8_t *)part->iov_base + offset, taken);
        size += taken;
        offset = 0;
    }
    return size;
}

bool tls_write(struct tls_socket *socket, const struct iovec *parts, size_t count, size_t *written,
               struct mailraft_error *err)
{
    uint8_t record[RECORD_BYTES];
    size_t size, sent;
    for (*written = 0; *written < TURN_BYTES && (size = gather(parts, count, *written, record)) > 0; *written += sent)
        if (!end_call(socket, SSL_write_ex(begin_call(socket), record, size, &sent)))
            return SSL_get_error(socket->ssl, 0) == SSL_ERROR_WANT_WRITE || raise_failure(socket, err);
    return true;
}

void tls_say_goodbye(struct tls_socket *socket)
{
    if (tls_is_established(socket))
        end_call(socket, SSL_shutdown(begin_call(socket)));
}

bool tls_names(const struct tls_socket *socket, const char *host)
{
    return names(SSL_get0_peer_certificate(socket->ssl), host);
}

void tls_binding(const struct tls_socket *socket, uint8_t binding[TLS_BINDING_BYTES])
{
    static const char LABEL[] = "EXPORTER-Channel-Binding";
    if (SSL_export_keying_material(socket->ssl, binding, TLS_BINDING_BYTES, LABEL, sizeof LABEL - 1, NULL, 0, 1) != 1)
        random_bytes(binding, TLS_BINDING_BYTES); /* so no proof fits */
}
