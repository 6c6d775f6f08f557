/* atomicity.h - how a transaction runs as a whole or not at all, although each of its writes checks the limits itself.
 *
 * A transaction that may reach a limit runs with a journal (data/journal.h), and is undone if a write is refused. A
 * journal costs time. So a transaction whose estimated growth fits is *admitted*, and runs without one. Its writes then
 * skip their checks. If the estimate was too low, the data exceed their limit a little, but the transaction is whole.
 *
 * Limits:    on work, from FEATURE_ANSWERS on. From FEATURE_ATOMICITY on, also those on memory, on the answers of
 *            writes, and in a trial on the disks. A refused read undoes nothing, because only one node runs it.
 * Levels:    the estimate decides what an entry does, so it is part of FEATURE_ATOMICITY. */
#ifndef STORE_ATOMICITY_H
#define STORE_ATOMICITY_H

#include "store/call.h"
#include "store/request.h"

/* Returns whether a transaction needs a journal of its own. Also sets call->is_admitted.
 * arguments: has room for contents->arguments_max, and is overwritten. */
bool atomicity_needs_journal(const struct store_contents *contents, struct text *arguments, struct store_call *call);

/* Puts the error for a request that was undone: call->refusal, or else that it was too much work. */
void atomicity_put_error(const struct store_contents *contents, const struct store_call *call);

#endif
