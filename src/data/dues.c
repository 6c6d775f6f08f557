#include "data/dues.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"

#define COUNT_MAX  60 /* a page that reaches this many pairs is split */
#define COUNT_MIN  20 /* a page with fewer takes pairs from a neighbour, unless it is the root */
#define MERGED_MAX 48 /* two neighbours are merged if they have no more pairs than this together */
#define ROOM_STEP  8  /* the room of a leaf is one less than a multiple of this, to fit a size class of malloc */

struct due {
    int64_t time_ms;
    uint64_t hash;
};

/* A page of the tree. The pairs of a leaf are members of the set. In a branch, pairs[i] is a bound: the members below
 * children[i] are not less than it, and those below earlier children are less. A search ignores pairs[0] of a branch.
 * It equals the branch's own bound in its parent, so that it is valid when it moves to the left neighbour. */
struct dues {
    unsigned count;
    uint16_t room; /* for pairs. That of a leaf follows the count, because leaves take nearly all the memory */
    bool is_branch;
    struct due pairs[]; /* ascending. A branch has room for COUNT_MAX, and behind them for as many children */
};

/* ---- Within a page ---- */

static struct dues *page_new(bool is_branch)
{
    uint16_t room = is_branch ? COUNT_MAX : 0;
    struct dues *page = memory_resize(NULL, sizeof *page + room * (sizeof *page->pairs + sizeof(struct dues *)));
    *page = (struct dues){.room = room, .is_branch = is_branch};
    return page;
}

static struct dues **children_of(const struct dues *branch)
{
    return (struct dues **)(void *)(branch->pairs + COUNT_MAX); // NOLINT
}

/* Gives a page room for this many pairs, or takes back much room beyond that. The page may move. */
static void fit(struct dues **page, unsigned count)
{
    if ((*page)->is_branch || (count <= (*page)->room && (*page)->room < count + ROOM_STEP * 3 / 2))
        return;
    unsigned room = count / ROOM_STEP * ROOM_STEP + ROOM_STEP - 1;
    struct dues *moved = memory_resize(NULL, sizeof *moved + room * sizeof *moved->pairs);
    memcpy(moved, *page, sizeof *moved + (*page)->count * sizeof *moved->pairs);
    moved->room = (uint16_t)room;
    memory_free(*page);
    *page = moved;
}

static bool is_before(struct due one, struct due other)
{
    return one.time_ms != other.time_ms ? one.time_ms < other.time_ms : one.hash < other.hash;
}

