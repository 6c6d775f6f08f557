/* ephemeral.h - the private directory of a standalone node that keeps nothing (`--ephemeral yes`).
 *
 * Place:     $TMPDIR/mailraft-ephemeral-XXXXXX replaces `dir` for the data directory and for the files of Redis. So the
 *            node neither reads nor changes the data in `dir`.
 * Order:     ephemeral_plan(), ephemeral_create() in the process that runs the node, and ephemeral_remove().
 * Errors:    CONFIG_ERROR. */
#ifndef MAILRAFTD_EPHEMERAL_H
#define MAILRAFTD_EPHEMERAL_H

#include "mailraftd/config.h"

/* Puts the paths into the config, with XXXXXX for the part that ephemeral_create() chooses. */
bool ephemeral_plan(struct config *config, struct mailraft_error *err);

/* Removes the directories of this user's killed nodes, creates this node's, and says that nothing will be kept. */
bool ephemeral_create(struct config *config, struct mailraft_error *err);

/* Keeps ephemeral nodes from ever removing a leftover directory whose data this ordinary node is about to use. */
void ephemeral_keep(const struct config *config);

void ephemeral_remove(const struct config *config); /* does nothing for a node that keeps its data */

#endif
