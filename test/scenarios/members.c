/* Scenarios about changes of the members, at moments that random runs seldom hit. */
#include "scenarios/hands.h"

#include "sim/world.h"

static void order(struct sim *sim, raft_id joining_id, raft_id leaving_id)
{
    sim_order(sim, sim_leader(sim), &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, joining_id, leaving_id, 0});
}

/* Runs until the very step in which a lineup of the checker has these numbers of voters and members. */
static void await(struct sim *sim, const struct lineup *lineup, int voters, int members)
{
    int64_t end_us = sim_now_us(sim) + 5 * SECOND;
    while (ids_count(lineup->voters) != voters || ids_count(lineup->members) != members)
        cr_assert(sim_step(sim) && sim_now_us(sim) < end_us, "never %d voters of %d members", voters, members);
}

static const struct lineup *lineup_of(struct sim *sim, raft_id id)
{
    return &sim_machine(sim, id)->ghost.lineup;
}

/* Removes a follower of three nodes, and returns it. */
static raft_id make_spare(struct sim *sim)
{
    raft_id spare = hands_next(sim_leader(sim), 1, 3);
    order(sim, 0, spare);
    sim_run_us(sim, SECOND);
    cr_assert(sim_server(sim, spare)->membership.excluded);
    return spare;
}

Test(members, a_removed_node_stands_if_only_it_has_the_entry_that_removes_it)
{
    struct sim *sim = hands_open(1, 2);
    raft_id stays = sim_leader(sim), leaves = hands_next(stays, 1, 2);
    order(sim, 0, leaves);
    await(sim, lineup_of(sim, stays), 1, 1);
    sim_disk_hang(sim, stays, true);
    sim_run_us(sim, 10 * US);
    sim_power_cut(sim, stays);
    cr_assert_gt(durable_last_index(sim_machine(sim, leaves)), durable_last_index(sim_machine(sim, stays)));
    sim_disk_hang(sim, stays, false);
    sim_restart(sim, stays);
    await(sim, &sim->lineup, 1, 1);
    cr_assert_eq(sim->leaders[hands_term(sim, leaves)], leaves);
    sim_run_us(sim, SECOND);
    cr_assert(sim_server(sim, leaves)->membership.excluded);
    hands_write(sim, stays, "add 1");
    hands_close(sim);
}

Test(members, a_deposed_leader_forgets_the_change_that_only_it_has_logged)
{
    struct sim *sim = hands_open(1, 3);
    raft_id deposed = sim_leader(sim);
    hands_lose(deposed, hands_next(deposed, 1, 3), ENTRIES);
    hands_lose(deposed, hands_next(deposed, 2, 3), ENTRIES);
    raft_index before = sim_server(sim, deposed)->configuration.index;
    order(sim, 0, hands_next(deposed, 1, 3));
    sim_run_us(sim, 20 * US);
    cr_assert_gt(sim_server(sim, deposed)->configuration.index, before);
    sim_isolate(sim, deposed);
    hands_lose_nothing();
    sim_run_us(sim, SECOND);
    sim_heal(sim);
    sim_run_us(sim, SECOND);
    hands_write(sim, sim_leader(sim), "add 1");
    cr_assert_eq(sim_server(sim, deposed)->configuration.index, before);
    hands_close(sim);
}

Test(members, a_learner_that_has_not_heard_of_its_promotion_votes)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), spare = make_spare(sim);
    order(sim, spare, 0);
    await(sim, lineup_of(sim, spare), 2, 3);
    hands_lose(leader, spare, ENTRIES);
    await(sim, &sim->lineup, 3, 3);
    sim_kill(sim, leader);
    cr_assert_not(ids_have(lineup_of(sim, spare)->voters, spare));
    cr_assert(sim_run_until_leader(sim, 5 * SECOND));
    hands_write(sim, sim_leader(sim), "add 1");
    hands_close(sim);
}

Test(members, one_of_two_leads_alone_as_soon_as_the_removal_of_the_leader_is_committed)
{
    struct sim *sim = hands_open(1, 2);
    raft_id leaves = sim_leader(sim), stays = hands_next(leaves, 1, 2);
    order(sim, 0, leaves);
    await(sim, &sim->lineup, 1, 1);
    sim_kill(sim, leaves);
    sim_power_cut(sim, stays);
    sim_restart(sim, stays);
    cr_assert(sim_run_until_leader(sim, 5 * SECOND));
    hands_write(sim, stays, "add 1");
    hands_close(sim);
}

Test(members, removing_a_node_that_never_catches_up_makes_way_for_the_next_change)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), spare = make_spare(sim);
    order(sim, spare, leader);
    await(sim, lineup_of(sim, leader), 2, 3);
    sim_kill(sim, spare);
    sim_run_us(sim, 10 * SECOND);
    hands_write(sim, leader, "add 1");
    order(sim, 0, spare);
    await(sim, &sim->lineup, 2, 2);
    order(sim, 0, hands_next(leader, 2, 3));
    await(sim, &sim->lineup, 1, 1);
    cr_assert_eq(sim->lineup.voters, ids_of(leader));
    hands_close(sim);
}

Test(members, a_node_that_was_added_again_ignores_late_news_of_its_removal)
{
    struct sim *sim = hands_open(1, 3);
    hands_keep(ANYBODY, ANYBODY, NOT_A_MEMBER);
    raft_id spare = make_spare(sim);
    order(sim, spare, 0);
    await(sim, &sim->lineup, 3, 3);
    sim_kill(sim, spare); /* it forgets that it has heard the news before */
    sim_restart(sim, spare);
    sim_run_us(sim, SECOND);
    cr_assert_gt(hands_kept(), 0);
    hands_deliver_kept(sim);
    cr_assert_not(sim_server(sim, spare)->membership.excluded);
    hands_close(sim);
}
