#include "raft/machine/trials.h"

#include <sys/param.h>

#include "base/memory.h"
#include "raft/server.h"
#include "raft/machine/trial_log.h"

#define CONFLICTS_MAX 2
#define SLICE_US      5000 /* a trial takes commands for at least this long */
#define SLOW_US       20000
#define USUAL_SHARE   4 /* each time moves its average by a quarter of the difference */

/* ---- Beginning ---- */

/* Returns whether the applier has yet to get the effects of a trial that has ended. */
static bool is_ahead_of_applier(const struct server *server)
{
    return server->trials.certain.term == server->current_term && server->trials.certain.index > server->handed_index;
}

/* The next trial sees the entries that the applier has got, and the one that it assumes. */
static bool is_next_ready(const struct server *server)
{
    const struct letter *next = server->trials.waiting.first;
    return next != NULL && reads_awaited_index(server, next) <= server->handed_index + is_ahead_of_applier(server);
}

/* One very long time counts as SLOW_US. Otherwise it would decide about the next dozens of trials. */
static void note_time(int64_t *usual_us, int64_t took_us)
{
    *usual_us += (clock_earlier(took_us, SLOW_US) - *usual_us) / USUAL_SHARE;
}

static void time_commit(struct server *server)
{
    struct trials *trials = &server->trials;
    if (trials->certain_us == 0 || is_ahead_of_applier(server))
        return;
    if (trials->certain.term == server->current_term)
        note_time(&trials->usual_commit_us, server->now_us - trials->certain_us);
    trials->certain_us = 0;
}

/* The next trial can assume one entry. If other entries follow that one, the trial waits, because it would miss
 * them. */
static bool may_overlap(const struct server *server)
{
    raft_index index = server->trials.certain.index;
    return index == server->handed_index + 1 && index == raft_log_last_index(&server->raft_log) &&
           raft_log_has(&server->raft_log, index) && !server->trials.was_slow &&
           server->trials.usual_commit_us >= server->trials.usual_trial_us &&
           applier_can_assume(server->settings.machine);
}

bool trials_are_due(const struct server *server)
{
    const struct trials *trials = &server->trials;
    return trials->term == 0 && is_next_ready(server) && route_may_lead_others(server) &&
           (!is_ahead_of_applier(server) || may_overlap(server)) &&
           (!trials->exclusive || server->handed_index == raft_log_last_index(&server->raft_log));
}

/* Among other writes, there is one trial for each commit. So slow commits need longer trials, or commands pile up. */
static int64_t slice_us(const struct trials *trials)
{
    return MAX(SLICE_US, MAX(trials->usual_commit_us, trials->usual_settle_us) / 2);
}

void trials_begin(struct server *server)
{
    if (!trials_are_due(server))
        return;
    struct letter *letter = letter_new(LETTER_TRY);
    letter->trial.given = (struct mailraft_trial){.time_us = cluster_time_now(&server->time, server->now_us),
                                                  .wall_offset_us = server->time.wall_offset_us,
                                                  .room = server->room.clients,
                                                  .effects_bytes_max = trial_log_plan(server)};
    letter->trial.slice_us = slice_us(&server->trials);
    server->trials.first_number = server->trials.waiting.first->number;
    while (is_next_ready(server)) {
        struct stopwatch *stopwatch = &server->trials.waiting.first->proposer.stopwatch;
        if (server->trials.was_slow) /* otherwise it has mostly waited for a commit */
            stopwatch_lap(stopwatch, LAP_APPLY, server->now_us);
        stopwatch->since_us = server->now_us;
        letter_list_add(&letter->trial.untried, letter_list_take(&server->trials.waiting));
    }
    server->trials.term = server->current_term;
    server->trials.seen_index = server->handed_index;
    if (is_ahead_of_applier(server)) {
        raft_index assumed = ++server->trials.seen_index;
        letter->entries = raft_log_slice(&server->raft_log, assumed, assumed, SIZE_MAX);
    }
    server->trials.look_us = server->trials.exclusive ? 0 : server->now_us + SLOW_US;
    server->trials.was_slow = false;
    applier_try(server->applier, letter);
}

