/* changes.h - how a leader answers an operator's requests about the members (base/cargo/admin.h).
 *
 * The leader checks a change, and writes into a CONFIG entry that it is wanted. joining.h then carries it out. There is
 * one change of the voters at a time. The leader judges a change only while its newest CONFIG entry is committed, so
 * nothing that it reports can be undone by another leader. */
#ifndef RAFT_CHANGES_H
#define RAFT_CHANGES_H

#include "raft/server.h"

/* Answers a request at once, with OUTCOME_ADMIN. The bytes are borrowed, and may be invalid. We must lead. */
void changes_take(struct server *server, const uint8_t *bytes, size_t size, const struct proposer *proposer);

#endif
