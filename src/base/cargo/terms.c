#include "base/cargo/terms.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"

void terms_init(struct terms *terms)
{
    *terms = (struct terms){.count = 0};
}

void terms_fini(struct terms *terms)
{
    memory_free(terms->list);
    terms_init(terms);
}

void terms_copy(struct terms *to, const struct terms *from)
{
    *to = *from;
    to->room = from->count;
    to->list = memory_resize(NULL, (from->count + 1) * sizeof *to->list);
    if (from->count > 0)
        memcpy(to->list, from->list, from->count * sizeof *to->list);
}

void terms_add(struct terms *terms, raft_index index, raft_term term)
{
    assert(index == terms->last_index + 1);
    assert(term > 0 && term >= terms_last(terms));
    terms->last_index = index;
    if (terms->count > 0 && term == terms_last(terms))
        return;
    if (terms->count == terms->room) {
        terms->room = terms->room == 0 ? 8 : 2 * terms->room;
        terms->list = memory_resize(terms->list, terms->room * sizeof *terms->list);
    }
    terms->list[terms->count++] = (struct term_start){term, index, 0};
}

void terms_note_time(struct terms *terms, int64_t time_us)
{
    struct term_start *last = &terms->list[terms->count - 1];
    bool follows_base = last->first == terms->base_index + 1 && terms->base_index > 0;
    if (last->first == terms->last_index &&
        (!follows_base || (terms->base_term != 0 && terms->base_term != last->term)))
        last->time_us = time_us;
}

void terms_extend(struct terms *terms, struct entry_id last)
{
    assert(last.index >= terms->last_index);
    if (last.index > terms->last_index)
        terms_add(terms, terms->last_index + 1, last.term);
    terms->last_index = last.index;
}

void terms_begin(struct terms *terms, raft_index base_index, raft_term base_term)
{
    terms->count = 0;
    terms->base_index = terms->last_index = base_index;
    terms->base_term = base_term;
}

void terms_drop(struct terms *terms, raft_index base_index)
{
    assert(base_index >= terms->base_index && base_index <= terms->last_index);
    size_t gone = 0;
    terms->base_term = terms_at(terms, base_index);
    terms->base_index = base_index;
    while (gone < terms->count &&
           (gone + 1 < terms->count ? terms->list[gone + 1].first - 1 : terms->last_index) <= base_index)
        gone++;
    terms->count -= gone;
    if (gone > 0)
        memmove(terms->list, terms->list + gone, terms->count * sizeof *terms->list);
    if (terms->count > 0 && terms->list[0].first <= base_index)
        terms->list[0] = (struct term_start){terms->list[0].term, base_index + 1, 0};
}

void terms_cut(struct terms *terms, raft_index last_index)
{
    assert(last_index >= terms->base_index);
    if (last_index >= terms->last_index)
        return;
    terms->last_index = last_index;
    while (terms->count > 0 && terms->list[terms->count - 1].first > last_index)
        terms->count--;
}

/* Returns the record whose term the entry at `index` has. The entry must exist. */
static const struct term_start *find_record(const struct terms *terms, raft_index index)
{
    assert(index > terms->base_index && index <= terms->last_index);
    /* Counts the records that begin at or before the entry. The last of them is the one. */
    size_t low = 0, high = terms->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (terms->list[middle].first <= index)
            low = middle + 1;
        else
            high = middle;
    }
    return &terms->list[low - 1];
}

raft_term terms_at(const struct terms *terms, raft_index index)
{
    if (index == terms->base_index)
        return terms->base_term;
    return index < terms->base_index || index > terms->last_index ? 0 : find_record(terms, index)->term;
}

raft_term terms_last(const struct terms *terms)
{
    return terms->count == 0 ? terms->base_term : terms->list[terms->count - 1].term;
}

struct entry_id terms_end(const struct terms *terms)
{
    return (struct entry_id){terms->last_index, terms_last(terms)};
}

bool terms_have(const struct terms *terms, struct entry_id id)
{
    return id.index >= terms->base_index && id.index <= terms->last_index && terms_at(terms, id.index) == id.term;
}

raft_index terms_first_of(const struct terms *terms, raft_index index)
{
    return find_record(terms, index)->first;
}

raft_index terms_last_of(const struct terms *terms, raft_term term)
{
    for (size_t i = 0; i < terms->count; i++)
        if (terms->list[i].term > term)
            return terms->list[i].first - 1;
    return terms->last_index;
}
