/* blocker.h - files that keep a Redis with `appendonly yes` from starting in the directory of a standalone node.
 *
 * Such a Redis ignores the dump. It would load the append-only files from before the switch, or start empty without
 * them. A *blocker* takes the place of the manifest, and of the single file of Redis 6. Redis cannot load it,
 * and prints a hint.
 *
 * Originals: the files of Redis get the ending BLOCKER_ORIGINAL, and are never changed or deleted. That includes the
 *            base and incremental files, because Redis may use their names again, and would then replay them. At a
 *            second switch, the originals of the first get the further ending .kept-N.
 * Copy:      BGREWRITEAOF puts a dump next to the manifest, so that a backup of that directory has the data.
 * Errors:    STORAGE_ERROR. */
#ifndef MAILRAFTD_BLOCKER_H
#define MAILRAFTD_BLOCKER_H

#include "base/disk.h"

#define BLOCKER_ORIGINAL ".before-mailraft"
#define BLOCKER_COPY     ".mailraft.rdb" /* follows the appendfilename */

bool blocker_is_at(const char *path);
bool blocker_hides_original(const char *path);
bool blocker_finds_writer(const char *path); /* false if the kernel does not tell, as for another user's file */

/* Returns whether a name in the append-only directory is that of a base or incremental file of this appendfilename. */
bool blocker_is_part(const char *name, const char *append_file);

/* Puts a blocker in the place of each of the two files, unless there is one, and renames the originals. */
bool blocker_place(const char *manifest, const char *single_file, struct mailraft_error *err);

#endif
