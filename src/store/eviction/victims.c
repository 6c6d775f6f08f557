/* victims.c - the leader chooses the keys to evict (eviction.h). This is a query, so the rule may change freely.
 *
 * The policy gives each key a *worth*. A sample shows which worth the lowest eighth of the keys has at most. Keys are
 * then drawn a page at a time, and those within that worth become victims. So a choice takes about eight looks for
 * each victim, and needs no order of all keys.
 *
 * LRU goes by the last use of a key, and LRM by its last change. LFU goes by the count of its uses, and then by the
 * last one. LFU and the random policies spare a window of the newest keys (use_tracker.h). */
#include <stdlib.h>

#include "base/buffer.h"
#include "data/table.h"
#include "store/eviction/eviction.h"
#include "store/eviction/use_tracker.h"

#define SAMPLE_COUNT   64
#define SHARE          8    /* one in this many keys counts as lowest, and as newest */
#define VICTIMS_MAX    4096 /* in one entry, which then takes some milliseconds */
#define VAIN_DRAWS_MAX 64   /* in a row */
#define USES_SHARE     3    /* the news of uses may take this part of a list */
#define VERSION_BITS   56

struct selection {
    struct store_call *call;
    size_t pool;
    enum eviction_policy policy;
    size_t key_counts[DATABASE_COUNT], key_count; /* that the policy allows to evict */
    uint64_t window_time;                         /* the keys in the window were used later */
    uint64_t worth_max;                           /* of a victim */
    int64_t excess_bytes;                         /* that have yet to be found */
    size_t count, count_max;                      /* of victims */
    struct table chosen;                          /* their hashes; the values mean nothing */
};

struct sampled {
    struct keyspace *keyspace;
    struct candidate candidate;
};

static struct use use_of(const struct selection *selection, const struct keyspace *keyspace, struct candidate candidate)
{
    return use_tracker_get(selection->call->uses, keyspace_number(keyspace), candidate);
}

static uint64_t worth_of(const struct selection *selection, const struct keyspace *keyspace, struct candidate candidate)
{
    if (selection->policy == POLICY_VOLATILE_TTL)
        return (uint64_t)key_expiry_ms(candidate.key);
    struct use use = use_of(selection, keyspace, candidate);
    if (use.time > selection->window_time)
        return (uint64_t)(USE_COUNT_MAX + 1) << VERSION_BITS | use.time;
    if (selection->policy == POLICY_ALLKEYS_RANDOM || selection->policy == POLICY_VOLATILE_RANDOM)
        return 0;
    return (uint64_t)(policy_is_lfu(selection->policy) ? use.count : 0) << VERSION_BITS | use.time;
}

static bool needs_more(const struct selection *selection)
{
    return selection->excess_bytes > 0 && selection->count < selection->count_max;
}

/* Makes a candidate a victim if it is worth little. Returns whether more are needed. */
static bool offer(void *context, struct keyspace *keyspace, struct candidate candidate)
{
    struct selection *selection = context;
    uint64_t id = use_id(keyspace_number(keyspace), candidate.hash);
    if (needs_more(selection) && worth_of(selection, keyspace, candidate) <= selection->worth_max &&
        table_find(&selection->chosen, id) == NULL && !candidates_spare(keyspace, candidate.key)) {
        table_add(&selection->chosen, id, selection);
        mailraft_buffer_put(selection->call->out, &(uint8_t){(uint8_t)keyspace_number(keyspace)}, 1);
        buffer_put_u64(selection->call->out, candidate.hash);
        selection->excess_bytes -= (int64_t)keyspace_key_bytes(keyspace, candidate.key);
        selection->count++;
    }
    return needs_more(selection);
}

/* Draws candidates from one database, which is as likely as it has keys. Returns how many. */
static size_t draw(const struct selection *selection, struct keyspace **keyspace, struct candidate *drawn, size_t most)
{
    struct store_call *call = selection->call;
    size_t number = 0, rank = store_next_random(&call->random) % selection->key_count;
    while (rank >= selection->key_counts[number])
        rank -= selection->key_counts[number++];
    *keyspace = databases_at(call->databases, number);
    return candidates_draw(*keyspace, policy_is_volatile(selection->policy), store_next_random(&call->random), drawn,
                           most);
}

