/* Scenarios about the users of ACL in a cluster. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "raft/server.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"
#include "sim/world.h"
#include "store/users/users_file.h"

#define SEEDS  10
#define NO_KEY "-NOPERM No permissions to access a key"
#define NOAUTH "-NOAUTH Authentication required."

TestSuite(rights, .timeout = 120);

static const char *ask_once(struct sim *sim, raft_id id, const char *command)
{
    static char answer[500];
    struct caller *caller = caller_open(sim, id);
    snprintf(answer, sizeof answer, "%s", caller_ask(caller, "%s", command));
    caller_close(caller);
    return answer;
}

static struct caller *log_in(struct sim *sim, raft_id id)
{
    struct caller *caller = caller_open(sim, id);
    cr_assert_str_eq(caller_ask(caller, "AUTH bob secret"), "OK");
    return caller;
}

static struct sim *open_with_bob(uint64_t seed)
{
    struct sim *sim = served_cluster_patient(seed, 3, 5 * SECOND);
    cr_assert_str_eq(ask_once(sim, 1 + (raft_id)(seed % 3), "ACL SETUSER bob on >secret ~a* &a +@all"), "OK");
    return sim;
}

static void restart_all(struct sim *sim)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_power_cut(sim, id);
    for (raft_id id = 1; id <= 3; id++)
        sim_restart(sim, id);
    served_settle(sim);
}

Test(rights, a_user_counts_at_once_at_every_node_and_survives_a_flush_a_snapshot_and_a_restart, IS_SLOW)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim = open_with_bob(seed);
        for (int round = 0; round < 3; round++) {
            for (raft_id id = 1; id <= 3; id++) {
                struct caller *caller = log_in(sim, id);
                cr_assert_str_eq(caller_ask(caller, "SET a 1"), "OK");
                cr_assert_str_eq(caller_ask(caller, "SET b 1"), NO_KEY);
                cr_assert_str_eq(caller_ask(caller, round == 0 ? "FLUSHALL" : "SAVE"), "OK");
                caller_close(caller);
            }
            restart_all(sim);
        }
        sim_free(sim);
    }
}

Test(rights, changes_at_all_nodes_at_once_and_through_a_failover_all_count)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim = open_with_bob(seed);
        raft_id leader = sim_leader(sim);
        struct caller *callers[4];
        for (int i = 0; i < 4; i++) {
            callers[i] = caller_open(sim, (leader + i % 2) % 3 + 1);
            caller_say(callers[i], "ACL SETUSER bob ~k%d", i);
        }
        sim_run_us(sim, sim_draw_us(sim, 4 * MS));
        sim_kill(sim, leader);
        for (int i = 0; i < 4; i++) {
            cr_assert_str_eq(caller_wait(callers[i]), "OK");
            caller_close(callers[i]);
        }
        cr_assert_str_eq(ask_once(sim, leader % 3 + 1, "ACL DRYRUN bob MGET k0 k1 k2 k3"), "OK");
        sim_free(sim);
    }
}

Test(rights, the_leader_checks_each_command_of_a_script_from_a_follower)
{
    struct sim *sim = open_with_bob(1);
    struct caller *caller = log_in(sim, sim_leader(sim) % 3 + 1);
    const char *script = "EVAL \"return redis.call('INCR', ARGV[1])\" 0 %s";
    cr_assert_str_eq(caller_ask(caller, script, "a"), "1");
    cr_assert_not_null(
        strstr(caller_ask(caller, script, "b"), "ACL failure in script: No permissions to access a key"));
    caller_ask(caller, "MULTI");
    caller_ask(caller, script, "b");
    cr_assert_not_null(strstr(caller_ask(caller, "EXEC"), "ACL failure in script"));
    caller_close(caller);
    cr_assert_eq(served_count(sim, "b"), 0);
    sim_free(sim);
}

static void expect_denial(struct caller *caller, int count, const char *reason, const char *object)
{
    char wanted[200];
    snprintf(wanted, sizeof wanted,
             "[[\"count\", %d, \"reason\", \"%s\", \"context\", \"lua\", \"object\", \"%s\", \"username\", \"bob\"",
             count, reason, object);
    const char *log = caller_ask(caller, "ACL LOG 1");
    cr_assert_not_null(strstr(log, wanted), "%s", log);
}

Test(rights, the_log_of_the_clients_node_has_what_scripts_and_functions_were_refused)
{
    struct sim *sim = open_with_bob(1);
    cr_assert_str_eq(ask_once(sim, 1, "ACL SETUSER bob -decr"), "OK");
    struct caller *bob = log_in(sim, sim_leader(sim) % 3 + 1);
    const char *script = "EVAL \"return redis.call(unpack(ARGV))\" 0 %s";
    caller_ask(bob, script, "DECR a");
    expect_denial(bob, 1, "command", "decr");
    caller_ask(bob, script, "PUBLISH b x");
    expect_denial(bob, 1, "channel", "b");
    cr_assert_str_eq(caller_ask(bob, "EVAL \"for i = 1, 200 do redis.pcall('GET', 'caught') end return 7\" 0"), "7");
    expect_denial(bob, 128, "key", "caught");
    caller_ask(bob, "MULTI");
    caller_ask(bob, "EVAL \"return {err = 'ERR ACL failure in script: No permissions to access a key'}\" 0");
    caller_ask(bob, script, "INCR b");
    caller_ask(bob, "EXEC");
    expect_denial(bob, 1, "key", "b");
    caller_ask(bob,
               "FUNCTION LOAD \"#!lua name=l\\nredis.register_function('f', function() redis.call('GET', 'b') end)\"");
    caller_ask(bob, "FCALL f 0");
    expect_denial(bob, 2, "key", "b");
    cr_assert_str_eq(ask_once(sim, sim_leader(sim), "ACL LOG"), "[]");
    caller_close(bob);
    sim_free(sim);
}

Test(rights, a_script_keeps_its_user_when_the_client_changes_it)
{
    struct sim *sim = open_with_bob(1);
    struct caller *bob = log_in(sim, sim_leader(sim) % 3 + 1);
    caller_ask(bob, "MULTI");
    caller_ask(bob, "EVAL \"return redis.call('SET', 'b', 1)\" 0");
    caller_ask(bob, "AUTH default any");
    cr_assert_not_null(strstr(caller_ask(bob, "EXEC"), "ACL failure in script"));
    expect_denial(bob, 1, "key", "b");
    cr_assert_str_eq(caller_ask(bob, "AUTH bob secret"), "OK");
    caller_say(bob, "EVAL \"redis.pcall('GET', 'c') return 7\" 0");
    caller_say(bob, "RESET");
    cr_assert_str_eq(caller_wait(bob), "7");
    cr_assert_str_eq(caller_wait(bob), "RESET");
    expect_denial(bob, 1, "key", "c");
    caller_close(bob);
    sim_free(sim);
}

Test(rights, a_script_can_ask_for_its_rights)
{
    struct sim *sim = open_with_bob(1);
    struct caller *bob = log_in(sim, sim_leader(sim) % 3 + 1), *admin = caller_open(sim, sim_leader(sim));
    const char *script = "EVAL \"return tostring(redis.acl_check_cmd(unpack(ARGV)))\" 0 %s";
    cr_assert_str_eq(caller_ask(bob, script, "INCR a"), "\"true\"");
    cr_assert_str_eq(caller_ask(bob, script, "INCR b"), "\"false\"");
    cr_assert_str_eq(caller_ask(admin, script, "INCR b"), "\"true\"");
    cr_assert_not_null(strstr(caller_ask(admin, script, "NOSUCH b"), "Invalid command passed"));
    cr_assert_not_null(strstr(caller_ask(bob, script, "INCR"), "Invalid command passed"));
    cr_assert_not_null(strstr(caller_ask(bob, script, ""), "at least one argument"));
    caller_close(bob);
    caller_close(admin);
    cr_assert_eq(served_count(sim, "a") + served_count(sim, "b"), 0);
    sim_free(sim);
}

Test(rights, a_blocked_client_that_loses_its_key_takes_no_element)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim = open_with_bob(seed);
        struct caller *worker = log_in(sim, 1), *admin = caller_open(sim, 2);
        caller_say(worker, "BLPOP a 0");
        sim_run_us(sim, 50 * MS);
        caller_say(admin, "ACL SETUSER bob resetkeys");
        caller_say(admin, "RPUSH a job");
        const char *answer = caller_wait(worker); /* the refusal, if the push has woken it */
        cr_assert(strcmp(answer, "lost") == 0 || strcmp(answer, NO_KEY) == 0, "%s", answer);
        sim_run_us(sim, 50 * MS);
        cr_assert(caller_is_lost(worker));
        cr_assert_str_eq(ask_once(sim, 3, "BLPOP a 10"), "[\"a\", \"job\"]");
        caller_close(worker);
        caller_close(admin);
        sim_free(sim);
    }
}

