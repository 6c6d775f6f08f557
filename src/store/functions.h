/* functions.h - FUNCTION, FCALL and FCALL_RO. The leader runs them in a trial, like scripts (scripts.h).
 *
 * Libraries are data: two hashes in KEYSPACE_SETTINGS. The log holds only the changes of these, so no other node runs
 * Lua. Names have neither spaces nor '#', and a library's code begins with '#'.
 *
 *     key          field                              value
 *     libraries    a library's name                   each of its fields in `functions` with a space; then its code
 *     functions    a function's name in lower case    the SHA-1 of the library in 40 digits; a byte of LIBRARY_FLAG();
 *                                                     the library's name; a space; the function's name; and, if it has
 *                                                     a description, a space and that */
#ifndef STORE_FUNCTIONS_H
#define STORE_FUNCTIONS_H

#include "data/keyspace.h"
#include "rdb/sink.h"

/* Feeds the libraries to a sink if they are in this key of KEYSPACE_SETTINGS. Returns false if the sink fails. */
bool functions_show(struct databases *databases, const struct key *key, const struct rdb_sink *sink,
                    struct mailraft_error *err);

#endif
