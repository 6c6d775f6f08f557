/* replicas.h - a leader counts the other voters that have an entry on disk, for a client's WAIT.
 *
 * Question:  names the entry. Its bytes are empty, or a u64: the least count that is worth an answer.
 * Answer:    comes as soon as that count is reached, after REPLICAS_HOLD_US, or when the lead ends. So the leader need
 *            not know a client's timeout, or whether it is still there. A client that needs more asks again. */
#ifndef RAFT_REPLICAS_H
#define RAFT_REPLICAS_H

#include "base/cargo/requests.h"

struct server;

struct replica_question {
    struct proposer proposer;
    raft_index index;
    uint64_t least;
    int64_t until_us;
};

struct replicas {
    struct replica_question *held; /* the oldest first */
    size_t count, room;
};

void replicas_ask(struct server *server, raft_index index, const uint8_t *bytes, size_t size,
                  const struct proposer *proposer);

/* Answers the questions that need not wait any longer. Call it after a follower's answer, and at replicas_next_us(). */
void replicas_check(struct server *server);
int64_t replicas_next_us(const struct server *server);

void replicas_end(struct server *server); /* answers all questions, and frees their memory */

#endif
