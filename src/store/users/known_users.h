/* known_users.h - passes the users that this node has applied to its other threads, and to its next start.
 *
 * The sessions learn of most changes by news. A snapshot brings no news, and those of the text (stored_users.h) are
 * empty. For these two, a *copy* holds a bulletin with all users. The file (users_file.h) follows every change.
 *
 * Threads:   the machine's thread, unless a function says otherwise. A mutex guards the copy.
 * Errors:    a failure to write the file is logged, and the node goes on. */
#ifndef STORE_KNOWN_USERS_H
#define STORE_KNOWN_USERS_H

#include "base/log.h"
#include "store/store.h"

struct known_users;

struct known_users *known_users_new(void);
void known_users_free(struct known_users *known);

/* Keeps the file current from now on. Call it before the node runs. Both arguments are borrowed. */
void known_users_open_file(struct known_users *known, const char *data_dir, struct log *log);

/* Calls `take` for each bulletin of the file, and returns whether that is complete. Call it before the node runs. */
bool known_users_read_file(struct known_users *known, void (*take)(void *context, struct text bulletin), void *context);

/* ---- For the store ---- */

void known_users_note(struct known_users *known, struct text key); /* of KEYSPACE_SETTINGS, which may have changed */
void known_users_follow(struct known_users *known, const struct databases *databases); /* after each entry */
void known_users_load(struct known_users *known, const struct databases *databases);   /* all users were replaced */
void known_users_save(struct known_users *known, const struct databases *databases);   /* after a batch of entries */

/* ---- For any thread ---- */

uint64_t known_users_version(const struct known_users *known); /* after the last entry that was applied */

/* Returns whether any record is newer than a stamp. */
bool known_users_overtake(const struct known_users *known, struct user_stamp stamp);

/* Returns whether the record of the stamp's own user may be newer than the stamp. Without a name: any record. */
bool known_users_overtake_user(const struct known_users *known, struct user_stamp stamp);

/* Appends the copy, if it is newer than a version. */
void known_users_put_copy(struct known_users *known, uint64_t version, struct mailraft_buffer *out);

/* Notes the first version that a leader has named. From that version on, the file is complete. */
void known_users_set_goal(struct known_users *known, uint64_t version);

/* Returns whether the file is not complete yet. It is written only after an entry. */
bool known_users_await_entry(const struct known_users *known);

#endif
