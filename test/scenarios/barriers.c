/* Scenarios about barriers (raft/requests/barriers.h). The simulator's client checks the index of each. */
#include "scenarios/hands.h"

#include "sim/world.h"

#define HEARTBEAT_US (50 * US)

static raft_id asker;

static bool is_answered(struct sim *sim, void *context)
{
    (void)context;
    return sim_not_answered(sim, asker) == 0;
}

/* Asks for a barrier, which must end within this time. Returns whether it has ended with an index. */
static bool passes(struct sim *sim, raft_id id, int64_t us)
{
    uint64_t before = sim->barriers;
    asker = id;
    sim_ask_barrier(sim, id);
    cr_assert(sim_run_until(sim, us, is_answered, NULL), "the barrier at node %d has not ended", id);
    return sim->barriers > before;
}

Test(barriers, a_voter_of_three_needs_no_heartbeats_but_one_of_five_and_the_leader_do)
{
    for (int count = 3; count <= 5; count += 2) {
        struct sim *sim = hands_open(1, count);
        raft_id leader = sim_leader(sim), follower = hands_next(leader, 1, count);
        hands_write(sim, leader, "add 1");
        hands_lose(ANYBODY, leader, RESPONSE_APPEND_ENTRIES);
        sim_ask_barrier(sim, leader);
        sim_ask_barrier(sim, follower);
        sim_run_us(sim, HEARTBEAT_US);
        cr_assert_eq(sim->barriers, count == 3);
        cr_assert_eq(sim_not_answered(sim, leader), 1);
        hands_lose_nothing();
        sim_run_us(sim, 2 * HEARTBEAT_US);
        cr_assert_eq(sim->barriers, 2);
        hands_close(sim);
    }
}

Test(barriers, a_voters_requests_do_not_keep_a_leader_whose_heartbeats_get_no_answer)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), follower = hands_next(leader, 1, 3);
    hands_write(sim, leader, "add 1");
    hands_lose(ANYBODY, leader, RESPONSE_APPEND_ENTRIES);
    for (int i = 0; sim_server(sim, leader)->role == LEADER; i++) {
        cr_assert_lt(i, 40);
        sim_ask_barrier(sim, follower);
        sim_run_us(sim, 10 * US);
    }
    cr_assert_gt(sim->barriers, 10);
    hands_close(sim);
}

Test(barriers, a_learner_proves_nothing_to_a_leader_that_is_cut_off)
{
    struct sim *sim = hands_open(1, 4);
    raft_id leader = sim_leader(sim), learner = hands_next(leader, 1, 4);
    sim_order(sim, leader, &(struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, learner, 0});
    sim_run_us(sim, SECOND);
    sim_order(sim, leader, &(struct admin){ADMIN_ADD_LEARNER, ADMIN_CHECKED, learner, 0, 0});
    sim_run_us(sim, 10 * SECOND);
    cr_assert(passes(sim, learner, HEARTBEAT_US));
    for (int step = 2; step <= 3; step++) {
        hands_lose(leader, hands_next(leader, step, 4), ANYTHING);
        hands_lose(hands_next(leader, step, 4), leader, ANYTHING);
        hands_lose(hands_next(leader, step, 4), learner, ANYTHING);
    }
    while (sim_server(sim, leader)->role == LEADER) {
        sim_ask_barrier(sim, learner);
        sim_run_us(sim, 10 * US);
    }
    cr_assert_eq(sim->barriers, 1, "a learner's request has confirmed the leader");
    hands_close(sim);
}

Test(barriers, a_new_leader_names_no_index_before_its_first_entry_is_committed)
{
    struct sim *sim = hands_open(1, 3);
    raft_id old = sim_leader(sim), next = hands_next(old, 1, 3), follower = hands_next(old, 2, 3);
    hands_write(sim, old, "add 1");
    sim_run_us(sim, HEARTBEAT_US);
    hands_lose(ANYBODY, next, RESPONSE_APPEND_ENTRIES);
    hands_lose(follower, next, REQUEST_PRE_VOTE);
    sim_kill(sim, old);
    while (!sim_server(sim, follower)->routing.route.open || sim_server(sim, follower)->leader_id != next)
        cr_assert(sim_step(sim));
    sim_run_us(sim, 10 * US);
    sim_ask_barrier(sim, follower);
    sim_run_us(sim, HEARTBEAT_US);
    cr_assert_eq(sim_not_answered(sim, follower), 1, "the leader has named an index that it has not committed");
    hands_lose_nothing();
    sim_run_us(sim, 2 * HEARTBEAT_US);
    cr_assert_eq(sim->barriers, 1);
    hands_close(sim);
}

Test(barriers, a_follower_that_gets_no_entries_waits_only_once)
{
    struct sim *sim = hands_open(1, 3);
    raft_id leader = sim_leader(sim), follower = hands_next(leader, 1, 3);
    hands_write(sim, leader, "add 1");
    cr_assert(passes(sim, follower, HEARTBEAT_US));
    hands_lose(leader, follower, ENTRIES);
    hands_write(sim, leader, "add 2");
    cr_assert_not(passes(sim, follower, HEARTBEAT_US + 10 * US));
    hands_lose(follower, leader, FORWARD);
    cr_assert_not(passes(sim, follower, US));
    hands_lose_nothing();
    sim_run_us(sim, SECOND);

    hands_lose(leader, follower, ENTRIES); /* it has the entry that it has missed, but is behind again */
    hands_write(sim, leader, "add 3");
    cr_assert_not(passes(sim, follower, US));
    sim_run_us(sim, 2 * HEARTBEAT_US);
    hands_lose_nothing();
    sim_run_us(sim, SECOND);

    cr_assert_not(passes(sim, follower, US)); /* but its probe succeeds */
    sim_run_us(sim, HEARTBEAT_US);
    cr_assert(passes(sim, follower, HEARTBEAT_US));
    hands_close(sim);
}
