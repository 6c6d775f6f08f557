/* table.h - a hash table from 64-bit hashes to pointers, which can also be read in the order of the hashes.
 *
 * The upper bits of a hash choose a page, and the lower bits choose a slot in that page. A page grows and shrinks with
 * its hashes, so that about three in four slots are used. At its largest size, it is split in two. The keyspace needs
 * three things that follow from this:
 *
 *   - The order does not depend on the table's size or past. So a client can continue a SCAN on any node, at any time.
 *   - The table grows and shrinks a page at a time. No client waits while all keys move. Only the directory of
 *     the pages doubles at once, and it takes less than a byte per key.
 *   - The address of a slot follows from the hash. So the processor can load the slots of many keys at once.
 *
 * Hashes:    must be spread evenly, so they must come from a keyed function. A caller that searches for close hashes
 *            can enlarge the directory, but by less than a byte for each hash that it tries.
 * Ownership: the table does not own what its values point to. An empty table holds no memory. The address of a value is
 *            valid until the next call of table_add() or table_remove().
 * Threads:   one thread at a time may use a table.
 * Source:    Fagin and others, "Extendible Hashing" (1979). */
#ifndef DATA_TABLE_H
#define DATA_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "base/memory.h"

#define TABLE_BYTES_LEAST 1088 /* the memory of a table with one page of the largest size */

#define TABLE_SLOTS_MAX 63 /* of a page */

struct table_slot {
    uint64_t hash;
    void *value; /* NULL: the slot is free */
};

/* All zeros: an empty table. Only table.c uses the fields. */
struct table {
    uint8_t **directory; /* the page for each value of a hash's upper `depth` bits */
    unsigned depth, page_count;
};

void **table_find(const struct table *table, uint64_t hash); /* NULL: the hash is absent */
void table_remove(struct table *table, uint64_t hash);       /* the hash must be there */
void table_clear(struct table *table);                       /* removes all hashes at once */

/* Adds a hash, and returns NULL. If the hash is there, returns the address of its value instead. value: not NULL. */
void **table_add(struct table *table, uint64_t hash, void *value);

/* table_first() finds the lowest hash from *hash on, and table_next() the lowest one above it. Both store that hash in
 * *hash, and return the address of its value. They return NULL if there is none. */
void **table_first(const struct table *table, uint64_t *hash);
void **table_next(const struct table *table, uint64_t *hash);

/* Reads hashes in order, like table_next(), but faster: it sorts each page once, and prefetches what the next
 * values point to. Set only the first three fields. A reader may miss hashes that are added meanwhile. */
struct table_reader {
    const struct table *table;
    uint64_t least;        /* the lowest hash that is not sorted yet */
    size_t prefetch_bytes; /* for each value */
    bool has_last_page;
    size_t count, next, prefetched; /* these three are about `sorted` */
    struct table_slot sorted[TABLE_SLOTS_MAX];
};

void **table_read(struct table_reader *reader, uint64_t *hash); /* stores the next hash; NULL: there is none */

/* How far table_drain() is. Begin with zeros. */
struct table_drain {
    size_t index, slot;
};

/* Takes a table apart, a page at a time. Returns a slot with a value, which the caller sets to NULL to get the next
 * one. Returns NULL when the table is empty. Until then, no other function may get this table. */
struct table_slot *table_drain(struct table *table, struct table_drain *drain);

/* Copies up to `most` hashes from a random page, and returns how many. Begins to load what their values point to. */
size_t table_draw(const struct table *table, uint64_t random, uint64_t *hashes, size_t most);

/* Begins to load the slot of a hash into the processor's cache. */
void table_prefetch(const struct table *table, uint64_t hash);

/* Moves the page of a hash, and sets *hash to the beginning of the next page. Returns false if there is none. */
bool table_move(struct table *table, uint64_t *hash, memory_mover *move);

#endif
