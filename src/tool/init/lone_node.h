/* lone_node.h - finds out what a running node without peers needs to grow into a cluster.
 *
 * Such a node may have no config. Its data folder has its id and the cluster's name. No file has its clients' password,
 * so the operator gives that, and a login proves it.
 * Errors:    in tool->err, as in contact.h. */
#ifndef TOOL_INIT_LONE_NODE_H
#define TOOL_INIT_LONE_NODE_H

#include "storage/identity.h"
#include "tool/init/setup.h"
#include "tool/tool.h"

struct lone_node {
    char data_dir[DISK_PATH_MAX]; /* absolute */
    struct identity identity;
    uint16_t port;                                               /* for its clients */
    bool has_password, has_tls, has_certificate;                 /* as we have called it */
    char max_memory[24], unix_path[DISK_PATH_MAX], unix_mode[8]; /* as CONFIG GET has them */
};

/* Calls the node, and checks that it is alone, and runs on this data folder. */
bool lone_node_examine(struct tool *tool, const char *data_dir, struct lone_node *node);

/* Does what setup_found() does, but keeps what the node's clients rely on: its data, its memory, their password, and
 * their connections without TLS. */
bool lone_node_found(struct tool *tool, const struct lone_node *node, struct setup *setup);

#endif
