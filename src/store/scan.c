/* scan.c - operations that walk over the keys: KEYS, SCAN and RANDOMKEY.
 *
 * SCAN's cursor is a place in the keyspace (keyspace.h). It is valid on every node and never becomes invalid. SCAN
 * returns a key exactly once if the key exists during the whole scan. */
#include <inttypes.h>
#include <stdio.h>

#include "base/buffer.h"
#include "store/call.h"
#include "store/glob.h"

#define SCAN_COUNT_DEFAULT 10       /* keys that SCAN visits if the client does not say how many */
#define VISITED_MAX        10000000 /* a request that has visited this many keys may not search again */

/* No sensible pattern takes more steps for each byte of the names. One that does may take STEPS_MORE beyond that, which
 * is some 20 ms. */
#define STEPS_PER_BYTE 8
#define STEPS_MORE     (16 * 1024 * 1024)

struct search { /* a walk over the keys that collects the matching names */
    const struct keyspace *keyspace;
    struct text pattern;
    bool nothing_matches;
    size_t left;  /* how many more keys to visit */
    size_t steps; /* how much may be done to match the names (glob.h) */
    size_t found;
    struct mailraft_buffer names; /* those found, as bulk strings */
    size_t names_bytes_max;       /* the walk ends if `names` becomes larger, because the answer will be refused */
};

/* Redis does not match a key with an empty name against "*", but returns every key. */
static bool is_everything(struct text pattern)
{
    return pattern.size == 1 && pattern.bytes[0] == '*';
}

static bool visit(void *context, struct key *key)
{
    struct search *search = context;
    struct text name = key_name(key);
    search->steps += STEPS_PER_BYTE * (name.size + 1);
    if (!search->nothing_matches && !key_is_gone(search->keyspace, key) &&
        (is_everything(search->pattern) || glob_match(search->pattern, name, &search->steps))) {
        reply_put_bulk(&search->names, name.bytes, name.size);
        search->found++;
    }
    search->left -= search->left > 0;
    return search->left > 0 && search->steps > 0 && search->names.size <= search->names_bytes_max;
}

static size_t names_bytes_max(const struct store_call *call)
{
    return call->out->size < call->answer_bytes_max ? call->answer_bytes_max - call->out->size : 0;
}

/* Walks over the keys from a place on. If the request has searched too much already, returns false after putting an
 * error. Otherwise a transaction could keep this node busy for hours. A single search is never refused. */
static bool find_names(struct store_call *call, uint64_t *place, struct search *search)
{
    size_t count = keyspace_count(call->keyspace);
    if (call->visited >= VISITED_MAX) {
        reply_put_error(call->out, "ERR the transaction searches through too many keys");
        return false;
    }
    call->visited += search->left < count ? search->left : count;
    *place = keyspace_walk(call->keyspace, *place, visit, search);
    if (search->steps < STEPS_MORE) /* the pattern took as long as more keys would have */
        call->visited += (STEPS_MORE - search->steps) / STEPS_PER_BYTE;
    return true;
}

/* Puts the names that the walk has found. cursor: for SCAN; otherwise NULL. */
static void put_found(struct store_call *call, struct search *search, const char *cursor)
{
    if (search->steps == 0) {
        reply_put_error(call->out, "ERR the pattern takes too long to match");
    } else {
        if (cursor != NULL) {
            reply_put_array(call->out, 2);
            reply_put_text(call->out, cursor);
        }
        reply_put_array(call->out, search->found);
        mailraft_buffer_put(call->out, search->names.bytes, search->names.size);
    }
    buffer_fini(&search->names);
}

void store_keys(struct store_call *call)
{
    struct search search = {.keyspace = call->keyspace,
                            .pattern = call->arguments[0],
                            .left = SIZE_MAX,
                            .steps = STEPS_MORE,
                            .names_bytes_max = names_bytes_max(call)};
    uint64_t first = 0;
    if (find_names(call, &first, &search))
        put_found(call, &search, NULL);
}

