#include "rdb/rdb_reader.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "rdb/packed.h"
#include "rdb/stream_reader.h"

#define HEAD_BYTES      9
#define SCORE_BYTES_MAX 255
#define PLAIN_NODE      1 /* of a list: it holds one large element. The other kind holds a listpack */

struct rdb_reading {
    struct rdb_input *input;
    const struct rdb_sink *sink;
    struct rdb_key key;
    struct mailraft_buffer key_name, name, value;
    struct rdb_input *flaws; /* for the time of a value; NULL: a flaw is an error */
    bool has_metadata;       /* of the next key */
};

/* ---- Elements ---- */

static void show(const struct rdb_reading *reading, struct rdb_part element)
{
    struct rdb_input *input = reading->input;
    if (isnan(element.score))
        rdb_input_refuse(rdb_flaws(input), "a score is not a number");
    if (!rdb_flaws(input)->failed)
        input->failed = input->failed || !reading->sink->part(reading->sink->context, &element, input->err);
}

static double parse_score(struct text text)
{
    char copy[SCORE_BYTES_MAX + 1] = "", *end;
    if (text.size == 0 || text.size > SCORE_BYTES_MAX)
        return NAN;
    memcpy(copy, text.bytes, text.size);
    double score = strtod(copy, &end);
    return end == copy + text.size ? score : NAN;
}

static double take_score(struct rdb_input *input, enum rdb_encoding encoding)
{
    uint8_t text[SCORE_BYTES_MAX];
    uint64_t number = rdb_take_number(input, encoding == RDB_AS_ZSET_2 ? 8 : 1);
    double score;
    memcpy(&score, &number, sizeof score);
    if (encoding == RDB_AS_ZSET_2)
        return score;
    if (number >= 253) /* in place of a length */
        return number == 253 ? NAN : number == 254 ? INFINITY : -INFINITY;
    rdb_take(input, text, number);
    return parse_score((struct text){text, number});
}

static void read_plain(struct rdb_reading *reading, enum rdb_encoding encoding)
{
    struct rdb_input *input = reading->input;
    for (uint64_t left = encoding == RDB_AS_STRING ? 1 : rdb_take_length(input); left > 0 && !input->failed; left--) {
        struct rdb_part element = {RDB_ELEMENT, .name = rdb_take_string(input, &reading->name)};
        if (reading->key.type == RDB_HASH)
            element.value = rdb_take_string(input, &reading->value);
        if (reading->key.type == RDB_ZSET)
            element.score = take_score(input, encoding);
        show(reading, element);
    }
}

static void read_packed(struct rdb_reading *reading, enum packed_form form)
{
    char name[RDB_DIGITS_MAX], value[RDB_DIGITS_MAX];
    struct packed packed = packed_open(reading->input, form, rdb_take_string(reading->input, &reading->name));
    while (packed_has_more(&packed)) {
        struct rdb_part element = {RDB_ELEMENT, .name = packed_take(&packed, name)};
        if (reading->key.type == RDB_HASH)
            element.value = packed_take(&packed, value);
        if (reading->key.type == RDB_ZSET)
            element.score = parse_score(packed_take(&packed, value));
        show(reading, element);
    }
}

static void read_nodes(struct rdb_reading *reading, enum packed_form form)
{
    struct rdb_input *input = reading->input;
    for (uint64_t left = rdb_take_length(input); left > 0 && !input->failed; left--)
        if (form == PACKED_LISTPACK && rdb_take_length(input) == PLAIN_NODE)
            read_plain(reading, RDB_AS_STRING);
        else
            read_packed(reading, form);
}

/* ---- Hashes with fields that expire ---- */

static void show_field(const struct rdb_reading *reading, struct rdb_part field)
{
    if (field.time_ms > RDB_STAYS)
        rdb_input_refuse(rdb_flaws(reading->input), "a field expires before 1970");
    field.time_ms -= field.time_ms == RDB_STAYS;
    show(reading, field);
}

/* The listpack has a name, a value and an expiry for each field. */
static void read_packed_fields(struct rdb_reading *reading)
{
    char name[RDB_DIGITS_MAX], value[RDB_DIGITS_MAX];
    struct rdb_input *input = reading->input;
    struct packed packed = packed_open(input, PACKED_LISTPACK, rdb_take_string(input, &reading->name));
    while (packed_has_more(&packed)) {
        struct rdb_part field = {RDB_ELEMENT, .name = packed_take(&packed, name)};
        field.value = packed_take(&packed, value);
        field.time_ms = (uint64_t)packed_take_integer(&packed);
        show_field(reading, field);
    }
}

