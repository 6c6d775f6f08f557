/* sender.h - a sink that stores keys in a server: mailraft, Redis from 7.0 on, or Valkey.
 *
 * Each key appears at once, with its expiry. A small one is a single SET or RESTORE. A large one may not fit into a
 * request, so it is built under a temporary name, and then renamed. So is a hash with fields that expire,
 * because servers differ in its payload. Only a stream is kept in memory as a whole. */
#ifndef MOVE_SENDER_H
#define MOVE_SENDER_H

#include "move/pipeline.h"
#include "rdb/rdb_writer.h"

/* The caller sets the first three fields, and leaves the rest zero. */
struct sender {
    struct pipeline *pipeline;
    bool keeps;                         /* a key that exists stays; otherwise it is replaced */
    int64_t (*date_of)(int64_t expiry); /* holds each expiry (holding.h); may be NULL */

    struct rdb_key key;
    struct rdb_writer writer;
    bool is_large;
    char temporary[48];
};

struct rdb_sink sender_sink(struct sender *sender);
void sender_fini(struct sender *sender);

#endif
