/* sieve.h - decides what becomes of a command of the source if some of its keys are not moved.
 *
 *     the command                                    is
 *     uses only kept keys                            kept
 *     changes no kept key                            dropped
 *     changes both kinds, but reads only kept keys   kept, and reduced to its effect on them: MSET, RENAME, LMOVE
 *     reads another key, and changes a kept one      impossible: it *derives* kept data from what the target lacks
 *
 * The keys of most commands that mailraft lacks are known, too. The command must have succeeded in the source. */
#ifndef MOVE_SIEVE_H
#define MOVE_SIEVE_H

#include "rdb/input.h"

struct source_command {
    uint64_t database;
    struct text *words;
    size_t count;
};

struct used_key {
    uint64_t database;
    struct text name; /* one of the command's words */
    bool is_changed;
    bool is_read; /* its data may go into the command's other keys */
};

bool sieve_knows_move(const struct text *words, size_t count); /* a MOVE, which may have Valkey's option REPLACE */

typedef void used_key_visitor(void *context, struct used_key key);

/* Calls `visit` for each key that a command names. Returns false, and visits nothing, if its keys are not known. */
bool sieve_visit_keys(const struct source_command *command, used_key_visitor *visit, void *context);

enum sifting { SIFTING_KEEPS, SIFTING_DROPS, SIFTING_FAILS };

/* The caller sets the first two fields. */
struct sieve {
    bool (*keeps)(const void *context, uint64_t database, struct text name);
    const void *context;
    char digits[RDB_DIGITS_MAX]; /* memory for a new word */
};

/* Finds the first kept key that a command changes. Returns how many there are, or 0 if that is not known. sieve: NULL
 * keeps all. */
size_t sieve_find_changed(const struct sieve *sieve, const struct source_command *command, struct used_key *first);

/* May change the command. If it fails, `err` has a SERVER_ERROR with a clause such as "it derives ... from ...". */
enum sifting sieve_sift(struct sieve *sieve, struct source_command *command, struct mailraft_error *err);

#endif
