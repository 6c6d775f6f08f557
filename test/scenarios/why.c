/* Scenarios about RAFT WHY. A fault begins at a random moment and lasts for a random time. Then every node is asked.
 * The answer may be "unknown", but must never name another cause. */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

enum fault {
    KILL,
    POWER,
    PAUSE,
    PAUSE_OTHERS,
    SLOW,
    HANG,
    MUTE,
    DEAF,
    ISOLATE,
    LOSS,
    RESET,
    STOP,
    TRANSFER,
    FAULT_COUNT
};

static const struct {
    const char *exact; /* most answers after a long fault contain this */
    const char *vague; /* all others contain this, or say that the cause is unknown */
} ANSWERS[FAULT_COUNT] = {
    [KILL] = {"as by a kill", "its process ended, or else"},
    [POWER] = {"fell silent, and was started again", "its process ended"},
    [PAUSE] = {"it stood still", NULL},
    [PAUSE_OTHERS] = {"no majority answered", NULL},
    [SLOW] = {"its disk was slow", "its disk did not answer"},
    [HANG] = {"its disk did not answer", NULL},
    [MUTE] = {"but was not heard", "held up its heartbeats"},
    [DEAF] = {"but the answers did not", NULL},
    [ISOLATE] = {"both ways", "held up its heartbeats"},
    [LOSS] = {NULL, "the network lost"},
    [RESET] = {NULL, "the network reset"},
    [STOP] = {"told to stop", NULL},
    [TRANSFER] = {"RAFT TRANSFER", NULL},
};

static void begin_fault(struct sim *sim, enum fault fault, raft_id leader, int count)
{
    static void (*const BLOWS[FAULT_COUNT])(struct sim *, raft_id) = {
        [KILL] = sim_kill, [POWER] = sim_power_cut, [PAUSE] = sim_pause, [ISOLATE] = sim_isolate, [STOP] = sim_stop};
    static void (*const CUTS[FAULT_COUNT])(struct sim *, raft_id,
                                           raft_id) = {[MUTE] = sim_cut, [RESET] = sim_break_connection};
    if (BLOWS[fault] != NULL)
        BLOWS[fault](sim, leader);
    if (fault == SLOW)
        sim_disk_sync_us(sim, leader, 1200 * MS, 1500 * MS);
    if (fault == HANG)
        sim_disk_hang(sim, leader, true);
    sim_network(sim)->loss = fault == LOSS ? 0.6 : 0;
    for (raft_id id = leader % count + 1; id != leader; id = id % count + 1) {
        if (CUTS[fault] != NULL)
            CUTS[fault](sim, leader, id);
        if (fault == DEAF)
            sim_cut(sim, id, leader);
        if (fault == PAUSE_OTHERS)
            sim_pause(sim, id);
    }
}

/* A disk that hangs goes on hanging. */
static void end_fault(struct sim *sim, enum fault fault, raft_id leader, int count)
{
    sim_heal(sim);
    sim_network(sim)->loss = 0;
    sim_disk_sync_us(sim, leader, 100, 100);
    for (raft_id id = 1; id <= count; id++)
        if (fault == (id == leader ? PAUSE : PAUSE_OTHERS))
            sim_resume(sim, id);
    if (!sim_lives(sim, leader))
        sim_restart(sim, leader);
}

static bool says(const char *answer, const char *text)
{
    return text != NULL && strstr(answer, text) != NULL;
}

/* Returns whether the answer is exact. */
static bool check_answer(struct sim *sim, raft_id id, enum fault fault, int seed)
{
    struct caller *caller = caller_open(sim, id);
    const char *answer = caller_ask(caller, "RAFT WHY");
    bool exact = says(answer, ANSWERS[fault].exact);
    cr_assert(exact || says(answer, ANSWERS[fault].vague) || says(answer, "the cause is unknown") ||
                  says(answer, "no earlier leader"),
              "fault %d, seed %d, node %d: %s", fault, seed, id, answer);
    caller_close(caller);
    return exact;
}

/* Returns whether a former follower names the exact cause. Odd seeds have faults of about one election timeout. */
static bool provoke(enum fault fault, int seed)
{
    int count = seed % 3 == 0 ? 5 : 3;
    struct sim *sim = served_cluster((uint64_t)seed, count);
    sim_run_us(sim, SECOND + sim_draw_us(sim, 100 * MS));
    raft_id leader = sim_leader(sim), other = leader % count + 1;
    struct caller *caller = caller_open(sim, other);
    begin_fault(sim, fault, leader, count);
    caller_say(caller, fault == TRANSFER ? "RAFT TRANSFER" : "SET a 1");
    sim_run_us(sim, 100 * MS + sim_draw_us(sim, 500 * MS));
    if (seed % 2 == 0) {
        sim_run_us(sim, SECOND);
        check_answer(sim, fault == PAUSE_OTHERS ? leader : other, fault, seed);
    }
    end_fault(sim, fault, leader, count);
    sim_run_us(sim, 3 * SECOND);
    if (sim_lives(sim, leader))
        check_answer(sim, leader, fault, seed);
    bool exact = check_answer(sim, other, fault, seed);
    caller_close(caller);
    sim_free(sim);
    return exact;
}

