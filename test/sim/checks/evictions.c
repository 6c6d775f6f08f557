#include "sim/checks/evictions.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "sim/cable.h"
#include "sim/clients/speech.h"
#include "sim/clients/users.h"
#include "sim/world.h"
#include "store/call.h"
#include "store/feature.h"
#include "store/request.h"

#define ARGUMENTS_MAX 8 /* of an operation in the flooder's transactions */

struct known_key {
    struct known_key *next;
    size_t database;
    raft_index changed_index;
    bool expires; /* after that entry */
    bool was_evicted;
    char name[];
};

struct evictions {
    struct known_key *keys;
    raft_index index; /* the last entry that was checked. The next field is as of its end */
    struct memory_view memory;
    uint64_t count;
};

/* An occasion is an entry, with the facts by which its evictions are judged. */
struct occasion {
    const struct mailraft_entry *entry;
    uint64_t limit;
    raft_index chosen_index; /* the leader has chosen the entry's victims after this entry; 0: it has none */
    bool is_short;           /* the data were above the growth limit of those victims */
    bool never_fits;         /* it is a transaction that must be refused as a whole */
    const struct memory_view *after;
};

static struct known_key *find_key(const struct evictions *evictions, size_t database, struct text name)
{
    struct known_key *key = evictions->keys;

    while (key != NULL && (key->database != database || !text_equals_string(name, key->name)))
        key = key->next;
    return key;
}

static struct known_key *add_key(struct evictions *evictions, size_t database, struct text name)
{
    struct known_key *key = calloc(1, sizeof *key + name.size + 1);

    assert(key != NULL);
    key->next = evictions->keys;
    key->database = database;
    memcpy(key->name, name.bytes, name.size);
    evictions->keys = key;
    return key;
}

/* A key that has expired counts, too. */
static bool has_expiry(const struct mailraft_machine *store, const struct known_key *key, int64_t time_us)
{
    struct mailraft_buffer query = {.bytes = NULL}, answer = {.bytes = NULL};
    struct store_request request;

    store_request_begin(&request, &query, 0);
    request.database = (unsigned)key->database;
    store_request_ops(&request);
    store_request_op(&request, STORE_PTTL, (struct text[]){text_from(key->name)}, 1);
    serving_read(store, &query, time_us, &answer);
    bool stays = text_equals_string(text_from_buffer(&answer), ":-1\r\n");

    buffer_fini(&answer);
    return !stays;
}

static bool exceeds_budget(const struct evictions *evictions, struct store_contents contents)
{
    struct text arguments[ARGUMENTS_MAX];

    for (size_t i = 0, count; contents.watches == 0 && contents.arguments_max <= ARGUMENTS_MAX && i < contents.ops; i++)
        if (store_contents_take_op(&contents, arguments, &count) == STORE_SET &&
            text_equals_string(arguments[0], EVICTIONS_LARGE)) {
            uint64_t budget = budget_bytes(evictions->memory.settings.budgets[contents.database]);

            return budget != 0 && arguments[1].size > budget;
        }
    return false;
}

static struct occasion occasion_of(const struct evictions *evictions, const struct mailraft_entry *entry)
{
    struct occasion occasion = {.entry = entry, .limit = UINT64_MAX};
    struct store_contents contents;
    struct text list;
    size_t count;

    if (entry->command == NULL || !store_contents_read(&contents, entry->command, entry->size, true))
        return occasion;
    bool is_tried = (contents.flags & STORE_TRIED) != 0;

    occasion.never_fits = !is_tried && exceeds_budget(evictions, contents);
    occasion.limit =
        maxmemory_limit(&evictions->memory.settings, is_tried ? contents.settled.capacity : contents.settled.limit);
    if ((contents.flags & STORE_TRANSACTION) == 0 && contents.arguments_max == 1 &&
        store_contents_take_op(&contents, &list, &count) == STORE_EVICT)
        occasion.chosen_index = text_u64(list, 0);
    uint64_t bytes = 0;

    for (size_t i = 0; i < POOL_COUNT; i++)
        bytes += evictions->memory.pools.list[i].bytes;
    occasion.is_short = contents.settled.growth.bytes != 0 && bytes > contents.settled.growth.bytes;
    return occasion;
}

static bool is_protected(const struct known_key *key)
{
    return key->database == 0 && (strcmp(key->name, EVICTIONS_LOCK) == 0 || strcmp(key->name, EVICTIONS_COUNTER) == 0 ||
                                  strcmp(key->name, EVICTIONS_BOOKMARK) == 0);
}

/* Returns whether a pool was certainly within its limit before the entry. */
static bool had_room(const struct memory_view *memory, uint64_t limit, size_t database)
{
    const struct pool *common = &memory->pools.list[POOL_COMMON];
    uint64_t budget = budget_bytes(memory->settings.budgets[database]);
    uint64_t kept = pools_kept_bytes(&memory->pools, &memory->settings), sum = memory->settings.budget_sum + kept;

    if (budget == 0)
        return common->bytes + kept <= limit;
    return memory->pools.list[database].bytes <= budget && sum <= limit / 4 * 3 && common->bytes + sum <= limit;
}

/* A victim of over 16 KiB that takes most of its pool goes even if it has changed. The entry then frees that much. */
static bool may_dominate(const struct evictions *evictions, struct occasion occasion, const struct known_key *key)
{
    size_t pool = pool_of(&evictions->memory.settings, key->database);
    uint64_t before = evictions->memory.pools.list[pool].evictable_bytes,
             after = occasion.after->pools.list[pool].evictable_bytes;

    return 2 * after <= before && before - after > 16384;
}

