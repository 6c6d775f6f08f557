/* Scenarios about published messages, and about what their subscribers hear. */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define CONFIRMED "[\"subscribe\", \"c\", 1]"

static struct caller *subscriber_at(struct sim *sim, raft_id node)
{
    struct caller *caller = caller_open(sim, node);
    cr_assert_str_eq(caller_ask(caller, "SUBSCRIBE c"), CONFIRMED);
    return caller;
}

/* Returns the next message, which is a number. */
static int hear(struct caller *subscriber)
{
    const char *message = caller_listen(subscriber);
    int number;
    cr_assert_eq(sscanf(message, "[\"message\", \"c\", \"%d\"]", &number), 1, "%s", message);
    return number;
}

static raft_id a_follower(struct sim *sim)
{
    return sim_leader(sim) % 3 + 1;
}

static void finish(struct sim *sim, struct caller *publisher, struct caller *subscriber)
{
    caller_close(publisher);
    caller_close(subscriber);
    sim_free(sim);
}

/* ---- Order ---- */

#define MESSAGES 90

static void publish_through_a_failover(uint64_t seed)
{
    struct sim *sim = served_cluster_patient(seed, 3, 5 * SECOND);
    struct caller *subscribers[3], *publishers[3];
    int heard[MESSAGES] = {0};
    bool is_answered[MESSAGES];
    for (int i = 0; i < 3; i++) {
        subscribers[i] = subscriber_at(sim, i + 1);
        publishers[i] = caller_open(sim, i + 1);
    }
    for (int i = 0; i < MESSAGES; i++) {
        caller_say(publishers[i % 3], "PUBLISH c %d", i);
        sim_run_us(sim, sim_draw_us(sim, i < MESSAGES / 2 ? MS : 30 * MS));
        if (i == MESSAGES / 3)
            sim_isolate(sim, sim_leader(sim));
    }
    sim_heal(sim);
    for (int i = 0; i < MESSAGES; i++)
        is_answered[i] = caller_wait(publishers[i % 3])[0] != '-';
    sim_run_us(sim, 20 * SECOND);
    cr_assert_str_eq(caller_ask(publishers[0], "PUBLISH c -1"), "3");
    for (int number; (number = hear(subscribers[0])) >= 0; heard[number]++)
        cr_assert(hear(subscribers[1]) == number && hear(subscribers[2]) == number);
    for (int i = 0; i < MESSAGES; i++)
        cr_assert(heard[i] == 1 || (heard[i] == 0 && !is_answered[i]), "message %d", i);
    for (int i = 0; i < 3; i++) {
        caller_close(subscribers[i]);
        caller_close(publishers[i]);
    }
    sim_free(sim);
}

Test(messages, all_subscribers_hear_one_order_through_failovers)
{
    for (uint64_t seed = 1; seed <= 5; seed++)
        publish_through_a_failover(seed);
}

Test(messages, scripts_publish_once_and_count_all_subscribers)
{
    static const char SCRIPT[] = "if redis.call('publish', 'c', 1) == 0 then redis.call('incr', 'unheard') end";
    struct sim *sim = served_cluster(1, 3);
    struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = subscriber_at(sim, a_follower(sim));
    caller_ask(publisher, "EVAL \"%s\" 0", SCRIPT);
    caller_ask(publisher, "EVAL \"redis.call('publish', 'c', 2) redis.call('incr', 'n')\" 0");
    caller_ask(publisher, "EVAL \"redis.call('publish', 'c', 0) error({err = 'ERR undone', rollback = true})\" 0");
    caller_ask(publisher, "PUBLISH c 3");
    for (int i = 1; i <= 3; i++)
        cr_assert_eq(hear(subscriber), i);
    caller_ask(subscriber, "UNSUBSCRIBE");
    caller_ask(publisher, "EVAL \"%s\" 0", SCRIPT);
    cr_assert_eq(served_count(sim, "unheard"), 1);
    finish(sim, publisher, subscriber);
}

Test(messages, a_message_does_not_wait_for_a_heartbeat)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = subscriber_at(sim, a_follower(sim));
    int64_t began_us = sim_now_us(sim);
    for (int i = 0; i < 20; i++) {
        caller_ask(publisher, "PUBLISH c %d", i);
        cr_assert_eq(hear(subscriber), i);
    }
    cr_assert_lt(sim_now_us(sim) - began_us, 20 * 5 * MS);
    finish(sim, publisher, subscriber);
}

