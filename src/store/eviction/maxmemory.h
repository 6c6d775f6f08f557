/* maxmemory.h - maxmemory, maxmemory-policy and cache-databases, as replicated data in KEYSPACE_SETTINGS.
 *
 * Limits:    the *capacity* is the least memory that a member has for the data. The leader logs it with each request.
 *            The *limit* is maxmemory, or the capacity if that is less. A lone node's capacity grows with
 *            maxmemory (view.h).
 * Configs:   store/settings.h has the rule. The record here mirrors the values and declarations of those records.
 * Time:      a change counts from the end of its entry on.
 * Format:    numbers are u64, little-endian. The *record* is struct maxmemory without its last field. The key
 *            "maxmemory" holds it.
 *
 * These operations are for the levels below FEATURE_SETTINGS. An empty argument leaves its setting as it is. A
 * declaration counts only if it differs from the last one.
 *
 * STORE_GET_SETTINGS                               answers 'M', the record, and the answer to STORE_GET_EVENTS.
 *                                                  If redeliver-pops has patterns, they follow as a bulk string.
 *                                                  If script-errors is "keep", that follows as a simple string.
 * STORE_SET_SETTINGS bytes policy budgets [events] sets all or nothing. `bytes` has up to three numbers: maxmemory, the
 *                                                  limit in the config of the client's node, and its `capacity_max`
 *                                                  (view.h). `policy` is the record's first two.
 * STORE_DECLARE_SETTINGS policy budgets            `policy` is `declared`, `needs_maxmemory`, and whether to set
 *                                                  `bytes` to 0. Answers like STORE_GET_SETTINGS.
 * STORE_SET_POLICIES, STORE_DECLARE_POLICIES       replace those two if a budget has a policy, and need its level. */
#ifndef STORE_MAXMEMORY_H
#define STORE_MAXMEMORY_H

#include "store/eviction/budgets.h"
#include "store/settings.h"

#define MAXMEMORY_SETTING "maxmemory"
#define POLICY_SETTING    "maxmemory-policy"
#define CACHES_SETTING    "cache-databases"

/* The numbers are a wire format. */
enum eviction_policy {
    POLICY_NOEVICTION,
    POLICY_ALLKEYS_LRU,
    POLICY_ALLKEYS_LFU,
    POLICY_ALLKEYS_LRM,
    POLICY_ALLKEYS_RANDOM,
    POLICY_VOLATILE_LRU,
    POLICY_VOLATILE_LFU,
    POLICY_VOLATILE_LRM,
    POLICY_VOLATILE_RANDOM,
    POLICY_VOLATILE_TTL,
    POLICY_COUNT
};

#define POLICY_OF_CACHES POLICY_ALLKEYS_LFU /* unless a budget names another one */

extern const char *const POLICY_NAMES[POLICY_COUNT + 1]; /* ends with NULL */

enum eviction_policy policy_named(struct text name); /* in any case; POLICY_COUNT: there is none */

static inline bool policy_is_volatile(enum eviction_policy policy)
{
    return policy >= POLICY_VOLATILE_LRU;
}

static inline bool policy_is_lfu(enum eviction_policy policy)
{
    return policy == POLICY_ALLKEYS_LFU || policy == POLICY_VOLATILE_LFU;
}

static inline bool policy_counts_uses(enum eviction_policy policy)
{
    return policy_is_lfu(policy) || policy == POLICY_ALLKEYS_LRU || policy == POLICY_VOLATILE_LRU;
}

static inline uint64_t budget_with_policy(uint64_t bytes, enum eviction_policy policy)
{
    return (uint64_t)(1 + policy) << BUDGET_SIZE_BITS | bytes;
}

static inline enum eviction_policy budget_policy(uint64_t budget)
{
    return budget != budget_bytes(budget) ? (enum eviction_policy)((budget >> BUDGET_SIZE_BITS) - 1) : POLICY_OF_CACHES;
}

/* All zeros in a cluster that has never set anything. */
struct maxmemory {
    enum eviction_policy policy;
    bool needs_maxmemory; /* the policy rests while `bytes` is 0, as in Redis. A lone node without a limit sets this */
    uint64_t bytes;       /* 0: only the capacity counts */
    uint64_t declared;    /* 1 plus the policy that was declared last; 0: none */
    uint64_t declared_budgets; /* budgets_checksum() of those that were declared last */
    uint64_t budgets[DATABASE_COUNT];
    uint64_t evicted[DATABASE_COUNT]; /* how many keys the cluster has ever evicted from each database */
    uint64_t budget_sum;
};

#define MAXMEMORY_RECORD_BYTES ((5 + 2 * DATABASE_COUNT) * sizeof(uint64_t))

/* Returns whether maxmemory-policy acts. */
static inline bool maxmemory_has_policy(const struct maxmemory *settings)
{
    return settings->policy != POLICY_NOEVICTION && (settings->bytes != 0 || !settings->needs_maxmemory);
}

static inline bool maxmemory_evicts(const struct maxmemory *settings)
{
    return maxmemory_has_policy(settings) || settings->budget_sum > 0;
}

static inline bool maxmemory_counts_uses(const struct maxmemory *settings)
{
    return settings->budget_sum > 0 || (maxmemory_has_policy(settings) && policy_counts_uses(settings->policy));
}

/* Returns the policy that a client of this database is shown, even if it rests. settings: may be NULL. */
static inline enum eviction_policy maxmemory_policy_in(const struct maxmemory *settings, size_t database)
{
    if (settings == NULL)
        return POLICY_NOEVICTION;
    return database < DATABASE_COUNT && settings->budgets[database] != 0 ? budget_policy(settings->budgets[database])
                                                                         : settings->policy;
}

uint64_t maxmemory_evicted(const struct maxmemory *settings); /* from all databases */

/* settings: may be NULL. */
static inline uint64_t maxmemory_limit(const struct maxmemory *settings, uint64_t capacity)
{
    return settings != NULL && settings->bytes != 0 && settings->bytes < capacity ? settings->bytes : capacity;
}

struct maxmemory maxmemory_read(struct text record); /* any bytes give valid settings */
void maxmemory_put(const struct maxmemory *settings, struct mailraft_buffer *record);

/* Takes the record from the answer to STORE_GET_SETTINGS. Returns false, and changes nothing, if it is an error. */
bool maxmemory_take_answer(struct text *answer, struct maxmemory *settings);

struct maxmemory maxmemory_load(const struct databases *databases);
void maxmemory_save(struct databases *databases, const struct maxmemory *settings, uint64_t index);

bool maxmemory_set(struct store_call *call);        /* runs STORE_SET_SETTINGS, and returns false if that is refused */
void maxmemory_put_answer(struct store_call *call); /* for maxmemory_take_answer() */

/* ---- For store/settings.c ---- */

bool maxmemory_has_setting(struct text name);

/* Sets the settings of memory that a CONFIG SET names. Returns false, with an error reply, if one is rejected. */
bool maxmemory_configure(struct store_call *call);

/* Copies a changed setting into the record, if it is a setting of memory. */
void maxmemory_follow(struct store_call *call, struct text name, struct setting setting);
void maxmemory_let_rest(struct store_call *call, bool needs_maxmemory); /* sets that field */

/* Returns whether a setting must not return to its default. Without their budgets, the caches would share the policy
 * of the other databases, and their growth would evict those. */
bool maxmemory_must_keep(const struct databases *databases, struct text name);

#endif
