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

/* The bits of the next three sets are in the order in which COMMAND reports them. command_commands.c has their names.
 * https://redis.io/docs/latest/commands/command explains the flags. */
enum command_flag {
    CMD_WRITE = 1 << 0,
    CMD_READONLY = 1 << 1,
    CMD_DENYOOM = 1 << 2,
    CMD_ADMIN = 1 << 3,
    CMD_PUBSUB = 1 << 4,
    CMD_NOSCRIPT = 1 << 5,
    CMD_BLOCKING = 1 << 6,
    CMD_LOADING = 1 << 7,
    CMD_STALE = 1 << 8,
    CMD_SKIP_MONITOR = 1 << 9,
    CMD_SKIP_SLOWLOG = 1 << 10,
    CMD_ASKING = 1 << 11,
    CMD_FAST = 1 << 12,
    CMD_NO_AUTH = 1 << 13,
    CMD_NO_MANDATORY_KEYS = 1 << 14,
    CMD_NO_ASYNC_LOADING = 1 << 15,
    CMD_NO_MULTI = 1 << 16,
    CMD_MOVABLEKEYS = 1 << 17,
    CMD_ALLOW_BUSY = 1 << 18,
    /* COMMAND does not report the flags from here on. */
    CMD_NOT_QUEUED = 1 << 19, /* is carried out at once even after MULTI */
    CMD_WAITS = 1 << 20,      /* is meant to take long, so it is never reported as slow */
    CMD_SUBSCRIBED = 1 << 21, /* is allowed for a subscriber with RESP2, beside the commands for subscribing */
    /* These three are for commands that the session carries out by itself. */
    CMD_ALWAYS_OPEN = 1 << 22, /* may begin while this node does not know its users (inquiry.h) */
    CMD_ASKS_LEADER = 1 << 23, /* shows data or changes this node, so it needs the leader's users (inquiry.h) */
    CMD_HAS_EFFECT = 1 << 24,  /* changes something, so in a transaction it waits for the outcome (deferred.h) */
};

enum command_category {
    ACL_KEYSPACE = 1 << 0,
    ACL_READ = 1 << 1,
    ACL_WRITE = 1 << 2,
    ACL_SET = 1 << 3,
    ACL_SORTEDSET = 1 << 4,
    ACL_LIST = 1 << 5,
    ACL_HASH = 1 << 6,
    ACL_STRING = 1 << 7,
    ACL_BITMAP = 1 << 8,
    ACL_HYPERLOGLOG = 1 << 9,
    ACL_GEO = 1 << 10,
    ACL_STREAM = 1 << 11,
    ACL_PUBSUB = 1 << 12,
    ACL_ADMIN = 1 << 13,
    ACL_FAST = 1 << 14,
    ACL_SLOW = 1 << 15,
    ACL_BLOCKING = 1 << 16,
    ACL_DANGEROUS = 1 << 17,
    ACL_CONNECTION = 1 << 18,
    ACL_TRANSACTION = 1 << 19,
    ACL_SCRIPTING = 1 << 20,
};

/* These flags say what a command does to a key. A key has one of the first four, and any of the next four. */
enum key_flag {
    KEY_RO = 1 << 0,             /* only reads the key */
    KEY_RW = 1 << 1,             /* reads and changes it */
    KEY_OW = 1 << 2,             /* overwrites it */
    KEY_RM = 1 << 3,             /* removes it */
    KEY_ACCESS = 1 << 4,         /* returns or copies data of the value */
    KEY_UPDATE = 1 << 5,         /* may replace data */
    KEY_INSERT = 1 << 6,         /* only adds data */
    KEY_DELETE = 1 << 7,         /* removes data */
    KEY_NOT_KEY = 1 << 8,        /* stands alone: the word names a shard channel */
    KEY_VARIABLE_FLAGS = 1 << 9, /* the options of a request may make the command do less */
};