/* Redis writes an expiry in front of its field, as a length that is 1 for the earliest one, and 0 for none. Valkey
 * writes it behind the value, and -1 for none. */
static void read_fields(struct rdb_reading *reading, enum rdb_encoding encoding)
{
    struct rdb_input *input = reading->input;
    uint64_t earliest_ms = encoding >= RDB_AS_HASH_EXPIRING_2 ? rdb_take_number(input, 8) : 1;
    if (encoding == RDB_AS_HASH_EXPIRING_LISTPACK || encoding == RDB_AS_HASH_EXPIRING_LISTPACK_2) {
        read_packed_fields(reading);
        return;
    }
    for (uint64_t left = rdb_take_length(input); left > 0 && !input->failed; left--) {
        uint64_t time = input->is_valkeys ? 0 : rdb_take_length(input);
        struct rdb_part field = {RDB_ELEMENT, .time_ms = time != 0 ? earliest_ms + time - 1 : 0};
        field.name = rdb_take_string(input, &reading->name);
        field.value = rdb_take_string(input, &reading->value);
        if (input->is_valkeys && (time = rdb_take_number(input, 8)) != UINT64_MAX)
            field.time_ms = time > 0 ? time : 1;
        show_field(reading, field);
    }
}

/* ---- What we cannot hold ---- */

static void skip_lengths(struct rdb_input *input, int count)
{
    for (int i = 0; i < count; i++)
        rdb_take_length(input);
}

static void report_lack(const struct rdb_reading *reading, const struct rdb_key *key, const char *what)
{
    struct rdb_input *input = reading->input;
    if (reading->sink->lack == NULL)
        rdb_input_refuse(input, "it has %s", what);
    else
        input->failed = input->failed || !reading->sink->lack(reading->sink->context, key, what, input->err);
}

/* A module writes fields, each behind its kind. The kind 0 ends them. Returns whether any field is more than a zero or
 * an empty string. */
static bool skip_module_fields(struct rdb_reading *reading)
{
    enum { SIGNED = 1, UNSIGNED, FLOAT, DOUBLE, STRING };
    struct rdb_input *input = reading->input;
    uint64_t content = 0;
    for (uint64_t kind; (kind = rdb_take_length(input)) != 0;)
        if (kind == SIGNED || kind == UNSIGNED)
            content |= rdb_take_length(input);
        else if (kind == FLOAT || kind == DOUBLE)
            content |= rdb_take_number(input, kind == FLOAT ? 4 : 8);
        else if (kind == STRING)
            content |= rdb_skip_string(input);
        else
            rdb_input_refuse(input, "the data of a module have an unknown form");
    return content != 0;
}

/* id: the name of the module's type in nine letters of six bits, and ten bits of a version. */
static void report_module(const struct rdb_reading *reading, const struct rdb_key *key, const char *what, uint64_t id)
{
    static const char LETTERS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    char type[10] = "", text[80];
    for (size_t i = 0; i < sizeof type - 1; i++)
        type[i] = LETTERS[id >> (58 - 6 * i) & 0x3f];
    snprintf(text, sizeof text, "%s (%s)", what, type);
    report_lack(reading, key, text);
}

static void skip_module_value(struct rdb_reading *reading)
{
    report_module(reading, &reading->key, "a value of a module", rdb_take_length(reading->input));
    skip_module_fields(reading);
}

/* The first field says whether the record comes before or after the keys. A module that was never used, as in Redis
 * Stack, writes only counts of zero behind it. Such a record holds no data, so nothing lacks. */
static void skip_module_state(struct rdb_reading *reading)
{
    uint64_t id = rdb_take_length(reading->input);
    skip_lengths(reading->input, 2);
    if (skip_module_fields(reading))
        report_module(reading, NULL, "the state of a module", id);
}

/* The metadata are a count of classes, and for each four bytes of its name and the fields of its module. */
static void skip_metadata(struct rdb_reading *reading)
{
    for (uint64_t left = rdb_take_length(reading->input); left > 0 && !reading->input->failed; left--) {
        rdb_take_number(reading->input, 4);
        skip_module_fields(reading);
    }
    reading->has_metadata = true;
}

/* An array has a count, a flag, and if that is set the place of the next insertion. Each element has an index, a kind
 * and a value. */
