/* Scenarios about the answers that clients get, and about what really happened to their commands. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

/* ---- Repeated commands ---- */

/* A client that must execute something exactly once gives each command a number, and stores it together with the
 * command's effect. */
static bool is_done_already(struct caller *caller, int number)
{
    char expected[20];
    snprintf(expected, sizeof(expected), "\"%d\"", number);
    if (strcmp(caller_ask(caller, "WATCH done"), "OK") != 0)
        return false;
    return strcmp(caller_ask(caller, "GET done"), expected) == 0;
}

static void say_transaction(struct caller *caller, int number)
{
    caller_say(caller, "MULTI");
    caller_say(caller, "INCR total");
    caller_say(caller, "SET done %d", number);
    caller_say(caller, "EXEC");
}

/* Returns whether EXEC returned results, so that the transaction was executed. */
static bool hear_transaction(struct caller *caller)
{
    for (int i = 0; i < 3; i++)
        caller_wait(caller);
    return caller_wait(caller)[0] == '[';
}

/* Kills the client's node or the leader while the transaction is on its way. */
static raft_id kill_one(struct sim *sim, raft_id node)
{
    raft_id victim = sim_draw_us(sim, 2) == 0 || sim_leader(sim) == NO_ONE ? node : sim_leader(sim);
    sim_run_us(sim, sim_draw_us(sim, 20 * MS));
    sim_kill(sim, victim);
    return victim;
}

/* The client does not get its answer, and repeats the transaction at the next node, while the first attempt may still
 * be on its way. Redis's protocol has no numbers for clients and commands, so the nodes cannot know that it is the
 * same. With WATCH, MULTI and the client's own number, it is still executed only once. */
static void repeat_until_done(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id node = 1 + (raft_id)(seed % 3);
    struct caller *caller = caller_open(sim, node);
    sim_network(sim)->delay_max_us = 20 * MS;
    for (int number = 1; number <= 8; number++) {
        raft_id victim = NO_ONE;
        for (bool done = false; !done;) {
            done = is_done_already(caller, number);
            if (!done && !caller_is_lost(caller)) {
                say_transaction(caller, number);
                if (victim == NO_ONE)
                    victim = kill_one(sim, node);
                done = hear_transaction(caller);
            }
            if (caller_is_lost(caller)) {
                caller_close(caller);
                node = node % 3 + 1;
                caller = caller_open(sim, node);
            }
        }
        if (victim != NO_ONE)
            sim_restart(sim, victim);
        served_settle(sim);
    }
    caller_close(caller);
    cr_assert_eq(served_count(sim, "total"), 8);
    sim_free(sim);
}

Test(clients, a_repeated_transaction_with_a_number_is_executed_once, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 30; seed++)
        repeat_until_done(seed);
}

/* ---- Forwarding ---- */

#define COMMANDS 20

struct tally {
    long done, uncertain, refused;
};

/* Checks the answers to INCR. No value may be returned twice. */
static void take_counts(struct caller *caller, bool *told, struct tally *tally)
{
    while (caller_waits(caller) > 0) {
        const char *answer = caller_wait(caller);
        if (strcmp(answer, "lost") == 0) {
            tally->uncertain += caller_waits(caller);
            return;
        }
        if (answer[0] == '-') {
            cr_assert(is_uncertain(answer) || is_clusterdown(answer), "%s", answer);
            tally->uncertain += is_uncertain(answer);
            tally->refused += is_clusterdown(answer);
            continue;
        }
        long count = atol(answer);
        cr_assert(count > 0 && count <= 3 * COMMANDS && !told[count], "%s", answer);
        told[count] = true;
        tally->done++;
    }
}

/* A follower becomes the leader while commands of its clients are on their way to the old one. No command may be sent
 * in circles or executed twice (redisraft 13). Returns whether the follower became the leader. */