Test(rights, a_node_that_was_away_passes_on_no_command_of_a_user_who_is_off)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct sim *sim = open_with_bob(seed);
        raft_id leader = sim_leader(sim), away = leader % 3 + 1;
        bool is_killed = seed % 2 == 0;
        (is_killed ? sim_kill : sim_isolate)(sim, away);
        cr_assert_str_eq(ask_once(sim, leader, "ACL SETUSER default off"), "OK");
        sim_run_us(sim, SECOND);
        if (is_killed)
            sim_restart(sim, away);
        sim_disk_sync_us(sim, away, 40 * MS, 60 * MS);
        sim_isolate(sim, away);
        sim_run_us(sim, 400 * MS);
        struct caller *stranger = caller_open(sim, away);
        caller_say(stranger, "INCR a");
        sim_run_us(sim, 10 * MS);
        sim_heal(sim);
        cr_assert_str_eq(caller_wait(stranger), NOAUTH);
        cr_assert_str_eq(ask_once(sim, away, "INCR a"), NOAUTH);
        struct caller *bob = log_in(sim, away);
        cr_assert_str_eq(caller_ask(bob, "GET a"), "nil");
        caller_close(bob);
        caller_close(stranger);
        sim_free(sim);
    }
}

Test(rights, a_node_whose_disk_hangs_learns_of_a_deleted_user_within_a_second)
{
    struct sim *sim = open_with_bob(1);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
    struct caller *bob = log_in(sim, follower);
    sim_disk_hang(sim, follower, true);
    cr_assert_str_eq(ask_once(sim, leader, "SET a 1"), "OK");
    cr_assert_str_eq(ask_once(sim, leader, "ACL DELUSER bob nobody"), "1");
    sim_run_us(sim, SECOND);
    cr_assert(caller_is_lost(bob));
    caller_close(bob);
    sim_free(sim);
}

