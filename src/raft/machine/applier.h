/* applier.h - the thread that owns the state machine (include/mailraft/machine.h) and applies committed entries to it.
 *
 * Threads:   any thread may put letters on the applier's pile. Only the applier's thread calls the state machine,
 *            unless it has lent it for queries (shortcut.h).
 * Letters:   LETTER_APPLY: it applies the entries, and answers each proposer who waits for one with a LETTER_REPLY.
 *            Small answers to this node's own forwarded commands share a LETTER_OWN_ANSWERS instead. Then it tells the
 *            server how far it is, with a LETTER_APPLIED. LETTER_QUERY: it asks the state machine, and answers with a
 *            LETTER_REPLY. LETTER_APPLIER_ENDED is its last letter, after applier_close().
 * Snapshots: applier_save() begins a snapshot. The applier writes it in portions, with pauses while clients are
 *            active. The portions go to the keeper (storage/snapshot_keeper.h), which tells the server when the
 *            snapshot is durable. If the disk is slow, so that the state machine has to keep too much for the snapshot,
 *            entries wait. They also wait if they come so fast that the log would outgrow its bound (compaction.h).
 *            snapshotter.h does this work, and that of the scrub.
 * Scrub:     a snapshot whose portions are thrown away, one for each LETTER_SCRUB (scrub.h). Entries never wait for it.
 *            The applier gives it up for a real snapshot, and if the state machine keeps 1 MiB for it.
 * Runs:      a program's own machine shows progress only by returning. So it gets a batch in runs, whose length follows
 *            from how long the last one took. Otherwise a long batch would look like a command that hangs.
 * Bounds:    up to 16 MiB of large answers and news may be unhandled. Above that, the applier waits. The receivers
 *            must handle them without waiting for the applier. */
#ifndef RAFT_APPLIER_H
#define RAFT_APPLIER_H

#include "base/log.h"
#include "base/pile.h"
#include "mailraft/machine.h"
#include "raft/machine/snapshotter.h"
#include "raft/settings.h"
#include "raft/machine/reply.h"
#include "raft/requests/shortcut.h"
#include "storage/snapshot_keeper.h"

struct applier;

/* The state machine, as far as the server's thread knows it. */
struct machine_news {
    uint64_t calls;      /* applier_calls() */
    int64_t call_us;     /* when that number was seen first */
    uint64_t steps;      /* settings.machine_steps */
    int64_t alive_us;    /* when either number was last seen to change */
    int64_t deadline_us; /* cluster time at which the state machine wants an entry */
    size_t bytes;        /* memory of its state */
    unsigned loads;      /* how many snapshots the applier must still load; applied_index waits for them */
};

/* Starts the thread, or raises SERVER_ERROR. Uses the settings' machine, data_dir, watcher and shortcut. Without a
 * machine, entries are only counted. answers: the server's pile. All are borrowed until applier_join(). */
struct applier *applier_start(const struct node_settings *settings, struct snapshot_keeper *keeper,
                              struct pile *answers, struct log *log, struct mailraft_error *err);

/* Applies entries. waits: the proposers who wait for some of them, in order of the index; NULL: nobody waits. Takes
 * over both. */
void applier_apply(struct applier *applier, struct batch *entries, struct wait *waits, size_t wait_count);

/* Answers queries after all entries that came before them. Empties the list. */
void applier_query(struct applier *applier, struct letter_list *queries);
void applier_end_queries(struct applier *applier); /* refuses those that wait for an entry (deferral.h) */

/* Takes over a LETTER_TRY. The applier applies all earlier entries, tries as many commands as fit into one trial, and
 * sends the letter back as a LETTER_TRIED. The applier answers only the commands that are refused or given up. There is
 * one trial at a time. If the letter has an entry, the trial assumes it (mailraft/machine.h). */
void applier_try(struct applier *applier, struct letter *trial);
void applier_cancel_trial(struct applier *applier);            /* asks the state machine to end it early */
int64_t applier_trial_began_us(const struct applier *applier); /* CLOCK_NEVER: earlier letters still come first */
const struct running_command *applier_running_command(const struct applier *applier); /* see trial_commands.h */
bool applier_can_assume(const struct mailraft_machine *machine);

/* Raises CONFIG_ERROR if the state machine was written for the machine.h that had no `size`. machine: may be NULL. */
bool applier_check_machine(const struct mailraft_machine *machine, struct mailraft_error *err);

/* Returns whether the state machine can save and load its state. */
bool applier_has_snapshots(const struct mailraft_machine *machine);

/* Begins a snapshot of the state after all entries that came before this call. The applier adds the times to the
 * description, and takes it over. The keeper must have reported the previous snapshot as saved or given up. */
void applier_save(struct applier *applier, struct snapshot *snapshot);
void applier_hurry(struct applier *applier, enum snapshot_pace pace);

/* Takes over a LETTER_SCRUB, and sends it back as a LETTER_SCRUBBED. The state machine must have snapshots. */
void applier_scrub(struct applier *applier, struct letter *step);

/* Wakes the applier if it waits although the headroom asks for defragmentation. */
void applier_check_fragmentation(struct applier *applier);

/* Replaces the state by a snapshot. Copies its description, but takes over the open file. The next entry to apply is
 * the one after it. A LETTER_APPLIED tells when this is done. may_abandon: the load ends early if memory runs out.
 * The caller must then send no entries until it knows the result. */
void applier_load(struct applier *applier, struct snapshot *snapshot, bool may_abandon);

/* How many calls of the state machine have begun and how many have ended, together. So the number is odd during a call.
 * While it stays the same, that call goes on. */
uint64_t applier_calls(const struct applier *applier);

/* Returns the size of the state. A LETTER_APPLIED has it, too, but the next request of a client that has just freed
 * memory may overtake that letter. */
size_t applier_memory_bytes(const struct applier *applier);

uint64_t applier_portions(const struct applier *applier); /* counts the saved portions of all snapshots */

/* Returns how many waits for a letter have begun and how many have ended, together. While this number is even and stays
 * the same, the applier works without a break. */
uint64_t applier_rests(const struct applier *applier);

/* Ends the thread after the present batch or run. Proposers of later entries learn that their outcome is uncertain. */
void applier_close(struct applier *applier);
void applier_join(struct applier *applier);    /* after LETTER_APPLIER_ENDED; frees the applier */
void applier_abandon(struct applier *applier); /* the thread is stuck in the state machine: nothing is freed */

#endif
