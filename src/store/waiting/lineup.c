#include "store/waiting/lineup.h"

#include <endian.h>
#include <string.h>

#define UNINDEXED_MAX 8 /* waiters; a short line saves the memory of an index. This belongs to the feature level */

/* The name of an item in the index. */
struct place {
    uint64_t after_ms, after_sequence, ticket; /* big-endian */
    uint8_t id[WAITER_ID_BYTES];
};

uint64_t lineup_party_of_group(const struct collection *any, struct text group)
{
    return text_hash(group, any->secret) | (PARTY_READERS + 1);
}

static bool has_index(const struct collection *line)
{
    return line->side.tally.count > 0;
}

static xid after_of(struct item waiter)
{
    return xid_of(text_u64(waiter.value, 1), text_u64(waiter.value, 2));
}

/* Turns an item of the line into its item in the index. place: memory for the name. */
static struct item indexed(struct item waiter, struct place *place)
{
    *place = (struct place){
        htobe64(text_u64(waiter.value, 1)), htobe64(text_u64(waiter.value, 2)), htobe64(waiter.order), {0}};
    memcpy(place->id, waiter.name.bytes, waiter.name.size < sizeof place->id ? waiter.name.size : sizeof place->id);
    return (struct item){text_u64(waiter.value, 0), .name = {(const uint8_t *)place, sizeof *place}};
}

/* ---- Changing ---- */

static void add_to_index(struct collection *line, struct item waiter)
{
    struct place place;
    tree_put(line->forest, &line->side, indexed(waiter, &place));
}

static void remove_at(struct collection *line, size_t rank)
{
    struct place place;
    struct item item = indexed(tree_at(&line->items, rank), &place);
    tree_remove(line->forest, &line->side, item.order, item.name);
    collection_splice(line, rank, 1, NULL);
}

void lineup_put(struct collection *line, uint64_t ticket, struct text id, struct wish wish)
{
    uint64_t numbers[] = {wish.party, (uint64_t)(wish.after >> 64), (uint64_t)wish.after};
    size_t count = wish.party == PARTY_UNKNOWN ? 0 : wish.party == PARTY_READERS ? 3 : 1, rank;
    struct item waiter = {ticket, id, text_from_u64s(numbers, count)};
    if (tree_seek(&line->items, ticket, id, &rank)) {
        if (after_of(tree_at(&line->items, rank)) <= wish.after)
            return;
        remove_at(line, rank);
    }
    collection_splice(line, rank, 0, &waiter);
    if (has_index(line))
        add_to_index(line, waiter);
    else if (wish.party != PARTY_UNKNOWN && collection_count(line) > UNINDEXED_MAX)
        for (size_t i = 0; i < collection_count(line); i++)
            add_to_index(line, tree_at(&line->items, i));
}

void lineup_remove(struct collection *line, uint64_t ticket, struct text id)
{
    size_t rank;
    if (tree_seek(&line->items, ticket, id, &rank))
        remove_at(line, rank);
}

/* ---- Walking ---- */

static struct text id_in(struct text place)
{
    return place.size == sizeof(struct place) ? (struct text){place.bytes + offsetof(struct place, id), WAITER_ID_BYTES}
                                              : place;
}

/* Returns the rank of the first waiter in the index that does not come before this wish. */
static size_t rank_of(const struct collection *line, struct wish wish)
{
    uint64_t after[] = {htobe64((uint64_t)(wish.after >> 64)), htobe64((uint64_t)wish.after)};
    size_t rank;
    tree_seek(&line->side, wish.party, (struct text){(const uint8_t *)after, sizeof after}, &rank);
    return rank;
}

static void make_due(struct lineup_walk *walk, size_t rank)
{
    struct text place = tree_at(&walk->line.side, rank).name;
    uint64_t ticket = __builtin_bswap64(text_u64(place, 2));
    tree_put(walk->line.forest, &walk->due, (struct item){ticket, id_in(place), text_from_u64s(&(uint64_t){rank}, 1)});
}

/* At first these are due: waiters whose wish is unknown, readers that will find an entry, and the first worker of each
 * group. Each worker that gets something makes the next one of its group due. */
void lineup_walk_begin(struct lineup_walk *walk, struct collection line, xid newest)
{
    *walk = (struct lineup_walk){.line = line};
    if (!has_index(&line))
        return;
    for (size_t rank = rank_of(&line, (struct wish){PARTY_READERS, newest}); rank > 0; rank--)
        make_due(walk, rank - 1);
    for (uint64_t party = PARTY_READERS; party < UINT64_MAX;) {
        size_t rank = rank_of(&line, (struct wish){party + 1, 0});
        uint64_t found = tree_at(&line.side, rank).order; /* 0 at the end */
        if (found <= party)
            break;
        make_due(walk, rank);
        party = found;
    }
}

bool lineup_walk_next(struct lineup_walk *walk, struct text *id)
{
    const struct tree *index = &walk->line.side;
    if (!has_index(&walk->line)) {
        *id = tree_at(&walk->line.items, walk->next).name;
        return walk->next++ < collection_count(&walk->line);
    }
    if (walk->next != 0)
        make_due(walk, walk->next);
    if (walk->due.tally.count == 0)
        return false;
    size_t rank = text_u64(tree_at(&walk->due, 0).value, 0);
    tree_splice(walk->line.forest, &walk->due, 0, 1, NULL);
    struct item waiter = tree_at(index, rank);
    walk->next = waiter.order > PARTY_READERS && tree_at(index, rank + 1).order == waiter.order ? rank + 1 : 0;
    *id = id_in(waiter.name);
    return true;
}

void lineup_walk_miss(struct lineup_walk *walk)
{
    if (has_index(&walk->line))
        walk->next = 0;
}

void lineup_walk_end(struct lineup_walk *walk)
{
    tree_drop(walk->line.forest, &walk->due);
    collection_clear(&walk->line);
}

void lineup_visit(struct collection line, xid newest, struct visitor visitor)
{
    struct lineup_walk walk;
    struct text id;
    lineup_walk_begin(&walk, line, newest);
    for (enum visit visit = VISIT_SERVED; visit != VISIT_STOP && lineup_walk_next(&walk, &id);) {
        visit = visitor.visit(visitor.context, id);
        if (visit == VISIT_MISSED)
            lineup_walk_miss(&walk);
    }
    lineup_walk_end(&walk);
}
