/* pipeline.h - sends commands about keys to a server, many at a time, and looks at their answers later.
 *
 * Errors:    those of the remote. An answer that is an error fails the remote, and the message names the key. */
#ifndef MOVE_PIPELINE_H
#define MOVE_PIPELINE_H

#include "client/remote.h"
#include "move/evictable.h"
#include "rdb/sink.h"

/* The meanings that the answer to a command can have. */
enum meaning {
    MEANS_NOTHING,
    MEANS_EXISTS, /* of EXISTS and FUNCTION LIST */
    MEANS_STORED  /* of SET NX, RESTORE, RENAMENX and FUNCTION LOAD: a refusal says that the key exists */
};

/* The caller sets the first six fields, and leaves the rest zero. */
struct pipeline {
    struct remote *remote;
    void (*see_existing)(void *context, const struct rdb_key *key); /* for each key that exists; may be NULL */
    void (*see_missing)(void *context, const struct rdb_key *key);  /* for each that EXISTS denies; may be NULL */
    void *context;
    bool only_records;           /* the commands stay in the remote's `out`, so it needs no connection */
    struct evictable *evictable; /* excuses some errors; may be NULL */

    uint64_t existing_count;
    uint64_t command_count;  /* without the one that pipeline_extend() builds */
    uint64_t accepted_count; /* of the first commands, whose answers have come and have not failed the remote */
    uint32_t databases;      /* a bit for each that has got a command */

    bool has_selected;
    uint64_t database;
    struct mailraft_buffer gathered, sent; /* a struct question and a name for each command without an answer */

    /* The command that pipeline_extend() builds. */
    const char *command;
    struct mailraft_buffer words, subject;
    int64_t expiry_ms; /* of the subject */
    size_t word_count;
};

/* Sends a command in a key's database. */
void pipeline_put(struct pipeline *pipeline, const struct rdb_key *key, enum meaning meaning, const struct text *words,
                  size_t count);

/* Adds one or two words to a command such as MSET or RPUSH, which is sent when it is large, or when another follows.
 * first: NULL, or the word that follows the command's name. */
void pipeline_extend(struct pipeline *pipeline, const struct rdb_key *key, const char *command,
                     const struct text *first, const struct text *words, size_t count);

/* Returns how many commands the pipeline has been given so far. */
static inline uint64_t pipeline_commands(const struct pipeline *pipeline)
{
    return pipeline->command_count + (pipeline->command != NULL);
}

/* Sends the commands so far, and waits for the answers to those that were sent before. */
void pipeline_advance(struct pipeline *pipeline);

/* Waits for all answers, and frees the memory. Returns false after an error. */
bool pipeline_finish(struct pipeline *pipeline);

#endif
