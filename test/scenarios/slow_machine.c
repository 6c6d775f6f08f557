/* Scenarios in which programs use the library with a state machine that is slow, or has trials. */
#include "base/clock.h"
#include "check.h"
#include "library/embedded.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define NODES 3

static struct sim *sim;
static raft_id leader, follower;
static int timeout_ms = 2000;

static struct program {
    void (*task)(struct program *program); /* NULL: the last one has ended */
    struct mailraft_node *node;
    int64_t until_us;
    int outcomes[MAILRAFT_OUTCOME_UNCERTAIN + 1];
} programs[NODES + 1]; /* by id */

static void run_tasks(struct mailraft_node *node)
{
    struct program *program = &programs[mailraft_node_state(node).id];
    program->node = node;
    for (; mailraft_node_state(node).role != MAILRAFT_ROLE_STOPPED; thread_work(MS)) {
        if (program->task != NULL)
            program->task(program);
        program->task = NULL;
    }
}

static void open_programs(int64_t apply_us, bool has_trials)
{
    sim = sim_new(1);
    sim_embed(sim);
    sim->telling = false;
    sim->library = (struct library_load){.program = run_tasks, .apply_us = apply_us, .has_trials = has_trials};
    *sim_network(sim) = (struct sim_network){.delay_min_us = 4000, .delay_max_us = 5000};
    for (raft_id id = 1; id <= NODES; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, NODES);
        settings.machine_stall_us = SECOND;
        settings.segment_bytes = settings.snapshot_log_bytes = 4 * 1024 * 1024;
        sim_add_node(sim, &settings);
    }
    cr_assert(sim_run_until_leader(sim, 5 * SECOND));
    sim_run_us(sim, SECOND);
    leader = sim_leader(sim);
    follower = leader % NODES + 1;
}

static void finish(void)
{
    sim_free(sim);
}

TestSuite(slow_machine, .fini = finish);

static bool are_done(struct sim *unused, void *context)
{
    (void)unused, (void)context;
    return programs[leader].task == NULL && programs[follower].task == NULL;
}

static void begin(raft_id id, void (*task)(struct program *program), int64_t us)
{
    programs[id] = (struct program){.task = task, .node = programs[id].node, .until_us = sim->now_us + us};
}

/* Returns the numbers of the outcomes. */
static const int *run(raft_id id, void (*task)(struct program *program), int64_t us)
{
    begin(id, task, us);
    cr_assert(sim_run_until(sim, 60 * SECOND, are_done, NULL));
    return programs[id].outcomes;
}

/* Submits whenever there is room, and takes all receipts. */
static void import(struct program *program)
{
    struct mailraft_receipt receipt = {.tag = NULL};
    struct mailraft_error err;
    for (int open = 0; sim->now_us < program->until_us || open > 0; thread_work(10 * MS)) {
        while (sim->now_us < program->until_us &&
               mailraft_node_submit(program->node, "add 1", 5, timeout_ms, NULL, &err))
            open++;
        for (; mailraft_node_take_receipt(program->node, &receipt); open--)
            program->outcomes[receipt.outcome]++;
    }
    mailraft_buffer_free(&receipt.answer);
}

static void propose(struct program *program)
{
    struct mailraft_error err;
    while (sim->now_us < program->until_us)
        program->outcomes[mailraft_node_propose(program->node, "add 1", 5, timeout_ms, NULL, &err)]++;
}

static void pass_barriers(struct program *program)
{
    struct mailraft_error err;
    while (sim->now_us < program->until_us)
        program->outcomes[mailraft_node_barrier(program->node, timeout_ms, &err)]++;
}

Test(slow_machine, a_first_burst_gets_certain_answers_and_later_ones_are_held_back, IS_SLOW)
{
    open_programs(5 * MS, false);
    const int *outcomes = run(follower, import, 5 * MS);
    cr_assert_gt(outcomes[MAILRAFT_OUTCOME_DONE], 350);
    cr_assert_leq(outcomes[MAILRAFT_OUTCOME_UNCERTAIN], 2);

    sim_run_us(sim, 3 * SECOND);
    outcomes = run(follower, import, 5 * SECOND);
    cr_assert_gt(outcomes[MAILRAFT_OUTCOME_DONE], 950, "the machine is never idle");
    cr_assert_eq(outcomes[MAILRAFT_OUTCOME_NOT_EXECUTED] + outcomes[MAILRAFT_OUTCOME_UNCERTAIN], 0);
}

Test(slow_machine, a_node_that_has_applied_commands_holds_back_its_first_burst)
{
    open_programs(5 * MS, false);
    run(leader, propose, 100 * MS);
    const int *outcomes = run(follower, import, 5 * MS);
    cr_assert_gt(outcomes[MAILRAFT_OUTCOME_DONE], 150);
    cr_assert_eq(outcomes[MAILRAFT_OUTCOME_NOT_EXECUTED] + outcomes[MAILRAFT_OUTCOME_UNCERTAIN], 0);
}

static void set_syncs(int64_t us)
{
    for (raft_id id = 1; id <= NODES; id++)
        sim_disk_sync_us(sim, id, us, us);
}

Test(slow_machine, slow_commits_hold_no_burst_back, IS_SLOW)
{
    open_programs(0, false);
    set_syncs(200 * MS);
    timeout_ms = 1200;
    for (int burst = 0; burst < 4; burst++, sim_run_us(sim, 2 * SECOND)) {
        int done = run(burst < 2 ? follower : leader, import, 5 * MS)[MAILRAFT_OUTCOME_DONE];
        cr_assert_eq(done, MAILRAFT_SUBMITTED_MAX, "burst %d: %d", burst, done);
    }
}

