/* rebuild.h - builds the state of a state machine without a node, from a snapshot and entries, and writes it as a new
 * snapshot.
 *
 * Errors:    those of storage/snapshot.h and of the state machine.
 * Threads:   the calling thread does all the work. */
#ifndef RAFT_REBUILD_H
#define RAFT_REBUILD_H

#include "mailraft/machine.h"
#include "storage/snapshot.h"

/* The caller sets the machine, which must be empty, and perhaps may_go_on. The rest begins as zeros. */
struct rebuild {
    const struct mailraft_machine *machine;
    struct snapshot head;           /* describes the state that the machine has */
    struct mailraft_buffer effects; /* the parts of a trial that the entries have brought so far */

    /* Is asked before each portion and each entry, and may end the work with an error. May be NULL. */
    bool (*may_go_on)(void *context, struct mailraft_error *err);
    void *context;
};

void rebuild_fini(struct rebuild *rebuild);

/* Replaces the state by that of a snapshot. file: the source, if it is open already; otherwise NULL. Takes it over. */
bool rebuild_load(struct rebuild *rebuild, const struct snapshot_source *source, struct disk_file *file,
                  struct mailraft_error *err);

/* Applies the next entry, which is borrowed. news: as in struct mailraft_entry. */
bool rebuild_apply(struct rebuild *rebuild, struct entry *entry, struct mailraft_buffer *news,
                   struct mailraft_error *err);

/* Prepares the head for a snapshot that is written now, for the cluster that the state's configuration names. */
bool rebuild_stamp(struct rebuild *rebuild, struct mailraft_error *err);

/* Makes or replaces a file with a snapshot of the state, and syncs it. */
bool rebuild_write(struct rebuild *rebuild, const char *path, struct mailraft_error *err);
bool rebuild_send(struct rebuild *rebuild, struct snapshot_sink sink, struct mailraft_error *err);

#endif