Test(why, never_names_a_wrong_cause, .timeout = 120)
{
    const int seeds = 16;
    for (enum fault fault = 0; fault < FAULT_COUNT; fault++) {
        int exact = 0;
        for (int seed = 1; seed <= seeds; seed++)
            exact += provoke(fault, seed) && seed % 2 == 0;
        cr_assert(ANSWERS[fault].exact == NULL || exact > seeds / 4, "fault %d: %d exact answers", fault, exact);
    }
}

#define assert_says(Answer, Text) cr_assert(says(Answer, Text), "%s", Answer)

Test(why, explains_earlier_terms_until_they_are_forgotten)
{
    struct sim *sim = served_cluster(1, 3);
    struct caller *caller = caller_open(sim, 1);
    int term = (int)sim_server(sim, 1)->current_term;
    for (int i = 0; i < 100; i++)
        cr_assert_str_eq(caller_ask(caller, "RAFT TRANSFER"), "OK");
    const char *answer = caller_ask(caller, "RAFT WHY %d", term + 90);
    const char *const STEPS[] = {"RAFT TRANSFER.", "gives up", "stands", "asks for votes", "grants", "wins", "follows"};
    for (size_t i = 0; i < sizeof STEPS / sizeof *STEPS; i++) {
        assert_says(answer, STEPS[i]);
        answer = strstr(answer, STEPS[i]);
    }
    cr_assert_str_eq(caller_ask(caller, "RAFT WHY %d", term + 1), "[No leader of that term is on record.]");
    cr_assert_str_eq(caller_ask(caller, "RAFT WHY 9223372036854775807"), "[No leader of that term is on record.]");
    cr_assert_str_eq(caller_ask(caller, "RAFT WHY 0"), "-ERR a term is a number from 1 on");
    cr_assert_str_eq(caller_ask(caller, "RAFT WHY 1 2"), "-ERR syntax error");
    caller_close(caller);
    sim_free(sim);
}

Test(why, is_answered_after_a_long_time_without_a_leader)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim), other = leader % 3 + 1;
    sim_kill(sim, leader);
    sim_kill(sim, other);
    sim_run_us(sim, 100 * SECOND);
    struct caller *caller = caller_open(sim, other % 3 + 1);
    const char *answer = caller_ask(caller, "RAFT WHY");
    assert_says(answer, "was lost with no known successor because its connection closed");
    assert_says(answer, "No answer from node");
    caller_close(caller);
    sim_free(sim);
}

Test(why, an_older_program_gets_no_question_and_no_laps)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim), other = leader % 3 + 1;
    struct server *server = sim_server(sim, leader);
    struct caller *at_leader = caller_open(sim, leader), *at_other = caller_open(sim, other);
    caller_ask(at_other, "CONFIG SET slowlog-log-slower-than 0");
    for (uint32_t version = 1; version <= VERSION_DIARIES; version++) {
        server->peers[server_find(server, other)].hello.version_highest = version;
        cr_assert_str_eq(caller_ask(at_other, "SET a 1"), "OK");
        cr_assert(says(caller_ask(at_other, "SLOWLOG GET 1"), "disk=") == (version == VERSION_DIARIES));
        cr_assert(says(caller_ask(at_leader, "RAFT WHY"), "No answer") == (version < VERSION_DIARIES));
    }
    caller_close(at_other);
    caller_close(at_leader);
    sim_free(sim);
}

Test(why, each_node_counts_the_changes_that_it_sees)
{
    static struct board boards[4];
    struct sim *sim = served_cluster(1, 3);
    for (raft_id id = 1; id <= 3; id++)
        sim_server(sim, id)->settings.board = &boards[id];
    const enum fault FAULTS[] = {[CHANGE_HANDOVER] = STOP, [CHANGE_CLOSED] = KILL, [CHANGE_SILENCE] = PAUSE};
    for (enum change_cause cause = CHANGE_HANDOVER; cause <= CHANGE_SILENCE; cause++) {
        raft_id leader = sim_leader(sim);
        begin_fault(sim, FAULTS[cause], leader, 3);
        sim_run_us(sim, 2 * SECOND);
        end_fault(sim, FAULTS[cause], leader, 3);
        sim_run_us(sim, 2 * SECOND);
        sim_server(sim, leader)->settings.board = &boards[leader];
        for (raft_id id = 1; id <= 3; id++)
            cr_assert(boards[id].leader_changes[cause] == (id != leader || cause == CHANGE_HANDOVER));
        cr_assert(boards[leader].leader_changes[CHANGE_STEPPED_DOWN] == (cause == CHANGE_SILENCE));
    }
    sim_free(sim);
}
