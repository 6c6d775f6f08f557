#include "raft/machine/trials.h"

#include <stdio.h>

#include "base/cargo/tag.h"
#include "base/clock.h"
#include "unit/lib/forwarding.h"
#include "raft/requests/dispatch.h"

/* ---- A machine that holds one number. "+" adds 1. "*" doubles it in a trial, and "?" reads it in a trial ---- */

#define STALL_US 10000

static uint8_t value = 1, before_trial, applied_value;

static void put_value(struct mailraft_buffer *out)
{
    char text[4];
    mailraft_buffer_put(out, text, (size_t)snprintf(text, sizeof text, "%u", value));
}

static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    for (size_t i = 0; i < count; i++) {
        const uint8_t *effects = entries[i]->command; /* two bytes: the value before and after the trial */
        bool holds = entries[i]->size == 2 && effects[0] == value;
        value = holds ? effects[1] : (uint8_t)(value + (entries[i]->size == 1));
        if (!holds && entries[i]->reply != NULL)
            put_value(entries[i]->reply);
    }
    (void)context, (void)err;
    *standing = (struct mailraft_standing){.deadline_us = MAILRAFT_NO_DEADLINE};
    return true;
}

static void read_value(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)context, (void)query, (void)size, (void)time_us;
    put_value(reply);
}

static bool needs_trial(void *context, const void *command, size_t size)
{
    (void)context, (void)size;
    return *(const char *)command != '+';
}

static void begin(void *context, const struct mailraft_trial *trial)
{
    (void)context, (void)trial;
    before_trial = applied_value = value;
}

static bool assume(void *context, const struct mailraft_entry *entry)
{
    (void)context;
    before_trial = value = ((const uint8_t *)entry->command)[1];
    return true;
}

static bool (*trial_assume)(void *context, const struct mailraft_entry *entry); /* for open_leader() */

static int64_t run_us; /* how long each command of a trial takes */

static enum mailraft_verdict run(void *context, const void *command, size_t size, struct mailraft_buffer *answer)
{
    (void)context;
    if (run_us > 0) {
        struct pile *empty = pile_new();
        pile_take(empty, LANE_CONTROL, clock_now_us() + run_us, &(int64_t){0});
        pile_free(empty);
    }
    if (*(const char *)command == '*')
        value *= 2;
    put_value(answer);
    for (unsigned long i = size > 1 ? 1UL << (((const char *)command)[1] - 'a') : 0; i > 0; i--)
        mailraft_buffer_put(answer, ".", 1); /* a second letter adds 1, 2, 4 or more bytes to the answer */
    if (*(const char *)command == '?')
        return MAILRAFT_ONLY_READ;
    return *(const char *)command == '!' ? MAILRAFT_REFUSED : MAILRAFT_TRIED;
}

static void end(void *context, struct mailraft_buffer *effects)
{
    (void)context;
    if (value != before_trial)
        mailraft_buffer_put(effects, (uint8_t[]){before_trial, value}, 2);
    value = applied_value;
}

static struct sim *open_leader(void)
{
    static struct node_settings settings;
    static struct mailraft_machine machine = {.size = sizeof machine,
                                              .apply = apply,
                                              .read = read_value,
                                              .needs_trial = needs_trial,
                                              .trial_begin = begin,
                                              .trial_run = run,
                                              .trial_end = end};
    machine.trial_assume = trial_assume;
    machine.prepare = stage_plain_machine.prepare;
    sim_configure(&settings, 1, 3);
    settings.machine = &machine;
    settings.machine_stall_us = STALL_US;
    struct sim *sim = stage_open_with(&settings);
    stage_leader(sim);
    return sim;
}

static void answer_round(struct sim *sim)
{
    struct message answer = stage_acknowledgement(sim, 2, CHANNEL_URGENT, stage_server(sim)->commit_index);
    answer.round = stage_server(sim)->heartbeats.round;
    sim_deliver(sim, 1, &answer);
}

