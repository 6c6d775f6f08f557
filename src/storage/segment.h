/* segment.h - the format of the files that hold the replicated log, byte by byte.
 *
 * Segment:   one file of the log, such as DATA_DIR/log/00000001.seg. The number in the name counts up from 1. The first
 *            segment has 4 MiB, and each later one has twice the size of the one before, up to the setting
 *            segment_bytes. On a nearly full disk or a quiet node, they are smaller (file_maker.h).
 *            A segment is filled with zeros and synced before it gets its name. So its size and its
 *            place on the disk are settled, and a later sync only has to store the bytes that were written.
 *            If the segment is late (file_maker.h), its rest is only reserved. That reads as zeros, too.
 * Frame:     the entries of one write, with a head before them. Frames follow one another in the order in which they
 *            were written, first in one segment, then in the next. A frame never continues in another segment. It is
 *            durable before the next one is written. It may replace entries of earlier frames.
 * Witness:   a frame without entries. The scribe writes one if nothing follows a frame for 20 ms, and at a clean stop.
 *            It proves that the frame before it was complete. Otherwise damage to that frame would look like a write
 *            that was interrupted by a power cut.
 * Seal:      says that the log may go on in the next segment. A segment of version 3 gets it before the next one gets a
 *            frame. It takes the two blocks behind the last frame, or as many as are left, so that one bad block cannot
 *            hide it. Each begins with the bytes "SEAL", and the rest is zero. Later frames may overwrite a seal.
 *            A segment that is left because it has the wrong size gets none, because that size shows the damage.
 * Aligned:   a frame that has its blocks of 4096 bytes to itself. So no write touches a block of an earlier frame, and
 *            a bad block never hits both a frame and its witness. A log has *packed* frames until all members know
 *            aligned ones, because that keeps the way back to an older program open. Then the present segment is
 *            promoted to version 3, one copy of its header after the other, and all later frames are aligned.
 *
 * All numbers are little-endian. A segment begins with a header of 60 bytes. A copy of it is at offset 4096, and frames
 * begin at offset 8192.
 *
 *                 0  u32  magic: the bytes "SGMT"
 *                 4  u32  version: 2 if it has only packed frames; otherwise 3
 *                 8  16   data id of the folder in which the segment was made
 *                24  u64  number of the segment, as in its name
 *                32  u64  salt: drawn at random for each file. It tells frames of this file from those of any other,
 *                         even of an earlier one with the same number
 *                40  u64  size of the file: a multiple of 4096, with room for at least one frame
 *                48  u32  0
 *                52  u64  XXH3-64 of the 52 bytes before it
 *
 * Later versions must keep magic, version and checksum at these offsets. Otherwise this version could not tell a newer
 * file from a damaged one.
 *
 * A packed frame begins at a multiple of 512 bytes with a head of 72 bytes. The entries follow, byte for byte as the
 * leader encoded them (base/cargo/entry.h). The rest of the last sector is zero.
 *
 *                 0  u32  magic: the bytes "FRME"
 *                 4  u32  length of the entries in bytes; 0: the frame is a witness
 *                 8  u64  salt of the segment
 *                16  u64  number of the frame: larger than that of every earlier frame, in any segment. The first is 1,
 *                         and all are below 2^63-1
 *                24  u64  number of the frame before it, on which it builds; 0: it is the first
 *                32  u64  index of the first entry. If the log ends with entry N, this is N+1. A smaller index means
 *                         that the frame replaces the entry with that index and all after it. A witness has N+1
 *                40  u64  term of the entry before the first one; 0: there is none
 *                48  u32  how many entries there are
 *                52  u32  0
 *                56  u64  XXH3-64 of the entries
 *                64  u64  XXH3-64 of the 64 bytes before it
 *
 * An aligned frame begins at a multiple of 4096 bytes with a head of 112 bytes. All its entries have the same term.
 * Each is preceded by a *mark*: the 8 bytes of the salt. No client knows the salt, so the marks show where entries
 * begin in a frame with a bad block. The rest of the last block is zero.
 *
 *                 0  u32  magic: the bytes "FRMA"
 *                 4  60   as in a packed frame; length and checksum of the entries include the marks
 *                64  u64  commit index, as far as the node knew it, and at most that of the frame's last entry
 *                72  u64  index of the debt (raft/repair/healing.h); 0: there is none. 2^63-2: it is not known
 *                80  u64  term of the debt
 *                88  u64  index of the last entry whose term is lower than that at offset 40. If the log has no such
 *                         entry, that of the entry behind which the log begins. So a frame tells the terms of the
 *                         entries in the frame before it
 *                96  u64  term of that entry
 *               104  u64  XXH3-64 of the 104 bytes before it
 *
 * Beginning: a frame says which entry it follows. So old segments can simply be removed as soon as a snapshot
 *            (snapshot.h) holds what their entries did: the first frame that is left tells where the log begins. A log
 *            may also begin anew: if a frame follows an entry that the log does not have, because a snapshot of another
 *            node held it, all frames before it do not count any more.
 *
 * Torn:      a power cut during a write leaves each block of the frame old (zeros), new, or garbled. Then the frame has
 *            no head, or a checksum does not match. Only the last frame can be torn, because each write starts after
 *            the previous one is durable. If a later frame builds on an unreadable one, the file is damaged
 *            (recovery.h). So it is if the end mark names the unreadable frame (end_mark.h). */
