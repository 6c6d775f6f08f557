/* bits.c - operations that read a string as a row of bits: SETBIT, BITCOUNT, BITOP, BITFIELD and their like.
 *
 * Bit 0 is the highest bit of the first byte. All bits behind the end of a value are 0. A large value is read and
 * written piece by piece (pieces.h). */
#include <stdckdint.h>
#include <string.h>
#include <sys/param.h>

#include "base/memory.h"
#include "resp/number.h"
#include "store/call.h"
#include "store/feature.h"

#define BITS_MAX   ((int64_t)KEYSPACE_VALUE_MAX * 8)
#define ITEM_BYTES 1024 /* this many bytes count as one item for store_may_work() */
#define BAD_OFFSET "bit offset is not an integer or out of range"

static size_t size_of(const struct key *key)
{
    return key != NULL ? key_value_size(key) : 0;
}

static uint8_t byte_at(const struct key *key, size_t offset)
{
    return offset < size_of(key) ? key_value_at(key, offset).bytes[0] : 0;
}

static bool bit_at(const struct key *key, size_t offset)
{
    return (byte_at(key, offset / 8) & 0x80 >> offset % 8) != 0;
}

/* Returns up to 8 bytes from an offset on, filled up with zeros, in the byte order of the machine. */
static inline uint64_t word_at(struct text text, size_t offset)
{
    uint64_t word = 0;
    if (offset + sizeof word <= text.size)
        memcpy(&word, text.bytes + offset, sizeof word);
    else if (offset < text.size)
        memcpy(&word, text.bytes + offset, text.size - offset);
    return word;
}

/* Writes the lowest `width` bits of a number into the key of the first argument. Returns the changed key. */
static struct key *write_bits(struct store_call *call, const struct key *key, size_t offset, size_t width,
                              uint64_t number)
{
    uint8_t bytes[9] = {0};
    size_t end = offset % 8 + width, size = (end + 7) / 8;
    for (size_t i = 0; i < size; i++)
        bytes[i] = byte_at(key, offset / 8 + i);
    for (size_t i = end; i-- > offset % 8; number >>= 1)
        bytes[i / 8] = (uint8_t)((bytes[i / 8] & ~(0x80u >> i % 8)) | (number & 1) << (7 - i % 8));
    store_count_bytes(call, offset / 8 - MIN(offset / 8, size_of(key))); /* the zeros in front */
    return keyspace_write(call->keyspace, call->arguments[0], offset / 8, (struct text){bytes, size}, call->index);
}

/* ---- Single bits ---- */

void store_getbit(struct store_call *call)
{
    int64_t offset;
    struct key *key;
    if (store_read_between(call, call->arguments[1], 0, BITS_MAX - 1, BAD_OFFSET, &offset) &&
        store_find(call, call->arguments[0], TYPE_STRING, &key))
        reply_put_integer(call->out, bit_at(key, (size_t)offset));
}

void store_setbit(struct store_call *call)
{
    int64_t offset, bit;
    struct key *key;
    if (!store_read_between(call, call->arguments[1], 0, BITS_MAX - 1, BAD_OFFSET, &offset) ||
        !store_read_between(call, call->arguments[2], 0, 1, "bit is not an integer or out of range", &bit) ||
        !store_find(call, call->arguments[0], TYPE_STRING, &key))
        return;
    size_t size = (size_t)offset / 8 + 1;
    if (size > size_of(key) && !store_may_hold(call, call->arguments[0], size, key_expires(key)))
        return;
    int64_t former = bit_at(key, (size_t)offset);
    if (size > size_of(key) || bit != former) {
        write_bits(call, key, (size_t)offset, 1, (uint64_t)bit);
        store_notify(call, EVENT_STRING, "setbit", call->arguments[0]);
    }
    reply_put_integer(call->out, former);
}

/* ---- Ranges ---- */

/* The bits [begin, end) of a value. The range is empty unless begin is less than end. */
struct range {
    size_t begin, end;
};

