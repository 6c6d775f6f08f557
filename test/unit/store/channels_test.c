#include "store/waiting/channels.h"

#include <stdio.h>
#include <stdlib.h>

#include "check.h"
#include "resp/glob.h"

static bool matches(struct text pattern, struct text string)
{
    return glob_match(pattern, string, &(size_t){SIZE_MAX});
}

/* Returns how many patterns match. *visits: how many channels_next_pattern() has led to. */
static size_t count_matches(const struct tree *patterns, struct text string, size_t *visits)
{
    size_t count = 0;
    *visits = 0;
    for (size_t i = 0; i < patterns->tally.count;
         i = channels_next_pattern(patterns, i, tree_at(patterns, i), string), ++*visits)
        count += matches(tree_at(patterns, i).name, string);
    return count;
}

Test(channels, patterns_with_another_beginning_are_skipped)
{
    struct forest forest = {.bytes = 0};
    struct tree patterns = {.root = NULL};
    size_t visits;
    char pattern[20];
    for (int i = 0; i < 10000; i++) {
        snprintf(pattern, sizeof pattern, "user:%d:*", i);
        tree_put(&forest, &patterns, (struct item){.order = 1, .name = text_from(pattern)});
    }
    cr_assert_eq(count_matches(&patterns, text_from("user:4711:in"), &visits), 1);
    cr_assert_lt(visits, 20);
    tree_drop(&forest, &patterns);
    forest_fini(&forest);
}

static struct text draw(uint8_t bytes[4], unsigned *seed)
{
    static const char BYTES[] = "\0!*0?A[\\]a\x80\xff";
    for (size_t i = 0; i < 4; i++)
        bytes[i] = (uint8_t)BYTES[(size_t)rand_r(seed) % (sizeof BYTES - 1)];
    return (struct text){bytes, (size_t)rand_r(seed) % 5};
}

Test(channels, no_pattern_that_matches_is_skipped)
{
    struct forest forest = {.bytes = 0};
    struct tree patterns = {.root = NULL};
    uint8_t bytes[4];
    unsigned seed = 1;
    for (int i = 0; i < 1000; i++)
        tree_put(&forest, &patterns, (struct item){.name = draw(bytes, &seed)});
    for (int round = 0; round < 300; round++) {
        struct text string = draw(bytes, &seed);
        size_t expected = 0, visits;
        for (size_t i = 0; i < patterns.tally.count; i++)
            expected += matches(tree_at(&patterns, i).name, string);
        cr_assert_eq(count_matches(&patterns, string, &visits), expected, "round %d", round);
    }
    tree_drop(&forest, &patterns);
    forest_fini(&forest);
}
