/* Scenarios about reads. A read must return the last write, even if several nodes believe that they lead. */
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "unit/lib/stage.h"

/* ---- Leaders that are cut off ---- */

enum cut_shape { CUT_BOTH_WAYS, CUT_DEAF, CUT_MUTE, CUT_SHAPES };

static void cut_off(struct sim *sim, raft_id id, enum cut_shape shape)
{
    for (raft_id other = 1; other <= 3; other++) {
        if (other != id && shape != CUT_MUTE)
            sim_cut(sim, other, id);
        if (other != id && shape != CUT_DEAF)
            sim_cut(sim, id, other);
    }
}

/* Clients read from a leader that is cut off, while the majority writes (redisraft 19, consul 54). If the old leader is
 * deaf, others follow it until it gives up. If it is mute, it hears of its successor. In no case can it prove that it
 * still leads, so it must not answer new reads. */
static void read_from_one_that_is_cut_off(uint64_t seed, enum cut_shape shape)
{
    struct sim *sim = served_cluster_patient(seed, 3, 30 * SECOND); /* nobody is disconnected */
    raft_id old = sim_leader(sim);
    struct caller *reader = caller_open(sim, old);
    struct caller *writer = caller_open(sim, old % 3 + 1);
    cr_assert_str_eq(caller_ask(writer, "SET a old"), "OK");
    cr_assert_str_eq(caller_ask(reader, "GET a"), "\"old\"");
    sim_run_us(sim, sim_draw_us(sim, 100 * MS));
    cut_off(sim, old, shape);
    sim_run_us(sim, 1 * MS); /* until answers that were already sent have arrived */
    caller_say(writer, "SET a new");
    int asked = 0;
    for (; !caller_has_answer(writer) || asked < 200; asked++) {
        cr_assert_lt(asked, 2000, "the others write");
        caller_say(reader, "GET a");
        sim_run_us(sim, 10 * MS);
    }
    /* The SET may have been refused, if followers of the deaf leader sent it there. */
    const char *answer = caller_take(writer);
    bool written = strcmp(answer, "OK") == 0;
    cr_assert(written || is_clusterdown(answer) || is_uncertain(answer), "%s", answer);
    for (; caller_has_answer(reader); asked--) {
        answer = caller_take(reader);
        cr_assert(is_clusterdown(answer), "%s", answer);
    }
    bool late = !written;
    sim_heal(sim);
    while (!written)
        written = strcmp(caller_ask(writer, "SET a new"), "OK") == 0;
    caller_say(reader, "GET a");
    while (asked-- > 0) {
        answer = caller_wait(reader); /* to the read that it held until there was a leader */
        cr_assert(is_clusterdown(answer) || strcmp(answer, "\"new\"") == 0 || (late && strcmp(answer, "\"old\"") == 0),
                  "%s", answer);
    }
    cr_assert_str_eq(caller_wait(reader), "\"new\"");
    caller_close(reader);
    caller_close(writer);
    sim_free(sim);
}

Test(reads, a_leader_that_is_cut_off_answers_no_reads_while_the_others_write, IS_SLOW, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 8; seed++)
        for (int shape = 0; shape < CUT_SHAPES; shape++)
            read_from_one_that_is_cut_off(seed, (enum cut_shape)shape);
}

/* A script that only reads leaves no entry, so no commit proves that its leader still leads. */
Test(reads, a_leader_that_is_cut_off_answers_no_script_that_only_reads)
{
    struct sim *sim = served_cluster_patient(1, 3, 30 * SECOND);
    raft_id old = sim_leader(sim);
    struct caller *reader = caller_open(sim, old), *writer = caller_open(sim, old % 3 + 1);
    const char *read = "EVAL \"return redis.call('GET', 'a')\" 0";
    cr_assert_str_eq(caller_ask(writer, "SET a old"), "OK");
    cr_assert_str_eq(caller_ask(reader, "%s", read), "\"old\"");
    cr_assert_str_eq(caller_ask(writer, "GET a"), "\"old\"");
    cut_off(sim, old, CUT_BOTH_WAYS);
    sim_pause(sim, old); /* otherwise it would step down before the others have written */
    cr_assert_str_eq(caller_ask(writer, "SET a new"), "OK");
    caller_say(reader, "%s", read);
    sim_resume(sim, old);
    sim_run_us(sim, SECOND);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(reader), "\"new\"");
    caller_close(reader);
    caller_close(writer);
    sim_free(sim);
}

