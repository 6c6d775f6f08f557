#include "base/id.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"

bool data_id_is_none(const struct data_id *id)
{
    return bytes_are_zero(id->bytes, sizeof id->bytes);
}

bool data_id_equal(const struct data_id *left, const struct data_id *right)
{
    return memcmp(left->bytes, right->bytes, sizeof left->bytes) == 0;
}

bool cluster_uuid_is_none(const struct cluster_uuid *uuid)
{
    return bytes_are_zero(uuid->bytes, sizeof uuid->bytes);
}

bool cluster_uuid_fits(const struct cluster_uuid *left, const struct cluster_uuid *right)
{
    return cluster_uuid_is_none(left) || cluster_uuid_is_none(right) ||
           memcmp(left->bytes, right->bytes, sizeof left->bytes) == 0;
}

enum { GENERATION_AT = 8, LINEAGE_AT = 10, GENERATIONS_MAX = 255 };

static uint16_t generation_of(const struct cluster_uuid *uuid)
{
    return (uint16_t)(uuid->bytes[GENERATION_AT] << 8 | uuid->bytes[GENERATION_AT + 1]);
}

void cluster_uuid_make_successor(struct cluster_uuid *uuid, const struct cluster_uuid *former)
{
    uint16_t generation = (uint16_t)(generation_of(former) + 1);
    uuid->bytes[GENERATION_AT] = (uint8_t)(generation >> 8);
    uuid->bytes[GENERATION_AT + 1] = (uint8_t)generation;
    memcpy(uuid->bytes + LINEAGE_AT, former->bytes + LINEAGE_AT, CLUSTER_UUID_SIZE - LINEAGE_AT);
}

bool cluster_uuid_succeeds(const struct cluster_uuid *later, const struct cluster_uuid *former)
{
    uint16_t generations = (uint16_t)(generation_of(later) - generation_of(former));
    return generations > 0 && generations <= GENERATIONS_MAX && !cluster_uuid_is_none(former) &&
           memcmp(later->bytes + LINEAGE_AT, former->bytes + LINEAGE_AT, CLUSTER_UUID_SIZE - LINEAGE_AT) == 0;
}

const char *id_format(const uint8_t bytes[16], char *text)
{
    for (int i = 0; i < 16; i++)
        snprintf(text + 2 * i, 3, "%02x", bytes[i]);
    return text;
}
