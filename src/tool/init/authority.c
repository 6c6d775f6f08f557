#include "tool/init/authority.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/memory.h"
#include "base/random.h"

#define DAY_S       (24 * 60 * 60)
#define SERIAL_BITS 127

struct authority {
    X509 *certificate;
    EVP_PKEY *key;
};

struct extension { /* as in openssl.cnf; a list ends with NID_undef */
    int nid;
    const char *value;
};

static const struct extension OF_AUTHORITY[] = {
    {NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
    {NID_key_usage, "critical,keyCertSign"},
    {NID_subject_key_identifier, "hash"},
    {NID_undef, NULL},
};

/* A node also shows its certificate as a client: to its peers, and for a backup with tls.client_certificates. */
static const struct extension OF_NODE[] = {
    {NID_basic_constraints, "critical,CA:FALSE"},   {NID_key_usage, "critical,digitalSignature"},
    {NID_ext_key_usage, "serverAuth,clientAuth"},   {NID_subject_key_identifier, "hash"},
    {NID_authority_key_identifier, "keyid,issuer"}, {NID_undef, NULL},
};

static bool fail(struct mailraft_error *err)
{
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    return error_raise(err, &SERVER_ERROR, "Couldn't create a certificate: %s",
                       reason != NULL ? reason : "out of memory");
}

/* ---- Certificates ---- */

static bool add_to_subject(X509 *certificate, const char *field, const char *text)
{
    return X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), field, MBSTRING_ASC,
                                      (const unsigned char *)text, -1, -1, 0);
}

static bool fill_in(X509 *certificate, EVP_PKEY *key, const char *name, time_t expiry_s)
{
    BIGNUM *serial = BN_new();
    bool good = serial != NULL && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
                BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL;
    BN_free(serial);
    return good && X509_set_version(certificate, X509_VERSION_3) && X509_set_pubkey(certificate, key) &&
           X509_gmtime_adj(X509_getm_notBefore(certificate), -DAY_S) != NULL &&
           ASN1_TIME_set(X509_getm_notAfter(certificate), expiry_s) != NULL &&
           add_to_subject(certificate, "O", "mailraft") && add_to_subject(certificate, "CN", name);
}

static bool sign(X509 *certificate, const struct extension *extensions, const struct authority *issuer)
{
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, issuer->certificate, certificate, NULL, NULL, 0);
    bool good = X509_set_issuer_name(certificate, X509_get_subject_name(issuer->certificate));
    for (const struct extension *each = extensions; good && each->nid != NID_undef; each++) {
        X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &context, each->nid, each->value);
        good = extension != NULL && X509_add_ext(certificate, extension, -1);
        X509_EXTENSION_free(extension);
    }
    return good && X509_sign(certificate, issuer->key, EVP_sha256()) > 0;
}

/* Appends a certificate and a key. Either may be NULL. */
static bool append(struct mailraft_buffer *pem, X509 *certificate, EVP_PKEY *key)
{
    BIO *memory = BIO_new(BIO_s_mem());
    char *bytes;
    bool good = memory != NULL && (certificate == NULL || PEM_write_bio_X509(memory, certificate)) &&
                (key == NULL || PEM_write_bio_PrivateKey(memory, key, NULL, NULL, 0, NULL, NULL));
    if (good) {
        size_t size = (size_t)BIO_get_mem_data(memory, &bytes);
        mailraft_buffer_put(pem, bytes, size);
    }
    BIO_free(memory);
    return good;
}

/* Reads the first certificate of a file that fits a key. key: NULL for any. Returns NULL after an error. */
static X509 *read_certificate(const char *path, EVP_PKEY *key, struct mailraft_error *err)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        error_raise_os(err, &CONFIG_ERROR, "Couldn't read %s", path);
        return NULL;
    }
    X509 *certificate;
    while ((certificate = PEM_read_X509(file, NULL, NULL, NULL)) != NULL && key != NULL &&
           !X509_check_private_key(certificate, key))
        X509_free(certificate);
    fclose(file);
    if (certificate == NULL)
        error_raise(err, &CONFIG_ERROR, "%s contains no certificate%s", path,
                    key != NULL ? " that matches the CA's private key" : "");
    return certificate;
}

/* ---- The authority ---- */

/* The name is random, because a client that trusts the authorities of several clusters looks them up by name. */
struct authority *authority_new(struct mailraft_error *err)
{
    char name[32];
    snprintf(name, sizeof name, "authority %012" PRIx64, (uint64_t)random_between(0, (int64_t)1 << 48));
    struct authority *authority = memory_new(sizeof *authority);
    *authority = (struct authority){X509_new(), EVP_EC_gen("P-256")};
    time_t expiry_s = time(NULL) + (time_t)AUTHORITY_DAYS * DAY_S;
    if (authority->certificate != NULL && authority->key != NULL &&
        fill_in(authority->certificate, authority->key, name, expiry_s) &&
        sign(authority->certificate, OF_AUTHORITY, authority))
        return authority;
    fail(err);
    authority_free(authority);
    return NULL;
}