/* ---- New leaders ---- */

static bool has_leader_of_others(struct sim *sim, void *context)
{
    return sim_leader(sim) != NO_ONE && sim_leader(sim) != *(raft_id *)context;
}

/* A new leader has an acknowledged write in its log, but does not know that it is committed. It must not answer reads
 * before an entry of its own term is committed (etcd 7331, tikv 9239, redisraft 22). The followers' disks are so slow
 * that heartbeats are answered long before. */
static void read_from_a_new_leader(uint64_t seed)
{
    struct sim *sim = served_cluster(seed, 3);
    raft_id old = sim_leader(sim);
    struct caller *writer = caller_open(sim, old), *readers[2];
    cr_assert_str_eq(caller_ask(writer, "SET a old"), "OK");
    sim_run_us(sim, 200 * MS);
    for (int i = 0; i < 2; i++) {
        readers[i] = caller_open(sim, (old + i) % 3 + 1);
        cr_assert_str_eq(caller_ask(readers[i], "GET a"), "\"old\"");
    }
    caller_say(writer, "SET a new");
    cr_assert(served_run_until_committed_further(sim, old));
    cut_off(sim, old, CUT_MUTE); /* so that nobody hears the old leader any more */
    cr_assert_str_eq(caller_wait(writer), "OK");
    sim_kill(sim, old);
    for (int i = 0; i < 2; i++)
        sim_disk_sync_us(sim, (old + i) % 3 + 1, 30 * MS, 40 * MS);
    for (int i = 0; i < 2; i++)
        caller_say(readers[i], "GET a");
    cr_assert(sim_run_until(sim, 60 * SECOND, has_leader_of_others, &old));
    for (int i = 0; i < 2; i++) {
        cr_assert_str_eq(caller_wait(readers[i]), "\"new\"");
        caller_close(readers[i]);
    }
    caller_close(writer);
    sim_free(sim);
}

Test(reads, a_new_leader_answers_no_reads_before_it_knows_all_earlier_commits, .timeout = 120)
{
    for (uint64_t seed = 1; seed <= 20; seed++)
        read_from_a_new_leader(seed);
}

/* ---- Majorities ---- */

#define VOTERS_MAX 7

/* At a follower, GET uses a barrier, WATCH a forwarded query, and EVAL_RO a trial without effects. */
static const char *const READS[] = {"GET a", "WATCH a", "EVAL_RO \"return redis.call('GET', 'a')\" 0"};
#define READ_COUNT (sizeof READS / sizeof *READS)

static struct caller *readers[VOTERS_MAX + 1][READ_COUNT]; /* by node */

static void read_at_times(struct sim *sim, raft_id id, size_t kind)
{
    struct caller **reader = &readers[id][kind];
    if (*reader == NULL || caller_is_lost(*reader)) {
        caller_close(*reader);
        *reader = caller_open(sim, id);
    }
    while (caller_take(*reader) != NULL)
        continue;
    if (caller_waits(*reader) <= 2 && sim_chance(sim, 0.1)) {
        caller_say(*reader, "%s", READS[kind]);
        caller_say(*reader, "UNWATCH"); /* otherwise the next WATCH would need no query */
    }
}

static void read_everywhere(struct sim *sim, int64_t us)
{
    for (int64_t until_us = sim->now_us + us; sim->now_us < until_us; sim_run_us(sim, MS))
        for (raft_id id = 1; id <= VOTERS_MAX; id++)
            for (size_t kind = 0; kind < READ_COUNT; kind++)
                read_at_times(sim, id, kind);
}

/* Repeats an order under reads until it is carried out, and then reads on. */
static void change_under_reads(struct sim *sim, struct admin order, int voters, int members)
{
    for (int tries = 0; ids_count(sim->lineup.voters) != voters || ids_count(sim->lineup.members) != members; tries++) {
        cr_assert_lt(tries, 200, "never %d voters of %d members", voters, members);
        if (sim_leader(sim) != NO_ONE)
            sim_order(sim, sim_leader(sim), &order);
        read_everywhere(sim, 20 * MS);
    }
    read_everywhere(sim, 40 * MS);
}