/* Member 2 leads term 2, and commits an entry of its own behind this one. */
static void depose(struct sim *sim, raft_index kept_index)
{
    struct message message = stage_message(REQUEST_APPEND_ENTRIES, 2, 2);
    message.prev_index = kept_index;
    message.prev_term = 1;
    message.commit_index = kept_index + 1;
    stage_append(sim, message, stage_terms(kept_index + 1, "2"));
}

/* ---- Trials that hold ---- */

Test(trials, put_the_commands_that_have_gathered_into_one_entry)
{
    struct sim *sim = open_leader();
    for (uint64_t number = 1; number <= 3; number++)
        stage_ask_command(sim, number, "*");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 3 4");
    cr_assert_str_eq(stage_reply(sim), "3 APPLIED 3 8");
    stage_close(sim);
}

Test(trials, without_effects_wait_for_a_majority_and_log_nothing)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "?");
    cr_assert_str_eq(stage_reply(sim), "");
    answer_round(sim);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 0 1");
    cr_assert_str_eq(stage_log(sim), "1");
    stage_close(sim);
}

Test(trials, give_up_old_commands_only_behind_a_refused_one)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    stage_ask_command(sim, 2, "*");
    stage_ask_command(sim, 3, "!"); /* the machine refuses this */
    stage_ask_command(sim, 4, "*");
    sim_run_us(sim, 2 * STALL_US);
    stage_ask_command(sim, 5, "*");
    stage_acknowledge(sim, 2, 1, 2);
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    cr_assert_str_eq(stage_reply(sim), "3 REFUSED 0 4");
    cr_assert_str_eq(stage_reply(sim), "4 DROPPED 0");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 3 4");
    cr_assert_str_eq(stage_reply(sim), "5 APPLIED 3 8");
    stage_close(sim);
}

/* ---- Overlap ---- */

/* The effects of request 1 are entry 2, which is not committed. */
static struct sim *open_overlapping(void)
{
    trial_assume = assume;
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    return sim;
}

Test(trials, overlap_with_the_commit_of_one_earlier_trial)
{
    struct sim *sim = open_overlapping();
    stage_ask_command(sim, 2, "*");
    stage_ask_command(sim, 3, "*");
    cr_assert_str_eq(stage_log(sim), "111");
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    cr_assert_str_eq(stage_reply(sim), "");
    cr_assert_str_eq(stage_log(sim), "1111");
    stage_acknowledge(sim, 2, 1, 4);
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 3 4");
    cr_assert_str_eq(stage_reply(sim), "3 APPLIED 4 8");
    cr_assert_eq(value, 8);
    stage_close(sim);
}

/* Asks for two commands while the first one's commit takes this long. Returns whether both were logged by then. */
static bool overlaps(struct sim *sim, int64_t commit_us)
{
    raft_index last = raft_log_last_index(&stage_server(sim)->raft_log);
    stage_ask_command(sim, 1, "*");
    sim_run_us(sim, run_us);
    stage_ask_command(sim, 2, "*");
    sim_run_us(sim, commit_us);
    bool is_trying = stage_server(sim)->trials.waiting.first == NULL;
    for (raft_index index = last + 1; index <= last + 2; index++) {
        stage_acknowledge(sim, 2, 1, index);
        sim_run_us(sim, is_trying && commit_us > run_us ? 0 : run_us);
    }
    cr_assert_eq(stage_server(sim)->commit_index, last + 2);
    value = 1; /* doubling must keep having an effect */
    return is_trying;
}

Test(trials, overlap_only_while_commits_take_longer_than_trials)
{
    trial_assume = assume;
    run_us = 1000;
    struct sim *sim = open_leader();
    for (int i = 0; i < 3; i++)
        cr_assert_not(overlaps(sim, 0));
    overlaps(sim, 8000);
    cr_assert(overlaps(sim, 8000));
    stage_close(sim);
    run_us = 0;
}

