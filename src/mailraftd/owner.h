/* owner.h - lets root act as the user of a service: to check its config, make its files, or run its node.
 *
 * Root may open every file, so its check says little about a node that runs as another user. That user is taken to be
 * the owner of data_dir. A fault is only a warning, because root may also run the node itself.
 * Threads:   call it before any thread is started, because it forks. */
#ifndef MAILRAFTD_OWNER_H
#define MAILRAFTD_OWNER_H

#include "mailraftd/config.h"

/* Warns on stderr if the owner of data_dir cannot read the config or its credentials, or cannot use a file in data_dir.
 * Does nothing unless this process is root's, and data_dir belongs to another user. */
void owner_warn(const struct config *config);

/* Lets a process of root go on as the user that the variable MAILRAFT_RUN_AS names, if it names one. The image that
 * starts as root sets it. Raises CONFIG_ERROR. */
bool owner_drop_root(struct mailraft_error *err);

/* Lets a process of root go on as the owner of data_dir, or of its parent if it is missing. So the node can use the
 * files that this process makes there. Raises CONFIG_ERROR. */
bool owner_become(const char *data_dir, struct mailraft_error *err);

#endif
