/* follow.h - makes a server a replica of a live Redis: copies its data, and then repeats its writes.
 *
 * Once:      a key in database 0 of the target is the *bookmark*. It says how far the target has come. Each portion of
 *            commands checks the bookmark, and moves it on (portion.h). After any failure, the mover reads the
 *            bookmark, and asks the source for what lies behind it. So no command is lost or repeated, even if a lost
 *            portion takes effect late, or two movers run.
 * Bookmark:  "copying:MOVER:NUMBER"   the target has a part of the first copy. Each attempt has a text of its own
 *            "HISTORY OFFSET DB SUM"  the position in the source's stream, the database that is selected there, and a
 *                                     checksum of --db and --match
 *            "failed"                 the sides differ, because a command has failed, or two copies have overlapped
 *            "switching"              all commands are applied, and the expiries are being released (holding.h) */
#ifndef MOVE_FOLLOW_H
#define MOVE_FOLLOW_H

#include "move/plan.h"

/* Follows until a switch has ended that. With TASK_SWITCH, it catches up with the source, and switches. */
bool follow(const struct plan *plan, struct mailraft_error *err);

#endif