/* ---- Slow trials ---- */

/* If the disks are full, nothing can conflict, and a script that reads must not wait for a commit. */
static bool takes_writes(const struct server *server)
{
    return server->room.clients != MAILRAFT_ROOM_LAST;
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

/* Holding back begins only when the slow trial is settled. In the gap, the leader can log the time, for expiry. */
static void mind_slow_trials(struct server *server)
{
    struct trials *trials = &server->trials;
    if (server->now_us >= trials_next_us(server))
        look_at_trial(server);
    if (trials->was_slow && trials->term == 0 && trials->waiting.first != NULL && takes_writes(server))
        trials->exclusive = true;
}

/* ---- Fences ---- */

/* Returns the number of the oldest command that may still be logged; UINT64_MAX: there is none. A held command is never
 * the oldest, because it is taken as soon as the trials that hold it back end. */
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
    struct letter_list *queued = &trials_sender(server, proposer)->queued;
    if (queued->first != NULL)
        letter_list_add(queued, fence);
    else
        letter_list_add(trials_hold_all(server) ? &server->trials.held : &server->trials.fences, fence);
    answer_fences(server);
}

/* ---- Stalls ---- */

bool trials_hold_all(const struct server *server)
{
    return oldest_number(&server->trials) <= server->trials.stalled_number;
}

bool trials_hold_commands(const struct server *server)
{
    return server->trials.exclusive || trials_hold_all(server);
}

bool trials_stand_still(const struct server *server)
{
    const struct trials *trials = &server->trials;
    if (trials->term == 0)
        return trials->waiting.first != NULL;
    return trials->tried.first != NULL || applier_trial_began_us(server->applier) == CLOCK_NEVER;
}

/* The commands that were held before the stall now outlast their trial, so the fences must wait behind them. */
void trials_note_stall(struct server *server)
{
    struct trials *trials = &server->trials;
    bool was_stalled = trials_hold_all(server);
    if (!was_stalled)
        trials->stalled_number = trials->last_number;
    if (trials->held.first == NULL)
        return;
    if (!was_stalled)
        letter_list_join(&trials->held, &trials->fences);
    else if (trials->held.last->kind != LETTER_STALL)
        letter_list_add(&trials->held, letter_new(LETTER_STALL));
}

/* ---- Ordered commands ---- */

struct sender *trials_sender(struct server *server, const struct proposer *proposer)
{
    struct sender **place = &server->trials.senders;
    while (*place != NULL && (*place)->id != proposer->link.peer)
        place = &(*place)->next;
    if (*place == NULL) {
        *place = memory_new(sizeof **place);
        (*place)->id = proposer->link.peer;
    }
    return *place;
}

static void forget_senders(struct trials *trials)
{
    for (struct sender *sender; (sender = trials->senders) != NULL; memory_free(sender))
        trials->senders = sender->next;
}

bool trials_hold_ordered(const struct server *server, const struct sender *sender)
{
    return server->trials.exclusive || oldest_number(&server->trials) <= sender->tried_number;
}

static void release_queued(struct server *server, struct sender *sender)
{
    struct trials *trials = &server->trials;
    for (struct letter *first; (first = sender->queued.first) != NULL;) {
        stopwatch_lap(&first->proposer.stopwatch, LAP_APPLY, server->now_us);
        if (first->kind == LETTER_FENCE) {
            first->number = ++trials->last_number; /* the commands before it have got new numbers, too */
            letter_list_add(&trials->fences, letter_list_take(&sender->queued));
        } else if (proposals_take_next(server, first->request.bytes, first->request.size, &first->proposer)) {
            letter_free(letter_list_take(&sender->queued));
        } else {
            return;
        }
    }
}

