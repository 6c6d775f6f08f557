/* snapshots.h - the description of a snapshot, and the parts of its file on their way to a member or a client. Letters
 * carry them (letter.h). storage/snapshot.h describes the file itself. */
#ifndef BASE_SNAPSHOTS_H
#define BASE_SNAPSHOTS_H

#include "base/buffer.h"
#include "base/cargo/catalog.h"
#include "base/cargo/entry.h"
#include "base/cargo/terms.h"

struct disk_file;
struct pile;

/* An entry that an operator may want to undo (storage/archive_pins.h). */
struct pin {
    raft_index index; /* 0: none */
    uint64_t bytes;   /* of the data that it has removed; 0: few, or not known */
};

/* The state machine notes such entries here as it applies them. Other threads only read. */
struct machine_pins {
    _Atomic raft_index newest, largest;
    _Atomic uint64_t largest_bytes; /* the applier clears this when a snapshot begins */
};

#define RECENT_TERMS_MAX 64

/* The beginnings of the last terms up to a committed entry, the oldest first. Any of them may be missing. */
struct recent_terms {
    uint32_t count;
    struct term_start list[RECENT_TERMS_MAX];
};

/* The description of a snapshot, which its file begins with (storage/snapshot.h). */
struct snapshot {
    raft_index index; /* of the last entry that it holds; 0: there is no snapshot */
    raft_term term;   /* of that entry */
    struct cluster_uuid cluster_uuid;
    int64_t time_us;                  /* the cluster's time of that entry */
    int64_t wall_offset_us;           /* how far the wall clock was ahead of that */
    int64_t written_us;               /* when it was begun, by the wall clock of the node that wrote it */
    uint64_t file_bytes;              /* the size of its file; 0: it is not written yet */
    raft_index pin;                   /* the newest entry to pin before it is published; 0: none */
    struct pin largest_pin;           /* the largest one since the snapshot before */
    struct recent_terms recent_terms; /* see raft/repair/rollback.h */
    struct entry *config;             /* the newest CONFIG entry up to that one */
    struct disk_file *file; /* open, so that it can be read even if a newer one replaces it; NULL: it is not open */
};

void snapshot_fini(struct snapshot *snapshot);
void snapshot_free(struct snapshot *snapshot); /* NULL is fine */

/* A part of a snapshot's file, on its way from one member to another. */
struct part {
    raft_index index; /* these two name the snapshot */
    raft_term term;
    uint64_t offset;     /* in the file */
    uint64_t file_bytes; /* size of the whole file */
    struct mailraft_buffer bytes;
};

/* Turns the portions of a snapshot into another format, on the keeper's thread. `convert` fills `out`, which is
 * empty. */
struct snapshot_converter {
    void *(*begin)(void);
    bool (*convert)(void *state, const uint8_t *bytes, size_t size, bool last, struct mailraft_buffer *out,
                    struct mailraft_error *err);
    void (*end)(void *state);
    /* Returns whether the next portion is only looked at. Such portions come again afterwards. NULL: none is. */
    bool (*looks_ahead)(const void *state);
    size_t (*held_bytes)(const void *state); /* of input that is not converted yet; see transcoder_held_bytes() */
};

/* A part of a snapshot's file or of the log, on its way to a client. */
struct fetch {
    uint64_t transfer;  /* chosen by the client; all parts of one transfer come from the same file */
    uint64_t offset;    /* in the file; 0: the transfer begins, with the newest snapshot */
    struct pile *asker; /* where the answer goes; must not be freed before the node */
    const struct snapshot_converter *converter; /* NULL: none. With one, any offset but 0 means the next part */
    uint64_t client;                            /* the id of the session that asks; never 0 */

    /* Asks for the durable entries behind `previous` instead. The server says where the first ones are. An empty run
     * means that the log ends there, and zeros mean that it does not have `previous`. */
    bool is_log;
    struct entry_id previous;
    struct run place;

    /* The keeper calls this before it sends the last part of a converted file. tail: the last 8 bytes. May be NULL. */
    void (*on_end)(const char *data_dir, uint64_t size, uint64_t tail);

    /* The answer. */
    bool is_last;                   /* with a converter, only this ends the transfer */
    struct mailraft_buffer bytes;   /* empty: the file ends at the offset, and so does the transfer */
    struct mailraft_error *failure; /* NULL: none */
};

#endif
