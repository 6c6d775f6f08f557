/* Scenarios for the lines that name a client (redis/statistics/audit.h). */
#include "check.h"
#include "redis/statistics/audit.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

/* Sends commands that all arrive at once, and returns when they are answered. */
static void flood(struct caller *caller, const char *user, int count)
{
    caller_ask(caller, "MULTI");
    for (int i = 0; i < count; i++)
        caller_ask(caller, "ACL SETUSER %s", user);
    caller_ask(caller, "EXEC");
}

Test(audit, each_kind_has_its_own_rate_and_counts_what_it_leaves_out)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id home = sim_leader(sim) % 3 + 1;
    struct caller *caller = caller_open(sim, home);
    flood(caller, "flood", AUDIT_LINES_PER_SECOND + 5);
    cr_assert_str_eq(caller_ask(caller, "SCRIPT FLUSH"), "OK");
    sim_run_us(sim, 3 * SECOND);
    cr_assert_eq(sim_log_count(sim, home, "A client sent ACL SETUSER"), AUDIT_LINES_PER_SECOND);
    cr_assert_eq(sim_log_count(sim, home, "A client sent SCRIPT FLUSH"), 1);
    cr_assert_eq(sim_log_count(sim, home, "Left out lines about clients kind=users held_back=5"), 1);
    flood(caller, ">forgotten", 1);
    cr_assert_eq(sim_log_count(sim, home, "held_back=0 arguments=\"(redacted)\""), 1);
    caller_close(caller);
    sim_free(sim);
}

Test(audit, a_change_is_logged_if_its_client_leaves_but_not_if_its_transaction_fails)
{
    struct sim *sim = served_cluster(1, 3);
    raft_id home = sim_leader(sim) % 3 + 1;
    struct caller *caller = caller_open(sim, home), *other = caller_open(sim, home);
    caller_ask(caller, "WATCH key");
    caller_ask(other, "SET key changed");
    caller_ask(caller, "MULTI");
    caller_ask(caller, "ACL SETUSER never");
    caller_ask(caller, "EXEC");
    cr_assert_eq(sim_log_count(sim, home, "A client sent"), 0);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, true);
    caller_say(caller, "ACL SETUSER hasty");
    sim_run_us(sim, 20 * MS);
    caller_close(caller);
    sim_run_us(sim, 20 * MS);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_hang(sim, id, false);
    sim_run_us(sim, SECOND);
    cr_assert_eq(sim_log_count(sim, home, "arguments=\"hasty\""), 1);
    caller_close(other);
    sim_free(sim);
}
