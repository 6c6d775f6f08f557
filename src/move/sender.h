/* sender.h - a sink that stores keys in a server: mailraft, Redis from 7.0 on, or Valkey.
 *
 * Each key appears at once, with its expiry. A small one is a single SET or RESTORE. A large one may not fit into a
 * request, so it is built under a temporary name, and then renamed. So is a hash with fields that expire,
 * and a stream with a disputed size (rdb/packed.h), because servers differ in their payloads. So is every collection if
 * the user may not run RESTORE. Only a stream is kept in memory as a whole. */
#ifndef MOVE_SENDER_H
#define MOVE_SENDER_H

#include "move/pipeline.h"
#include "rdb/rdb_writer.h"

/* The caller sets the first four fields, and leaves the rest zero. */
struct sender {
    struct pipeline *pipeline;
    bool keeps;                         /* a key that exists stays; otherwise it is replaced */
    int64_t (*date_of)(int64_t expiry); /* holds each expiry (holding.h); may be NULL */
    bool builds_in_place;               /* a large key needs no temporary name, because nobody reads it yet */

    bool lacks_restore, lacks_names; /* the user may not run RESTORE; may not use the usual temporary names */
    struct rdb_key key;
    struct rdb_writer writer;
    bool is_large, is_disputed, has_payload;
    bool has_built;                   /* any key was large */
    struct mailraft_buffer temporary; /* the name */
    uint64_t commands_before;         /* pipeline_commands() before the first part of the key */
    size_t key_bytes;                 /* in the key's parts so far */
    struct mailraft_buffer unnamed;   /* the keys that are complete under their temporary names, and await a rename */
    size_t unnamed_count, unnamed_bytes; /* of those keys, and of their parts */
};

void sender_learn_rights(struct sender *sender);    /* call it first; it changes no key */
struct rdb_sink sender_sink(struct sender *sender); /* has no `lack`, so that no key is dropped in silence */

/* Serves as that `lack` for a caller that names the key itself. context: the sender. */
bool sender_forget_key(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err);

/* Renames the keys that are waiting for the replies to their parts. A caller that sets `keeps` must call this before
 * pipeline_finish(). */
void sender_flush(struct sender *sender);

/* Deletes the keys that were being built when the server refused a command, because mailraft never evicts those. The
 * connection ends, and its error stays. */
void sender_clean_up(struct sender *sender);

void sender_fini(struct sender *sender);

#endif
