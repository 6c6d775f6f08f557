/* node_config.h - completes and checks the settings of a node, after the keys of node_keys.def were read.
 *
 * Order:     a program calls the functions in the order of this file, and puts its own checks between them.
 * Errors:    CONFIG_ERROR, as in config_keys.h. */
#ifndef CONFIG_NODE_CONFIG_H
#define CONFIG_NODE_CONFIG_H

#include "base/line.h"
#include "base/pile.h"
#include "config/config_keys.h"
#include "raft/settings.h"

#define CONFIG_TIMEOUT_MS_MIN 5
#define CONFIG_TIMEOUT_MS_MAX 60000

#define CONFIG_CACHE_BYTES_MAX ((int64_t)1 << 40) /* more than any machine has */
#define CONFIG_ENTRY_BYTES_MIN (32 * 1024)        /* room for the CONFIG entry of 31 members with very long addresses */
#define CONFIG_HISTORY_MS_MAX  ((int64_t)366 * 24 * 3600 * 1000) /* a year */
#define CONFIG_SCRUB_MS_MAX    (7 * 24 * 3600 * 1000)            /* a week */

#define CONFIG_CLUSTER_SECRET_MIN 16 /* because an eavesdropper can try guesses at leisure */

/* A setting whose maximum follows from another one. */
struct config_limit {
    const char *key;
    int64_t number, max;
    const char *excess; /* what a number above the maximum is too much of */
    const char *other_key;
    int64_t other_number;
};

/* Decides whether a port uses TLS, and whether it requires it. */
void node_config_complete_port(struct tls_port *port, const struct tls_files *files, bool is_optional);

/* Refuses an address of `member` that `other` has as well. Given the same member twice, refuses one that it repeats. */
bool node_config_check_apart(const char *path, const struct member *member, const char *other_path,
                             const struct member *other, struct mailraft_error *err);

/* Compares a member with those before it. Needs them in the file's order, which the errors refer to. */
bool node_config_check_member(const struct members *members, int position, struct mailraft_error *err);

/* Sorts the members, and decides which of them this node is. id: overrides the file's; 0: the file's counts.
 * option: how the user gives that id, such as "--id". */
bool node_config_choose_id(struct node_settings *node, raft_id id, const char *option, struct mailraft_error *err);

/* Makes a path absolute, unless it is empty. */
bool node_config_set_path(struct config_paths *paths, const char *key, char path[DISK_PATH_MAX],
                          struct mailraft_error *err);

/* Takes data_dir from the file's object, and makes it and the paths for TLS absolute. */
bool node_config_set_paths(struct config_paths *paths, struct json_object *object, struct node_settings *node,
                           struct tls_files *files, struct mailraft_error *err);

/* Fills in what follows from other settings. */
void node_config_complete(struct node_settings *node, bool reads_by_lease);

bool node_config_check_limits(const struct config_limit *limits, size_t count, struct mailraft_error *err);
bool node_config_check_numbers(const struct node_settings *node, struct mailraft_error *err);

/* Returns whether other machines can reach a peer address, and need neither a certificate nor a secret there. */
bool node_config_is_exposed(const struct node_settings *node, const struct config_secret *secret);

/* Refuses a node for which that is so. */
bool node_config_check_exposure(const struct node_settings *node, const struct config_secret *secret,
                                struct mailraft_error *err);

#endif