/* Reads BYTE or BIT as a number of bits, if there is an argument number i. Returns false after putting an error. */
static bool read_unit(struct store_call *call, size_t i, size_t *unit)
{
    if (i >= call->count || store_is_option(call->arguments[i], "BYTE"))
        return true;
    *unit = 1;
    return store_is_option(call->arguments[i], "BIT") || store_refuse(call, "syntax error");
}

/* Checks the range that begins at an argument, before the key is looked up. BITCOUNT needs both ends, and BITPOS checks
 * its unit before its end. */
static bool check_range(struct store_call *call, size_t at)
{
    int64_t index;
    size_t unit;
    bool is_count = call->op == STORE_BITCOUNT;
    if (call->feature_level < FEATURE_CHECKS_7_4 || call->count == at)
        return true;
    if (call->count > at + 3 || (is_count && call->count == at + 1))
        return store_refuse(call, "syntax error");
    return store_read_integer(call, call->arguments[at], &index) && (is_count || read_unit(call, at + 2, &unit)) &&
           (call->count == at + 1 || store_read_integer(call, call->arguments[at + 1], &index)) &&
           read_unit(call, at + 2, &unit);
}

static size_t from_beginning(int64_t index, size_t count)
{
    index += index < 0 ? (int64_t)count : 0;
    return index < 0 ? 0 : MIN((size_t)index, count);
}

static struct range range_of(const struct key *key, int64_t first, int64_t last, size_t unit)
{
    size_t count = size_of(key) * 8 / unit;
    return (struct range){from_beginning(first, count) * unit, MIN(from_beginning(last, count) + 1, count) * unit};
}

/* Returns the whole bytes that a range begins with, as far as they lie in one piece. There may be none. */
static struct text first_bytes(struct store_call *call, const struct key *key, struct range range)
{
    struct text bytes = key_value_at(key, range.begin / 8);
    bytes.size = range.begin % 8 != 0 ? 0 : MIN(bytes.size, (range.end - range.begin) / 8);
    store_count_work(call, bytes.size / ITEM_BYTES);
    return bytes;
}

__attribute__((always_inline)) static inline int64_t sum_ones(struct text bytes)
{
    int64_t count = 0;
    size_t i = 0;
    for (uint64_t words[4]; i + sizeof words <= bytes.size; i += sizeof words) {
        memcpy(words, bytes.bytes + i, sizeof words);
        count += __builtin_popcountll(words[0]) + __builtin_popcountll(words[1]) + __builtin_popcountll(words[2]) +
                 __builtin_popcountll(words[3]);
    }
    for (; i < bytes.size; i += 8)
        count += __builtin_popcountll(word_at(bytes, i));
    return count;
}

#ifdef __x86_64__ /* where the first processors have no such instruction */
__attribute__((target("popcnt"))) static int64_t sum_ones_by_popcnt(struct text bytes)
{
    return sum_ones(bytes);
}

static int64_t ones_in(struct text bytes)
{
    return __builtin_cpu_supports("popcnt") ? sum_ones_by_popcnt(bytes) : sum_ones(bytes);
}
#else
#define ones_in sum_ones
#endif

static int64_t count_ones(struct store_call *call, const struct key *key, struct range range)
{
    int64_t count = 0;
    while (range.begin < range.end) {
        struct text bytes = first_bytes(call, key, range);
        count += ones_in(bytes);
        range.begin += 8 * bytes.size;
        if (bytes.size == 0)
            count += bit_at(key, range.begin++);
    }
    return count;
}