/* Some messages must wait for the answer to INCR. They join the queue, which already holds BLPOP. */
Test(messages, queued_messages_overtake_a_command_that_blocks)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = caller_open(sim, a_follower(sim));
    caller_ask(subscriber, "HELLO 3");
    cr_assert_str_eq(caller_ask(subscriber, "SUBSCRIBE c"), CONFIRMED);
    for (int i = 0; i < MESSAGES; i++) {
        caller_say(publisher, "PUBLISH c %d", i);
        sim_run_us(sim, 200);
        if (i == MESSAGES / 2)
            caller_say(subscriber, "INCR n\r\nBLPOP q 0");
    }
    sim_run_us(sim, SECOND);
    int heard = 0;
    while (caller_has_answer(subscriber))
        heard += strstr(caller_listen(subscriber), "message") != NULL;
    cr_assert_eq(heard, MESSAGES, "messages wait for BLPOP");
    caller_say(publisher, "RPUSH q job");
    cr_assert_str_eq(caller_wait(subscriber), "[\"q\", \"job\"]");
    cr_assert_str_eq(caller_ask(subscriber, "GET n"), "\"1\"");
    finish(sim, publisher, subscriber);
}

/* ---- The beginning of a subscription ---- */

Test(messages, a_subscriber_hears_exactly_the_messages_that_count_it)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = caller_open(sim, a_follower(sim));
    for (int i = 0; i < 200; i++) {
        caller_say(publisher, "PUBLISH c %d", i);
        sim_run_us(sim, 100);
        if (i == 50)
            caller_say(subscriber, "SUBSCRIBE c");
    }
    cr_assert_str_eq(caller_wait(subscriber), CONFIRMED);
    int first = hear(subscriber);
    for (int i = 0; i < 200; i++) {
        cr_assert_str_eq(caller_wait(publisher), i < first ? "0" : "1");
        cr_assert(i <= first || hear(subscriber) == i);
    }
    finish(sim, publisher, subscriber);
}

/* The subscriber ends its subscription amid a stream of messages. */
Test(messages, a_subscriber_hears_each_message_that_counts_it_before_the_end_is_confirmed)
{
    struct sim *sim = served_cluster(1, 3);
    for (raft_id node = 1; node <= 3; node++) {
        struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = subscriber_at(sim, node);
        for (int i = 0; i < 200; i++) {
            caller_say(publisher, "PUBLISH c %d", i);
            sim_run_us(sim, 100);
            if (i == 50)
                caller_say(subscriber, node == 3 ? "RESET" : "UNSUBSCRIBE c");
        }
        for (int i = 0; i < 200; i++)
            if (strcmp(caller_wait(publisher), "1") == 0)
                cr_assert_eq(hear(subscriber), i);
        cr_assert_str_eq(caller_wait(subscriber), node == 3 ? "RESET" : "[\"unsubscribe\", \"c\", 0]");
        cr_assert_str_eq(caller_ask(subscriber, "PING"), "PONG");
        caller_close(publisher);
        caller_close(subscriber);
    }
    sim_free(sim);
}

/* Sends two commands that reach their node in this order, around the moment at which its route to the leader fails. */
static void race_through_a_fault(struct sim *sim, int round, struct caller *first, const char *earlier,
                                 struct caller *second, const char *later, raft_id node)
{
    int moment = (int)(sim_random(sim) % 3);
    raft_id leader = sim_leader(sim);
    for (int step = 0; step < 3; step++) {
        if (step == moment && round % 3 == 1)
            sim_break_channel(sim, node, leader, CHANNEL_CLIENTS);
        if (step == moment && round % 3 == 2)
            sim_kill(sim, leader);
        if (step < 2)
            caller_say(step == 0 ? first : second, "%s", step == 0 ? earlier : later);
        sim_run_us(sim, 300 + sim_draw_us(sim, round % 2 == 0 ? 100 : 20 * MS));
    }
}

Test(messages, a_publish_does_not_overtake_a_subscribe_at_the_same_node, IS_SLOW)
{
    for (int round = 0; round < 60; round++) {
        struct sim *sim = served_cluster_patient((uint64_t)round + 1, 3, 5 * SECOND);
        raft_id node = a_follower(sim);
        struct caller *publisher = caller_open(sim, node), *subscriber = caller_open(sim, node);
        caller_say(subscriber, "SUBSCRIBE other"); /* keeps an errand in flight */
        race_through_a_fault(sim, round, subscriber, "SUBSCRIBE c", publisher, "PUBLISH c 1", node);
        const char *count = caller_wait(publisher);
        cr_assert_str_eq(count, "1", "round %d: %s", round, count);
        caller_wait(subscriber);
        caller_wait(subscriber);
        cr_assert_eq(hear(subscriber), 1);
        finish(sim, publisher, subscriber);
    }
}

