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
 * Cache:     a read cannot change the value, so each node remembers estimates by the hash of the value (base/memo.h).
 * Source:    Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017), algorithm 6. */
#include <math.h>
#include <string.h>

#include "base/bytes.h"
#include "base/memo.h"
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
 * valid value is that long. Counts the work of reading it. Returns false after putting an error. */
static bool find_value(struct store_call *call, struct text name, struct text *value)
{
    struct key *key;
    if (!store_find(call, name, TYPE_STRING, &key))
        return false;
    *value = key != NULL ? key_value(key) : text_from("");
    if (key == NULL ||
        (value->size >= HEAD_BYTES && memcmp(value->bytes, "HYLL", 4) == 0 &&
         (value->bytes[IS_SPARSE_AT] == 1 || (value->bytes[IS_SPARSE_AT] == 0 && value->size == DENSE_BYTES))))
        return store_may_work(call, SKETCH_ITEMS);
    reply_put_error(call->out, "WRONGTYPE Key is not a valid HyperLogLog string value.");
    return false;
}

static void merge_dense(struct sketch *sketch, const uint8_t *at)
{
    uint8_t ranks[REGISTER_COUNT];
    sketch->is_dense = true;
    for (size_t i = 0; i < REGISTER_COUNT; i += 8, at += 6) { /* spreads 48 bits over 8 bytes, by halves */
        uint64_t bits = bytes_get_u64(at - 2) >> 16;          /* the head lies before the first register */
        bits = (bits & 0xffffff) | (bits & 0xffffff000000) << 8;
        bits = (bits & 0xfff00000fff) | (bits & 0xfff00000fff000) << 4;
        bytes_put_u64(ranks + i, (bits & 0x3f003f003f003f) | (bits & 0xfc00fc00fc00fc0) << 2);
    }
    for (size_t i = 0; i < REGISTER_COUNT; i++)
        raise_register(sketch, i, ranks[i]);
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

/* These two merge a value, or the keys of all arguments, into a sketch. They return false after putting an error. */
static bool merge_value(struct store_call *call, struct text value, struct sketch *sketch)
{
    if (value.size > 0 && value.bytes[IS_SPARSE_AT] == 0) {
        merge_dense(sketch, value.bytes + HEAD_BYTES);
    } else if (value.size > 0 && !merge_sparse(sketch, value.bytes + HEAD_BYTES, value.bytes + value.size)) {
        reply_put_error(call->out, "INVALIDOBJ Corrupted HLL object detected");
        return false;
    }
    return true;
}

static bool merge_keys(struct store_call *call, struct sketch *sketch)
{
    struct text value;
    for (size_t i = 0; i < call->count; i++)
        if (!find_value(call, call->arguments[i], &value) || !merge_value(call, value, sketch))
            return false;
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

/* Returns the first register from i on that is not 0, or REGISTER_COUNT. */
static size_t skip_zeros(const struct sketch *sketch, size_t i)
{
    for (uint64_t word; i + sizeof word <= REGISTER_COUNT; i += sizeof word)
        if ((word = bytes_get_u64(sketch->registers + i)) != 0)
            return i + (size_t)__builtin_ctzll(word) / 8;
    while (i < REGISTER_COUNT && sketch->registers[i] == 0)
        i++;
    return i;
}

/* Writes the registers as runs, or dense if runs do not fit. Returns the size of the value. */
static size_t write_sparse(const struct sketch *sketch, uint8_t value[DENSE_BYTES])
{
    size_t size = HEAD_BYTES;
    for (size_t i = 0; i < REGISTER_COUNT;) {
        size_t rank = sketch->registers[i], first = i;
        i = rank == 0 ? skip_zeros(sketch, i) : i + 1;
        while (rank != 0 && i < REGISTER_COUNT && sketch->registers[i] == rank && i - first < 4)
            i++;
        size_t n = i - first - 1;
        if (n > 63)
            value[size++] = (uint8_t)(0x40 | n >> 8);
        value[size++] = (uint8_t)(rank == 0 ? n : 0x80 | (rank - 1) << 2 | n);
        if (rank > SPARSE_RANK_MAX || size > SPARSE_BYTES_MAX)
            return write_dense(sketch, value);
    }
    return size;
}

/* Gives registers their head, and makes them the value of the first argument's key, whose expiry stays. Returns false
 * after putting an error. */
static bool save_value(struct store_call *call, uint8_t value[DENSE_BYTES], size_t size)
{
    struct text name = call->arguments[0];
    const struct key *key = keyspace_find(call->keyspace, name);
    memcpy(value, size < DENSE_BYTES ? "HYLL\1\0\0" : "HYLL\0\0\0", ESTIMATE_AT);
    bytes_put_u64(value + ESTIMATE_AT, UINT64_C(1) << 63);
    if (!store_may_hold(call, name, size, key_expires(key)))
        return false;
    if (key != NULL && key_value_size(key) > size)
        keyspace_put(call->keyspace, name, text_from(""), true, call->index);
    keyspace_write(call->keyspace, name, 0, (struct text){value, size}, call->index);
    store_notify(call, EVENT_STRING, "pfadd", name);
    return true;
}

static bool save(struct store_call *call, const struct sketch *sketch)
{
    uint8_t value[DENSE_BYTES];
    return save_value(call, value, sketch->is_dense ? write_dense(sketch, value) : write_sparse(sketch, value));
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

/* Returns the rank of an element, and sets *index to its register. */
static unsigned rank_of(struct text element, size_t *index)
{
    uint64_t hash = hash_of(element), rest = hash >> INDEX_BITS;
    *index = hash % REGISTER_COUNT;
    return rest == 0 ? RANK_MAX : (unsigned)__builtin_ctzll(rest) + 1;
}

/* Adds the elements to a dense value without unpacking it. Most elements change nothing, so it is copied only then. */
static void add_to_dense(struct store_call *call, const uint8_t *value)
{
    uint8_t copy[DENSE_BYTES];
    for (size_t i = 1, index; i < call->count; i++) {
        unsigned rank = rank_of(call->arguments[i], &index);
        size_t at = HEAD_BYTES + (index * 6 + 5) / 8 - 1; /* the register ends in the second of two bytes */
        unsigned shift = (unsigned)(HEAD_BYTES * 8 + index * 6 - at * 8),
                 pair = (unsigned)(value[at] | value[at + 1] << 8);
        if (rank <= (pair >> shift & 63))
            continue;
        value = value == copy ? copy : memcpy(copy, value, sizeof copy);
        pair = (pair & ~(63u << shift)) | rank << shift;
        copy[at] = (uint8_t)pair;
        copy[at + 1] = (uint8_t)(pair >> 8);
    }
    if (value != copy || save_value(call, copy, sizeof copy))
        reply_put_integer(call->out, value == copy);
}

static void add_to_sparse(struct store_call *call, struct text value)
{
    struct sketch sketch = {.is_dense = false};
    if (!merge_value(call, value, &sketch))
        return;
    bool changed = value.size == 0;
    for (size_t i = 1, index; i < call->count; i++) {
        unsigned rank = rank_of(call->arguments[i], &index);
        changed |= raise_register(&sketch, index, rank);
    }
    if (!changed || save(call, &sketch))
        reply_put_integer(call->out, changed);
}

void store_pfadd(struct store_call *call)
{
    struct text value;
    if (!find_value(call, call->arguments[0], &value))
        return;
    if (value.size > 0 && value.bytes[IS_SPARSE_AT] == 0)
        add_to_dense(call, value.bytes);
    else
        add_to_sparse(call, value);
}

void store_pfmerge(struct store_call *call)
{
    struct sketch sketch = {.is_dense = false};
    if (merge_keys(call, &sketch) && save(call, &sketch))
        reply_put_simple(call->out, "OK");
}

/* ---- Counting ---- */

/* Sums the paper's series for the share x of registers that are 0. Later terms are too small for a double. */
static double sigma(double x)
{
    double sum = x;
    for (int k = 0; k < 64 && x > 0; k++) {
        x *= x;
        sum += ldexp(x, k);
    }
    return sum;
}

/* Sums the paper's series for the share x of registers that are below RANK_MAX. */
static double tau(double x)
{
    double sum = 1 - x;
    for (int k = 1; k < 64 && x < 1; k++) {
        x = sqrt(x);
        sum -= ldexp((1 - x) * (1 - x), -k);
    }
    return sum / 3;
}

static int64_t estimate(const struct sketch *sketch)
{
    const double all = REGISTER_COUNT, scale = all * all / (2 * M_LN2);
    unsigned with_rank[64] = {0};
    uint16_t lanes[8][64] = {{0}}; /* neighbours are often equal, and would wait for the same counter */
    for (size_t i = 0; i < REGISTER_COUNT; i += 8)
        for (size_t lane = 0; lane < 8; lane++)
            lanes[lane][sketch->registers[i + lane]]++;
    for (size_t i = 0; i < 8 * 64; i++)
        with_rank[i % 64] += lanes[i / 64][i % 64];
    double sum = all * tau(1 - with_rank[RANK_MAX] / all);
    for (int rank = RANK_MAX - 1; rank > 0; rank--)
        sum = (sum + with_rank[rank]) / 2;
    sum += all * sigma(with_rank[0] / all);
    return sum > 0 && scale / sum < 0x1p63 ? llround(scale / sum) : INT64_MAX;
}

static void count_union(struct store_call *call)
{
    struct sketch sketch = {.is_dense = false};
    if (merge_keys(call, &sketch))
        reply_put_integer(call->out, estimate(&sketch));
}

static void count_one(struct store_call *call, struct text value)
{
    static struct memo estimates;
    uint64_t hash = bytes_checksum(value.bytes, value.size), count;
    if (!memo_get(&estimates, hash, &count)) {
        struct sketch sketch = {.is_dense = false};
        if (!merge_value(call, value, &sketch))
            return;
        count = (uint64_t)estimate(&sketch);
        memo_put(&estimates, hash, count);
    }
    reply_put_integer(call->out, (int64_t)count);
}

void store_pfcount(struct store_call *call)
{
    struct text value;
    if (call->count > 1)
        count_union(call);
    else if (find_value(call, call->arguments[0], &value))
        count_one(call, value);
}
