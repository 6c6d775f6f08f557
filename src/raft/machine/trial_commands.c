#include "raft/machine/trial_commands.h"

#include <stdatomic.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "raft/machine/applier.h"

#define TRIAL_BYTES (1024 * 1024) /* a trial takes no more commands after this many bytes of answers */

/* Gives up the commands that have waited too long (trials.h). An impatient proposer, or a member that sends no
 * tags, may not know OUTCOME_DROPPED. With OUTCOME_NOT_EXECUTED it would send the command again. */
static void drop_backlog(struct letter_list *commands, int64_t time_us)
{
    struct letter_list kept = {0};
    while (commands->first != NULL && commands->first->time_us < time_us) {
        const struct proposer *proposer = &commands->first->proposer;
        if (proposer->is_joined) {
            letter_list_add(&kept, letter_list_take(commands));
            continue;
        }
        bool may_be_old = proposer->is_impatient || (proposer->link.peer != 0 && !proposer->is_tagged);
        applier_reply(proposer, may_be_old ? OUTCOME_UNCERTAIN : OUTCOME_DROPPED, 0, NO_ONE, NULL);
        letter_free(letter_list_take(commands));
    }
    letter_list_join(&kept, commands);
    letter_list_join(commands, &kept);
}

/* Sends the refusal in a command's answer, and takes over the command. */
static void refuse(struct letter *command, struct letter_list *tried)
{
    struct proposer *proposer = &command->proposer;
    struct mailraft_buffer copy = {.bytes = NULL};
    mailraft_buffer_put(&copy, command->answer.bytes, command->answer.size);
    stopwatch_lap(&proposer->stopwatch, LAP_APPLY, clock_now_us());
    applier_reply(proposer, OUTCOME_REFUSED, 0, NO_ONE, &copy);
    buffer_fini(&copy);
    if (!proposer->is_tagged || !proposer->must_log) {
        letter_free(command);
        return;
    }
    proposer->pile = NULL; /* the leader does not answer twice */
    command->is_refused = command->has_only_read = true;
    letter_list_add(tried, command);
}

/* Tries the next command. Returns the size of its answer, or TRIAL_BYTES if the trial must end. */
static size_t try_command(const struct mailraft_machine *machine, struct letter *letter,
                          struct running_command *running)
{
    struct letter *command = letter->trial.untried.first;
    enum mailraft_verdict verdict = MAILRAFT_ONLY_READ;
    int64_t began_us = clock_now_us();
    atomic_store_explicit(&running->peer, command->proposer.link.peer, memory_order_release);
    atomic_store_explicit(&running->client, command->proposer.client, memory_order_release);
    atomic_store_explicit(&running->began_us, command->proposer.is_joined ? 0 : began_us, memory_order_release);
    if (!command->is_refused)
        verdict = machine->trial_run(machine->context, command->request.bytes, command->request.size, &command->answer);
    atomic_store_explicit(&running->began_us, 0, memory_order_release);
    stopwatch_note_run(&command->proposer.stopwatch, clock_now_us() - began_us);
    if (verdict == MAILRAFT_POSTPONED)
        return TRIAL_BYTES;
    letter_list_take(&letter->trial.untried);
    if (verdict == MAILRAFT_TRIED || verdict == MAILRAFT_ONLY_READ) {
        command->has_only_read = verdict == MAILRAFT_ONLY_READ;
        letter_list_add(&letter->trial.tried, command);
        return command->answer.size;
    }
    refuse(command, &letter->trial.tried);
    drop_backlog(&letter->trial.untried, letter->trial.given.time_us);
    return 0;
}

void trial_commands_run(const struct mailraft_machine *machine, struct letter *trial, int64_t began_us,
                        struct running_command *running)
{
    size_t bytes = 0;
    do
        bytes += try_command(machine, trial, running);
    while (trial->trial.untried.first != NULL && bytes < TRIAL_BYTES &&
           clock_now_us() < began_us + trial->trial.slice_us);
}
