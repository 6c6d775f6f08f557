/* proposals.h - commands that clients propose to a leader, and the proposers who wait for the outcome.
 *
 * Only a leader logs proposals. The outcome is decided when the entry's index is committed. If its own entry is there,
 * the command is applied. If another leader's entry is there, or an entry of a later term is committed before it, the
 * command was never executed. A leader that steps down keeps its proposers waiting, because its successor's log tells
 * the outcome. It gives them up only when it stands for election again, or when its disk hangs: then the outcome is
 * uncertain. */
#ifndef RAFT_PROPOSALS_H
#define RAFT_PROPOSALS_H

#include "raft/server.h"

/* Prepares and logs the command of a LETTER_PROPOSE, or answers why not. Some commands wait for a trial (trials.h). */
void proposals_take(struct server *server);

/* Does the same with a command that another member has forwarded. proposals_take() calls it, too. */
void proposals_take_forwarded(struct server *server, const void *request, size_t size, const struct proposer *proposer);

/* Logs a command that is prepared, and fits into an entry. */
void proposals_log(struct server *server, const struct mailraft_buffer *command, const struct proposer *proposer);

/* Adds the time until now to LAP_DISK of each proposal that is not durable. Call it before durable_index grows. */
void proposals_time_disk(struct server *server);

/* Answers on how many other members an entry is durable (Redis's WAIT). */
void proposals_count(struct server *server, raft_index index, const struct proposer *proposer);

/* Decides the outcome of all proposals up to the end of a committed batch. Answers those that were never executed.
 * Returns the proposers who wait for entries of the batch, in order of the index; the caller frees them. NULL: nobody
 * waits. */
struct wait *proposals_settle(struct server *server, const struct batch *entries, size_t *wait_count);

/* Tells all proposers that their outcome is uncertain. */
void proposals_abandon(struct server *server);

#endif
