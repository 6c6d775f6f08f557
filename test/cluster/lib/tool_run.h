/* tool_run.h - runs lines of bash that call the program mailraft, as an operator types them.
 *
 * A line runs in the cluster's folder, and its standard error is joined to its output. The variable MAILRAFT_TOOL has
 * the program's path. */
#ifndef CLUSTER_TOOL_RUN_H
#define CLUSTER_TOOL_RUN_H

#include "cluster/lib/cluster.h"

/* Starts a single command, which gets the signals for the process. */
__attribute__((format(printf, 3, 4))) void tool_start(struct cluster *cluster, struct process *process,
                                                      const char *format, ...);

/* Fails unless the line ends with this status, and prints this text. Returns its output, valid until the next call. */
__attribute__((format(printf, 4, 5))) const char *tool_expect(struct cluster *cluster, int status, const char *text,
                                                              const char *format, ...);

/* Repeats the line until it does so. */
__attribute__((format(printf, 4, 5))) const char *tool_await(struct cluster *cluster, int status, const char *text,
                                                             const char *format, ...);

#endif
