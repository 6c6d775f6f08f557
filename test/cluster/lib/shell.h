/* shell.h - runs a script of bash in a cluster's folder. The test fails with its trace if one of its commands fails.
 *
 * The programs are in its path, and its background jobs are killed when it ends. It also has:
 *
 *     $manual                    the folder of the manual
 *     ${port[ID]}, ${pid[ID]}    a node's port for clients, and its process
 *     fails STATUS TEXT ...      runs a command that must end with this status, and print this text on standard error
 *     soon ...                   repeats a command until it succeeds */
#ifndef CLUSTER_SHELL_H
#define CLUSTER_SHELL_H

#include "cluster/lib/cluster.h"

__attribute__((format(printf, 2, 3))) void cluster_shell(const struct cluster *cluster, const char *format, ...);

#endif