Test(trials, do_not_overlap_behind_another_entry)
{
    struct sim *sim = open_overlapping();
    stage_ask_command(sim, 2, "+");
    stage_ask_command(sim, 3, "*");
    cr_assert_str_eq(stage_log(sim), "111");
    stage_acknowledge(sim, 2, 1, 3);
    stage_acknowledge(sim, 2, 1, 4);
    cr_assert_eq(value, 6);
    stage_close(sim);
}

Test(trials, that_overlap_and_only_read_wait_for_the_commit_of_what_they_have_seen)
{
    struct sim *sim = open_overlapping();
    stage_ask_command(sim, 2, "?");
    answer_round(sim);
    cr_assert_str_eq(stage_reply(sim), "");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 0 2");
    stage_close(sim);
}

Test(trials, that_overlap_are_refused_with_the_entry_that_they_have_assumed)
{
    struct sim *sim = open_overlapping();
    stage_ask_command(sim, 2, "*");
    depose(sim, 1);
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=2");
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=2");
    cr_assert_eq(value, 1);
    stage_close(sim);
}

static bool refuse_to_assume(void *context, const struct mailraft_entry *entry)
{
    (void)context, (void)entry;
    return false;
}

Test(trials, wait_for_the_commit_if_the_machine_cannot_assume_the_entry)
{
    trial_assume = refuse_to_assume;
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    stage_ask_command(sim, 2, "*");
    answer_round(sim);
    cr_assert_str_eq(stage_log(sim), "11");
    stage_acknowledge(sim, 2, 1, 2);
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 3 4");
    stage_close(sim);
}

/* ---- Conflicts ---- */

/* Request 2 has had two conflicts, and waits for entry 6, which is request 4. Requests 5 and 6 are held. */
static struct sim *open_exclusive(void)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "+");
    stage_ask_command(sim, 2, "*");
    stage_ask_command(sim, 3, "+");
    stage_acknowledge(sim, 2, 1, 3);
    stage_ask_command(sim, 4, "+");
    stage_acknowledge(sim, 2, 1, 5);
    stage_ask_command(sim, 5, "+");
    stage_ask_query(sim, 6, "?", true);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    cr_assert_str_eq(stage_reply(sim), "3 APPLIED 4 3");
    cr_assert_str_eq(stage_reply(sim), "");
    cr_assert_str_eq(stage_log(sim), "111111");
    return sim;
}

Test(trials, are_exclusive_after_two_conflicts_and_keep_held_requests_in_order)
{
    struct sim *sim = open_exclusive();
    stage_ask_query(sim, 7, "?", false);
    answer_round(sim);
    cr_assert_str_eq(stage_reply(sim), "7 READ 0 3", "a query that is behind no command is not held");
    stage_acknowledge(sim, 2, 1, 6);
    answer_round(sim);
    stage_acknowledge(sim, 2, 1, 7);
    cr_assert_str_eq(stage_reply(sim), "4 APPLIED 6 4");
    cr_assert_str_eq(stage_reply(sim), "2 APPLIED 7 8");
    stage_acknowledge(sim, 2, 1, 8);
    cr_assert_str_eq(stage_reply(sim), "5 APPLIED 8 9");
    cr_assert_str_eq(stage_reply(sim), "6 READ 0 9");
    stage_close(sim);
}

/* ---- Logged answers. A trial may log 8 KiB, which the letter n adds to an answer ---- */

/* Returns the answers in the last entry, as text: "7:2 8:9" for the numbers of their tags and their sizes. */
static const char *logged_answers(struct sim *sim)
{
    static char text[100];
    struct raft_log *log = &stage_server(sim)->raft_log;
    struct batch *last = raft_log_slice(log, raft_log_last_index(log), raft_log_last_index(log), SIZE_MAX);
    struct tagged_answer answer;
    size_t used = 0;
    text[0] = '\0';
    for (size_t at = 0; tagged_answer_next(last->list[0], &at, &answer);)
        used += (size_t)snprintf(text + used, sizeof text - used, "%s%d:%d", used > 0 ? " " : "",
                                 (int)answer.tag.number, (int)answer.size);
    batch_free(last);
    return text;
}

