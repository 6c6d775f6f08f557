#include "store/waiting/line_index.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "data/twins.h"

/* line_index_bytes() counts these sizes. Changing them needs a new feature level. They are no higher than those of
 * stored lines, so that an upgrade takes no room from the waiters. */
#define COUNTED_LINE_BYTES         56 /* beside its key */
#define COUNTED_PLACE_BYTES        24 /* for each waiter in a line ... */
#define COUNTED_READER_PLACE_BYTES 48 /* ... or this, for a reader */

/* A line is sorted by these fields, in this order. */
struct place {
    uint64_t party;
    xid after;
    uint64_t ticket;
    uint8_t id[WAITER_ID_BYTES];
} __attribute__((packed, aligned(sizeof(uint64_t))));

/* A sorted array with free room at both ends. */
struct wait_line {
    const struct place **array;
    struct place *joining; /* of the waiter that line_index_add() is adding; otherwise NULL */
    uint64_t hash;
    uint32_t first, count, room;
    uint32_t kind, key_size;
    uint8_t key[];
};

struct indexed_waiter {
    struct wait_line **lines;
    size_t line_count;
    struct place places[]; /* a reader has one for each line. Any other waiter has one for all */
};

struct line_index {
    struct table lines, waiters; /* by the hashes of their keys and ids (twins.h) */
    size_t bytes;
    const uint8_t *secret;
    struct forest *forest;
    struct line_index *holders; /* NULL until it is asked for */
};

/* ---- One line ---- */

static bool comes_before(const struct place *a, const struct place *b)
{
    if (a->party != b->party)
        return a->party < b->party;
    if (a->after != b->after)
        return a->after < b->after;
    return a->ticket != b->ticket ? a->ticket < b->ticket : memcmp(a->id, b->id, sizeof a->id) < 0;
}

static const struct place *place_at(const struct wait_line *line, size_t rank)
{
    return line->array[line->first + rank];
}

