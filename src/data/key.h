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

#define KEY_STAYS       INT64_MAX                 /* in place of an expiry: the key does not expire */
#define KEY_VERSION_MAX ((UINT64_C(1) << 56) - 1) /* a million entries a second reach this after 2,000 years */

/* Only key.c and the files that share keyspace_state.h use the fields. A cache has millions of small keys, so every
 * byte counts. The size of the name and that of the value have one byte each, or four each in a *wide* key. */
struct key {
    uint64_t version : 56;  /* the keyspace's: the log entry that changed the key last */
    uint64_t raw : 1;       /* APPEND or SETRANGE built the value, so OBJECT ENCODING answers "raw" */
    uint64_t packed : 1;    /* the value is a byte with the type, and the items of a collection */
    uint64_t has_trees : 1; /* the value is a struct collection */
    uint64_t is_wide : 1;
    uint64_t expiry_size : 4; /* 0: the key stays; 8 only for a time that 6 bytes cannot hold */
    uint8_t bytes[];          /* both sizes, the value or the pointer to its pieces, the name, and the expiry */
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
void key_set_version(struct key *key, uint64_t version);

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

/* These two say how a key would hold a collection. */
bool key_would_pack(const struct collection *collection);
size_t key_value_size_for(const struct collection *collection);

#endif
