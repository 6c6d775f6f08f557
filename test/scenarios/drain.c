/* Scenarios in which a node with clients is stopped or removed (redis/drain.h). */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "redis/commands/commands.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/operations.h"

#define CALLERS_MAX 32
#define JOBS        400
#define JOB         "[\"q\", \"job\"]"

static struct sim *sim;
static raft_id leader, follower;
static struct caller *callers[CALLERS_MAX];
static int caller_count;

static void begin(uint64_t seed, int count)
{
    sim = sim_new(seed);
    sim_serve(sim, 5 * SECOND);
    sim->guides_clients = true;
    for (raft_id id = 1; id <= count; id++) {
        struct node_settings settings;
        sim_configure(&settings, id, count);
        settings.disk_stall_us = 60 * SECOND;
        settings.segment_bytes = settings.snapshot_log_bytes = 4 * 1024 * 1024;
        sim_add_node(sim, &settings);
    }
    served_settle(sim);
    sim_run_us(sim, 2 * SECOND);
    leader = sim_leader(sim);
    follower = leader % count + 1;
}

static void finish(void)
{
    while (caller_count > 0)
        caller_close(callers[--caller_count]);
    sim_free(sim);
}

static struct caller *call(raft_id id)
{
    cr_assert_lt(caller_count, CALLERS_MAX);
    return callers[caller_count++] = caller_open(sim, id);
}

static struct caller *wait_at(raft_id id, const char *command)
{
    struct caller *worker = call(id);
    caller_say(worker, "%s", command);
    sim_run_us(sim, 50 * MS);
    return worker;
}

static void assert_next(struct caller *caller, const char *expected)
{
    const char *answer = caller_wait(caller);
    cr_assert_str_eq(answer, expected, "%s comes in place of %s", answer, expected);
}

static bool has_ended(struct sim *unused, void *id)
{
    (void)unused;
    return !sim_lives(sim, *(raft_id *)id);
}

static void await_end(raft_id id, int64_t within_us)
{
    cr_assert(sim_run_until(sim, within_us, has_ended, &id), "node %d still runs", id);
}

static void set_syncs(int64_t us)
{
    for (raft_id id = 1; id <= sim->machine_count; id++)
        sim_disk_sync_us(sim, id, us, us);
}

/* ---- Idle workers ---- */

Test(drain, ends_an_idle_worker_at_once_without_an_answer_and_takes_nothing_for_it)
{
    for (int kind = 0; kind < 3; kind++) {
        begin(1, kind == 0 ? 1 : 3);
        raft_id id = kind == 2 ? follower : leader;
        struct caller *popper = wait_at(id, "BRPOP q 60"), *mover = wait_at(id, "BLMOVE q other LEFT LEFT 0");
        struct caller *reader = wait_at(id, "XREAD BLOCK 0 STREAMS s $");
        sim_stop(sim, id);
        await_end(id, 150 * MS);
        assert_next(popper, "lost");
        assert_next(mover, "lost");
        assert_next(reader, "lost");
        sim_restart(sim, id);
        served_settle(sim);
        cr_assert_str_eq(caller_ask(call(id), "RPUSH q job"), "1");
        cr_assert_str_eq(caller_ask(call(id), "LLEN q"), "1");
        finish();
    }
}

Test(drain, serves_a_worker_that_has_just_got_a_job_but_gives_it_no_other)
{
    begin(1, 3);
    struct caller *worker = wait_at(leader, "BRPOP q 0");
    caller_ask(call(follower), "RPUSH q job job");
    assert_next(worker, JOB);
    sim_stop(sim, leader);
    sim_run_us(sim, 50 * MS);
    cr_assert(sim_leader(sim) != leader && sim_leader(sim) != NO_ONE);
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(caller_ask(worker, "INCR started"), "1");
    cr_assert_str_eq(caller_ask(call(leader), "INCR finished"), "1");
    cr_assert_str_eq(caller_ask(worker, "BRPOP q 0"), "lost");
    cr_assert_str_eq(caller_ask(call(follower), "LLEN q"), "1");
    finish();
}