struct command {
    const char *name;                  /* in lower case: "get", or "client|getname" for a subcommand */
    int arity;                         /* number of words, the name's included; -2: two or more */
    unsigned flags;                    /* a set of enum command_flag */
    int first_key, last_key, key_step; /* positions among the words; last_key -1: the last word; zeros: no keys */
    unsigned more_categories;          /* besides those that the flags imply. command_categories() returns all */

    /* Who carries it out. Neither is set for a container that needs a subcommand. */
    enum store_op op; /* 0: not the store */
    void (*run)(struct session *session, const struct text *arguments, size_t count);

    const struct command *subcommands; /* of a container, ended by a row without a name; otherwise NULL */
    unsigned key_flags[2];             /* sets of enum key_flag: for all keys, or for the first and the others */
    const char *tips;                  /* NULL: none */
    int key_count_at;                  /* the position of a word that says how many keys follow it; 0: none */
};

extern const struct command COMMANDS[]; /* ended by a row without a name */
extern const size_t COMMAND_COUNT;

/* Makes a command unknown to the clients and scripts of this process, with its subcommands. Rules of users can still
 * name it. Does nothing if there is no such command. Call it before a thread starts. */
void command_disable(struct text name);

/* Returns the command's operation, or its _RO form if no argument could make it write. That needs no log entry.
 * arguments: without the command's name. */
enum store_op command_cheapest_op(const struct command *command, const struct text *arguments, size_t count);

/* Returns whether clients know a command, or a subcommand such as "config|set". A Sentinel has only a few. */
bool command_is_offered(struct text name, bool by_sentinel);

/* Finds the command or subcommand of a request, which has at least one argument. If there is none, or the number of
 * arguments is wrong, returns NULL and puts Redis's error. */
const struct command *command_of(const struct text *arguments, size_t count, struct mailraft_buffer *error);

/* Finds the same among the commands of a Sentinel. */
const struct command *command_of_sentinel(const struct text *arguments, size_t count, struct mailraft_buffer *error);

/* Finds the same, whatever the number of arguments is, and puts no error. */
const struct command *command_named(const struct text *words, size_t count);

const struct command *command_find_whole(struct text name); /* by its own name, such as "xgroup|create"; or NULL */

bool command_word_is_secret(const struct text *words, size_t i); /* words[i] may be a password */

const char *client_text_fault(struct text text); /* what a client's name must not do; NULL: this one is fine */

/* Finds the operation of a command that a script calls: `resolve` of struct script_settings. */
enum store_op command_for_script(const struct text *words, size_t count, bool resp3, unsigned *database,
                                 struct mailraft_buffer *out);

const char *command_name_for_script(const struct text *words, size_t count); /* likewise its `name_of` */

/* Sets *database if the argument names one, and returns whether it does. */
bool command_read_database(struct text argument, unsigned *database);

/* Carries out SELECT: changes *database if the argument is valid, and puts the reply. */
void command_select(struct text argument, unsigned *database, struct mailraft_buffer *out);

/* Both find a command by its name in any case, and return NULL if there is none. */
const struct command *command_find(struct text name);
const struct command *subcommand_find(const struct command *container, struct text name);

/* Returns a subcommand's name without its container's: "getname". */
const char *subcommand_name(const struct command *subcommand);

/* Returns the set of all categories of a command (enum command_category). */
unsigned command_categories(const struct command *command);

extern const char *const CATEGORY_NAMES[];        /* such as "@read", from the lowest bit on; ended by NULL */
unsigned command_category_find(struct text name); /* in any case, without the @; 0: there is none */

/* Returns whether a request may have this many arguments. */
bool command_takes(const struct command *command, size_t count);

/* Returns whether a name in lower case matches a glob pattern, in which upper and lower case are the same. */
bool name_matches(const char *name, struct text pattern);
bool name_matches_any(const char *name, const struct text *patterns, size_t count);

/* Puts the reply to COMMAND or COMMAND INFO. Any thread may call this. */
void command_put_info(const struct text *words, size_t count, bool is_sentinel, bool resp3,
                      struct mailraft_buffer *out);

#endif
