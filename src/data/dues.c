#include "data/dues.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"

#define COUNT_MAX  60 /* a page that reaches this many pairs is split */
#define COUNT_MIN  20 /* a page with fewer takes pairs from a neighbour, unless it is the root */
#define MERGED_MAX 48 /* two neighbours are merged if they have no more pairs than this together */

struct due {
    int64_t time_ms;
    uint64_t hash;
};

/* A page of the tree. The pairs of a leaf are members of the set. In a branch, pairs[i] is a bound: the members below
 * children[i] are not less than it, and those below earlier children are less. A search ignores pairs[0] of a branch.
 * It equals the branch's own bound in its parent, so that it is valid when it moves to the left neighbour. */
struct dues {
    unsigned count;
    bool is_branch;
    struct due pairs[COUNT_MAX]; /* ascending */
    struct dues *children[];     /* only a branch has room for these */
};

/* ---- Within a page ---- */

static struct dues *page_new(bool is_branch)
{
    struct dues *page = memory_resize(NULL, sizeof *page + (is_branch ? COUNT_MAX * sizeof(struct dues *) : 0));
    page->count = 0;
    page->is_branch = is_branch;
    return page;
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
        memmove(to->children + to_place, from->children + from_place, count * sizeof(struct dues *));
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

/* Moves pairs between two neighbours until the left one has this many. */
static void share(struct dues *left, struct dues *right, unsigned left_count)
{
    unsigned right_count = left->count + right->count - left_count;
    if (left_count < left->count) {
        copy(right, right_count - right->count, right, 0, right->count);
        copy(right, 0, left, left_count, left->count - left_count);
    } else {
        copy(left, left->count, right, 0, left_count - left->count);
        copy(right, 0, right, right->count - right_count, right_count);
    }
    left->count = left_count;
    right->count = right_count;
}

/* Moves the upper half of a child into a new page. */
static void split(struct dues *branch, unsigned place)
{
    struct dues *left = branch->children[place], *right = page_new(left->is_branch);
    share(left, right, left->count / 2);
    put_at(branch, place + 1, right->pairs[0]);
    branch->children[place + 1] = right;
}

/* Merges a child with its left neighbour, or gives both the same number of pairs. */
static void even_out(struct dues *branch, unsigned place)
{
    struct dues *left = branch->children[place - 1], *right = branch->children[place];
    unsigned total = left->count + right->count;
    share(left, right, total <= MERGED_MAX ? total : total / 2);
    if (right->count > 0) {
        branch->pairs[place] = right->pairs[0];
        return;
    }
    remove_at(branch, place);
    memory_free(right);
}

/* ---- The tree ---- */

/* Adds a pair below a page. The caller splits the page if it is full afterwards. */
static void add_below(struct dues *page, struct due due)
{
    unsigned place = place_after(page, due);
    if (!page->is_branch) {
        if (!has_before(page, place, due))
            put_at(page, place, due);
        return;
    }
    struct dues *child = page->children[place - 1];
    add_below(child, due);
    if (child->count == COUNT_MAX)
        split(page, place - 1);
}

/* Removes a pair below a page. The caller fills the page up if it has too few afterwards. */
static void remove_below(struct dues *page, struct due due)
{
    unsigned place = place_after(page, due);
    if (!page->is_branch) {
        assert(has_before(page, place, due));
        remove_at(page, place - 1);
        return;
    }
    struct dues *child = page->children[place - 1];
    remove_below(child, due);
    if (child->count < COUNT_MIN)
        even_out(page, place > 1 ? place - 1 : 1);
}

void dues_add(struct dues **dues, int64_t time_ms, uint64_t hash)
{
    if (*dues == NULL)
        *dues = page_new(false);
    add_below(*dues, (struct due){time_ms, hash});
    if ((*dues)->count < COUNT_MAX)
        return;
    struct dues *root = page_new(true);
    put_at(root, 0, (*dues)->pairs[0]);
    root->children[0] = *dues;
    split(root, 0);
    *dues = root;
}

void dues_remove(struct dues **dues, int64_t time_ms, uint64_t hash)
{
    struct dues *root = *dues;
    assert(root != NULL);
    remove_below(root, (struct due){time_ms, hash});
    if (root->count > (root->is_branch ? 1 : 0))
        return;
    *dues = root->is_branch ? root->children[0] : NULL;
    memory_free(root);
}

bool dues_first(const struct dues *dues, int64_t *time_ms, uint64_t *hash)
{
    if (dues == NULL)
        return false;
    while (dues->is_branch)
        dues = dues->children[0];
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
        return dues_next(dues->children[place - 1], time_ms, hash) ||
               (place < dues->count && dues_first(dues->children[place], time_ms, hash));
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
        return dues_draw(dues->children[random % dues->count], random / dues->count, hashes, most);
    size_t count = most < dues->count ? most : dues->count;
    for (size_t i = 0; i < count; i++)
        hashes[i] = dues->pairs[(random % dues->count + i) % dues->count].hash;
    return count;
}
