/* rewrite.h - removes old log files even if they are small, so that deleted values leave the disk. A client asks for
 * a rewrite with BGREWRITEAOF. The node begins one by itself if a file's first entry is older than log_age_us.
 *
 * Steps:     1. The log continues in a new file, unless the files that must go are complete already.
 *            2. The node writes a snapshot, unless it has one with all their entries. For a client it always does.
 *            3. Those files are removed whatever log_keep_bytes says, or moved into the history (storage/archive.h).
 *               compaction.h takes steps 2 and 3, so its other reasons for keeping a file still apply.
 * Followers: for up to 10 minutes, a leader keeps the entries that a responding follower does not have yet.
 * Age:       is measured in the cluster's time, which the entries carry, so it needs no file and survives a restart.
 *            It is a little higher from member to member, so that they do not all write a snapshot at once.
 * Threads:   the server's thread only. */
#ifndef RAFT_REWRITE_H
#define RAFT_REWRITE_H

#include "base/letter.h"

struct server;

struct rewrite {
    struct rewrite_status status;
    bool is_for_client;     /* the present rewrite */
    raft_index asked_index; /* a client's rewrite begins once this entry is durable here, or there is no leader */
    uint64_t file;          /* the files before this one must go; 0: the scribe has not named it yet */
    raft_index last_index;  /* the last entry in those files */
    int64_t look_us;        /* when to look at the age of the files again */
};

void rewrite_ask(struct server *server);        /* the present letter is a LETTER_REWRITE_WANTED */
void rewrite_file_begun(struct server *server); /* the present letter is a LETTER_FILE_BEGUN */

/* Begins or ends a rewrite. turn: this node's place in the order in which the members write snapshots, from 0 on. */
void rewrite_go_on(struct server *server, int turn);

bool rewrite_needs_snapshot(const struct server *server);

/* Returns the file before which all may go if the entries up to `index` are not needed any more, or 0. */
uint64_t rewrite_first_kept(const struct server *server, raft_index index);

#endif