Test(drain, names_the_successor_to_clients_of_sentinel_before_their_connections_end)
{
    begin(1, 3);
    struct caller *subscriber = call(leader);
    caller_ask(subscriber, "SUBSCRIBE +switch-master");
    sim_stop(sim, leader);
    cr_assert_not_null(strstr(caller_listen(subscriber), "+switch-master"));
    finish();
}

/* ---- Busy clients ---- */

static struct load {
    const char *command, *check; /* the second counts how often the first was executed, or how often it was not */
    int depth;                   /* of the pipeline */
    int answers;
    struct caller *caller;
} loads[] = {{.command = "BRPOP q 0", .check = "LLEN q", .depth = 1},
             {.command = "BLMOVE r moved LEFT LEFT 0", .check = "LLEN moved", .depth = 2},
             {.command = "INCR one", .check = "INCRBY one 0", .depth = 1},
             {.command = "INCR many", .check = "INCRBY many 0", .depth = 5},
             {.command = "EVAL return(redis.call([[incr]],[[run]])) 0", .check = "INCRBY run 0", .depth = 1}};

#define LOADS_END (loads + sizeof loads / sizeof *loads)

/* Keeps the pipelines filled for a time, or until all connections have ended. Returns whether they have. */
static bool run_loads(int64_t us)
{
    bool are_lost = false;
    for (int64_t until_us = sim->now_us + us; sim->now_us < until_us && !are_lost; sim_run_us(sim, MS)) {
        are_lost = true;
        for (struct load *load = loads; load < LOADS_END; load++) {
            for (; caller_has_answer(load->caller); load->answers++) {
                const char *answer = caller_take(load->caller);
                cr_assert(answer[0] != '-' && strcmp(answer, "nil") != 0, "%s gets %s", load->command, answer);
            }
            are_lost &= caller_is_lost(load->caller);
            while (!caller_is_lost(load->caller) && caller_waits(load->caller) < load->depth)
                caller_say(load->caller, "%s", load->command);
        }
    }
    return are_lost;
}

static void start_loads(raft_id id)
{
    struct caller *producer = call(id);
    for (int i = 0; i < 2 * JOBS / 10; i++)
        caller_ask(producer, "RPUSH %s 0 1 2 3 4 5 6 7 8 9", i % 2 == 0 ? "q" : "r");
    for (struct load *load = loads; load < LOADS_END; load++) {
        load->caller = call(id);
        load->answers = 0;
    }
    run_loads(30 * MS + sim_draw_us(sim, 20 * MS));
}

static void check_loads(raft_id id)
{
    for (struct load *load = loads; load < LOADS_END; load++) {
        int count = atoi(caller_ask(call(id), "%s", load->check));
        cr_assert_gt(load->answers, 0);
        cr_assert_eq(load == loads ? JOBS - count : count, load->answers, "%s was executed without an answer",
                     load->command);
    }
}

static void stop_under_load(int64_t sync_us)
{
    for (uint64_t seed = 0; seed < 9; seed++) {
        begin(seed, seed % 3 == 0 ? 1 : 3);
        raft_id id = seed % 3 == 2 ? follower : leader;
        start_loads(id);
        set_syncs(sync_us);
        run_loads(sim_draw_us(sim, sync_us));
        sim_stop(sim, id);
        cr_assert(run_loads(9 * SECOND));
        set_syncs(MS);
        await_end(id, SECOND);
        sim_restart(sim, id);
        served_settle(sim);
        check_loads(id);
        finish();
    }
}

Test(drain, answers_all_that_it_executes, IS_SLOW)
{
    stop_under_load(2 * MS);
}

Test(drain, answers_all_that_it_executes_although_commits_take_two_seconds, IS_SLOW)
{
    stop_under_load(2 * SECOND);
}

Test(drain, keeps_the_lead_although_its_own_disk_or_all_exceed_disk_stall_ms, IS_SLOW)
{
    for (int are_all_slow = 0; are_all_slow <= 1; are_all_slow++) {
        begin(1, 3);
        start_loads(leader);
        sim_server(sim, leader)->settings.disk_stall_us = SECOND;
        set_syncs(are_all_slow ? 2 * SECOND : MS);
        sim_disk_sync_us(sim, leader, 2 * SECOND, 2 * SECOND);
        sim_stop(sim, leader);
        cr_assert(run_loads(are_all_slow ? 9 * SECOND : 3 * SECOND));
        set_syncs(MS);
        served_settle(sim);
        check_loads(follower);
        finish();
    }
}

