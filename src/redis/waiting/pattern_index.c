#include "redis/waiting/pattern_index.h"

#include <string.h>
#include <sys/param.h>

#include "resp/glob.h"

#define LITERAL_BYTES_MAX 255
#define SEPARATOR         '*'

void pattern_index_put_key(struct text pattern, struct mailraft_buffer *key)
{
    struct text begin = glob_literal_begin(pattern), end = glob_literal_end(pattern);
    mailraft_buffer_put(key, begin.bytes, MIN(begin.size, LITERAL_BYTES_MAX));
    mailraft_buffer_put(key, &(char){SEPARATOR}, 1);
    for (size_t i = 1; i <= MIN(end.size, LITERAL_BYTES_MAX); i++)
        mailraft_buffer_put(key, &end.bytes[end.size - i], 1);
    mailraft_buffer_put(key, &(char){SEPARATOR}, 1);
    mailraft_buffer_put(key, pattern.bytes, pattern.size);
}

struct text pattern_index_pattern(struct text key)
{
    text_take_until(&key, SEPARATOR);
    text_take_until(&key, SEPARATOR);
    return key;
}

/* The key differs from the channel at this offset. Only a key that has the wanted byte there can match, or one whose
 * literal ends there. wanted: -1 if the channel has no more bytes. */
static size_t skip(const struct tree *index, size_t rank, struct text key, size_t at, int wanted)
{
    uint8_t next[2 * (LITERAL_BYTES_MAX + 1)], missed = key.bytes[at];
    if (missed == UINT8_MAX)
        return rank + 1;
    memcpy(next, key.bytes, at);
    next[at] = wanted > missed ? (uint8_t)wanted : UINT8_MAX;
    if (missed < SEPARATOR && next[at] > SEPARATOR)
        next[at] = SEPARATOR;
    tree_seek(index, 0, (struct text){next, at + 1}, &rank);
    return rank;
}

size_t pattern_index_next(const struct tree *index, size_t rank, struct text key, struct text channel)
{
    size_t at = 0;
    for (int is_end = 0; is_end <= 1; is_end++, at++)
        for (size_t i = 0; key.bytes[at] != SEPARATOR; i++, at++) {
            int wanted = i >= channel.size ? -1 : channel.bytes[is_end ? channel.size - 1 - i : i];
            if (wanted != key.bytes[at])
                return skip(index, rank, key, at, wanted);
        }
    return rank + 1;
}