static void skip_array(struct rdb_reading *reading)
{
    enum { LONG_TEXT, INTEGER, DOUBLE, SHORT_TEXT };
    struct rdb_input *input = reading->input;
    report_lack(reading, &reading->key, "an array");
    uint64_t left = rdb_take_length(input);
    if (rdb_take_length(input) != 0)
        rdb_take_length(input);
    for (; left > 0 && !input->failed; left--) {
        rdb_take_length(input);
        uint64_t kind = rdb_take_length(input);
        if (kind == LONG_TEXT || kind == SHORT_TEXT)
            rdb_skip_string(input);
        else if (kind == INTEGER || kind == DOUBLE)
            rdb_take_number(input, 8);
        else
            rdb_input_refuse(input, "an element of an array has an unknown form");
    }
}

/* Shows the present key as damaged. The sink also learns of the key in which the reading has failed for good. */
static void report_damage(struct rdb_reading *reading)
{
    struct rdb_input *input = reading->input;
    struct mailraft_error ignored;
    char text[sizeof ignored.message + 32];
    const struct mailraft_error *cause = (input->failed ? input : reading->flaws)->err;
    snprintf(text, sizeof text, "%s %s (%s)", error_is(cause, &FULL_ERROR) ? "an oversized" : "a damaged",
             rdb_type_name(reading->key.type), cause->message);
    input->failed |=
        !reading->sink->lack(reading->sink->context, &reading->key, text, input->failed ? &ignored : input->err);
    reading->flaws->failed = false;
}

/* ---- Values ---- */

enum layout { UNKNOWN, PLAIN, PACKED, NODES, STREAM, MODULE, ARRAY, EXPIRING };

static const struct encoding {
    enum layout layout;
    enum rdb_type type;
    enum packed_form form;
} ENCODINGS[RDB_AS_ARRAY + 1] = {
    [RDB_AS_STRING] = {PLAIN, RDB_STRING, 0},
    [RDB_AS_LIST] = {PLAIN, RDB_LIST, 0},
    [RDB_AS_LIST_ZIPLIST] = {PACKED, RDB_LIST, PACKED_ZIPLIST},
    [RDB_AS_LIST_QUICKLIST] = {NODES, RDB_LIST, PACKED_ZIPLIST},
    [RDB_AS_LIST_QUICKLIST_2] = {NODES, RDB_LIST, PACKED_LISTPACK},
    [RDB_AS_SET] = {PLAIN, RDB_SET, 0},
    [RDB_AS_SET_INTSET] = {PACKED, RDB_SET, PACKED_INTSET},
    [RDB_AS_SET_LISTPACK] = {PACKED, RDB_SET, PACKED_LISTPACK},
    [RDB_AS_HASH] = {PLAIN, RDB_HASH, 0},
    [RDB_AS_HASH_ZIPMAP] = {PACKED, RDB_HASH, PACKED_ZIPMAP},
    [RDB_AS_HASH_ZIPLIST] = {PACKED, RDB_HASH, PACKED_ZIPLIST},
    [RDB_AS_HASH_LISTPACK] = {PACKED, RDB_HASH, PACKED_LISTPACK},
    [RDB_AS_ZSET] = {PLAIN, RDB_ZSET, 0},
    [RDB_AS_ZSET_2] = {PLAIN, RDB_ZSET, 0},
    [RDB_AS_ZSET_ZIPLIST] = {PACKED, RDB_ZSET, PACKED_ZIPLIST},
    [RDB_AS_ZSET_LISTPACK] = {PACKED, RDB_ZSET, PACKED_LISTPACK},
    [RDB_AS_STREAM] = {STREAM, RDB_STREAM, 0},
    [RDB_AS_STREAM_2] = {STREAM, RDB_STREAM, 0},
    [RDB_AS_STREAM_3] = {STREAM, RDB_STREAM, 0},
    [RDB_AS_STREAM_4] = {STREAM, RDB_STREAM, 0},
    [RDB_AS_STREAM_5] = {STREAM, RDB_STREAM, 0},
    [RDB_AS_MODULE_2] = {.layout = MODULE},
    [RDB_AS_ARRAY] = {.layout = ARRAY},
    [RDB_AS_HASH_EXPIRING] = {EXPIRING, RDB_HASH, 0},
    [RDB_AS_HASH_EXPIRING_LISTPACK] = {EXPIRING, RDB_HASH, 0},
    [RDB_AS_HASH_EXPIRING_2] = {EXPIRING, RDB_HASH, 0},
    [RDB_AS_HASH_EXPIRING_LISTPACK_2] = {EXPIRING, RDB_HASH, 0},
};

static enum layout layout_of(const struct rdb_input *input, uint64_t encoding)
{
    uint64_t last = input->is_valkeys ? RDB_AS_HASH_EXPIRING : RDB_AS_ARRAY;
    return encoding <= last ? ENCODINGS[encoding].layout : UNKNOWN;
}

