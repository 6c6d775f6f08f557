/* proposals.h - commands that clients propose to a leader, and the proposers who wait for the outcome.
 *
 * Only a leader logs proposals. The outcome is decided when the entry's index is committed. If its own entry is there,
 * the command is applied. If another leader's entry is there, or an entry of a later term is committed before it, the
 * command was never executed. A leader that steps down keeps its proposers waiting, also while it stands or leads
 * again, because the committed log will tell the outcome. The outcome is uncertain only if the node stops, is removed,
 * or skips entries by loading a snapshot. */
#ifndef RAFT_PROPOSALS_H
#define RAFT_PROPOSALS_H

#include "base/letter.h"

struct server;

/* A proposal that was logged, and whose proposer waits for the outcome. */
struct pending {
    raft_index index;
    raft_term term; /* of the entry; if another term's entry is committed there, this one was never executed */
    size_t bytes;   /* what it takes of memory and log */
    struct proposer proposer;
    struct letter *request;   /* as in struct wait */
    struct letter_list tried; /* the commands of a trial that is certain to hold, with their answers (trials.h) */
};

/* Proposals that wait for their outcome, and what new ones are made with. */
struct proposals {
    struct pending *pending; /* a ring, by term and then by index */
    size_t pending_first, pending_count, pending_room;
    size_t pending_bytes; /* what they take of memory and log */
    uint8_t random[4096]; /* drawn ahead, for commands; the first random_left bytes are unused */
    size_t random_left;
    struct mailraft_buffer command; /* room for preparing a command */
};

/* Prepares and logs the command of a LETTER_PROPOSE, or answers why not. Some commands wait for a trial (trials.h). */
void proposals_take(struct server *server);

/* Does the same with a command that another member has forwarded. proposals_take() calls it, too. */
void proposals_take_forwarded(struct server *server, const void *request, size_t size, const struct proposer *proposer);

/* Takes a request that no earlier one holds up. Returns false, and keeps nothing, if it is ordered and must wait. */
bool proposals_take_next(struct server *server, const void *request, size_t size, const struct proposer *proposer);

/* Logs a payload that fits into an entry, and lets the proposer wait for it. */
void proposals_log(struct server *server, enum entry_kind kind, const struct mailraft_buffer *payload,
                   const struct proposer *proposer);

/* Lets tried commands take the place of the proposer of the entry that was logged last. They get their answers as soon
 * as it is committed. Empties the list. */
void proposals_answer_at_commit(struct server *server, struct letter_list *tried);

/* Adds the time until now to LAP_DISK of each proposal that is not durable. Call it before durable_index grows. */
void proposals_time_disk(struct server *server);

/* Takes the next committed entry, and answers the proposals that it shows were never executed. Returns whether a
 * proposer waits for this entry, and then fills in *wait. */
bool proposals_settle(struct server *server, const struct entry *entry, struct wait *wait);

/* Tells the impatient proposers (base/cargo/proposer.h) that their outcome is uncertain, because it may stay so for
 * long. */
void proposals_release_impatient(struct server *server);

/* Tells all proposers that their outcome is uncertain. */
void proposals_abandon(struct server *server);

#endif
