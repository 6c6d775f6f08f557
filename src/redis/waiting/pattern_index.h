/* pattern_index.h - sorts patterns so that a message meets only those that begin and end like its channel.
 *
 * Key:       the pattern's plain beginning, a star, its plain end backwards, a star, and the whole pattern. The first
 *            two parts have at most 255 bytes each. The caller keeps the keys as the names of a tree.
 * Threads:   any. */
#ifndef REDIS_PATTERN_INDEX_H
#define REDIS_PATTERN_INDEX_H

#include "data/tree.h"

void pattern_index_put_key(struct text pattern, struct mailraft_buffer *key);
struct text pattern_index_pattern(struct text key);

/* Returns the rank of the next key that is worth matching. key: the one at `rank`. */
size_t pattern_index_next(const struct tree *index, size_t rank, struct text key, struct text channel);

#endif
