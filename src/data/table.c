#include "data/table.h"

#include <assert.h>

#include "base/memory.h"

/* A page has one slot less than a multiple of SLOT_STEP. So with its head, it just fits a size class of malloc. */
#define SLOT_STEP  16
#define SPARE_MIN  6  /* a page shrinks if it still has room for this many more hashes afterwards */
#define MERGED_MAX 40 /* two halves are merged if they have no more hashes than this together */

#define SORT_BITS      7
#define PREFETCH_COUNT 8 /* values that a reader loads ahead */

/* The directory shrinks when the pages have halved to this many or fewer. Looking at more would pause the clients. */
#define FLATTENED_PAGES_MAX 4096

/* The lower bits of a hash choose its *home* slot. If that slot is taken, the hash goes into the next free one. No free
 * slot ever lies between a hash and its home. */
struct table_page {
    unsigned depth; /* the page holds all hashes that share this many upper bits; at most the table's depth */
    unsigned used;
    struct table_slot slots[];
};

/* A page with its size. An entry of the directory holds both: the size is in the lowest bits of the address. So a
 * look-up loads nothing of a page but its slots. */
struct sized_page {
    struct table_page *at;
    size_t slot_count;
};

#define SIZE_MASK (TABLE_SLOTS_MAX / SLOT_STEP)

static_assert(SIZE_MASK < _Alignof(max_align_t), "the address of a page leaves these bits free");
static_assert(sizeof(struct table_page) + TABLE_SLOTS_MAX * sizeof(struct table_slot) < TABLE_BYTES_LEAST,
              "the rest is for the directory and for malloc");

/* ---- Within a page ---- */

/* Returns how many hashes a page may hold. In a fuller one, searches would be long. */
static size_t capacity_of(size_t slot_count)
{
    return slot_count * 29 / 32;
}

/* Returns the smallest size for a page with this many hashes. */
static size_t slots_for(size_t used)
{
    size_t slot_count = SLOT_STEP - 1;
    while (capacity_of(slot_count) < used)
        slot_count += SLOT_STEP;
    return slot_count;
}

static size_t home_of(struct sized_page page, uint64_t hash)
{
    return (uint16_t)hash * page.slot_count >> 16;
}

static size_t next_slot(struct sized_page page, size_t at)
{
    return at + 1 < page.slot_count ? at + 1 : 0;
}

/* Returns how many calls of next_slot() lead from one slot to another. */
static size_t distance(struct sized_page page, size_t from, size_t to)
{
    return to >= from ? to - from : to + page.slot_count - from;
}

/* Returns the slot with a hash, or the free slot where it belongs. */
static struct table_slot *slot_of(struct sized_page page, uint64_t hash)
{
    size_t at = home_of(page, hash);
    while (page.at->slots[at].value != NULL && page.at->slots[at].hash != hash)
        at = next_slot(page, at);
    return &page.at->slots[at];
}

/* Frees a slot. A later hash moves into the gap if the gap would part it from its home (Knuth, Algorithm 6.4R). */
static void free_slot(struct sized_page page, size_t gap)
{
    struct table_slot *slots = page.at->slots;
    for (size_t at = next_slot(page, gap); slots[at].value != NULL; at = next_slot(page, at))
        if (distance(page, home_of(page, slots[at].hash), at) >= distance(page, gap, at)) {
            slots[gap] = slots[at];
            gap = at;
        }
    slots[gap] = (struct table_slot){0};
    page.at->used--;
}

/* Returns the slot with the lowest hash from `least` on, or NULL. The loop finds the smallest distance above `least`.
 * For a lower hash or a free slot (hash 0), the subtraction wraps around, so the loop needs no branch to skip them. */
static struct table_slot *lowest_slot(struct sized_page page, uint64_t least)
{
    struct table_slot *slot = slot_of(page, least);
    if (slot->value != NULL)
        return slot;
    uint64_t above = least + 1, nearest = UINT64_MAX;
    for (size_t i = 0; i < page.slot_count; i++)
        if (page.at->slots[i].hash - above < nearest)
            nearest = page.at->slots[i].hash - above;
    return above + nearest > least ? slot_of(page, above + nearest) : NULL;
}

/* ---- The directory ---- */

static size_t index_of(const struct table *table, uint64_t hash)
{
    return table->depth > 0 ? hash >> (64 - table->depth) : 0;
}

static struct sized_page page_at(const struct table *table, size_t index)
{
    size_t size_bits = (uintptr_t)table->directory[index] & SIZE_MASK;
    return (struct sized_page){(void *)(table->directory[index] - size_bits), (size_bits + 1) * SLOT_STEP - 1};
}

static struct sized_page page_of(const struct table *table, uint64_t hash)
{
    return page_at(table, index_of(table, hash));
}

/* Returns the bit of a hash that chooses between the halves of a split page. depth: of each half. */
static uint64_t half_bit(unsigned depth)
{
    return UINT64_C(1) << (64 - depth);
}

static void deepen(struct table *table)
{
    size_t count = (size_t)1 << ++table->depth;
    table->directory = memory_resize(table->directory, count * sizeof *table->directory);
    for (size_t i = count - 1; i > 0; i--)
        table->directory[i] = table->directory[i / 2];
}

