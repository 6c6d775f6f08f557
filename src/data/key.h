/* key.h - a key: its name, value, version and expiry.
 *
 * A key is one allocation. Only large values are elsewhere: a string of more than PIECE_BYTES is a row of pieces
 * (pieces.h), and a collection has trees. But a collection that fits into one leaf is *packed* into the key.
 *
 * Ownership: functions that change a key take it over and return it, because it may have moved. Names and values are
 *            copied in, and may lie anywhere, even in the same key. The bytes that a key shows are borrowed until its
 *            next change. */
#ifndef DATA_KEY_H
#define DATA_KEY_H

#include "data/collection.h"
#include "data/pieces.h"

#define KEY_STAYS     INT64_MAX /* in place of an expiry: the key does not expire */
#define KEY_SIZE_BITS 30        /* every size of a name or a value fits */

/* Only key.c and the files that share keyspace_state.h use the fields. */
struct key {
    void *next;       /* the keyspace's: the next struct key in the same list, or NULL */
    uint64_t version; /* the keyspace's: the log entry that changed the key last */
    uint32_t name_size : KEY_SIZE_BITS;
    uint32_t raw : 1;    /* APPEND or SETRANGE built the value, so OBJECT ENCODING answers "raw" */
    uint32_t packed : 1; /* the value is a byte with the type, and the items of a collection */
    uint32_t value_size : KEY_SIZE_BITS;
    uint32_t expires : 1;
    uint32_t has_trees : 1; /* the value is a struct collection */
    uint8_t bytes[];        /* the value or the pointer to its pieces, the name and, at a multiple of 8, the expiry */
};

struct key *key_new(struct text name, struct text value);
struct key *key_restore(struct text name, struct text value, uint64_t version, int64_t expiry_ms, bool raw);
struct key *key_new_collection(struct text name, const struct collection *collection, uint64_t version,
                               int64_t expiry_ms);
/* Returns a key with another name, and with all the rest of this one. Only a small value is copied. */
struct key *key_copy(const struct key *key, struct text name);
void key_free(struct key *key); /* NULL is fine */

struct key *key_put(struct key *key, struct text value); /* replaces the value; the expiry stays */
/* Writes a part of the value, as pieces_write() does. */
struct key *key_write(struct key *key, size_t offset, struct text part);
struct key *key_extend(struct key *key, struct text part);      /* adds the next part of a value that is being read */
struct key *key_set_expiry(struct key *key, int64_t expiry_ms); /* the cluster's time, or KEY_STAYS */

struct text key_name(const struct key *key);
enum value_type key_type(const struct key *key);
const struct collection *key_trees(const struct key *key); /* NULL: a string, or a packed collection */
struct text key_packed_items(const struct key *key);       /* of a packed collection, as a leaf */
size_t key_value_size(const struct key *key); /* of a string, or of the part of a collection that is in the key */
/* Returns the value from an offset on, up to the end of the piece there. So a value of at most PIECE_BYTES is whole. */
struct text key_value_at(const struct key *key, size_t offset);
/* Returns the value, or the beginning of one that has more than PIECE_BYTES. */
struct text key_value(const struct key *key);
uint64_t key_version(const struct key *key);
int64_t key_expiry_ms(const struct key *key); /* the cluster's time, or KEY_STAYS */
bool key_expires(const struct key *key);      /* false for NULL */
bool key_is_raw(const struct key *key);

/* Returns what a key adds to the digest (fingerprint.h). anew: hashes the whole value instead of relying on what is
 * kept with its pieces. */
uint64_t key_fingerprint(const struct key *key, bool anew);

/* Returns how much memory a key takes. It depends on nothing but the sizes, because all nodes must count the same. */
size_t key_bytes_of(size_t name_size, size_t value_size, bool expires);

/* These two return the value_size of a key with this collection, and the additional memory of its trees. */
size_t key_value_size_for(const struct collection *collection);
size_t key_tree_bytes_for(const struct collection *collection); /* 0 for NULL */

#endif