static void release_ordered(struct server *server)
{
    for (struct sender *sender = server->trials.senders; sender != NULL; sender = sender->next)
        if (!trials_hold_ordered(server, sender) && route_may_lead_others(server))
            release_queued(server, sender);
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

static void take_held(struct server *server, const struct letter *held)
{
    struct request request = {REQUEST_QUERY_BEHIND, 0, held->client, held->request.bytes, held->request.size};
    if (held->kind == LETTER_PROPOSE)
        proposals_take_forwarded(server, request.bytes, request.size, &held->proposer);
    else if (held->kind == LETTER_READ)
        reads_take_forwarded(server, &request, &held->proposer);
    else if (held->kind == LETTER_FENCE)
        trials_fence(server, &held->proposer);
    else /* LETTER_STALL */
        server->trials.stalled_number = server->trials.last_number;
}

static void release_held(struct server *server)
{
    server->trials.exclusive = false;
    for (struct letter *held; !trials_hold_all(server) && (held = letter_list_take(&server->trials.held)) != NULL;) {
        stopwatch_lap(&held->proposer.stopwatch, LAP_APPLY, server->now_us);
        take_held(server, held);
        letter_free(held);
    }
    reads_hand_over(server);
    release_ordered(server);
}

static void try_again(struct trials *trials)
{
    for (struct letter *command = trials->tried.first; command != NULL; command = command->next)
        if (!command->is_refused)
            buffer_fini(&command->answer);
    put_back(trials, &trials->tried);
    trials->exclusive |= trials->conflicts >= CONFLICTS_MAX && trials->waiting.first != NULL;
}

static void end_trial(struct server *server)
{
    server->trials.term = 0;
    if (server->trials.held.first != NULL && !trials_hold_commands(server) && route_may_lead_others(server))
        release_held(server); /* the commands from before a stall are settled */
    release_ordered(server);
    answer_fences(server);
}

/* Ends a trial whose effects will not be logged. Its commands are tried again. */
static void give_up_trial(struct server *server)
{
    release_held(server);
    try_again(&server->trials);
    end_trial(server);
}

/* A trial that was just logged is certain to hold if no entry has come between the state that it saw and its effects. A
 * slow trial is settled all the same, which leaves a gap for other writes. */
static bool is_certain(const struct server *server)
{
    return raft_log_last_index(&server->raft_log) == server->trials.seen_index + 1 && !server->trials.was_slow;
}

/* Ends such a trial. Its commands wait only for the commit. */
static void end_certain_trial(struct server *server)
{
    struct trials *trials = &server->trials;
    trials->certain = (struct entry_id){raft_log_last_index(&server->raft_log), server->current_term};
    trials->certain_us = server->now_us;
    trials->conflicts = 0;
    proposals_answer_at_commit(server, &trials->tried);
    release_held(server); /* before the fences are named, because they must lie behind these commands */
    end_trial(server);
}

/* Logs the trial, or its next part. Other commands are held back until its last entry. */
static void log_trial(struct server *server)
{
    enum trial_logging logging = trial_log_go_on(server);
    for (const struct letter *each = server->trials.tried.first; each != NULL; each = each->next)
        if (logging == TRIAL_LOGGED && each->proposer.is_tagged && !each->proposer.is_left_out)
            vouch_await(server, each->proposer.link.peer, raft_log_last_index(&server->raft_log));
    if (logging == TRIAL_UNFINISHED)
        server->trials.exclusive = true;
    else if (logging == TRIAL_GIVEN_UP)
        give_up_trial(server);
    else if (is_certain(server))
        end_certain_trial(server);
    else
        release_held(server);
}

/* Refuses the tried commands whose answers cannot be logged. Returns whether there were any. */
static bool refuse_unloggable(struct server *server)
{
    struct letter_list others = {0};
    bool has_refused = false;
    for (struct letter *command; (command = letter_list_take(&server->trials.tried)) != NULL;) {
        if (!trial_log_refuses(server, command)) {
            letter_list_add(&others, command);
            continue;
        }
        applier_reply(&command->proposer, OUTCOME_UNLOGGABLE, 0, NO_ONE, NULL);
        server_discard(server, &command->answer);
        letter_free(command);
        has_refused = true;
    }
    letter_list_join(&server->trials.tried, &others);
    return has_refused;
}

/* Returns whether the state machine has postponed the first command that it was given. */
static bool is_postponed(const struct letter *letter)
{
    const struct letter *tried = letter->trial.tried.first;
    while (tried != NULL && tried->is_refused)
        tried = tried->next;
    return tried == NULL && letter->trial.untried.first != NULL;
}

void trials_tried(struct server *server)
{
    struct letter *letter = server->letter;
    const struct proposer self = {.pile = server->pile};
    server->trials.ended++;
    server->trials.ended_us = server->now_us;
    note_time(&server->trials.usual_trial_us, letter->trial.took_us);
    server->trials.look_us = 0;
    server->trials.was_slow = letter->trial.took_us >= SLOW_US || is_postponed(letter);
    if (!still_leads(server)) {
        route_refuse_all(server, &letter->trial.tried);
        route_refuse_all(server, &letter->trial.untried);
        server_discard(server, &letter->trial.effects);
        end_trial(server);
        return;
    }
    for (struct letter *command = letter->trial.tried.first; command != NULL; command = command->next)
        stopwatch_lap(&command->proposer.stopwatch, LAP_APPLY, server->now_us);
    letter_list_join(&server->trials.tried, &letter->trial.tried);
    put_back(&server->trials, &letter->trial.untried);
    if (letter->trial.effects.size > 0 && refuse_unloggable(server)) {
        server_discard(server, &letter->trial.effects);
        give_up_trial(server);
    } else if (trial_log_begin(server, &letter->trial.effects)) {
        log_trial(server);
    } else {
        reads_confirm(server, server->trials.seen_index, &self);
        release_held(server);
    }
}

/* ---- Outcomes ---- */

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
    note_time(&trials->usual_settle_us, server->now_us - trials->ended_us);
    for (struct letter *command = trials->tried.first; command != NULL; command = command->next) {
        laps_add(&command->proposer.stopwatch.laps, &letter->reply.stopwatch.laps);
        command->proposer.stopwatch.since_us = server->now_us;
    }
    if (letter->reply.outcome == OUTCOME_UNCERTAIN || server->digests.parted)
        tell_uncertain(&trials->tried, letter->reply.index);
    else if (holds)
        applier_reply_tried(&trials->tried, letter->reply.index);
    else if (still_leads(server))
        try_again(trials);
    else
        route_refuse_all(server, &trials->tried);
    end_trial(server);
}

