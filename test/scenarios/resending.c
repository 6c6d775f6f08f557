/* Scenarios with clients that send their commands again after every closed connection (redis/queue/doubt.h). */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define CLIENTS 6

static struct sim *sim;

static void begin(uint64_t seed, bool refuses)
{
    sim = sim_new(seed);
    sim_log_keep(sim);
    sim_serve(sim, 5 * SECOND);
    sim->doubt_timeout_us = 30 * SECOND;
    sim->refuses_without_leader = refuses;
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.segment_bytes = 1024 * 1024;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, SECOND);
}

static void pause_others(raft_id node, bool pauses)
{
    for (raft_id id = 1; id <= 3; id++)
        if (id != node)
            (pauses ? sim_pause : sim_resume)(sim, id);
}

/* ---- One client ---- */

/* Sends a command to a node whose majority has just stopped, and checks the reply and the time that it takes. */
static void assert_outcome(bool is_at_leader, const char *command, const char *reply, int seconds)
{
    begin(1, false);
    raft_id node = is_at_leader ? sim_leader(sim) : sim_leader(sim) % 3 + 1;
    struct caller *caller = caller_open(sim, node);
    cr_assert_str_eq(caller_ask(caller, "SET written before"), "OK");
    pause_others(node, true);
    int64_t began_us = sim->now_us;
    const char *answer = caller_ask(caller, "%s", command);
    cr_expect_eq(strncmp(answer, reply, strlen(reply)), 0, "%s gets %s", command, answer);
    cr_expect_eq((sim->now_us - began_us) / SECOND, seconds, "%s", command);
    cr_expect_eq(sim_log_has(sim, node, "Closing connections whose"), strcmp(reply, "lost") == 0, "%s", command);
    caller_close(caller);
    sim_free(sim);
}

Test(resending, a_harmless_command_loses_its_connection_and_a_write_waits_for_30_seconds)
{
    for (int is_at_leader = 0; is_at_leader <= 1; is_at_leader++) {
        assert_outcome(is_at_leader, "GET a", "lost", 5);
        assert_outcome(is_at_leader, "EVAL_RO return 0", "lost", 5);
        assert_outcome(is_at_leader, "BRPOP q 0", "lost", 5);
        assert_outcome(is_at_leader, "INCR n", "-UNCERTAIN no answer from a leader within 30000 ms", 30);
        assert_outcome(is_at_leader, "BLMOVE q r LEFT LEFT 0", "-UNCERTAIN", 30);
    }
}

Test(resending, a_write_in_doubt_gets_its_reply_after_the_outage)
{
    for (raft_id node = 1; node <= 3; node++) {
        begin(1, false);
        struct caller *caller = caller_open(sim, node);
        cr_assert_str_eq(caller_ask(caller, "INCR n"), "1");
        pause_others(node, true);
        caller_say(caller, "INCR n");
        sim_run_us(sim, 10 * SECOND);
        caller_say(caller, "INCR n");
        sim_run_us(sim, 15 * SECOND);
        pause_others(node, false);
        cr_assert_str_eq(caller_wait(caller), "2");
        cr_assert_str_eq(caller_wait(caller), "3");
        caller_close(caller);
        sim_free(sim);
    }
}

/* ---- Many clients ---- */

/* A client sends pipelines of 1 to 3 steps, each of which increments a key of its own and reads it. Like redis-py, it
 * sends the whole pipeline again if the connection closes before it has all replies, or an error. */
static struct client {
    struct caller *caller;
    int first, count; /* the keys of the present pipeline */
    int replies;
} clients[CLIENTS];

static int resent;

static void send_pipeline(struct client *client, raft_id node)
{
    if (client->caller == NULL)
        client->caller = caller_open(sim, node);
    client->replies = 0;
    for (int i = 0; i < client->count; i++) {
        caller_say(client->caller, "INCR %d:%d", (int)(client - clients), client->first + i);
        caller_say(client->caller, "HGETALL absent");
    }
}

static void step(struct client *client, raft_id node)
{
    bool has_failed = false;
    for (const char *reply; client->caller != NULL && !has_failed && (reply = caller_take(client->caller)) != NULL;) {
        has_failed = reply[0] == '-';
        cr_assert(has_failed || client->replies++ % 2 == 1 || strcmp(reply, "1") == 0, "seed %d: a write has run twice",
                  (int)sim->seed);
    }
    bool is_done = has_failed || client->replies == 2 * client->count;
    bool is_lost = client->caller != NULL && caller_is_lost(client->caller);
    if (is_lost || has_failed) {
        caller_close(client->caller);
        client->caller = NULL;
    }
    resent += is_lost && !is_done;
    if (is_done) {
        client->first += client->count;
        client->count = (int)sim_draw(sim, 1, 4);
    }
    if (is_lost || is_done)
        send_pipeline(client, node);
}

static void work(int64_t us, int64_t step_us)
{
    for (int64_t until_us = sim->now_us + us; sim->now_us < until_us; sim_run_us(sim, 1 + sim_draw_us(sim, step_us)))
        for (int i = 0; i < CLIENTS; i++)
            step(&clients[i], i % 3 + 1);
}

/* No node dies, because its clients could not learn what it has executed. */
Test(resending, no_write_runs_twice_whatever_the_outage)
{
    for (uint64_t seed = 0; seed < (uint64_t)CHECK_MANY(24); seed++) {
        begin(seed, seed % 4 == 3);
        memset(clients, 0, sizeof clients);
        raft_id node = (raft_id)sim_draw(sim, 1, 4);
        work(20 * MS, 500);
        if (seed % 3 == 0)
            pause_others(node, true);
        else if (seed % 3 == 1)
            sim_isolate(sim, node);
        for (raft_id id = 1; id <= 3; id++)
            sim_disk_hang(sim, id, seed % 3 == 2);
        work((int64_t[]){3, 10, 40}[sim_draw(sim, 0, 3)] * SECOND, 2 * SECOND);
        if (seed % 3 == 0)
            pause_others(node, false);
        sim_heal(sim);
        for (raft_id id = 1; id <= 3; id++)
            sim_disk_hang(sim, id, false);
        work(8 * SECOND, SECOND);
        for (int i = 0; i < CLIENTS; i++)
            caller_close(clients[i].caller);
        sim_free(sim);
    }
    cr_assert_gt(resent, 50);
}