Test(slow_machine, is_noticed_behind_slow_commits)
{
    open_programs(0, false);
    set_syncs(200 * MS);
    timeout_ms = 1000;
    run(follower, import, 5 * MS);
    sim_run_us(sim, 2 * SECOND);
    sim->library.apply_us = 5 * MS;
    const int *outcomes = run(follower, import, 5 * MS);
    cr_assert_gt(outcomes[MAILRAFT_OUTCOME_DONE], 50);
    cr_assert_leq(outcomes[MAILRAFT_OUTCOME_UNCERTAIN], 50);
}

Test(slow_machine, a_stall_of_the_disks_is_forgotten_in_a_pause)
{
    open_programs(0, false);
    timeout_ms = 600;
    begin(leader, import, 5 * MS);
    sim_run_us(sim, 15 * MS);
    set_syncs(400 * MS);
    sim_run_us(sim, 2 * SECOND);
    cr_assert(programs[leader].node->submissions.window.has_lagged);
    set_syncs(MS);
    sim_run_us(sim, SECOND);
    cr_assert_eq(run(leader, import, 5 * MS)[MAILRAFT_OUTCOME_DONE], MAILRAFT_SUBMITTED_MAX);
}

Test(slow_machine, two_nodes_share_it, IS_SLOW)
{
    open_programs(20 * MS, false);
    timeout_ms = 5000;
    begin(leader, import, 33 * SECOND);
    sim_run_us(sim, 3 * SECOND);
    const int *late = run(follower, import, 30 * SECOND), *early = programs[leader].outcomes;
    cr_assert_gt(2 * late[MAILRAFT_OUTCOME_DONE], early[MAILRAFT_OUTCOME_DONE]);
    cr_assert_leq(late[MAILRAFT_OUTCOME_UNCERTAIN] + early[MAILRAFT_OUTCOME_UNCERTAIN], 10);
}

Test(slow_machine, proposals_that_time_out_do_not_pile_up)
{
    open_programs(100 * MS, false);
    timeout_ms = 10;
    run(leader, propose, 3 * SECOND);
    cr_assert_leq(sim->commands, 30 + 16);
}

Test(slow_machine, barriers_that_time_out_do_not_pile_up)
{
    open_programs(500 * MS, false);
    timeout_ms = 20;
    run(leader, propose, 200 * MS);
    cr_assert_gt(run(follower, pass_barriers, 2 * SECOND)[MAILRAFT_OUTCOME_NOT_EXECUTED], 90);
    cr_assert_leq(programs[follower].node->barriers.sent, 8);
    timeout_ms = -1;
    cr_assert_eq(run(follower, pass_barriers, 5 * MS)[MAILRAFT_OUTCOME_DONE], 1);
    cr_assert_eq(sim_counter(sim, follower)->value, (int64_t)sim->commands);
}

static bool seems_to_hang(struct sim *unused, void *context)
{
    (void)unused, (void)context;
    return sim_server(sim, follower) != NULL && server_machine_hangs(sim_server(sim, follower));
}

Test(slow_machine, a_long_replay_is_no_hung_command_and_does_not_delay_a_stop)
{
    open_programs(0, false);
    cr_assert_eq(run(leader, import, 5 * MS)[MAILRAFT_OUTCOME_DONE], MAILRAFT_SUBMITTED_MAX);
    sim_run_us(sim, SECOND);
    sim_kill(sim, follower);
    sim->library.apply_us = 50 * MS;
    sim_restart(sim, follower);
    cr_assert_not(sim_run_until(sim, 10 * SECOND, seems_to_hang, NULL));
    cr_assert_gt(sim_counter(sim, follower)->value, 100);
    sim_stop(sim, follower);
    sim_run_us(sim, SECOND);
    cr_assert_not(sim_lives(sim, follower));

    sim->library.apply_us = 2 * SECOND;
    sim_restart(sim, follower);
    cr_assert(sim_run_until(sim, 5 * SECOND, seems_to_hang, NULL), "one command can still hang");
}

Test(slow_machine, commands_without_a_trial_share_their_commits_although_the_machine_has_trials)
{
    open_programs(0, true);
    cr_assert_eq(run(leader, import, 5 * MS)[MAILRAFT_OUTCOME_DONE], MAILRAFT_SUBMITTED_MAX);
    cr_assert_eq(run(follower, import, 5 * MS)[MAILRAFT_OUTCOME_DONE], MAILRAFT_SUBMITTED_MAX);
}

static void import_mixed(struct program *program)
{
    struct mailraft_error err;
    for (int i = 0; i < 1000; i++)
        cr_assert(mailraft_node_submit(program->node, i % 2 == 0 ? "add 1" : "add 3", 5, -1, NULL, &err));
}

Test(slow_machine, the_trials_of_one_node_do_not_hold_up_the_submissions_of_another)
{
    open_programs(0, true);
    sim->library.trial_every = 3;
    run(leader, import_mixed, 0);
    sim_run_us(sim, 2 * SECOND);
    cr_assert_eq(run(follower, import, 5 * MS)[MAILRAFT_OUTCOME_DONE], MAILRAFT_SUBMITTED_MAX);
}
