/* trials.h - how a leader runs commands that need a trial (mailraft/machine.h), such as scripts.
 *
 *                       it does not hold: a conflict
 *       +-----------------------------------------------------------+
 *       v                                                           |
 *    waiting ---> the applier tries them ---> the effects are logged and applied ---> answered
 *                           |                                                            ^
 *                           +-- no effects --> a majority confirms that we lead ---------+
 *
 * There is one trial at a time, for all commands that have gathered. So they keep their order, never conflict with each
 * other, and are logged together. Other commands are logged meanwhile, and may overtake them.
 *
 * Certain:   if no entry has overtaken a trial, it holds wherever its effects are applied. So it ends when it is
 *            logged, and its commands are answered at the commit, without waiting for the applier.
 * Overlap:   the next trial need not wait for that commit. It *assumes* the entry: the state machine applies it within
 *            the trial, and undoes it afterwards. New effects lie behind that entry in the log, so they are never
 *            committed without it. A trial without effects waits for its commit.
 *            Assuming an entry runs its writes once more. So trials overlap only while commits take at least as long
 *            as trials, as with a slow disk or far followers. Otherwise the wait is cheaper, and more commands gather.
 * Conflicts: after two in a row, the next trial is *exclusive*. The leader holds back other commands, waits until its
 *            whole log is committed, and then begins the trial. So no entry comes between the trial and its effects.
 * Slow:      a trial that has run for 20 ms becomes exclusive. If entries were logged behind the state that it sees, it
 *            is cancelled instead. The trial after a slow one is exclusive. So a slow command ends only once.
 *            A trial counts as slow, too, if the state machine postpones its first command, to announce a long one.
 *            Holding back costs the others little, because they would have to wait for the applier anyway.
 * Ordered:   one node's submissions must keep their order. One that needs a trial waits until the earlier ones are
 *            committed. One that needs none waits until the trials of the earlier ones have ended.
 * Backlog:   when the state machine refuses a command, those that had waited for machine_stall_us before the trial are
 *            given up. Otherwise a burst of endless scripts would block all others for hours, one timeout at a time.
 * Stalls:    commands that have waited for a trial through a stall are not overtaken, because their clients may have
 *            given up and written newer data (raft/requests/interruptions.h). All later commands are held back until
 *            they are settled, even those that need a trial. Each further stall divides the held commands likewise.
 * Joined:    some commands are in a trial only to keep their place in a pipeline, and must not fail for that. They are
 *            not given up with a backlog. If they write, their answers may have any size while the disks have room.
 * Outcomes:  the server itself is the proposer of the effects. Their outcome becomes that of all tried commands.
 * Logging:   trial_log.h. While a large trial is logged in parts, other commands are held back.
 * Source:    Kung and Robinson, "On Optimistic Methods for Concurrency Control" (1981). */
#ifndef RAFT_TRIALS_H
#define RAFT_TRIALS_H

#include "base/letter.h"
#include "raft/machine/trial_log.h"

struct server;

/* A node that sends ordered commands. */
struct sender {
    struct sender *next;
    raft_id id;                /* 0: this node */
    struct letter_list queued; /* its requests that wait for their turn, and its fences behind them */
    uint64_t tried_number;     /* of its last command that needed a trial */
    raft_index logged_index;   /* of its last command that needed none */
};

/* Commands that need a trial. The lists hold a LETTER_PROPOSE for each, in the order of arrival. */
struct trials {
    struct letter_list waiting; /* for the next trial */
    struct letter_list tried;   /* they have answers, and wait to learn whether their trial holds */
    raft_term term;             /* in which the present trial began; 0: there is none */
    int conflicts;              /* how many trials in a row did not hold */
    raft_index seen_index;      /* the present trial runs on the state after this entry */
    struct entry_id certain;    /* the effects of the newest trial that was certain to hold when it was logged */
    int64_t certain_us;         /* when these effects were logged; 0: no commit is being timed */
    int64_t usual_commit_us, usual_trial_us; /* moving averages; a commit that is overlapped is not timed */
    int64_t ended_us;                        /* when the applier last ended a trial */
    int64_t usual_settle_us;   /* from then until the outcome, for trials that are not certain; a moving average */
    int64_t look_us;           /* when to look whether it is slow; 0: there is no need */
    bool was_slow;             /* the last trial was, and no other has begun since */
    bool exclusive;            /* no other command is logged until the running trial, or else the next, has run */
    struct letter_list held;   /* these other commands, or all after a stall, and what must stay behind them */
    struct letter_list fences; /* a LETTER_FENCE for each member that waits until earlier commands are settled */
    uint64_t last_number;      /* of the newest letter in `waiting` or `fences` */
    uint64_t first_number;     /* of the first command of the present trial */
    uint64_t stalled_number;   /* the commands up to this number have waited through a stall */
    uint64_t ended;            /* how many trials the applier has run */
    struct trial_log log;
    struct sender *senders; /* a list of those since we lead */
};

/* Returns whether trials_begin() would begin a trial. */
bool trials_are_due(const struct server *server);
void trials_begin(struct server *server);

/* Finds or adds the sender of a request. */
struct sender *trials_sender(struct server *server, const struct proposer *proposer);

/* Returns whether an ordered command that needs no trial must wait. */
bool trials_hold_ordered(const struct server *server, const struct sender *sender);

/* Returns whether commands are unsettled while the applier runs no trial. */
bool trials_stand_still(const struct server *server);

/* Keeps later commands from overtaking those that wait now. */
void trials_note_stall(struct server *server);

bool trials_hold_commands(const struct server *server); /* a new command that needs no trial goes to `held` */
bool trials_hold_all(const struct server *server);      /* so does one that needs a trial */

/* Takes a LETTER_TRIED, and logs the effects. */
void trials_tried(struct server *server);

/* Takes the LETTER_REPLY that says whether the trial holds. */
void trials_settle(struct server *server);

/* Answers a REQUEST_FENCE with our last index, as soon as no command that came before it can be logged any more. */
void trials_fence(struct server *server, const struct proposer *proposer);

/* Looks whether the running trial is slow, or logs its next part. If this node takes no more commands, refuses the
 * waiting ones, and cancels that trial. Called between any two letters, and at trials_next_us() at the latest. */
void trials_check(struct server *server);
int64_t trials_next_us(const struct server *server);

/* Gives up all commands. */
void trials_fini(struct server *server);

#endif
