/* workload.h - the clients of mailraft verify. Each node has a writer with a counter of its own, and a reader for
 * all counters. A counter is one hash (checker.h). A client never moves to another node.
 *
 * Threads:   each client has one. While they run, the mutex guards the fields that are marked as results.
 * Times:     are microseconds since the start, by the monotonic clock. */
#ifndef TOOL_WORKLOAD_H
#define TOOL_WORKLOAD_H

#include <stdio.h>

#include "base/thread.h"
#include "client/remote.h"
#include "tool/verify/checker.h"

#define WORKLOAD_EVIDENCE_MAX 20 /* of each kind of violation; further ones are only counted */
#define WORKLOAD_PAUSES_MAX   10000
#define WORKLOAD_PAUSE_US     100000 /* a call that takes this long is a pause, and so are calls that fail */
#define WORKLOAD_BUCKET_COUNT 1800   /* a time of 3456 us, which is about 34e2, counts in bucket 234 */

struct workload_client {
    struct workload *workload;
    struct workload_node *node;
    struct thread thread;
    bool is_started;
    struct remote remote;
    struct mailraft_error err;
    struct mailraft_buffer marks; /* a struct mark for each that its last OK call has found */

    /* Results. */
    uint64_t counts[OPERATION_UNCERTAIN + 1]; /* of calls, by their outcome */
    uint64_t buckets[WORKLOAD_BUCKET_COUNT];  /* of answered calls, by their time */
    int64_t waiting_since_us;                 /* the first attempt since the last answer; 0: there is none */
    char trouble[MAILRAFT_ERROR_MESSAGE_MAX]; /* the latest error since the last answer */
};

struct workload_node {
    struct client_settings settings;
    char key[64];
    struct workload_client writer, reader;

    /* Results. */
    struct checker checker;
    struct operation final; /* the final read of this node's counter that has the highest count */
    bool is_replica;        /* it has refused the latest write with READONLY */
    bool may_still_write;   /* the writer's last call was uncertain, and may make the key again */

    /* The count that the reader's latest stale read of each counter has missed. Missing it again is not counted. */
    int64_t stale_behind[MEMBERS_MAX];
};

/* The settings, nodes and results of one run. A new workload is all zeros. */
struct workload {
    int64_t rate; /* calls per second, of each client */
    FILE *calls;  /* gets a line of JSON for each call; may be NULL */
    char prefix[40];
    int count;
    struct workload_node nodes[MEMBERS_MAX];
    int64_t began_us, began_wall_us;
    struct mutex mutex;
    struct wake wake; /* a write is acknowledged */

    /* Results. */
    enum { WORKLOAD_RUNNING, WORKLOAD_STOPPING, WORKLOAD_FINAL_READS } phase;
    int written_last; /* the node of the latest acknowledged write */
    bool may_evict, has_vanished, has_final_read;
    bool lacks_rights; /* a call has got NOPERM, so it is useless to go on */
    uint64_t violations[VIOLATION_COUNT];
    struct workload_evidence {
        const char *key;
        struct operation call, earlier;
    } evidence[VIOLATION_COUNT][WORKLOAD_EVIDENCE_MAX];
    uint64_t pause_count; /* also counts those that have found no room */
    struct workload_pause {
        const struct workload_node *node;
        int64_t began_us, ended_us;
        bool reads, writes, is_open; /* open: it has lasted until the end */
    } pauses[WORKLOAD_PAUSES_MAX];
};

/* Adds a node. The texts of the settings must outlive the workload. */
void workload_add(struct workload *workload, const struct client_settings *settings);

/* Starts the clients. Fails if a login is refused, or if no node answers. Call workload_stop() in any case. */
bool workload_start(struct workload *workload, struct mailraft_error *err);

/* Awaits the calls in flight, makes the final reads, and removes the keys. Returns whether those are gone. */
bool workload_stop(struct workload *workload);

int64_t workload_now_us(const struct workload *workload);
int64_t workload_percentile_us(const struct workload_client *client, uint64_t percent); /* cut to two digits */
struct json_object *workload_describe(const struct operation *call, const char *key);   /* the caller frees it */

#endif
