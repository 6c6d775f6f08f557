#include "base/cargo/remnant.h"

void remnant_begin(struct remnant *remnant, const struct terms *terms, const struct catalog *catalog)
{
    if (remnant->exists)
        return;
    remnant->exists = true;
    terms_copy(&remnant->terms, terms);
    catalog_copy(&remnant->catalog, catalog);
}

void remnant_fini(struct remnant *remnant)
{
    terms_fini(&remnant->terms);
    catalog_fini(&remnant->catalog);
    *remnant = (struct remnant){.exists = false};
}

void remnant_note_commit(struct remnant *remnant, raft_index index)
{
    raft_term term = terms_at(&remnant->terms, index);
    if (index > remnant->committed.index && term > 0)
        remnant->committed = (struct entry_id){index, term};
}

/* Finds the last entry that is certainly in the log that ends with `id`: one of the same term. A term has one leader,
 * and that leader had both entries. */
static bool find_shared(const struct terms *terms, struct entry_id id, raft_index *shared)
{
    raft_index last = terms_last_of(terms, id.term);
    *shared = last < id.index ? last : id.index;
    return terms_have(terms, (struct entry_id){*shared, id.term});
}

void remnant_bridge(struct remnant *remnant, struct entry_id last, struct entry_id earlier, struct run hole)
{
    struct terms *terms = &remnant->terms;
    raft_index shared;
    bool shares_term = find_shared(terms, last, &shared);
    if (!shares_term && !find_shared(terms, earlier, &shared)) {
        terms_begin(terms, last.index, last.term);
        catalog_fini(&remnant->catalog);
        return;
    }
    if (shared < terms->last_index)
        catalog_cut(&remnant->catalog, shared);
    terms_cut(terms, shared);
    if (!shares_term)
        terms_extend(terms, earlier);
    terms_extend(terms, last);
    hole.first = shared + 1;
    hole.last = last.index;
    if (hole.first <= hole.last)
        catalog_add(&remnant->catalog, &hole);
}

/* Adds the places of the entries first to last, as far as `from` has them. No runs are joined. */
static void add_places(struct catalog *to, const struct catalog *from, raft_index first, raft_index last)
{
    for (size_t i = 0; i < from->count; i++) {
        struct run run = from->list[i];
        run.first = run.first > first ? run.first : first;
        run.last = run.last < last ? run.last : last;
        if (run.first > run.last)
            continue;
        catalog_add(to, &run);
        catalog_cut(to, run.last);
    }
}

/* Lets the terms begin where `earlier` begins. Both have the entry at index `shared`. */
static void reach_back(struct terms *terms, const struct terms *earlier, raft_index shared)
{
    struct terms all;
    terms_copy(&all, earlier);
    terms_cut(&all, shared);
    while (all.last_index < terms->last_index) {
        raft_term term = terms_at(terms, all.last_index + 1);
        terms_extend(&all, (struct entry_id){terms_last_of(terms, term), term});
    }
    terms_fini(terms);
    *terms = all;
}

void remnant_mend(struct remnant *remnant, const struct remnant *copies)
{
    raft_index base = copies->terms.base_index, shared = copies->terms.last_index;
    while (shared > base && !terms_have(&remnant->terms, (struct entry_id){shared, terms_at(&copies->terms, shared)}))
        shared--;
    if (shared == base)
        return;
    struct catalog catalog;
    catalog_init(&catalog);
    add_places(&catalog, &remnant->catalog, 1, base);
    add_places(&catalog, &copies->catalog, base + 1, shared);
    add_places(&catalog, &remnant->catalog, shared + 1, remnant->terms.last_index);
    catalog_fini(&remnant->catalog);
    remnant->catalog = catalog;
    if (base < remnant->terms.base_index)
        reach_back(&remnant->terms, &copies->terms, shared);
}

/* Returns whether the remnant has an entry that never reached the disk. Its catalog ends before that entry. */
static bool is_unplaced(const struct remnant *remnant, raft_index index)
{
    return index > remnant->terms.base_index && catalog_find(&remnant->catalog, index) == NULL;
}

void remnant_keep(struct remnant *remnant, const struct terms *terms, const struct catalog *catalog, raft_index first,
                  raft_index last)
{
    if (!remnant->exists) {
        remnant_begin(remnant, terms, catalog);
        return;
    }
    if (first > last || is_unplaced(remnant, first - 1)) /* a catalog has no gaps */
        return;
    struct remnant copies = {.exists = false};
    remnant_begin(&copies, terms, catalog);
    terms_cut(&copies.terms, last);
    terms_drop(&copies.terms, first - 1);
    remnant_mend(remnant, &copies);
    remnant_fini(&copies);
}
