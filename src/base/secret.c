#include "base/secret.h"

#include <sodium.h>
#include <string.h>

#include "base/memory.h"
#include "base/thread.h"

struct secret_hash {
    uint8_t bytes[crypto_hash_sha256_BYTES]; /* zeros: not set */
};

struct secret {
    struct mutex mutex; /* guards the hash */
    struct secret_hash hash;
};

_Static_assert(crypto_auth_KEYBYTES == crypto_hash_sha256_BYTES, "the hash is the key of proofs");
_Static_assert(crypto_auth_BYTES == SECRET_PROOF_BYTES, "a proof fits");

struct secret *secret_new(void)
{
    struct secret *secret = memory_new(sizeof *secret);
    mutex_init(&secret->mutex);
    return secret;
}

void secret_free(struct secret *secret)
{
    mutex_fini(&secret->mutex);
    memory_free(secret);
}

static struct secret_hash hash_of(struct secret *secret)
{
    mutex_lock(&secret->mutex);
    struct secret_hash hash = secret->hash;
    mutex_unlock(&secret->mutex);
    return hash;
}

void secret_set(struct secret *secret, const char *text)
{
    struct secret_hash hash;
    crypto_hash_sha256(hash.bytes, (const uint8_t *)text, strlen(text));
    mutex_lock(&secret->mutex);
    secret->hash = hash;
    mutex_unlock(&secret->mutex);
}

bool secret_is_set(struct secret *secret)
{
    return secret != NULL && !sodium_is_zero(hash_of(secret).bytes, sizeof(struct secret_hash));
}

bool secret_matches(struct secret *secret, const void *guess, size_t size)
{
    struct secret_hash hash;
    crypto_hash_sha256(hash.bytes, guess, size);
    return crypto_verify_32(hash.bytes, hash_of(secret).bytes) == 0;
}

void secret_prove(struct secret *secret, const void *message, size_t size, uint8_t proof[SECRET_PROOF_BYTES])
{
    crypto_auth(proof, message, size, hash_of(secret).bytes);
}

bool secret_verify(struct secret *secret, const void *message, size_t size, const uint8_t proof[SECRET_PROOF_BYTES])
{
    return crypto_auth_verify(proof, message, size, hash_of(secret).bytes) == 0;
}
