/* replay.h - builds the log from its frames, in the order in which they were written (segment.h). Touches no disk.
 *
 * Log:       a frame that follows an entry of the log replaces what the log has behind that entry. With a frame that
 *            follows an entry of the snapshot, the log may begin anew.
 * Remnant:   any other frame lies behind a hole. It goes into the remnant (base/cargo/remnant.h), and its last entry is
 *            owed. The remnant ends with the next frame that belongs to the log, unless that frame was written with a
 *            debt.
 * Copies:    a frame that has paid an earlier debt may lie behind a hole, too. It does not shorten the remnant. But it
 *            may have the only readable copies of its entries, so the remnant points to them.
 * Debt:      the newest frame decides: the log owes what that frame says, and its last entry if it lies behind a hole.
 * Threads:   only the scribe's. */
#ifndef STORAGE_REPLAY_H
#define STORAGE_REPLAY_H

#include "base/letter.h"
#include "storage/segment.h"

struct replay {
    struct storage_opened *opened;   /* gets terms, catalog, configs, standing and remnant; borrowed */
    const struct snapshot *snapshot; /* the newest one; NULL: there is none */
    bool heals;                      /* otherwise there is no remnant, and the log begins anew behind a hole, too */
    struct entry *remnant_config;    /* the newest CONFIG entry behind a hole; NULL: none */
    struct remnant copies;           /* consecutive ones (see "Copies") that the remnant does not point to yet */
};

void replay_fini(struct replay *replay);

/* Adds a frame and its entries, which are borrowed. place: where it is. gap: where frames may be missing before it. The
 * indexes of both runs are ignored. */
void replay_frame(struct replay *replay, const struct frame_head *head, const struct batch *entries, struct run place,
                  struct run gap);

/* Completes the remnant. Lets the log begin anew behind the snapshot, unless it has the snapshot's last entry. Called
 * after the last frame. */
void replay_finish(struct replay *replay);

/* Raises the debt to this entry, unless it is as up to date already. */
void replay_owe(struct replay *replay, struct entry_id last);

/* Returns the newest CONFIG entry of the snapshot, the log and the remnant; NULL: there is none. */
const struct entry *replay_newest_config(const struct replay *replay);

#endif
