/* portion.h - commands of a Redis's stream, on their way to the target as the arguments of one script.
 *
 * The script first checks the bookmark (follow.h), and moves it on at its end. If a command fails, mailraft undoes the
 * whole script. Other servers cannot, so there the bookmark then says "failed". In a transaction, a failure would be
 * known only from the answer, which can be lost. */
#ifndef MOVE_PORTION_H
#define MOVE_PORTION_H

#include "move/remote.h"

#define BOOKMARK_KEY "mailraft-move:bookmark"

/* Begins as zeros. */
struct portion {
    struct mailraft_buffer arguments; /* as bulks: for each command the number of its words, and the words */
    size_t argument_count;
    char last_command[32]; /* its name, for messages */
};

/* Adds a command, in a form that every target takes, and with its expiry held (holding.h). Changes the list of words,
 * which must have room for two more. */
void portion_add(struct portion *portion, struct text *words, size_t count);

/* Sends the script, and empties the portion. The answer is 1, or 0 if the bookmark was not `from`, or an error.
 * database: where the first command belongs. */
struct answer portion_apply(struct portion *portion, struct remote *target, int64_t database, const char *from,
                            const char *to);

void portion_fini(struct portion *portion);

#endif