void store_bitcount(struct store_call *call)
{
    struct key *key;
    int64_t first = 0, last = -1;
    size_t unit = 8;
    if (!check_range(call, 1) || !store_find(call, call->arguments[0], TYPE_STRING, &key))
        return;
    if (key != NULL && (call->count == 2 || call->count > 4)) {
        store_put_syntax_error(call);
        return;
    }
    if (key != NULL && call->count > 1 &&
        (!store_read_integer(call, call->arguments[1], &first) || !store_read_integer(call, call->arguments[2], &last)))
        return;
    if (key == NULL || (last < first && first < 0))
        reply_put_integer(call->out, 0);
    else if (read_unit(call, 3, &unit) && store_may_work(call, 1))
        reply_put_integer(call->out, count_ones(call, key, range_of(key, first, last, unit)));
}

/* Returns the offset of the first bit with this value, or -1. is_open: the zeros behind the range count, too. */
static int64_t find_bit(struct store_call *call, const struct key *key, struct range range, bool bit, bool is_open)
{
    if (range.begin >= range.end)
        return -1;
    while (range.begin < range.end && bit_at(key, range.begin) != bit) {
        struct text bytes = first_bytes(call, key, range);
        size_t skipped = 0;
        while (skipped + 8 <= bytes.size && word_at(bytes, skipped) == (bit ? 0 : UINT64_MAX))
            skipped += 8;
        range.begin += skipped > 0 ? 8 * skipped : 1;
    }
    return range.begin < range.end || (is_open && !bit) ? (int64_t)range.begin : -1;
}

void store_bitpos(struct store_call *call)
{
    struct key *key;
    int64_t bit, first = 0, last = -1;
    size_t unit = 8;
    if (!store_read_integer(call, call->arguments[1], &bit) ||
        !store_read_between(call, call->arguments[1], 0, 1, "The bit argument must be 1 or 0.", &bit) ||
        !check_range(call, 2) || !store_find(call, call->arguments[0], TYPE_STRING, &key))
        return;
    if (key == NULL)
        reply_put_integer(call->out, bit == 1 ? -1 : 0);
    else if (call->count > 5)
        store_put_syntax_error(call);
    else if ((call->count < 3 || store_read_integer(call, call->arguments[2], &first)) && read_unit(call, 4, &unit) &&
             (call->count < 4 || store_read_integer(call, call->arguments[3], &last)) && store_may_work(call, 1))
        reply_put_integer(call->out, find_bit(call, key, range_of(key, first, last, unit), bit == 1, call->count < 4));
}

/* ---- BITOP ---- */

enum logic { AND, OR, XOR, NOT };

static bool read_logic(struct store_call *call, enum logic *logic)
{
    static const char *const NAMES[] = {"AND", "OR", "XOR", "NOT"};
    for (*logic = AND; !store_is_option(call->arguments[0], NAMES[*logic]); ++*logic)
        if (*logic == NOT)
            return store_refuse(call, "syntax error");
    return *logic != NOT || call->count == 3 ||
           store_refuse(call, "BITOP NOT must be called with a single source key.");
}

/* Computes and writes one piece of the destination. It depends on no other piece, so the destination may be a source,
 * and no copy of a whole value is needed. */
static void combine_piece(struct store_call *call, enum logic logic, size_t offset, size_t size)
{
    size_t count = (size + 7) / 8;
    uint64_t *words = memory_resize(NULL, count * sizeof *words);
    memset(words, logic == AND || logic == NOT ? 0xff : 0, count * sizeof *words);
    for (size_t source = 2; source < call->count; source++) {
        const struct key *key = keyspace_find(call->keyspace, call->arguments[source]);
        struct text piece = offset < size_of(key) ? key_value_at(key, offset) : text_from("");
        for (size_t i = 0; i < count; i++) {
            uint64_t word = word_at(piece, 8 * i);
            words[i] = logic == AND ? words[i] & word : logic == OR ? words[i] | word : words[i] ^ word;
        }
    }
    keyspace_write(call->keyspace, call->arguments[1], offset, (struct text){(uint8_t *)words, size}, call->index);
    memory_free(words);
}

