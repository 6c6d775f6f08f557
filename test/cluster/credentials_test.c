/* Tests of TLS, passwords and the cluster's secret, with real processes. */
#include <limits.h>
#include <openssl/err.h>
#include <openssl/ocsp.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/lib/load.h"
#include "cluster/lib/serving.h"
#include "sockets.h"

#define PATIENT       STEADY ",\"client_timeout_ms\":20000,"
#define ONLY_PEERS    WITH_TLS(",\"clients\":false")
#define PASSWORD_FILE ",\"requirepass\":{\"file\":\"password\"}"
#define SECRET        "sesame, and long enough"
#define OTHER_SECRET  "sesame, but another one"
#define WRONGPASS     "-WRONGPASS invalid username-password pair or user is disabled.\r\n"
#define LARGE_BYTES   1000000

/* Edits for cluster_make_certificates(). */
#define EXPIRED                                                                                                        \
    REMAKE("$new", "serverAuth", "IP:127.0.0.1")                                                                       \
    " -addext authorityKeyIdentifier=none; "                                                                           \
    "openssl x509 -in node1.crt -CA ca.crt -CAkey ca.key -days 0 -out new; mv new node1.crt"
#define REMAKE(Command, Purpose, Host)                                                                                 \
    "$a " Command " -subj /CN=127.0.0.1 -keyout node1.key -out node1.crt -addext extendedKeyUsage=" Purpose            \
    " -addext subjectAltName=" Host

static struct cluster *cluster;

/* ---- Nodes ---- */

static void write_file(const char *name, const char *text)
{
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, name, path);
    FILE *file = fopen(path, "w");
    cr_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

/* Runs shell commands in the cluster's folder. $2 is the repository. */
__attribute__((format(printf, 1, 2))) static void shell(const char *format, ...)
{
    char commands[2048] = "cd $1; ", here[PATH_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(commands + strlen(commands), sizeof commands - strlen(commands), format, arguments);
    va_end(arguments);
    cr_assert_not_null(getcwd(here, sizeof here));
    process_run((const char *[]){"/bin/sh", "-ec", commands, "sh", cluster->folder, here, NULL});
}

static void prepare(int count, const char *settings)
{
    cluster = serving_new(count, settings);
    cluster_make_certificates(cluster, NULL);
    write_file("password", "sesame\n");
}

static void start(int count, const char *settings)
{
    prepare(count, settings);
    for (int id = 1; id <= count; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
}

static void finish(void)
{
    for (int id = 1; id <= cluster->count; id++)
        cluster_assert_never(cluster, id, "sesame");
    cluster_free(cluster);
}

static const char *hang_up(int id, const char *event)
{
    process_signal(&cluster_node(cluster, id)->process, SIGHUP);
    return cluster_expect(cluster, id, "%s", event);
}

/* ---- Clients with TLS ---- */

static SSL_CTX *client_context(int version, const char *name)
{
    char path[CLUSTER_PATH_MAX];
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_security_level(context, 0); /* allows old versions */
    cr_assert(SSL_CTX_set_min_proto_version(context, version) && SSL_CTX_set_max_proto_version(context, version));
    cluster_path(cluster, "ca.crt", path);
    cr_assert(SSL_CTX_load_verify_file(context, path));
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    if (name == NULL)
        return context;
    snprintf(path, sizeof path, "%s/%s.crt", cluster->folder, name);
    cr_assert(SSL_CTX_use_certificate_chain_file(context, path));
    snprintf(path, sizeof path, "%s/%s.key", cluster->folder, name);
    cr_assert(SSL_CTX_use_PrivateKey_file(context, path, SSL_FILETYPE_PEM));
    return context;
}

static int call_plain(int id)
{
    return plain_connect((uint16_t)cluster_node(cluster, id)->client_port);
}

/* Connects to a node. The first read or write makes the handshake. name: of the client's certificate, or NULL. */
static SSL *call_with(int id, int version, const char *name)
{
    const struct timeval patience = {.tv_sec = WAIT_MS / 1000};
    int fd = call_plain(id);
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience), 0);
    cr_assert_eq(setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience), 0);
    SSL_CTX *context = client_context(version, name);
    SSL *client = SSL_new(context);
    SSL_CTX_free(context);
    BIO *bio = BIO_new_socket(fd, BIO_CLOSE);
    SSL_set_bio(client, bio, bio);
    SSL_set_connect_state(client);
    return client;
}

static SSL *call(int id)
{
    return call_with(id, TLS1_3_VERSION, NULL);
}

static void say(SSL *client, const char *text)
{
    cr_assert_eq(SSL_write(client, text, (int)strlen(text)), (int)strlen(text));
}

static void hear(SSL *client, const char *expected)
{
    char part[4096];
    for (size_t left = strlen(expected), got = 0; left > 0; left -= got, expected += got) {
        cr_assert(SSL_read_ex(client, part, left < sizeof part ? left : sizeof part, &got), "no %.80s", expected);
        cr_assert(memcmp(part, expected, got) == 0, "%.*s is not %.80s", (int)got, part, expected);
    }
}

