/* merger.h - a sink that adds the elements of lists, sets and sorted sets to keys that clients are using.
 *
 * Elements:  go to the right end of a list, in their order. A member of a sorted set keeps its present score. A key
 *            keeps its present expiry, and gets the old one only if it was absent.
 * Progress:  workers may take the elements at once, so a key does not show what was added. So each batch is a script,
 *            which also counts the key's added elements in a hash of the same database. It skips those that are counted
 *            already. All nodes hold the elements in the same order, so any node's history can continue the work.
 * Types:     a key that has another type by now is left alone, and goes to the pipeline's see_existing. */
#ifndef TOOL_MERGER_H
#define TOOL_MERGER_H

#include "move/live/bookmark.h"
#include "move/pipeline.h"

#define MERGER_PROGRESS OWN_PREFIX "undo:" /* and the index of the flush; such a key is never evicted */

/* The caller sets the first two fields, and leaves the rest zero. */
struct merger {
    struct pipeline *pipeline;
    struct text progress; /* the name of that hash */

    struct rdb_key key;
    uint64_t sent;                       /* elements of the key, before the present batch */
    struct mailraft_buffer bytes, sizes; /* of the batch's words; the second has a size_t for each */
};

bool merger_takes(enum rdb_type type);
struct rdb_sink merger_sink(struct merger *merger);
void merger_fini(struct merger *merger);

#endif
