/* authority.h - the certificate authority of one cluster, which signs the certificates of its nodes.
 *
 * Keys:      ECDSA with P-256, without a passphrase. All texts and files are in PEM.
 * Profile:   that of RFC 5280, which strict clients such as Python 3.13 demand. A certificate is valid from a day
 *            before it was made, because the clock of another machine may be behind.
 * Errors:    CONFIG_ERROR for files, SERVER_ERROR if OpenSSL fails. */
#ifndef TOOL_INIT_AUTHORITY_H
#define TOOL_INIT_AUTHORITY_H

#include <time.h>

#include "base/buffer.h"
#include "base/cargo/member.h"
#include "base/error.h"

#define AUTHORITY_DAYS 7305 /* twenty years */

struct authority;

/* Both return NULL after an error. The file of certificates may have others beside the one that fits the key. */
struct authority *authority_new(struct mailraft_error *err);
struct authority *authority_read(const char *certificate_file, const char *key_file, struct mailraft_error *err);
void authority_free(struct authority *authority); /* NULL is fine */

/* Appends the authority's own certificate and key to two buffers. */
bool authority_export(const struct authority *authority, struct mailraft_buffer *certificate,
                      struct mailraft_buffer *key, struct mailraft_error *err);

/* Returns when a certificate expires that is issued now for this many days. None outlives the authority. */
time_t authority_expiry(const struct authority *authority, int days);

struct certificate_order {
    raft_id id;
    const char *const *hosts; /* names and IP addresses; NULL ends them */
    const char *former_file;  /* the hosts of this certificate are kept; NULL: none */
    time_t expiry_s;
};

/* Makes a new key and a server's certificate for it. Appends the certificate, and then the key. */
bool authority_issue(const struct authority *authority, const struct certificate_order *order,
                     struct mailraft_buffer *pem, struct mailraft_error *err);

#endif