static SSL *ask(SSL *client, const char *request, const char *answer)
{
    say(client, request);
    hear(client, answer);
    return client;
}

/* Checks that node 1 refuses a client with this alert, and frees the client. */
static void assert_alert(SSL *client, int alert)
{
    char byte;
    cr_assert_leq(SSL_read(client, &byte, 1), 0);
    cr_assert_eq(ERR_GET_REASON(ERR_peek_error()), SSL_AD_REASON_OFFSET + alert);
    ERR_clear_error();
    SSL_free(client);
}

/* ---- The port for clients ---- */

Test(credentials, clients_need_tls_1_2_or_newer)
{
    start(1, PATIENT WITH_TLS(""));
    SSL_free(ask(call_with(1, TLS1_2_VERSION, NULL), "INCR n\r\n", ":1\r\n"));
    assert_alert(call_with(1, TLS1_1_VERSION, NULL), SSL_AD_PROTOCOL_VERSION);
    cluster_expect(cluster, 1, "TLS failed: unsupported protocol");
    assert_answer_of(cluster, 1, "-ERR this port needs TLS", "INCR n");
    SSL_free(ask(call(1), "INCR n\r\n", ":2\r\n"));
    finish();
}

Test(credentials, a_client_cannot_choose_a_slow_key_exchange)
{
    setenv("OPENSSL_CONF", "/dev/null", 1); /* the system's settings could hide the fault */
    start(1, PATIENT WITH_TLS(""));
    SSL *client = call(1);
    cr_assert(SSL_set1_groups_list(client, "ffdhe8192:P-256"));
    ask(client, "PING\r\n", "+PONG\r\n");
    cr_assert_eq(SSL_get_negotiated_group(client), NID_X9_62_prime256v1);
    SSL_free(client);
    finish();
}

Test(credentials, clients_must_show_a_certificate_of_the_authority_if_the_config_says_so)
{
    start(1, PATIENT WITH_TLS(",\"client_certificates\":true"));
    for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++)
        SSL_free(ask(call_with(1, version, "client"), "PING\r\n", "+PONG\r\n"));
    assert_alert(call(1), SSL_AD_CERTIFICATE_REQUIRED);
    cluster_make_certificates(cluster, "s/ ca\\./ other./g; s/mailraft-ca/other/");
    assert_alert(call_with(1, TLS1_3_VERSION, "client"), SSL_AD_UNKNOWN_CA);
    cluster_expect(cluster, 1, "its certificate is not valid");
    finish();
}

/* Checks that the node does not serve a client, and frees the client. */
static void assert_closed(SSL *client)
{
    char byte;
    signal(SIGPIPE, SIG_IGN); /* the node may close the connection while the client still writes */
    cr_assert(SSL_write(client, "PING\r\n", 6) <= 0 || SSL_read(client, &byte, 1) <= 0);
    ERR_clear_error();
    SSL_free(client);
}

Test(credentials, a_client_cannot_make_the_node_parse_long_lists_in_its_handshake)
{
    enum { CHAIN, AUTHORITIES, RESPONDERS, PROTOCOLS, LIST_COUNT };
    static unsigned char protocols[9000];
    memset(protocols, 1, sizeof protocols);
    start(1, PATIENT WITH_TLS(",\"client_certificates\":true"));
    SSL *clients[LIST_COUNT];
    for (int i = 0; i < LIST_COUNT; i++)
        clients[i] = call_with(1, TLS1_3_VERSION, "client");
    X509 *certificate = SSL_get_certificate(clients[CHAIN]);
    STACK_OF(OCSP_RESPID) *responders = sk_OCSP_RESPID_new_null();
    for (int i = 0; i < 80; i++) {
        OCSP_RESPID *responder = OCSP_RESPID_new();
        cr_assert(OCSP_RESPID_set_by_name(responder, certificate) && sk_OCSP_RESPID_push(responders, responder));
        cr_assert(SSL_add1_to_CA_list(clients[AUTHORITIES], certificate));
        cr_assert(SSL_add1_chain_cert(clients[CHAIN], certificate));
    }
    SSL_set_tlsext_status_type(clients[RESPONDERS], TLSEXT_STATUSTYPE_ocsp);
    SSL_set_tlsext_status_ids(clients[RESPONDERS], responders);
    cr_assert_eq(SSL_set_alpn_protos(clients[PROTOCOLS], protocols, sizeof protocols), 0);
    for (int i = 0; i < LIST_COUNT; i++)
        assert_closed(clients[i]);
    cluster_expect(cluster, 1, "TLS failed: excessive message size");
    cluster_assert_never(cluster, 1, "too many certificates"); /* the chain was not even read */
    SSL_free(ask(call_with(1, TLS1_3_VERSION, "client"), "PING\r\n", "+PONG\r\n"));
    finish();
}

