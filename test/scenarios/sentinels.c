/* Scenarios in which Sentinels report replicas by the leader's view (raft/report/liveness.h). */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define NOTICE_US (INT64_C(2) * SECOND)

static struct sim *open_cluster(int count)
{
    struct sim *sim = sim_new(1);
    sim->guides_clients = true;
    sim_serve(sim, NOTICE_US);
    sim_add_cluster(sim, count);
    served_settle(sim);
    return sim;
}

static bool has_replica_down(struct sim *sim, raft_id id)
{
    struct caller *caller = caller_open(sim, id);
    bool has_one = strstr(caller_ask(caller, "SENTINEL REPLICAS simulated"), "s_down") != NULL;
    caller_close(caller);
    return has_one;
}

static struct caller *listen_at(struct sim *sim, raft_id id)
{
    sim_run_us(sim, NOTICE_US);
    struct caller *caller = caller_open(sim, id);
    caller_ask(caller, "PSUBSCRIBE [-+]sdown");
    return caller;
}

/* event: NULL if none may have come. */
static void expect_only(struct sim *sim, struct caller *listener, const char *event)
{
    sim_run_us(sim, NOTICE_US);
    caller_say(listener, "PING");
    if (event != NULL)
        cr_assert_not_null(strstr(caller_listen(listener), event), "%s", event);
    cr_assert_not_null(strstr(caller_wait(listener), "pong"));
}

Test(sentinels, a_frozen_replica_is_down_everywhere_and_stays_so_through_a_failover)
{
    struct sim *sim = open_cluster(5);
    raft_id leader = sim_leader(sim), frozen = leader % 5 + 1, asked = frozen % 5 + 1;
    struct caller *listener = listen_at(sim, asked), *admin = caller_open(sim, asked);
    sim_pause(sim, frozen);
    expect_only(sim, listener, "\"+sdown\", \"slave ");
    cr_assert(has_replica_down(sim, asked) && has_replica_down(sim, leader));
    cr_assert_str_eq(caller_ask(admin, "SENTINEL FAILOVER simulated"), "OK");
    expect_only(sim, listener, NULL);
    cr_assert_neq(sim_leader(sim), leader);
    sim_resume(sim, frozen);
    expect_only(sim, listener, "\"-sdown\", \"slave ");
    cr_assert_not(has_replica_down(sim, asked));
    cr_assert_str_eq(caller_ask(admin, "RAFT REMOVE %d", frozen), "OK");
    expect_only(sim, listener, "\"+sdown\", \"slave ");
    caller_close(admin);
    caller_close(listener);
    sim_free(sim);
}

Test(sentinels, a_replica_that_only_the_sentinel_does_not_reach_is_up)
{
    struct sim *sim = open_cluster(3);
    raft_id asked = sim_leader(sim) % 3 + 1, other = asked % 3 + 1;
    struct caller *listener = listen_at(sim, asked);
    sim_cut(sim, other, asked);
    sim_break_connection(sim, other, asked);
    expect_only(sim, listener, NULL);
    cr_assert_not(has_replica_down(sim, asked));
    caller_close(listener);
    sim_free(sim);
}

Test(sentinels, a_leader_does_not_blame_the_others_for_its_own_pause)
{
    struct sim *sim = open_cluster(3);
    raft_id leader = sim_leader(sim);
    struct caller *listener = listen_at(sim, leader);
    sim_pause(sim, leader);
    sim_run_us(sim, NOTICE_US);
    sim_resume(sim, leader);
    sim_run_us(sim, NOTICE_US);
    cr_assert_not(caller_has_answer(listener));
    caller_close(listener);
    sim_free(sim);
}
