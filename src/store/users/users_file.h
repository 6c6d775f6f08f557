/* users_file.h - the file USERS_FILE of the data folder, from which a node knows its users at the start.
 *
 * A node that starts has no users until it has loaded its snapshot, and it applies its log only with a leader. The file
 * bridges that time. The log has the users, too, so the node can do without the file.
 *
 * Format 1:  below FEATURE_USERS, and if there never was a user. u32 format, u64 version, the lines of all users, u64
 *            checksum of all that. A file that is not valid is ignored.
 * Format 2:  u32 format, then frames. A frame is: u32 size of the bulletin, u8 is_complete, a bulletin
 *            (user_bulletin.h), u64 checksum of these three. The first bulletin has all users, and the others have the
 *            changes since. A torn or damaged frame ends the file, which then does not count as complete.
 * Complete:  the node had caught up with the users of a leader. A node that joins is not complete at first.
 * Order:     frames are appended and synced. All else replaces the file by renaming.
 * Threads:   one at a time. */
#ifndef STORE_USERS_FILE_H
#define STORE_USERS_FILE_H

#include "base/error.h"
#include "store/users/user_bulletin.h"

#define USERS_FILE "known-users"

struct users_file {
    const char *data_dir; /* borrowed */
    uint64_t size;        /* 0: no frame may be appended */
    uint64_t first_size;  /* when it was last replaced */
};

/* Calls `take` for each bulletin of the file. Returns whether the file is complete. */
bool users_file_read(const struct users_file *file, void (*take)(void *context, struct text bulletin), void *context);

/* Returns whether the next change may be appended. It may not if the changes outweigh the users by far. */
bool users_file_may_append(const struct users_file *file);

/* Appends a BULLETIN_SOME, or replaces the file by any other bulletin. */
bool users_file_write(struct users_file *file, struct text bulletin, bool is_complete, struct mailraft_error *err);

#endif
