#include "move/value_hash.h"

#include <string.h>

#include "base/bytes.h"

#define HLL_HEAD_BYTES 16 /* it holds the encoding, and a count that each server keeps for itself */

static uint64_t mix(uint64_t hash, uint64_t number)
{
    return bytes_checksum((uint64_t[]){hash, number}, 2 * sizeof hash);
}

static uint64_t mix_text(uint64_t hash, struct text text)
{
    return mix(hash, bytes_checksum(text.bytes, text.size));
}

static uint64_t mix_id(uint64_t hash, rdb_id id)
{
    return mix(mix(hash, (uint64_t)(id >> 64)), (uint64_t)id);
}

static uint64_t hash_element(struct value_hash *value, const struct rdb_part *element)
{
    uint64_t bits = 0;
    if (element->score != 0) /* -0 is the same score */
        memcpy(&bits, &element->score, sizeof bits);
    if (value->type == RDB_STRING && text_begins(element->name, "HYLL") && element->name.size > HLL_HEAD_BYTES)
        return mix_text(element->name.bytes[4],
                        (struct text){element->name.bytes + HLL_HEAD_BYTES, element->name.size - HLL_HEAD_BYTES});
    uint64_t place = value->type == RDB_LIST ? value->element_count++ : bits + (element->time_ms != 0);
    return mix_text(mix_text(place, element->name), element->value);
}

static uint64_t hash_part(struct value_hash *value, const struct rdb_part *part)
{
    uint64_t hash = mix_id(part->kind, part->id);
    switch (part->kind) {
    case RDB_ENTRY:
        for (size_t i = 0; i < part->count; i++)
            hash = mix_text(hash, part->fields[i]);
        return hash;
    case RDB_HEAD:
        return mix(mix_id(hash, part->deleted_id), part->count);
    case RDB_GROUP:
        return value->group = mix_text(hash, part->name);
    case RDB_CONSUMER:
        value->consumer = mix_text(value->group, part->name);
        return 0;
    case RDB_PENDING:
        return mix(hash, value->consumer);
    default:
        return hash_element(value, part);
    }
}

/* A sum does not depend on the order of the parts, in which servers differ. */
void value_hash_add(struct value_hash *value, const struct rdb_part *part)
{
    value->sum += hash_part(value, part);
}
