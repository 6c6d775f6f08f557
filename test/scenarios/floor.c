/* Scenarios in which nodes start on data whose level and format are below those that a cluster serves. */
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"

/* Returns a cluster whose nodes have stored a list at this level and format, and have lost power. */
static struct sim *leave_old_data(uint64_t seed, uint32_t level, uint32_t format)
{
    struct sim *sim = sim_new(seed);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.feature_served = settings.feature_allowed = level;
        settings.format_served = settings.format_allowed = format;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    struct caller *caller = caller_open(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(caller, "RPUSH list old"), "1");
    caller_close(caller);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings *settings = &sim_machine(sim, id)->settings;
        sim_power_cut(sim, id);
        settings->feature_served = FEATURE_SERVED;
        settings->feature_allowed = FEATURE_HIGHEST;
        settings->format_served = FORMAT_SERVED;
        settings->format_allowed = FORMAT_HIGHEST;
    }
    return sim;
}

/* The clients ask at once, so their commands would meet the old level if nothing held them back. */
Test(floor, a_majority_raises_old_data_before_it_serves_and_all_members_raise_it_further)
{
    for (uint32_t seed = 0; seed < 10; seed++) {
        struct sim *sim = leave_old_data(seed, FEATURE_TYPES + seed % 5, seed % 5 + (seed % 5 > 0));
        raft_id absent = (raft_id)seed % 3 + 1, first = absent % 3 + 1, second = first % 3 + 1;
        sim_restart(sim, first);
        sim_restart(sim, second);
        sim_run_us(sim, 50 * MS);
        struct caller *callers[] = {caller_open(sim, first), caller_open(sim, second)};
        for (int i = 0; i < 2; i++)
            caller_say(callers[i], "CONFIG SET redeliver-pops jobs");
        for (int i = 0; i < 2; i++) {
            cr_assert_str_eq(caller_wait(callers[i]), "OK", "seed %u", seed);
            cr_assert_str_eq(caller_ask(callers[i], "LRANGE list 0 -1"), "[\"old\"]");
            caller_close(callers[i]);
        }
        cr_assert_eq(sim_server(sim, first)->configuration.feature_level, FEATURE_SERVED);
        cr_assert_eq(sim_server(sim, first)->format, FORMAT_SERVED);
        sim_restart(sim, absent);
        sim_run_us(sim, 2 * SECOND);
        cr_assert_eq(sim_server(sim, absent)->configuration.feature_level, FEATURE_HIGHEST);
        sim_free(sim);
    }
}
