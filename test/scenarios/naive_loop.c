/* Scenarios about the faults of a simple election loop: a switch over three roles, each with its own loop over
 * messages. In such loops, a leader often ignores vote requests, a follower restarts its timeout for every request,
 * votes are counted per message, and a message that changes the role is handled in both roles. */
#include "scenarios/hands.h"
#include "unit/lib/stage.h"

#include "sim/world.h"
#include "state_log.h"

/* ---- Every request gets an answer ---- */

enum stand { FOLLOWS, ASKS_FOR_PRE_VOTES, ASKS_FOR_VOTES, LEADS, STANDS };

/* Starts member 1 of three in this role, with a log of two entries. */
static struct sim *open_in_role(enum stand stand)
{
    struct sim *sim = stage_open_with_log(3, 2, 1);
    stage_meet_all(sim);
    if (stand == FOLLOWS)
        stage_deliver(sim, REQUEST_APPEND_ENTRIES, 3, 2);
    if (stand == ASKS_FOR_PRE_VOTES || stand == ASKS_FOR_VOTES)
        stage_pre_candidate(sim);
    if (stand == ASKS_FOR_VOTES) {
        struct message vote = stage_vote(sim, RESPONSE_PRE_VOTE, 2, 2, true);
        sim_deliver(sim, 1, &vote);
        cr_assert_eq(stage_server(sim)->campaign.phase, VOTING);
    }
    if (stand == LEADS)
        stage_elect(sim);
    sim_forget_sent(sim, 1);
    sim_log_clear(sim, 1);
    return sim;
}

static int answers_to(struct sim *sim, raft_id peer, enum message_type type)
{
    struct message message;
    int answers = 0;
    while (sim_sent(sim, 1, peer, &message))
        answers += message.type_of_message == type;
    return answers;
}

/* If a leader did not answer, a candidate of its term would have to wait for its own timeout. */
Test(naive_loop, every_role_answers_each_vote_request_at_once_and_only_once)
{
    static const enum message_type REQUESTS[] = {REQUEST_PRE_VOTE, REQUEST_VOTE, REQUEST_APPEND_ENTRIES};
    for (int stand = FOLLOWS; stand < STANDS; stand++)
        for (size_t i = 0; i < 3; i++)
            for (int beyond = -1; beyond <= 1; beyond++)
                for (int log = 0; log < 2; log++) {
                    struct sim *sim = open_in_role((enum stand)stand);
                    raft_term term = stage_server(sim)->current_term;
                    struct message request = stage_request_vote(sim, 3, term + (raft_term)beyond);
                    request.type_of_message = REQUESTS[i];
                    if (log == 0)
                        request.last_log_index = request.last_log_term = 0;
                    sim_deliver(sim, 1, &request);
                    cr_assert_eq(answers_to(sim, 3, REQUESTS[i] + 1), 1, "%s of term %+d in role %d",
                                 message_type_name(REQUESTS[i]), beyond, stand);
                    stage_close(sim);
                }
}

static void without_hints(struct node_settings *settings)
{
    settings->election_timeout_max_us = settings->election_timeout_min_us + 1000;
    settings->fast_failover = false;
}

static bool somebody_leads(struct sim *sim, void *context)
{
    (void)context;
    for (int i = 0; i < sim->machine_count; i++) {
        const struct server *server = sim_server(sim, sim->machines[i]->id);
        if (server != NULL && server->role == LEADER)
            return true;
    }
    return false;
}

static int count_candidates(struct sim *sim)
{
    int candidates = 0;
    for (int i = 0; i < sim->machine_count; i++) {
        const struct server *server = sim_server(sim, sim->machines[i]->id);
        candidates += server != NULL && server->role == CANDIDATE;
    }
    return candidates;
}

/* The winner reports at once that it leads. The loser does not have to wait for the next heartbeat, which comes 50 ms
 * later. */
Test(naive_loop, a_candidate_that_lost_follows_within_a_round_trip_and_two_syncs, IS_SLOW)
{
    int losers = 0;
    for (uint64_t seed = 0; seed < 60; seed++) {
        struct sim *sim = hands_open_with(seed, 5, without_hints);
        sim_kill(sim, sim_leader(sim));
        cr_assert(sim_run_until(sim, 6 * SECOND, somebody_leads, NULL));
        losers += count_candidates(sim);
        sim_run_us(sim, 2 * sim_network(sim)->delay_max_us + 2 * 100);
        cr_assert_eq(count_candidates(sim), 0);
        cr_assert(hands_all_follow(sim, sim_leader(sim)));
        hands_close(sim);
    }
    cr_assert_gt(losers, 20, "only %d have lost an election", losers);
}

/* ---- Only a granted vote restarts the voter's timeout ---- */

#define ELECTIONS         2000
#define ELECTIONS_OF_SEED 100
#define MEAN_TIMEOUT_US   ((150 + 300) / 2 * US)

#define HOPELESS 1

/* Gives one node the shortest timeouts. It never gets any entries. */
static void with_one_that_hurries(struct node_settings *settings)
{
    settings->fast_failover = false;
    if (settings->id != HOPELESS)
        return;
    settings->election_timeout_min_us = 2 * settings->heartbeat_us;
    settings->election_timeout_max_us = 2 * settings->heartbeat_us + 10 * US;
}

