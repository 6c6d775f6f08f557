/* rewind.h - replays the history in a data folder (storage/archive.h), for mailraftd --history and mailraft undo.
 *
 * The log is applied to a store of this process, so that needs as much memory as the data. The node may run meanwhile.
 *
 * Errors:    CONFIG_ERROR for a moment that cannot be read. SERVER_ERROR if the history does not hold the moment.
 *            DAMAGED_ERROR if the folder cannot be used. FULL_ERROR before the node would lack memory
 *            (memory_share.h). Those of draft.h and spill.h. */
#ifndef MAILRAFTD_REWIND_H
#define MAILRAFTD_REWIND_H

#include "base/error.h"
#include "rdb/sink.h"
#include "storage/archive.h"

#define REWIND_GAP "has a gap at that point in time" /* is in the error for such a moment */

/* ---- Step by step ---- */

struct rewinding;

struct rewind_moment { /* an entry of the log */
    raft_index index;
    int64_t wall_us;
    bool ends_functions; /* it has removed the last library. No report says that */
};

struct rewind_observer {
    void (*begin)(void *context, struct rewind_moment moment); /* the history begins here, or goes on behind a gap */
    void (*see)(void *context, struct rewind_moment moment, struct text news); /* each change is in it (store/news.h) */
    void *context;
    const struct rdb_sink *restores; /* for store_show_restores(); may be NULL */
    raft_index last_index;           /* no later entry is played; 0: no limit */
};

/* Begins with the empty state, before all history. Returns NULL after an error. err also gets all later errors. */
struct rewinding *rewind_open(const char *data_dir, struct mailraft_error *err);
void rewind_close(struct rewinding *work); /* NULL is fine. The process should end soon: see store_abandon() */

const struct cluster_uuid *rewind_cluster(const struct rewinding *work);
raft_index rewind_index(const struct rewinding *work); /* of the last entry that the state holds; 0: none */
uint64_t rewind_bytes(const struct rewinding *work);   /* the memory of the state */

/* Finds the files that the node has made meanwhile. committed: as in struct archive. */
bool rewind_refresh(struct rewinding *work, struct entry_id committed);

/* Makes the state that was there before an entry. */
bool rewind_seek(struct rewinding *work, raft_index index);

/* Makes the state that was there before the first entry from a time on. The time may lie behind the last entry. */
bool rewind_seek_time(struct rewinding *work, int64_t wall_us);

/* Reads a time of RFC 3339. The zone is needed, because a guess could be wrong by hours. */
bool rewind_read_time(const char *text, int64_t *wall_us);

/* Applies all entries behind the present state. Behind a gap, it goes on with the next snapshot. */
bool rewind_play(struct rewinding *work, const struct rewind_observer *observer);

/* Feeds the keys and libraries of the present state to a sink, which needs no `lack`. */
bool rewind_show(struct rewinding *work, struct rdb_sink sink);

/* Lets the next rewind_show() show the present state, whatever is played until then. The old values of the keys that
 * change meanwhile stay in memory. A gap ends this. An observer may call rewind_show(). */
void rewind_hold(struct rewinding *work);

/* Feeds one key of the present state to a sink, unless it is absent. */
bool rewind_show_key(struct rewinding *work, uint64_t database, struct text name, struct rdb_sink sink);

/* Prepares for sending the state to the node. If memory is scarce, moves the state into a file. Fails if fewer than
 * this many bytes are free even then. Afterwards, the state can only be shown. */
bool rewind_make_room(struct rewinding *work, uint64_t bytes);
void rewind_expect_last_show(struct rewinding *work); /* lets the next rewind_show() free that file as it goes */

/* ---- Without a data folder ---- */

/* Begins with the empty state. The caller loads it and applies entries with the functions of rebuild.h. */
struct rewinding *rewind_new(struct mailraft_error *err);
struct rebuild *rewind_state(struct rewinding *work);
void rewind_free(struct rewinding *work); /* like rewind_close(), for a process that goes on */

/* ---- mailraftd --history ---- */

struct rewind_settings { /* from the command line; NULL: not given */
    const char *data_dir;
    const char *key;       /* its changes are listed, too */
    const char *before;    /* the index of an entry, or a time */
    const char *committed; /* INDEX:TERM of an entry that counts as committed, although no frame says so */
};

bool rewind_list(const struct rewind_settings *settings, struct mailraft_error *err);

/* Writes the state before settings->before into a file, and prints one line about it. */
bool rewind_write(const struct rewind_settings *settings, const char *path, struct mailraft_error *err);

#endif
