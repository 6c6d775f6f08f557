#include "resp/glob.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "check.h"

static struct text text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

static bool matches(struct text pattern, struct text string)
{
    size_t steps = SIZE_MAX;
    return glob_match(pattern, string, &steps);
}

/* pairs: patterns and strings by turns, then NULL. */
static void assert_all(const char *const *pairs, bool match)
{
    for (; *pairs != NULL; pairs += 2)
        cr_assert_eq(matches(text(pairs[0]), text(pairs[1])), match, "'%s' and '%s'", pairs[0], pairs[1]);
}

#define assert_matches(...) assert_all((const char *const[]){__VA_ARGS__, NULL}, true)
#define assert_misses(...)  assert_all((const char *const[]){__VA_ARGS__, NULL}, false)

Test(glob, plain_bytes_match_themselves)
{
    assert_matches("a", "a", "abc", "abc", "]", "]", "a-b^", "a-b^");
    assert_misses("a", "b", "a", "", "a", "aa", "aa", "a", "abc", "abd", "a", "A", "", "a");
}

Test(glob, a_zero_byte_is_a_byte_like_others)
{
    struct text zeros = {(const uint8_t *)"a\0b", 3};
    cr_assert(matches(zeros, zeros));
    cr_assert(matches(text("a?b"), zeros));
    cr_assert_not(matches(text("a"), zeros));
    cr_assert_not(matches(zeros, text("a")));
}

Test(glob, a_question_mark_is_one_byte)
{
    assert_matches("?", "a", "a?c", "abc", "???", "abc", "?", "?");
    assert_misses("?", "", "?", "ab", "a?", "a", "???", "ab");
}

Test(glob, a_star_is_any_bytes)
{
    assert_matches("*", "a", "*", "abc", "a*", "a", "a*", "abc", "*c", "abc", "*c", "c", "a*c", "ac", "a*c", "abbc",
                   "a*b*c", "aXbYc", "*b*", "abc", "**", "abc", "a***c", "abc", "a**", "a");
    assert_misses("a*", "b", "*c", "cb", "a*c", "ab", "a*b*c", "acb", "*?", "", "*a", "b");
}

Test(glob, a_star_matches_more_bytes_if_fewer_do_not_suffice)
{
    assert_matches("*ab", "aab", "*ab", "abab", "a*bc", "abbc", "*a*ab", "abaab", "*[ab]c", "abac", "*aab*aab",
                   "aabaaab");
    assert_misses("*ab", "aba", "*aa", "a", "*aab*aab", "aabab");
}

/* Redis does not look at the pattern's stars if the string is empty. */
Test(glob, a_star_does_not_match_the_empty_string)
{
    assert_matches("", "");
    assert_misses("*", "", "**", "");
}

Test(glob, a_set_is_one_of_its_bytes)
{
    assert_matches("[abc]", "b", "[a-c]", "b", "x[a-cX]y", "xXy", "[a-]", "a", "[^a]", "b", "[^a-c]", "d");
}

Test(glob, a_set_that_does_not_have_the_byte_does_not_match)
{
    assert_misses("[abc]", "d", "[a-c]", "d", "[^a]", "a", "[^a-c]", "b", "[abc]", "", "[abc]", "ab", "[a^]", "b");
}

Test(glob, ranges_may_be_backwards)
{
    assert_matches("[c-a]", "b", "[z-x]", "x");
    assert_misses("[c-a]", "d");
}

Test(glob, ranges_compare_signed_bytes)
{
    assert_matches("[\x80-\xff]", "\x90", "[a-\xff]", "\x01", "[a-\xff]", "A");
    assert_misses("[a-\xff]", "b", "[a-\xff]", "\xfe", "[\x80-\xff]", "a");
}

Test(glob, a_dash_at_either_end_of_a_set_is_a_dash)
{
    assert_matches("[-a]", "-", "[-a]", "a");
    assert_misses("[-a]", "b");
}

/* "[a-]" is a range from a to ], so this set is not closed either. */
Test(glob, a_set_that_is_never_closed_ends_with_the_pattern)
{
    assert_matches("[a", "a", "[^", "a", "[^a", "b", "x[ab", "xb", "[a-]", "_");
    assert_misses("[", "a", "[", "[", "[a", "b", "[^a", "a", "[a", "a]", "[a-]", "-");
}

Test(glob, an_empty_set_matches_nothing_and_its_negation_anything)
{
    assert_matches("[^]", "a", "[^]b", "ab");
    assert_misses("[]", "a", "[]", "]", "[]a", "a");
}

