#include "data/sketch.h"

#include <string.h>

#include "base/memory.h"

#define COUNTER_COUNT  4 /* of one hash */
#define BLOCK_WORDS    8
#define WORDS_LEAST    512
#define WORDS_MAX      ((size_t)8 * 1024 * 1024)
#define KEYS_LEAST     64
#define HALF_LIFE_USES 16                           /* per key */
#define LOWER_BITS     UINT64_C(0x7777777777777777) /* the lower three of each counter */

struct counter {
    uint64_t *word;
    unsigned shift;
};

/* The upper bits of a hash choose its block, as they choose its page in a table. So the keys of one page have their
 * counters side by side, and a sketch that doubles can copy each block. */
static struct counter counter_of(const struct use_sketch *sketch, uint64_t hash, size_t i)
{
    size_t block = (hash >> 32) * (sketch->word_count / BLOCK_WORDS) >> 32;
    unsigned bits = (unsigned)(hash >> 5 * i);
    return (struct counter){&sketch->words[block * BLOCK_WORDS + 2 * i + (bits & 1)], 4 * (bits >> 1 & 15)};
}

static unsigned value_of(struct counter counter)
{
    return *counter.word >> counter.shift & SKETCH_USES_MAX;
}

void sketch_fini(struct use_sketch *sketch)
{
    memory_free(sketch->words);
    *sketch = (struct use_sketch){.words = NULL};
}

static void grow(struct use_sketch *sketch)
{
    sketch->word_count *= 2;
    sketch->hand *= 2;
    uint64_t *words = sketch->words = memory_resize(sketch->words, sketch->word_count * sizeof *words);
    for (size_t block = sketch->word_count / BLOCK_WORDS - 1; block > 0; block--)
        memcpy(words + block * BLOCK_WORDS, words + block / 2 * BLOCK_WORDS, BLOCK_WORDS * sizeof *words);
}

void sketch_fit(struct use_sketch *sketch, size_t key_count)
{
    size_t wanted = WORDS_LEAST;
    while (wanted < key_count && wanted < WORDS_MAX)
        wanted *= 2;
    if (sketch->words == NULL)
        *sketch = (struct use_sketch){.words = memory_new(wanted * sizeof *sketch->words), .word_count = wanted};
    while (sketch->word_count < wanted)
        grow(sketch);
    sketch->key_count = key_count < KEYS_LEAST ? KEYS_LEAST : key_count < WORDS_MAX ? key_count : WORDS_MAX;
}

unsigned sketch_estimate(const struct use_sketch *sketch, uint64_t hash)
{
    unsigned lowest = sketch->words != NULL ? SKETCH_USES_MAX : 0;
    for (size_t i = 0; i < COUNTER_COUNT && lowest > 0; i++) {
        unsigned value = value_of(counter_of(sketch, hash, i));
        lowest = value < lowest ? value : lowest;
    }
    return lowest;
}

/* Raises only the lowest counters, because the others hold the uses of other keys already. */
void sketch_count(struct use_sketch *sketch, uint64_t hash)
{
    unsigned lowest = sketch_estimate(sketch, hash);
    if (sketch->words == NULL || lowest == SKETCH_USES_MAX)
        return;
    for (size_t i = 0; i < COUNTER_COUNT; i++) {
        struct counter counter = counter_of(sketch, hash, i);
        *counter.word += (uint64_t)(value_of(counter) == lowest) << counter.shift;
    }
    sketch_age(sketch, 1);
}

/* A sketch that has outlived most of its keys fades more slowly. Otherwise each use would halve many words. */
void sketch_age(struct use_sketch *sketch, size_t uses)
{
    if (sketch->words == NULL)
        return;
    size_t least = sketch->word_count / BLOCK_WORDS, half_life = HALF_LIFE_USES * sketch->key_count;
    half_life = half_life > least ? half_life : least;
    for (sketch->age += uses * sketch->word_count; sketch->age >= half_life; sketch->age -= half_life) {
        sketch->words[sketch->hand] = sketch->words[sketch->hand] >> 1 & LOWER_BITS;
        sketch->hand = (sketch->hand + 1) % sketch->word_count;
    }
}
