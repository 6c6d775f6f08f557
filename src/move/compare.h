/* compare.h - compares the chosen keys of both sides, and lists the differences.
 *
 * Values are compared by a hash (value_hash.h), so the memory holds only the names of the source. */
#ifndef MOVE_COMPARE_H
#define MOVE_COMPARE_H

#include "move/plan.h"

/* A difference is an error, too. */
bool compare(const struct plan *plan, struct mailraft_error *err);

#endif