Test(drain, outlasts_two_seconds_without_a_majority)
{
    begin(1, 3);
    start_loads(leader);
    sim_pause(sim, follower);
    sim_pause(sim, follower % 3 + 1);
    sim_stop(sim, leader);
    run_loads(2 * SECOND);
    sim_resume(sim, follower);
    sim_resume(sim, follower % 3 + 1);
    cr_assert(run_loads(3 * SECOND));
    check_loads(follower);
    finish();
}

Test(drain, gives_back_an_element_that_it_could_not_fetch_in_time)
{
    begin(1, 3);
    struct caller *worker = wait_at(follower, "BRPOP q 0");
    set_syncs(3 * SECOND);
    wait_at(leader, "RPUSH q job");
    sim_stop(sim, follower);
    assert_next(worker, "lost");
    set_syncs(MS);
    cr_assert_str_eq(caller_ask(call(leader), "BRPOP q 20"), JOB);
    finish();
}

Test(drain, executes_a_prefix_of_a_pipeline_that_would_take_too_long)
{
    begin(1, 3);
    struct caller *client = call(follower);
    set_syncs(SECOND);
    for (int i = 0; i < 20; i++)
        caller_say(client, i % 2 == 0 ? "INCR n" : "EVAL return(redis.call([[incr]],[[n]])) 0");
    sim_run_us(sim, 50 * MS);
    sim_stop(sim, follower);
    int count = 0;
    for (const char *answer; strcmp(answer = caller_wait(client), "lost") != 0;)
        cr_assert_eq(atoi(answer), ++count, "%s", answer);
    cr_assert(count > 0 && count < 20);
    cr_assert_eq(atoi(caller_ask(call(leader), "INCRBY n 0")), count);
    finish();
}

Test(drain, comes_before_a_removal, IS_SLOW)
{
    for (uint64_t seed = 0; seed < 4; seed++) {
        begin(seed, 3);
        raft_id id = seed % 2 == 0 ? follower : leader, other = id % 3 + 1;
        struct caller *idle = wait_at(id, "BRPOP none 0"), *admin = call(seed < 2 ? id : other);
        start_loads(id);
        caller_say(admin, "RAFT REMOVE %d", id);
        cr_assert(run_loads(2 * SECOND));
        assert_next(admin, "OK");
        assert_next(idle, "lost");
        check_loads(other);
        finish();
    }
}

Test(drain, ends_if_the_removal_is_cancelled)
{
    begin(1, 3);
    struct caller *idle = wait_at(follower, "BRPOP none 0"), *worker = call(follower);
    caller_ask(worker, "RPUSH q job job");
    cr_assert_str_eq(caller_ask(worker, "BRPOP q 0"), JOB);
    caller_say(call(leader), "RAFT REMOVE %d", follower);
    sim_run_us(sim, 500 * MS);
    cr_assert_str_eq(caller_ask(call(follower), "RAFT CANCEL"), "OK");
    assert_next(idle, "lost");
    cr_assert_str_eq(caller_ask(worker, "BRPOP q 0"), JOB);
    finish();
}

/* ---- Clients that move a job with two commands ---- */

#define SCHEDULERS 20
#define PERIOD_MS  120

struct scheduler {
    struct caller *caller;
    bool has_job; /* it has taken one, and has not pushed it yet */
    int64_t due_us;
};

/* Pushes a job 20 ms after it was taken, and then pauses. */
static void schedule(struct scheduler *scheduler)
{
    if (caller_has_answer(scheduler->caller)) {
        cr_assert_neq(caller_take(scheduler->caller)[0], '-');
        scheduler->has_job = !scheduler->has_job;
        scheduler->due_us = sim->now_us + (scheduler->has_job ? 20 : PERIOD_MS) * MS;
    } else if (!caller_is_lost(scheduler->caller) && caller_waits(scheduler->caller) == 0 &&
               sim->now_us >= scheduler->due_us) {
        caller_say(scheduler->caller, scheduler->has_job ? "INCR queued" : "INCR taken");
    }
}