static SSL *call_with_chain(int version, int length)
{
    SSL *client = call_with(1, version, "client");
    for (int i = 1; i < length; i++)
        cr_assert(SSL_add1_chain_cert(client, SSL_get_certificate(client)));
    return client;
}

Test(credentials, a_chain_that_is_slow_to_decode_is_refused_unparsed)
{
    start(1, PATIENT WITH_TLS(",\"client_certificates\":true"));
    cluster_make_certificates(cluster, "$!d; $c openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
                                       "-pkeyopt ec_param_enc:explicit -subj /CN=odd -keyout odd.key -out odd.crt");
    for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++) {
        SSL_CTX *odd = client_context(version, "odd");
        SSL *client = call_with_chain(version, 1); /* the node would accept it, because it needs no second one */
        cr_assert(SSL_add1_chain_cert(client, SSL_CTX_get0_certificate(odd)));
        SSL_CTX_free(odd);
        assert_closed(client);
        assert_closed(call_with_chain(version, 11));
        SSL_free(ask(call_with_chain(version, 10), "PING\r\n", "+PONG\r\n"));
    }
    cluster_expect(cluster, 1, "its certificate defines a curve");
    finish();
}

/* Sends key updates in one packet. */
static SSL *update_keys(SSL *client, int count)
{
    BIO *memory = BIO_new(BIO_s_mem());
    SSL_set0_wbio(client, memory);
    for (int i = 0; i < count; i++)
        cr_assert(SSL_key_update(client, SSL_KEY_UPDATE_REQUESTED) && SSL_do_handshake(client) == 1);
    char *bytes;
    long size = BIO_get_mem_data(memory, &bytes);
    plain_write(SSL_get_fd(client), bytes, (size_t)size);
    cr_assert(SSL_set_wfd(client, SSL_get_fd(client)));
    return client;
}

Test(credentials, a_client_may_update_its_keys_but_not_in_a_flood)
{
    start(1, PATIENT WITH_TLS(""));
    SSL *client = ask(call(1), "PING\r\n", "+PONG\r\n");
    for (int i = 0; i < 20; i++)
        ask(update_keys(client, 1), "PING\r\n", "+PONG\r\n");
    assert_alert(update_keys(client, 40), SSL_AD_INTERNAL_ERROR); /* OpenSSL has stopped amid the packet */
    cluster_expect(cluster, 1, "too many key updates");
    finish();
}

Test(credentials, a_client_that_renegotiates_is_closed)
{
    start(1, PATIENT WITH_TLS(""));
    SSL *client = ask(call_with(1, TLS1_2_VERSION, NULL), "PING\r\n", "+PONG\r\n");
    cr_assert(SSL_renegotiate(client));
    assert_closed(client);
    cluster_expect(cluster, 1, "it tried to renegotiate");
    finish();
}

/* Returns a large bulk string, in which a lost or repeated record would show. */
static const char *large_value(void)
{
    static char value[LARGE_BYTES + 32];
    char *at = value + sprintf(value, "$%d\r\n", LARGE_BYTES);
    for (int i = 0; i < LARGE_BYTES / 10; i++)
        at += sprintf(at, "%10d", i);
    strcpy(at, "\r\n");
    return value;
}

/* Sends each request in a record of its own, but all in few packets. OpenSSL then reads many records at once, and
 * epoll does not report those that it holds. */
static void say_often(SSL *client, const char *request, int count)
{
    cr_assert_eq(setsockopt(SSL_get_fd(client), IPPROTO_TCP, TCP_CORK, &(int){1}, sizeof(int)), 0);
    for (int i = 0; i < count; i++)
        say(client, request);
    cr_assert_eq(setsockopt(SSL_get_fd(client), IPPROTO_TCP, TCP_CORK, &(int){0}, sizeof(int)), 0);
}

