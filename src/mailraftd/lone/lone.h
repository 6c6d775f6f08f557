/* lone.h - makes the config of a *lone node*, which runs in place of a redis-server, from that program's directives.
 *
 * The directives become the JSON object that a config file would hold, and config.h checks it like any other. The node
 * is member 1 of the cluster "mailraft". So a JSON config with these names can take its folder over later.
 * Variables: MAILRAFT_PASSWORD, MAILRAFT_PASSWORD_FILE, MAILRAFT_PROTECTED_MODE and MAILRAFT_EPHEMERAL. The image also
 *            sets MAILRAFT_DEFAULT_PASSWORD, MAILRAFT_DEFAULT_PASSWORD_FILE and MAILRAFT_DEFAULT_ACLFILE. No others
 *            count.
 * Peers:     the port for peers is a free one of the loopback interface. It has a random secret, because otherwise any
 *            user of this machine could get around the password there.
 * Errors:    CONFIG_ERROR, whose message names the directive. BIND_ERROR if there is no free port. */
#ifndef MAILRAFTD_LONE_H
#define MAILRAFTD_LONE_H

#include "mailraftd/config.h"
#include "mailraftd/lone/daemon.h"
#include "mailraftd/lone/redis_conf.h"
#include "redis/users/user_list.h"

struct lone { /* what the directives say beside the config */
    struct daemon_settings daemon;
    char dir[DISK_PATH_MAX];     /* absolute */
    char aclfile[DISK_PATH_MAX]; /* absolute; empty: there is none */
    struct user_list users;      /* of that file, or of the user directives */
    bool is_guarded_by_users;    /* only they protect the client port, so the config says trusted_network */
};

/* Returns the JSON object, for json_object_put(), or NULL after an error. Fills in *config from it, and loads its
 * credentials. Prints warnings on standard error. The data_dir is the usual one, until the caller has asked
 * redis_dir.h. */
struct json_object *lone_configure(const struct redis_conf *conf, struct lone *lone, struct config *config,
                                   struct mailraft_error *err);

/* Checks whether a node would start with a file's directives and the flags of `started`. Adds these flags to *conf. */
bool lone_check(struct redis_conf *conf, const struct redis_conf *started, struct mailraft_error *err);

#endif
