/* snapshot_repair.h - rebuilds a damaged snapshot from the history (storage/archive.h), for a node that starts and has
 * no other member to get one from. The state is built in a store of its own, which is freed before the node loads the
 * new snapshot.
 *
 * Threads:   the calling thread does all the work. The caller has locked the data folder. */
#ifndef MAILRAFTD_SNAPSHOT_REPAIR_H
#define MAILRAFTD_SNAPSHOT_REPAIR_H

#include "base/cargo/terms.h"
#include "base/error.h"

/* Replaces the snapshot that ends with this entry. Changes nothing if that fails. Raises DAMAGED_ERROR if the history
 * does not lead to the entry, and otherwise the errors of raft/members/rebuild.h. */
bool snapshot_repair(const char *data_dir, struct entry_id damaged, struct mailraft_error *err);

#endif