Test(credentials, a_client_that_reads_late_gets_all_answers_even_if_it_has_closed_its_end)
{
    enum { STAYS, NOTIFIES, SHUTS_DOWN, READS = 8, ADDITIONS = 1500 };
    start(2, PATIENT WITH_TLS(""));
    int follower = 3 - cluster->leader, sum = 0;
    const char *value = large_value();
    SSL *other = call(follower);
    say(other, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n");
    ask(other, value, "+OK\r\n");
    for (int end = STAYS; end <= SHUTS_DOWN; end++) {
        SSL *client = ask(call(follower), "PING\r\n", "+PONG\r\n");
        say_often(client, "GET k\r\n", READS);
        say_often(client, "INCR n\r\n", ADDITIONS);
        if (end != STAYS)
            cr_assert_eq(end == NOTIFIES ? SSL_shutdown(client) : shutdown(SSL_get_fd(client), SHUT_WR), 0);
        for (int i = 0; i < READS; i++) /* meanwhile the first client's socket fills */
            ask(other, "GET k\r\n", value);
        for (int i = 0; i < READS; i++)
            hear(client, value);
        char answer[16];
        for (int i = 0; i < ADDITIONS; i++) {
            snprintf(answer, sizeof answer, ":%d\r\n", ++sum);
            hear(client, answer);
        }
        if (end != STAYS)
            cr_assert_eq(SSL_get_error(client, SSL_read(client, answer, 1)), SSL_ERROR_ZERO_RETURN);
        SSL_free(client);
    }
    SSL_free(other);
    finish();
}

Test(credentials, strangers_give_way_when_the_connections_run_out)
{
    start(1, PATIENT WITH_TLS("") PASSWORD_FILE ",\"max_clients\":3");
    SSL *clients[3] = {ask(call(1), "AUTH sesame\r\n", "+OK\r\n")};
    int silent = call_plain(1);
    SSL *guessing = ask(call(1), "AUTH sesame?\r\n", WRONGPASS);
    for (int i = 1; i < 3; i++) {
        clients[i] = ask(call(1), "AUTH sesame\r\n", "+OK\r\n");
        await_close(i == 1 ? silent : SSL_get_fd(guessing));
    }
    close(call_plain(1));
    cluster_expect(cluster, 1, "3 clients are connected, the maximum");
    for (int i = 0; i < 3; i++)
        SSL_free(ask(clients[i], "PING\r\n", "+PONG\r\n"));
    SSL_free(guessing);
    close(silent);
    finish();
}

/* ---- The port for peers ---- */

#define NOT_VALID "its certificate is not valid: "
#define REFUSES   "it refuses our certificate"

static const struct misfit { /* node 1. Node 2 has a valid certificate and SECRET */
    const char *edit, *settings, *secret;
    const char *reasons[2]; /* that nodes 1 and 2 log */
} MISFITS[] = {
    {REMAKE("$signed", "serverAuth", "IP:127.0.0.2"),
     ONLY_PEERS,
     SECRET,
     {REFUSES ", which does not name the host", "its certificate does not name 127.0.0.1, the host of member 1"}},
    {EXPIRED, ONLY_PEERS, SECRET, {REFUSES, NOT_VALID "certificate has expired"}},
    {REMAKE("$new", "serverAuth", "IP:127.0.0.1"), ONLY_PEERS, SECRET, {REFUSES, NOT_VALID "self-signed"}},
    {REMAKE("$signed", "clientAuth", "IP:127.0.0.1"), ONLY_PEERS, SECRET, {REFUSES, "certificate purpose"}},
    {NULL, ONLY_PEERS, OTHER_SECRET, {"it has another cluster.secret", "it has another cluster.secret"}},
    {NULL, ONLY_PEERS, NULL, {"it has a cluster.secret, and this node has none", "it has no cluster.secret"}},
    {NULL, NULL, SECRET, {"it needs TLS, and this node does not", "it does not use TLS, and this node needs it"}},
};

/* Waits for a line with this event and reason, wherever it is in the node's log. */
static void await_reason(int id, const char *event, const char *reason)
{
    struct process_wait wait = {.patience_ms = PROCESS_WAIT_MS};
    cluster_node(cluster, id)->process.printed[0].seen = 0;
    while (strstr(cluster_expect(cluster, id, "%s", reason), event) == NULL)
        cr_assert(!process_is_overdue(&wait), "node %d never said: %s: %s", id, event, reason);
}

Test(credentials, a_peer_with_wrong_credentials_is_refused_and_both_ends_say_why, IS_SLOW)
{
    for (const struct misfit *each = MISFITS; each < MISFITS + sizeof MISFITS / sizeof *MISFITS; each++) {
        cluster = cluster_new(2, NULL);
        cluster_make_certificates(cluster, each->edit);
        for (int id = 1; id <= 2; id++) {
            cluster->secret = id == 1 ? each->secret : SECRET;
            cluster_write_config_of(cluster, id, id == 1 ? each->settings : ONLY_PEERS);
            cluster_start_node(cluster, id, NULL);
        }
        bool plain = each->settings == NULL;
        await_reason(1, "Can't reach 2", each->reasons[0]);
        await_reason(2, "Refused a connection", each->reasons[1]);
        await_reason(2, "Can't reach 1", plain ? "TLS handshake" : each->reasons[1]);
        await_reason(1, "Refused a connection", plain ? "this node has no certificate" : each->reasons[0]);
        hang_up(1, each->edit != NULL ? "Kept the old credentials: tls.cert_file: " : "Reloaded the credentials");
        for (int id = 1; id <= 2; id++)
            cluster_assert_never(cluster, id, "Connected to");
        finish();
    }
}

/* The clients of the load know no TLS, so the last step leaves their port open. */
Test(credentials, three_rolling_steps_lead_from_plain_connections_to_tls_while_clients_write, IS_SLOW)
{
    static const char *const STEPS[] = {PATIENT WITH_TLS(",\"peers\":false,\"optional\":true"),
                                        PATIENT WITH_TLS(",\"optional\":true"), PATIENT ONLY_PEERS};
    start(3, STEADY);
    struct load *load = load_start(cluster, 3);
    for (int step = 0; step < 3; step++)
        for (int id = 1; id <= 3; id++) {
            cluster_stop(cluster, id);
            load_await(load, 3); /* the other two need each other now */
            cluster_write_config_of(cluster, id, STEPS[step]);
            cluster_start_node(cluster, id, NULL);
            cluster_settle(cluster);
            SSL_free(ask(call(id), "EXISTS nothing\r\n", ":0\r\n"));
        }
    load_end(load, 1);
    finish();
}

Test(credentials, a_new_member_gets_a_snapshot_over_tls)
{
    prepare(2, NULL);
    cluster->secret = SECRET;
    for (int id = 1; id <= 2; id++) {
        cluster->listed = id;
        cluster_write_config_of(cluster, id, PATIENT ONLY_PEERS ",\"segment_bytes\":65536,\"log_keep_bytes\":0");
    }
    cluster_start_node(cluster, 1, NULL);
    cluster_settle(cluster);
    for (int i = 0; i < 40; i++)
        assert_answer_of(cluster, 1, "OK", "SET k%d %020000d", i, i);
    assert_answer_of(cluster, 1, "OK", "SAVE");
    cluster_start_node(cluster, 2, NULL);
    cluster_expect(cluster, 1, "Node 2 is connected, but is not a member");
    assert_answer_of(cluster, 1, "OK", "RAFT ADD 2");
    cluster_expect(cluster, 2, "Got a snapshot of the leader");
    assert_answer_of(cluster, 1, "OK", "RAFT TRANSFER 2");
    assert_answer_of(cluster, 2, "40", "DBSIZE");
    finish();
}

/* ---- Renewing ---- */

Test(credentials, sighup_replaces_all_credentials_and_closes_no_connection)
{
    static const char SETTINGS[] = PATIENT WITH_TLS("") PASSWORD_FILE;
    start(2, SETTINGS);
    int leader = cluster->leader, follower = 3 - leader;
    SSL *client = ask(call(follower), "AUTH sesame\r\nINCR n\r\n", "+OK\r\n:1\r\n");
    cluster_make_certificates(cluster, NULL);
    write_file("password", "new-sesame\r\n");
    for (int round = 0; round < 2; round++) {
        cluster->secret = round == 0 ? SECRET : OTHER_SECRET;
        cluster_write_configs(cluster, SETTINGS);
        for (int id = 1; id <= 2; id++)
            hang_up(id, "Reloaded the credentials certificate=1 password=1 secret=1");
    }
    SSL_free(ask(client, "INCR n\r\n", ":2\r\n"));
    SSL_free(ask(call(leader), "AUTH sesame\r\nAUTH new-sesame\r\n", WRONGPASS "+OK\r\n"));
    for (int id = 1; id <= 2; id++)
        cluster_assert_never(cluster, id, "Lost connection");
    cluster_stop(cluster, follower);
    cluster_start_node(cluster, follower, NULL);
    cluster_settle(cluster);
    SSL_free(ask(call(follower), "AUTH new-sesame\r\nGET n\r\n", "+OK\r\n$1\r\n2\r\n"));
    finish();
}

static void assert_kept(const char *reason)
{
    const char *line = hang_up(1, reason); /* the node may have noticed an earlier state of the files, too */
    while (strstr(line, "The config file would not start this node: ") != NULL)
        line = cluster_expect(cluster, 1, "%s", reason);
    cr_assert_not_null(strstr(line, "Kept the old credentials: "), "%s", line);
}

static void assert_check_says(const char *reason, int status)
{
    char path[CLUSTER_PATH_MAX];
    struct process check = {0};
    cluster_path(cluster, "node1.json", path);
    process_start(&check, "check", (const char *[]){getenv("MAILRAFTD"), "--check", path, NULL}, NULL);
    cr_assert_null(strstr(process_expect_error(&check, reason), "sesame"));
    cr_assert_eq(process_await_end(&check), status);
    process_fini(&check);
}

Test(credentials, a_wrong_file_prevents_a_start_and_changes_nothing_in_a_running_node)
{
    /* Each file is read before those above it, so its error hides theirs. */
    static const char *const WRONG[][3] = {
        {"ca.crt", "", "ca.crt must hold certificates in PEM"},
        {"node1.key", "sesame", "node1.key must hold the certificate's key"},
        {"node1.crt", "", "node1.crt must hold a certificate in PEM"},
        {"password", "\n", "password must contain one line of 1 to 512 bytes"},
        {"password", "sesame\nsesame\n", "password must contain one line of 1 to 512 bytes"},
        {"password", "sesame\nb\nc\n", "or two different lines"},
        {"password", "sesame\n \n", "or two different lines"},
        {"password", "\xef\xbb\xbf\nsesame\n", "or two different lines"},
        {"password", "sesame\r\n\x1a", "or two different lines"},
        {"password", "sesame\n\xc2\xa0\n", "or two different lines"},
        {"password", "# the password\nsesame\n", "or two different lines"},
        {"node1.json", "{\"requirepass\":\"sesame\"", "the file ends"},
    };
    start(1, WITH_TLS("") PASSWORD_FILE);
    SSL *client = call(1); /* it trusts only the first authority, and makes its handshake at the end */
    write_file("password", "new-sesame");
    cluster_make_certificates(cluster, EXPIRED);
    assert_kept("node1.crt has expired");
    cluster_make_certificates(cluster, "$a cp client.key node1.key");
    assert_kept("key values mismatch");
    cluster_write_configs(cluster, WITH_TLS(""));
    cluster_make_certificates(cluster, NULL);
    assert_kept("removing requirepass or cluster.secret requires a restart");
    cluster_write_configs(cluster, ONLY_PEERS PASSWORD_FILE);
    assert_kept("changing tls settings requires a restart");
    cluster_write_configs(cluster, "\"requirepass\":{\"file\":\"missing\"}");
    assert_check_says("No such file", 2);
    write_file("ca.crt", ""); /* the files must never be right, or the node would take them */
    cluster_write_configs(cluster, WITH_TLS("") PASSWORD_FILE);
    for (size_t i = 0; i < sizeof WRONG / sizeof *WRONG; i++) {
        write_file(WRONG[i][0], WRONG[i][1]);
        assert_kept(WRONG[i][2]);
        assert_check_says(WRONG[i][2], 2);
    }
    SSL_free(ask(client, "AUTH sesame\r\n", "+OK\r\n"));
    finish();
}

Test(credentials, sighup_does_not_wait_for_a_named_pipe)
{
    static const char *const NAMES[] = {"ca.crt", "node1.key", "node1.crt", "password", "node1.json"};
    start(1, WITH_TLS("") PASSWORD_FILE);
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++) {
        char path[CLUSTER_PATH_MAX];
        cluster_path(cluster, NAMES[i], path);
        cr_assert(unlink(path) == 0 && mkfifo(path, 0600) == 0);
        assert_kept(NAMES[i]);
    }
    cluster_stop(cluster, 1);
    finish();
}

