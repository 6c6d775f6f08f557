/* setup.h - turns the options of mailraft_node_open() and their config into the settings of a node.
 *
 * Process:   busy_poll_us is the one setting that all nodes of a process share. A config with another value is refused
 *            while a setup exists.
 * Threads:   any thread may make and free a setup.
 * Errors:    CONFIG_ERROR. */
#ifndef LIBRARY_SETUP_H
#define LIBRARY_SETUP_H

#include "config/node_config.h"
#include "mailraft/node.h"

struct setup {
    struct node_settings node; /* without watcher and board; owns its secret and its certificate */
    enum log_level log_level;
    enum log_format log_format;
    char idle_keys[400]; /* the warning about settings without an effect; empty: there is none */
    char about[64];      /* node.about points here */

    /* These only serve to make `node`. */
    int64_t busy_poll_us;
    bool trusted_network, reads_by_lease, tls_optional;
    struct tls_files tls_files;
    struct config_secret cluster_secret;
    struct config_paths paths;
};

struct setup *setup_new(const struct mailraft_options *options, struct mailraft_error *err);
void setup_free(struct setup *setup); /* after its node */

#endif
