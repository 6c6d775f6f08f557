/* fingerprint.h - the formula of the digest, a checksum of all data. The nodes compare their digests to find one whose
 * data differs (raft/repair/digest.h).
 *
 * The digest is a sum of 64-bit numbers, the fingerprints, modulo 2^64: one for each key, one for each removal that is
 * remembered, one for the versions that belong to no key, and one for the secret (keyspace.h). So the order of the keys
 * does not matter, and a change costs only what it changes: the keyspace subtracts the old number and adds the new one.
 *
 * Formula:   H is XXH3-64. Its arguments are bytes, or numbers as u64, little-endian.
 *
 *                key        H(H(name), fingerprint of the value, version, expiry in ms, 1 if the value is raw),
 *                           times 2 * database + 1, so that it matters in which database the key is
 *                removal    H(hash, version, index)
 *                versions   newest + 3 * forgotten + the sum of (2 * database + 5) * cleared[database]
 *                secret     H(secret)
 *                value      H(value), if it has at most PIECE_BYTES
 *                collection H(type, H(items), 0) if it is packed (key.h); otherwise H(type, tree of items, side tree)
 *                tree       the sum of H(item) * W^rank over its items (tree.h), with W = 0x9e3779b97f4a7c15
 *
 *            A larger value is a row of pieces (pieces.h). Its fingerprint is the sum of H(H(piece), position) over all
 *            pieces. The first position is 0.
 * Level:     all nodes must use the same formula, so it belongs to the feature level (store/feature.h). To change it,
 *            add a level, and use the old formula as long as an older level is in force. */
#ifndef DATA_FINGERPRINT_H
#define DATA_FINGERPRINT_H

#include "data/keyspace.h"

/* These are the rows of the formula. fingerprint_of_key() leaves the factor for the database to its caller. */
uint64_t fingerprint_of_key(struct text name, uint64_t value_fingerprint, uint64_t version, int64_t expiry_ms,
                            bool raw);
uint64_t fingerprint_of_value(struct text value); /* of at most PIECE_BYTES */
uint64_t fingerprint_of_piece(struct text piece, size_t position);
uint64_t fingerprint_of_collection(enum value_type type, uint64_t items, uint64_t side);
uint64_t fingerprint_of_removal(const struct removal *removal);
uint64_t fingerprint_of_versions(const struct versions *versions);
uint64_t fingerprint_of_secret(const uint8_t secret[KEYSPACE_SECRET_BYTES]);

#endif
