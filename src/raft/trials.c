#include "raft/trials.h"

#include <assert.h>

#include "base/tag.h"
#include "raft/entries.h"
#include "raft/proposals.h"
#include "raft/reads.h"
#include "raft/route.h"

#define CONFLICTS_MAX 2
#define SLOW_US       20000

/* A logged answer may be as large as an entry. It may take only this part of one ... */
#define READ_SHARE  16  /* ... if its command has only read, and so can usually run again */
#define SHORT_SHARE 256 /* ... while the disks are short of room */

/* ---- Beginning ---- */

static bool is_next_ready(const struct server *server)
{
    const struct letter *next = server->trials.waiting.first;
    return next != NULL && next->index <= server->handed_index;
}

bool trials_are_due(const struct server *server)
{
    const struct trials *trials = &server->trials;
    return trials->term == 0 && is_next_ready(server) && route_may_lead_others(server) &&
           (!trials->exclusive || server->handed_index == raft_log_last_index(&server->raft_log));
}

void trials_begin(struct server *server)
{
    if (!trials_are_due(server))
        return;
    struct letter *letter = letter_new(LETTER_TRY);
    letter->trial.given = (struct mailraft_trial){.time_us = cluster_time_now(&server->time, server->now_us),
                                                  .wall_offset_us = server->wall_offset_us,
                                                  .room = server->clients_room,
                                                  .effects_bytes_max = server->settings.entry_bytes_max -
                                                                       ENTRY_HEAD_BYTES - TRIAL_TAIL_BYTES};
    server->trials.first_number = server->trials.waiting.first->number;
    while (is_next_ready(server)) {
        server->trials.waiting.first->proposer.stopwatch.since_us = server->now_us;
        letter_list_add(&letter->trial.untried, letter_list_take(&server->trials.waiting));
    }
    server->trials.term = server->current_term;
    server->trials.seen_index = server->handed_index;
    server->trials.look_us = server->trials.exclusive ? 0 : server->now_us + SLOW_US;
    server->trials.was_slow = false;
    applier_try(server->applier, letter);
}

/* ---- Slow trials ---- */

/* If the disks are full, nothing can conflict, and a script that reads must not wait for a commit. */
static bool takes_writes(const struct server *server)
{
    return server->clients_room != MAILRAFT_ROOM_LAST;
}

int64_t trials_next_us(const struct server *server)
{
    return server->trials.look_us != 0 ? server->trials.look_us : CLOCK_NEVER;
}

/* Makes the running trial exclusive if it is slow. If other entries have come first, it is too late for that, and the
 * trial is cancelled. */
static void look_at_trial(struct server *server)
{
    struct trials *trials = &server->trials;
    int64_t slow_us = clock_earlier(applier_trial_began_us(server->applier), server->now_us) + SLOW_US;
    trials->look_us = slow_us > server->now_us ? slow_us : 0;
    if (trials->look_us != 0 || !takes_writes(server))
        return;
    if (raft_log_last_index(&server->raft_log) == trials->seen_index)
        trials->exclusive = true;
    else
        applier_cancel_trial(server->applier);
}

static void mind_slow_trials(struct server *server)
{
    struct trials *trials = &server->trials;
    if (server->now_us >= trials_next_us(server))
        look_at_trial(server);
    if (trials->was_slow && trials->waiting.first != NULL && takes_writes(server))
        trials->exclusive = true;
}

/* ---- Fences ---- */

/* Returns the number of the oldest command that may still be logged; UINT64_MAX: there is none. A held command is never
 * the oldest, because it is logged before the trial that holds it back is settled. */
static uint64_t oldest_number(const struct trials *trials)
{
    if (trials->term != 0)
        return trials->first_number;
    return trials->waiting.first != NULL ? trials->waiting.first->number : UINT64_MAX;
}

