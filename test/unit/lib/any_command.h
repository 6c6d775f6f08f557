/* any_command.h - draws commands with valid forms and extreme values, and the keys that they work on.
 *
 * Purely random words would end in a syntax error. So a command follows the syntax that COMMAND DOCS reports for it,
 * and each value suits the name of its argument. Some values are then replaced by extreme or unsuitable ones, and a
 * few commands have a word too many or too few. The same seed gives the same commands. */
#ifndef TEST_ANY_COMMAND_H
#define TEST_ANY_COMMAND_H

#include "redis/commands/commands.h"

#define ANY_WORDS_MAX 1024

struct words {
    size_t count;
    struct text list[ANY_WORDS_MAX];
};

void any_seed(uint64_t seed);
size_t any_below(size_t bound); /* draws a number from 0 to bound - 1 */
bool any_one_in(size_t count);

/* Fills the empty twin stores (twin_stores.h) with keys of each type, scripts and functions. */
void any_fill(void);

/* Draws the words of a command, which may not fit its arity. They are valid until the next any_fill(). */
void any_command(const struct command *command, struct words *words);

/* Puts a call of a script in front of the words of a command. The script calls that command. */
void any_script_around(struct words *words);

#endif
