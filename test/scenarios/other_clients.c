/* Scenarios in which CLIENT LIST, KILL and UNBLOCK reach clients of other nodes (redis/operating/other_clients.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define QUICK_US (INT64_C(100) * MS)

static struct sim *sim;
static struct caller *workers[4], *admin; /* the workers by node. The admin is at `follower` */
static long long ids[4];
static raft_id leader, follower, other;

static void start(void)
{
    sim = served_cluster(1, 3);
    leader = sim_leader(sim);
    follower = leader % 3 + 1;
    other = follower % 3 + 1;
    admin = caller_open(sim, follower);
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET list-all-clients yes"), "OK");
    cr_assert_str_eq(caller_ask(admin, "ACL SETUSER shop on nopass ~* &* +@all"), "OK");
    for (raft_id id = 1; id <= 3; id++) {
        workers[id] = caller_open(sim, id);
        cr_assert_str_eq(caller_ask(workers[id], "AUTH shop any"), "OK");
        ids[id] = strtoll(caller_ask(workers[id], "CLIENT ID"), NULL, 10);
    }
}

static void stop(void)
{
    for (raft_id id = 1; id <= 3; id++)
        caller_close(workers[id]);
    caller_close(admin);
    sim_free(sim);
}

static int count_workers(const char *list)
{
    int count = 0;
    for (const char *rest = list; (rest = strstr(rest, " user=shop ")) != NULL; rest++)
        count++;
    return count;
}

static bool is_closed(raft_id id)
{
    return strcmp(caller_ask(workers[id], "PING"), "lost") == 0;
}

Test(other_clients, list_applies_its_filters_on_every_node)
{
    start();
    caller_ask(workers[other], "SUBSCRIBE news");
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST TYPE normal")), 2);
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST TYPE pubsub")), 1);
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST ID %lld %lld -1", ids[follower], ids[other])), 2);
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST LOCAL")), 1);
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST LOCAL TYPE pubsub")), 0);
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST LOCAL ID %lld", ids[other])), 0);
    cr_assert_str_eq(caller_ask(admin, "CLIENT LIST LOCAL LOCAL"), "-ERR syntax error");
    stop();
}

Test(other_clients, kill_closes_the_clients_of_every_node_before_the_next_command_runs)
{
    start();
    caller_say(admin, "CLIENT KILL USER shop");
    caller_say(admin, "CLIENT LIST");
    cr_assert_str_eq(caller_wait(admin), "3");
    cr_assert_eq(count_workers(caller_wait(admin)), 0);
    cr_assert(is_closed(1) && is_closed(2) && is_closed(3));
    stop();
}

Test(other_clients, kill_replies_before_it_closes_its_own_client_also_in_a_transaction)
{
    start();
    caller_ask(admin, "MULTI");
    caller_ask(admin, "CLIENT KILL ID %lld", ids[other]);
    caller_ask(admin, "CLIENT KILL ID %lld", ids[other]);
    cr_assert_str_eq(caller_ask(admin, "EXEC"), "[1, 0]");
    cr_assert_str_eq(caller_ask(admin, "CLIENT KILL TYPE normal SKIPME no"), "3");
    cr_assert_str_eq(caller_ask(admin, "PING"), "lost");
    stop();
}

Test(other_clients, a_command_with_an_id_asks_only_the_node_that_owns_it)
{
    start();
    sim_pause(sim, other);
    int64_t began_us = sim_now_us(sim);
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST ID %lld", ids[leader])), 1);
    cr_assert_str_eq(caller_ask(admin, "CLIENT UNBLOCK %lld", ids[leader]), "0");
    cr_assert_str_eq(caller_ask(admin, "CLIENT KILL ID %lld", ids[leader]), "1");
    cr_assert_str_eq(caller_ask(admin, "CLIENT KILL ID %lld", ids[follower] + 100), "0");
    cr_assert_str_eq(caller_ask(admin, "CLIENT KILL ID 77000000000001"), "0");
    cr_assert_lt(sim_now_us(sim) - began_us, QUICK_US);
    cr_assert(strstr(caller_ask(admin, "CLIENT KILL ID %lld", ids[other]), "did not respond") != NULL);
    stop();
}

Test(other_clients, unblock_ends_a_wait_on_another_node)
{
    start();
    caller_say(workers[other], "BLPOP jobs 0");
    sim_run_us(sim, QUICK_US);
    cr_assert_str_eq(caller_ask(admin, "CLIENT UNBLOCK %lld ERROR", ids[other]), "1");
    cr_assert_str_eq(caller_wait(workers[other]), "-UNBLOCKED client unblocked via CLIENT UNBLOCK");
    caller_say(workers[other], "WAIT 5 0");
    sim_run_us(sim, QUICK_US);
    cr_assert_str_eq(caller_ask(admin, "CLIENT UNBLOCK %lld", ids[other]), "1");
    cr_assert_str_eq(caller_wait(workers[other]), "2");
    cr_assert_str_eq(caller_ask(admin, "CLIENT UNBLOCK %lld", ids[other]), "0");
    stop();
}

static void miss_a_node(void (*silence)(struct sim *sim, raft_id id))
{
    char error[100];
    start();
    snprintf(error, sizeof error, "-ERR node %d did not respond, so clients there may have been missed (clients",
             other);
    silence(sim, other);
    sim_run_us(sim, INT64_C(2) * SECOND);
    int64_t began_us = sim_now_us(sim);
    cr_assert_eq(count_workers(caller_ask(admin, "CLIENT LIST")), 2);
    cr_assert(strstr(caller_ask(admin, "CLIENT KILL USER shop"), error) != NULL);
    cr_assert_lt(sim_now_us(sim) - began_us, QUICK_US, "a node that is down costs time");
    cr_assert(is_closed(leader) && is_closed(follower));
    sim_run_us(sim, INT64_C(55) * SECOND);
    cr_assert(strstr(caller_ask(admin, "CLIENT KILL USER shop"), error) != NULL);
    sim_run_us(sim, INT64_C(4) * SECOND);
    cr_assert_str_eq(caller_ask(admin, "CLIENT KILL USER shop"), "0");
    stop();
}

Test(other_clients, kill_names_a_node_that_is_dead_or_frozen_for_its_first_minute)
{
    miss_a_node(sim_kill);
    miss_a_node(sim_pause);
}

Test(other_clients, kill_keeps_naming_a_node_that_only_the_leader_reaches)
{
    start();
    sim_cut(sim, follower, other);
    sim_cut(sim, other, follower);
    sim_run_us(sim, INT64_C(70) * SECOND);
    cr_assert(strstr(caller_ask(admin, "CLIENT KILL USER shop"), "did not respond") != NULL);
    cr_assert_not(is_closed(other));
    stop();
}

Test(other_clients, a_loopback_address_or_a_socket_is_not_looked_for_on_other_machines)
{
    start();
    sim_pause(sim, other);
    cr_assert_str_eq(caller_ask(admin, "CLIENT KILL ADDR 127.0.0.1:5000"), "0");
    cr_assert_str_eq(caller_ask(admin, "CLIENT KILL LADDR /run/mailraft.sock:0"), "0");
    cr_assert(strstr(caller_ask(admin, "CLIENT KILL ADDR 10.0.0.1:5000"), "did not respond") != NULL);
    stop();
}
