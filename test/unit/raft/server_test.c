/* Tests the functions that every part of the server relies on (server.c), and the contents of a data folder with which
 * it refuses to start (run.c). */
#include <string.h>

#include "base/memory.h"
#include "unit/lib/played_peers.h"
#include "raft/run.h"

/* Cuts the power at each call of the disk in turn. Then the higher term is never there without the entry. */
Test(server, saves_entries_before_the_term_that_follows_them)
{
    for (uint64_t call = 1; call <= 12; call++) {
        struct sim *sim = stage_open(3);
        stage_follower(sim);
        stage_meet_all(sim);
        sim_pause(sim, 1);
        struct message append = stage_message(REQUEST_APPEND_ENTRIES, 2, 1);
        struct message higher = stage_message(RESPONSE_VOTE, 3, 9);
        struct batch *entries = stage_terms(1, "1");
        append.entry_count = 1;
        sim_put_entries(sim, 1, &append, entries);
        sim_put(sim, 1, &higher);
        batch_free(entries);
        sim_end_at_call(sim, 1, call, SIM_POWER_CUT);
        sim_resume(sim, 1);
        sim_run_us(sim, 10 * US);
        if (sim_lives(sim, 1))
            sim_power_cut(sim, 1);
        while (!sim_lives(sim, 1)) { /* the call may come only after the restart */
            sim_restart(sim, 1);
            sim_settle(sim);
        }
        cr_assert(stage_server(sim)->current_term == 1 || strcmp(stage_log(sim), "1") == 0);
        cr_assert(call < 12 || stage_server(sim)->current_term == 9);
        stage_close(sim);
    }
}

Test(server, logs_each_message_at_level_debug)
{
    struct sim *sim = stage_open(3);
    sim_log_level(sim, LOG_DEBUG);
    stage_deliver(sim, REQUEST_VOTE, 2, 4);
    cr_assert_eq(sim_log_count(sim, 1, "RECEIVE: from=2 type_of_message=REQUEST_VOTE curr_term=4"), 1,
                 "one line, although the message is handled again when the vote is durable");
    cr_assert_eq(sim_log_count(sim, 1, "SEND: to=2 type_of_message=RESPONSE_VOTE curr_term=4"), 1);
    stage_close(sim);
}

/* ---- Warnings about other members ---- */

/* Sets timeouts so long that nobody stands or steps down. */
static void be_patient(struct sim *sim)
{
    stage_server(sim)->settings.election_timeout_min_us = 60000 * US;
    stage_server(sim)->settings.election_timeout_max_us = 61000 * US;
}

/* Delivers a message several times in each of two seconds. Each second must add one line to the log. */
static void expect_a_line_a_second(struct sim *sim, struct message message, struct batch *entries, const char *line)
{
    message.entry_count = entries == NULL ? 0 : (uint32_t)entries->count;
    sim_run_us(sim, 1000 * US);
    for (int second = 1; second <= 2; second++) {
        for (int i = 0; i < 3; i++)
            sim_deliver_entries(sim, 1, &message, entries);
        cr_assert_eq(sim_log_count(sim, 1, line), second, "%s", line);
        sim_run_us(sim, 1000 * US);
    }
    batch_free(entries);
}

Test(server, warns_a_leader_at_most_once_a_second)
{
    struct sim *sim = stage_open(3);
    stage_leader(sim);
    be_patient(sim);
    expect_a_line_a_second(sim, stage_message(REQUEST_APPEND_ENTRIES, 2, 1), NULL, "Two leaders in term 1: we and 2");
    expect_a_line_a_second(sim, stage_acknowledgement(sim, 2, CHANNEL_URGENT, 77), NULL,
                           "Ignored RESPONSE_APPEND_ENTRIES of 2");
    stage_close(sim);
}

