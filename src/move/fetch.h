/* fetch.h - turns a side into a spool.
 *
 *     side             way
 *     an RDB file      is its own spool
 *     a backup         is loaded into memory, and written as RDB
 *     a server         sends RDB, as to a new replica (PSYNC). If it refuses, each key is read by SCAN, PTTL and DUMP.
 *                      A server without DUMP is asked with GET */
#ifndef MOVE_FETCH_H
#define MOVE_FETCH_H

#include "move/spool.h"

/* The caller closes the spool, even after an error. */
bool fetch(const struct plan *plan, const struct side *side, struct spool *spool, struct mailraft_error *err);

/* A place in the stream of commands that a Redis sends to its replicas. */
struct position {
    char history[41]; /* the replication id */
    int64_t offset;   /* of the last byte before this place */
};

enum sync { SYNC_REFUSED, SYNC_FULL, SYNC_CONTINUES };

/* Asks for the stream behind a position, or with an empty history for all data. Updates the position. After SYNC_FULL,
 * the caller goes on with fetch_rdb(). If the server refuses, *refusal has its error, and the remote has not failed. */
enum sync fetch_sync(struct remote *remote, struct position *position, struct text *refusal);
bool fetch_rdb(struct remote *remote, struct spool *spool);

/* Returns the database that is selected where the stream goes on behind this RDB. A primary begins with a SELECT there,
 * but a replica only passes on the stream that it gets. */
int64_t fetch_selected_database(const struct spool *spool);

/* Calls `each` with every page of a database's names. It may use the remote. The names may repeat. */
void fetch_names(struct remote *remote, void (*each)(void *context, const struct text *names, size_t count),
                 void *context);

/* Selects a database. Returns false if it is empty, or does not exist. */
bool fetch_select(struct remote *remote, uint64_t database);

#endif
