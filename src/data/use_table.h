/* use_table.h - remembers when and how often the keys of one database were used, outside the keys.
 *
 * The table is a set-associative cache. A hash chooses a block of eight slots, which is one cache line. A full block
 * forgets its oldest ghost, or else its oldest use. A *ghost* is the slot of an evicted key.
 *
 * Time:      is the index of a log entry, like the version of a key. A slot has only its lower 35 bits, so a use that
 *            lies 34 billion entries back seems recent again.
 * Errors:    a slot has only a part of its hash. Among ten million keys, one in a thousand shares its slot.
 * Ageing:    counts are halved once per 16 counted uses for each key. An eviction counts as such a use, so that keys
 *            which nobody reads any more go even if clients only write.
 * Memory:    up to 13 bytes for each key, plus 80 KiB. Nobody waits for a pass over the whole table, because
 *            it is resized and aged one shard at a time.
 * Threads:   one at a time. */
#ifndef DATA_USE_TABLE_H
#define DATA_USE_TABLE_H

#include <stddef.h>
#include <stdint.h>

#define USE_COUNT_MAX 15

/* All zeros: the table does not know the key. */
struct use {
    uint64_t time; /* of the last use, or of the eviction */
    unsigned count;
    bool is_ghost;
};

/* All zeros: an empty table. Only use_table.c uses the fields. */
struct use_table {
    struct use_shard *shards;
    size_t key_count; /* as use_table_fit() was last told */
    uint64_t now;     /* the latest time that was put */
    size_t hand;      /* the shard whose counts are halved next ... */
    uint64_t age;     /* ... when this has grown enough */
};

/* Sets the number of keys. Each shard adapts its size when it next gets a key. 0 frees the table. */
void use_table_fit(struct use_table *table, size_t key_count);

struct use use_table_get(const struct use_table *table, uint64_t hash);
void use_table_put(struct use_table *table, uint64_t hash, struct use use); /* a ghost displaces only a ghost */
void use_table_remove(struct use_table *table, uint64_t hash);

#endif