Test(messages, a_publish_does_not_overtake_a_subscribe_at_a_node_that_does_not_know_its_users)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    raft_id node = a_follower(sim);
    sim_kill(sim, node);
    sim_disk_empty(sim, node);
    sim_isolate(sim, node);
    sim_restart(sim, node);
    sim_run_us(sim, 10 * MS);
    struct caller *publisher = caller_open(sim, node), *subscriber = caller_open(sim, node);
    caller_say(subscriber, "SUBSCRIBE c");
    sim_run_us(sim, 10 * MS);
    caller_say(publisher, "PUBLISH c 1");
    sim_run_us(sim, 10 * MS);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(publisher), "1");
    cr_assert_str_eq(caller_wait(subscriber), CONFIRMED);
    cr_assert_eq(hear(subscriber), 1);
    finish(sim, publisher, subscriber);
}

Test(messages, an_xadd_does_not_overtake_a_read_from_now_on_at_the_same_node, IS_SLOW)
{
    for (int round = 0; round < 60; round++) {
        struct sim *sim = served_cluster_patient((uint64_t)round + 1, 3, 5 * SECOND);
        raft_id node = a_follower(sim);
        struct caller *writer = caller_open(sim, node), *reader = caller_open(sim, node);
        race_through_a_fault(sim, round, reader, "XREAD BLOCK 3000 STREAMS s $", writer, "XADD s 1-0 f v", node);
        cr_assert_str_eq(caller_wait(writer), "\"1-0\"", "round %d", round);
        cr_assert_str_eq(caller_wait(reader), "[[\"s\", [[\"1-0\", [\"f\", \"v\"]]]]]", "round %d", round);
        finish(sim, writer, reader);
    }
}

Test(messages, a_restarted_node_sends_no_old_messages)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    raft_id node = a_follower(sim);
    struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = subscriber_at(sim, node);
    for (int i = 0; i < 300; i++)
        caller_ask(publisher, "PUBLISH c 0");
    sim_kill(sim, node);
    caller_close(subscriber);
    sim_run_us(sim, 3 * SECOND);
    sim_isolate(sim, node);
    sim_restart(sim, node);
    sim_run_us(sim, 200 * MS);
    subscriber = caller_open(sim, node);
    caller_say(subscriber, "SUBSCRIBE c");
    sim_run_us(sim, 10 * MS);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(subscriber), CONFIRMED);
    cr_assert_str_eq(caller_ask(publisher, "PUBLISH c 1"), "1");
    cr_assert_eq(hear(subscriber), 1);
    finish(sim, publisher, subscriber);
}

/* ---- Leases ---- */

Test(messages, subscribers_and_blocked_clients_still_count_after_a_time_without_a_leader)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct sim *sim = served_cluster_patient(seed, 3, 20 * SECOND);
        raft_id node = a_follower(sim);
        struct caller *publisher = caller_open(sim, node % 3 + 1), *subscriber = subscriber_at(sim, node);
        struct caller *worker = caller_open(sim, node);
        caller_say(worker, "BLPOP q 0");
        sim_run_us(sim, SECOND + sim_draw_us(sim, SECOND));
        for (raft_id id = 1; id <= 3; id++)
            sim_isolate(sim, id);
        sim_run_us(sim, 5 * SECOND);
        caller_say(publisher, "PUBLISH c 1");
        caller_say(publisher, "RPUSH q job");
        caller_say(publisher, "LPOP q");
        sim_heal(sim);
        cr_assert_str_eq(caller_wait(publisher), "1");
        cr_assert_str_eq(caller_wait(publisher), "1");
        cr_assert_str_eq(caller_wait(publisher), "nil");
        cr_assert_str_eq(caller_wait(worker), "[\"q\", \"job\"]");
        caller_close(worker);
        finish(sim, publisher, subscriber);
    }
}

Test(messages, the_subscribers_of_a_dead_node_count_for_two_seconds)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = subscriber_at(sim, a_follower(sim));
    sim_kill(sim, a_follower(sim));
    sim_run_us(sim, 2 * SECOND + 50 * MS);
    cr_assert_str_eq(caller_ask(publisher, "PUBSUB NUMSUB c"), "[\"c\", 0]");
    finish(sim, publisher, subscriber);
}

/* ---- Gaps ---- */

Test(messages, no_subscriber_is_left_in_silence, IS_SLOW)
{
    for (int is_cut_off = 0; is_cut_off <= 1; is_cut_off++) {
        struct sim *sim = served_cluster(1, 3);
        raft_id node = a_follower(sim);
        struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = subscriber_at(sim, node);
        if (is_cut_off)
            sim_isolate(sim, node);
        else
            sim_disk_hang(sim, node, true);
        for (int i = 0; i < 1000; i++)
            cr_assert_str_eq(caller_ask(publisher, "SET a %0500d", i), "OK");
        cr_assert_str_eq(caller_listen(subscriber), "lost");
        sim_run_us(sim, 3 * SECOND);
        cr_assert_str_eq(caller_ask(publisher, "PUBLISH c 1"), "0");
        finish(sim, publisher, subscriber);
    }
}

