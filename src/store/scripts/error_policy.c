#include "store/scripts/error_policy.h"

#include "store/call.h"
#include "store/eviction/maxmemory.h"
#include "store/feature.h"
#include "store/operations.h"
#include "store/settings.h"
#include "store/waiting/redelivery.h"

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

enum script_errors error_policy_load(const struct databases *databases, uint32_t level)
{
    struct setting setting = setting_load(databases, SCRIPT_ERRORS_SETTING);
    if (setting.origin == ORIGIN_DEFAULT && level >= FEATURE_SAFE_JOBS)
        setting.value = text_from(SCRIPT_ERRORS_DEFAULT);
    return error_policy_named(setting.value) == SCRIPT_ERRORS_KEEP ? SCRIPT_ERRORS_KEEP : SCRIPT_ERRORS_UNDO;
}

static uint64_t last_declaration(const struct store_call *call)
{
    return text_u64(setting_record(call->databases, text_from(SCRIPT_ERRORS_SETTING)), 1);
}

/* Ignores the memory limit, so that the setting can be changed on a full node. */
static void save_record(struct store_call *call, enum script_errors policy, uint64_t declared)
{
    uint64_t numbers[] = {policy, declared};
    keyspace_put(databases_at(call->databases, KEYSPACE_SETTINGS), text_from(SCRIPT_ERRORS_SETTING),
                 text_from_u64s(numbers, 2), false, call->index);
}

void store_set_script_errors(struct store_call *call)
{
    enum script_errors policy = policy_in(call->arguments[0]);
    bool sets_patterns = text_u64(call->arguments[0], 1) != 0;
    struct store_call others = *call;
    others.op = STORE_SET_POLICIES;
    others.arguments++;
    others.count--;
    if (sets_patterns && (int)others.count + 1 < -STORE_OPERATIONS[STORE_SET_REDELIVERY].arity)
        store_put_syntax_error(call);
    else if ((sets_patterns ? redelivery_set(&others) : maxmemory_set(&others)) &&
             !setting_set(call, SCRIPT_ERRORS_SETTING, text_from(SCRIPT_ERRORS_NAMES[policy])))
        save_record(call, policy, last_declaration(call));
}

void store_declare_script_errors(struct store_call *call)
{
    enum script_errors policy = policy_in(call->arguments[0]);
    uint64_t declared = 1 + (uint64_t)policy;
    if (!setting_declare(call, SCRIPT_ERRORS_SETTING, text_from(SCRIPT_ERRORS_NAMES[policy])) &&
        declared != last_declaration(call))
        save_record(call, policy, declared);
    reply_put_simple(call->out, "OK");
}