static long hours_left(void)
{
    const char *field = strstr(serving_ask_node(cluster, 1, "INFO server"), "tls_cert_expires_in_seconds:");
    cr_assert_not_null(field);
    return (atol(strchr(field, ':') + 1) + 1800) / 3600;
}

Test(credentials, info_and_the_log_tell_when_the_certificate_expires)
{
    static const int DAYS[] = {30, 7, 1};
    prepare(1, ONLY_PEERS);
    cluster_make_certificates(cluster, EXPIRED);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "The certificate has expired expires=");
    cluster_settle(cluster);
    for (int i = 0; i < 3; i++) {
        char edit[32], warning[64];
        snprintf(edit, sizeof edit, "s/ 365 / %d /", DAYS[i]);
        cluster_make_certificates(cluster, edit);
        snprintf(warning, sizeof warning, "The certificate expires soon within_days=%d ", DAYS[i]);
        hang_up(1, warning);
        cr_assert_eq(hours_left(), DAYS[i] * 24);
    }
    finish();
}

Test(credentials, the_expiry_is_that_of_the_whole_chain)
{
    static const struct {
        const char *middle, *roots;
        int days;
        const char *subject;
    } CHAINS[] = {
        {"middle2", "root9", 2, "/CN=middle"},
        {"middle20", "root9", 9, "/CN=root"},
        {"middle20", "namesake root40", 20, "/CN=middle"},
        {"middle20", "root9 root12", 12, "/CN=root"},
    };
    prepare(1, ONLY_PEERS);
    shell("exec 2>&1; cp ca.key root.key; cp client.key middle.key\n"
          "make() { name=$1 days=$2 subject=$3 key=$4; shift 4\n"
          "    openssl req -x509 -out $name -days $days -subj /CN=$subject -key $key.key \"$@\"; }\n"
          "for n in 9 12 40; do make root$n $n root root; done\n"
          "for n in 2 20; do make middle$n $n middle middle -CA root9 -CAkey root.key; done\n"
          "make namesake 1 root node1\n"
          "make leaf 365 node node1 -CA middle2 -CAkey middle.key -addext subjectAltName=IP:127.0.0.1");
    for (size_t i = 0; i < sizeof CHAINS / sizeof *CHAINS; i++) {
        shell("cat leaf %s >node1.crt; cat %s >ca.crt", CHAINS[i].middle, CHAINS[i].roots);
        cluster_start_node(cluster, 1, NULL);
        cluster_settle(cluster);
        hang_up(1, "Reloaded the credentials"); /* skips any warning about the former chain */
        const char *line = cluster_expect(cluster, 1, "The certificate expires soon");
        cr_assert_not_null(strstr(line, CHAINS[i].subject), "%s", line);
        cr_assert_eq(hours_left(), CHAINS[i].days * 24, "chain %zu", i);
        cluster_stop(cluster, 1);
    }
    finish();
}

