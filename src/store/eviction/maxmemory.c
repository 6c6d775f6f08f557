#include "store/eviction/maxmemory.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/buffer.h"
#include "config/config_keys.h"
#include "store/call.h"
#include "store/feature.h"
#include "store/scripts/error_policy.h"
#include "store/settings.h"
#include "store/waiting/redelivery.h"

#define SCALAR_COUNT 5 /* in the record */
#define SET_FAILED   "ERR CONFIG SET failed (possibly related to argument '%s') - "

const char *const POLICY_NAMES[POLICY_COUNT + 1] = {
    "noeviction",   "allkeys-lru",     "allkeys-lfu",  "allkeys-lrm", "allkeys-random", "volatile-lru", "volatile-lfu",
    "volatile-lrm", "volatile-random", "volatile-ttl", NULL};

enum eviction_policy policy_named(struct text name)
{
    enum eviction_policy policy = 0;
    while (policy < POLICY_COUNT && !text_is(name, POLICY_NAMES[policy]))
        policy++;
    return policy;
}

static enum eviction_policy policy_numbered(uint64_t number)
{
    return number < POLICY_COUNT ? (enum eviction_policy)number : POLICY_NOEVICTION;
}

/* ---- The record ---- */

static void read_budgets(struct maxmemory *settings, struct text numbers, size_t first, bool has_policies)
{
    for (size_t i = 0; i < DATABASE_COUNT; i++) {
        uint64_t budget = text_u64(numbers, first + i), bytes = budget_bytes(budget);
        bool is_valid = has_policies && bytes > 0 && bytes <= BUDGET_BYTES_MAX && budget_policy(budget) < POLICY_COUNT;
        settings->budgets[i] = is_valid ? budget : MIN(budget, BUDGET_BYTES_MAX);
    }
    settings->budget_sum = budgets_sum(settings->budgets);
}

struct maxmemory maxmemory_read(struct text record)
{
    struct maxmemory settings = {.policy = policy_numbered(text_u64(record, 0)),
                                 .needs_maxmemory = text_u64(record, 1) != 0,
                                 .bytes = text_u64(record, 2),
                                 .declared = text_u64(record, 3),
                                 .declared_budgets = text_u64(record, 4)};
    read_budgets(&settings, record, SCALAR_COUNT, true);
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        settings.evicted[i] = text_u64(record, SCALAR_COUNT + DATABASE_COUNT + i);
    return settings;
}

void maxmemory_put(const struct maxmemory *settings, struct mailraft_buffer *record)
{
    uint64_t numbers[SCALAR_COUNT] = {settings->policy, settings->needs_maxmemory, settings->bytes, settings->declared,
                                      settings->declared_budgets};
    static_assert(sizeof numbers + sizeof settings->budgets + sizeof settings->evicted == MAXMEMORY_RECORD_BYTES,
                  "the header has the size");
    text_put_u64s(record, numbers, SCALAR_COUNT);
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        buffer_put_u64(record, settings->budgets[i]);
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        buffer_put_u64(record, settings->evicted[i]);
}

uint64_t maxmemory_evicted(const struct maxmemory *settings)
{
    uint64_t count = 0;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        count += settings->evicted[i];
    return count;
}

bool maxmemory_take_answer(struct text *answer, struct maxmemory *settings)
{
    if (answer->size <= MAXMEMORY_RECORD_BYTES || answer->bytes[0] != 'M')
        return false;
    *settings = maxmemory_read(text_behind(*answer, 1));
    *answer = text_behind(*answer, 1 + MAXMEMORY_RECORD_BYTES);
    return true;
}

struct maxmemory maxmemory_load(const struct databases *databases)
{
    return maxmemory_read(setting_record(databases, text_from(MAXMEMORY_SETTING)));
}