static void read_parts(struct rdb_reading *reading, enum rdb_encoding encoding)
{
    const struct encoding *row = &ENCODINGS[encoding];
    const struct rdb_sink *sink = reading->sink;
    struct rdb_input *input = reading->input;
    reading->key.type = row->type;
    reading->key.has_expiring_fields = row->layout == EXPIRING;
    input->failed = input->failed || !sink->begin(sink->context, &reading->key, input->err);
    input->flaws = reading->flaws;
    if (row->layout == PLAIN)
        read_plain(reading, encoding);
    else if (row->layout == PACKED)
        read_packed(reading, row->form);
    else if (row->layout == NODES)
        read_nodes(reading, row->form);
    else if (row->layout == EXPIRING)
        read_fields(reading, encoding);
    else
        rdb_read_stream(input, encoding, sink);
    input->flaws = NULL;
    if (reading->flaws != NULL && (input->failed ? error_is(input->err, &DAMAGED_ERROR) : reading->flaws->failed))
        report_damage(reading);
    else
        input->failed = input->failed || !sink->end(sink->context, input->err);
}

static bool is_newer(const struct rdb_input *input)
{
    return input->version > (input->is_valkeys ? RDB_VERSION_VALKEY : RDB_VERSION_REDIS);
}

static void read_value(struct rdb_reading *reading, uint64_t encoding)
{
    if (reading->has_metadata)
        report_lack(reading, &reading->key, "the metadata that a module has attached to a key");
    reading->has_metadata = false;
    switch (layout_of(reading->input, encoding)) {
    case UNKNOWN:
        rdb_input_refuse(reading->input, "it has a record of the unknown type %" PRIu64 "%s", encoding,
                         is_newer(reading->input) ? ", because its server is newer than this mailraft" : "");
        break;
    case MODULE:
        skip_module_value(reading);
        break;
    case ARRAY:
        skip_array(reading);
        break;
    default:
        read_parts(reading, (enum rdb_encoding)encoding);
    }
}

static bool finish(struct rdb_reading *reading)
{
    buffer_fini(&reading->key_name);
    buffer_fini(&reading->name);
    buffer_fini(&reading->value);
    return !reading->input->failed;
}

/* ---- Files ---- */

static void read_head(struct rdb_input *input)
{
    char head[HEAD_BYTES + 1] = "";
    rdb_take(input, head, HEAD_BYTES);
    const char *digits = strncmp(head, "REDIS", 5) == 0 ? head + 5 : strncmp(head, "VALKEY", 6) == 0 ? head + 6 : head;
    if (digits == head || digits + strspn(digits, "0123456789") != head + HEAD_BYTES)
        rdb_input_refuse(input, "it is not an RDB file");
    input->version = (uint32_t)strtoul(digits, NULL, 10);
    input->is_valkeys = head[0] == 'V' ? input->version >= RDB_VERSION_VALKEY : input->version == RDB_VERSION_VALKEY;
    if (input->version == 0)
        rdb_input_refuse(input, "it has the unknown version 0 of RDB");
}

static void read_library(struct rdb_reading *reading)
{
    struct rdb_input *input = reading->input;
    struct text code = rdb_take_string(input, &reading->value);
    input->failed = input->failed || !rdb_show_library(reading->sink, code, input->err);
}

static void read_record(struct rdb_reading *reading, uint64_t first)
{
    struct rdb_input *input = reading->input;
    switch (first) {
    case RDB_SELECT:
        reading->key.database = rdb_take_length(input);
        if (reading->key.database == RDB_LIBRARIES)
            rdb_input_refuse(input, "it selects an impossible database");
        break;
    case RDB_EXPIRY_MS:
        reading->key.expiry_ms = (int64_t)rdb_take_number(input, 8);
        break;
    case RDB_EXPIRY_S:
        reading->key.expiry_ms = 1000 * (int64_t)rdb_take_number(input, 4);
        break;
    case RDB_IDLE:
    case RDB_RESIZE:
    case RDB_SLOT_INFO:
        skip_lengths(input, first == RDB_IDLE ? 1 : first == RDB_RESIZE ? 2 : 3);
        break;
    case RDB_FREQUENCY:
        rdb_take_number(input, 1);
        break;
    case RDB_AUX:
        rdb_skip_string(input);
        rdb_skip_string(input);
        break;
    case RDB_FUNCTION:
        read_library(reading);
        break;
    case RDB_MODULE_AUX:
        skip_module_state(reading);
        break;
    case RDB_KEY_METADATA:
        if (input->is_valkeys)
            rdb_input_refuse(input, "it was saved while its server imported slots");
        skip_metadata(reading);
        break;
    default:
        if (layout_of(input, first) != UNKNOWN)
            reading->key.name = rdb_take_string(input, &reading->key_name);
        read_value(reading, first);
        reading->key.expiry_ms = RDB_STAYS;
    }
}

