/* ballot.h - the file that keeps a node's current term and its vote in that term (Figure 2 of the paper).
 *
 * Format:    8192 bytes: two slots, at offset 0 and at 4096. Each begins with a record of 40 bytes, a note, and
 *            the offset of the node's wall clock. The rest is zero. Numbers are little-endian.
 *
 *                 0  u32  magic: the bytes "BLLT"
 *                 4  u32  version: 1
 *                 8  u64  sequence number: 1 when the file is made; each save adds 1
 *                16  u64  current term
 *                24  u64  id of the node that got the vote; -1 (all bits set): no vote in this term yet
 *                32  u64  XXH3-64 of the 32 bytes before it
 *                40  u32  note: the bytes "PEER" if the node has other members; otherwise 0
 *                44  u64  epoch of the offset (raft/requests/downtime.h). Without an offset, all four fields are 0
 *                52  i64  the offset, in microseconds
 *                60  i64  the former offset
 *                68  u64  XXH3-64 of the 68 bytes before it
 *
 *            Sequence number and term are below 2^63-1, and ids are 1 to 2^31-1. A record with other numbers is
 *            damaged, even if its checksum matches. Later versions must keep magic, version and checksum at these
 *            offsets. Otherwise this version could not tell a newer record from a damaged one.
 * Note:      is kept here because damage to the log may hide the entries that added those members. It counts if either
 *            slot has it. Version 0.1 neither reads nor writes it.
 * Offset:    counts only if its checksum matches. A version before 1.0 leaves these bytes alone. So its first election
 *            voids the offset, as it must, because that election may lose time.
 * Saving:    takes three steps, in this order:
 *              1. ballot_save() writes the first slot and syncs it.
 *              2. Messages that reveal the new term or vote may leave the node.
 *              3. ballot_copy() writes the second slot and syncs it, before the next save.
 *            After the third step, damage to either slot loses nothing.
 * Starting:  ballot_open() takes the valid slot, or the newer one if both are valid. ballot_renew() then writes and
 *            syncs both slots again, before any message leaves the node. This is necessary because an earlier process
 *            may have died between a write and its sync. Its ballot can be read, but a power cut would erase it.
 *            A power cut may also garble the slot that is being written, so the other one must be durable and up to
 *            date by then. Therefore ballot_open() reads past what has failed to sync, and ballot_renew() syncs before
 *            its first write, and writes last to the slot that was taken.
 * Torn:      a record lies within one sector, and a power cut leaves a sector old or new. If a disk does not keep to
 *            this, the checksum does not match, and the slot counts as damaged. The other slot is whole, because only
 *            one is written at a time, and the system writes pages of 4096 bytes, each with one slot.
 * Threads:   only the scribe's. */
#ifndef STORAGE_BALLOT_H
#define STORAGE_BALLOT_H

#include "base/disk.h"
#include "base/letter.h"

#define BALLOT_SLOT_BYTES 4096
#define BALLOT_FILE_BYTES (2 * BALLOT_SLOT_BYTES)

struct ballot_file {
    struct disk_file *file;     /* NULL: not open */
    uint64_t sequence;          /* sequence number of the ballot below */
    struct ballot ballot;       /* the newest that was written or read */
    bool has_others;            /* the note; each write of a slot repeats it */
    struct clock_offset offset; /* likewise */
    int damaged;                /* the slot that was damaged when the file was opened, 0 or 1; -1: none */
    int spare;                  /* the slot that the ballot was not read from, 0 or 1 */
    int64_t took_us;            /* duration of the last write and sync of a slot */
};

/* Makes a file with term 0 and no vote, and syncs it. The caller makes its name durable. */
bool ballot_make(const char *path, struct mailraft_error *err);

/* Opens a file and reads it, without changing it. Raises DAMAGED_ERROR if both slots are damaged, if they contradict
 * each other, or if a newer mailraft wrote one of them. */
bool ballot_open(struct ballot_file *file, const char *path, struct mailraft_error *err);
void ballot_close(struct ballot_file *file); /* closing twice is harmless */

/* Makes the ballot that was read durable in both slots. */
bool ballot_renew(struct ballot_file *file, struct mailraft_error *err);

/* Makes the note durable in both slots, if it differs from the present one. */
bool ballot_note_others(struct ballot_file *file, bool has_others, struct mailraft_error *err);

/* Makes the offset durable in both slots. The ballot must be durable in both. */
bool ballot_save_offset(struct ballot_file *file, struct clock_offset offset, struct mailraft_error *err);

/* Makes a new ballot durable in the first slot. The caller never goes back to a lower term, and never changes a vote
 * within a term. After a failure, the content of the file is unknown, and the caller must not use it any more. */
bool ballot_save(struct ballot_file *file, struct ballot ballot, struct mailraft_error *err);

/* Makes the same ballot durable in the second slot. */
bool ballot_copy(struct ballot_file *file, struct mailraft_error *err);

#endif