/* The limit does not count, because a full store must be able to get a policy. */
void maxmemory_save(struct databases *databases, const struct maxmemory *settings, uint64_t index)
{
    struct mailraft_buffer record = {.bytes = NULL};
    maxmemory_put(settings, &record);
    keyspace_put(databases_at(databases, KEYSPACE_SETTINGS), text_from(MAXMEMORY_SETTING), text_from_buffer(&record),
                 false, index);
    buffer_fini(&record);
}

/* ---- The operations ---- */

void maxmemory_put_answer(struct store_call *call)
{
    struct maxmemory settings = maxmemory_load(call->databases);
    mailraft_buffer_put(call->out, "M", 1);
    maxmemory_put(&settings, call->out);
}

void store_get_settings(struct store_call *call)
{
    maxmemory_put_answer(call);
    store_get_events(call);
    struct text patterns = redelivery_patterns(call);
    if (patterns.size > 0)
        reply_put_bulk(call->out, patterns.bytes, patterns.size);
    enum script_errors script_errors = error_policy_load(call->databases, call->feature_level);
    if (script_errors != SCRIPT_ERRORS_UNDO)
        reply_put_simple(call->out, SCRIPT_ERRORS_NAMES[script_errors]);
}

static bool check_bytes(uint64_t bytes, uint64_t capacity, uint64_t capacity_max, struct mailraft_buffer *error)
{
    capacity = MAX(capacity, capacity_max);
    if (bytes > capacity && capacity_max != 0)
        reply_put_error(error, SET_FAILED "this machine can hold at most %" PRIu64 " bytes of data", "maxmemory",
                        capacity);
    else if (bytes > capacity)
        reply_put_error(error,
                        SET_FAILED "the members can hold at most %" PRIu64
                                   " bytes. For more, raise max_memory_bytes in their configs, or the maxmemory "
                                   "with which a lone node starts",
                        "maxmemory", capacity);
    return bytes <= capacity;
}

static bool check_budgets(const struct maxmemory *settings, uint64_t capacity, struct mailraft_buffer *error)
{
    uint64_t most = budgets_sum_max(maxmemory_limit(settings, capacity));
    if (settings->budget_sum > most)
        reply_put_error(
            error, SET_FAILED "the budgets together may take three quarters of maxmemory, which is %" PRIu64 " bytes",
            "cache-databases", most);
    return settings->budget_sum <= most;
}

/* A client of a cache is shown the cache's policy. Writing that back would let all other databases evict. */
static bool check_database(const struct store_call *call, const struct maxmemory *settings)
{
    size_t database = keyspace_number(call->keyspace);
    if (pool_of(settings, database) == POOL_COMMON)
        return true;
    reply_put_error(call->out,
                    SET_FAILED "database %zu has a budget and its own policy. To set the policy of the other "
                               "databases, select one of them",
                    "maxmemory-policy", database);
    return false;
}

/* Returns maxmemory after a CONFIG SET. 0 removes a lowered limit. If a lone node has none, 0 lifts the limit of its
 * config, as in Redis. */
static uint64_t new_limit(const struct maxmemory *settings, struct text bytes, uint64_t capacity_max)
{
    uint64_t wanted = text_u64(bytes, 0), configured = text_u64(bytes, 1);
    bool is_lowered = settings->bytes != 0 && settings->bytes < configured;
    return wanted == 0 && !is_lowered && capacity_max > configured ? capacity_max : wanted;
}

/* Returns whether a new maxmemory is only what CONFIG GET has shown, and is not saved. policy: as for change(). */
static bool is_written_back(const struct store_call *call, struct maxmemory settings, struct text bytes,
                            struct text policy)
{
    bool is_limit = text_u64(bytes, 0) == maxmemory_limit(&settings, call->limit);
    if (policy.size > 0) {
        settings.policy = policy_numbered(text_u64(policy, 0));
        settings.needs_maxmemory = text_u64(policy, 1) != 0;
    }
    if (is_limit && call->feature_level >= FEATURE_SAVED_LIMIT) /* saving it would wake a policy that rests */
        return settings.policy != POLICY_NOEVICTION && !maxmemory_has_policy(&settings);
    return (settings.bytes == 0 && text_u64(bytes, 0) == text_u64(bytes, 1)) ||
           (is_limit && call->feature_level >= FEATURE_SETTINGS);
}

