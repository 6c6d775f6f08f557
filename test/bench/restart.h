/* restart.h - measures how long a node takes to read a long log at its start, and how much memory it needs. This is
 * compared with `cat` of the same files, both with the files in memory and with the files only on disk. */
#ifndef BENCH_RESTART_H
#define BENCH_RESTART_H

#include "bench/lib/figures.h"
#include "bench/lib/nodes.h"

struct reading {
    struct figures our_seconds; /* from the start of the process until it has read the log */
    struct figures cat_seconds;
};

struct restart {
    int times;

    double file_bytes; /* size of the node's log */
    struct reading warm, cold;
    long peak_kib;          /* VmHWM of a node that has read its log and has no peers */
    double applied_seconds; /* from the start of all nodes until a new proposal and all earlier entries are applied */
    long peak_applied_kib;  /* largest VmHWM at that moment */
};

/* Kills the nodes of commits.h, measures one of them alone, and then starts all. The caller frees the figures. */
void restart_measure(struct restart *restart, struct nodes *nodes);

#endif