Test(credentials, a_host_name_with_a_final_dot_fits_its_certificate)
{
    prepare(1, NULL);
    cluster_node(cluster, 1)->host = "localhost.";
    cluster_write_configs(cluster, ONLY_PEERS ",\"trusted_network\":true");
    shell("cd $2; $MAILRAFTD --check $1/node1.json");
    cluster_node(cluster, 1)->host = "localhos.";
    cluster_write_configs(cluster, ONLY_PEERS ",\"trusted_network\":true");
    assert_check_says("it does not name localhos.", 2);
    finish();
}

/* ---- Changes without a gap, and without a signal ---- */

#define MOUNTED_PASSWORD "\"requirepass\":{\"file\":\"mount{id}/password\"}"

/* Runs the manual's code block that contains this text, on the files "password" and "secret". */
static void run_recipe(const char *text)
{
    shell("line=$($2/test/cluster/lib/block $2/conf/manual/security.md '%s'); eval \"${line:?}\"", text);
}

/* Gives a node these two files as Kubernetes does: in a new folder, to which it then turns a symbolic link. */
static void mount_files(int id)
{
    shell("mkdir -p mount%d; cd mount%d; new=$(mktemp -d ..XXXXXX); cp ../password ../secret $new\n"
          "ln -s $new ..next; mv -T ..next ..data; [ -L secret ] || ln -s ..data/password ..data/secret .",
          id, id);
}

