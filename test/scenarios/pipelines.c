/* Scenarios in which a request of a pipeline leaves no entry, later ones do, and the leader's answers are lost. The
 * request must not take effect behind the later ones (redis/queue/pipeline.h). */
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/feature.h"

#define HUGE_BYTES 10000 /* an answer of this size is not logged */

/* Why the leader refuses HSET. It accepts EXISTS and DEL all the same. */
enum cause { NO_MEMORY, NO_DISK, LOW_LEVEL, CAUSE_COUNT };

/* How the client's node learns that the answers will never come. */
enum loss { LEADER_DIES, CONNECTION_BREAKS, LOSS_COUNT };

struct scene {
    struct sim *sim;
    raft_id leader, node;
    struct caller *caller; /* at that node, which is a follower */
};

static bool has_answered;

static bool is_no_later_answer(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    (void)sim, (void)from;
    if (parcel->message.type_of_message != FORWARDED)
        return true;
    bool is_first = !has_answered;
    has_answered = true;
    return is_first;
}

/* Starts a cluster, pauses its leader, and sends a query. The caller's next requests gather behind that query, and
 * leave together when deliver() lets the leader answer it. All later answers of the leader get lost.
 * refused: a command that the leader refuses beforehand; NULL: none. */
static struct scene scene_open_after(const char *refused)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    raft_id leader = sim_leader(sim), node = leader % 3 + 1;
    struct caller *caller = caller_open(sim, node);
    caller_ask(caller, "CLIENT SETNAME mailraft-tool"); /* so that errors tell what was not executed */
    cr_assert_str_eq(caller_ask(caller, "INCR n"), "1");
    if (refused != NULL)
        cr_assert_eq(caller_ask(caller, "%s", refused)[0], '-');
    for (int i = 0; i < 50; i++) /* a new session has only few requests in flight */
        cr_assert_str_eq(caller_ask(caller, "EXISTS n"), "1");
    served_settle(sim);
    sim_pause(sim, leader);
    has_answered = false;
    sim->lets_pass = is_no_later_answer;
    caller_say(caller, "GET n");
    sim_run_us(sim, 5 * MS);
    return (struct scene){sim, leader, node, caller};
}

static struct scene scene_open(void)
{
    return scene_open_after(NULL);
}

static void scene_close(const struct scene *scene)
{
    caller_close(scene->caller);
    sim_free(scene->sim);
}

static void deliver(const struct scene *scene)
{
    sim_run_us(scene->sim, 5 * MS);
    sim_resume(scene->sim, scene->leader);
    cr_assert_str_eq(caller_wait(scene->caller), "\"1\"");
    sim_run_us(scene->sim, 50 * MS);
}

static struct {
    const struct mailraft_machine *machine; /* the leader's own */
    enum cause cause;
} refusing;

static bool prepare_refusing(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    struct mailraft_proposal changed = *proposal;
    if (refusing.cause == NO_MEMORY)
        changed.memory_bytes_max = 1;
    else if (refusing.cause == NO_DISK)
        changed.room = MAILRAFT_ROOM_SHORT;
    else
        changed.feature_level = FEATURE_SCRIPTS;
    return refusing.machine->prepare(context, &changed, command);
}

/* Delivers the requests while the leader refuses some. Afterwards it would accept them. */
static void deliver_refusing(const struct scene *scene, enum cause cause)
{
    struct server *server = sim_server(scene->sim, scene->leader);
    struct mailraft_machine machine = *server->settings.machine;
    machine.prepare = prepare_refusing;
    refusing.machine = server->settings.machine;
    refusing.cause = cause;
    server->settings.machine = &machine;
    deliver(scene);
    server->settings.machine = refusing.machine;
}

/* Lets a client of the leader change the data, and makes sure that it has. */
static void change_at_leader(const struct scene *scene, const char *command, const char *answer)
{
    struct caller *other = caller_open(scene->sim, scene->leader);
    cr_assert_str_eq(caller_ask(other, "%s", command), answer);
    caller_close(other);
}

static void lose_answers(const struct scene *scene, enum loss loss)
{
    if (loss == LEADER_DIES)
        sim_kill(scene->sim, scene->leader);
    else
        sim_break_channel(scene->sim, scene->leader, scene->node, CHANNEL_CLIENTS);
    scene->sim->lets_pass = NULL;
}

static void assert_not_executed(const struct scene *scene)
{
    const char *answer = caller_wait(scene->caller);
    cr_assert(is_clusterdown(answer), "it has run behind a later request, and answers %.20s", answer);
}

