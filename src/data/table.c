#include "data/table.h"

#include <assert.h>
#include <stdbool.h>

#include "base/memory.h"

#define SLOT_COUNT 64
#define USED_MAX   58 /* a page that has this many hashes is split before it gets another */
#define MERGED_MAX 40 /* two halves are merged if they have no more hashes than this together */

/* The directory shrinks when the pages have halved to this many or fewer. Looking at more would pause the clients. */
#define FLATTENED_PAGES_MAX 4096

/* The lower bits of a hash choose its *home* slot. If that slot is taken, the hash goes into the next free one. No free
 * slot ever lies between a hash and its home. */
struct table_page {
    struct slot {
        uint64_t hash;
        void *value; /* NULL: the slot is free */
    } slots[SLOT_COUNT];
    unsigned depth; /* the page holds all hashes that share this many upper bits; at most the table's depth */
    unsigned used;
};

_Static_assert(sizeof(struct table_page) < TABLE_BYTES_LEAST, "the rest is for the directory and for malloc");

/* ---- Within a page ---- */

/* Returns the slot with a hash, or the free slot where it belongs. */
static struct slot *slot_of(struct table_page *page, uint64_t hash)
{
    size_t at = hash % SLOT_COUNT;
    while (page->slots[at].value != NULL && page->slots[at].hash != hash)
        at = (at + 1) % SLOT_COUNT;
    return &page->slots[at];
}

/* Frees a slot. A later hash moves into the gap if the gap would part it from its home (Knuth, Algorithm 6.4R). */
static void free_slot(struct table_page *page, size_t gap)
{
    for (size_t at = (gap + 1) % SLOT_COUNT; page->slots[at].value != NULL; at = (at + 1) % SLOT_COUNT)
        if ((at - page->slots[at].hash) % SLOT_COUNT >= (at - gap) % SLOT_COUNT) {
            page->slots[gap] = page->slots[at];
            gap = at;
        }
    page->slots[gap] = (struct slot){0};
    page->used--;
}

/* Returns the slot with the lowest hash from `least` on, or NULL. The loop finds the smallest distance above `least`.
 * For a lower hash or a free slot (hash 0), the subtraction wraps around, so the loop needs no branch to skip them. */
static const struct slot *lowest_slot(struct table_page *page, uint64_t least)
{
    const struct slot *slot = slot_of(page, least);
    if (slot->value != NULL)
        return slot;
    uint64_t above = least + 1, nearest = UINT64_MAX;
    for (size_t i = 0; i < SLOT_COUNT; i++)
        if (page->slots[i].hash - above < nearest)
            nearest = page->slots[i].hash - above;
    return above + nearest > least ? slot_of(page, above + nearest) : NULL;
}

/* ---- The directory ---- */

static size_t index_of(const struct table *table, uint64_t hash)
{
    return table->depth > 0 ? hash >> (64 - table->depth) : 0;
}

static struct table_page *page_of(const struct table *table, uint64_t hash)
{
    return table->directory[index_of(table, hash)];
}

/* Returns the bit of a hash that chooses between the halves of a split page. depth: of each half. */
static uint64_t half_bit(unsigned depth)
{
    return UINT64_C(1) << (64 - depth);
}

static void deepen(struct table *table)
{
    size_t count = (size_t)1 << ++table->depth;
    table->directory = memory_resize(table->directory, count * sizeof(struct table_page *));
    for (size_t i = count - 1; i > 0; i--)
        table->directory[i] = table->directory[i / 2];
}

/* Makes the directory as small as its deepest page allows. */
static void flatten(struct table *table)
{
    unsigned depth = 0;
    for (size_t i = 0; i < (size_t)1 << table->depth; i++)
        if (table->directory[i]->depth > depth)
            depth = table->directory[i]->depth;
    for (size_t i = 0; i < (size_t)1 << depth; i++)
        table->directory[i] = table->directory[i << (table->depth - depth)];
    table->directory = memory_resize(table->directory, sizeof(struct table_page *) << depth);
    table->depth = depth;
}

/* Enters an empty page for all hashes that share `depth` upper bits with this one. */
static void add_page(struct table *table, uint64_t hash, unsigned depth)
{
    struct table_page *page = memory_new(sizeof *page);
    page->depth = depth;
    table->page_count++;
    size_t count = (size_t)1 << (table->depth - depth), first = index_of(table, hash) / count * count;
    for (size_t i = first; i < first + count; i++)
        table->directory[i] = page;
}

