/* Scenarios about RAFT WHY. A fault begins at a random moment and lasts for a random time. Then every node is asked.
 * The answer may be "unknown", but must never name another cause. */
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "check.h"
#include "raft/report/fitness.h"
#include "raft/report/publish.h"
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
    SIGNAL,
    SIGNAL_OTHERS,
    KILL_OTHERS,
    POWER_OTHERS,
    KILL_AND_SIGNAL,
    KILL_AND_CUT,
    FAULT_COUNT
};

static const struct {
    const char *exact; /* most answers after a long fault contain this */
    const char *vague; /* all others contain this, or say that the cause is unknown */
} ANSWERS[FAULT_COUNT] = {
    [KILL] = {"as by a kill", "its process ended, or else"},
    [POWER] = {"fell silent, and was started again", "its process ended"},
    [PAUSE] = {"it stood still", NULL},
    [PAUSE_OTHERS] = {"stood still for an unknown reason; node", NULL},
    [SLOW] = {"its disk was slow", "its disk did not answer"},
    [HANG] = {"its disk did not answer", NULL},
    [MUTE] = {"but was not heard", "held up its heartbeats"},
    [DEAF] = {"but the answers did not", NULL},
    [ISOLATE] = {"both ways", "held up its heartbeats"},
    [LOSS] = {NULL, "the network lost"},
    [RESET] = {NULL, "was reset, although its process ran on"},
    [STOP] = {"told to stop", NULL},
    [TRANSFER] = {"RAFT TRANSFER", NULL},
    [SIGNAL] = {"its process was paused by a signal", NULL},
    [SIGNAL_OTHERS] = {"was paused by a signal; node", NULL},
    [KILL_OTHERS] = {"and was started again; node", "its process ended, or else"},
    [POWER_OTHERS] = {"fell silent and was started again later", "its process ended, or else"},
    [KILL_AND_SIGNAL] = {"because it lost its majority", NULL},
    [KILL_AND_CUT] = {NULL, "the network lost"},
};

/* Does to a follower what the fault says. The last two faults kill one follower, and do more to the others. */
static void strike_follower(struct sim *sim, enum fault fault, raft_id id, bool is_first)
{
    if (fault == KILL_OTHERS || (fault >= KILL_AND_SIGNAL && is_first))
        sim_kill(sim, id);
    else if (fault == PAUSE_OTHERS || fault == SIGNAL_OTHERS || fault == KILL_AND_SIGNAL)
        sim_pause(sim, id);
    else if (fault == POWER_OTHERS)
        sim_power_cut(sim, id);
    else if (fault == KILL_AND_CUT)
        sim_isolate(sim, id);
}

static bool strikes_followers(enum fault fault)
{
    return fault == PAUSE_OTHERS || fault >= SIGNAL_OTHERS;
}

static void begin_fault(struct sim *sim, enum fault fault, raft_id leader, int count)
{
    static void (*const BLOWS[FAULT_COUNT])(struct sim *, raft_id) = {[KILL] = sim_kill,   [POWER] = sim_power_cut,
                                                                      [PAUSE] = sim_pause, [ISOLATE] = sim_isolate,
                                                                      [STOP] = sim_stop,   [SIGNAL] = sim_pause};
    static void (*const CUTS[FAULT_COUNT])(struct sim *, raft_id, raft_id) = {[MUTE] = sim_cut,
                                                                              [RESET] = sim_break_connection};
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
        strike_follower(sim, fault, id, id == leader % count + 1);
    }
}

/* A disk that hangs goes on hanging. */
static void end_fault(struct sim *sim, enum fault fault, raft_id leader, int count)
{
    sim_heal(sim);
    sim_network(sim)->loss = 0;
    sim_disk_sync_us(sim, leader, 100, 100);
    for (raft_id id = 1; id <= count; id++) {
        if (!sim_lives(sim, id))
            sim_restart(sim, id);
        else if (id == leader ? fault == SIGNAL : fault == SIGNAL_OTHERS || fault == KILL_AND_SIGNAL)
            sim_continue(sim, id);
        else
            sim_resume(sim, id);
    }
}

static bool says(const char *answer, const char *text)
{
    return text != NULL && strstr(answer, text) != NULL;
}

#define BIT(Fault) (1U << (Fault))

