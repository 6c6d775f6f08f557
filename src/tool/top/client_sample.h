/* client_sample.h - finds a node's busiest clients, by comparing two replies to CLIENT LIST.
 *
 * Memory:    a reply is read line by line. Of each client, only its ID and two counters are kept.
 * Threads:   the functions work on the caller's data only. */
#ifndef TOOL_TOP_CLIENT_SAMPLE_H
#define TOOL_TOP_CLIENT_SAMPLE_H

#include "client/remote.h"
#include "tool/tool.h"

struct client_sample {             /* all zeros: there was no reply yet */
    struct mailraft_buffer counts; /* of each client, ordered by ID */
    int64_t at_us;
};

/* Takes the reply, which must be no error, and replaces the sample. If there was one, adds three lists to `rates`:
 *   clients   those with the most calls, as {node, name, address, user, per_second}
 *   traffic   those with the most bytes, in and out, as {node, name, address, user, bytes_per_second}
 *   users     the sums of all clients, as {user, connections, per_second, bytes_per_second} */
void client_sample_take(struct client_sample *sample, struct remote *remote, raft_id node, struct json_object *rates);

void client_sample_fini(struct client_sample *sample); /* leaves all zeros */

#endif