static void answer_fences(struct server *server)
{
    struct letter_list *fences = &server->trials.fences;
    while (fences->first != NULL && fences->first->number < oldest_number(&server->trials)) {
        applier_reply(&fences->first->proposer, OUTCOME_COUNTED, raft_log_last_index(&server->raft_log), NO_ONE, NULL);
        letter_free(letter_list_take(fences));
    }
}

void trials_fence(struct server *server, const struct proposer *proposer)
{
    struct letter *fence = letter_new(LETTER_FENCE);
    fence->number = ++server->trials.last_number;
    fence->proposer = *proposer;
    letter_list_add(&server->trials.fences, fence);
    answer_fences(server);
}

/* ---- After the trial ---- */

static bool still_leads(const struct server *server)
{
    return route_may_lead_others(server) && server->trials.term == server->current_term;
}

/* Lets commands wait for the next trial, ahead of those that came later. */
static void put_back(struct trials *trials, struct letter_list *commands)
{
    letter_list_join(commands, &trials->waiting);
    letter_list_join(&trials->waiting, commands);
}

static void release_held(struct server *server)
{
    server->trials.exclusive = false;
    for (struct letter *held; (held = letter_list_take(&server->trials.held)) != NULL; letter_free(held))
        if (held->kind == LETTER_PROPOSE)
            proposals_take_forwarded(server, held->request.bytes, held->request.size, &held->proposer);
        else
            reads_take_forwarded(server, held->request.bytes, held->request.size, &held->proposer, true);
}

static size_t logged_bytes_max(const struct server *server, const struct letter *command)
{
    size_t most = server->settings.entry_bytes_max;
    if (server->clients_room != MAILRAFT_ROOM_ENOUGH)
        return most / SHORT_SHARE;
    return command->has_only_read ? most / READ_SHARE : most;
}

/* Decides which answers stay out of the log. */
static void choose_answers(struct server *server, bool has_effects)
{
    for (struct letter *command = server->trials.tried.first; command != NULL; command = command->next) {
        command->has_only_read |= !has_effects;
        command->proposer.is_left_out = command->answer.size > logged_bytes_max(server, command) ||
                                        (command->has_only_read && !command->proposer.must_log);
    }
}

/* Returns whether the log must show that a command has run. */
static bool needs_tag(const struct letter *command)
{
    return command->proposer.is_tagged && !(command->has_only_read && command->proposer.is_left_out);
}

/* Returns whether a trial that has only read must be logged all the same. If the disks are short of room, it is not,
 * because reads must go on. */
static bool must_log(const struct server *server)
{
    for (const struct letter *command = server->trials.tried.first; command != NULL; command = command->next)
        if (needs_tag(command))
            return server->clients_room == MAILRAFT_ROOM_ENOUGH;
    return false;
}

static void log_answers(struct server *server, struct mailraft_buffer *answers)
{
    entries_append(server, ENTRY_ANSWERS, answers->bytes, answers->size);
    buffer_clear(answers);
}

/* Adds a command's answer to `answers`, or a mark in its place. Logs them whenever they fill an entry. */
static void add_answer(struct server *server, const struct letter *command, struct mailraft_buffer *answers)
{
    size_t most = server->settings.entry_bytes_max - ENTRY_HEAD_BYTES, done = 0;
    struct tagged_answer part = {.tag = {command->proposer.link.incarnation, command->proposer.number},
                                 .is_left_out = command->proposer.is_left_out};
    size_t size = part.is_left_out ? 0 : command->answer.size;
    do {
        if (answers->size + TAGGED_ANSWER_HEAD_BYTES >= most)
            log_answers(server, answers);
        size_t left = size - done, room = most - answers->size - TAGGED_ANSWER_HEAD_BYTES;
        part.bytes = left > 0 ? command->answer.bytes + done : NULL;
        part.size = left < room ? left : room;
        tagged_answer_put(answers, &part);
        done += part.size;
    } while (done < size);
}