Test(rights, a_node_whose_disk_is_full_learns_of_the_first_change_within_a_second)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
    cr_assert_str_eq(ask_once(sim, follower, "SET a 1"), "OK");
    sim_disk_fill(sim, follower, true);
    for (int i = 0; sim_server(sim, follower)->commit_index + 10 > sim_server(sim, leader)->commit_index; i++) {
        cr_assert_lt(i, 10000, "the follower keeps up");
        cr_assert_str_eq(ask_once(sim, leader, "SET a 2"), "OK");
        sim_run_us(sim, 200 * MS);
    }
    cr_assert_str_eq(ask_once(sim, leader, "ACL SETUSER default off"), "OK");
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(ask_once(sim, follower, "GET a"), NOAUTH);
    sim_free(sim);
}

Test(rights, a_node_that_applies_nothing_obeys_a_revocation_at_once)
{
    static const char *const COMMANDS[] = {"GET a",       "SET a 2",  "BLPOP a1 0", "EVAL \"return 1\" 0", "MONITOR",
                                           "SLOWLOG GET", "ACL LIST", "SAVE",       "RAFT FETCH 1 0"};
    for (size_t i = 0; i < sizeof COMMANDS / sizeof *COMMANDS; i++) {
        struct sim *sim = open_with_bob(1 + i);
        raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
        struct caller *bob = log_in(sim, follower), *stranger;
        sim_disk_hang(sim, follower, true);
        cr_assert_str_eq(ask_once(sim, leader, "SET a 1"), "OK");
        cr_assert_str_eq(ask_once(sim, leader, "ACL SETUSER bob -@all"), "OK");
        cr_assert_not_null(strstr(caller_ask(bob, "%s", COMMANDS[i]), "-NOPERM"), "%s", COMMANDS[i]);
        cr_assert_str_eq(ask_once(sim, leader, "ACL SETUSER default off"), "OK");
        stranger = caller_open(sim, follower);
        cr_assert_str_eq(caller_ask(stranger, "%s", COMMANDS[i]), NOAUTH, "%s", COMMANDS[i]);
        caller_close(bob);
        caller_close(stranger);
        sim_free(sim);
    }
}

