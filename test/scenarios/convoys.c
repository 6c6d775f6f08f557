/* Scenarios about clients that share commits (redis/queue/convoy.h). The disks are slow, so a command's latency shows
 * how many syncs it has waited for. */
#include "check.h"
#include "scenarios/caller.h"
#include "scenarios/served.h"

#define SYNC_US (6 * MS)
#define CLIENTS 4
#define WARM_UP 10 /* answers that are not timed */

struct writer {
    struct caller *caller;
    int64_t pause_us; /* after each answer */
    int64_t due_us, asked_us, longest_us;
    int answers;
};

static struct sim *sim;
static struct writer writers[CLIENTS];

static void open_all(void)
{
    sim = served_cluster(1, 3);
    for (raft_id id = 1; id <= 3; id++)
        sim_disk_sync_us(sim, id, SYNC_US, SYNC_US);
    for (int i = 0; i < CLIENTS; i++)
        writers[i] = (struct writer){caller_open(sim, sim_leader(sim)), .due_us = sim_now_us(sim) + i * MS};
}

static void close_all(void)
{
    for (int i = 0; i < CLIENTS; i++)
        caller_close(writers[i].caller);
    sim_free(sim);
}

TestSuite(convoys, .init = open_all, .fini = close_all, .timeout = 120);

static void write_on(struct writer *writer)
{
    int64_t now_us = sim_now_us(sim);
    if (caller_has_answer(writer->caller)) {
        cr_assert_str_eq(caller_take(writer->caller), "OK");
        if (++writer->answers > WARM_UP && now_us - writer->asked_us > writer->longest_us)
            writer->longest_us = now_us - writer->asked_us;
        writer->due_us = now_us + writer->pause_us;
    }
    if (caller_waits(writer->caller) == 0 && now_us >= writer->due_us) {
        caller_say(writer->caller, "SET a 1");
        writer->asked_us = now_us;
    }
}

/* Runs the first `count` writers until writers[0] has this many answers. */
static void write_until(int count, int answers)
{
    while (writers[0].answers < answers) {
        sim_run_us(sim, 50);
        for (int i = 0; i < count; i++)
            write_on(&writers[i]);
    }
}

Test(convoys, busy_clients_share_each_sync_and_wait_only_briefly_for_those_that_stop)
{
    write_until(CLIENTS, 2 * WARM_UP);
    for (int i = 0; i < CLIENTS; i++)
        cr_assert_lt(writers[i].longest_us, SYNC_US * 3 / 2);
    write_until(1, 3 * WARM_UP);
    cr_assert_lt(writers[0].longest_us, SYNC_US * 7 / 4);
}

Test(convoys, a_query_waits_for_no_busy_client)
{
    write_until(1, WARM_UP);
    sim_run_us(sim, MS);
    int64_t asked_us = sim_now_us(sim);
    cr_assert_str_eq(caller_ask(writers[1].caller, "GET a"), "\"1\"");
    cr_assert_lt(sim_now_us(sim) - asked_us, SYNC_US / 2);
}

/* The second client's command is on its way to the disk while the first one's is still there. */
Test(convoys, nobody_waits_for_a_client_that_pauses)
{
    writers[0].pause_us = SYNC_US;
    write_until(1, WARM_UP);
    sim_run_us(sim, SYNC_US);
    const struct raft_log *log = &sim_server(sim, sim_leader(sim))->raft_log;
    raft_index last = raft_log_last_index(log);
    for (int i = 0; i < 2; i++) {
        write_on(&writers[i]);
        sim_run_us(sim, MS);
        cr_assert_eq(raft_log_last_index(log), ++last);
    }
}
