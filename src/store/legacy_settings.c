/* legacy_settings.c - reads the records that each setting had below FEATURE_SETTINGS, and works out where their values
 * came from. A value that equals the last declaration came from a config. An old default that nobody has declared was
 * never set. Everything else came from CONFIG SET. */
#include <inttypes.h>
#include <stdio.h>

#include "store/eviction/maxmemory.h"
#include "store/scripts/error_policy.h"
#include "store/settings.h"
#include "store/waiting/channels.h"
#include "store/waiting/redelivery.h"

static_assert(BUDGETS_TEXT_MAX <= SETTING_BYTES_MAX && REDELIVERY_BYTES_MAX <= SETTING_BYTES_MAX, "all values fit");

static struct setting upgraded(struct text value, uint64_t declared, bool is_old_default)
{
    if (declared == 0 && is_old_default)
        return (struct setting){.value = text_from("")};
    return (struct setting){declared == setting_checksum(value) ? ORIGIN_CONFIG : ORIGIN_COMMAND, declared, 0, value};
}

/* declared: 1 plus the position of the choice that was declared last, or 0. */
static uint64_t checksum_of_choice(const char *const *names, uint64_t count, uint64_t declared)
{
    return declared > 0 && declared <= count ? setting_checksum(text_from(names[declared - 1])) : 0;
}

static struct setting load_memory(const struct databases *databases, struct text name, char *text)
{
    struct maxmemory memory = maxmemory_load(databases);
    if (text_equals_string(name, POLICY_SETTING))
        return upgraded(text_from(POLICY_NAMES[memory.policy]),
                        checksum_of_choice(POLICY_NAMES, POLICY_COUNT, memory.declared),
                        memory.policy == POLICY_NOEVICTION);
    if (text_equals_string(name, MAXMEMORY_SETTING)) {
        snprintf(text, SETTING_BYTES_MAX, "%" PRIu64, memory.bytes);
        return upgraded(text_from(text), 0, memory.bytes == 0);
    }
    /* A declared "" left no trace. It must not count as new, or the upgrade would undo CONFIG SET. */
    bool may_be_empty = memory.declared_budgets == 0 && memory.budget_sum > 0;
    return upgraded(text_from(budgets_text(memory.budgets, text)),
                    may_be_empty ? setting_checksum(text_from("")) : memory.declared_budgets, memory.budget_sum == 0);
}

struct setting legacy_setting_load(const struct databases *databases, struct text name, char *text)
{
    if (maxmemory_has_setting(name))
        return load_memory(databases, name, text);
    struct text record = setting_record(databases, name);
    if (text_equals_string(name, EVENTS_SETTING))
        return upgraded(record, 0, record.size == 0);
    if (text_equals_string(name, REDELIVERY_SETTING) && record.size >= REDELIVERY_HEAD_BYTES)
        return upgraded(text_behind(record, REDELIVERY_HEAD_BYTES), text_u64(record, 1),
                        record.size == REDELIVERY_HEAD_BYTES);
    if (text_equals_string(name, SCRIPT_ERRORS_SETTING))
        return upgraded(text_from(SCRIPT_ERRORS_NAMES[text_u64(record, 0) == SCRIPT_ERRORS_KEEP]),
                        checksum_of_choice(SCRIPT_ERRORS_NAMES, SCRIPT_ERRORS_COUNT, text_u64(record, 1)),
                        record.size == 0);
    return (struct setting){.value = text_from("")};
}