/* Changes all settings or none. The arguments are those of STORE_SET_SETTINGS. Replies only with an error. */
static bool change(struct store_call *call, struct text bytes, struct text policy, struct text budgets)
{
    char text[BUDGETS_TEXT_MAX];
    struct maxmemory settings = maxmemory_load(call->databases);
    uint64_t capacity_max = call->feature_level >= FEATURE_RAISED_LIMIT ? text_u64(bytes, 2) : 0;
    if (is_written_back(call, settings, bytes, policy))
        bytes = text_from("");
    if (!check_bytes(text_u64(bytes, 0), call->limit, capacity_max, call->out) ||
        (policy.size > 0 && !check_database(call, &settings)))
        return false;
    if (bytes.size > 0)
        settings.bytes = new_limit(&settings, bytes, capacity_max);
    if (policy.size > 0) {
        settings.policy = policy_numbered(text_u64(policy, 0));
        settings.needs_maxmemory = text_u64(policy, 1) != 0;
    }
    if (budgets.size > 0)
        read_budgets(&settings, budgets, 0, call->op != STORE_SET_SETTINGS);
    if (budgets.size > 0 && !check_budgets(&settings, MAX(call->limit, MIN(settings.bytes, capacity_max)), call->out))
        return false;
    snprintf(text, sizeof text, "%" PRIu64, settings.bytes);
    if (bytes.size > 0)
        setting_set(call, MAXMEMORY_SETTING, text_from(text));
    if (policy.size > 0)
        setting_set(call, POLICY_SETTING, text_from(POLICY_NAMES[settings.policy]));
    if (budgets.size > 0)
        setting_set(call, CACHES_SETTING, text_from(budgets_text(settings.budgets, text)));
    maxmemory_save(call->databases, &settings, call->index);
    return true;
}

bool maxmemory_set(struct store_call *call)
{
    if (!change(call, call->arguments[0], call->arguments[1], call->arguments[2]))
        return false;
    struct store_call events = *call;
    events.arguments += 3;
    if (call->count > 3)
        store_set_events(&events);
    else
        reply_put_simple(call->out, "OK");
    return true;
}

void store_set_settings(struct store_call *call)
{
    maxmemory_set(call);
}

static void declare_policy(struct maxmemory *settings, struct text numbers)
{
    uint64_t declared = text_u64(numbers, 0);
    if (declared != settings->declared)
        settings->policy = declared > 0 ? policy_numbered(declared - 1) : POLICY_NOEVICTION;
    settings->declared = declared;
    settings->needs_maxmemory = text_u64(numbers, 1) != 0;
    if (text_u64(numbers, 2) != 0)
        settings->bytes = 0;
}

/* Budgets that are too large for the smallest member shrink (pools.h), because nobody is there to take a refusal. */
static void declare_budgets(struct maxmemory *settings, struct text numbers, bool has_policies)
{
    struct maxmemory declared = *settings;
    read_budgets(&declared, numbers, 0, has_policies);
    declared.declared_budgets = budgets_checksum(declared.budgets);
    if (declared.declared_budgets != settings->declared_budgets)
        *settings = declared;
}

/* Applies a declaration by the rule of store/settings.h. The node repeats it there for what its config omits. */
static void pass_declaration(struct store_call *call, const struct maxmemory *settings)
{
    char text[BUDGETS_TEXT_MAX];
    struct maxmemory declared = *settings;
    read_budgets(&declared, call->arguments[1], 0, true);
    if (text_u64(call->arguments[0], 0) > 0) {
        setting_declare(call, POLICY_SETTING, text_from(POLICY_NAMES[policy_numbered(settings->declared - 1)]));
        maxmemory_let_rest(call, settings->needs_maxmemory);
    }
    if (call->arguments[1].size > 0)
        setting_declare(call, CACHES_SETTING, text_from(budgets_text(declared.budgets, text)));
}