static raft_id draw_node(struct sim *sim, id_set ids)
{
    raft_id id;
    do
        id = (raft_id)sim_draw(sim, 1, VOTERS_MAX + 1);
    while (!ids_have(ids, id));
    return id;
}

/* The simulator checks each confirmation (sim/checks/check_reads.c). Delays are so uneven that the answers to a round
 * come one by one, and often after the next read. */
static void read_while_members_change(uint64_t seed, uint32_t lease_us, enum confirmation last)
{
    struct sim *sim = sim_new(seed);
    sim_serve(sim, 5 * SECOND);
    for (raft_id id = 1; id <= VOTERS_MAX; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, VOTERS_MAX);
        settings.lease_us = lease_us;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_network(sim)->delay_max_us = 4 * MS;
    for (int voters = VOTERS_MAX - 1; voters >= 1; voters--) {
        raft_id id = voters == 3 ? sim_leader(sim) : draw_node(sim, sim->lineup.voters);
        change_under_reads(sim, (struct admin){ADMIN_CHANGE, ADMIN_CHECKED, 0, id, 0}, voters, voters);
    }
    for (int voters = 2; voters <= VOTERS_MAX; voters++) {
        raft_id id = draw_node(sim, ~sim->lineup.members);
        change_under_reads(sim, (struct admin){ADMIN_ADD_LEARNER, ADMIN_CHECKED, id, 0, 0}, voters - 1, voters);
        change_under_reads(sim, (struct admin){ADMIN_CHANGE, ADMIN_CHECKED, id, 0, 0}, voters, voters);
    }
    for (enum confirmation how = 0; how <= last; how++)
        cr_assert_gt(sim->confirmations[how], 10, "too few reads were confirmed in way %d", how);
    for (raft_id id = 1; id <= VOTERS_MAX; id++)
        for (size_t kind = 0; kind < READ_COUNT; kind++)
            caller_close(readers[id][kind]);
    sim_free(sim);
}

Test(reads, each_one_has_a_majority_while_seven_voters_become_one_and_seven_again, .timeout = 120)
{
    read_while_members_change(1, 0, CONFIRMED_BY_BARRIER);
}

Test(reads, each_one_has_a_majority_or_a_lease_while_the_voters_change, .timeout = 120)
{
    read_while_members_change(2, 8 * MS, CONFIRMED_BY_LEASE); /* so short that it often runs out */
}

/* ---- Repeated reads ---- */

static struct sim *stage_follower_of_2(void)
{
    struct sim *sim = stage_open(3);
    stage_meet_all(sim);
    stage_follower(sim);
    stage_server(sim)->cluster_uuid.bytes[0] = 1; /* so that the node knows that the cluster is born */
    sim_run_us(sim, 1 * MS);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, 2, 1);
    sim_forget_sent(sim, 1);
    return sim;
}

/* Returns the number with which the node has forwarded a read to a peer. */
static uint64_t forwarded_read(struct sim *sim, raft_id to)
{
    struct message message;
    struct mailraft_buffer body = {0};
    struct request request = {0};
    size_t at = 0;
    while (sim_sent_body(sim, 1, to, &message, &body) && message.type_of_message != FORWARD)
        buffer_fini(&body);
    cr_assert(requests_next(&body, &at, &request), "nothing was sent on to %d", to);
    buffer_fini(&body);
    return request.number;
}

static void answer_read(struct sim *sim, raft_id peer, uint64_t number, const char *value)
{
    struct mailraft_buffer body = {0};
    struct link link = sim_reached(sim, 1, peer, CHANNEL_CLIENTS);
    struct message message = stage_message(FORWARDED, peer, stage_server(sim)->current_term);
    message.request_incarnation = link.incarnation;
    message.request_connection = link.connection;
    message.request_channel = CHANNEL_CLIENTS;
    replies_put(&body, &(struct reply){.outcome = OUTCOME_READ,
                                       .number = number,
                                       .leader_id = NO_ONE,
                                       .bytes = (const uint8_t *)value,
                                       .size = strlen(value)});
    sim_deliver_body(sim, 1, &message, &body);
    buffer_fini(&body);
}

