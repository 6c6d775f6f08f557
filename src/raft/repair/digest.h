/* digest.h - whether all nodes hold the same data. After the same entry, the state machine of every node must have the
 * same digest, which is a checksum of its whole state.
 *
 * Notes:     each node notes its digest at the first entry of each second of the cluster's time. So all nodes note the
 *            same entries. Followers send their newest note with each answer to a heartbeat.
 * Agreement: the leader looks for a digest that a majority shares, and sends it with its heartbeats.
 * Parted:    a node whose digest differs from that has wrong data, for example because of damaged memory. It closes its
 *            clients' connections. If it leads, it hands leadership over. It does not stand for election, unless no
 *            other node has led for a long time, because it may be the only one with the newest log. It still votes and
 *            acknowledges entries, because its log is right. It is well again when it has loaded a snapshot of the
 *            leader (install.h).
 * None:      if no digest is shared by a majority, as in a cluster of two, the leader logs an error, and all go on. */
#ifndef RAFT_DIGEST_H
#define RAFT_DIGEST_H

#include "base/cargo/message.h"

struct server;

#define DIGESTS_KEPT 16 /* some seconds of them */

/* Digests of the state machine's state. */
struct digests {
    struct digest own[DIGESTS_KEPT]; /* a ring */
    uint64_t count;                  /* how many there have been */
    struct digest agreed;            /* the newest that a majority shares */
    struct digest expected;          /* such a one, with which ours is compared when we have it */
    raft_index disagreed_index; /* leader: the entry at which no majority agreed; logged once until one agrees again */
    uint64_t mismatches;        /* how often our data was wrong, or no majority agreed */
    bool parted;                /* our data differs from that of the majority, and we wait for the leader's */
};

/* Notes the digest of the present LETTER_APPLIED. */
void digest_applied(struct server *server);

/* A leader notes the digest that the present RESPONSE_APPEND_ENTRIES reports. */
void digest_reported(struct server *server);

/* A follower learns the digest that a majority shares, from the present heartbeat. */
void digest_heard(struct server *server);

/* Notes that the state machine has found damage in its own state. The only voter has nobody to get a snapshot from, so
 * it stops. Its next start builds the state from its files. */
void digest_found_damage(struct server *server, const struct mailraft_error *damage);

/* This node's newest digest, to be sent to the leader. */
struct digest digest_newest(const struct server *server);

/* Forgets our own digests, because another state takes the place of ours. */
void digest_forget(struct server *server);

#endif
