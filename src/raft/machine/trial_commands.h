/* trial_commands.h - the applier's part of a trial (trials.h): it gives the commands to the state machine, one by one.
 *
 * Threads:   only the applier's thread, between the state machine's trial_begin and trial_end.
 * Refusals:  a command that the state machine refuses is answered at once, and never runs again. That answer can get
 *            lost on its way to another member. If the command demands an entry (raft/requests/tags.h), the refusal
 *            therefore also stays in the trial, and is logged like the answer to a command that has only read. */
#ifndef RAFT_TRIAL_COMMANDS_H
#define RAFT_TRIAL_COMMANDS_H

#include "base/letter.h"
#include "mailraft/machine.h"

/* The command that the state machine is trying, unless it is only joined (trials.h). The applier's thread writes it,
 * and any thread may read it. */
struct running_command {
    _Atomic int64_t began_us; /* 0: there is none. The other fields change only then */
    _Atomic raft_id peer;     /* these two are its proposer's */
    _Atomic uint64_t client;
};

/* Moves commands of a LETTER_TRY from `untried` to `tried`, with their answers, until the trial has taken long enough
 * or the state machine postpones one. began_us: when the trial began. */
void trial_commands_run(const struct mailraft_machine *machine, struct letter *trial, int64_t began_us,
                        struct running_command *running);

#endif
