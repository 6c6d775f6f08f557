/* sender.h - a sink that stores keys in a server: mailraft, Redis from 7.0 on, or Valkey.
 *
 * Each key appears at once, with its expiry. A small one is a single SET or RESTORE. A large one may not fit into a
 * request, so it is built under a temporary name, and then renamed. So is a hash with fields that expire,
 * and a stream with a disputed size (rdb/packed.h), because servers differ in their payloads. So is every collection if
 * the user may not run RESTORE. Only a stream is kept in memory as a whole.
 *
 * The rename waits until the server has accepted all parts, because a full server rejects parts but accepts a rename.
 * The next keys are sent meanwhile only if the server has room for several temporary keys, which it cannot evict. */
#ifndef MOVE_SENDER_H
#define MOVE_SENDER_H

#include "move/names.h"
#include "move/pipeline.h"
#include "rdb/rdb_writer.h"

#define SENDER_SMALL_BYTES (128 * 1024) /* a larger key is sent in parts */

/* The caller sets the first seven fields, and leaves the rest zero. */
struct sender {
    struct pipeline *pipeline;
    bool keeps;                         /* a key that exists stays; otherwise it is replaced */
    int64_t (*date_of)(int64_t expiry); /* holds each expiry (holding.h); may be NULL */
    bool builds_in_place;               /* a large key needs no temporary name, because nobody reads it yet */
    bool has_room;                      /* the result of capacity_is_ample() */

    /* Takes the one command that makes a key appear, instead of the pipeline. May be NULL. After a RENAME, it must
     * delete the temporary key. It must not use the connection, because answers may be under way. */
    void (*place)(void *context, const struct rdb_key *key, const struct text *words, size_t count);
    void *context;

    struct rdb_key key;
    struct rdb_writer writer;
    bool lacks_restore, lacks_names; /* the user may not run RESTORE; may not use the usual temporary names */
    bool is_large, is_disputed, has_payload;
    bool has_built;                    /* any key was large */
    struct mailraft_buffer temporary;  /* the name */
    size_t key_bytes;                  /* in the key's parts so far */
    struct mailraft_buffer unnamed;    /* the complete keys whose rename the server has not accepted yet */
    struct names awaiting;             /* the temporary names of those whose rename has not been sent yet */
    uint64_t accepted_count;           /* the pipeline's, when those keys were last looked at */
    size_t recent_count, recent_bytes; /* of the keys that have been added since then */
};

void sender_learn_rights(struct sender *sender);    /* call it first; it changes no key */
struct rdb_sink sender_sink(struct sender *sender); /* has no `lack`, so that no key is dropped in silence */

/* Serves as that `lack` for a caller that names the key itself. context: the sender. */
bool sender_forget_key(void *context, const struct rdb_key *key, const char *what, struct mailraft_error *err);

/* Renames the keys that are waiting for the replies to their parts. Call it before pipeline_finish(). */
void sender_flush(struct sender *sender);

/* Deletes the temporary keys after a failure, because mailraft never evicts those. The connection ends, and its error
 * stays. server: is connected to again if the connection has broken; may be NULL. */
void sender_clean_up(struct sender *sender, const struct client_settings *server);

void sender_fini(struct sender *sender);

#endif
