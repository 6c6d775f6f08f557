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
    uint16_t port;                               /* for its clients */
    bool has_password, has_tls, has_certificate; /* as we have called it */
    bool has_default_limit;                      /* its memory limit comes from the size of its machine */
    struct placement placement;
    struct json_object *settings; /* as `written` in struct config; the caller frees it */
    char left_out[1000];          /* lists the settings that the cluster does not get */
};

/* Calls the node, and checks that it is alone, and runs on this data folder. */
bool lone_node_examine(struct tool *tool, const char *data_dir, struct lone_node *node);

/* Does what setup_found() does, but keeps what the node's clients rely on: its data, its settings, their password, and
 * their connections without TLS. Only the node itself keeps the settings of SCOPE_NODE. */
bool lone_node_found(struct tool *tool, struct lone_node *node, struct setup *setup);

/* Follows layout_add(). Gives the first site the node's zone, its priority and its share of the memory. Takes those
 * addresses out of listen.also that the node cannot bind beside its new ones. */
void lone_node_place(struct lone_node *node, struct setup *setup);

#endif
