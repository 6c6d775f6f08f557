#include "base/cargo/catalog.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"

void catalog_init(struct catalog *catalog)
{
    *catalog = (struct catalog){.count = 0};
}

void catalog_fini(struct catalog *catalog)
{
    memory_free(catalog->list);
    catalog_init(catalog);
}

void catalog_copy(struct catalog *to, const struct catalog *from)
{
    *to = *from;
    to->room = from->count + 1;
    to->list = memory_resize(NULL, to->room * sizeof *to->list);
    if (from->count > 0)
        memcpy(to->list, from->list, from->count * sizeof *to->list);
}

/* The last run may still hold replaced or damaged frames behind its valid entries. A frame that joined it would come
 * after these. */
void catalog_cut(struct catalog *catalog, raft_index last)
{
    while (catalog->count > 0 && catalog->list[catalog->count - 1].first > last)
        catalog->count--;
    if (catalog->count > 0 && catalog->list[catalog->count - 1].last > last)
        catalog->list[catalog->count - 1].last = last;
    catalog->is_sealed = true;
}

/* Returns whether a frame can become part of the run before it. There may be a gap between the two. It holds only
 * witnesses, because every frame with entries has been added. */
static bool fits_into(const struct run *run, const struct run *frame)
{
    return run->file == frame->file && run->offset + run->bytes <= frame->offset &&
           frame->offset + frame->bytes - run->offset <= CATALOG_RUN_BYTES;
}

void catalog_add(struct catalog *catalog, const struct run *frame)
{
    assert(frame->first > 0 && frame->last >= frame->first);
    raft_index next = catalog->count > 0 ? catalog->list[catalog->count - 1].last + 1 : frame->first;
    assert(frame->first <= next); /* no gaps */
    if (frame->first < next)
        catalog_cut(catalog, frame->first - 1);
    struct run *last = catalog->count > 0 ? &catalog->list[catalog->count - 1] : NULL;
    if (last != NULL && !catalog->is_sealed && fits_into(last, frame)) {
        last->last = frame->last;
        last->bytes = frame->offset + frame->bytes - last->offset;
        return;
    }
    if (catalog->count == catalog->room) {
        catalog->room = catalog->room == 0 ? 16 : 2 * catalog->room;
        catalog->list = memory_resize(catalog->list, catalog->room * sizeof *catalog->list);
    }
    catalog->list[catalog->count++] = *frame;
    catalog->is_sealed = false;
}

void catalog_drop(struct catalog *catalog, raft_index first)
{
    size_t gone = 0;
    while (gone < catalog->count && catalog->list[gone].last < first)
        gone++;
    catalog->count -= gone;
    if (gone > 0)
        memmove(catalog->list, catalog->list + gone, catalog->count * sizeof *catalog->list);
    if (catalog->count > 0 && catalog->list[0].first < first)
        catalog->list[0].first = first;
}

const struct run *catalog_find(const struct catalog *catalog, raft_index index)
{
    size_t low = 0, high = catalog->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (catalog->list[middle].last < index)
            low = middle + 1;
        else
            high = middle;
    }
    return low < catalog->count && catalog->list[low].first <= index ? &catalog->list[low] : NULL;
}
