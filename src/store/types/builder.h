/* builder.h - builds a new set, hash or sorted set from many members, several times as fast as collection_put().
 *
 * The builder gathers the members in an array, sorts them, and writes whole leaves. The result has the same items as if
 * collection_put() had put each member, so no feature level can tell the difference.
 *
 * Memory:    up to 60 bytes for each different member, until builder_end().
 * Ownership: the names are borrowed until builder_end(), unless they are copied. */
#ifndef STORE_BUILDER_H
#define STORE_BUILDER_H

#include "data/collection.h"

/* Set `result` to an empty collection, and leave the rest zero. */
struct builder {
    struct collection *result; /* its tallies always have the right count and bytes, but it must not be read yet */
    bool is_direct;            /* each member goes into the result at once */

    /* A result that is not hashed takes its members directly, and these stay zero. But builder_put() gathers the
     * members of a set from the first one on. */
    bool is_small;           /* collection_put() would not have hashed that set yet */
    struct collection first; /* owns the names of the members that came until the result was hashed */
    struct gathered *members;
    size_t count;
    uint64_t *slots;       /* a hash table. A slot has the upper half of a member's hash, and its index + 1; 0: free */
    size_t slot_count;     /* a power of two. `members` has room for three quarters as many */
    struct copies *copies; /* a list of blocks for builder_put_copy(), the newest first */
};

/* Returns a builder that adds this many arguments of a command to any set or sorted set. It gathers them only if the
 * collection is empty, and if they are not too many. */
struct builder builder_for_arguments(struct collection *collection, size_t count);

bool builder_put(struct builder *builder, struct item member); /* works like collection_put(); not for a hash */

/* Puts a copy of a member, and returns whether it is new. Each field of a hash must be new, or the caller must abandon
 * the result. */
bool builder_put_copy(struct builder *builder, struct item member);

bool builder_is_hashed(const struct builder *builder); /* not for one that is direct */
bool builder_find_score(const struct builder *builder, struct text name, double *score);

void builder_end(struct builder *builder);     /* completes the result. The owner must call this or the next one */
void builder_abandon(struct builder *builder); /* empties the result */

#endif
