/* Scenarios for the failure tolerance (raft/report/tolerance.h), and the check of credentials that goes into it. */
#include "scenarios/hands.h"
#include "sim/world.h"

#define NOTICE_US (INT64_C(6) * SECOND)
#define UNKNOWN   (-1)

static void let_first_lead(struct node_settings *settings)
{
    if (settings->id > 1) {
        settings->election_timeout_min_us += settings->election_timeout_max_us;
        settings->election_timeout_max_us *= 2;
    }
}

static int tolerance_at(struct sim *sim, raft_id id)
{
    struct tolerance tolerance = tolerance_of(sim_server(sim, id));
    return tolerance.is_known ? (int)tolerance.failures : UNKNOWN;
}

static void expect_at_first(struct sim *sim, int count, int failures)
{
    sim_run_us(sim, NOTICE_US);
    for (raft_id id = 1; id <= count; id++)
        cr_assert_eq(tolerance_at(sim, id), failures, "node %d says %d, not %d", id, tolerance_at(sim, id), failures);
}

Test(tolerance, falls_with_each_voter_that_is_lost_and_is_unknown_without_a_leader)
{
    struct sim *sim = hands_open_with(1, 5, let_first_lead);
    expect_at_first(sim, 5, 2);
    sim_isolate(sim, 5);
    expect_at_first(sim, 4, 1);
    cr_assert_eq(tolerance_at(sim, 5), UNKNOWN);
    sim_kill(sim, 4);
    sim_disk_empty(sim, 4);
    sim_restart(sim, 4);
    expect_at_first(sim, 4, 0);
    cr_assert_eq(tolerance_of(sim_server(sim, 2)).wanted, 2);
    hands_close(sim);
}

Test(tolerance, falls_with_one_direction_between_two_followers)
{
    struct sim *sim = hands_open_with(1, 3, let_first_lead);
    expect_at_first(sim, 3, 1);
    sim_cut(sim, 2, 3);
    expect_at_first(sim, 3, 0);
    sim_heal(sim);
    expect_at_first(sim, 3, 1);
    hands_close(sim);
}

static bool has_committed(struct sim *sim, void *context)
{
    return sim->chosen_count > *(size_t *)context;
}

/* Node 1 leads, and is among those that fail. Some followers miss the last entry. */
Test(tolerance, is_survived_whichever_links_are_cut, IS_SLOW, .timeout = 120)
{
    int seen[4] = {0};
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct sim *sim = hands_open_with(seed, 7, let_first_lead);
        for (uint64_t cuts = seed / 2; cuts > 0; cuts--) {
            raft_id from = (raft_id)(sim_random(sim) % 6), to = (from + 1 + (raft_id)(sim_random(sim) % 5)) % 6;
            sim_cut(sim, from + 2, to + 2);
        }
        sim_run_us(sim, NOTICE_US);
        int failures = tolerance_at(sim, 1);
        cr_assert(failures >= 0 && failures <= 3);
        seen[failures]++;
        for (int i = 0; i < 3; i++)
            hands_lose(1, 2 + (raft_id)(sim_random(sim) % 6), ENTRIES);
        hands_write(sim, 1, "add 1");
        for (raft_id id = 1; id <= failures; id++)
            sim_kill(sim, id);
        size_t committed = sim->chosen_count;
        cr_assert(failures == 0 || sim_run_until(sim, NOTICE_US, has_committed, &committed), "seed %d", (int)seed);
        hands_close(sim);
    }
    cr_assert(seen[0] > 0 && seen[1] > 0 && seen[2] > 0 && seen[3] > 0);
}

static struct secret *secrets[4];

static void give_secret(struct node_settings *settings)
{
    settings->secret = secrets[settings->id] = secret_new();
    secret_set(settings->secret, "old");
}

Test(tolerance, falls_if_a_new_secret_has_missed_a_member_even_if_the_first_answers_are_lost)
{
    struct sim *sim = hands_open_with(1, 3, give_secret);
    for (raft_id id = 1; id <= 2; id++)
        secret_set_all(secrets[id], (const char *[]){"old", "new"}, 2);
    expect_at_first(sim, 3, 1);
    hands_lose(ANYBODY, ANYBODY, RESPONSE_CREDENTIAL_CHECK);
    expect_at_first(sim, 3, 1);
    cr_assert_eq(hands_lost(), 0, "nobody asks while nothing changes");
    secret_set(secrets[1], "new");
    expect_at_first(sim, 3, 1);
    hands_lose_nothing();
    expect_at_first(sim, 3, 0);
    secret_set(secrets[3], "new");
    expect_at_first(sim, 3, 1);
    hands_close(sim);
    for (raft_id id = 1; id <= 3; id++)
        secret_free(secrets[id]);
}