Test(trials, are_repeated_without_a_command_whose_answer_is_larger_than_the_effects_may_be)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    forward(sim, 3, 1, REQUEST_TAGGED, 6, "*");
    forward(sim, 3, 1, REQUEST_TAGGED, 7, "*n");
    forward(sim, 3, 1, REQUEST_TAGGED, 8, "*");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 UNLOGGABLE 0 ");
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(answered_to(sim, 3), "T1 6 APPLIED 3 4 8 APPLIED 3 8");
    stage_close(sim);
}

Test(trials, need_not_log_the_answer_for_a_client_of_the_leader)
{
    struct sim *sim = open_leader();
    stage_server(sim)->room.clients = MAILRAFT_ROOM_SHORT;
    stage_ask_command(sim, 1, "*i");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_eq(strncmp(stage_reply(sim), "1 APPLIED 2 2...", 16), 0);
    stage_close(sim);
}

Test(trials, log_only_small_answers_while_the_disks_are_short_of_room)
{
    struct sim *sim = open_leader();
    stage_server(sim)->room.clients = MAILRAFT_ROOM_SHORT;
    forward(sim, 3, 1, REQUEST_TAGGED, 7, "*i");
    cr_assert_str_eq(stage_log(sim), "1");
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 UNLOGGABLE 0 ");
    stage_server(sim)->room.clients = MAILRAFT_ROOM_SHORT;
    forward(sim, 3, 1, REQUEST_TAGGED, 8, "*h");
    cr_assert_str_eq(logged_answers(sim), "8:129");
    stage_close(sim);
}

Test(trials, log_a_command_that_has_only_read_if_it_demands_that_and_its_answer_fits)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    forward(sim, 3, 1, REQUEST_TAGGED, 6, "?");
    forward(sim, 3, 1, REQUEST_TAGGED_LOGGED, 7, "?h");
    forward(sim, 3, 1, REQUEST_TAGGED_LOGGED, 8, "?i");
    forward(sim, 3, 1, REQUEST_TAGGED, 9, "*b");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(logged_answers(sim), "7:129 8:257 9:3");
    stage_acknowledge(sim, 2, 1, 3);
    forward(sim, 3, 1, REQUEST_TAGGED_LOGGED, 10, "?o");
    cr_assert_str_eq(stage_log(sim), "111");
    stage_close(sim);
}

Test(trials, send_a_refusal_at_once_and_also_log_it_if_its_command_demands_an_entry)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    forward(sim, 3, 1, REQUEST_TAGGED, 6, "!");
    forward(sim, 3, 1, REQUEST_TAGGED_LOGGED, 7, "!b");
    forward(sim, 3, 1, REQUEST_TAGGED, 8, "*");
    stage_acknowledge(sim, 2, 1, 2);
    cr_assert_str_eq(answered_to(sim, 3), "T1 6 REFUSED 0 2 7 REFUSED 0 2..");
    cr_assert_str_eq(logged_answers(sim), "7:3 8:1");
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(answered_to(sim, 3), "T1 8 APPLIED 3 4");
    stage_close(sim);
}

Test(trials, do_not_run_a_refused_command_again_after_a_conflict)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    forward(sim, 3, 1, REQUEST_TAGGED_LOGGED, 7, "!b");
    forward(sim, 3, 1, REQUEST_TAGGED, 8, "*");
    stage_ask_command(sim, 2, "+"); /* entry 3, with which the trial of 7 and 8 conflicts */
    for (raft_index index = 2; index <= 4; index++)
        stage_acknowledge(sim, 2, 1, index);
    cr_assert_str_eq(stage_log(sim), "11111");
    cr_assert_str_eq(logged_answers(sim), "7:3 8:1");
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 REFUSED 0 2..");
    stage_acknowledge(sim, 2, 1, 5);
    cr_assert_str_eq(answered_to(sim, 3), "T1 8 APPLIED 5 6");
    stage_close(sim);
}