static struct sim *cluster_with_short_logs(void)
{
    struct sim *sim = sim_new(1);
    sim_serve(sim, 600 * SECOND);
    for (raft_id id = 1; id <= 3; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, 3);
        settings.snapshot_log_bytes = 20000;
        settings.log_keep_bytes = 0;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    return sim;
}

/* Writes until the leader's log has none of its present entries. */
static void outgrow_log(struct sim *sim, struct caller *writer)
{
    const struct server *leader = sim_server(sim, sim_leader(sim));
    for (raft_index skipped = leader->commit_index; raft_log_base_index(&leader->raft_log) <= skipped;) {
        cr_assert_str_eq(caller_ask(writer, "SET ballast %0500d", 0), "OK");
        sim_run_us(sim, 50 * MS);
    }
}

static raft_id starved;

static bool passes_unless_entries(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    (void)sim, (void)from;
    return parcel->to != starved || parcel->channel != CHANNEL_BULK;
}

Test(messages, a_subscriber_stays_if_its_node_loads_a_snapshot_from_before_the_subscription)
{
    struct sim *sim = cluster_with_short_logs();
    struct caller *publisher = caller_open(sim, sim_leader(sim));
    starved = a_follower(sim);
    sim_kill(sim, starved);
    sim_run_us(sim, 30 * SECOND);
    outgrow_log(sim, publisher);
    sim->lets_pass = passes_unless_entries;
    sim_restart(sim, starved);
    sim_run_us(sim, 200 * MS);
    struct caller *subscriber = caller_open(sim, starved);
    caller_say(subscriber, "SUBSCRIBE c");
    sim_run_us(sim, 200 * MS);
    cr_assert_str_eq(caller_ask(publisher, "PUBLISH c 1"), "1");
    sim->lets_pass = NULL;
    sim_break_channel(sim, sim_leader(sim), starved, CHANNEL_BULK);
    cr_assert_str_eq(caller_wait(subscriber), CONFIRMED);
    cr_assert_eq(hear(subscriber), 1);
    finish(sim, publisher, subscriber);
}

Test(messages, a_snapshot_that_skips_the_beginning_of_a_subscription_disconnects_its_client)
{
    struct sim *sim = cluster_with_short_logs();
    starved = a_follower(sim);
    struct caller *publisher = caller_open(sim, sim_leader(sim)), *subscriber = caller_open(sim, starved);
    cr_assert_str_eq(caller_ask(subscriber, "GET a"), "nil");
    sim->lets_pass = passes_unless_entries;
    caller_say(subscriber, "SUBSCRIBE c");
    sim_run_us(sim, 200 * MS);
    cr_assert_str_eq(caller_ask(publisher, "PUBLISH c 1"), "1");
    outgrow_log(sim, publisher);
    sim->lets_pass = NULL;
    sim_break_channel(sim, sim_leader(sim), starved, CHANNEL_BULK);
    cr_assert_str_eq(caller_wait(subscriber), "lost", "a counted message is skipped in silence");
    finish(sim, publisher, subscriber);
}

Test(messages, a_snapshot_disconnects_subscribers_and_brings_the_setting)
{
    struct sim *sim = cluster_with_short_logs();
    raft_id leader = sim_leader(sim), node = a_follower(sim);
    struct caller *publisher = caller_open(sim, leader), *subscriber = subscriber_at(sim, node);
    sim_isolate(sim, node);
    sim_run_us(sim, 30 * SECOND);
    cr_assert_str_eq(caller_ask(publisher, "CONFIG SET notify-keyspace-events KA"), "OK");
    raft_index skipped = sim_server(sim, leader)->commit_index;
    while (raft_log_base_index(&sim_server(sim, leader)->raft_log) <= skipped)
        cr_assert_str_eq(caller_ask(publisher, "PUBLISH c %0500d", 0), "0");
    cr_assert_not(caller_is_lost(subscriber));
    sim_heal(sim);
    cr_assert_str_eq(caller_listen(subscriber), "lost");
    caller_close(subscriber);
    subscriber = caller_open(sim, node);
    caller_ask(subscriber, "SUBSCRIBE __keyspace@0__:a");
    caller_ask(publisher, "SET a 1");
    cr_assert_str_eq(caller_listen(subscriber), "[\"message\", \"__keyspace@0__:a\", \"set\"]");
    finish(sim, publisher, subscriber);
}
