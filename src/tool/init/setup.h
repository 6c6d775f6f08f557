/* setup.h - the operator's folder, which mailraft init makes and keeps. It is all the state that init has.
 *
 *     ca.crt, ca.key    the authority. Its key is nowhere else
 *     client/           ca.crt and password
 *     nodeID/           all that one node needs: mailraft.json, node.pem, ca.crt, password and secret
 *     used-ids/ID       an empty file for each node that was added, because its subfolder may be deleted
 *
 * node.pem has both the certificate and its key, so that one copy renews them, and no crash can part them.
 * Order:     a caller fills in the setup with setup_found() or setup_read(), adds nodes to its layout, and writes it.
 * Errors:    CONFIG_ERROR for what is read, and those of staging.h. */
#ifndef TOOL_INIT_SETUP_H
#define TOOL_INIT_SETUP_H

#include "tool/init/authority.h"
#include "tool/init/layout.h"
#include "tool/init/staging.h"

#define SETUP_CONFIG      "mailraft.json"
#define SETUP_CERTIFICATE "node.pem"
#define SETUP_AUTHORITIES "ca.crt"
#define SETUP_CA_KEY      "ca.key"
#define SETUP_PASSWORD    "password"
#define SETUP_CLIENT      "client"
#define SETUP_NODE        "node%d" /* by id */

#define SETUP_ALIASES_MAX 64

/* max_memory_bytes of nodes that share a machine. By default, each would count on all of its memory. */
#define SETUP_SHARED_MEMORY "256mb"

struct setup {                                  /* begins as zeros, apart from the first three fields */
    const char *folder;                         /* borrowed; as for staging_open() */
    int days;                                   /* for which new certificates are valid */
    const char *aliases[SETUP_ALIASES_MAX + 1]; /* further hosts for new certificates; borrowed; NULL ends them */

    struct layout layout;
    raft_id last_id;                  /* the highest that was ever given out */
    raft_id replaced_id;              /* the node whose place the new one takes; 0: none */
    struct json_object *config;       /* what the configs of new nodes have in common */
    struct json_object *first_config; /* settings in which the first node differs; NULL: none */
    struct authority *authority;
    struct mailraft_buffer authorities, ca_key, password, secret; /* the files; ca_key is empty unless it is new */
    time_t expiry_s;                                              /* of new certificates */
    bool is_unknown[MEMBERS_MAX]; /* by position: the host of a new node could not be looked up */
};

/* Makes an authority, a random password and secret, and the config. The folder must be missing or empty. */
bool setup_found(struct setup *setup, const char *cluster_name, struct mailraft_error *err);

/* Reads the authority, and the addresses of the nodes that have a subfolder. */
bool setup_read(struct setup *setup, struct mailraft_error *err);

/* Follows setup_read(). Takes the config, the password and the secret of the last node as the model for new ones. */
bool setup_read_model(struct setup *setup, struct mailraft_error *err);

/* Writes the subfolders of the new nodes, and the rest of a new folder. First checks them as the nodes will. */
bool setup_write(struct setup *setup, struct mailraft_error *err);

/* Replaces the certificate and key of each node, and changes no other file. */
bool setup_renew(struct setup *setup, struct mailraft_error *err);

void setup_fini(struct setup *setup);

#endif
