/* portion.h - commands of a Redis's stream, on their way to the target as the arguments of one script.
 *
 * The script first checks the bookmark (follow.h), and moves it on at its end. If a command fails, mailraft undoes the
 * whole script. Other servers cannot, so there the bookmark then says "failed". In a transaction, a failure would be
 * known only from the answer, which can be lost. */
#ifndef MOVE_PORTION_H
#define MOVE_PORTION_H

#include "client/remote.h"

#define BOOKMARK_KEY "mailraft-move:bookmark"

/* Begins as zeros. */
struct portion {
    struct mailraft_buffer arguments; /* as bulks: for each command the number of its words, and the words */
    size_t argument_count;
    int64_t database;      /* that the script has selected behind these commands */
    char last_command[32]; /* its name, for messages */
};

/* Turns a form that only a replica takes into one that every target takes. Returns the new number of words. */
size_t portion_simplify(struct text *words, size_t count);

/* Adds a command, with its expiry held (holding.h). Changes the list of words, which must have room for two more. */
void portion_add(struct portion *portion, int64_t database, struct text *words, size_t count);

/* Adds a RESTORE of a hash with fields that expire: first the hash without their dates, and then each date, held. So
 * the payload also suits every target. Raises an error if it cannot be read. words: as for portion_add(). */
bool portion_add_restore(struct portion *portion, int64_t database, struct text *words, size_t count,
                         struct mailraft_error *err);

/* Adds commands that empty a set of databases, which is given as in struct plan. */
void portion_add_flush(struct portion *portion, uint32_t databases);

/* Sends the script, and empties the portion. The answer is 1, or 0 if the bookmark was not `from`, or an error. */
struct answer portion_apply(struct portion *portion, struct remote *target, const char *from, const char *to);

void portion_fini(struct portion *portion);

#endif
