/* key_specs.h - which words of a request are keys, and what the command does to each of them.
 *
 * Threads: any. */
#ifndef REDIS_KEY_SPECS_H
#define REDIS_KEY_SPECS_H

#include "redis/commands/commands.h"

/* flags: a set of enum key_flag. */
typedef void key_visitor(void *context, struct text key, unsigned flags);

/* Calls `visit` for each key that a request names, in the order of COMMAND GETKEYS. A shard channel is visited too,
 * with KEY_NOT_KEY. The keys that SORT finds through BY and GET are not visited.
 *
 * words: the whole request, with the command's name. Their count must fit the arity.
 * Returns false, and visits nothing, if the words do not show where the keys are, as with a wrong number of keys. For a
 * command with CMD_NO_MANDATORY_KEYS, such a request has no keys instead. */
bool key_specs_visit(const struct command *command, const struct text *words, size_t count, key_visitor *visit,
                     void *context);

/* ---- For COMMAND INFO ---- */

#define KEY_SPECS_MAX 3

/* Says where some keys are among the words of a request. https://redis.io/docs/reference/key-specs */
struct key_spec {
    unsigned flags;      /* a set of enum key_flag */
    int first;           /* the position of the first key; 0: a specification cannot express it */
    const char *keyword; /* if not NULL, the keys follow this word instead, which is at `first` or later */
    bool is_counted;     /* the word at `first` says how many keys follow it */
    int last;            /* counts from the first key, or from the end if it is negative */
    int limit;           /* 2: only the first half of these words are keys; 0: all are */
};

/* Derives the specifications of a command from its row, and returns how many there are. */
size_t key_specs_of(const struct command *command, struct key_spec specs[KEY_SPECS_MAX]);

int key_step_of(const struct command *command); /* the distance from one key to the next, in words */

#endif