/* Makes the directory as small as its deepest page allows. */
static void flatten(struct table *table)
{
    unsigned depth = 0;
    for (size_t i = 0; i < (size_t)1 << table->depth; i++)
        if (page_at(table, i).at->depth > depth)
            depth = page_at(table, i).at->depth;
    for (size_t i = 0; i < (size_t)1 << depth; i++)
        table->directory[i] = table->directory[i << (table->depth - depth)];
    table->directory = memory_resize(table->directory, sizeof *table->directory << depth);
    table->depth = depth;
}

static void enter_page(struct table *table, uint64_t hash, struct sized_page page)
{
    size_t entries = (size_t)1 << (table->depth - page.at->depth), first = index_of(table, hash) / entries * entries;
    for (size_t i = first; i < first + entries; i++)
        table->directory[i] = (uint8_t *)page.at + page.slot_count / SLOT_STEP;
}

/* Enters an empty page for all hashes that share `depth` upper bits with this one. It has room for `count` hashes. */
static void add_page(struct table *table, uint64_t hash, unsigned depth, size_t count)
{
    size_t slot_count = slots_for(count);
    struct table_page *page = memory_new(sizeof *page + slot_count * sizeof *page->slots);
    page->depth = depth;
    table->page_count++;
    enter_page(table, hash, (struct sized_page){page, slot_count});
}

static void put(const struct table *table, struct table_slot slot)
{
    struct sized_page page = page_of(table, slot.hash);
    *slot_of(page, slot.hash) = slot;
    page.at->used++;
}

/* Moves the hashes of a replaced page to their new pages, and frees it. */
static void dissolve(struct table *table, struct sized_page page)
{
    for (size_t i = 0; i < page.slot_count; i++)
        if (page.at->slots[i].value != NULL)
            put(table, page.at->slots[i]);
    memory_free(page.at);
    table->page_count--;
}

/* Replaces the page of a hash by one with room for `count` hashes. */
static void resize(struct table *table, uint64_t hash, size_t count)
{
    struct sized_page page = page_of(table, hash);
    add_page(table, hash, page.at->depth, count);
    dissolve(table, page);
}

static void split(struct table *table, uint64_t hash)
{
    struct sized_page page = page_of(table, hash);
    unsigned depth = page.at->depth + 1;
    size_t near = 0; /* hashes in the same half as this one */
    for (size_t i = 0; i < page.slot_count; i++)
        near += page.at->slots[i].value != NULL && ((page.at->slots[i].hash ^ hash) & half_bit(depth)) == 0;
    if (depth > table->depth)
        deepen(table);
    add_page(table, hash, depth, near);
    add_page(table, hash ^ half_bit(depth), depth, page.at->used - near);
    dissolve(table, page);
}

/* Merges the page of a hash with its other half, if both are sparse. Returns whether it did. */
static bool merge(struct table *table, uint64_t hash)
{
    struct sized_page page = page_of(table, hash);
    if (page.at->depth == 0)
        return false;
    struct sized_page other = page_of(table, hash ^ half_bit(page.at->depth));
    if (other.at->depth != page.at->depth || page.at->used + other.at->used > MERGED_MAX)
        return false;
    add_page(table, hash, page.at->depth - 1, page.at->used + other.at->used);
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
    struct table_slot *slot = slot_of(page_of(table, hash), hash);
    return slot->value != NULL ? &slot->value : NULL;
}

void **table_add(struct table *table, uint64_t hash, void *value)
{
    assert(value != NULL);
    if (table->directory == NULL) {
        table->directory = memory_new(sizeof *table->directory);
        add_page(table, hash, 0, 1);
    }
    while (page_of(table, hash).at->used == capacity_of(TABLE_SLOTS_MAX))
        split(table, hash);
    struct sized_page page = page_of(table, hash);
    if (page.at->used == capacity_of(page.slot_count))
        resize(table, hash, page.at->used + 1);
    page = page_of(table, hash);
    struct table_slot *slot = slot_of(page, hash);
    if (slot->value != NULL)
        return &slot->value;
    *slot = (struct table_slot){hash, value};
    page.at->used++;
    return NULL;
}

void table_remove(struct table *table, uint64_t hash)
{
    struct sized_page page = page_of(table, hash);
    const struct table_slot *slot = slot_of(page, hash);
    assert(slot->value != NULL);
    free_slot(page, (size_t)(slot - page.at->slots));
    if (slots_for(page.at->used + SPARE_MIN) < page.slot_count)
        resize(table, hash, page.at->used + SPARE_MIN);
    while (merge(table, hash))
        continue;
    if (table->page_count == 1 && page_at(table, 0).at->used == 0)
        table_clear(table);
}

void table_clear(struct table *table)
{
    for (size_t i = 0; table->page_count > 0; table->page_count--) {
        struct table_page *page = page_at(table, i).at;
        i += (size_t)1 << (table->depth - page->depth);
        memory_free(page);
    }
    memory_free(table->directory);
    *table = (struct table){.directory = NULL};
}

