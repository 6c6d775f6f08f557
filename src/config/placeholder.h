/* placeholder.h - recognizes a password or secret that was meant to be replaced.
 *
 * A placeholder is a variable that nothing has expanded, such as ${X}, $X, $(X), {{ x }}, %X% or <x>, or a comment, or
 * one of a few stock words, such as "changeme".
 * The answer is a guess, and must cause no more than a warning. It does not say whether a secret is strong.
 * Threads:   any thread. */
#ifndef CONFIG_PLACEHOLDER_H
#define CONFIG_PLACEHOLDER_H

/* Follows the name of a setting in a warning. */
#define PLACEHOLDER_WARNING                                                                                            \
    "looks like a placeholder or a comment, which anybody can guess: use a random value. To read one from a "          \
    "variable, write {\"env\": \"NAME\"}"

bool placeholder_matches(const char *value);

#endif