void store_declare_settings(struct store_call *call)
{
    struct maxmemory settings = maxmemory_load(call->databases);
    if (call->arguments[0].size > 0)
        declare_policy(&settings, call->arguments[0]);
    if (call->arguments[1].size > 0)
        declare_budgets(&settings, call->arguments[1], call->op == STORE_DECLARE_POLICIES);
    if (call->feature_level >= FEATURE_SETTINGS)
        pass_declaration(call, &settings);
    else
        maxmemory_save(call->databases, &settings, call->index);
    call->must_answer = true;
    store_get_settings(call);
}

/* ---- The part of these settings in store/settings.h ---- */

bool maxmemory_has_setting(struct text name)
{
    return text_equals_string(name, MAXMEMORY_SETTING) || text_equals_string(name, POLICY_SETTING) ||
           text_equals_string(name, CACHES_SETTING);
}

static uint64_t size_of(struct text value)
{
    return (uint64_t)MAX(config_size_of(value.bytes, value.size), 0);
}

bool maxmemory_configure(struct store_call *call)
{
    struct text node = call->arguments[0], bytes = {NULL, 0}, policy = bytes, budgets = bytes;
    uint64_t sizes[] = {0, text_u64(node, NODE_MEMORY_BYTES), text_u64(node, NODE_CAPACITY_MAX)};
    uint64_t choice[] = {0, text_u64(node, NODE_NEEDS_MAXMEMORY)}, numbers[DATABASE_COUNT];
    for (const struct text *name = call->arguments + 2; name < call->arguments + call->count; name += 3) {
        if (text_equals_string(*name, MAXMEMORY_SETTING) && bytes.size == 0) {
            sizes[0] = size_of(name[1]);
            bytes = text_from_u64s(sizes, 3);
        } else if (text_equals_string(*name, POLICY_SETTING) && policy.size == 0) {
            choice[0] = policy_named(name[1]);
            policy = text_from_u64s(choice, 2);
        } else if (text_equals_string(*name, CACHES_SETTING)) {
            budgets_read(name[1], numbers);
            budgets = text_from_u64s(numbers, DATABASE_COUNT);
        }
    }
    return bytes.size + policy.size + budgets.size == 0 || change(call, bytes, policy, budgets);
}

void maxmemory_follow(struct store_call *call, struct text name, struct setting setting)
{
    if (!maxmemory_has_setting(name))
        return;
    struct maxmemory settings = maxmemory_load(call->databases);
    if (text_equals_string(name, MAXMEMORY_SETTING)) {
        settings.bytes = size_of(setting.value);
    } else if (text_equals_string(name, CACHES_SETTING)) {
        budgets_read(setting.value, settings.budgets);
        settings.declared_budgets = setting.declared != setting_checksum(text_from("")) ? setting.declared : 0;
    } else {
        settings.policy = policy_numbered(policy_named(setting.value));
        settings.declared = POLICY_COUNT;
        while (settings.declared > 0 &&
               setting_checksum(text_from(POLICY_NAMES[settings.declared - 1])) != setting.declared)
            settings.declared--;
    }
    maxmemory_save(call->databases, &settings, call->index);
}

void maxmemory_let_rest(struct store_call *call, bool needs_maxmemory)
{
    struct maxmemory settings = maxmemory_load(call->databases);
    if (settings.policy == POLICY_NOEVICTION || settings.needs_maxmemory == needs_maxmemory)
        return;
    settings.needs_maxmemory = needs_maxmemory;
    maxmemory_save(call->databases, &settings, call->index);
}

bool maxmemory_must_keep(const struct databases *databases, struct text name)
{
    struct maxmemory settings = maxmemory_load(databases);
    return text_equals_string(name, CACHES_SETTING) && settings.budget_sum > 0 && settings.policy != POLICY_NOEVICTION;
}
