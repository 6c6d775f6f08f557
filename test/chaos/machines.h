/* machines.h - the processes and disks of the nodes, and faults of these.
 *
 * Counting: simultaneous faults are counted. For example, a paused node continues only when the last fault that pauses
 *           it has ended.
 * Disks:    each node's disk is a tmpfs. To fill it, it is made as small as its contents.
 * Trouble:  on a bad machine, syncs hang or are slow, or system calls do only a part of their work (preload.c). Which
 *           of these happens is decided when the node starts.
 * Ends:     a node may be killed by a signal from the test, exit with 0 when it is told to stop, and exit with 4 when
 *           its disk is full. Every other end fails the run, and so does every report of a sanitizer. */
#ifndef CHAOS_MACHINES_H
#define CHAOS_MACHINES_H

#include <stdint.h>

#include "cluster/lib/cluster.h"

struct chaos;

struct machine {
    int held_down, paused, full, bad;            /* number of present faults of each kind */
    bool was_killed, was_told_to_stop, was_full; /* in the present life of the node */
    uint64_t lives;                              /* number of starts */
    const char *trouble;                         /* value of PRELOAD_TROUBLE for a bad machine */
    int64_t stop_by_ms;                          /* a node that was told to stop must have ended by then */
    int64_t start_at_ms;                         /* earliest time of the next start */
    size_t printed_before;                       /* size of its state log at the last start */
    size_t errors_seen;                          /* bytes of its standard error that were checked */
    char disk[CLUSTER_PATH_MAX], armed[CLUSTER_PATH_MAX];
};

void machines_begin(struct chaos *chaos); /* makes the disks and starts all nodes */
void machines_keep(struct chaos *chaos);  /* notices nodes that have ended, and restarts them */
void machines_stop(struct chaos *chaos);  /* stops all nodes, which must exit with 0 */
void machines_end(struct chaos *chaos);   /* removes the disks */

/* Sends SIGKILL to several nodes at once. They stay down until machines_release(). nodes: bit N stands for node N. */
void machines_kill(struct chaos *chaos, unsigned nodes);
void machines_release(struct chaos *chaos, unsigned nodes);
/* Sends SIGTERM if the node has already logged something. It is restarted when it has ended. */
void machine_stop(struct chaos *chaos, int id);
/* by: 1 to begin a fault, -1 to end it. */
void machine_pause(struct chaos *chaos, int id, int by);
void machine_fill(struct chaos *chaos, int id, int by);
void machine_spoil(struct chaos *chaos, int id, int by);

bool machine_runs(struct chaos *chaos, int id);

#endif
