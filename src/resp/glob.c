#include "resp/glob.h"

#include <string.h>

#define STARS_MAX        1000 /* with something behind them. Redis gives up beyond this */
#define WORD_PARTS       64   /* search() follows this many parts of a run at once, with one bit for each */
#define SKIPPED_PER_STEP 16   /* memchr() passes this many bytes in the time of a step, once it is under way */

/* A *part* of a pattern matches one byte. A *run* is a row of parts that ends at a star, or with the pattern. */
struct run {
    size_t at, end;  /* offsets in the pattern */
    size_t word_end; /* the offset behind its first WORD_PARTS parts, or `end` */
    size_t parts;
};

struct match {
    struct text pattern, string;
    size_t steps; /* that are left */
};

static bool is_at(struct text text, size_t at, char byte)
{
    return at < text.size && text.bytes[at] == (uint8_t)byte;
}

static bool is_between(int8_t byte, int8_t one, int8_t other)
{
    return one <= other ? byte >= one && byte <= other : byte >= other && byte <= one;
}

/* Matches a byte against a set. *at: the offset behind the set's [, which is moved behind its ]. */
static bool matches_set(struct text pattern, size_t *at, uint8_t byte)
{
    bool negated = is_at(pattern, *at, '^');
    bool found = false;
    for (*at += negated; *at < pattern.size; (*at)++) {
        size_t left = pattern.size - *at;
        if (left >= 2 && pattern.bytes[*at] == '\\') {
            found |= pattern.bytes[++*at] == byte;
        } else if (pattern.bytes[*at] == ']') {
            break;
        } else if (left >= 3 && pattern.bytes[*at + 1] == '-') {
            found |= is_between((int8_t)byte, (int8_t)pattern.bytes[*at], (int8_t)pattern.bytes[*at + 2]);
            *at += 2;
        } else {
            found |= pattern.bytes[*at] == byte;
        }
    }
    *at += *at < pattern.size;
    return found != negated;
}

/* Matches a byte against the part of the pattern at *at, which is not a star. Moves *at behind that part. */
static bool matches_byte(struct text pattern, size_t *at, uint8_t byte)
{
    uint8_t part = pattern.bytes[(*at)++];
    if (part == '?')
        return true;
    if (part == '[')
        return matches_set(pattern, at, byte);
    if (part == '\\' && *at < pattern.size)
        part = pattern.bytes[(*at)++];
    return part == byte;
}

static size_t skip_stars(struct text pattern, size_t at)
{
    while (is_at(pattern, at, '*'))
        at++;
    return at;
}

static struct run run_at(struct text pattern, size_t at)
{
    struct run run = {at, at, at, 0};
    while (run.end < pattern.size && pattern.bytes[run.end] != '*') {
        matches_byte(pattern, &run.end, 0);
        if (++run.parts <= WORD_PARTS)
            run.word_end = run.end;
    }
    return run;
}

/* Returns false if no steps are left after these. */
static bool spend(struct match *match, size_t steps)
{
    match->steps -= steps < match->steps ? steps : match->steps;
    return match->steps > 0;
}

/* Matches the parts from *at to the end of their run against the bytes from *byte on. Moves both behind what fits. */
static bool fits(struct match *match, size_t *at, size_t *byte)
{
    size_t from = *at;
    bool does = true;
    while (does && *at < match->pattern.size && match->pattern.bytes[*at] != '*')
        does = *byte < match->string.size && matches_byte(match->pattern, at, match->string.bytes[(*byte)++]);
    return spend(match, *at - from + 1) && does;
}

/* Returns a bit for each of the run's first parts that matches the byte. */
static uint64_t parts_for(struct match *match, const struct run *run, uint8_t byte)
{
    uint64_t parts = 0, bit = 1;
    for (size_t at = run->at; at < run->word_end; bit <<= 1)
        parts |= matches_byte(match->pattern, &at, byte) ? bit : 0;
    spend(match, run->word_end - run->at);
    return parts;
}

