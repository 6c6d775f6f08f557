/* Scenarios about what a client has begun when its user changes, and about logins at a node that cannot know. */
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"

#define COUNT(list) (sizeof(list) / sizeof *(list))
#define CALLERS_MAX 8
#define BOB         "ACL SETUSER bob on >secret ~* &* +@all"
#define MOVE        "BLMOVE jobs taken LEFT LEFT 0"
#define READ        "XREADGROUP GROUP g bob BLOCK 0 STREAMS stream >"

TestSuite(revocations, .timeout = 120);

static struct sim *sim;
static raft_id follower;
static struct caller *callers[CALLERS_MAX], *admin;
static size_t caller_count;

static struct caller *connect_to(raft_id id)
{
    cr_assert_lt(caller_count, CALLERS_MAX);
    return callers[caller_count++] = caller_open(sim, id);
}

static void begin(uint64_t seed)
{
    sim = served_cluster_patient(seed, 3, 5 * (int64_t)SECOND);
    follower = sim_leader(sim) % 3 + 1;
    admin = connect_to(sim_leader(sim));
    cr_assert_str_eq(caller_ask(admin, BOB), "OK");
    cr_assert_str_eq(caller_ask(admin, "XGROUP CREATE stream g $ MKSTREAM"), "OK");
}

static void end(void)
{
    while (caller_count > 0)
        caller_close(callers[--caller_count]);
    sim_free(sim);
}

static struct caller *begin_as(const char *user, const char *command)
{
    struct caller *caller = connect_to(follower);
    cr_assert_str_eq(caller_ask(caller, "AUTH %s secret", user), "OK");
    caller_say(caller, "%s", command);
    sim_run_us(sim, SECOND / 10);
    return caller;
}

/* Sends commands as one pipeline, and waits for their answers. The list ends with NULL. */
static void administer(const char *const *commands)
{
    for (; *commands != NULL; commands++)
        caller_say(admin, "%s", *commands);
    while (caller_waits(admin) > 0) {
        const char *answer = caller_wait(admin);
        cr_assert_neq(answer[0], '-', "%s", answer);
    }
}

#define ADD_JOBS    "RPUSH jobs job", "XADD stream 1 job 1"
#define SCRIPT_JOBS "EVAL \"redis.call('RPUSH', 'jobs', 'job') redis.call('XADD', 'stream', 1, 'job', 1)\" 0"

Test(revocations, a_waiter_takes_no_job_after_its_right_has_ended_although_its_node_is_cut_off)
{
    static const char *const WAYS[][9] = {
        {"ACL DELUSER bob", ADD_JOBS},
        {"ACL SETUSER bob -@blocking", SCRIPT_JOBS},
        {"ACL SETUSER bob resetkeys ~jobs", ADD_JOBS},
        {"ACL SETUSER bob reset", BOB, ADD_JOBS},
        {"MULTI", ADD_JOBS, "ACL DELUSER bob", BOB, "EXEC"},
        {"MULTI", "ACL DELUSER bob", SCRIPT_JOBS, "EXEC"},
    };
    for (size_t way = 0; way < COUNT(WAYS); way++) {
        begin(1 + way);
        const struct caller *mover = begin_as("bob", MOVE), *reader = begin_as("bob", READ);
        sim_isolate(sim, follower);
        administer(WAYS[way]);
        sim_heal(sim);
        sim_run_us(sim, SECOND);
        cr_assert_str_eq(caller_ask(admin, "LPOP jobs"), "\"job\"", "way %zu", way);
        cr_assert_not_null(strstr(caller_ask(admin, "XREADGROUP GROUP g eve STREAMS stream >"), "job"), "way %zu", way);
        cr_assert(caller_is_lost(mover) && caller_is_lost(reader), "way %zu", way);
        end();
    }
}