#ifndef STORAGE_SEGMENT_H
#define STORAGE_SEGMENT_H

#include <stdatomic.h>

#include "base/cargo/catalog.h"
#include "base/disk.h"
#include "base/cargo/entry.h"
#include "base/cargo/terms.h"

#define SEGMENT_FIRST_BYTES  (4u * 1024 * 1024)
#define SEGMENT_HEADER_BYTES 60
#define SEGMENT_HEADER_COPY  4096 /* offset of the second copy */
#define SEGMENT_DATA_OFFSET  8192 /* of the first frame */
#define SEGMENT_SEAL_BYTES   8192
#define FRAME_HEAD_BYTES     72 /* of a packed frame */
#define ALIGNED_HEAD_BYTES   112
#define FRAME_MARK_BYTES     8
#define FRAME_BORDER         DISK_SECTOR /* each frame begins at a multiple of this */

/* Tells an operator what to do about a damaged or missing file of the data folder, whether a segment or another file.
 * It does not suggest an older copy of the whole folder, because a node with such a copy has forgotten votes and
 * entries that it promised to keep. */
#define DATA_DIR_ADVICE                                                                                                \
    "if the original file was moved, put it back, but never use an older copy. Otherwise, while the other members "    \
    "have a leader, empty the data_dir and start this node with --rejoin-empty. Never empty the data_dir of a "        \
    "standalone node"

/* Returns the length of a message about damage without DATA_DIR_ADVICE, for a case to which that does not apply. */
int segment_finding_length(const struct mailraft_error *damage);

/* The header of a segment, as described above. */
struct segment_header {
    struct data_id data_id;
    uint64_t number;
    uint64_t salt;
    uint64_t size;   /* bytes */
    bool is_aligned; /* it has version 3 */
};

/* The head of a frame, as described above. */
struct frame_head {
    uint64_t salt;
    uint64_t number;
    uint64_t builds_on;
    raft_index first;
    raft_term term_before; /* of the entry before the first one */
    uint32_t count;        /* of entries */
    uint32_t length;       /* of the entries, in bytes */
    uint64_t body_checksum;

    bool is_aligned;
    raft_index commit_index; /* these two are zero in a packed frame */
    struct entry_id debt;
    struct entry_id earlier; /* at offset 88; decoding a packed frame sets it to the entry before the first one */
};