static EVP_PKEY *read_key(const char *path, struct mailraft_error *err)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        error_raise_os(err, &CONFIG_ERROR, "Couldn't read the CA's private key %s", path);
        return NULL;
    }
    EVP_PKEY *key = PEM_read_PrivateKey(file, NULL, NULL, ""); /* with an empty passphrase, so OpenSSL asks for none */
    fclose(file);
    if (key == NULL)
        error_raise(err, &CONFIG_ERROR, "%s must contain a private key in PEM format, without a passphrase", path);
    return key;
}

static time_t end_of(const struct authority *authority)
{
    struct tm end = {0};
    ASN1_TIME_to_tm(X509_get0_notAfter(authority->certificate), &end);
    return timegm(&end);
}

struct authority *authority_read(const char *certificate_file, const char *key_file, struct mailraft_error *err)
{
    struct authority *authority = memory_new(sizeof *authority);
    if ((authority->key = read_key(key_file, err)) != NULL &&
        (authority->certificate = read_certificate(certificate_file, authority->key, err)) != NULL &&
        (end_of(authority) > time(NULL) || error_raise(err, &CONFIG_ERROR, "%s has expired", certificate_file)))
        return authority;
    authority_free(authority);
    return NULL;
}

void authority_free(struct authority *authority)
{
    if (authority == NULL)
        return;
    X509_free(authority->certificate);
    EVP_PKEY_free(authority->key);
    memory_free(authority);
}

bool authority_export(const struct authority *authority, struct mailraft_buffer *certificate,
                      struct mailraft_buffer *key, struct mailraft_error *err)
{
    return (append(certificate, authority->certificate, NULL) && append(key, NULL, authority->key)) || fail(err);
}

time_t authority_expiry(const struct authority *authority, int days)
{
    time_t wanted_s = time(NULL) + (time_t)days * DAY_S;
    return wanted_s < end_of(authority) ? wanted_s : end_of(authority);
}

/* ---- The certificates of nodes ---- */

/* Returns a host as certificates have it: an IP address without its zone, or a name without its final dot. */
static GENERAL_NAME *name_of(const char *host)
{
    char text[ADDRESS_HOST_MAX];
    snprintf(text, sizeof text, "%.*s", (int)strcspn(host, "%"), host);
    ASN1_OCTET_STRING *ip = a2i_IPADDRESS(text);
    int type = ip != NULL ? GEN_IPADD : GEN_DNS;
    ASN1_OCTET_STRING_free(ip);
    size_t length = strlen(text);
    if (length > 1 && text[length - 1] == '.')
        text[length - 1] = '\0';
    return a2i_GENERAL_NAME(NULL, NULL, NULL, type, text, 0);
}

static bool add_host(GENERAL_NAMES *names, const char *host)
{
    GENERAL_NAME *name = name_of(host);
    bool is_known = false;
    for (int i = 0; name != NULL && i < sk_GENERAL_NAME_num(names); i++)
        is_known = is_known || GENERAL_NAME_cmp(sk_GENERAL_NAME_value(names, i), name) == 0;
    if (name != NULL && !is_known && sk_GENERAL_NAME_push(names, name) > 0)
        return true;
    GENERAL_NAME_free(name);
    return is_known;
}

/* former: the certificate whose hosts are kept; NULL: none. */
static bool set_hosts(X509 *certificate, const char *const *hosts, const X509 *former)
{
    GENERAL_NAMES *names = former != NULL ? X509_get_ext_d2i(former, NID_subject_alt_name, NULL, NULL) : NULL;
    bool good = names != NULL || (names = GENERAL_NAMES_new()) != NULL;
    for (; good && *hosts != NULL; hosts++)
        good = add_host(names, *hosts);
    good = good && X509_add1_ext_i2d(certificate, NID_subject_alt_name, names, 0, X509V3_ADD_DEFAULT) == 1;
    GENERAL_NAMES_free(names);
    return good;
}

bool authority_issue(const struct authority *authority, const struct certificate_order *order,
                     struct mailraft_buffer *pem, struct mailraft_error *err)
{
    X509 *former = NULL;
    if (order->former_file != NULL && (former = read_certificate(order->former_file, NULL, err)) == NULL)
        return false;
    char name[32];
    snprintf(name, sizeof name, "node %d", order->id);
    X509 *certificate = X509_new();
    EVP_PKEY *key = EVP_EC_gen("P-256");
    bool good = certificate != NULL && key != NULL && fill_in(certificate, key, name, order->expiry_s) &&
                set_hosts(certificate, order->hosts, former) && sign(certificate, OF_NODE, authority) &&
                append(pem, certificate, key);
    EVP_PKEY_free(key);
    X509_free(certificate);
    X509_free(former);
    return good || fail(err);
}
