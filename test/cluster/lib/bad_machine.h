/* bad_machine.h - lets the disk, the name server or the kernel of a node fail, from a moment that the test chooses
 * (preload.c). */
#ifndef CLUSTER_BAD_MACHINE_H
#define CLUSTER_BAD_MACHINE_H

#include "cluster/lib/cluster.h"

struct bad_machine {
    char armed[CLUSTER_PATH_MAX], hit[CLUSTER_PATH_MAX];
    char preload[CLUSTER_PATH_MAX], trouble[40], armed_variable[CLUSTER_PATH_MAX + 20];
    char asan_options[300];
    const char *environment[5]; /* for cluster_start_node() */
};

/* name: the name of a file in the cluster's folder, which switches the trouble on. trouble: a word that preload.c
 * knows. */
void bad_machine_init(struct bad_machine *bad, const struct cluster *cluster, const char *name, const char *trouble);
void bad_machine_arm(const struct bad_machine *bad);
/* Arms the trouble "bad_block" for a block of 4096 bytes. The first is block 0. */
void bad_machine_lose_block(const struct bad_machine *bad, const char *path, long block);
void bad_machine_disarm(const struct bad_machine *bad); /* all later calls succeed */
/* Waits until the trouble has hit a call of the node. */
void bad_machine_await(const struct bad_machine *bad, struct cluster *cluster);

#endif
