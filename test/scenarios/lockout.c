/* Scenarios in which the very first change of the users locks strangers out, and one node misses it. The swarm seldom
 * has such a node, because each new connection lets a node ask for the users. */
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

#define NOAUTH "-NOAUTH Authentication required."

TestSuite(lockout, .timeout = 120);

static void lock(struct sim *sim)
{
    struct caller *admin = caller_open(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(admin, "ACL SETUSER default off"), "OK");
    caller_close(admin);
}

Test(lockout, the_store_refuses_a_stranger_whose_node_has_never_heard_of_users)
{
    struct sim *sim = served_cluster(1, 3);
    sim_run_us(sim, SECOND);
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
