/* ports.h - asks this machine about its addresses and ports, before a lone node binds them. */
#ifndef MAILRAFTD_PORTS_H
#define MAILRAFTD_PORTS_H

#include "base/cargo/member.h"
#include "base/error.h"

/* Finds a free port of 127.0.0.1, and keeps it until the process ends. The kernel gives it to nobody who asks for a
 * free one, but a node can listen there. Raises BIND_ERROR. */
bool ports_reserve(struct address *address, struct mailraft_error *err);

/* Returns whether this machine has the host of an address. */
bool ports_is_here(const struct address *address);

#endif
