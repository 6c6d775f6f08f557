/* placeholder.h - recognizes a password or secret that was meant to be replaced.
 *
 * A placeholder is one of these, with or without quotes and blanks around it:
 *   - a variable that nothing has expanded: ${X}, $X, $(X), {{ x }}, %X%, <x>, and the like
 *   - a comment, or nothing visible
 *   - stock words, such as "changeme" or "put-your-secret-here", or one repeated character
 * A random secret may begin with $ or #, too. So a mark counts only together with text that a person would write.
 * The answer is a guess, and must cause no more than a warning. It does not say whether a secret is strong.
 * Threads:   any thread. */
#ifndef CONFIG_PLACEHOLDER_H
#define CONFIG_PLACEHOLDER_H

#include <stdbool.h>

/* Follows the name of a setting in a warning. */
#define PLACEHOLDER_WARNING                                                                                            \
    "looks like a placeholder or a comment, which anybody can guess: use a random value. To read one from a "          \
    "variable, write {\"env\": \"NAME\"}"

/* value: at most CONFIG_SECRET_MAX bytes. */
bool placeholder_matches(const char *value);

#endif
