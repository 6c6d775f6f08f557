/* follow.h - makes a server a replica of a live Redis: copies its data, and then repeats the writes of each shard.
 *
 * Once:      the target's bookmark (live/bookmark.h) says how far it has come. Each portion of commands checks the
 *            bookmark, and moves it on (portion.h). After any failure, the mover reads the bookmark, finds the shards
 *            anew, and asks each for what lies behind its place. So no command is lost or repeated, even if a lost
 *            portion takes effect late, or two movers run.
 * Order:     the commands of one shard keep their order. Shards share no keys, so the order between them does not
 *            matter. That ends when a slot moves, and so does the following. */
#ifndef MOVE_FOLLOW_H
#define MOVE_FOLLOW_H

#include "move/plan.h"

/* Follows until a switch has ended that. With TASK_SWITCH, it catches up with the source, and switches. */
bool move_follow(const struct plan *plan, struct mailraft_error *err);

#endif