/* Lets the schedulers work for four seconds, and makes their node leave early in that time. */
static void leave_under_schedulers(raft_id id, bool is_removal)
{
    struct scheduler schedulers[SCHEDULERS];
    for (int i = 0; i < SCHEDULERS; i++)
        schedulers[i] = (struct scheduler){.caller = call(id), .due_us = sim->now_us + i * PERIOD_MS * MS / SCHEDULERS};
    for (int ms = 0; ms < 4000; ms++, sim_run_us(sim, MS)) {
        if (ms == 300)
            is_removal ? caller_say(call(leader), "RAFT REMOVE %d", id) : sim_stop(sim, id);
        for (int i = 0; i < SCHEDULERS; i++)
            schedule(&schedulers[i]);
    }
    for (int i = 0; i < SCHEDULERS; i++) {
        cr_assert(caller_is_lost(schedulers[i].caller));
        cr_assert(!schedulers[i].has_job, "scheduler %d has lost its job", i);
    }
}

Test(drain, ends_each_connection_in_a_pause_of_its_client)
{
    for (int kind = 0; kind < 4; kind++) {
        begin(1, kind == 0 ? 1 : 3);
        leave_under_schedulers(kind < 2 ? leader : follower, kind == 3);
        finish();
    }
}

Test(drain, waits_for_pauses_although_the_time_for_serving_is_over)
{
    begin(1, 1);
    struct caller *worker = call(1), *scheduler = call(1);
    caller_ask(worker, "RPUSH q job");
    caller_say(worker, "BRPOP q 0");
    sim_disk_sync_us(sim, 1, 1800 * MS, 1800 * MS);
    sim_run_us(sim, 10 * MS);
    sim_stop(sim, 1);
    int64_t over_us = sim->now_us + 3 * SECOND;
    sim_disk_sync_us(sim, 1, MS, MS);
    assert_next(worker, JOB); /* so its grace would outlast the time for serving */
    sim_run_us(sim, over_us - 10 * MS - sim->now_us);
    cr_assert_str_eq(caller_ask(scheduler, "INCR taken"), "1");
    sim_run_us(sim, 30 * MS);
    cr_assert_str_eq(caller_ask(scheduler, "INCR queued"), "1");
    sim_run_us(sim, 100 * MS);
    cr_assert(caller_is_lost(scheduler));
    finish();
}

Test(drain, waits_briefly_for_a_writer_that_never_pauses_and_begins_no_pipeline_of_another_client)
{
    begin(1, 1);
    struct caller *writer = call(1), *late = call(1);
    caller_ask(writer, "INCR n");
    sim_stop(sim, 1);
    int64_t stop_us = sim->now_us;
    while (sim->now_us < stop_us + 200 * MS)
        cr_assert_gt(atoi(caller_ask(writer, "INCR n")), 0);
    caller_say(late, "MULTI"); /* ioredis fails a pipeline that is answered in part */
    caller_say(late, "INCR late");
    caller_say(late, "EXEC");
    while (strcmp(caller_ask(writer, "INCR n"), "lost") != 0)
        cr_assert_lt(sim->now_us, stop_us + 350 * MS);
    assert_next(late, "lost");
    finish();
}

Test(drain, keeps_a_connection_open_only_for_a_command_that_must_not_be_repeated)
{
    static const struct {
        const char *command;
        bool is_write;
    } CASES[] = {{"SET k 1", true},
                 {"PUBLISH channel news", true},
                 {"EVAL return(redis.call([[incr]],[[k]])) 0", true},
                 {"BRPOP q 0", true},
                 {"GET k", false},
                 {"EVAL_RO return(redis.call([[get]],[[k]])) 0", false},
                 {"BRPOP none 0.01", false},
                 {"XREAD BLOCK 0 STREAMS s 0", false}};
    begin(1, 3);
    caller_ask(call(leader), "RPUSH q job");
    caller_ask(call(leader), "XADD s 1 job 1");
    int *noted = &sim_machine(sim, follower)->ghost.write_replies;
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++, *noted = 0) {
        cr_assert_neq(caller_ask(call(follower), "%s", CASES[i].command)[0], '-');
        cr_assert_eq(*noted, CASES[i].is_write, "%s", CASES[i].command);
    }
    struct caller *client = call(follower);
    for (int is_write = 0; is_write <= 1; is_write++) {
        caller_ask(client, "MULTI");
        caller_ask(client, is_write ? "INCR k" : "GET k");
        cr_assert_eq(caller_ask(client, "EXEC")[0], '[');
        cr_assert_eq(*noted, is_write);
    }
    finish();
}