static void prepare_mounts(int count, const char *settings)
{
    cluster = serving_new(count, NULL);
    cluster->secret = "{\"file\":\"mount{id}/secret\"}";
    write_file("password", "sesame");
    write_file("secret", SECRET);
    for (int id = 1; id <= count; id++) {
        cluster_node(cluster, id)->admin_port = port_hold(&cluster_node(cluster, id)->admin_port_holder);
        mount_files(id);
    }
    cluster_write_configs(cluster, settings);
}

static bool has_metric(struct cluster *nodes, void *line)
{
    static const char REQUEST[] = "GET /metrics HTTP/1.0\r\n\r\n";
    static char page[256 * 1024];
    int fd = plain_connect((uint16_t)cluster_node(nodes, 1)->admin_port);
    plain_write(fd, REQUEST, strlen(REQUEST));
    page[plain_read(fd, page, sizeof page - 1)] = '\0';
    close(fd);
    return strstr(page, line) != NULL;
}

static void await_metric(const char *name, int value)
{
    char line[100];
    snprintf(line, sizeof line, "\nmailraft_%s %d\n", name, value);
    cluster_wait(cluster, line, has_metric, line);
}

static bool logs_in(const char *password)
{
    return strcmp(serving_ask_node(cluster, 1, "AUTH %s", password), "OK") == 0;
}

static void read_password(char password[65])
{
    char path[CLUSTER_PATH_MAX];
    cluster_path(cluster, "password", path);
    FILE *file = fopen(path, "r");
    cr_assert(file != NULL && fscanf(file, "%64s", password) == 1 && fclose(file) == 0);
}

Test(credentials, the_recipe_changes_password_and_secret_while_clients_write_and_nodes_restart, IS_SLOW)
{
    char password[65];
    prepare_mounts(3, STEADY "," MOUNTED_PASSWORD);
    for (int id = 1; id <= 3; id++)
        cluster_start_node(cluster, id, NULL);
    cluster_settle(cluster);
    cluster_await_birth(cluster);
    struct load *load = load_start_with_password(cluster, 3, "sesame");
    for (int step = 1; step <= 2; step++) {
        run_recipe(step == 1 ? "for file in password" : "sed -i");
        if (step == 2) { /* all nodes still accept both passwords */
            read_password(password);
            load_change_password(load, password);
            load_await(load, 3);
        }
        for (int id = 1; id <= 3; id++) {
            mount_files(id);
            process_signal(&cluster_node(cluster, id)->process, SIGHUP); /* only saves time */
            cluster_expect(cluster, id, "Reloaded the credentials certificate=0 password=%d secret=%d", 3 - step,
                           3 - step);
            int next = id % 3 + 1;
            cluster_assert_never(cluster, next, "another cluster.secret");
            cluster_stop(cluster, next);
            load_await(load, 3); /* the other two need each other now */
            cluster_start_node(cluster, next, NULL);
            cluster_expect(cluster, next, "Connected to %d", id);
            cluster_expect(cluster, id, "Connected to %d", next);
            cluster_settle(cluster);
        }
    }
    load_end(load, 1);
    for (int id = 1; id <= 3; id++)
        cluster_assert_never(cluster, id, "another cluster.secret");
    cluster_stop(cluster, 1);
    write_file("secret", SECRET);
    mount_files(1);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "it has another cluster.secret");
    finish();
}