/* Returns the place of the first pair after `due`. In a branch, the child before that place covers `due`. */
static unsigned place_after(const struct dues *page, struct due due)
{
    unsigned low = page->is_branch, high = page->count;
    if (low < high && is_before(due, page->pairs[low])) /* expiry always removes the first pair */
        return low;
    if (!page->is_branch) /* most leaves are not in the cache, and the search would wait for one line after the other */
        memory_prefetch(page->pairs, page->count * sizeof(struct due));
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (is_before(due, page->pairs[middle]))
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

static bool has_before(const struct dues *leaf, unsigned place, struct due due)
{
    return place > 0 && !is_before(leaf->pairs[place - 1], due);
}

/* Copies pairs with their children. The two ranges may overlap. */
static void copy(struct dues *to, unsigned to_place, const struct dues *from, unsigned from_place, unsigned count)
{
    memmove(to->pairs + to_place, from->pairs + from_place, count * sizeof(struct due));
    if (to->is_branch)
        memmove(children_of(to) + to_place, children_of(from) + from_place, count * sizeof(struct dues *));
}

static void put_at(struct dues *page, unsigned place, struct due due)
{
    copy(page, place + 1, page, place, page->count++ - place);
    page->pairs[place] = due;
}

static void remove_at(struct dues *page, unsigned place)
{
    copy(page, place, page, place + 1, --page->count - place);
}

/* ---- Between neighbours ---- */

/* Moves pairs between two neighbours until the left one has this many. pages: the left one and the right one. */
static void share(struct dues *pages[2], unsigned left_count)
{
    unsigned right_count = pages[0]->count + pages[1]->count - left_count;
    bool right_grows = left_count < pages[0]->count;
    fit(&pages[right_grows], right_grows ? right_count : left_count);
    struct dues *left = pages[0], *right = pages[1];
    if (right_grows) {
        copy(right, right_count - right->count, right, 0, right->count);
        copy(right, 0, left, left_count, left->count - left_count);
    } else {
        copy(left, left->count, right, 0, left_count - left->count);
        copy(right, 0, right, right->count - right_count, right_count);
    }
    left->count = left_count;
    right->count = right_count;
    fit(&pages[!right_grows], right_grows ? left_count : right_count);
}

/* Moves the upper half of a child into a new page. */
static void split(struct dues *branch, unsigned place)
{
    struct dues **pages = children_of(branch) + place;
    put_at(branch, place + 1, pages[0]->pairs[COUNT_MAX / 2]);
    pages[1] = page_new(pages[0]->is_branch);
    share(pages, COUNT_MAX / 2);
}

/* Merges a child with its left neighbour, or gives both the same number of pairs. */
static void even_out(struct dues *branch, unsigned place)
{
    struct dues **pages = children_of(branch) + place - 1;
    unsigned total = pages[0]->count + pages[1]->count;
    share(pages, total <= MERGED_MAX ? total : total / 2);
    if (pages[1]->count > 0) {
        branch->pairs[place] = pages[1]->pairs[0];
        return;
    }
    memory_free(pages[1]);
    remove_at(branch, place);
}

/* ---- The tree ---- */

/* Adds a pair below a page. The caller splits the page if it is full afterwards. */
static void add_below(struct dues **page, struct due due)
{
    unsigned place = place_after(*page, due);
    if ((*page)->is_branch) {
        struct dues **child = &children_of(*page)[place - 1];
        add_below(child, due);
        if ((*child)->count == COUNT_MAX)
            split(*page, place - 1);
    } else if (!has_before(*page, place, due)) {
        fit(page, (*page)->count + 1);
        put_at(*page, place, due);
    }
}

/* Removes a pair below a page. The caller fills the page up if it has too few afterwards. */
static void remove_below(struct dues **page, struct due due)
{
    unsigned place = place_after(*page, due);
    if ((*page)->is_branch) {
        struct dues **child = &children_of(*page)[place - 1];
        remove_below(child, due);
        if ((*child)->count < COUNT_MIN)
            even_out(*page, place > 1 ? place - 1 : 1);
    } else {
        assert(has_before(*page, place, due));
        remove_at(*page, place - 1);
        fit(page, (*page)->count);
    }
}

void dues_add(struct dues **dues, int64_t time_ms, uint64_t hash)
{
    if (*dues == NULL)
        *dues = page_new(false);
    add_below(dues, (struct due){time_ms, hash});
    if ((*dues)->count < COUNT_MAX)
        return;
    struct dues *root = page_new(true);
    put_at(root, 0, (*dues)->pairs[0]);
    children_of(root)[0] = *dues;
    split(root, 0);
    *dues = root;
}

void dues_remove(struct dues **dues, int64_t time_ms, uint64_t hash)
{
    assert(*dues != NULL);
    remove_below(dues, (struct due){time_ms, hash});
    struct dues *root = *dues;
    if (root->count > (root->is_branch ? 1 : 0))
        return;
    *dues = root->is_branch ? children_of(root)[0] : NULL;
    memory_free(root);
}

bool dues_first(const struct dues *dues, int64_t *time_ms, uint64_t *hash)
{
    if (dues == NULL)
        return false;
    while (dues->is_branch)
        dues = children_of(dues)[0];
    *time_ms = dues->pairs[0].time_ms;
    *hash = dues->pairs[0].hash;
    return true;
}

bool dues_next(const struct dues *dues, int64_t *time_ms, uint64_t *hash)
{
    if (dues == NULL)
        return false;
    unsigned place = place_after(dues, (struct due){*time_ms, *hash});
    if (dues->is_branch)
        return dues_next(children_of(dues)[place - 1], time_ms, hash) ||
               (place < dues->count && dues_first(children_of(dues)[place], time_ms, hash));
    if (place == dues->count)
        return false;
    *time_ms = dues->pairs[place].time_ms;
    *hash = dues->pairs[place].hash;
    return true;
}

size_t dues_draw(const struct dues *dues, uint64_t random, uint64_t *hashes, size_t most)
{
    if (dues == NULL)
        return 0;
    if (dues->is_branch)
        return dues_draw(children_of(dues)[random % dues->count], random / dues->count, hashes, most);
    size_t count = most < dues->count ? most : dues->count;
    for (size_t i = 0; i < count; i++)
        hashes[i] = dues->pairs[(random % dues->count + i) % dues->count].hash;
    return count;
}

bool dues_move(struct dues **dues, int64_t *time_ms, uint64_t *hash, memory_mover *move)
{
    if (*dues == NULL)
        return false;
    struct dues *page = *dues = move(*dues);
    if (!page->is_branch)
        return false;
    unsigned place = place_after(page, (struct due){*time_ms, *hash});
    return dues_move(&children_of(page)[place - 1], time_ms, hash, move) ||
           (place < page->count && dues_first(children_of(page)[place], time_ms, hash));
}
