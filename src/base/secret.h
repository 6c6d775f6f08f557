/* secret.h - a password or a shared secret, which can be replaced while the node runs.
 *
 * A secret may have several values, such as an old and a new one during a change. Each of them is accepted.
 * Comparisons use the secret's SHA-256, so their duration says nothing about the secret or its length.
 * Threads:   any thread may call any function between new and free. */
#ifndef BASE_SECRET_H
#define BASE_SECRET_H

#include <stddef.h>
#include <stdint.h>

#define SECRET_PROOF_BYTES 32
#define SECRET_POINT_BYTES 32
#define SECRET_VALUES_MAX  4

#define SECRET_HASH_TEXT_MAX 65 /* bytes, with the final zero */

struct secret;

struct secret *secret_new(void); /* not set yet */
void secret_free(struct secret *secret);

/* Replaces all values at once, with 1 to SECRET_VALUES_MAX texts. */
void secret_set_all(struct secret *secret, const char *const *texts, int count);
void secret_set(struct secret *secret, const char *text); /* to this one value */
int secret_count(struct secret *secret);                  /* of its values; 0 for NULL */
bool secret_is_set(struct secret *secret);                /* false for NULL */
uint32_t secret_loads(const struct secret *secret);       /* how often it was set; 0 for NULL */

/* Whether this node has made the secret up, so that no other node can know it. */
void secret_mark_drawn(struct secret *secret, bool is_drawn);
bool secret_is_drawn(const struct secret *secret); /* false for NULL */

struct secret_hash_texts { /* the SHA-256 of each value, in hex */
    int count;
    char list[SECRET_VALUES_MAX][SECRET_HASH_TEXT_MAX];
};

struct secret_hash_texts secret_hash_texts(struct secret *secret); /* none for NULL */

bool secret_matches(struct secret *secret, const void *guess, size_t size);

/* Writes a proof for a message: its HMAC-SHA-512-256 (RFC 2104). Nobody can make it without the secret.
 * value: which one to use, from 0. The numbers wrap around, because another thread may just have removed a value. */
void secret_prove(struct secret *secret, int value, const void *message, size_t size,
                  uint8_t proof[SECRET_PROOF_BYTES]);

/* Returns whether a proof was made with one of the values. If so, sets *value to its number. */
bool secret_verify(struct secret *secret, const void *message, size_t size, const uint8_t proof[SECRET_PROOF_BYTES],
                   int *value);

/* ---- Comparing with another node ----
 *
 * This is the private set intersection of Huberman, Franklin and Hogg (1999), on ristretto255 (RFC 9496). Each side
 * hashes its values to points, and multiplies them by a new random key. Equal values give equal points once both keys
 * are applied. Unlike a hash, a recorded exchange cannot be used to test guesses. The asker learns only which of its
 * own values the other side has, and how many that side has. A secret may be NULL here. */

struct secret_key {
    uint8_t bytes[32];
};

struct secret_points { /* travels as it is, so any bytes are allowed */
    uint8_t count, list[SECRET_VALUES_MAX][SECRET_POINT_BYTES];
};

struct secret_answer {
    struct secret_points asked, own;
};

struct secret_points secret_ask(struct secret *secret,
                                struct secret_key *key); /* draws the key, which the asker keeps */
struct secret_answer secret_answer(struct secret *secret, const struct secret_points *question);

/* Returns whether both sides have a value in common, or neither has any. */
bool secret_agrees(const struct secret_key *key, const struct secret_answer *answer);

#endif
