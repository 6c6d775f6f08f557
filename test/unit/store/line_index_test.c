#include "store/waiting/line_index.h"

#include <stdlib.h>

#include "check.h"

enum { WAITERS = 300, KEYS = 3, PARTIES = 5, KIND = TYPE_STREAM };

static const char *const DIGITS[] = {"0", "1", "2", "3", "4"}; /* as keys, and as entry ids */

/* Each waiter names two keys, which may be the same. Two neighbours share a ticket. */
static struct model {
    bool is_in;
    int party, keys[2], afters[2];
} waiters[WAITERS];

static struct databases *databases;
static struct line_index *lines;

static void make(void)
{
    databases = databases_new();
    lines = line_index_new(databases);
}

static void clean(void)
{
    line_index_free(lines);
    databases_free(databases);
}

TestSuite(line_index, .init = make, .fini = clean);

static void add(struct line_index *to, size_t number)
{
    struct model *waiter = &waiters[number];
    struct collection arguments = databases_collection(databases, TYPE_LIST, NULL);
    for (int i = 0; i < 4; i++)
        collection_splice(&arguments, SIZE_MAX, 0,
                          &(struct item){.name = text_from(DIGITS[i < 2 ? waiter->keys[i] : waiter->afters[i - 2]])});
    line_index_add(to, text_from_u64s((uint64_t[]){number % 2, number}, 2),
                   &(struct wait){number / 2, KIND, (uint64_t)waiter->party, &arguments.items, 0, 2});
    collection_clear(&arguments);
    waiter->is_in = true;
}

static void take_out(size_t number)
{
    line_index_remove(lines, text_from_u64s((uint64_t[]){number % 2, number}, 2));
    waiters[number].is_in = false;
}

static void change_one(unsigned *seed)
{
    size_t number = (size_t)rand_r(seed) % WAITERS;
    take_out(number);
    waiters[number].party = rand_r(seed) % PARTIES;
    for (int i = 0; i < 2; i++) {
        waiters[number].keys[i] = rand_r(seed) % KEYS;
        waiters[number].afters[i] = rand_r(seed) % 5;
    }
    if (rand_r(seed) % 4 != 0)
        add(lines, number);
}

struct offer {
    int key, newest, entries[PARTIES];
    size_t served[WAITERS], count, misses;
};

static bool serve(struct offer *offer, size_t number)
{
    const struct model *waiter = &waiters[number];
    bool waits = false;
    for (int i = 0; i < 2; i++)
        waits |= waiter->keys[i] == offer->key && (waiter->party != PARTY_READERS || waiter->afters[i] < offer->newest);
    if (!waiter->is_in || !waits || (waiter->party != PARTY_READERS && offer->entries[waiter->party]-- <= 0))
        return false;
    offer->served[offer->count++] = number;
    return true;
}

static enum visit visit(void *context, struct text id)
{
    struct offer *offer = context;
    if (!serve(offer, text_u64(id, 1))) {
        offer->misses++;
        return VISIT_MISSED;
    }
    take_out(text_u64(id, 1));
    return VISIT_SERVED;
}

Test(line_index, a_visit_serves_as_a_look_at_all_does_and_misses_once_for_each_group)
{
    unsigned seed = 1;
    for (int round = 0; round < 2000; round++) {
        for (int i = 0; i < (round % 200 < 100 ? 30 : 1); i++)
            change_one(&seed);
        struct offer offer = {.key = rand_r(&seed) % KEYS, .newest = rand_r(&seed) % 6};
        for (int i = 0; i < PARTIES; i++)
            offer.entries[i] = rand_r(&seed) % 4;
        struct offer expected = offer;
        for (size_t number = 0; number < WAITERS; number++)
            serve(&expected, number);
        line_index_visit(lines, KIND, text_from(DIGITS[offer.key]), xid_of((uint64_t)offer.newest, 0),
                         (struct visitor){visit, &offer});
        cr_assert_eq(offer.count, expected.count);
        cr_assert_arr_eq(offer.served, expected.served, sizeof offer.served);
        cr_assert_lt(offer.misses, PARTIES);
    }
}

Test(line_index, its_count_of_memory_does_not_depend_on_its_past)
{
    unsigned seed = 1;
    for (int i = 0; i < 5000; i++)
        change_one(&seed);
    struct line_index *fresh = line_index_new(databases);
    for (size_t number = 0; number < WAITERS; number++)
        if (waiters[number].is_in)
            add(fresh, number);
    cr_assert_gt(line_index_bytes(lines), 0);
    cr_assert_eq(line_index_bytes(lines), line_index_bytes(fresh));
    line_index_free(fresh);
    for (size_t number = 0; number < WAITERS; number++)
        take_out(number);
    cr_assert_eq(line_index_bytes(lines), 0);
}
