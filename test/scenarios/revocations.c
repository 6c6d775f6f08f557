/* Scenarios about what a client has begun when its user changes, and about logins at a node that cannot know. */
#include <stdio.h>
#include <string.h>

#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/cable.h"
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
    cr_assert_str_eq(caller_ask(admin, "CONFIG SET script-errors undo"), "OK"); /* a rejected script has no effect */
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
        {"ACL SETUSER bob db=1", ADD_JOBS},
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
        cr_assert(i >= 2 || is_clusterdown(caller_ask(library, "HELLO 3")));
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

/* ---- A change that forbids one of several commands ---- */

#define STEPS 3 /* the commands of a transaction or script */

enum form { TRANSACTION, SCRIPT, SCRIPT_THAT_CATCHES, SCRIPT_IN_TRANSACTION, FORM_COUNT };

/* When the client's node learns of the change. */
enum timing { BEFORE_IT_LEAVES, WHILE_IT_IS_HELD, FROM_THE_STALE_ANSWER, TIMING_COUNT };

static const struct {
    const char *rules, *command;
    bool is_for_scripts; /* these rows come first */
} FORBIDDEN[] = {
    {"-get", "GET private", true},
    {"resetkeys ~n", "MGET n private", true},
    {"resetkeys ~n %R~private", "APPEND private !", true},
    {"resetchannels", "PUBLISH news !", true},
    {"-echo", "ECHO hidden", false},                /* the session runs it before the request leaves */
    {"-client|setname", "CLIENT SETNAME a", false}, /* the session runs it after the answer */
};

/* Sends all but the last line of a request, and returns that line. positions: a bit for each step that is the forbidden
 * command. The other steps increment n. */
static const char *say_beginning(struct caller *caller, enum form form, size_t kind, unsigned positions)
{
    static char line[300];
    const char *command = FORBIDDEN[kind].command;
    if (form == TRANSACTION || form == SCRIPT_IN_TRANSACTION)
        caller_say(caller, "MULTI");
    for (int i = 0; i < STEPS && form == TRANSACTION; i++) {
        caller_say(caller, "%s", (positions >> i & 1) != 0 ? command : "INCR n");
        if (i == 1)
            caller_say(caller, "PING"); /* the session's own commands are checked apart from those of the store */
    }
    snprintf(line, sizeof line,
             "EVAL \"local all = {} for i = 0, %d do all[i + 1] = bit.band(%u, 2 ^ i) > 0 and redis.%s(unpack(ARGV)) "
             "or redis.call('INCR', 'n') end return all\" 0 %s",
             STEPS - 1, positions, form == SCRIPT_THAT_CATCHES ? "pcall" : "call", command);
    if (form == SCRIPT_IN_TRANSACTION)
        caller_say(caller, "%s", line);
    return form == TRANSACTION || form == SCRIPT_IN_TRANSACTION ? "EXEC" : line;
}

static const char *last_answer(struct caller *caller)
{
    while (caller_waits(caller) > 1)
        cr_assert_neq(caller_wait(caller)[0], '-');
    return caller_waits(caller) > 0 ? caller_wait(caller) : "";
}

/* Changes bob's rules before he sends the last line of his request. Returns the answer to that line. */
static const char *ask_behind_change(struct caller *bob, enum form form, size_t kind, unsigned positions,
                                     enum timing timing)
{
    const char *line = timing != WHILE_IT_IS_HELD ? say_beginning(bob, form, kind, positions) : NULL;
    cr_assert_neq(last_answer(bob)[0], '-');
    sim_disk_hang(sim, follower, timing != BEFORE_IT_LEAVES);
    cr_assert_str_eq(caller_ask(admin, "ACL SETUSER bob %s", FORBIDDEN[kind].rules), "OK");
    if (timing == BEFORE_IT_LEAVES)
        sim_run_us(sim, 10 * MS);
    if (timing == WHILE_IT_IS_HELD) {
        caller_say(bob, "EXISTS n"); /* the request waits for this query, which gets the stale answer */
        line = say_beginning(bob, form, kind, positions);
    }
    caller_say(bob, "%s", line);
    const char *answer = last_answer(bob);
    sim_disk_hang(sim, follower, false);
    return answer;
}

static void forbid_one(struct caller *bob, enum form form, size_t kind, unsigned positions, enum timing timing)
{
    char name[100], state[30];
    snprintf(name, sizeof name, "form %d, \"%s\" at positions %#x, timing %d", form, FORBIDDEN[kind].rules, positions,
             timing);
    administer((const char *[]){BOB, "MSET n 0 private hidden", NULL});
    do /* a regular poll would tell the node of the change earlier than `timing` says */
        sim_run_us(sim, 10 * MS);
    while (clients_poll_users_within(sim_machine(sim, follower)->life->clients, 100 * (int64_t)MS));
    cr_assert_str_eq(caller_ask(bob, "GET private"), "\"hidden\"");
    const char *answer = ask_behind_change(bob, form, kind, positions, timing);
    bool is_refused = strstr(answer, form == TRANSACTION ? "NOPERM" : "ACL failure in script") != NULL;
    cr_assert(is_refused && strstr(answer, "hidden") == NULL, "a revoked right is used (%s): %s", name, answer);
    snprintf(state, sizeof state, "[\"%d\", \"hidden\"]",
             form == SCRIPT_THAT_CATCHES ? STEPS - __builtin_popcount(positions) : 0);
    answer = caller_ask(admin, "MGET n private");
    cr_assert_str_eq(answer, state, "a refused request has the wrong effect (%s): %s", name, answer);
}

Test(revocations, a_change_under_way_stops_the_forbidden_command_at_any_position_of_a_transaction_or_script)
{
    begin(1);
    struct caller *bob = connect_to(follower);
    cr_assert_str_eq(caller_ask(bob, "AUTH bob secret"), "OK");
    for (enum form form = 0; form < FORM_COUNT; form++)
        for (size_t kind = 0; kind < COUNT(FORBIDDEN) && (form == TRANSACTION || FORBIDDEN[kind].is_for_scripts);
             kind++)
            for (unsigned positions = 1; positions < 1U << STEPS; positions++)
                for (enum timing timing = 0; timing < TIMING_COUNT; timing++)
                    forbid_one(bob, form, kind, positions, timing);
    end();
}
