/* Scenarios in which nodes restart with differing configs, while clients use CONFIG SET. */
#include <string.h>

#include "check.h"
#include "redis/queue/settings.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define NODES   3
#define OMITTED 0

static const enum eviction_policy VALUES[] = {POLICY_NOEVICTION, POLICY_ALLKEYS_LRU, POLICY_VOLATILE_TTL};

static struct first_settings configs[NODES + 2];

/* The rule of the manual for one setting. A value is 1 plus a position in VALUES. */
static struct model {
    int value, declared, configs[NODES + 2];
    bool is_from_config;
} model;

static void write_config(raft_id id, int value)
{
    configs[id] = (struct first_settings){.has_policy = value != OMITTED, .policy = VALUES[value - (value > 0)]};
    model.configs[id] = value;
    if (value != OMITTED && value != model.declared) {
        model.value = model.declared = value;
        model.is_from_config = true;
    }
}

static void forget_if_omitted(void)
{
    for (raft_id id = 1; id <= NODES + 1; id++)
        if (model.configs[id] != OMITTED)
            return;
    model.declared = OMITTED;
    model.value = model.is_from_config ? OMITTED : model.value;
}

static void restart(struct sim *sim, raft_id id, int value)
{
    write_config(id, value);
    sim_power_cut(sim, id);
    sim_restart(sim, id);
    served_settle(sim);
    sim_run_us(sim, SECOND);
}

static void assert_reply(struct sim *sim, raft_id id, const char *command, const char *argument, const char *reply)
{
    struct caller *caller = caller_open(sim, id);
    cr_assert_str_eq(caller_ask(caller, "%s %s", command, argument), reply, "seed %d", (int)sim->seed);
    caller_close(caller);
}

static void assert_model(struct sim *sim, raft_id id)
{
    char reply[100];
    snprintf(reply, sizeof reply, "[\"maxmemory-policy\", \"%s\"]",
             POLICY_NAMES[VALUES[model.value - (model.value > 0)]]);
    assert_reply(sim, id, "CONFIG GET", "maxmemory-policy", reply);
}

static struct sim *begin(uint64_t seed)
{
    struct sim *sim = sim_new(seed);
    model = (struct model){.value = OMITTED};
    memset(configs, 0, sizeof configs);
    sim->configs = configs;
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= NODES; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, NODES);
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, SECOND);
    return sim;
}

Test(settings, follow_the_restart_rule_with_differing_configs)
{
    for (uint64_t seed = 0; seed < 18; seed++) {
        struct sim *sim = begin(seed);
        for (int step = 0; step < 24; step++) {
            raft_id id = (raft_id)sim_draw(sim, 1, NODES + 1);
            int value = (int)sim_draw(sim, 1, 4);
            if (sim_chance(sim, 0.15)) {
                assert_reply(sim, id, "CONFIG SET maxmemory-policy", POLICY_NAMES[VALUES[value - 1]], "OK");
                model.value = value;
                model.is_from_config = false;
            } else {
                restart(sim, id, sim_chance(sim, step < 8 ? 0.3 : 0.7) ? OMITTED : value);
                forget_if_omitted();
            }
            assert_model(sim, (raft_id)sim_draw(sim, 1, NODES + 1));
        }
        sim_free(sim);
    }
}

Test(settings, a_removed_member_holds_its_setting_until_another_member_restarts)
{
    struct sim *sim = begin(1);
    restart(sim, 3, 2);
    restart(sim, 1, OMITTED);
    assert_reply(sim, 1, "RAFT REMOVE", "3", "OK");
    sim_run_us(sim, 10 * SECOND);
    assert_model(sim, 2);
    if (sim_lives(sim, 3))
        sim_kill(sim, 3);
    restart(sim, 2, OMITTED);
    model.value = OMITTED;
    assert_model(sim, 1);
    sim_free(sim);
}
