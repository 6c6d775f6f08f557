/* snapshotter.h - the applier's work on snapshots (applier.h): it writes them in portions, scrubs the state by writing
 * one that is thrown away, and loads them. The state machine has at most one snapshot open at a time.
 *
 * Pace:      while clients are active, a snapshot *rests*: the pause after a portion is twice the time that the applier
 *            and the keeper took for it. It does not rest in a hurry, or while the state machine keeps a mebibyte for
 *            it. Then only the applier's time counts, and only if entries came since the last portion, or queries
 *            unless the snapshot is urgent. There is no pause at all while the log grows too fast.
 * Threads:   the applier's thread, except for new, free and hurry.
 * Machine:   begin, scrub and load need a state machine that has snapshots (applier_has_snapshots). */
#ifndef RAFT_SNAPSHOTTER_H
#define RAFT_SNAPSHOTTER_H

#include "base/pile.h"
#include "mailraft/machine.h"
#include "raft/settings.h"
#include "storage/snapshot_keeper.h"

struct snapshotter;

enum snapshot_pace {
    PACE_RESTING,
    PACE_HURRIED, /* because the log grows quickly */
    PACE_URGENT   /* because somebody waits for the snapshot, or space is short */
};

enum load_result { LOAD_DONE, LOAD_ABANDONED, LOAD_FAILED };

/* Makes a snapshotter for the settings' machine and data_dir. The last three are the applier's: the pile to which the
 * keeper answers, what the state machine has last reported, and the count of applier_calls(). All are borrowed. */
struct snapshotter *snapshotter_new(const struct node_settings *settings, struct snapshot_keeper *keeper,
                                    struct pile *pile, struct mailraft_standing *standing, _Atomic uint64_t *calls);
void snapshotter_free(struct snapshotter *snapshotter); /* no snapshot may be open */

/* Does a step of the scrub, and fills in its answer except took_us. */
void snapshotter_scrub(struct snapshotter *snapshotter, struct scrub_step *step);

/* Closes the snapshot that is being written or scrubbed, if there is one. The keeper is not told. */
void snapshotter_end(struct snapshotter *snapshotter);

/* Begins a snapshot of the present state, and takes its description. No other one may be being written. */
void snapshotter_begin(struct snapshotter *snapshotter, struct snapshot *snapshot);

void snapshotter_hurry(struct snapshotter *snapshotter, enum snapshot_pace pace);
void snapshotter_note_client(struct snapshotter *snapshotter); /* a query or a trial has come */

/* Notes that entries were applied. They set the pace of a snapshot, and may end a scrub. */
void snapshotter_applied(struct snapshotter *snapshotter, size_t entry_bytes);

/* Returns whether entries must wait for the snapshot. They wait if the log grows too fast, or if the state machine
 * keeps too much memory for the snapshot. */
bool snapshotter_holds_entries(const struct snapshotter *snapshotter);

/* Gives the portion that is due to the keeper. The pause after it depends on the time since began_us. */
void snapshotter_write(struct snapshotter *snapshotter, int64_t began_us);

/* Returns when the next portion is due; 0: at once. */
int64_t snapshotter_due_us(const struct snapshotter *snapshotter);
bool snapshotter_is_due(const struct snapshotter *snapshotter); /* reads the clock only during a snapshot */

/* Notes the keeper's answer, a LETTER_PORTION_SAVED. */
void snapshotter_portion_saved(struct snapshotter *snapshotter, const struct letter *letter);

/* Replaces the state by a snapshot, and closes that one's file. Gives up a snapshot that is being written or scrubbed.
 * Abandons the load if the headroom runs out, unless that is NULL. Only after LOAD_DONE is there a usable state. */
enum load_result snapshotter_load(struct snapshotter *snapshotter, struct snapshot *wanted,
                                  const struct headroom *headroom, struct mailraft_error *err);

#endif
