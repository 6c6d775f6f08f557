/* memory_share.h - keeps a tool from taking the memory that a node on the same machine needs. At a container's limit,
 * the kernel may kill all processes in it. */
#ifndef MAILRAFTD_MEMORY_SHARE_H
#define MAILRAFTD_MEMORY_SHARE_H

#include "mailraftd/memory_limit.h"

struct memory_share {
    struct memory_limit limit;
    int node_pid;   /* 0: not known */
    int64_t due_us; /* of the next measurement */
};

/* Also asks the kernel to kill this process first. data_dir: the node's; NULL: it is not known. */
void memory_share_init(struct memory_share *share, const char *data_dir);

/* Returns how much more this process may take. */
uint64_t memory_share_left(const struct memory_share *share);

/* Returns false if nothing is left. Waits some seconds first, because a node frees flushed data gradually. Most calls
 * only read the clock. */
bool memory_share_lasts(struct memory_share *share);

#endif
