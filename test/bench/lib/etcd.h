/* etcd.h - three nodes of Debian's etcd, with which our three nodes are compared. */
#ifndef BENCH_ETCD_H
#define BENCH_ETCD_H

#include <sys/types.h>

#include "bench.h"
#include "ports.h"

#define ETCD_NODES 3

struct etcd_settings {
    const char *name; /* for file names */
    int heartbeat_ms, election_timeout_ms;
};
extern const struct etcd_settings ETCD_DEFAULTS;

struct etcd {
    const struct etcd_settings *settings;
    char folder[PATH_MAX / 2];
    struct etcd_node {
        pid_t pid;                                    /* 0: not running */
        int peer, peer_holder, client, client_holder; /* the ports */
    } nodes[ETCD_NODES];                              /* node N is at N - 1 */
};

/* Prepares the nodes, but starts none. etcd_start() starts one node, also again. */
void etcd_open(struct etcd *etcd, const struct workplace *workplace, const struct etcd_settings *settings);
void etcd_close(struct etcd *etcd); /* also removes its data */
void etcd_start(struct etcd *etcd, int id);
void etcd_start_all(struct etcd *etcd);
void etcd_kill(struct etcd *etcd, int id); /* sends SIGKILL; etcd_reap() waits for the end */
void etcd_reap(struct etcd *etcd, int id);

/* Waits until all nodes follow the same leader, and returns its id. */
int etcd_settle(struct etcd *etcd);

#endif