/* The faults that an answer may mention with these words, even as a mere observation. */
static const struct {
    const char *words;
    unsigned faults;
} BLAMES[] = {
    {"the network lost", BIT(MUTE) | BIT(DEAF) | BIT(ISOLATE) | BIT(LOSS) | BIT(KILL_AND_CUT)},
    {"was reset", BIT(RESET)},
    {"by a signal", BIT(SIGNAL) | BIT(SIGNAL_OTHERS) | BIT(KILL_AND_SIGNAL)},
    {"stood still", BIT(PAUSE) | BIT(PAUSE_OTHERS)},
    {"was killed", BIT(KILL_OTHERS) | BIT(POWER_OTHERS) | BIT(KILL_AND_SIGNAL) | BIT(KILL_AND_CUT)},
    {"data folder", 0},
};

/* Returns whether the answer is exact. */
static bool check_answer(struct sim *sim, raft_id id, enum fault fault, int seed)
{
    struct caller *caller = caller_open(sim, id);
    const char *answer = caller_ask(caller, "RAFT WHY");
    bool exact = says(answer, ANSWERS[fault].exact);
    cr_assert(exact || says(answer, ANSWERS[fault].vague) || says(answer, "the cause is unknown") ||
                  says(answer, "no earlier leader"),
              "fault %d, seed %d, node %d: %s", fault, seed, id, answer);
    for (size_t i = 0; i < sizeof BLAMES / sizeof *BLAMES; i++)
        cr_assert((BLAMES[i].faults & BIT(fault)) != 0 || !says(answer, BLAMES[i].words),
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
        check_answer(sim, strikes_followers(fault) ? leader : other, fault, seed);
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

Test(why, never_names_a_wrong_cause, IS_SLOW, .timeout = 120)
{
    const int seeds = 16;
    for (enum fault fault = 0; fault < FAULT_COUNT; fault++) {
        int exact = 0;
        for (int seed = 1; seed <= seeds; seed++)
            exact += provoke(fault, seed) && seed % 2 == 0;
        cr_assert(ANSWERS[fault].exact == NULL || exact > seeds / 4, "fault %d: %d exact answers", fault, exact);
    }
}

/* In some runs, the old leader asks for pre-votes before its successor has missed it. */
Test(why, a_link_that_is_cut_one_way_is_named_whoever_stands_first, IS_SLOW)
{
    for (int seed = 2; seed <= 120; seed += 2)
        cr_assert(provoke(DEAF, seed), "seed %d", seed);
}

#define assert_says(Answer, Text) cr_assert(says(Answer, Text), "%s", Answer)

static const char *ask(struct sim *sim, raft_id id, const char *command)
{
    static char answer[32768];
    struct caller *caller = caller_open(sim, id);
    snprintf(answer, sizeof answer, "%s", caller_ask(caller, "%s", command));
    caller_close(caller);
    return answer;
}

/* A real outbox keeps heartbeats for a member that is down. So its next process follows the old leader for a moment,
 * and misses it then. That must not look like a link that has lost the answers. */
Test(why, heartbeats_that_waited_for_a_new_process_do_not_blame_the_network)
{
    int replaced = 0;
    for (int seed = 1; seed <= 8 || (replaced == 0 && seed <= 64); seed++) {
        struct sim *sim = served_cluster((uint64_t)seed, 3);
        sim_run_us(sim, SECOND);
        raft_id leader = sim_leader(sim);
        struct server *server = sim_server(sim, leader);
        begin_fault(sim, POWER_OTHERS, leader, 3);
        sim_run_us(sim, 250 * MS);
        struct note followed = server_note(server, NOTE_LEADER, leader, 0);
        struct note silent = server_note(server, NOTE_SILENT, leader, cluster_time_now(&server->time, server->now_us));
        sim_run_us(sim, SECOND);
        end_fault(sim, POWER_OTHERS, leader, 3);
        sim_run_us(sim, 20 * MS);
        for (raft_id id = leader % 3 + 1; id != leader; id = id % 3 + 1) {
            followed.at_us = silent.at_us = sim_server(sim, id)->now_us;
            diary_add(&sim_server(sim, id)->diary, followed, "follows");
            diary_add(&sim_server(sim, id)->diary, silent, "misses the leader");
        }
        served_settle(sim);
        replaced += sim_leader(sim) != leader;
        assert_says(ask(sim, leader, "RAFT WHY"), "the cause is unknown");
        sim_free(sim);
    }
    cr_assert(replaced > 0);
}

Test(why, names_a_reset_connection)
{
    struct sim *sim = served_cluster(1, 3);
    sim_run_us(sim, SECOND);
    raft_id leader = sim_leader(sim);
    begin_fault(sim, RESET, leader, 3);
    sim_isolate(sim, leader);
    sim_run_us(sim, SECOND);
    sim_heal(sim);
    served_settle(sim);
    assert_says(ask(sim, leader, "RAFT WHY"), "because its connection to a follower was reset");
    sim_free(sim);
}

static void assert_state(struct sim *sim, raft_id at, raft_id id, const char *state)
{
    char begin[20];
    snprintf(begin, sizeof begin, "id=%d ", id);
    const char *answer = ask(sim, at, "RAFT MEMBERS"), *line = strstr(answer, begin);
    cr_assert(line != NULL, "%s", answer);
    cr_assert(strncmp(strstr(line, "state=") + strlen("state="), state, strlen(state)) == 0, "at %d, %d is not %s: %s",
              at, id, state, answer);
}

static void empty_folder(struct sim *sim, raft_id id)
{
    sim_kill(sim, id);
    sim_disk_empty(sim, id);
    sim_restart(sim, id);
}

/* In the first round the survivor has led, and in the second one it has followed. */
Test(why, all_nodes_say_that_two_folders_are_lost)
{
    for (int round = 0; round < 2; round++) {
        struct sim *sim = served_cluster(1, 3);
        sim_run_us(sim, SECOND);
        raft_id survivor = (sim_leader(sim) + round - 1) % 3 + 1;
        for (raft_id id = survivor % 3 + 1; id != survivor; id = id % 3 + 1)
            empty_folder(sim, id);
        sim_run_us(sim, 5 * SECOND);
        for (raft_id at = 1; at <= 3; at++) {
            for (raft_id id = 1; id <= 3; id++)
                assert_state(sim, at, id, id == survivor ? "connected" : "lost-folder");
            cr_assert_eq(sim_log_count(sim, at, "Too many data folders are lost"), 1, "%s", sim_log_text(sim, at));
            const char *answer = ask(sim, at, "RAFT WHY");
            assert_says(answer, round == 0 ? "came back without the data folder" : "its process ended");
            assert_says(answer, "has lost its data folder");
            assert_says(answer, "see \"Two of three machines lost\" in the manual.");
        }
        sim_free(sim);
    }
}

Test(why, one_lost_folder_is_no_reason_for_a_recovery)
{
    struct sim *sim = served_cluster(1, 3);
    sim_run_us(sim, SECOND);
    sim_kill(sim, 2);
    empty_folder(sim, 3);
    sim_run_us(sim, 5 * SECOND);
    assert_state(sim, 1, 2, "down");
    assert_state(sim, 1, 3, "lost-folder");
    cr_assert_eq(sim_log_count(sim, 1, "cannot help to elect a leader: start the others lost=3"), 1);
    cr_assert(!sim_log_has(sim, 1, "Too many") && !sim_log_has(sim, 3, "Too many"));
    cr_assert(!says(ask(sim, 1, "RAFT WHY"), "Two of three"));
    sim_restart(sim, 2);
    sim_run_us(sim, 5 * SECOND);
    cr_assert(!says(ask(sim, 1, "RAFT WHY"), "has lost its data folder"));
    sim_free(sim);
}

static const char *state_after_answer(struct server *server, const struct server *other)
{
    struct message answer = {.type_of_message = RESPONSE_PRE_VOTE};
    int position = server_find(server, other->settings.id);
    fitness_tell(other, &answer);
    server->message = &answer;
    fitness_hear(server, &server->peers[position]);
    server->message = NULL;
    return fitness_state(server, position);
}

Test(why, a_node_without_a_leader_knows_who_cannot_help)
{
    struct sim *sim = served_cluster(1, 5);
    for (raft_id id = 3; id <= 5; id++)
        sim_kill(sim, id);
    sim_run_us(sim, 2 * SECOND);
    assert_state(sim, 1, 2, "connected");
    struct server *server = sim_server(sim, 1), *other = sim_server(sim, 2);
    other->room.own = MAILRAFT_ROOM_SHORT;
    sim_run_us(sim, SECOND);
    assert_state(sim, 1, 2, "disk-full");
    assert_says(ask(sim, 1, "RAFT WHY"), "finds that node 2 has a full disk.");
    other->digests.parted = true; /* no time passes while these two are set, because the checker knows better */
    cr_assert_str_eq(state_after_answer(server, other), "wrong-data");
    other->healing.log_index = 1;
    cr_assert_str_eq(state_after_answer(server, other), "damaged");
    other->digests.parted = false;
    other->healing.log_index = 0;
    sim_pause(sim, 2);
    sim_run_us(sim, SECOND);
    assert_state(sim, 1, 2, "down");
    memset(&server->peers[server_find(server, 2)].hello.cluster_uuid, 7, sizeof(struct cluster_uuid));
    assert_state(sim, 1, 2, "other-cluster");
    sim_free(sim);
}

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

/* ---- Reports for the status page ---- */

static int figures_written;

static void put_role(const void *context, const struct status *status, struct mailraft_buffer *text)
{
    (void)context;
    figures_written++;
    buffer_print(text, "%s", status->role);
}

/* Takes a report from the board. Returns its figures, or "no report". */
static const char *take_figures(struct board *board, int slot)
{
    static char figures[16];
    struct member_report *report = atomic_exchange(&board->reports[slot], NULL);
    if (report == NULL)
        return "no report";
    snprintf(figures, sizeof figures, "%s", (char *)report->bytes);
    size_t skipped = strlen(figures) + 1;
    struct diary diary = {.count = 0};
    cr_assert(diary_read(&diary, 0,
                         &(struct mailraft_buffer){.bytes = report->bytes + skipped, .size = report->size - skipped}));
    cr_assert_gt(diary.count, 0);
    diary_fini(&diary);
    memory_free(report);
    return figures;
}

Test(why, a_node_gathers_reports_only_while_they_are_wanted)
{
    static struct board board = {.period_us = 25 * MS, .put_figures = put_role}, others = {.put_figures = put_role};
    struct sim *sim = served_cluster(1, 3);
    raft_id leader = sim_leader(sim), home = leader % 3 + 1, third = home % 3 + 1;
    sim_server(sim, home)->settings.board = &board;
    sim_server(sim, leader)->settings.board = &others; /* the third node has no board */
    sim_run_us(sim, 2 * SECOND);
    cr_assert_eq(figures_written, 0);

    board.reports_wanted_until_us = sim_server(sim, home)->now_us + 2 * SECOND;
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(figures_written, 2 * 4, "two nodes, twice a second, for two seconds: %d", figures_written);
    cr_assert_str_eq(take_figures(&board, MEMBERS_MAX), "FOLLOWER");
    cr_assert_str_eq(take_figures(&board, leader - 1), "LEADER");
    cr_assert_str_eq(take_figures(&board, third - 1), "");

    /* The answers to RAFT WHY are no reports. */
    struct caller *caller = caller_open(sim, home);
    board.period_us = 0;
    board.reports_wanted_until_us = INT64_MAX;
    cr_assert(says(caller_ask(caller, "RAFT WHY"), "was elected"));
    cr_assert_str_eq(take_figures(&board, leader - 1), "no report");
    caller_close(caller);
    memory_free(board.status);
    sim_free(sim);
}

Test(why, an_outage_begins_when_a_node_stands_still_and_not_when_it_wakes)
{
    for (int way = 0; way < 2; way++) {
        struct sim *sim = served_cluster(1, 3);
        sim_run_us(sim, SECOND);
        raft_id leader = sim_leader(sim), follower = leader % 3 + 1, witness = follower % 3 + 1;
        raft_id paused = way == 0 ? leader : follower;
        sim_pause(sim, paused);
        sim_kill(sim, way == 0 ? follower : leader);
        sim_run_us(sim, 6 * SECOND);
        if (way == 0) { /* otherwise the leader would go on in its term */
            sim_restart(sim, follower);
            sim_run_us(sim, SECOND);
        }
        sim_continue(sim, paused);
        sim_run_us(sim, 2 * SECOND);
        const char *answer = ask(sim, witness, "RAFT WHY");
        cr_assert(says(answer, ". No leader for 6 s from ") || says(answer, ". No leader for 7 s from "), "%s", answer);
        sim_free(sim);
    }
}