static bool forward_to_one_that_dies(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id old = sim_leader(sim), node = old % 3 + 1;
    struct caller *callers[3];
    bool told[3 * COMMANDS + 1] = {false};
    struct tally tally = {0};
    for (int i = 0; i < 3; i++) {
        callers[i] = caller_open(sim, node);
        for (int j = 0; j < COMMANDS; j++)
            caller_say(callers[i], "INCR a");
    }
    sim_run_us(sim, sim_draw_us(sim, 2 * MS));
    sim_kill(sim, old);
    for (int i = 0; i < 3; i++) {
        take_counts(callers[i], told, &tally);
        caller_close(callers[i]);
    }
    cr_assert_eq(tally.done + tally.uncertain + tally.refused, 3 * COMMANDS);
    long count = served_count(sim, "a");
    cr_assert(count >= tally.done && count <= tally.done + tally.uncertain, "%ld were done; %ld told so, %ld uncertain",
              count, tally.done, tally.uncertain);
    bool leads = sim_leader(sim) == node;
    sim_restart(sim, old); /* removes entries that only the dead node had */
    cr_assert_eq(served_count(sim, "a"), count);
    sim_free(sim);
    return leads;
}

Test(clients, a_follower_that_becomes_the_leader_does_not_repeat_forwarded_commands, IS_SLOW, .timeout = 120)
{
    int led = 0;
    for (uint64_t seed = 1; seed <= 30; seed++)
        led += forward_to_one_that_dies(seed);
    cr_assert_gt(led, 5, "it became the leader");
}

#define CALLERS 8

/* A client that uses only its own keys, so it must see only its own data. */
struct asker {
    struct caller *caller;
    int number, asked;
};

/* Reads its counter and its text by turns. The texts have all lengths. */
static void ask_for_own(struct asker *asker)
{
    static const char LETTERS[] = "abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyz";
    int turn = asker->asked++;
    if (turn % 2 == 0)
        caller_say(asker->caller, "INCRBY count:%d %d", asker->number, CALLERS + 1);
    else if (turn % 4 == 1)
        caller_say(asker->caller, "GETSET text:%d <%d:%.*s>", asker->number, asker->number, turn % 70, LETTERS);
    else
        caller_say(asker->caller, "GET text:%d", asker->number);
}

static void hear_own(struct asker *asker, int turn, const char *answer)
{
    char begin[20];
    if (is_uncertain(answer) || is_clusterdown(answer))
        return;
    snprintf(begin, sizeof(begin), "\"<%d:", asker->number);
    if (turn % 2 == 0)
        cr_assert_eq(atol(answer) % (CALLERS + 1), asker->number, "client %d hears %s", asker->number, answer);
    else
        cr_assert(strcmp(answer, "nil") == 0 || strncmp(answer, begin, strlen(begin)) == 0, "client %d hears %s",
                  asker->number, answer);
}

static void take_own(struct asker *asker)
{
    const char *answer;
    while ((answer = caller_take(asker->caller)) != NULL)
        hear_own(asker, asker->asked - caller_waits(asker->caller) - 1, answer);
    cr_assert_not(caller_is_lost(asker->caller));
}

/* Breaks the connections between a follower and its leader again and again, and changes the leader. */
static void disturb(struct sim *sim, raft_id node)
{
    raft_id leader = sim_leader(sim);
    switch (sim_draw_us(sim, 6)) {
    case 0:
        sim_break_channel(sim, node, leader != NO_ONE ? leader : 1, CHANNEL_CLIENTS);
        break;
    case 1:
        sim_break_channel(sim, leader != NO_ONE ? leader : 1, node, CHANNEL_CLIENTS);
        break;
    case 2:
        sim_isolate(sim, leader != NO_ONE && leader != node ? leader : node % 3 + 1);
        break;
    default:
        sim_heal(sim);
    }
}

/* Each client must get the answers to its own commands, even if the follower that forwards them sends some again
 * (redisraft 26). */
static void forward_for_many(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id node = sim_leader(sim) % 3 + 1;
    struct asker askers[CALLERS] = {0};
    sim_network(sim)->delay_max_us = 5 * MS;
    for (int i = 0; i < CALLERS; i++) {
        askers[i] = (struct asker){.caller = caller_open(sim, node), .number = i + 1};
        /* Each client adds its own number, so its counter shows whose it is. */
        caller_say(askers[i].caller, "INCRBY count:%d %d", i + 1, i + 1);
    }
    for (int i = 0; i < CALLERS; i++) {
        char expected[20];
        snprintf(expected, sizeof(expected), "%d", i + 1);
        cr_assert_str_eq(caller_wait(askers[i].caller), expected);
    }
    for (int round = 0; round < 300; round++) {
        struct asker *asker = &askers[sim_draw_us(sim, CALLERS)];
        ask_for_own(asker);
        sim_run_us(sim, sim_draw_us(sim, 2 * MS));
        take_own(asker);
        if (round % 10 == 9)
            disturb(sim, node);
    }
    sim_heal(sim);
    served_settle(sim);
    for (int i = 0; i < CALLERS; i++) {
        while (caller_waits(askers[i].caller) > 0) {
            int turn = askers[i].asked - caller_waits(askers[i].caller);
            hear_own(&askers[i], turn, caller_wait(askers[i].caller));
        }
        caller_close(askers[i].caller);
    }
    sim_free(sim);
}

