#include "redis/waiting/pattern_index.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "check.h"
#include "resp/glob.h"

static struct forest forest;
static struct tree patterns;

static void end(void)
{
    tree_drop(&forest, &patterns);
    forest_fini(&forest);
}

TestSuite(pattern_index, .fini = end);

static void add(struct text pattern)
{
    struct mailraft_buffer key = {.bytes = NULL};
    pattern_index_put_key(pattern, &key);
    cr_assert(text_equals(pattern_index_pattern(text_from_buffer(&key)), pattern));
    tree_put(&forest, &patterns, (struct item){.name = text_from_buffer(&key)});
    buffer_fini(&key);
}

/* Returns how many patterns match. visits: gets how many the index has led to; NULL: all are tried. */
static size_t count_matches(struct text channel, size_t *visits)
{
    size_t count = 0;
    for (size_t i = 0; i < patterns.tally.count;) {
        struct text key = tree_at(&patterns, i).name;
        count += glob_match(pattern_index_pattern(key), channel, &(size_t){SIZE_MAX});
        i = visits != NULL ? pattern_index_next(&patterns, i, key, channel) : i + 1;
        if (visits != NULL)
            ++*visits;
    }
    return count;
}

Test(pattern_index, skips_patterns_with_another_beginning_or_end)
{
    char pattern[60];
    size_t visits = 0;
    for (int i = 0; i < 5000; i++) {
        snprintf(pattern, sizeof pattern, "__keyspace@*__:device:%d:state", i);
        add(text_from(pattern));
        snprintf(pattern, sizeof pattern, "__keyspace@0__:device:%d:*e", i);
        add(text_from(pattern));
    }
    cr_assert_eq(count_matches(text_from("__keyspace@0__:device:4711:state"), &visits), 2);
    cr_assert_lt(visits, 30);
}

static struct text draw(uint8_t bytes[6], unsigned *seed)
{
    static const char BYTES[] = "\0!**-?[\\]aab\xff";
    for (size_t i = 0; i < 6; i++)
        bytes[i] = (uint8_t)BYTES[(size_t)rand_r(seed) % (sizeof BYTES - 1)];
    return (struct text){bytes, (size_t)rand_r(seed) % 7};
}

Test(pattern_index, skips_no_pattern_that_matches)
{
    uint8_t bytes[6];
    unsigned seed = 1;
    size_t visits = 0, matches = 0;
    for (int i = 0; i < 3000; i++)
        add(draw(bytes, &seed));
    for (int round = 0; round < 300; round++) {
        struct text channel = draw(bytes, &seed);
        size_t expected = count_matches(channel, NULL);
        cr_assert_eq(count_matches(channel, &visits), expected);
        matches += expected;
    }
    cr_assert_gt(matches, 3000);
}