/* Returns why a key must not be evicted, or NULL. The expiry of a key that the same entry has changed is not known. */
static const char *objection(const struct evictions *evictions, struct occasion occasion, const struct known_key *key)
{
    const struct maxmemory *settings = &evictions->memory.settings;
    uint64_t budget = settings->budgets[key->database];
    enum eviction_policy policy = budget != 0 ? budget_policy(budget) : settings->policy;

    if (policy == POLICY_NOEVICTION)
        return budget != 0 ? "its cache has the policy noeviction" : "its database has neither a policy nor a budget";
    if (is_protected(key))
        return "it is protected";
    if (policy_is_volatile(policy) && !key->expires && key->changed_index < occasion.entry->index)
        return "it has no expiry";
    if (occasion.chosen_index != 0 && key->changed_index > occasion.chosen_index &&
        !may_dominate(evictions, occasion, key))
        return "it has changed since it was chosen";
    if (occasion.chosen_index != 0 && !occasion.is_short && had_room(&evictions->memory, occasion.limit, key->database))
        return "the data are within their limit";
    return NULL;
}

static void check_eviction(struct evictions *evictions, struct occasion occasion, struct known_key *key)
{
    const char *reason = objection(evictions, occasion, key);

    if (reason != NULL)
        sim_fail("entry %" PRIu64 " evicts the key %s, although %s", occasion.entry->index, key->name, reason);
    sim_trace(the_sim, "entry %" PRIu64 " evicts the key %s of database %zu %s", occasion.entry->index, key->name,
              key->database, occasion.chosen_index != 0 ? "as a victim" : "by the backstop");
    key->was_evicted = true;
    evictions->count++;
}

static void check_no_effect(struct occasion occasion, const struct known_key *key, enum key_event event)
{
    if (event == KEY_EVICTED || (event != KEY_EXPIRED && cable_begins(key->name, EVICTIONS_FLOOD)))
        sim_fail("entry %" PRIu64 " has a transaction that can never fit, but %s the key %s", occasion.entry->index,
                 event == KEY_EVICTED ? "evicts" : "changes", key->name);
}

static void follow_changes(struct evictions *evictions, const struct mailraft_machine *store, struct occasion occasion)
{
    struct text news = text_from_buffer(occasion.entry->news);

    for (struct report report; news_take(&news, &report);) {
        if (report.kind != REPORT_CHANGED)
            continue;
        struct known_key *key = find_key(evictions, report.body.bytes[0], report.subject);

        if (key == NULL)
            key = add_key(evictions, report.body.bytes[0], report.subject);
        if (occasion.never_fits)
            check_no_effect(occasion, key, (enum key_event)report.body.bytes[1]);
        if (report.body.bytes[1] == KEY_EVICTED)
            check_eviction(evictions, occasion, key);
        key->changed_index = occasion.entry->index;
        key->expires = has_expiry(store, key, occasion.entry->time_us);
    }
}

static void check_growth(const struct memory_view *before, const struct memory_view *after, struct occasion occasion)
{
    for (size_t i = 0; i < POOL_COUNT; i++) {
        const struct pool *pool = &after->pools.list[i];
        uint64_t limit = i == POOL_COMMON ? occasion.limit : budget_bytes(before->settings.budgets[i]);

        if (pool->bytes > before->pools.list[i].bytes && pool->bytes > store_with_reserve(limit) &&
            pool->evictable_bytes > EVICTIONS_PROTECTED_BYTES)
            sim_fail("entry %" PRIu64 " grows %s to %" PRIu64 " bytes, although it could evict keys",
                     occasion.entry->index, i == POOL_COMMON ? "the data" : "a cache", pool->bytes);
    }
}

static bool have_same_pools(const struct maxmemory *one, const struct maxmemory *other)
{
    return one->policy == other->policy && memcmp(one->budgets, other->budgets, sizeof one->budgets) == 0;
}

void evictions_check_entry(struct evictions *evictions, const struct mailraft_machine *store,
                           const struct mailraft_entry *entry)
{
    if (entry->index <= evictions->index)
        return;
    struct occasion occasion = occasion_of(evictions, entry);
    const struct memory_view *memory = evictions_view(store->context);

    occasion.after = memory;
    follow_changes(evictions, store, occasion);
    if (maxmemory_evicted(&memory->settings) != evictions->count)
        sim_fail("the store counts %" PRIu64 " evictions after entry %" PRIu64 ", but has reported %" PRIu64,
                 maxmemory_evicted(&memory->settings), entry->index, evictions->count);
    if (have_same_pools(&memory->settings, &evictions->memory.settings))
        check_growth(&evictions->memory, memory, occasion);
    evictions->index = entry->index;
    evictions->memory = *memory;
}

const struct memory_view *evictions_view(const struct store *store)
{
    return &store_figures(store)->memory->view;
}

void evictions_note_in(const struct evictions *evictions, struct history *history)
{
    char name[SIM_KEY_TEXT_MAX];

    for (int group = 0; group < USERS_GROUPS; group++) {
        for (int i = 0; i < MODEL_KEYS; i++) {
            speech_key_name(group, i, name);
            const struct known_key *key = find_key(evictions, (size_t)group % SIM_DATABASES, text_from(name));

            if (key != NULL && key->was_evicted)
                history_note_evicted(history, group, i);
        }
    }
}

uint64_t evictions_count(const struct evictions *evictions)
{
    return evictions->count;
}

struct evictions *evictions_new(void)
{
    struct evictions *evictions = calloc(1, sizeof *evictions);

    assert(evictions != NULL);
    return evictions;
}

void evictions_free(struct evictions *evictions)
{
    if (evictions == NULL)
        return;
    for (struct known_key *key; (key = evictions->keys) != NULL; free(key))
        evictions->keys = key->next;
    free(evictions);
}