Test(clients, no_client_gets_the_answer_of_another_client_of_its_node, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 30; seed++)
        forward_for_many(seed);
}

/* ---- Transactions ---- */

/* Restarts a killed node when another one leads. */
static void replace(struct sim *sim, raft_id id)
{
    sim_run_us(sim, 400 * MS);
    sim_restart(sim, id);
    served_settle(sim);
}

/* The leader changes between MULTI and EXEC, or while EXEC is on its way. The transaction must be executed completely
 * or not at all. */
static void transact_across_a_change(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id old = sim_leader(sim);
    raft_id node = old % 3 + 1;
    struct caller *caller = caller_open(sim, node);
    bool between = seed % 2 == 0;
    cr_assert_str_eq(caller_ask(caller, "MSET x 0 y 0 z 0"), "OK");
    cr_assert_str_eq(caller_ask(caller, "MULTI"), "OK");
    cr_assert_str_eq(caller_ask(caller, "SET x %d", (int)seed), "QUEUED");
    cr_assert_str_eq(caller_ask(caller, "APPEND y 1"), "QUEUED");
    if (between) {
        sim_kill(sim, old);
        sim_run_us(sim, sim_draw_us(sim, 500 * MS));
    }
    caller_say(caller, "INCR z");
    caller_say(caller, "EXEC");
    if (!between) {
        sim_run_us(sim, sim_draw_us(sim, 2 * MS));
        sim_kill(sim, old);
    }
    cr_assert_str_eq(caller_wait(caller), "QUEUED");
    char answer[200], done[40];
    snprintf(answer, sizeof(answer), "%s", caller_wait(caller));
    snprintf(done, sizeof(done), "[\"%d\", \"01\", \"1\"]", (int)seed);
    replace(sim, old);
    for (raft_id id = 1; id <= 3; id++) {
        struct caller *reader = caller_open(sim, id);
        const char *found = caller_ask(reader, "MGET x y z");
        bool is_done = strcmp(found, done) == 0;
        cr_assert(is_done || strcmp(found, "[\"0\", \"0\", \"0\"]") == 0, "half of it was done: %s", found);
        cr_assert(is_done ? !is_clusterdown(answer) : answer[0] == '-', "%s, and there is %s", answer, found);
        caller_close(reader);
    }
    caller_close(caller);
    sim_free(sim);
}

Test(clients, a_transaction_is_executed_completely_or_not_at_all_when_the_leader_changes, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 40; seed++)
        transact_across_a_change(seed);
}

/* ---- Errors of the state machine ---- */

/* INCR on a text, and errors in a transaction: every node gets the same result, and the entry counts as applied. This
 * is also true for a node that reads the entry from its disk. */