/* Returns how many places of a line come before this one or equal it. */
static size_t rank_behind(const struct wait_line *line, const struct place *place)
{
    size_t low = 0, high = line->count;
    if (high == 0 || !comes_before(place, place_at(line, high - 1)))
        return high;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (comes_before(place, place_at(line, middle)))
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

static void move_places(const struct place **to, const struct place **from, size_t count)
{
    if (count > 0)
        memmove(to, from, count * sizeof(const struct place *));
}

/* Moves the places into the middle of a new array, with room for a quarter more at each end. */
static void resize_line(struct wait_line *line)
{
    uint32_t spare = line->count / 4 + 1;
    line->room = line->count + 2 * spare;
    const struct place **array = memory_resize(NULL, line->room * sizeof(const struct place *));
    if (line->count > 0)
        move_places(array + spare, line->array + line->first, line->count);
    memory_free(line->array);
    line->array = array;
    line->first = spare;
}

/* These two move the shorter part of the line. */
static void insert_place(struct wait_line *line, const struct place *place)
{
    if (line->first == 0 || line->first + line->count == line->room)
        resize_line(line);
    size_t rank = rank_behind(line, place);
    const struct place **places = line->array + line->first;
    if (rank < line->count / 2) {
        move_places(places - 1, places, rank);
        line->first--;
    } else {
        move_places(places + rank + 1, places + rank, line->count - rank);
    }
    line->array[line->first + rank] = place;
    line->count++;
}

static void remove_place(struct wait_line *line, const struct place *place)
{
    const struct place **places = line->array + line->first;
    size_t rank = places[0] == place ? 0 : rank_behind(line, place) - 1;
    assert(places[rank] == place);
    line->count--;
    if (rank < line->count / 2) {
        move_places(places + 1, places, rank);
        line->first++;
    } else {
        move_places(places + rank, places + rank + 1, line->count - rank);
    }
    if (line->count > 0 && line->count < line->room / 3)
        resize_line(line);
}

/* ---- All lines ---- */

static struct text key_of(const struct wait_line *line)
{
    return (struct text){line->key, line->key_size};
}

static uint64_t hash_of(const struct line_index *index, uint64_t kind, struct text key)
{
    return text_hash(key, index->secret) + kind * UINT64_C(0x9e3779b97f4a7c15);
}

/* Returns the link to a line (twins.h), or NULL if nobody waits there. */
static void **find_line(const struct line_index *index, uint64_t hash, uint64_t kind, struct text key)
{
    struct twins twins = twins_in(table_find(&index->lines, hash));
    for (size_t i = 0; i < twins.count; i++) {
        const struct wait_line *line = twins.links[i];
        if (line->kind == kind && text_equals(key_of(line), key))
            return twins.links + i;
    }
    return NULL;
}

bool line_index_has(const struct line_index *index, uint64_t kind, struct text key)
{
    return find_line(index, hash_of(index, kind, key), kind, key) != NULL;
}

static struct wait_line *find_or_add_line(struct line_index *index, uint32_t kind, struct text key)
{
    uint64_t hash = hash_of(index, kind, key);
    void **link = find_line(index, hash, kind, key);
    if (link != NULL)
        return *link;
    struct wait_line *line = memory_new(sizeof *line + key.size);
    *line = (struct wait_line){.hash = hash, .kind = kind, .key_size = (uint32_t)key.size};
    if (key.size > 0)
        memcpy(line->key, key.bytes, key.size);
    twins_add(&index->lines, hash, line);
    index->bytes += COUNTED_LINE_BYTES + key.size;
    return line;
}

static void remove_line(struct line_index *index, struct wait_line *line)
{
    twins_remove(&index->lines, line->hash, find_line(index, line->hash, line->kind, key_of(line)));
    index->bytes -= COUNTED_LINE_BYTES + line->key_size;
    memory_free(line->array);
    memory_free(line);
}

/* ---- Waiters ---- */

static bool is_reader(const struct indexed_waiter *waiter)
{
    return waiter->places[0].party == PARTY_READERS;
}

static struct place *place_in_line(struct indexed_waiter *waiter, size_t i)
{
    return &waiter->places[is_reader(waiter) ? i : 0];
}

static size_t count_places(const struct indexed_waiter *waiter)
{
    return waiter->line_count * (is_reader(waiter) ? COUNTED_READER_PLACE_BYTES : COUNTED_PLACE_BYTES);
}

/* Finds the lines of a new waiter, each once, and sets their `joining`. */
static void find_lines(struct line_index *index, struct indexed_waiter *waiter, const struct wait *wait)
{
    struct tree_reader keys = {.tree = wait->arguments};
    for (size_t i = 0; i < wait->key_count; i++) {
        xid after = 0;
        if (is_reader(waiter))
            xid_parse(tree_at(wait->arguments, wait->first_key + wait->key_count + i).name, 0, &after);
        forest_count_step(index->forest);
        struct wait_line *line =
            find_or_add_line(index, (uint32_t)wait->kind, tree_read(&keys, wait->first_key + i).name);
        if (line->joining == NULL) {
            line->joining = place_in_line(waiter, waiter->line_count);
            waiter->lines[waiter->line_count++] = line;
        }
        if (after < line->joining->after)
            line->joining->after = after;
    }
}

void line_index_add(struct line_index *index, struct text id, const struct wait *wait)
{
    assert(id.size == WAITER_ID_BYTES);
    assert(wait->key_count > 0);
    struct place place = {.party = wait->party, .after = XID_MAX, .ticket = wait->ticket};
    memcpy(place.id, id.bytes, sizeof place.id);
    size_t place_count = wait->party == PARTY_READERS ? wait->key_count : 1;
    struct indexed_waiter *waiter = memory_new(sizeof *waiter + place_count * sizeof place);
    waiter->lines = memory_resize(NULL, wait->key_count * sizeof(struct wait_line *));
    for (size_t i = 0; i < place_count; i++)
        waiter->places[i] = place;
    find_lines(index, waiter, wait);
    if (waiter->line_count < wait->key_count) { /* repeated keys are not counted, so they must take no memory */
        waiter->lines = memory_resize(waiter->lines, waiter->line_count * sizeof(struct wait_line *));
        waiter = memory_resize(waiter, sizeof *waiter + (is_reader(waiter) ? waiter->line_count : 1) * sizeof place);
    }
    for (size_t i = 0; i < waiter->line_count; i++) {
        waiter->lines[i]->joining = NULL;
        insert_place(waiter->lines[i], place_in_line(waiter, i));
    }
    twins_add(&index->waiters, text_hash(id, index->secret), waiter);
    index->bytes += count_places(waiter);
}

static void remove_waiter(struct line_index *index, uint64_t hash, void **link)
{
    struct indexed_waiter *waiter = *link;
    twins_remove(&index->waiters, hash, link);
    index->bytes -= count_places(waiter);
    for (size_t i = 0; i < waiter->line_count; i++) {
        remove_place(waiter->lines[i], place_in_line(waiter, i));
        if (waiter->lines[i]->count == 0)
            remove_line(index, waiter->lines[i]);
    }
    memory_free(waiter->lines);
    memory_free(waiter);
}

static struct text id_of(const struct place *place)
{
    return (struct text){place->id, sizeof place->id};
}

void line_index_remove(struct line_index *index, struct text id)
{
    uint64_t hash = text_hash(id, index->secret);
    struct twins twins = twins_in(table_find(&index->waiters, hash));
    for (size_t i = 0; i < twins.count; i++) {
        const struct indexed_waiter *waiter = twins.links[i];
        if (text_equals(id_of(waiter->places), id)) {
            remove_waiter(index, hash, &twins.links[i]);
            return;
        }
    }
}

/* ---- Visiting ---- */

/* Adds a waiter to those that will be visited. The tree sorts them by ticket and id, and has copies of their places. */
static void make_due(const struct line_index *index, struct tree *due, const struct place *place)
{
    tree_put(index->forest, due, (struct item){place->ticket, id_of(place), {(const uint8_t *)place, sizeof *place}});
}

/* Makes the readers due that will find an entry, and the first waiter of each other party. */
static void make_first_due(const struct line_index *index, struct tree *due, const struct wait_line *line, xid newest)
{
    for (size_t rank = 0; rank < line->count;) {
        const struct place *place = place_at(line, rank);
        bool finds_entry = place->party == PARTY_READERS && place->after < newest;
        if (finds_entry || place->party != PARTY_READERS)
            make_due(index, due, place);
        struct place party_end = {place->party, XID_MAX, UINT64_MAX, {0}};
        memset(party_end.id, UINT8_MAX, sizeof party_end.id);
        rank = finds_entry ? rank + 1 : rank_behind(line, &party_end);
    }
}

static void make_next_due(const struct line_index *index, struct tree *due, const struct wait_line *line,
                          const struct place *served)
{
    size_t rank = rank_behind(line, served);
    if (rank < line->count && place_at(line, rank)->party == served->party)
        make_due(index, due, place_at(line, rank));
}

void line_index_visit(const struct line_index *index, uint64_t kind, struct text key, xid newest,
                      struct visitor visitor)
{
    uint64_t hash = hash_of(index, kind, key);
    void **link = find_line(index, hash, kind, key);
    struct tree due = {.root = NULL};
    if (link != NULL)
        make_first_due(index, &due, *link, newest);
    for (enum visit visit = VISIT_SERVED; visit != VISIT_STOP && due.tally.count > 0;) {
        struct place place;
        memcpy(&place, tree_at(&due, 0).value.bytes, sizeof place);
        tree_splice(index->forest, &due, 0, 1, NULL);
        visit = visitor.visit(visitor.context, id_of(&place));
        if (visit == VISIT_SERVED && place.party != PARTY_READERS && (link = find_line(index, hash, kind, key)) != NULL)
            make_next_due(index, &due, *link, &place);
    }
    tree_drop(index->forest, &due);
}

/* The streams are sorted first, because the order of twins differs between nodes. */
void line_index_wake_streams(const struct line_index *index, struct collection *ready)
{
    struct tree streams = {.root = NULL};
    uint64_t hash = 0;
    for (void **at = table_first(&index->lines, &hash); at != NULL; at = table_next(&index->lines, &hash)) {
        struct twins twins = twins_in(at);
        for (size_t i = 0; i < twins.count; i++) {
            const struct wait_line *line = twins.links[i];
            if (line->kind % TYPE_COUNT == TYPE_STREAM && line->kind / TYPE_COUNT < DATABASE_COUNT)
                tree_put(index->forest, &streams, (struct item){line->kind / TYPE_COUNT, .name = key_of(line)});
        }
    }
    for (size_t i = 0; i < streams.tally.count; i++)
        store_wake(ready, tree_at(&streams, i).order, tree_at(&streams, i).name, TYPE_STREAM);
    tree_drop(index->forest, &streams);
}

/* ---- The whole ---- */

struct line_index *line_index_new(struct databases *databases)
{
    struct line_index *index = memory_new(sizeof *index);
    struct collection any = databases_collection(databases, TYPE_LIST, NULL);
    index->secret = any.secret;
    index->forest = any.forest;
    return index;
}

void line_index_free(struct line_index *index)
{
    if (index == NULL)
        return;
    line_index_free(index->holders);
    uint64_t hash = 0;
    for (void **at; (at = table_first(&index->lines, &hash)) != NULL;)
        remove_line(index, twins_in(at).links[0]);
    hash = 0;
    for (void **at; (at = table_first(&index->waiters, &hash)) != NULL;) {
        struct indexed_waiter *waiter = twins_in(at).links[0];
        waiter->line_count = 0;
        remove_waiter(index, hash, twins_in(at).links);
    }
    memory_free(index);
}

struct line_index *line_index_holders(struct line_index *index)
{
    if (index->holders == NULL) {
        index->holders = memory_new(sizeof *index);
        *index->holders = (struct line_index){.secret = index->secret, .forest = index->forest};
    }
    return index->holders;
}

size_t line_index_bytes(const struct line_index *index)
{
    return index->bytes;
}