static bool has_whole_log(struct sim *sim, void *context)
{
    const struct server *leader = sim_server(sim, sim_leader(sim)), *server = sim_server(sim, *(raft_id *)context);
    return leader != NULL && server != NULL && server->leader_id == leader->settings.id &&
           raft_log_last_index(&server->raft_log) == raft_log_last_index(&leader->raft_log);
}

struct outages {
    int count;
    int64_t sum_us, longest_us;
};

/* Kills the leader, and measures the time until there is another one. Then restarts the dead node, and waits until it
 * has the whole log. */
static void measure_election(struct sim *sim, struct outages *outages)
{
    raft_id dead = sim_leader(sim);
    cr_assert_neq(dead, HOPELESS);
    sim_run_us(sim, (int64_t)(sim_random(sim) % (50 * US)));
    sim_kill(sim, dead);
    int64_t died_us = sim_now_us(sim);
    cr_assert(sim_run_until_leader(sim, 30 * SECOND), "none within 30 s");
    int64_t took_us = sim_now_us(sim) - died_us;
    outages->count++;
    outages->sum_us += took_us;
    if (took_us > outages->longest_us)
        outages->longest_us = took_us;
    sim_restart(sim, dead);
    cr_assert(sim_run_until(sim, 10 * SECOND, has_whole_log, &dead));
}

/* If followers restarted their timeout for every vote request, the requests of a node that cannot win would keep them
 * from standing. With three nodes, the cluster would then be without a leader for 767 ms on average, and for up to 5.4
 * s. */
Test(naive_loop, a_hurried_candidate_that_cannot_win_does_not_keep_others_from_leading, IS_SLOW, .timeout = 300)
{
    for (int count = 3; count <= 5; count += 2) {
        struct outages outages = {0, 0, 0};
        for (uint64_t seed = 0; outages.count < ELECTIONS / 2; seed++) {
            struct sim *sim = hands_open_with(seed, count, with_one_that_hurries);
            if (sim_leader(sim) == HOPELESS) { /* it won, because no node had any entries yet */
                sim_stop(sim, HOPELESS);
                sim_run_us(sim, SECOND);
                sim_restart(sim, HOPELESS);
                cr_assert(hands_run_until_all_follow(sim, 6 * SECOND));
            }
            hands_lose(ANYBODY, HOPELESS, ENTRIES);
            hands_write(sim, sim_leader(sim), "add 1");
            sim_run_us(sim, SECOND);
            for (int i = 0; i < ELECTIONS_OF_SEED; i++)
                measure_election(sim, &outages);
            hands_close(sim);
        }
        int64_t mean_us = outages.sum_us / outages.count;
        cr_log_info("%d nodes: %d elections, mean %d ms, longest %d ms", count, outages.count, (int)(mean_us / 1000),
                    (int)(outages.longest_us / 1000));
        cr_assert_lt(mean_us, 2 * MEAN_TIMEOUT_US);
        cr_assert_leq(outages.longest_us, 10 * MEAN_TIMEOUT_US);
    }
}

/* ---- A message that changes the role is handled once ---- */

struct letter_case {
    enum message_type type;
    int beyond; /* terms above the receiver's */
    bool old_log;
};

/* Each message arrives twice. Both get an answer, but only the first one changes anything. */
Test(naive_loop, a_letter_that_changes_the_role_is_handled_and_answered_only_once)
{
    static const struct letter_case LETTERS[] = {{REQUEST_APPEND_ENTRIES, 0, false},
                                                 {REQUEST_APPEND_ENTRIES, 1, false},
                                                 {REQUEST_VOTE, 1, false},
                                                 {REQUEST_VOTE, 1, true}};
    for (int stand = FOLLOWS; stand < STANDS; stand++)
        for (size_t i = 0; i < sizeof LETTERS / sizeof *LETTERS; i++) {
            const struct letter_case *letter = &LETTERS[i];
            struct sim *sim = open_in_role((enum stand)stand);
            const struct server *server = stage_server(sim);
            raft_term term = server->current_term + (raft_term)letter->beyond;
            uint64_t ballots = server->saving.number;
            struct message request = stage_request_vote(sim, 3, term);
            request.type_of_message = letter->type;
            request.transfer = true; /* so that the living leader is no reason to refuse */
            if (letter->old_log)
                request.last_log_index = request.last_log_term = 0;
            for (int time = 1; time <= 2; time++) {
                sim_deliver(sim, 1, &request);
                cr_assert_eq(server->current_term, term);
                cr_assert_eq(answers_to(sim, 3, letter->type + 1), 1);
                cr_assert_eq(server->saving.number - ballots, (uint64_t)letter->beyond);
                cr_assert_leq(sim_log_count(sim, 1, EVENT_LEADER_TO_FOLLOWER) +
                                  sim_log_count(sim, 1, EVENT_CANDIDATE_TO_FOLLOWER),
                              1);
            }
            cr_assert_eq(server->voted_for == 3, letter->type == REQUEST_VOTE && !letter->old_log);
            stage_close(sim);
        }
}
