/* Scenarios in which a member is short of real memory (raft/repair/growth.h). */
#include <stdlib.h>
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

static void delete_old(void)
{
    cr_assert_str_eq(caller_ask(caller, "DEL old"), "1");
    sim_run_us(sim, SECOND);
}

Test(shortage, after_a_deletion_the_data_grow_back_to_their_size_at_the_stop)
{
    set_headroom(100);
    set_headroom(-1000000);
    delete_old();
    sim_kill(sim, sim_leader(sim));
    served_settle(sim);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 8999 v"), "9000");
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE more 1999 v"), SHORT);
}

Test(shortage, a_deletion_also_makes_room_if_a_little_headroom_is_left)
{
    set_headroom(100);
    delete_old();
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 8999 v"), "9000");
}

Test(shortage, the_data_stop_again_if_the_real_memory_grows_further)
{
    set_headroom(-1);
    delete_old();
    cr_assert_str_eq(caller_ask(caller, "SETRANGE old 999 v"), "1000");
    set_headroom(-1000000);
    cr_assert_str_eq(caller_ask(caller, "SET new v"), SHORT);
    delete_old();
    cr_assert_str_eq(caller_ask(caller, "SET new v"), "OK");
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 8999 v"), SHORT);
    set_headroom(-1);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 8999 v"), "9000");
}

Test(shortage, the_data_grow_back_in_small_steps)
{
    cr_assert_str_eq(caller_ask(caller, "SETRANGE old 399999 v"), "400000");
    set_headroom(-1);
    delete_old();
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 299999 v"), SHORT);
    cr_assert_str_eq(caller_ask(caller, "SETRANGE new 199999 v"), "200000");
}

Test(shortage, a_deletion_makes_no_room_while_memory_is_critical)
{
    set_headroom(-2200000);
    delete_old();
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

static void restart_with_limit(size_t bytes)
{
    caller_close(caller);
    for (raft_id id = 1; id <= 5; id++) {
        sim_kill(sim, id);
        sim_machine(sim, id)->settings.memory_bytes_max = bytes;
        sim_restart(sim, id);
    }
    sim_run_us(sim, 3 * SECOND);
    small = sim_leader(sim) % 5 + 1;
    caller = caller_open(sim, sim_leader(sim));
}

static void write_pages(int first, int count)
{
    for (int i = first; i < first + count; i++)
        caller_say(caller, "SET page%d %0200d", i, i);
    while (caller_waits(caller) > 0)
        cr_assert_str_eq(caller_wait(caller), "OK");
}

static void read_hot_keys(void)
{
    sim_run_us(sim, 2 * SECOND);
    for (int i = 0; i < 30; i++)
        cr_assert_str_eq(caller_ask(caller, "STRLEN page%d", i), "200", "a key in use was evicted");
    sim_run_us(sim, 2 * SECOND);
}

Test(shortage, a_burst_of_writes_evicts_the_keys_that_were_not_used)
{
    restart_with_limit(1 << 20);
    cr_assert_str_eq(caller_ask(caller, "CONFIG SET maxmemory-policy allkeys-lru"), "OK");
    for (int i = 0; i < 1000; i += 100)
        write_pages(i, 100);
    set_headroom(-100000);
    write_pages(1000, 1); /* its entry tells all nodes the growth limit */
    for (int i = 1100; i < 1500; i += 100) {
        read_hot_keys();
        write_pages(i, 100);
    }
    read_hot_keys();
    cr_assert_lt(strtol(caller_ask(caller, "DBSIZE"), NULL, 10), 1100);
}
