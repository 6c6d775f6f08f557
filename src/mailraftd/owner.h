/* owner.h - lets root act as the user of a service: to check its config, make its files, or run its node.
 *
 * Threads:   call it before any thread is started, because it forks. */
#ifndef MAILRAFTD_OWNER_H
#define MAILRAFTD_OWNER_H

#include "mailraftd/config.h"

/* Warns on stderr if the owner of data_dir cannot read the config or its credentials, or cannot use a file in data_dir.
 * Does nothing unless this process is root's, and data_dir belongs to another user. Root may open every file, so its
 * own check says little. A fault is only a warning, because root may also run the node itself. */
void owner_warn(const struct config *config);

/* Returns the user in the variable MAILRAFT_RUN_AS, which the image drop-in sets. NULL: none, or we are not root. */
const char *owner_run_as(void);

/* Goes on as that user, if there is one. Raises CONFIG_ERROR. */
bool owner_drop_root(struct mailraft_error *err);

/* Lets a process of root go on as the owner of data_dir, or of its parent if it is missing. So the node can use the
 * files that this process makes there. Raises CONFIG_ERROR. */
bool owner_become(const char *data_dir, struct mailraft_error *err);

#endif
