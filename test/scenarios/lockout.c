/* Scenarios in which the very first change of the users locks strangers out, and one node misses it. The swarm seldom
 * has such a node, because each new connection lets a node ask for the users. */
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "store/feature.h"

#define NOAUTH "-NOAUTH Authentication required."

TestSuite(lockout, .timeout = 120);

static struct sim *open_at_level(uint32_t level)
{
    struct sim *sim = sim_new(1);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.feature_allowed = level;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, SECOND);
    return sim;
}

static void lock(struct sim *sim)
{
    struct caller *admin = caller_open(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(admin, "ACL SETUSER default off"), "OK");
    caller_close(admin);
}

Test(lockout, the_store_refuses_a_stranger_whose_node_has_never_heard_of_users)
{
    struct sim *sim = open_at_level(FEATURE_USERS);
    raft_id follower = sim_leader(sim) % 3 + 1;
    sim_disk_hang(sim, follower, true);
    lock(sim);
    struct caller *stranger = caller_open(sim, follower);
    caller_say(stranger, "SET a 1"); /* first, because the node hears of the users while a local read waits */
    cr_assert_str_eq(caller_wait(stranger), NOAUTH);
    caller_say(stranger, "GET a");
    cr_assert_str_eq(caller_wait(stranger), NOAUTH);
    caller_close(stranger);
    sim_free(sim);
}

static bool has_asked(struct sim *sim, void *node)
{
    return sim_server(sim, *(const raft_id *)node)->forwarding.bytes > 0;
}

/* The node is cut off just when it asks for the users. So it gets an answer from before the lock when it comes back. */
Test(lockout, without_stamps_a_node_that_was_cut_off_asks_before_it_passes_on_a_command)
{
    struct sim *sim = open_at_level(FEATURE_USERS - 1);
    raft_id away = sim_leader(sim) % 3 + 1;
    cr_assert(sim_run_until(sim, SECOND, has_asked, &away));
    sim_isolate(sim, away);
    lock(sim);
    sim_run_us(sim, SECOND);
    struct caller *stranger = caller_open(sim, away);
    caller_say(stranger, "INCR a");
    sim_run_us(sim, 10 * MS);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(stranger), NOAUTH);
    caller_close(stranger);
    sim_free(sim);
}
