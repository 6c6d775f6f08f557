/* catalog.h - records where each durable entry of the log lies on disk.
 *
 * The scribe thread writes entries in frames (storage/segment.h), and each frame may hold several. A record of the
 * catalog covers a run of frames: they lie behind one another in one file, and the index of their entries rises without
 * gaps. Witnesses, which are frames without entries, may lie between them.
 *
 * Truncation: if a frame begins with an entry that the catalog knows, it replaces this entry and all later ones.
 * Memory:     frames are joined into one run as long as the run has at most CATALOG_RUN_BYTES. So a log of small frames
 *             needs few records, and the log reader never reads much more than it needs: it reads a run at once.
 * Threads:    only the owner's thread uses a catalog. */
#ifndef BASE_CATALOG_H
#define BASE_CATALOG_H

#include "base/cargo/message.h"

#define CATALOG_RUN_BYTES (64 * 1024) /* a single frame may be larger; it is a run of its own then */

struct run {
    raft_index first, last; /* the valid entries; the frames may also hold later ones, which have been replaced */
    uint64_t file;          /* the file's running number */
    uint64_t offset;        /* of the first frame in the file */
    uint64_t bytes;         /* from there to the end of the last frame, including its padding */
    int64_t time_us;        /* the cluster's time in the first entry of the first frame */
};

struct catalog {
    size_t count, room;
    struct run *list; /* sorted by index, without gaps */
    bool is_sealed;   /* the next frame begins a run of its own */
};

void catalog_init(struct catalog *catalog);
void catalog_fini(struct catalog *catalog);
void catalog_copy(struct catalog *to, const struct catalog *from); /* `to` is not in use */

/* Adds a frame that has become durable. It holds at least one entry, and its first index is at most the last known one
 * plus one. */
void catalog_add(struct catalog *catalog, const struct run *frame);

/* Forgets all entries behind `last`, and lets the next frame begin a run of its own. */
void catalog_cut(struct catalog *catalog, raft_index last);

/* Forgets all entries before `first`. */
void catalog_drop(struct catalog *catalog, raft_index first);

/* Returns the run that holds an entry, or NULL if there is none. The pointer is valid until the catalog changes. */
const struct run *catalog_find(const struct catalog *catalog, raft_index index);

#endif