static int compare_numbers(const void *one, const void *other)
{
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

static uint64_t number_at_rank(uint64_t *numbers, size_t count, size_t rank)
{
    qsort(numbers, count, sizeof *numbers, compare_numbers);
    return numbers[rank];
}

/* times: of the last uses in a sample. */
static void place_window(struct selection *selection, uint64_t *times, size_t count)
{
    double share = 1.0 / SHARE;
    if (policy_is_lfu(selection->policy) && selection->call->uses != NULL)
        share = use_tracker_adapt_window(selection->call->uses, selection->pool, selection->key_count,
                                         number_at_rank(times, count, (count - 1) / IDLE_SHARE));
    selection->window_time = number_at_rank(times, count, count - 1 - (size_t)(share * (double)count));
    if (selection->window_time == times[count - 1]) /* there are few keys, or one entry has written many */
        selection->window_time -= times[0] < times[count - 1];
}

/* Sets the two bounds from a sample, whose lowest keys become the first victims. Returns false if it is empty. */
static bool take_sample(struct selection *selection)
{
    struct sampled sample[SAMPLE_COUNT];
    uint64_t numbers[SAMPLE_COUNT];
    size_t count = 0;
    for (int draws = 0; draws < 4 * SAMPLE_COUNT && count < SAMPLE_COUNT; draws++) {
        struct sampled *next = &sample[count];
        if (draw(selection, &next->keyspace, &next->candidate, 1) > 0 &&
            !candidates_spare(next->keyspace, next->candidate.key))
            numbers[count++] = use_of(selection, next->keyspace, next->candidate).time;
    }
    if (count == 0)
        return false;
    place_window(selection, numbers, count);
    for (size_t i = 0; i < count; i++)
        numbers[i] = worth_of(selection, sample[i].keyspace, sample[i].candidate);
    selection->worth_max = number_at_rank(numbers, count, count / SHARE);
    for (size_t i = 0; i < count; i++)
        offer(selection, sample[i].keyspace, sample[i].candidate);
    return true;
}

static void search(struct selection *selection)
{
    for (int vain_draws = 0; vain_draws < VAIN_DRAWS_MAX && needs_more(selection);) {
        struct candidate drawn[CANDIDATES_DRAWN_MAX];
        struct keyspace *keyspace;
        size_t count = draw(selection, &keyspace, drawn, CANDIDATES_DRAWN_MAX), before = selection->count;
        for (size_t i = 0; i < count; i++)
            offer(selection, keyspace, drawn[i]);
        vain_draws = selection->count > before ? 0 : vain_draws + 1;
    }
}

static void choose(struct selection *selection)
{
    struct store_call *call = selection->call;
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        const struct keyspace *keyspace = databases_at(call->databases, i);
        if (pool_of(call->maxmemory, i) == selection->pool)
            selection->key_counts[i] =
                policy_is_volatile(selection->policy) ? keyspace_expiring(keyspace) : keyspace_count(keyspace);
        selection->key_count += selection->key_counts[i];
    }
    if (selection->key_count == 0)
        return;
    if (take_sample(selection))
        search(selection);
    else /* nearly all keys are protected, so any other one will do */
        eviction_walk(call->databases, call->maxmemory, selection->pool, offer, selection);
    table_clear(&selection->chosen);
}

/* The pools that are too full get equal parts of the list, so that a flooded one cannot hold up the others. */
static void choose_in_pools(struct store_call *call, uint64_t capacity, uint64_t growth_limit, size_t count_max)
{
    struct pools pools;
    int64_t excess_bytes[POOL_COUNT];
    size_t full_count = 0;
    pools_measure(&pools, call->databases, call->maxmemory);
    pools.growth_limit = growth_limit;
    for (size_t i = 0; i < POOL_COUNT; i++) {
        excess_bytes[i] = eviction_excess_bytes(&pools, call->maxmemory, capacity, i);
        full_count += excess_bytes[i] > 0;
    }
    for (size_t i = 0; i < POOL_COUNT && full_count > 0; i++)
        if (excess_bytes[i] > 0)
            choose(&(struct selection){call, i, pool_policy(call->maxmemory, i), .worth_max = UINT64_MAX,
                                       .excess_bytes = excess_bytes[i], .count_max = count_max / full_count});
}

void store_choose_victims(struct store_call *call)
{
    uint64_t list_bytes_max = text_u64(call->arguments[0], 1), uses_bytes_max = list_bytes_max / USES_SHARE;
    uint64_t fitting = (list_bytes_max - uses_bytes_max) / VICTIM_BYTES;
    struct mailraft_buffer uses = {.bytes = NULL};
    if (call->uses != NULL)
        use_tracker_take_news(call->uses, call->time_us, uses_bytes_max, &uses);
    mailraft_buffer_put(call->out, "V", 1);
    buffer_put_u64(call->out, databases_moment(call->databases).index);
    buffer_put_u64(call->out, uses.size);
    mailraft_buffer_put(call->out, uses.bytes, uses.size);
    buffer_fini(&uses);
    if (call->maxmemory != NULL)
        choose_in_pools(call, text_u64(call->arguments[0], 0), text_u64(call->arguments[0], 2),
                        fitting < VICTIMS_MAX ? fitting : VICTIMS_MAX);
}
