/* defrag.h - moves the data to other addresses, so that the allocator can return pages that were nearly empty.
 *
 * The allocator keeps small blocks of one size together. If values change their size over time, a few old ones hold on
 * to each page. A pass moves every key, every page of the tables and every unshared piece of a tree. It changes nothing
 * that a client or another node could see, so each node decides by itself when to run one. */
#ifndef DATA_DEFRAG_H
#define DATA_DEFRAG_H

#include "base/memory.h"
#include "data/keyspace.h"

/* Moves the next few blocks. Returns false at the end of a pass, and the next call begins another. The data may change
 * between calls. No journal may be open, and no key may be borrowed. */
bool databases_defragment(struct databases *databases, memory_mover *move);

#endif