/* Replaces the destination by the result, which has `size` bytes. Returns false after putting an error. */
static bool combine(struct store_call *call, enum logic logic, size_t size)
{
    struct text name = call->arguments[1];
    bool is_source = false;
    for (size_t i = 2; i < call->count; i++) {
        if (!store_may_work(call, size / ITEM_BYTES))
            return false;
        is_source |= text_equals(call->arguments[i], name);
    }
    if (!store_may_hold(call, name, size, false))
        return false;
    struct key *key = keyspace_find(call->keyspace, name);
    if (!is_source)
        keyspace_put(call->keyspace, name, text_from(""), false, call->index);
    else if (key_expires(key))
        keyspace_set_expiry(call->keyspace, key, KEY_STAYS, call->index);
    store_count_bytes(call, size);
    for (size_t offset = 0; offset < size; offset += PIECE_BYTES)
        combine_piece(call, logic, offset, MIN(size - offset, PIECE_BYTES));
    store_notify(call, EVENT_STRING, "set", name);
    return true;
}

void store_bitop(struct store_call *call)
{
    enum logic logic;
    size_t size = 0;
    if (!read_logic(call, &logic))
        return;
    for (size_t i = 2; i < call->count; i++) {
        struct key *key;
        if (!store_find(call, call->arguments[i], TYPE_STRING, &key))
            return;
        size = size_of(key) > size ? size_of(key) : size;
    }
    if (size == 0)
        store_remove(call, call->arguments[1]);
    else if (!combine(call, logic, size))
        return;
    reply_put_integer(call->out, (int64_t)size);
}

/* ---- BITFIELD ---- */

/* One step of the command. `overflow` stays from one step to the next. */
struct step {
    enum { SET_OVERFLOW, GET, SET, INCRBY } verb;
    enum { WRAP, SATURATE, FAIL } overflow;
    bool is_signed;
    size_t offset, width; /* of the field, in bits */
    int64_t operand;
};

/* Removes `prefix` from the start of a text. Returns whether it was there. */
static bool take_prefix(struct text *text, char prefix)
{
    if (text->size == 0 || text->bytes[0] != prefix)
        return false;
    *text = (struct text){text->bytes + 1, text->size - 1};
    return true;
}

static bool read_field(struct store_call *call, struct text type, struct text place, struct step *step)
{
    int64_t width, offset;
    step->is_signed = take_prefix(&type, 'i');
    if ((!step->is_signed && !take_prefix(&type, 'u')) || !number_read(type, &width) || width < 1 ||
        width > (step->is_signed ? 64 : 63))
        return store_refuse(call, "Invalid bitfield type. Use something like i16 u8. "
                                  "Note that u64 is not supported but i64 is.");
    int64_t unit = take_prefix(&place, '#') ? width : 1;
    if (!store_read_between(call, place, 0, (BITS_MAX - (step->verb == GET ? 1 : width)) / unit, BAD_OFFSET, &offset))
        return false;
    step->offset = (size_t)(offset * unit);
    step->width = (size_t)width;
    return true;
}

/* Reads the step that begins at argument *at, and moves *at behind it. Returns false after putting an error. */
static bool read_step(struct store_call *call, size_t *at, struct step *step)
{
    static const char *const VERBS[] = {"OVERFLOW", "GET", "SET", "INCRBY"};
    static const char *const OVERFLOWS[] = {"WRAP", "SAT", "FAIL"};
    const struct text *words = &call->arguments[*at];
    for (step->verb = SET_OVERFLOW; !store_is_option(words[0], VERBS[step->verb]); step->verb++)
        if (step->verb == INCRBY)
            return store_refuse(call, "syntax error");
    *at += step->verb == SET_OVERFLOW ? 2 : step->verb == GET ? 3 : 4;
    if (*at > call->count)
        return store_refuse(call, "syntax error");
    if (step->verb != SET_OVERFLOW)
        return read_field(call, words[1], words[2], step) &&
               (step->verb == GET || store_read_integer(call, words[3], &step->operand));
    for (step->overflow = WRAP; !store_is_option(words[1], OVERFLOWS[step->overflow]); step->overflow++)
        if (step->overflow == FAIL)
            return store_refuse(call, "Invalid OVERFLOW type specified");
    return true;
}

