/* new_cluster.h - mailraftd --restore and --force-new-cluster. raft/members/refound.h does the work, with the service's
 * state machine, and lists the errors. This file prints the plan or the result on standard output. The process
 * should end afterwards, because the data stay in memory. */
#ifndef MAILRAFTD_NEW_CLUSTER_H
#define MAILRAFTD_NEW_CLUSTER_H

#include "mailraftd/config.h"
#include "raft/members/refound.h"

/* Founds a new cluster from a backup, and prints nothing. path: of the source, or "-". */
bool new_cluster_restore(struct config *config, const char *path, const struct snapshot_source *source,
                         struct refound_report *report, struct mailraft_error *err);

/* Founds a new cluster from a backup or, if backup is NULL, from this node's data folder, and reports it. only_plans
 * must be false if there is a backup. */
bool new_cluster(struct config *config, const char *backup, bool only_plans, struct mailraft_error *err);

/* Two lines for the user: what the time since the old data will do to their keys, and how to prevent that. */
struct downtime_notice {
    char effect[160];
    const char *remedy;
};

struct downtime_notice new_cluster_notice(const struct node_settings *node, const struct refound_report *report);

#endif
