/* Tests of the saved settings, on the stores of a leader and a follower. */
#include "store/settings.h"

#include <string.h>

#include "check.h"
#include "store/feature.h"
#include "store/scripts/error_policy.h"
#include "store/waiting/redelivery.h"
#include "unit/lib/twin_stores.h"

#define NONE NULL

static uint64_t members[4], member_count, config_index;

static void list_members(const char *ids)
{
    for (member_count = 0; ids[member_count] != '\0'; member_count++)
        members[member_count] = (uint64_t)(ids[member_count] - '0');
}

static void open_twins(void)
{
    twins_open(1000000);
    list_members("123");
}

TestSuite(settings, .init = open_twins, .fini = twins_close);

/* id: 0 for CONFIG SET. */
static const char *save(uint64_t id, char action, const char *name, const char *value)
{
    uint64_t node[NODE_MEMBERS + 4] = {[NODE_MEMBER_ID] = id, [NODE_CONFIG_INDEX] = config_index};
    memcpy(node + NODE_MEMBERS, members, sizeof members);
    struct text arguments[] = {text_from_u64s(node, NODE_MEMBERS + member_count),
                               {(const uint8_t *)&action, 1},
                               text_from(name),
                               text_from(value)};
    twins_run_op(STORE_SAVE_SETTINGS, arguments, 4);
    return twins_answer();
}

static void set(const char *name, const char *value)
{
    cr_assert_str_eq(save(0, SETTING_SET, name, value), "+OK");
}

static const char *start(uint64_t id, const char *name, const char *value)
{
    return save(id, value != NONE ? SETTING_DECLARE : SETTING_OMIT, name, value != NONE ? value : "");
}

static void start_all(const char *name, const char *value)
{
    for (size_t i = 0; i < member_count; i++)
        start(members[i], name, value);
}

/* Returns a setting's value, or "default". */
static const char *get(const char *name)
{
    static char value[SETTING_BYTES_MAX];
    twins_run_op(STORE_READ_SETTINGS, (struct text[]){text_from(name)}, 1);
    struct text rest = text_from_buffer(&twins.answer);
    cr_assert(maxmemory_take_answer(&rest, &(struct maxmemory){.bytes = 0}));
    text_take_until(&rest, '\n');
    if (text_begins(text_take_until(&rest, '\n'), "$-1"))
        return "default";
    snprintf(value, sizeof value, "%.*s", (int)rest.size - 2, (const char *)rest.bytes);
    return value;
}

Test(settings, a_setting_needs_no_code_in_the_store)
{
    cr_assert_str_eq(get("colour"), "default");
    set("colour", "");
    cr_assert_str_eq(get("colour"), "");
    start(1, "colour", "red");
    cr_assert_str_eq(get("colour"), "red");
}

Test(settings, a_value_of_a_config_lasts_until_all_members_have_declared_and_none_has_it)
{
    start(1, "colour", "red");
    start(2, "colour", "blue");
    start(2, "colour", NONE);
    cr_assert_str_eq(get("colour"), "blue");
    start(1, "colour", NONE);
    cr_assert_str_eq(get("colour"), "blue");
    cr_assert_str_eq(start(3, "colour", NONE), "+e");
    cr_assert_str_eq(get("colour"), "default");
}

Test(settings, config_set_outlasts_restarts_and_removal_but_not_a_new_declaration)
{
    start_all("colour", "red");
    set("colour", "green");
    start_all("colour", "red");
    start_all("colour", NONE);
    cr_assert_str_eq(get("colour"), "green");
    start(1, "colour", "red");
    cr_assert_str_eq(get("colour"), "red");
}

Test(settings, only_a_newer_list_of_members_ends_a_declaration)
{
    config_index = 20;
    start_all("colour", NONE);
    start(3, "colour", "red");
    list_members("12");
    config_index = 10;
    start(1, "colour", NONE);
    cr_assert_str_eq(get("colour"), "red");
    config_index = 30;
    start(1, "colour", NONE);
    cr_assert_str_eq(get("colour"), "default");
}