/* Logs the effects of a trial, and the answers to its tagged commands. */
static void log_trial(struct server *server, struct mailraft_buffer *effects, const struct proposer *self)
{
    struct mailraft_buffer answers = {.bytes = NULL};
    for (const struct letter *command = server->trials.tried.first; command != NULL; command = command->next)
        if (needs_tag(command))
            add_answer(server, command, &answers);
    if (answers.size == 0) {
        proposals_log(server, ENTRY_COMMAND, effects, self);
        return;
    }
    if (ENTRY_HEAD_BYTES + effects->size + answers.size + TRIAL_TAIL_BYTES > server->settings.entry_bytes_max)
        log_answers(server, &answers);
    tagged_answers_append(effects, &answers);
    proposals_log(server, ENTRY_TRIAL, effects, self);
    buffer_fini(&answers);
}

void trials_tried(struct server *server)
{
    struct letter *letter = server->letter;
    const struct proposer self = {.pile = server->pile};
    assert(letter->trial.effects.size <= letter->trial.given.effects_bytes_max);
    server->trials.ended++;
    server->trials.look_us = 0;
    server->trials.was_slow = letter->trial.took_us >= SLOW_US;
    if (!still_leads(server)) {
        route_refuse_all(server, &letter->trial.tried);
        route_refuse_all(server, &letter->trial.untried);
        server->trials.term = 0;
        answer_fences(server);
        return;
    }
    for (struct letter *command = letter->trial.tried.first; command != NULL; command = command->next)
        stopwatch_lap(&command->proposer.stopwatch, LAP_APPLY, server->now_us);
    letter_list_join(&server->trials.tried, &letter->trial.tried);
    put_back(&server->trials, &letter->trial.untried);
    choose_answers(server, letter->trial.effects.size > 0);
    if (letter->trial.effects.size > 0 || must_log(server))
        log_trial(server, &letter->trial.effects, &self);
    else
        reads_confirm(server, &self);
    release_held(server);
}

/* ---- Outcomes ---- */

static void try_again(struct trials *trials)
{
    for (struct letter *command = trials->tried.first; command != NULL; command = command->next)
        buffer_fini(&command->answer);
    put_back(trials, &trials->tried);
    trials->exclusive |= trials->conflicts >= CONFLICTS_MAX && trials->waiting.first != NULL;
}

static void tell_uncertain(struct letter_list *commands, raft_index index)
{
    for (struct letter *command; (command = letter_list_take(commands)) != NULL; letter_free(command))
        applier_reply(&command->proposer, OUTCOME_UNCERTAIN, index, NO_ONE, NULL);
}

void trials_settle(struct server *server)
{
    const struct letter *letter = server->letter;
    struct trials *trials = &server->trials;
    bool holds = letter->reply.outcome != OUTCOME_NOT_EXECUTED && letter->reply.bytes.size == 0;
    trials->conflicts = holds ? 0 : trials->conflicts + 1;
    for (struct letter *command = trials->tried.first; command != NULL; command = command->next)
        laps_add(&command->proposer.stopwatch.laps, &letter->reply.stopwatch.laps);
    if (letter->reply.outcome == OUTCOME_UNCERTAIN || server->parted)
        tell_uncertain(&trials->tried, letter->reply.index);
    else if (holds)
        applier_reply_tried(&trials->tried, letter->reply.index);
    else if (still_leads(server))
        try_again(trials);
    else
        route_refuse_all(server, &trials->tried);
    trials->term = 0;
    answer_fences(server);
}

/* ---- The end of leadership ---- */

static void refuse_waiting(struct server *server)
{
    route_refuse_all(server, &server->trials.waiting);
    route_refuse_all(server, &server->trials.held);
    route_refuse_all(server, &server->trials.fences);
    server->trials.exclusive = false;
    server->trials.look_us = 0;
}

void trials_check(struct server *server)
{
    if (route_may_lead_others(server)) {
        mind_slow_trials(server);
        return;
    }
    refuse_waiting(server);
    if (server->trials.term != 0)
        applier_cancel_trial(server->applier);
}

void trials_fini(struct server *server)
{
    tell_uncertain(&server->trials.tried, 0);
    refuse_waiting(server);
}