Test(clients, an_error_of_the_state_machine_is_the_same_on_every_node_and_counts_as_applied)
{
    static const char NO_INTEGER[] = "-ERR value is not an integer or out of range";
    struct sim *sim = served_cluster(1, 3);
    struct caller *callers[3];
    for (raft_id id = 1; id <= 3; id++)
        callers[id - 1] = caller_open(sim, id);
    cr_assert_str_eq(caller_ask(callers[0], "SET a text"), "OK");
    for (int i = 0; i < 3; i++) {
        raft_index before = sim_server(sim, sim_leader(sim))->commit_index;
        cr_assert_str_eq(caller_ask(callers[i], "INCR a"), NO_INTEGER);
        cr_assert_str_eq(caller_ask(callers[i], "MULTI"), "OK");
        cr_assert_str_eq(caller_ask(callers[i], "INCR b"), "QUEUED");
        cr_assert_str_eq(caller_ask(callers[i], "INCR a"), "QUEUED");
        char expected[80];
        snprintf(expected, sizeof(expected), "[%d, %s]", i + 1, NO_INTEGER);
        cr_assert_str_eq(caller_ask(callers[i], "EXEC"), expected);
        cr_assert_geq(sim_server(sim, sim_leader(sim))->commit_index, before + 2, "each is an entry");
    }
    for (int round = 0; round < 2; round++) {
        cr_assert_eq(served_count(sim, "b"), 3);
        sim_run_us(sim, 10 * MS); /* the appliers report how far they are */
        for (raft_id id = 1; id <= 3; id++) {
            cr_assert_eq(sim_server(sim, id)->applied_index, sim_server(sim, id)->commit_index);
            caller_close(callers[id - 1]);
            callers[id - 1] = NULL;
        }
        for (raft_id id = 1; id <= 3 && round == 0; id++)
            sim_kill(sim, id);
        for (raft_id id = 1; id <= 3 && round == 0; id++)
            sim_restart(sim, id);
    }
    sim_free(sim);
}

/* ---- Nodes that reach no leader ---- */

static void cut_off_leader(struct sim *sim, raft_id leader, raft_id follower)
{
    (void)follower;
    sim_isolate(sim, leader);
}

static void cut_off_follower(struct sim *sim, raft_id leader, raft_id follower)
{
    (void)leader;
    sim_isolate(sim, follower);
}

static void kill_others(struct sim *sim, raft_id leader, raft_id follower)
{
    (void)leader;
    for (raft_id id = 1; id <= 3; id++)
        if (id != follower)
            sim_kill(sim, id);
}

static void restart_alone(struct sim *sim, raft_id leader, raft_id follower)
{
    kill_others(sim, leader, follower);
    sim_kill(sim, follower);
    sim_restart(sim, follower);
}

static void start_anew(struct sim *sim, raft_id leader, raft_id follower)
{
    kill_others(sim, leader, follower);
    sim_kill(sim, follower);
    sim_disk_empty(sim, follower);
    sim_restart(sim, follower);
}

static const struct {
    void (*begin)(struct sim *sim, raft_id leader, raft_id follower);
    bool is_leader; /* the node that is looked at */
} OUTAGES[] = {
    {cut_off_leader, true}, {cut_off_follower, false}, {kill_others, false},
    {restart_alone, false}, {start_anew, false},
};

/* Asks over a connection of its own. */
static const char *ask_node(struct sim *sim, raft_id node, const char *question)
{
    static char answer[1000];
    struct caller *caller = caller_open(sim, node);
    snprintf(answer, sizeof answer, "%s", caller_ask(caller, "%s", question));
    caller_close(caller);
    return answer;
}

static bool says_masterdown(struct sim *sim, raft_id node)
{
    struct caller *tool = caller_open(sim, node);
    caller_ask(tool, "CLIENT SETNAME mailraft-tool");
    bool says = strncmp(caller_ask(tool, "PING"), "-MASTERDOWN ", 12) == 0;
    caller_close(tool);
    return says && strcmp(ask_node(sim, node, "PING"), "lost") == 0;
}

static void assert_nobody_is_named(struct sim *sim, raft_id node)
{
    int64_t before_us = sim_now_us(sim);
    cr_assert_str_eq(ask_node(sim, node, "SENTINEL GET-MASTER-ADDR-BY-NAME simulated"), "nil");
    cr_assert_str_eq(ask_node(sim, node, "SENTINEL MASTERS"), "[]");
    cr_assert_str_eq(ask_node(sim, node, "SENTINEL REPLICAS simulated"), "[]");
    cr_assert_str_eq(ask_node(sim, node, "SENTINEL MASTER simulated"), "lost");
    cr_assert_eq(strncmp(ask_node(sim, node, "SENTINEL CKQUORUM simulated"), "-NOQUORUM 1 ", 12), 0);
    cr_assert_eq(strncmp(ask_node(sim, node, "ROLE"), "[\"slave\", \"\", 0, ", 17), 0);
    cr_assert_not_null(strstr(ask_node(sim, node, "INFO raft"), "raft_leader_id:-1"));
    cr_assert_lt(sim_now_us(sim) - before_us, 20 * MS, "nobody waits for a leader");
}

