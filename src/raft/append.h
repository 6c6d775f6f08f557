/* append.h - how a follower takes entries into its log (Figure 2, AppendEntries RPC, "Receiver implementation").
 *
 * A follower acknowledges an entry when two things are true: the entry is durable here, and the present leader has
 * proven that it has the same one. Duplicate, late and reordered messages change nothing, because only an entry that
 * conflicts removes others. */
#ifndef RAFT_APPEND_H
#define RAFT_APPEND_H

#include "raft/server.h"

/* Handles a REQUEST_APPEND_ENTRIES of our term, from the leader that we follow. */
void append_take(struct server *server);

/* Refuses a REQUEST_APPEND_ENTRIES of an earlier term, or of a second leader in our term. */
void append_refuse(struct server *server);

/* Checks all entries of the present message before the first of them counts, because the rest of the server relies on
 * them. Logs an error if one is not valid. */
bool append_are_valid(struct server *server, const struct batch *entries);

/* Acknowledges what is owed. To be called when more of the log is durable. */
void append_saved(struct server *server);

#endif
