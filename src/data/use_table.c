#include "data/use_table.h"

#include <sys/param.h>

#include "base/memory.h"

#define SHARD_BITS     10
#define SHARD_COUNT    ((size_t)1 << SHARD_BITS)
#define TAG_BITS       24
#define TAG_MASK       ((UINT64_C(1) << TAG_BITS) - 1)
#define TIME_BITS      35
#define TIME_MASK      ((UINT64_C(1) << TIME_BITS) - 1)
#define BLOCK_SLOTS    8
#define BLOCK_KEYS     5  /* on average, in a shard of the full size */
#define HALF_LIFE_USES 16 /* per key */
#define KEYS_LEAST     64 /* counts in a smaller database fade as if it had this many keys */

struct slot {
    uint64_t tag : TAG_BITS; /* the bits of the hash behind those that choose the shard; 0: the slot is free */
    uint64_t count : 4;
    uint64_t is_ghost : 1;
    uint64_t time : TIME_BITS;
};

struct use_shard {
    struct slot *slots;
    size_t block_count;
};

/* ---- Finding ---- */

/* The upper bits of a hash choose its shard and block, as they choose its page in table.h. So the keys of one page have
 * their slots side by side. */
static struct use_shard *shard_of(const struct use_table *table, uint64_t hash)
{
    return &table->shards[hash >> (64 - SHARD_BITS)];
}

static uint64_t tag_of(uint64_t hash)
{
    return MAX(hash << SHARD_BITS >> (64 - TAG_BITS), 1);
}

static struct slot *block_of(const struct use_shard *shard, uint64_t tag)
{
    return &shard->slots[(tag * shard->block_count >> TAG_BITS) * BLOCK_SLOTS];
}

static struct slot *find(const struct use_table *table, uint64_t hash)
{
    if (table->shards == NULL || shard_of(table, hash)->slots == NULL)
        return NULL;
    uint64_t tag = tag_of(hash);
    struct slot *block = block_of(shard_of(table, hash), tag);
    for (size_t i = 0; i < BLOCK_SLOTS; i++)
        if (block[i].tag == tag)
            return &block[i];
    return NULL;
}

static uint64_t age_of(const struct use_table *table, struct slot slot)
{
    return (table->now - slot.time) & TIME_MASK;
}

struct use use_table_get(const struct use_table *table, uint64_t hash)
{
    const struct slot *slot = find(table, hash);
    if (slot == NULL)
        return (struct use){0};
    return (struct use){table->now - age_of(table, *slot), slot->count, slot->is_ghost};
}

/* ---- Changing ---- */

/* Ranks the slots of a block. The highest one is replaced first. */
static uint64_t rank_of(const struct use_table *table, struct slot slot)
{
    return slot.tag == 0 ? UINT64_MAX : (uint64_t)slot.is_ghost << TIME_BITS | age_of(table, slot);
}

static void add(const struct use_table *table, const struct use_shard *shard, struct slot slot)
{
    struct slot *block = block_of(shard, slot.tag), *highest = block;
    for (size_t i = 1; i < BLOCK_SLOTS && highest->tag != 0; i++)
        if (rank_of(table, block[i]) > rank_of(table, *highest))
            highest = &block[i];
    if (rank_of(table, *highest) >= rank_of(table, slot))
        *highest = slot;
}

static bool has_free_slot(const struct use_shard *shard, uint64_t tag)
{
    for (size_t i = 0; i < BLOCK_SLOTS && shard->slots != NULL; i++)
        if (block_of(shard, tag)[i].tag == 0)
            return true;
    return false;
}

/* Resizes a shard that lacks room for a tag, or is twice as large as the keys allow. Shards must not all grow at the
 * same moment. So each at most doubles, and has its own smallest step, from a sixteenth to a quarter. */
static void fit_shard(const struct use_table *table, struct use_shard *shard, uint64_t tag)
{
    struct use_shard old = *shard;
    size_t wanted = 1 + MIN(table->key_count / (SHARD_COUNT * BLOCK_KEYS), 2 * old.block_count);
    size_t step = old.block_count * (SHARD_COUNT + 3 * (size_t)(shard - table->shards)) / (16 * SHARD_COUNT);
    bool grows = wanted > old.block_count + step && !has_free_slot(shard, tag);
    if (!grows && 2 * wanted >= old.block_count)
        return;
    *shard = (struct use_shard){memory_new(wanted * BLOCK_SLOTS * sizeof *shard->slots), wanted};
    for (size_t i = 0; i < old.block_count * BLOCK_SLOTS; i++)
        if (old.slots[i].tag != 0)
            add(table, shard, old.slots[i]);
    memory_free(old.slots);
}

static void age_counts(struct use_table *table, size_t uses)
{
    size_t half_life = HALF_LIFE_USES * MAX(table->key_count, KEYS_LEAST);
    for (table->age = MIN(table->age, half_life) + uses * SHARD_COUNT; table->age >= half_life;
         table->age -= half_life) {
        struct use_shard *shard = &table->shards[table->hand++ % SHARD_COUNT];
        fit_shard(table, shard, 0); /* after most keys have gone, each use would otherwise pass a large shard */
        for (size_t i = 0; i < shard->block_count * BLOCK_SLOTS; i++)
            shard->slots[i].count = (shard->slots[i].count / 2U) & USE_COUNT_MAX; /* the mask is for -Wconversion */
    }
}

void use_table_put(struct use_table *table, uint64_t hash, struct use use)
{
    if (table->shards == NULL)
        table->shards = memory_new(SHARD_COUNT * sizeof *table->shards);
    table->now = MAX(table->now, use.time);
    struct slot new = {tag_of(hash) & TAG_MASK, use.count & USE_COUNT_MAX, use.is_ghost, use.time & TIME_MASK};
    struct slot *old = find(table, hash);
    unsigned old_count = old != NULL ? old->count : 0;
    if (old != NULL) {
        *old = new;
    } else {
        fit_shard(table, shard_of(table, hash), new.tag);
        add(table, shard_of(table, hash), new);
    }
    age_counts(table, use.is_ghost ? 1 : use.count - MIN(use.count, old_count));
}

void use_table_remove(struct use_table *table, uint64_t hash)
{
    struct slot *slot = find(table, hash);
    if (slot != NULL)
        *slot = (struct slot){0};
}

void use_table_fit(struct use_table *table, size_t key_count)
{
    table->key_count = key_count;
    if (key_count > 0 || table->shards == NULL)
        return;
    for (size_t i = 0; i < SHARD_COUNT; i++)
        memory_free(table->shards[i].slots);
    memory_free(table->shards);
    *table = (struct use_table){.shards = NULL};
}
