/* memory_limit.h - finds out how much memory this process can have.
 *
 * Sources:   the machine's memory, limits of the process (ulimit -v and -d), and those of its control groups, by which
 *            containers are limited. A group is also bound by the groups above it. Both versions are read:
 *            https://docs.kernel.org/admin-guide/cgroup-v2.html and .../cgroup-v1/memory.html
 *            A container may not see the groups above it. Only version 1 reports their limit then. */
#ifndef MAILRAFTD_MEMORY_LIMIT_H
#define MAILRAFTD_MEMORY_LIMIT_H

#include <limits.h>
#include <stdint.h>

struct memory_limit {
    uint64_t bytes;
    uint64_t visible_bytes; /* the limit without the groups that are out of sight */
    char source[PATH_MAX];  /* what sets the limit, for people: "the machine", "ulimit -v", or the file that holds it */
    bool counts_addresses;  /* the source is a ulimit, which also counts memory that is not resident */
    bool is_incomplete;     /* a file could not be opened just now, so there may be a smaller limit */
};

/* Finds the smallest limit. root: the folder that /proc and /sys/fs/cgroup are in: "", except in tests. */
void memory_limit_find(const char *root, struct memory_limit *limit);

/* Returns how much of the limit the kernel's buffers for sockets take now. Only a group of version 2 counts them. */
uint64_t memory_limit_socket_bytes(const struct memory_limit *limit);

/* Returns how much more memory this process can take. Not every sandbox reports what a group uses, so the caller names
 * one other large process that may be in it. */
uint64_t memory_limit_free_bytes(const struct memory_limit *limit, int other_pid);

#endif
