/* hyperloglog.c - PFADD, PFCOUNT and PFMERGE: estimate how many different elements there are, in at most 12 KiB.
 *
 * The hash of an element chooses one of 16,384 registers. The register keeps the highest *rank* of its elements: 1 more
 * than the number of zeros that the rest of the hash ends with.
 *
 * Format:    a string, as in Redis, so GET and SET can carry it between Redis and mailraft.
 *
 *                "HYLL", a byte that is 1 if the registers are sparse and otherwise 0, and 3 unused bytes
 *                u64      Redis's cache for the estimate. We ignore it, and set its highest bit, which means "stale"
 *                dense:   6 bits for each register, the lowest bit first
 *                sparse:  runs of n + 1 equal registers. 00nnnnnn and 01nnnnnn nnnnnnnn: zeros; 1rrrrrnn: rank r + 1
 *
 * Source:    Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017), algorithm 6. */
#include <math.h>
#include <string.h>

#include "base/bytes.h"
#include "store/call.h"

#define INDEX_BITS       14
#define REGISTER_COUNT   (1 << INDEX_BITS)
#define RANK_MAX         (64 - INDEX_BITS + 1)
#define IS_SPARSE_AT     4
#define ESTIMATE_AT      8
#define HEAD_BYTES       16
#define DENSE_BYTES      (HEAD_BYTES + REGISTER_COUNT * 6 / 8)
#define SPARSE_BYTES_MAX 3000 /* Redis's default for hll-sparse-max-bytes */
#define SPARSE_RANK_MAX  32
#define SKETCH_ITEMS     100 /* reading a value counts as this many items for store_may_work() */

/* All zeros: there are no elements. */
struct sketch {
    bool is_dense; /* one of the values that were merged into it was dense */
    uint8_t registers[REGISTER_COUNT];
};

/* Returns whether the register has changed. */
static bool raise_register(struct sketch *sketch, size_t i, unsigned rank)
{
    uint8_t former = sketch->registers[i];
    sketch->registers[i] = rank > former ? (uint8_t)rank : former;
    return rank > former;
}

/* ---- Reading ---- */

/* Finds a value and checks its head. The value is empty if the key is absent. Its first piece is enough, because no
 * valid value is that long. Returns false after putting an error. */
static bool find_value(struct store_call *call, struct text name, struct text *value)
{
    struct key *key;
    if (!store_find(call, name, TYPE_STRING, &key))
        return false;
    *value = key != NULL ? key_value(key) : text_from("");
    if (key == NULL ||
        (value->size >= HEAD_BYTES && memcmp(value->bytes, "HYLL", 4) == 0 &&
         (value->bytes[IS_SPARSE_AT] == 1 || (value->bytes[IS_SPARSE_AT] == 0 && value->size == DENSE_BYTES))))
        return true;
    reply_put_error(call->out, "WRONGTYPE Key is not a valid HyperLogLog string value.");
    return false;
}

static void merge_dense(struct sketch *sketch, const uint8_t *at)
{
    sketch->is_dense = true;
    for (size_t i = 0; i < REGISTER_COUNT; i += 4, at += 3) {
        raise_register(sketch, i, at[0] & 63);
        raise_register(sketch, i + 1, (at[0] >> 6 | at[1] << 2) & 63);
        raise_register(sketch, i + 2, (at[1] >> 4 | at[2] << 4) & 63);
        raise_register(sketch, i + 3, at[2] >> 2);
    }
}

/* Returns false unless the runs cover exactly all registers. */
static bool merge_sparse(struct sketch *sketch, const uint8_t *at, const uint8_t *end)
{
    size_t covered = 0;
    while (at < end) {
        unsigned code = *at++, n = code & (code >= 0x80 ? 3 : 63);
        if (code >> 6 == 1 && at == end)
            return false;
        if (code >> 6 == 1)
            n = n << 8 | *at++;
        if (covered + n >= REGISTER_COUNT)
            return false;
        for (size_t i = 0; code >= 0x80 && i <= n; i++)
            raise_register(sketch, covered + i, (code >> 2 & 31) + 1);
        covered += n + 1;
    }
    return covered == REGISTER_COUNT;
}

/* Merges the keys of the first `count` arguments into a sketch. Returns false after putting an error. */
static bool merge_keys(struct store_call *call, size_t count, struct sketch *sketch)
{
    for (size_t i = 0; i < count; i++) {
        struct text value;
        if (!find_value(call, call->arguments[i], &value) || !store_may_work(call, SKETCH_ITEMS))
            return false;
        if (value.size > 0 && value.bytes[IS_SPARSE_AT] == 0) {
            merge_dense(sketch, value.bytes + HEAD_BYTES);
        } else if (value.size > 0 && !merge_sparse(sketch, value.bytes + HEAD_BYTES, value.bytes + value.size)) {
            reply_put_error(call->out, "INVALIDOBJ Corrupted HLL object detected");
            return false;
        }
    }
    return true;
}

/* ---- Writing ---- */

/* Writes the registers behind the head, and returns the size of the value. */
static size_t write_dense(const struct sketch *sketch, uint8_t value[DENSE_BYTES])
{
    const uint8_t *ranks = sketch->registers;
    for (size_t at = HEAD_BYTES; at < DENSE_BYTES; ranks += 4) {
        value[at++] = (uint8_t)(ranks[0] | ranks[1] << 6);
        value[at++] = (uint8_t)(ranks[1] >> 2 | ranks[2] << 4);
        value[at++] = (uint8_t)(ranks[2] >> 4 | ranks[3] << 2);
    }
    return DENSE_BYTES;
}

