/* entry.h - an entry of the replicated log, and a batch of entries.
 *
 * The leader that proposes an entry encodes it once. The same bytes are sent to the followers, written to disk and read
 * at the next start. Everyone who decodes them verifies the checksum.
 *
 * Format:    numbers are little-endian.
 *
 *                 0  u64  XXH3-64 checksum of all bytes behind it
 *                 8  u32  length of the whole entry in bytes, including this head
 *                12  u32  kind (enum entry_kind)
 *                16  u64  term
 *                24  u64  index
 *                32  i64  the cluster's time when the entry was proposed, in microseconds since 1970
 *                40       payload
 *
 * Blocks:    an entry lies in a *block* of memory, which it may share with its neighbours in the log. Neighbours are
 *            made and freed at about the same time, so one allocation serves them all. A CONFIG entry has its own
 *            block, because it is kept for a long time.
 * Threads:   any thread may read an entry, because it never changes. The number of references is atomic.
 * Ownership: references are counted per block, not per entry. Dropping the last one frees the block. A batch owns
 *            one reference to each of its entries. */
#ifndef BASE_ENTRY_H
#define BASE_ENTRY_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "base/cargo/message.h"

#define ENTRY_HEAD_BYTES 40
#define ENTRY_BYTES_MAX  (1u << 30) /* of a whole entry; every config sets a lower limit */

/* The default limits rise to these once all members take large entries. The rest of an entry is for heads and WATCH. */
#define LARGE_REQUEST_BYTES ((size_t)32 * 1024 * 1024)
#define LARGE_ENTRY_BYTES   ((size_t)33 * 1024 * 1024)

#define WALL_OFFSET_US_MAX (INT64_MAX / 64) /* 4,570 years; a larger offset is absurd */

/* The wall clock offset is how far the leader's wall clock is ahead of the cluster's time
 * (raft/requests/cluster_time.h). */
enum entry_kind {
    ENTRY_NO_OP = 1,   /* the first entry of a new leader. Payload: i64 wall clock offset in microseconds */
    ENTRY_CONFIG = 2,  /* the members of the cluster. Payload: see raft/members/configuration.h */
    ENTRY_COMMAND = 3, /* a command for the state machine, as its `prepare` made it */
    ENTRY_TIME = 4,    /* tells the state machine that time has passed. Payload: as that of ENTRY_NO_OP */
    ENTRY_TAGGED = 5,  /* a command that another member has forwarded. Payload of this and the next three: see tag.h */
    ENTRY_TRIAL = 6,   /* the effects of a trial, and the answers to the forwarded commands in it */
    ENTRY_ANSWERS = 7, /* answers that do not fit into the ENTRY_TRIAL behind it. The state machine never sees it */
    ENTRY_EFFECTS = 8, /* a part of the effects of the next ENTRY_TRIAL */
    ENTRY_KIND_LAST = ENTRY_EFFECTS
};

struct entry_block {
    size_t references;
    size_t used, room; /* bytes, including this head; only for the thread that makes the entries */
};

struct entry {
    struct entry_block *block;
    raft_term term;
    raft_index index;
    int64_t time_us; /* the cluster's time */
    enum entry_kind kind;
    uint32_t size;   /* of bytes[] */
    uint8_t bytes[]; /* the encoded entry */
};

/* Encodes a new entry, and returns it with one reference. The payload is copied. */
struct entry *entry_new(enum entry_kind kind, raft_term term, raft_index index, int64_t time_us, const void *payload,
                        size_t payload_size);

/* Works like entry_new(), but puts a small entry into the block *shared. Starts a new block if *shared is full or NULL.
 * The caller releases the last block with entry_block_drop(). */
struct entry *entry_new_in(struct entry_block **shared, enum entry_kind kind, raft_term term, raft_index index,
                           int64_t time_us, const void *payload, size_t payload_size);
void entry_block_drop(struct entry_block *block); /* NULL is fine */

/* Decodes the entry that `bytes` begins with, and returns it with one reference. The bytes are copied, and more may
 * follow. Returns NULL and a PROTOCOL_ERROR if there is no valid entry, or if it is larger than bytes_max. If the bytes
 * came from disk, the caller changes the class of the error. */
struct entry *entry_decode(const uint8_t *bytes, size_t size, size_t bytes_max, struct mailraft_error *err);

struct entry *entry_hold(struct entry *entry); /* adds a reference, and returns the entry */
void entry_drop(struct entry *entry);          /* drops a reference; NULL is fine */

const uint8_t *entry_payload(const struct entry *entry);
size_t entry_payload_size(const struct entry *entry);
uint64_t entry_checksum(const struct entry *entry);

/* Reads the wall clock offset from an ENTRY_NO_OP or ENTRY_TIME. Returns false, and leaves *wall_offset_us as it is, if
 * the entry has none or if it is absurd (more than a few thousand years). */
bool entry_wall_offset(const struct entry *entry, int64_t *wall_offset_us);

/* Entries that follow one another in the log: their indexes have no gaps, and their terms never decrease. */
struct batch {
    size_t count, room;
    size_t bytes; /* the size of all entries together */
    struct entry **list;
};

struct batch *batch_new(void);
void batch_free(struct batch *batch);                     /* NULL is fine */
void batch_add(struct batch *batch, struct entry *entry); /* takes over the caller's reference */
void batch_move(struct batch *to, struct batch *from);    /* moves all entries; `from` is empty afterwards */

/* Decodes entries that lie one behind the other and together fill `size` bytes, which may be 0. They share a block.
 * Returns NULL and a PROTOCOL_ERROR if one of them is not valid, or does not follow the one before it. */
struct batch *batch_decode(const uint8_t *bytes, size_t size, size_t entry_bytes_max, struct mailraft_error *err);

#endif
