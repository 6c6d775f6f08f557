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
 * Time:      a match takes at most as many steps as the product of both sizes, because only the last one of several
 *            stars is ever extended. Clients choose both sizes, and so many steps can take minutes. So the caller
 *            limits them. */
#ifndef STORE_GLOB_H
#define STORE_GLOB_H

#include "store/text.h"

#define GLOB_NAME_PATTERN_MAX 1000

/* Returns whether the string matches. *steps: how many bytes of the pattern the call may look at, repetitions included.
 * It subtracts those that it has looked at. If there are not enough, *steps becomes 0, and the result is false. */
bool glob_match(struct text pattern, struct text string, size_t *steps);

/* Matches a name of ours, such as that of a command. A pattern of more than GLOB_NAME_PATTERN_MAX bytes matches
 * none. */
bool glob_match_name(struct text pattern, const char *name);

#endif
