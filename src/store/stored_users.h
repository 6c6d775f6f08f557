/* stored_users.h - the users of ACL as replicated data. The store keeps them as one text, and does not read it (redis/acl.h).
 *
 * Version:   the index of the entry that has written the text; 0: none has.
 * STORE_GET_USERS known:              answers with 'U', the version (u64), and the text unless `known` is that version.
 * STORE_SET_USERS version text mark:  replaces the text if it still has this version. Answers like STORE_GET_USERS,
 *            but with 'S' if it has. A REPORT_USERS then tells each node's sessions, with the mark as its subject.
 * Threads:   a store has a *copy* of its text, which any thread may read. So a node knows the users of its snapshot even
 *            if it has no leader, and applies no entry.
 * File:      a node that starts has no users until it has loaded its snapshot, and it applies its log only with a leader.
 *            So each new copy also goes into the file USERS_FILE of the data folder, which is replaced by renaming:
 *            u32 format (1), u64 version, the text, u64 checksum of all that. A file that is not valid is ignored. */
#ifndef STORE_STORED_USERS_H
#define STORE_STORED_USERS_H

#include "base/log.h"
#include "base/thread.h"
#include "data/keyspace.h"

#define USERS_HEAD_BYTES 9 /* of an answer */
#define USERS_FILE       "known-users"

struct users_copy {
    struct mutex mutex; /* guards the text, and writes of the version */
    _Atomic uint64_t version;
    struct mailraft_buffer text;

    const char *data_dir; /* borrowed, like the log; NULL: there is no file */
    struct log *log;
    uint64_t file_version;                /* 0: there is no valid file */
    struct mailraft_buffer text_at_start; /* of the file */
};

void users_copy_init(struct users_copy *copy);
void users_copy_fini(struct users_copy *copy);
void users_copy_update(struct users_copy *copy, const struct databases *databases); /* on the machine's thread */

/* Reads the file, and keeps it current from now on. Must be called before the node runs. */
void users_copy_open_file(struct users_copy *copy, const char *data_dir, struct log *log);

/* Appends the text, and returns its version. */
uint64_t users_copy_read(struct users_copy *copy, struct mailraft_buffer *text);

#endif