Test(revocations, a_script_that_is_tried_right_behind_a_revocation_serves_no_waiter_of_that_user)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        begin(seed);
        begin_as("bob", MOVE);
        struct caller *other = connect_to(sim_leader(sim));
        sim_isolate(sim, follower);
        administer((const char *[]){"MULTI", "ACL DELUSER bob", SCRIPT_JOBS, NULL});
        caller_say(admin, "EXEC");
        for (int i = 0; i < 20; i++) {
            caller_say(other, "EVAL \"return redis.call('INCR', 'n')\" 0");
            sim_run_us(sim, sim_draw_us(sim, MS / 10));
        }
        cr_assert_str_eq(caller_wait(admin), "[1, nil]");
        cr_assert_str_eq(caller_ask(admin, "LLEN taken"), "0");
        end();
    }
}

Test(revocations, a_user_that_keeps_its_right_keeps_its_place_in_line)
{
    static const char *const CHANGES[] = {"ACL SETUSER bob resetpass >new", "ACL SETUSER bob off",
                                          "ACL SETUSER bob -@all +@list +@read resetkeys ~jobs %W~taken %R~stream"};
    for (size_t i = 0; i < COUNT(CHANGES); i++) {
        begin(1 + i);
        struct caller *first = begin_as("bob", MOVE), *reader = begin_as("bob", "XREAD BLOCK 0 STREAMS stream $");
        const struct caller *second = begin_as("default", "BLPOP jobs 0");
        sim_isolate(sim, follower);
        administer((const char *[]){CHANGES[i], ADD_JOBS, "DEL stream", NULL});
        sim_heal(sim);
        cr_assert_str_eq(caller_wait(first), "\"job\"");
        cr_assert_not_null(strstr(caller_wait(reader), "job"));
        cr_assert_not(caller_has_answer(second));
        end();
    }
}

Test(revocations, a_monitor_sees_no_command_that_was_sent_after_its_right_had_ended)
{
    begin(1);
    struct caller *monitor = begin_as("bob", "MONITOR"), *client = connect_to(follower);
    cr_assert_str_eq(caller_wait(monitor), "OK");
    caller_ask(client, "ECHO before");
    cr_assert_not_null(strstr(caller_listen(monitor), "before"));
    sim_isolate(sim, follower);
    cr_assert_str_eq(caller_ask(admin, "ACL SETUSER bob -monitor"), "OK");
    caller_ask(client, "ECHO after");
    sim_heal(sim);
    cr_assert_str_eq(caller_listen(monitor), "lost");
    end();
}

Test(revocations, a_node_without_a_leader_calls_no_password_wrong)
{
    static const char *const LOGINS[] = {"AUTH bob new", "HELLO 2 AUTH bob new", "AUTH eve new", "AUTH new"};
    for (size_t i = 0; i < 2 * COUNT(LOGINS); i++) {
        begin(1 + i);
        administer((const char *[]){"ACL SETUSER default >secret", NULL});
        sim_run_us(sim, SECOND);
        sim_isolate(sim, follower);
        administer(
            (const char *[]){"ACL SETUSER bob >new", "ACL SETUSER eve on >new", "ACL SETUSER default >new", NULL});
        sim_run_us(sim, i % 2 == 0 ? 0 : SECOND); /* before the outage, or in it */
        struct caller *library = connect_to(follower);
        cr_assert(is_clusterdown(caller_ask(library, "%s", LOGINS[i / 2])));
        cr_assert(is_clusterdown(caller_ask(library, i < 2 ? "HELLO 3" : "GET a")));
        cr_assert_str_eq(caller_ask(library, "GET a"), "lost");
        struct caller *tool = connect_to(follower); /* it tries one password after the other */
        cr_assert(is_clusterdown(caller_ask(tool, "AUTH bob new")));
        cr_assert_str_eq(caller_ask(tool, "AUTH bob secret"), "OK");
        sim_heal(sim);
        served_settle(sim);
        cr_assert_neq(caller_ask(connect_to(follower), "%s", LOGINS[i / 2])[0], '-');
        cr_assert_not_null(strstr(caller_ask(connect_to(follower), "AUTH bob wrong"), "WRONGPASS"));
        end();
    }
}