Test(trials, an_answer_that_is_not_in_the_log_is_sent_although_too_much_waits_for_its_member)
{
    struct sim *sim = open_leader();
    struct server *server = stage_server(sim);
    stage_ask_command(sim, 1, "*");
    forward(sim, 3, 1, REQUEST_TAGGED, 7, "?n");
    stage_ask_command(sim, 2, "*");
    stage_acknowledge(sim, 2, 1, 2);
    server->peers[server_find(server, 3)].answers_bytes = DISPATCH_WAITING_MAX + 1;
    stage_acknowledge(sim, 2, 1, 3);
    const char *text = answered_to(sim, 3);
    cr_assert_eq(strncmp(text, "T1 7 APPLIED 3 2...", 19), 0, "%.30s", text);
    stage_close(sim);
}

/* ---- Fences ---- */

Test(trials, delay_a_fence_until_earlier_commands_cannot_be_logged_again)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "+");
    forward(sim, 3, 1, REQUEST_TAGGED, 7, "*");
    forward(sim, 3, 1, REQUEST_FENCE, 8, "");
    cr_assert_str_eq(answered_to(sim, 3), "", "entry 3 may have a conflict");
    stage_acknowledge(sim, 2, 1, 3);
    cr_assert_str_eq(answered_to(sim, 3), "T1 8 COUNTED 4 ", "it had one, but entry 4 is certain to hold");
    stage_acknowledge(sim, 2, 1, 4);
    cr_assert_str_eq(answered_to(sim, 3), "T1 7 APPLIED 4 4");
    stage_close(sim);
}

Test(trials, name_a_fence_behind_the_commands_that_were_held)
{
    struct sim *sim = open_exclusive();
    forward(sim, 3, 1, REQUEST_TAGGED, 7, "+");
    forward(sim, 3, 1, REQUEST_FENCE, 8, "");
    cr_assert_str_eq(answered_to(sim, 3), "");
    stage_acknowledge(sim, 2, 1, 6);
    cr_assert_str_eq(stage_log(sim), "111111111");
    cr_assert_str_eq(answered_to(sim, 3), "T1 8 COUNTED 9 ");
    stage_close(sim);
}

/* ---- The end of leadership ---- */

Test(trials, refuse_waiting_and_held_requests_when_the_leader_steps_down)
{
    struct sim *sim = open_exclusive();
    stage_deliver(sim, RESPONSE_VOTE, 2, 2);
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=-1");
    cr_assert_str_eq(stage_reply(sim), "5 NOT_EXECUTED 0 leader=-1");
    cr_assert_str_eq(stage_reply(sim), "6 NOT_EXECUTED 0 leader=-1");
    stage_close(sim);
}

Test(trials, are_answered_if_the_next_leader_commits_their_effects)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    depose(sim, 2);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    stage_close(sim);
}

Test(trials, are_refused_if_the_next_leader_replaces_their_effects)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "*");
    depose(sim, 1);
    cr_assert_str_eq(stage_reply(sim), "1 NOT_EXECUTED 0 leader=2");
    stage_close(sim);
}

Test(trials, are_refused_if_the_next_leader_commits_a_conflict)
{
    struct sim *sim = open_leader();
    stage_ask_command(sim, 1, "+");
    stage_ask_command(sim, 2, "*");
    depose(sim, 3);
    cr_assert_str_eq(stage_reply(sim), "1 APPLIED 2 2");
    cr_assert_str_eq(stage_reply(sim), "2 NOT_EXECUTED 0 leader=2");
    stage_close(sim);
}