/* Sends a refused write, a request that leaves an entry, and another refused write. Only the last may be sent again. */
static void refuse_around(const char *request, const char *answer)
{
    for (enum cause cause = 0; cause < CAUSE_COUNT; cause++)
        for (enum loss loss = 0; loss < LOSS_COUNT; loss++) {
            struct scene scene = scene_open();
            caller_say(scene.caller, "HSET first f v");
            caller_say(scene.caller, "%s", request);
            caller_say(scene.caller, "HSET last f v");
            deliver_refusing(&scene, cause);
            lose_answers(&scene, loss);
            assert_not_executed(&scene);
            cr_assert_str_eq(caller_wait(scene.caller), answer);
            cr_assert_str_eq(caller_wait(scene.caller), "1");
            cr_assert_str_eq(caller_ask(scene.caller, "EXISTS first"), "0");
            scene_close(&scene);
        }
}

Test(pipelines, a_refused_write_is_not_executed_behind_a_later_read)
{
    refuse_around("EXISTS first", "0");
}

Test(pipelines, a_refused_write_is_not_executed_behind_a_later_write)
{
    refuse_around("DEL first", "0");
}

/* The read is not logged, because no command follows, and the last one was refused. So its answer is lost, too. */
Test(pipelines, a_refused_write_is_sent_again_if_no_later_answer_is_kept)
{
    for (enum loss loss = 0; loss < LOSS_COUNT; loss++) {
        struct scene scene = scene_open_after("SCRIPT KILL");
        caller_say(scene.caller, "HSET first f v");
        caller_say(scene.caller, "EXISTS first");
        deliver_refusing(&scene, NO_MEMORY);
        lose_answers(&scene, loss);
        cr_assert_str_eq(caller_wait(scene.caller), "1");
        cr_assert_str_eq(caller_wait(scene.caller), "1");
        scene_close(&scene);
    }
}

Test(pipelines, a_blocking_command_waits_for_a_refused_write_that_is_sent_again)
{
    for (enum loss loss = 0; loss < LOSS_COUNT; loss++) {
        struct scene scene = scene_open();
        caller_say(scene.caller, "RPUSH jobs one");
        caller_say(scene.caller, "BLPOP jobs 0.001");
        deliver_refusing(&scene, NO_MEMORY);
        lose_answers(&scene, loss);
        cr_assert_str_eq(caller_wait(scene.caller), "1");
        cr_assert_str_eq(caller_wait(scene.caller), "[\"jobs\", \"one\"]");
        scene_close(&scene);
    }
}

Test(pipelines, a_refused_read_does_not_see_newer_data_than_a_later_read)
{
    for (enum loss loss = 0; loss < LOSS_COUNT; loss++) {
        struct scene scene = scene_open();
        caller_say(scene.caller, "HSET first f v");
        caller_say(scene.caller, "HLEN shared");
        caller_say(scene.caller, "EXISTS shared");
        caller_say(scene.caller, "HSET last f v");
        deliver_refusing(&scene, LOW_LEVEL);
        change_at_leader(&scene, "HSET shared f v", "1");
        lose_answers(&scene, loss);
        assert_not_executed(&scene);
        assert_not_executed(&scene);
        cr_assert_str_eq(caller_wait(scene.caller), "0");
        cr_assert_str_eq(caller_wait(scene.caller), "1");
        scene_close(&scene);
    }
}

/* The read joins the trial of the scripts, so its answer is logged. */
Test(pipelines, a_script_that_is_left_out_does_not_see_newer_data_than_a_later_read)
{
    for (enum loss loss = 0; loss < LOSS_COUNT; loss++) {
        struct scene scene = scene_open();
        caller_say(scene.caller, "EVAL \"return 7\" 0");
        caller_say(scene.caller, "EVAL \"return string.rep(redis.call('GET', 'n'), %d)\" 0", HUGE_BYTES);
        caller_say(scene.caller, "GET n");
        deliver(&scene);
        change_at_leader(&scene, "INCR n", "2");
        lose_answers(&scene, loss);
        cr_assert_str_eq(caller_wait(scene.caller), "7");
        assert_not_executed(&scene);
        cr_assert_str_eq(caller_wait(scene.caller), "\"1\"");
        scene_close(&scene);
    }
}

Test(pipelines, a_large_read_between_scripts_gets_its_answer_from_the_log)
{
    for (enum loss loss = 0; loss < LOSS_COUNT; loss++) {
        struct scene scene = scene_open();
        caller_say(scene.caller, "EVAL \"return redis.call('SETRANGE', 'page', 0, string.rep('x', 1500))\" 0");
        caller_say(scene.caller, "GET page");
        caller_say(scene.caller, "EVAL \"return redis.call('DEL', 'page')\" 0");
        deliver(&scene);
        lose_answers(&scene, loss);
        cr_assert_str_eq(caller_wait(scene.caller), "1500");
        cr_assert_eq(strspn(caller_wait(scene.caller) + 1, "x"), 1500);
        cr_assert_str_eq(caller_wait(scene.caller), "1");
        scene_close(&scene);
    }
}
