/* snapshot_codec.h - the format of snapshots: all data of the store as bytes, in portions of about 64 KiB.
 *
 * The data may change while a snapshot is written. It still shows the data as they were when it began (walk.h).
 *
 * Format:    a head, and records behind it. A record never continues in the next portion. The example has one key in
 *            database 0, `k`. Entry 9 of the log set its value to `vv`. It expires 5 milliseconds after 1970, by the
 *            cluster's time. Numbers are little-endian, and there are no gaps.
 *
 *            offset  bytes                            type
 *                 0  'K' 'V' 'S' 'N'                  u32  magic number
 *                 4  01 00 00 00                      u32  version of the format
 *                 8  09 00 00 00 00 00 00 00          u64  index of the last log entry
 *                16  00 00 00 00 00 00 00 00          i64  the cluster's time when it was logged, microseconds
 *                24  00 00 00 00 00 00 00 00          i64  the wall clock's lead over the cluster's time, microseconds
 *                32  02 00 00 00                      u32  feature level in force (store/feature.h)
 *                36  01 00 00 00                      u32  1: there is a secret (keyspace.h); 0: not yet, and no keys
 *                40  (16 bytes)                            the secret, or zeros
 *                56  09 00 00 00 00 00 00 00          u64  struct versions: newest
 *                64  00 00 00 00 00 00 00 00          u64  forgotten
 *                72  (16 * 8 bytes)                   u64  cleared, for each database
 *               200  (8 bytes)                        u64  the digest of the data (fingerprint.h)
 *
 *                    A removal that is remembered, the oldest first:
 *                 0  01                               u8   kind of record
 *                 1  (3 * 8 bytes)                    u64  hash, version, index
 *
 *                    A key:
 *                 0  02                               u8   kind of record
 *                 1  00                               u8   database, or a hidden keyspace
 *                 2  00                               u8   2 * enum value_type, + 1 if its value is raw (key_is_raw)
 *                 3  01 00 00 00                      u32  size of its name
 *                 7  02 00 00 00                      u32  size of its value; 0 for a collection
 *                11  09 00 00 00 00 00 00 00          u64  version
 *                19  05 00 00 00 00 00 00 00          i64  when it expires, milliseconds; KEY_STAYS: never
 *                27  'k' 'v' 'v'                           name, and the value or its first piece (pieces.h)
 *
 *                    The next piece of the key before it:
 *                 0  03                               u8   kind of record
 *                 1  (bytes)                               the piece
 *
 *                    The next leaf of the collection before it (tree.h). A collection has at least one:
 *                 0  05                               u8   kind of record
 *                 1  00                               u8   1: it belongs to the side tree; + 2: it is the last one
 *                 2  02 00 00 00                      u32  size
 *                 6  04 'a'                                the items, here one
 *
 *                    The end:
 *                 0  04                               u8   kind of record
 *
 * Checksum:  the digest. Reading adds it up anew from what was read.
 * Errors:    DAMAGED_ERROR for bytes that no snapshot_codec_write() made, or that are of another version. */
#ifndef DATA_SNAPSHOT_CODEC_H
#define DATA_SNAPSHOT_CODEC_H

#include "data/keyspace.h"
#include "mailraft/error.h"
#include "mailraft/machine.h"

#define SNAPSHOT_CODEC_HEAD_BYTES 208

/* The last entry before the snapshot says this. */
struct snapshot_codec_head {
    int64_t wall_offset_us;
    uint32_t feature_level;
};

/* ---- Writing ---- */

struct snapshot_codec;

/* Begins a snapshot of the present data, which may change from now on. There is one at a time. */
struct snapshot_codec *snapshot_codec_begin(struct databases *databases, const struct snapshot_codec_head *head);

/* Appends the next portion, about `size` bytes, to `bytes`. It may be empty. Sets *more to whether others follow.
 * Raises DAMAGED_ERROR if the data differ from their digest, so that the memory must have been damaged. */
bool snapshot_codec_write(struct snapshot_codec *dump, size_t size, struct mailraft_buffer *bytes, bool *more,
                          struct mailraft_error *err);
void snapshot_codec_end(struct snapshot_codec *dump); /* also ends a snapshot that is not complete */

/* ---- Reading ---- */

struct load;

struct load *load_begin(void);

struct value_portion {
    struct collection *trees; /* the next items. A hash and a stream have their whole side tree, too */
    struct text piece;        /* the next bytes of a string */
    size_t count, bytes;      /* of the whole value. A string counts its bytes */
    bool is_first, is_last;
};

struct loaded_key { /* valid during the call */
    struct databases *databases;
    size_t database;
    const struct key *key;
    int64_t wall_offset_us;
    const struct value_portion
        *portion; /* NULL: the key has its whole value. Otherwise only its name and expiry count */
};

/* Lets the load show each key to `see` and then free it. So the data stay empty, and their digest is not checked. */
void load_pass_keys(struct load *load, void (*see)(void *context, const struct loaded_key *key), void *context);

/* Lets the load also show a client's large value in portions. It counts a collection first, and for that it looks
 * ahead: the caller must repeat all portions that it has given while load_looks_ahead() was true. */
void load_pass_portions(struct load *load);
bool load_looks_ahead(const struct load *load);
size_t load_bytes(const struct load *load);      /* the counted size of the keys so far */
size_t load_held_bytes(const struct load *load); /* of the present key */

/* Reads the next portion, exactly as snapshot_codec_write() made it. */
bool load_read(struct load *load, const uint8_t *bytes, size_t size, struct mailraft_error *err);

/* Frees `load`, and returns the data, which the caller frees. NULL and DAMAGED_ERROR if they are not complete. */
struct databases *load_end(struct load *load, struct snapshot_codec_head *head, struct mailraft_error *err);
void load_abandon(struct load *load); /* NULL is fine */

#endif