/* Both write a path to `path`, which has room for DISK_PATH_MAX bytes, and return it. */
const char *segment_folder(const char *data_dir, char *path);                /* DATA_DIR/log */
const char *segment_path(const char *data_dir, uint64_t number, char *path); /* DATA_DIR/log/00000001.seg */

/* Reads the number of a segment from its name (without the folder). Returns false if no segment has such a name. */
bool segment_number(const char *name, uint64_t *number);

/* Returns the size of a segment in bytes, a multiple of 4096. There is always room for one entry of entry_bytes_max
 * bytes, even if the segment becomes larger than segment_bytes. */
uint64_t segment_size(uint64_t number, uint64_t segment_bytes, size_t entry_bytes_max);

/* Both work on SEGMENT_HEADER_BYTES bytes. Decoding raises DAMAGED_ERROR if they are damaged or of a newer version. The
 * message does not name the file: the caller adds its path. */
void segment_header_encode(uint8_t *bytes, const struct segment_header *header);
bool segment_header_decode(const uint8_t *bytes, struct segment_header *header, struct mailraft_error *err);
bool segment_header_is_whole(const uint8_t *bytes); /* magic and checksum match, whatever the version */

/* Reads the header of an open segment, from the first copy that is valid. Fails like segment_header_decode(). */
bool segment_header_find(struct disk_file *file, struct segment_header *header, struct mailraft_error *err);

/* Writes one copy of the header, 0 or 1, as a whole block, and syncs it. */
bool segment_header_write(struct disk_file *file, const struct segment_header *header, int copy,
                          struct mailraft_error *err);

/* Makes an empty segment, in this order: writes it under a temporary name (00000001.seg.tmp), syncs it, renames it, and
 * syncs the folder. So after a crash, there is a whole segment with that number or none. Replaces an older file of that
 * number. The caller sets data_id, number and size in the header. The function draws the salt and stores it there.
 * is_late: another thread may set it at any time, and the rest of the file is then only reserved. May be NULL. */
bool segment_make(const char *data_dir, struct segment_header *header, const atomic_bool *is_late,
                  struct mailraft_error *err);

/* Sets *unused to whether the file has only zeros after its header, so that no frame was ever written to it. */
bool segment_is_unused(const char *path, bool *unused, struct mailraft_error *err);

/* Writes a seal of `size` bytes, at most SEGMENT_SEAL_BYTES, and syncs it. Offset and size are multiples of 4096. */
bool segment_seal(struct disk_file *file, uint64_t offset, size_t size, struct mailraft_error *err);
bool segment_is_seal(const uint8_t *sector); /* looks at FRAME_BORDER bytes */

/* The two blocks of a file that were last found to be unreadable, the later one first. 0: none. */
struct bad_blocks {
    uint64_t ends[2];
};

/* Reads like disk_read(), but fills each block that fails with EIO with bytes that are not zero, and notes it. */
bool segment_read(struct disk_file *file, uint64_t offset, uint8_t *bytes, size_t size, size_t *got,
                  struct bad_blocks *bad, struct mailraft_error *err);

/* Encoding writes frame_head_bytes() bytes. Decoding may read ALIGNED_HEAD_BYTES, and returns false if the bytes do
 * not begin with a valid head. */
void frame_head_encode(uint8_t *bytes, const struct frame_head *head);
bool frame_head_decode(const uint8_t *bytes, struct frame_head *head);

size_t frame_head_bytes(const struct frame_head *head);
size_t frame_mark_bytes(const struct frame_head *head); /* before each of its entries */

/* Both return how many bytes a frame takes in a segment, with its padding. */
uint64_t frame_bytes(uint64_t length); /* a packed one, whose entries have this length */
uint64_t frame_size(const struct frame_head *head);

/* Decodes the entries of a frame, whose body has head->length bytes. The caller frees them. Returns NULL and a
 * DAMAGED_ERROR if no scribe can have written them. The message names neither file nor frame. */
struct batch *frame_decode(const struct frame_head *head, const uint8_t *body, struct mailraft_error *err);

#endif
