/* Scenarios in which a member is short of real memory (raft/repair/growth.h). */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/call.h"

#define SHORT "-" STORE_OOM STORE_OOM_SHORT

static struct sim *sim;
static struct caller *caller;
static raft_id small; /* a follower */

static void set_headroom(int64_t bytes)
{
    sim_machine(sim, small)->life->headroom.bytes = bytes;
    sim_run_us(sim, SECOND);
}

static void begin(void)
{
    sim = served_cluster_patient(1, 5, 10 * SECOND);
    small = sim_leader(sim) % 5 + 1;
    caller = caller_open(sim, small % 5 + 1);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE old 9999 v"), "10000");
}

static void end(void)
{
    caller_close(caller);
    sim_free(sim);
}

TestSuite(shortage, .init = begin, .fini = end, .timeout = 60);

Test(shortage, the_data_grow_only_by_the_headroom_of_the_smallest_member)
{
    set_headroom(1000);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 1999 v"), SHORT);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 499 v"), "500");
    set_headroom(HEADROOM_PLENTY);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 1999 v"), "2000");
}

Test(shortage, a_deletion_that_frees_no_real_memory_makes_no_room)
{
    set_headroom(-1);
    cr_assert_str_eq(caller_ask(caller, "DEL old"), "1");
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(caller_ask(caller, "SET new v"), SHORT);
}

Test(shortage, the_stop_outlasts_the_leader_but_not_the_small_member)
{
    set_headroom(-100000);
    sim_kill(sim, sim_leader(sim));
    cr_assert_str_eq(caller_ask(caller, "STRLEN old"), "10000");
    served_settle(sim);
    cr_assert_str_eq(caller_ask(caller, "SET new v"), SHORT);
    sim_kill(sim, small);
    sim_run_us(sim, 3 * SECOND);
    cr_assert_str_eq(caller_ask(caller, "SET new v"), "OK");
}
