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

#include "base/thread.h"
#include "data/keyspace.h"
#include "rdb/sink.h"

struct function_counts {
    size_t libraries, functions;
};

/* The function that runs in a trial, for FUNCTION STATS. The machine's thread writes it. */
struct running_function {
    struct mutex mutex;            /* guards the rest */
    const struct store_call *call; /* its FCALL, borrowed; NULL: no function runs */
    struct text name;              /* as it was registered; borrowed */
    int64_t began_us;
    struct function_counts counts; /* when it began */
};

/* Puts the answer to FUNCTION STATS if a function runs, and returns whether one does. Any thread may call this. */
bool functions_put_running(struct running_function *running, bool resp3, struct mailraft_buffer *out);

struct function_counts functions_count(const struct store_call *call);
bool functions_exist(const struct databases *databases); /* there is a library */
bool functions_are_in(const struct key *key);            /* this key of KEYSPACE_SETTINGS holds the libraries */

uint64_t functions_digest(const struct databases *databases); /* changes with the libraries */

/* Feeds the libraries to a sink if they are in this key of KEYSPACE_SETTINGS. Returns false if the sink fails. */
bool functions_show(struct databases *databases, const struct key *key, const struct rdb_sink *sink,
                    struct mailraft_error *err);

#endif
