/* fetch.h - turns a side into a spool.
 *
 *     side             way
 *     an RDB file      is its own spool
 *     a backup         is loaded into memory, and written as RDB
 *     an AOF           is replayed in memory (aof/aof.h), and written as RDB
 *     a server         sends RDB, as to a new replica (PSYNC). If it refuses, each key is read by SCAN, PTTL and DUMP.
 *                      A server without DUMP is asked with GET
 *     a Cluster        each shard is fetched as a server, and all go into one spool. Keys in slots that another
 *                      shard owns are skipped: an interrupted resharding leaves them behind */
#ifndef MOVE_FETCH_H
#define MOVE_FETCH_H

#include "move/live/bookmark.h"
#include "move/live/shards.h"
#include "move/spool.h"

/* The caller closes the spool, even after an error. */
bool fetch(const struct plan *plan, const struct side *side, struct spool *spool, struct mailraft_error *err);

/* Fetches a server as fetch() does, while the streams of another side are kept alive. */
bool fetch_beside(const struct plan *plan, const struct side *side, struct remotes streams, struct spool *spool,
                  struct mailraft_error *err);

/* Fetches shards as their replica. For each of them, it opens a stream, which brings the commands behind the spool, and
 * fills in the place where that begins. The caller closes the streams and the spool, even after an error. */
bool fetch_streams(struct shards *shards, struct remotes streams, struct place *places, struct spool *spool,
                   struct mailraft_error *err);

/* Asks for the stream behind a place, and updates its history. Returns false if the server does not have that, or after
 * an error. */
bool fetch_continue(struct remote *stream, struct place *place);

/* Tells the server that we live. That also lets the stream begin behind the data. */
void fetch_acknowledge(struct remote *stream);

/* Calls `each` with every page of a database's names. It may use the remote. The names may repeat. */
void fetch_names(struct remote *remote, void (*each)(void *context, const struct text *names, size_t count),
                 void *context);

/* Returns whether the user can run a command that only reads one key. */
bool fetch_knows(struct remote *remote, const char *command);

/* Selects a database. Returns false if it is empty, or does not exist. */
bool fetch_select(struct remote *remote, uint64_t database);

#endif