/* ---- Each blocking command, with slow commits ---- */

static const struct worker {
    const char *command, *push;
    const char *check, *taken; /* a query, and its answer if the job is taken; NULL: the command takes nothing */
} WORKERS[] = {
    {"BLPOP a 0", "RPUSH a job", "LLEN a", "0"},
    {"BRPOP b 0", "RPUSH b job", "LLEN b", "0"},
    {"BLMPOP 0 1 c LEFT", "RPUSH c job", "LLEN c", "0"},
    {"BLMOVE d moved LEFT LEFT 0", "RPUSH d job", "LLEN d", "0"},
    {"BRPOPLPUSH e moved 0", "RPUSH e job", "LLEN e", "0"},
    {"BZPOPMIN f 0", "ZADD f 1 job", "ZCARD f", "0"},
    {"BZPOPMAX g 0", "ZADD g 1 job", "ZCARD g", "0"},
    {"BZMPOP 0 1 h MIN", "ZADD h 1 job", "ZCARD h", "0"},
    {"XREADGROUP GROUP all me BLOCK 0 STREAMS i >", "XADD i 1 job 1", "XGROUP DELCONSUMER i all me", "1"},
    {"XREAD BLOCK 0 STREAMS j 0", "XADD j 1 job 1", NULL, NULL},
};

#define WORKER_COUNT (sizeof WORKERS / sizeof *WORKERS)
#define LEASE_US                                                                                                       \
    ((STORE_LEASE_MS + 1000) * MS) /* after this time, the store has given back what a stopped node has left */

Test(drain, is_tried_with_every_blocking_command)
{
    for (const struct command *command = COMMANDS; command->name != NULL; command++) {
        bool is_tried = !store_op_blocks(command->op);
        for (const struct worker *worker = WORKERS; worker < WORKERS + WORKER_COUNT; worker++)
            is_tried |=
                command_find((struct text){(const void *)worker->command, strcspn(worker->command, " ")}) == command;
        cr_assert(is_tried, "WORKERS lacks %s", command->name);
    }
}

static void push_jobs(raft_id id)
{
    struct caller *producer = call(id);
    caller_say(producer, "MULTI");
    for (size_t i = 0; i < WORKER_COUNT; i++)
        caller_say(producer, "%s", WORKERS[i].push);
    caller_say(producer, "EXEC");
}

static void block_workers(raft_id id, struct caller *workers[WORKER_COUNT])
{
    for (size_t i = 0; i < WORKER_COUNT; i++)
        caller_say(workers[i] = call(id), "%s", WORKERS[i].command);
}

/* Stops a node while jobs are on their way to its workers. Adds 1 to served[i] if worker i gets its job.
 * sleeps: the workers wait before the jobs come. Otherwise they come when the jobs wait.
 * lead_us: the time from the arrival of the jobs or the workers, whichever come last, to the stop. */