Test(rights, a_node_that_applies_nothing_checks_each_command_of_a_transaction_again)
{
    struct sim *sim = open_with_bob(1);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
    struct caller *bob = log_in(sim, follower);
    sim_disk_hang(sim, follower, true);
    cr_assert_str_eq(caller_ask(bob, "MULTI"), "OK");
    cr_assert_str_eq(caller_ask(bob, "SET a1 revoked"), "QUEUED");
    cr_assert_str_eq(caller_ask(bob, "SET a2 allowed"), "QUEUED");
    cr_assert_str_eq(ask_once(sim, leader, "ACL SETUSER bob resetkeys ~a2"), "OK");
    const char *answer = caller_ask(bob, "EXEC");
    cr_assert_not_null(strstr(answer, "NOPERM"), "a revoked command is executed: %s", answer);
    cr_assert_str_eq(ask_once(sim, leader, "EXISTS a1 a2"), "0");
    caller_close(bob);
    sim_free(sim);
}

Test(rights, a_node_that_applies_nothing_checks_the_database_of_each_command_again)
{
    struct sim *sim = open_with_bob(1);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
    struct caller *bob = log_in(sim, follower), *plain = log_in(sim, follower);
    cr_assert_str_eq(caller_ask(bob, "SELECT 1"), "OK");
    sim_disk_hang(sim, follower, true);
    cr_assert_str_eq(caller_ask(bob, "MULTI"), "OK");
    cr_assert_str_eq(caller_ask(bob, "SET a1 revoked"), "QUEUED");
    cr_assert_str_eq(caller_ask(bob, "SELECT 0"), "QUEUED");
    cr_assert_str_eq(caller_ask(bob, "SET a2 allowed"), "QUEUED");
    cr_assert_str_eq(ask_once(sim, leader, "ACL SETUSER bob db=0"), "OK");
    cr_assert_not_null(strstr(caller_ask(bob, "EXEC"), "NOPERM No permissions to access database"));
    cr_assert_str_eq(caller_ask(plain, "EXISTS a1 a2"), "0");
    caller_close(bob);
    caller_close(plain);
    sim_free(sim);
}

Test(rights, a_list_of_users_counts_at_every_node_as_a_whole)
{
    struct sim *sim = open_with_bob(1);
    struct caller *bob = log_in(sim, 1);
    cr_assert_str_eq(ask_once(sim, 2, "RAFT USERS \"user eve on nopass\\nuser bad +gett\" PLAN"),
                     "-ERR line:2: +gett: Unknown command or category name in ACL");
    long version = strtol(ask_once(sim, 2, "RAFT USERS \"user eve on nopass db=1\" PLAN") + 1, NULL, 10);
    struct caller *admin = caller_open(sim, 2);
    cr_assert_str_eq(caller_ask(admin, "RAFT USERS \"user eve on nopass db=1\" %ld", version), "OK");
    restart_all(sim);
    for (raft_id id = 1; id <= 3; id++)
        cr_assert_str_eq(ask_once(sim, id, "ACL USERS"), "[\"default\", \"eve\"]");
    caller_close(bob);
    caller_close(admin);
    sim_free(sim);
}

Test(rights, a_deleted_user_changes_no_member_when_a_leader_returns)
{
    struct sim *sim = open_with_bob(1);
    raft_id leader = sim_leader(sim), away = leader % 3 + 1;
    sim_run_us(sim, SECOND);
    sim_isolate(sim, away);
    cr_assert_str_eq(ask_once(sim, leader, "ACL DELUSER bob"), "1");
    sim_run_us(sim, SECOND);
    struct caller *bob = log_in(sim, away);
    caller_say(bob, "RAFT REMOVE %d", away % 3 + 1);
    sim_run_us(sim, 10 * MS);
    sim_heal(sim);
    cr_assert_str_eq(caller_wait(bob), "-NOPERM this connection's user was deleted");
    cr_assert_null(strstr(ask_once(sim, away % 3 + 1, "SET a 1"), "not a member"));
    caller_close(bob);
    sim_free(sim);
}

