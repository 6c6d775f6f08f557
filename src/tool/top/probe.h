/* probe.h - measures one node for mailraft top, over a connection of its own.
 *
 * Result:    a JSON object with these fields. Those that could not be measured are missing.
 *              id, role, memory_bytes, commands_per_second, p99_us
 *              lags       on the leader: a list of {id, lag}, in log entries
 *              commands   a list of {command, per_second}
 *              clients, traffic, users: as in client_sample.h
 *              keys       a list of {database, key, per_second}, as in key_sample.h
 *              slow       a list of {node, time, took_us, mostly, name, address, client, command, key}. The
 *                         client is its name, or else its address
 *              unseen     a list of sentences about what is missing
 *            Names from clients are escaped (base/line.h). No value of a key is kept.
 * Threads:   each probe may run in a thread of its own. */
#ifndef TOOL_TOP_PROBE_H
#define TOOL_TOP_PROBE_H

#include "tool/top/client_sample.h"

struct probe {
    /* The caller sets these. */
    raft_id id; /* 0: unknown */
    struct client_settings settings;
    int64_t end_us;                /* of the period to measure */
    const _Atomic bool *is_ending; /* ends that period early */

    struct json_object *result; /* of the last period */

    struct remote remote;
    struct mailraft_error err;
    struct json_object *counters; /* at the end of the last period; NULL: the node did not respond */
    struct client_sample clients;
};

void probe_measure(void *context); /* context: a probe. Replaces its result */
void probe_fini(struct probe *probe);

/* Returns the members in a reply to INFO raft, as a list of {id, client, lag}. Only a leader's lags are valid. */
struct json_object *probe_members(struct text info);

#endif