Test(credentials, the_recipe_changes_the_password_in_a_secret_of_kubernetes)
{
    char password[65];
    prepare_mounts(1, MOUNTED_PASSWORD);
    cluster_start_node(cluster, 1, NULL);
    cluster_settle(cluster);
    await_metric("passwords", 1);
    redisContext *client = serving_connect(cluster, 1);
    assert_answer(client, "OK", "AUTH sesame");
    run_recipe("for file in password");
    mount_files(1);
    cluster_expect(cluster, 1, "Reloaded the credentials certificate=0 password=2 secret=2");
    cluster_expect(cluster, 1, "The file of requirepass has two lines");
    await_metric("cluster_secrets", 2);
    run_recipe("sed -i");
    read_password(password);
    cr_assert(logs_in("sesame") && logs_in(password) && !logs_in(""));
    mount_files(1);
    await_metric("passwords", 1);
    cr_assert(!logs_in("sesame") && logs_in(password));
    assert_answer(client, "PONG", "PING");
    redisFree(client);
    finish();
}

Test(credentials, an_edited_config_waits_for_sighup_and_does_not_hold_up_changed_files)
{
    start(1, ONLY_PEERS);
    cluster->secret = SECRET;
    cluster_write_configs(cluster, ONLY_PEERS PASSWORD_FILE);
    shell("cp node1.json edited.json; touch node1.crt");
    cr_assert_not_null(strstr(cluster_expect(cluster, 1, "Reloaded the credentials"), "password=0 secret=0"));
    assert_answer_of(cluster, 1, "PONG", "PING");
    write_file("node1.json", "{");
    hang_up(1, "Kept the old credentials: ");
    shell("mv edited.json node1.json"); /* the request of the signal still stands */
    cluster_expect(cluster, 1, "Reloaded the credentials certificate=1 password=1 secret=1");
    write_file("node1.json", "{");
    write_file("password", "new-sesame\n");
    cluster_expect(cluster, 1, "Reloaded the credentials");
    cr_assert(logs_in("new-sesame"));
    finish();
}

Test(credentials, half_written_files_are_not_taken_and_the_alarm_ends_with_them)
{
    prepare_mounts(1, ONLY_PEERS PASSWORD_FILE);
    write_file("password", "sesame\n");
    cluster_make_certificates(cluster, NULL);
    cluster_start_node(cluster, 1, NULL);
    cluster_settle(cluster);
    await_metric("credentials_reload_failed", 0);
    write_file("password", "");
    cluster_expect(cluster, 1, "Kept the old credentials: requirepass.file: ");
    await_metric("credentials_reload_failed", 1);
    write_file("password", "new-ses");
    cr_assert_not_null(strstr(cluster_expect(cluster, 1, "Kept the old credentials: "), "may be only partly written"));
    cr_assert(logs_in("sesame") && !logs_in("new-ses"));
    shell("cp node1.key old.key");
    cluster_make_certificates(cluster, "s/ 365 / 6 /; $a mv node1.key new.key; mv old.key node1.key");
    write_file("password", "new-sesame\n");
    cluster_expect(cluster, 1, "key values mismatch");
    cr_assert(logs_in("sesame"));
    shell("mv new.key node1.key");
    cluster_expect(cluster, 1, "Reloaded the credentials");
    cluster_expect(cluster, 1, "The certificate expires soon within_days=7 ");
    await_metric("credentials_reload_failed", 0);
    cr_assert(logs_in("new-sesame") && !logs_in("sesame"));
    finish();
}

Test(credentials, invisible_bytes_in_a_password_file_are_named_and_both_forms_work)
{
    static const char *const FILES[][3] = {
        {"\xef\xbb\xbfsesame\r\n", "\xef\xbb\xbfsesame", "file of requirepass begins with a byte order mark"},
        {"sesame \t\n\n", "sesame \t", "file of requirepass has a space or tab at the end of a line"},
    };
    cluster = serving_new(1, STEADY PASSWORD_FILE);
    for (size_t i = 0; i < sizeof FILES / sizeof *FILES; i++) {
        write_file("password", FILES[i][0]);
        assert_check_says(FILES[i][2], 0);
        cluster_start_node(cluster, 1, NULL);
        cluster_expect(cluster, 1, "%s", FILES[i][2]);
        cr_assert(logs_in(FILES[i][1]) && logs_in("sesame") && !logs_in("sesame "));
        cluster_assert_never(cluster, 1, "sesame");
        cluster_stop(cluster, 1);
    }
    finish();
}

Test(credentials, a_placeholder_works_and_causes_a_warning_also_after_a_reload)
{
    static const char WARNING[] = "value of requirepass looks like a placeholder";
    cluster = serving_new(1, STEADY PASSWORD_FILE);
    write_file("password", "${sesame}\n");
    assert_check_says(WARNING, 0);
    cluster_start_node(cluster, 1, NULL);
    cluster_expect(cluster, 1, "%s", WARNING);
    cr_assert(logs_in("${sesame}"));
    write_file("password", "sesame\n<next-sesame>\n");
    hang_up(1, "Reloaded the credentials certificate=0 password=2");
    cluster_expect(cluster, 1, "%s", WARNING);
    finish();
}