/* ---- SCAN ---- */

/* Reads a cursor as Redis does, with strtoul(3): a sign is allowed, an empty argument is 0, and a zero byte ends the
 * number. Leading spaces are refused. */
static bool parse_cursor(struct text argument, uint64_t *cursor)
{
    bool sign = argument.size > 0 && (argument.bytes[0] == '-' || argument.bytes[0] == '+');
    size_t at = sign;
    *cursor = 0;
    for (; at < argument.size && argument.bytes[at] != '\0'; at++) {
        uint8_t digit = argument.bytes[at];
        if (digit < '0' || digit > '9' || __builtin_mul_overflow(*cursor, 10, cursor) ||
            __builtin_add_overflow(*cursor, digit - '0', cursor))
            return false;
    }
    if (sign && argument.bytes[0] == '-')
        *cursor = -*cursor;
    return !sign || at > 1;
}

/* Reads an option and its argument. Returns false after putting an error. */
static bool read_scan_option(struct store_call *call, struct text option, struct text argument, struct search *search)
{
    if (store_is_option(option, "MATCH")) {
        search->pattern = argument;
        return true;
    }
    if (store_is_option(option, "TYPE")) {
        search->nothing_matches = !store_is_option(argument, "string");
        return true;
    }
    if (store_is_option(option, "COUNT")) {
        int64_t count;
        if (!store_read_integer(call, argument, &count))
            return false;
        search->left = (size_t)count;
        if (count >= 1)
            return true;
    }
    store_put_syntax_error(call);
    return false;
}

static bool read_scan_options(struct store_call *call, struct search *search)
{
    for (size_t i = 1; i < call->count; i += 2) {
        if (i + 1 == call->count) {
            store_put_syntax_error(call);
            return false;
        }
        if (!read_scan_option(call, call->arguments[i], call->arguments[i + 1], search))
            return false;
    }
    return true;
}

void store_scan(struct store_call *call)
{
    uint64_t cursor;
    if (!parse_cursor(call->arguments[0], &cursor)) {
        reply_put_error(call->out, "ERR invalid cursor");
        return;
    }
    struct search search = {.keyspace = call->keyspace,
                            .pattern = {(const uint8_t *)"*", 1},
                            .left = SCAN_COUNT_DEFAULT,
                            .steps = STEPS_MORE,
                            .names_bytes_max = names_bytes_max(call)};
    if (!read_scan_options(call, &search) || !find_names(call, &cursor, &search))
        return;
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, cursor);
    put_found(call, &search, text);
}

/* ---- RANDOMKEY ---- */

#define SAMPLE_KEYS 16

/* The keys that follow a random place. One of them is chosen at random. If it were always the first, a key would be
 * chosen more often the wider the gap before it is. */
struct sample {
    const struct keyspace *keyspace;
    const struct key *keys[SAMPLE_KEYS];
    size_t count;
};

/* Adds a key, unless the sample is full: the walk goes on to the last key of a place (keyspace_walk). */
static bool take(void *context, struct key *key)
{
    struct sample *sample = context;
    if (sample->count < SAMPLE_KEYS && !key_is_gone(sample->keyspace, key))
        sample->keys[sample->count++] = key;
    return sample->count < SAMPLE_KEYS;
}

void store_randomkey(struct store_call *call)
{
    struct sample sample = {.keyspace = call->keyspace};
    keyspace_walk(call->keyspace, call->random >> (64 - KEYSPACE_PLACE_BITS), take, &sample);
    if (sample.count == 0) /* there is no key after this place: begin again at the first */
        keyspace_walk(call->keyspace, 0, take, &sample);
    if (sample.count == 0) {
        reply_put_null(call->out, call->resp3);
        return;
    }
    struct text name = key_name(sample.keys[call->random % sample.count]);
    reply_put_bulk(call->out, name.bytes, name.size);
}