Test(rights, a_node_of_an_idle_cluster_knows_its_users_after_a_restart)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    sim_run_us(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_power_cut(sim, id);
    sim_restart(sim, 1);
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(ask_once(sim, 1, "ACL WHOAMI"), "\"default\"");
    sim_free(sim);
}

Test(rights, an_idle_client_stays_logged_in_when_the_default_user_gets_a_password)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    struct caller *idle = caller_open(sim, 1);
    sim_run_us(sim, 50 * MS);
    cr_assert_str_eq(ask_once(sim, 2, "ACL SETUSER default >secret"), "OK");
    sim_run_us(sim, 50 * MS);
    cr_assert_str_eq(caller_ask(idle, "GET a"), "nil");
    cr_assert_str_eq(ask_once(sim, 1, "GET a"), NOAUTH);
    caller_close(idle);
    sim_free(sim);
}

Test(rights, rules_that_change_nothing_make_no_request_stale)
{
    struct sim *sim = open_with_bob(1);
    raft_id leader = sim_leader(sim), follower = leader % 3 + 1;
    struct caller *bob = log_in(sim, follower);
    sim_run_us(sim, SECOND);
    sim_disk_hang(sim, follower, true);
    raft_index before = sim_server(sim, leader)->commit_index;
    cr_assert_str_eq(ask_once(sim, leader, "ACL SETUSER bob on >secret"), "OK");
    cr_assert_str_eq(caller_ask(bob, "INCR a"), "1");
    cr_assert_eq(sim_server(sim, leader)->commit_index, before + 2);
    caller_close(bob);
    sim_free(sim);
}

Test(rights, a_transaction_shows_the_users_that_it_has_changed)
{
    struct sim *sim = open_with_bob(1);
    struct caller *caller = caller_open(sim, sim_leader(sim) % 3 + 1);
    static const char *const QUEUED[] = {"MULTI",
                                         "ACL USERS",
                                         "ACL SETUSER eve on >e +@all",
                                         "ACL DELUSER bob nobody",
                                         "ACL SETUSER eve <bad",
                                         "INCR a",
                                         "ACL USERS",
                                         "AUTH eve e",
                                         "ACL WHOAMI"};
    for (size_t i = 0; i < sizeof QUEUED / sizeof *QUEUED; i++)
        caller_ask(caller, "%s", QUEUED[i]);
    cr_assert_str_eq(caller_ask(caller, "EXEC"),
                     "[[\"bob\", \"default\"], OK, 1, -ERR Error in ACL SETUSER modifier '<bad': The password you are "
                     "trying to remove from the user does not exist, 1, "
                     "[\"default\", \"eve\"], OK, \"eve\"]");
    caller_close(caller);
    sim_free(sim);
}

Test(rights, a_transaction_whose_watch_fails_changes_neither_the_users_nor_the_login)
{
    struct sim *sim = open_with_bob(1);
    struct caller *caller = caller_open(sim, sim_leader(sim) % 3 + 1);
    static const char *const COMMANDS[] = {"WATCH a", "INCR a", "MULTI", "ACL SETUSER eve on >e +@all",
                                           "AUTH bob secret"};
    for (size_t i = 0; i < sizeof COMMANDS / sizeof *COMMANDS; i++)
        cr_assert_neq(caller_ask(caller, "%s", COMMANDS[i])[0], '-');
    cr_assert_str_eq(caller_ask(caller, "EXEC"), "nil", "an aborted transaction has replies");
    cr_assert_str_eq(caller_ask(caller, "ACL WHOAMI"), "\"default\"", "an aborted transaction has logged in");
    cr_assert_str_eq(caller_ask(caller, "ACL USERS"), "[\"bob\", \"default\"]");
    caller_close(caller);
    sim_free(sim);
}

static bool forbids_forward(struct sim *sim, const struct machine *from, const struct parcel *parcel)
{
    (void)sim, (void)from;
    cr_assert_neq(parcel->message.type_of_message, FORWARD);
    return true;
}

Test(rights, without_users_no_node_asks_the_leader_for_them)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    sim_run_us(sim, 2 * SECOND);
    sim->lets_pass = forbids_forward;
    sim_run_us(sim, 10 * SECOND);
    sim_free(sim);
}

