#include "store/eviction/maxmemory.h"

#include <inttypes.h>

#include "base/buffer.h"
#include "store/call.h"

#define RECORD_KEY "maxmemory"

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

struct maxmemory maxmemory_read(struct text record)
{
    return (struct maxmemory){policy_numbered(text_u64(record, 0)), text_u64(record, 1) != 0, text_u64(record, 2),
                              text_u64(record, 3), text_u64(record, 4)};
}

void maxmemory_put(const struct maxmemory *settings, struct mailraft_buffer *record)
{
    uint64_t numbers[] = {settings->policy, settings->needs_maxmemory, settings->bytes, settings->declared,
                          settings->evicted};
    _Static_assert(sizeof numbers == MAXMEMORY_RECORD_BYTES, "the header has the size");
    text_put_u64s(record, numbers, sizeof numbers / sizeof *numbers);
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
    const struct key *key = keyspace_find(databases_at(databases, KEYSPACE_SETTINGS), text_from(RECORD_KEY));
    return maxmemory_read(key != NULL && key_type(key) == TYPE_STRING ? key_value(key) : text_from(""));
}

/* The limit does not count, because a full store must be able to get a policy. */
void maxmemory_save(struct databases *databases, const struct maxmemory *settings, uint64_t index)
{
    struct mailraft_buffer record = {.bytes = NULL};
    maxmemory_put(settings, &record);
    keyspace_put(databases_at(databases, KEYSPACE_SETTINGS), text_from(RECORD_KEY), text_from_buffer(&record), false,
                 index);
    buffer_fini(&record);
}

/* ---- The operations ---- */

void store_get_settings(struct store_call *call)
{
    struct maxmemory settings = maxmemory_load(call->databases);
    mailraft_buffer_put(call->out, "M", 1);
    maxmemory_put(&settings, call->out);
    store_get_events(call);
}

static bool check_bytes(uint64_t bytes, uint64_t capacity, struct mailraft_buffer *error)
{
    if (bytes > capacity)
        reply_put_error(error,
                        "ERR CONFIG SET failed (possibly related to argument 'maxmemory') - the members can hold at "
                        "most %" PRIu64 " bytes. For more, raise max_memory_bytes in their configs, or the maxmemory "
                        "with which a lone node starts",
                        capacity);
    return bytes <= capacity;
}

void store_set_settings(struct store_call *call)
{
    struct text bytes = call->arguments[0], policy = call->arguments[1];
    struct maxmemory settings = maxmemory_load(call->databases);
    if (settings.bytes == 0 && text_u64(bytes, 0) == text_u64(bytes, 1))
        bytes = text_from(""); /* the client writes back what CONFIG GET has shown */
    if (!check_bytes(text_u64(bytes, 0), call->limit, call->out))
        return;
    if (bytes.size > 0)
        settings.bytes = text_u64(bytes, 0);
    if (policy.size > 0) {
        settings.policy = policy_numbered(text_u64(policy, 0));
        settings.needs_maxmemory = text_u64(policy, 1) != 0;
    }
    maxmemory_save(call->databases, &settings, call->index);
    struct store_call events = *call;
    events.arguments += 2;
    if (call->count > 2)
        store_set_events(&events);
    else
        reply_put_simple(call->out, "OK");
}

void store_declare_policy(struct store_call *call)
{
    struct maxmemory settings = maxmemory_load(call->databases);
    uint64_t declared = text_u64(call->arguments[0], 0);
    if (declared != settings.declared)
        settings.policy = declared > 0 ? policy_numbered(declared - 1) : POLICY_NOEVICTION;
    settings.declared = declared;
    settings.needs_maxmemory = text_u64(call->arguments[0], 1) != 0;
    if (text_u64(call->arguments[0], 2) != 0)
        settings.bytes = 0;
    maxmemory_save(call->databases, &settings, call->index);
    store_get_settings(call);
}