Test(settings, omitted_budgets_stay_while_a_policy_evicts)
{
    start_all(CACHES_SETTING, "1=1000");
    set(POLICY_SETTING, "allkeys-lru");
    start_all(CACHES_SETTING, NONE);
    cr_assert_str_eq(twins_answer(), "+k");
    cr_assert_str_eq(get(CACHES_SETTING), "1=1000");
    set(POLICY_SETTING, "noeviction");
    cr_assert_str_eq(start(1, CACHES_SETTING, NONE), "+e");
}

Test(settings, setting_maxmemory_to_the_limit_in_effect_saves_it_from_level_12)
{
    char limit[30];
    snprintf(limit, sizeof limit, "%llu", (unsigned long long)twins.proposal.memory_bytes_max);
    twins.proposal.feature_level = FEATURE_SAVED_LIMIT - 1;
    set(MAXMEMORY_SETTING, limit);
    cr_assert_str_eq(get(MAXMEMORY_SETTING), "default");
    twins.proposal.feature_level = FEATURE_SAVED_LIMIT;
    set(MAXMEMORY_SETTING, limit);
    cr_assert_str_eq(get(MAXMEMORY_SETTING), limit);
    set(MAXMEMORY_SETTING, "1mb");
    cr_assert_str_eq(get(MAXMEMORY_SETTING), "1048576");
}

/* ---- The older operations ---- */

static void declare_patterns(const char *patterns)
{
    twins_run_op(STORE_DECLARE_REDELIVERY, (struct text[]){text_from(patterns)}, 1);
}

static void set_patterns(const char *patterns)
{
    struct text none = text_from("");
    twins_run_op(STORE_SET_REDELIVERY, (struct text[]){text_from(patterns), none, none, none}, 4);
}

Test(settings, the_upgrade_finds_out_where_each_value_came_from)
{
    static const struct {
        const char *declared, *set, *upgraded, *removed;
    } CASES[] = {{NONE, NONE, "default", "default"},
                 {NONE, "", "default", "default"},
                 {"", NONE, "", "default"},
                 {"a", NONE, "a", "default"},
                 {"a", "a", "a", "default"},
                 {"a", "b", "b", "b"},
                 {"a", "", "", ""},
                 {NONE, "b", "b", "b"}};
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        twins_close();
        twins_open(1000000);
        twins.proposal.feature_level = FEATURE_SETTINGS - 1;
        if (CASES[i].declared != NONE)
            declare_patterns(CASES[i].declared);
        if (CASES[i].set != NONE)
            set_patterns(CASES[i].set);
        twins.proposal.feature_level = FEATURE_SETTINGS;
        start(1, REDELIVERY_SETTING, CASES[i].declared);
        cr_expect_str_eq(get(REDELIVERY_SETTING), CASES[i].upgraded, "case %zu", i);
        start_all(REDELIVERY_SETTING, NONE);
        cr_expect_str_eq(get(REDELIVERY_SETTING), CASES[i].removed, "case %zu", i);
    }
}

Test(settings, the_old_default_of_script_errors_counts_as_set_if_it_has_a_record)
{
    struct text none = text_from("");
    twins.proposal.feature_level = FEATURE_SETTINGS - 1;
    twins_run_op(STORE_SET_SCRIPT_ERRORS, (struct text[]){none, none, none, none}, 4);
    twins.proposal.feature_level = FEATURE_SETTINGS;
    start_all(SCRIPT_ERRORS_SETTING, NONE);
    cr_assert_str_eq(get(SCRIPT_ERRORS_SETTING), "undo");
}

Test(settings, the_older_operations_of_a_node_that_is_behind_follow_the_new_rule)
{
    start_all(REDELIVERY_SETTING, "a");
    set_patterns("b");
    declare_patterns("a");
    start_all(REDELIVERY_SETTING, NONE);
    cr_assert_str_eq(get(REDELIVERY_SETTING), "b");
    declare_patterns("c");
    cr_assert_str_eq(get(REDELIVERY_SETTING), "c");
}