Test(rights, a_node_that_starts_without_a_leader_keeps_strangers_out_and_lets_users_in)
{
    struct sim *sim = open_with_bob(1);
    cr_assert_str_eq(ask_once(sim, 2, "ACL SETUSER default off"), "OK");
    sim_run_us(sim, SECOND);
    for (raft_id id = 1; id <= 3; id++)
        sim_power_cut(sim, id);
    sim_restart(sim, 1);
    sim_run_us(sim, SECOND);
    cr_assert_str_eq(ask_once(sim, 1, "RAFT FETCH 1 0"), NOAUTH);
    caller_close(log_in(sim, 1));
    sim_free(sim);
}

static bool is_loading(struct sim *sim, void *context)
{
    (void)context;
    return sim_server(sim, 1) != NULL && server_loads(sim_server(sim, 1));
}

/* Restarts node 1 alone, and lets its disk hang while it loads its snapshot. */
static void restart_into_loading(struct sim *sim)
{
    for (raft_id id = 1; id <= 3; id++)
        sim_power_cut(sim, id);
    sim_restart(sim, 1);
    cr_assert(sim_run_until(sim, SECOND, is_loading, NULL));
    sim_disk_hang(sim, 1, true);
}

Test(rights, a_node_that_loads_its_snapshot_knows_its_users)
{
    struct sim *sim = open_with_bob(1);
    cr_assert_str_eq(ask_once(sim, 1, "SAVE"), "OK");
    cr_assert_str_eq(ask_once(sim, 1, "ACL SETUSER default off"), "OK");
    sim_run_us(sim, SECOND);
    restart_into_loading(sim);
    static const char *const LOCAL[] = {"CONFIG GET maxmemory", "SAVE", "RAFT WHY", "INFO", "MONITOR"};
    for (size_t i = 0; i < sizeof LOCAL / sizeof *LOCAL; i++)
        cr_assert_str_eq(ask_once(sim, 1, LOCAL[i]), NOAUTH);
    struct caller *bob = log_in(sim, 1);
    cr_assert_not_null(strstr(caller_ask(bob, "INFO persistence"), "loading:1"));
    caller_close(bob);
    sim_free(sim);
}

Test(rights, a_node_without_users_answers_while_it_loads_its_snapshot)
{
    struct sim *sim = served_cluster_patient(1, 3, 5 * SECOND);
    cr_assert_str_eq(ask_once(sim, 1, "SET a 1"), "OK");
    cr_assert_str_eq(ask_once(sim, 1, "SAVE"), "OK");
    restart_into_loading(sim);
    cr_assert_str_eq(ask_once(sim, 1, "PING"), "PONG");
    cr_assert_not_null(strstr(ask_once(sim, 1, "CONFIG GET maxmemory"), "maxmemory"));
    cr_assert_not_null(strstr(ask_once(sim, 1, "INFO persistence"), "loading:1"));
    sim_free(sim);
}

Test(rights, users_that_are_newer_than_the_snapshot_count_without_a_leader_unless_their_file_is_damaged)
{
    char path[DISK_PATH_MAX + sizeof USERS_FILE];
    struct sim *sim = open_with_bob(1);
    snprintf(path, sizeof path, "%s/" USERS_FILE, sim_machine(sim, 1)->settings.data_dir);
    cr_assert_str_eq(ask_once(sim, 1, "SAVE"), "OK");
    cr_assert_str_eq(ask_once(sim, 1, "ACL SETUSER bob -echo"), "OK");
    sim_run_us(sim, SECOND);
    sim_power_cut(sim, 2);
    sim_power_cut(sim, 3);
    for (int start = 0; start < 3; start++) { /* the snapshot's older users must not get into the file */
        sim_power_cut(sim, 1);
        if (start == 2)
            sim_disk_flip(sim, 1, path, 20);
        sim_restart(sim, 1);
        sim_run_us(sim, SECOND);
        struct caller *bob = log_in(sim, 1);
        const char *answer = caller_ask(bob, "ECHO allowed");
        cr_assert_not_null(strstr(answer, start < 2 ? "NOPERM" : "allowed"), "start %d: %s", start, answer);
        caller_close(bob);
    }
    restart_into_loading(sim); /* the snapshot has mended the file */
    caller_close(log_in(sim, 1));
    sim_free(sim);
}