/* A node gets no answer to a forwarded read, and sends it again to the same leader or another one. A late answer to the
 * first attempt has old data, so it must not answer the second attempt (etcd 20418). */
static void ask_read_again(raft_id next, raft_term term)
{
    struct sim *sim = stage_follower_of_2();
    stage_ask_query(sim, 1, "get", false);
    uint64_t first = forwarded_read(sim, 2);
    sim_close_channel(sim, 1, 2, CHANNEL_CLIENTS); /* the answer would come this way */
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    sim_open_channel(sim, 1, 2, CHANNEL_CLIENTS);
    stage_deliver(sim, REQUEST_APPEND_ENTRIES, next, term);
    sim_forget_sent(sim, 1);
    stage_ask_query(sim, 2, "get", false);
    uint64_t second = forwarded_read(sim, next);
    answer_read(sim, 2, first, "old");
    answer_read(sim, next, first, "old");
    cr_assert_str_eq(stage_reply(sim), "");
    answer_read(sim, next, second, "new");
    cr_assert_str_eq(stage_reply(sim), "2 READ 0 new");
    stage_close(sim);
}

Test(reads, a_late_answer_to_the_first_attempt_does_not_answer_the_second)
{
    ask_read_again(2, 1);
    ask_read_again(2, 2);
    ask_read_again(3, 2);
}

/* Makes a peer's late answer to a heartbeat of an earlier term. The peer is already in the present term. */
static struct message refusal_of_round(struct sim *sim, raft_id peer, uint64_t round)
{
    struct message answer = stage_rejection(sim, peer, CHANNEL_URGENT, 0, 0, 0);
    answer.round = round;
    return answer;
}

/* A leader is deposed while a read waits, and is elected again. A late answer to its earlier heartbeats proves nothing.
 * It has the present term, because a follower that has heard of this term refuses old heartbeats with it. The repeated
 * read must return what is committed now (etcd 20418). */
Test(reads, a_late_answer_to_a_heartbeat_of_an_earlier_term_confirms_no_read)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_run_us(sim, 120 * MS);
    stage_ask_query(sim, 1, "get", false);
    uint64_t rounds = stage_server(sim)->heartbeats.round;
    stage_append(sim, (struct message){.server_id = 2, .curr_term = 2, .prev_index = 1, .prev_term = 1},
                 stage_terms(2, "2"));
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=-1");
    stage_elect(sim);
    stage_acknowledge(sim, 3, 3, 3);
    stage_ask_command(sim, 2, "add 5");
    stage_acknowledge(sim, 3, 3, 4);
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 4 5");
    stage_ask_query(sim, 3, "get", false);
    for (uint64_t round = 1; round <= rounds; round++) {
        struct message late = refusal_of_round(sim, 3, round);
        sim_deliver(sim, 1, &late);
    }
    cr_assert_str_eq(stage_reply(sim), "");
    struct message answer = stage_acknowledgement(sim, 3, CHANNEL_URGENT, 4);
    answer.round = stage_server(sim)->heartbeats.round;
    sim_deliver(sim, 1, &answer);
    cr_assert_str_eq(stage_reply(sim), "3 READ 0 5");
    stage_close(sim);
}

/* The follower may have voted for another leader after that answer, and before the read. */
Test(reads, an_answer_to_a_heartbeat_from_before_a_read_does_not_confirm_it)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    sim_run_us(sim, 60 * MS);
    struct message answer = stage_acknowledgement(sim, 3, CHANNEL_URGENT, 1);
    answer.round = stage_server(sim)->heartbeats.round;
    stage_ask_query(sim, 1, "get", false);
    sim_deliver(sim, 1, &answer);
    cr_assert_str_eq(stage_reply(sim), "", "an earlier round has confirmed the read");
    answer.round = stage_server(sim)->heartbeats.round;
    sim_deliver(sim, 1, &answer);
    cr_assert_str_eq(stage_reply(sim), "1 READ 0 0");
    stage_close(sim);
}