/* No leader answers a node for two election timeouts of 300 ms. Then its clients hear so. They are disconnected one
 * second later, which is client_timeout_us. */
static void lose_leader(uint64_t seed, size_t which)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1, node = OUTAGES[which].is_leader ? leader : follower;
    OUTAGES[which].begin(sim, leader, follower);
    int64_t began_us = sim_now_us(sim);
    struct caller *idle = caller_open(sim, node), *subscriber = caller_open(sim, node), *busy = caller_open(sim, node);
    caller_ask(subscriber, "SUBSCRIBE +switch-master");
    caller_say(busy, "SET a 1");
    sim_run_us(sim, 500 * MS);
    cr_assert_str_eq(ask_node(sim, node, "PING"), "PONG");
    sim_run_us(sim, began_us + 700 * MS - sim_now_us(sim));
    cr_assert(says_masterdown(sim, node));
    assert_nobody_is_named(sim, node);
    sim_run_us(sim, began_us + 1800 * MS - sim_now_us(sim));
    cr_assert(caller_is_lost(idle));
    cr_assert(caller_is_lost(subscriber));
    const char *answer = caller_wait(busy);
    bool was_in_doubt = is_uncertain(answer); /* otherwise its timeout has closed it before the others */
    cr_assert(was_in_doubt || strcmp(answer, "lost") == 0, "%s", answer);
    cr_assert(caller_is_lost(busy));
    sim_heal(sim);
    for (raft_id id = 1; id <= 3; id++)
        if (!sim_lives(sim, id))
            sim_restart(sim, id);
    served_settle(sim);
    cr_assert_str_eq(ask_node(sim, node, "PING"), "PONG");
    cr_assert_str_eq(ask_node(sim, node, "SET a 1"), "OK");
    cr_assert(sim_log_has(sim, node, was_in_doubt ? "clients_closed=3\n" : "clients_closed=2\n"));
    caller_close(idle);
    caller_close(subscriber);
    caller_close(busy);
    sim_free(sim);
}

Test(clients, of_a_node_that_no_leader_answers_are_told_so_and_disconnected, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        for (size_t which = 0; which < sizeof OUTAGES / sizeof OUTAGES[0]; which++)
            lose_leader(seed, which);
}

/* The disk of a follower hangs. When another node takes over, the follower cannot save the new term, and hears nothing
 * but its disk until then. */
static void hang_disk_of_follower(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 5);
    raft_id leader = sim_leader(sim), follower = leader % 5 + 1;
    sim_disk_hang(sim, follower, true);
    cr_assert_str_eq(ask_node(sim, follower, "SET a 1"), "OK");
    struct caller *idle = caller_open(sim, follower);
    sim_stop(sim, leader);
    sim_run_us(sim, 2 * SECOND);
    cr_assert(says_masterdown(sim, follower));
    cr_assert_eq(strncmp(ask_node(sim, follower, "ROLE"), "[\"slave\", ", 10), 0);
    sim_run_us(sim, SECOND);
    cr_assert(caller_is_lost(idle));
    caller_close(idle);
    sim_disk_hang(sim, follower, false);
    served_settle(sim);
    cr_assert_str_eq(ask_node(sim, follower, "PING"), "PONG");
    sim_free(sim);
}

Test(clients, of_a_node_whose_disk_hangs_are_disconnected_when_the_leader_changes, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        hang_disk_of_follower(seed);
}

Test(clients, see_at_each_node_how_many_members_answer_the_leader)
{
    static const char QUESTION[] = "SENTINEL CKQUORUM simulated";
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1, other = follower % 3 + 1;
    for (raft_id id = 1; id <= 3; id++)
        cr_assert_eq(strncmp(ask_node(sim, id, QUESTION), "OK 3 usable ", 12), 0);
    sim_isolate(sim, follower); /* connections stay open */
    sim_run_us(sim, 400 * MS);
    cr_assert_eq(strncmp(ask_node(sim, leader, QUESTION), "OK 2 usable ", 12), 0);
    cr_assert_eq(strncmp(ask_node(sim, other, QUESTION), "OK 2 usable ", 12), 0);
    cr_assert_not_null(strstr(ask_node(sim, leader, "INFO raft"), "connected=0"));
    sim_free(sim);
}
