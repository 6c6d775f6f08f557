/* commands.h - the table of all commands that clients can give. Names, arity and other facts are those of Redis 7.0,
 * and COMMAND reports them. command_table.c has the rows.
 *
 * A command is carried out either by the store (store/store.h), which a session asks through the leader, or by the
 * session itself (local_commands.h). */
#ifndef REDIS_COMMANDS_H
#define REDIS_COMMANDS_H

#include "resp/resp.h"
#include "store/store.h"

struct session;

struct command {
    const char *name;                  /* in lower case: "get", or "client|getname" for a subcommand */
    int arity;                         /* number of words, the name's included; -2: two or more */
    const char *flags;                 /* "readonly fast" */
    int first_key, last_key, key_step; /* positions among the words; last_key -1: the last word; zeros: no keys */
    const char *categories;            /* "@read @string @fast" */

    /* Who carries it out. Neither is set for a container that needs a subcommand. */
    enum store_op op; /* 0: not the store */
    void (*run)(struct session *session, const struct text *arguments, size_t count);

    const struct command *subcommands; /* of a container, ended by a row without a name; otherwise NULL */
    const char *key_flags[2];          /* "RW access update", for all keys; or for the first and for the others */
    const char *tips;                  /* NULL: none */
    int key_count_at;                  /* the position of a word that says how many keys follow it; 0: none */
};

extern const struct command COMMANDS[]; /* ended by a row without a name */
extern const size_t COMMAND_COUNT;

/* Finds the command or subcommand of a request, which has at least one argument. If there is none, or the number of
 * arguments is wrong, returns NULL and puts Redis's error. */
const struct command *command_of(const struct text *arguments, size_t count, struct mailraft_buffer *error);

/* Finds the operation of a command that a script calls: `resolve` of struct script_settings. */
enum store_op command_for_script(const struct text *words, size_t count, unsigned *database,
                                 struct mailraft_buffer *out);

/* Carries out SELECT: changes *database if the argument is valid, and puts the reply. */
void command_select(struct text argument, unsigned *database, struct mailraft_buffer *out);

/* Both find a command by its name in any case, and return NULL if there is none. */
const struct command *command_find(struct text name);
const struct command *subcommand_find(const struct command *container, struct text name);

/* Returns a subcommand's name without its container's: "getname". */
const char *subcommand_name(const struct command *subcommand);

/* Returns whether a request may have this many arguments. */
bool command_takes(const struct command *command, size_t count);

bool text_equals_string(struct text text, const char *word);
bool text_is(struct text text, const char *word); /* in any case; word: in lower case */

/* Returns whether a name in lower case matches a glob pattern, in which upper and lower case are the same. */
bool name_matches(const char *name, struct text pattern);

#endif
