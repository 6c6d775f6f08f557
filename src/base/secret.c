#include "base/secret.h"

#include <assert.h>
#include <sodium.h>
#include <string.h>

#include "base/memory.h"
#include "base/random.h"
#include "base/thread.h"

struct secret_hashes {
    int count; /* 0: not set */
    uint8_t list[SECRET_VALUES_MAX][crypto_hash_sha256_BYTES];
};

struct secret {
    struct mutex mutex; /* guards the hashes */
    struct secret_hashes hashes;
    _Atomic uint32_t loads;
    _Atomic bool is_drawn;
};

static_assert(crypto_auth_KEYBYTES == crypto_hash_sha256_BYTES, "the hash is the key of proofs");
static_assert(crypto_auth_BYTES == SECRET_PROOF_BYTES, "a proof fits");

struct secret *secret_new(void)
{
    int started = sodium_init();
    assert(started >= 0);
    struct secret *secret = memory_new(sizeof *secret);
    mutex_init(&secret->mutex);
    return secret;
}

void secret_free(struct secret *secret)
{
    mutex_fini(&secret->mutex);
    memory_free(secret);
}

static struct secret_hashes hashes_of(struct secret *secret)
{
    mutex_lock(&secret->mutex);
    struct secret_hashes hashes = secret->hashes;
    mutex_unlock(&secret->mutex);
    return hashes;
}

void secret_set_all(struct secret *secret, const char *const *texts, int count)
{
    assert(count >= 1 && count <= SECRET_VALUES_MAX);
    struct secret_hashes hashes = {.count = count};
    for (int i = 0; i < count; i++)
        crypto_hash_sha256(hashes.list[i], (const uint8_t *)texts[i], strlen(texts[i]));
    mutex_lock(&secret->mutex);
    secret->hashes = hashes;
    mutex_unlock(&secret->mutex);
    secret->loads++;
}

uint32_t secret_loads(const struct secret *secret)
{
    return secret != NULL ? secret->loads : 0;
}

void secret_set(struct secret *secret, const char *text)
{
    secret_set_all(secret, &text, 1);
}

int secret_count(struct secret *secret)
{
    return secret != NULL ? hashes_of(secret).count : 0;
}

bool secret_is_set(struct secret *secret)
{
    return secret_count(secret) > 0;
}

void secret_mark_drawn(struct secret *secret, bool is_drawn)
{
    secret->is_drawn = is_drawn;
}

bool secret_is_drawn(const struct secret *secret)
{
    return secret != NULL && secret->is_drawn;
}

struct secret_hash_texts secret_hash_texts(struct secret *secret)
{
    struct secret_hashes hashes = secret != NULL ? hashes_of(secret) : (struct secret_hashes){.count = 0};
    struct secret_hash_texts texts = {.count = hashes.count};
    for (int i = 0; i < hashes.count; i++)
        sodium_bin2hex(texts.list[i], sizeof texts.list[i], hashes.list[i], sizeof hashes.list[i]);
    return texts;
}

bool secret_matches(struct secret *secret, const void *guess, size_t size)
{
    struct secret_hashes hashes = hashes_of(secret);
    uint8_t hash[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(hash, guess, size);
    bool matches = false;
    for (int i = 0; i < hashes.count; i++)
        matches |= crypto_verify_32(hash, hashes.list[i]) == 0;
    return matches;
}

void secret_prove(struct secret *secret, int value, const void *message, size_t size, uint8_t proof[SECRET_PROOF_BYTES])
{
    struct secret_hashes hashes = hashes_of(secret);
    assert(hashes.count > 0);
    crypto_auth(proof, message, size, hashes.list[value % hashes.count]);
}

bool secret_verify(struct secret *secret, const void *message, size_t size, const uint8_t proof[SECRET_PROOF_BYTES],
                   int *value)
{
    struct secret_hashes hashes = hashes_of(secret);
    for (int i = 0; i < hashes.count; i++)
        if (crypto_auth_verify(proof, message, size, hashes.list[i]) == 0) {
            *value = i;
            return true;
        }
    return false;
}

/* ---- Comparing with another node ---- */

static_assert(crypto_core_ristretto255_BYTES == SECRET_POINT_BYTES, "a point fits");
static_assert(crypto_core_ristretto255_SCALARBYTES == sizeof(struct secret_key), "a key fits");

/* Multiplies each point by the key. Invalid points are left out. */
static struct secret_points blind(const struct secret_points *points, const struct secret_key *key)
{
    struct secret_points blinded = {.count = 0};
    for (int i = 0; i < points->count && i < SECRET_VALUES_MAX; i++)
        if (crypto_scalarmult_ristretto255(blinded.list[blinded.count], key->bytes, points->list[i]) == 0)
            blinded.count++;
    return blinded;
}

struct secret_points secret_ask(struct secret *secret, struct secret_key *key)
{
    uint8_t wide[crypto_core_ristretto255_HASHBYTES];
    random_bytes(wide, sizeof wide);
    crypto_core_ristretto255_scalar_reduce(key->bytes, wide);
    struct secret_hashes hashes = secret != NULL ? hashes_of(secret) : (struct secret_hashes){.count = 0};
    struct secret_points points = {.count = (uint8_t)hashes.count};
    for (int i = 0; i < hashes.count; i++) {
        crypto_hash_sha512(wide, hashes.list[i], sizeof hashes.list[i]);
        crypto_core_ristretto255_from_hash(points.list[i], wide);
    }
    return blind(&points, key);
}

struct secret_answer secret_answer(struct secret *secret, const struct secret_points *question)
{
    struct secret_key key;
    struct secret_answer answer = {.own = secret_ask(secret, &key)};
    answer.asked = blind(question, &key);
    return answer;
}

bool secret_agrees(const struct secret_key *key, const struct secret_answer *answer)
{
    struct secret_points theirs = blind(&answer->own, key);
    for (int i = 0; i < theirs.count; i++)
        for (int j = 0; j < answer->asked.count && j < SECRET_VALUES_MAX; j++)
            if (crypto_verify_32(theirs.list[i], answer->asked.list[j]) == 0)
                return true;
    return answer->own.count == 0 && answer->asked.count == 0;
}