Test(server, warns_a_follower_at_most_once_a_second)
{
    struct sim *sim = stage_open(3);
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 2);
    be_patient(sim);
    message.commit_index = 1;
    stage_append(sim, message, stage_terms(1, "1"));
    expect_a_line_a_second(sim, stage_message(REQUEST_APPEND_ENTRIES, 3, 2), NULL, "Two leaders in term 2: 2 and 3");
    expect_a_line_a_second(sim, message, stage_terms(1, "3"), "its entry 1 is not valid");
    stage_close(sim);
}

/* ---- Start ---- */

struct start {
    struct sim *sim;
    bool good;
    struct mailraft_error err;
};

/* Makes a server whose log ends in term 4, but whose ballot knows only term 3. */
static void start_with_old_ballot(void *context)
{
    static struct node_settings settings;
    static struct server server;
    struct start *start = context;
    struct server_tools tools = {.log = sim_log(start->sim, 1)};
    struct storage_opened *opened = memory_new(sizeof *opened);
    sim_configure(&settings, 1, 3);
    opened->ballot = (struct ballot){.term = 3, .voted_for = NO_ONE};
    opened->tail = stage_terms(1, "1134");
    for (raft_index i = 1; i <= 4; i++)
        terms_add(&opened->terms, i, opened->tail->list[i - 1]->term);
    start->good = server_init(&server, &settings, &tools, opened, &start->err);
    storage_opened_free(opened);
}

Test(server, does_not_start_with_a_log_that_is_newer_than_the_ballot)
{
    struct start start = {.sim = sim_new(0)};
    sim_add_machine(start.sim, 1);
    cr_assert(sim_run_on(start.sim, 1, start_with_old_ballot, &start));
    cr_assert_not(start.good);
    cr_assert(error_is(&start.err, &DAMAGED_ERROR));
    cr_assert_not_null(strstr(start.err.message, "the log ends in term 4, but the ballot knows of no term above 3"));
    cr_assert_not_null(strstr(start.err.message, "never use an older copy"));
    sim_free(start.sim);
}

/* The log has one CONFIG entry. Expects that the node refuses to start with it. */
static void expect_refused_start(const struct mailraft_error_class *class, const char *message,
                                 void (*change)(struct configuration *configuration))
{
    struct sim *sim = stage_open(3);
    struct configuration *configuration = listing(sim, 3);
    change(configuration);
    leader_sends_config(sim, 1, configuration);
    if (sim_lives(sim, 1))
        sim_stop(sim, 1);
    sim_settle(sim);
    /* The simulator allows a refused start only if the test has changed something on the disk. */
    sim_disk_put(sim, 1, SIM_DATA_DIR "/lock", 0, "1", 1);
    sim_restart(sim, 1);
    sim_settle(sim);
    struct mailraft_error err;
    cr_assert_not(sim_lives(sim, 1));
    cr_assert_not(sim_ended_well(sim, 1, &err));
    cr_assert(error_is(&err, class));
    cr_assert_str_eq(err.message, message);
    stage_close(sim);
}

Test(server, starts_with_the_members_of_its_log_though_the_config_lists_others)
{
    struct sim *sim = stage_open(3);
    struct configuration *configuration = listing(sim, 3);
    configuration->members.list[2].id = 77;
    leader_sends_config(sim, 1, configuration);
    sim_kill(sim, 1);
    sim_restart(sim, 1);
    sim_settle(sim);
    cr_assert(
        sim_log_has(sim, 1, "The config lists other members than the cluster has, which does no harm voters=1,2,77"));
    stage_close(sim);
}

static void use_a_later_level(struct configuration *configuration)
{
    configuration->feature_level = 99;
    strcpy(configuration->version, "7.1");
}

Test(server, does_not_start_with_a_log_of_a_feature_level_that_it_does_not_know)
{
    expect_refused_start(&DAMAGED_ERROR,
                         "data_dir " SIM_DATA_DIR ": the log uses feature level 99, and this version of mailraft knows "
                         "level 12; start version 7.1 or a later one",
                         use_a_later_level);
}