/* Checks all steps. Counts their answers, and raises *size to the bytes that their writes need. Each write counts as
 * work, because it hashes a piece. Returns false after putting an error. */
static bool check_steps(struct store_call *call, size_t *answers, size_t *size)
{
    struct step step = {.overflow = WRAP};
    for (size_t at = 1; at < call->count; *answers += step.verb != SET_OVERFLOW) {
        if (!read_step(call, &at, &step) || (step.verb >= SET && !store_may_work(call, PIECE_BYTES / ITEM_BYTES)))
            return false;
        if (step.verb >= SET && step.offset + step.width > 8 * *size)
            *size = (step.offset + step.width + 7) / 8;
    }
    return *size == 0 || !call->is_read || store_refuse(call, "BITFIELD_RO only supports the GET subcommand");
}

/* Cuts `bits` to the width of the step's field, and returns them as a number of the field's type. */
static int64_t wrap(const struct step *step, uint64_t bits)
{
    uint64_t highest = UINT64_C(1) << (step->width - 1), sign = step->is_signed ? highest : 0;
    return (int64_t)(((bits & (2 * highest - 1)) ^ sign) - sign);
}

static int64_t field_at(const struct key *key, const struct step *step)
{
    uint64_t bits = 0;
    for (size_t i = 0; i < step->width; i++)
        bits = 2 * bits + bit_at(key, step->offset + i);
    return wrap(step, bits);
}

/* Computes the new number of a field. Returns false if it does not fit and the step must fail. Like Redis, SET reads a
 * negative number for an unsigned field as a very large one. */
static bool compute(const struct step *step, int64_t former, int64_t *number)
{
    int64_t sum, most = (int64_t)((UINT64_C(1) << (step->width - step->is_signed)) - 1);
    bool overflows = ckd_add(&sum, step->verb == INCRBY ? former : 0, step->operand);
    *number = wrap(step, (uint64_t)sum);
    if ((!overflows && *number == sum) || step->overflow == WRAP)
        return true;
    bool is_above = step->operand > 0 || (step->verb == SET && !step->is_signed);
    *number = is_above ? most : step->is_signed ? -most - 1 : 0;
    return step->overflow == SATURATE;
}

/* Runs steps that were checked, and puts their answers. If the value has grown, every write counts as a change. */
static void run_steps(struct store_call *call, const struct key *key, bool has_grown)
{
    struct step step = {.overflow = WRAP};
    bool changed = false;
    for (size_t at = 1; at < call->count && read_step(call, &at, &step);) {
        if (step.verb == SET_OVERFLOW)
            continue;
        int64_t former = field_at(key, &step), number = former;
        if (step.verb != GET && !compute(&step, former, &number)) {
            reply_put_null(call->out, call->resp3);
            continue;
        }
        reply_put_integer(call->out, step.verb == INCRBY ? number : former);
        if (number != former)
            key = write_bits(call, key, step.offset, step.width, (uint64_t)number);
        changed |= number != former || (has_grown && step.verb != GET);
    }
    if (changed)
        store_notify(call, EVENT_STRING, "setbit", call->arguments[0]);
}

void store_bitfield(struct store_call *call)
{
    size_t answers = 0, size = 0;
    struct key *key;
    if (!check_steps(call, &answers, &size) || !store_find(call, call->arguments[0], TYPE_STRING, &key))
        return;
    bool grows = size > size_of(key);
    if ((grows && !store_may_hold(call, call->arguments[0], size, key_expires(key))) ||
        !store_may_take_bytes(call, answers * sizeof ":-9223372036854775808\r\n"))
        return;
    if (grows)
        key = write_bits(call, key, 8 * size - 1, 1, 0);
    reply_put_array(call->out, answers);
    run_steps(call, key, grows);
}
