/* portion.h - commands of a Redis's stream, on their way to the target as the arguments of a script.
 *
 * The script first checks the bookmark (live/bookmark.h), and moves it on at its end. If a command fails, the script
 * asks mailraft for a rollback. Other servers have none, so there the bookmark then says "failed". In a transaction, a
 * failure would be known only from the answer, which can be lost.
 *
 * A large or long command is cut into *pieces*, which together have its effect. Any other command is one piece. All
 * movers cut alike, so one of them can go on where another has stopped. */
#ifndef MOVE_PORTION_H
#define MOVE_PORTION_H

#include "client/remote.h"

#define PORTION_WORDS_MAX 7900 /* of a piece in a script, because Lua passes fewer than 8000 values to a function */

/* Begins as zeros. */
struct portion {
    struct mailraft_buffer arguments; /* as bulks: for each command the number of its words, and the words */
    size_t argument_count;
    int64_t database;    /* that the script has selected behind these commands */
    bool has_odd_pieces; /* a piece has too many words, or is unreadable, so a script cannot run it */
    uint32_t filled;     /* a bit for each database of the target that may get keys; filter.h sets them */
};

/* A point between two pieces. The beginning is all zeros. */
struct cut {
    size_t at, argument_count; /* the bytes and the arguments before it */
    int64_t database;          /* that is selected there */
    int64_t pieces;            /* since the last cut of portion_end(), or the beginning */
};

/* Returns whether a command of the source changes nothing that is moved. */
bool portion_ignores(struct text command);

/* Turns a form that only a replica takes into one that every target takes. Returns the new number of words. */
size_t portion_simplify(struct text *words, size_t count);

/* Adds a command, with its expiry held (holding.h). Changes the list of words, which must have room for two more. */
void portion_add(struct portion *portion, int64_t database, struct text *words, size_t count);

/* Adds a piece as it is. */
void portion_put(struct portion *portion, int64_t database, const struct text *words, size_t count);

bool portion_is_restore(const struct text *words, size_t count); /* it needs portion_add_restore() */

/* Adds a RESTORE as the commands by which a copy would send its key (sender.h), because the target may not know the
 * payload's version or form. A payload that cannot be read is passed on, unless it is large or has fields that
 * expire. The piece is *unreadable* then, and has the reason in place of its payload. words: as for portion_add(). */
void portion_add_restore(struct portion *portion, int64_t database, struct text *words, size_t count);
bool portion_is_unreadable(const struct text *words, size_t count);

/* Adds commands that empty a set of databases, which is given as in struct plan. */
void portion_add_flush(struct portion *portion, uint32_t databases);

struct cut portion_end(const struct portion *portion);

/* Reads the piece behind a cut, and moves the cut on. The words borrow from the portion. piece: may be NULL. */
void portion_take(const struct portion *portion, struct cut *at, struct words *piece);

/* Returns a cut between two others. It has at most pieces_max pieces, and passes bytes_max only for a single one. */
struct cut portion_cut(const struct portion *portion, struct cut from, struct cut end, size_t bytes_max,
                       int64_t pieces_max);

/* Sends the pieces between two cuts as one script. The answer is 1, or 0 if the bookmark was not `before`, or an
 * error. */
struct answer portion_apply(const struct portion *portion, struct cut from, struct cut to, struct remote *target,
                            const char *before, const char *after);
bool portion_was_too_much(struct text error); /* the script has had no effect, and a smaller one may succeed */

/* Takes the error of such a script, and shortens it to the server's own words. Moves *from on to the piece that has
 * failed, or returns false if that is not known. */
bool portion_blame(const struct portion *portion, struct cut *from, struct cut to, struct text *error);

void portion_clear(struct portion *portion); /* keeps the memory */
void portion_fini(struct portion *portion);

#endif