struct table_slot *table_drain(struct table *table, struct table_drain *drain)
{
    for (; table->page_count > 0; table->page_count--) {
        struct sized_page page = page_at(table, drain->index);
        for (size_t i = 0; drain->slot == 0 && i < page.slot_count; i++)
            if (page.at->slots[i].value != NULL)
                memory_prefetch(page.at->slots[i].value, 1);
        for (; drain->slot < page.slot_count; drain->slot++)
            if (page.at->slots[drain->slot].value != NULL)
                return &page.at->slots[drain->slot];
        *drain = (struct table_drain){drain->index + ((size_t)1 << (table->depth - page.at->depth)), 0};
        memory_free(page.at);
    }
    table_clear(table);
    return NULL;
}

void **table_first(const struct table *table, uint64_t *hash)
{
    if (table->directory == NULL)
        return NULL;
    uint64_t least = *hash;
    do {
        struct sized_page page = page_of(table, least);
        struct table_slot *slot = page.at->used > 0 ? lowest_slot(page, least) : NULL;
        if (slot != NULL) {
            *hash = slot->hash;
            return &slot->value;
        }
        least = (least | UINT64_MAX >> page.at->depth) + 1; /* where the next page begins */
    } while (least != 0);
    return NULL;
}

void **table_next(const struct table *table, uint64_t *hash)
{
    return ++*hash != 0 ? table_first(table, hash) : NULL;
}

/* Sorts the hashes of the next page. They are spread evenly, so a counting sort by their next bits leaves little to the
 * insertion sort. */
static void sort_page(struct table_reader *reader)
{
    struct sized_page page = page_of(reader->table, reader->least);
    struct table_slot wanted[TABLE_SLOTS_MAX], *sorted = reader->sorted;
    uint8_t places[(1 << SORT_BITS) + 1] = {0};
    size_t count = 0, depth = page.at->depth;
    for (size_t i = 0; i < page.slot_count; i++) {
        wanted[count] = page.at->slots[i];
        count += wanted[count].value != NULL && wanted[count].hash >= reader->least;
    }
    for (size_t i = 0; i < count; i++)
        places[(wanted[i].hash << depth >> (64 - SORT_BITS)) + 1]++;
    for (size_t i = 1; i < sizeof places; i++)
        places[i] += places[i - 1];
    for (size_t i = 0; i < count; i++)
        sorted[places[wanted[i].hash << depth >> (64 - SORT_BITS)]++] = wanted[i];
    for (size_t i = 1; i < count; i++) {
        struct table_slot slot = sorted[i];
        size_t at = i;
        for (; at > 0 && sorted[at - 1].hash > slot.hash; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = slot;
    }
    reader->count = count;
    reader->next = reader->prefetched = 0;
    reader->least = (reader->least | UINT64_MAX >> depth) + 1;
    reader->has_last_page = reader->least == 0;
    memory_prefetch(page_of(reader->table, reader->least).at, TABLE_SLOTS_MAX * sizeof *sorted);
}

void **table_read(struct table_reader *reader, uint64_t *hash)
{
    void **value = NULL;
    while (value == NULL) { /* the caller may have removed the next hash */
        while (reader->next == reader->count) {
            if (reader->has_last_page || reader->table->directory == NULL)
                return NULL;
            sort_page(reader);
        }
        while (reader->prefetched < reader->count && reader->prefetched < reader->next + PREFETCH_COUNT)
            memory_prefetch(reader->sorted[reader->prefetched++].value, reader->prefetch_bytes);
        *hash = reader->sorted[reader->next++].hash;
        value = table_find(reader->table, *hash);
    }
    return value;
}

size_t table_draw(const struct table *table, uint64_t random, uint64_t *hashes, size_t most)
{
    /* These primes divide no size of a page. So each meets all slots, and favours none behind a gap. */
    static const uint8_t STEPS[] = {11, 13, 17, 19, 23, 29, 37, 41, 43, 53, 59, 61, 67, 71, 73, 79};
    if (table->directory == NULL)
        return 0;
    struct sized_page page = page_of(table, random);
    size_t count = 0, at = home_of(page, random), step = STEPS[(random >> 16) % sizeof STEPS] % page.slot_count;
    for (size_t i = 0; i < page.slot_count && count < most; i++) {
        const struct table_slot *slot = &page.at->slots[at];
        at = at >= step ? at - step : at + page.slot_count - step;
        if (slot->value == NULL)
            continue;
        memory_prefetch(slot->value, 1);
        hashes[count++] = slot->hash;
    }
    return count;
}

void table_prefetch(const struct table *table, uint64_t hash)
{
    if (table->directory == NULL)
        return;
    struct sized_page page = page_of(table, hash);
    memory_prefetch(&page.at->slots[home_of(page, hash)],
                    2 * CACHE_LINE_BYTES); /* a search may go on behind the home */
}

bool table_move(struct table *table, uint64_t *hash, memory_mover *move)
{
    if (table->directory == NULL)
        return false;
    struct sized_page page = page_of(table, *hash);
    page.at = move(page.at);
    enter_page(table, *hash, page);
    *hash = (*hash | UINT64_MAX >> page.at->depth) + 1;
    return *hash != 0;
}
