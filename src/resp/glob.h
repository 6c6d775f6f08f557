/* glob.h - matches strings against patterns, such as those of KEYS and PSUBSCRIBE, with exactly Redis's rules:
 *
 *     *       any bytes, or none
 *     ?       one byte
 *     [a-cx]  one of these bytes. [^a-cx]: one byte that is none of these
 *     \c      the byte c itself, also between [ and ]
 *
 * Some of Redis's rules are surprising:
 *   - A set without its ] ends with the pattern.
 *   - Ranges compare bytes as signed numbers, and may be given backwards.
 *   - Only the empty pattern matches the empty string; "*" does not.
 *   - A pattern matches nothing if it has more than a thousand stars with something behind them.
 *
 * Time:      only text between two stars is searched for. So the time for a pattern such as a*b does not depend on the
 *            string's size. A search is linear in that size if the text stands for at most 64 bytes. Otherwise it may
 *            take as many steps as the product of both sizes. Clients choose both, and so many steps can take minutes.
 *            So the caller limits the steps. */
#ifndef RESP_GLOB_H
#define RESP_GLOB_H

#include "resp/text.h"

#define GLOB_NAME_PATTERN_MAX 1000
#define GLOB_VISIT_STEPS      16 /* fetching a pattern from a tree takes about as long as this many steps */

/* Returns whether the string matches. *steps: how many bytes of the pattern and the string the call may look at,
 * repetitions included. Bytes that a search skips count less. The call subtracts what it has taken. If there are not
 * enough steps, *steps becomes 0, and the result is false. One search through the string may end before the call
 * notices that. */
bool glob_match(struct text pattern, struct text string, size_t *steps);

/* These return the plain bytes with which a pattern begins and ends. Neither has a star. */
struct text glob_literal_begin(struct text pattern);
struct text glob_literal_end(struct text pattern);

/* Matches a name of ours, such as that of a command. A pattern of more than GLOB_NAME_PATTERN_MAX bytes matches
 * none. */
bool glob_match_name(struct text pattern, const char *name);

#endif