static void put(const struct table *table, struct slot slot)
{
    struct table_page *page = page_of(table, slot.hash);
    *slot_of(page, slot.hash) = slot;
    page->used++;
}

/* Moves the hashes of a replaced page to their new pages, and frees it. */
static void dissolve(struct table *table, struct table_page *page)
{
    for (size_t i = 0; i < SLOT_COUNT; i++)
        if (page->slots[i].value != NULL)
            put(table, page->slots[i]);
    memory_free(page);
    table->page_count--;
}

static void split(struct table *table, uint64_t hash)
{
    struct table_page *page = page_of(table, hash);
    unsigned depth = page->depth + 1;
    if (depth > table->depth)
        deepen(table);
    add_page(table, hash, depth);
    add_page(table, hash ^ half_bit(depth), depth);
    dissolve(table, page);
}

/* Merges the page of a hash with its other half, if both are sparse. Returns whether it did. */
static bool merge(struct table *table, uint64_t hash)
{
    struct table_page *page = page_of(table, hash);
    if (page->depth == 0)
        return false;
    struct table_page *other = page_of(table, hash ^ half_bit(page->depth));
    if (other->depth != page->depth || page->used + other->used > MERGED_MAX)
        return false;
    add_page(table, hash, page->depth - 1);
    dissolve(table, page);
    dissolve(table, other);
    if ((table->page_count & (table->page_count - 1)) == 0 && table->page_count <= FLATTENED_PAGES_MAX)
        flatten(table);
    return true;
}

/* ---- Calls ---- */

void **table_find(const struct table *table, uint64_t hash)
{
    if (table->directory == NULL)
        return NULL;
    struct slot *slot = slot_of(page_of(table, hash), hash);
    return slot->value != NULL ? &slot->value : NULL;
}

void table_add(struct table *table, uint64_t hash, void *value)
{
    assert(value != NULL);
    if (table->directory == NULL) {
        table->directory = memory_new(sizeof(struct table_page *));
        add_page(table, hash, 0);
    }
    while (page_of(table, hash)->used == USED_MAX)
        split(table, hash);
    put(table, (struct slot){hash, value});
}

void table_remove(struct table *table, uint64_t hash)
{
    struct table_page *page = page_of(table, hash);
    const struct slot *slot = slot_of(page, hash);
    assert(slot->value != NULL);
    free_slot(page, (size_t)(slot - page->slots));
    while (merge(table, hash))
        continue;
    if (table->page_count == 1 && table->directory[0]->used == 0)
        table_clear(table);
}

void table_clear(struct table *table)
{
    for (size_t i = 0; table->page_count > 0; table->page_count--) {
        struct table_page *page = table->directory[i];
        i += (size_t)1 << (table->depth - page->depth);
        memory_free(page);
    }
    memory_free(table->directory);
    *table = (struct table){.directory = NULL};
}

void *table_first(const struct table *table, uint64_t *hash)
{
    if (table->directory == NULL)
        return NULL;
    uint64_t least = *hash;
    do {
        struct table_page *page = page_of(table, least);
        const struct slot *slot = page->used > 0 ? lowest_slot(page, least) : NULL;
        if (slot != NULL) {
            *hash = slot->hash;
            return slot->value;
        }
        least = (least | UINT64_MAX >> page->depth) + 1; /* where the next page begins */
    } while (least != 0);
    return NULL;
}

void *table_next(const struct table *table, uint64_t *hash)
{
    return ++*hash != 0 ? table_first(table, hash) : NULL;
}

size_t table_draw(const struct table *table, uint64_t random, uint64_t *hashes, size_t most)
{
    if (table->directory == NULL)
        return 0;
    const struct table_page *page = page_of(table, random);
    size_t count = 0, step = random / SLOT_COUNT | 1; /* an odd one meets all slots, and favours none behind a gap */
    for (size_t i = 0; i < SLOT_COUNT && count < most; i++) {
        const struct slot *slot = &page->slots[(random + i * step) % SLOT_COUNT];
        if (slot->value == NULL)
            continue;
        memory_prefetch(slot->value, 1);
        hashes[count++] = slot->hash;
    }
    return count;
}

void table_prefetch(const struct table *table, uint64_t hash)
{
    if (table->directory != NULL)
        __builtin_prefetch(&page_of(table, hash)->slots[hash % SLOT_COUNT]);
}