/* ---- The end of leadership ---- */

static void refuse_waiting(struct server *server)
{
    route_refuse_all(server, &server->trials.waiting);
    route_refuse_all(server, &server->trials.held);
    for (struct sender *sender = server->trials.senders; sender != NULL; sender = sender->next)
        route_refuse_all(server, &sender->queued);
    route_refuse_all(server, &server->trials.fences);
    if (server->role != LEADER)
        forget_senders(&server->trials);
    server->trials.exclusive = false;
    server->trials.stalled_number = 0;
    server->trials.look_us = 0;
}

/* A trial whose last entry is not logged has certainly no effect. */
static void refuse_unfinished(struct server *server)
{
    if (server->trials.log.part_index == 0)
        return;
    trial_log_end(server);
    route_refuse_all(server, &server->trials.tried);
    server->trials.term = 0;
}

void trials_check(struct server *server)
{
    time_commit(server);
    if (route_may_lead_others(server)) {
        if (server->trials.log.part_index != 0)
            log_trial(server);
        mind_slow_trials(server);
        return;
    }
    refuse_unfinished(server);
    refuse_waiting(server);
    if (server->trials.term != 0)
        applier_cancel_trial(server->applier);
}

void trials_fini(struct server *server)
{
    refuse_unfinished(server);
    tell_uncertain(&server->trials.tried, 0);
    refuse_waiting(server);
    forget_senders(&server->trials);
}
