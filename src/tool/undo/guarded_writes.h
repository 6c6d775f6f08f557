/* guarded_writes.h - writes keys in batches, and never overwrites what a client writes meanwhile.
 *
 * Each batch watches its keys, asks the leader for its last index, and replays the history up to that. The history then
 * shows every write from before the WATCH, and any later one makes the batch's transaction fail. In that case the batch
 * is tried again in halves, without the keys that were written.
 *
 * Errors:    in tool->err. After one, some keys may have been written, each as a whole. */
#ifndef TOOL_GUARDED_WRITES_H
#define TOOL_GUARDED_WRITES_H

#include "move/capacity.h"
#include "tool/undo/undo.h"

/* The caller sets the first six fields, and leaves the rest zero. */
struct guarded_writes {
    struct undo *undo;
    const struct rewind_observer *observer;                         /* for the replay */
    bool (*is_overtaken)(void *context, const struct rdb_key *key); /* by what the observer has seen */
    void (*note)(void *context, const struct rdb_key *key, bool is_written);
    void *context;
    struct capacity capacity;

    struct mailraft_buffer writes, bytes; /* the batch: a row of struct write, and their texts */
};

/* Connects to the leader, and sets undo->newest_index to its last entry. */
bool guarded_find_leader(struct undo *undo);

/* Adds the command for a key to the batch. The source of a RENAME is deleted in any case. context: the writes. */
void guarded_add(void *context, const struct rdb_key *key, const struct text *words, size_t count);

bool guarded_are_full(struct guarded_writes *writes); /* otherwise the batch has room for one more command */
bool guarded_commit(struct guarded_writes *writes);   /* leaves the batch empty, and any database selected */
void guarded_fini(struct guarded_writes *writes);

#endif