bool rdb_read_file(struct rdb_input *input, const struct rdb_sink *sink)
{
    struct mailraft_error flaw;
    struct rdb_input flaws = {.err = &flaw};
    struct rdb_reading reading = {input, sink, .key.expiry_ms = RDB_STAYS, .flaws = sink->lack != NULL ? &flaws : NULL};
    read_head(input);
    for (uint64_t first; (first = rdb_take_number(input, 1)) != RDB_EOF && !input->failed;)
        read_record(&reading, first);
    uint64_t found = input->failed ? 0 : rdb_input_checksum(input);
    uint64_t written = input->version >= 5 ? rdb_take_number(input, 8) : 0;
    if (written != 0 && written != found)
        rdb_input_refuse(input, "its checksum is wrong");
    return finish(&reading);
}

/* ---- Payloads ---- */

static uint32_t version_of(struct text payload)
{
    return bytes_get_u32(payload.bytes + payload.size - RDB_FOOTER_BYTES) & UINT16_MAX;
}

bool rdb_is_payload(struct text payload)
{
    return payload.size >= RDB_FOOTER_BYTES && version_of(payload) > 0 &&
           rdb_checksum(0, payload.bytes, payload.size - 8) == bytes_get_u64(payload.bytes + payload.size - 8);
}

static struct rdb_input open_payload(struct text payload, uint64_t unpacked_left, struct mailraft_error *err)
{
    return (struct rdb_input){.left = {payload.bytes, payload.size - RDB_FOOTER_BYTES},
                              .unpacked_left = unpacked_left,
                              .err = err,
                              .version = version_of(payload),
                              .is_valkeys = version_of(payload) >= RDB_VERSION_VALKEY};
}

bool rdb_is_known_payload(struct text payload)
{
    if (!rdb_is_payload(payload))
        return false;
    const struct rdb_input input = open_payload(payload, 0, NULL);
    return !is_newer(&input);
}

static bool read_payload(struct rdb_reading *reading, uint64_t *unpacked_left)
{
    struct rdb_input *input = reading->input;
    uint64_t encoding = rdb_take_number(input, 1);
    if (encoding == RDB_KEY_METADATA && reading->flaws != NULL) {
        skip_metadata(reading);
        encoding = rdb_take_number(input, 1);
    }
    read_value(reading, encoding);
    if (input->left.size > 0)
        rdb_input_refuse(input, "it has bytes behind its value");
    *unpacked_left = input->unpacked_left;
    return finish(reading);
}

bool rdb_read_payload(struct text payload, struct rdb_key key, uint64_t *unpacked_left, const struct rdb_sink *sink,
                      struct mailraft_error *err)
{
    struct mailraft_error flaw;
    struct rdb_input input = open_payload(payload, *unpacked_left, err), flaws = {.err = &flaw};
    struct rdb_reading reading = {&input, sink, .key = key, .flaws = sink->lack != NULL ? &flaws : NULL};
    return read_payload(&reading, unpacked_left);
}

bool rdb_read_flawless_payload(struct text payload, bool knows_short_form, uint64_t *unpacked_left,
                               const struct rdb_sink *sink, struct mailraft_error *err)
{
    struct rdb_input input = open_payload(payload, *unpacked_left, err);
    input.knows_only_long_form = !knows_short_form;
    return read_payload(&(struct rdb_reading){.input = &input, .sink = sink}, unpacked_left);
}

bool rdb_read_libraries(struct text payload, uint64_t unpacked_left,
                        bool (*each)(void *context, struct text code, struct mailraft_error *err), void *context,
                        struct mailraft_error *err)
{
    struct rdb_input input = open_payload(payload, unpacked_left, err);
    struct mailraft_buffer buffer = {.bytes = NULL};
    while (input.left.size > 0 && !input.failed) {
        if (rdb_take_number(&input, 1) != RDB_FUNCTION)
            rdb_input_refuse(&input, "given type is not a function");
        struct text code = rdb_take_string(&input, &buffer);
        input.failed = input.failed || !each(context, code, err);
    }
    buffer_fini(&buffer);
    return !input.failed;
}