Test(glob, a_backslash_makes_the_next_byte_plain)
{
    assert_matches("\\*", "*", "\\?", "?", "\\[a]", "[a]", "\\\\", "\\", "a\\bc", "abc", "[\\]]", "]", "[\\^a]", "^",
                   "[a\\-c]", "-", "\\", "\\", "[\\", "\\");
    assert_misses("\\*", "a", "\\?", "a", "[a\\-c]", "b", "\\a", "\\a", "[\\]]", "\\");
}

/* A matcher that goes back to every star, not only to the last one, would never finish here. */
Test(glob, many_stars_cost_no_more_than_the_product_of_the_sizes)
{
    char pattern[2001], string[50001];
    for (size_t i = 0; i < 2000; i += 2)
        memcpy(pattern + i, "*a", 2);
    pattern[1999] = 'b';
    pattern[2000] = '\0';
    memset(string, 'a', 50000);
    string[50000] = '\0';
    cr_assert_not(matches(text(pattern), text(string)));
    pattern[1999] = 'a';
    cr_assert(matches(text(pattern), text(string)));
}

Test(glob, a_pattern_has_at_most_a_thousand_stars)
{
    char pattern[2003], string[3001];
    for (size_t i = 0; i < 2002; i += 2)
        memcpy(pattern + i, "*a", 2);
    memset(string, 'a', 3000);
    string[3000] = '\0';
    pattern[2002] = '\0';
    cr_assert_not(matches(text(pattern), text(string)));
    pattern[2001] = '\0'; /* there is nothing behind the last star, so it does not count */
    cr_assert(matches(text(pattern), text(string)));
}

static size_t steps_for(const char *pattern, struct text string)
{
    size_t steps = SIZE_MAX;
    cr_assert_not(glob_match(text(pattern), string, &steps));
    return SIZE_MAX - steps;
}

Test(glob, ordinary_patterns_take_linear_time)
{
    static uint8_t bytes[100000];
    struct text string = {memset(bytes, 'a', sizeof bytes), sizeof bytes};
    cr_assert_lt(steps_for("a*aaaaaaaab", string), 30);
    cr_assert_lt(steps_for("*aaaaaaaab*", string), sizeof bytes + 100);
    cr_assert_lt(steps_for("*a*[a-c]?aaaa[^a]*a", string), sizeof bytes + 100);
}

Test(glob, a_match_ends_when_it_has_taken_its_steps)
{
    struct text pattern = text("*[bcdefgh]x*"), string = text("aaaaaaaaaabx");
    size_t steps = 1000, few = 50;
    cr_assert(glob_match(pattern, string, &steps));
    cr_assert_gt(steps, 900);
    cr_assert_lt(steps, 950); /* the set was read once for each of three different bytes */
    cr_assert_not(glob_match(pattern, string, &few));
    cr_assert_eq(few, 0);
}

Test(glob, bytes_that_a_search_skips_count_less)
{
    static const uint8_t zeros[160000];
    size_t steps = steps_for("*a*", (struct text){zeros, sizeof zeros});
    cr_assert(steps > 10000 && steps < 10100, "%zu", steps);
}

/* The C library has the same rules for these patterns. Some have more than 64 bytes between two stars. */
Test(glob, drawn_patterns_match_as_in_the_c_library)
{
    static const char *const PARTS[] = {"*", "b", "[^a]", "?", "[ab]", "\\a", "a"};
    unsigned seed = 1, matched = 0;
    for (int round = 0; round < 20000; round++) {
        char pattern[1000] = "", string[300] = "";
        int rarity = round % 2 == 0 ? 2 : 60;
        for (int left = rand_r(&seed) % (3 * rarity + 4); left > 0; left--)
            strcat(pattern, PARTS[rand_r(&seed) % rarity == 0 ? rand_r(&seed) % 4 / 3 * (1 + round % 4 / 2)
                                                              : 3 + rand_r(&seed) % 4]);
        for (int i = rand_r(&seed) % (4 * rarity); i >= 0; i--)
            string[i] = rand_r(&seed) % rarity == 0 ? 'b' : 'a';
        bool expected = fnmatch(pattern, string, 0) == 0;
        matched += expected;
        if (matches(text(pattern), text(string)) != expected)
            cr_assert_fail("'%s' and '%s'", pattern, string);
    }
    cr_assert_gt(matched, 1000);
}

Test(glob, a_long_pattern_matches_no_name_of_ours)
{
    char pattern[GLOB_NAME_PATTERN_MAX + 2];
    memset(pattern, '*', sizeof pattern);
    cr_assert(glob_match_name((struct text){(const uint8_t *)pattern, GLOB_NAME_PATTERN_MAX}, "get"));
    cr_assert_not(glob_match_name((struct text){(const uint8_t *)pattern, GLOB_NAME_PATTERN_MAX + 1}, "get"));
}
