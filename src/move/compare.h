/* compare.h - compares the chosen keys of both sides, and lists the differences.
 *
 * Values are compared by a hash of 64 bits, so the memory holds only the names of the source. The hash of a stream
 * covers its entries, its head, its groups with their last ids, and its pending entries with their consumers. It leaves
 * out what differs even between a Redis and its replicas: times, counts of deliveries and reads, and idle consumers. */
#ifndef MOVE_COMPARE_H
#define MOVE_COMPARE_H

#include "move/plan.h"

/* A difference is an error, too. */
bool compare(const struct plan *plan, struct mailraft_error *err);

#endif
