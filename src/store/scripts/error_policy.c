#include "store/scripts/error_policy.h"

#include "store/call.h"
#include "store/eviction/maxmemory.h"
#include "store/operations.h"
#include "store/waiting/redelivery.h"

#define RECORD_KEY "script-errors"

const char *const SCRIPT_ERRORS_NAMES[SCRIPT_ERRORS_COUNT + 1] = {"undo", "keep", NULL};

enum script_errors error_policy_named(struct text name)
{
    enum script_errors policy = 0;
    while (policy < SCRIPT_ERRORS_COUNT && !text_is(name, SCRIPT_ERRORS_NAMES[policy]))
        policy++;
    return policy;
}

/* Reads the first u64 of a record or an argument. Any bytes give a valid policy. */
static enum script_errors policy_in(struct text numbers)
{
    return text_u64(numbers, 0) == SCRIPT_ERRORS_KEEP ? SCRIPT_ERRORS_KEEP : SCRIPT_ERRORS_UNDO;
}

static struct text load_record(const struct databases *databases)
{
    const struct key *key = keyspace_find(databases_at(databases, KEYSPACE_SETTINGS), text_from(RECORD_KEY));
    return key != NULL && key_type(key) == TYPE_STRING ? key_value_at(key, 0) : text_from("");
}

enum script_errors error_policy_load(const struct databases *databases)
{
    return policy_in(load_record(databases));
}

/* Ignores the memory limit, so that the setting can be changed on a full node. */
static void save_record(struct store_call *call, enum script_errors policy, uint64_t declared)
{
    uint64_t numbers[] = {policy, declared};
    keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), text_from(RECORD_KEY), text_from_u64s(numbers, 2),
                 false, call->index);
}

void store_set_script_errors(struct store_call *call)
{
    bool sets_patterns = text_u64(call->arguments[0], 1) != 0;
    struct store_call others = *call;
    others.op = STORE_SET_POLICIES;
    others.arguments++;
    others.count--;
    if (sets_patterns && (int)others.count + 1 < -STORE_OPERATIONS[STORE_SET_REDELIVERY].arity)
        store_put_syntax_error(call);
    else if (sets_patterns ? redelivery_set(&others) : maxmemory_set(&others))
        save_record(call, policy_in(call->arguments[0]), text_u64(load_record(call->databases), 1));
}

void store_declare_script_errors(struct store_call *call)
{
    enum script_errors policy = policy_in(call->arguments[0]);
    uint64_t declared = 1 + (uint64_t)policy;
    if (declared != text_u64(load_record(call->databases), 1))
        save_record(call, policy, declared);
    reply_put_simple(call->out, "OK");
}