/* Writes the registers as runs, or dense if runs do not fit. Returns the size of the value. */
static size_t write_sparse(const struct sketch *sketch, uint8_t value[DENSE_BYTES])
{
    size_t size = HEAD_BYTES;
    for (size_t i = 0; i < REGISTER_COUNT;) {
        size_t rank = sketch->registers[i], n = 0;
        while (++i < REGISTER_COUNT && sketch->registers[i] == rank && (rank == 0 || n < 3))
            n++;
        if (n > 63)
            value[size++] = (uint8_t)(0x40 | n >> 8);
        value[size++] = (uint8_t)(rank == 0 ? n : 0x80 | (rank - 1) << 2 | n);
        if (rank > SPARSE_RANK_MAX || size > SPARSE_BYTES_MAX)
            return write_dense(sketch, value);
    }
    return size;
}

/* Makes a sketch the value of the first argument's key, whose expiry stays. Returns false after putting an error. */
static bool save(struct store_call *call, const struct sketch *sketch)
{
    struct text name = call->arguments[0];
    const struct key *key = keyspace_find(call->keyspace, name);
    uint8_t value[DENSE_BYTES] = "HYLL";
    size_t size = sketch->is_dense ? write_dense(sketch, value) : write_sparse(sketch, value);
    value[IS_SPARSE_AT] = size < DENSE_BYTES;
    bytes_put_u64(value + ESTIMATE_AT, UINT64_C(1) << 63);
    if (!store_may_hold(call, name, size, key_expires(key)))
        return false;
    if (key != NULL && key_value_size(key) > size)
        keyspace_put(call->keyspace, name, text_from(""), true, call->index);
    keyspace_write(call->keyspace, name, 0, (struct text){value, size}, call->index);
    store_notify(call, EVENT_STRING, "pfadd", name);
    return true;
}

/* Computes Appleby's MurmurHash64A with Redis's seed. libmurmurhash has only its successor, MurmurHash3. */
static uint64_t hash_of(struct text element)
{
    const uint64_t factor = UINT64_C(0xc6a4a7935bd1e995);
    uint64_t hash = 0xadc83b19 ^ element.size * factor;
    for (size_t i = 0; i < element.size / 8; i++) {
        uint64_t word = text_u64(element, i) * factor;
        hash = (hash ^ (word ^ word >> 47) * factor) * factor;
    }
    for (size_t i = element.size / 8 * 8; i < element.size; i++)
        hash ^= (uint64_t)element.bytes[i] << i % 8 * 8;
    if (element.size % 8 != 0)
        hash *= factor;
    hash = (hash ^ hash >> 47) * factor;
    return hash ^ hash >> 47;
}

void store_pfadd(struct store_call *call)
{
    struct sketch sketch = {.is_dense = false};
    if (!merge_keys(call, 1, &sketch))
        return;
    bool changed = keyspace_find(call->keyspace, call->arguments[0]) == NULL;
    for (size_t i = 1; i < call->count; i++) {
        uint64_t hash = hash_of(call->arguments[i]), rest = hash >> INDEX_BITS;
        unsigned rank = rest == 0 ? RANK_MAX : (unsigned)__builtin_ctzll(rest) + 1;
        changed |= raise_register(&sketch, hash % REGISTER_COUNT, rank);
    }
    if (!changed || save(call, &sketch))
        reply_put_integer(call->out, changed);
}

void store_pfmerge(struct store_call *call)
{
    struct sketch sketch = {.is_dense = false};
    if (merge_keys(call, call->count, &sketch) && save(call, &sketch))
        reply_put_simple(call->out, "OK");
}

/* ---- Counting ---- */

/* Sums the paper's series for the share x of registers that are 0. Later terms are too small for a double. */
static double sigma(double x)
{
    double sum = x;
    for (int k = 0; k < 64; k++) {
        x *= x;
        sum += ldexp(x, k);
    }
    return sum;
}

/* Sums the paper's series for the share x of registers that are below RANK_MAX. */
static double tau(double x)
{
    double sum = 1 - x;
    for (int k = 1; k < 64; k++) {
        x = sqrt(x);
        sum -= ldexp((1 - x) * (1 - x), -k);
    }
    return sum / 3;
}

static int64_t estimate(const struct sketch *sketch)
{
    const double all = REGISTER_COUNT, scale = all * all / (2 * M_LN2);
    unsigned with_rank[64] = {0};
    for (size_t i = 0; i < REGISTER_COUNT; i++)
        with_rank[sketch->registers[i]]++;
    double sum = all * tau(1 - with_rank[RANK_MAX] / all);
    for (int rank = RANK_MAX - 1; rank > 0; rank--)
        sum = (sum + with_rank[rank]) / 2;
    sum += all * sigma(with_rank[0] / all);
    return sum > 0 && scale / sum < 0x1p63 ? llround(scale / sum) : INT64_MAX;
}

void store_pfcount(struct store_call *call)
{
    struct sketch sketch = {.is_dense = false};
    if (merge_keys(call, call->count, &sketch))
        reply_put_integer(call->out, estimate(&sketch));
}