/* Returns the first offset from `at` on that holds the byte, or the string's size. */
static size_t skip_to(struct text string, size_t at, uint8_t byte)
{
    const uint8_t *found = memchr(string.bytes + at, byte, string.size - at);
    return found != NULL ? (size_t)(found - string.bytes) : string.size;
}

/* Finds the first place from *byte on where the run fits, and moves *byte behind that place.
 * This is the shift-and algorithm: bit i of `alive` says that the first i + 1 parts match the last
 * i + 1 bytes. Its table is filled as bytes occur, because most strings are short. */
static bool search(struct match *match, const struct run *run, size_t *byte)
{
    uint64_t table[UINT8_MAX + 1], alive = 0;
    bool is_known[UINT8_MAX + 1] = {false};
    uint64_t last = UINT64_C(1) << ((run->parts < WORD_PARTS ? run->parts : WORD_PARTS) - 1);
    struct text string = match->string;
    uint8_t first = match->pattern.bytes[run->at];
    bool is_plain = first != '?' && first != '[' && first != '\\', found = false;
    size_t from = *byte, i = from, skipped = 0;
    while (i < string.size) {
        if (is_plain && alive == 0 && string.bytes[i] != first) {
            size_t next = skip_to(string, i, first);
            skipped += next - i > SKIPPED_PER_STEP ? next - i - SKIPPED_PER_STEP : 0;
            if ((i = next) == string.size)
                break;
        }
        uint8_t each = string.bytes[i++];
        if (!is_known[each]) {
            table[each] = parts_for(match, run, each);
            is_known[each] = true;
        }
        alive = (alive << 1 | 1) & table[each];
        if ((alive & last) == 0)
            continue;
        size_t rest = run->word_end;
        *byte = i;
        found = fits(match, &rest, byte);
        if (found || match->steps == 0)
            break;
    }
    return spend(match, i - from - skipped + skipped / SKIPPED_PER_STEP) && found;
}

/* The first run must fit at the string's beginning, and the last one at its end. Each run between them takes the first
 * place where it fits, because a later place would only leave less to the runs behind it. */
static bool matches(struct match *match)
{
    struct text pattern = match->pattern;
    size_t at = 0, byte = 0, size = match->string.size;
    if (!fits(match, &at, &byte))
        return false;
    if (at == pattern.size)
        return byte == size;
    for (unsigned stars = 1;; stars++) {
        struct run run = run_at(pattern, skip_stars(pattern, at));
        if (!spend(match, run.end - at) || run.parts > size - byte || (run.parts > 0 && stars > STARS_MAX))
            return false;
        if (run.end == pattern.size) {
            byte = size - run.parts;
            return fits(match, &run.at, &byte);
        }
        if (!search(match, &run, &byte))
            return false;
        at = run.end;
    }
}

bool glob_match(struct text pattern, struct text string, size_t *steps)
{
    if (string.size == 0)
        return pattern.size == 0;
    struct match match = {pattern, string, *steps};
    bool does = matches(&match);
    *steps = match.steps;
    return does;
}

static bool is_plain_at(struct text pattern, size_t at)
{
    return !is_at(pattern, at, '*') && !is_at(pattern, at, '?') && !is_at(pattern, at, '[') &&
           !is_at(pattern, at, '\\');
}

struct text glob_literal_begin(struct text pattern)
{
    size_t size = 0;
    while (size < pattern.size && is_plain_at(pattern, size))
        size++;
    return (struct text){pattern.bytes, size};
}

struct text glob_literal_end(struct text pattern)
{
    size_t begin = 0;
    for (size_t at = 0; at < pattern.size;) {
        bool is_plain = is_plain_at(pattern, at);
        matches_byte(pattern, &at, 0);
        begin = is_plain ? begin : at;
    }
    return text_behind(pattern, begin);
}

bool glob_match_name(struct text pattern, const char *name)
{
    size_t steps = SIZE_MAX;
    return pattern.size <= GLOB_NAME_PATTERN_MAX &&
           glob_match(pattern, (struct text){(const uint8_t *)name, strlen(name)}, &steps);
}
