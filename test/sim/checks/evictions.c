#include "sim/checks/evictions.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "sim/world.h"
#include "store/call.h"
#include "store/request.h"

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
    raft_index index; /* the last entry that was checked. The next two are as of its end */
    struct maxmemory settings;
    uint64_t bytes;
    uint64_t count;
};

/* What an entry means for evictions. */
struct occasion {
    const struct mailraft_entry *entry;
    uint64_t limit;
    raft_index chosen_index; /* the leader has chosen the entry's victims after this entry; 0: it has none */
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

static struct occasion occasion_of(const struct evictions *evictions, const struct mailraft_entry *entry)
{
    struct occasion occasion = {entry, UINT64_MAX, 0};
    struct store_contents contents;
    struct text list;
    size_t count;

    if (entry->command == NULL || !store_contents_read(&contents, entry->command, entry->size, true))
        return occasion;
    bool is_tried = (contents.flags & STORE_TRIED) != 0;

    occasion.limit =
        maxmemory_limit(&evictions->settings, is_tried ? contents.settled.capacity : contents.settled.limit);
    if ((contents.flags & STORE_TRANSACTION) == 0 && contents.arguments_max == 1 &&
        store_contents_take_op(&contents, &list, &count) == STORE_EVICT)
        occasion.chosen_index = text_u64(list, 0);
    return occasion;
}

static bool is_protected(const struct known_key *key)
{
    return key->database == 0 && (strcmp(key->name, EVICTIONS_LOCK) == 0 || strcmp(key->name, EVICTIONS_COUNTER) == 0 ||
                                  strcmp(key->name, EVICTIONS_BOOKMARK) == 0);
}

/* Returns why a key must not be evicted, or NULL. The expiry of a key that the same entry has changed is not known. */
static const char *objection(const struct evictions *evictions, struct occasion occasion, const struct known_key *key)
{
    if (!maxmemory_evicts(&evictions->settings))
        return "there is no policy";
    if (is_protected(key))
        return "it is protected";
    if (policy_is_volatile(evictions->settings.policy) && !key->expires && key->changed_index < occasion.entry->index)
        return "it has no expiry";
    if (occasion.chosen_index != 0 && key->changed_index > occasion.chosen_index)
        return "it has changed since it was chosen";
    if (occasion.chosen_index != 0 && evictions->bytes <= occasion.limit)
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

static void follow_changes(struct evictions *evictions, const struct mailraft_machine *store, struct occasion occasion)
{
    struct text news = text_from_buffer(occasion.entry->news);

    for (struct report report; news_take(&news, &report);) {
        if (report.kind != REPORT_CHANGED)
            continue;
        struct known_key *key = find_key(evictions, report.body.bytes[0], report.subject);

        if (key == NULL)
            key = add_key(evictions, report.body.bytes[0], report.subject);
        if (report.body.bytes[1] == KEY_EVICTED)
            check_eviction(evictions, occasion, key);
        key->changed_index = occasion.entry->index;
        key->expires = has_expiry(store, key, occasion.entry->time_us);
    }
}

static void check_growth(const struct evictions *evictions, struct occasion occasion,
                         const struct store_figures *figures)
{
    if (maxmemory_evicts(&evictions->settings) && figures->bytes > evictions->bytes &&
        figures->bytes > store_with_reserve(occasion.limit) && figures->evictable_bytes > EVICTIONS_PROTECTED_BYTES)
        sim_fail("entry %" PRIu64 " grows the data to %" PRIu64 " bytes, although it could evict keys",
                 occasion.entry->index, (uint64_t)figures->bytes);
}

void evictions_check_entry(struct evictions *evictions, const struct mailraft_machine *store,
                           const struct mailraft_entry *entry)
{
    if (entry->index <= evictions->index)
        return;
    struct occasion occasion = occasion_of(evictions, entry);
    struct maxmemory settings = store_maxmemory(store->context);

    follow_changes(evictions, store, occasion);
    if (settings.evicted != evictions->count)
        sim_fail("the store counts %" PRIu64 " evictions after entry %" PRIu64 ", but has reported %" PRIu64,
                 settings.evicted, entry->index, evictions->count);
    if (settings.policy == evictions->settings.policy) /* otherwise other keys count as evictable now */
        check_growth(evictions, occasion, store_figures(store->context));
    evictions->index = entry->index;
    evictions->settings = settings;
    evictions->bytes = store_figures(store->context)->bytes;
}

bool evictions_have_hit(const struct evictions *evictions, size_t database, const char *name)
{
    const struct known_key *key = find_key(evictions, database, text_from(name));

    return key != NULL && key->was_evicted;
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
