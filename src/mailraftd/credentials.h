/* credentials.h - loads the certificate, the clients' password and the cluster's secret that a config names.
 *
 * Threads:   one at a time. The node's threads use the loaded credentials meanwhile.
 * Ownership: the config's settings point to the credentials, which last as long as the process. */
#ifndef MAILRAFTD_CREDENTIALS_H
#define MAILRAFTD_CREDENTIALS_H

#include "mailraftd/config.h"

/* Loads the credentials for the first time. Raises CONFIG_ERROR. */
bool credentials_open(struct config *config, struct mailraft_error *err);

/* Checks that others would accept the certificate, if there is one. A node starts without this check, because the
 * clock may be wrong while a machine boots. Raises CONFIG_ERROR. */
bool credentials_check(const struct config *config, struct mailraft_error *err);

/* Reads the config's file again, and replaces all credentials, or none if one is wrong. Logs the outcome. */
void credentials_reload(const struct config *config, struct log *log);

/* Warns 30, 7 and 1 days before the certificate expires, and when it has. Returns in how many seconds to call again.
 * *warned_s: when the last warning was due; 0 at first. */
int64_t credentials_warn(const struct config *config, int64_t *warned_s, struct log *log);

#endif
