/* credentials.h - loads the certificate, the clients' password and the cluster's secret that a config names.
 *
 * Changes:   the node notices changed files by stat(2), which follows symbolic links as Kubernetes swaps them. It reads
 *            them when none has changed for a whole period, because a writer may be halfway through. It reads the
 *            config again only after credentials_reload().
 * Threads:   one at a time. The node's threads use the loaded credentials meanwhile.
 * Ownership: the config's settings point to the credentials, which last as long as the process. */
#ifndef MAILRAFTD_CREDENTIALS_H
#define MAILRAFTD_CREDENTIALS_H

#include "mailraftd/config.h"

#define CREDENTIALS_PERIOD_S 1 /* between two looks at the files */

/* Makes up a password or secret that nobody can guess. */
void credentials_draw(struct config_secret *secret);

/* Keeps other users of this machine from bypassing the clients' password through an unprotected peer port. A node
 * without other members gets a secret that nobody knows. Otherwise raises CONFIG_ERROR, except during a repair with
 * unlock_default_user. Call it before credentials_open(), and only to run or check a node. */
bool credentials_guard_peers(struct config *config, struct mailraft_error *err);

/* Loads the credentials for the first time. Raises CONFIG_ERROR. */
bool credentials_open(struct config *config, struct mailraft_error *err);

/* Checks that others would accept the certificate, if there is one. A node starts without this check, because the
 * clock may be wrong while a machine boots. Raises CONFIG_ERROR. */
bool credentials_check(const struct config *config, struct mailraft_error *err);

/* Prints a line on standard error for each oddity of the password and the secret, such as a placeholder. */
void credentials_print_warnings(const struct config *config);

/* Reads the config's file again, if it has one, and replaces all credentials, or none if one is wrong. Logs the
 * outcome. */
void credentials_reload(const struct config *config, struct log *log);

/* Reloads the credentials if files have changed, and tries again after a failure. Warns 30, 7 and 1 days before the
 * chain of certificates expires, and when it has. Call this at least once per period; further calls do nothing. */
void credentials_watch(const struct config *config, struct log *log);

/* Checks that the credentials of a config can be loaded, and changes nothing. Raises CONFIG_ERROR. */
bool credentials_try(const struct config *config, struct mailraft_error *err);

/* Reads a running node's config file again, and checks it as the next start would. *removed: gets the name of a secret
 * that is in force and that the file no longer has, if there is one. */
bool credentials_try_config(const struct config *config, const char **removed, struct mailraft_error *err);

/* Puts the figures about the credentials on the node's board. Later reloads do this themselves. */
void credentials_publish(const struct config *config);

#endif