static void stop_under_workers(raft_id id, bool sleeps, int64_t sync_us, int64_t lead_us, int served[WORKER_COUNT])
{
    struct caller *workers[WORKER_COUNT], *admin = call(leader);
    cr_assert_str_eq(caller_ask(admin, "XGROUP CREATE i all 0 MKSTREAM"), "OK");
    sleeps ? block_workers(id, workers) : push_jobs(leader);
    sim_run_us(sim, 50 * MS);
    set_syncs(sync_us);
    sleeps ? push_jobs(leader) : block_workers(id, workers);
    sim_run_us(sim, lead_us);
    sim_stop(sim, id);
    await_end(id, 9 * SECOND);
    set_syncs(MS);
    sim_restart(sim, id);
    sim_run_us(sim, LEASE_US);
    admin = call(id);
    for (size_t i = 0; i < WORKER_COUNT; i++) {
        const struct worker *worker = &WORKERS[i];
        const char *answer = caller_wait(workers[i]);
        bool has_job = strstr(answer, "job") != NULL;
        cr_assert(has_job || strcmp(answer, "lost") == 0, "%s gets %s", worker->command, answer);
        served[i] += has_job;
        if (worker->check == NULL)
            continue;
        bool is_taken = strcmp(caller_ask(admin, "%s", worker->check), worker->taken) == 0;
        cr_assert_eq(is_taken, has_job, "%s %s, with syncs of %d ms", worker->command,
                     has_job ? "gets a job that is given back" : "was executed without an answer", (int)(sync_us / MS));
    }
}

static void stop_each_way(int count, bool stops_leader)
{
    static const int64_t SYNCS_US[] = {700 * MS, 1900 * MS};
    int served[WORKER_COUNT] = {0};
    for (size_t i = 0; i < sizeof SYNCS_US / sizeof *SYNCS_US; i++)
        for (int way = 0; way < 4; way++) {
            begin(1 + (uint64_t)way, count);
            stop_under_workers(stops_leader ? leader : follower, way % 2 == 0, SYNCS_US[i],
                               way < 2 ? 5 * MS : SYNCS_US[i] * 3 / 4, served);
            finish();
        }
    for (size_t i = 0; i < WORKER_COUNT; i++)
        cr_assert_gt(served[i], 0, "%s never gets a job", WORKERS[i].command);
}

Test(drain, of_a_lone_node_answers_each_blocking_command_that_has_taken_a_job)
{
    stop_each_way(1, true);
}

Test(drain, of_a_leader_answers_each_blocking_command_that_has_taken_a_job)
{
    stop_each_way(3, true);
}

Test(drain, of_a_follower_answers_each_blocking_command_that_has_taken_a_job)
{
    stop_each_way(3, false);
}

/* ---- Giving up ---- */

Test(drain, gives_up_at_its_deadline_whatever_the_timeouts)
{
    begin(1, 1);
    sim_kill(sim, 1);
    sim->client_timeout_us = 600 * SECOND;
    sim_restart(sim, 1);
    served_settle(sim);
    struct caller *idle = wait_at(1, "BRPOP q 0");
    sim_disk_hang(sim, 1, true);
    struct caller *writer = wait_at(1, "INCR n");
    sim_stop(sim, 1);
    sim_run_us(sim, 7900 * MS);
    cr_assert(!caller_has_answer(writer));
    sim_run_us(sim, 200 * MS);
    cr_assert(caller_has_answer(writer) && is_uncertain(caller_take(writer)));
    assert_next(idle, "lost");
    await_end(1, SECOND);
    finish();
}

Test(drain, gives_up_at_a_second_signal_and_without_a_leader)
{
    for (int signals = 1; signals <= 2; signals++) {
        begin(1, 3);
        struct caller *idle = wait_at(follower, "BRPOP q 0");
        sim_pause(sim, leader);
        sim_pause(sim, follower % 3 + 1);
        struct caller *writer = wait_at(follower, "INCR n"), *popper = wait_at(follower, "BRPOP q 0");
        for (int i = 0; i < signals; i++)
            sim_stop(sim, follower);
        await_end(follower, signals == 1 ? 5700 * MS : 150 * MS);
        cr_assert(is_uncertain(caller_wait(writer)));
        assert_next(popper, "lost");
        assert_next(idle, "lost");
        finish();
    }
}

Test(drain, waits_for_no_leader_if_all_nodes_stop)
{
    for (raft_id last = 1; last <= 3; last++) {
        begin(1, 3);
        struct caller *idle = wait_at(last, "BRPOP none 0");
        caller_ask(call(last), "RPUSH q job");
        cr_assert_str_eq(caller_ask(call(last), "BRPOP q 0"), JOB);
        for (raft_id id = 1; id <= 3; id++)
            sim_stop(sim, id);
        await_end(last, 2100 * MS); /* the others stay for the worker's grace */
        assert_next(idle, "lost");
        finish();
    }
}
