/* blocker.h - files that keep a Redis with `appendonly yes` from starting in the directory of a standalone node.
 *
 * Such a Redis ignores the dump. It would load the append-only files from before the switch, or start empty without
 * them. A *blocker* takes the place of the manifest, and of the single file of Redis 6. Redis cannot load it,
 * and prints a hint. An original file gets the ending BLOCKER_ORIGINAL, and is never changed or deleted. */
#ifndef MAILRAFTD_BLOCKER_H
#define MAILRAFTD_BLOCKER_H

#include "base/disk.h"

#define BLOCKER_ORIGINAL ".before-mailraft"

bool blocker_is_at(const char *path);
bool blocker_hides_original(const char *path);
bool blocker_finds_writer(const char *path); /* false if the kernel does not tell, as for another user's file */

/* Puts a blocker at a path, unless there is one. Errors: STORAGE_ERROR, also if an earlier original is in the way. */
bool blocker_place(const char *path, struct mailraft_error *err);

#endif
