/* secret.h - a password or a shared secret, which can be replaced while the node runs.
 *
 * Comparisons use the secret's SHA-256, so their duration says nothing about the secret or its length.
 * Threads:   any thread may call any function between new and free. */
#ifndef BASE_SECRET_H
#define BASE_SECRET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SECRET_PROOF_BYTES 32

struct secret;

struct secret *secret_new(void); /* not set yet */
void secret_free(struct secret *secret);

void secret_set(struct secret *secret, const char *text); /* text: not empty */
bool secret_is_set(struct secret *secret);                /* false for NULL */

bool secret_matches(struct secret *secret, const void *guess, size_t size);

/* Writes a proof for a message: its HMAC-SHA-512-256 (RFC 2104). Nobody can make it without the secret. */
void secret_prove(struct secret *secret, const void *message, size_t size, uint8_t proof[SECRET_PROOF_BYTES]);
bool secret_verify(struct secret *secret, const void *message, size_t size, const uint8_t proof[SECRET_PROOF_BYTES]);

#endif
